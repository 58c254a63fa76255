"""`Draft`: a run in the form in which shrinking edits it.

A schedule counts: it names the 7th random choice of the test, and the 31st frame from a to b. Without one of the test's operations, these
numbers would mean other choices and other frames. A draft instead ties each choice to its operation, and each fault to its time.
So shrinking can cut an operation out of a run, and the rest moves up. `shrink_simulation.py` runs a draft, which gives a schedule again.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from typing import NamedTuple

from attrs import evolve, field, frozen

from bloompy.sim.clock import just_after
from bloompy.sim.schedule import TIMED_KINDS, Decision


class Aim(NamedTuple):
    """Says which frame, tick or fsync a fault hits, without its number.

    Attributes:
        time_s: the fault hits the first one from this time on.
        lead_s: a frame also counts if it is sent this much earlier.
        channels: a frame counts only if it has messages of exactly these channels.
        rank: how many to let pass first, because several have the same time.
        is_exact: whether the fault is dropped if its frame doesn't come by `time_s`, instead of hitting a later one.
    """

    time_s: float
    lead_s: float
    channels: tuple[str, ...]
    rank: int
    is_exact: bool = False


@frozen
class Fault:
    """A decision that changes the network or a node. If it has an aim, that replaces the number in the decision's point."""

    decision: Decision
    aim: Aim | None = None

    @property
    def kind(self) -> str:
        """The kind of the decision."""
        return self.decision.kind

    @property
    def start_s(self) -> float | None:
        """When the fault begins. None if that is unknown, or if the fault applies to the whole run."""
        if self.kind in TIMED_KINDS:
            return float(self.decision.value[0])
        return None if self.aim is None else self.aim.time_s

    @property
    def length_s(self) -> float | None:
        """How long the fault lasts. None if it never ends, and 0 if faults of its kind have no length."""
        value = self.decision.value
        length_s: float | None = 0.0
        match self.kind:
            case "partition":
                length_s = None if value[1] is None else round(value[1] - value[0], 6)
            case "pause" | "starve" | "slow_disk" | "disk":
                length_s = value[1]
            case "crash":
                length_s = value[0]
            case "delay" | "duplicate":
                length_s = value
        return length_s

    def with_value(self, value: object) -> Fault:
        """Return this fault with another value in its decision."""
        return evolve(self, decision=evolve(self.decision, value=value))

    def during(self, start_s: float, length_s: float | None) -> Fault:
        """Return this fault with another start and length."""
        start_s = round(max(start_s, 0.0), 6)
        length_s = None if length_s is None else round(length_s, 6)
        value = self.decision.value
        match self.kind:
            case "partition":
                value = [start_s, None if length_s is None else round(start_s + length_s, 6), *value[2:]]
            case "pause" | "starve" | "slow_disk":
                value = [start_s, length_s, *value[2:]]
            case "jump":
                value = [start_s, *value[1:]]
            case "crash":
                value = [length_s, value[1]]
            case "disk":
                value = [value[0], length_s]
            case "delay" | "duplicate":
                value = length_s
        return Fault(evolve(self.decision, value=value), None if self.aim is None else self.aim._replace(time_s=start_s))


class DrawPlace(NamedTuple):
    """Identifies a random choice of the test, such as "the 2nd `choose` of operation 5".

    Attributes:
        operation: the number of the current operation. Outside a series of operations, minus the number of operations so far.
        method: "integer", "chance" or "choose".
        number: how often the operation has called this method before.
    """

    operation: int
    method: str
    number: int


class Draw(NamedTuple):
    """A random choice of the test.

    Attributes:
        value: the choice, as an integer from 0 to `highest`.
        highest: the highest value that the test allows.
        base: what `integer` has added to the value.
        option: the name of the option that `choose` has returned, if it has one. Another run may offer it at another position.
    """

    value: int
    highest: int
    base: int
    option: str | int | None


class Turn(NamedTuple):
    """The end of a pause of one of the `Clients`, and the operation that this client has then begun, if any."""

    client: str
    time_s: float
    operation: int | None


class Beginning(NamedTuple):
    """When an input or an operation of a model has begun. `source` names its client, or the node and the collection that it is for."""

    time_s: float
    source: str


