"""Compares the replicas of `BoomReplicas` in a simulation, after each turn. It needs nothing of the log but the numbers of its entries."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable
from functools import partial
from typing import Any, NamedTuple

from bloompy.engine.rows.tick_types import DurableChanges, PlainRow, Tick, TickBatch
from bloompy.language.ir.migration_rules import MIGRATED
from bloompy.language.ir.nodes import Collection, Program
from bloompy.program import machine_of
from bloompy.schema import Key
from bloompy_paxos.comparison.state_digests import row_hash
from bloompy_paxos.errors import ReplicasDiffer

_KEPT_STATES = 200
"""How many states of each group we keep. A replica that lags by more turns is compared when it has come closer."""

_RULES_HINT = (
    "a write may depend only on its request and on durable tables: look for self.now, self.me, self.rand, a timer, a param that differs, "
    'or a table that is not durable; if the difference is intended, pass allow="different replicas" to the simulation or its decorator'
)
_LOG_HINT = "the log must give all replicas the same entries; test it with bloompy_paxos.testing.check_log"


def shared_tables(program: Program) -> list[str]:
    """Return the names of the tables that all replicas share: the durable ones, except the log's and the list of migrations."""
    durable = (table.name for table in program.collections if table.durable)
    return [name for name in durable if not name.startswith("log.") and name.rpartition(".")[2] != MIGRATED]


class _State(NamedTuple):
    """The rows that the replica at `address` had after the turn of the log entry `index`, by collection and key."""

    address: str
    entry_index: int
    rows: dict[str, dict[Key, PlainRow]]


class _Replica:
    """Follows the ticks of one replica.

    Attributes:
        collections: what to compare, causes before effects. The backlog is left out, because entries arrive at different times.
        new_states: the states that are not compared yet. A crash can still undo their ticks.
    """

    def __init__(self, address: str, program: Any) -> None:
        tables = [name for name in shared_tables(program.program_ir) if name not in ("backlog", "answered")]
        self.collections: dict[str, Collection] = {name: program.program_ir.by_name[name] for name in ("turn", *tables, "answered")}
        self.new_states: list[_State] = []
        self._address = address
        self._machine = machine_of(program)
        self._machine.watch_ticks(self._follow)

    def _follow(self, batch: TickBatch, tick: Tick, changes: DurableChanges | None) -> None:
        if changes is not None:
            for (index,) in self._machine.evaluator.read("current_entry").values():
                self.new_states.append(_State(self._address, index, {name: self._rows_after(name, changes) for name in self.collections}))

    def _rows_after(self, name: str, changes: DurableChanges) -> dict[Key, PlainRow]:
        """Return the rows of a collection with the changes of the last tick, which are still pending."""
        rows = dict(self._machine.evaluator.read(name))
        for key in changes.deleted.get(name, ()):
            rows.pop(key, None)
        for row in changes.upserted.get(name, ()):
            rows[self.collections[name].schema.key_of(row)] = row
        return rows


class TurnComparison:
    """The `ReplicaComparison` of one simulation. The first replica that takes a turn sets the state which the others must reach."""

    def __init__(self) -> None:
        self._groups: defaultdict[tuple[str, ...], dict[int, _State]] = defaultdict(dict)

    def watch(self, address: str, program: Any) -> Callable[[], ReplicasDiffer | None]:
        """Follow a replica that starts. Return the function that compares its new states."""
        group = (program.cluster_id, *sorted(program.members or (address,)))
        return partial(_compare, _Replica(address, program), self._groups[group])


def _compare(replica: _Replica, expected_states: dict[int, _State]) -> ReplicasDiffer | None:
    """Return the first difference between the new states of a replica and those of its group."""
    while replica.new_states:
        state = replica.new_states.pop(0)
        expected = expected_states.setdefault(state.entry_index, state)
        if len(expected_states) > _KEPT_STATES:
            del expected_states[min(expected_states)]
        for name, collection in replica.collections.items():
            rows = state.rows[name]
            expected_rows = expected.rows.get(name, rows)  # A replica may have restarted with a further feature.
            if rows == expected_rows:
                continue
            for key in sorted(rows | expected_rows, key=repr):
                # Rows with a NaN are unequal, but have the same hash.
                if row_hash(collection, rows.get(key)) != row_hash(collection, expected_rows.get(key)):
                    return _error(replica, collection, key, expected, state)
    return None


def _error(replica: _Replica, collection: Collection, key: Key, first: _State, second: _State) -> ReplicasDiffer:
    name = collection.name
    (turn,) = second.rows["turn"].values()
    lines = [
        f"the replicas {first.address} and {second.address} have different rows in {name} after log entry {first.entry_index}",
        *(f"  {state.address} has {_row_text(collection, state.rows[name].get(key))}" for state in (first, second)),
        f"  the entry is {_row_text(replica.collections['turn'], turn)}",
    ]
    return ReplicasDiffer("\n".join(lines), hint=_LOG_HINT if name == "turn" else _RULES_HINT)


def _row_text(collection: Collection, row: PlainRow | None) -> str:
    if row is None:
        return "no such row"
    values = ", ".join(f"{column}={value!r:.200}" for column, value in zip(collection.schema.names, row, strict=True))
    return f"{collection.name}({values})"
