"""Stories: what happens to the rules as text, and what comes of it.

    # a chunk that is under-replicated is copied from a holder to others
    with propagation_s=1.0
    file /f 3 d0 -> Chunk
    seconds 3 -> d0 copy Chunk d?; d0 copy Chunk d?

Each line is something that happens: a request to the NameNode, maybe after who asks ("ben:"), or a method of the class that
lives through the story. After "->" is what comes of it: rows with ";" between them, or "nothing". A word like Chunk stands for whatever is
there first, and for the same from then on; `*` at the end of a row for the rest of it. Where nothing is said, it must not fail.
"""

from __future__ import annotations

import errno
import re
from ast import literal_eval
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Any

from bloompy_fs.common.two_phase_messages import DECIDE, PREPARE, STEPS
from bloompy_fs.partitioned import PartitionedNameNode
from bloompy_fs.placement import partition_of
from bloompy_fs.rules.datanode import DataNode
from tests import stories as texts
from tests.fs.rules.namenode_checks import Replica
from tests.fs.rules.ticks import LENGTH, Stepped, lent, skip_time
from tests.stories import with_stalls

WORD = re.compile(r'[();]|"[^"]*"|[^\s();]+')
NAME = re.compile(r"[A-Z][a-z]\w*")


class Name(str):
    """Stands for what was there first."""


def parse(text: str) -> list[list[Any]]:
    """Rows of words, numbers and tuples."""
    found: list[Any] = [[]]
    above: list[list[Any]] = []
    for word in WORD.findall(text):
        if word == "(":
            above.append(found)
            found = [[]]
        elif word == ")":
            (inner,), found = found, above.pop()
            found[-1].append(tuple(inner))
        elif word == ";":
            found.append([])
        else:
            found[-1].append(_value(word))
    return found


def _value(word: str) -> Any:
    if word.startswith('"'):
        return word[1:-1]
    try:
        return literal_eval(word)
    except (ValueError, SyntaxError):
        return Name(word) if NAME.fullmatch(word) else word


def rows(text: str) -> list[Any]:
    """What is expected; a last row of `*` alone is any others."""
    found: list[Any] = parse(text)
    return [*found[:-1], "*"] if len(found) > 1 and found[-1] == ["*"] else found


def filled(words: Any, names: dict[str, Any]) -> Any:
    """Words with what their names stand for."""
    if isinstance(words, tuple):
        return tuple(filled(word, names) for word in words)
    return names[words] if isinstance(words, Name) else words


def fits(expected: Any, found: Any, names: dict[str, Any]) -> bool:
    """Whether something is as expected; names that are new stand for it from now on."""
    if isinstance(expected, Name):
        return bool(names.setdefault(expected, found) == found)
    if isinstance(expected, list | tuple) and isinstance(found, list | tuple):
        rest = bool(expected) and expected[-1] == "*"
        expected = expected[:-1] if rest else expected
        return (len(found) >= len(expected) if rest else len(found) == len(expected)) and all(
            fits(one, other, names) for one, other in zip(expected, found, strict=False)
        )
    return expected == found or (isinstance(expected, str) and fnmatchcase(str(found), expected))


def live(kind: Any, lines: list[str]) -> None:
    """Live through a story."""
    options = lines[0].split()[1:] if lines[0].startswith("with ") else []
    teller, names = kind(**{name: _value(value) for name, value in (one.split("=") for one in options)}), dict[str, Any]()
    for line in lines[bool(options) :]:
        said, arrow, expected = line.partition(" -> ")
        ((first, *words),) = parse(said)
        found = [tuple(row) if isinstance(row, list | tuple) else (row,) for row in teller.do(first, *(filled(word, names) for word in words)) or ()]
        if not arrow:
            assert not (found and found[0] and found[0][0] in errno.errorcode.values()), f"{line}\nbut it was: {found}"
        elif expected.strip() == "nothing":
            assert not found, f"{line}\nbut it was: {found}"
        else:
            assert fits(rows(expected), found, names), f"{line}\nbut it was: {found}\n{names}"


