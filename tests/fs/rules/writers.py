"""Several writers and a reader share one file in a simulation, and note in a `History` what they were told."""

from __future__ import annotations

import errno
import itertools
from abc import ABC, abstractmethod
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from attrs import define, field

from bloompy_fs import FsError
from bloompy_fs.common.operations import AS_EVER
from bloompy_fs.dataport.client import ReplicaFailed, read_replica
from bloompy_fs.files import Chunk
from tests.fs.rules.simulated_cluster import DATA_TIMEOUT_S, NOT_NOW, User
from tests.fs.rules.world import World

PATH = "/shared"
"""The file of all writers."""
FULL = 12
"""Records in a chunk after which a writer begins another."""


@define
class History:
    """What writers were told to be safe, what readers saw, and who cut the file. A record is one byte, whose value is unique.

    Attributes:
        flushed: since when it was asked for, since when it was safe, where it begins, and the records.
        seen: from when to when somebody read, and what.
        cuts: from when to when, and how long the file was then.
        doubtful: records that a writer of HDFS has sent, and that were never acknowledged. A restarted DataNode may show them.
        turns: for each record, how often the file had been opened when its writer got it.
        cutting: how many requests to cut the file have been sent.
        working: writers that have not finished. opened: how often one has begun.
    """

    flushed: list[tuple[float, float, int, bytes]] = field(factory=list)
    seen: list[tuple[float, float, bytes]] = field(factory=list)
    cuts: list[tuple[float, float, int]] = field(factory=list)
    doubtful: set[int] = field(factory=set)
    turns: list[int] = field(factory=list)
    cutting: int = 0
    working: int = 0
    opened: int = 0

    def new_records(self, turn: int, count: int) -> bytes:
        """Return records that nobody has written yet."""
        self.turns += [turn] * count
        return bytes(range(len(self.turns) - count, len(self.turns)))

    def uncut(self, since: float, until: float) -> int:
        """How many records nobody can have cut off in this time."""
        return min((size for begun, ended, size in self.cuts if ended >= since and begun <= until), default=10**9)

    def check(self) -> bool:
        """Nothing flushed is lost, and it is seen at once; readers see one writer after the other, and only ever more, until somebody cuts."""
        for begun, ended, records in self.seen:
            writers = [self.turns[record] for record in records]
            assert writers == sorted(writers), f"writers are mixed: {records}"
            assert len(set(records)) == len(records), f"something is there twice: {records}"
            for asked, safe, first, flushed in self.flushed:
                if safe <= begun:
                    left = max(0, self.uncut(asked, ended) - first)
                    assert records[first : first + len(flushed)][:left] == flushed[:left], f"{flushed} at {first} is lost: {records}"
        for (begun, before, earlier), (after, ended, later) in itertools.combinations(sorted(self.seen), 2):
            if before <= after:
                left = min([self.uncut(begun, ended), *(place for place, record in enumerate(earlier) if record in self.doubtful)])
                assert later[: len(earlier)][:left] == earlier[:left], f"{earlier} was seen, then {later}"
        return True


def create_file(world: World, replication: int) -> None:
    """Create the file of all writers."""
    code, _ = world.done(User(world).ask("create", PATH, replication, AS_EVER, FULL))
    assert code == ""


async def read(world: World, user: User, history: History) -> None:
    """Note the file as it was at one moment."""
    fs = await user.client()
    while True:
        begun = world.sim.now
        chunks = await fs.chunks(PATH)
        located = world.sim.now
        parts = [await read_all_replicas(world, chunk) for chunk in chunks]
        if None not in parts:
            history.seen.append((begun, located, b"".join(parts)))
            return
        await world.sim.sleep(0.1)  # a DataNode is gone, or the chunk has another number by now


async def read_all_replicas(world: World, chunk: Chunk) -> bytes | None:
    """Return the bytes that all readable replicas of a chunk must share, or None if there is no such replica."""
    found = set()
    for holder in chunk.holders:
        with suppress(ReplicaFailed):
            blocks = read_replica(holder, chunk.number, 0, chunk.length, world.credentials, DATA_TIMEOUT_S)
            found.add(b"".join([block async for block in blocks]))
    assert len(found) <= 1, f"replicas of {chunk.number} differ: {found}"
    return found.pop() if found else None


