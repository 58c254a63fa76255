"""Finds and checks the views that depend on themselves through other nodes, such as the distances of a routing protocol.

A *cycle* is a strongly connected group of views in which at least one dependency crosses between nodes. Each row of such a view carries a
path vector (see `cyclic_derivation_guard.py`), and a node keeps only the best derivation of each row.
The path vector lists the rows from which the row was derived. This module rejects the cycles for which path vectors cannot work.
For the other cycles, it adjusts the plans of their rules. A plan says where a rule runs, and which rows it reads from other nodes.
A *global* rule treats the rows of all nodes as one database.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence

from attrs import evolve, frozen

from bloompy.base.strongly_connected_components import strongly_connected
from bloompy.engine.planning.lookups_to_joins import desugared
from bloompy.errors import Misplaced
from bloompy.language.analysis.dependencies import expressions, references
from bloompy.language.ir.equality_condition_classes import column, equal
from bloompy.language.ir.nodes import (
    Clause,
    Const,
    Exists,
    Expression,
    Get,
    Global,
    Lookup,
    Member,
    Program,
    Python,
    Rule,
    Scan,
    Select,
    TickValue,
)
from bloompy.language.ir.program import plain_name
from bloompy.language.ir.walk import walk
from bloompy.lattices import lmax, lmin
from bloompy.stages.localize.rule_placement import PlacementPlan, Places, RemoteRead


@frozen
class ViewCycle:
    """A group of views that depend on each other through other nodes.

    Attributes:
        views: the names of the views.
        greatest: True if the views keep the greatest value of a row (`lmax`). False if they keep the least (`lmin`), or have no values.
    """

    views: frozenset[str]
    greatest: bool = False


@frozen
class _ViewEdge:
    """A dependency: `rule` reads `source` and fills `head`. `crosses` says whether this dependency sends rows between nodes."""

    rule: Rule
    source: str
    head: str
    crosses: bool


def cycles(program: Program, plans: Mapping[int, PlacementPlan], places: Places) -> tuple[dict[str, ViewCycle], dict[int, PlacementPlan]]:
    """Find the cycles of views that cross between nodes, and adjust the plans of their rules.

    Args:
        program: the whole program.
        plans: the plan of each global rule, by `id(rule)`.
        places: for each collection with an `@` column, the index of that column.

    Returns:
        Two dicts: the cycle of each view that belongs to a cycle, and a new version of `plans`. In the new plans, every recursion of such a
        view goes through a message, even if it stays on one node.

    Raises:
        Misplaced: for some cycle, a node could not tell which derivation of a row to keep.
    """
    rules = [rule for rule in program.rules if rule.head and not rule.module and rule.operator in ("<=", "=")]
    edges = [edge for rule in rules for edge in _edges(rule, program, plans)]
    sources = {collection.name: [edge.source for edge in edges if edge.head == collection.name] for collection in program.collections}
    cycle_by_view: dict[str, ViewCycle] = {}
    new_plans = dict(plans)
    for views in map(frozenset, strongly_connected(sources)):
        cycle_edges = [edge for edge in edges if edge.source in views and edge.head in views]
        if any(edge.crosses for edge in cycle_edges):
            _check_edges(cycle_edges, program, plans)
            cycle = ViewCycle(views, _keeps_greatest(views, cycle_edges, program))
            cycle_by_view |= dict.fromkeys(views, cycle)
            for edge in cycle_edges:
                new_plans[id(edge.rule)] = _with_lookups_as_joins(new_plans[id(edge.rule)], program)
                _check_value_never_improves(edge, new_plans[id(edge.rule)].rule.query, cycle, program)
            for edge in _locally_recursive_edges(views, cycle_edges):
                new_plans[id(edge.rule)] = _read_through_mirror(new_plans[id(edge.rule)], edge.source, program, places)
    return cycle_by_view, new_plans


def _edges(rule: Rule, program: Program, plans: Mapping[int, PlacementPlan]) -> Iterable[_ViewEdge]:
    """Yield an edge for each collection that a rule reads. A rule that fills a table has no edges, since a table is not a view."""
    plan = plans.get(id(rule))
    if program.by_name[rule.head].kind == "table":
        return
    if plan is None or not plan.crosses:
        yield from (_ViewEdge(rule, reference.collection, rule.head, False) for reference in references(rule, program.schemas))
        return
    # An edge crosses if the rule reads the source at another node, or sends its result to another node.
    reads = ((source, plan.sends or id(node) in plan.remote) for node, source in _reading_nodes(plan.rule.query))
    for source, crosses in dict.fromkeys(reads):
        yield _ViewEdge(rule, source, rule.head, crosses)


def _reading_nodes(query: Select) -> Iterator[tuple[object, str]]:
    """Yield each clause or expression of a query that reads a collection, with the name of that collection."""
    yield from ((clause, clause.collection) for clause in query.body if isinstance(clause, Scan))
    for node in expressions(query):
        if isinstance(node, Member | Lookup | Get):
            yield node, node.collection
        elif isinstance(node, Exists):
            yield from ((clause, clause.collection) for clause in node.body if isinstance(clause, Scan))


def _with_lookups_as_joins(plan: PlacementPlan, program: Program) -> PlacementPlan:
    """Return the plan with its lookups rewritten as `for` clauses. A plan that crosses nodes has this form already.

    A path vector must list all rows that a derivation uses. But it gets only the rows that `for` clauses read, so a lookup would be
    missing.
    """
    if plan.crosses:
        return plan
    rule = evolve(plan.rule, query=desugared(plan.rule.query, program.schemas))
    return PlacementPlan(rule, kept=(plan.rule,))


def _check_edges(edges: Iterable[_ViewEdge], program: Program, plans: Mapping[int, PlacementPlan]) -> None:
    """Raise `Misplaced` unless every rule of a cycle is global, and reads the cycle's views only with `for`."""
    for edge in edges:
        if id(edge.rule) not in plans:
            raise _cycle_error(edge, "one of the rules runs at a single node", "remove self.me and anything else that is local to one node")
        joined_rule = evolve(edge.rule, query=desugared(edge.rule.query, program.schemas))
        read_in_conditions = {reference.collection for reference in references(joined_rule, program.schemas) if not reference.scanned}
        if edge.source in read_in_conditions:
            raise _cycle_error(edge, f"a condition reads {edge.source}", f"read it with `for x in self.{edge.source}`")


