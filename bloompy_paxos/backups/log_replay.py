"""Applies log entries to a state offline.

The module ticks a replica's rules directly, without a network or a clock. So nothing is sent, and no time passes.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, cast

from bloompy.engine.machine import Machine
from bloompy.program import Bloom, machine_of
from bloompy.runtime.ticks.blame import LOCAL_ERRORS
from bloompy.schema import PlainRow
from bloompy_paxos.backups.snapshot_data_types import Tables
from bloompy_paxos.common.batches import NO_OP
from bloompy_paxos.common.class_features import users_classes
from bloompy_paxos.state_tables import StateTables, state_tables

type Entry = tuple[float, bytes, int, tuple[Any, ...]]
"""The value of a log slot: (time, encoded commands, number of commands, membership change). See `bloompy_paxos.common.batches`."""


def replayed(
    program: type[Bloom], tables: Tables, entries: Sequence[Entry], parameters: Mapping[str, Any] | None = None, undecided: int = 0
) -> dict[str, Sequence[PlainRow]]:
    """Apply log entries to a state, and return the tables of the resulting state.

    Args:
        program: the replicated program. Its log must be the module `log`.
        tables: the state, together with the matching tables `log.applied` and `log.config`.
        entries: the values of the slots that follow the last applied slot, in order.
        parameters: the params of the program.
        undecided: how many of the last entries are only votes. If the user's rules fail on one, it is left out, as the leader would do.
    """
    names = state_tables(cast("type[StateTables]", program))
    state = {name: rows for name, rows in tables.items() if name in names}
    if not entries:
        return state
    [(applied, _)] = tables["log.applied"]
    log = {
        "log.applied": tables["log.applied"],
        "log.config": tables["log.config"],
        "log.truncated": [(applied,)],
    }
    replica = program(**(parameters or {}))
    machine = machine_of(replica)
    machine.restore({name: list(rows) for name, rows in (state | log).items()})
    machine.look_ahead()
    machine.excuses.ignored = "all"  # The group has decided these entries, perhaps with a release that required fewer rows.
    machine.run(machine.batch({}, 0.0))
    for slot, entry in enumerate(entries, applied + 1):
        # A NameNode may need more ticks for commands that depend on each other.
        _settle(machine)
        is_decided = slot <= applied + len(entries) - undecided
        machine.excuses.ignored = "all" if is_decided else "standing"
        try:
            _learn(machine, slot, entry)
        except Exception as error:  # The user's rules and classes may raise anything.
            if isinstance(error, LOCAL_ERRORS) or is_decided or not users_classes(program):
                raise
            _learn(machine, slot, NO_OP)
    _settle(machine)
    assert machine.rows("log.applied")[0].slot == applied + len(entries)
    return {name: [tuple(row) for row in machine.rows(name)] for name in names}


def with_snapshot_installed(program: type[Bloom], tables: Tables, parameters: Mapping[str, Any] | None) -> Tables:
    """Finish the installation in which a member has stopped, and return all its durable tables. The arguments are as for `replayed`."""
    of_log = ("applied", "config", "truncated", "patched_snapshot", "snapshot_patch", "patch_progress")
    names = (*state_tables(cast("type[StateTables]", program)), *(f"log.{name}" for name in of_log))
    # Without its entries, the replica stops at the snapshot's slot.
    start = {**tables, "log.truncated": [(slot,) for slot, _ in tables["log.applied"]]}
    machine = machine_of(program(**(parameters or {})))
    machine.restore({name: list(start.get(name, ())) for name in names})
    machine.excuses.ignored = "all"
    machine.run(machine.batch({}, 0.0))
    _settle(machine)
    return {**tables, **{name: [tuple(row) for row in machine.rows(name)] for name in names}}


def _learn(machine: Machine, slot: int, entry: Entry) -> None:
    machine.run(machine.batch({"log.learn": [(machine.me, slot, entry)]}, 0.0))


def _settle(machine: Machine) -> None:
    while machine.pending():
        machine.run(machine.batch({}, 0.0))
