"""Renders a space-time diagram as SVG, in the style of the page of `bloompy ui`.

Each node has a vertical lifeline, with a mark for each moment, such as a tick or a crash. A line (`DiagramLine`) is one horizontal row of
the diagram. A gap is a line that stands for omitted moments.
"""

from __future__ import annotations

import math
from collections.abc import Iterator

from attrs import define, evolve, field

from bloompy.base.human_readable_text import counted
from bloompy.base.markup import theme
from bloompy.base.markup.svg import document, element, text, text_width, title
from bloompy.base.markup.value_format import one_line
from bloompy.pictures.label_collisions import CollisionMap, LabelBox, Point
from bloompy.pictures.spacetime_arrow_routing import ArrowRoute, place_label, route_arrow
from bloompy.pictures.spacetime_layout import CHARACTER, WIDTH, SpaceTimeLayout, elapsed
from bloompy.pictures.spacetime_model import ClientCallSpan, DiagramModel, DiagramMoment, MessageArrow, PartitionSpan
from bloompy.pictures.spacetime_row_assignment import DiagramLine, places

FONT = 12.0
_HEIGHTS = (28.0, 36.0)
"""The normal height of a line in pixels, and a larger height to try if labels do not fit."""

_STEEP_END_OFFSET = 12.0
"""A steep arrow ends this many pixels above the centre of a tick's mark."""

_BAR_WIDTH = 14.0
"""The width of the bar that shows a client's call, in pixels."""


def draw(story: DiagramModel, lines: list[DiagramLine], width: float = WIDTH) -> str:
    """Return the diagram as an SVG document.

    If some labels do not fit on their arrows, try taller lines. Labels that still do not fit move to the notes on the right.

    Args:
        story: the model of the run.
        lines: the lines to show.
        width: the preferred width in pixels.
    """
    drawing = SpaceTimeDrawing(story, SpaceTimeLayout(story, lines, width, _HEIGHTS[0]))
    if drawing.omitted_labels:
        higher = SpaceTimeDrawing(story, SpaceTimeLayout(story, lines, width, _HEIGHTS[1]))
        drawing = higher if len(higher.omitted_labels) < len(drawing.omitted_labels) / 2 else drawing
    if drawing.omitted_labels:
        drawing = SpaceTimeDrawing(story, SpaceTimeLayout(story, lines, width, drawing.at.high, drawing.omitted_labels))
    return drawing.svg()


