"""What the mutants of MultiPaxos are put to: clusters of a replicated list, their clients, and what must hold.

The list is a state machine over the log, so that one history says it all: an append that took effect twice, a command lost or out of
order, a read of what is old. What the programs are comes from the caller, who may have edited them.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from typing import Any

from attrs import evolve

from bloompy import Bloom, agg, interface, rule, scratch, table
from bloompy.errors import CallTimeout, SimulationError
from bloompy.sim import Simulation
from bloompy.testing.histories import Recorder, linearizable, models
from bloompy_paxos.protocol import Service
from tests.misleading import misleading_rules_accepted
from tests.stories import live, stories

LOWEST = (0, "")
MEMBERS = ("a", "b", "c")
FIVE = ("a", "b", "c", "d", "e")
WINDOW, KEEP = 3, 4
PULSE_S, ELECTION_S = 0.05, 0.15
RETRY_S = 0.3
SMALL_BYTES = 128
"""Frames so small that what is said together does not fit into one."""


class Client(Service):
    """Says requests, and hears the first of each reply."""

    ask = interface.input("session: str, number: int -> replica: str, acked: int, kind: str, command")
    done = interface.output("session: str, number: int -> code: str, result")

    @rule
    def talk(self):
        self.request <~ ((a.replica, self.me, a.session, a.number, a.acked, a.kind, a.command) for a in self.ask)
        self.done <= ((r.session, r.number, r.code, r.result) for r in self.reply)


def replica_of(programs: Any) -> type[Bloom]:
    """The replicated list: appends result in the index of the command, reads in the values in order."""
    made: type[Bloom] | None = getattr(programs, "replica", None)
    if made is None:
        # A mutant's copy of our rules counts as a user's class, which may not lead requests into the state.
        with misleading_rules_accepted():

            class List(programs.ReplicatedState, state=("item",)):  # type: ignore[misc, name-defined, call-arg]
                # The scenarios test the log of the base as it is. That of our own classes has no verdicts, and must get none here.
                if "log.verdict_count" not in programs.ReplicatedState.program_ir.by_name:
                    __implicit_declarations__ = None

                item = table("request: int -> value", durable=True)
                whole = scratch("-> values")

                @rule
                def append(self):
                    self.item <+ ((c.request, c.command[1]) for c in self.command)
                    self.result <= ((c.request, c.request) for c in self.command)
                    self.whole <= (agg.collect((i.request, i.value)) for i in self.item)
                    self.result <= ((q.request, tuple(value for _, value in self.whole.get((), ((),)).values)) for q in self.query)

        made = programs.replica = List
    return made


# --- what must hold ----------------------------------------------------------------------------------------------


class Observer:
    """Looks at what replicas commit.

    Properties, by the names that the failures have:
        agreement: nodes learn one value for a slot.
        backed by a majority: what is decided was voted for in one ballot by a majority of the members of that slot.
            With a `write_size`, it needs that many votes instead.
        promises kept: what a node has promised only grows, over crashes, too.
        in order: a node applies slots in order, none again while it runs.
        state identity: after the same slot the state is the same.
        window: nobody proposes further ahead of what it has applied.
    """

    def __init__(self, sim: Simulation, members: Sequence[str], window: int = WINDOW, write_size: int = 0) -> None:
        self.write_size = write_size
        self.sim, self.members, self.window = sim, tuple(members), window
        self.promised: dict[str, Any] = {}
        self.votes: dict[int, dict[Any, set[str]]] = defaultdict(lambda: defaultdict(set))
        self.values: dict[int, Any] = {}
        self.states: dict[int, Any] = {}
        self.applied: dict[str, tuple[int, int]] = {}
        self.broken = ""
        sim.always(self.check, "the observer")

    def listen(self, node: Any) -> None:
        """To a node that starts."""
        log = node.program.log
        log.promised.on_insert(lambda row: self.promise(node, row.ballot))
        log.vote.on_insert(lambda row: self.votes[row.slot][row.ballot, row.value].add(node.address))
        log.decided.on_insert(lambda row: self.decide(node, row.slot, row.value))
        log.applied.on_insert(lambda row: self.apply(node))
        log.proposal.on_insert(lambda row: self.propose(node, row.slot))

    def check(self) -> None:
        """What was seen so far is right."""
        assert not self.broken, self.broken

    def promise(self, node: Any, ballot: Any) -> None:
        """A node promises."""
        if ballot < self.promised.get(node.address, LOWEST):
            self.broken = f"promises kept: {node.address} had promised {self.promised[node.address]} and promises {ballot}"
        self.promised[node.address] = ballot

    def decide(self, node: Any, slot: int, value: Any) -> None:
        """A node learns what is decided."""
        if slot not in self.values:
            self.values[slot] = value
            if not self.is_backed(slot, value):
                self.find_votes(slot)
            if not self.is_backed(slot, value):
                self.broken = f"backed by a majority: {node.address} decides in slot {slot} what had no majority"
        elif self.values[slot] != value:
            self.broken = f"agreement: in slot {slot} {node.address} learns {value} and others {self.values[slot]}"

    def is_backed(self, slot: int, value: Any) -> bool:
        """Whether a majority is known to have voted for a value in one ballot."""
        members = self.members_of(slot)
        needed = self.write_size or len(members) // 2 + 1
        return any(voted == value and len(voters & members) >= needed for (_, voted), voters in self.votes[slot].items())

    def find_votes(self, slot: int) -> None:
        """Count the votes of nodes that crashed when they had sent them, before they could tell: they are on their disks."""
        for node in self.sim:
            for at, ballot, value in (node.on_disk() or {}).get("log.vote", ()):
                if at == slot:
                    self.votes[slot][ballot, value].add(node.address)

    def members_of(self, slot: int) -> set[str]:
        """Those whose votes count in a slot: a change counts a window after its slot; one that is decided until then is none."""
        members, since = list(self.members), 0
        for at in range(1, slot - self.window + 1):
            if at in self.values and (change := self.values[at][3]) and at >= since:
                since = at + self.window
                members = [one for one in members if one != change[1]] + [change[1]] * (change[0] == "add")
        return set(members)

    def apply(self, node: Any) -> None:
        """A node has applied a slot, or more."""
        row = node.program.log.applied.get(())  # ticks share a synchronisation: what is seen now may be of a later one
        start, slot = self.applied.get(node.address, (0, 0))
        if start == node.incarnation and row.slot < slot:
            self.broken = f"in order: {node.address} was at slot {slot} and is at {row.slot}"
        self.applied[node.address] = (node.incarnation, row.slot)
        found = (row.index, node.program.item.rows(), node.program.answered.rows(), node.program.session.rows())
        if self.states.setdefault(row.slot, found) != found:
            self.broken = f"state identity: after slot {row.slot} {node.address} has another state than others"

    def propose(self, node: Any, slot: int) -> None:
        """A node proposes in a slot."""
        row = node.program.log.applied.get(())
        if slot > row.slot + self.window:
            self.broken = f"window: {node.address} has applied {row.slot} and proposes in slot {slot}"


# --- clients -----------------------------------------------------------------------------------------------------


class Session:
    """A client node with the numbers of its requests."""

    def __init__(self, sim: Simulation, address: str, replicas: Sequence[str], recorder: Recorder | None = None) -> None:
        self.sim, self.address, self.replicas = sim, address, tuple(replicas)
        self.recorder = recorder or Recorder(lambda: sim.now)
        self.node = sim.add(Client, address)
        self.waiting: set[int] = set()
        self.next = 0

    async def ask(self, kind: str, command: Any, replicas: Sequence[str] = ()) -> Any:
        """A request, repeated until it is answered, at one replica after the other."""
        number, self.next = self.next, self.next + 1
        self.waiting.add(number)
        replicas = replicas or self.replicas
        place = self.sim.integer(0, len(replicas) - 1)
        while True:
            row = (self.address, number, replicas[place % len(replicas)], min(self.waiting), kind, command)
            try:
                answer = await self.node.call("ask", row, reply="done", timeout_s=RETRY_S, share_reply=True)
            except CallTimeout:
                place += 1
                continue
            self.waiting.discard(number)
            assert answer.code == "", f"refused: {answer}"
            return answer.result

    async def do(self, process: str, kind: str, value: Any = None, replicas: Sequence[str] = ()) -> Any:
        """The same, in the history."""
        with self.recorder.operation(process, "read" if kind == "read" else "append", value) as operation:
            result = await self.ask(kind, ("append", value) if kind == "write" else ("read",), replicas)
            operation.ok(tuple(result) if kind == "read" else None)
            return result


def cluster(programs: Any, sim: Simulation, members: Sequence[str] = MEMBERS, **params: Any) -> Observer:
    """Replicas, observed."""
    given = {"window": WINDOW, "keep": KEEP, "pulse_s": PULSE_S, "election_s": ELECTION_S} | params
    observer = Observer(sim, members, given["window"], given.get("write_size", 0))
    for member in members:
        sim.add(replica_of(programs), member, members=tuple(members), setup=observer.listen, **given)
    return observer


def within(sim: Simulation, condition: Any, limit_s: float, name: str) -> None:
    """Run until a condition holds; an AssertionError with the property's name if it does not within the limit."""
    try:
        sim.run_until(condition, limit_s)
    except SimulationError:
        raise AssertionError(f"{name}: not within {limit_s:g} s") from None


