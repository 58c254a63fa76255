"""The code that builds the `Explanation` of a running program. It describes each plan of each rule in words.

The evaluator keeps only generated functions, and not their plans. So this module plans each rule again, with the same planner.
A *component* is a group of relations that depend on each other. A *driver* is a kind of change that triggers a rule, and each driver has
its own plan.

The module works on the *lowered* program, in which every rule simply derives rows of a relation (`engine/planning/rule_lowering.py`).
Its relations may have internal names:

- `name!` holds the standing (persistent) rows of the scratch `name`. It exists if the scratch also has transient rows, which last for one
  tick.
- `method:name` is a temporary of a rule method.
- A name that begins with "·" is generated. Most such relations are sinks, which collect messages, pending changes or violations.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Iterator, Mapping
from textwrap import indent
from typing import Any

from attrs import evolve, field, frozen

from bloompy.base.human_readable_text import did_you_mean
from bloompy.base.notebook_cells import cell_name
from bloompy.base.os_compat.paths import relative_path
from bloompy.engine.explain.explanation import Counts, DriverPlan, Explanation, IndexPlan, RelationPlan, RulePlan, StepPlan, StratumPlan
from bloompy.engine.explain.linear_steps import cheaper_test, computed_keys
from bloompy.engine.explain.profile import Profile, rule_identity
from bloompy.engine.explain.rule_drivers import OTHER_COUNTS, RuleDriver, base_name, drivers_of, pop_counts, target_text
from bloompy.engine.planning.keyed_tests import Stage, scan_test
from bloompy.engine.planning.ordered_scans import pages_in
from bloompy.engine.planning.query_planner import Drive, Find, Flatten, Layouts, Probe, ScanAll, Step, Test, layouts_of, plan
from bloompy.engine.planning.row_checks import CHECK
from bloompy.engine.planning.rule_lowering import (
    ELEMENTS_SUFFIX,
    KEYS_MARK,
    START,
    TICK,
    Component,
    DeclaredRelation,
    LoweredProgram,
    LoweredRule,
    lower,
)
from bloompy.engine.planning.set_memberships import as_written
from bloompy.engine.planning.timeout_conditions import Deadline
from bloompy.engine.planning.top_n import TOP_SUFFIX
from bloompy.engine.planning.unused_loops import plan_of_rule
from bloompy.engine.rows.relation import Relation, RelationKind
from bloompy.engine.rows.tick_types import PlainRow
from bloompy.engine.rule_codegen.resumable_scans import ResumableScan, resumable_scan
from bloompy.errors import UsageError
from bloompy.language.analysis.dependencies import ranks_rows
from bloompy.language.analysis.rule_authors import is_served
from bloompy.language.compiler.quoting.one_line_source import rule_source_text
from bloompy.language.compiler.quoting.written_forms import WrittenForms
from bloompy.language.ir.inlined_subqueries import is_inlined_subquery
from bloompy.language.ir.nodes import Clause, Condition, Exists, Expression, Member, Program, Python, RowVariable, Rule, Scan, Variable
from bloompy.language.ir.printer import expression_text
from bloompy.language.ir.program import suggestible
from bloompy.language.ir.rewrite import rebuild
from bloompy.language.ir.rules import ORDERED_ROW, Page
from bloompy.language.ir.walk import free_names, has_aggregate, target_names, walk

_KINDS = {
    RelationKind.TABLE: "table",
    RelationKind.STANDING: "standing",
    RelationKind.TRANSIENT: "transient",
    RelationKind.OVERLAY: "standing and transient rows",
}
"""The words that describe each kind of relation."""


@frozen
class EvaluatorInternals:
    """The state that an evaluator exposes to `explain()` and to similar reports.

    Attributes:
        program: the parsed program (the IR).
        lowered: the program after lowering, in which every rule simply derives rows of a relation.
        layouts: the schemas and sizes that the planner uses.
        relations: the relations by name, with their current rows and indexes.
        upkeep: a function that says in words how a component's persistent rows are updated. It returns "" if there are none.
        rederives: a function that says whether a rule has a plan for deletions.
            That plan checks whether the rule can still derive a given row.
        bulk: a function that says in words whether numpy can fill a component, or why not. It returns "" if numpy is not an option for the
            component.
        profile: the profiler's measurements, or None without profiling.
    """

    program: Program
    lowered: LoweredProgram
    layouts: Layouts
    relations: Mapping[str, Relation]
    upkeep: Callable[[Component], str]
    rederives: Callable[[LoweredRule], bool] = field(default=lambda derivation: False)
    bulk: Callable[[Component], str] = field(default=lambda component: "")
    profile: Profile | None = None


def naive_internals(
    program: Program, parameters: Mapping[str, Any], debug: bool, rows: Callable[[str], dict[Any, PlainRow]]
) -> EvaluatorInternals:
    """Return internals for an evaluator that has no plans. They describe what the default evaluator would do.

    Args:
        program: the parsed program (the IR).
        parameters: the values of the instance's params.
        debug: whether every derived row is checked against its schema.
        rows: a function that returns the rows of a collection, by key.
    """
    lowered = lower(program, frozenset(), debug)
    relations = {name: Relation(name, declared.kind, declared.schema.key_of) for name, declared in lowered.relations.items()}
    for name in program.by_name.keys() & relations.keys():
        relations[name].rows = rows(name)
    upkeep = "the naive evaluator recomputes everything in every tick; these are the plans of the default evaluator"
    return EvaluatorInternals(program, lowered, layouts_of(lowered, parameters), relations, lambda component: upkeep)


def explain(internals: EvaluatorInternals, part: str | None = None) -> Explanation:
    """Return a description of how a program is evaluated.

    Args:
        internals: the internals of the program's evaluator.
        part: the name of a collection or a rule method ("Class.method", or just "method"). The result then shows only the rules
            that fill this collection, or belong to this method. None selects the whole program.

    Raises:
        UsageError: if the program has no such collection or rule.
    """
    return _ExplanationBuilder(internals).explanation(part)


class _ExplanationBuilder:
    """Builds the `Explanation` of one program. Call `explanation` once.

    Attributes:
        schemas: the schema of each lowered relation.
        source_rules: the rules before lowering, by `rule_identity`.
        shows_serving: whether to include the rules and collections that serve clients.
        index_users: for each index `(relation, columns)`, the plans that read it, as an ordered set. `rule_plan` fills this dict.
    """

    def __init__(self, internals: EvaluatorInternals) -> None:
        self.internals = internals
        self.lowered = internals.lowered
        self.program = internals.program
        self.schemas = {name: declared.schema for name, declared in self.lowered.relations.items()}
        self.source_rules = {rule_identity(rule): rule for rule in self.program.rules}
        self.shows_serving = True
        self.index_users: dict[tuple[str, tuple[int, ...]], dict[str, None]] = {}

    def explanation(self, part: str | None) -> Explanation:
        """Return the explanation of the collection or rule `part`, or of the whole program if `part` is None."""
        # The rules come first, because describing them fills `index_users`, which the descriptions of the relations need.
        components = [component for component in self.lowered.components if not component.relations[0].startswith(CHECK)]
        # A profile must account for all time, and `part` may name anything.
        self.shows_serving = self.program.unserved is None or part is not None or self.internals.profile is not None
        components = [component for component in components if any(self._is_shown(lowered.rule) for lowered in component.derivations)]
        rules_by_component = [tuple(self.rule_plans(component)) for component in components]
        strata = [
            StratumPlan(
                number,
                self.stratum_title(component),
                tuple(self.relation_plan(name) for name in component.relations if not _is_sink(name)),
                rule_plans,
                component.recursive,
                self.internals.upkeep(component),
                self.internals.bulk(component),
            )
            for number, (component, rule_plans) in enumerate(zip(components, rules_by_component, strict=True), 1)
        ]
        listed = self.lowered.components if self.shows_serving else components
        derived = {name for component in listed for name in component.relations}
        inputs = [self.relation_plan(name) for name in self.lowered.relations if name not in derived and self._is_worth_listing(name)]
        profile = self.internals.profile
        ticks = profile.ticks if profile is not None else None
        complete = Explanation(self.program.name, None, tuple(inputs), tuple(strata), tuple(self.end_of_tick_notes()), ticks)
        return complete if part is None else self.restrict(complete, part)

    def restrict(self, complete: Explanation, part: str) -> Explanation:
        """Filter an explanation down to the collection or rule `part`. Raise `UsageError` if there is no such collection or rule."""

        def is_wanted(rule: RulePlan) -> bool:
            return part in (rule.head, rule.label, rule.label.rpartition(".")[2])

        strata = [evolve(stratum, rules=tuple(filter(is_wanted, stratum.rules))) for stratum in complete.strata]
        strata = [stratum for stratum in strata if stratum.rules or any(relation.name == part for relation in stratum.relations)]
        inputs = tuple(relation for relation in complete.given if relation.name == part)
        if not strata and not inputs:
            valid_names = [*self.program.suggestible_names, *suggestible(rule.label.rpartition(".")[2] for rule in complete.rules)]
            hint = did_you_mean(part, valid_names, "explain() without an argument shows them all")
            raise UsageError(f"{self.program.name} has no collection or rule {part!r}", hint=hint)
        return evolve(complete, part=part, given=inputs, strata=tuple(strata), notes=())

    def stratum_title(self, component: Component) -> str:
        """Return the names of a component's relations. For a sink, say instead whether it holds violations, messages or changes."""
        rule = component.derivations[0].rule
        if not _is_sink(component.relations[0]):
            return ", ".join(map(self.display_name, component.relations))
        if rule.kind == "invariant":
            return f"invariant {rule.label}"
        return f"messages on {rule.head}" if rule.operator == "<~" else f"{rule.head} {rule.operator} …, at the next tick"

    def _is_shown(self, rule: Rule) -> bool:
        """Return whether a rule is listed."""
        if self.shows_serving:
            return True
        source = self.source_rules.get(rule_identity(rule), rule)
        head = self.program.by_name.get(source.head)
        return not is_served(source) and (head is None or not head.served or bool(source.scope))

    def _is_worth_listing(self, name: str) -> bool:
        """Return whether to list an input relation. Every program has `dead_letter`, so it is listed only if it has rows or is read."""
        collection = self.program.by_name.get(name.removesuffix("!"))
        if not self.shows_serving and base_name(name).removesuffix("!") not in self.program.without_serving.by_name:
            return False
        # A hidden temporary without a rule has been replaced by a page.
        if name in (TICK, START) or (collection is not None and collection.form):
            return False
        is_read = any(name in component.inputs for component in self.lowered.components)
        return name != "dead_letter" or is_read or bool(self.internals.relations[name].size)

    # -- relations

    def relation_plan(self, name: str) -> RelationPlan:
        """Describe a relation. The description lists the indexes that some plan needs, and the indexes that already exist."""
        declared = self.lowered.relations[name]
        relation = self.internals.relations.get(name)
        kind = _KINDS[declared.kind]
        collection = self.program.by_name.get(name)
        if collection is not None and collection.kind not in (kind, "temporary"):
            kind = f"{collection.kind}, {kind}"
        if collection is not None and collection.durable:
            kind = f"{'delayed ' if collection.delayed else ''}durable {kind}"
        built = [columns for columns in relation.indexes if isinstance(columns, tuple)] if relation is not None else []
        planned = [columns for indexed_relation, columns in self.index_users if indexed_relation == name]
        index_plans = [self._index_plan(declared, columns, columns in built) for columns in dict.fromkeys([*planned, *built])]
        row_count = relation.size if relation is not None else 0
        return RelationPlan(self.display_name(name), kind, str(declared.schema), row_count, tuple(index_plans))

    def _index_plan(self, declared: DeclaredRelation, columns: tuple[int, ...], is_built: bool) -> IndexPlan:
        column_names = tuple(declared.schema.names[i] for i in columns)
        users = tuple(self.index_users.get((declared.name, columns), ()))
        return IndexPlan(column_names, users, is_built)

    def display_name(self, name: str) -> str:
        """Return a relation's name for users. The markers in an internal name are replaced by words."""
        if name in (TICK, START):
            return "every tick" if name == TICK else "the first tick"
        if KEYS_MARK in name:
            return base_name(name)
        if name.endswith(ELEMENTS_SUFFIX):
            return f"{base_name(name)} (its elements)"
        method, colon, local_name = name.partition(":")
        declared = self.internals.program.by_name.get(name.removesuffix(TOP_SUFFIX).removesuffix("!"))
        if not colon:
            text = name
        elif declared is not None and declared.form:
            # The compiler generated this temporary for an expression such as `len(…)`. Its name is the expression's source, which is clear
            # enough.
            text = local_name
        else:
            text = f"{local_name} (a name in {method})"
        if text.endswith(TOP_SUFFIX):
            return f"{text.removesuffix(TOP_SUFFIX)} (the first by rank)"
        return f"{text[:-1]} (its standing rows)" if text.endswith("!") else text

    # -- rules

    def rule_plans(self, component: Component) -> Iterator[RulePlan]:
        """Describe each rule of a component, except for the generated rules that only copy rows."""
        for derivation in component.derivations:
            if not _is_copy(derivation) and self._is_shown(derivation.rule):
                yield self.rule_plan(derivation, component)

    def rule_plan(self, derivation: LoweredRule, component: Component) -> RulePlan:
        """Describe all plans of one rule, and record in `index_users` which indexes they read."""
        rule = self.source_rules.get(rule_identity(derivation.rule), derivation.rule)
        counts = dict(self.internals.profile.of(derivation)) if self.internals.profile is not None else None
        plans = []
        for driver in drivers_of(derivation, component, self.schemas, self.internals.rederives(derivation)):
            describer = _PlanStepDescriber(self, derivation, component, f"{rule.label} ({driver.title})")
            steps = tuple(describer.steps(driver, rule))
            plans.append(DriverPlan(driver.title, steps, None if counts is None else pop_counts(counts, driver)))
        # The measurements that are still in `counts` belong to no plan above. They get entries without steps.
        for title, forms in OTHER_COUNTS.items():
            variants = [variant for variant in counts or () if variant.form in forms]
            if counts and variants:
                plans.append(DriverPlan(title, counts=sum((counts[variant] for variant in variants), Counts())))
        return RulePlan(rule.label, place_of(rule), rule_source_text(rule, self.program), rule.head, _rule_note(derivation), tuple(plans))

    # -- the end of a tick

    def end_of_tick_notes(self) -> Iterator[str]:
        """Yield sentences that describe the end of a tick.

        There is one for each collection with pending changes, each outgoing channel, and each invariant.
        """
        for name, rules in self.lowered.pending.items():
            if not any(self._is_shown(rule) for rule, _ in rules):
                continue
            operators = ", ".join(dict.fromkeys(rule.operator for rule, _ in rules))
            labels = ", ".join(dict.fromkeys(rule.label for rule, _ in rules))
            yield f"{name} changes at the next tick: {operators} in {labels}"
        for channel, senders in self.lowered.sends.items():
            if not self.shows_serving and channel not in self.program.without_serving.by_name:
                continue
            occasions = ["when they appear" for standing, _ in senders if standing]
            occasions += ["in every tick that derives them" for _, transient in senders if transient]
            yield f"{channel} sends rows {' or '.join(dict.fromkeys(occasions))}"
        for rule in (rule for rule, _ in self.lowered.invariants if self._is_shown(rule)):
            source_rule = self.source_rules.get(rule_identity(rule), rule)
            text = rule_source_text(source_rule, self.program)
            yield f"{rule.label} must find no rows:" + ("\n" + indent(text, "    ") if "\n" in text else f" {text}")


