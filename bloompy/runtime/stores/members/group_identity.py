"""Records in the store of a group's member which partition the rows belong to, and rejects the store of any other member.

The record is one row of JSON, in a table of its own.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

import msgspec

from bloompy.engine.rows.tick_types import DurableChanges
from bloompy.errors import GroupMismatch, StoreError
from bloompy.schema import PlainRow, parse_schema

if TYPE_CHECKING:  # Every node loads this module, and most are in no group.
    from bloompy.runtime.groups.membership import Membership, RowOwners
    from bloompy.runtime.stores.durable_table_schemas import ProgramTables

IDENTITY = "bloompy.group"
"""The name of the table."""
IDENTITY_SCHEMA = parse_schema("-> json: str", {"str": str}.__getitem__)
FORMAT = 2
"""Only a replica writes format 2. So a release whose log has input rejects its store, but still opens that of a plain partition."""

_REPARTITION = "`bloompy group repartition` makes the stores of a group from other stores"


class GroupIdentity(msgspec.Struct, frozen=True):
    """Says whose store this is.

    Attributes:
        partition: the number of the partition, from 1.
        partitions: the number of partitions.
        keys: the partition key of each stored table, as "table.column".
        is_replica: whether the store has the state of a replicated program.
        member: the address of a replica, to which its votes belong. It is "" in any other store.
        group: the address of the group. It is "" in a backup, and if the group is one node that is not a replica.
        origin: for a store that a command has written, a checksum of the rows from which the command made it.
        store_name: a random name, if this store of a partition without replicas began empty. See `groups/store_witness.py`.
        witnessed: the `store_name` of its neighbours, by their numbers.
    """

    partition: int
    partitions: int
    keys: dict[str, str]
    is_replica: bool
    member: str = ""
    group: str = ""
    origin: str = ""
    format: int = 1
    store_name: str = ""
    witnessed: dict[int, str] = {}

    def change(self) -> DurableChanges:
        """Return the change that writes this identity into a store."""
        return DurableChanges({}, {IDENTITY: [(msgspec.json.encode(self.as_written()).decode(),)]})

    def as_written(self) -> GroupIdentity:
        """Return this identity in the format that this release writes."""
        return msgspec.structs.replace(self, format=FORMAT if self.is_replica else 1)


def keys_of(owners: RowOwners, tables: Mapping[str, object]) -> dict[str, str]:
    """Return the value for `GroupIdentity.keys`."""
    return {name: owners.key_text(name) for name in tables if name in owners.keys}


def identity_in(rows: Mapping[str, list[PlainRow]], place: str) -> GroupIdentity | None:
    """Return the identity among the rows of a store, or None. Raise StoreError if a later release has written it."""
    if not rows.get(IDENTITY):
        return None
    try:
        identity = msgspec.json.decode(rows[IDENTITY][0][0], type=GroupIdentity)
    except msgspec.MsgspecError as error:
        raise StoreError(f"{place} does not say to which partition it belongs: {error}", hint="restore it from a backup") from None
    if identity.format > FORMAT:
        raise StoreError(f"a later version of bloompy has written {place}", hint="use that version, or a later one")
    return identity


def with_identity(tables: ProgramTables) -> ProgramTables:
    """Return the tables of a member's store. A member without tables needs no store, and so no identity."""
    return tables.extended({IDENTITY: IDENTITY_SCHEMA}) if tables else tables


def check_single_node(identity_rows: list[PlainRow], place: str) -> None:
    """Raise GroupMismatch unless a single node may use a store whose table `IDENTITY` has these rows."""
    stored = identity_in({IDENTITY: identity_rows}, place)
    if stored is not None and (stored.is_replica or stored.partitions > 1):
        owner = "a replica" if stored.is_replica else f"partition {stored.partition} of {stored.partitions}"
        hint = "run the class from replicated(…) or partitioned(…) that wrote it, or give this node a store of its own"
        raise GroupMismatch(f"{place} is the store of {owner}, and not of a single node", hint=hint)


