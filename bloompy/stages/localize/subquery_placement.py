"""Chooses the node that computes a subquery of a global rule, such as `len(self.link(node=l.to))`.

A *global* rule treats the rows of all nodes as one database. The compiler turns a subquery into a *hidden* collection, which has the
subquery's value for each key. In the example, the key is `l.to`. The user has declared no `@` column for this collection, so this module
picks one of its key columns as the *address*. That column names the node that computes and stores the value.

The chosen node must be up whenever the value matters. Otherwise the outer rule would find no row, and would wrongly use the subquery's
default, such as 0 for `len`. There are three correct choices for the address, and the first is the cheapest:

1. A key column that names the node of some rows that the subquery reads. If that node is down, these rows are gone too, and the default is
right.
2. A constant that names the node of some rows that the subquery reads. The constant becomes an extra key column.
3. A key column that names a node at which the outer rule reads or derives a row, as in `len(self.link(to=n.node))`. If that node is down,
no rule needs the value. The code calls such a node *safe*.

Some subqueries need their keys in advance. This happens if a subquery compares a key with `<`, or can locate its rows only by the key.
A second hidden collection then holds the keys that the outer rule *asks* for. Each key is stored at the same node as its value.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import chain
from typing import Any

from attrs import evolve, frozen

from bloompy.errors import Misplaced
from bloompy.language.analysis.dependencies import expressions, references
from bloompy.language.analysis.stratification import closure_of
from bloompy.language.compiler.hidden_temporaries import ASKED, GROUPS
from bloompy.language.ir.equality_condition_classes import EquivalenceClasses, column, equal, equalities, is_plain
from bloompy.language.ir.lookup_key_expressions import columns_of, key_of, parts_of, row_of
from bloompy.language.ir.nodes import (
    Clause,
    Collection,
    Condition,
    Exists,
    Expression,
    Field,
    Get,
    Global,
    Lookup,
    Program,
    RowVariable,
    Rule,
    Scan,
    Select,
    Variable,
)
from bloompy.language.ir.program import plain_name
from bloompy.language.ir.rewrite import rebuild, replaced
from bloompy.language.ir.walk import free_names, has_aggregate, target_names
from bloompy.schema import Column, schema_of
from bloompy.stages.localize.program_builder import PlacedRules
from bloompy.stages.localize.rows_in_values import with_named_rows
from bloompy.stages.localize.rule_placement import Unreached, equivalences_of


def add_with_subqueries(rule: Rule, placement: PlacedRules, written: Program) -> None:
    """Add a global rule to `placement`, preceded by the rules that compute its subqueries at the right nodes.

    Args:
        rule: the rule as the user wrote it.
        placement: the program under construction, which gets the rules.
        written: the program as the user wrote it, including the hidden rules for subqueries.

    Raises:
        Misplaced: no node can compute one of the subqueries, or no node can run the rule.
    """
    address = placement.location_columns.get(rule.head)
    # The head of a deletion by key has only the key columns.
    if address is not None and rule.by_key:
        address = written.schemas[rule.head].key_indexes.index(address)
    head_places = () if address is None else (rule.query.head[address],)
    query = _SubqueryPlacer(rule, placement, written).place_query(rule.query, head_places)
    placement.add_global(rule if query == rule.query else evolve(rule, query=query))


def with_renamed_collections(query: Select, names: Mapping[str, str]) -> Select:
    """Return a query that reads other collections. `names` maps the old names to the new names."""

    def renamed(node: Any) -> Any:
        old_name = getattr(node, "collection", "")
        return evolve(node, collection=names[old_name]) if old_name in names and names[old_name] != old_name else node

    return rebuild(query, renamed)


@frozen
class _SubqueryContext:
    """What the outer rule knows at the point where it uses a subquery.

    Attributes:
        equivalences: the expressions that are equal there.
        safe: expressions for the nodes that are up whenever the subquery's value matters.
        before: the clauses before the subquery. Their own subqueries are placed already.
        joins: the `==` conditions that come after the subquery, but compare only variables of `before`.
            The planner may need them to find the nodes that store the rows of `before`.
    """

    equivalences: EquivalenceClasses
    safe: tuple[Expression, ...]
    before: tuple[Clause, ...] = ()
    joins: tuple[Condition, ...] = ()

    def is_safe(self, expression: Expression) -> bool:
        """Return whether an expression equals one of the `safe` nodes."""
        return any(self.equivalences.same(expression, place) for place in self.safe)


@frozen
class _SubqueryRead:
    """One use of a subquery in an outer rule.

    Attributes:
        collection: the subquery's hidden collection. Its key columns come first, and the value is the last column.
        rule: the rule that fills this collection.
        keys: the expressions that the outer rule looks up, one for each key column.
        asked: the hidden collection with the keys that the outer rule asks for. The first `for` of `rule` reads this collection.
            None if the subquery does not need its keys in advance.
    """

    collection: Collection
    rule: Rule
    keys: tuple[Expression, ...]
    asked: Collection | None

    @property
    def text(self) -> str:
        """The source text of the subquery, for error messages."""
        return plain_name(self.collection.name).rstrip("'")


class _SubqueryPlacer:
    """Places the subqueries of one global rule, including nested subqueries. `place_query` is the entry point.

    To *place* a subquery is to choose its address column, add its rules to `placement`, and make the outer query read the result.

    Attributes:
        rule: the outermost rule, as the user wrote it.
        placement: the program under construction.
        written: the program as the user wrote it, including the hidden rules for subqueries.
    """

    def __init__(self, rule: Rule, placement: PlacedRules, written: Program) -> None:
        self.rule = rule
        self.placement = placement
        self.written = written

    # -- finding the subqueries

    def place_query(self, query: Select, safe: Sequence[Expression]) -> Select:
        """Place all subqueries of a query, and return the changed query. The `safe` nodes are up whenever the query's rows matter."""
        match query.body:
            # The compiler has moved the aggregates of this query into a hidden collection of groups, which needs an address too.
            case (Scan(str(row), groups),) if self.placement.program.by_name[groups].form == GROUPS:
                query = with_renamed_collections(query, {groups: self._place_groups(groups, RowVariable(row, groups), safe)})
        body, context = self._place_in_body(query.body, _SubqueryContext(EquivalenceClasses(()), tuple(safe)))
        return evolve(query, head=self._place_in(query.head, context), body=body)

    def _place_in_body(self, body: tuple[Clause, ...], outer: _SubqueryContext) -> tuple[tuple[Clause, ...], _SubqueryContext]:
        """Place the subqueries of some clauses. Return the changed clauses, and the context after the last clause."""
        # The nodes of the scanned rows are safe: if one of them is down, the body produces no rows, so no value of a subquery is needed.
        base = _SubqueryContext(
            equivalences_of(body, outer.equivalences), (*outer.safe, *self._scanned_places(body)), outer.before, outer.joins
        )
        placed_clauses: list[Clause] = []
        for i, clause in enumerate(body):
            before = (*outer.before, *placed_clauses)
            context = evolve(base, before=before, joins=(*outer.joins, *_early_joins(body[i:], _bound_names(before))))
            placed_clauses.append(self._place_in(clause, context))
        return tuple(placed_clauses), evolve(base, before=(*outer.before, *placed_clauses))

    def _place_in(self, node: Any, context: _SubqueryContext) -> Any:
        """Place the subqueries in a clause, an expression or a tuple of expressions, and return the changed copy."""

        def replacement(part: Any) -> Any:
            """Return the placed version of an `any(…)` or a subquery. For anything else return None, so that its parts are searched."""
            match part:
                case Exists(body):
                    placed_body, _ = self._place_in_body(body, context)
                    return evolve(part, body=placed_body)
                # The compiler has turned each subquery into a lookup in a hidden collection. Only such collections have a `form`.
                case Field(Lookup(name) | Get(name) as lookup) if self.placement.program.by_name[name].form:
                    return self._place_lookup(part, lookup, context)
            return None

        return replaced(node, replacement)

    def _scanned_places(self, body: Sequence[Clause]) -> Iterator[Expression]:
        """Yield the address column of each row that the clauses read with `for`, if the row's collection has one."""
        for scan in body:
            if isinstance(scan, Scan) and scan.collection in self.placement.location_columns:
                yield column(scan, self.placement.location_columns[scan.collection], self.placement.program.schemas[scan.collection])

    def _hidden_rule(self, name: str) -> Rule:
        """Return the rule that the compiler generated for a hidden collection."""
        return next(rule for rule in self.written.rules if rule.head == name)

    # -- choosing a node

    def _place_lookup(self, field: Field, lookup: Lookup | Get, context: _SubqueryContext) -> Expression:
        """Place the subquery whose value `field` reads through `lookup`. Return an expression that reads the placed collection instead."""
        collection = self.written.by_name[lookup.collection]
        rule = self._hidden_rule(lookup.collection)
        keys = self._place_in(columns_of(lookup.key, len(collection.schema.key_indexes)) or (), context)
        first_clause = rule.query.body[0]
        first_source = self.written.by_name[first_clause.collection] if isinstance(first_clause, Scan) else None
        asked = first_source if first_source is not None and first_source.form == ASKED else None
        # Placing may add a key column, so the key, the default row and the index of the value are all rebuilt.
        name, keys = self._place_subquery(_SubqueryRead(collection, rule, keys, asked), context)
        key = key_of(keys, lookup.key.span)
        if isinstance(lookup, Get):
            default = self._place_in((parts_of(lookup.default) or ())[-1], context)
            placed: Lookup | Get = evolve(lookup, collection=name, key=key, default=row_of((*keys, default), lookup.default.span))
        else:
            placed = evolve(lookup, collection=name, key=key)
        return with_named_rows(evolve(field, row=placed, index=len(keys)), rule.query.head[-1], self.written)

    def _place_subquery(self, subquery: _SubqueryRead, context: _SubqueryContext) -> tuple[str, tuple[Expression, ...]]:
        """Add the rules for a subquery, with the first address that works. Return the name of its collection, and the key to look up.

        Raises:
            Misplaced: no address works.
        """
        for variant in chain([subquery], self._with_asked_keys(subquery, context)):
            for candidate, address in self._address_choices(variant, context):
                # If the planner finds no node that can run a rule, `attempt` rolls back what was added, and the loop tries the next choice.
                with suppress(Unreached), self.placement.attempt():
                    return self._add_subquery(candidate, address, context), candidate.keys
        sources = (reference.collection for reference in references(subquery.rule, {}))
        source = next(name for name in sources if not self.written.by_name[name].form)
        address_name = self.written.schemas[source].names[self.placement.location_columns[source]]
        raise Misplaced(
            f"{self.rule.label}: {subquery.text} does not say which nodes hold its rows",
            subquery.collection.span,
            hint=f"join each `for` in it with a node, as in {plain_name(source)}({address_name}=x.to). "
            "To read only this node's rows, write self.me for the node. To read those of all nodes, collect them in a view at one node",
        )

    def _address_choices(self, subquery: _SubqueryRead, context: _SubqueryContext) -> Iterator[tuple[_SubqueryRead, int]]:
        """Yield the correct addresses for a subquery, the cheapest first.

        Each item is a pair: a version of the subquery, and the index of the key column that serves as the address.
        """
        query = subquery.rule.query
        equivalences = equivalences_of(query.body)
        inner_keys = query.head[:-1]
        places = list(self._scanned_places(query.body[1:] if subquery.asked else query.body))
        # 1. Key columns that name the node of rows that the subquery reads.
        at_rows = [i for i, key in enumerate(inner_keys) if any(equivalences.same(key, place) for place in places)]
        yield from ((subquery, i) for i in at_rows)
        # 2. Constants that name the node of rows that the subquery reads. Each becomes an extra key column.
        for constant in dict.fromkeys(filter(None, (equivalences.known(place, frozenset()) for place in places))):
            yield _with_constant_key(subquery, constant), len(inner_keys)
        # 3. Key columns that name a safe node of the outer rule.
        yield from ((subquery, i) for i, key in enumerate(subquery.keys) if i not in at_rows and context.is_safe(key))

    def _with_asked_keys(self, subquery: _SubqueryRead, context: _SubqueryContext) -> Iterator[_SubqueryRead]:
        """Yield a version of the subquery that is computed only for the keys that the outer rule asks for.

        Yield nothing if the subquery already has asked keys, or has no keys at all. Also yield nothing if the preceding clauses do not bind
        its keys.

        Raises:
            Misplaced: the keys depend on the head of the outer rule, which in turn depends on the subquery.
        """
        # A key may use the variable of a Python comprehension. The preceding clauses do not bind such a variable.
        are_keys_bound = all(_bound_names(context.before).issuperset(free_names(key)) for key in subquery.keys)
        if subquery.asked is not None or not subquery.keys or not are_keys_bound:
            return
        if self.rule.head in self._dependencies(context.before):
            raise Misplaced(
                f"{self.rule.label}: the clauses before {subquery.text} determine which nodes it reads from, "
                f"but they depend on {plain_name(self.rule.head)}",
                subquery.collection.span,
                hint="derive the value in a view of its own, and read that here",
            )
        names = subquery.collection.schema.key_names
        schema = schema_of([Column(name) for name in names])
        asked = evolve(subquery.collection, name=subquery.collection.name.replace(":", ":keys for ", 1), schema=schema, form=ASKED)
        query = subquery.rule.query
        row = RowVariable(_unused_variable("asked", query), asked.name)
        fields = [Field(row, name, i) for i, name in enumerate(names)]
        tests = [equal(inner_key, field, query.span) for inner_key, field in zip(query.head[:-1], fields, strict=True)]
        body = (Scan(row.name, asked.name, query.span), *_with_equalities(query.body, tests))
        query = evolve(query, head=(*fields, query.head[-1]), body=body)
        yield evolve(subquery, rule=evolve(subquery.rule, query=query), asked=asked)

    def _dependencies(self, body: tuple[Clause, ...]) -> set[str]:
        """Return all collections that the clauses depend on within a tick, directly or not."""
        rules = [rule for rule in (*self.written.rules, *self.placement.program.rules) if rule.operator in ("<=", "=")]
        read_directly = [reference.collection for reference in references(evolve(self.rule, query=Select((), body)), {})]

        def sources_of(heads: set[str]) -> Iterator[str]:
            return (reference.collection for rule in rules if rule.head in heads for reference in references(rule, {}))

        return closure_of(read_directly, sources_of)

    # -- adding the rules

    def _add_subquery(self, subquery: _SubqueryRead, address: int, context: _SubqueryContext) -> str:
        """Add the rules for a subquery whose address is the key column at index `address`. Return the name of its collection."""
        query = subquery.rule.query
        if subquery.asked is not None:
            query = with_renamed_collections(query, {subquery.asked.name: self._add_asked_keys(subquery, subquery.asked, address, context)})
        # A key that is safe in the outer rule is also safe for the subqueries that are nested in this one.
        safe = [inner_key for inner_key, outer_key in zip(query.head, subquery.keys, strict=False) if context.is_safe(outer_key)]
        return self._add_hidden_rule(subquery.collection, evolve(subquery.rule, query=self.place_query(query, safe)), address)

    def _add_asked_keys(self, subquery: _SubqueryRead, asked: Collection, address: int, context: _SubqueryContext) -> str:
        """Add the rule that sends each key of the outer rule to the node that computes its value. Return the name of its collection."""
        query = Select(subquery.keys, (*context.before, *context.joins), subquery.rule.query.span)
        try:
            return self._add_hidden_rule(asked, evolve(subquery.rule, query=query), address)
        except Unreached as error:
            collections = self.placement.program.by_name
            # If this subquery is nested in another, the enclosing subquery may still find a better address. Otherwise the error is final.
            if any(isinstance(clause, Scan) and collections[clause.collection].form == ASKED for clause in context.before):
                raise
            hint = f"{error.hint}, before the rule uses {subquery.text}"
            raise Misplaced(error.message, error.span, hint=hint) from None

    def _add_hidden_rule(self, collection: Collection, rule: Rule, address: int) -> str:
        """Add a hidden collection and its rule, and return the name of the collection.

        If an equal collection and rule with the same address exist already, reuse them.
        """
        for other in self.placement.program.rules:
            is_equal = (other.query, other.scope, other.label) == (rule.query, rule.scope, rule.label)
            if is_equal and self.placement.location_columns.get(other.head) == address and self._has_same_shape(other.head, collection):
                return other.head
        name = self.placement.declare(collection)
        self.placement.location_columns[name] = address
        self.placement.add_global(evolve(rule, head=name))
        return name

    def _has_same_shape(self, name: str, hidden: Collection) -> bool:
        """Return whether the collection `name` has the same form and the same columns as `hidden`."""
        other = self.placement.program.by_name[name]
        return (other.form, other.schema.columns) == (hidden.form, hidden.schema.columns)

    def _place_groups(self, name: str, row: RowVariable, safe: Sequence[Expression]) -> str:
        """Place the hidden collection `name`, which holds the groups for a head such as `l.cost - agg.count()`. Return its new name.

        A group is stored at the node of its input rows if a grouping column names that node. Otherwise it is stored at a `safe` node of
        the outer query. `row` is the variable by which the outer query reads the groups.
        """
        collection = self.written.by_name[name]
        rule = self._hidden_rule(name)
        grouping_columns = [i for i, value in enumerate(rule.query.head) if not has_aggregate(value)]
        at_head = [i for i in grouping_columns if Field(row, collection.schema.names[i], i) in safe]
        rule = evolve(rule, query=self.place_query(rule.query, [rule.query.head[i] for i in at_head]))
        equivalences = equivalences_of(rule.query.body)
        places = list(self._scanned_places(rule.query.body))
        at_rows = [i for i in grouping_columns if any(equivalences.same(rule.query.head[i], place) for place in places)]
        if not at_rows and not at_head:
            message = f"{self.rule.label}: no column beside the aggregates says at which node a group lives"
            raise Misplaced(message, self.rule.span, hint="add the node as a column")
        return self._add_hidden_rule(collection, rule, [*at_rows, *at_head][0])


