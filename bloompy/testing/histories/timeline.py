"""Defines `Timeline`, which draws operations as bars over time: as text, SVG or HTML. All values of the history are escaped."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any

from attrs import field, frozen

from bloompy.base.human_readable_text import time_text
from bloompy.base.plain_text import fitted_to_stdout
from bloompy.testing.histories.operation import Operation

ROWS = 24
"""`around` stops adding surrounding operations once the timeline has this many operations."""
_DISPLAYED_OPERATIONS = 100
"""A notebook displays at most this many operations."""
_EARLIER_OPERATIONS = 6
"""`around` keeps up to this many operations that ended before the operations in its argument `wanted` began."""
_BARS_WIDTH = 48
"""The preferred width of the bars' area, in characters."""
_MAX_LABEL_LENGTH = 48
"""The greatest length of an operation's label, in characters."""


@frozen
class Timeline:
    """Operations as bars. The bars show the order of events and not their times, so that even a short operation is visible.

    Attributes:
        operations: the operations, in the order in which they began.
        marked: the operations that are wrong.
        left_out: how many operations are not shown.
    """

    operations: tuple[Operation, ...]
    marked: tuple[Operation, ...] = ()
    left_out: int = field(default=0)

    def around(self, wanted: Iterable[Operation]) -> Timeline:
        """Return a timeline with only the `wanted` operations, and the operations that may explain them.

        The timeline keeps the writes whose values the wanted operations returned. It also keeps concurrent operations and a few earlier
        ones.
        """
        wanted = tuple(wanted)
        if not wanted:
            return self
        first = min(operation.invoked for operation in wanted)
        last = max(operation.invoked if operation.completed is None else operation.completed for operation in wanted)
        # An operation is identified by the position at which it began.
        shown_positions = {operation.invoked for operation in (*wanted, *self._likely_writes(wanted))}
        concurrent = [operation for operation in self.operations if operation.invoked <= last and not _ended_before(operation, first)]
        earlier = [operation for operation in self.operations if _ended_before(operation, first)]
        # If not all operations fit, prefer concurrent operations to earlier ones. Within each group, prefer the newest.
        for operation in (*reversed(concurrent), *reversed(earlier[-_EARLIER_OPERATIONS:])):
            if len(shown_positions) >= ROWS:
                break
            shown_positions.add(operation.invoked)
        shown = tuple(operation for operation in self.operations if operation.invoked in shown_positions)
        marked = tuple(operation for operation in self.marked if operation.invoked in shown_positions)
        return Timeline(shown, marked, self.left_out + len(self.operations) - len(shown))

    def _likely_writes(self, wanted: Sequence[Operation]) -> list[Operation]:
        """For each wanted operation, guess which write it has read.

        The candidates are the writes of the returned value that began before the wanted operation ended. We pick the last candidate.
        """
        sources = []
        for operation in wanted:
            if operation.ok and operation.result is not None and operation.completed is not None:
                writers = [
                    other for other in self.operations if other.invoked < operation.completed and _may_have_written(other, operation.result)
                ]
                sources += writers[-1:]
        return sources

    @fitted_to_stdout
    def text(self) -> str:
        """Return one line for each operation: its start time, its description and its bar. An arrow points at marked operations."""
        if not self.operations:
            return "no operations"
        columns = _TimelineColumns(self.operations, _BARS_WIDTH)
        times = [time_text(operation.start_s) for operation in self.operations]
        time_width = max(map(len, times))
        labels = [_shortened(str(operation)) for operation in self.operations]
        label_width = max(map(len, labels))
        lines = [f"({self.left_out:,} more operations are not shown)"] if self.left_out else []
        for time, label, operation in zip(times, labels, self.operations, strict=True):
            arrow = "  <- here" if operation in self.marked else ""
            lines.append(f"{time:>{time_width}}  {label:<{label_width}}  {columns.bar(operation)}{arrow}".rstrip())
        return "\n".join(lines)

    def svg(self) -> str:
        """Return a picture in which each process has a column, and time runs down. Marked operations are red."""
        from bloompy.testing.histories.svg_diagram import HistoryPicture  # Imported here, because few callers need a picture.

        return HistoryPicture(self.operations, self.marked).svg()

    def html(self) -> str:
        """Return the picture in a box that scrolls, with the number of operations that are not shown."""
        from bloompy.base.markup import html_markup

        omitted_note = html_markup.quiet(f"{self.left_out:,} more operations are not shown") if self.left_out else ""
        return html_markup.framed(omitted_note, html_markup.scrollable(self.svg()))

    def _displayed(self) -> Timeline:
        """Return the part that a notebook displays. Of a long timeline, that is the beginning, or the place of the first mistakes."""
        if len(self.operations) <= _DISPLAYED_OPERATIONS:
            return self
        if self.marked:
            return self.around(self.marked[:ROWS])
        left_out = self.left_out + len(self.operations) - _DISPLAYED_OPERATIONS
        return Timeline(self.operations[:_DISPLAYED_OPERATIONS], left_out=left_out)

    def _repr_pretty_(self, printer: Any, cycle: bool) -> None:
        printer.text(self._displayed().text())

    def _repr_html_(self) -> str:
        return self._displayed().html()

    def __str__(self) -> str:
        return self.text()


def _ended_before(operation: Operation, position: int) -> bool:
    """Return whether the operation had certainly ended before the event at `position`."""
    return not operation.unknown and operation.completed is not None and operation.completed < position


def _may_have_written(operation: Operation, value: object) -> bool:
    """Return whether the operation may have written `value`: its argument is that value, or a tuple with that value after the key."""
    argument = operation.argument
    return bool(argument == value) or (type(argument) is tuple and any(bool(part == value) for part in argument[1:]))


def _shortened(text: str) -> str:
    return text if len(text) <= _MAX_LABEL_LENGTH else text[: _MAX_LABEL_LENGTH - 1] + "…"


class _TimelineColumns:
    """Maps the events of some operations to character columns, at equal distances, and draws the bars."""

    def __init__(self, operations: Sequence[Operation], width: int) -> None:
        positions = sorted(
            {position for operation in operations for position in (operation.invoked, operation.completed) if position is not None}
        )
        self._event_count = len(positions)
        self._spacing = max(1, min(3, width // (self._event_count + 1)))  # The characters from one event to the next.
        self._event_index = {position: i for i, position in enumerate(positions)}

    def bar(self, operation: Operation) -> str:
        """Return the indented bar of an operation: `|---|`, or `|~~~>` up to the right edge if its outcome is unknown."""
        start = self._event_index[operation.invoked] * self._spacing
        if operation.completed is None or operation.unknown:
            return " " * start + "|" + "~" * max(self._event_count * self._spacing - start - 1, 1) + ">"
        end = self._event_index[operation.completed] * self._spacing
        return " " * start + "|" + "-" * (end - start - 1) + "|"
