"""What every store does, and what may be wrong with the file of one."""

from __future__ import annotations

import enum
import fcntl
import os
import sqlite3
import tempfile
from contextlib import closing
from decimal import Decimal
from itertools import pairwise
from pathlib import Path
from typing import Any
from zlib import crc32

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from bloompy.engine.rows.tick_types import DurableChanges
from bloompy.errors import StoreError, UsageError, WireError
from bloompy.runtime.interfaces import Store
from bloompy.runtime.stores import EmbeddedStore, MemoryStore, embedded, main_file
from bloompy.runtime.stores.main_file_creation import create_main_file
from bloompy.schema import Schema, parse_schema
from tests.runtime.stores.files import commit, left, opened, placed, rows_in, to_former
from tests.texts import any_text


class Colour(enum.Enum):
    RED = 1


NAMES: dict[str, Any] = {"int": int, "str": str, "float": float, "Colour": Colour, "list": list, "Decimal": Decimal}


def schema(text: str) -> Schema:
    return parse_schema(text, NAMES.__getitem__)


TABLES = {"data": schema("key -> value"), "one": schema("-> a: int, b: str"), "pair": schema("a: int, b: Colour -> c: float")}


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "state.db"


# --- every store ------------------------------------------------------------------------------------------------


@pytest.fixture(params=["file", "memory"])
def stores(request: pytest.FixtureRequest, path: Path) -> tuple[Store, Store]:
    """One store, as two nodes have it."""
    memory = MemoryStore()
    return (EmbeddedStore(path), EmbeddedStore(path)) if request.param == "file" else (memory, memory)


def test_a_store_has_what_was_synchronised_for_one_node_at_a_time(stores: tuple[Store, Store]) -> None:
    first, second = stores
    first.open(TABLES)
    assert first.load() == {"data": [], "one": [], "pair": []}
    first.write(DurableChanges({}, {"data": [(1, (2, frozenset({3}))), ("x", None)], "one": [(2**80, "x")], "pair": [(1, Colour.RED, 2.0)]}))
    first.write(DurableChanges({"data": ["x", 1], "pair": [(5, Colour.RED)]}, {"data": [(1, "new")], "one": [(2, "y")]}))
    assert first.load() == {"data": [], "one": [], "pair": []}
    first.sync()
    found = {"data": [(1, "new")], "one": [(2, "y")], "pair": [(1, Colour.RED, 2.0)]}
    assert first.load() == found
    with pytest.raises(StoreError, match="in use by another node"):
        second.open(TABLES)
    first.close()
    with pytest.raises(StoreError, match="'data' was stored as 'key -> value', but the program declares 'key, value'"):
        second.open({"data": schema("key, value")})
    second.open({"one": TABLES["one"]})  # the failed try has let go of it
    assert second.load() == {"one": [(2, "y")]}
    second.close()
    second.open(TABLES)
    assert second.load() == found, "tables that a program does not have are kept"
    second.close()


ANY = st.none() | st.booleans() | st.integers(-3, 3) | st.integers() | st.floats(allow_nan=False) | any_text(max_size=2) | st.binary()
KEYS = st.recursive(ANY, lambda inner: st.lists(inner, max_size=3).map(tuple) | st.frozensets(inner, max_size=3), max_leaves=5)
KEYED = {"data": schema("key -> value"), "many": schema("a, b, c -> value"), "whole": schema("a, b"), "exact": schema("key: Decimal -> n")}
STEPS = st.tuples(st.sampled_from(["put", "put", "delete", "again", "other", "crash"]), st.lists(st.integers(0, 5) | KEYS, min_size=1, max_size=3))


