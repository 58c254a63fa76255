"""What people do to a file system in simulation, all at once: each actor works on for itself, and checks what it is told."""

from __future__ import annotations

import itertools
from functools import partial
from typing import Any

from attrs import define, field

from bloompy.testing.histories import INCONSISTENT, Operation, Recorder, linearizable
from bloompy.testing.histories import Model as Judge
from tests.fs.rules.disks import Record, Refused
from tests.fs.rules.model import Model, shown
from tests.fs.rules.simulated_cluster import NEW, Client, World

# -- names


async def names(world: World, home: str, count: int = 16) -> None:
    """Whatever a client does below a directory of its own, it is told what a plain Python file system would tell, and so is another user."""
    sim, model = world.sim, Model()
    client, ann = world.client(f"c{home[1:]}"), world.client(f"a{home[1:]}", "ann", ("lab",))
    for path in (home, f"{home}/a", f"{home}/b"):
        await client.compare(model, "mkdir", path)
    await client.compare(model, "chmod", home, 0o777)
    for _ in sim.operations(count, int):
        known = {path: is_dir for path, (is_dir, *_) in model.tree().items() if path.startswith(home)} or {home: True}
        files = [path for path, is_dir in known.items() if not is_dir]
        directory = sim.choose([path for path, is_dir in known.items() if is_dir] or [home])
        path, other = (sim.choose([*known, *(f"{directory}/{name}" for name in "abc")]) for _ in range(2))
        if sim.chance(0.4) or not files:
            await put(world, client, model, f"{directory}/{sim.choose('abcd')}")
        elif sim.chance(0.3):
            await append(world, client, model, sim.choose(files))
        else:
            request = sim.choose((
                ("mkdir", path), ("rm", path, sim.chance(0.3)), ("rename", path, other, sim.chance(0.5), sim.chance(0.5)),
                ("rename", sim.choose(files), directory, True, True), ("setrep", sim.choose(files), 2), ("truncate", sim.choose(files), 7),
                ("chmod", path, sim.choose((0o777, 0o755, 0o700))), ("chown", path, sim.choose(("ann", "ben")), "lab"),
                ("stat", path), ("exists", path), ("ls", path, "", 10), ("chunks", sim.choose(files), 0, 5),
            ))  # fmt: skip
            await (ann if sim.chance(0.2) else client).compare(model, *request)
    expected = {path: told for path, told in model.tree().items() if path.startswith(home)}
    world.at_the_end.append(lambda: world.tree(home) == expected)


async def put(world: World, client: Client, model: Model, path: str) -> None:
    """Write a file of one chunk; it may go elsewhere meanwhile, or be given up."""
    sim = world.sim
    await client.compare(model, "create", path, sim.choose((1, 2, 3)))
    answer = await client.compare(model, "addchunk", path, "h", ())
    if answer is None:
        return
    chunk, chain = answer
    stored = world.disks.store([name for name, _ in chain], chunk, [(chunk, i) for i in range(20)])
    if sim.chance(0.2) and (there := await client.compare(model, "rename", path, path.rpartition("/")[0] + "/e", False, True)):
        path = there[0]
    if stored and sim.chance(0.9):
        await client.compare(model, "commit", path, chunk, 20, stored)
    else:
        await client.compare(model, "abandon", path, chunk)


async def append(world: World, client: Client, model: Model, path: str) -> None:
    """Go on at the end of a file."""
    asked = world.sim.now
    answer = await client.compare(model, "append", path, "h", ())
    if answer is None:
        return
    lease, chunk, chain, base, length, _ = answer
    stored = world.disks.store([name for name, _ in chain], chunk, [(chunk, i) for i in range(5)], base, length) if chunk > 0 else ()
    if stored:
        await client.compare(model, "commit", path, chunk, length + 5, stored, lease, True, leased_since=asked)
    else:
        await client.compare(model, "close", path, lease, leased_since=asked)


