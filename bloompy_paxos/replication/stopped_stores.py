"""Reads the rows of a store that no node has open: that of a replica, of a partition, of a single node, or a backup."""

from __future__ import annotations

import logging
import os
from collections.abc import Iterator, Mapping
from contextlib import closing
from itertools import count
from pathlib import Path
from typing import Any

from attrs import field, frozen

from bloompy.base.file_errors import exists
from bloompy.errors import StoreError, UsageError
from bloompy.language.ir.migration_rules import is_migrations_table
from bloompy.program import Bloom
from bloompy.runtime.groups.addresses import layout_of
from bloompy.runtime.groups.membership import Membership
from bloompy.runtime.stores.backup import private_copy
from bloompy.runtime.stores.durable_table_schemas import ProgramTables, tables_of
from bloompy.runtime.stores.embedded import EmbeddedStore
from bloompy.runtime.stores.known_stores import KNOWN_STORES
from bloompy.runtime.stores.members.group_identity import IDENTITY, IDENTITY_SCHEMA, GroupIdentity, identity_in, partition_column
from bloompy.runtime.stores.store_lock import is_in_use
from bloompy.runtime.ticks.batch_bisection import DEAD_LETTER_TABLE
from bloompy.schema import PlainRow, Schema
from bloompy_paxos.replication.bootstraps import BOOTSTRAPPED
from bloompy_paxos.replication.errors import ReplicaDiverged
from bloompy_paxos.replication.input_logs.formats import INPUT_FORMAT, InputProgress, Open, decode_logged, input_progress_from
from bloompy_paxos.replication.input_logs.replay import InputReplay
from bloompy_paxos.replication.log_reader import Decree, LogReader, decrees_in, restored_snapshot
from bloompy_paxos.replication.state.catalog import MIGRATED_SCHEMA, CatalogTable, DeclaredTables, is_internal
from bloompy_paxos.replication.state.checkpoints import CHECKPOINT, FORMAT, STATE_TABLES, stored_format
from bloompy_paxos.replication.state.committed import CommittedState
from bloompy_paxos.replication.state.entries import SESSION, Effects, Piece, Term, decode_command, decode_effects
from bloompy_paxos.replication.state.table_codecs import ForeignTable, OwnTable, change_of_stored
from bloompy_paxos.replication.state.tables import PlainTables
from bloompy_paxos.replication.undeclared_tables import UndeclaredTable, schema_without_declaration
from bloompy_paxos.rules.sequencer import LOG, ReplicaLog

_LOG = logging.getLogger("bloompy.store")

type StoredRows = Mapping[str, list[PlainRow]]


@frozen
class StoppedStore:
    """The contents of one store.

    Attributes:
        identity: whose store it is. The store of a single node counts as partition 1 of 1.
        tables: the rows of the program's tables, with their pending changes. The records of migrations are among them even if the
            program has none, because another version would otherwise run its migrations again.
        copied: the tables of which each partition has all rows.
        step, now: the number and the time of a replica's last tick.
        founded: the time of the first entry in a replica's log, which tells its history from any other.
        term: the term of a replica's last entry.
        undeclared: the other tables that have rows, but that the program does not declare. `tables` has the rows of those with a schema.
    """

    identity: GroupIdentity
    tables: StoredRows
    copied: frozenset[str]
    step: int = 0
    now: float = float("-inf")
    founded: float = 0.0
    term: Term = Term()
    undeclared: dict[str, UndeclaredTable] = field(factory=dict)


def replica_tables(program: type[Bloom]) -> ProgramTables:
    """Return the tables of a replica's store."""
    return tables_of(program).replaced_by({**tables_of(ReplicaLog), **STATE_TABLES, IDENTITY: IDENTITY_SCHEMA})


def rows_in(program: type[Bloom], path: Path) -> tuple[dict[str, list[PlainRow]], dict[str, Schema | None]]:
    """Return the rows of a store, and the schemas of the user's tables that the program does not declare, as far as we can read them.

    We open a copy, because opening adapts a store to the program.
    """
    with private_copy(path) as (copy, summary):
        has_checkpoint = summary.rows.get(CHECKPOINT)
        if has_checkpoint and stored_format(rows := _load(copy, replica_tables(program))) == FORMAT:
            return rows, {}
    tables = tables_of(program).extended(replica_tables(program))
    known = {*tables, *(name for past in tables.histories.values() for name in past.names)}
    undeclared = [name for name, row_count in summary.rows.items() if row_count and name not in known]
    records = dict.fromkeys(filter(is_migrations_table, undeclared), MIGRATED_SCHEMA)
    schemas = {name: schema_without_declaration(*summary.columns[name]) for name in undeclared if _is_users(name)}
    readable = {name: schema for name, schema in schemas.items() if schema is not None}
    with private_copy(path) as (copy, _):
        return _load(copy, tables.extended(records | readable)), schemas


