"""Stops a partition without replicas that runs with an older copy of its store. It would deny files and directories that others rely on.

Such partitions tell their neighbours the last log index that they have used. A neighbour keeps it in its owner file, and repeats it
in its greetings. Each start skips many indexes, so an older copy never uses that index, however long it has run alone.

A restore or a move writes owner files without indexes. Copies of all stores and owner files from one moment fit together, too.
"""

from __future__ import annotations

from contextlib import suppress
from math import inf
from pathlib import Path
from time import monotonic
from typing import Any

from attrs import evolve
from msgspec import Struct

from bloompy.errors import UsageError
from bloompy.program import machine_of
from bloompy.runtime.groups.store_witness import neighbours_of
from bloompy.runtime.node import Node
from bloompy.runtime.transports.greeting import Greeting
from bloompy.runtime.transports.tcp import TcpTransport
from bloompy_fs.common.partition_labels import label_in, label_of
from bloompy_fs.servers.errors import StoreGone
from bloompy_fs.servers.store_owner import NameNodeStoreOwner, owner_of, save_owner

_SAVE_EVERY_S = 60.0
_HINT = "put its newest store back, or restore all partitions from one moment, as `bloompy fs restore` does"


class IndexReport(Struct, frozen=True):
    """The log of this partition has used this index, and the entry is durable."""

    partition: int
    index: int


class OlderPartitionCheck:
    """The `Reporter` of used indexes. The constructor adds it to a node whose store is at `path`."""

    channel = "partition:index"
    report_class: type[Any] = IndexReport

    def __init__(self, node: Node[Any], path: Path, owner: NameNodeStoreOwner) -> None:
        self._node = node
        self._path = path
        self._partition = owner.partition
        neighbours = neighbours_of(owner.groups, owner.partition).items()
        self._labels = {address: label_of(owner.groups, number - 1) for address, number in neighbours if (address,) in owner.groups}
        self._heard: dict[int, int] = {}  # the last index of each neighbour, by its number
        self._saved: dict[int, int] = {}  # those in the owner file
        self._sent: dict[str, int] = {}  # the last index that we have reported to each neighbour
        self._unchecked: dict[str, int] = {}  # the index of ours that a neighbour has named in its greeting
        self._saved_at = -inf
        node.peer_reports.add(self)
        node.before_open.append(self._load)
        node.before_close.append(self._save)

    def announce(self, greeting: Greeting) -> Greeting:
        """Repeat what the neighbours have reported."""
        return evolve(greeting, witnessed=tuple(self._heard.items()))

    def run_round(self) -> None:
        """Check what the neighbours remember. Only then report to them, because a report replaces that."""
        while self._unchecked:
            address, index = self._unchecked.popitem()
            if self._last_used_index(index) != index:
                message = f"{self._path} is an older copy: {address} has seen later changes of partition {self._partition}"
                self._node.abort(StoreGone(message, hint=_HINT))
                return
        index = self._last_used_index()
        for address, label in self._labels.items():
            if self._sent.get(address) != index:
                greeting = self._node.peer_reports.greeting_of(address)
                # Another server may have taken the address.
                if greeting is not None and label_in(greeting.features) == label:
                    self._sent[address] = index
                    self._node.peer_reports.send(address, self, IndexReport(self._partition, index))
        if monotonic() > self._saved_at + _SAVE_EVERY_S:
            self._save()

    def take(self, report: IndexReport) -> None:
        """Remember the index of a neighbour."""
        if any(label.number == report.partition for label in self._labels.values()):
            self._heard[report.partition] = report.index

    def _note_greeting(self, address: str, greeting: Greeting) -> None:
        if address in self._labels and label_in(greeting.features) == self._labels[address]:
            self._sent.pop(address, None)  # It may have restarted.
            self._unchecked[address] = dict(greeting.witnessed).get(self._partition, 0)

    def _last_used_index(self, limit: int | None = None) -> int:
        """Return the highest index, up to `limit`, that the log has reached and not skipped."""
        read: Any = machine_of(self._node.program).evaluator.read
        (reached,) = read("reached").get((), (0,))
        index: int = reached if limit is None else min(reached, limit)
        for after, upto in sorted(read("gap").values(), reverse=True):
            if after < index <= upto:
                index = after
        return index

    async def _load(self) -> None:
        owner = owner_of(self._path)
        self._saved = {} if owner is None else owner.witnessed_indexes
        self._heard = dict(self._saved)
        assert isinstance(self._node.transport, TcpTransport)
        self._node.transport.greeting_listeners.append(self._note_greeting)

    def _save(self) -> None:
        """Write new indexes into the owner file. If that fails, the earlier ones stay, and they are still true."""
        if self._heard == self._saved:
            return
        self._saved_at = monotonic()
        with suppress(OSError, UsageError):
            if (owner := owner_of(self._path)) is not None:
                save_owner(self._path, evolve(owner, witnessed_indexes=self._heard))
                self._saved = dict(self._heard)
