"""Records which NameNode a store belongs to, so that no other NameNode can start on that store.

The record is an owner file next to the store. It prevents two mistakes whose effects would appear only long after the start:

- A replica starts with another address or other members. Its Paxos promises hold only for its original address and group.
- A single NameNode starts on the store of a replica. This would create a second file system with the same cluster id.
"""

from __future__ import annotations

import json
import os
from pathlib import Path
from typing import TYPE_CHECKING, Any

from attrs import asdict, field, frozen

from bloompy.base.file_errors import exists
from bloompy.commands.serving.identity_files import MetadataFileFormat
from bloompy.runtime.stores.main_file_creation import has_data
from bloompy.runtime.stores.members import owner_file
from bloompy_fs.common.namenode_addresses import Groups
from bloompy_fs.servers.errors import StoreGone, WrongStore
from bloompy_fs.servers.programs import served_class

if TYPE_CHECKING:
    from bloompy_fs.rules.namenode import NameNode

SUFFIX = ".owner"
"""The name of an owner file is the name of its store plus this suffix."""
SMALL_KIND = "store of a small NameNode"
"""The kind of owner file that `small/owner.py` writes."""


@frozen
class NameNodeStoreOwner(owner_file.StoreOwner):
    """The NameNode that a store belongs to. A single NameNode has the address "", because it may listen elsewhere at each start.

    Attributes:
        groups: the initial members of each partition. It is empty for a single NameNode, and for one that has joined a
            file system without partitions.
        joined_partition: the number of the partition that this NameNode has joined later, or None.
        store_name: the random name of a store that has begun empty at a partition without replicas, or "".
        witnessed: the names of the stores of neighbouring partitions, by their numbers (`partition_witness.py`).
        witnessed_indexes: a log index that each of them has used (`older_partitions.py`).
    """

    groups: Groups = ()
    joined_partition: int | None = None
    store_name: str = field(default="", eq=False)
    witnessed: dict[int, str] = field(factory=dict, eq=False)
    witnessed_indexes: dict[int, int] = field(factory=dict, eq=False)

    @property
    def partition(self) -> int:
        """The number of this NameNode's partition. It is 0 without partitions."""
        if self.joined_partition is not None:
            return self.joined_partition
        return next((number for number, group in enumerate(self.groups) if self.address in group), 0)

    @property
    def has_joined(self) -> bool:
        """Whether this NameNode was started with `--join`."""
        return self.joined_partition is not None or (bool(self.address) and not self.groups)

    def __str__(self) -> str:
        """Describe the NameNode for an error message."""
        if self.joined_partition is not None:
            return f"the NameNode at {self.address}, which was added later to partition {self.partition} of {members_text(self.groups)}"
        if self.groups:
            return f"the NameNode at {self.address} with the members {members_text(self.groups)}"
        return f"the NameNode at {self.address}, which was added later" if self.address else "a single NameNode"

    @property
    def options(self) -> str:
        """The command-line options that start this NameNode, as a phrase for a hint."""
        if self.groups:
            joining = "" if self.joined_partition is None else f" --join --partition {self.joined_partition}"
            return f'with --listen {self.address} --members "{members_text(self.groups)}"{joining}'
        return f"with --listen {self.address} --join" if self.address else "without --members"

    @property
    def is_replica(self) -> bool:
        """Whether this NameNode has a replicated log. The only member of one of several partitions has none."""
        return bool(self.address) and (len(self.groups) <= 1 or (self.address,) not in self.groups)

    def is_same(self, other: NameNodeStoreOwner) -> bool:
        """Return whether both owners are the same NameNode.

        The order of replicas does not matter. The order of partitions does, because it determines their numbers.
        """
        has_same_groups = list(map(frozenset, self.groups)) == list(map(frozenset, other.groups))
        return has_same_groups and (self.address, self.joined_partition) == (other.address, other.joined_partition)


def program_of(owner: NameNodeStoreOwner, program: type[NameNode] | None = None) -> type[NameNode]:
    """Return the class that this NameNode runs. `program` is the user's subclass, if there is one."""
    return served_class(program, replicated=owner.is_replica, partitioned=len(owner.groups) > 1)


def members_text(groups: Groups) -> str:
    """Format members in the syntax of `--members`, with "," between replicas and ";" between partitions."""
    return ";".join(map(",".join, groups))


def owned_store(path: str | os.PathLike[str], owner: NameNodeStoreOwner) -> owner_file.OwnedStore:
    """Return a NameNode's durable store, after checking that the store belongs to `owner`.

    A store without an owner file is accepted, and gets that file when it is opened.
    This happens if the store is new, comes from an earlier version, or was left by an interrupted first start.

    Raises:
        WrongStore: if the store belongs to another NameNode.
        StoreGone: if the owner file exists, but the store is missing.
        UsageError: if the owner file cannot be parsed.
    """
    recorded_owner = owner_of(Path(path))
    if recorded_owner is not None:
        _check_owner(Path(path), owner, recorded_owner)
    # A replica has made Paxos promises, so it must be replaced if its store is damaged.
    # A single NameNode, or the only one of its partition, has promised nothing, and can be restored from a backup.
    promised = owner.address and (owner.address,) not in owner.groups

    def claim() -> None:
        if recorded_owner is None:
            save_owner(Path(path), owner)

    return owner_file.OwnedStore(path, REPLACING if promised else "", claim)


