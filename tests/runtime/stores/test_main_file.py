"""The main file of a store notices damage, survives failing calls, and gives unused pages back."""

from __future__ import annotations

import errno
import os
import sqlite3
from contextlib import closing, nullcontext
from pathlib import Path
from typing import Any

import pytest

from bloompy.errors import StoreError
from bloompy.runtime.stores import main_file, main_file_creation
from bloompy.runtime.stores.main_file import MainFile
from bloompy.runtime.stores.recovery import open_file
from tests.runtime.stores.files import DATA, commit, erase, failing, left, opened, rows_in

pytestmark = pytest.mark.usefixtures("no_leaked_descriptors")

ROWS = [(key, "x" * 500) for key in range(100)]


@pytest.fixture
def path(tmp_path: Path) -> Path:
    """A closed store with `ROWS`."""
    with closing(opened(tmp_path / "state.db")) as store:
        commit(store, data=ROWS)
    return tmp_path / "state.db"


def execute(path: Path, script: str) -> None:
    with closing(sqlite3.connect(path)) as connection:
        connection.executescript(script)


def test_sqlite_is_configured_so_that_commits_are_durable_and_deleted_rows_leave_no_copies(path: Path) -> None:
    wanted = {
        "synchronous": 2, "fullfsync": 1, "journal_mode": "wal", "locking_mode": "exclusive", "mmap_size": 0,
        "secure_delete": 1, "temp_store": 2, "auto_vacuum": 2, "journal_size_limit": main_file._WAL_BYTES,
    }  # fmt: skip
    with closing(open_file(str(path), str(path))) as main:
        assert {name: main.all(f"PRAGMA {name}")[0][0] for name in wanted} == wanted


def test_each_checksum_notices_its_own_kind_of_damage(path: Path) -> None:
    intact = path.read_bytes()
    for damage, message in {
        "UPDATE rows SET row = x'91920101' WHERE key = x'9101'": "a row of 'data' has a wrong checksum",
        "DELETE FROM rows WHERE key = x'9101'": "rows of 'data' are missing",
        "INSERT INTO rows SELECT 77, key, row, checksum FROM rows LIMIT 1": "rows of a table that it does not list",
        "UPDATE seal SET checksum = 1": "the summary of its rows has a wrong checksum",
        "DELETE FROM notes": "its list of tables is old",
        "DELETE FROM seal": "ValueError",
    }.items():
        path.write_bytes(intact)
        execute(path, damage)
        damaged = path.read_bytes()
        with pytest.raises(StoreError, match=f"is damaged: .*{message}"):
            rows_in(path)
        assert (path.read_bytes() == damaged, os.listdir(path.parent)) == (True, ["state.db"])


