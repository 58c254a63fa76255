"""Finds the queries that use a set lattice only element by element. When such a set grows, only its new elements need evaluation.

Iterating over a set and testing membership are morphisms (Bloom^L, section 3.2). A morphism `f` distributes over union:
`f(a | b) == f(a) | f(b)`. Suppose that a rule uses a set exactly once, in one of these ways. The rule can then be evaluated on the new
elements alone. The same holds for a rule that only passes the set on to a lattice in its head, perhaps through other morphisms.
"""

from __future__ import annotations

from collections.abc import Mapping

from bloompy.language.analysis.dependencies import expressions
from bloompy.language.ir.nodes import Condition, Expression, Field, Iterate, Python, RowVariable, Scan, Select, Variable
from bloompy.language.ir.walk import walk
from bloompy.lattices import Lattice, lpset, lset
from bloompy.schema import Schema


def elementwise_scans(query: Select, schemas: Mapping[str, Schema]) -> dict[int, bool]:
    """Find the scans of lattice collections that do not need the whole lattice value.

    Returns:
        a dict whose keys are the positions of these scans in the query's body. The value is True if the query uses a single set, and only
        element by element. It is False if the query uses no lattice value of that scan.
    """
    uses_elements: dict[int, bool] = {}
    for position, clause in enumerate(query.body):
        if isinstance(clause, Scan) and schemas[clause.collection].lattices:
            uses = _uses(query, clause, dict(schemas[clause.collection].lattices))
            if uses == []:
                uses_elements[position] = False
            elif uses is not None and len(uses) == 1:
                ((value, lattice),) = uses
                if _is_set(lattice) and _by_element(query, value):
                    uses_elements[position] = True
    return uses_elements


def has_only_sets(schema: Schema) -> bool:
    """Return whether a collection has lattice columns, and all of them are built-in sets."""
    return bool(schema.lattices) and all(kind in (lset, lpset) for _, kind in schema.lattices)


def distributive_scans(query: Select, head: Schema, schemas: Mapping[str, Schema]) -> frozenset[int]:
    """Return the positions of the scans that can be given only the new elements of a row's sets, if the results are merged into `head`."""
    positions = set(elementwise_scans(query, schemas))
    head_lattices = dict(head.lattices)
    for position, clause in enumerate(query.body):
        if isinstance(clause, Scan) and has_only_sets(schemas[clause.collection]):
            uses = _uses(query, clause, dict(schemas[clause.collection].lattices))
            if uses is None:
                continue
            values = [value for value, _ in uses]
            readers = {i: column for i, column in enumerate(query.head) if _count(values, column)}
            are_all_in_head = sum(_count(values, column) for column in readers.values()) == len(values)
            if are_all_in_head and all(_merges_in_parts(column, head_lattices.get(i), values) for i, column in readers.items()):
                positions.add(position)
    return frozenset(positions)


def _count(values: list[Expression], expression: Expression) -> int:
    """Return how often an expression reads one of the `values`."""
    return sum(node in values for node in walk(expression))


def _merges_in_parts(column: Expression, kind: type[Lattice] | None, sets: list[Expression]) -> bool:
    """Return whether a head column of the lattice `kind` gets the same value from the parts of the `sets` as from the whole."""
    if isinstance(column, Python) and column.growth is not None:
        return kind is not None and column.growth.result in (kind, None) and _is_morphism_call(column, sets)
    return kind in (lset, lpset) and _distributes(column, sets)


def _distributes(expression: Expression, sets: list[Expression]) -> bool:
    """Return whether an expression that reads some of the `sets` yields a set, and distributes over their union."""
    match expression:
        case Python("_0 | _1", operands):
            return all(_distributes(operand, sets) for operand in operands if _count(sets, operand))
        case Python("_0 & _1", operands):
            return _only_one_distributes(operands, sets)
        case Python("_0 - _1", (left, right)):
            return _distributes(left, sets) and not _count(sets, right)
        case Python(growth=growth) if growth is not None:
            return growth.result in (lset, lpset) and _is_morphism_call(expression, sets)
    return expression in sets


def _is_morphism_call(call: Python, sets: list[Expression]) -> bool:
    return call.growth is not None and call.growth.morphism and _only_one_distributes(call.parts, sets)


def _only_one_distributes(operands: tuple[Expression, ...], sets: list[Expression]) -> bool:
    """Return whether exactly one operand reads the `sets`, and distributes. With two, the new elements would never meet the old ones."""
    readers = [operand for operand in operands if _count(sets, operand)]
    return len(readers) == 1 and _distributes(readers[0], sets)


def _uses(query: Select, scan: Scan, lattices: Mapping[int, type[Lattice]]) -> list[tuple[Expression, type[Lattice]]] | None:
    """Return a pair (expression, lattice) for each place where the query reads a lattice column of the scanned row.

    `lattices` maps column indexes to lattices. Return None if the uses cannot be listed, because the query uses the row as a whole
    or unpacks a lattice value.
    """
    nodes = list(expressions(query))
    if isinstance(scan.target, tuple):
        parts = [(scan.target[i], kind) for i, kind in lattices.items()]
        if any(isinstance(part, tuple) for part, _ in parts):
            return None
        names = {part: kind for part, kind in parts if isinstance(part, str)}
        return [(node, names[node.name]) for node in nodes if isinstance(node, Variable) and node.name in names]
    columns = [node for node in nodes if isinstance(node, Field) and node.row == RowVariable(scan.target, scan.collection)]
    # Each read of a column contains one use of the row variable. Any further use takes the whole row.
    if len(columns) != sum(isinstance(node, RowVariable) and node.name == scan.target for node in nodes):
        return None
    return [(node, lattices[node.index]) for node in columns if node.index in lattices]


def _is_set(kind: type[Lattice]) -> bool:
    """Return whether the lattice is `lset`, or a subclass that still merges by union."""
    return issubclass(kind, lset) and kind.merge is lset.merge


def _by_element(query: Select, value: Expression) -> bool:
    """Return whether the query has the clause `for … in value` or the clause `if … in value`."""
    for clause in query.body:
        match clause:
            case Iterate(_, source) if source is value:
                return True
            case Condition(Python("_0 in _1", (_, container))) if container is value:
                return True
    return False