async def rival(world: World, name: str, recorder: Recorder) -> None:
    """Several work on the same few names: there is an order in which one file system would have told them the same."""
    sim, client = world.sim, world.client(name)
    for _ in sim.operations(6, int):
        path, other = (sim.choose(("/a", "/b", "/a/a", "/a/b")) for _ in range(2))
        op, path, *args = sim.choose((
            ("mkdir", path), ("create", path, 2), ("rm", path, True), ("rename", path, other, False, True), ("setrep", path, 3),
            ("exists", path), ("stat", path), ("ls", path, "", 10),
        ))  # fmt: skip
        with recorder.operation(name, op, (path, *args)) as operation:
            code, result = await client.ask(op, path, *args)
            operation.ok(frozen((code, shown(op, result) if not code else None)))


def as_one(recorder: Recorder) -> bool:
    """Whether there is such an order."""
    # In one run, the few random operations may all be about names that do not exist.
    linearizable(recorder.history(), Judge("file system", (), step)).require(allow="no effects")
    return True


def frozen(value: Any) -> Any:
    """A result with tuples for its lists."""
    return tuple(map(frozen, value)) if isinstance(value, list | tuple) else value


def step(before: tuple[Any, ...], operation: Operation) -> Any:
    """One request to a file system of these paths: (path, is it a directory, replication)."""
    files = Model()
    for path, is_dir, replication in before:
        files.outcome("mkdir" if is_dir else "create", path, () if is_dir else (replication,))
    path, *args = operation.argument
    expected = files.outcome(operation.function, path, tuple(args))
    after = tuple(sorted((path, is_dir, replication) for path, (is_dir, replication, _) in files.tree().items() if path != "/"))
    return after if operation.returned(frozen(expected)) else INCONSISTENT


# -- writers of one file


@define
class History:
    """What writers were told to be safe, what readers saw, and who cut the file.

    Attributes:
        flushed: since when it was asked for, since when it was safe, where it begins, and the records.
        seen: from when to when somebody read, and what.
        cuts: from when to when, and how long the file was then.
        doubtful: records that a writer of HDFS has sent, and that were never acknowledged. A restarted DataNode may show them.
        working: writers that have not finished. opened: how often one has begun.
    """

    flushed: list[tuple[float, float, int, list[Record]]] = field(factory=list)
    seen: list[tuple[float, float, list[Record]]] = field(factory=list)
    cuts: list[tuple[float, float, int]] = field(factory=list)
    doubtful: set[Record] = field(factory=set)
    working: int = 0
    opened: int = 0

    def uncut(self, since: float, until: float) -> int:
        """How many records nobody can have cut off in this time."""
        return min((size for begun, ended, size in self.cuts if ended >= since and begun <= until), default=10**9)

    def check(self) -> bool:
        """Nothing flushed is lost, and it is seen at once; readers see one writer after the other, and only ever more, until somebody cuts."""
        for begun, ended, records in self.seen:
            writers = [record[0] for record in records]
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


PATH = "/shared"
"""The file of all writers."""
FULL = 12
"""Records in a chunk after which a writer begins another."""


async def read(world: World, client: Client, history: History) -> None:
    """The file as it was at one moment."""
    while True:
        begun = world.sim.now
        code, chunks = await client.ask("chunks", PATH, 0, 1_000)
        assert code == ""
        records = [replicas(world, chunk, length, holders) for _, chunk, length, holders in chunks[-1]]
        if None not in records:
            history.seen.append((begun, world.sim.now, [record for one in records for record in one or ()]))
            return
        await world.sim.sleep(0.1)  # a DataNode is gone, or the chunk has another number by now


def replicas(world: World, chunk: int, length: int, holders: tuple[Any, ...]) -> list[Record] | None:
    """What all replicas of a chunk have that can be read."""
    found = []
    for name, *_ in holders:
        try:
            found.append(world.disks.read(name, chunk, length))
        except Refused:
            continue
    assert all(one == found[0] for one in found), f"replicas of {chunk} differ: {found}"
    return found[0] if found else None


async def reader(world: World, history: History) -> None:
    """Reads again and again as long as somebody writes, and once more."""
    client = world.client("r")
    while history.working:
        await read(world, client, history)
        await world.sim.sleep(world.sim.choose((0.1, 0.5)))
    await read(world, client, history)
    history.check()


class Lost(Exception):
    """The lease has ended."""


