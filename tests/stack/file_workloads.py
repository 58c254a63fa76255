"""Tests of the real file system under faults. `file_models.py` has their checks.

Each adds one kind of trouble to the random faults. At its end, all acknowledged bytes must be there, and the disks must be in order.
"""

from __future__ import annotations

import asyncio
import errno
import os
from collections.abc import Awaitable, Callable, Coroutine, Iterable
from contextlib import suppress
from functools import partial
from pathlib import Path
from random import Random
from typing import Any

import pytest

from bloompy.sim import Faults, SimNode, Simulation
from bloompy_fs import AsyncClient, FileChanged, FsError, LocalCluster
from bloompy_fs.chunks.file_format import BLOCK_BYTES, data_offset
from tests.stack.file_models import Log, ReplacedFile, disorder_on_disks
from tests.stack.searches import Search

SMALL_SIZES = (700, 1, 512, 1_500, 5_000)
"""The sizes of writes. They end before, at and after the border of a checksum, and of a chunk of `SMALL_CHUNK_BYTES`."""
SMALL_CHUNK_BYTES = 4_096
LARGE_SIZES = (BLOCK_BYTES + 300_000, 300_000, 700)
"""Writes beyond the window of a stream, and beyond one packet."""

QUICK_REPAIR = {"claim_s": 2.0, "order_timeout_s": 2.0, "reading_s": 0.5}
SHORT_LEASES = {
    "tend_s": 0.5,
    "soft_limit_s": 1.0,
    "hard_limit_s": 3.0,
    "unfinished_s": 3.0,
    "session_retention_s": 3.5,
    "session_sweep_s": 0.5,
    "datanode_parameters": {"timeout_s": 2.0},
}
LONG_OUTAGE_S = 5.0
"""Longer than each limit in `SHORT_LEASES`, and than the time after which a DataNode counts as dead."""
REPAIR_S = 60.0


class Users:
    """The clients of one run, with a log and a file that they replace.

    Args:
        replication: how many replicas the files have.
        sizes: the sizes of writes to choose from.
        tolerated: the errors that an operation may raise while there are faults.
        **options: further options of the clients.

    Attributes:
        new_client: returns an `AsyncClient` with these options.
        new_bytes: returns so many bytes, which differ from all earlier ones.
    """

    def __init__(
        self,
        sim: Simulation,
        cluster: LocalCluster,
        replication: int,
        sizes: tuple[int, ...] = SMALL_SIZES,
        tolerated: type[FsError] = FileChanged,
        **options: Any,
    ) -> None:
        self.log = Log("/log")
        self.replaced = ReplacedFile("/replaced")
        self.files = (self.log, self.replaced)
        self._sim = sim
        self._cluster = cluster
        self._replication = replication
        self._sizes = sizes
        self._tolerated = tolerated
        self.new_bytes = Random(0).randbytes
        options = {"chunk_size": SMALL_CHUNK_BYTES, "replication": replication, **options}
        self.new_client = partial(AsyncClient, cluster.namenode, cluster.secret, **options)

    async def write(self, file: Log | ReplacedFile, times: int = 1) -> None:
        """Write a file several times with a new client, each time in up to three parts."""
        async with self.new_client() as fs:
            for _ in self._sim.operations(times, int):
                parts = [self.new_bytes(self._sim.choose(self._sizes)) for _ in range(self._sim.integer(1, 3))]
                await self._attempt(file.write(fs, parts))

    async def read(self, times: int = 1) -> None:
        """Read both files several times with a new client, sometimes from the middle."""
        async with self.new_client() as fs:
            for _ in self._sim.operations(times, int):
                for file in self.files:
                    await self._attempt(file.read(fs, self._sim.choose((0, 0, 600))))
                await asyncio.sleep(self._sim.choose((0.02, 0.1)))

    async def _attempt(self, operation: Awaitable[object]) -> None:
        with suppress(self._tolerated):
            await operation

    def run(self, *coroutines: Coroutine[Any, Any, Any]) -> list[Any]:
        """Run coroutines at the same time, and return their results."""
        tasks = [self._sim.spawn(coroutine) for coroutine in coroutines]
        self._sim.run_until(lambda: all(task.done() for task in tasks), limit_s=300)
        return [task.result() for task in tasks]

    def work_at_once(self, times: int) -> None:
        """Let two clients append to the log, while a third replaces the other file, and a fourth reads both."""
        self.run(self.write(self.log, times), self.write(self.log, times), self.write(self.replaced, times), self.read(2 * times))

    def wait_for_order(self) -> None:
        """Read the files. Then wait until no writer is left, lost replicas have returned, and the garbage is gone."""
        deadline = self._sim.now + REPAIR_S
        with self._cluster.client() as fs:
            self._cluster.wait_for(lambda: not any(finding.is_open for finding in fs.fsck()), "the leases of dead writers to end")
            [contents] = self.run(self._contents())
            while disorder := disorder_on_disks(self._cluster, fs, contents, self._replication):
                assert self._sim.now < deadline, f"no repair in {REPAIR_S:g} s: {disorder}"
                self._sim.run(for_s=0.5)

    async def _contents(self) -> dict[str, bytes]:
        async with self.new_client(timeout_s=30.0) as fs:
            return {file.path: content for file in self.files if (content := await file.read(fs)) is not None}

    def finish(self) -> None:
        """End the faults, and check the files and the disks."""
        self._sim.calm()
        self.wait_for_order()