class _PlanStepDescriber:
    """Describes the steps of one plan of one rule in words. Call `steps` once.

    Args:
        builder: the builder of the whole explanation. The describer adds to its `index_users`.
        derivation: the lowered rule.
        component: the component that has the rule.
        plan_name: the name under which this plan is listed as a user of an index.

    Attributes:
        display_names: the name to show for each generated variable.
    """

    def __init__(self, builder: _ExplanationBuilder, derivation: LoweredRule, component: Component, plan_name: str) -> None:
        self.builder = builder
        self.layouts = builder.internals.layouts
        self.component = component
        self.derivation = derivation
        self.plan_name = plan_name
        self.written = WrittenForms(derivation.rule)
        self.display_names: dict[str, str] = {}

    def steps(self, driver: RuleDriver, rule: Rule) -> Iterator[StepPlan]:
        """Plan the rule for one driver, and describe each step. `rule` is the rule before lowering."""
        # In the plan "after a deletion", the variables `·head_0`, `·head_1`, … hold the columns of the row that is checked.
        head_columns = self.builder.schemas[self.derivation.head].names
        head_names = {f"·head_{i}": f"row.{column}" for i, column in enumerate(head_columns)}
        self.display_names = _readable_names(driver.body) | head_names
        if driver.body is self.derivation.query.body:
            steps = plan_of_rule(self.derivation, self.layouts, driver.driver)
        else:
            steps = plan(driver.body, self.layouts, driver.driver, driver.bound)
        described = [self._with_computed_keys(step, driver, self.describe(step, driver.body)) for step in steps]
        if self.derivation.standing and any(map(self.layouts.is_loop, steps)):
            # The checks come before any other step. A plan for all rows has no step `drive`.
            drive = [described.pop(i) for i, step in enumerate(steps) if isinstance(step, Drive)]
            yield from self._with_checks(driver, drive)
        yield from described
        yield from map(self._page_step, pages_in(self.derivation.query))
        if driver.last:
            yield StepPlan(driver.last)
        else:
            yield from self.head_steps(rule)

    def _with_checks(self, driver: RuleDriver, drive: list[StepPlan]) -> Iterator[StepPlan]:
        """Yield the step that takes the changed rows, followed by the checks that drop some of them (see `views/flipped_keys.py`)."""
        query = self.derivation.query
        has_own_rows = not driver.stages or (drive and all(stage.path == () for stage in driver.stages))
        yield from drive if has_own_rows else [StepPlan(f"drive Δ{base_name(driver.changed)}")]
        for stage in driver.stages:
            yield from self._stage_steps(stage)
        if driver.driver is not None and driver.driver < len(query.body) and scan_test(query, driver.driver, self.builder.schemas):
            yield StepPlan("skip an upsert that changes neither the joined columns nor the result of a test", drive[0].line)

    def _stage_steps(self, stage: Stage) -> Iterator[StepPlan]:
        """Describe how changed rows lead to the keys of a test, and the check whether its answer has flipped for them."""
        scan = stage.test.scan
        if stage.path is None:
            yield StepPlan(f"scan {self.builder.display_name(scan.collection)}", scan.span.line)
        for hop in stage.path or ():
            name = self.builder.display_name(hop.relation)
            columns = ", ".join(self.builder.schemas[hop.relation].names[i] for i in hop.columns)
            if not hop.is_key:
                self.builder.index_users.setdefault((hop.relation, hop.columns), {})[self.plan_name] = None
            yield StepPlan(f"find {name} by key: {columns}" if hop.is_key else f"probe {name} by index: {columns}", scan.span.line)
        if stage.test.site is not None and any(map(is_inlined_subquery, stage.test.site.enclosing)):
            # The test of an inlined subquery consists of generated code, which would mean nothing to the reader.
            yield StepPlan("skip unless this changes what the nested query reads", scan.span.line)
        elif stage.test.asked is not None:
            self.display_names = _readable_names(stage.test.site.clauses or () if stage.test.site else ()) | self.display_names
            yield StepPlan(f"skip unless the answer has flipped: {self.text(stage.test.asked)}", scan.span.line)

    def _with_computed_keys(self, step: Step, driver: RuleDriver, described: StepPlan) -> StepPlan:
        """Add a warning to a step that scans a relation because the rule computes a key from its rows."""
        if not isinstance(step, ScanAll) or not self.layouts.is_loop(step):
            return described
        keys = ", ".join(dict.fromkeys(map(self.text, computed_keys(self.derivation.query, driver.changed, step.scan))))
        name = base_name(step.scan.collection)
        warning = (
            f"this scans all of {name} because there is no index on {keys}; to avoid the scan, store that value in a column of a scratch"
        )
        return evolve(described, warning=warning) if keys else described

    def describe(self, step: Step, enclosing: tuple[Clause, ...]) -> StepPlan:
        """Describe one step.

        If it reads an index, add this plan to the users of that index. `enclosing` holds the clauses that bind the step's variables.
        """
        match step:
            case Drive(scan):
                return StepPlan(f"drive {self._variable_prefix(scan)}Δ{base_name(scan.collection)}", scan.span.line)
            case ScanAll(scan, None):
                return StepPlan(f"scan {self._scan_text(scan)}", scan.span.line)
            case ScanAll(scan, Deadline() as deadline):
                return StepPlan(f"await {self._scan_text(scan)} by time: {self.text(deadline.test)}", scan.span.line)
            case Find(scan, key):
                columns = self.builder.lowered.relations[scan.collection].schema.key_indexes
                return StepPlan(f"find {self._scan_text(scan)} by key: {self._equalities_text(scan, columns, key)}", scan.span.line)
            case Probe(scan, columns, values):
                self.builder.index_users.setdefault((scan.collection, columns), {})[self.plan_name] = None
                return StepPlan(f"probe {self._scan_text(scan)} by index: {self._equalities_text(scan, columns, values)}", scan.span.line)
            case Flatten(iterate) if assignment := self.written.assignment(str(iterate.target)):
                return StepPlan(f"assign {assignment}", iterate.span.line)
            case Flatten(iterate):
                variable = target_text(iterate.target, self.display_names)
                return StepPlan(f"unnest {variable} in {self.text(iterate.source)}", iterate.span.line)
            case Test(Condition(Python("_0 == _1", (left, right))) as condition) if left == right:
                return StepPlan(f"test that {self.text(left)} isn't NaN", condition.span.line)
            case Test(condition):
                inner_steps = tuple(self._subquery_steps(condition.test, enclosing))
                return StepPlan(f"test {self.text(condition.test)}", condition.span.line, inner_steps)
        raise AssertionError(step)

    def _page_step(self, page: Page) -> StepPlan:
        """Describe how the rule reads a page."""
        order = page.order
        scan = page.scan
        self.display_names[ORDERED_ROW] = scan.target if isinstance(scan.target, str) else "row"
        text = f"page {self._scan_text(scan)} by ordered index: {', '.join(map(self.text, order.sort_by))}"
        if order.group_columns:
            text += f" for one {', '.join(self.builder.schemas[scan.collection].names[i] for i in order.group_columns)}"
        start = "from the end" if page.descending else "from the start"
        if page.limits:
            start = "within a range"
        return StepPlan(f"{text}, {start}, up to {self.text(page.length)} items", scan.span.line)

    def head_steps(self, rule: Rule) -> Iterator[StepPlan]:
        """Describe the last steps of a plan: the grouping, if the rule aggregates, and then what happens to the derived row."""
        query = self.derivation.query
        row = f"({', '.join(self.text(expression) for expression in query.head)})"
        line = query.span.line
        if self.derivation.aggregates:
            group_columns = [self.text(expression) for expression in query.head if not has_aggregate(expression)]
            by = f" by {', '.join(group_columns)}" if group_columns else ""
            yield StepPlan("rank within the partition" if ranks_rows(query) else f"group{by}", line)
        inner_steps = tuple(step for column in query.head for step in self._subquery_steps(column, query.body))
        if KEYS_MARK in self.derivation.head:
            rule = self.derivation.rule
        target = self.builder.display_name(rule.head)
        action_by_operator = {
            "<=": f"insert {row} into {target}",
            "=": f"insert {row} into {target}",
            "<+": f"insert at the next tick {row} into {target}",
            "<+-": f"upsert at the next tick {row} into {target}",
            "<-": f"delete at the next tick {row} from {target}",
            "<~": f"send {row} on {target}",
        }
        yield StepPlan(f"violated by {row}" if rule.kind == "invariant" else action_by_operator[rule.operator], line, inner_steps)

    def text(self, expression: Expression) -> str:
        """Return an expression as the user wrote it. Generated variables, such as those of lookups, get readable names."""
        text = expression_text(rebuild(expression, self._with_display_names), self.derivation.rule, self.builder.program)
        # The other steps of the plan have the generated variables too, so they must keep their names here.
        return self.written.expression(text, renames=False)

    def _with_display_names(self, node: Any) -> Any:
        """Return one node of an expression with readable names. A generated variable is renamed, and a relation's name loses its "!"."""
        if isinstance(node, Page):
            return node.lookup
        if isinstance(node, Member) and node.collection.endswith(ELEMENTS_SUFFIX):
            return as_written(node, len(self.builder.schemas[node.collection].key_indexes))
        if isinstance(node, RowVariable | Variable) and node.name in self.display_names:
            node = evolve(node, name=self.display_names[node.name])
        elif isinstance(node, RowVariable | Variable) and node.name.startswith("·"):  # The plan has left out the `for` that binds it.
            node = evolve(node, name=node.name.lstrip("·").rpartition("_")[0] or "row")
        if hasattr(node, "collection") and isinstance(node.collection, str) and node.collection.endswith("!"):
            node = evolve(node, collection=node.collection[:-1])
        return node

    def _subquery_steps(self, expression: Expression, enclosing: tuple[Clause, ...]) -> Iterator[StepPlan]:
        """Plan each `any(…)` in a condition, and describe its steps."""
        for node in walk(expression):
            if isinstance(node, Exists):
                visible = frozenset(_bound_names(enclosing)) - frozenset(_bound_names(node.body))
                outer_names = frozenset(free_names(node)) & visible
                steps = plan(node.body, self.layouts, bound=outer_names, around=enclosing)
                described = [self.describe(step, (*enclosing, *node.body)) for step in steps]
                position, scan = resumable_scan(node, steps, self.derivation, self.layouts) or (0, None)
                if scan is not None and self.layouts.relations[scan.relation].kind is not RelationKind.TRANSIENT:
                    described[position] = self._resumed_step(described[position], node, scan)
                yield from described

    def _resumed_step(self, loop: StepPlan, test: Exists, scan: ResumableScan) -> StepPlan:
        """Add to the first loop of an existence test what it remembers, and a warning if it has to start again for each binding."""
        if scan.is_lasting:
            loop = evolve(loop, text=f"{loop.text}, without the rows that failed before")
        asked = [value for value in scan.question if free_names(value).keys() <= free_names(test).keys()]
        if not asked:
            return loop
        warning = f"no index answers the test, so it may read all these rows for each different {', '.join(map(self.text, asked))}"
        # An aggregate can't read the recursion that it is part of.
        is_in_recursion = not {scan.relation, *(name for name, _ in scan.others)}.isdisjoint(self.component.relations)
        return evolve(loop, warning=warning, cheaper="" if is_in_recursion else cheaper_test(test, self.text))

    def _equalities_text(self, scan: Scan, columns: Iterable[int], values: Iterable[Expression]) -> str:
        """Return the values that a lookup requires in `columns`, as in "src = l.dst, dst = row.dst"."""
        names = self.builder.lowered.relations[scan.collection].schema.names
        return ", ".join(f"{names[i]} = {self.text(value)}" for i, value in zip(columns, values, strict=True))

    def _scan_text(self, scan: Scan) -> str:
        """Return the variable and the relation of a scan, as in "p of path"."""
        return f"{self._variable_prefix(scan)}{self.builder.display_name(scan.collection)}"

    def _variable_prefix(self, scan: Scan) -> str:
        """Return "p of " for a scan with the variable `p`. Return "" if the variable is `_`, or only repeats the relation's name."""
        variable = target_text(scan.target, self.display_names)
        return "" if variable in ("_", base_name(scan.collection)) else f"{variable} of "