def _check_owner(path: Path, owner: NameNodeStoreOwner, recorded_owner: NameNodeStoreOwner) -> None:
    """Raise WrongStore or StoreGone unless `owner` may start on this store, whose owner file names `recorded_owner`."""
    if recorded_owner.restoring:
        raise WrongStore(f"the restore of {path} was interrupted", hint="run the same `bloompy fs restore` again")
    if recorded_owner.moving:
        raise WrongStore(f"the move of {path} to another address was interrupted", hint="run the same `bloompy fs move` again")
    if not owner.is_same(recorded_owner):
        hint = f"start it {recorded_owner.options}, or give this NameNode its own store; to move a whole file system, use `bloompy fs move`"
        raise WrongStore(f"{path} belongs to {recorded_owner}, not to {owner}", hint=hint)
    if not has_data(path):
        raise _store_gone_error(path, owner)


REPLACING = (
    "do not start it again: remove it with `bloompy group remove`, start a new one in an empty directory with --join, and add that with "
    "`bloompy group add`; with partitions, also give the new one --members and --partition"
)
"""The hint for a replica whose store is lost or damaged."""
RESTORING_PARTITIONS = "mount its disk, or put its store back; if that is lost, restore all partitions with `bloompy fs restore`"
"""The hint for a partition without replicas whose store is missing."""


def _store_gone_error(path: Path, owner: NameNodeStoreOwner) -> StoreGone:
    """Return the error for a missing store, with advice that fits a replica or a single NameNode."""
    if owner.address and not owner.is_replica:
        return StoreGone(f"{path} is missing, and with it the files of partition {owner.partition}", hint=RESTORING_PARTITIONS)
    if owner.address:
        message = f"{path} is missing, and with it the votes of {owner}"
        return StoreGone(message, hint=REPLACING)
    hint = f"restore the file from a copy, or with `bloompy fs restore`; or remove {owner_file_of(path)}, to start a new, empty file system"
    return StoreGone(f"{path} is missing, and with it all names of the file system", hint=hint)


_OWNER_FORMAT = MetadataFileFormat(
    "store of a NameNode", "whose store this is", "restore the file from a copy, or remove it if you know that this is the right store"
)


def owner_of(path: Path) -> NameNodeStoreOwner | None:
    """Return the owner of the store at `path`, or None if the store has no owner file. Raise WrongStore for a small NameNode's."""
    if is_small_store(path):
        raise small_store_error(path)
    return _OWNER_FORMAT.read(owner_file_of(path), _parse_owner)


def is_small_store(path: Path) -> bool:
    """Return whether the store at `path` has the owner file of a small NameNode."""
    try:
        return bool(json.loads(owner_file_of(path).read_bytes())["kind"] == SMALL_KIND)
    except OSError, ValueError, TypeError, KeyError, RecursionError:  # `owner_of` reports a damaged file.
        return False


def small_store_error(path: Path) -> WrongStore:
    """Return the error with which the full server refuses the store of a small NameNode."""
    problem = f"{path} belongs to a small NameNode, so the full server, bloompy_fs.NameNode, cannot open, back up or move it"
    return WrongStore(f"{problem}; start it with its own --program, and copy the files with `bloompy fs distcp`")


def is_owned(path: Path) -> bool:
    """Return whether the store at `path` has an owner file. The store itself may be missing."""
    return exists(owner_file_of(path))


def _parse_owner(fields: Any) -> NameNodeStoreOwner:
    """Build an owner from the JSON object in an owner file."""
    address = str(fields["address"])
    groups = tuple(tuple(map(str, group)) for group in fields["groups"])
    joined_partition = int(fields["joined_partition"]) if "joined_partition" in fields else None
    store_name = str(fields.get("store_name", ""))
    witnessed = {int(number): str(name) for number, name in dict(fields.get("witnessed", {})).items()}
    indexes = {int(number): int(index) for number, index in dict(fields.get("witnessed_indexes", {})).items()}
    return NameNodeStoreOwner(address, groups, joined_partition, store_name, witnessed, indexes, **owner_file.tokens_in(fields))


def save_owner(path: Path, owner: NameNodeStoreOwner) -> None:
    """Write the owner file of the store at `path`. A new NameNode must do this after creating its store, and before promising anything."""
    # Earlier releases ignore `joined_partition`. They open such a store only at a first address, which has the same partition.
    fields = asdict(owner, filter=lambda _, value: value is not None)
    if not (owner.store_name or owner.witnessed):
        del fields["store_name"], fields["witnessed"]
    if not owner.witnessed_indexes:
        del fields["witnessed_indexes"]
    _OWNER_FORMAT.write(owner_file_of(path), fields)


def owner_file_of(path: Path) -> Path:
    """Return the path of the owner file of the store at `path`."""
    return path.with_name(path.name + SUFFIX)