def _locally_recursive_edges(views: Iterable[str], edges: Sequence[_ViewEdge]) -> Iterable[_ViewEdge]:
    """Return the edges through which views of a cycle depend on themselves without leaving the node."""
    local_edges = [edge for edge in edges if not edge.crosses]
    components = strongly_connected({view: [edge.source for edge in local_edges if edge.head == view] for view in views})
    return [edge for edge in local_edges for component in components if edge.head in component and edge.source in component]


def _read_through_mirror(plan: PlacementPlan, view: str, program: Program, places: Places) -> PlacementPlan:
    """Return a plan that reads the node's own rows of `view` like remote rows, so that they arrive in a later tick.

    Choosing the best derivation of a row is an aggregate, and a tick cannot recurse through an aggregate.
    So a derivation may read the best derivations of earlier ticks only.
    """
    rule = plan.rule

    def place_of(scan: Clause) -> Expression:
        assert isinstance(scan, Scan)
        return column(scan, places[view], program.schemas[view])

    local_scans = [
        clause for clause in rule.query.body if isinstance(clause, Scan) and clause.collection == view and id(clause) not in plan.remote
    ]

    def restricted_to_this_node(clauses: Iterable[Clause]) -> tuple[Clause, ...]:
        """Add `place == self.me` after each local scan.

        The scan now reads the node's copy of the subscribed rows, which may also hold rows of other nodes.
        """
        restricted: list[Clause] = []
        for clause in clauses:
            restricted.append(clause)
            if any(clause is scan for scan in local_scans):
                restricted.append(equal(place_of(clause), TickValue("me"), clause.span))
        return tuple(restricted)

    remote_reads = [evolve(read, clauses=restricted_to_this_node(read.clauses)) for read in plan.remote_reads]
    for scan in local_scans:
        # The node subscribes to itself as soon as it has a row of the view.
        own_rows = Scan("own", view, scan.span)
        remote_reads.append(RemoteRead(view, place_of(own_rows), (), (own_rows,)))
    new_rule = evolve(rule, query=evolve(rule.query, body=restricted_to_this_node(rule.query.body)))
    return PlacementPlan(new_rule, tuple(remote_reads), plan.remote.union(map(id, local_scans)), plan.sends, (*plan.kept, rule))


