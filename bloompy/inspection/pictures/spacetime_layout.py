"""Computes the positions of nodes, lines and notes in the SVG space-time diagram.

From left to right, the picture has a gutter with times, a lane for each node, and a column of notes. Time runs downwards.
Each node's lifeline runs down the middle of its lane. A line (`DiagramLine`) is one horizontal row of the diagram.
It usually shows a moment, which is one event at one node, such as a tick.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Sequence
from textwrap import wrap

from attrs import define, field

from bloompy.base.human_readable_text import time_text
from bloompy.base.markup.value_format import cut, display_width, one_line
from bloompy.inspection.pictures.change_notes import change_lines, changes_by_nodes, wrapped_row
from bloompy.inspection.pictures.spacetime_model import DiagramModel, DiagramMoment
from bloompy.inspection.pictures.spacetime_row_assignment import DiagramLine

CHARACTER = 7.224
"""The width in pixels of one character of the monospaced 12 px font."""

WIDTH = 760.0
"""The default width of a picture in pixels, which fits into a notebook."""

# The minimal, preferred and maximal width of a node's lane, in pixels.
_MIN_LANE = 72.0
_PREFERRED_LANE = 108.0
_MAX_LANE = 220.0
# The limits for the width of the column of notes. The column is narrower than the minimum only if its notes are short.
_MIN_NOTES = 118.0
_MAX_NOTES = 290.0
# A typical row needs this width. To make room for it, the lanes may become narrow.
_ROW_NOTES = 250.0
_NARROW_LANE = 84.0
TEXT_LINE = 15.0  # the height of a line of text
_NOTE_LINES = 3  # the most lines of text in a note
_CHANGE_LINES = 16  # the most lines of text for the rows that a tick has changed
_LABEL_LINES = 3  # the most lines of text above a level arrow
_LINE = 24.0  # the least height of a line
_SLANTED_LINE = 34.0  # the least height of a line with a slanted arrow
_PAUSE_LINE = 18.0
_BROADCAST_RISE = 20.0  # how far above its receivers a broadcast runs
_NAME_LINES = 3  # the most lines of text in a node's name


@define(eq=False)
class SpaceTimeLayout:
    """The positions of everything in a diagram except the messages. All lengths are in pixels.

    Args:
        story: the model of the run.
        lines: the lines to show.
        wished: the preferred width. The picture is wider if the nodes need more space, and narrower if the notes are short.
        crowded: the indexes of the lines whose labels found no room along a slanted arrow.
        footnote: the text below the picture.

    Attributes:
        gutter: the width of the left margin, which shows times.
        lane: the width of each node's lane.
        notes: the x coordinate where the notes begin. It equals `width` if there are no notes.
        top, bottom: the y coordinates where the lifelines begin and end.
        names: the name of each node, wrapped to fit its lane.
        wrapped_notes: the wrapped note of each line.
        labels: the label of each line with arrows, by line index.
        level_labels: the wrapped label of each line whose arrows run horizontally, by line index. These are the lines with several
            messages, and those whose label does not fit between two lifelines.
        headline, wrapped_footnote: the lines of text above and below the diagram.
        first_roles, last_roles: the lines of text above and below each lifeline.
    """

    story: DiagramModel
    lines: Sequence[DiagramLine]
    wished: float = WIDTH
    crowded: Collection[int] = ()
    footnote: str = ""
    gutter: float = field(init=False)
    lane: float = field(init=False)
    notes: float = field(init=False)
    width: float = field(init=False)
    top: float = field(init=False)
    bottom: float = field(init=False)
    names: dict[str, list[str]] = field(init=False)
    wrapped_notes: list[list[str]] = field(init=False)
    labels: dict[int, str] = field(init=False, factory=dict)
    level_labels: dict[int, list[str]] = field(init=False, factory=dict)
    headline: list[str] = field(init=False)
    wrapped_footnote: list[str] = field(init=False)
    first_roles: dict[str, str] = field(init=False)
    last_roles: dict[str, list[str]] = field(init=False)
    _middles: list[float] = field(init=False, factory=list)

    def __attrs_post_init__(self) -> None:
        self.gutter = 24 + CHARACTER * max([4, *(display_width(line.time or elapsed(line)) for line in self.lines)])
        count = max(len(self.story.lanes), 1)
        room = self.wished - self.gutter
        notes_px = self._notes_width(room, count)
        self.lane = min(max((room - notes_px) / count, _MIN_LANE), _MAX_LANE)
        self.notes = self.gutter + self.lane * count
        self.width = self.notes + notes_px
        self._wrap_captions()
        self.top = 26.0 + TEXT_LINE * (max(map(len, self.names.values()), default=1) + bool(self.first_roles))
        if self.headline:
            self.top += TEXT_LINE * len(self.headline) + 6
        characters = int((notes_px - 12) / CHARACTER)
        self.wrapped_notes = [
            self._failure_text(line) or (beside(line, characters, self.story.lanes) if characters > 3 else []) for line in self.lines
        ]
        self._wrap_level_labels()
        self._stack()

    @property
    def footnote_top(self) -> float:
        """The y coordinate where the footnote begins."""
        return self.bottom + TEXT_LINE * max(map(len, self.last_roles.values()), default=0) + 4

    @property
    def total_height(self) -> float:
        """The height of the whole picture."""
        return self.footnote_top + TEXT_LINE * len(self.wrapped_footnote) + 8

    @property
    def lane_characters(self) -> int:
        """How many characters fit into a lane."""
        return int((self.lane - 6) / CHARACTER)

    def x(self, node: str) -> float:
        """Return the x coordinate of a node's lifeline."""
        return self.gutter + self.lane * (self.story.lanes.index(node) + 0.5)

    def y(self, index: int) -> float:
        """Return the y coordinate of the line with this index."""
        return self._middles[index]

    def height(self, line: DiagramLine) -> float:
        """Return the height of a line, including its note."""
        if line.failed:
            return self.below(line) + 3 + TEXT_LINE * len(self.wrapped_notes[line.index])
        if line.pause_s:
            return _PAUSE_LINE
        is_slanted = line.arrow is not None and line.index not in self.level_labels
        return max(_SLANTED_LINE if is_slanted else _LINE + self.headroom(line), TEXT_LINE * len(self.wrapped_notes[line.index]) + 8)

    def rise(self, line: DiagramLine) -> float:
        """Return how far above its marks the level arrows of a line run."""
        return _BROADCAST_RISE if len({arrow.target for arrow in line.arrows}) > 1 else 0.0

    def headroom(self, line: DiagramLine) -> float:
        """Return the height that a line needs above its marks, for level arrows and their label."""
        if line.index not in self.level_labels:
            return 0.0
        return TEXT_LINE * len(self.level_labels[line.index]) + max(self.rise(line) - 9, 0)

    def below(self, line: DiagramLine) -> float:
        """Return the offset of a failure's text from the top of its line. For a failure at one node, the text is below the mark."""
        return 27.0 if line.moment is not None and line.moment.node else 5.0

    def _notes_width(self, room: float, lane_count: int) -> float:
        """Return the width of the column of notes, which shares `room` with the lanes."""
        widest = _MAX_NOTES * max(self.wished / WIDTH, 1)
        longest_note = max(
            (display_width(text) for line in self.lines for text in beside(line, int(widest / CHARACTER), self.story.lanes)), default=0
        )
        wanted = min(longest_note * CHARACTER + 24, widest) if longest_note else 0.0
        if room < lane_count * _MIN_LANE + _MIN_NOTES:  # The picture is wider than wished in any case.
            return min(wanted, _ROW_NOTES)
        beside_narrow_lanes = min(room - lane_count * _NARROW_LANE, _ROW_NOTES)
        return min(wanted, max(room - lane_count * _PREFERRED_LANE, beside_narrow_lanes, _MIN_NOTES))

    def _wrap_captions(self) -> None:
        """Wrap the texts around the diagram: the leaders, the names and roles of the nodes, and the footnote."""
        story = self.story
        narrow = self.lane_characters
        wide = int((self.width - 16) / CHARACTER)
        self.names = {node: name_lines(node, narrow) for node in story.lanes}
        self.first_roles = {node: cut(role.text, narrow) for node, role in story.first_roles.items() if role.text}
        self.last_roles = {}
        leaders = []
        for node, role in story.last_roles.items():
            since = f"since {time_text(role.since_s)}"
            if role.text:
                self.last_roles[node] = [cut(role.text, narrow), *(_wrapped(since, narrow) if role.since_s else [])]
            if role.leads:
                leaders.append(f"{one_line(node)}: {role.text} {since}")
        # Beside the leaders, name the nodes with a role that are down in the end.
        changes = {moment.node: moment for moment in story.moments if moment.kind in ("crash", "stop", "start", "restart")}
        downs = [moment for node, moment in changes.items() if moment.kind in ("crash", "stop") and node in story.last_roles]
        down_texts = [f"{one_line(moment.node)}: down since {time_text(moment.time)}" for moment in downs]
        self.headline = _wrapped("; ".join([*leaders, *down_texts]), wide)
        self.wrapped_footnote = _wrapped(self.footnote, wide)

    def _wrap_level_labels(self) -> None:
        """Decide which lines have level arrows, and wrap their labels to the width of all lanes."""
        characters = int((self.notes - self.gutter - 4) / CHARACTER)
        for line in self.lines:
            if line.arrow is None:
                continue
            label = self.labels[line.index] = self.story.shared_label(line.arrows, (_LABEL_LINES - 1) * characters)
            is_too_long = CHARACTER * display_width(label) >= self.lane - 12
            if is_too_long or len(line.arrows) > 1 or line.arrow.source == line.arrow.target or line.index in self.crowded:
                self.level_labels[line.index] = [part.strip() for part in wrapped_row(label, characters, _LABEL_LINES)]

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
            self._middles.append(y + (14 if line.failed else (height + self.headroom(line)) / 2))
            y += height
        self.bottom = y + 6