@frozen(kw_only=True)
class Draft:
    """The faults and the workload of a run.

    Attributes:
        faults: the decisions that change the network or a node.
        skipped: the numbers of the operations to leave out. The first operation has the number 1.
        draws: the random choices of the test. A missing choice is 0.
        turns: when each of the `Clients` begins its operations.
        operations: for each operation that has run, its start and the time at which the test asked for the next one.
        unreached: the operations that would have followed if the run had gone on.
        beginnings: a model makes all its operations at time 0, and begins them later. This has those that have begun, in that order.
        due_times: the times for which these operations wait. One that is missing has the time that it had in the original run.
    """

    faults: tuple[Fault, ...]
    skipped: frozenset[int]
    draws: Mapping[DrawPlace, Draw] = field(factory=dict)
    turns: tuple[Turn, ...] = ()
    operations: Mapping[int, tuple[float, float]] = field(factory=dict)
    unreached: Collection[int] = ()
    beginnings: Mapping[int, Beginning] = field(factory=dict)
    due_times: Mapping[int, float] = field(factory=dict)

    @property
    def identity(self) -> str:
        """A text that two drafts share only if they give the same run."""
        draws = [(*place, draw.value, draw.option) for place, draw in self.draws.items()]
        return repr((self.faults, sorted(self.skipped), draws, self.turns, sorted(self.due_times.items())))

    @property
    def operations_by_time(self) -> list[int]:
        """The numbers of the operations in the order in which they have begun. Those that never began come last."""
        return list(dict.fromkeys([*self.beginnings, *self.operations]))

    @property
    def sources(self) -> dict[int, str]:
        """The client or the input that each operation belongs to, if that is known."""
        clients = {turn.operation: turn.client for turn in self.turns if turn.operation is not None}
        return clients | {number: beginning.source for number, beginning in self.beginnings.items()}

    def with_faults(self, faults: Iterable[Fault]) -> Draft:
        """Return this draft with other faults."""
        return evolve(self, faults=tuple(faults))

    def replacing(self, old: Collection[Fault], *new: Fault) -> Draft:
        """Return this draft without the old faults, and with the new ones."""
        removed = set(old)
        return self.with_faults([*(fault for fault in self.faults if fault not in removed), *new])

    def without_aims(self) -> Draft:
        """Return a draft whose faults hit the frames, ticks and fsyncs with the same numbers as before, whenever these happen."""
        return self.with_faults(Fault(fault.decision) for fault in self.faults)

    def pinned(self) -> Draft:
        """Return a draft of a model in which leaving out operations disturbs the others as little as possible.

        An operation that had to wait for an earlier one would otherwise begin sooner, and miss its faults. And the faults of a frame that
        is no longer sent would hit the frames of the next operation.
        """

        def exact(fault: Fault) -> Fault:
            return evolve(fault, aim=fault.aim._replace(is_exact=True)) if fault.aim is not None and fault.aim.channels else fault

        due_times = {number: beginning.time_s for number, beginning in self.beginnings.items()}
        return evolve(self, faults=tuple(map(exact, self.faults)), due_times={**self.due_times, **due_times})

    def waiting_after(self, operation: int) -> Draft | None:
        """Return a pinned draft without an operation, in which the next one of its source begins a moment later. None if there is no next.

        If that one began when its predecessor ended, it came after the other events of that moment. Pinned to the moment, it comes first.
        """
        source = self.sources.get(operation)
        following = min((number for number, other in self.sources.items() if other == source and number > operation), default=None)
        if following is None or following not in self.beginnings:
            return None
        pinned = self.pinned().skipping([operation])
        return evolve(pinned, due_times={**pinned.due_times, following: just_after(pinned.due_times[following])})

    def without_pauses(self) -> Draft:
        """Return a draft in which the `Clients` do not wait between operations, and the test's random integers are as low as possible."""
        draws = {place: draw for place, draw in self.draws.items() if place.method != "integer"}
        return evolve(self.skipping(()), draws=draws, turns=tuple(turn._replace(time_s=0.0) for turn in self.turns))

    def drawing(self, values: Mapping[DrawPlace, int]) -> Draft:
        """Return this draft with other values for some random choices."""
        changed = {place: self.draws[place]._replace(value=value, option=None) for place, value in values.items()}
        return evolve(self, draws={**self.draws, **changed})

    def skipping(self, operations: Collection[int]) -> Draft:
        """Return this draft without some operations. The faults keep their times, and no unreached operation fills the gap."""
        return evolve(self, skipped=self.skipped.union(operations, self.unreached))

    def absorbing(self, operation: int) -> Draft:
        """Return this draft without an operation, and add its last random integer to that of the operation before, as far as it fits.

        If these integers are pauses, the rest of the run keeps its times.
        """
        last_integers = {place.operation: place for place in self.draws if place.method == "integer"}
        previous = max((number for number in self.operations if number < operation), default=0)
        draft = self.skipping([operation])
        if operation not in last_integers or previous not in last_integers:
            return draft
        removed = self.draws[last_integers[operation]]
        kept = self.draws[last_integers[previous]]
        return draft.drawing({last_integers[previous]: min(kept.value + removed.base + removed.value, kept.highest)})

    def cutting(self, operations: Collection[int]) -> Draft:
        """Return this draft without some operations and the time that they took. Faults move up, and lose that part of their length."""
        gaps = [self.operations[number] for number in operations]
        if all(start_s == end_s for start_s, end_s in gaps):
            return self.skipping(operations)

        def moved_up(time_s: float) -> float:
            return time_s - sum(min(end_s, time_s) - start_s for start_s, end_s in gaps if start_s < time_s)

        def moved(fault: Fault) -> Fault:
            if fault.start_s is None:
                return fault
            start_s = moved_up(fault.start_s)
            return fault.during(start_s, None if fault.length_s is None else moved_up(fault.start_s + fault.length_s) - start_s)

        turns = tuple(turn._replace(time_s=moved_up(turn.time_s)) for turn in self.turns)
        return evolve(self.skipping(operations), faults=tuple(map(moved, self.faults)), turns=turns)
