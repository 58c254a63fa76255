"""`CommittedState`: everything that a partition has committed, as one replica has it. It applies entries, and needs no rule for that."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from itertools import chain, islice
from typing import Any

from bloompy.base.row_sizes import count_until, text_bytes
from bloompy.errors import GroupMismatch, StoreError, WireError
from bloompy.runtime.stores.migration.schema_changes import MIGRATION_HINT
from bloompy.schema import Key, PlainRow
from bloompy_paxos.replication.state.catalog import Catalog, DeclaredTables
from bloompy_paxos.replication.state.checkpoints import (
    CHECKPOINT,
    ROWS,
    CheckpointWriter,
    Progress,
    progress_from,
    store_key,
    stored_tables,
)
from bloompy_paxos.replication.state.entries import Begin, Change, Effects, Piece, Taken
from bloompy_paxos.replication.state.table_codecs import ForeignTable, Moves, OwnTable, TableCodec, change_of_stored
from bloompy_paxos.replication.state.tables import PlainTables

SNAPSHOT_SLICE_ROWS = 2_000
"""A slice of a snapshot has at most this many rows. A state with more rows needs slices."""
SNAPSHOT_SLICE_BYTES = 250_000
"""The size that slices of large rows aim at."""
UNSLICED_BYTES = 2_000_000
"""A larger state needs slices, too, because both the sender and the receiver of a whole snapshot make several copies of it."""


class CommittedState:
    """The state of a partition after some slot. Each method that takes rows raises GroupMismatch if this version cannot hold them.

    Args:
        declared: the tables of this replica's version.
        tables: gets the rows, in the columns of that version.

    Attributes:
        progress: the state beside the rows.
        codecs: the codec of each table in the catalog, by number.
        checkpoints: knows what the store lacks.
    """

    def __init__(self, declared: DeclaredTables, tables: PlainTables) -> None:
        self.declared = declared
        self.tables = tables
        self.progress = Progress()
        self.codecs: dict[int, TableCodec] = {}
        self.checkpoints = CheckpointWriter()

    @property
    def would_switch(self) -> bool:
        """Whether the group has other tables or migrations than this version."""
        return self.progress.catalog.signature not in (0, self.declared.signature)

    def lacks(self, table: str) -> bool:
        """Return whether the group does not have a table of this version yet, with this name and these columns."""
        if not self.would_switch:
            return False
        listed = self.progress.catalog.tables.get(table)
        return listed is None or not isinstance(codec := self.codecs[listed.number], OwnTable) or codec.name != table

    # -- whole states

    def load(self, rows: Mapping[str, list[PlainRow]]) -> None:
        """Begin with the checkpoint among the rows of this replica's store."""
        progress = progress_from(rows[CHECKPOINT][0][0])
        stored = stored_tables(rows.get(ROWS, ()))
        numbers = {table.number for table in progress.catalog.tables.values()}
        self.replace(progress, [change_of_stored(number, table) for number, table in stored.items() if number in numbers])
        self.checkpoints = CheckpointWriter()
        self.checkpoints.note_stray(store_key(number, key) for number, table in stored.items() if number not in numbers for key in table)
        for number, codec in self.codecs.items():
            if isinstance(codec, OwnTable) and (outdated := codec.outdated_keys(stored.get(number, ()), self.tables.read(codec.name))):
                self.checkpoints.note_moved_keys(codec, outdated, self.tables.read(codec.name))

    def replace(self, progress: Progress, changes: Iterable[Change]) -> None:
        """Replace the whole state. `changes` write all rows of the new one."""
        codecs = self.codecs_for(progress.catalog)
        for table in self.codecs.values():
            self._drop_from_store(table)
        self.codecs = codecs
        self.progress = progress
        self.tables.clear()
        self.tables.move(self._take(changes, {}), progress)

    def all_rows(self) -> list[Change]:
        """Return the changes that write all rows, in the layouts of the catalog."""
        return [self._rows_of(table) for table in self.codecs.values()]

    @property
    def needs_slices(self) -> bool:
        """Whether `all_rows` would take long, or much memory."""
        tables = [self._by_key(table) for table in self.codecs.values()]
        if sum(map(len, tables)) > SNAPSHOT_SLICE_ROWS:
            return True
        return sum(text_bytes(row) for table in tables for row in table.values()) > UNSLICED_BYTES

    def frozen_slices(self) -> Iterator[Change]:
        """Return `all_rows` in small changes, each of which is encoded when you ask for it. Later entries do not affect them."""
        return chain.from_iterable([_slices_of(table, self._frozen_rows(table)) for table in self.codecs.values()])

    def _frozen_rows(self, table: TableCodec) -> Iterator[Any]:
        return iter(table.rows.copy().items()) if isinstance(table, ForeignTable) else self.tables.frozen(table.name)

    def add_slice(self, change: Change) -> None:
        """Add further rows of the state that `replace` has begun."""
        self.tables.add_slice(self._take([change], {}), self.progress)
        self.checkpoints.close_notes()

    def take_over(self, other: CommittedState) -> None:
        """Replace the whole state by another, whose tables come from `MachineTables.twin`. This reads no row."""
        self.checkpoints.note_replacement({table: self._by_key(table) for table in self.codecs.values()}, other.checkpoints)
        self.codecs = other.codecs
        self.progress = other.progress
        self.tables.take_over(other.tables)

    def _by_key(self, table: TableCodec) -> Mapping[Any, Any]:
        return table.rows if isinstance(table, ForeignTable) else self.tables.read(table.name)

    def _rows_of(self, table: TableCodec) -> Change:
        if isinstance(table, ForeignTable):
            return change_of_stored(table.number, table.rows)
        return table.encode((), list(self.tables.read(table.name).values()), is_committed=True)

    def _drop_from_store(self, table: TableCodec) -> None:
        self.checkpoints.note(table, dict.fromkeys(self._by_key(table)))

    def codecs_for(self, catalog: Catalog) -> dict[int, TableCodec]:
        """Return a new codec for each table of a catalog."""
        codecs: dict[int, TableCodec] = {table.number: ForeignTable(table, None) for table in catalog.tables.values()}
        for name, (table, conversion, may_merge_keys) in self.declared.sources_in(catalog).items():
            if conversion is None:
                codecs[table.number] = OwnTable(table, name, self.declared.schemas[name])
            else:
                codecs[table.number] = ForeignTable(table, conversion, may_merge_keys)
        return codecs

    # -- entries

    def take_command(self, command: Begin | Piece) -> bytes | None:
        """Take a decided command. If it completes the next entry, return that entry, which the caller must then `apply`."""
        progress = self.progress
        if isinstance(command, Begin):
            if command.term > progress.term:
                progress.term = command.term
                progress.pieces = []
        # Anything else comes from a leader that has been replaced, or follows a piece that was lost when that happened.
        elif (command.term, command.number, command.place) == (progress.term, progress.number + 1, len(progress.pieces)):
            progress.pieces.append(command.data)
            if len(progress.pieces) == command.count:
                pieces, progress.pieces = progress.pieces, []
                return b"".join(pieces)
        return None

    def apply(self, effects: Effects, decoded: Mapping[int, dict[Key, PlainRow | None]] | None = None) -> None:
        """Apply the next entry. Its leader may give the changes as `decoded`, by the number of the table."""
        progress = self.progress
        moves: Moves = {}
        if (start := effects.start) is not None:
            if start.catalog is not None:
                moves = self._switch(start.catalog)
                if decoded is not None:  # It lacks the last changes of the tables that this version no longer declares.
                    self._take([change for change in effects.changes if change.table not in decoded], moves)
            progress.version = start.version
            progress.seed = start.seed
        if decoded is None:
            self._take(effects.changes, moves)
        else:
            for number, moved in decoded.items():
                table = self.codecs[number]
                self.checkpoints.note(table, moved)
                moves[table.name] = moves[table.name] | moved if table.name in moves else moved
        progress.number += 1
        progress.last_term = progress.term
        progress.ticks = effects.ticks
        progress.forgetting = effects.forgetting or progress.forgetting
        for notice in effects.notices:
            if isinstance(notice, Taken):
                progress.sessions[notice.member] = notice.session
        if effects.seals:
            progress.version = ()
            progress.seals += 1
        self.tables.move(moves, progress)

    def _take(self, changes: Iterable[Change], moves: Moves) -> Moves:
        """Note changes for the next checkpoint, and add to `moves` what they mean for this version's tables."""
        for change in changes:
            table = self.codecs[change.table]
            moved = self._decode(change)
            self.checkpoints.note(table, self._keep(table, change) if isinstance(table, ForeignTable) else moved)
            if table.name in moves:
                moves[table.name].update(moved)
            elif table.name:
                moves[table.name] = moved
        return moves

    def _decode(self, change: Change) -> dict[Key, PlainRow | None]:
        table = self.codecs[change.table]
        try:
            return table.decode(change)
        except (WireError, StoreError) as error:
            raise self._misfit(table, error) from None

    def _keep(self, table: ForeignTable, change: Change) -> dict[bytes, bytes | None]:
        try:
            return table.keep(change)
        except WireError as error:
            raise self._misfit(table, error) from None

    def _misfit(self, table: TableCodec, error: WireError | StoreError) -> GroupMismatch:
        message = f"{self.declared.place} has a row of {table.name!r} that does not fit this program: {error.message}"
        return self.declared.mismatch(StoreError(message, hint=MIGRATION_HINT))

    def pending_moves(self) -> Moves:
        """Return what the next tick will change in this version's tables."""
        return {name: self._decode(change) for change in self.progress.ticks.pending if (name := self.codecs[change.table].name)}

    def _switch(self, catalog: Catalog) -> Moves:
        """Go to another catalog, and return what that means for this version's tables. A table that stays as it is costs nothing."""
        codecs = self.codecs_for(catalog)
        moves: Moves = {}
        staying: list[Change] = []  # the rows of the tables that this version must now hold in another way
        for number, old in self.codecs.items():
            new = codecs.get(number)
            if new is None:
                self._drop_from_store(old)
            elif (type(new), new.name) == (type(old), old.name):
                codecs[number] = old
                continue
            else:
                staying.append(self._rows_of(old))
            if old.name:
                moves[old.name] = dict.fromkeys(self.tables.read(old.name))
        self.codecs = codecs
        self.progress.catalog = catalog
        return self._take(staying, moves)


def _slices_of(table: TableCodec, rows: Iterator[Any]) -> Iterator[Change]:
    """Encode rows in slices. The size of each slice tells how many rows the next one can have."""
    count = 1
    waiting: list[Any] = []
    while waiting := [*waiting, *islice(rows, max(count - len(waiting), 0))]:
        fitting = count_until(waiting[:count], SNAPSHOT_SLICE_BYTES)
        some, waiting = waiting[:fitting], waiting[fitting:]
        change = (
            change_of_stored(table.number, dict(some)) if isinstance(table, ForeignTable) else table.encode((), some, is_committed=True)
        )
        yield change
        count = max(min(10 * count, SNAPSHOT_SLICE_ROWS, len(some) * SNAPSHOT_SLICE_BYTES // len(change.rows)), 1)
