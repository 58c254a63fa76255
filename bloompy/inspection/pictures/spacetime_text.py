"""Renders a space-time diagram as text: a column for each node, a line for each event, and arrows between the columns.

The vertical line in a node's column is called its lifeline.
"""

from __future__ import annotations

from itertools import zip_longest
from textwrap import wrap

from attrs import define, field, frozen

from bloompy.base.markup.row_format import rounded_text
from bloompy.base.markup.value_format import cut, display_width, one_line
from bloompy.base.plain_text import escaped
from bloompy.inspection.pictures.change_notes import brief_text, change_lines, wrapped_row
from bloompy.inspection.pictures.log_entries import commands_in
from bloompy.inspection.pictures.spacetime_model import SHOWN_CHANGES, DiagramModel, MessageArrow
from bloompy.inspection.pictures.spacetime_row_assignment import DiagramLine

_TIME_COLUMNS = 12
_NOTE_COLUMNS = 24
# The minimal and maximal distance between two lifelines, in terminal columns.
_MIN_SPACING = 11
_MAX_SPACING = 28
_ARROW_COLUMNS = 7  # the columns between two lifelines that a label cannot use


@frozen
class LineCharacters:
    """The characters to draw with."""

    life: str = "│"
    dead: str = "┊"
    dash: str = "─"
    dots: str = "╌"
    right: str = "▶"
    left: str = "◀"
    leave: str = "├"
    leave_left: str = "┤"
    cross: str = "✕"
    fault: str = "◆"
    up: str = "○"
    point: str = "●"
    gap: str = "⋮"
    more: str = "…"


UNICODE = LineCharacters()
ASCII = LineCharacters(*"|:-.><++X!o*:~")
_ASCII_SIGNS = str.maketrans({"…": "~", "→": "->", "✗": "X", "‹": "<", "›": ">"})
"""The ASCII forms of the signs in labels and notes."""


