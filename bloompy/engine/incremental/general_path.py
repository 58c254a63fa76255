"""Runs a tick update by update. This path handles every case, and its errors name the rule and the row.

Each kind of tick has a function here, so no flag has to remember which kind is running. The functions do the part of a tick that can fail.
Their caller must then finish the `Transaction`, or roll it back.
"""

from __future__ import annotations

from collections.abc import Mapping, Set

from bloompy.engine.incremental.instance_state import InstanceState
from bloompy.engine.planning.rule_lowering import START
from bloompy.engine.rows.pending_changes import PendingChanges
from bloompy.engine.rows.relation import Relation
from bloompy.engine.rows.table_change_applier import Moved
from bloompy.engine.rows.tick_types import Commit, TickBatch
from bloompy.engine.rule_codegen.single_rule_runner import muted
from bloompy.errors import UsageError

type NextChanges = tuple[dict[str, PendingChanges], dict[str, Moved]]
"""What a tick leaves for the next one: the pending changes by target, and their effect on each table."""

_NO_ROWS: Moved = {}


def run_all_rules(state: InstanceState, batch: TickBatch, commit: Commit | None, may_bootstrap: bool = True) -> NextChanges:
    """Run an ordinary tick, up to the call of `commit` with the changes of durable tables."""
    transaction = state.transaction
    carried = state.carried
    agenda = state.graph.agenda
    transaction.begin(batch, carried.moves)
    for number in carried.targets_to_wake:
        agenda.wake(number)
    if state.backlog.is_empty:
        agenda.run()
    else:
        if may_bootstrap and state.backlog.needs_bootstrap:
            _start_bootstrap(state, batch)
        agenda.run(state.backlog.from_scratch())
    moves: dict[str, Moved] = {}
    by_target = carried.resolve(batch, moves) if carried.by_target or carried.collected else {}
    if transaction.durable:
        transaction.durable.commit(batch, moves, carried.moves, commit)
    return by_target, moves


def rerun_rules(state: InstanceState, batch: TickBatch, commit: Commit | None) -> NextChanges:
    """Repeat a tick on the tables that it has left. These already have the effects of the pending changes and of the bootstrap rules."""
    state.carried.replace({}, {})
    return run_all_rules(state, batch, commit, may_bootstrap=False)


def follow_moves(state: InstanceState, batch: TickBatch, moves: Mapping[str, Moved]) -> None:
    """Run the tick of a follower: drop all pending changes, change the tables by `moves`, and run only the rules of views."""
    graph = state.graph
    if state.carried.by_target or state.carried.moves:
        state.carried.replace({}, {})
    state.transaction.begin(batch, moves)
    from_scratch = () if state.backlog.is_empty else state.backlog.from_scratch()
    graph.agenda.run(from_scratch, len(graph.fixpoints), graph.prepared.table_components)
    for name in graph.prepared.tables_among_views:
        _check_only_moved(graph.relations[name], moves.get(name, _NO_ROWS))


def run_components(state: InstanceState, batch: TickBatch, left_out: Set[int]) -> None:
    """Run only the components, without the rules at the positions `left_out`. Views then lack rows, so the caller must roll back."""
    graph = state.graph
    with muted([runner for runner in graph.rule_runners() if runner.derivation.number in left_out]):
        state.transaction.begin(batch, state.carried.moves)
        if state.backlog.needs_bootstrap:
            _start_bootstrap(state, batch)
        graph.agenda.run(state.backlog.from_scratch(), len(graph.fixpoints))


def _start_bootstrap(state: InstanceState, batch: TickBatch) -> None:
    """Put a row into the relation START, which all bootstrap rules read."""
    state.transaction.put_transient(state.graph.relations[START], ((batch.step,),))


def _check_only_moved(table: Relation, moved: Moved) -> None:
    """Raise UsageError if a rule has changed a table in this tick, in which only `moved` should have changed it."""
    has_new_rows = any(table.key(row) not in moved for row in table.inserted)
    if has_new_rows or any(table.rows.get(key) != row for key, row in moved.items()):
        raise UsageError(f"the rules of this replica derive rows of {table.name} that its leader does not have")
