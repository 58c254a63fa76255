"""Checkpoints copy the log to the main file in small batches, and a full disk only delays them."""

from __future__ import annotations

import errno
import fcntl
import os
import shutil
from collections.abc import Iterator
from contextlib import closing
from itertools import pairwise
from pathlib import Path

import pytest

from bloompy import Bloom, table
from bloompy.base.os_compat.disks import DiskStatus
from bloompy.engine.rows.tick_types import DurableChanges
from bloompy.errors import GroupMismatch
from bloompy.runtime.stores import EmbeddedStore, StoreFull, checkpoint, disk_space, embedded, secure_erase
from bloompy.runtime.stores import write_ahead_log as logs
from bloompy.runtime.stores.durable_table_schemas import tables_of
from bloompy.runtime.stores.members.group_identity import GroupIdentity, with_identity
from bloompy.runtime.stores.memtable import Memtable
from tests.runtime.stores.files import DATA, commit, erase, failing, left, opened, placed, rows_in, to_former

pytestmark = pytest.mark.usefixtures("no_leaked_descriptors")

RESERVE_BYTES = 20_000
VALUE = "x" * 500


class Disk:
    """Decides how much free space the store sees. Its generations and its reserve have `RESERVE_BYTES`."""

    free_bytes = 10**9

    def status(self, path: str) -> DiskStatus:
        return DiskStatus(10 * RESERVE_BYTES, self.free_bytes, self.free_bytes)


@pytest.fixture
def disk(monkeypatch: pytest.MonkeyPatch) -> Disk:
    disk = Disk()
    monkeypatch.setattr(disk_space, "disk_status", disk.status)
    monkeypatch.setattr(embedded, "_BATCH_BYTES", 2_000)
    monkeypatch.setattr(logs, "_STEP_BYTES", 10_000)
    return disk


@pytest.fixture
def store(tmp_path: Path, disk: Disk) -> Iterator[EmbeddedStore]:
    with closing(opened(tmp_path / "state.db")) as store:
        store.load()
        yield store


def rows(keys: range, value: str = VALUE) -> list[tuple[int, str]]:
    return [(key, value) for key in keys]


def after_a_crash(store: EmbeddedStore) -> list[tuple[int, str]]:
    copy = Path(store.path).with_name("crashed")
    copy.mkdir()
    try:
        return rows_in(left(store, copy / "state.db").path)
    finally:
        shutil.rmtree(copy)


def test_rows_reach_the_main_file_a_few_at_a_time_and_the_log_stays_small(store: EmbeddedStore) -> None:
    counts = []
    for key in range(250):
        commit(store, data=[(key, VALUE)])
        counts.append(placed(store))
        if key in (50, 200):
            assert after_a_crash(store) == store.load()["data"] == rows(range(key + 1))
    assert (counts[30], counts[-1] > 180) == (0, True)
    assert max(after - before for before, after in pairwise(counts)) <= 10
    assert os.path.getsize(f"{store.path}-log") < 5 * RESERVE_BYTES


def test_the_main_file_stays_as_it_is_while_a_backup_runs(store: EmbeddedStore) -> None:
    commit(store, data=rows(range(50)))
    with open(f"{store.path}-log", "rb") as log:
        fcntl.flock(log, fcntl.LOCK_SH | fcntl.LOCK_NB)
        commit(store, data=rows(range(50, 60)))
        assert placed(store) == 0
    commit(store, data=rows(range(60, 70)))
    assert placed(store) > 0


