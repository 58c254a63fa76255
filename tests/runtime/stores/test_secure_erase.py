"""The bytes of deleted and overwritten rows leave all files of a store, and the files shrink."""

from __future__ import annotations

import fcntl
import os
import random
import re
import sqlite3
import struct
from contextlib import closing
from pathlib import Path
from unittest.mock import patch

import pytest

from bloompy import Bloom, table
from bloompy.runtime.interfaces import ERASE_S
from bloompy.runtime.stores import EmbeddedStore, embedded, page_gap_erasure, secure_erase
from bloompy.runtime.stores import write_ahead_log as logs
from tests.runtime.rig import Rig
from tests.runtime.stores.files import commit, erase, left, opened, rows_in

PAGE_BYTES = 4_096
MARK = re.compile(r"<\d{7}>")


def marks_in(directory: Path) -> set[str]:
    """The marked values that are anywhere in the files of `state.db`."""
    return {mark for file in directory.glob("state.db*") for mark in MARK.findall(file.read_bytes().decode("latin-1"))}


class Writer:
    """Puts and deletes at random. Each value has a mark of its own, at both ends.

    Attributes:
        rows: what the store must have.
        dead: the marks of the values that were deleted or overwritten.
    """

    def __init__(self, store: EmbeddedStore, most_bytes: int, keys: int) -> None:
        self.store, self.rows, self.dead = store, dict[int, str](), set[str]()
        self._most_bytes, self._keys, self._draws, self._count = most_bytes, keys, random.Random(most_bytes), 0

    def change(self, count: int) -> None:
        keys = self._draws.sample(range(self._keys), count)
        self.dead |= {self.rows.pop(key)[:9] for key in keys if key in self.rows}
        put = [(key, self._value()) for key in keys[count // 3 :]]
        commit(self.store, {"data": keys[: count // 3]}, data=put)
        self.rows |= dict(put)

    def _value(self) -> str:
        self._count += 1
        return f"<{self._count:07}>{'x' * self._draws.randrange(self._most_bytes)}<{self._count:07}>"


@pytest.mark.slow
@pytest.mark.parametrize("most_bytes", [200, 900, 6_000])
def test_no_byte_of_a_deleted_row_stays(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, most_bytes: int) -> None:
    """Also while the store is written between the steps, and its log wraps around. With sqlite3's own means, some rows in 1,000 stay."""
    monkeypatch.setattr(embedded, "_GENERATION_BYTES", 200 * most_bytes)
    monkeypatch.setattr(embedded, "_BATCH_BYTES", 20 * most_bytes)
    monkeypatch.setattr(logs, "_STEP_BYTES", 40 * most_bytes)
    monkeypatch.setattr(secure_erase, "_ERASED_PAGES", 100)
    writer = Writer(opened(tmp_path / "state.db"), most_bytes, keys=2_000)
    writer.store.load()
    for turn in range(6):
        for _ in range(10 + turn):
            writer.change(120)
        dead = set(writer.dead)
        assert dead & marks_in(tmp_path)
        while writer.store.upkeep() == 0:
            writer.change(20 if turn % 2 else 1)
        assert not dead & marks_in(tmp_path)
    writer.change(100)
    writer.store.close()
    assert marks_in(tmp_path) == {value[:9] for value in writer.rows.values()}
    assert dict(rows_in(tmp_path / "state.db")) == writer.rows


@pytest.mark.slow
def test_a_crash_at_any_step_of_an_erasure_loses_nothing(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """And the next start erases what was left."""
    monkeypatch.setattr(embedded, "_GENERATION_BYTES", 60_000)
    monkeypatch.setattr(embedded, "_BATCH_BYTES", 10_000)
    monkeypatch.setattr(logs, "_STEP_BYTES", 10_000)
    monkeypatch.setattr(secure_erase, "_BATCH_BYTES", 20_000)
    (crashed := tmp_path / "crashed").mkdir()
    writer = Writer(opened(tmp_path / "state.db"), 900, keys=200)
    for step in range(40):
        for _ in range(step % 3):
            writer.change(30)
        writer.store.upkeep()
        left(writer.store, crashed / "state.db")
        with closing(opened(crashed / "state.db")) as again:
            assert dict(again.load()["data"]) == writer.rows
            assert not writer.dead & marks_in(crashed)
    writer.store.close()


@pytest.mark.slow
def test_the_files_shrink_and_sqlite_s_log_stays_small(tmp_path: Path) -> None:
    store = opened(tmp_path / "state.db")
    for key in range(60):
        commit(store, data=[(key, bytes(500_000))])
    erase(store)
    assert store.size_bytes > 30_000_000
    commit(store, {"data": list(range(1, 60))})
    while store.upkeep() == 0:
        assert (tmp_path / "state.db-wal").stat().st_size < 8_000_000
    assert store.size_bytes < 8_000_000
    assert store.upkeep() is None
    store.close()
    assert rows_in(store.path) == [(0, bytes(500_000))]


@pytest.mark.slow
def test_a_store_of_an_earlier_version_is_cleaned_and_shrinks_at_its_start(tmp_path: Path) -> None:
    path = tmp_path / "state.db"
    with closing(opened(path)) as store:
        commit(store, data=[(1, "stays")])
    with closing(sqlite3.connect(path, isolation_level=None)) as file:
        file.executescript("PRAGMA auto_vacuum = NONE; VACUUM; PRAGMA secure_delete = OFF")
        file.execute("INSERT INTO rows VALUES (1, x'00', ?, 0)", (b"<0000001>" * 300_000,))
        file.execute("DELETE FROM rows WHERE key = x'00'")
    assert marks_in(tmp_path)
    with closing(opened(path)) as store:
        assert (marks_in(tmp_path), store.load()["data"]) == (set(), [(1, "stays")])
        assert store.size_bytes < 100_000


def test_erasures_in_many_steps_remove_the_copies_that_sqlite_leaves(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(secure_erase, "_BATCH_BYTES", 20_000)
    monkeypatch.setattr(secure_erase, "_ERASED_PAGES", 4)
    with closing(opened(tmp_path / "state.db")) as store:
        writer = Writer(store, 400, keys=300)
        for _ in range(4):
            writer.change(150)
            erase(store)
            assert filled_gaps(tmp_path / "state.db") == []
        assert (store.upkeep(), dict(store.load()["data"])) == (None, writer.rows)


def filled_gaps(path: Path) -> list[int]:
    """Return the offsets of the leaves of a main file that have anything but zeros between their row pointers and their rows."""
    data, offsets = path.read_bytes(), []
    for offset in range(2 * PAGE_BYTES, len(data), PAGE_BYTES):
        kind, row_count, rows_begin = struct.unpack_from(">B2xHH", data, offset)
        if kind == 10 and data[offset + 8 + 2 * row_count : offset + rows_begin].strip(b"\0"):
            offsets.append(offset)
    return offsets


def test_an_erasure_is_repeated_for_the_ticks_that_commit_while_it_runs(tmp_path: Path) -> None:
    with closing(opened(tmp_path / "state.db")) as store:
        commit(store, data=[(1, "<0000001>")])
        assert store.upkeep() == 0
        commit(store, {"data": [1]})
        while (wait_s := store.upkeep()) == 0:
            pass
        assert wait_s == ERASE_S
        erase(store)
        assert (marks_in(tmp_path), store.upkeep()) == (set(), None)


def test_an_erasure_waits_for_a_backup(tmp_path: Path) -> None:
    with closing(opened(tmp_path / "state.db")) as store:
        commit(store, data=[(1, "<0000001>")])
        commit(store, {"data": [1]})
        with open(f"{store.path}-log", "rb") as log:
            fcntl.flock(log, fcntl.LOCK_SH)
            assert store.upkeep() == secure_erase.BLOCKED_S
            assert marks_in(tmp_path)
        erase(store)
        assert not marks_in(tmp_path)


@pytest.mark.parametrize("durable", [True, "delayed"])
def test_an_idle_node_erases_in_time(tmp_path: Path, durable: bool) -> None:
    class Safe(Bloom):
        secret = table("name -> value", durable=durable)

    safe = Safe()
    with closing(EmbeddedStore(tmp_path / "state.db")) as store:
        rig = Rig(safe, store=store)
        safe.secret.insert(("deleted", "<0000001>"), ("replaced", "<0000002>"))
        rig.run(for_s=5 * ERASE_S)
        assert marks_in(tmp_path) == {"<0000001>", "<0000002>"}
        safe.secret.delete("deleted")
        safe.secret.upsert(("replaced", "<0000003>"))
        rig.run(for_s=ERASE_S + 1)
        assert (marks_in(tmp_path), rig.failures) == ({"<0000003>"}, [])


@pytest.mark.slow
@pytest.mark.campaign(size=2)
def test_a_power_cut_while_gaps_are_erased_loses_nothing(tmp_path_factory, seeds) -> None:
    """Each byte that the erasure writes may be left old, new or random. That covers torn and reordered sectors."""
    cuts = 0
    for seed in seeds:
        folder = tmp_path_factory.mktemp("torn")
        draws = random.Random(seed)
        writer = Writer(opened(folder / "state.db"), draws.choice([200, 900, 6_000]) + seed % 100, keys=1_000)
        writer.store.load()
        expected = {}  # the rows of each torn copy
        writes = []  # the offset and the old bytes of each write since the last fsync

        def write_zeros(file, start, end, writes=writes, real=page_gap_erasure.write_zeros):
            writes.append((start, os.pread(file, end - start, start)))
            real(file, start, end)

        def cut_power(file, writes=writes, writer=writer, draws=draws, folder=folder, expected=expected):
            nonlocal cuts
            cuts += 1
            with open(left(writer.store, folder / f"{cuts}.torn").path, "r+b") as copy:
                for start, old in writes:
                    copy.seek(start)
                    copy.write(bytes(draws.choice([byte, 0, draws.randrange(256)]) for byte in old))
            expected[copy.name] = dict(writer.rows)
            writes.clear()

        with patch.multiple(page_gap_erasure, write_zeros=write_zeros, fdatasync=cut_power):
            for _ in range(6):
                for _ in range(4):
                    writer.change(120)
                erase(writer.store)
        writer.store.close()
        for path, rows in expected.items():
            assert dict(rows_in(path)) == rows
            with closing(sqlite3.connect(path)) as file:
                assert file.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
    assert cuts >= 6 or not seeds.are_fixed