def servers_of(cluster: LocalCluster) -> list[SimNode]:
    return [*cluster.namenodes.values(), *cluster.datanodes.values()]


def cut_power(servers: Iterable[SimNode], down_s: float) -> None:
    for server in servers:
        if server.up:
            server.power_loss(down_s)


async def soon(sim: Simulation, trouble: Callable[[], object], within_ms: int) -> None:
    """Cause trouble at a random moment."""
    await asyncio.sleep(sim.integer(0, within_ms) / 1_000)
    trouble()


async def after_traffic(datanodes: Iterable[SimNode], counter: str, packets: int = 1) -> SimNode | None:
    """Wait until "bytes_in" or "bytes_out" of the data ports has grown several times. Return the last DataNode, or None after a second."""

    def counts() -> dict[SimNode, int]:
        return {datanode: getattr(datanode.served.plane, counter) for datanode in datanodes if datanode.up}

    for _ in range(1_000):
        before = counts()
        await asyncio.sleep(0.001)
        busy = [datanode for datanode, count in counts().items() if count > before.get(datanode, 0)]
        packets -= bool(busy)
        if not packets:
            return busy[0]
    return None


def torn_appends(sim: Simulation) -> None:
    """The only DataNode loses its power again and again, while it syncs more bytes of a chunk. No operation may fail."""

    async def append() -> None:
        async with users.new_client() as fs:
            await users.log.write(fs, [users.new_bytes(sim.choose(SMALL_SIZES)) for _ in range(2)])

    async def cut_power_in_sync() -> None:
        await after_traffic(datanodes, "bytes_in", packets=sim.choose((2, 2, 1)))
        await asyncio.sleep(sim.choose((0.0, 0.0, 0.002, 0.004)))
        cut_power(datanodes, down_s=0.01)

    with LocalCluster(1, sim=sim, **QUICK_REPAIR) as cluster:
        users = Users(sim, cluster, replication=1, chunk_size=BLOCK_BYTES)
        datanodes = cluster.datanodes.values()
        for _ in sim.operations(8, int):
            users.run(append(), cut_power_in_sync())
        users.finish()


