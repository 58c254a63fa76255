"""Renders a dataflow graph as SVG.

`layered_layout.py` computes the positions. Red marks a point of order: a place where the program's result can depend on the order in which
messages arrive.
"""

from __future__ import annotations

from bloompy.analysis.dataflow.graph_types import DataflowEdge, DataflowGraph, Vertex
from bloompy.analysis.dataflow.layered_layout import LayeredLayout, LayoutBox, layout
from bloompy.base.human_readable_text import counted
from bloompy.base.markup import svg, theme
from bloompy.base.markup.theme import paint

_OPERATOR_TEXTS = {
    "<=": "within the tick",
    "=": "within the tick",
    "<+": "at the next tick",
    "<-": "deleted at the next tick",
    "<+-": "replaced at the next tick",
    "<~": "sent",
}
_HEIGHT = 40.0
_MIN_WIDTH = 560.0
_MANY_VERTICES = 30
"""In a graph with more vertices than this, arrows to the next tick may point backwards. That keeps the picture narrow."""
_STYLE = "".join(
    f".bloompy {rule}}}"
    for rule in (
        "text.kind{font-size:10px;" + paint("fill", "dim"),
        "text.mark{font-size:13px;font-weight:bold",
        "text.lane-name{font-size:11px;" + paint("fill", "dim"),
        "text.hot-text{" + paint("fill", "wrong"),
        ".lane{" + paint("fill", "back") + ";" + paint("stroke", "line"),
        ".arrow{fill:none;stroke-width:1.2;" + paint("stroke", "dim"),
        ".next{stroke-dasharray:6 4",
        ".sent{stroke-dasharray:2 3",
        ".gone{stroke-dasharray:8 3 2 3",
        ".hot{stroke-width:2;" + paint("stroke", "wrong"),
        ".box{" + paint("fill", "sheet") + ";" + paint("stroke", "dim"),
        ".table{" + paint("fill", "hover"),
        ".outside{" + paint("fill", "ask-soft"),
        ".hot-box{stroke-width:2;" + paint("stroke", "wrong"),
    )
)
_CLASSES = {"<+": " next", "<~": " sent", "<-": " gone", "<+-": " gone"}


def picture(flow: DataflowGraph) -> str:
    """Return the graph as an SVG document with a legend."""
    widths = {vertex.id: max(svg.text_width(vertex.short), svg.text_width(_subtitle(vertex), 10.0)) + 20 for vertex in flow.vertices}
    lanes = {vertex.id: vertex.module for vertex in flow.vertices}
    edges = [(arrow.start, arrow.end) for arrow in flow.arrows]
    forward_edges = {(arrow.start, arrow.end) for arrow in flow.arrows if arrow.operator in ("<=", "<~")}
    placed = layout(widths, edges, lanes, _HEIGHT, leading=forward_edges if len(flow.vertices) > _MANY_VERTICES else None)
    parts = [_arrowheads()]
    if len(placed.lanes) > 1:
        parts += [_lane(name, box) for name, box in placed.lanes.items()]
    parts += [_draw_arrow(arrow, placed) for arrow in flow.arrows]
    parts += [_draw_vertex(vertex, placed.nodes[vertex.id]) for vertex in flow.vertices]
    parts.append(_legend(placed))
    options = {"style": theme.picture() + _STYLE, "about": f"Dataflow of {flow.name}", "class_": "bloompy"}
    return svg.document(max(placed.width, _MIN_WIDTH), placed.height + 40, parts, **options)


def _subtitle(vertex: Vertex) -> str:
    """Return the second line of a vertex's box: the collection's kind and columns."""
    return svg.clip(f"{vertex.kind} {vertex.columns}", 30)


def _arrowheads() -> str:
    def head(name: str, colour: str) -> str:
        path = svg.element("path", d="M0,0 L8,4 L0,8 z", class_=colour)
        size = {"markerWidth": 8, "markerHeight": 8, "refX": 8, "refY": 4, "markerUnits": "userSpaceOnUse"}
        return svg.element("marker", path, id=name, orient="auto", **size)

    return svg.element("defs", head("bloompy-arrow", "dim"), head("bloompy-hot", "wrong"))


