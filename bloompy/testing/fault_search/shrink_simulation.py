"""`DraftSimulation`: runs a `Draft`, and describes the run as a new draft.

It records an ordinary schedule, so any simulation can repeat the run.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from random import Random
from typing import Any

from bloompy.sim.clock import CallQueue
from bloompy.sim.core.replayable_test_randomness import PAUSE_STEPS
from bloompy.sim.network import Link, SimFrame
from bloompy.sim.node import SimNode
from bloompy.sim.schedule import TIMED_KINDS, Decision, DecisionLog, Point, Schedule, is_change
from bloompy.sim.simulation import Simulation
from bloompy.testing.fault_search.shrink_drafts import Aim, Beginning, Draft, Draw, DrawPlace, Fault, Turn

type _Series = tuple[str, Point]
"""A kind of fault and a point without its number, such as all chances to lose a frame from a to b."""

_ROUNDING_S = 1e-6
"""Times that differ by no more than this count as equal."""

_MAX_LEAD_S = 0.25
"""A fault still hits its frame if an edit makes the frame leave this much earlier."""

_MAX_UNREACHED = 1_000
"""A draft lists at most this many unreached operations, because a test that ends by time may ask for billions."""

_MAX_NAMED_OPTIONS = 1_000
"""Among more options than this, `choose` goes by position only."""


def is_numbered(decision: Decision) -> bool:
    """Return whether a decision is a fault whose point ends in the number of a frame, tick, fsync or restart."""
    return is_change(decision) and decision.kind not in TIMED_KINDS and len(decision.at) > 1 and isinstance(decision.at[-1], int)


class _AimingLog(DecisionLog):
    """Replays a schedule in which some faults have an aim, and works out the aim of each fault that happens.

    Attributes:
        aims: the aim of each fault so far, by kind and point.
        on_point: an optional hook. It gets the kind and the point of each decision that the run asks for.
    """

    def __init__(self, schedule: Schedule, faults: Sequence[Fault], agenda: CallQueue) -> None:
        super().__init__(schedule, None)
        self._agenda = agenda
        # The schedule still has the aimed faults at these points, but only their aims count.
        self._old_points = {(fault.kind, fault.decision.at) for fault in faults if fault.aim is not None}
        self._waiting: dict[_Series, list[tuple[Decision, Aim]]] = {}
        for fault in faults:
            if is_numbered(fault.decision):
                waiting = self._waiting.setdefault((fault.kind, fault.decision.at[:-1]), [])
                if fault.aim is not None:
                    waiting.append((fault.decision, fault.aim))
        self._latest: dict[tuple[_Series, tuple[str, ...]], Aim] = {}
        self.aims: dict[tuple[str, Point], Aim] = {}
        self.on_point: Callable[[str, Point], None] | None = None
        self._channels: dict[Point, tuple[str, ...]] = {}

    def note_frame(self, frame: SimFrame, link: Link) -> None:
        """Remember the channels of a frame that is being sent, and make the network ask for its faults."""
        point = (frame.source, frame.destination, frame.ordinal)
        self._channels[point] = tuple(sorted(frame.channels))
        self.preset_points.add(point)

    def decide(self, kind: str, at: Point, draw: Callable[[Random], Any] | None = None) -> Any:
        if self.on_point is not None:
            self.on_point(kind, at)
        value = None if (kind, at) in self._old_points else super().decide(kind, at, draw)
        series = (kind, at[:-1])
        if series not in self._waiting or self.is_calm:
            return value
        here = self._aim_at_this_point(series, self._channels.get(at, ()))
        if value is None:
            value = self._take_due_fault(series, here)
        if value is not None:
            self.note(kind, at, value)
            self.aims[kind, at] = here
        return value

    def _aim_at_this_point(self, series: _Series, channels: tuple[str, ...]) -> Aim:
        """Return an aim that hits the point that the run has just reached, and no earlier point of its series."""
        now = self._agenda.now
        previous = self._latest.get((series, channels))
        if previous is not None and now - previous.time_s <= _ROUNDING_S:
            aim = previous._replace(rank=previous.rank + 1)
        else:
            lead_s = _MAX_LEAD_S if previous is None else min(_MAX_LEAD_S, (now - previous.time_s - _ROUNDING_S) / 2)
            aim = Aim(now, lead_s if channels else 0.0, channels, 0)
        self._latest[series, channels] = aim
        return aim

    def _take_due_fault(self, series: _Series, here: Aim) -> Any:
        """Remove the first waiting fault that hits this point, and return its value. Return None if there is none."""
        waiting = self._waiting[series]
        due = []
        for position, (decision, aim) in enumerate(waiting):
            is_too_late = aim.is_exact and here.time_s > aim.time_s + _ROUNDING_S
            if aim.channels == here.channels and here.time_s >= aim.time_s - aim.lead_s - _ROUNDING_S and not is_too_late:
                if aim.rank:
                    waiting[position] = (decision, aim._replace(rank=aim.rank - 1))
                else:
                    due.append(position)
        if not due:
            return None
        decision, _ = waiting.pop(due[0])
        return decision.value


class DraftSimulation(Simulation):
    """A simulation that takes its faults and the test's choices from a draft. Without a draft, it replays its schedule.

    With a draft, it takes only the settings of a played model from its schedule, because these belong to the test.

    Whatever the draft says, each choice stays within the limits that the test gives for it. The run fails after `max_events` events.
    """

    def __init__(self, draft: Draft | None, seed: int, *, max_events: float = math.inf, **options: Any) -> None:
        self._draft = draft
        self._beginnings: dict[int, Beginning] = {}
        self._current_operation = 0
        self._last_operation = 0
        self._operation_times: dict[int, tuple[float, float]] = {}
        self._draws: dict[DrawPlace, Draw] = {}
        self._draw_counts: Counter[tuple[int, str]] = Counter()
        self._turns: list[Turn] = []
        super().__init__(seed, **options)
        self._max_events = max_events
        self.network.on_send = self._aiming.note_frame

    def _new_decisions(self, schedule: Schedule | None, random: Random) -> DecisionLog:
        assert schedule is not None
        if self._draft is None:
            faults = tuple(Fault(decision) for decision in schedule.decisions if is_change(decision))
        else:
            faults = self._draft.faults
            skips = [Decision("skip", (number,), True) for number in sorted(self._draft.skipped)]
            settings = [decision for decision in schedule.decisions if decision.kind == "play"]
            # These come last, so that they replace the original times.
            due_times = [Decision("play", ("due", number), time_s) for number, time_s in self._draft.due_times.items()]
            schedule = Schedule((*(fault.decision for fault in faults), *skips, *settings, *due_times))
        self._aiming = _AimingLog(schedule, faults, self.agenda)
        return self._aiming

    def as_draft(self) -> Draft:
        """Return the run so far as a draft."""
        decisions = self.schedule.decisions
        faults = [Fault(decision, self._aiming.aims.get((decision.kind, decision.at))) for decision in decisions if is_change(decision)]
        due = [decision for decision in decisions if decision.kind == "play" and decision.at[0] == "due"]
        return Draft(
            faults=tuple(faults),
            skipped=frozenset(int(decision.at[0]) for decision in decisions if decision.kind == "skip"),
            draws=self._draws,
            turns=tuple(self._turns),
            operations=self._operation_times,
            unreached=range(self.operation_count + 1, self._last_operation + 1)[:_MAX_UNREACHED],
            beginnings=self._beginnings,
            due_times={int(decision.at[1]): decision.value for decision in due},
        )

    # -- operations

    def _work_began(self, number: int, source: str) -> None:
        self._beginnings.setdefault(number, Beginning(self.now, source))

    def operations[T](self, count: int, make: Callable[[int], T]) -> Iterator[T]:
        def begin(index: int) -> tuple[int, T]:
            number = self._current_operation = self.operation_count
            self._assign_turn(number)
            return number, make(index)

        self._last_operation = self.operation_count + count
        for number, operation in super().operations(count, begin):
            start_s = self.now
            self._operation_times[number] = (start_s, start_s)  # The run may end during this operation.
            yield operation
            self._operation_times[number] = (start_s, self.now)
        self._current_operation = -self.operation_count

    def _assign_turn(self, operation: int) -> None:
        """Note that the client whose pause has ended last begins this operation."""
        ended = [turn for turn in self._turns if turn.operation is None and turn.time_s <= self.now + _ROUNDING_S]
        if ended:
            latest = max(ended, key=lambda turn: turn.time_s)
            self._turns[self._turns.index(latest)] = latest._replace(operation=operation)

    def _client_pause_s(self, client: str, longest_s: float) -> float:
        steps = round(min(self._wait_for_turn_s(client) / longest_s, 1.0) * PAUSE_STEPS) if longest_s else 0
        pause_s = self._record_draw(steps, 0, PAUSE_STEPS) / PAUSE_STEPS * longest_s
        self._turns.append(Turn(client, self.now + pause_s, None))
        return pause_s

    def _wait_for_turn_s(self, client: str) -> float:
        """Return the seconds until the next turn of a client in the draft, or infinity if it has none."""
        if self._draft is not None:
            for turn in self._draft.turns:
                is_ahead = turn.time_s >= self.now if turn.operation is None else turn.operation > self.operation_count
                if is_ahead and turn.client == client and turn.operation not in self._draft.skipped:
                    return turn.time_s - self.now
        return float("inf")

    # -- random choices

    def integer(self, low: int, high: int) -> int:
        return low + self._pick("integer", 0, high - low, base=low)

    def chance(self, share: float) -> bool:
        return bool(self._pick("chance", int(share >= 1), int(share > 0)))

    def choose[T](self, options: Sequence[T]) -> T:
        names = [_name_of(option) for option in options] if len(options) <= _MAX_NAMED_OPTIONS else []
        return options[self._pick("choose", 0, len(options) - 1, names=names)]

    def _pick(self, method: str, lowest: int, highest: int, *, base: int = 0, names: Sequence[str | int | None] = ()) -> int:
        """Return the value for the current operation's next call of a method. `names` has a name for each value, or is empty."""
        place = DrawPlace(self._current_operation, method, self._draw_counts[self._current_operation, method])
        self._draw_counts[self._current_operation, method] += 1
        wanted = 0
        if self._draft is not None and (draw := self._draft.draws.get(place)) is not None:
            wanted = names.index(draw.option) if draw.option is not None and draw.option in names else draw.value
        value = self._record_draw(wanted, lowest, highest)
        self._draws[place] = Draw(value, highest, base, names[value] if names else None)
        return value

    def _record_draw(self, wanted: int, lowest: int, highest: int) -> int:
        """Make the next draw of the schedule as near to `wanted` as its limits allow. Without a draft, replay the draw instead."""
        replayed = self._draw(lambda random: 0)
        value = max(lowest, min(replayed if self._draft is None else wanted, highest))
        if value:
            self._decisions.note("draw", (self._draw_count,), value)
        return value


def _name_of(option: object) -> str | int | None:
    """Return a value by which another run can recognise an option of `choose`, or None if there is none."""
    if isinstance(option, SimNode):
        return option.address
    return option if isinstance(option, str | int) and not isinstance(option, bool) else None