def overtaken_clients(sim: Simulation) -> None:
    """A writer stalls with unflushed bytes on the DataNodes, and loses its file. A reader stalls until its file is replaced and gone."""

    async def take_over() -> None:
        await asyncio.sleep(0.1)
        await users.read()
        async with users.new_client() as fs:
            await fs.recover(users.log.path)
        await users.write(users.log)

    async def stalled_writer() -> None:
        async with users.new_client() as fs:
            parts = [users.new_bytes(sim.choose(SMALL_SIZES)), users.new_bytes(BLOCK_BYTES)]
            with pytest.raises(FsError) as raised:
                await users.log.write(fs, parts, take_over)
            assert raised.value.errno == errno.EBADF, raised.value

    async def stalled_reader() -> None:
        async def replace() -> None:
            await users.replaced.write(fs, [users.new_bytes(2 * SMALL_CHUNK_BYTES)])
            await asyncio.sleep(sim.choose((1.5, 0.0)))

        async with users.new_client(chunk_size=SMALL_CHUNK_BYTES) as fs:
            await users.replaced.write(fs, [users.new_bytes(2 * SMALL_CHUNK_BYTES)])
            with suppress(FileChanged):
                await users.replaced.read(fs, interlude=replace)

    with LocalCluster(2, partitions=2, sim=sim, **QUICK_REPAIR) as cluster:
        users = Users(sim, cluster, replication=sim.integer(1, 2), chunk_size=2 * BLOCK_BYTES)
        users.run(stalled_writer(), stalled_reader())
        users.finish()


def power_cuts(sim: Simulation) -> None:
    """All machines lose their power at once: during writes, and right after their acknowledgement. No operation may fail."""
    with LocalCluster(2, sim=sim, **QUICK_REPAIR) as cluster:
        users = Users(sim, cluster, replication=sim.integer(1, 2))
        blackout = partial(cut_power, servers_of(cluster), down_s=0.05)
        for _ in sim.operations(2, int):
            users.run(users.write(users.log, 2), users.write(users.replaced), soon(sim, blackout, within_ms=150))
            blackout()
            users.run(users.read())
        users.finish()


def large_files(sim: Simulation) -> None:
    """Writers and readers fill the windows of their streams, and a DataNode crashes under each. No operation may fail."""

    def crash_a_datanode() -> None:
        datanode = sim.choose(list(cluster.datanodes.values()))
        if datanode.up:
            datanode.crash(down_s=0.3)

    async def crash_a_sender() -> None:
        if (sender := await after_traffic(cluster.datanodes.values(), "bytes_out")) is not None:
            sender.crash(down_s=0.3)

    with LocalCluster(3, sim=sim, **QUICK_REPAIR) as cluster:
        users = Users(sim, cluster, replication=sim.integer(2, 3), sizes=LARGE_SIZES, chunk_size=3 * BLOCK_BYTES)
        users.run(users.write(users.log, 2), users.write(users.replaced), soon(sim, crash_a_datanode, within_ms=150))
        users.run(users.read(), users.read(), crash_a_sender())
        users.finish()


def flip_a_bit(file: Path, position: int) -> None:
    """Change a byte of the data, and not the file's time. Only reading can show that."""
    before = file.stat()
    content = bytearray(file.read_bytes())
    content[data_offset(position)] ^= 1
    file.write_bytes(content)
    os.utime(file, ns=(before.st_atime_ns, before.st_mtime_ns))


def damaged_disks(sim: Simulation) -> None:
    """One DataNode's chunks rot, are cut off or vanish; or its whole disk or machine is lost. No operation may fail."""
    with LocalCluster(4, sim=sim, datanode_parameters={"scrub_s": 4.0}, **QUICK_REPAIR) as cluster:
        users = Users(sim, cluster, replication=3)
        with sim.without_new_faults():
            users.run(users.write(users.log, 2), users.write(users.replaced))
            users.wait_for_order()
        victim, other = Random(sim.integer(0, 99)).sample(sorted(cluster.datanodes), 2)
        damage = sim.choose(("rot", "rot", "cut off", "deleted", "lost disk"))
        for file in sorted((cluster.directory / victim).glob("[0-9]*")):
            if damage == "rot":
                flip_a_bit(file, sim.integer(0, file.stat().st_size - data_offset(0) - 1))
            elif damage == "cut off":
                os.truncate(file, sim.integer(0, file.stat().st_size - 1))
            elif damage == "deleted":
                file.unlink()
        if damage == "lost disk":
            cluster.datanodes[victim].wipe()
            cluster.datanodes[victim].restart()
        if sim.chance(0.5):
            # The repair now meets the damage before any reader does.
            cluster.kill_datanode(other)
            sim.run(for_s=2.5)
        users.run(users.read(2), users.write(users.log), users.write(users.replaced))
        users.finish()


