"""Runs a tick by calling the *tick function*: one generated function for the whole tick.

That function keeps most transient rows (rows that last for one tick) in local variables, and handles only the common cases.
"""

from __future__ import annotations

import math
import warnings
from collections.abc import Callable
from itertools import filterfalse

from bloompy.engine.incremental.carried_changes import RawPending
from bloompy.engine.incremental.tick_binding import SlowPathNeeded, TickRunner, rows_by_key
from bloompy.engine.incremental.tick_delta import Rows
from bloompy.engine.incremental.transaction import Transaction
from bloompy.engine.incremental.update_graph import UpdateGraph
from bloompy.engine.planning.rule_lowering import TICK
from bloompy.engine.rows.relation import Relation
from bloompy.engine.rows.rule_tally import RuleCounts
from bloompy.engine.rows.stale_views import StaleViews, is_engine_bug
from bloompy.engine.rows.table_change_applier import Moved
from bloompy.engine.rows.tick_types import Commit, Tick, TickBatch


class FastPath:
    """The tick function of one `UpdateGraph`, and the warm-up before its first use.

    A tick on this path leaves rows and pending changes in forms that the general path cannot read. So while `runner` is set, call
    `catch_up` before each use of the general path.

    Args:
        graph: the relations and components.
        transaction: begins and ends their ticks.
        warm_up_ticks: how many ticks after the first must run on the general path. Infinity disables the fast path.

    Attributes:
        runner: holds the tick function. It is None until the warm-up is over.
    """

    def __init__(self, graph: UpdateGraph, transaction: Transaction, warm_up_ticks: float) -> None:
        self._graph = graph
        self._transaction = transaction
        self._relations = graph.relations
        self._agenda = graph.agenda
        self._constants = graph.workspace.constants
        self._needs_tick_row = graph.prepared.needs_tick_row
        self._warm_up_left = warm_up_ticks
        self.runner: TickRunner | None = None
        self._kept_runner: TickRunner | None = None  # the same runner, but it survives a `reset`
        # For each relation that wakes fewer updates after the warm-up: the relation, its `wakes` before then, and its `wakes` afterwards.
        self._wake_changes: list[tuple[Relation, tuple[int, ...], tuple[int, ...]]] = []

    # -- the warm-up

    @property
    def is_enabled(self) -> bool:
        """Whether the warm-up can ever end."""
        return self._warm_up_left != math.inf

    def skip_warm_up(self) -> None:
        """Let the next call of `warm_up` end the warm-up, unless the fast path is disabled."""
        if self.is_enabled:
            self._warm_up_left = 0

    def warm_up(self) -> TickRunner | None:
        """Count one tick of the warm-up, and return None. If no such tick is left, end the warm-up and return the runner."""
        if self._warm_up_left:
            self._warm_up_left -= 1
            return None
        # Set the runner first. If a KeyboardInterrupt ends the loop early, some updates are woken needlessly, which does no harm.
        self.runner = self._kept_runner = self._kept_runner or self._create_runner()
        for relation, _, fast_wakes in self._wake_changes:
            relation.wakes = fast_wakes
        return self.runner

    def reset(self, warm_up_ticks: float) -> None:
        """Begin a new warm-up, during which relations wake all their updates again."""
        if self._kept_runner is not None:
            self._kept_runner.reset()
        if self.runner is not None:
            for relation, general_wakes, _ in self._wake_changes:
                relation.wakes = general_wakes
            self.runner = None
        self._warm_up_left = warm_up_ticks

    def _create_runner(self) -> TickRunner:
        """Return a new runner, and find the relations that must wake fewer updates on the fast path."""
        graph = self._graph
        # Some components keep their rows in the tick function's variables. The tick function decides by itself when to evaluate them, so
        # relations no longer need to wake them.
        in_variables = graph.prepared.variables.variable_components
        self._wake_changes = [
            (relation, relation.wakes, tuple(filterfalse(in_variables.__contains__, relation.wakes)))
            for relation in self._relations.values()
            if not in_variables.isdisjoint(relation.wakes)
        ]
        tally = self._transaction.tally
        counts = None if tally is None else tally.running_counts
        return TickRunner(graph, self._transaction.carried, counts)

    # -- keeping the tick function up to date

    def count_in(self, counts: RuleCounts) -> None:
        """Make the tick function add the number of each rule's new rows to `counts`."""
        if self._kept_runner is not None:
            self._kept_runner.count(counts)

    def counting_preparation(self) -> Callable[[], object] | None:
        """Return a function that generates the code for `count_in`, or None if that needs no new code."""
        functions = self._graph.prepared.functions
        is_compiled = True in functions.tick_codes
        return None if self._kept_runner is None or is_compiled else lambda: functions.tick_code(counting=True)

    def forget_selections(self) -> None:
        """Clear the cached results of selections, because a function or constant that the rules use has changed."""
        if self._kept_runner is not None:
            self._kept_runner.forget()

    # -- ticks

    def tick(self, runner: TickRunner, batch: TickBatch, commit: Commit | None) -> Tick:
        """Run a tick. After any error before the commit, the tick is rolled back.

        Raises:
            SlowPathNeeded: a rule has failed, or the tick function has given up. The caller must run the tick on the general path.
            StaleViews: the caller must do the same, and recompute all views.
        """
        constants = self._constants
        constants.now = batch.now
        constants.step = batch.step
        constants.rand = batch.rand
        transaction = self._transaction
        carried = transaction.carried
        applied_moves = carried.moves
        # The tick function fills these three dictionaries.
        raw_pending: dict[str, RawPending] = {}
        moves: dict[str, Moved] = {}
        variable_rows: dict[str, Rows] = {}
        try:
            if transaction.with_transient_rows:
                transaction.drop_transient_rows()
            for number in carried.targets_to_wake:
                self._agenda.wake(number)

            # Transient input becomes an argument if the tick function has a variable for its collection. Otherwise it goes into its
            # relation. These lines have no method of their own, because each call slows down a small tick.
            variables = runner.variables.names
            inputs: dict[str, Rows] = {}
            if batch.changes or applied_moves or carried.by_target:
                for name, pending in carried.change_tables(applied_moves, batch.changes):
                    if name in variables:
                        inputs[variables[name]] = dict(pending.places)
                    else:
                        transaction.put_transient(self._relations[name], pending.places.values())
            for name, rows in batch.events.items():
                if name not in variables:
                    transaction.put_transient(self._relations[name], rows)
                elif name in carried.by_target:
                    # The collection gets rows both from `<+` and from outside. Only the general path combines the two.
                    raise SlowPathNeeded
                else:
                    inputs[variables[name]] = rows_by_key(self._relations[name], rows, runner)
            if self._needs_tick_row:
                inputs[variables[TICK]] = {batch.step: (batch.step,)}
            causes = 0  # The tick function uses this bit mask to skip the rules for all other inputs.
            for variable in inputs:
                causes |= runner.input_bits[variable]

            runner.run(transaction.sent, raw_pending, moves, variable_rows, causes, **inputs)
            by_target = carried.resolve(batch, moves) if carried.by_target or carried.collected else {}
        except BaseException as error:
            transaction.roll_back()
            if not isinstance(error, Exception) or isinstance(error, SlowPathNeeded | StaleViews):
                raise
            if is_engine_bug(error):
                _report_engine_bug(error)
            # If the error is real, the general path raises it again, and names the rule and the row.
            raise SlowPathNeeded from error
        # The commit has a `try` of its own, because an error of the store must reach the caller, and not cause a second attempt.
        if transaction.durable and (moves or self._agenda.touched or batch.changes or by_target):
            try:
                transaction.durable.commit(batch, moves, applied_moves, commit)
            except BaseException:
                transaction.roll_back()
                raise
        carried.commit(by_target, raw_pending, moves)
        try:
            return transaction.finish(batch, variable_rows, applied_moves)
        except BaseException as interrupt:
            transaction.finish_interrupted(interrupt, variable_rows)
            raise

    def catch_up(self) -> None:
        """Convert the state that the fast path has left into the state that the general path expects.

        Rows move from the tick function's variables into their relations, and raw pending changes become `PendingChanges`.
        """
        if self.runner is None:
            return
        # `warm_up` stopped relations from waking the components whose rows are in the tick function's variables.
        # The general path must still evaluate them, so wake them all.
        woken = self._agenda.woken
        for number in self.runner.variables.variable_components:
            woken[number] = 1
        transaction = self._transaction
        if transaction.variable_rows:
            transaction.store_variable_rows()
        if transaction.carried.raw:
            transaction.carried.convert_raw()


def _report_engine_bug(error: Exception) -> None:
    """Raise a failed assertion again, because the state may be wrong. Warn of any other bug.

    Each program has its own tick function, and no test has run that of a user's program. A mistake in it must not cost a node a message
    that the general path can handle. If that path has the bug too, it fails the tick.
    """
    if isinstance(error, AssertionError):
        raise error
    # The text has no values, so Python shows it only once.
    message = f"bloompy failed to run a tick on its fast path ({type(error).__name__}) and repeats it more slowly; please report this"
    warnings.warn(message, RuntimeWarning, stacklevel=1)