def _with_constant_key(subquery: _SubqueryRead, constant: Expression) -> _SubqueryRead:
    """Return a subquery with one more key column, which always holds the address `constant`.

    If the subquery has a collection of asked keys, that collection gets the column too.
    """
    query = subquery.rule.query
    index = len(subquery.keys)
    name = "node"
    while name in subquery.collection.schema.index:
        name += "_"
    *key_columns, value_column = subquery.collection.schema.columns
    collection = evolve(subquery.collection, schema=schema_of([*key_columns, Column(name), value_column]))
    query = evolve(query, head=(*query.head[:-1], constant, query.head[-1]))
    asked = subquery.asked
    if asked is not None:
        asked = evolve(asked, schema=schema_of([*asked.schema.columns, Column(name)]))
        asked_scan, *other_clauses = query.body
        assert isinstance(asked_scan, Scan)
        # This equality tells the planner that the asked keys are stored at the constant's node.
        asked_address = Field(RowVariable(str(asked_scan.target), asked.name), name, index)
        query = evolve(query, body=(asked_scan, equal(asked_address, constant), *other_clauses))
    return _SubqueryRead(collection, evolve(subquery.rule, query=query), (*subquery.keys, constant), asked)


def _with_equalities(body: Sequence[Clause], tests: Sequence[Condition]) -> list[Clause]:
    """Return the clauses with the `==` conditions `tests` inserted.

    If the left side of a test is a plain value, such as a column, the test goes right after the `for` that binds that value.
    There, the test can tell the planner which node has the rows of later clauses. All other tests go at the end.
    """
    clauses = list(body)
    for test in tests:
        ((left, _),) = equalities([test])
        positions = (end for end in range(1, len(clauses)) if is_plain(left) and _bound_names(clauses[:end]).issuperset(free_names(left)))
        clauses.insert(next(positions, len(clauses)), test)
    return clauses


def _bound_names(body: Sequence[Clause]) -> frozenset[str]:
    """Return the variables that the clauses bind."""
    return frozenset(name for clause in body if not isinstance(clause, Condition) for name in target_names(clause.target))


def _early_joins(later_clauses: Sequence[Clause], bound: frozenset[str]) -> Iterator[Condition]:
    """Yield the equalities in `later_clauses` that can be tested early.

    These equalities compare plain values of `bound` variables, so they cannot raise an error.
    """
    bound -= _bound_names(later_clauses)  # a later `for` may bind the same name again
    for sides in equalities(later_clauses):
        if all(is_plain(side) and bound.issuperset(free_names(side)) for side in sides):
            yield equal(*sides)


def _unused_variable(name: str, query: Select) -> str:
    """Return `name`, with as many underscores appended as are needed to differ from all names in the query."""
    nodes = list(expressions(query))
    used = {*_bound_names(query.body), *(node.name for node in nodes if isinstance(node, Variable | Global))}
    used.update(*(_bound_names(node.body) for node in nodes if isinstance(node, Exists)))
    while name in used:
        name += "_"
    return name