def appends_to_rotten_replicas(sim: Simulation) -> None:
    """One replica of a log rots, and the others crash before or during the next appends. No operation may fail."""

    def crash_the_others() -> None:
        for name, datanode in cluster.datanodes.items():
            if name != victim and datanode.up:
                datanode.crash(down_s=1.0)

    replication = sim.integer(2, 3)
    with LocalCluster(replication, sim=sim, datanode_parameters={"scrub_s": 4.0}, **QUICK_REPAIR) as cluster:
        users = Users(sim, cluster, replication, chunk_size=BLOCK_BYTES)
        with sim.without_new_faults():
            users.run(users.write(users.log, 2))
            users.wait_for_order()
        victim = sim.choose(sorted(cluster.datanodes))
        for file in sorted((cluster.directory / victim).glob("[0-9]*")):
            flip_a_bit(file, 0)
        users.run(users.write(users.log, 2), soon(sim, crash_the_others, within_ms=60))
        users.finish()


def long_outages(sim: Simulation) -> None:
    """An outage outlasts leases, sessions and the patience of all. Operations may fail, but those that succeed must keep their word."""

    def begin_outage() -> None:
        datanodes = list(cluster.datanodes.values())
        victims = sim.choose((datanodes[:1], datanodes[1:], datanodes, list(cluster.namenodes.values()), servers_of(cluster)))
        match sim.choose(("power", "pause", "from all", "from clients")):
            case "power":
                cut_power(victims, LONG_OUTAGE_S)
            case "pause":
                for victim in victims:
                    victim.pause(LONG_OUTAGE_S)
            case "from all":
                sim.partition(victims, for_s=LONG_OUTAGE_S, one_way=sim.chance(0.3))
            case "from clients":
                sim.partition(victims, "clients", for_s=LONG_OUTAGE_S)

    with LocalCluster(3, sim=sim, **QUICK_REPAIR, **SHORT_LEASES) as cluster:
        users = Users(sim, cluster, replication=sim.integer(1, 3), tolerated=FsError, timeout_s=sim.choose((2.0, 8.0)))
        sim.spawn(soon(sim, begin_outage, within_ms=300))
        users.work_at_once(times=2)
        sim.run(for_s=max(LONG_OUTAGE_S + 0.5 - sim.now, 0))
        users.work_at_once(times=1)
        users.finish()


def replicated_namenodes(sim: Simulation) -> None:
    """Clients work at once, while the leader or the whole cluster loses its power. No operation may fail."""
    with LocalCluster(4, namenodes=3, sim=sim, **QUICK_REPAIR) as cluster:
        users = Users(sim, cluster, replication=3)
        victims = sim.choose(([cluster.namenodes[cluster.leader()]], servers_of(cluster)))
        outage = sim.spawn(soon(sim, partial(cut_power, victims, down_s=1.0), within_ms=200))
        users.work_at_once(times=1)
        sim.run_until(outage.done)
        users.finish()


SHORT_FAULTS = Faults.mix(crashes=2, power_loss=0.6, long_tail=())
"""These faults end long before a client gives up."""

SEARCHES = [
    Search(overtaken_clients, SHORT_FAULTS, runs=5),
    Search(power_cuts, SHORT_FAULTS, runs=20),
    Search(torn_appends, SHORT_FAULTS, runs=60),
    Search(damaged_disks, SHORT_FAULTS, runs=20),
    Search(appends_to_rotten_replicas, SHORT_FAULTS, runs=20),
    Search(large_files, SHORT_FAULTS, runs=20),
    Search(long_outages, Faults.mix(crashes=2, power_loss=0.6), runs=20),
    Search(replicated_namenodes, SHORT_FAULTS, runs=5),
]