def test_a_malformed_page_is_damage_only_if_it_is_malformed_at_the_second_try(path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def fail_once(main: MainFile) -> None:
        monkeypatch.undo()
        raise main_file.UnreadablePage

    monkeypatch.setattr(MainFile, "prepare", fail_once)
    with pytest.raises(StoreError, match="cannot be opened: .*intact at the second try"):
        rows_in(path)
    path.write_bytes(path.read_bytes()[:-4096] + bytes(4096))
    with pytest.raises(StoreError, match="is damaged"):
        rows_in(path)


def test_a_failed_transaction_leaves_the_rows_and_the_seal_as_they_were(path: Path) -> None:
    with closing(open_file(str(path), str(path))) as main:
        before = main.rows(1)
        with pytest.raises(ZeroDivisionError), main.transaction():
            main.place({(1, key): None for key, _, _ in before})
            raise ZeroDivisionError
        assert main.rows(1) == before


@pytest.mark.parametrize("use", [MainFile.checkpoint, MainFile.truncate_wal, lambda main: main.put({}, main.seal.log), MainFile.close])
def test_the_wal_of_a_crash_is_not_used_before_it_is_durable(path: Path, use: Any) -> None:
    crashed = path.with_name("crashed.db")
    with closing(opened(path)) as store:
        commit(store, data=[(0, "new")])
        store.upkeep()
        left(store, crashed)
    before = [file.read_bytes() for file in sorted(path.parent.glob("crashed.db*"))]
    main = MainFile(str(crashed), str(crashed))
    main.prepare()
    with failing(main_file, "fdatasync", errno.EIO), nullcontext() if use is MainFile.close else pytest.raises(OSError, match="Input/output"):
        try:
            use(main)
        except OSError:
            main.leave()
            raise
    assert [file.read_bytes() for file in sorted(path.parent.glob("crashed.db*"))] == before
    assert rows_in(crashed) == [(0, "new"), *ROWS[1:]]


@pytest.mark.parametrize(("deleted", "shrinks"), [(10, False), (90, True)])
def test_the_file_shrinks_only_if_many_pages_are_unused(path: Path, monkeypatch: pytest.MonkeyPatch, deleted: int, shrinks: bool) -> None:
    monkeypatch.setattr(main_file, "_SPARE_PAGES", 5)
    before = path.stat().st_size
    with closing(opened(path)) as store:
        commit(store, {"data": list(range(deleted))})
        erase(store)
        assert (path.stat().st_size < before) == shrinks


@pytest.mark.parametrize("has_room", [False, True])
def test_a_file_that_cannot_shrink_is_rebuilt_if_the_disk_has_room(path: Path, monkeypatch: pytest.MonkeyPatch, has_room: bool) -> None:
    execute(path, "PRAGMA auto_vacuum = NONE; VACUUM; CREATE TABLE filler AS SELECT zeroblob(100000); DROP TABLE filler")
    before = path.stat().st_size
    monkeypatch.setattr(main_file, "_SPARE_PAGES", 5)
    monkeypatch.setattr(main_file, "free_bytes", lambda name: 3 * before if has_room else before)
    assert (rows_in(path), path.stat().st_size < before) == (ROWS, has_room)
    with closing(sqlite3.connect(path)) as connection:
        assert connection.execute("PRAGMA auto_vacuum").fetchall() == [(2 if has_room else 0,)], "it is rebuilt only once"


def test_a_new_file_is_locked_while_it_gets_its_name_which_is_then_made_durable(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    rename, synced = os.rename, []

    def rename_beside_a_rival(draft: str, name: str) -> None:
        with closing(sqlite3.connect(draft, timeout=0)) as rival, pytest.raises(sqlite3.OperationalError, match="locked"):
            rival.execute("BEGIN EXCLUSIVE")
        rename(draft, name)

    monkeypatch.setattr(os, "rename", rename_beside_a_rival)
    monkeypatch.setattr(main_file_creation, "fsync", lambda directory: synced.append(os.listdir(directory)))
    opened(tmp_path / "state.db").close()
    assert (synced, (tmp_path / "state.db").stat().st_mode & 0o777) == ([["state.db"]], 0o600)


@pytest.mark.parametrize(("error", "is_fatal"), [(sqlite3.OperationalError(), True), (OSError(errno.EIO, "broken"), True), (ValueError(), False)])
def test_a_failed_read_ends_the_store_only_if_the_disk_is_to_blame(path: Path, monkeypatch: pytest.MonkeyPatch, error: Exception, is_fatal: bool) -> None:
    def fail(*_: object) -> None:
        raise error

    with closing(opened(path)) as store:
        with monkeypatch.context() as patch, pytest.raises(StoreError):
            patch.setattr(MainFile, "rows", fail)
            store.load()
        with pytest.raises(StoreError, match="failed before") if is_fatal else nullcontext():
            commit(store, data=[(0, "new")])


def test_a_start_on_a_full_disk_removes_a_log_that_is_no_longer_needed(path: Path) -> None:
    with closing(opened(path)) as store:
        commit(store, data=[(0, "new")])
        log = Path(f"{path}-log").read_bytes()
    Path(f"{path}-log").write_bytes(log)  # as after a crash at the very end of `close`
    with failing(MainFile, "transaction", errno.ENOSPC):
        store.open(DATA)
    with closing(store):
        commit(store, data=[(1, "newer")])
    assert rows_in(path) == [(0, "new"), (1, "newer"), *ROWS[2:]]


def test_a_failed_open_may_be_retried(path: Path) -> None:
    with closing(opened(path)) as store:
        store.close()
        with failing(MainFile, "prepare", errno.EIO), pytest.raises(StoreError, match="cannot be opened"):
            store.open(DATA)
        store.open(DATA)
        assert store.load()["data"] == ROWS