def elapsed(line: DiagramLine) -> str:
    """Return the duration of a pause as text for the gutter, or "" if the line is not a pause."""
    return f"+{time_text(line.pause_s)}" if line.pause_s else ""


def beside(line: DiagramLine, characters: int, addresses: Collection[str]) -> list[str]:
    """Return the note at the right edge of a `DiagramLine`, wrapped to `characters` columns. `addresses` are those of all nodes."""
    if line.hidden:
        return _wrapped(line.summary, characters)
    # A client's call needs no note: it is drawn as a bar, and its message shows the request. A failure has the whole width.
    texts = dict.fromkeys(_description(moment) for moment in line.moments if moment.text and moment.kind not in ("operation", "failure"))
    parts = wrap("; ".join(texts), characters)
    if len(parts) > _NOTE_LINES:
        parts = [*parts[: _NOTE_LINES - 1], " ".join(parts[_NOTE_LINES - 1 :])]
    note = [cut(part, characters) for part in parts]
    for moment in line.moments:
        for row in moment.inserted_inputs:
            note += wrapped_row(f"{one_line(moment.node)} gets {row}", characters, _NOTE_LINES)
    has_several_nodes = len({part.moment.node for part in line.parts if part.moment is not None}) > 1
    for nodes, changes in changes_by_nodes(line.node_changes, addresses).items():
        prefix = one_line(f"{', '.join(nodes)}: ") if has_several_nodes else ""
        # Each tick brings its own room, so that joined lines show no fewer changes than single ones.
        ticks = max(Counter(part.moment.node for part in line.parts if part.moment is not None and part.changes).values())
        indent = " " if prefix else ""
        rows = change_lines(changes, characters - len(indent), _CHANGE_LINES * ticks)
        if rows and display_width(prefix + rows[0]) <= characters:
            note.append(prefix + rows.pop(0))
        else:
            note += _wrapped(prefix, characters)
        note += [indent + row for row in rows]
    return note


def _description(moment: DiagramMoment) -> str:
    """Return the text of a moment. The reason for a loss names the receiver, because the line may have several."""
    return f"to {one_line(moment.arrivals[0].target)}: {moment.text}" if moment.kind == "lost" else moment.text


def _wrapped(text: str, characters: int) -> list[str]:
    """Break a text between its words, but not between a time and its unit."""
    glued = re.sub(r"(?<=\d) s\b", "\N{NO-BREAK SPACE}s", text)
    return [cut(part.replace("\N{NO-BREAK SPACE}", " "), characters) for part in wrap(glued, characters)]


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