def test_the_next_commits_share_a_batch_with_too_many_rows(store: EmbeddedStore, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(embedded, "BATCH_ROWS", 10)
    commit(store, data=rows(range(400), ""))
    counts = [0]
    while counts[-1] < 40:
        commit(store, data=[(-1, "")])
        counts.append(placed(store))
    assert counts[-5:] == [0, 10, 20, 30, 40]


def test_a_batch_stops_once_it_has_deleted_too_many_bytes(store: EmbeddedStore, monkeypatch: pytest.MonkeyPatch) -> None:
    commit(store, data=rows(range(20)))
    erase(store)
    monkeypatch.setattr(checkpoint, "_WAL_BYTES", 0)
    monkeypatch.setattr(secure_erase, "_BATCH_BYTES", 4 * len(VALUE))
    commit(store, {"data": list(range(18))})
    store.upkeep()
    assert (placed(store), after_a_crash(store)) == (16, rows(range(18, 20)))
    erase(store)
    assert placed(store) == 2


@pytest.mark.parametrize(("whole", "taken"), [(False, {"stored": None, "new": 1}), (True, {"stored": None, "new": 1, "busy": 1})])
def test_a_checkpoint_skips_changes_that_no_longer_matter(whole: bool, taken: dict[str, int | None]) -> None:
    def numbered(*keys: str) -> DurableChanges:
        return DurableChanges({}, {"data": [(key, 1) for key in keys]})

    memtable = Memtable(DATA)
    memtable.know({"data": [("stored", 0)]})
    memtable.add([numbered("new", "busy"), DurableChanges({"data": ["stored"]}, {})])
    memtable.turn(whole)
    memtable.add([numbered("busy")])
    assert {key: row and row[1] for _, key, row in memtable.take()} == taken


def test_a_deletion_is_copied_only_if_its_row_has_reached_the_main_file() -> None:
    memtable = Memtable(DATA)
    memtable.know({})
    for change, taken in [
        (DurableChanges({}, {"data": [(1, "a")]}), [("data", 1, (1, "a"))]),
        (DurableChanges({"data": [1, 2]}, {}), [("data", 1, None)]),
    ]:
        memtable.add([change])
        memtable.turn()
        assert list(memtable.take()) == taken


# --- on a full disk ---------------------------------------------------------------------------------------------


def fill(store: EmbeddedStore, disk: Disk) -> int:
    """Commit rows, take all free space, and commit more until the store refuses one. Return how many rows it has."""
    commit(store, data=rows(range(30)))
    disk.free_bytes = 0
    with pytest.raises(StoreFull):
        for key in range(30, 200):
            commit(store, data=[(key, VALUE)])
    return key


def test_only_deletions_and_thrifty_programs_may_use_the_reserve(store: EmbeddedStore, disk: Disk) -> None:
    count = fill(store, disk)
    commit(store, {"data": [0]})
    with pytest.raises(StoreFull):
        commit(store, data=[(count, VALUE)])
    store.thrifty = True
    commit(store, data=[(count, VALUE)])
    with pytest.raises(StoreFull):
        commit(store, data=[(-1, "x" * RESERVE_BYTES)])
    assert (store.upkeep(), store.shortage) == (secure_erase.BLOCKED_S, "the disk of the store is full")
    disk.free_bytes = 10**9
    erase(store)
    assert (store.shortage, placed(store), after_a_crash(store)) == ("", count, rows(range(1, count + 1)))


def test_deletions_are_copied_first_so_that_they_make_room(store: EmbeddedStore, disk: Disk) -> None:
    commit(store, data=rows(range(40)))
    erase(store)
    commit(store, {"data": list(range(20))}, data=rows(range(100, 200)))
    disk.free_bytes = 0
    for _ in range(4):
        store.upkeep()
    assert (placed(store), store.load()["data"]) == (20, rows(range(20, 40)) + rows(range(100, 200)))


def test_batches_are_small_only_while_the_disk_is_short_of_room(store: EmbeddedStore, disk: Disk, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(checkpoint, "_SMALL_BATCH_ROWS", 5)
    commit(store, data=rows(range(100)))
    counts = []
    for free_bytes in (0, 10**6, 10**6, 10**9, 10**9):
        disk.free_bytes = free_bytes
        store.upkeep()
        counts.append(placed(store))
    assert counts == [0, 5, 10, 15, 100]


def test_a_store_restarts_on_a_full_disk_unless_its_tables_must_change(store: EmbeddedStore, disk: Disk) -> None:
    count = fill(store, disk)
    for gone in range(2):
        store.close()
        with pytest.raises(StoreFull):
            store.open({**DATA, "new": DATA["data"]})
        store.open(DATA)
        assert store.load()["data"] == rows(range(gone, count))
        commit(store, {"data": [gone]})
    disk.free_bytes = 10**9
    assert after_a_crash(store) == rows(range(2, count))
    store.close()
    assert (os.listdir(Path(store.path).parent), rows_in(store.path)) == (["state.db"], rows(range(2, count)))


def test_a_single_node_refuses_the_store_of_a_member_on_a_full_disk_too(tmp_path: Path) -> None:
    class Shop(Bloom):
        item = table("name -> price", durable=True)

    path, as_member = tmp_path / "state.db", with_identity(tables_of(Shop))
    with closing(opened(path, as_member)) as store:
        store.write(GroupIdentity(1, 2, {}, is_replica=False).change())
        store.sync()
    with failing(embedded, "open_file", errno.ENOSPC):
        with pytest.raises(GroupMismatch, match="is the store of partition 1 of 2, and not of a single node"):
            opened(path, tables_of(Shop)).close()
        opened(path, as_member).close()


def test_a_store_whose_keys_must_be_upgraded_does_not_open_on_a_full_disk(tmp_path: Path) -> None:
    path = tmp_path / "state.db"
    with closing(opened(path)) as store:
        commit(store, data=rows(range(3)))
    to_former(path)
    # A program that lacks the table upgrades the format of the file, but not the keys of that table.
    for upgrading_tables in ({"other": DATA["data"]}, DATA):
        with failing(embedded, "open_file", errno.ENOSPC), pytest.raises(StoreFull):
            rows_in(path)
        opened(path, upgrading_tables).close()
    with failing(embedded, "open_file", errno.ENOSPC):
        assert rows_in(path) == rows(range(3))
