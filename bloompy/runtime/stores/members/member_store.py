"""Opens the store of a group's member in such a way that a refused start leaves the store as it was."""

from __future__ import annotations

import os
import secrets
from collections.abc import Mapping
from contextlib import suppress
from typing import TYPE_CHECKING, Protocol

from msgspec.structs import replace

from bloompy.base.file_errors import exists
from bloompy.runtime.interfaces import Store
from bloompy.runtime.stores.changed_migrations import check_start
from bloompy.runtime.stores.durable_table_schemas import ProgramTables, tables_of
from bloompy.runtime.stores.known_stores import save_between_ticks
from bloompy.runtime.stores.members.group_identity import IDENTITY, GroupIdentity, checked_identity, identity_in, with_identity
from bloompy.runtime.stores.rehearsal import open_checked
from bloompy.schema import PlainRow, Schema

if TYPE_CHECKING:  # Every node loads this module, and most are in no group.
    from bloompy.runtime.groups.membership import Membership
    from bloompy.runtime.groups.store_witness import StoreWitness


class StoredReplica(Protocol):
    """What the store must know of a replica. `runtime/replica_protocol.py` describes it."""

    tables: dict[str, Schema]

    def needs_own_tables(self, rows: Mapping[str, list[PlainRow]]) -> bool:
        """Return whether a store with these rows of `tables` must be opened with the tables of the user's program, too."""


class StartingMember(Protocol):
    """The member that opens a store. `runtime/member_start.py` describes it. Each method may raise an error, which refuses the start."""

    membership: Membership
    witness: StoreWitness | None

    @property
    def replica(self) -> StoredReplica | None:
        """The member's replica, or None."""

    def restore(self, rows: dict[str, list[PlainRow]]) -> None:
        """Take the rows of the store."""

    def check_peers(self, has_store: bool) -> None:
        """Check that the other members do not object."""

    def rehearse_takeover(self) -> None:
        """Check that a replica could lead."""


class _NeedsOwnTables(Exception):
    """A replica has opened a store that is not of the current format."""


def open_member_store(store: Store, member: StartingMember, adopt: bool) -> None:
    """Open a store, check that it is the member's own, and load its rows. Mark a new store as the member's. After an error, it is closed.

    `adopt` is as for `checked_identity`.
    """
    path = getattr(store, "path", None)
    is_new = isinstance(path, str | os.PathLike) and not exists(path)
    if is_new:
        member.check_peers(False)  # Do not leave an empty store where a lost one belongs.
    tables = tables_of(type(member.membership.program))
    replica = member.replica
    if replica is not None:
        # The program's tables are not among those of a replica's store, so no version adapts it. Any other store needs a second look.
        with suppress(_NeedsOwnTables):
            _open(store, with_identity(tables.replaced_by(replica.tables)), member, adopt, None if is_new else replica)
            return
    _open(store, with_identity(tables.extended({} if replica is None else replica.tables)), member, adopt, None)


def _open(store: Store, tables: ProgramTables, member: StartingMember, adopt: bool, doubting: StoredReplica | None) -> None:
    """Open a store with these tables. Raise `_NeedsOwnTables` if the replica `doubting` says so."""
    place = str(getattr(store, "path", None) or "the store")
    identities: list[tuple[GroupIdentity | None, GroupIdentity]] = []  # the stored one and the new one, once the rows are accepted

    def accept(rows: dict[str, list[PlainRow]]) -> None:
        if doubting is not None and doubting.needs_own_tables(rows):
            raise _NeedsOwnTables
        stored = identity_in(rows, place)
        own = checked_identity(member.membership, tables, rows, place, adopt)
        rows = {name: table_rows for name, table_rows in rows.items() if name != IDENTITY}
        if tables and own.partitions > 1 and not own.is_replica:
            if stored is None and not adopt:
                own = replace(own, store_name=secrets.token_hex(8))
            member.witness = _witness_of(member.membership, store, own)
        member.check_peers(stored is not None)
        if member.replica is None:
            check_start(member.membership.program, store, rows)
        member.restore(rows)
        member.rehearse_takeover()
        identities.append((stored, own))

    open_checked(store, tables, accept)
    try:
        [(stored, own)] = identities
        if tables and own != stored:
            store.write(own.change())
            store.sync()
    except BaseException:
        store.close()
        raise


def _witness_of(membership: Membership, store: Store, identity: GroupIdentity) -> StoreWitness:
    """Return a witness that keeps what it learns in the identity of its store. If the disk is full, it learns that at the next start."""
    from bloompy.runtime.groups.store_witness import StoreWitness  # imported late, because few nodes need it

    def save(witnessed: dict[int, str]) -> None:
        save_between_ticks(store, replace(identity, witnessed=witnessed).change())

    return StoreWitness(membership, identity.store_name, identity.witnessed, save)
