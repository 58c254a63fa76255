"""Chooses how to keep one component of a program up to date with its inputs, and runs the updates.

A component is a group of relations that depend on each other; most have just one relation. An update has two phases:

1. Standing rules, whose rows persist from tick to tick, process the changes of their inputs. They maintain views (`counting.py`,
   `recursion.py`) or add rows to tables (`insert_only_table_maintenance.py`).
2. Transient rules derive the rows that last only for this tick.

An *overlay* is a scratch with both kinds of rows. `planning/rule_lowering.py` explains how an overlay's rules are split into standing and
transient rules.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from itertools import islice
from typing import Protocol

from bloompy.engine.planning.rule_lowering import Component, LoweredRule
from bloompy.engine.rows.relation import Conflict, Relation, RelationKind
from bloompy.engine.rows.tick_types import PlainRow
from bloompy.engine.rule_codegen.function_variants import FunctionVariant
from bloompy.engine.rule_codegen.shared_closure_factories import Derive, Workspace
from bloompy.engine.rule_codegen.single_rule_runner import RuleRunner
from bloompy.engine.views.counting import CountedView, Touch
from bloompy.engine.views.insert_only_table_maintenance import DerivedTable
from bloompy.engine.views.lattice_merge import LatticeView
from bloompy.engine.views.mixed_lifetime_scratches import OverlayCopier
from bloompy.engine.views.numpy_threshold import BackendChoice, ColumnarBackend
from bloompy.engine.views.recursion import RecursiveViews
from bloompy.engine.views.table_size import TableSizeView
from bloompy.engine.views.top_n import TopNView


class ViewMaintainer(Protocol):
    """A strategy that keeps the standing rows of one relation up to date. If the tick fails, it must also undo its own state.

    Attributes:
        upkeep: a description of the strategy, for `explain()`.
    """

    upkeep: str

    def update(self, first: bool) -> None:
        """Bring the relation up to date with its inputs. If `first` is True, compute it from scratch."""

    def reset(self) -> None:
        """Forget all state, as in a new instance."""


def drivers(runner: RuleRunner) -> Iterable[tuple[int | None, Sequence[PlainRow]]]:
    """Yield the arguments for each run of a transient rule in this tick.

    Each item is a pair: the position of a scan (a `for` in the rule), and the rows that this scan reads instead of its whole relation.

    Most rules run once in full, which is the pair `(None, ())`. The exception is the transient copy of a standing rule that reads overlays.
    The copy only processes the transient rows of the overlays that it scans. But if an expression such as `x in self.c` reads an overlay
    with transient rows, the copy runs in full instead.
    """
    if not runner.possible():
        return
    overlays = runner.derivation.overlays
    if not overlays or any(runner.workspace.relations[name].transient for name in runner.overlays_in_expressions):
        yield None, ()
        return
    for position, relation in runner.scans:
        if relation.name in overlays and relation.transient:
            yield position, list(relation.transient)


class ComponentFixpoint:
    """One component of an instance, with the strategies that keep it up to date.

    The evaluator calls `update` in each tick in which one of its triggers has changed (see `planning/component_triggers.py`).

    Args:
        component: the relations and their rules.
        workspace: the relations and settings of the instance.
        compile: returns a generated function for a rule.
        touch: must be called with each relation that changes.
        conflict: builds the error for two different rows with the same key.
        backend: fills large views with numpy.
        is_single_transient: whether the component is one plain transient relation, whose rules each run once and in full.

    Attributes:
        inside: the names of the component's relations.
        runners: all rules of the component.
        transient: the transient rules.
        recursive: the rules that read a relation of the component, and so may need several rounds.
        overlays: the relations that hold both standing and transient rows.
        lattice_relations: the relations with lattice columns.
        parts: the strategies for standing rows, other than recursion.
        recursion: the strategy for recursive standing rules. It exists even if the component has no such rules, because it also runs the
            transient rules. A single transient relation and a single view lack this attribute, `inside`, `recursive` and
            `lattice_relations`.
        recursive_view_rules: the standing rules that `recursion` maintains.
        backend_choice: decides whether numpy fills the views. None if numpy is never used for them.
    """

    def __init__(
        self,
        component: Component,
        workspace: Workspace,
        compile: Callable[[LoweredRule, FunctionVariant], Derive],
        touch: Touch,
        conflict: Conflict,
        backend: ColumnarBackend,
        is_single_transient: bool,
    ) -> None:
        relations = [workspace.relations[name] for name in component.relations]
        self.touch = touch
        self.conflict = conflict
        self.runners = [RuleRunner.of(derivation, workspace, compile) for derivation in component.derivations]
        self.transient = [runner for runner in self.runners if not runner.derivation.standing]
        self.component = component
        self.relations = relations
        self.parts: list[ViewMaintainer] = []
        self.overlays: Sequence[Relation] = ()
        self.recursive_view_rules: Sequence[RuleRunner] = ()
        self.backend_choice: BackendChoice | None = None
        if is_single_transient:
            # A large program has hundreds of these components. They need no strategy, so a new instance builds none.
            self.update = self._update_single_transient  # type: ignore[method-assign]
        else:
            self._choose_strategies(backend)

    def _choose_strategies(self, backend: ColumnarBackend) -> None:
        """Create the strategies for a component that is more than a single transient relation."""
        component = self.component
        relations = self.relations
        touch = self.touch
        conflict = self.conflict
        standing = [runner for runner in self.runners if runner.derivation.standing]
        self.overlays = [relation for relation in relations if relation.kind is RelationKind.OVERLAY]

        # The relation `name!` holds the standing rows of the overlay `name`. If `name!` belongs to an earlier component, an `OverlayCopier`
        # replaces the rule `name <= name!`.
        copied = [overlay for overlay in self.overlays if overlay.base not in relations]
        self.parts += [OverlayCopier(overlay, touch, conflict) for overlay in copied]
        view_rules = [runner for runner in standing if runner.head not in copied]
        if view_rules and view_rules[0].derivation.top_ranks:
            self.parts.append(TopNView(relations[0], relations[1], view_rules[0], touch, conflict))
        elif view_rules and view_rules[0].derivation.is_table_size:
            self.parts.append(TableSizeView(view_rules[0], touch))
        elif view_rules and not component.recursive:
            view_class = LatticeView if relations[0].lattice_schema is not None else CountedView
            maintainer_class = DerivedTable if relations[0].kind is RelationKind.TABLE else view_class
            self.parts.append(maintainer_class(relations[0], view_rules, touch, conflict))

        # Views that always have only a few rows, views of top rows, and the elements of sets are never filled with numpy.
        derivations = [runner.derivation for runner in view_rules if not runner.derivation.lists_elements]
        fillable = [rule for rule in derivations if not (rule.small_inputs == () or rule.is_table_size or rule.top_ranks)]
        self.backend_choice = backend.backend_choice(fillable)
        for part in self.parts:
            if type(part) is CountedView:  # This excludes the subclass `LatticeView`.
                part.backend_choice = self.backend_choice

        # For speed, in two common cases we replace `update` with a specialised method that skips the general checks.
        if len(self.parts) == 1 and not (component.recursive or self.transient or self.overlays):
            # Most of these components are a single view.
            self.update = self.parts[0].update  # type: ignore[method-assign]
            return

        self.recursion = RecursiveViews(relations, view_rules if component.recursive else [], touch, conflict)
        if component.recursive:
            self.recursion.backend_choice = self.backend_choice
        self.inside = self.recursion.inside
        self.recursive_view_rules = self.recursion.runners
        self.recursive = [*self.recursion.recursive, *(runner for runner in self.transient if self._reads_inside(runner))]
        self.lattice_relations = self.recursion.lattice_relations
        if self.recursion.runners and not (self.parts or self.recursion.tables or self.transient or self.overlays):
            self.update = self._update_recursion  # type: ignore[method-assign]

    @property
    def has_state(self) -> bool:
        """Whether `reset` has anything to forget. Most components are a single transient relation, and keep nothing between ticks."""
        return bool(self.parts or self.component.recursive) or self.backend_choice is not None

    def reset(self) -> None:
        """Forget all state of the strategies, as in a new instance."""
        for part in self.parts:
            part.reset()
        if self.component.recursive:
            self.recursion.clock = 0
        if self.backend_choice is not None:
            self.backend_choice.reset()

    @property
    def upkeep(self) -> str:
        """A text for `explain()` that says how the component's standing and transient rows are computed."""
        descriptions = [part.upkeep for part in self.parts]
        descriptions += [self.recursion.upkeep] if self.recursive_view_rules else []
        descriptions += ["transient rows are derived in every tick"] if self.transient else []
        return "; ".join(dict.fromkeys(descriptions))

    @property
    def bulk(self) -> str:
        """A text for `explain()` that says whether numpy fills the views, or why not. It is "" if numpy is never considered."""
        return self.backend_choice.description if self.backend_choice is not None else ""

    def rederives(self, runner: RuleRunner) -> bool:
        """Return whether, after a deletion, this rule is used to check row by row what can still be derived.

        `explain()` shows this.
        """
        if runner in self.recursive_view_rules:
            return self.recursion.ranked
        fills_table = any(isinstance(part, DerivedTable) for part in self.parts)
        return fills_table and runner.derivation.standing and runner.checkable

    def update(self, first: bool) -> None:
        """Bring the component up to date with its inputs. If `first` is True, compute it from scratch."""
        for part in self.parts:
            part.update(first)
        if self.recursion.runners:
            self.recursion.update(first, {table.name: list(table.inserted) for table in self.recursion.tables if table.inserted})
        if self.transient or self.overlays:
            self._update_transient()

    def update_standing(self, first: bool) -> None:
        """Update only the standing rows, and insert the transient rows that were staged for overlays.

        The generated tick function calls this method, and runs the transient rules itself.
        """
        for part in self.parts:
            part.update(first)
        for view in self.overlays:
            if view.transient:
                view.place(view.transient, self.touch, self.conflict)

    def _update_single_transient(self, first: bool) -> None:
        """Update a component that is one transient relation without recursion, by running each rule once."""
        head = self.relations[0]
        staged_count = len(head.rows)  # These rows came from outside, and are already recorded as inserted.
        try:
            for runner in self.transient:
                # Skipping the rule also postpones its planning, so the planner sees the table sizes of the first real use.
                if runner.possible():
                    start = len(head.rows)
                    runner.run_in_full(head.rows)
                    if runner.running_counts is not None:
                        runner.count(len(head.rows) - start)
        finally:
            # Even if a rule raises, the rows derived so far must be recorded, so that the rollback removes them.
            if len(head.rows) > staged_count:
                self.touch(head)
                head.added(list(islice(head.rows.values(), staged_count, None)))

    def _update_recursion(self, first: bool) -> None:
        """Update a component that consists only of recursive views."""
        self.recursion.update(first, {})

    def _reads_inside(self, runner: RuleRunner) -> bool:
        """Return whether a rule reads a relation of this component."""
        return any(reference.collection in self.inside for reference in runner.derivation.references)

    # -- transient rules

    def _update_transient(self) -> None:
        """Run the transient rules to their fixpoint. The standing rows must be up to date."""
        # Semi-naive evaluation starts from the rows that this tick has already put into the component's relations.
        fresh = {
            relation.name: list(relation.inserted)
            for relation in self.relations
            if relation.inserted and relation.kind in (RelationKind.TRANSIENT, RelationKind.TABLE)
        }
        for view in self.overlays:
            if view.transient:
                fresh[view.name] = view.place(view.transient, self.touch, self.conflict)
        for runner in self.transient:
            for driver, driven in drivers(runner):
                # `close` below handles the runs that start from a relation of this component.
                if driver is None or dict(runner.scans)[driver].name not in self.inside:
                    self.recursion.derive(runner, driver, driven, fresh)
        self.recursion.close(self.recursive, fresh)
        # A standing row that this tick has deleted may have been derived again through a table. Then the row has not changed.
        if self.recursion.tables:
            for relation in self.relations:
                relation.net()
        for relation in self.lattice_relations:
            relation.net()
