"""Asks the running partitions of a file system for a consistent cut, and downloads their images."""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Sequence
from contextlib import suppress
from typing import Any

from bloompy.runtime.clients.peer import ProtocolPeer
from bloompy.runtime.machine import Machine
from bloompy.runtime.transports.client_transport import ClientTransport
from bloompy.runtime.transports.credentials import Secret
from bloompy.schema import PlainRow
from bloompy_fs.client.namenode_status import REMOVED, leader_among, namenode_statuses
from bloompy_fs.common.namenode_addresses import Groups
from bloompy_fs.common.partition_labels import label_in
from bloompy_fs.placement import COORDINATOR
from bloompy_fs.rules.several.partitioned import PartitionedNameNode
from bloompy_fs.servers.partition_backups.cuts import Cut
from bloompy_paxos.backups.errors import BackupFailed
from bloompy_paxos.common.snapshot_chunks import rows_of
from bloompy_paxos.status import Status

_CHANNELS = ("backup_cut_marker", "backup_cut_fetch", "backup_cut_piece", "backup_cut_release")
_FIRST_CUT = 2**60
"""The numbers of cuts begin here, above the numbers of all ticks."""
_REPEAT_S = 0.1
"""The command repeats a request after this time. The time doubles, so that copies of a piece do not fill a slow link."""
_LONGEST_REPEAT_S = 4.0
_PATIENCE_S = 5.0
"""The command gives up its first cut if a source is silent for this long. Each further cut gets twice the time."""
_LEAST_CUTS = 3
"""A cut may take longer than the time limit, so the command tries this many in any case."""


class Image:
    """The state of one partition, as far as it has arrived.

    Attributes:
        source: the status of the NameNode that sends it.
        tables: its rows, as `RowBoxes.box` makes them.
        last_piece: the last accepted row of `backup_cut_piece`, or None.
        progress: is set whenever a piece is accepted.
    """

    def __init__(self, source: Status) -> None:
        self.source = source
        self.tables: defaultdict[str, list[PlainRow]] = defaultdict(list)
        self.last_piece: Any = None
        self.progress = asyncio.Event()

    @property
    def place(self) -> int:
        """The position of the first row that is missing."""
        return 0 if self.last_piece is None else int(self.last_piece.following)

    @property
    def is_complete(self) -> bool:
        """Whether all pieces have arrived."""
        return self.last_piece is not None and self.place == self.last_piece.size

    def accept(self, piece: Any) -> None:
        """Add a piece if it is the next one. A source that restarts may take its image again, with the rows in another order."""
        if piece.place == self.place and (self.last_piece is None or piece.time == self.last_piece.time):
            for name, rows in rows_of(piece.data):
                self.tables[name] += rows
            self.last_piece = piece
            self.progress.set()


async def fetch_images(partitions: Groups, secret: Secret, timeout_s: float, machine: Machine) -> list[Image]:
    """Return an image of each partition. The images fit together, and have every write that was acknowledged before the call.

    Raises:
        BackupFailed: if the addresses are not those of all partitions, a NameNode is too old, or no cut succeeds within `timeout_s`.
    """
    deadline = machine.monotonic() + timeout_s
    failed_cuts = 0
    while True:
        statuses = await namenode_statuses(partitions, secret)
        _check_namenodes(statuses)
        if leaderless := [number for number, group in enumerate(statuses) if leader_among(group) is None]:
            if machine.monotonic() > deadline:
                raise _leaderless_error(leaderless[0], statuses[leaderless[0]])
        else:
            images = [Image(_source(group, failed_cuts)) for group in statuses]
            coordinators = [status.address for status in statuses[COORDINATOR] if _is_running(status)]
            await _download(images, coordinators, secret, min(timeout_s, _PATIENCE_S * 2**failed_cuts), machine)
            if not (flaw := _flaw(images)):
                return images
            failed_cuts += 1
            if failed_cuts >= _LEAST_CUTS and machine.monotonic() > deadline:
                hint = "check that the NameNodes can reach each other, and this machine; for a large state, raise --timeout-s"
                raise BackupFailed(f"{failed_cuts} attempts to copy all partitions have failed; in the last one, {flaw}", hint=hint)
        await asyncio.sleep(_REPEAT_S)


