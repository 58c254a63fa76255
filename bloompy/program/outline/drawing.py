"""Draws the parts of a program in SVG, as a table of how many collections each part uses from each other part."""

from __future__ import annotations

from bloompy.base.human_readable_text import counted
from bloompy.base.markup import svg
from bloompy.language.analysis.dataflow import style
from bloompy.language.analysis.dataflow.graph_types import DataflowGraph
from bloompy.language.analysis.dataflow.style import LINE_HEIGHT, MARGIN
from bloompy.program.outline.usage import Usage

_TABLE_X = 560.0
_CELL = 32.0
_LEGEND = "Each number counts the collections that the part on the left uses from the part above. Red marks a use of a later part."


def picture(usage: Usage) -> str:
    """Return an SVG document with a row and a column for each part."""
    title = f"The parts of {usage.cls.__name__}"
    legend = style.wrapped(_LEGEND.split(), _TABLE_X - 2 * MARGIN)
    shapes = [svg.label(title, MARGIN, 26, class_="headline"), style.text_lines(legend, MARGIN, 46, "prose dim")]
    y = max([80.0, *(svg.text_width(part.name) + 2 * MARGIN for part in usage.parts)])
    width = _TABLE_X + _CELL * len(usage.parts) + MARGIN
    lefts = [_TABLE_X + _CELL * column for column in range(len(usage.parts))]
    for part, left in zip(usage.parts, lefts, strict=True):
        shapes.append(svg.label(part.name, 0, 0, transform=f"translate({left + _CELL / 2 + 2:.0f},{y - 8:.0f}) rotate(-90)"))
    for row, part in enumerate(usage.parts):
        summary = style.wrapped(part.summary.split(), _TABLE_X - 2 * MARGIN)
        shapes += [
            style.divider(y, width),
            svg.label(f"{row + 1}. {part.name} ({counted(usage.size(part.authors), 'rule')})", MARGIN, y + 20, class_="heading"),
            style.text_lines(summary, MARGIN, y + 34, "prose"),
        ]
        needs = usage.needs(part)
        for column, (other, left) in enumerate(zip(usage.parts, lefts, strict=True)):
            if other in needs:
                classes = "box outside" if column < row else "box hot-box"
                box = svg.element("rect", x=left, y=y + 8, width=_CELL - 4, height=_CELL - 4, rx=4, class_=classes)
                number = svg.label(len(needs[other]), left + _CELL / 2 - 2, y + 26, text_anchor="middle")
                shapes.append(svg.element("g", svg.title(", ".join(needs[other])), box, number))
        y += 32 + LINE_HEIGHT * max(len(summary), 1)
    return style.document(DataflowGraph(usage.cls.__name__, (), (), selection=("parts",)), width, y, shapes)
