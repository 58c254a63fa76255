"""Builds the relations of one instance, and connects them with the updates that read them.

An *update* is one step of a tick, such as evaluating a component. When a relation changes, it *wakes* (schedules) the updates that read it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import partial
from typing import TYPE_CHECKING

from bloompy.engine.columnar.lazy_relation import LazyRelation
from bloompy.engine.incremental.key_conflicts import KeyConflicts
from bloompy.engine.incremental.relation_setup import create_relations
from bloompy.engine.incremental.rule_binding import RuleFunctions
from bloompy.engine.planning.query_planner import MeasuredSizes
from bloompy.engine.rows import packed_pages
from bloompy.engine.rows.relation import Relation
from bloompy.engine.rows.rule_tally import RuleCounts
from bloompy.engine.rows.scan_progress import ScanProgress
from bloompy.engine.rows.tick_agenda import TickAgenda, Update
from bloompy.engine.rows.tick_types import Environment
from bloompy.engine.rule_codegen.prepared_program import prepared as prepared_for
from bloompy.engine.rule_codegen.runtime_support import TickConstants
from bloompy.engine.rule_codegen.shared_closure_factories import Workspace
from bloompy.engine.rule_codegen.single_rule_runner import RuleRunner, forget_sized_plans
from bloompy.engine.views.component_update import ComponentFixpoint
from bloompy.engine.views.numpy_threshold import ColumnarBackend
from bloompy.language.ir.nodes import Program, Rule

if TYPE_CHECKING:
    from bloompy.engine.explain.explanation_builder import EvaluatorInternals
    from bloompy.engine.explain.profile import Profile


class UpdateGraph:
    """The relations and components of one compiled program. Ticks change the rows, but never assign an attribute of this object.

    Args:
        program: the collections and rules.
        environment: the address, params and options of the instance.
        staged_views: the scratches that get rows both from rules and from callers.
        constants: the values of `self.now`, `self.step` and `self.rand` in rules.
        profile: measures each call of a rule. None turns that off.
        pack: whether relations may store their rows in compact form.
        explains: whether provenance will read the hidden temporaries.

    Attributes:
        agenda: all updates. The components come first, so the number of a component is also the number of its update.
        fixpoints: the components, in the order of evaluation. Most rules of a large program wait for an input that may never come.
            So a component that is not in `first_updates` is None until somebody calls `fixpoint`.
        views: the relations that follow from tables alone.
        first_updates: the updates that the first tick must run even if nothing wakes them. Each other update has nothing to do unless
            some transient relation has rows. Such rows wake the update, in the first tick as in any other.
        conflict: builds the error for two different rows with the same key.
    """

    def __init__(
        self,
        program: Program,
        environment: Environment,
        staged_views: frozenset[str],
        constants: TickConstants,
        profile: Profile | None,
        pack: bool,
        explains: bool,
    ) -> None:
        self.program = program
        self.environment = environment
        self.staged_views = staged_views
        self._profile = profile
        prepared = self.prepared = prepared_for(program, staged_views, environment.debug, environment.parameters, explains)
        self.views = prepared.standing_views
        relations = self.relations = create_relations(prepared, environment, pack)
        agenda = self.agenda = TickAgenda()
        self._sizes = MeasuredSizes(relations)
        layouts = prepared.layouts(environment.parameters, self._sizes)
        self.workspace = Workspace(relations, prepared.schemas, layouts, environment, constants, agenda, prepared.sites)

        conflicts = KeyConflicts(prepared, self.fixpoint)
        self.conflict = conflicts.error
        self._functions = RuleFunctions(prepared, self.workspace, conflicts, profile)
        self._backend = ColumnarBackend(relations, layouts, environment)
        self._running_counts: RuleCounts | None = None
        # All components share these bound methods, which saves the garbage collector two objects for each.
        self._compile = self._functions.function
        self._touch = agenda.touch

        triggers = prepared.triggers
        for name, numbers in triggers.wakes.items():
            relations[name].wakes = numbers
        self.fixpoints: list[ComponentFixpoint | None] = [None] * len(prepared.lowered.components)
        create_and_update = self._create_and_update
        for number in range(len(self.fixpoints)):
            agenda.add(partial(create_and_update, number))
        self.first_updates = set(triggers.first_updates)
        self._stateful_fixpoints = [fixpoint for fixpoint in map(self.fixpoint, triggers.first_updates) if fixpoint.has_state]

    def fixpoint(self, number: int) -> ComponentFixpoint:
        """Return a component, and create it on first use. A component that is created late has no state, so it has missed nothing."""
        fixpoint = self.fixpoints[number]
        if fixpoint is None:
            component = self.prepared.lowered.components[number]
            is_single = number in self.prepared.triggers.single_transients
            fixpoint = ComponentFixpoint(component, self.workspace, self._compile, self._touch, self.conflict, self._backend, is_single)
            for runner in fixpoint.runners:
                runner.running_counts = self._running_counts
            self.fixpoints[number] = fixpoint
            self.agenda.updates[number] = fixpoint.update
        return fixpoint

    def _create_and_update(self, number: int, first: bool) -> None:
        """Stand in the agenda for the update of a component that does not exist yet."""
        self.fixpoint(number).update(first)

    def count_in(self, counts: RuleCounts) -> None:
        """Make each rule add the number of its new rows to `counts`."""
        self._running_counts = counts
        for fixpoint in filter(None, self.fixpoints):
            for runner in fixpoint.runners:
                runner.running_counts = counts

    def add_final_update(self, update: Update, inputs: list[Relation]) -> None:
        """Append an update that runs after all components, in each tick in which one of the relations `inputs` changes."""
        number = self.agenda.add(update)
        for relation in inputs:
            relation.wakes = (*relation.wakes, number)
            if not relation.is_all_transient:
                self.first_updates.add(number)

    def can_reset(self) -> bool:
        """Return whether `reset` would make this graph equal to that of a new evaluator."""
        return not (self.staged_views or self._profile or LazyRelation in map(type, self.relations.values()))

    def reset(self) -> None:
        """Drop all rows, and the plans that depend on the sizes of tables. The results of earlier reads stay valid."""
        for relation in self.relations.values():
            if relation.rows or relation.indexes:
                relation.reset()
        for fixpoint in self._stateful_fixpoints:
            fixpoint.reset()
        forget_sized_plans(self.workspace)
        self._sizes.forget()

    def arrange_large_relations(self) -> None:
        """Pack and index the large relations now. Otherwise the first change of a loaded table would pay for that."""
        for name in (*self.prepared.packed, *(order.collection for order in self.prepared.orders.values())):
            if self.relations[name].size >= packed_pages.LEAST:
                self.relations[name].finish()

    def drop_computed_indexes(self, components: Iterable[int]) -> None:
        """Drop the indexes of some components that hold the results of a function, because that function may have changed."""
        for relation in self.relations.values():
            for name in [name for name, index in relation.indexes.items() if isinstance(index, ScanProgress)]:
                del relation.indexes[name]
        rules = (rule for number in components for rule in self.prepared.lowered.components[number].derivations)
        for order in (order for rule in rules for order in rule.orders if order.scope):
            self.relations[order.collection].indexes.pop(repr(order), None)

    def rule_runners(self) -> list[RuleRunner]:
        """Return the runners of all rules."""
        return [runner for number in range(len(self.fixpoints)) for runner in self.fixpoint(number).runners]

    def compile_ahead(self, wanted: Callable[[Rule], bool]) -> None:
        """Compile the wanted rules into the cache of the prepared program."""
        # The sizes of this instance remember their first measurement, which must not be one of empty tables.
        layouts = self.prepared.layouts(self.environment.parameters, self._sizes.copy())
        self._functions.compile_ahead([derivation for derivation in self.prepared.derivations if wanted(derivation.rule)], layouts)

    def internals(self) -> EvaluatorInternals:
        """Return the internal state that `explain` describes."""
        from bloompy.engine.explain.explanation_builder import EvaluatorInternals  # imported late, because few programs need it

        fixpoints = {id(component): self.fixpoint(number) for number, component in enumerate(self.prepared.lowered.components)}
        # After a deletion, the evaluator runs these rules backwards: it starts from a head row, and checks whether the rule still derives
        # it.
        run_backwards = {
            id(runner.derivation) for fixpoint in fixpoints.values() for runner in fixpoint.runners if fixpoint.rederives(runner)
        }
        return EvaluatorInternals(
            self.program,
            self.prepared.lowered,
            self.workspace.layouts.for_inspection(),
            self.relations,
            upkeep=lambda component: fixpoints[id(component)].upkeep,
            rederives=lambda derivation: id(derivation) in run_backwards,
            bulk=lambda component: fixpoints[id(component)].bulk,
            profile=self._profile,
        )
