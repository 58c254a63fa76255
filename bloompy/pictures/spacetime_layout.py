"""Computes the positions of nodes, lines and notes in the SVG space-time diagram.

From left to right, the picture has a gutter with times, a lane for each node, and a column of notes. Time runs downwards.
Each node's lifeline runs down the middle of its lane. A line (`DiagramLine`) is one horizontal row of the diagram.
It usually shows a moment, which is one event at one node, such as a tick.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from textwrap import wrap

from attrs import define, field

from bloompy.base.human_readable_text import time_text
from bloompy.base.markup.value_format import cut, display_width, number, one_line
from bloompy.pictures.change_notes import change_lines, without_modules
from bloompy.pictures.spacetime_model import DiagramModel
from bloompy.pictures.spacetime_row_assignment import DiagramLine

CHARACTER = 7.224
"""The width in pixels of one character of the monospaced 12 px font."""

WIDTH = 760.0
"""The default width of a picture in pixels, which fits into a notebook."""

# The minimal, preferred and maximal width of a node's lane, in pixels.
_MIN_LANE = 72.0
_PREFERRED_LANE = 124.0
_MAX_LANE = 220.0
# The limits for the width of the column of notes. The column is narrower than the minimum only if its notes are short.
_MIN_NOTES = 118.0
_MAX_NOTES = 250.0
# A typical row needs this width. To make room for it, the lanes may become narrow.
_ROW_NOTES = 186.0
_NARROW_LANE = 96.0
_TEXT_LINE = 15.0  # the height of a line of text
_NOTE_LINES = 3  # the most lines of text in a note
_CHANGE_LINES = 6  # the most lines of text for the rows that a tick has changed
_NAME_LINES = 3  # the most lines of text in a node's name


@define(eq=False)
class SpaceTimeLayout:
    """The positions of everything in a diagram except the messages. All lengths are in pixels.

    Args:
        story: the model of the run.
        lines: the lines to show.
        wished: the preferred width. The picture is wider if the nodes need more space, and narrower if the notes are short.
        high: the minimal height of a line.
        told: labels that did not fit on their arrows, by line index. These labels are shown among the notes.

    Attributes:
        gutter: the width of the left margin, which shows times.
        lane: the width of each node's lane.
        notes: the x coordinate where the notes begin. It equals `width` if there are no notes.
        top, bottom: the y coordinates where the lifelines begin and end.
        names: the name of each node, wrapped to fit its lane.
        wrapped_notes: the wrapped note of each line.
    """

    story: DiagramModel
    lines: Sequence[DiagramLine]
    wished: float = WIDTH
    high: float = 28.0
    told: Mapping[int, str] = field(factory=dict)
    gutter: float = field(init=False)
    lane: float = field(init=False)
    notes: float = field(init=False)
    width: float = field(init=False)
    top: float = field(init=False)
    bottom: float = field(init=False)
    names: dict[str, list[str]] = field(init=False)
    wrapped_notes: list[list[str]] = field(init=False)
    _middles: list[float] = field(init=False, factory=list)

    def __attrs_post_init__(self) -> None:
        self.gutter = 24 + CHARACTER * max([4, *(display_width(line.time or elapsed(line)) for line in self.lines)])
        count = max(len(self.story.lanes), 1)
        room = self.wished - self.gutter
        notes_px = self._notes_width(room, count)
        self.lane = min(max((room - notes_px) / count, _MIN_LANE), _MAX_LANE)
        self.notes = self.gutter + self.lane * count
        self.width = self.notes + notes_px
        self.names = {node: name_lines(node, int((self.lane - 6) / CHARACTER)) for node in self.story.lanes}
        self.top = 26.0 + _TEXT_LINE * max(map(len, self.names.values()), default=1)
        characters = int((notes_px - 12) / CHARACTER)
        self.wrapped_notes = [self._failure_text(line) or (self._note(line, characters) if characters > 3 else []) for line in self.lines]
        self._stack()

    def x(self, node: str) -> float:
        """Return the x coordinate of a node's lifeline."""
        return self.gutter + self.lane * (self.story.lanes.index(node) + 0.5)

    def y(self, index: int) -> float:
        """Return the y coordinate of the line with this index."""
        return self._middles[index]

    def height(self, line: DiagramLine) -> float:
        """Return the height of a line, including its note."""
        if line.failed:
            return self.below(line) + 3 + _TEXT_LINE * len(self.wrapped_notes[line.index])
        return max(self.high, _TEXT_LINE * len(self.wrapped_notes[line.index]) + 8)

    def below(self, line: DiagramLine) -> float:
        """Return the offset of a failure's text from the top of its line. For a failure at one node, the text is below the mark."""
        return 27.0 if line.moment is not None and line.moment.node else 5.0

    def _notes_width(self, room: float, lane_count: int) -> float:
        """Return the width of the column of notes, which shares `room` with the lanes."""
        widest = _MAX_NOTES * max(self.wished / WIDTH, 1)
        longest_note = max((display_width(text) for line in self.lines for text in self._note(line, int(widest / CHARACTER))), default=0)
        wanted = min(longest_note * CHARACTER + 20, widest) if longest_note else 0.0
        if room < lane_count * _MIN_LANE + _MIN_NOTES:  # The picture is wider than wished in any case.
            return min(wanted, _ROW_NOTES)
        beside_narrow_lanes = min(room - lane_count * _NARROW_LANE, _ROW_NOTES)
        return min(wanted, max(room - lane_count * _PREFERRED_LANE, beside_narrow_lanes, _MIN_NOTES))

    def _note(self, line: DiagramLine, characters: int) -> list[str]:
        """Return a line's note, wrapped to `characters` columns. A label that did not fit on the line's arrow comes first."""
        label = self.told.get(line.index)
        return [*packed([label] if label else [], characters), *beside(line, characters)]

    def _failure_text(self, line: DiagramLine) -> list[str]:
        """Return the text of a failure, wrapped to the full width of the picture. Return no text for other lines."""
        if not line.failed:
            return []
        return [one_line(part) for part in wrap(line.note, max(int((self.width - self.gutter - 12) / CHARACTER), 20))[:6]]

    def _stack(self) -> None:
        """Stack the lines from top to bottom, and record their y coordinates."""
        y = self.top
        for line in self.lines:
            height = self.height(line)
            self._middles.append(y + (14 if line.failed else height / 2))
            y += height
        self.bottom = y + 6


