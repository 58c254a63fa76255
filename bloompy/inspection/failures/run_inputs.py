"""Lists the inputs of a run: the calls, and the rows that Python code has inserted or sent."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from bloompy.base.human_readable_text import counted, time_text
from bloompy.base.markup.row_format import shortened
from bloompy.engine.provenance.answers import Fact
from bloompy.errors import DeadLetter
from bloompy.inspection.failures.run_operations import MAX_LISTED, operation_lines, operations_of
from bloompy.inspection.failures.run_steps import SteppedRun
from bloompy.inspection.failures.step_text import ROW_COLUMNS, WIDTH, listing, short_row
from bloompy.runtime.recording.trace_events import Event, shown

_INDENT = "  "
"""Begins a line that continues the list above it."""

_LIST_COLUMNS = WIDTH - 3
"""A report indents each line by two columns, and a line that is continued ends with a comma."""


class _Input(NamedTuple):
    time: float
    node: str
    text: str
    is_call: bool = False


def input_lines(run: SteppedRun, error: BaseException) -> list[str]:
    """Return the lines that list the inputs of a run that has ended with `error`, those that it has lost, and its clients' operations."""
    operations = operations_of(run.sim)
    inputs = list(_without_requests(_inputs(run, error), Counter((operation.process, operation.start_s) for operation in operations)))
    nodes: dict[tuple[float, str], list[str]] = {}
    for time, node, text, _ in inputs:
        nodes.setdefault((time, text), []).append(node)
    texts = [run.abbreviated(f"{text} at {'/'.join(names)} ({time_text(time)})") for (time, text), names in nodes.items()]
    # If the test has steps, shrinking has left out the inputs that the failure doesn't need. So each of the others is worth showing.
    max_lines = MAX_LISTED if run.sim.operation_count else 1
    lines = _wrapped(f"{counted(len(inputs), 'input')}: ", texts, [*map(len, nodes.values())], max_lines) if inputs else []
    if lost := run.sim.notes.lost_inputs:
        lines.append(listing(f"{counted(len(lost), 'input')} that a crash undid before the fsync: ", lost))
    return [*lines, *operation_lines(operations, error)]


def _wrapped(head: str, texts: list[str], counts: list[int], max_lines: int) -> list[str]:
    """Return what `listing` does, but use further lines before counting the texts that don't fit."""
    if max_lines == 1:
        return [listing(head, texts, counts=counts)]
    too_wide = (count for count in range(1, len(texts)) if len(head + ", ".join(texts[: count + 1])) > _LIST_COLUMNS)
    if (fitting := next(too_wide, None)) is None:
        return [head + ", ".join(texts)]
    return [f"{head}{', '.join(texts[:fitting])},", *_wrapped(_INDENT, texts[fitting:], counts[fitting:], max_lines - 1)]


def _without_requests(inputs: Sequence[_Input], requests: Counter[tuple[str | int, float]]) -> Iterator[_Input]:
    """Leave out the calls with which operations begin, because these have lines of their own. `requests` counts them by client and time."""
    for given in inputs:
        if given.is_call and requests[given.node, given.time]:
            requests[given.node, given.time] -= 1
        else:
            yield given


def _inputs(run: SteppedRun, error: BaseException) -> list[_Input]:
    """Return the inputs in order of time. A call that inserts its request is one input, although the trace has two events for it."""
    inputs: list[_Input] = []
    unread_calls: dict[tuple[str, int, str], list[int]] = {}  # their positions in `inputs`, by node, incarnation and request
    for given in _calls_and_rows(run, error):
        if isinstance(given, Event):
            unread_calls.setdefault((given.node, given.incarnation, given.text), []).append(len(inputs))
            inputs.append(_Input(given.time, given.node, shortened(run.abbreviated(given.label), ROW_COLUMNS), is_call=True))
        elif positions := unread_calls.get((given.node, given.incarnation, f"{given.collection}{shown(given.row)}")):
            position = positions.pop(0)
            inputs[position] = inputs[position]._replace(text=short_row(run, given))
        else:
            inputs.append(_Input(given.time, given.node, short_row(run, given)))
    for sent in run.sim.notes.sent_by_python:
        fact = Fact(sent.node, 0, 0, sent.channel, sent.row, sent.time, sent.columns, words=sent.words)
        inputs.append(_Input(sent.time, sent.node, short_row(run, fact)))
    return sorted(inputs, key=lambda given: given.time)


def _calls_and_rows(run: SteppedRun, error: BaseException) -> Iterator[Event | Fact]:
    """Yield the beginning of each call, and each inserted row. The steps would not do, because a long run has steps only for its end."""
    for event in run.sim.trace:
        if event.no in run.calls.beginnings:
            yield event
        elif event.kind == "tick":
            rows = run.users_events([cause for cause in run.causes(event) if cause.action == "input"])
            yield from (row.fact for row in rows if row.fact.collection != "dead_letter")  # The node fills that table itself.
    # The tick of a dead letter was rolled back, so the trace does not have its input.
    if isinstance(error, DeadLetter) and error.letter is not None and not run.sim.is_server(error.letter[0]):
        address, name, row = error.letter
        node = run.sim.hosts[address].shown_as or run.sim.hosts[address]
        collection = run.cluster.program_of(node.address).by_name.get(name)
        if collection is not None and collection.kind in ("input", "scratch", "table") and len(row) == collection.schema.width:
            yield Fact(node.address, node.incarnation, 0, name, row, run.sim.now, collection.schema.names)
