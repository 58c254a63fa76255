"""A member that is started with the wrong class, params, address or store says so, and leaves its store as it was."""

from __future__ import annotations

import json
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from bloompy import Node, rule, table
from bloompy.commands.serving.group_directory import GROUP_FILE, GroupDirectory
from bloompy.commands.serving.launchers import free_addresses, wait_for
from bloompy.errors import GroupMismatch, StoreError
from bloompy.runtime.groups.addresses import group_address
from bloompy.runtime.stores import MemoryStore
from bloompy.runtime.stores.backup import check
from bloompy.stages import partitioned
from tests.groups import served_programs as programs
from tests.groups.served_groups import ITEMS, PROGRAMS, UNRECORDED, Group, fingerprint, refused


@pytest.fixture(scope="module")
def stopped(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A directory with three stopped groups. The log of "young" has never had a checkpoint of an open group."""
    path = tmp_path_factory.mktemp("stopped")
    with Group.new(path / "replicas", replicas=3) as group:
        group.start(programs.Replicated)
        group.fill()
        group.wait_until_copied()
        replica = group.nodes[group.members[0]]._group_start.replica
        wait_for(lambda: len(replica.reader.progress.sessions) == 3, "an entry of each replica")
        # A timer decides when the log is cut, and only then does a replica write a checkpoint.
        log = replica.log.replica_log
        filled_slot = log.applied[()].slot
        wait_for(lambda: any(stored.slot >= filled_slot for stored in log.stored.rows()), "a checkpoint")
    assert check(group.store_of(group.members[0])).rows["bloompy.rows"]
    with Group.new(path / "young") as group:
        group.start(programs.Replicated)
        group.fill({"key0": 0})
    with Group.new(path / "partitions", partitions=2) as group:
        group.start(programs.Split)
        group.fill()
    return path


@pytest.fixture
def replicas(stopped: Path, tmp_path: Path) -> Iterator[Group]:
    with Group(shutil.copytree(stopped / "replicas", tmp_path / "replicas")) as group:
        yield group


@pytest.fixture
def partitions(stopped: Path, tmp_path: Path) -> Iterator[Group]:
    with Group(shutil.copytree(stopped / "partitions", tmp_path / "partitions")) as group:
        yield group


def check_refused(group: Group, program: Any, member: str, message: str, **options: Any) -> None:
    store = options.get("store") or group.store_of(member)
    before = fingerprint(store)
    with pytest.raises((GroupMismatch, StoreError, ZeroDivisionError), match=message):
        group.start(program, member, **options)
    assert fingerprint(store) == before


@pytest.mark.slow
def test_a_replica_of_another_program_or_with_a_migration_that_fails(replicas: Group) -> None:
    member = replicas.members[0]
    check_refused(replicas, programs.ReplicatedUnrelated, member, "is the store of .*: it has rows in item, latest, and .* declares visitor")
    check_refused(replicas, programs.ReplicatedDividing, member, "by zero")
    replicas.start(programs.Replicated)
    assert replicas.items() == ITEMS


@pytest.mark.slow
def test_a_replica_with_an_older_copy_of_its_store(replicas: Group) -> None:
    _, copied, witness = replicas.members
    store = replicas.store_of(copied)
    older = store.read_bytes()
    replicas.start(programs.Replicated, copied, witness)
    replicas.fill({"new": 1})
    witnessing = replicas.nodes[witness]
    filled_slot = witnessing._group_start.replica.reader.progress.slot
    wait_for(lambda: any(slot >= filled_slot for _, slot in witnessing.transport.greeting.witnessed), "a report of the votes")
    replicas.stop(copied)
    latest = store.read_bytes()

    store.write_bytes(older)
    with pytest.raises(StoreError, match="has an older copy"):
        replicas.start(programs.Replicated, copied)
        wait_for(lambda: replicas.nodes[copied].state != "running", "the older copy to stop")
        replicas.stop(copied)
    store.write_bytes(latest)
    replicas.start(programs.Replicated, copied)
    assert replicas.items(["new"]) == {"new": 1}


@pytest.mark.slow
def test_a_replica_whose_rows_are_only_in_its_log(stopped: Path, tmp_path: Path) -> None:
    with Group(shutil.copytree(stopped / "young", tmp_path / "young")) as group:
        check_refused(group, programs.ReplicatedDividing, group.address, "by zero")
        group.start(programs.Replicated)
        assert group.items(["key0"]) == {"key0": 0}


@pytest.mark.slow
def test_the_old_version_after_the_group_has_gone_on_to_other_tables(replicas: Group) -> None:
    first, second, third = replicas.members
    replicas.start(programs.ReplicatedMigrating, first, second)
    in_cents = {key: 100 * value for key, value in ITEMS.items()}
    assert replicas.items() == in_cents
    replicas.start(programs.Replicated, third)
    wait_for(lambda: replicas.nodes[third].state != "running", "the old version to stop")
    with pytest.raises(GroupMismatch, match="start the version that the group runs"):
        replicas.stop(third)
    replicas.start(programs.ReplicatedMigrating, third)
    replicas.stop(first)
    check_refused(replicas, programs.Replicated, first, "start the version that the group runs")
    assert replicas.items() == in_cents


@pytest.mark.slow
def test_a_partition_of_another_group_or_with_a_migration_that_fails(partitions: Group) -> None:
    partitions.start(programs.Split)
    [owner] = [member for member, node in partitions.nodes.items() if "key0" in node.program.item]
    partitions.stop(owner)
    check_refused(partitions, programs.SplitDividing, owner, "by zero")
    partitions.start(programs.Split, owner, params={"offset": 1}, deploy=True)
    [third] = free_addresses(1)
    with (
        pytest.raises(GroupMismatch, match="2 partitions, and not of 3"),
        Node(programs.Split(me=f"{partitions.address}/{third}"), third, store=MemoryStore()),
    ):
        pass
    assert partitions.items() == ITEMS


@pytest.mark.slow
def test_the_store_of_another_member(replicas: Group, partitions: Group, tmp_path: Path) -> None:
    replica, other_replica, _ = replicas.members
    first, second = partitions.members
    check_refused(replicas, programs.ReplicatedMigrating, replica, "belongs to the replica", store=replicas.store_of(other_replica))
    check_refused(replicas, programs.Replicated, replica, "has partition 1 of 2", store=partitions.store_of(first))
    check_refused(partitions, programs.SplitMigrating, first, "has partition 2 of 2", store=partitions.store_of(second))
    with Node(programs.Store(), store=tmp_path / "single.db", limits=UNRECORDED) as node:
        node.program.item.insert(("key", 1))
    check_refused(partitions, programs.SplitMigrating, first, "store of a single node", store=tmp_path / "single.db")
    check_refused(replicas, programs.ReplicatedMigrating, replica, "store of a single node", store=tmp_path / "single.db")


def test_a_single_node_does_not_take_the_store_of_a_member(replicas: Group, partitions: Group) -> None:
    for group, owner in ((replicas, "a replica"), (partitions, "partition 1 of 2")):
        store = group.store_of(group.members[0])
        before = fingerprint(store)
        with pytest.raises(GroupMismatch, match=f"is the store of {owner}"), Node(programs.Migrating(), store=store, limits=UNRECORDED):
            pass
        assert fingerprint(store) == before


@pytest.mark.slow
def test_partitions_at_another_address_must_adopt_their_stores(partitions: Group) -> None:
    GroupDirectory(partitions.directory.path, group_address([member] for member in free_addresses(2))).save()
    with Group(partitions.directory.path) as moved:
        check_refused(moved, programs.Split, moved.members[0], f"belongs to the group {partitions.address}")
        moved.start(programs.Split, adopt=True)
        moved.stop()
        moved.start(programs.Split)
        assert moved.items() == ITEMS


def test_a_renamed_table_keeps_its_partition_key(partitions: Group) -> None:
    class ByClient(programs.Messages):
        item = table("key -> value: int | None", durable=True)
        seen = table("key, client -> no: int", durable=True, was="latest")

        @rule
        def note(self):
            self.seen <= ((p.key, p.client, 1) for p in self.put)

    program = partitioned(ByClient, by=["put.client", "item.key"])
    check_refused(partitions, program, partitions.members[0], "seen is partitioned by key, but in this program it is partitioned by client")


@pytest.mark.slow
def test_a_replica_that_has_lost_its_store(replicas: Group) -> None:
    *others, lost = replicas.members
    replicas.start(programs.Replicated, *others)
    replicas.store_of(lost).unlink()
    for store in (replicas.store_of(lost), MemoryStore()):
        with pytest.raises(StoreError, match=f"has had a store before(.|\n)*bloompy group remove {lost}"):
            replicas.start(programs.Replicated, lost, store=store)
    assert not replicas.store_of(lost).exists()
    assert replicas.items() == ITEMS


def test_a_local_group_that_has_lost_a_store(partitions: Group) -> None:
    path = partitions.directory.path
    GroupDirectory(path, partitions.address, has_stores=True).save()
    (path / "partition2.db").unlink()
    assert "partition2.db is missing" in refused("run", f"{PROGRAMS}:Split", "--local", "--store", path)
    assert not (path / "partition2.db").exists()


@pytest.mark.slow
@pytest.mark.parametrize(
    "text",
    [None, "", '{"address": "127.0.0.1:1/127', "[]", "{}", '{"address": 5, "has_stores": true}', '{"address": "a b", "has_stores": true}',
     '{"address": "127.0.0.1:1", "has_stores": "no"}'],
)  # fmt: skip
def test_the_error_for_a_damaged_group_file_has_its_contents(partitions: Group, text: str | None) -> None:
    path = partitions.directory.path
    (path / GROUP_FILE).unlink()
    if text is not None:
        (path / GROUP_FILE).write_text(text)
    output = refused("run", f"{PROGRAMS}:Split", "--local", "--store", path)
    (path / GROUP_FILE).write_text(output.partition(f"write this into {path / GROUP_FILE}: ")[2])
    assert GroupDirectory.read(path) == GroupDirectory(path, partitions.address, has_stores=True)


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_group_file_that_an_editor_has_saved(tmp_path: Path, encoding: str) -> None:
    (tmp_path / GROUP_FILE).write_text(json.dumps({"address": "a:1/b:1", "has_stores": True}, indent=1), encoding, newline="\r\n")
    assert GroupDirectory.read(tmp_path) == GroupDirectory(tmp_path, "a:1/b:1", has_stores=True)
