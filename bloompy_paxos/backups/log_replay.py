"""Applies log entries to a state offline.

The module ticks a replica's rules directly, without a network or a clock. So nothing is sent, and no time passes.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, TypeAlias, cast

from bloompy.program import Bloom, machine_of
from bloompy.schema import PlainRow
from bloompy_paxos.backups.snapshot_data_types import Tables
from bloompy_paxos.state_tables import StateTables, state_tables

Entry: TypeAlias = tuple[float, bytes, int, tuple[Any, ...]]
"""The value of a log slot: (time, encoded commands, number of commands, membership change). See `bloompy_paxos.batches`."""


def replayed(
    program: type[Bloom], tables: Tables, entries: Sequence[Entry], parameters: Mapping[str, Any] | None = None
) -> dict[str, Sequence[PlainRow]]:
    """Apply log entries to a state, and return the tables of the resulting state.

    Args:
        program: the replicated program. Its log must be the module `log`.
        tables: the state, together with the matching tables `log.applied` and `log.config`.
        entries: the values of the slots that follow the last applied slot, in order.
        parameters: the params of the program.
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
        "log.decided": list(enumerate(entries, applied + 1)),
    }
    replica = program(**(parameters or {}))
    machine = machine_of(replica)
    machine.restore({name: list(rows) for name, rows in (state | log).items()})
    # A replica applies one entry per tick. A NameNode may need more ticks for commands that depend on each other.
    for _ in entries:
        replica.tick(0.0)
    while machine.pending():
        replica.tick(0.0)
    assert machine.rows("log.applied")[0].slot == applied + len(entries)
    return {name: [tuple(row) for row in machine.rows(name)] for name in names}
