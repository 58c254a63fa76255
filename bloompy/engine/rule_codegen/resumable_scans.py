"""Finds the loop of an existence test that can skip the rows which it has rejected before (see `rows/scan_progress.py`)."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from bloompy.engine.names.references import named_by_expressions
from bloompy.engine.planning.join_paths import JoinPath, join_path
from bloompy.engine.planning.query_planner import Flatten, Layouts, Probe, ScanAll, Step, clause_of, expressions_of_step, repeats_probe
from bloompy.engine.planning.rule_lowering import LoweredRule
from bloompy.engine.planning.subquery_delta_joins import SiteFinder
from bloompy.engine.rows.relation import RelationKind
from bloompy.language.analysis.dependencies import expressions
from bloompy.language.compiler.correlated_subquery_variables import outer_uses
from bloompy.language.ir.nodes import Exists, Expression, Global, Method, Parameter, Select, TickValue
from bloompy.language.ir.rules import Page
from bloompy.language.ir.walk import bound_names, free_names


class ResumableScan(NamedTuple):
    """The first loop of an existence test, if later steps can reject its rows.

    Attributes:
        name: the name of the loop's `ScanProgress`, which all functions of the rule share.
        relation: the relation that the loop reads.
        columns: the columns by which it probes that relation, if any.
        negated: the result of the test if no row passes.
        question: the values of the enclosing query that the later steps use.
        others: the other relations that these steps read, each with the path that leads from its rows to those of the loop.
        is_standing: whether the rule is a standing one.
        constants: for a transient rule, the params and Python names that the later steps use, because nothing else watches them.
        is_lasting: whether a rejection can be remembered for longer than one run of the rule.
    """

    name: str
    relation: str
    columns: tuple[int, ...]
    negated: bool
    question: tuple[Expression, ...]
    others: tuple[tuple[str, JoinPath | None], ...]
    is_standing: bool
    constants: tuple[Expression, ...]
    is_lasting: bool


def resumable_scan(test: Exists, steps: Sequence[Step], rule: LoweredRule, layouts: Layouts) -> tuple[int, ResumableScan] | None:
    """Return the position of the first loop in the plan of an existence test, and its description. Return None if it can't be resumed."""
    position = next((i for i, step in enumerate(steps) if isinstance(step, Flatten) or layouts.is_loop(step)), 0)
    loop = steps[position]
    if not isinstance(loop, Probe | ScanAll) or not layouts.is_loop(loop) or (isinstance(loop, ScanAll) and loop.deadline):
        return None
    later = [step for step in steps[position + 1 :] if not repeats_probe(step, loop)]
    if not later:
        return None
    used = [expression for step in later for expression in expressions_of_step(step)]
    nodes = list(expressions(Select(tuple(used), ())))
    own_names = bound_names(map(clause_of, (loop, *later)))
    outer_names = {name for expression in used for name in free_names(expression, outer_only=True)} - own_names
    # The columns of an outer variable can't be told from those of an inner variable that shadows it.
    if any(isinstance(node, Page) or (isinstance(node, Exists) and bound_names(node.body) & outer_names) for node in nodes):
        return None

    schemas = {name: relation.schema for name, relation in layouts.relations.items()}
    earlier = [clause_of(step) for step in steps[:position]]
    rest = Exists((loop.scan, *(clause for clause in test.body if clause is not loop.scan and clause not in earlier)))
    own_site, *other_sites = SiteFinder(schemas).of(rest, (), frozenset(free_names(rest)))
    read = [site.relation for site in (own_site, *other_sites)]
    if rule.head in read:  # A rule changes its head while it runs.
        return None
    others = tuple((site.relation, join_path(site, own_site.scan, schemas)) for site in other_sites)

    is_lasting = all(layouts.relations[name].kind is not RelationKind.TRANSIENT for name in read)
    constants: tuple[Expression, ...] = ()
    if not rule.standing:
        constants = tuple(dict.fromkeys(node for node in nodes if isinstance(node, Global | Parameter)))
        may_change = any(isinstance(node, Method) or (isinstance(node, TickValue) and node.name != "me") for node in nodes)
        # The values of an event are unlikely to be asked again.
        is_lasting = is_lasting and not (may_change or named_by_expressions(used).attributes or outer_names & free_names(test).keys())
    columns = loop.columns if isinstance(loop, Probe) else ()
    question = tuple(dict.fromkeys(outer_uses(tuple(used), outer_names)))
    name = repr((rule.rule.scope, rule.standing, loop.scan, columns, later, others))
    return position, ResumableScan(name, read[0], columns, test.negated, question, others, rule.standing, constants, is_lasting)