@define(eq=False)
class SpaceTimeDrawing:
    """Draws one layout of a diagram. The constructor routes the arrows and places their labels, and `svg` renders the result.

    Attributes:
        model: the model of the run.
        at: the positions of nodes and lines.
        routes: the route of each arrow, by the index of the line where the arrow ends.
        labels: the box of each placed label, by line index.
        omitted_labels: the texts of the labels that did not fit, by line index.
    """

    model: DiagramModel
    at: SpaceTimeLayout
    routes: dict[int, ArrowRoute] = field(init=False, factory=dict)
    labels: dict[int, LabelBox] = field(init=False, factory=dict)
    omitted_labels: dict[int, str] = field(init=False, factory=dict)
    _line_by_moment: dict[int, int] = field(init=False)
    _collisions: CollisionMap = field(init=False, factory=CollisionMap)

    def __attrs_post_init__(self) -> None:
        self._line_by_moment = places(list(self.at.lines), self.model)
        for line in self.at.lines:
            if line.arrow is not None and line.arrow.source != line.arrow.target and (way := self._route(line)) is not None:
                self.routes[line.index] = way
        self._reserve_obstacles()
        ends = [line for line in self.at.lines if line.index in self.routes]
        # The labels of messages that did not arrive are placed first, so they get the best positions.
        for line in sorted(ends, key=lambda line: line.arrow is not None and line.arrow.fate == "arrived"):
            if line.index not in self.at.told:
                self._place_label(line)

    def svg(self) -> str:
        """Return the SVG document. Later elements are painted over earlier ones."""
        at = self.at
        children = [
            element("rect", class_="sheet", x=0.0, y=0.0, width=at.width, height=at.bottom + 10),
            *(shape for cut in self.model.partitions for shape in self._partition(cut)),
            *(shape for line in at.lines for shape in self._failure_background(line)),
            *(shape for node in self.model.lanes for shape in self._lifeline(node)),
            *(shape for operation in self.model.operations for shape in self._operation(operation)),
            *(self._faint_line(arrow, start, end) for arrow, start, end in self._arrows_into_gaps()),
            *(shape for line in at.lines for shape in self._arrow(line)),
            *(self._label(box, f"{self._tone(index)} halo", self._arrow_tooltip(index)) for index, box in self.labels.items()),
            *(shape for line in at.lines for shape in self._mark(line)),
            *(shape for node in self.model.lanes for shape in self._node_name(node)),
            *(shape for line in at.lines for shape in self._time_and_note(line)),
        ]
        about = f"Space-time diagram of {counted(len(self.model.lanes), 'node')}: {', '.join(map(one_line, self.model.lanes))}"
        return document(at.width, at.bottom + 10, children, style=theme.picture(), about=about, class_="bloompy")

    # -- routing arrows and placing labels

    def _moment_y(self, moment: DiagramMoment | None) -> float | None:
        """Return the y coordinate of a moment, or of the gap that stands for it. Return None if the diagram has neither."""
        index = self._line_by_moment.get(moment.index) if moment is not None else None
        return self.at.y(index) if index is not None else None

    def _route(self, line: DiagramLine) -> ArrowRoute | None:
        """Route the arrow that ends in the diagram line `line`.

        If the message did not reach its receiver, the arrow stops short of the lifeline.
        """
        arrow = line.arrow
        assert arrow is not None
        begin = self._moment_y(arrow.begin)
        y = self.at.y(line.index)
        x = self.at.x(arrow.source)
        goal = self.at.x(arrow.target)
        side = 1 if goal > x else -1
        if arrow.fate in ("lost", "held", "under way"):
            end = goal - side * self.at.lane * 0.22
        else:
            end = goal - side * (reach(line.moment) + 2 if line.last else 4.0)
        marks = [mark for mark in self._marks() if min(x, goal) + 1 < mark[0] < max(x, goal) - 1]
        way = route_arrow((x, y - 14 if begin is None else begin), (goal, y), end, marks)
        steep = abs(math.tan(way.turn(goal)))
        if arrow.fate in ("lost", "held", "under way") or steep * abs(goal - end) <= _STEEP_END_OFFSET:
            return way
        # A steep arrow ends at the top of its tick's mark. Otherwise it would seem to point at the previous tick.
        return evolve(way, end=goal - side * _STEEP_END_OFFSET / steep)

    def _marks(self) -> Iterator[Point]:
        """Yield the points that arrows and labels must avoid: the marks on lifelines, and the ends of undelivered messages."""
        for line in self.at.lines:
            if line.moment is not None and line.moment.node:
                yield self.at.x(line.moment.node), self.at.y(line.index)
            elif line.arrow is not None:
                yield self.at.x(line.arrow.target), self.at.y(line.index)

    def _reserve_obstacles(self) -> None:
        """Reserve the space that labels must not touch: lifelines, marks, arrows and the texts of failures."""
        for node in self.model.lanes:
            x = self.at.x(node)
            self._collisions.take((x, self.at.top - 8), (x, self.at.bottom))
        for x, y in self._marks():
            self._collisions.take_box(LabelBox("", x, y, -13, -10, 13, 10))
        for way in self.routes.values():
            points = way.points(way.start[0])
            for start, end in zip(points, points[1:], strict=False):
                self._collisions.take(start, end)
            self._collisions.take_box(LabelBox("", *points[-1], -7, -7, 7, 7))
        for _, start, end in self._arrows_into_gaps():
            self._collisions.take(start, end)
        for line in self.at.lines:
            if line.failed:
                top = self.at.y(line.index) - 14
                self._collisions.take_box(LabelBox("", 0, top, 0, 0, self.at.width, self.at.height(line)))

    def _place_label(self, line: DiagramLine) -> None:
        """Place the label of a line's arrow, in full or shortened. If neither form fits, record the short form in `omitted_labels`."""
        arrow = line.arrow
        assert arrow is not None
        full_label = self.model.label(arrow)
        further_rows = len(self.model.facts(arrow)) - 1
        short = full_label.partition("(")[0] + (f" +{further_rows}" if further_rows > 0 else "")
        box = place_label([full_label, short], self.routes[line.index], self.at.lane, self._collisions)
        if box is None:
            self.omitted_labels[line.index] = short
        else:
            self.labels[line.index] = box
            self._collisions.take_box(box)

    # -- the background

    def _partition(self, cut: PartitionSpan) -> Iterator[str]:
        """Draw a partition: for its duration, shade the nodes of one group and outline the nodes of the other."""
        within = [line.index for line in self.at.lines if line.moment is not None and line.moment.time >= cut.begin]
        after = [line.index for line in self.at.lines if line.moment is not None and cut.end is not None and line.moment.time >= cut.end]
        if not within or within[0] in after:
            return
        top = self.at.y(within[0]) - 12
        bottom = self.at.y(after[0]) - 12 if after else self.at.bottom
        for group, style in zip(cut.groups, ("hover", "life-line"), strict=True):
            for node in group:
                if node in self.model.lanes:
                    place = {"x": self.at.x(node) - 22, "y": top, "width": 44.0, "height": bottom - top}
                    dash = "2 4" if style == "life-line" else None
                    yield element("rect", title(cut.text), class_=f"{style} apart", rx=6, stroke_dasharray=dash, **place)

    def _failure_background(self, line: DiagramLine) -> Iterator[str]:
        """Draw a coloured background if the line shows a failure."""
        if line.failed:
            place = {"x": 0.0, "y": self.at.y(line.index) - 14, "width": self.at.width, "height": self.at.height(line)}
            yield element("rect", class_="wrong-soft", **place)

    def _lifeline(self, node: str) -> Iterator[str]:
        """Draw a node's lifeline: solid while the node is up, and dotted while it is down. A failure's text interrupts the lifeline."""
        x = self.at.x(node)
        up = not self._starts_late(node)
        begin = self.at.top - 8
        for line in self.at.lines:
            moment = line.moment
            y = self.at.y(line.index)
            if line.failed:
                yield from _lifeline_segment(x, begin, y if moment is not None and moment.node == node else y - 14, up)
                begin = y - 14 + self.at.height(line)
            elif moment is not None and moment.node == node and line.last and moment.kind in ("crash", "stop", "restart", "start"):
                yield from _lifeline_segment(x, begin, y, up)
                begin = y
                up = moment.kind in ("restart", "start")
        if self.at.bottom - begin > 10:
            yield from _lifeline_segment(x, begin, self.at.bottom, up)

    def _starts_late(self, node: str) -> bool:
        """Return whether the first moment shown for a node is its start."""
        kinds = [line.moment.kind for line in self.at.lines if line.moment is not None and line.moment.node == node and line.last]
        return bool(kinds) and kinds[0] == "start"

    def _operation(self, operation: ClientCallSpan) -> Iterator[str]:
        """Draw a client's call as a bar: filled if the call succeeded, hollow if it failed, and dotted if the outcome is unknown."""
        top = self._moment_y(operation.begin)
        if top is None:
            return
        bottom = self._moment_y(operation.end) if operation.end is not None else self.at.bottom
        style = {"ok": "fill", "failed": "wrong-line", "unknown": "life-line"}[operation.outcome]
        tooltip = operation.text + (f"\n{operation.end.text}" if operation.end is not None else "\nnever ended")
        place = {
            "x": self.at.x(operation.client) - _BAR_WIDTH / 2,
            "y": top - 7,
            "width": _BAR_WIDTH,
            "height": max((bottom or top) - top, 0.0) + 14,
        }
        dash = "3 3" if operation.outcome == "unknown" else None
        yield element("rect", title(tooltip), class_=f"{style} call", rx=4, stroke_dasharray=dash, **place)

    # -- messages

    def _arrows_into_gaps(self) -> Iterator[tuple[MessageArrow, Point, Point]]:
        """Yield each message that is sent in a visible moment but ends in an omitted one, with the ends of its line."""
        shown = {line.moment.index for line in self.at.lines if line.moment is not None}
        for arrow in self.model.arrows:
            if arrow.begin is None or arrow.end is None or arrow.begin.index not in shown or arrow.end.index in shown:
                continue
            start = self._moment_y(arrow.begin)
            end = self._moment_y(arrow.end)
            if start is not None and end is not None and arrow.source != arrow.target:
                yield arrow, (self.at.x(arrow.source), start), (self.at.x(arrow.target), end)

    def _faint_line(self, arrow: MessageArrow, start: Point, end: Point) -> str:
        """Draw the line of a message that ends in a gap."""
        place = {"x1": start[0], "y1": start[1], "x2": end[0], "y2": end[1]}
        return element("line", title(self.model.tooltip(arrow)), class_="life-line later", stroke_width=1.25, **place)

    def _arrow(self, line: DiagramLine) -> Iterator[str]:
        """Draw the arrow of a line.

        Its tip is an arrowhead if the message arrived, a cross if it was lost or rejected, and otherwise a dot.
        """
        arrow = line.arrow
        way = self.routes.get(line.index)
        if arrow is None:
            return
        tooltip = title(self.model.tooltip(arrow))
        dash = {"held": "2 4", "under way": "2 4"}.get(arrow.fate, "5 3" if arrow.was_held else None)
        if way is None:
            yield from self._loop(line, tooltip, dash)
            return
        tone = self._tone(line.index)
        points = way.points(way.start[0] + way.side * self._start_offset(arrow, way))
        path = "M" + "L".join(f"{x:.1f} {y:.1f}" for x, y in points)
        yield element("path", tooltip, class_=f"{tone}-line", d=path, stroke_width=2 if tone == "wrong" else 1.25, stroke_dasharray=dash)
        if arrow.fate in ("lost", "refused"):
            yield cross(points[-1])
        elif arrow.fate == "arrived":
            yield head((way.end - way.side * 8, way.y(way.end - way.side * 8)), points[-1], tone)
        else:
            yield element("circle", title(self.model.tooltip(arrow)), class_=tone, cx=points[-1][0], cy=points[-1][1], r=2.5)

    def _start_offset(self, arrow: MessageArrow, way: ArrowRoute) -> float:
        """Return how far from the sender's lifeline an arrow starts, horizontally.

        The arrow starts at the edge of the sender's mark, so the distance is smaller for a steep arrow.
        """
        far = (reach(arrow.begin) + 1) * math.cos(way.turn(way.start[0]))
        return min(far, abs(way.end - way.start[0]) / 2)

    def _loop(self, line: DiagramLine, tooltip: str, dash: str | None) -> Iterator[str]:
        """Draw a message that a node sends to itself."""
        assert line.arrow is not None
        x = self.at.x(line.arrow.target)
        y = self.at.y(line.index)
        begin = self._moment_y(line.arrow.begin)
        top = y - 14 if begin is None else begin
        path = f"M{x + 10:g} {top:g}C{x + 34:g} {top:g} {x + 34:g} {y:g} {x + 12:g} {y:g}"
        yield element("path", tooltip, class_="dim-line", d=path, stroke_width=1.25, stroke_dasharray=dash)
        yield head((x + 30, y), (x + 12, y), "dim")

    def _tone(self, index: int) -> str:
        """Return the colour class for the arrow in the line with this index."""
        arrow = self.at.lines[index].arrow
        return "wrong" if arrow is not None and arrow.fate in ("lost", "refused") else "dim"

    def _arrow_tooltip(self, index: int) -> str:
        arrow = self.at.lines[index].arrow
        return self.model.tooltip(arrow) if arrow is not None else ""

    # -- marks and text

    def _mark(self, line: DiagramLine) -> Iterator[str]:
        """Draw a line's mark on its node's lifeline. For a gap or a pause, draw a break in all lifelines."""
        moment = line.moment
        y = self.at.y(line.index)
        if line.gap is not None or line.pause_s:
            for node in self.model.lanes:
                x = self.at.x(node)
                yield element("rect", class_="sheet", x=x - 4, y=y - 9, width=8.0, height=18.0)
                yield element("path", class_="life-line", d=f"M{x:g} {y - 6:g}V{y + 8:g}", stroke_width=2, stroke_dasharray="2 4")
        if moment is None or not moment.node:
            return
        x = self.at.x(moment.node)
        tooltip = title(self.model.about(moment))
        if not line.last:
            yield element("circle", tooltip, class_="dim", cx=x, cy=y, r=4)
        elif moment.kind == "tick":
            half = reach(moment)
            yield element("rect", tooltip, class_="sheet mark", x=x - half, y=y - 10, width=2 * half, height=20.0, rx=10)
            yield element("text", text(moment.step), x=x, y=y + 4, text_anchor="middle", pointer_events="none")
        elif moment.kind in ("crash", "stop", "failure"):
            yield cross((x, y), 7.0)
        elif moment.kind in ("restart", "start"):
            yield element("circle", tooltip, class_="sheet mark", cx=x, cy=y, r=6)
        else:
            yield element("circle", tooltip, class_="wrong" if moment.kind == "fault" else "dim", cx=x, cy=y, r=4)

    def _node_name(self, node: str) -> Iterator[str]:
        """Draw a node's name above its lifeline."""
        lines = self.at.names[node]
        for i, shown in enumerate(lines):
            half = text_width(shown, FONT) / 2
            y = self.at.top - 14 - 15.0 * (len(lines) - 1 - i)
            yield self._label(LabelBox(shown, self.at.x(node), y, -half, -9.5, half, 3), "ink name", one_line(node))

    def _time_and_note(self, line: DiagramLine) -> Iterator[str]:
        """Draw a line's time in the left margin, and its note on the right."""
        y = self.at.y(line.index)
        note_lines = self.at.wrapped_notes[line.index]
        if time_label := line.time or elapsed(line):
            width = text_width(time_label, FONT)
            yield self._label(LabelBox(time_label, self.at.gutter - 16 - width / 2, y + 4, -width / 2, -9.5, width / 2, 3), "dim")
        kind = line.moment.kind if line.moment is not None else ""
        tone = "wrong" if kind in ("failure", "crash", "stop", "fault") else "dim"
        left = self.at.gutter if line.failed else self.at.notes + 6
        first = y - 1 + self.at.below(line) if line.failed else y + 4 - 7.5 * (len(note_lines) - 1)
        for i, indented in enumerate(note_lines):
            shown = indented.lstrip()  # SVG drops leading spaces, so we move the text instead.
            half = text_width(shown, FONT) / 2
            indent = CHARACTER * (len(indented) - len(shown))
            yield self._label(LabelBox(shown, left + indent + half, first + 15 * i, -half, -9.5, half, 3), tone, line.note)

    def _label(self, box: LabelBox, style: str, tooltip: str = "") -> str:
        """Draw the text of a box. Add the tooltip only if it differs from the text."""
        base = box.bottom - 3
        inner = (title(tooltip),) if tooltip and tooltip != box.text else ()
        turn = f"rotate({math.degrees(box.rotation):.1f} {box.x:.1f} {box.y:.1f})" if abs(box.rotation) > 0.01 else None
        place = {"x": box.x, "y": box.y + base, "text_anchor": "middle", "transform": turn}
        return element("text", *inner, text(box.text), class_=style, **place)


