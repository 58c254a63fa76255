"""The directory of a group on one machine. It has a store for each member, and a file with the group's address."""

from __future__ import annotations

import json
import re
from contextlib import closing, suppress
from pathlib import Path
from typing import Any

from attrs import frozen

from bloompy.base.file_errors import paths_in
from bloompy.commands.serving.identity_files import MetadataFileFormat
from bloompy.commands.serving.launchers import free_addresses
from bloompy.commands.serving.private_directories import private_directory
from bloompy.errors import BloomError, UsageError
from bloompy.runtime.groups.addresses import Layout, group_address, layout_of, normalized
from bloompy.runtime.groups.shape import GroupShape
from bloompy.runtime.stores.backup import private_copy
from bloompy.runtime.stores.embedded import EmbeddedStore
from bloompy.runtime.stores.members.group_identity import IDENTITY, IDENTITY_SCHEMA, identity_in
from bloompy.runtime.transports.addresses import split_address

GROUP_FILE = "group.json"
_FORMAT = MetadataFileFormat("group", "which group this is", "restore the file from a backup")
_MEMBER = re.compile(r"(\[[^\s\[\]]+\]|[^\s,/;:]+):\d+")
"""A host and a port. An IPv6 address stands in brackets."""


@frozen
class GroupDirectory:
    """The directory of a group.

    Attributes:
        path: the directory.
        address: the address of the group.
        has_stores: whether each member must have a store. It is false only until the first start of a new, empty group.
    """

    path: Path
    address: str
    has_stores: bool = False

    @classmethod
    def read(cls, path: Path) -> GroupDirectory | None:
        """Return the group in a directory, or None if it has none. Raise UsageError if its file is damaged."""

        def parse(fields: Any) -> GroupDirectory:
            address = fields["address"]
            has_stores = fields["has_stores"]
            if not isinstance(address, str) or not isinstance(has_stores, bool):
                raise TypeError("address must be a text, and has_stores must be true or false")
            try:
                checked_layout(address)
            except BloomError as error:
                raise ValueError(error.message) from None
            return cls(path, normalized(address), has_stores)

        try:
            return _FORMAT.read(path / GROUP_FILE, parse)
        except UsageError as error:
            if error.hint != _FORMAT.remedy:
                raise
            raise UsageError(error.message, hint=repair_hint(path)) from None

    def save(self) -> None:
        """Write the group's file. Create the directory if it is missing."""
        private_directory(self.path)
        _FORMAT.write(self.path / GROUP_FILE, {"address": self.address, "has_stores": self.has_stores})

    @property
    def layout(self) -> Layout:
        """The first members of the group."""
        return checked_layout(self.address)

    def names(self) -> dict[str, str]:
        """Return a name for each member, by its address: "partition1", or "partition1-replica2" if the partition has several."""
        return {
            member: f"partition{partition}" + (f"-replica{replica}" if len(members) > 1 else "")
            for partition, members in enumerate(self.layout, 1)
            for replica, member in enumerate(members, 1)
        }

    def store_of(self, member: str) -> Path:
        """Return the path of a member's store."""
        return self.path / f"{self.names()[member]}.db"


def checked_layout(address: str) -> Layout:
    """Return the members that an address lists. It may also be that of a single node. Raise UsageError if it is neither."""
    layout = layout_of(address) or ((address,),)
    for member in (member for members in layout for member in members):
        if not _MEMBER.fullmatch(member):
            hint = "separate replicas by commas and partitions by slashes, without spaces: a:4001,b:4001,c:4001/d:4001,e:4001,f:4001"
            raise UsageError(f"{address!r:.200} is not the address of a group", hint=hint)
        if split_address(member)[1] == 0:
            raise UsageError(f"the member {member} has no fixed port", hint="give each member a port that the others can know")
    return layout


def repair_hint(path: Path) -> str:
    """Say how to replace the lost or damaged file of a directory. The stores in the directory know the address of their group."""
    for store_path in paths_in(path, "partition*.db"):
        with suppress(BloomError), private_copy(store_path) as (copy, _), closing(EmbeddedStore(copy)) as store:
            store.open({IDENTITY: IDENTITY_SCHEMA})
            identity = identity_in(store.load(), str(store_path))
            if identity is not None and identity.group:
                return f"write this into {path / GROUP_FILE}: " + json.dumps({"address": identity.group, "has_stores": True})
    return f"`bloompy group restore FILE:CLASS {path} --into NEW` makes a group from the stores in the directory"


def local_address(shape: GroupShape, partitions: int | None = None) -> str:
    """Return the address of a new group on free ports of this machine."""
    count = partitions or shape.partitions
    members = free_addresses(count * shape.replicas)
    return group_address(members[index * shape.replicas : (index + 1) * shape.replicas] for index in range(count))