def place_of(rule: Rule) -> str:
    """Return a rule's file and line, as in "routes.py:12".

    If a stage (a compiler pass) generated the rule, the stage's name follows in parentheses.

    A file below the working directory is shown with its relative path, and any other file with its name only.
    A rule in a notebook is shown with its line in the cell.
    """
    path = os.path.abspath(rule.span.file)
    stage = f" ({rule.made[-1]})" if rule.made else ""
    if cell_name(rule.span.file) is not None:
        return f"{rule.span}{stage}"
    is_below_cwd = path.startswith(os.path.join(os.getcwd(), ""))
    file = relative_path(path) if is_below_cwd else os.path.basename(rule.span.file)
    return f"{file}:{rule.span.line}{stage}"


def _rule_note(derivation: LoweredRule) -> str:
    """Return the remark for a rule that derives transient rows, which last for one tick. For any other rule, return ""."""
    if derivation.overlays:
        return f"again, for the transient rows of {', '.join(sorted(derivation.overlays))}"
    return "" if derivation.standing else "transient: from the rows of this tick"


def _is_copy(derivation: LoweredRule) -> bool:
    """Return whether this is the generated rule that copies the persistent rows of a scratch, `name!`, into `name`."""
    match derivation.query.body:
        case (Scan(tuple(), collection),):
            return collection == f"{derivation.head}!"
    return False


