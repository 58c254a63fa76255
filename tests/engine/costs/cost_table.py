"""Reads the table in docs/evaluation.md, "What a change costs", which is the only list of what may cost more than the ideal.

Forms, statements and changes name their rows of that table, and a measurement may cost what any of its rows allows.
"""

import re
from functools import cache
from pathlib import Path

from attrs import evolve, frozen

from tests.engine.costs.changes import FIRST_CHANGE

DOCS = Path(__file__).parents[3] / "docs"

_COLUMNS = ["form", "example", "if `a` changes", "if `b` changes", "why"]
_ALLOWANCE = re.compile(r"the (?P<extent>group|table|result|load)(?P<once>, once(?P<always> in every tick)?)?(?P<target>, also if the target changes)?")

_SCANS_A_SINGLE_ROW = "a single row, read by a recursion or by `<=` into a table"
_SHOWS_ITS_ROW = "a loop around `assert` or `raise`"
COSTS_OF_PAIRS = {
    **{(form, statement): _SCANS_A_SINGLE_ROW for form in ("single row", "unused loop", "unused join") for statement in ("recursion", "table")},
    **{(form, statement): _SHOWS_ITS_ROW for form in ("unused join", "loop that only filters") for statement in ("assert", "raise")},
}
"""The rows that apply only to one form in one statement."""


@frozen
class Allowance:
    """A cell of the table, which says what a change may read besides the changed rows.

    Attributes:
        extent: "group", "table", "result" for all rows of the query, or "load" for the tables and the result together.
        once: whether a tick may read the extent only once, rather than for each changed row.
        always: whether this also applies to ticks that change none of the rule's tables.
        for_target: whether this also applies to changes of the collection that the rule fills.
    """

    extent: str
    once: bool
    always: bool
    for_target: bool

    def applies(self, change, tables):
        """Return whether this covers a change, given the tables of its column."""
        return self.always or bool(change.tables & tables) or (self.for_target and "out" in change.tables)

    def degree(self, measurement):
        """Return the degree of growth that this allows."""
        extents = {"group": int(measurement.shape.groups_grow), "table": 1, "result": measurement.result, "load": max(1, measurement.result)}
        return extents[self.extent] + int(measurement.is_bulk and not self.once)

    def narrowed(self):
        """Return the allowance with the next smaller extent, or None if there is none."""
        return evolve(self, extent="group") if self.extent == "table" else None


@frozen
class Row:
    """A row of the table. `if_b_changes` also applies to `c`."""

    form: str
    examples: tuple
    if_a_changes: Allowance | None
    if_b_changes: Allowance | None
    why: str

    @property
    def is_ideal(self):
        return not (self.if_a_changes or self.if_b_changes)

    def degree(self, measurement):
        """Return the degree of growth that this row allows."""
        cells = [(self.if_a_changes, {"a"}), (self.if_b_changes, {"b", "c"})]
        return max((cell.degree(measurement) for cell, tables in cells if cell and cell.applies(measurement.change, tables)), default=0)


def section(page, title):
    """Return the text of a page from a heading up to the next one of the same level."""
    return (DOCS / page).read_text(encoding="utf-8").split(f"\n## {title}\n")[1].split("\n## ")[0]


def tables_in(text):
    """Return the Markdown tables in a text. Each is a list of rows that begins with the header, and each row is a list of cells."""
    tables = [block.splitlines() for block in re.findall(r"(?:^\|.*\n)+", text, re.MULTILINE)]
    return [[[cell.strip() for cell in line.split("|")[1:-1]] for line in [header, *rows]] for header, _, *rows in tables]


def code_in(cell):
    return tuple(re.findall(r"`([^`]+)`", cell))


@cache
def cost_table():
    """Return the rows of the table by their first cell."""
    [rows] = [rows for header, *rows in tables_in(section("evaluation.md", "What a change costs")) if header == _COLUMNS]
    table = {form: Row(form, code_in(example), _allowance(a), _allowance(b), why) for form, example, a, b, why in rows}
    assert len(table) == len(rows), "two rows of the table have the same name"
    return table


def _allowance(cell):
    if cell == "–":
        return None
    match = _ALLOWANCE.fullmatch(cell)
    assert match, f"docs/evaluation.md has the cost {cell!r}, but a cost must be a dash or match {_ALLOWANCE.pattern}"
    return Allowance(match["extent"], bool(match["once"]), bool(match["always"]), bool(match["target"]))


def is_allowed(measurement, table):
    """Return whether a measurement is ideal, or else grows no faster than one of its rows of the table allows."""
    cost_of_pair = COSTS_OF_PAIRS.get((measurement.form.name, measurement.statement.name))
    names = (measurement.form.cost, measurement.statement.cost, measurement.change.cost, cost_of_pair)
    degrees = [table[name].degree(measurement) for name in names if name]
    if measurement.change.cost == FIRST_CHANGE:  # It may take as long as the load, which is a bulk change of this form.
        degrees.append(table[measurement.form.cost].degree(evolve(measurement, is_bulk=True)))
    return measurement.degree <= max(measurement.ideal, *degrees)


def needless_allowances(name, measurements, table):
    """Return the cells of a row that could promise a smaller extent, as far as these measurements show."""
    row = table[name]
    needless = []
    for column in ("if_a_changes", "if_b_changes"):
        if allowance := getattr(row, column):
            # A change of both tables could need either cell, so it proves nothing about this one.
            evidence = [measurement for measurement in measurements if len(measurement.change.tables) == 1]
            stricter = {**table, name: evolve(row, **{column: allowance.narrowed()})}
            if all(is_allowed(measurement, stricter) for measurement in evidence):
                needless.append(column)
    return needless
