"""Builds HTML tables and other fragments for notebooks and pages. These functions escape all plain text that they receive.

JupyterLab removes style sheets and inline SVG from a notebook that is not trusted, and other viewers remove inline styles as well.
Fragments must therefore be readable without CSS: real spaces separate their words, and their tags carry the structure.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from html import escape
from itertools import islice
from typing import Any

from bloompy.base.human_readable_text import counted
from bloompy.base.markup.height_limit import NO_FORMULAS, limited
from bloompy.base.markup.svg import as_image
from bloompy.base.markup.theme import piece
from bloompy.base.markup.value_format import cut, one_line, value_text

SHOWN_ROWS = 20
"""How many rows of a collection a notebook shows."""

LONGEST = 200
"""How many characters of a value are shown."""

_TOOLTIP_FROM = 40
"""A value with more characters than this gets a tooltip, because its column may cut it off."""

_LEAST_SCALE = 0.8
"""A notebook may shrink a picture to this share of its width."""


def framed(*parts: str) -> str:
    """Wrap HTML fragments in a box of limited height that carries bloompy's styles, so that the fragments look right in any page."""
    return limited(f"<div class='bloompy {NO_FORMULAS}'><style>{piece()}</style>{''.join(parts)}</div>")


def scrollable(svg: str) -> str:
    """Wrap a picture for a notebook. In a narrow cell it shrinks only a little, and then scrolls, so that its text stays readable.

    The result contains the picture twice. Inline SVG has tooltips and selectable text, but sanitizers remove it, whereas they keep an
    image. So the image shows by default, and the style sheet of `limited` swaps the two wherever it and the SVG have survived.
    """
    width = re.match(r"<svg[^>]* width=.(\d+)", svg)
    least_px = round(int(width[1]) * _LEAST_SCALE) if width else 0
    # A sanitizer drops the tags of the SVG but keeps its text, which must stay hidden whichever attribute survives.
    drawing = f'<div class="bloompy-drawing" hidden="hidden" style="display: none">{svg}</div>'
    return limited(f'<div style="overflow-x: auto"><div style="min-width: {least_px}px">{drawing}{as_image(svg)}</div></div>')


def safe(text: object) -> str:
    """Return a text as one line of escaped HTML."""
    return escape(one_line(text))


def bold_paragraph(text: object) -> str:
    """Return a bold paragraph, for use above or between tables."""
    return f"<p class='said'><strong>{safe(text)}</strong></p>"


def quiet(text: object) -> str:
    """Return a dimmed paragraph, for a minor remark."""
    return f"<p class='none'>{safe(text)}</p>"


def table(name: str, columns: Iterable[str], lines: Iterable[str], *, note: str = "", more: int = 0) -> str:
    """Return an HTML table.

    Args:
        name: the caption, usually the name of a collection.
        columns: the column headings.
        lines: the rows, as returned by `line`.
        note: a short remark beside the caption.
        more: how many rows are left out.
    """
    heads = [f"<th>{safe(column)}</th>" for column in columns]
    beside = f" <small>{safe(note)}</small>" if note else ""
    below = f"<tr><td></td><td colspan='{max(len(heads), 1)}' class='none'>… {counted(more, 'more row')}</td></tr>" if more > 0 else ""
    head = f"<thead><tr><th></th>{''.join(heads)}</tr></thead>"
    return f"<table><caption><strong>{safe(name)}</strong>{beside}</caption>{head}<tbody>{''.join(lines)}{below}</tbody></table>"


def table_html(caption: str, columns: Sequence[str], rows: Iterable[Sequence[Any]], total: int, note: str = "") -> str:
    """Return a styled table of the first rows of a collection.

    Args:
        caption: what the table shows, as plain text.
        columns: the headings, as plain text.
        rows: the values. The table takes only the first `SHOWN_ROWS` rows.
        total: how many rows there are. The table says how many of them it leaves out.
        note: a short remark beside the caption.
    """
    lines = [line([cell(value_text(value)) for value in row]) for row in islice(rows, SHOWN_ROWS)]
    return framed(table(caption, columns, lines, note=note, more=total - SHOWN_ROWS))


def line(cells: Sequence[str], sign: str = "") -> str:
    """Return a table row.

    Args:
        cells: the cells, as returned by `cell`.
        sign: "+" for an inserted row, "-" for a deleted row, or "~" for a replaced row.
    """
    style = {"+": " class='new'", "~": " class='new'", "-": " class='gone'"}.get(sign, "")
    return f"<tr{style}><td>{'−' if sign == '-' else sign}</td>{''.join(cells)}</tr>"


def cell(text: str, before: str | None = None) -> str:
    """Return a table cell. If the value has changed, the cell first shows the old value `before`, struck out."""
    old = f"<del>{escape(cut(before, LONGEST))}</del> " if before is not None else ""
    tooltip = f" title='{escape(cut(text, 10 * LONGEST))}'" if len(text) > _TOOLTIP_FROM else ""
    return f"<td{tooltip}>{old}{escape(cut(text, LONGEST))}</td>"


def fact(text: str, where: str = "") -> str:
    """Return the markup for a row of a collection. `where` says at which node and time the row existed."""
    return f"<strong class='fact'>{safe(text)}</strong>" + (f" <span class='at'>{safe(where)}</span>" if where else "")


def rule(text: str, label: str = "") -> str:
    """Return the source text of a rule as a preformatted block, with `label` above it."""
    above = f"<small>{safe(label)}\n</small>" if label else ""
    return f"<pre class='rule' style='margin:4px 0 0;word-break:normal'>{above}{'<br>'.join(map(safe, text.splitlines()))}</pre>"


def folded(title: str, inside: str, *, beside: str = "", opened: bool = False) -> str:
    """Return a collapsible section.

    Args:
        title: the heading, as plain text.
        inside: the content, as markup.
        beside: markup that follows the heading.
        opened: whether the section is open initially.
    """
    small = f" <small>{beside}</small>" if beside else ""
    return f"<details{' open' if opened else ''}><summary>{safe(title)}{small}</summary>{inside}</details>"


def listed(items: Iterable[str]) -> str:
    """Return an HTML list of the items. Each item must already be markup."""
    return f"<ul>{''.join(f'<li>{item}</li>' for item in items)}</ul>"
