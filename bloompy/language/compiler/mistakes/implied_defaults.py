"""Refuses an update with `row(…)` in which the default of a field overwrites a stored value.

A default is meant for new rows. So an upsert is refused only if it computes another column from the row that it replaces.
"""

from __future__ import annotations

import ast
from collections.abc import Sequence

from bloompy.base.syntax_trees import all_nodes
from bloompy.language import declarations
from bloompy.language.compiler.mistakes.suspicious_code import refuse_at
from bloompy.language.compiler.symbol_table import MethodNames
from bloompy.language.ir import nodes
from bloompy.language.ir.equality_condition_classes import EquivalenceClasses, equalities
from bloompy.language.ir.lookup_key_expressions import columns_of
from bloompy.language.ir.walk import walk
from bloompy.schema import Schema


def check_implied_defaults(names: MethodNames, rules: Sequence[nodes.Rule]) -> None:
    """Refuse the upserts of a method that leave out a value column with a default."""
    for rule in rules:
        if rule.operator != "<+-" or not (schema := names.collections[rule.head].schema).field_defaults:
            continue
        calls = {names.span(node): node for node in all_nodes(*names.syntax) if isinstance(node, ast.Call)}
        for declared, value in zip(schema.columns, rule.query.head, strict=False):
            # The compiler gives a default the position of the call that leaves it out. A written constant has its own position.
            if declared.key or not isinstance(value, nodes.Const) or value.span not in calls:
                continue
            call = calls[value.span]
            if names.object_of(call.func, {}) is declarations.row and _reads_replaced_row(rule, schema):
                default = f"{declared.name}={value.value!r}"
                message = f"this update of {rule.head} resets {declared.name} to its default"
                refuse_at(names, call, message, f"pass the old row, as in row(old, …), or write {default} if you mean that")


def _reads_replaced_row(upsert: nodes.Rule, schema: Schema) -> bool:
    """Return whether the head of an upsert takes a column from the stored row with the same key."""
    head = upsert.query.head
    classes = EquivalenceClasses(equalities(upsert.query.body))
    new_key = [head[i] for i in schema.key_indexes]
    for row in (node.row for value in head for node in walk(value) if isinstance(node, nodes.Field)):
        if row.collection != upsert.head:
            continue
        if all(classes.same(nodes.Field(row, schema.names[i], i), head[i]) for i in schema.key_indexes):
            return True
        old_key = None if isinstance(row, nodes.RowVariable) else columns_of(row.key, len(new_key))
        if old_key is not None and all(map(classes.same, old_key, new_key, strict=True)):
            return True
    return False