def leading(sim: Simulation, members: Sequence[str]) -> list[str]:
    """Who leads."""
    return [one for one in members if sim[one].up and len(sim[one].program.log.leads)]


def finish(sim: Simulation, sessions: Sequence[Session], members: Sequence[str], tasks: Sequence[Any], limit_s: float = 20.0) -> None:
    """The faults end: all is answered, one leads, all are equal, and the history is that of one list."""
    sim.calm()
    within(sim, lambda: all(task.done() for task in tasks), limit_s, "progress")
    for ask in [(session, "write", "z") for session in sessions], [(sessions[0], "read", None)]:
        last = [sim.spawn(session.do, f"{session.address} at last", kind, value) for session, kind, value in ask]
        within(sim, lambda last=last: all(task.done() for task in last), limit_s, "progress")  # type: ignore[misc]

    def equal() -> bool:
        if not all(sim[one].up for one in members):
            return False  # its disk failed, and it restarts some time after the other faults have ended
        slots = {row.slot for one in members for row in sim[one].program.log.applied}
        return len(slots) == 1 and len(leading(sim, members)) == 1 and all(len(sim[one].program.log.applied) for one in members)

    within(sim, equal, 15.0, "caught up")
    found = linearizable(sessions[0].recorder.history(), models.append_list())
    assert found, f"linearizable: {found}"


