"""An optimiser for *pages*, such as `sorted(i.name for i in self.inode(parent=a.fid) if i.name > a.after)[:a.limit]`.

The compiler gives each `sorted(…)` a hidden temporary, which holds all items. If a transient rule reads only the first ones, this optimiser
replaces its lookup by a `Page`, which scans an ordered index and stops early. The slice stays in the rule, so a page may have more items.
A temporary that has no reader left is no longer filled.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from attrs import evolve

from bloompy.engine.planning.page_shapes import page_of
from bloompy.engine.planning.query_planner import Layouts
from bloompy.engine.planning.rule_lowering import Component, DeclaredRelation, LoweredProgram, LoweredRule
from bloompy.engine.planning.top_n import TOP_SUFFIX
from bloompy.language.analysis.dependencies import Reference, expressions, references
from bloompy.language.ir.nodes import Aggregate, Const, Expression, Field, Get, Global, Python, Select
from bloompy.language.ir.rewrite import rebuild
from bloompy.language.ir.rules import Page


def with_ordered_scans(lowered: LoweredProgram, layouts: Layouts) -> LoweredProgram:
    """Return the program with a `Page` for each slice of a sorted query that an ordered index can serve."""
    hidden = {rule.head for component in lowered.components for rule in component.derivations if rule.subquery is not None}
    only_rules = (component.derivations[0] for component in lowered.components if len(component.derivations) == 1)
    sorts = {rule.head: rule for rule in only_rules if rule.head in hidden and _is_sort(rule)}
    if not sorts:
        return lowered
    read_before = {name for component in lowered.components for name in component.inputs}
    still_read: set[str] = set()
    unfilled: set[str] = set()
    components: list[Component] = []
    # Readers come after their inputs. So going backwards, we know all readers of a temporary when we reach it.
    for component in reversed(lowered.components):
        if all(name in hidden and name in read_before and name not in still_read for name in component.relations):
            unfilled.update(component.relations)
            continue
        components.append(evolve(component, derivations=tuple(_paged(rule, sorts, lowered.relations) for rule in component.derivations)))
        still_read.update(components[-1].inputs)
    return evolve(lowered, components=tuple(reversed(components)), unfilled=frozenset(unfilled))


def pages_in(query: Select) -> Iterator[Page]:
    """Yield the pages of a query."""
    return (node for node in expressions(query) if isinstance(node, Page))


def _is_sort(rule: LoweredRule) -> bool:
    """Return whether a hidden rule computes a `sorted(…)`. If it reads only the top rows of a ranked view, it is cheap already."""
    match rule.query.head:
        case (*_, Aggregate("collect", _, False)):
            return not any(read.collection.endswith(TOP_SUFFIX) for read in rule.references)
    return False


def _paged(rule: LoweredRule, sorts: Mapping[str, LoweredRule], relations: Mapping[str, DeclaredRelation]) -> LoweredRule:
    """Return a rule with its pages. A standing rule gets none, because it must learn from the temporary when its items change."""
    if rule.standing or rule.overlays or not any(read.collection in sorts for read in rule.references):
        return rule

    def shortened(items: Expression, length: Expression, descending: bool = False, has_key: bool = False) -> Expression:
        match items:
            case Python("[*_0]", (Field(Get(name)) as lookup,)) if name in sorts:
                return evolve(items, parts=(page_of(lookup, sorts[name], relations, length, descending, has_key) or lookup,))
            # These are the compiled forms of `key=` and `reverse=`.
            case Python("_0(_1)", (Global("sorted_by") as function, Python("[*_0]") as inner)):
                return evolve(items, parts=(function, shortened(inner, length, has_key=True)))
            case Python("_0(_1, reverse=_2)", (Global("sorted" | "sorted_by") as function, Python("[*_0]") as inner, Const() as reverse)):
                return evolve(items, parts=(function, shortened(inner, length, bool(reverse.value), function.name != "sorted"), reverse))
        return items

    def with_page(node: Any) -> Any:
        match node:
            case Python("_0[:_1]", (items, length)) | Python("_0[_1:_2]", (items, Const(0), length)):
                return evolve(node, parts=(shortened(items, length), *node.parts[1:]))
        return node

    query = rebuild(rule.query, with_page)
    pages = list(pages_in(query))
    if not pages:
        return rule
    still_read = {read.collection for read in references(evolve(rule.rule, query=query), {})}
    reads = [read for read in rule.references if read.collection in still_read]
    for page in pages:
        for read in references(evolve(rule.rule, query=page.query), {}):
            reads.append(Reference(read.collection, monotone=False, scanned=False, required=False, span=read.span, cause="aggregation"))
    return evolve(rule, query=query, references=tuple(reads), orders=tuple(page.order for page in pages))
