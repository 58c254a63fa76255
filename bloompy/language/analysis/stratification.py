"""Stratification, which determines the order in which the `<=` rules of a tick are evaluated.

The collections and rules form a dependency graph, and each strongly connected component is one stratum.
A non-monotonic read (such as a negation) must wait until its collection is complete. That is impossible inside a cycle, so we reject a
program that has a non-monotonic read in a cycle.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence

from attrs import evolve, frozen

from bloompy.base.strongly_connected_components import strongly_connected
from bloompy.errors import Unstratifiable
from bloompy.language.analysis.dependencies import Reference, references
from bloompy.language.analysis.lattice_monotonicity import misused
from bloompy.language.ir.inlined_subqueries import ROWS
from bloompy.language.ir.nodes import Aggregate, Expression, Program, Rule, Scan, Select
from bloompy.language.ir.program import has_places, shown_name
from bloompy.language.ir.query_cache import cached_per_query
from bloompy.language.ir.walk import walk
from bloompy.schema import Schema


@frozen
class DependencyEdge:
    """An edge of the dependency graph: `rule` reads `reference.collection` and fills `head` in the same tick."""

    reference: Reference
    head: str
    rule: Rule


def strata(program: Program) -> list[list[Rule]]:
    """Group the rules into strata, and return the strata in evaluation order.

    Only `<=` rules and assignments to temporary collections are included.

    Each stratum depends only on itself and on earlier strata. Mutually recursive rules share a stratum.

    Raises:
        Unstratifiable: a cycle goes through negation, aggregation, `get`, or a non-monotonic use of a lattice value.
            The message shows each rule of the cycle.
    """
    rules = [rule for rule in program.rules if rule.head and rule.operator in ("<=", "=")]
    reads = [(rule, reference) for rule in rules for reference in references(rule, program.schemas)]
    stratum_of = _stratum_numbers(program)
    for rule, reference in reads:
        if not reference.monotone and stratum_of[reference.collection] == stratum_of[rule.head]:
            edges = [DependencyEdge(read, other.head, other) for other, read in reads if stratum_of[other.head] == stratum_of[rule.head]]
            raise _cycle_error(DependencyEdge(reference, rule.head, rule), edges, program)
    groups: dict[int, list[Rule]] = {}
    for rule in rules:
        groups.setdefault(stratum_of[rule.head], []).append(rule)
    return [groups[number] for number in sorted(groups)]


@cached_per_query
def _stratum_numbers(program: Program) -> Mapping[str, int]:
    """Number the collections so that each comes after those that it depends on within a tick. Mutually recursive ones share a number."""
    dependencies: dict[str, list[str]] = {name: [] for name in program.by_name}
    for rule in program.rules:
        if rule.head and rule.operator in ("<=", "="):
            dependencies[rule.head] += [reference.collection for reference in references(rule, {})]
    return {name: number for number, component in enumerate(strongly_connected(dependencies)) for name in component}


def stratifiable(program: Program) -> Program:
    """Return the program without the cycles that only the compiler has created. If it has none, return the very same program.

    A subquery aggregates the values that its rule passes to it. If these are recursive, that is a cycle, even if the user's own subquery
    reads only tables. `strata` would reject every such program, so a program that it accepts never changes.
    """
    in_cycles: dict[str, Rule] = {}
    for rule in program.rules:
        match rule.query:
            case Select((*_, Aggregate()), (Scan(_, asked), *_)) if program.by_name[asked].form == "asked":
                # The rule reads `asked`, so they share a stratum exactly if `asked` depends on the rule's result.
                stratum_of = _stratum_numbers(program)
                if stratum_of[rule.head] == stratum_of[asked]:
                    in_cycles[rule.head] = rule
    if not in_cycles:
        return program
    from bloompy.language.compiler.subqueries_in_recursion import with_inlined_subqueries  # Few programs need it.

    return with_inlined_subqueries(program, in_cycles)


def components(names: Sequence[str], edges: Iterable[DependencyEdge]) -> list[list[str]]:
    """Return the strongly connected components of the graph, dependencies first. The order of `names` breaks ties."""
    dependencies: dict[str, list[str]] = {name: [] for name in names}
    for edge in edges:
        dependencies[edge.head].append(edge.reference.collection)
    return strongly_connected(dependencies)


def closure_of[N: Hashable](initial: Iterable[N], step: Callable[[set[N]], Iterable[N]]) -> set[N]:
    """Return the closure of a set: keep adding the elements that `step` returns, until none of them is new.

    Args:
        initial: the elements to begin with.
        step: gets the set so far, and returns the elements that follow from it directly.
    """
    closure = set(initial)
    while new := set(step(closure)) - closure:
        closure |= new
    return closure


def _cycle_error(broken: DependencyEdge, edges: Sequence[DependencyEdge], program: Program) -> Unstratifiable:
    """Return the error for a cycle through the non-monotonic edge `broken`. `edges` are all edges into that edge's stratum."""
    schemas = program.schemas
    path = _without_grouping([broken, *_path(broken.head, broken.reference.collection, edges)], program)
    broken = path[0]
    lines = [
        f"  {shown_name(edge.head)} <= … {_read_prefix(edge, schemas)}{shown_name(edge.reference.collection)} …   ({edge.rule.place})"
        for edge in path
    ]
    by_value = broken.reference.collection in misused(broken.rule, schemas)
    cause = "a lattice value used non-monotonically" if by_value else "negation, aggregation or get"
    hint = (
        "write <+ in one of these rules, so that its rows are inserted in the next tick, or read a collection that is not part of the cycle"
    )
    if broken.reference.cause == "aggregation" and any(_is_extreme(node) for column in broken.rule.query.head for node in walk(column)):
        lattice_hint = "keep the best value in a lattice column, `-> cost: lmin`, without agg"
        hint = lattice_hint if has_places(program) else f"{lattice_hint}; or {hint}"
    if by_value:
        hint = "put the value into a column of the same lattice, or compare it in the direction of its growth; or " + hint
    if broken.reference.cause == "get" and program.by_name[broken.reference.collection].default is not None:
        read = f"self.{broken.reference.collection}"
        hint = f"{read}[…] has a default, so it counts as a negation; write `for x in {read}(…)` instead, or {hint}"
    return Unstratifiable(
        f"{shown_name(broken.head)!r} depends on itself through {cause}, in the same tick:\n" + "\n".join(lines),
        broken.reference.span if broken.reference.span.line else broken.rule.span,
        hint=hint,
    )