def _load(path: Path, tables: ProgramTables) -> dict[str, list[PlainRow]]:
    with closing(EmbeddedStore(path)) as store:
        store.open(tables)
        return store.load()


def read_stopped(program: type[Bloom], path: Path, unsealed: bool = False, parameters: Mapping[str, Any] | None = None) -> StoppedStore:
    """Read a store.

    Args:
        program: the class whose tables to read. The rows are converted as for a node.
        path: the store.
        unsealed: whether to accept a replica that is not sealed. The result then has everything that the replica has voted for.
        parameters: the program's params. Only a log of input needs them, because only there do rules run.

    Raises:
        StoreError, GroupMismatch: the store is in use, is damaged, or does not fit the program.
        UsageError: the store is that of a replica that is not sealed, or that has never met its group.
    """
    if exists(path) and is_in_use(os.path.realpath(path)):
        raise StoreError(f"{path} is in use, so its rows may still change", hint="stop its node first")
    rows, schemas = rows_in(program, path)
    identity = identity_in(rows, str(path)) or GroupIdentity(1, 1, {}, is_replica=False)
    undeclared = {name: UndeclaredTable(schema, partition_column(identity, [name])) for name, schema in schemas.items()}
    declared = tables_of(program)
    names = [name for name in declared if name != DEAD_LETTER_TABLE]
    [(founded,)] = rows.get(f"{LOG}.founded") or [(0.0,)]
    if (progress := _progress_at_rest(rows)) is not None:
        copied = frozenset(name for name in names if not partition_column(identity, [name, *declared.histories[name].names]))
        records = {name: rows[name] for name in rows if is_migrations_table(name) and name not in declared}
        tables = {name: rows[name] for name in (*names, *undeclared) if rows.get(name)} | records
        return StoppedStore(identity, tables, copied.union(records), progress.step, progress.now, founded, undeclared=undeclared)

    if stored_format(rows) == INPUT_FORMAT and not unsealed:
        raise _not_sealed(path)
    state = _last_state(program, path, rows, identity, parameters or {})
    ticks = state.progress.ticks
    if rows.get(f"{LOG}.life") and not state.progress.is_sealed:
        if not unsealed:
            raise _not_sealed(path)
        if not (ticks.step or state.progress.origin):
            raise UsageError(f"{path} is the store of a replica that has never met its group", hint="give the store of another replica")
    # The messages of the last tick may have left, so its pending changes count as done.
    state.tables.move(state.pending_moves(), state.progress)
    tables = {name: list(table.values()) for name in names if (table := state.tables.read(name))}
    codecs = {name: state.codecs[table.number] for name, table in state.progress.catalog.tables.items() if not is_internal(name)}
    copied = frozenset(codec.name for name, codec in codecs.items() if not state.progress.catalog.tables[name].partitioned_by)
    tables |= {name: rows[name] for name in undeclared if name in rows}
    for name, foreign, foreign_rows in _foreign_tables(state):
        if is_migrations_table(name) and foreign.written == str(MIGRATED_SCHEMA):
            schema: Schema | None = MIGRATED_SCHEMA
            copied |= {name}
        elif _is_users(name):
            schema = schema_without_declaration(foreign.layout.schema, foreign.layout.columns)
            undeclared[name] = UndeclaredTable(schema, foreign.partitioned_by)
        else:
            continue
        if schema is not None:
            decoded = OwnTable(foreign, name, schema).decode(change_of_stored(foreign.number, foreign_rows))
            tables[name] = [row for row in decoded.values() if row is not None]
    return StoppedStore(identity, tables, copied, ticks.step, ticks.now, founded, state.progress.last_term, undeclared)


def _foreign_tables(state: CommittedState) -> Iterator[tuple[str, CatalogTable, dict[bytes, bytes]]]:
    """Yield a replica's tables that have rows but no declaration, with their names and their encoded rows."""
    for name, table in state.progress.catalog.tables.items():
        codec = state.codecs[table.number]
        if codec.name or not isinstance(codec, ForeignTable):
            continue
        for change in state.progress.ticks.pending:
            if change.table == table.number:
                codec.keep(change)
        if codec.rows:
            yield name, table, codec.rows


def _is_users(table: str) -> bool:
    """Return whether a stored table holds the user's rows, as opposed to bloompy's own."""
    return not (is_internal(table) or is_migrations_table(table) or table in (DEAD_LETTER_TABLE, BOOTSTRAPPED, KNOWN_STORES))


