"""A log stays open through all faults, with the default chunk size and the servers' default times.

Small chunks and short-lived writers would hide a chunk that is never repaired. So would counting the replicas only after the close.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from inspect import signature

from bloompy.program.param_values import param_defaults
from bloompy.sim import Faults, Simulation
from bloompy_fs import AsyncClient, Client, DataNode, LocalCluster, NameNode
from bloompy_fs.cluster import QUICK
from bloompy_fs.servers.datanode import DataNodeServer
from tests.stack.file_models import disorder_on_disks
from tests.stack.searches import Search

DEFAULT_TIMES = {
    **{name: param_defaults(NameNode)[name] for name in QUICK},
    "heartbeat_s": param_defaults(DataNode)["heartbeat_s"],
    "datanode_parameters": {"look_s": signature(DataNodeServer).parameters["look_s"].default},
}
"""These options undo the short times of a `LocalCluster`."""
PATH = "/log"
PATIENCE_S = 2 * DEFAULT_TIMES["order_timeout_s"] + 200
"""The network may lose an order to copy a chunk, which the NameNode repeats only after `order_timeout_s`."""
TROUBLES = ("restart", "restart", "two restarts", "blackout", "lost disk", "lost machine", "decommission", "NameNode", "cut off")


class OpenLog:
    """A writer that keeps a file open, and an operator who follows the manual.

    Attributes:
        habit: "busy" flushes every few seconds, "hoarding" writes without a flush, "idle" does nothing, and "done" closes the file.
        flushed: the bytes that the file system has acknowledged.
    """

    def __init__(self, sim: Simulation, cluster: LocalCluster, fs: Client, replication: int) -> None:
        self.sim = sim
        self.cluster = cluster
        self.fs = fs
        self.replication = replication
        self.habit = "idle"
        self.flushed = b""
        self._written = b""
        self._is_open = False
        if sim.chance(0.5):
            self.flushed = self._written = b"an earlier writer's line\n"
            fs.put(self.flushed, PATH, replication=replication)
        self._writer = sim.spawn(self._write())
        sim.run_until(lambda: self._is_open, limit_s=PATIENCE_S)

    async def _write(self) -> None:
        client = AsyncClient(self.cluster.namenode, self.cluster.secret, replication=self.replication)
        async with client, client.writer(PATH, "a") as log:
            while self.habit != "done":
                flushes = self.habit == "busy" or not self.flushed
                if flushes or self.habit == "hoarding":
                    line = b"a line at %d\n" % log.position
                    self._written += line
                    await log.write(line)
                if flushes:
                    await log.flush()
                    self.flushed = self._written
                self._is_open = True
                await asyncio.sleep(7.0)
        self.flushed = self._written

    def cause(self, trouble: str) -> None:
        """Harm a DataNode that has the end of the log, or all servers, or the NameNode."""
        sim = self.sim
        datanodes = self.cluster.datanodes
        name = sim.choose(self._holders())
        has_spare = len(datanodes) > self.replication
        if trouble == "two restarts":
            self.cause("restart")
            sim.run(for_s=sim.choose((8.0, 20.0, 30.0)))  # The second one may hit the repair.
            self.cause("restart")
        elif trouble in ("blackout", "NameNode"):
            for server in (*self.cluster.namenodes.values(), *(datanodes.values() if trouble == "blackout" else ())):
                if server.up:
                    server.power_loss(down_s=2.0)
        elif trouble == "cut off":
            sim.partition([datanodes[name]], for_s=20.0)
            sim.run(for_s=20.0)
        elif trouble == "decommission" and has_spare:
            self._decommission(name)
        elif trouble == "lost machine" and has_spare:
            self.cluster.kill_datanode(name)
        elif trouble == "lost disk":
            datanodes[name].wipe()
            datanodes[name].restart()
        else:
            self.cluster.stop_datanode(name)
            sim.run(for_s=sim.choose((0.1, 8.0, 20.0)))
            self.cluster.start_datanode(name)

    def _holders(self) -> list[str]:
        chunk = self.fs.chunks(PATH)[-1].number
        names = sorted(self.cluster.datanodes)
        return [name for name in names if (self.cluster.directory / name / str(chunk)).exists()] or names

    def _decommission(self, name: str) -> None:
        self._wait(lambda: "" if self.cluster.datanodes[name].up else f"{name} is down")
        node = self.cluster.datanodes[name].program.node
        self._wait(lambda: "" if node in [member.node for member in self.fs.datanodes()] else f"{name} has not registered")
        self.fs.decommission(node)
        self._wait(lambda: "" if (node, "left") in [(m.node, m.state) for m in self.fs.datanodes()] else f"{name} cannot leave")
        self.cluster.kill_datanode(name)

    def wait_for_replicas(self) -> None:
        """Wait until the disks have all replicas of the flushed bytes, and the NameNode agrees."""

        def problem() -> str:
            if self.fs.health().short:
                return "the NameNode counts an under-replicated chunk"
            return disorder_on_disks(self.cluster, self.fs, {PATH: self.flushed}, self.replication, allows_surplus=True)

        self.sim.run(for_s=8.0)  # A busy writer has now met the trouble.
        self._wait(problem)
        self.check_bytes()

    def _wait(self, problem: Callable[[], str]) -> None:
        deadline = self.sim.now + PATIENCE_S
        while reason := problem():
            assert self.sim.now < deadline, f"after {PATIENCE_S:g} s with a writer that is {self.habit}: {reason}"
            self.sim.run(for_s=6.0)

    def check_bytes(self) -> None:
        promised = self.flushed
        content = self.fs.read(PATH)
        assert content.startswith(promised), "the log has lost flushed bytes"
        assert self._written.startswith(content), "the log has bytes that nobody wrote"

    def close(self) -> None:
        self.habit = "done"
        self.sim.run_until(self._writer.done, limit_s=PATIENCE_S)
        self._writer.result()
        self.check_bytes()


def an_open_log(sim: Simulation) -> None:
    """After each trouble, the log regains its replicas while it is open. No call of its writer may fail."""
    with LocalCluster(sim.integer(3, 4), sim=sim, **DEFAULT_TIMES) as cluster, cluster.client() as fs:
        log = OpenLog(sim, cluster, fs, replication=sim.choose((3, 2)))
        for _ in sim.operations(2, int):
            log.habit = sim.choose(("busy", "idle", "busy", "hoarding"))
            log.wait_for_replicas()
            log.cause(sim.choose(TROUBLES))
            log.wait_for_replicas()
        sim.calm()
        log.wait_for_replicas()
        log.cause("lost disk")
        log.check_bytes()
        log.close()


SEARCHES = [Search(an_open_log, Faults.mix(crashes=2, power_loss=0.6, long_tail=()), runs=20)]