class Writer:
    """Writes whenever the file is free, and does not always end as it should."""

    lease = chunk = -1
    named = 0
    chain: tuple[str, ...] = ()
    offered: tuple[str, ...] = ()  # the chain as the NameNode has named it
    start = safe = written = turn = 0

    def __init__(self, world: World, name: str, history: History) -> None:
        self.sim, self.disks, self.history, self.client = world.sim, world.disks, history, world.client(name)
        history.working += 1

    async def work(self, sessions: int = 2) -> None:
        """Open the file so many times."""
        for _ in range(sessions):
            try:
                if await self._open():
                    await self._write()
            except Lost:
                self.sim.sometimes("a writer lost its lease")
            if self.sim.chance(0.15):
                begun, size = self.sim.now, self.sim.integer(0, 10)
                code, _ = await self.client.ask("truncate", PATH, size)
                assert code in ("", "ETXTBSY", "EINVAL")
                self.history.cuts += [(begun, self.sim.now, size)] if not code else []
            await self.sim.sleep(self.sim.choose((0.0, 0.2, 1.0)))
        self.history.working -= 1

    async def _open(self) -> bool:
        for _ in range(40):
            code, result = await self.client.ask("append", PATH, "h", (), 0, self.named)
            if not code:
                self._take(result)
                self.history.opened += 1
                self.turn = self.history.opened
                return True
            assert code == "ETXTBSY"
            await self.sim.sleep(0.2)
        return False

    def _take(self, result: Any) -> None:
        """The NameNode has said where to go on: from the end of what is committed."""
        self.lease, self.chunk, chain, base, self.safe, self.start = result
        self.offered = tuple(name for name, _ in chain)
        self.chain = self._each(chain, lambda name: self.disks.go_on(name, base, self.safe, self.chunk))

    @staticmethod
    def _each(chain: Any, do: Any) -> tuple[str, ...]:
        """Those DataNodes of a chain that can do something."""
        found = list[str]()
        for name, _ in chain:
            try:
                do(name)
                found.append(name)
            except Refused:
                continue
        return tuple(found)

    async def _write(self) -> None:
        for _ in range(self.sim.integer(1, 4)):
            self.written += 1
            await self._flush([(self.turn, self.written, i) for i in range(self.sim.integer(1, 4))])
            fate = self.sim.choose(("on", "on", "on", "on", "late", "dead"))
            if fate == "dead":  # nobody hears of its last words
                self.sim.sometimes("a writer died")
                for name in self._send([(self.turn, self.written + 1, 0)], lasting=False):
                    if self.sim.chance(0.3):
                        self.sim[name].crash(down_s=0.5)
                return
            await self.sim.sleep(2.5 if fate == "late" else self.sim.choose((0.0, 0.2, 0.6)))
        await self._close()

    async def _close(self) -> None:
        await self._say("close", self.lease)

    async def _flush(self, records: list[Record]) -> None:
        """Come back when the records are safe; whatever happens to DataNodes, somewhere they will be."""
        asked, failed = self.sim.now, set[str]()
        while True:
            if (self.chunk == -1 or self.safe >= FULL) and not await self._begin_chunk(failed):
                failed.clear()
                continue
            stored = self._send(records, lasting=True)
            if stored and (set(stored) == set(self.chain) or self.sim.chance(0.3)):
                await self._say("commit", self.chunk, self.safe + len(records), stored, self.lease, False)
                self.history.flushed.append((asked, self.sim.now, self.start + self.safe, records))
                self.safe, self.chain = self.safe + len(records), stored
                return
            failed |= set(self.chain) - set(stored)
            self.sim.sometimes("a pipeline was mended")
            self._take(await self._say("append", "h", tuple(sorted(failed)), self.lease))

    async def _begin_chunk(self, failed: set[str]) -> bool:
        code, result = await self.client.ask("addchunk", PATH, "h", tuple(sorted(failed)), self.lease)
        if code in ("EAGAIN", "ENOSPC", "EROFS"):
            await self.sim.sleep(0.2)
            return False
        if code:
            raise Lost
        self.start, self.safe, self.chunk = self.start + self.safe, 0, result[0]
        self.offered = tuple(name for name, _ in result[1])
        self.chain = self._each(result[1], lambda name: self.disks.begin(name, self.chunk))
        return True

    async def _say(self, op: str, *args: Any, path: str = PATH) -> Any:
        code, result = await self.client.ask(op, path, *args)
        if code:
            assert code == "EBADF", f"{op} {args}: {code}"
            raise Lost
        return result

    def _send(self, records: list[Record], lasting: bool) -> tuple[str, ...]:
        chain = [(name, "") for name in self.chain if not self.sim.chance(0.05)]
        return self._each(chain, lambda name: self.disks.write(name, self.chunk, self.safe, records, lasting))