async def reader(world: World, history: History) -> None:
    """Read again and again as long as somebody writes, and once more."""
    user = User(world)
    while history.working:
        await read(world, user, history)
        await world.sim.sleep(world.sim.choose((0.1, 0.5)))
    await read(world, user, history)
    history.check()


async def recoverer(world: World) -> None:
    """Takes the file away now and then, whether its writer is alive or not."""
    client = User(world)
    for _ in range(3):
        await world.sim.sleep(world.sim.integer(1, 20) / 10)
        code, recovery = await client.ask("recover", PATH)
        assert code == ""
        if recovery:
            world.sim.sometimes("a recovery began at once")


class Lost(Exception):
    """A writer cannot go on, usually because its lease has ended."""


class Writer(ABC):
    """Writes whenever the file is free, and does not always end as it should."""

    survives_power_cuts = True

    def __init__(self, world: World, history: History) -> None:
        self.world = world
        self.sim = world.sim
        self.history = history
        self.user = User(world)
        history.working += 1

    async def work(self) -> None:
        """Open the file twice, and sometimes cut it."""
        for _ in range(2):
            try:
                await self._open()
                await self._write()
            except Lost:
                self.sim.sometimes("a writer lost its lease")
            if self.sim.chance(0.15):
                await self._cut(self.sim.integer(0, 10))
            await self.sim.sleep(self.sim.choose((0.0, 0.2, 1.0)))
        self.history.working -= 1

    async def _cut(self, size: int) -> None:
        begun = self.sim.now
        self.history.cutting += 1
        code, _ = await self.user.ask("truncate", PATH, size)
        assert code in ("", "ETXTBSY", "EINVAL")
        if not code:
            self.history.cuts.append((begun, self.sim.now, size))

    async def _write(self) -> None:
        self.history.opened += 1
        turn = self.history.opened
        for _ in range(self.sim.integer(1, 4)):
            await self._flush(self.history.new_records(turn, self.sim.integer(1, 4)))
            fate = self.sim.choose(("on", "on", "on", "on", "late", "dead"))
            if fate == "dead":
                self.sim.sometimes("a writer died")
                for name in await self._die(self.history.new_records(turn, 1)):
                    if self.sim.chance(0.3) and self.sim[name].up:
                        self.sim[name].crash(down_s=0.5, power_loss=self.survives_power_cuts)
                return
            await self.sim.sleep(2.5 if fate == "late" else self.sim.choose((0.0, 0.2, 0.6)))
        await self._close()

    @abstractmethod
    async def _open(self) -> None:
        """Wait for the lease."""

    @abstractmethod
    async def _flush(self, records: bytes) -> None:
        """Write records, and note in the history when they are safe."""

    @abstractmethod
    async def _die(self, records: bytes) -> tuple[str, ...]:
        """Send last records, of which the NameNode does not hear. Return the DataNodes that may have them."""

    @abstractmethod
    async def _close(self) -> None:
        """Give up the lease."""


class NativeWriter(Writer):
    """Uses the writer of the real client."""

    async def _open(self) -> None:
        fs = await self.user.client()
        while True:
            self.file = fs.writer(PATH, "a")
            with suppress(Lost), self._expecting_refusals():
                return await self.file.begin()
            await self.sim.sleep(0.1)

    async def _flush(self, records: bytes) -> None:
        asked = self.sim.now
        first = self.file.position
        if self.sim.chance(0.15) and (pipeline := self.file._appender._pipeline):
            self.sim.sometimes("a pipeline was mended")
            pipeline.stream.shut()
        with self._expecting_refusals():
            await self.file.write(records)
            await self.file.flush()
        self.history.flushed.append((asked, self.sim.now, first, records))

    async def _die(self, records: bytes) -> tuple[str, ...]:
        # The machine of the clients cannot crash, and each public way to end a writer tells the NameNode.
        try:
            with self._expecting_refusals():
                await self.file._appender._send(memoryview(records))
                return (await self.file._appender._flush_chunk(more=True)).nodes
        finally:
            self.file._release()

    async def _close(self) -> None:
        with self._expecting_refusals():
            await self.file.close()

    @contextmanager
    def _expecting_refusals(self) -> Iterator[None]:
        """Raise `Lost` for the errors that other actors cause."""
        try:
            yield
        except FsError as error:
            was_cut = self.history.cutting and "if nobody truncated it" in str(error)
            if was_cut or errno.errorcode[error.errno] in {"EBADF", *NOT_NOW}:
                raise Lost from error
            raise
