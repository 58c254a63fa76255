"""Backups of a store and checks of one, also while it is in use: each copy is of one moment."""

from __future__ import annotations

import errno
import json
import os
import shutil
import sqlite3
from contextlib import closing
from multiprocessing import get_context
from pathlib import Path
from threading import Timer
from typing import Any

import pytest
from click.testing import CliRunner

from bloompy.commands.commands import main
from bloompy.engine.rows.tick_types import DurableChanges
from bloompy.errors import StoreError, UsageError
from bloompy.runtime.stores import embedded, store_lock
from bloompy.runtime.stores.backup import back_up, check
from bloompy.runtime.stores.embedded import EmbeddedStore
from tests.runtime.stores.files import opened, rows_in, to_former


def change(number: int) -> DurableChanges:
    """What the transaction of a number changes: rows come, are overwritten and go."""
    rows = [(number * 7 % 1000 + step, number) for step in range(9)]
    return DurableChanges(deleted={"data": [number * 13 % 1000]}, upserted={"data": [*rows, ("last", number)]})


def rows_after(number: int) -> dict[Any, int]:
    """What is there after the transaction of a number, and all before it."""
    held: dict[Any, int] = {}
    for one in map(change, range(1, number + 1)):
        held.pop(one.deleted["data"][0], None)
        held |= dict(one.upserted["data"])  # type: ignore[arg-type]  # pairs
    return held


def run(store: EmbeddedStore, *numbers: int) -> None:
    """Make these transactions, and then all of them safe."""
    for number in numbers:
        store.write(change(number))
    store.sync()


def held_in(path: Path) -> dict[Any, Any]:
    return dict(rows_in(path))


def write(path: Path, done: Any, stop: Any) -> None:
    """Commit until asked to stop; rows are put in their places all the time."""
    embedded._GENERATION_BYTES, embedded._BATCH_BYTES = 20_000, 2_000
    store = opened(path)
    assert store._main is not None
    store._main.connection.execute("PRAGMA wal_autocheckpoint = 10")
    while not stop.is_set():
        run(store, done.value + 1)
        done.value += 1
    os._exit(0)  # as if it was killed


@pytest.mark.slow
def test_backups_of_a_store_in_use_are_of_one_moment(tmp_path: Path) -> None:
    path, moments, fork = tmp_path / "state.db", [], get_context("fork")
    done, stop = fork.Value("q", 0), fork.Event()
    writer = fork.Process(target=write, args=(path, done, stop))
    writer.start()
    try:
        while done.value < 50 and writer.is_alive():
            stop.wait(0.01)
        for number in range(6):
            while moments and done.value <= moments[-1] and writer.is_alive():
                stop.wait(0.001)  # On a busy machine, the writer may have had no turn since the last backup.
            before = done.value
            found = back_up(path, tmp_path / f"{number}.db")
            held = held_in(tmp_path / f"{number}.db")
            assert held == rows_after(held["last"])
            assert held["last"] >= before, "all that was durable when it began is there"
            assert found.rows == {"data": len(held)}
            moments.append(held["last"])
        while done.value < moments[-1] + 20:
            stop.wait(0.01)  # it goes on
        assert check(path).rows["data"] > 300
    finally:
        stop.set()
        writer.join()
    assert moments == sorted(set(moments))
    assert {one.name for one in tmp_path.iterdir()} <= {"state.db", "state.db-log", "state.db-wal", *(f"{one}.db" for one in range(6))}
    last = back_up(path, tmp_path / "last.db")
    assert held_in(tmp_path / "last.db") == held_in(path) == rows_after(done.value)
    assert last.rows == check(path).rows


@pytest.fixture
def path(tmp_path: Path) -> Path:
    """A store that is closed."""
    with closing(opened(tmp_path / "state.db")) as store:
        run(store, *range(1, 40))
    return tmp_path / "state.db"


@pytest.mark.parametrize("former", [False, True])
def test_a_store_is_left_as_it_is(path: Path, former: bool) -> None:
    if former:
        to_former(path)
    before = path.read_bytes()
    path.chmod(0o640)
    assert check(path).rows == {"data": len(rows_after(39))}
    back_up(path, path.with_name("copy"))
    assert path.read_bytes() == before
    assert sorted(os.listdir(path.parent)) == ["copy", "state.db"]
    assert path.with_name("copy").stat().st_mode & 0o777 == 0o600
    assert held_in(path.with_name("copy")) == rows_after(39)


def test_the_main_file_alone_of_a_store_in_use_is_not_taken_for_a_whole_one(tmp_path: Path) -> None:
    path, copy = tmp_path / "state.db", tmp_path / "copy.db"
    for number in (1, 2):
        with closing(opened(path)) as store:
            run(store, number)
            shutil.copyfile(path, copy)
        for look in (check, held_in):
            with pytest.raises(StoreError, match=r"(?s)copy\.db-log is missing.*bloompy store backup"):
                look(copy)
        assert held_in(path) == rows_after(number)


def test_what_cannot_be_copied_is_named(path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def full(*names: object) -> None:
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    copy = path.with_name("copy")
    for source, target, message in [
        (path, path, r"state\.db already exists"),
        (path, path.parent / "nowhere" / "copy", "nowhere is not a directory"),
        (path.parent, copy, "is not the file of a store"),
        (path.with_name("missing"), copy, "is not the file of a store"),
    ]:
        with pytest.raises(UsageError, match=message):
            back_up(source, target)
    with monkeypatch.context() as patch, pytest.raises(StoreError, match="(?s)cannot be copied.*disk of the copy"):  # not that of the node
        patch.setattr("bloompy.runtime.stores.backup._copy_file", full)
        check(path)
    with closing(sqlite3.connect(path, isolation_level=None)) as file:
        file.execute("DELETE FROM rows WHERE key = (SELECT min(key) FROM rows)")
    with pytest.raises(StoreError, match=rf"(?s){path} is damaged: rows of 'data' are missing.*bloompy store backup"):
        back_up(path, copy)
    assert os.listdir(path.parent) == ["state.db"]


def test_a_process_copies_its_own_store_and_keeps_the_lock(path: Path) -> None:
    with closing(opened(path)):
        assert check(path).rows
        with pytest.raises(StoreError, match="in use by another node"):
            opened(path)


def test_a_node_starts_while_a_backup_looks_whether_one_runs(path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(store_lock, "WAIT_S", 60)
    with closing(sqlite3.connect(path, check_same_thread=False)) as looking:
        looking.execute("PRAGMA locking_mode = EXCLUSIVE")
        looking.execute("PRAGMA schema_version")
        assert store_lock.is_in_use(str(path))
        over = Timer(0.05, looking.close)
        over.start()
        assert held_in(path) == rows_after(39)
        over.join()


def test_the_commands(path: Path) -> None:
    def said(*words: object, status: int = 0) -> str:
        result = CliRunner().invoke(main, ["store", *map(str, words)])
        assert result.exit_code == status, result.output
        return result.output

    count, copy = len(rows_after(39)), path.with_name("copy")
    assert f"{path} is whole" in said("check", path)
    assert f"data  {count} rows" in said("backup", path, copy)
    assert json.loads(said("check", copy, "--json"))["rows"] == {"data": count}
    assert "already exists" in said("backup", path, copy, status=1)
    path.write_bytes(path.read_bytes()[:5000])
    assert str(path) in said("check", path, status=1)
