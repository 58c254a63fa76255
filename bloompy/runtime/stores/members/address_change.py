"""Moves the stores of a stopped group of servers to other addresses.

You can also move copies of the stores, while the original group keeps running.

A group moves as a whole, one store after the other. Moving the first store creates a token. The user passes that token to the commands that
move the other stores. The token also gives the group a new identity, so that the servers of a copied group never work with those of the
original group.

A move is safe against crashes. Each store has an *owner file*, which names the server that the store belongs to.
This file records the token before the store changes. A server does not start while that move is unfinished, and repeating the command
finishes it.

All checks come before the first write, and they read a copy of the store. So a rejected move changes nothing.
"""

from __future__ import annotations

import secrets
from abc import ABC, abstractmethod
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import ClassVar, Self

from attrs import evolve, frozen

from bloompy.engine.rows.tick_types import DurableChanges, PlainRow
from bloompy.errors import BloomError, UsageError
from bloompy.runtime.interfaces import Store
from bloompy.runtime.stores.backup import check_is_unused, private_copy
from bloompy.runtime.stores.embedded import EmbeddedStore
from bloompy.runtime.stores.members.owner_file import StoreOwner
from bloompy.runtime.transports.addresses import split_address
from bloompy.schema import Schema

UNKNOWN_IDENTITY = "0"
"""The placeholder for a group's old identity, used if no member has stored an identity yet."""


class WrongMove(BloomError):
    """This move is not possible: the data belongs to another group, or another move has not finished.

    Repeat the move with the token that the first `move` command printed, or name the files of the right group.
    """

    code = "BLM608"


@frozen
class AddressChange:
    """The move of a group to other addresses.

    Attributes:
        new_addresses: the new address of each member, by its old address.
        old: the identity of the group before the move.
        new: the identity of the group after the move: 16 random hex digits.
    """

    new_addresses: Mapping[str, str]
    old: str
    new: str

    @classmethod
    def begin(cls, places: Mapping[str, str], old: str) -> Self:
        """Start a new move for the group with the identity `old`, with a random new identity."""
        return cls(places, old, secrets.token_hex(8))

    @classmethod
    def joined(cls, places: Mapping[str, str], token: str) -> Self:
        """Return the move that another member has started, from its token. Raise UsageError if the token is malformed."""
        new, dot, old = token.partition(".")
        if not dot or len(new) != 16 or not set(new) <= set("0123456789abcdef"):
            raise UsageError(f"{token!r} is not the token of a move", hint="give the whole token that the first `move` printed")
        return cls(places, old, new)

    @property
    def token(self) -> str:
        """The token that the other members need to join this move."""
        return f"{self.new}.{self.old}"

    def address(self, old: str) -> str:
        """Return the new address for an old one. An address that the move does not list, such as a former member's, stays the same."""
        return self.new_addresses.get(old, old)


def parse_new_addresses(text: str) -> dict[str, str]:
    """Parse a text such as "h1:4001=h4:4001,h2:4001=h5:4001", and return the new addresses by the old ones.

    Raises:
        UsageError: if there are no pairs, a port is 0, an address occurs twice, or an address is both old and new.
        TransportError: if an address is malformed.
    """
    pairs = [part.strip().partition("=") for part in text.split(",") if part.strip()]
    places = {old.strip(): new.strip() for old, _, new in pairs}
    for address in (*places, *places.values()):
        _, port = split_address(address)
        if not port:
            raise UsageError(f"{address}: a replica always keeps its address, so port 0 does not work", hint="choose a port")
    check_places(places, len(pairs))
    return places


def check_places(places: Mapping[str, str], count: int) -> None:
    """Raise UsageError unless each member gets a distinct new address that no member had before.

    Args:
        places: the new address of each member, by its old address.
        count: how many pairs the user gave. If `places` has fewer, an old address was given twice.
    """
    if not places or len(places) < count or len(set(places.values())) < len(places):
        raise UsageError("a move needs a new address for each member, and each of them once", hint="write OLD=NEW,OLD=NEW,…")
    if both := sorted(set(places) & set(places.values())):
        hint = "choose addresses that no member had before; otherwise the original and the copy would mix"
        raise UsageError(f"{', '.join(both)} is both an old and a new address", hint=hint)


def load_tables(store: Store, schemas: Mapping[str, Schema]) -> dict[str, list[PlainRow]]:
    """Open a store that no node uses, return its rows by table, and close it."""
    store.open(schemas)
    try:
        return store.load()
    finally:
        store.close()


def load_tables_from_copy(path: Path, schemas: Mapping[str, Schema]) -> dict[str, list[PlainRow]]:
    """Return the rows of a store by table, without changing its files. Raise StoreError if a node uses the store."""
    check_is_unused(path)
    with private_copy(path) as (copy, _):
        return load_tables(EmbeddedStore(copy), schemas)


