"""Holds all state of an instance that depends on how its program was compiled, and carries it over to a new compilation.

A scratch that is derived only from tables is compiled as a standing view. When a caller first inserts a row into it, the scratch gets
transient rows too. That changes how the scratch, and everything that reads it, must be evaluated. So the evaluator compiles the program
again, and gets a second `InstanceState`. If that tick fails, the evaluator goes on with the first one.
"""

from __future__ import annotations

from collections.abc import Callable

from bloompy.engine.incremental.backlog import Backlog
from bloompy.engine.incremental.fast_path import FastPath
from bloompy.engine.incremental.next_state_check import NextStateCheck
from bloompy.engine.incremental.relation_setup import copy_standing_rows, copy_transient_rows
from bloompy.engine.incremental.transaction import Transaction
from bloompy.engine.incremental.update_graph import UpdateGraph
from bloompy.engine.rows.rule_tally import RuleTally
from bloompy.errors import InvariantViolation


class InstanceState:
    """An `UpdateGraph` with the objects that run its ticks. They are created together, and none of them is ever replaced.

    Args:
        graph: new, empty relations with their components.
        report_violation: gets each violation of an invariant.
        warm_up_ticks: how many ticks after the first must run on the general path.

    Attributes:
        durable_tables: the last step of a tick that does not look ahead.
        next_state_check: the last step of a tick that does. The evaluator creates it when it is first needed.
    """

    def __init__(self, graph: UpdateGraph, report_violation: Callable[[InvariantViolation], None], warm_up_ticks: float) -> None:
        self.graph = graph
        self.transaction = Transaction(graph, report_violation)
        self.carried = self.transaction.carried
        self.durable_tables = self.transaction.durable
        self.next_state_check: NextStateCheck | None = None
        self.backlog = Backlog(graph)
        self.fast_path = FastPath(graph, self.transaction, warm_up_ticks)

    def reset(self, warm_up_ticks: float) -> None:
        """Go back to the state before the first tick."""
        self.graph.reset()
        self.transaction.reset()
        self.backlog.reset()
        self.fast_path.reset(warm_up_ticks)

    def count_in(self, tally: RuleTally) -> None:
        """Make all rules count their new rows in a tally, on both paths."""
        self.fast_path.count_in(tally.running_counts)
        self.transaction.tally = tally
        self.graph.count_in(tally.running_counts)

    def check_names(self) -> None:
        """Discard all results that depend on a Python function or constant that has changed."""
        watch = self.backlog.watch
        if watch is not None and not watch.is_unchanged():
            self.backlog.distrust(watch.take_affected_components())
            self.fast_path.forget_selections()

    def inherit(self, old: InstanceState) -> None:
        """Fill this new state from the state of an earlier compilation, whose fast path must have caught up.

        `old` stays usable until a tick commits here. Of all rows, the two share only those of the tables, and a rollback restores these.
        """
        relations = self.graph.relations
        old_relations = old.graph.relations
        self.backlog.inherit(old.backlog)
        self.backlog.watch_names()
        self.carried.replace(old.carried.by_target, old.carried.moves)
        for collection in self.graph.program.collections:
            if collection.kind == "table":
                relations[collection.name].rows = old_relations[collection.name].rows
        if self.backlog.stale_components:
            copy_standing_rows(old_relations, relations)
        elif not self.backlog.is_first_tick:
            # Recompute the standing views from the tables, as a first tick would. Run only the components, and report nothing.
            agenda = self.graph.agenda
            agenda.run(range(len(agenda.updates)), len(self.graph.fixpoints))
            self.transaction.finish_silently()
        self.transaction.with_transient_rows += copy_transient_rows(old_relations, relations)
        # The recomputed rows are not new, so counting begins only now.
        if old.transaction.tally is not None:
            self.count_in(old.transaction.tally)
