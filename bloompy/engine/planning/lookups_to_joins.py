"""Rewrites key lookups as joins, so that the planner can treat all joins alike.

    ```
    (self.price[o.item].cents for o in self.order)
    ```

becomes

    ```
    (price_0_.cents for o in self.order for price_0_ in self.price if price_0_.item == o.item)
    ```

A condition `k in self.c` becomes a join in the same way. A key finds at most one row, so the query keeps the same results.

Only *strict* lookups are rewritten. A lookup is strict if Python evaluates it whenever it evaluates the enclosing expression.
A lookup that Python may skip, as on the right of `and`, stays as it is. A join drops the result whenever the row is missing.
That would be wrong in the cases where Python skips the lookup.
"""

from __future__ import annotations

from typing import Any, cast

import attrs

from bloompy.language.ir.ast_templates import strict_parts
from bloompy.language.ir.equality_condition_classes import equal
from bloompy.language.ir.lookup_key_expressions import columns_of
from bloompy.language.ir.nodes import (
    Aggregate,
    Clause,
    Condition,
    Exists,
    Expression,
    Field,
    Get,
    Iterate,
    Lookup,
    Member,
    Python,
    RowVariable,
    Scan,
    Select,
)
from bloompy.language.ir.rewrite import rebuild
from bloompy.language.ir.walk import walk
from bloompy.schema import Schema


def desugared(query: Select, schemas: dict[str, Schema]) -> Select:
    """Return the query with its strict lookups, and its conditions `k in self.c`, rewritten as joins.

    Args:
        query: the query to rewrite.
        schemas: the schemas of the collections, by name.
    """

    def desugar_subquery(node: Any) -> Any:
        """Rewrite the lookups inside an `any(…)` or `all(…)` as joins within that subquery. The planner can then use an index for them."""
        if not isinstance(node, Exists) or not any(_contains_lookup(clause) for clause in node.body):
            return node
        rewritten = _LookupDesugarer(schemas, members=False).select(Select((), node.body))
        return attrs.evolve(node, body=rewritten.body)

    return rebuild(_LookupDesugarer(schemas).select(query), desugar_subquery)


def _contains_lookup(clause: Clause) -> bool:
    """Return whether a clause is a condition that contains a lookup such as `self.c[k]`."""
    return isinstance(clause, Condition) and any(isinstance(node, Lookup) for node in walk(clause.test))


class _LookupDesugarer:
    """Rewrites one query. Create an instance, and call `select` once.

    Attributes:
        members: whether conditions `k in self.c` become joins, too.
        rows: the variables of the joins added so far, by collection and key. Equal lookups share one join.
        body: the clauses of the new query so far.
    """

    def __init__(self, schemas: dict[str, Schema], members: bool = True) -> None:
        self.schemas = schemas
        self.members = members
        self.rows: dict[tuple[str, Expression], RowVariable] = {}
        self.body: list[Clause] = []

    def select(self, query: Select) -> Select:
        """Return the rewritten query. Each new join comes just before the first clause that needs its row."""
        for clause in query.body:
            if not self._join_membership_test(clause):
                self.body.append(self._clause(clause))
        head_columns = tuple(self._replace_lookups(expression) for expression in query.head)
        return attrs.evolve(query, head=head_columns, body=tuple(self.body))

    def _join_membership_test(self, clause: Clause) -> bool:
        """If the clause is `k in self.c`, try to add a join in its place. Return whether the join replaces the clause."""
        match clause:
            case Condition(Member(collection, key, False)) if self.members:
                return self._join_on_key(collection, self._replace_lookups(key), clause) is not None
        return False

    def _clause(self, clause: Clause) -> Clause:
        """Return the clause with its strict lookups replaced by row variables."""
        match clause:
            case Iterate(target, source):
                return Iterate(target, self._replace_lookups(source), clause.span)
            case Condition(test):
                return Condition(self._replace_lookups(test), clause.span)
        return clause

    def _replace_lookups(self, expression: Expression) -> Expression:
        """Return the expression with its strict lookups replaced by row variables, and add the joins that bind these variables."""
        # A membership test is copied too, because localization tells the reads of a rule apart by their identity.
        if {Lookup, Member}.isdisjoint(map(type, walk(expression))):
            return expression
        match expression:
            case Lookup(collection, key):
                key = self._replace_lookups(key)
                return self._join_on_key(collection, key, expression) or attrs.evolve(expression, key=key)
            case Field(row, name, index, span):
                return Field(cast("RowVariable | Lookup | Get", self._replace_lookups(row)), name, index, span)
            case Member(collection, key, negated, span):
                return Member(collection, self._replace_lookups(key), negated, span)
            case Python(template, parts):
                strict = strict_parts(template)
                return attrs.evolve(
                    expression, parts=tuple(self._replace_lookups(part) if i in strict else part for i, part in enumerate(parts))
                )
            case Aggregate(function, arguments, user, span, is_lazy):
                return Aggregate(function, tuple(self._replace_lookups(argument) for argument in arguments), user, span, is_lazy)
        return expression

    def _join_on_key(self, collection: str, key: Expression, place: Expression | Clause) -> RowVariable | None:
        """Add a join that finds the row of `key`, and return the variable for that row. If the query already has this join, reuse it.

        Return None if the key has several columns but is not written as a tuple. `place` gives the new clauses their source position.
        """
        existing = self.rows.get((collection, key))
        if existing is not None:
            return existing
        schema = self.schemas[collection]
        columns = columns_of(key, len(schema.key_indexes))
        if columns is None:
            return None
        row = RowVariable(f"{collection.replace('.', '_').replace(':', '_')}_{len(self.rows)}_", collection, place.span)
        self.rows[collection, key] = row
        self.body.append(Scan(row.name, collection, place.span))
        for index, value in zip(schema.key_indexes, columns, strict=True):
            self.body.append(equal(Field(row, schema.names[index], index, place.span), value, place.span))
        return row
