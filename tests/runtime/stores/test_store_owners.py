"""A store refuses a server that is not its owner: another program, another kind of node, or one that lacks a class of the user."""

from __future__ import annotations

import errno
import re
from contextlib import closing, nullcontext
from pathlib import Path

import pytest
from msgspec.json import encode
from msgspec.structs import replace

from bloompy import Bloom, channel, rule, table
from bloompy.base.limits import Limits
from bloompy.errors import GroupMismatch, StoreError
from bloompy.runtime.member_start import MemberStart
from bloompy.runtime.stores import EmbeddedStore, MemoryStore
from bloompy.runtime.stores.durable_table_schemas import tables_of
from bloompy.runtime.stores.extension_notes import StoreExtensions
from bloompy.runtime.stores.members.group_identity import FORMAT, IDENTITY, GroupIdentity, identity_in, with_identity
from bloompy.runtime.stores.members.member_store import open_member_store
from bloompy.runtime.stores.members.owner_file import OwnedStore
from bloompy.runtime.stores.migration.program_identity import check_program
from bloompy.stages import partitioned
from tests.runtime.stores.files import DATA, commit, failing, opened, rows_in


class Shop(Bloom):
    item = table("name -> price", durable=True)


class Library(Bloom):
    book = table("title", durable=True)


def test_a_store_is_foreign_if_unrelated_classes_share_too_few_tables() -> None:
    # Each letter is a table. A class is followed by its base classes.
    for program, declared, writer, stored, is_foreign in [
        ("m.A", "ab", "m.A", "cd", False), ("m.A m.B", "ab", "m.B", "cd", False), ("m.A", "ab", "m.B m.A", "cd", False),
        ("m.A", "ab", "m.B", "", False), ("m.A", "", "m.B", "cd", False), ("m.A", "ab", "m.B", "cd", True),
        ("m.A", "ab", "n.A", "ac", False), ("m.A", "ab", "n.A", "cd", True), ("__main__.A", "ab", "__main__.A", "cd", True),
        ("m.A", "ab", "m.B", "ac", True), ("m.A", "abc", "m.B", "abd", False), ("m.A", "abc", "m.B", "a", False),
        ("m.A", "ab", "", "ac", False), ("m.A", "ab", "", "cd", True), ("m.A m.C", "ab", "m.B m.C", "cd", True),
    ]:  # fmt: skip
        with pytest.raises(StoreError, match="is the store of") if is_foreign else nullcontext():
            check_program("state.db", program.split(), writer.split(), set(declared), set(stored), len(set(declared) & set(stored)))


def test_the_table_that_all_members_have_does_not_make_two_programs_alike() -> None:
    with closing(MemoryStore()) as store:
        store.open(with_identity(tables_of(Shop)))
        store.write(GroupIdentity(1, 2, {}, is_replica=False).change())
        commit(store, item=[("bread", 3)])
    with pytest.raises(StoreError, match="it has rows in item, and .*Library declares book\n"):
        store.open(with_identity(tables_of(Library)))


@pytest.mark.parametrize(("partitions", "is_replica", "owner"), [(1, False, None), (2, False, "partition 1 of 2"), (1, True, "a replica")])
def test_a_single_node_refuses_the_store_of_a_member(tmp_path: Path, partitions: int, is_replica: bool, owner: str | None) -> None:
    path, as_member = tmp_path / "state.db", with_identity(tables_of(Shop))
    with closing(opened(path, as_member)) as store:
        store.write(GroupIdentity(1, partitions, {}, is_replica).change())
        store.sync()
    with pytest.raises(GroupMismatch, match=f"is the store of {owner}, and not of a single node") if owner else nullcontext():
        opened(path, tables_of(Shop)).close()
    opened(path, as_member).close()


class Stock(Bloom):
    put = channel("@server, name, price")
    item = table("name -> price", durable=True)

    @rule
    def keep(self):
        self.item <= ((p.name, p.price) for p in self.put)