def store(members: Sequence[str] = MEMBERS, clients: int = 2, count: int = 6, until_s: float = 1.5, **params: Any) -> Any:
    """The test: clients append and read while faults go on."""

    def test(programs: Any, sim: Simulation) -> None:
        cluster(programs, sim, members, **params)
        recorder = Recorder(lambda: sim.now)
        sessions = [Session(sim, f"client{i}", members, recorder) for i in range(clients)]
        tasks = []

        async def work(session: Session, process: str) -> None:
            for _ in range(count):
                kind = "read" if sim.chance(0.3) else "write"
                await session.do(process, kind, sim.choose("xy") if kind == "write" else None)
                await sim.sleep(sim.choose([0.0, 0.02, 0.1]))

        for session in sessions:
            for lane in (1, 2):
                tasks.append(sim.spawn(work, session, f"{session.address}.{lane}"))
        sim.run(until=until_s)
        finish(sim, sessions, members, tasks)

    return test


# --- chosen faults -----------------------------------------------------------------------------------------------


class Script:
    """A group of replicas to which things happen one after the other; timers run out where they are told to.

    Public methods, and those of nodes, are the verbs of `stories/faults.txt`. There a word `pause=0.1` says for how long nothing happens
    then, and `3 *` that something happens three times.

    Args:
        programs: of the replicas, which may be mutants.
        sim: the simulation.
        members: of the group, one letter each.
        leader: who leads when it is made; "" for nobody.
        ahead_s: so much is the clock of `a`.
        frame_bytes: most that a frame holds.
        **params: of the replicas.
    """

    def __init__(
        self, programs: Any, sim: Simulation, members: str = "abc", leader: str = "a", ahead_s: float = 0.0, frame_bytes: int = 0,
        **params: Any,
    ) -> None:
        self._programs, self._sim, self._members, self._tasks = programs, sim, members, list[Any]()
        self._holds, self._kept, self._count = dict[str, Any](), dict[str, Any](), 0
        self._written = 0
        if ahead_s:
            sim.at(0.0, lambda: sim["a"].skew(ahead_s))
        if frame_bytes:
            sim.limits = evolve(sim.limits, frame_bytes=frame_bytes)
        self._observer = cluster(programs, sim, members, **params)
        recorder = Recorder(lambda: sim.now)
        self._sessions = {name: Session(sim, name, members, recorder) for name in "xy"}
        self.wait(0.01)
        if leader:
            self.elect(leader)

    def __call__(self, line: str) -> str:
        return [self._do(part) for part in line.split(", ")][-1]

    def _do(self, what: str) -> str:
        often, times, rest = what.partition(" * ")
        verb, *words = (rest if times else what).split()
        options = dict(word.split("=") for word in words if "=" in word)
        pause_s = float(options.pop("pause", 0))
        for _ in range(int(often) if times else 1):
            given = [word for word in words if "=" not in word]
            if hasattr(self, verb):
                found = getattr(self, verb)(*given, **options)
            else:  # of nodes themselves: crash, restart, skew
                found = getattr(self._sim[given[0]], verb)(*map(float, given[1:]))
            if pause_s:
                self.wait(pause_s)
        return str(found)

    def _log(self, node: str) -> Any:
        return self._sim[node].program.log

    def _slot(self, node: str) -> int:
        return int(self._log(node).applied[()].slot)

    # -- requests

    def ask(self, client: str, kind: str, value: Any = None, at: str = "a") -> Any:
        """A client asks one replica, again and again: "write", or "read"."""
        self._count += 1
        self._tasks.append(self._sim.spawn(self._sessions[client].do, f"{client}.{self._count}", kind, value, (at,)))
        return self._tasks[-1]

    def write(self, value: Any, at: str = "a", by: str = "x") -> None:
        """A client appends, and is answered."""
        within(self._sim, self.ask(by, "write", value, at).done, 2.0, "progress")

    def writes(self, count: str, pause_s: str = "0.06") -> None:
        """Two clients append in turn, each some time after the other."""
        for _ in range(int(count)):
            self.write(f"{self._written}", by="xy"[self._written % 2])
            self._written += 1
            self.wait(pause_s)

    def together(self) -> None:
        """Two commands that get a slot each, both under way at once."""
        tasks = [self.ask("x", "write", "second")]
        self.wait(0.0005)
        tasks.append(self.ask("y", "write", "third"))
        within(self._sim, lambda: all(task.done() for task in tasks), 2.0, "progress")

    def again(self, client: str, number: str, value: str, at: str = "a", acked: str = "0") -> None:
        """A request is sent once more, or once too soon."""
        row = client, int(number), at, int(acked), "write", ("append", value)
        self._sim[client].call("ask", row, reply="done", share_reply=True)

    # -- who leads

    def stand(self, node: str, round: str = "") -> Any:
        """A node has found support and begins a ballot, by default a new one; nobody else does for some time."""
        up = [one for one in self._members if self._sim[one].up]
        for one in up:
            now, log = self._sim[one].own_clock.now(), self._log(one)
            log.candidacy.delete(*log.candidacy)
            if len(log.following):
                log.following.upsert((*log.following[()][:3], now + 10))
        now, log = self._sim[node].own_clock.now(), self._log(node)
        ballot = (int(round) if round else max(self._log(one).promised.get((), (LOWEST,))[0][0] for one in up) + 1, node)
        log.candidacy.upsert((ballot, 1, now, now + 10))
        log.supporter.insert(*((ballot, one) for one in self._members))
        return ballot

    def elect(self, node: str) -> None:
        """The same, until it leads."""
        ballot = self.stand(node)
        within(self._sim, lambda: any(row.ballot == ballot for row in self._log(node).leads), 2.0, "progress")

    # -- faults

    def wait(self, seconds: str | float) -> None:
        """Time passes."""
        self._sim.run(for_s=float(seconds))

    def lose(self, *links: str, share: str = "1") -> None:
        """Frames of these links are lost."""
        for source, destination in links:
            self._sim.link(source, destination).drop = float(share)

    def double(self, link: str) -> None:
        """Frames of a link arrive twice."""
        self._sim.link(*link).duplicate = 1.0

    def cut(self, *nodes: str) -> None:
        """These replicas and the others hear nothing of each other any more, and all else is whole; clients reach all."""
        for source in self._members:
            for destination in self._members:
                if source != destination:
                    self._sim.link(source, destination).drop = float((source in nodes) != (destination in nodes))

    def heal(self) -> None:
        """No link loses frames any more."""
        self.cut()

    def deafen(self, node: str) -> None:
        """It hears nobody, and the others hear it."""
        self._sim.partition(set(self._members) - {node}, {node}, one_way=True)

    # -- frames that come late

    def hold(self, *links: str) -> None:
        """Frames of these links wait."""
        for link in links:
            self._holds[link] = self._sim.hold(*link)

    def release(self, *links: str) -> None:
        """They arrive."""
        for link in links:
            self._holds[link].release()

    def drop(self, link: str, which: str = "") -> None:
        """They are lost, or one of them is."""
        (self._holds[link][int(which)] if which else self._holds[link]).drop()

    def keep(self, link: str, which: str) -> None:
        """Note one frame that waits, the first being 0, to have it arrive alone."""
        held = self._holds[link]
        self._kept[link] = [held[int(which) % len(held)]]

    def arrive(self, *names: str) -> None:
        """What was noted arrives, however often it has."""
        frames = [frame for name in names for frame in self._kept[name]]
        for frame in frames:
            if frame in self._holds.get(names[0], ()):
                frame.release()
            else:
                self._sim.network.arrive_at(self._sim.now, frame.frame)

    def fetch(self, name: str) -> None:
        """`c` asks `a` for what it misses; the frames of the answer are noted, and have yet to arrive."""
        asked = list[Any]()
        self._log("a").fetch.on_insert(asked.append)
        while True:
            self.drop("ac")
            self.hold("ac")
            self.until("ac", "held")
            asked.clear()
            for one in self._holds["ac"].frames:
                one.release()
            within(self._sim, lambda: asked, 2.0, "progress")
            self.wait(0.0005)
            if self._holds["ac"].frames:
                self._kept[name] = self._holds["ac"].frames
                return

    # -- members

    def members(self, names: str) -> None:
        """Who takes part from now on, as far as this story knows."""
        self._members = names
        for session in self._sessions.values():
            session.replicas = tuple(names)

    def join(self, node: str) -> None:
        """A node starts that is to be added."""
        params = {"window": WINDOW, "keep": KEEP, "pulse_s": PULSE_S, "election_s": ELECTION_S}
        self._sim.add(replica_of(self._programs), node, members=(), setup=self._observer.listen, **params)

    def change(self, kind: str, node: str, by: str = "y", at: str = "a", waits: str = "yes") -> None:
        """A client asks until a member is added or removed; the story ends only then, if it waits."""
        task = self._sim.spawn(self._sessions[by].ask, "member", (f"{kind}-member", node), tuple(at))
        self._tasks += [task] if waits else []

    def offer(self, kind: str, node: str) -> None:
        """A client asks `a` for another member, once."""
        session = self._sessions["y"]
        number, session.next = session.next, session.next + 1
        session.node.program.ask.insert((session.address, number, "a", number, "member", (f"{kind}-member", node)))

    # -- what must come of it

    def until(self, whose: str, what: str, *words: str, limit_s: str = "2") -> None:
        """Run until a condition holds: one of the methods below."""
        who = self._members if whose in ("all", "any") else [whose]
        wanted = getattr(self, f"_{what}")
        quantor = any if whose == "any" else all
        name = "members" if what == "counts" else "progress"
        within(self._sim, lambda: quantor(wanted(one, *words) for one in who), float(limit_s), name)

    def _answered(self, whose: str) -> bool:
        return all(task.done() for task in self._tasks)

    def _voted(self, node: str, slot: str) -> bool:
        return int(slot) in self._log(node).vote

    def _leads(self, node: str) -> bool:
        return bool(leading(self._sim, [node]))

    def _held(self, link: str, count: str = "1") -> bool:
        return len(self._holds[link]) >= int(count)

    def _applied(self, node: str, slot: str) -> bool:
        return self._slot(node) == (int(slot) if slot.isdigit() else self._slot(slot))

    def _promised(self, node: str, *ballot: str) -> bool:
        return any((str(row.ballot[0]), row.ballot[1])[2 - len(ballot) :] == ballot for row in self._log(node).promised)

    def _proposes(self, node: str) -> bool:
        return any(row.value[3] for row in self._log(node).proposal)

    def _joint(self, node: str) -> bool:
        return any(row.members != row.coming for row in self._log(node).config)

    def _counts(self, node: str, members: str) -> bool:
        return any("".join(sorted(row.members)) == "".join(sorted(row.coming)) == members for row in self._log(node).config)

    def know(self, node: str, table: str) -> int:
        """How many rows a table of a node has."""
        program = self._sim[node].program
        return len(getattr(program if hasattr(program, table) else program.log, table))

    def slots(self, node: str, table: str) -> str:
        """The slots in a table of a node's log."""
        return " ".join(map(str, sorted(row.slot for row in getattr(self._log(node), table)))) or "none"

    def votes(self, slot: str) -> str:
        """The running members that have voted in a slot, by ballot: "1.a by a, 2.b by bc"."""
        return self._by_ballot(lambda log: log.vote(slot=int(slot)))

    def promises(self) -> str:
        """The running members by the ballot that they have promised, in the same form."""
        return self._by_ballot(lambda log: log.promised)

    def _by_ballot(self, rows_of: Callable[[Any], Iterable[Any]]) -> str:
        nodes = defaultdict[Any, str](str)
        for one in self._members:
            for row in rows_of(self._log(one)) if self._sim[one].up else ():
                nodes[row.ballot] += one
        return ", ".join(f"{number}.{leader} by {who}" for (number, leader), who in sorted(nodes.items())) or "none"

    def undisturbed(self) -> None:
        """The first leader leads still."""
        assert self._log("b").promised[()].ballot == (1, "a"), "undisturbed: a node that does not hear the leader deposed it"

    def silent(self, node: str) -> None:
        """Who was removed sends nothing any more."""
        sent = [self._sim.link(node, one).sent for one in self._members]
        self.wait(3)
        assert sent == [self._sim.link(node, one).sent for one in self._members], "silent: who was removed goes on"

    def lease(self, restart: str = "", jump_s: str = "0", late_s: str = "0", rate: str = "1") -> None:
        """`a` answers reads by a lease; it is cut off, `b` begins a ballot at once, and both are asked.

        Args:
            restart: `b` and `c` restart before it.
            jump_s: the clock of `a` is set by so much.
            late_s: the last answers that `a` hears take so long.
            rate: of the clock of `a`; those of the others are as wrong the other way.
        """
        sim, lease_s = self._sim, self._sim["a"].program.lease_s
        for member in MEMBERS if rate != "1" else ():
            sim[member].drift(float(rate) if member == "a" else 2 - float(rate))
        self.write("first")
        self.wait(2 * PULSE_S)
        step, heard = sim["a"].step, [self._log(one).following[()].heard for one in "bc"]
        back = [sim.hold(one, "a") for one in "bc"] if late_s != "0" else []
        within(sim, lambda: all(self._log(one).following[()].heard != was for one, was in zip("bc", heard, strict=True)), 2.0, "progress")
        self.wait(0.002)
        assert sim["a"].step > step
        self.cut("a")
        if back:
            sim.at(sim.now + float(late_s), lambda: [held.release() for held in back])
        if restart:
            for one in "bc":
                sim[one].restart()
            self.wait(0.0005)
        if jump_s != "0":
            sim["a"].skew(float(jump_s))
        self.stand("b")
        written = None
        for _ in range(40):
            self.ask("x", "read")
            if written is None and self._leads("b"):
                written = self.ask("y", "write", "second", at="b")
            self.wait(2 * lease_s / 40)
        self.wait(0.3)

    def finish(self) -> None:
        """All faults end."""
        finish(self._sim, list(self._sessions.values()), tuple(self._members), self._tasks)


STORIES = stories(Path(__file__).parent / "stories" / "faults.txt")


def told(name: str) -> Any:
    """A story as a test of the programs of replicas."""

    def test(programs: Any, sim: Simulation) -> None:
        live([*STORIES[name], "finish"], lambda **options: Script(programs, sim, **options))

    return test