def stories(file: str) -> dict[str, list[str]]:
    """Those in a file, by their headings."""
    return texts.stories(Path(__file__).parent / "stories" / f"{file}.txt")


USERS = {"ann": "1:ann:staff", "ben": "2:ben:lab", "carl": "3:carl:lab,supergroup"}
"""Their sessions. Whoever else asks in a story is the superuser."""


class Told(Stepped):
    """A NameNode that checks replication every second and acts at once, out of safe mode, with DataNodes that beat by themselves."""

    notices_stalls = True

    def __init__(self, datanodes: int = 4, **options: Any) -> None:
        options = {"repair_s": 1.0, "sweep_s": 1.0, "retention_s": 5.0, "propagation_s": 0.0, "order_timeout_s": 10.0} | options
        super().__init__(datanodes, **options)
        self.alive: dict[str, dict[str, Any]] = {f"d{i}": {} for i in range(datanodes)}
        """Who sends heartbeats, and what is in them beside the usual."""
        self._seconds(1)

    def do(self, first: str, *words: Any) -> Any:
        """One thing; returns rows."""
        if hasattr(Told, f"_{first}"):
            return getattr(self, f"_{first}")(*words)
        who, op, path, *args = (first[:-1], *words) if first.endswith(":") else ("s", first, *words)
        code, result = self.outcome(op, path, *args, session=USERS.get(who, who))
        return [(code, *result)] if code else [result] if result else []

    # -- messages

    def _queue(self, session: str, op: str, path: str, *args: Any) -> Any:
        """A request that comes together with others."""
        self.send(session, op, path, *args)

    def _says(self, session: str, reqid: int, acked: int, op: str, path: str, *args: Any) -> Any:
        """A request under a number, maybe once more."""
        self.send(session, op, path, *args, reqid=reqid, acked=acked)
        return self._answers()

    def _answers(self) -> Any:
        """To whom, to which request, and what."""
        self.responses.clear()
        self.settle()
        return sorted((to.partition(":")[0], reqid, code or "done", *result) for to, _, _, reqid, code, result in self.responses)

    # -- time and DataNodes

    def _seconds(self, count: int) -> Any:
        """Orders to DataNodes in this time: to whom, what, which chunk, where to."""
        found = list[Any]()
        for _ in range(count):
            self.commands.clear()
            for node, more in sorted(self.alive.items()):
                self.beat(node, **more)
            for pause in (1.0, 0.0, 0.0):
                self.tick(pause)
            found += sorted((to.partition(":")[0], kind, chunk, *([target.partition(":")[0]] if target else []))
                            for to, _, kind, chunk, target, _ in self.commands)  # fmt: skip
        return found

    def _orders(self) -> Any:
        """To DataNodes, given since the last second."""
        return [(to.partition(":")[0], kind, chunk) for to, _, kind, chunk, *_ in self.commands]

    def _tick(self) -> Any:
        self.tick()

    def _wait(self, seconds: float) -> Any:
        """Time passes at once, as if the NameNode had been running."""
        skip_time(self.namenode, seconds)
        self._stalls(seconds)

    def _stalls(self, seconds: float) -> Any:
        """The NameNode doesn't run for this time, and then fires its timers before it reads any message."""
        self.tick(seconds)
        self.settle()

    def _report(self, node: str, chunk: int, length: int = LENGTH, state: str = "ok", incarnation: int = 1) -> Any:
        """Returns the acknowledgements."""
        self.acks.clear()
        self.report(node, chunk, length, state, incarnation)
        self.tick()
        self.tick()
        return [("acknowledged", ack[3]) for ack in self.acks]

    def _beats(self, node: str, free: int = 10**9, incarnation: int = 1, rack: str = "/default-rack", used: int = 0) -> Any:
        """A heartbeat says so, and so do those that follow."""
        self.alive[node] = {"free": free, "incarnation": incarnation, "rack": rack, "used": used}
        self.beat(node, **self.alive[node])
        self.settle()

    def _silent(self, node: str) -> Any:
        self.alive.pop(node, None)

    # -- files

    def _file(self, path: str, replication: int, *holders: str) -> Any:
        """One chunk that these DataNodes stored."""
        self.ask("create", path, replication)
        chunk, _ = self.ask("addchunk", path, "nowhere", ())
        self._flush(path, chunk, LENGTH, holders)
        return [(chunk,)]

    def _open(self, path: str, replication: int = 2, length: int = 10) -> Any:
        """A new file with a committed chunk, whose writer goes on: lease, chunk, and who has it."""
        (lease,) = self.ask("create", path, replication, -1, 0, True)
        chunk, chain = self.ask("addchunk", path, "h", (), lease)
        nodes = tuple(node for node, _ in chain)
        self._flush(path, chunk, length, nodes, lease)
        return [(lease, chunk, nodes)]

    def _half(self, path: str) -> Any:
        """A file that is begun: with a committed chunk, and one that is not."""
        self.ask("begin", path, 1)
        chunk, _ = self.ask("addchunk", path, "h", ())
        self._flush(path, chunk, LENGTH, ("d0",))
        self.ask("addchunk", path, "h", ())
        return [(chunk,)]

    def _flush(self, path: str, chunk: int, length: int, nodes: tuple[str, ...], lease: int = 0, ends: bool = False) -> Any:
        """The writer has stored so much, and says so; then the DataNodes do."""
        self.ask("commit", path, chunk, length, nodes, lease, ends)
        for node in nodes:
            self.report(node, chunk, length)
        self.tick()
        self.tick()

    def _tends(self, path: str, lease: int, seconds: int, session: str = "s") -> Any:
        """The writer is there for so long; returns orders."""
        return [order for _ in range(seconds) for order in (*self._seconds(1), *self.ask("tend", path, lease, session=session))]

    def _seen(self, path: str) -> Any:
        """What a reader is told: number and length of each chunk, and who has it."""
        return [(chunk, length, *(node for node, *_ in nodes)) for _, chunk, length, nodes in self.ask("chunks", path, 0, 10)[-1]]

    # -- tables

    def _know(self, table: str) -> Any:
        """The rows of a collection."""
        return sorted(map(tuple, getattr(self.namenode, table)))

    def _put(self, table: str, *row: Any) -> Any:
        """Add a row to a collection, or change it."""
        collection = getattr(self.namenode, table)
        (collection.upsert if collection.__class__.__name__ == "Table" else collection.insert)(row)
        self.settle()

    def _stage(self, table: str, *row: Any) -> Any:
        """A row comes together with others."""
        getattr(self.namenode, table).insert(row)

    def _restarts(self) -> Any:
        """The NameNode comes back with what it has on its disk."""
        tables = {one.name: list(getattr(self.namenode, one.name)) for one in self.kind.program_ir.collections if one.durable}
        self.namenode = lent(self.kind("nn"), self)
        for name, there in tables.items():
            getattr(self.namenode, name).insert(*there)
        self.settle()