class HadoopWriter(Writer):
    """One of HDFS' kind. Its lease has a number of its own, DataNodes acknowledge its flushes, and it commits a chunk when that is complete.

    It syncs each flush where a crash may be a power cut.
    """

    def __init__(self, world: World, name: str, history: History) -> None:
        super().__init__(world, name, history)
        self.named = -34 - history.working
        self.unsaid = 0  # records of the chunk that are acknowledged, and not committed

    async def _open(self) -> bool:
        self.unsaid = 0
        if not await super()._open():
            return False
        if self.chunk != -1:
            self._each([(name, "") for name in self.chain], lambda name: self.disks.acknowledge(name, self.chunk, self.safe))
            if self.chain != self.offered or self.sim.chance(0.5):  # Java always asks for one more number, Rust only after a failure
                await self._go_on()
        return True

    async def _flush(self, records: list[Record]) -> None:
        if self.chunk == -1 or self.safe + self.unsaid >= FULL:
            await self._complete(ends=False)
            await self._begin_pipeline()
        asked, first = self.sim.now, self.start + self.safe + self.unsaid
        self.history.doubtful.update(records)
        await self._acknowledged(records, lasting=self.disks.loses_power or self.sim.chance(0.3))
        self.history.doubtful.difference_update(records)
        self.history.flushed.append((asked, self.sim.now, first, records))
        self.unsaid += len(records)
        assert all(self.safe + self.unsaid <= length for length in self.disks.stopped.get(self.chunk, ())), "a stopped writer has written"
        if self.unsaid == len(records) or self.sim.chance(0.2):
            await self._say("announce", self.safe + self.unsaid, self.lease)

    async def _begin_pipeline(self) -> None:
        """A new chunk, at all DataNodes that the NameNode has named for it."""
        failed = set[str]()
        while True:
            if not await self._begin_chunk(failed):
                failed.clear()
            elif self.chain == self.offered:
                self._each([(name, "") for name in self.chain], lambda name: self.disks.acknowledge(name, self.chunk, 0))
                return
            else:
                failed |= set(self.offered) - set(self.chain)
                await self._say("abandon", self.chunk, self.lease)

    async def _acknowledged(self, records: list[Record], lasting: bool) -> None:
        """Return when a whole pipeline has acknowledged a packet."""
        while failed := await self._pipe(records, lasting):
            self.chain = tuple(name for name in self.chain if name != failed)
            await self._go_on()

    async def _pipe(self, records: list[Record], lasting: bool) -> str:
        """A packet goes down the pipeline, and its acknowledgement comes back. Returns the DataNode that has failed, or ""."""
        offset = self.safe + self.unsaid
        steps = [(name, partial(self.disks.write, name, self.chunk, offset, records, lasting)) for name in self.chain]
        steps += [(name, partial(self.disks.acknowledge, name, self.chunk, offset + len(records))) for name in reversed(self.chain)]
        for name, step in steps:
            await self.sim.sleep(self.sim.choose((0.0, 0.01, 0.05)))
            try:
                step()
            except Refused:
                return name
            if self.sim.chance(0.01):  # the connection breaks
                return name
        return ""

    def _send(self, records: list[Record], lasting: bool) -> tuple[str, ...]:
        self.history.doubtful.update(records)
        chain = [(name, "") for name in self.chain[: self.sim.integer(0, len(self.chain))]]
        return self._each(chain, lambda name: self.disks.write(name, self.chunk, self.safe + self.unsaid, records, lasting))

    async def _go_on(self) -> None:
        """The DataNodes that are left continue what they have, under another number."""
        number, _ = await self._say("reserve", self.chunk, self.lease, path="/")
        length = self.safe + self.unsaid

        def go_on(name: str) -> None:
            seen = self.disks.acknowledged[name].get(self.chunk, 0)
            self.disks.go_on(name, self.chunk, length, number, keeps=True)
            self.disks.acknowledge(name, number, max(seen, length))

        self.chain = self._each([(name, "") for name in self.chain], go_on)
        if not self.chain:
            raise Lost
        await self._say("renumber", self.chunk, number, self.lease, self.chain, path="/")
        self.chunk = number
        self.sim.sometimes("a pipeline went on under another number")

    async def _complete(self, ends: bool) -> None:
        """The file has all of the chunk."""
        if self.unsaid:
            await self._acknowledged([], lasting=True)
            await self._say("commit", self.chunk, self.safe + self.unsaid, self.chain, self.lease, ends)
            self.safe, self.unsaid = self.safe + self.unsaid, 0
        elif ends:
            await self._say("close", self.lease)

    async def _close(self) -> None:
        await self._complete(ends=True)


