"""Finds the tables in which a guard rules out every key conflict, provided that each tick takes only one input.

    ```
    for m in self.submit:
        if m.id not in self.job:
            self.job <+ (m.id, m.payload)
    ```

This statement derives at most one row in a tick, because its only loop reads the one input. The row can't conflict with the table, because
the guard tests its key, and the next tick applies the insert before it reads another input.
"""

from __future__ import annotations

from collections.abc import Sequence

from bloompy.language.ir.equality_condition_classes import compared_column
from bloompy.language.ir.nodes import Condition, Const, Exists, Expression, Member, Program, Python, Rule, Scan


def are_guarded(writers: Sequence[Rule], program: Program) -> bool:
    """Return whether all rules that change one table are deletions, or guarded inserts of which no two can fire in the same tick."""
    inputs = [_input_of_guarded_insert(rule, program) for rule in writers if rule.operator != "<-"]
    return None not in inputs and len(set(inputs)) == len(inputs)


def _input_of_guarded_insert(rule: Rule, program: Program) -> str | None:
    """Return the collection that a statement reads if it has the form in the module's docstring, and otherwise None."""
    table = program.by_name[rule.head]
    loops = [clause for clause in rule.query.body if not isinstance(clause, Condition)]
    if rule.operator != "<+" or table.kind != "table" or table.place is not None or len(loops) != 1 or not isinstance(loops[0], Scan):
        return None
    source = loops[0].collection
    is_filled_by_rules = any(other.head == source and other.operator != "<~" for other in program.rules)
    if program.by_name[source].kind not in ("channel", "loopback", "input") or is_filled_by_rules:
        return None
    key = {column: rule.query.head[column] for column in table.schema.key_indexes}
    tests = [clause.test for clause in rule.query.body if isinstance(clause, Condition)]
    return source if any(_says_key_is_free(test, rule.head, key) for test in tests) else None


def _says_key_is_free(test: Expression, table: str, key: dict[int, Expression]) -> bool:
    """Return whether a test fails if the table has a row with this key. `key` has the expression for each key column, by position."""
    match test:
        case Member(collection, tested, negated=True) if collection == table:
            if len(key) == 1:
                return [tested] == [*key.values()]
            as_tuple = f"({', '.join(f'_{i}' for i in range(len(key)))})"
            return tested == Python(as_tuple, tuple(key.values()))
        case Exists((Scan() as scan, *conditions), negated=True) if scan.collection == table:
            # A row with the key passes all conditions, so the search would find it.
            compared = (compared_column(clause, scan) for clause in conditions if clause != Condition(Const(True)))
            return all(pair is not None and pair in key.items() for pair in compared)
    return False