class ToldWriters(Told):
    """A NameNode that takes a writer for gone after three seconds, and closes its file after eight; what has no name then goes earlier."""

    def __init__(self, datanodes: int = 4, **options: Any) -> None:
        super().__init__(datanodes, **{"tend_s": 1.0, "soft_limit_s": 2.0, "hard_limit_s": 7.0, "unfinished_s": 3.0} | options)


class ToldRecovery(ToldWriters):
    """The same, with a writer of HDFS whose lease is -7."""

    def __init__(self, **options: Any) -> None:
        self.recovery_requests: set[tuple[Any, ...]] = set()
        super().__init__(**options)

    def tick(self, seconds: float = 0.0) -> Any:
        done = super().tick(seconds)
        self.recovery_requests.update(map(tuple, done.sent.get("recovery_request", ())))
        return done

    def do(self, first: str, *words: Any) -> Any:
        return getattr(self, f"_{first}")(*words) if first in ("log", "asked", "replica") else super().do(first, *words)

    def _log(self, path: str) -> Any:
        """A new file with an open chunk: its number, and its two DataNodes."""
        self.ask("create", path, 2, -1, 0, True, -7)
        chunk, chain = self.ask("addchunk", path, "h", (), -7)
        return [(chunk, *(node for node, _ in chain))]

    def _asked(self) -> Any:
        """Which DataNodes were asked to recover which chunk under which generation, since this was called last."""
        requests, self.recovery_requests = self.recovery_requests, set()
        return sorted((to.partition(":")[0], chunk, generation) for to, _, chunk, generation in requests)

    def _replica(self, node: str, generation: int, length: int, is_intact: bool) -> Any:
        """A DataNode answers."""
        self.namenode.recovery_reply.insert(("nn", node, generation, length, is_intact))
        self.settle()

    def _restarts(self) -> Any:
        self.recovery_requests.clear()
        super()._restarts()


