"""What a store's files are after a crash, a power failure, a careless copy or a bad disk: every row is there, or the store is refused."""

from __future__ import annotations

import os
import random
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from attrs import define

from bloompy.errors import StoreError
from bloompy.runtime.stores import embedded
from bloompy.runtime.stores import write_ahead_log as logs
from bloompy.runtime.stores.embedded import EmbeddedStore
from bloompy.runtime.stores.replaced_file_detection import OpenStoreFiles
from tests.campaigns.seeds import Seeds
from tests.runtime.stores.files import DATA, ENDS, commit, opened

TABLES = dict.fromkeys(("data", "copy"), DATA["data"])
type Files = dict[str, bytes]
"""The contents of a store's files, by the ends of their names."""


def change(store: EmbeddedStore, keys: list[int], value: object) -> None:
    """Rows under some keys in both tables; every third key is deleted instead."""
    rows, gone = [(key, value) for key in keys if key % 3], [key for key in keys if not key % 3]
    commit(store, dict.fromkeys(TABLES, gone) if gone else {}, **(dict.fromkeys(TABLES, rows) if rows else {}))


def rows_of(store: EmbeddedStore) -> dict[int, Any]:
    """What both tables hold; closes the store."""
    tables = store.load()
    store.close()
    assert tables["data"] == tables["copy"], "half a tick"
    return dict(tables["data"])


@define
class Copy:
    """The files at some moment, and the rows that were safe then."""

    files: Files
    rows: dict[int, Any]

    @classmethod
    def of(cls, store: EmbeddedStore, rows: dict[int, Any]) -> Copy:
        return cls({end: Path(f"{store.path}{end}").read_bytes() for end in ENDS}, dict(rows))

    def opened(self, directory: Path, files: Files | None = None) -> dict[int, Any]:
        """The rows that a node finds that starts with these files, or others. Who refuses them leaves them as they are."""
        files = self.files if files is None else files
        for end in ENDS:
            (directory / f"opened{end}").unlink(missing_ok=True)
        for end, data in files.items():
            (directory / f"opened{end}").write_bytes(data)
        try:
            store = opened(directory / "opened", TABLES)
        except StoreError:
            there = {end: (directory / f"opened{end}").read_bytes() for end in files if (directory / f"opened{end}").exists()}
            assert there == {end: data for end, data in files.items() if data or end in there}, "only an empty file may be gone"
            raise
        return rows_of(store)


@pytest.fixture(scope="module")
def life(tmp_path_factory: pytest.TempPathFactory) -> list[Copy]:
    """A store whose log goes through some generations, after each synchronisation."""
    draws, held, found = random.Random(7), dict[int, Any](), list[Copy]()
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(embedded, "_GENERATION_BYTES", 10_000)
        patch.setattr(embedded, "_BATCH_BYTES", 1_000)
        patch.setattr(logs, "_STEP_BYTES", 2_000)
        store = opened(tmp_path_factory.mktemp("life") / "state.db", TABLES)
        assert store._main is not None
        store._main.connection.execute("PRAGMA wal_autocheckpoint = 12")  # so that the main file changes in between
        for number in range(80):
            keys = draws.sample(range(200), 7)
            change(store, keys, number)
            held |= {key: number for key in keys if key % 3}
            found.append(Copy.of(store, held))
        assert store._log is not None
        assert store._log.first > 20
        store.close()
    assert os.listdir(Path(store.path).parent) == ["state.db"]
    return found


@pytest.mark.slow
@pytest.mark.campaign(size=1)
def test_a_power_failure_leaves_the_synchronisations_before(life: list[Copy], tmp_path: Path, seeds: Seeds) -> None:
    """Half of the next record is in the log, and perhaps half of what is being put in its place in that of sqlite3."""
    for seed in seeds:
        draws = random.Random(5 + seed)
        for before, after in list(zip(life, life[1:], strict=False))[seed % 6 :: 6]:
            assert before.opened(tmp_path) == before.rows
            new, old = after.files["-log"], before.files["-log"]
            at = next(at for at, byte in enumerate(new) if old[at : at + 1] != bytes([byte])) + draws.randrange(100)
            assert before.opened(tmp_path, {**before.files, "-log": new[:at] + old[at:]}) in (before.rows, after.rows)
            if before.files[""] == after.files[""]:  # else sqlite3 has begun its log anew
                wal = after.files["-wal"]
                at = draws.randrange(len(wal) + 1)
                assert before.opened(tmp_path, {"": before.files[""], "-log": new, "-wal": wal[:at] + before.files["-wal"][at:]}) == after.rows