async def recoverer(world: World) -> None:
    """Takes the file away now and then, whether its writer is alive or not."""
    client = world.client("v")
    for _ in range(3):
        await world.sim.sleep(world.sim.integer(1, 20) / 10)
        code, recovery = await client.ask("recover", PATH)
        assert code == ""
        if recovery:
            world.sim.sometimes("a recovery began at once")


# -- operators


async def operator(world: World) -> None:
    """Disks are balanced, a DataNode comes, all changes stop for a while, and another DataNode leaves."""
    sim, client = world.sim, world.client("o")

    async def say(op: str, *args: Any) -> None:
        for where in sim.choose((range(len(world.groups)), range(len(world.groups))[::-1])):
            assert (await client.at(where, op, "/", *args))[0] == ""
            await sim.sleep(sim.choose((0.0, 0.05, 0.3)))

    await sim.sleep(1.0)
    await say("balance", 0.05)
    world.disks.come("d4")
    for _ in range(2):
        await say("safemode", "enter")
        await say("safemode", "leave")
    leaves = sim.choose(("d0", "d1", "d2", "d3"))
    await say("decommission", leaves, True)
    world.left = leaves


async def fill(world: World) -> None:
    """The disks of NameNodes fill up and are cleared, each of them on its own; one that is nearly full takes nothing in."""
    nodes = [node for i in range(len(world.groups)) for node in world.namenodes(i)]
    for _ in range(8):
        for node in nodes:
            if node.up:
                node.disk_room.insert(world.sim.choose(((99, 100), (199, 100), (200, 100), (200, 100))))
        await world.sim.sleep(world.sim.choose((0.05, 0.3)))
    roomy = 0
    while roomy < 5:  # what was measured before may still be decided, as long as faults hold it up
        for node in world.leaders():
            node.disk_room.insert((200, 100))
        await world.sim.sleep(0.1)
        members = [world.sim[name] for group in world.groups for name in group]  # one that was removed hears no more
        is_quiet = world.sim.is_calm and all(node.up and not len(node.full) and not len(node.waiting) for node in members)
        roomy = roomy + 1 if is_quiet else 0


async def damage(world: World) -> None:
    """Disks forget; a whole replica is left somewhere."""
    for _ in range(3):
        await world.sim.sleep(1.0)
        world.disks.damage()


async def replace(world: World) -> None:
    """Another NameNode takes the place of the first one."""
    client, gone = world.client("m"), world.groups[0][0]
    for change in (("add", NEW), ("remove", gone)):
        assert (await client.ask("members", "/", *change))[0] == ""
    world.groups = ((*world.groups[0][1:], NEW),)


async def topple(world: World) -> None:
    """The time of leaders ends: they crash, or stand still, and do not know later that others went on."""
    for _ in range(3):
        await world.sim.sleep(1.3)
        for node in list(world.leaders()):
            if world.sim.chance(0.6):
                node.pause(1.0)
            else:
                node.crash(down_s=0.5)
