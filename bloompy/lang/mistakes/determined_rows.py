"""Finds the loops of a query whose row follows from some of the query's values. Two such bindings with equal values have the same row."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from bloompy.ir import nodes
from bloompy.ir.equality_condition_classes import EquivalenceClasses, column, equalities
from bloompy.ir.lookup_key_expressions import parts_of
from bloompy.ir.walk import free_names, target_names


def determined_loops(
    collections: Mapping[str, nodes.Collection], body: Sequence[nodes.Clause], values: Iterable[nodes.Expression]
) -> list[nodes.Scan | nodes.Iterate]:
    """Return the loops whose key is fixed by these values, by constants, or by the rows of other such loops."""
    classes = EquivalenceClasses(equalities(body))
    known_values = [*values]
    for value in known_values:
        known_values += parts_of(value) or ()
    known_names = {value.name for value in known_values if isinstance(value, nodes.RowVariable | nodes.Variable)}

    def is_known(value: nodes.Expression) -> bool:
        return any(equal in known_values or known_names.issuperset(free_names(equal)) for equal in classes.equal(value))

    def is_determined(loop: nodes.Scan | nodes.Iterate) -> bool:
        if isinstance(loop, nodes.Iterate):
            has_one_item = len(parts_of(loop.source) or ()) == 1
            return has_one_item or (loop.target != "_" and known_names.issuperset(target_names(loop.target)))
        source = collections[loop.collection]
        # All messages that a node receives have its own address.
        key = [i for i in source.schema.key_indexes if not (source.kind == "channel" and source.schema.columns[i].address)]
        return source.kind == "periodic" or all(is_known(column(loop, i, source.schema)) for i in key)

    loops = [clause for clause in body if not isinstance(clause, nodes.Condition)]
    determined: list[nodes.Scan | nodes.Iterate] = []
    while new := [loop for loop in loops if loop not in determined and is_determined(loop)]:
        determined += new
        known_names.update(name for loop in new if isinstance(loop, nodes.Scan) for name in target_names(loop.target))
    return determined