def rewrite(store: Store, schemas: Mapping[str, Schema], changes: Iterable[DurableChanges]) -> None:
    """Apply changes to a store that no node uses. They share one `sync`, so a crash leaves either all of them or none."""
    store.open(schemas)
    try:
        store.load()
        if non_empty := [change for change in changes if not change.empty]:
            for change in non_empty:
                store.write(change)
            store.sync()
    finally:
        store.close()


class MovableStore[Whose: StoreOwner](ABC):
    """A store that no node uses, together with the file that names its owner. Each kind of server has a subclass.

    Args:
        path: the path that the user gave, for messages and for finding the owner file.
        owner: the contents of the owner file.
        store: the path of the store, or None if the owner was never started.
        schemas: the schema of each table of the store.

    Attributes:
        GROUP: the word for the servers that move together, for messages: "group" or "file system".
        tables: the rows of the store before the move, by table.
    """

    GROUP: ClassVar[str]

    def __init__(self, path: Path, owner: Whose, store: Path | None, schemas: Mapping[str, Schema]) -> None:
        self.path = path
        self.owner = owner
        self._store = store
        self._schemas = schemas
        self.tables = load_tables_from_copy(store, schemas) if store else {}

    @abstractmethod
    def known(self, move: AddressChange | None = None) -> str:
        """Return the identity of the group as the store has it, or "" if the store has none.

        If `move` is given, return the identity that the store will have after that move.
        """

    @abstractmethod
    def changes(self, move: AddressChange) -> Iterable[DurableChanges]:
        """Return the changes that the move makes to the store. Return no changes if the store has been moved already."""

    @abstractmethod
    def moved(self, move: AddressChange) -> Whose:
        """Return the owner as it will be after the move."""

    @abstractmethod
    def save(self, owner: Whose) -> None:
        """Write the owner file."""

    def move(self, places: Mapping[str, str], token: str | None = None) -> AddressChange:
        """Rewrite the store and its owner file for the new addresses.

        Args:
            places: the new address of each member, by its old address. It is empty for an owner that has no address.
            token: the token from the move of the first member, or None if this is the first member.

        Returns:
            the move. The other members need its token.

        Raises:
            WrongMove: if the store and the token belong to different groups, or if `places` does not list the store's owner.
        """
        move, changes = self.planned(places, token)
        if self._store:
            # The token is saved first. After a crash, the repeated command finds it, and does not generate a second identity.
            self.save(evolve(self.owner, moving=move.token))
            rewrite(EmbeddedStore(self._store), self._schemas, changes)
        # The move counts as finished only now. After a crash just before this line, the repeated command finds no changes left to make.
        self.save(evolve(self.moved(move), moving="", moved=move.token))
        return move

    def planned(self, places: Mapping[str, str], token: str | None = None) -> tuple[AddressChange, list[DurableChanges]]:
        """Check a move without changing anything. Return the move, and the changes that it would make to the store.

        The arguments and errors are the same as for `move`.
        """
        owner = self.owner
        path = self.path
        identity = self.known()
        if owner.restoring:
            raise WrongMove(f"the restore of {path} is not finished", hint="repeat the `restore` command")
        # The token of an interrupted move takes precedence over the caller's token.
        existing_token = owner.moving or token
        if self._store and not (identity or existing_token):
            hint = "move another member first, then this one with the token that it prints" if len(places) > 1 else None
            raise WrongMove(f"{path} does not know its {self.GROUP} yet", hint=hint)
        move = AddressChange.joined(places, existing_token) if existing_token else AddressChange.begin(places, identity or UNKNOWN_IDENTITY)
        if token not in (None, move.token):
            raise WrongMove(f"{path} is already moving with another token, {move.token}", hint="finish that move first: repeat its command")
        # The store may already have the new identity, if an earlier attempt crashed after rewriting it.
        if identity not in ("", move.old, self.known(move)):
            hint = "each move has a token of its own"
            raise WrongMove(f"{path} belongs to another {self.GROUP} than those that moved with this token", hint=hint)
        if owner.address and owner.address not in places:
            raise WrongMove(f"{path} belongs to {owner.address}, which has no new address", hint="name all members, OLD=NEW,OLD=NEW,…")
        return move, list(self.changes(move)) if self._store else []


def finished_move(owner: StoreOwner, places: Mapping[str, str], token: str | None) -> AddressChange | None:
    """Return the owner's last finished move, if the arguments ask for that same move again. Otherwise return None.

    This makes it harmless to repeat a command that has already succeeded.
    """
    if owner.moved and token in (None, owner.moved) and (not places or owner.address in places.values()):
        return AddressChange.joined(places, owner.moved)
    return None