@pytest.mark.slow
def test_a_power_failure_while_rows_are_put_in_their_places(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Copies of the files from the middle of sqlite3's transactions, of which a part is on the disk."""
    monkeypatch.setattr(embedded, "_GENERATION_BYTES", 20_000)
    monkeypatch.setattr(embedded, "_BATCH_BYTES", 10_000)
    store, held, copies = opened(tmp_path / "state.db", TABLES), dict[int, Any](), list[Copy]()
    assert store._main is not None
    connection = store._main.connection
    for pragma in ("cache_size = 4", "cache_spill = 1", "wal_autocheckpoint = 10"):
        connection.execute(f"PRAGMA {pragma}")
    for number in range(1, 40):
        keys = [number * step % 900 for step in range(1, 40)]
        held = {key: value for key, value in held.items() if key not in keys} | {key: "x" * 50 for key in keys if key % 3}
        if number > 1:  # the first one makes the log
            connection.set_progress_handler(lambda: copies.append(Copy.of(store, held)), 1_000)  # noqa: B023  # runs at once
        change(store, keys, "x" * 50)
    connection.set_progress_handler(None, 0)
    store.close()
    assert len({copy.files["-wal"] for copy in copies}) > 10
    for copy in copies[::3]:
        assert copy.opened(tmp_path) == copy.rows


def of_different_moments(life: list[Copy], number: int, draws: random.Random) -> tuple[Files, range]:
    """As `cp` copies a store that is in use: each file, and each part of it, is of a moment of its own."""
    near, found = range(number, min(len(life), number + draws.choice([2, 4, 10, 40]))), {}
    for end in ENDS:
        contents = [life[moment].files[end] for moment in sorted(draws.choices(near, k=draws.randrange(1, 4)))]
        cuts = sorted(draws.randrange(max(map(len, contents)) + 1) for _ in contents[1:])
        parts = [content[begin:cut].ljust(cut - begin, b"\0") for content, begin, cut in zip(contents, [0, *cuts], cuts, strict=False)]
        found[end] = b"".join((*parts, contents[-1][cuts[-1] if cuts else 0 :]))
    return found, near


def with_pages_in_a_wrong_place(life: list[Copy], number: int, draws: random.Random) -> tuple[Files, range]:
    """Swapped, doubled, old or lost, in any of the files; only the very last transaction may go with its page."""
    end, page = draws.choice(ENDS), draws.choice([512, 4096])
    data, older = life[number].files[end], life[draws.randrange(number + 1)].files[end]
    one, other = (draws.randrange(0, max(1, len(data.rstrip(b"\0"))), page) for _ in range(2))
    pages = {one: draws.choice([data[other : other + page], older[one : one + page], b""])}
    if draws.random() < 0.3:
        pages = {one: data[other : other + page], other: data[one : one + page]}
    changed = bytearray(data)
    for at, new in pages.items():
        changed[at : at + page] = new.ljust(page, b"\0")[: len(data) - at]
    return {**life[number].files, end: bytes(changed)}, range(max(0, number - 1), number + 1)


@pytest.mark.slow
@pytest.mark.campaign(size=1, regressions=[325007738])
@pytest.mark.parametrize("fault", [of_different_moments, with_pages_in_a_wrong_place])
def test_files_that_do_not_fit_are_right_or_refused(life: list[Copy], fault: Callable[..., tuple[Files, range]], tmp_path: Path, seeds: Seeds) -> None:
    for seed in seeds:
        draws, refused = random.Random(3 + seed), 0
        for _ in range(60):
            number = draws.randrange(len(life) - 1)
            files, moments = fault(life, number, draws)
            try:
                assert life[number].opened(tmp_path, files) in [life[moment].rows for moment in moments]
            except StoreError:
                refused += 1
        if seeds.are_fixed:
            assert 5 < refused < 55


def test_a_store_and_its_log_belong_together(life: list[Copy], tmp_path: Path) -> None:
    copy, other = life[40], life[10]
    closed = opened(tmp_path / "closed", TABLES)
    change(closed, [1], "one")
    closed.close()
    alone = {"": (tmp_path / "closed").read_bytes()}
    for files, message in [
        ({"": copy.files[""], "-wal": copy.files["-wal"]}, "opened-log is missing.*together"),
        ({"-log": copy.files["-log"]}, "opened is missing, but its log is there.*together"),
        ({"-wal": copy.files["-wal"]}, "opened is missing, but its log is there.*together"),
        ({**copy.files, "-log": other.files["-log"]}, "damaged at record"),
        ({**alone, "-log": other.files["-log"]}, "is missing, or it is the log of another store"),
        ({**alone, "-log": b"lines of text"}, "is not the log of a store"),
    ]:
        with pytest.raises(StoreError, match=f"(?s){message}"):
            copy.opened(tmp_path, files)
    assert copy.opened(tmp_path, alone) == {1: "one"}


def test_a_crash_before_the_main_file_knows_of_the_log(tmp_path: Path) -> None:
    store = opened(tmp_path / "state.db", TABLES)
    change(store, [1], "one")
    store.close()
    main = Path(store.path).read_bytes()
    os.chmod(store.path, 0o640)
    store.open(TABLES)
    change(store, [2], "two")
    assert os.stat(f"{store.path}-log").st_mode & 0o777 == 0o640, "who may read the store may read its log"
    copy = Copy.of(store, {1: "one"})
    store.close()
    assert len(copy.files["-log"]) > 60
    for size in (0, 20, 32, 60, len(copy.files["-log"])):
        found = copy.opened(tmp_path, {"": main, "-log": copy.files["-log"][:size]})
        assert found == copy.rows | ({2: "two"} if size > 60 else {})
        assert not (tmp_path / "opened-log").exists()


@pytest.mark.parametrize("part", ["pwrite", "fdatasync", "closing"])
def test_a_disk_that_fails_ends_the_store_and_loses_nothing(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, part: str) -> None:
    store = opened(tmp_path / "state.db", TABLES)
    change(store, [1], "one")

    def fail(*_: object) -> int:
        raise OSError(28, "No space left on device")

    if part == "closing":
        assert store._main is not None
        store._main.connection.execute("PRAGMA query_only = ON")  # stands for a full disk
        with pytest.raises(StoreError, match=r"state\.db cannot be closed"):
            store.close()
    else:
        monkeypatch.setattr(os if part == "pwrite" else logs, part, fail)
        with pytest.raises(StoreError, match=r"(?s)state\.db cannot be written: .*No space left.*free some space"):
            change(store, [2], "two")
        monkeypatch.undo()
        with pytest.raises(StoreError, match="failed before"):
            change(store, [4], "four")
        store.close()
    assert rows_of(opened(store.path, TABLES)) in ({1: "one"}, {1: "one", 2: "two"})


@pytest.mark.parametrize("end", ENDS)
@pytest.mark.parametrize("replaced", [False, True])
def test_nothing_is_written_to_a_file_that_was_removed_or_replaced(tmp_path: Path, end: str, replaced: bool) -> None:
    store = opened(tmp_path / "state.db", TABLES)
    change(store, [1], "one")
    os.utime(tmp_path, (1_000_000, 1_000_000))  # a directory that has not changed for long is looked at once
    change(store, [2], "two")
    lost = Path(f"{store.path}{end}")
    lost.rename(tmp_path / "away")
    if replaced:
        lost.write_bytes((tmp_path / "away").read_bytes())
    assert store.fault == "a file of its store was removed or replaced"
    with pytest.raises(StoreError, match="was replaced|cannot be written"):
        change(store, [4], "four")
    store.close()


def test_a_replaced_file_is_noticed_even_if_a_coarse_clock_leaves_the_mtime_of_its_directory(tmp_path: Path) -> None:
    for name in ("watched", "other"):
        (tmp_path / name).touch()
    recent = (time.time() + 86_400,) * 2  # It stays recent however long the test takes.
    os.utime(tmp_path, recent)
    files = OpenStoreFiles(str(tmp_path / "watched"))
    files.check()
    (tmp_path / "other").replace(tmp_path / "watched")
    os.utime(tmp_path, recent)
    with pytest.raises(StoreError, match="was replaced"):
        files.check()