def _keeps_greatest(views: frozenset[str], edges: Sequence[_ViewEdge], program: Program) -> bool:
    """Return True if the views of a cycle have `lmax` values, and False if they have `lmin` values or none.

    Raises:
        Misplaced: the value columns of a view are not a single `lmin` or `lmax`, or the views have different kinds of values.
    """
    lattices = set()
    for view in sorted(views):
        schema = program.schemas[view]
        value_types = [column.type for column in schema.columns if not column.key]
        lattice = value_types[0] if len(value_types) == 1 and value_types[0] in (lmin, lmax) else None
        if value_types and lattice is None:
            edge = next(edge for edge in edges if edge.head == view)
            raise _cycle_error(
                edge, "its value columns are not just a single lmin or lmax", "keep one such value, and derive the others in a second view"
            )
        lattices.add(lattice)
    if len(lattices) > 1:
        hint = "use a single lmin column in every view, a single lmax column in every view, or no value columns at all"
        raise _cycle_error(edges[0], "the views have different kinds of values", hint)
    return lmax in lattices


def _check_value_never_improves(edge: _ViewEdge, query: Select, cycle: ViewCycle, program: Program) -> None:
    """Raise `Misplaced` if a rule can obviously derive a row with a better value than its source rows have.

    Such a row could improve itself with every trip around the cycle. The check finds only obvious cases: the new value does not use the
    value of a source row, or it uses an operation such as `a - 1` for an `lmin` (see `_can_improve`).
    """
    value_indexes = [i for i, declared in enumerate(program.schemas[edge.head].columns) if not declared.key]
    if not value_indexes:
        return
    subexpressions = list(walk(query.head[value_indexes[0]]))
    for scan in query.body:
        if isinstance(scan, Scan) and scan.collection in cycle.views:
            schema = program.schemas[scan.collection]
            value_index = next(i for i, declared in enumerate(schema.columns) if not declared.key)
            if column(scan, value_index, schema) not in subexpressions:
                name = scan.target if isinstance(scan.target, str) else scan.collection
                hint = f"use the value of {name}, as in l.cost + {name}.cost, or read {name} in a view without value columns"
                raise _cycle_error(edge, f"the derived value does not depend on the value of {name}", hint)
    if any(_can_improve(expression, cycle.greatest) for expression in subexpressions):
        lattice_name = "lmax" if cycle.greatest else "lmin"
        direction = "greater" if cycle.greatest else "smaller"
        hint = "write one rule for each value that min or max chooses from, and make sure that no step of the recursion improves a value"
        raise _cycle_error(edge, f"an {lattice_name} can get {direction} on every pass through the cycle", hint)


def _can_improve(expression: Expression, greatest: bool) -> bool:
    """Return whether an expression can obviously be better than one of its operands.

    If greater values are better, this means `max(a, b, …)` or `a + 1`. Otherwise it means `min(a, b, …)` or `a - 1`. Any positive
    constant counts like 1.
    """
    match expression:
        case Python(template, (Global(name), _, _, *_)) if template.startswith("_0("):
            return name == ("max" if greatest else "min")
        case Python(template, (_, Const(step))) if template == ("_0 + _1" if greatest else "_0 - _1"):
            return isinstance(step, int | float) and step > 0
    return False


def _cycle_error(edge: _ViewEdge, problem: str, hint: str) -> Misplaced:
    return Misplaced(f"{plain_name(edge.head)} depends on itself through other nodes, but {problem}", edge.rule.span, hint=hint)