def _without_grouping(cycle: list[DependencyEdge], program: Program) -> list[DependencyEdge]:
    """Skip the temporaries that group rows for an inlined subquery, so that each rule reads the collection that its author wrote.

    Each edge of `cycle` reads the head of the next one.
    """
    grouping = {edge.head: edge.reference for edge in cycle if program.by_name[edge.head].form == ROWS}
    edges = [edge for edge in cycle if edge.head not in grouping]
    if cycle[0].head in grouping:
        edges.insert(0, edges.pop())  # The rule that has the subquery becomes the one that breaks the cycle.
    return [evolve(edge, reference=grouping.get(edge.reference.collection, edge.reference)) for edge in edges]


def _is_extreme(expression: Expression) -> bool:
    """Return whether the expression is `agg.min` or `agg.max`, which a lattice column could replace."""
    return isinstance(expression, Aggregate) and expression.function in ("min", "max")


def _read_prefix(edge: DependencyEdge, schemas: Mapping[str, Schema]) -> str:
    """Return the words that mark a non-monotonic read in the printed cycle, or "" for a monotone read."""
    if edge.reference.monotone:
        return ""
    return "the value of " if edge.reference.collection in misused(edge.rule, schemas) else "not "


def _path(start: str, goal: str, edges: Sequence[DependencyEdge]) -> list[DependencyEdge]:
    """Return the shortest chain of edges that derives `goal` from `start`. The edge into `goal` comes first."""
    reached: dict[str, list[DependencyEdge]] = {start: []}
    queue = [start]
    for name in queue:
        if name == goal:
            return reached[name][::-1]
        for edge in edges:
            if edge.reference.collection == name and edge.head not in reached:
                reached[edge.head] = [*reached[name], edge]
                queue.append(edge.head)
    return []