def _not_sealed(path: Path) -> UsageError:
    hint = (
        "start the group, run `bloompy group seal`, stop all members, and leave out the stores of replicas that were removed or down; "
        "if the majority is lost for good, use `bloompy group restore --unsealed`"
    )
    return UsageError(f"{path} is the store of a replica that is not sealed", hint=hint)


def _progress_at_rest(rows: StoredRows) -> InputProgress | None:
    """If the program's own tables in a store have its final rows, return the state beside them. Otherwise return None.

    They do at a single node and at a plain partition. In format 1, they also do in a backup and at a sealed replica.
    """
    if stored_format(rows) != INPUT_FORMAT:
        return None if stored_format(rows) or any(rows.get(name) for name in tables_of(ReplicaLog)) else InputProgress()
    progress = input_progress_from(rows[CHECKPOINT][0][0])
    # A replica that has run without ever reaching the others has no version either, but it lacks the group's rows.
    if progress.version is not None or (rows.get(f"{LOG}.life") and not progress.seals) or restored_snapshot(rows):
        return None
    for decree in _voted_decrees(rows, progress.slot):
        if decree.session == SESSION:
            return None
        if decree.session and isinstance(entry := decode_logged(decree.command), Open) and entry.seals == progress.seals:
            return None
    return progress


def _voted_decrees(rows: StoredRows, after: int) -> list[Decree]:
    """Return the commands after a slot that a replica knows to be decided, or else has voted for."""
    by_slot = {row[0]: row for table in ("vote", "decided") for row in rows.get(f"{LOG}.{table}", ())}
    return list(decrees_in(by_slot.values(), after))


def _last_state(
    program: type[Bloom], path: Path, rows: StoredRows, identity: GroupIdentity, parameters: Mapping[str, Any]
) -> CommittedState:
    """Apply a replica's decided entries and its votes to its checkpoint. An entry that it has voted for may have been acknowledged."""

    def new_replay() -> InputReplay:
        layout = layout_of(identity.group) or ((identity.group,),)
        return InputReplay(Membership(program(me=identity.group, **parameters), layout, layout[identity.partition - 1][0]), adopt=False)

    # The new group may have other partition keys. But a log of input has no catalog, so there the class must say what they were.
    partitions = identity.partitions if stored_format(rows) == INPUT_FORMAT else None
    state = CommittedState(DeclaredTables(program, partitions, str(path)), PlainTables())
    reader = LogReader(state, new_replay)
    try:
        reader.load(rows)
        decrees = _voted_decrees(rows, reader.progress.slot)
        slots = {row[0] for table in ("vote", "decided") for row in rows.get(f"{LOG}.{table}", ())}
        [(applied, _)] = rows.get(f"{LOG}.applied") or [(0, 0)]
        gap = next(slot for slot in count(applied + 1) if slot not in slots)
        # Input that comes after a missing entry would meet other rows than it did in the group.
        for decree in decrees:
            if reader.replay is None or decree.session == SESSION or decree.slot > gap:
                break
            reader.take(decree)
        reader.end_replay()
        for term, effects in _longest_chain(state, decrees):
            state.progress.term = term
            reader.apply(effects)
    except ReplicaDiverged as error:
        _LOG.warning("%s; the new group gets the rows of this store, and nothing that the group did afterwards", error.message)
    return state


def _longest_chain(state: CommittedState, decrees: list[Decree]) -> list[tuple[Term, Effects]]:
    """Return the entries that lead from a state to the latest entry that can be reached from it.

    A vote may be for an entry that was never decided, and a later leader has then built on its predecessor. So we follow the links back.
    """
    progress = state.progress
    pieces: dict[tuple[Term, int], dict[int, bytes]] = {(progress.term, progress.number + 1): dict(enumerate(progress.pieces))}
    entries: dict[tuple[Term, int], Effects] = {}
    for command in (decode_command(decree.command) for decree in decrees if decree.session == SESSION):
        if isinstance(command, Piece):
            known = pieces.setdefault((command.term, command.number), {})
            known[command.place] = command.data
            if len(known) == command.count:
                entries[command.term, command.number] = decode_effects(b"".join(known[place] for place in range(command.count)))
    previous: dict[tuple[Term, int], tuple[Term, int] | None] = {(progress.last_term, progress.number): None}
    for term, number in sorted(entries):
        if (link := (entries[term, number].previous or term, number - 1)) in previous:
            previous[term, number] = link
    chain = []
    name = max(previous)
    while (earlier := previous[name]) is not None:
        chain.append((name[0], entries[name]))
        name = earlier
    return chain[::-1]