class ToldReplica(Told):
    """The only member of a replicated NameNode."""

    kind = Replica

    def __init__(self, **options: Any) -> None:
        super().__init__(members=("nn",), **options)
        while not len(self.namenode.leads):
            self.tick(0.1)

    def settle(self) -> None:
        """Votes are counted, and reads confirmed, in time."""
        for _ in range(10):
            self.tick(0.01)


class ToldDataNode:
    """A DataNode with a NameNode of three replicas, "n0" to "n2", and another one, "x"."""

    def __init__(self, **options: Any) -> None:
        groups = (("n0", "n1", "n2"), ("x",))
        program = DataNode("me:1", namenodes=groups, node="d0", incarnation=7, data="me:2", host="h", **{"heartbeat_s": 3.0} | options)
        self.program = with_stalls(lent(program, self))
        self.now, self.acks = 100.0, 0
        self.numbers: dict[tuple[Any, ...], int] = {}  # of the last report that said so of the chunk
        self.tick()

    def do(self, first: str, *words: Any) -> Any:
        """One thing; returns rows."""
        return getattr(self, first)(*words)

    def tick(self, seconds: float = 0.0) -> Any:
        """What is reported: to whom, the chunk, its length and state."""
        self.now += seconds
        self.sent = self.program.tick(self.now).sent
        reports = {(nn, chunk, length, state): no for nn, _, _, no, chunk, _, _, length, state in self.sent.get("report", ())}
        self.numbers |= reports
        return sorted(reports)

    def beats(self) -> Any:
        """It is time for a heartbeat."""
        return self.tick(3.0)

    def heartbeats(self) -> Any:
        """To whom they go, with which incarnation, and under which ballot nothing is left to tell."""
        self.tick(3.0)
        return sorted((nn, incarnation, ballot) for nn, _, incarnation, *_, ballot in self.sent["heartbeat"])

    def greeted(self, nn: str, ballot: tuple[Any, ...] = (), registration: str = "1.5", incarnation: int = 7) -> Any:
        """A NameNode answers a heartbeat; returns what is reported at once."""
        self.acks += 1
        return self.put("heartbeat_ack", "me:1", nn, "d0", incarnation, self.acks, registration, "cluster", ballot)

    def acknowledged(self, nn: str, chunk: int, length: int, state: str, registration: str = "") -> Any:
        """A NameNode has the report that said so last."""
        registration = registration or self.program.member[nn].registration
        return self.put("report_ack", "me:1", nn, "d0", chunk, self.numbers[nn, chunk, length, state], registration, length, state)

    def ordered(self, nn: str, ballot: tuple[Any, ...], chunk: int) -> Any:
        """A NameNode orders to delete a chunk; returns what is obeyed."""
        self.program.command.insert(("me:1", nn, "delete", chunk, "", ballot))
        obeyed = self.program.tick(self.now).inserted.get("order", ())
        self.tick()
        return [tuple(row) for row in obeyed]

    def has(self, chunk: int, length: int, state: str) -> Any:
        """It is on the disk."""
        self.program.local.upsert((chunk, length, state))

    def loses(self, chunk: int) -> Any:
        """It is no longer there."""
        self.program.local.delete(chunk)

    def stage(self, collection: str, *row: Any) -> Any:
        """A row that comes together with others."""
        getattr(self.program, collection).insert(row)

    def put(self, collection: str, *row: Any) -> Any:
        """A row comes; returns what is reported at once."""
        self.stage(collection, *row)
        return [*self.tick(), *self.tick()]

    def know(self, table: str) -> Any:
        """The rows of a collection."""
        return sorted(map(tuple, getattr(self.program, table)))