@define(eq=False)
class TextDiagram:
    """Draws a space-time diagram with characters.

    Args:
        story: the model of the run.
        lines: the lines to show.
        width: the maximal width in terminal columns.
        ascii: use only ASCII characters.
        note_lines: how many lines the changed rows of one tick may take. With None, all rows and messages wrap, and none is cut.

    Attributes:
        characters: the characters to draw with.
        spacing: the distance between two lifelines.
        _down: the nodes that are down in the line being drawn.
        _last_tick: the number of the last tick drawn so far, by node.
    """

    story: DiagramModel
    lines: list[DiagramLine]
    width: int
    ascii: bool = False
    note_lines: int | None = 1
    characters: LineCharacters = field(init=False)
    spacing: int = field(init=False)
    _down: set[str] = field(init=False, factory=set)
    _last_tick: dict[str, int] = field(init=False, factory=dict)

    def __attrs_post_init__(self) -> None:
        self.characters = ASCII if self.ascii else UNICODE
        between = max(len(self.story.lanes) - 1, 1)
        room = self.width - _TIME_COLUMNS - 3 - _NOTE_COLUMNS
        widest_label = min(room // between, _MAX_SPACING) - _ARROW_COLUMNS
        labels = [self._encodable(self._fitting_label(line.arrow, widest_label)) for line in self.lines if line.arrow is not None]
        longest = max((display_width(label) for label in labels), default=0)
        wished = (
            max(longest + 9, *(display_width(one_line(node)) + 2 for node in self.story.lanes), _MIN_SPACING) if self.story.lanes else 1
        )
        self.spacing = min(room // between, _MAX_SPACING, wished)

    def text(self) -> str:
        """Return the diagram. If the columns of the nodes do not fit the width, return a plain list of events."""
        drawn = self._columns() if self.spacing >= _MIN_SPACING else self._list()
        text = "\n".join(line.rstrip() for line in [*drawn, *self._failures(drawn)])
        return text.replace(UNICODE.more, ASCII.more) if self.ascii else text

    def _encodable(self, text: str) -> str:
        """Return a text as it will appear in the diagram, so that the columns allow for the width of its escapes."""
        return escaped(text.translate(_ASCII_SIGNS), "ascii") if self.ascii else text

    def _failures(self, drawn: list[str]) -> list[str]:
        """Return the wrapped texts of the failures that were cut off in the `drawn` lines. At most two failures are included."""
        texts = [self._encodable(failure.text) for failure in self.story.failures]
        texts = [text for text in texts if not any(text in line for line in drawn)]
        return [part for text in texts[:2] for part in wrap(text, self.width)[:6]]

    # -- columns

    def _columns(self) -> list[str]:
        """Return the diagram's lines of text, beginning with the names of the nodes."""
        names = _TerminalLine()
        for node in self.story.lanes:
            shown = cut(self._encodable(one_line(node)), self.spacing - 2)
            names.write(max(self._x(node) - display_width(shown) // 2, 0), shown)
        started_later = {line.moment.node for line in self.lines if line.moment is not None and line.moment.kind == "start"}
        self._down = set(started_later)
        return [str(names), *(drawn for line in self.lines for drawn in self._line(line))]

    def _x(self, node: str) -> int:
        return _TIME_COLUMNS + 2 + self.spacing * self.story.lanes.index(node)

    def _lifelines(self) -> _TerminalLine:
        """Return a new line that has only the lifelines."""
        canvas = _TerminalLine()
        for node in self.story.lanes:
            canvas.write(self._x(node), self.characters.dead if node in self._down else self.characters.life)
        return canvas

    def _line(self, line: DiagramLine) -> list[str]:
        """Draw one line: the time, the lifelines, an arrow, a mark and a note, which may continue below. Lines must be drawn in order."""
        canvas = self._lifelines()
        canvas.write(0, line.time.rjust(_TIME_COLUMNS - 1))
        if line.gap is not None or line.pause_s:
            for node in self.story.lanes:
                canvas.write(self._x(node), self.characters.gap)
        label_start, label_lines = self._arrow(canvas, line) if line.arrow is not None else (0, [])
        if line.moment is not None and line.moment.node:
            self._mark(canvas, line)
        start = self._x(self.story.lanes[-1]) + 4 if self.story.lanes else _TIME_COLUMNS
        drawn = []
        for label, note in zip_longest(["", *label_lines], self._wrapped_note(line, max(self.width - start, 8)), fillvalue=""):
            canvas.write(label_start, label)
            canvas.write(start, note)
            drawn.append(str(canvas))
            canvas = self._lifelines()
        return drawn

    def _wrapped_note(self, line: DiagramLine, columns: int) -> list[str]:
        """Return a line's note as one or more lines of text."""
        note = self._encodable(line.note)
        changes = [change.text(_value_text) for change in line.changes]
        fits = display_width(note) <= columns and len(changes) <= SHOWN_CHANGES
        if self.note_lines is None:
            if not changes:
                return wrap(note, columns)
            return [part for change in changes for part in self._fitted(self._encodable(change), columns)]
        if fits or not changes or self.note_lines < 2:
            return [cut(note, columns)]
        return change_lines([self._encodable(change) for change in changes], columns, self.note_lines)

    def _fitted(self, text: str, columns: int) -> list[str]:
        """Return a text cut to one line, or wrapped if nothing may be cut."""
        return wrapped_row(text, columns, len(text) if self.note_lines is None else 1)

    def _arrow(self, canvas: _TerminalLine, line: DiagramLine) -> tuple[int, list[str]]:
        """Draw a line's arrow horizontally, with its label next to the receiver. Return the label's column, and its further lines."""
        arrow = line.arrow
        assert arrow is not None
        begin = self._x(arrow.source)
        end = self._x(arrow.target)
        label = self._encodable(self._label(arrow))
        if begin == end:
            shown, *rest = self._fitted(f"{self.characters.left}{self.characters.dash} {label}", self.spacing - 3)
            canvas.write(begin + 2, shown)
            return begin + 2, rest
        toward = 1 if end > begin else -1
        stop = end - toward * (3 if arrow.fate in ("lost", "under way", "held") else 1)
        # A tick's number extends to the right of the lifeline, so an arrow from the right must stop before the number.
        if toward < 0 and line.last and line.moment is not None and line.moment.kind == "tick":
            stop = end + len(str(line.moment.step))
        dash = self.characters.dash if arrow.fate in ("arrived", "lost", "refused") else self.characters.dots
        for x in range(begin + toward, stop, toward):
            canvas.write(x, dash)
        canvas.write(begin, self.characters.leave if toward > 0 else self.characters.leave_left)
        tip = {
            "lost": self.characters.cross,
            "refused": self.characters.cross,
            "arrived": self.characters.right if toward > 0 else self.characters.left,
        }
        canvas.write(stop, tip.get(arrow.fate, self.characters.more))
        shown, *rest = self._fitted(label, self.spacing - _ARROW_COLUMNS)
        free = self.spacing - 5 - max(map(display_width, [shown, *rest])) - 2  # dashes that stay on both sides
        left = end - self.spacing + 2 if toward > 0 else max(end + 4, stop + 2)
        canvas.write(left + free // 2, f" {shown} ")
        return left + free // 2 + 1, rest

    def _label(self, arrow: MessageArrow) -> str:
        """Return a message's label.

        Arrows are horizontal, so a message is drawn in the line where it arrives. By then the diagram may show a later tick of the sender.
        In that case, the label starts with the number of the tick that sent the message.
        """
        begin = arrow.begin
        late = begin is not None and begin.step and self._last_tick.get(arrow.source, 0) not in (0, begin.step)
        prefix = f"#{begin.step} " if late and begin is not None else ""
        return prefix + self._fitting_label(arrow, self.spacing - _ARROW_COLUMNS - len(prefix))

    def _fitting_label(self, arrow: MessageArrow, columns: int) -> str:
        """Return a message's label, without the names of its columns if they would push out its values."""
        label = self.story.label(arrow)
        return label if display_width(label) <= columns else self.story.label(arrow, with_names=False)

    def _mark(self, canvas: _TerminalLine, line: DiagramLine) -> None:
        """Draw a moment's mark on its lifeline. This also updates `_last_tick` and `_down`."""
        moment = line.moment
        assert moment is not None
        x = self._x(moment.node)
        if not line.last:
            canvas.write(x, self.characters.point)
            return
        if moment.kind in ("crash", "stop"):
            self._down.add(moment.node)
        elif moment.kind in ("restart", "start"):
            self._down.discard(moment.node)
        if moment.kind == "tick":
            self._last_tick[moment.node] = moment.step
            canvas.write(x, str(moment.step))
        else:
            marks = {
                "crash": self.characters.cross,
                "stop": self.characters.cross,
                "restart": self.characters.up,
                "start": self.characters.up,
            }
            marks |= {"fault": self.characters.fault, "failure": self.characters.cross}
            canvas.write(x, marks.get(moment.kind, self.characters.point))

    # -- the plain list, for when the columns do not fit

    def _list(self) -> list[str]:
        """Return the diagram as a list of events, without lifelines."""
        entries = [self._encodable(entry) for line in self.lines for entry in self._list_entries(line)]
        return [part for entry in entries for part in self._fitted(entry, self.width)]

    def _list_entries(self, line: DiagramLine) -> list[str]:
        """Return the list entries for one line: its message, and its tick or note."""
        time = line.time.rjust(_TIME_COLUMNS - 1)
        arrow = line.arrow
        moment = line.moment
        entries = []
        if arrow is not None:
            words = {"lost": " is lost", "refused": " is rejected", "held": " is held back", "under way": " is in flight"}
            fact = f"{self.story.label(arrow)}{words.get(arrow.fate, '')}"
            entries.append(f"{time}  {one_line(arrow.source)} → {one_line(arrow.target)}: {fact}")
            time = " " * (_TIME_COLUMNS - 1)
        if moment is not None and moment.kind == "tick" and line.last:
            entries.append(f"{time}  {one_line(moment.node)}: tick {moment.step}  {line.note}")
        elif line.note:
            entries.append(f"{time}  {line.note}")
        return entries


def _value_text(value: object) -> str:
    """Format a value whole, but a log entry as its commands."""
    return brief_text(value) if commands_in(value) else rounded_text(value)


class _TerminalLine:
    """One line of terminal output, whose columns can be written in any order."""

    def __init__(self) -> None:
        self.cells: list[str] = []

    def write(self, at: int, shown: str) -> None:
        """Write a text, starting at column `at`. A wide character takes two cells, and a combining character joins the previous cell."""
        for char in shown:
            columns = display_width(char)
            if not columns:
                if 0 < at <= len(self.cells):
                    self.cells[at - 1] += char
                continue
            if at + columns > len(self.cells):
                self.cells += [" "] * (at + columns - len(self.cells))
            self.cells[at : at + columns] = [char] + [""] * (columns - 1)
            at += columns

    def __str__(self) -> str:
        return "".join(self.cells)
