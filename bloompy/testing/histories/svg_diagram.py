"""Draws a history as SVG. As in all of bloompy's pictures of runs, each process has a column, and time runs down.

An operation is a box from its beginning to its end. The picture shows the order of events, but distances are not proportional to time.
The start times are in the left margin. All lengths are in pixels.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from textwrap import wrap

from attrs import define, field

from bloompy.base.markup import theme
from bloompy.base.markup.size_limit import LINE_CHARACTERS
from bloompy.base.markup.svg import document, element, text, title
from bloompy.base.markup.value_format import cut, value_text
from bloompy.inspection.pictures.spacetime_layout import CHARACTER, WIDTH, name_lines
from bloompy.testing.histories.operation import Operation, seconds

_MIN_COLUMN_WIDTH = 104.0
_MAX_COLUMN_WIDTH = 240.0
_LINE_HEIGHT = 15.0
_MAX_LINES = 5
"""A box has at most this many lines of text."""
_EVENT_SPACING = 9.0
"""The least vertical distance between two events."""
_BOX_GAP = 7.0
"""The least vertical gap between two boxes of the same process."""


@define(eq=False)
class HistoryPicture:
    """The picture of some operations. The constructor computes the layout, and `svg` draws it.

    Attributes:
        operations: the operations, in the order in which they began.
        marked: the operations that are wrong.
        preferred_width: the preferred width of the picture. The picture gets wider if there are many processes.
        _lanes: the index of each process's column.
        _lane: the width of a column.
        _gutter: the width of the left margin.
        _top, _bottom: the y coordinates at which the columns begin and end, below the names of the processes.
        _heights: the y coordinate of each event, by its position in the history.
    """

    operations: Sequence[Operation]
    marked: Sequence[Operation] = ()
    preferred_width: float = WIDTH
    _lanes: dict[str | int, int] = field(init=False)
    _lane: float = field(init=False)
    _gutter: float = field(init=False)
    _top: float = field(init=False)
    _bottom: float = field(init=False)
    _heights: dict[int, float] = field(init=False, factory=dict)

    def __attrs_post_init__(self) -> None:
        self._lanes = {process: i for i, process in enumerate(dict.fromkeys(operation.process for operation in self.operations))}
        self._gutter = 24 + CHARACTER * max((len(seconds(operation.start_s)) for operation in self.operations), default=4)
        self._lane = min(max((self.preferred_width - self._gutter) / max(len(self._lanes), 1), _MIN_COLUMN_WIDTH), _MAX_COLUMN_WIDTH)
        self._top = 14.0 + _LINE_HEIGHT * max((len(self._name_lines(process)) for process in self._lanes), default=1)
        self._bottom = self._place_events() + 10

    def svg(self) -> str:
        """Return the SVG document."""
        width = self._gutter + self._lane * len(self._lanes)
        children = [
            element("rect", class_="sheet", x=0.0, y=0.0, width=width, height=self._bottom + 8),
            *(shape for process in self._lanes for shape in self._column_elements(process)),
            *self._time_labels(),
            *(self._unknown_outcome_line(operation) for operation in self.operations if operation.unknown),
            *(self._box(operation) for operation in self.operations),
        ]
        about = f"{len(self.operations)} operations of {len(self._lanes)} processes"
        return document(width, self._bottom + 8, children, style=theme.picture(), about=about, class_="bloompy")

    def _place_events(self) -> float:
        """Fill `_heights` with the y coordinate of each event, and return the y coordinate of the bottom of the drawing.

        Events keep their order. The end of an operation is moved down until the box is tall enough for its text.
        """
        ends = {operation.completed: operation for operation in self.operations if operation.completed is not None}
        begins = {operation.invoked: operation for operation in self.operations}
        y = self._top
        next_free_y = dict.fromkeys(self._lanes, 0.0)
        lowest = self._top
        for position in sorted({*ends, *begins}):
            if position in ends and ends[position].invoked in self._heights:
                ended = ends[position]
                y = max(y, self._heights[ended.invoked] + self._text_height(ended))
                next_free_y[ended.process] = y + _BOX_GAP
            if position in begins:
                began = begins[position]
                y = max(y, next_free_y[began.process])
                lowest = max(lowest, y + self._text_height(began))
            self._heights[position] = y
            lowest = max(lowest, y)
            y = y + _EVENT_SPACING
        return lowest

    def _text_lines(self, operation: Operation) -> list[str]:
        """Return the lines of text in an operation's box, such as "get(x) → 1", wrapped to the width of a column."""
        argument = operation.argument
        arguments_text = ", ".join(map(value_text, argument)) if type(argument) is tuple else value_text(argument)
        request = operation.function if argument is None else f"{operation.function}({arguments_text})"
        has_result = operation.ok and (operation.result is not None or argument is None)
        reply = value_text(operation.result) if has_result else operation.outcome
        mark = "✕ " if operation in self.marked else ""
        characters = int((self._lane - 22) / CHARACTER)
        lines = wrap(f"{mark}{cut(request, 200)}" + (f" → {cut(reply, 200)}" if reply else ""), characters) or [""]
        return lines if len(lines) <= _MAX_LINES else [*lines[: _MAX_LINES - 1], cut(" ".join(lines[_MAX_LINES - 1 :]), characters)]

    def _text_height(self, operation: Operation) -> float:
        """Return the height that an operation's box needs for its text."""
        return _LINE_HEIGHT * len(self._text_lines(operation)) + 9

    def _x(self, process: str | int) -> float:
        """Return the x coordinate of the left edge of a process's column."""
        return self._gutter + self._lane * self._lanes[process]

    def _name_lines(self, process: str | int) -> list[str]:
        """Return the name of a process, wrapped to the width of a column."""
        return name_lines(str(process), int((self._lane - 6) / CHARACTER))

    def _column_elements(self, process: str | int) -> Iterator[str]:
        """Yield the SVG elements for the name of a process and for the vertical line of its column."""
        x = self._x(process) + self._lane / 2
        lines = self._name_lines(process)
        for i, line in enumerate(lines):
            y = self._top - 12 - _LINE_HEIGHT * (len(lines) - 1 - i)
            yield element("text", title(process), text(line), class_="ink name", x=x, y=y, text_anchor="middle")
        yield element("path", class_="life-line", d=f"M{x:g} {self._top - 6:g}V{self._bottom:g}", stroke_width=1.5)

    def _time_labels(self) -> Iterator[str]:
        """Yield the labels with the start times in the margin. Skip a label that would repeat or overlap the previous one."""
        previous_label = ""
        next_free_y = 0.0
        for operation in self.operations:
            label = seconds(operation.start_s)
            y = self._heights[operation.invoked]
            if label != previous_label and y >= next_free_y:
                yield element("text", text(label), class_="dim", x=self._gutter - 12, y=y + 15, text_anchor="end")
                previous_label = label
                next_free_y = y + _LINE_HEIGHT

    def _unknown_outcome_line(self, operation: Operation) -> str:
        """Return a dotted line from an operation of unknown outcome to the bottom of the picture.

        The line shows that the operation may take effect at any later time.
        """
        x = self._x(operation.process) + 14
        return element("path", class_="dim-line", d=f"M{x:g} {self._heights[operation.invoked]:g}V{self._bottom:g}", stroke_dasharray="2 4")

    def _box(self, operation: Operation) -> str:
        """Return the box of an operation with its text. A wrong operation is red, and one of unknown outcome has a dashed border."""
        wrong = operation in self.marked
        x = self._x(operation.process)
        y = self._heights[operation.invoked]
        end = self._heights[operation.completed] if operation.completed is not None else self._bottom
        bounds = {"x": x + 6, "y": y, "width": self._lane - 12, "height": max(end - y, self._text_height(operation)), "rx": 5}
        lines = self._text_lines(operation)
        dash = "4 3" if operation.unknown else None
        if wrong:
            text_class = "wrong"
            fill_class = "wrong-soft"
        elif operation.ok:
            text_class = "ink"
            fill_class = "hover"
        else:
            text_class = "dim"
            fill_class = "sheet"
        return element(
            "g",
            title(cut(operation, LINE_CHARACTERS)),
            element("rect", class_=fill_class, **bounds),
            element("rect", class_="wrong-line" if wrong else "life-line", stroke_width=2 if wrong else 1, stroke_dasharray=dash, **bounds),
            *(
                element("text", text(line), class_=text_class, x=x + self._lane / 2, y=y + 16 + _LINE_HEIGHT * i, text_anchor="middle")
                for i, line in enumerate(lines)
            ),
        )
