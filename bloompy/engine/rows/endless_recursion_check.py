"""Detects a recursion that can never end, such as a search for all path costs in a graph with a cycle.

The check applies to a recursion that adds something to a column in each round, and never tests that column.
The cost of a path is such a column. We call the other columns *steady*. Only the steady columns of a row decide which rules derive further
rows from it.

Each row of a round follows from a row of the previous round, so the rows form a chain. If two rows in the chain agree in their
steady columns, the steps between them repeat forever. By the pigeonhole principle, two such rows exist once the number of rounds exceeds
the number of distinct combinations of steady values.

The check allows twice that many rounds, as a safety margin. An addition may leave a value unchanged (infinity plus 1 is infinity), and the
recursion then ends after all. It allows still more rounds if several columns change, because their values may swap places.
With these margins, the check never stops a finite recursion over numbers, strings and tuples.

If a condition tests the growing column, nobody can tell whether the recursion ends. A very long one then gets a warning in the log.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Mapping, Sequence
from functools import cache
from math import factorial

from bloompy.engine.rows.tick_types import PlainRow
from bloompy.errors import EndlessRecursion
from bloompy.language.ir.nodes import Rule
from bloompy.schema import Key, Schema

FIRST = 64
"""The number of rounds before the first check. Most recursions have ended by then."""

# A recursion that still makes new values gets a warning after this many rounds, or with this many rows.
MANY_ROUNDS = 1_000_000
MANY_ROWS = 5_000_000


def check_can_end(
    rounds: int,
    rules: Sequence[Rule],
    schemas: Mapping[str, Schema],
    count_distinct: Callable[[str, tuple[int, ...]], int],
    last_row: Callable[[str], PlainRow],
    row_count: int,
) -> int:
    """Check whether a recursion can still end. Return the number of rounds after which to check again.

    Args:
        rounds: the number of rounds so far.
        rules: the rules of the recursion.
        schemas: the schema of each collection.
        count_distinct: given a collection's name and some columns, returns the number of distinct combinations in these columns.
        last_row: given a collection's name, returns its newest row, for the error message.
        row_count: the number of rows that the recursion has so far.

    Raises:
        EndlessRecursion: the recursion cannot end.
    """
    # Few programs recurse for long enough to get here, and the others should not pay for this import.
    from bloompy.language.analysis.unbounded_recursion import RecursiveStratum

    recursion = RecursiveStratum(rules, schemas)
    steady = recursion.steady()
    addition = next((flow for flow in recursion.flows if flow.way == "added"), None)
    if addition is None:
        # The check does not apply to this recursion, so there is no need to check again.
        return sys.maxsize
    name, column = addition.target
    schema = schemas[name]
    if steady is None:
        # A lattice keeps one row for each key, so many rows only mean that the input is large.
        if rounds < MANY_ROUNDS and (row_count < MANY_ROWS or schema.lattices):
            return rounds * 3 // 2 + 1
        _warn_once(addition.rule.place, f"{name}.{schema.names[column]}")
        return sys.maxsize
    changing_columns = max(schemas[name].width - len(columns) for name, columns in steady.items())
    max_rounds = 2 * factorial(changing_columns) * sum(count_distinct(name, columns) for name, columns in steady.items())
    if rounds > max_rounds:
        row = schema.row.make(last_row(name))
        raise EndlessRecursion(name, row, addition.rule.place, schema.names[column], merges=bool(schema.lattices))
    return max_rounds


@cache
def _warn_once(rule_place: str, column: str) -> None:
    import logging  # imported late, because a program without a node starts faster without it

    message = (
        "%s has derived a million or more rows in one tick, and is still producing new values of %s; "
        "if the tick does not end, check that the recursion is bounded"
    )
    logging.getLogger("bloompy").warning(message, rule_place, column)


def check_rows_can_end(
    rounds: int, rules: Sequence[Rule], schemas: Mapping[str, Schema], rows_of: Callable[[str], dict[Key, PlainRow]]
) -> int:
    """Call `check_can_end` for rows that are stored in dictionaries. `rows_of` returns the rows of a collection by key."""

    def count_distinct(name: str, columns: tuple[int, ...]) -> int:
        return len({tuple([row[i] for i in columns]) for row in rows_of(name).values()})

    row_count = sum(len(rows_of(name)) for name in {rule.head for rule in rules})
    return check_can_end(rounds, rules, schemas, count_distinct, lambda name: next(reversed(rows_of(name).values())), row_count)
