"""`LogReader` turns a replica's store, its snapshots and the commands of its log into a `CommittedState`, whichever format they have."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from hashlib import blake2b
from typing import Any, NamedTuple

from bloompy.runtime.stores.canonical_key_bytes import row_bytes
from bloompy.runtime.ticks.batch_bisection import DEAD_LETTER_TABLE
from bloompy.schema import PlainRow
from bloompy_paxos.common.batches import commands_of
from bloompy_paxos.replication.errors import ReplicaDiverged
from bloompy_paxos.replication.input_logs.formats import INPUT_FORMAT, InputProgress, input_progress_from, tables_in
from bloompy_paxos.replication.input_logs.replay import InputReplay
from bloompy_paxos.replication.state.catalog import is_internal
from bloompy_paxos.replication.state.checkpoints import CHECKPOINT, FORMAT, ROWS, Progress, format_of, stored_format
from bloompy_paxos.replication.state.committed import CommittedState
from bloompy_paxos.replication.state.entries import SESSION, Effects, decode_command, decode_effects
from bloompy_paxos.replication.state.row_codecs import RowCodecs
from bloompy_paxos.replication.state.snapshots import joined, state_in
from bloompy_paxos.rules.sequencer import LOG


class Decree(NamedTuple):
    """One command of the log. `session` is "" for a change of the members."""

    slot: int
    session: str
    number: int
    command: Any
    time: float


def decrees_in(values: Iterable[PlainRow], after: int) -> Iterator[Decree]:
    """Yield the commands in rows of the log's tables `decided` or `vote`, from the slot after `after` on."""
    for slot, *_, value in sorted((row for row in values if row[0] > after), key=lambda row: row[0]):
        yield from (Decree(slot, *command, value[0]) for command in commands_of(value))


def restored_snapshot(rows: Mapping[str, list[PlainRow]]) -> list[PlainRow]:
    """Return the chunks of the snapshot among the rows of a store, as (number, name, data). Usually a checkpoint has replaced it."""
    stamps = {stamp for (stamp,) in rows.get(f"{LOG}.restored_chunks", ())}
    return [chunk[1:] for chunk in rows.get(f"{LOG}.loaded_chunk", ()) if chunk[0] in stamps] or rows.get(f"{LOG}.received", [])


def checksum_of(rows: Iterable[PlainRow]) -> int:
    """Return a checksum of some rows. It does not depend on their order, or on the process."""
    return sum([int.from_bytes(blake2b(row_bytes(row), digest_size=6).digest()) for row in rows]) % 2**48


class LogReader:
    """Follows the log of one replica.

    Args:
        state: gets the result.
        new_replay: creates what runs a log of input, if the store has one.

    Attributes:
        replay: has the state until the log of input ends. Otherwise None.
        checksums: those of the tables that the replay has computed, until the next entry has confirmed them. Otherwise None.
    """

    def __init__(self, state: CommittedState, new_replay: Callable[[], InputReplay]) -> None:
        self.state = state
        self.replay: InputReplay | None = None
        self.checksums: dict[str, int] | None = None
        self._new_replay = new_replay

    @property
    def progress(self) -> Progress | InputProgress:
        """The state beside the rows."""
        return self.state.progress if self.replay is None else self.replay.progress

    @property
    def is_converting(self) -> bool:
        """Whether the state comes from a log of input, and no entry has confirmed it. It must not be stored or passed on then."""
        return self.replay is not None or self.checksums is not None

    def load(self, rows: Mapping[str, list[PlainRow]], on_entry: Callable[[], object] = lambda: None) -> None:
        """Load the rows of a store, and apply the entries that its log had applied. Call `on_entry` before each of them."""
        state = self.state
        # The log keeps a snapshot until a checkpoint has its rows.
        snapshot = restored_snapshot(rows)
        if stored_format(rows) == FORMAT and not snapshot:
            state.load(rows)
        else:
            state.checkpoints.note_stray(key for key, _ in rows.get(ROWS, ()))
        if stored_format(rows) == INPUT_FORMAT:
            tables = {name: rows[name] for name in state.declared.schemas if rows.get(name)}
            state.checkpoints.note_replaced({name: list(map(state.declared.schemas[name].key_of, tables[name])) for name in tables})
            if not snapshot:
                self.replay = self._new_replay()
                self.replay.load(input_progress_from(rows[CHECKPOINT][0][0]), tables)
        if snapshot:
            self.install(snapshot)
        [(applied, _)] = rows.get(f"{LOG}.applied") or [(0, 0)]
        # A slot that is missing here was empty. The log drops no other entry without a checkpoint.
        for decree in decrees_in([row for row in rows.get(f"{LOG}.decided", ()) if row[0] <= applied], self.progress.slot):
            if (entry := self.take(decree)) is not None:
                on_entry()
                self.apply(decode_effects(entry))
        if self.replay is not None:
            self.replay.warn()

    def install(self, chunks: list[PlainRow]) -> None:
        """Replace the state by a snapshot, whose chunks are given as (number, name, data)."""
        head = joined(chunks, CHECKPOINT)
        if format_of(head) == INPUT_FORMAT:
            progress = input_progress_from(head)
            replay = self.replay = self._new_replay()
            replay.check_version(progress.version)
            replay.load(progress, tables_in(chunks, RowCodecs(replay.machine.program)))
            return
        self._drop_replay()
        self.state.replace(*state_in(chunks))

    def install_loaded(self, loaded: CommittedState) -> None:
        """Replace the state by one that has all slices of a snapshot."""
        self._drop_replay()
        self.state.take_over(loaded)

    def _drop_replay(self) -> None:
        if self.replay is not None:
            self.replay.end()
        self.replay = self.checksums = None

    def take(self, decree: Decree) -> bytes | None:
        """Take a decided command. If it completes an entry of effects, return that entry, which the caller must then `apply`."""
        self.progress.slot = decree.slot
        if decree.session == SESSION:
            self.end_replay()
            return self.state.take_command(decode_command(decree.command))
        if decree.session and self.replay is not None:
            self.replay.apply(decree.slot, decree.time, decree.session, decree.number, decree.command)
        return None

    def end_replay(self) -> None:
        """Convert the state of a log of input, if there is one."""
        if self.replay is not None:
            state = self.state
            self.replay.convert(state)
            self.replay = None
            # The text of an error may differ between replicas, for example if it shows a memory address.
            names = [name for name in state.declared.schemas if name != DEAD_LETTER_TABLE and not is_internal(name)]
            self.checksums = {name: checksum_of(state.tables.read(name).values()) for name in names}
            self.checksums["the list of tables"] = state.declared.signature

    def apply(self, effects: Effects, decoded: Mapping[int, dict[Any, PlainRow | None]] | None = None) -> None:
        """Apply an entry, as `CommittedState.apply` does. Raise ReplicaDiverged if its leader has computed other rows from the input."""
        if effects.checksums != self.checksums:
            names = sorted({name for name, _ in (effects.checksums or {}).items() ^ (self.checksums or {}).items()})
            leader = self.state.progress.term.leader
            message = f"{self.state.declared.place} has other rows in {', '.join(names)} than {leader} has computed from the same log"
            hint = "a function has changed, or is not deterministic; `bloompy group restore --unsealed` makes a group of the right store"
            raise ReplicaDiverged(message, hint=hint)
        self.checksums = None
        self.state.apply(effects, decoded)
