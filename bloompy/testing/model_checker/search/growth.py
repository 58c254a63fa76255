"""Says what makes a search large, and what the author of the model can do about it. This changes no verdict.

A *measure* is the number of rows in a table, the largest value in a column, the messages in flight on a channel, or a clock. It *grows* if
it keeps breaking its own record along one run. A finite model can look like that too, so the findings only say how far a measure has come.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from attrs import frozen

from bloompy.base.human_readable_text import counted, listed
from bloompy.base.markup.value_format import value_text
from bloompy.base.memo_dict import Memo
from bloompy.testing.model_checker.checks.copy_limit import copies_in_flight
from bloompy.testing.model_checker.search.breadth_first import BreadthFirstSearch
from bloompy.testing.model_checker.semantics.state import State
from bloompy.testing.model_checker.semantics.state_space import StateSpace
from bloompy.values.records import record_class

BOUND_MESSAGES = "pass in_flight= to the model, which bounds the total of all messages in flight"

SUGGESTED_COPIES = 2

BOUND_COPIES = f"pass copies={SUGGESTED_COPIES} to the model, which bounds the equal messages in flight"

_BOUND_IT = "use model.within(…) to bound it"

_SAMPLE_STATES = 300

_MIN_RECORDS = 4
"""A measure grows if it has broken its record this often along one run, and has also done so in the last third of that run."""

_MAX_STEPS = 200
"""Only the last steps of a longer run count."""

_MAX_FINDINGS = 3

_MAX_VALUE_CHARACTERS = 40


@frozen
class Growth:
    """A reason why a search is large.

    Attributes:
        finding: a phrase such as "a.state.ballot has grown to 14".
        remedy: a phrase that says how to make the search smaller.
        is_endless: whether the search is proved to have infinitely many states, so that no higher limit can help.
    """

    finding: str
    remedy: str
    is_endless: bool = False


class _Measure(NamedTuple):
    """Something that may grow: how the finding names it, and the remedy if it does."""

    name: str
    remedy: str = _BOUND_IT


class _Reading(NamedTuple):
    """The value of a measure in one state, and a number by which such values can be compared."""

    size: float
    value: object


type _Readings = dict[_Measure, _Reading]


def find_growth(search: BreadthFirstSearch, walk: Sequence[State]) -> list[Growth]:
    """Return what grows in a search, the fastest first. If nothing does, return which parts of the states combine.

    `walk` has the states of a random walk. It goes deeper than the search, and so shows a counter that grows slowly.
    """
    space = search.packing.space
    states = search.states()
    gauge = _Gauge(space)
    sample = {index: states[index] for index in range(search.expanded - 1, -1, -(search.expanded // _SAMPLE_STATES + 1))}
    # Few runs of a breadth-first search do only one thing. They end where a measure is largest.
    peaks: dict[_Measure, tuple[float, int]] = {}
    for index, state in sample.items():
        for measure, reading in gauge.read(state).items():
            if measure not in peaks or reading.size > peaks[measure][0]:
                peaks[measure] = reading.size, index
    runs = [search.states(search.indexes_to(index)[-_MAX_STEPS:]) for index in sorted({index for _, index in peaks.values()})]
    records: dict[_Measure, list[_Reading]] = {}
    for run in (*runs, walk[-_MAX_STEPS:]):
        for measure, broken in _records_along(list(map(gauge.read, run))).items():
            records[measure] = max(records.get(measure, []), broken, key=len)
    growing = sorted(records, key=lambda measure: len(records[measure]), reverse=True)[:_MAX_FINDINGS]
    findings = [Growth(f"{measure.name} has grown to {_short_text(records[measure][-1].value)}", measure.remedy) for measure in growing]
    if (piling := piling_copies(search)) is not None:
        return [_with_piling_copies(piling, findings), *findings[1:]]
    return findings or [_combination(space, list(sample.values()))]


def covered_bound(bound: int) -> Growth:
    """Return the finding that a search with this bound on the messages in flight has passed, with the line that accepts the bound."""
    return Growth(f"no violation with up to {counted(bound, 'message')} in flight", f"write Model(in_flight={bound}) to accept that bound")


def _with_piling_copies(piling: str, others: Sequence[Growth]) -> Growth:
    """Return the finding that copies pile up, with the first of the others. Each copy may raise a counter, so their remedy comes first."""
    if not others:
        return Growth(piling, BOUND_COPIES)
    return Growth(f"{others[0].finding}, and {piling}", f"{BOUND_COPIES}, and if it still grows, {others[0].remedy}")


def piling_copies(search: BreadthFirstSearch) -> str | None:
    """Return a phrase that says which copies pile up, if `copies=` would help. With time, `delay_s` is the better bound."""
    space = search.packing.space
    if space.model.copies is not None or space.model.in_flight is not None or space.timing is not None:
        return None
    if space.model.repeats_merged:  # This search only runs because they do.
        return f"copies of {listed(sorted(space.model.merged))} pile up"
    states = search.states(range(max(0, search.expanded - _SAMPLE_STATES), search.expanded))
    count, no = max(((count, no) for state in states for no, count in copies_in_flight(space, state.net).items()), default=(0, 0))
    return f"copies of {space.messages[no].channel} pile up" if count >= _MIN_RECORDS else None


def _records_along(run: Sequence[_Readings]) -> dict[_Measure, list[_Reading]]:
    """Return for each measure that grows along a run the readings with which it has broken its record."""
    highest: dict[_Measure, float] = {}
    records: dict[_Measure, list[_Reading]] = {}
    broken_late: set[_Measure] = set()
    for position, readings in enumerate(run):
        for measure, reading in readings.items():
            if reading.size > highest.setdefault(measure, reading.size):
                highest[measure] = reading.size
                records.setdefault(measure, []).append(reading)
                if 3 * (position + 1) > 2 * len(run):
                    broken_late.add(measure)
    return {measure: broken for measure, broken in records.items() if len(broken) >= _MIN_RECORDS and measure in broken_late}


class _Gauge:
    """Reads all measures of a state."""

    def __init__(self, space: StateSpace) -> None:
        self._space = space
        self._of_locals: Memo[tuple[int, int], _Readings] = Memo(lambda key: self._read_local(*key))
        self._of_messages = Memo(self._read_message)

    def read(self, state: State) -> _Readings:
        """Return the reading of each measure that a state has."""
        space = self._space
        readings: _Readings = {}
        for node_and_local in enumerate(state.locals):
            readings |= self._of_locals[node_and_local]
        in_flight = list(space.network.in_flight(state.net))
        for no in dict.fromkeys(in_flight):
            for measure, reading in self._of_messages[no].items():
                if measure not in readings or reading.size > readings[measure].size:
                    readings[measure] = reading
        # A "set" never gets smaller, so only counted copies say something.
        for channel, count in Counter(space.messages[no].channel for no in in_flight if space.network.counts_copies(no)).items():
            readings[_Measure(f'len(view.sent("{channel}"))', BOUND_MESSAGES)] = _Reading(count, count)
        return readings

    def _read_local(self, node: int, local_no: int) -> _Readings:
        automaton = self._space.automata[node]
        local = automaton.local_states[local_no]
        address = automaton.address
        readings: _Readings = {}
        for table, rows in local.rows.items():
            readings[_Measure(f"len({address}.{table})")] = _Reading(len(rows), len(rows))
            for column, values in zip(automaton.program.schemas[table].names, zip(*rows, strict=True), strict=False):
                readings[_Measure(f"{address}.{table}.{column}")] = _largest(values)
        queue = _Measure(f"the queue of {address}", 'use atomic=True or network="set"')
        readings[queue] = _Reading(len(local.inbox), len(local.inbox))
        if (timing := self._space.timing) is not None and timing.until is None:  # Otherwise, the model has bounded the clock already.
            clock = _Measure(f"the clock of {address}", "give the model a finite until_s")
            readings[clock] = _Reading(local.time.clock, timing.seconds(local.time.clock))
        if step := local.program_state.step:
            readings[_Measure(f"self.step at {address}", "keep a bounded counter in a table instead")] = _Reading(step, step)
        return readings

    def _read_message(self, no: int) -> _Readings:
        message = self._space.messages[no]
        columns = zip(getattr(message.shown, "_fields", ()), message.row, strict=False)
        return {_Measure(f"{message.channel}.{column}"): _largest([value]) for column, value in columns}


def _largest(values: Iterable[object]) -> _Reading:
    return max((_Reading(_size(value), value) for value in values), key=lambda reading: reading.size)


def _size(value: object) -> float:
    """Return a number that grows with a value: its magnitude, its length, or the sum of those of its parts."""
    if isinstance(value, int | float):
        return abs(value) if value == value else 0  # NaN has no magnitude.
    if isinstance(value, str | bytes):
        return len(value)
    if isinstance(value, tuple | frozenset):
        return len(value) + sum(map(_size, value))
    if isinstance(value, Mapping):
        return _size(tuple(value.items()))
    record = record_class(type(value))
    return 0 if record is None else _size(tuple(record.compared_values(value)))


def _short_text(value: object) -> str:
    text = value_text(value)
    return text if len(text) <= _MAX_VALUE_CHARACTERS else f"{text[: _MAX_VALUE_CHARACTERS - 1]}…"


def _combination(space: StateSpace, sample: Sequence[State]) -> Growth:
    """Say whether the states of a sample differ mostly in their messages or in their nodes."""
    if len({state.net for state in sample}) > len({state.locals for state in sample}):
        counts = Counter(message.channel for message in space.messages)
        channels = ", ".join(f"{count:,} {channel}" for channel, count in counts.most_common(_MAX_FINDINGS))
        remedy = f'use network="bag", and {BOUND_MESSAGES}' if space.network.keeps_delivered else BOUND_MESSAGES
        return Growth(f"{len(space.messages):,} different messages combine ({channels})", remedy)
    largest = sorted(space.automata, key=lambda automaton: len(automaton.local_states), reverse=True)[:_MAX_FINDINGS]
    nodes = ", ".join(f"{len(automaton.local_states):,} of {automaton.address}" for automaton in largest)
    return Growth(f"the states of the nodes combine ({nodes})", "use fewer nodes, inputs or faults")