def _lane(name: str, box: LayoutBox) -> str:
    rectangle = svg.element("rect", x=box.x, y=box.y, width=box.width, height=box.height, rx=8, class_="lane")
    return rectangle + svg.label(name, box.x + 8, box.y + 14, class_="lane-name")


def _draw_vertex(vertex: Vertex, box: LayoutBox) -> str:
    """Draw a collection as a box with a tooltip. The box is red if the collection has points of order."""
    if vertex.kind == "table":
        shape = "table"
    elif vertex.kind in ("scratch", "temporary"):
        shape = "passing"
    else:
        shape = "outside"
    classes = f"box {shape}{' hot-box' if vertex.points else ''}"
    rounded = 4 if vertex.kind == "table" else 14
    tooltip = f"{vertex.id}: {vertex.kind} {vertex.columns}" + (f"; {counted(vertex.points, 'point')} of order" if vertex.points else "")
    return svg.element(
        "g",
        svg.title(tooltip),
        svg.element("rect", x=box.x, y=box.y, width=box.width, height=box.height, rx=rounded, class_=classes),
        svg.label(vertex.short, box.x + 10, box.y + 17),
        svg.label(_subtitle(vertex), box.x + 10, box.y + 32, class_="kind"),
    )


def _draw_arrow(arrow: DataflowEdge, placed: LayeredLayout) -> str:
    """Draw an arrow with a tooltip and its signs, such as ¬ for a negation. The arrow is red ("hot") if it has points of order."""
    start = placed.nodes[arrow.start]
    end = placed.nodes[arrow.end]
    hot = bool(arrow.points)
    path, (x, y) = _path(start, end, placed.threads.get((arrow.start, arrow.end), []))
    classes = f"arrow{_CLASSES.get(arrow.operator, '')}{' hot' if hot else ''}"
    head = f"url(#bloompy-{'hot' if hot else 'arrow'})"
    kinds = f"; points of order: {', '.join(dict.fromkeys(arrow.points))}" if hot else ""
    tooltip = f"{arrow.start} → {arrow.end}, {_OPERATOR_TEXTS[arrow.operator]}: {', '.join(arrow.rules)}{kinds}"
    parts = [svg.title(tooltip), svg.element("path", d=path, class_=classes, marker_end=head)]
    sign = arrow.marks + {"<-": "−", "<+-": "±"}.get(arrow.operator, "")
    if sign:
        parts.append(svg.label(sign, x, y - 4, class_=f"mark{' hot-text' if hot else ''}", text_anchor="middle"))
    return svg.element("g", *parts)


def _path(start: LayoutBox, end: LayoutBox, threads: list[LayoutBox]) -> tuple[str, tuple[float, float]]:
    """Return the SVG path of an arrow between two boxes, and the point where its signs belong.

    A forward arrow passes through `threads`, the gaps that the layout reserved for it. A backward arrow passes below both boxes.
    """
    x = start.x + start.width
    y = start.middle
    if end.x > x:
        curve = f"M{x:.1f},{y:.1f}"
        stops = [*((box.x, box.middle) for box in threads), (end.x, end.middle)]
        middle = ((x + stops[0][0]) / 2, (y + stops[0][1]) / 2)
        for to_x, to_y in stops:
            bend = (to_x - x) / 2
            curve += f" C{x + bend:.1f},{y:.1f} {to_x - bend:.1f},{to_y:.1f} {to_x:.1f},{to_y:.1f}"
            x = to_x
            y = to_y
        return curve, middle
    down = max(start.y + start.height, end.y + end.height) + 12
    curve = f"M{x:.1f},{y:.1f} C{x + 36:.1f},{down:.1f} {end.x - 36:.1f},{down:.1f} {end.x:.1f},{end.middle:.1f}"
    return curve, ((x + end.x) / 2, down - 4)


def _legend(placed: LayeredLayout) -> str:
    lines = "solid: within the tick; dashed: next tick; dotted: message; red: point of order"
    signs = "− deletes, ± replaces, ¬ negates, Σ aggregates, ? asks what is missing, ⊔ misuses a lattice"
    return "".join(svg.label(line, 12, placed.height + y, class_="kind") for line, y in ((lines, 14), (signs, 28)))
