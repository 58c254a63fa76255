"""An optimiser for `x in {e for …}`.

The compiler collects such a set in a hidden temporary, as a single value that is built again after every change. If rules only test
membership in it, this optimiser fills a view with one row for each element instead, and turns the tests into lookups in that view.
"""

from __future__ import annotations

from typing import Any

from attrs import evolve

from bloompy.engine.planning.query_planner import Layouts, is_safe
from bloompy.engine.planning.rule_lowering import ELEMENTS_SUFFIX, Component, DeclaredRelation, LoweredProgram, LoweredRule
from bloompy.engine.rows.relation import RelationKind
from bloompy.language.analysis.dependencies import expressions
from bloompy.language.ir.lookup_key_expressions import columns_of, key_of, parts_of, row_of
from bloompy.language.ir.nodes import Aggregate, Expression, Field, Get, Member, Python, RowVariable, Scan, Variable
from bloompy.language.ir.rewrite import rebuild
from bloompy.language.ir.walk import bound_names
from bloompy.schema import Column, schema_of


def with_set_elements(lowered: LoweredProgram, layouts: Layouts) -> LoweredProgram:
    """Return the program with a view of the elements in place of each set that follows from tables, and is only used with `in`."""
    for component in lowered.components:
        match component.derivations:
            case (rule,) if rule.subquery is not None and rule.counted:
                match rule.query.head:
                    case (*_, Aggregate("collect_set", (element,), user=False, is_lazy=False)):
                        lowered = _with_elements(lowered, rule, element)
    return lowered


def _with_elements(lowered: LoweredProgram, rule: LoweredRule, element: Expression) -> LoweredProgram:
    """Return the program with a view of the elements of the set that `rule` collects, or unchanged if some rule needs the set itself."""
    name = rule.head + ELEMENTS_SUFFIX
    *key_names, element_name = lowered.relations[rule.head].schema.names
    components = []
    for component in lowered.components:
        if component.relations == (rule.head,):
            query = evolve(rule.query, head=(*rule.query.head[:-1], element))
            component = Component(
                (name,), (evolve(rule, head=name, query=query, aggregates=False, small_inputs=None, lists_elements=True),)
            )
        elif rule.head in component.inputs:
            readers = [_reading_elements(reader, rule.head, len(key_names)) for reader in component.derivations]
            if any(getattr(node, "collection", None) == rule.head for reader in readers for node in expressions(reader.query)):
                return lowered
            component = evolve(component, derivations=tuple(readers))
        components.append(component)
    declared = DeclaredRelation(name, RelationKind.STANDING, schema_of([*map(Column, key_names), Column(element_name)]))
    return evolve(lowered, relations={**lowered.relations, name: declared}, components=tuple(components))


def as_written(test: Member, width: int) -> Expression:
    """Return the test that a lookup in a view of elements with `width` columns has replaced, for display."""
    *keys, item = columns_of(test.key, width) or ()
    row = Get(test.collection.removesuffix(ELEMENTS_SUFFIX), key_of(keys, test.span), row_of(keys, test.span))
    return Python("_0 not in _1" if test.negated else "_0 in _1", (item, Field(row, "value", len(keys))), test.span)


def _reading_elements(reader: LoweredRule, temporary: str, key_width: int) -> LoweredRule:
    """Return a rule that tests membership in the view of a temporary's elements, wherever it can."""
    scanned = bound_names(clause for clause in reader.query.body if isinstance(clause, Scan))

    def as_lookup(node: Any) -> Any:
        match node:
            case Python("_0 in _1" | "_0 not in _1" as template, (item, Field(Get(collection, key)))) if collection == temporary:
                # Python can look for a `set` among frozensets, although a set isn't hashable. So the item must not be one.
                is_column = isinstance(item, Field | RowVariable) or (isinstance(item, Variable) and item.name in scanned)
                if (is_column or parts_of(item)) and is_safe(item):
                    columns = [*(columns_of(key, key_width) or ()), item]
                    return Member(temporary + ELEMENTS_SUFFIX, key_of(columns, node.span), "not" in template, node.span)
        return node

    reads = (evolve(read, collection=temporary + ELEMENTS_SUFFIX) if read.collection == temporary else read for read in reader.references)
    return evolve(reader, query=rebuild(reader.query, as_lookup), references=tuple(reads))
