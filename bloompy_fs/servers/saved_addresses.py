"""Records the addresses of a local file system's servers, so that the file system can restart at the same addresses.

A local file system runs all its servers on one machine, and keeps all their data in one directory. Two files there describe it:

- `cluster.json` (`NameNodeLayout`) lists the NameNodes, if there are several.
- `served.json` (`ServedAddresses`) has the other addresses and the DataNodes that `bloompy fs serve` used last time.
"""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any

from attrs import asdict, field, frozen

from bloompy.base.file_errors import exists, paths_in
from bloompy.commands.serving.identity_files import MetadataFileFormat
from bloompy.errors import UsageError
from bloompy_fs.common.namenode_addresses import Groups
from bloompy_fs.servers.store_owner import SUFFIX, owner_of

NAME = "cluster.json"
_LAYOUT_FORMAT = MetadataFileFormat("file system", "where its NameNodes are", "restore the file from a copy")


SERVED = "served.json"
_SERVED_FORMAT = MetadataFileFormat(
    "served file system", "which ports it uses", "remove the file, and the file system will use other ports"
)


@frozen
class ServedAddresses:
    """The addresses and DataNodes that `bloompy fs serve` uses for a directory, and reuses at the next start.

    Attributes:
        namenode: the address of the single NameNode. It is "" if there are several; `NameNodeLayout` then has their addresses.
        web: the HTTP address of each NameNode, in the order of the NameNodes.
        datanodes: the names of the DataNodes' directories at the last start.
        hdfs: the `hdfs://` address of each NameNode. It is empty if the NameNodes have never served that protocol.
    """

    namenode: str = ""
    web: tuple[str, ...] = ()
    datanodes: tuple[str, ...] = ()
    hdfs: tuple[str, ...] = ()

    def save(self, directory: Path) -> None:
        """Write these addresses to `served.json` in the directory."""
        _SERVED_FORMAT.write(directory / SERVED, asdict(self))


def read_served_addresses(directory: Path) -> ServedAddresses:
    """Return the addresses that the last start saved in the directory. Before the first start, all fields are empty."""

    def parse(fields: Any) -> ServedAddresses:
        web, datanodes, hdfs = (tuple(map(str, fields.get(name, ()))) for name in ("web", "datanodes", "hdfs"))
        return ServedAddresses(str(fields["namenode"]), web, datanodes, hdfs)

    return _SERVED_FORMAT.read(directory / SERVED, parse) or ServedAddresses()


@frozen
class NameNodeLayout:
    """The addresses and stores of a local file system's NameNodes, if it has several. Other modules keep it in variables named `plan`.

    Attributes:
        groups: the initial members of each partition.
        members: the current members of each partition.
        stores: the file name of each moved NameNode's store, by its new address. A store keeps its name when its NameNode moves.
        moving: the new address of each NameNode, by its old address. It is empty unless a move is in progress.
        lost: the NameNodes that have lost their stores, and that the other members have not removed yet.
    """

    groups: Groups
    members: Groups
    stores: Mapping[str, str] = field(factory=dict)
    moving: Mapping[str, str] = field(factory=dict)
    lost: tuple[str, ...] = ()

    def save(self, directory: Path) -> None:
        """Write this layout to `cluster.json` in the directory."""
        _LAYOUT_FORMAT.write(directory / NAME, asdict(self))

    @property
    def everyone(self) -> tuple[str, ...]:
        """The addresses of all initial, current and lost members, without duplicates."""
        return tuple(dict.fromkeys(address for group in (*self.groups, *self.members, self.lost) for address in group))

    @property
    def most_depleted_partition(self) -> int:
        """The number of the replicated partition that has shrunk most since the first start. Among equals, it is the lowest."""
        replicated = [number for number, group in enumerate(self.groups) if len(group) > 1]
        return max(replicated, key=lambda number: len(self.groups[number]) - len(self.members[number]), default=0)

    def partition_of(self, address: str) -> int:
        """Return the number of the partition of a current or initial member. Return 0 for any other address."""
        return next((number for number, group in (*enumerate(self.members), *enumerate(self.groups)) if address in group), 0)

    def store(self, directory: Path, address: str) -> Path:
        """Return the path of the store of the NameNode at `address`."""
        return directory / self.stores[address] if address in self.stores else store_of(directory, address)


def read_layout(directory: Path) -> NameNodeLayout | None:
    """Return the layout of the file system in a directory. Return None if there is no file system, or it has a single NameNode."""
    return _LAYOUT_FORMAT.read(directory / NAME, _parse_layout) or _layout_from_owner_files(directory)


def store_of(directory: Path, address: str) -> Path:
    """Return the default path of a NameNode's store, which is named after its port. Pass "" as the address of a single NameNode."""
    return directory / (f"namenode-{address.rpartition(':')[2]}.db" if address else "namenode.db")


def check_is_new(directory: Path) -> None:
    """Raise UsageError if the directory has a file system with a single NameNode, because more NameNodes cannot be added to it."""
    if exists(store_of(directory, "")):
        message = f"{directory} has a file system with a single NameNode, and you cannot add more"
        raise UsageError(message, hint="use namenodes=1, or another directory")


def check_is_ours(directory: Path) -> None:
    """Raise UsageError if the directory is not empty and does not contain a file system."""
    names = {path.name for path in directory.iterdir()}
    if names & {NAME, SERVED, store_of(directory, "").name} or _layout_from_owner_files(directory):
        return
    # Hidden files do not count. Neither does `lost+found`, which a freshly formatted disk has.
    if others := sorted(name for name in names if not name.startswith(".") and name != "lost+found"):
        message = f"{directory} is neither empty nor a file system: it contains {others[0]}" + (" and more" if others[1:] else "")
        raise UsageError(message, hint="use a new or empty directory")


def _parse_layout(fields: Any) -> NameNodeLayout:
    """Build a layout from the JSON object in `cluster.json`."""
    groups, members = (tuple(tuple(map(str, group)) for group in fields[name]) for name in ("groups", "members"))
    stores = dict(fields.get("stores", {}))
    moving = dict(fields.get("moving", {}))
    lost = tuple(map(str, fields.get("lost", ())))
    return NameNodeLayout(groups, members, stores, moving, lost)


def _layout_from_owner_files(directory: Path) -> NameNodeLayout | None:
    """Reconstruct the layout from the owner files, which say to which NameNode each store belongs. Return None if none names a group.

    This is needed for directories from earlier versions, which did not write `cluster.json`. If the directory has the stores of several
    groups, the oldest group is used, because the DataNodes belong to that group.
    """
    files = sorted(paths_in(directory, f"namenode-*.db{SUFFIX}"), key=lambda path: path.stat().st_mtime_ns)
    owners = [owner for path in files if (owner := owner_of(path.with_name(path.name.removesuffix(SUFFIX))))]
    groups = next((owner.groups for owner in owners if owner.groups), ())
    if not groups:
        return None
    added = [owner for owner in owners if owner.has_joined]
    members = tuple(
        tuple(dict.fromkeys((*group, *(owner.address for owner in added if owner.partition == number))))
        for number, group in enumerate(groups)
    )
    return NameNodeLayout(groups, members)