SplitStock = partitioned(Stock, by="put.name")


def open_as_member(store: EmbeddedStore | MemoryStore, group: str, member: str) -> None:
    """Open a store as a member of `SplitStock` does when it starts, and close it again."""
    start = MemberStart(SplitStock(me=group), member, joins=None, adopt=False)
    start.join(member, Limits())
    open_member_store(store, start, adopt=False)
    store.close()


def test_a_group_of_one_node_may_move_to_another_address_without_adopting_its_store() -> None:
    store = MemoryStore()
    open_as_member(store, "a:1", "a:1")
    open_as_member(store, "b:1", "b:1")
    with pytest.raises(GroupMismatch, match="has partition 1 of 1, but this member is partition 1 of 2"):
        open_as_member(store, "b:1/c:1", "b:1")


@pytest.mark.parametrize("is_file", [True, False])
def test_a_partition_names_the_store_that_it_refuses(tmp_path: Path, is_file: bool) -> None:
    path = tmp_path / "state.db"
    store, name = (EmbeddedStore(path), str(path)) if is_file else (MemoryStore(), "the store")
    open_as_member(store, "a:1/b:1", "a:1")
    for group, member, reason in [("a:1/b:1", "b:1", "has partition 1 of 2"), ("a:1/c:1", "a:1", "belongs to the group a:1/b:1")]:
        with pytest.raises(GroupMismatch, match=re.escape(f"{name} {reason}")):
            open_as_member(store, group, member)


def test_an_identity_that_this_version_cannot_read_is_refused() -> None:
    current = GroupIdentity(1, 1, {}, is_replica=True)
    assert identity_in(current.change().upserted, "state.db") == current.as_written()
    for text, message in [("{}", "does not say to which partition"), (encode(replace(current, format=FORMAT + 1)), "a later version")]:
        with pytest.raises(StoreError, match=message):
            identity_in({IDENTITY: [(text,)]}, "state.db")


def test_an_owner_is_recorded_only_once_its_store_is_open_and_is_never_told_to_restore_a_backup(tmp_path: Path) -> None:
    path, events = tmp_path / "state.db", []
    store = OwnedStore(path, "replace the member", lambda: events.append(("claim", path.exists())), lambda: events.append(("check", path.exists())))
    store.check_rows = lambda rows: events.append(("owner's rows", rows))
    store.accept_rows = lambda rows: events.append(("node's rows", rows))
    store.open(DATA)
    store.close()
    assert events == [("check", False), ("owner's rows", {"data": []}), ("node's rows", {"data": []}), ("claim", True)]
    with failing(store, "claim", errno.EIO), pytest.raises(StoreError, match="names the owner of .* cannot be written"):
        store.open(DATA)
    assert rows_in(path) == [], "the store is closed again"
    path.write_bytes(b"")
    with pytest.raises(StoreError, match="is empty") as caught:
        store.open(DATA)
    assert caught.value.hint == "replace the member"


def test_a_server_needs_each_class_that_has_extended_it_until_that_is_retired(tmp_path: Path) -> None:
    def opened_with(classes: dict[str, list[str]], *retired: str) -> EmbeddedStore:
        store = EmbeddedStore(tmp_path / "state.db")
        store.extensions = StoreExtensions(classes, retired)
        store.open({name: DATA["data"] for names in classes.values() for name in names})
        return store

    both = {"Quotas": ["quota", "shared"], "Tags": ["shared"]}
    with closing(opened_with(both)) as store:
        commit(store, quota=[("ann", 1)], shared=[("ann", 2)])
    with pytest.raises(StoreError, match="(?s)was used with the class Quotas, which.*--retire Quotas"):
        opened_with({"Tags": ["shared"]})
    opened_with({"Tags": ["shared"]}, "Quotas").close()
    opened_with({"Tags": ["shared"]}).close()
    with closing(opened_with(both)) as store:
        assert store.load() == {"quota": [], "shared": [("ann", 2)]}
