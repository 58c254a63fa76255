"""The IR form of a subquery that its rule computes for each binding, instead of looking it up in a hidden temporary.

`compiler/subqueries_in_recursion.py` creates this form, and explains why. It is an ordinary call, so evaluators need not know about it:

    ```
    InlinedSubquery("go:sum(…)", "sum").value(key, lambda: [c.amount for c in … if c.day <= f.day], default)
    ```

Whatever shows rules to users calls `with_lookups` or `with_subquery_rules`, which restore the form that the user's text compiles to.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from attrs import evolve, frozen

from bloompy.language.ir.lookup_key_expressions import columns_of, row_of
from bloompy.language.ir.nodes import Condition, Expression, Field, Get, Lookup, Program, Python, Rule
from bloompy.language.ir.rewrite import replaced
from bloompy.values.aggregates import AGGREGATES

TEMPLATES = ("_0.value(_1, _2)", "_0.value(_1, _2, _3)")
"""The templates without and with a default. The compiler's own templates have only one operation each, so they never equal these."""

ROWS = "rows"
"""The `Collection.form` of a temporary that groups the rows of a collection for an inlined subquery."""


class DroppedBinding(Exception):
    """A lookup `self.c[k]` found no row, so the current binding must be dropped."""


@frozen
class InlinedSubquery:
    """Aggregates the items of a subquery. `value` receives the key of the former lookup only so that `with_lookups` can restore it.

    Attributes:
        temporary: the temporary that the rule used to look the value up in, without the prefix of the rule's module.
        aggregate: the name of the built-in aggregate.
    """

    temporary: str
    aggregate: str

    def value(self, key: Any, items: Callable[[], list[Any]], *default: Any) -> Any:
        """Return the aggregate of the items. If there are none, return the default, or else drop the binding."""
        if arguments := items():
            return AGGREGATES[self.aggregate](arguments)
        if default:
            return default[0]
        # The evaluators expect this from any expression that has a lookup, and `items` always looks up a group of rows.
        raise DroppedBinding


def unless_missing(compute: Callable[[], Any]) -> Any:
    """Return the result, or an empty tuple if a lookup found no row. That drops only the subquery's binding, and not the rule's."""
    try:
        return compute()
    except DroppedBinding:
        return ()


def is_inlined_subquery(node: Expression | Condition) -> bool:
    """Return whether an expression is an inlined subquery."""
    return type(node) is Python and node.template in TEMPLATES


def with_lookups[T](tree: T, module: str, program: Program) -> T:
    """Return a rule or a part of it with the original lookup in place of each inlined subquery. `module` is that of the rule."""

    def lookup(node: Any) -> Expression | None:
        if not is_inlined_subquery(node):
            return None
        subquery, key, _, *default = node.parts
        name = f"{module}.{subquery.value.temporary}".removeprefix(".")
        *key_names, value_name = program.schemas[name].names
        row: Lookup | Get = Lookup(name, key, node.span)
        if default:
            default_row = [*(columns_of(key, len(key_names)) or ()), replaced(default[0], lookup)]
            row = Get(name, key, row_of(default_row, node.span), node.span)
        return Field(row, value_name, len(key_names), node.span)

    return replaced(tree, lookup)


def with_subquery_rules(program: Program) -> tuple[Program, list[Rule]]:
    """Return the program with its original lookups, and the rule for each temporary that they read. The program includes these rules.

    No tick can run that program. Each of these rules lacks its first loop, over the values that it is asked for, so it can only compute
    the row for a given key.
    """
    if program.whole is not None:
        # A node may have only the groups of other nodes' rows, and not the rows themselves. So its own rules keep reading the groups.
        written, on_demand = with_subquery_rules(program.written)
        return evolve(program, whole=lambda: written) if on_demand else program, on_demand
    temporaries = {collection.name for collection in program.collections if collection.form}
    inlined = {taken.head: taken for rule in program.rules for taken in rule.taken if taken.head in temporaries}
    if not inlined:
        return program, []
    on_demand = [evolve(rule, query=evolve(rule.query, body=rule.query.body[1:])) for rule in inlined.values()]
    rules = [with_lookups(rule, rule.module, program) for rule in program.rules if rule.head not in inlined]
    return evolve(program, rules=(*rules, *on_demand)), on_demand
