"""`LogPort`: the Python side of `rules/sequencer.py`. It collects what the log's ticks bring, fills its inputs, and shares its store."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from itertools import count
from typing import Any, NamedTuple

from bloompy.engine.machine import Machine
from bloompy.engine.rows.tick_types import DurableChanges
from bloompy.schema import Key, PlainRow
from bloompy_paxos.replication.log_reader import Decree
from bloompy_paxos.replication.state.checkpoints import CheckpointWriter, Progress
from bloompy_paxos.replication.state.entries import SESSION, Begin, Piece, encode
from bloompy_paxos.rules.sequencer import LOG

_STORED = f"{LOG}.stored"
_VOTES = f"{LOG}.p2b"
_BURST_DECREES = 16
"""A follower lets at most this many decrees wait."""


class Elected(NamedTuple):
    """This replica leads in a ballot from now on. With None, it has stopped leading."""

    ballot: tuple[int, str] | None


class Restored(NamedTuple):
    """The log has received a snapshot, whose chunks are given as (number, name, data). It has none if the replica has loaded it."""

    chunks: list[PlainRow]


class LogPort:
    """Reads and fills the collections of one replica's log.

    Attributes:
        news: what the log's ticks have brought, in order. It counts only when those ticks are durable.
        relayed: the encoded inputs that followers have sent.
        wishes: the rows of the log's output `wish`. The replica takes all three, and empties them.
    """

    def __init__(self, machine: Machine) -> None:
        self.news: list[Elected | Restored | Decree] = []
        self.relayed: list[bytes] = []
        self.wishes: set[str] = set()
        self._machine = machine
        self._names = {name.removeprefix(f"{LOG}."): name for name in machine.program.by_name}
        self._ballot: tuple[int, str] | None = None
        self._chosen: list[PlainRow] = []  # (ballot, slot) for the proposals of this leader that have last reached a majority
        self._numbers = count(1)
        self._slice: DurableChanges | None = None  # the slice of a checkpoint that waits for the log's next write
        self._checkpoint_slot = 0

    def read(self, name: str) -> Mapping[Key, PlainRow]:
        """Return the rows of one of the log's collections."""
        return self._machine.evaluator.read(self._names[name])

    def value(self, name: str, default: Any, column: int = 0) -> Any:
        """Return a value from a collection that has at most one row."""
        row = self.read(name).get(())
        return default if row is None else row[column]

    def stage(self, name: str, row: PlainRow, operation: str = "insert") -> None:
        """Give a row to the log's next tick."""
        self._machine.stage(self._names[name], operation, (row,))

    def propose(self, command: Begin | Piece) -> None:
        """Ask the log to decide a command. The log keeps the order of the numbers."""
        self.stage("propose", (SESSION, next(self._numbers), encode(command)))

    @property
    def applied_slot(self) -> int:
        """The last slot that the log has applied, including that of its last tick."""
        slot: int = next(iter(self.read("turn") or self.read("restoring")), self.value("applied", 0))
        return slot

    def follow_tick(self) -> None:
        """Collect what the log's last tick has brought."""
        read = self.read
        if read("restoring"):
            self.news.append(Restored([(number, name, data) for name, rows in read("restored").values() for number, data in rows]))
        if decrees := read("decree"):
            self.news += [Decree._make(decree[1:]) for decree in sorted(decrees.values())]
            if self._ballot is not None:
                self._chosen = [(self._ballot, slot) for slot, *_ in read("chosen").values()]
        if (ballot := self.value("leading", None)) != self._ballot:
            self._ballot = ballot
            self.news.append(Elected(ballot))
        if relayed := read("relay"):
            self.relayed += [data for _, data in relayed.values()]
        self.wishes.update(read("wish"))

    @property
    def is_in_burst(self) -> bool:
        """Whether the log has brought only a few decrees, the last one in its last tick. Another tick then follows soon."""
        if self.relayed or self.wishes or len(self.news) >= _BURST_DECREES or not self.read("decree"):
            return False
        return set(map(type, self.news)) == {Decree}

    def has_only_late_votes(self, letters: list[tuple[str, list[PlainRow]]]) -> bool:
        """Return whether a frame has only votes for proposals that have their majority. The log would spend a tick to ignore them."""
        return len(letters) == 1 and letters[0][0] == _VOTES and all(vote[2:] in self._chosen for vote in letters[0][1])

    # -- checkpoints

    def begin_checkpoint(self, checkpoints: CheckpointWriter, progress: Progress, slot: int) -> bool:
        """Begin a checkpoint of the state after `slot`. Return False if that must wait, because one is being written."""
        if self._slice is not None or checkpoints.is_writing:
            return False
        self._checkpoint_slot = progress.slot = slot
        checkpoints.begin(progress)
        return True

    def continue_checkpoint(self, checkpoints: CheckpointWriter) -> None:
        """Let the log's next tick write the next slice, if there is one. A change of the log's table `stored` takes it along."""
        if self._slice is None and checkpoints.is_writing:
            self._slice = checkpoints.next_slice()
            slot = self.value("stored", 0) if checkpoints.is_writing else self._checkpoint_slot
            self.stage("stored", (slot, self.value("stored", 0, column=1) + 1), "upsert")

    def write_with(self, change: DurableChanges, write: Callable[[DurableChanges], None]) -> None:
        """Write the changes of one tick of the log, with the slice that waits for them."""
        if self._slice is None or _STORED not in change.upserted:
            write(change)
            return
        write(DurableChanges({**change.deleted, **self._slice.deleted}, {**change.upserted, **self._slice.upserted}))
        self._slice = None
