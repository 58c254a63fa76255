"""Shows the tables of a node at one moment, or the changes between two moments, as text or as HTML."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import TYPE_CHECKING, Any, Literal

from attrs import field, frozen

from bloompy.base.markup import html_markup
from bloompy.base.markup.row_layout import aligned_lines, in_order, omitted_note, sort_key
from bloompy.base.markup.value_format import one_line, value_text
from bloompy.base.notebook_cells import print_as_text
from bloompy.base.plain_text import fitted_to_stdout
from bloompy.engine.rows.tick_types import PlainRow
from bloompy.language.analysis.generated_collections import belongs_to_mirror

if TYPE_CHECKING:
    from bloompy.language.ir.nodes import Collection, Program
    from bloompy.program import Bloom

SHOWN_ROWS = 40
"""How many rows of a table are shown by default."""

type Change = Literal["+", "-", "~"]


@frozen
class TableRows:
    """The rows of one collection at one moment.

    Attributes:
        name: the name of the collection.
        columns: the names of its columns.
        keys: the positions of the key columns.
        rows: the rows, sorted.
    """

    name: str
    columns: tuple[str, ...]
    keys: tuple[int, ...]
    rows: tuple[PlainRow, ...]

    @classmethod
    def of(cls, collection: Collection, rows: Iterable[PlainRow]) -> TableRows:
        """Return the rows of a collection, sorted and together with its schema."""
        schema = collection.schema
        return cls(collection.name, schema.names, tuple(schema.key_indexes), tuple(in_order(map(tuple, rows))))

    def by_key(self) -> dict[Any, PlainRow]:
        """Return a dict that maps each key to its row."""
        return {tuple(row[i] for i in self.keys): row for row in self.rows}


@frozen
class Tables:
    """All tables of a node at one moment. Print them, or display them in a notebook.

    Attributes:
        title: the node and the moment, in words.
        tables: all tables by name, including empty ones.
    """

    title: str
    tables: Mapping[str, TableRows] = field(repr=False)

    def __getitem__(self, name: str) -> tuple[PlainRow, ...]:
        return self.tables[name].rows

    @fitted_to_stdout
    def text(self, rows: int = SHOWN_ROWS) -> str:
        """Return the tables as text, with at most `rows` rows of each."""
        parts = [one_line(self.title)]
        for table in self.tables.values():
            if table.rows:
                lines = [table.columns, *([*map(value_text, row)] for row in table.rows[:rows])]
                parts.append("\n".join([f"\n{one_line(table.name)}", *aligned_lines(lines), *omitted_note(len(table.rows), rows)]))
        empty = [one_line(table.name) for table in self.tables.values() if not table.rows]
        return "\n".join([*parts, *([f"\nempty: {', '.join(empty)}"] if empty else [])])

    def html(self, rows: int = SHOWN_ROWS) -> str:
        """Return the tables as HTML, with at most `rows` rows of each."""
        parts = [
            html_markup.table(table.name, table.columns, map(_html_row, table.rows[:rows]), more=len(table.rows) - rows)
            for table in self.tables.values()
            if table.rows
        ]
        empty = ", ".join(table.name for table in self.tables.values() if not table.rows)
        return html_markup.framed(html_markup.bold_paragraph(self.title), *parts, html_markup.quiet(f"empty: {empty}") if empty else "")

    def __str__(self) -> str:
        return self.text()

    _repr_pretty_ = print_as_text

    def _repr_html_(self) -> str:
        return self.html()


@frozen
class RowChange:
    """How a row changed: "+" inserted, "-" deleted, "~" replaced. For "~", `before` is the old row."""

    how: Change
    row: PlainRow
    before: PlainRow | None = None


@frozen
class TablesDifference:
    """What changed between two moments. Print it, or display it in a notebook.

    Attributes:
        before: the first moment, in words.
        after: the second moment, in words.
        changes: the changed rows, by table. Tables without changes are left out.
        columns: the names of the columns, by table.
    """

    before: str
    after: str
    changes: Mapping[str, tuple[RowChange, ...]]
    columns: Mapping[str, tuple[str, ...]] = field(repr=False)

    def __bool__(self) -> bool:
        return bool(self.changes)

    @fitted_to_stdout
    def text(self, rows: int = SHOWN_ROWS) -> str:
        """Return the changes as text: new rows (+), deleted rows (-) and replaced rows (~)."""
        parts = [f"{one_line(self.before)} → {one_line(self.after)}"]
        for name, changes in self.changes.items():
            lines = [[change.how, *_cells(change)] for change in changes[:rows]]
            aligned = aligned_lines([[" ", *self.columns[name]], *lines], ruled=False)
            parts.append("\n".join([f"\n{one_line(name)}", *aligned, *omitted_note(len(changes), rows)]))
        return "\n".join(parts if self.changes else [*parts, "", "nothing changed"])

    def html(self, rows: int = SHOWN_ROWS) -> str:
        """Return the changes as HTML."""
        parts = [
            html_markup.table(name, self.columns[name], map(_html_change, changes[:rows]), more=len(changes) - rows)
            for name, changes in self.changes.items()
        ]
        return html_markup.framed(
            html_markup.bold_paragraph(f"{self.before} → {self.after}"), *(parts or [html_markup.quiet("nothing changed")])
        )

    def __str__(self) -> str:
        return self.text()

    _repr_pretty_ = print_as_text

    def _repr_html_(self) -> str:
        return self.html()


def difference(before: Tables, after: Tables) -> TablesDifference:
    """Compare the tables of two moments, or of two nodes."""
    changes = {}
    columns = {}
    for name in dict.fromkeys((*before.tables, *after.tables)):
        old = before.tables.get(name)
        new = after.tables.get(name)
        table = new or old
        assert table is not None
        row_changes = tuple(_changes(old.by_key() if old else {}, new.by_key() if new else {}))
        if row_changes:
            changes[name] = row_changes
            columns[name] = table.columns
    return TablesDifference(before.title, after.title, changes, columns)


def tables_of(program: Bloom, title: str | None = None) -> Tables:
    """Return the tables of an instance, as they were at the end of its last tick."""
    from bloompy.program import machine_of

    machine = machine_of(program)
    held = {collection.name: machine.read(collection.name).values() for collection in of_interest(machine.program)}
    return tables_from(machine.program, held, title if title is not None else f"{program.me}, tick {program.step}")


def tables_from(program: Program, held: Mapping[str, Iterable[PlainRow]], title: str) -> Tables:
    """Return the tables of a program. `held` maps the name of each collection to its rows."""
    return Tables(
        title,
        {
            collection.name: TableRows.of(collection, held[collection.name])
            for collection in of_interest(program)
            if collection.name in held
        },
    )


def of_interest(program: Program) -> Iterator[Collection]:
    """Yield the collections whose rows persist: tables, lattices, and views that span several nodes.

    Skip the internal collections of `std/mirror.py`, which copies rows between nodes, and those that only serve clients.
    """
    for collection in program.collections:
        lasts = (
            collection.kind == "table"
            or collection.lattice
            or collection.kind in ("scratch", "output")
            and collection.schema.address is not None
        )
        if lasts and not belongs_to_mirror(collection) and not collection.served:
            yield collection


def _changes(before: Mapping[Any, PlainRow], after: Mapping[Any, PlainRow]) -> Iterator[RowChange]:
    """Compare two versions of a table, each indexed by key, and return the changes sorted by row."""
    changes = [RowChange("-", row) for key, row in before.items() if key not in after]
    for key, row in after.items():
        old = before.get(key)
        if old is None:
            changes.append(RowChange("+", row))
        elif old != row:
            changes.append(RowChange("~", row, old))
    return iter(sorted(changes, key=lambda change: tuple(map(sort_key, change.row))))


def _cells(change: RowChange) -> list[str]:
    """Return the cells of a changed row. A replaced value is shown as "old → new"."""
    if change.before is None:
        return [value_text(value) for value in change.row]
    pairs = zip(change.before, change.row, strict=True)
    return [value_text(new) if old == new else f"{value_text(old)} → {value_text(new)}" for old, new in pairs]


# --- HTML ---------------------------------------------------------------------------------------------------------


def _html_row(row: PlainRow) -> str:
    return html_markup.line([html_markup.cell(value_text(value)) for value in row])


def _html_change(change: RowChange) -> str:
    before = change.before if change.before is not None else change.row
    pairs = zip(before, change.row, strict=True)
    cells = [html_markup.cell(value_text(new), None if old == new or change.before is None else value_text(old)) for old, new in pairs]
    return html_markup.line(cells, change.how)