def _is_running(status: Status) -> bool:
    return status.role not in ("silent", REMOVED)


def _check_namenodes(statuses: Sequence[Sequence[Status]]) -> None:
    """Raise BackupFailed unless each running NameNode belongs to the partition under which the user has named it."""
    for number, group in enumerate(statuses):
        for status in group:
            if not _is_running(status) or not status.version:  # Without a version, it has hung up since its answer.
                continue
            label = label_in(status.features)
            if label is None:
                message = f"{status.address} is not a partition"
                raise BackupFailed(message, hint="write ',' between replicas, and ';' only between partitions")
            if (label.number, label.partitions) != (number, len(statuses)):
                message = f"{status.address} belongs to partition {label.number} of {label.partitions}, not to {number} of {len(statuses)}"
                raise BackupFailed(message, hint="name all partitions, in the same order as in --members of the NameNodes")


def _leaderless_error(number: int, group: Sequence[Status]) -> BackupFailed:
    roles = ", ".join(f"{status.address} is {status.role}" + (f" ({status.trouble})" if status.trouble else "") for status in group)
    hint = "start a majority of its members, and check the secret; if it is lost for good, give one store of each partition with --from"
    return BackupFailed(f"partition {number} has no leader: {roles}", hint=hint)


def _source(group: Sequence[Status], failed_cuts: int) -> Status:
    """Choose who takes a partition's image. That stalls a node, so the best follower comes first. After a failure, the next one does."""
    # The user may know a replica under another name, but the replica looks for its name among the members in the marker.
    members = next(status.members for status in group if status.address == leader_among(group))
    candidates = [status for status in group if _is_running(status) and (status.address in members or not members)] or [*group]
    candidates.sort(key=lambda status: (status.role == "leader", -status.applied))
    return candidates[failed_cuts % len(candidates)]


async def _download(images: Sequence[Image], coordinators: Sequence[str], secret: Secret, patience_s: float, machine: Machine) -> None:
    """Ask for a new cut, and fill its images. An image stays incomplete if its source sends nothing for `patience_s`."""
    cut = _FIRST_CUT + int.from_bytes(machine.token_bytes(7))
    sources = tuple(image.source.address for image in images)
    transport = machine.client_transport(ClientTransport, [*sources, *coordinators], secret=secret, is_operator=True)
    messages = {name: str(PartitionedNameNode.program_ir.by_name[name].schema) for name in _CHANNELS}

    def take_piece(piece: Any) -> None:
        if piece.cut == cut:
            images[piece.partition].accept(piece)

    async def fill(image: Image) -> None:
        silent_s = 0.0
        while not image.is_complete and silent_s < patience_s:
            if image is images[COORDINATOR] and image.last_piece is None:
                peer.send("backup_cut_marker", *((address, cut, 0, sources) for address in coordinators))
            peer.send("backup_cut_fetch", (image.source.address, peer.address, cut, image.place))
            image.progress.clear()
            wait_s = min(_REPEAT_S + silent_s, _LONGEST_REPEAT_S)
            silent_s += wait_s
            with suppress(TimeoutError):
                await asyncio.wait_for(image.progress.wait(), wait_s)
                silent_s = 0.0

    async with ProtocolPeer(messages, transport) as peer:
        peer.listen("backup_cut_piece", take_piece)
        try:
            await asyncio.gather(*map(fill, images))
        finally:
            peer.send("backup_cut_release", *((address, cut) for address in sources))


def _flaw(images: Sequence[Image]) -> str:
    """Return why the images are not a backup, or ""."""
    for image in images:
        if not image.is_complete:
            return f"{image.source.address} did not send its whole state in time"
    # If the coordinator's source has missed the marker and used a later copy, the other images are older than its own.
    if len({image.last_piece.origin for image in images}) > 1:
        return "the partitions copied their states for different markers"
    return Cut([image.tables for image in images]).flaw()