def reach(moment: DiagramMoment | None) -> float:
    """Return half the width of a moment's mark, in pixels."""
    if moment is None or moment.kind != "tick":
        return 6.0
    return max(11.0, len(str(moment.step)) * CHARACTER / 2 + 5)


def head(begin: Point, end: Point, style: str) -> str:
    """Draw an arrowhead at `end` that points away from `begin`."""
    angle = math.atan2(end[1] - begin[1], end[0] - begin[0])
    corners = [end] + [(end[0] - 9 * math.cos(angle + turn), end[1] - 9 * math.sin(angle + turn)) for turn in (0.42, -0.42)]
    return element("polygon", class_=style, points=" ".join(f"{x:.1f},{y:.1f}" for x, y in corners))


def cross(at: Point, size: float = 5.0) -> str:
    """Draw a cross that is centred on `at`."""
    x, y = at
    path = f"M{x - size:.1f} {y - size:.1f}L{x + size:.1f} {y + size:.1f}M{x - size:.1f} {y + size:.1f}L{x + size:.1f} {y - size:.1f}"
    return element("path", class_="wrong-line", d=path, stroke_width=2.5)


def _lifeline_segment(x: float, begin: float, end: float, up: bool) -> Iterator[str]:
    """Draw a segment of a lifeline, dotted if the node is down."""
    if end > begin:
        dash = None if up else "2 5"
        yield element("path", class_="life-line life", d=f"M{x:g} {begin:g}V{end:g}", stroke_width=1.5, stroke_dasharray=dash)