def _is_sink(relation: str) -> bool:
    """Return whether a derived relation collects messages, pending changes or violations. No rule reads such a relation."""
    return relation.startswith("·")


def _bound_names(body: Iterable[Clause]) -> Iterator[str]:
    """Yield the variables that the `for` clauses of a body bind."""
    for clause in body:
        yield from target_names(getattr(clause, "target", "_"))


def _readable_names(body: Iterable[Clause]) -> dict[str, str]:
    """Return a readable name for each generated variable that a scan in `body` binds.

    The planner generates three kinds of names. `·y_1` is the user's variable `y` from a subquery, and is shown as `y`.
    `·row_1` is an unnamed row, and `link_0_` is the row of a lookup. Both are shown with the name of their collection.
    """
    used_names = set(_bound_names(body))
    readable: dict[str, str] = {}
    for clause in body:
        if not isinstance(clause, Scan):
            continue
        for name in target_names(clause.target):
            is_generated = name.startswith("·") or (name.endswith("_") and isinstance(clause.target, str))
            if not is_generated:
                continue
            candidate = ""
            if name.startswith("·") and not name.startswith("·row_"):
                candidate = name.lstrip("·").rpartition("_")[0]
            if not candidate:
                candidate = base_name(clause.collection).replace(".", "_")
            if not candidate.isidentifier():
                candidate = "value"
            while candidate in used_names:
                candidate += "'"
            used_names.add(candidate)
            readable[name] = candidate
    return readable
