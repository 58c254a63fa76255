"""The relations that describe a program (Condie, Chu, Hellerstein and Maniatis, "Evita Raced", VLDB 2008)."""

from typing import Any

from attrs import frozen

SCHEMAS = {
    "collection": "name -> kind, durable, owner, line",
    "column": "collection, position -> name, type, key, address",
    "rule": "rule -> label, statement, kind, operator, head, module, file, line, text",
    "atom": "rule, position -> collection, variable, how",
    "equal": "rule, atom, column, other_atom, other_column",
    "fixed": "rule, atom, column",
    "reads": "head, collection -> monotone, later",
    "stratum": "collection -> number",
}


@frozen(repr=False)
class Relations:
    """A program as frozensets of rows with named columns. `Program.catalog` returns it; the manual's page on stages lists the columns."""

    collection: frozenset[Any]
    column: frozenset[Any]
    rule: frozenset[Any]
    atom: frozenset[Any]
    equal: frozenset[Any]
    fixed: frozenset[Any]
    reads: frozenset[Any]
    stratum: frozenset[Any]

    def __repr__(self) -> str:
        return f"<catalog, with rows of {', '.join(f'{name}: {len(getattr(self, name))}' for name in SCHEMAS)}>"