@pytest.mark.slow
@given(st.sampled_from([(5_000_000, 250_000), (1, 1), (300, 1), (300, 200)]), st.lists(STEPS, max_size=12))
@settings(max_examples=25)
def test_a_file_has_what_a_store_in_memory_has(sizes: tuple[int, int], steps: list[tuple[str, list[Any]]]) -> None:
    """Whatever the keys are, also when rows are put in their places early or late, the store is opened again or its node is killed; by two in turn."""
    with pytest.MonkeyPatch.context() as patch, tempfile.TemporaryDirectory() as made:
        patch.setattr(embedded, "_GENERATION_BYTES", sizes[0])
        patch.setattr(embedded, "_BATCH_BYTES", sizes[1])
        file, other, memory = opened(Path(made) / "state.db", KEYED), EmbeddedStore(Path(made) / "state.db"), MemoryStore()
        memory.open(KEYED)
        for number, (what, found) in enumerate(steps):
            keys = list(dict.fromkeys(found))
            if what == "again":
                file.close()
                file.open(KEYED)
            elif what == "other":  # which knows nothing of what this one did
                file.close()
                file, other = other, file
                file.open(KEYED)
            elif what == "crash":
                killed, file = file, left(file, Path(made) / f"{number}.db")
                killed.close()
                file.open(KEYED)
                other = EmbeddedStore(file.path)
            else:
                gone = {"data": keys, "many": [(key, 1, "x") for key in keys], "whole": [(key, b"") for key in keys]}
                there: dict[str, list[Any]] = {"data": [(key, number) for key in keys], "many": [(key, 1, "x", number) for key in keys]}
                there |= {"whole": [(key, b"") for key in keys], "exact": [(Decimal(number) / 2, number)]}
                for store in (file, memory):
                    store.write(DurableChanges(deleted=gone) if what == "delete" else DurableChanges(upserted=there))
                    store.sync()
        found, wanted = ({name: (len(rows), set(rows)) for name, rows in store.load().items()} for store in (file, memory))
        assert found == wanted
        file.close()


def test_what_cannot_be_stored_is_named_and_leaves_the_store_as_it_was(path: Path) -> None:
    with pytest.raises(UsageError, match="column 'a' of 't' has type list"):
        opened(path, {"t": schema("a: list")})
    assert not path.exists()
    store = opened(path)
    with pytest.raises(WireError, match="type object cannot be sent or stored"):
        commit(store, data=[(1, 2), (2, object())])
    commit(store, data=[(1, 2)])
    assert store.load()["data"] == [(1, 2)]
    store.close()


# --- when rows are put in their places --------------------------------------------------------------------------