def addresses_of(member: str, group: str, partitions: int, is_replica: bool) -> tuple[str, str]:
    """Return the values for `GroupIdentity.member` and `GroupIdentity.group` in the store of a member."""
    return member if is_replica else "", group if is_replica or partitions > 1 else ""


def checked_identity(
    membership: Membership, tables: ProgramTables, rows: Mapping[str, list[PlainRow]], place: str, adopt: bool
) -> GroupIdentity:
    """Return the identity that a member's store must have from now on.

    Args:
        membership: the member that opens the store.
        tables: the tables of the store.
        rows: all rows of the store, by table.
        place: the name of the store, for errors.
        adopt: whether a partition without replicas may have moved to another group address, or have another store than before.

    Raises:
        GroupMismatch: the store belongs to another group, partition or replica, or to a single node.
    """
    is_replica = membership.shape.create_replica is not None
    partitions = len(membership.layout)
    addresses = addresses_of(membership.member, membership.address, partitions, is_replica)
    own = GroupIdentity(membership.partition + 1, partitions, keys_of(membership.owners, tables), is_replica, *addresses)
    stored = identity_in(rows, place)
    if stored is None:
        if any(rows.values()) and (is_replica or partitions > 1):
            raise GroupMismatch(f"{place} is the store of a single node, and not of a group's member", hint=_REPARTITION)
        return own
    if mismatch := _mismatch(stored, own):
        raise GroupMismatch(f"{place} {mismatch}", hint=f"give each member its own store, and the same group address; {_REPARTITION}")
    if stored.group not in ("", own.group) and not adopt:
        hint = "give each member its own store; if the group has moved to this address, start each member once with --adopt, or adopt=True"
        raise GroupMismatch(f"{place} belongs to the group {stored.group}, and not to {own.group}", hint=hint)
    for name in (name for name in tables if rows.get(name)):
        stored_key = partition_column(stored, [name, *tables.histories[name].names])
        if stored_key != (own_key := partition_column(own, [name])):
            places = [f"is partitioned by {key}" if key else "is copied to each partition" for key in (stored_key, own_key)]
            raise GroupMismatch(f"in {place}, the table {name} {places[0]}, but in this program it {places[1]}", hint=_REPARTITION)
    store_name = "" if adopt else stored.store_name
    # A table that this version lacks keeps its rows, so the version that declares it again must find its partition key, too.
    names = {name for table in tables for name in (table, *tables.histories[table].names)}
    keys = {name: key for name, key in stored.keys.items() if name not in names and not own.is_replica} | own.keys
    return msgspec.structs.replace(own, keys=keys, origin=stored.origin, store_name=store_name, witnessed=stored.witnessed).as_written()


def partition_column(identity: GroupIdentity, names: Sequence[str]) -> str:
    """Return the column by which a stored table is partitioned, or "" if it is not. `names` has its name, and then its former names."""
    return next((identity.keys[name].removeprefix(f"{name}.") for name in names if name in identity.keys), "")


def _mismatch(stored: GroupIdentity, own: GroupIdentity) -> str:
    """Say how the stored place in the group differs from the member's, or return ""."""
    if stored.is_replica and not stored.member:
        return "is a backup, from which `bloompy group restore` makes the stores of members"
    if (stored.partition, stored.partitions) != (own.partition, own.partitions):
        return f"has partition {stored.partition} of {stored.partitions}, but this member is partition {own.partition} of {own.partitions}"
    if stored.is_replica != own.is_replica:
        return "is the store of a replica, but this program is not replicated" if stored.is_replica else "is not the store of a replica"
    if stored.is_replica and (stored.member, stored.group) != (own.member, own.group):
        return f"belongs to the replica {stored.member} of the group {stored.group}, and not to {own.member} of {own.group}"
    return ""
