"""Defines `History`, the input of every checker: all operations of a run, in the order in which they began."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from typing import TYPE_CHECKING, Any

from attrs import evolve, field, frozen

from bloompy.base.human_readable_text import counted
from bloompy.base.plain_text import fitted_to_stdout
from bloompy.errors import HistoryError
from bloompy.testing.histories.operation import Event, Operation, Process

if TYPE_CHECKING:
    from bloompy.testing.histories.timeline import Timeline


def _validated_and_sorted(operations: Iterable[Operation]) -> tuple[Operation, ...]:
    """Validate the operations, and sort them by their beginnings.

    `invoked` and `completed` are the positions of an operation's beginning and end in the sequence of all events.
    If any operation lacks these positions, we compute the positions of all operations from `start_s` and `end_s`.
    """
    ordered = tuple(operations)
    if any(operation.invoked < 0 for operation in ordered):
        ordered = _with_positions_from_times(ordered)
    ordered = tuple(sorted(ordered, key=lambda operation: operation.invoked))
    for operation in ordered:
        if operation.status not in ("ok", "fail", "info"):
            raise HistoryError(f"{operation.name} has the status {operation.status!r}", hint='use "ok", "fail" or "info"')
        if operation.completed is None and operation.status != "info":
            raise HistoryError(f"{operation} has no end", hint='give end_s, or status="info"')
        if operation.completed is not None and operation.completed <= operation.invoked:
            raise HistoryError(f"{operation} ended before it began")
    return ordered


def _with_positions_from_times(operations: tuple[Operation, ...]) -> tuple[Operation, ...]:
    """Return the operations with `invoked` and `completed` computed from their times.

    At equal times, beginnings come before ends. So operations that may have overlapped count as concurrent.
    This allows more orders, so it never makes a correct history look wrong.
    """
    events: list[tuple[float, int, int]] = []  # (time, 0 for a beginning or 1 for an end, index of the operation)
    for i, operation in enumerate(operations):
        events.append((operation.start_s, 0, i))
        if operation.end_s is not None:
            if operation.end_s < operation.start_s:
                raise HistoryError(f"{operation} ended before it began")
            events.append((operation.end_s, 1, i))
    positions = {(i, is_end): position for position, (_, is_end, i) in enumerate(sorted(events))}
    return tuple(evolve(operation, invoked=positions[i, 0], completed=positions.get((i, 1))) for i, operation in enumerate(operations))


@frozen(repr=False)
class History:
    """All operations of a run, in the order in which they began.

        History([Operation("a", "write", 1, start_s=0, end_s=2), Operation("b", "read", result=1, start_s=1, end_s=3)])

    Attributes:
        operations: the operations. If they lack the positions `invoked` and `completed`, their times decide the order.

    Raises:
        HistoryError: if an operation ended before it began, or is `ok` or `fail` but has no end, or has an unknown status.
    """

    operations: tuple[Operation, ...] = field(converter=_validated_and_sorted, factory=tuple)

    @classmethod
    def of_events(cls, events: Iterable[Event]) -> History:
        """Make a history from events, in their order.

        An operation without an end gets the status `info`, which means that its outcome is unknown.
        An `info` event is ignored if its process has no operation in progress. Other systems use such events to record the faults that they
        inject.

        Raises:
            HistoryError: if a process ends an operation that it has not begun, or begins an operation before its previous one has ended.
        """
        in_flight: dict[Process, tuple[int, Event]] = {}  # For each process, the position and the event of its open invocation.
        operations: list[Operation] = []
        for position, event in enumerate(events):
            if event.kind == "invoke":
                if event.process in in_flight:
                    _, unfinished = in_flight[event.process]
                    message = f"{event.process!r} began {event.function!r} before its {unfinished.function!r} ended"
                    raise HistoryError(message, hint="give each client a name of its own")
                in_flight[event.process] = (position, event)
            elif event.process in in_flight:
                began, invocation = in_flight.pop(event.process)
                if event.function != invocation.function:
                    raise HistoryError(f"{event.process!r} began {invocation.function!r}, but ended {event.function!r}")
                operations.append(operation_of_events(began, invocation, position, event))
            elif event.kind != "info":
                raise HistoryError(f"{event.process!r} ended {event.function!r} without having begun it")
        operations.extend(operation_of_events(began, invocation, None, None) for began, invocation in in_flight.values())
        return cls(operations)

    @property
    def events(self) -> tuple[Event, ...]:
        """The beginnings and ends of all operations, in order."""
        positioned: list[tuple[int, Event]] = []
        for operation in self.operations:
            positioned.append(
                (operation.invoked, Event("invoke", operation.process, operation.function, operation.argument, operation.start_s))
            )
            if operation.completed is not None:
                end_s = operation.start_s if operation.end_s is None else operation.end_s
                result = operation.result if operation.ok else None
                positioned.append(
                    (operation.completed, Event(operation.status, operation.process, operation.function, result, end_s, operation.error))
                )
        return tuple(event for _, event in sorted(positioned, key=lambda pair: pair[0]))

    def __iter__(self) -> Iterator[Operation]:
        """Iterate over the operations in the order in which they began."""
        return iter(self.operations)

    def __len__(self) -> int:
        """Return the number of operations."""
        return len(self.operations)

    def __repr__(self) -> str:
        """Count the operations by status."""
        counts = {status: sum(operation.status == status for operation in self) for status in ("ok", "fail", "info")}
        return f"<History of {counted(len(self), 'operation')}: {', '.join(f'{count:,} {status}' for status, count in counts.items())}>"

    def where(self, keep: Callable[[Operation], bool]) -> History:
        """Return a history with only the operations for which `keep` is true."""
        return History(filter(keep, self.operations))

    def map(self, change: Callable[[Operation], Operation]) -> History:
        """Return a history in which `change` has replaced each operation, for example to use the names that a model expects."""
        return History(map(change, self.operations))

    def until(self, place: int) -> History:
        """Return the history up to and including the event at position `place`.

        Operations that were still running at that point get the status `info` (outcome unknown).
        """
        return History(cut(operation, place) for operation in self.operations if operation.invoked <= place)

    @fitted_to_stdout
    def text(self) -> str:
        """Return the history as text, with one line for each event. `parse` reads this text."""
        from bloompy.testing.histories import text_format

        return text_format.write(self.events)

    @classmethod
    def parse(cls, text: str) -> History:
        """Read a history in the format that `History.text` writes.

        Raises:
            HistoryError: if a line cannot be read. The error message gives the line number.
        """
        from bloompy.testing.histories import text_format

        return cls.of_events(text_format.read(text))

    def json_lines(self) -> str:
        """Return the history as JSON lines, with one object for each event. The keys are those of Jepsen. `parse_json_lines` reads this."""
        from bloompy.testing.histories import json_lines

        return json_lines.write(self.events)

    @classmethod
    def parse_json_lines(cls, text: str) -> History:
        """Read a history from lines such as `{"type": "invoke", "process": 0, "f": "write", "value": 1, "time": 12}`.

        This also reads the JSON that Jepsen's tools write. The events may be the items of one array. An event without `f` is a "txn", and
        all events without `process` belong to one client. Times are seconds, unless all are whole numbers and some reach a million:
        then they are nanoseconds.

        Raises:
            HistoryError: if an event cannot be read. The error message gives its line, or its position in the array.
        """
        from bloompy.testing.histories import json_lines

        return cls.of_events(json_lines.read(text))

    def timeline(self, marked: Iterable[Operation] = ()) -> Timeline:
        """Draw the operations as bars on a time axis, as text, SVG or HTML.

        Args:
            marked: the operations to show as wrong.
        """
        from bloompy.testing.histories.timeline import Timeline

        return Timeline(self.operations, tuple(marked))

    def _repr_html_(self) -> str:
        return self.timeline()._repr_html_()


def cut(operation: Operation, position: int) -> Operation:
    """Return the operation as it was known right after the event at `position`. If it had not ended by then, it becomes `info`."""
    if operation.completed is None or operation.completed <= position:
        return operation
    return evolve(operation, status="info", result=None, end_s=None, completed=None, error="")


def operation_of_events(began: int, invocation: Event, ended: int | None, end: Event | None) -> Operation:
    """Combine an invocation and its end, at the positions `began` and `ended`, into an operation. Without an end, it is `info`."""
    result: Any = end.value if end is not None and end.kind == "ok" else None
    return Operation(
        invocation.process,
        invocation.function,
        invocation.value,
        result,
        status=end.kind if end is not None and end.kind != "invoke" else "info",
        start_s=invocation.time_s,
        end_s=None if end is None else end.time_s,
        invoked=began,
        completed=ended,
        error="" if end is None else end.error,
    )