@pytest.mark.slow
def test_rows_are_put_in_their_places_in_time_and_a_few_at_a_time(path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(embedded, "_GENERATION_BYTES", 100_000)
    monkeypatch.setattr(embedded, "_BATCH_BYTES", 5_000)
    store, rows = opened(path, TABLES), []
    for number in range(2_500):
        commit(store, {"pair": [(number, Colour.RED)]}, data=[(number, "x")])
        rows.append(placed(store))
    assert rows[499] == 0
    assert rows[-1] >= 1_500
    assert max(after - before for before, after in pairwise(rows)) <= 200
    commit(store, data=[(number * 7 % 20_000, "y") for number in range(20_000)])
    assert placed(store) - rows[-1] <= 5_000
    with open(f"{path}-log", "rb") as log:
        fcntl.flock(log, fcntl.LOCK_SH)  # as whoever copies the store; the main file stays as it is meanwhile
        before = placed(store)
        for _ in range(200):
            commit(store, data=[(0, "y")])
        assert placed(store) == before
    commit(store, data=[(number, "y") for number in range(200)])
    assert placed(store) > before
    assert store.load()["data"] == [(number, "y") for number in range(20_000)]
    store.close()


@pytest.mark.slow
def test_rows_that_go_soon_never_get_there_and_the_log_has_bounds(path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(embedded, "_GENERATION_BYTES", 100_000)
    monkeypatch.setattr(embedded, "_BATCH_BYTES", 5_000)
    store = opened(path)
    store.load()
    for number in range(2_000):
        commit(store, {"data": [number - 1]}, data=[(number, "x" * 100)])
        assert placed(store) <= 1
    assert os.path.getsize(f"{path}-log") < 1_500_000
    for number in range(100):
        commit(store, data=[(key, number) for key in range(1_000)])
    assert os.path.getsize(f"{path}-log") < 1_500_000
    store.close()
    assert len(rows_in(path)) == 1_001


# --- what a node may be given as its store ----------------------------------------------------------------------


@pytest.mark.parametrize(
    ("store", "message"),
    [
        ("", "store='' does not name a file"),
        ("a\0b", "does not name a file"),
        (":memory:", "store=':memory:' would keep nothing"),
        ("file:state.db?mode=memory", "is a URI"),
        ("sqlite:///state.db", "is a URI"),
        (b"state.db", "store=b'state.db' is not a path"),
        (True, "store=True is not a path"),
    ],
)
def test_what_is_no_file_is_refused_at_once(store: Any, message: str) -> None:
    with pytest.raises(UsageError, match=message) as caught:
        EmbeddedStore(store)
    assert caught.value.hint


@pytest.mark.slow
@pytest.mark.parametrize(
    "name", ["what?", "a#b", "50%25", "new\nline", "-wal", "--help", "file:a.db", ":memory:", "\udcff\udcfe", " ", "it's", 'a"b', "x" * 240]
)
@pytest.mark.filterwarnings("error")
def test_a_file_may_have_any_name(name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    store = opened(os.path.join(os.curdir, name))
    monkeypatch.chdir(os.sep)  # it is found after a change of directory
    commit(store, data=[("a", 1)])
    store.close()
    assert rows_in(tmp_path / name) == [("a", 1)]
    assert os.listdir(tmp_path) == [name]


def test_a_place_where_no_store_can_be_is_named(tmp_path: Path) -> None:
    (tmp_path / "locked").mkdir()
    (tmp_path / "locked" / "state.db-log").mkdir()  # cannot be read as a file, which the error says with its path
    for path, message in [
        (tmp_path, f"{tmp_path} cannot be opened: it is a directory.*{tmp_path / 'state.db'}"),
        (tmp_path / "nowhere" / "state.db", f"there is no directory {tmp_path / 'nowhere'}"),
        (tmp_path / ("x" * 255), "x cannot be opened"),  # its log has no room for its name
        (tmp_path / "locked" / "state.db", "cannot be opened(?!.*in use)"),
    ]:
        with pytest.raises(StoreError, match=f"(?s){message}"):
            opened(path)


@pytest.mark.parametrize("protected", ["state.db", ""])
def test_what_may_not_be_written_is_named(protected: str) -> None:
    with tempfile.TemporaryDirectory() as made:
        os.chmod(made, 0o777)
        path = Path(made) / "state.db"
        opened(path).close()
        os.chmod(path, 0o666)
        os.chmod(Path(made) / protected, 0o555)
        user = os.geteuid()
        if user == 0:  # who may write anything
            os.seteuid(65534)
        try:
            with pytest.raises(StoreError, match=f"state.db cannot be opened: you may not write to {Path(made) / protected}\n"):
                opened(path)
        finally:
            os.seteuid(user)
            os.chmod(Path(made) / protected, 0o777)
        assert rows_in(path) == []


# --- damage -----------------------------------------------------------------------------------------------------


def filled(path: Path, rows: int = 3) -> Path:
    with closing(opened(path)) as store:
        commit(store, data=[(number, "x" * 50) for number in range(rows)])
    return path


def changed(path: Path, *statements: str) -> Path:
    """A store whose file something else has written to."""
    with closing(sqlite3.connect(path)) as file, file:
        file.create_function("sum", -1, lambda *parts: crc32(b"".join(parts)))
        for statement in statements:
            file.execute(statement)
    return path


def refused(path: Path, message: str = "") -> None:
    """A store is, each time, and is left as it was and free."""
    before = path.read_bytes()
    for _ in range(2):
        with pytest.raises(StoreError, match=rf"(?s)state\.db.*{message}"):
            rows_in(path)
        assert path.read_bytes() == before


@pytest.mark.slow
@pytest.mark.parametrize("kept", [0, 1, 99, 512, 4096, 40_000])
def test_a_truncated_file_is_named(path: Path, kept: int) -> None:
    os.truncate(filled(path, 2_000), kept)
    refused(path)
    os.truncate(filled(path.with_name("other.state.db"), 1), kept % 8192)
    refused(path.with_name("other.state.db"))


def test_what_is_no_store_is_named_and_left_alone(path: Path) -> None:
    for content in (b"not a database at all" * 100, b"\x00" * 5000):
        path.write_bytes(content)
        refused(path)
    path.unlink()
    changed(path, "CREATE TABLE precious (a)")
    refused(path, "a database of another program, with the tables precious")
    path.unlink()
    changed(path, "PRAGMA journal_mode = WAL")  # what is left of a store whose first transactions were in a log that was not copied
    refused(path, "is empty.*remove it")
    path.unlink()
    changed(filled(path), "UPDATE notes SET value = '\"7.1\"' WHERE name = 'bloompy'", "PRAGMA user_version = 9")
    refused(path, r"has format 9 and was written by bloompy 7\.1; this version reads formats up to 5.*install that version")
    assert os.listdir(path.parent) == ["state.db"]


DAMAGE = [
    "UPDATE collections SET schema = x'ff00'", "UPDATE collections SET schema = 'name ->'", "UPDATE collections SET name = x'ff'",
    "UPDATE collections SET name = CAST(x'ff' AS TEXT)", "UPDATE notes SET value = '{'", "UPDATE notes SET value = '5'",
    "UPDATE rows SET row = 'text'", "UPDATE rows SET row = 7", "UPDATE rows SET row = x'', checksum = sum(key, x'')",
    "UPDATE rows SET row = x'90', checksum = sum(key, x'90')", "UPDATE rows SET row = x'ff', checksum = sum(key, x'ff')",
    "UPDATE rows SET checksum = 'none'", "UPDATE rows SET key = 'text'", "UPDATE rows SET collection = 77", "DELETE FROM collections",
    "DROP TABLE rows", "DROP TABLE collections",
    "INSERT INTO rows SELECT 77, key, row, checksum FROM rows",
]  # fmt: skip
TODAY_S_DAMAGE = [
    "DROP TABLE seal", "DELETE FROM seal", "INSERT INTO seal SELECT * FROM seal", "UPDATE seal SET checksum = 1",
    "UPDATE seal SET data = 'none'", "UPDATE seal SET data = x'90', checksum = sum(x'90')", "DROP TABLE notes", "DELETE FROM notes",
    "DELETE FROM rows", "UPDATE collections SET name = 'other'",
]  # fmt: skip
FORMER_DAMAGE = [
    "DROP TABLE changes", "INSERT INTO changes VALUES (9, 'text', 1)",
    *[f"INSERT INTO changes VALUES (9, x'{data}', sum(x'{data}'))" for data in ("ff", "", "c0", "9105", "9194019100c090", "91940190c090")],
]  # fmt: skip


@pytest.mark.slow
@pytest.mark.parametrize("former", [False, True])
@pytest.mark.filterwarnings("error")
def test_damaged_records_are_named_and_the_file_is_let_go(former: bool, path: Path) -> None:
    if former:
        to_former(filled(path, 1))
    else:
        filled(path, 1)
    whole = path.read_bytes()
    for damage in (*DAMAGE, *(FORMER_DAMAGE if former else TODAY_S_DAMAGE)):
        path.write_bytes(whole)
        refused(changed(path, damage))
        changed(path, "BEGIN EXCLUSIVE")


# --- how a store comes to be, and those of earlier versions -----------------------------------------------------


@pytest.mark.parametrize("reached", [0, 3, 5, "rename"])
def test_a_store_whose_making_was_cut_off_is_made_by_the_next_start(path: Path, monkeypatch: pytest.MonkeyPatch, reached: Any) -> None:
    def cut_off(*_: Any) -> Any:
        raise KeyboardInterrupt

    with monkeypatch.context() as patch:
        if reached == "rename":
            patch.setattr(os, "rename", cut_off)
        else:
            statements = main_file._new_tables()
            patch.setattr(main_file, "_new_tables", lambda: (one if no < reached else cut_off() for no, one in enumerate(statements)))
        with pytest.raises(KeyboardInterrupt):
            opened(path)
    assert not path.exists()
    made = filled(path).read_bytes()
    create_main_file(str(path), main_file._new_tables())  # as another node does at the same time
    assert path.read_bytes() == made
    assert os.listdir(path.parent) == ["state.db"]


def test_a_store_of_the_first_format_is_taken_over(path: Path) -> None:
    to_former(filled(path, 3_000))
    changed(path, "DROP TABLE changes", "PRAGMA user_version = 1")
    store = opened(path)
    commit(store, data=[(0, "new")])
    store.close()
    assert rows_in(path) == [(0, "new"), *((number, "x" * 50) for number in range(1, 3_000))]
