"""`Overview`: the first rows of several collections, short enough for a cell of a notebook. Nodes, modules and ticks show one."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from textwrap import fill
from typing import Any

from attrs import frozen

from bloompy.base.human_readable_text import counted
from bloompy.base.markup import html_markup
from bloompy.base.markup.row_layout import aligned_lines, in_order, omitted_note
from bloompy.base.markup.value_format import one_line, value_text

_SHOWN_ROWS = 10
_OPEN_TABLES = 8
_NAMED_TABLES = 40
"""After the open tables, the text names this many more. The HTML has their rows in a folded section."""

_NAMED_EMPTY = 12
_TEXT_COLUMNS = 110
_MOST_SORTED_ROWS = 10_000
"""Only this many rows are sorted to find the first ones, so that a huge table appears at once."""


@frozen
class Excerpt:
    """The first rows of one collection.

    Attributes:
        note: a remark beside the name, such as "scratch".
        columns: the names of the columns, or none if they are unknown.
        rows: each row with its sign: "+" if it was inserted, "-" if it was deleted, and otherwise "".
        total: how many rows there are, including those that are left out.
        is_always_shown: whether to show the columns even if there are no rows.
    """

    name: str
    note: str
    columns: Sequence[str]
    rows: Sequence[tuple[str, tuple[Any, ...]]]
    total: int
    is_always_shown: bool = False

    @classmethod
    def of(cls, name: str, note: str, columns: Sequence[str], rows: Sequence[Any]) -> Excerpt:
        """Return the excerpt of some rows."""
        return cls(name, note, columns, _first_rows("", rows, _SHOWN_ROWS), len(rows))

    @classmethod
    def of_changes(cls, name: str, note: str, columns: Sequence[str], deleted: Sequence[Any], inserted: Sequence[Any]) -> Excerpt:
        """Return the excerpt of deleted and inserted rows. If there are many of both, each kind gets half of the room."""
        old_rows = _first_rows("-", deleted, max(_SHOWN_ROWS // 2, _SHOWN_ROWS - len(inserted)))
        new_rows = _first_rows("+", inserted, _SHOWN_ROWS - len(old_rows))
        return cls(name, note, columns, old_rows + new_rows, len(deleted) + len(inserted))

    def text(self) -> str:
        """Return the excerpt as aligned text."""
        heading = [self.columns] if self.columns else []
        lines = aligned_lines([*heading, *(self._cells(row) for _, row in self.rows)], ruled=False)
        signs = [""] * len(heading) + [sign for sign, _ in self.rows]
        signed_lines = [f"{sign:1} {line}" for sign, line in zip(signs, lines, strict=True)]
        caption = f"{self.name} ({self.note})" if self.note else self.name
        return "\n".join([one_line(caption), *signed_lines, *omitted_note(self.total, len(self.rows))])

    def html(self) -> str:
        """Return the excerpt as an HTML table."""
        lines = [html_markup.line([*map(html_markup.cell, self._cells(row))], sign) for sign, row in self.rows]
        return html_markup.table(self.name, self.columns, lines, note=self.note, more=self.total - len(self.rows))

    def _cells(self, row: tuple[Any, ...]) -> list[str]:
        """Return the texts of a row's values. Hidden columns come last and have no heading, so they are left out."""
        return [value_text(value) for value in row[: len(self.columns) or None]]


@frozen
class Overview:
    """Some collections under a title.

    Attributes:
        excerpts: the collections, the most interesting first. Those without rows are only named.
        remark: a sentence below the title.
    """

    title: str
    excerpts: Sequence[Excerpt] = ()
    remark: str = ""

    def text(self) -> str:
        """Return the overview as text."""
        opened, further = self._with_rows()
        parts = ["\n".join(one_line(line) for line in (self.title, self.remark) if line)]
        parts += [excerpt.text() for excerpt in opened]
        counts = _listed("also with rows", [f"{excerpt.name}={excerpt.total}" for excerpt in further], _NAMED_TABLES)
        parts += [fill(line, _TEXT_COLUMNS, subsequent_indent="  ") for line in (counts, self._empty_names()) if line]
        return "\n\n".join(parts)

    def html(self) -> str:
        """Return the overview as HTML."""
        opened, further = self._with_rows()
        parts = [html_markup.bold_paragraph(self.title), _quiet(self.remark), _side_by_side(opened)]
        if further:
            rest = _listed("also with rows", [excerpt.name for excerpt in further[_NAMED_TABLES:]], _NAMED_TABLES)
            inside = _side_by_side(further[:_NAMED_TABLES]) + _quiet(rest)
            parts.append(html_markup.folded(f"{counted(len(further), 'more collection')} with rows", inside))
        return html_markup.framed(*parts, _quiet(self._empty_names()))

    def _with_rows(self) -> tuple[list[Excerpt], list[Excerpt]]:
        """Return the excerpts that have rows: those to show at once, and the others."""
        filled = [excerpt for excerpt in self.excerpts if excerpt.total or excerpt.is_always_shown]
        return filled[:_OPEN_TABLES], filled[_OPEN_TABLES:]

    def _empty_names(self) -> str:
        names = [excerpt.name for excerpt in self.excerpts if not excerpt.total and not excerpt.is_always_shown]
        return _listed("empty", names, _NAMED_EMPTY)


def _first_rows(sign: str, rows: Sequence[Any], count: int) -> list[tuple[str, tuple[Any, ...]]]:
    return [(sign, row) for row in in_order(rows[:_MOST_SORTED_ROWS])[:count]]


def _listed(label: str, names: Sequence[str], limit: int) -> str:
    """Return a line with the first names and the number of the others, or "" if there are no names."""
    others = f" and {len(names) - limit:,} more" if len(names) > limit else ""
    return one_line(f"{label}: {', '.join(names[:limit])}{others}") if names else ""


def _quiet(text: str) -> str:
    return html_markup.quiet(text) if text else ""


def _side_by_side(excerpts: Iterable[Excerpt]) -> str:
    tables = "".join(f"<div style='max-width:100%;overflow-x:auto;white-space:nowrap'>{excerpt.html()}</div>" for excerpt in excerpts)
    return f"<div style='display:flex;flex-wrap:wrap;column-gap:2em'>{tables}</div>"