class ToldPartition:
    """One of two or three partitions, where /a, /b and /c are at home in turn, and a file is in its own. It has reached decree 30."""

    def __init__(self, number: int = 1, partitions: int = 2, **options: Any) -> None:
        groups = tuple((f"p{i}",) for i in range(partitions))
        self.program = with_stalls(lent(PartitionedNameNode(f"p{number}", partition=number, partitions=groups, **options), self))
        self.number, self.now, self.requests, self.tx, self.oldest = number, 0.0, 0, 40, 0
        homes = {name: directory(home, partitions) for home, name in zip(range(partitions), "abc", strict=False)}
        self.program.inode.insert(*((0, name, fid, True, 0, 0.0) for name, fid in homes.items()))
        self.program.inode.insert((directory(number, partitions), "f", 10 + number, False, 1, 7.0))
        self.program.fchunk.insert((10 + number, 0, 20 + number, 5))
        self.program.reached.insert((30,))
        self.wait(0.0)

    def do(self, first: str, *words: Any) -> Any:
        """One thing; returns rows."""
        if hasattr(ToldPartition, first):
            return getattr(self, first)(*words)
        self.requests += 1
        return self.again(first, *words)

    def wait(self, seconds: float) -> Any:
        """Time passes at once, as if the NameNode had been running."""
        skip_time(self.program, seconds)
        return self.stalls(seconds)

    def stalls(self, seconds: float) -> Any:
        """After this time, ticks until nothing moves."""
        self.now += seconds
        self.messages = [(channel, tuple(row)) for _ in range(5) for channel, rows in self.program.tick(self.now).sent.items() for row in rows]

    def again(self, op: str, path: str, *args: Any) -> Any:
        """A request, maybe under the number of the last one."""
        return self.put("request", f"p{self.number}", "c", "s", self.requests, self.requests, op, path, args) or self.answers()

    def answers(self) -> Any:
        """Code and result of what was answered."""
        return sorted(((row[4] or "done", *row[5]) for row in self.sent("response")), key=str)

    def sent(self, channel: str) -> Any:
        """The last messages of a channel, each once."""
        return sorted({row for name, row in self.messages if name == channel}, key=str)

    def of(self, tx: int, oldest: int = 0) -> Any:
        """From now on the coordinator speaks of this transaction."""
        self.tx, self.oldest = tx, oldest

    def prepare(self, op: str, path: str, *args: Any, step: int = PREPARE) -> Any:
        """The coordinator asks for a vote; returns what it is told."""
        self.put("instruct", f"p{self.number}", STEPS * self.tx + step, self.oldest, op, path, args)
        return [(number // STEPS, number % STEPS, code or "done", *result) for _, number, _, code, result in self.sent("instructed")]

    def decide(self, commit: bool, code: str = "", cargo: tuple[Any, ...] = ()) -> Any:
        """It says how the transaction ends."""
        return self.prepare("decide", "/", commit, 3.0, cargo, code, step=DECIDE)

    def put(self, collection: str, *row: Any) -> Any:
        """Add a row, or send a message."""
        getattr(self.program, collection).insert(row)
        return self.wait(0.0)

    def drop(self, table: str, *key: Any) -> Any:
        """Delete a row."""
        getattr(self.program, table).delete(key)
        return self.wait(0.0)

    def know(self, table: str) -> Any:
        """The rows of a collection."""
        return sorted(map(tuple, getattr(self.program, table)))


def directory(home: int, partitions: int = 2) -> int:
    """A number of a directory whose files are on this partition."""
    return next(fid for fid in range(100, 200) if partition_of(fid, partitions) == home)