def elapsed(line: DiagramLine) -> str:
    """Return the duration of a pause as text for the gutter, or "" if the line is not a pause."""
    return f"+{time_text(line.pause_s)}" if line.pause_s else ""


def beside(line: DiagramLine, characters: int) -> list[str]:
    """Return the note at the right edge of a `DiagramLine`, wrapped to `characters` columns."""
    if line.gap is not None:
        return packed([f"… {number(line.gap.count, 'event')}", "left out"], characters)
    moment = line.moment
    # A client's call needs no note: it is drawn as a bar, and its message shows the request.
    if moment is None or not line.last or moment.kind == "operation":
        return []
    if moment.text:
        parts = wrap(moment.text, characters) or [moment.text]
        if len(parts) > _NOTE_LINES:
            parts = [*parts[: _NOTE_LINES - 1], " ".join(parts[_NOTE_LINES - 1 :])]
        return [cut(part, characters) for part in parts]
    return change_lines([without_modules(change) for change in moment.changes], characters, _CHANGE_LINES, minus="−")


def packed(words: Iterable[str], characters: int) -> list[str]:
    """Fill lines of `characters` columns with words. A word is split only if it is longer than a line."""
    lines: list[str] = []
    for word in words:
        if lines and display_width(lines[-1]) + 1 + display_width(word) <= characters:
            lines[-1] += f" {word}"
        else:
            lines += [cut(part, characters) for part in wrap(word, characters)]
    return lines


def name_lines(name: str, characters: int) -> list[str]:
    """Wrap a node's name, preferably at separators.

    If the name needs more than three lines, keep the name's end, because names usually differ there.
    """
    rest = one_line(name)
    lines: list[str] = []
    while display_width(rest) > characters and len(lines) < _NAME_LINES - 1:
        start = cut(rest, characters + 1).removesuffix("…") or rest[:1]
        break_at = max((start.rfind(separator) + 1 for separator in " -_.:/@"), default=0)
        break_at = break_at if break_at > characters // 3 else len(start)
        lines.append(rest[:break_at].strip())
        rest = rest[break_at:].strip()
    while display_width(rest) > characters:
        rest = f"…{rest.removeprefix('…')[1:]}"
    return [*lines, rest] if rest or not lines else lines
