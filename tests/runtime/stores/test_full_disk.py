"""A store that lacks room or descriptors ends no node. The node acknowledges only what is durable, and continues by itself."""

from __future__ import annotations

import errno
import os
import random
import resource
import shutil
import sqlite3
import tempfile
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from bloompy import Bloom, channel, interface, periodic, row, rule, table
from bloompy.commands.serving.identity_files import MetadataFileFormat
from bloompy.errors import StoreError
from bloompy.runtime.stores import EmbeddedStore, StoreFull, error_translation
from bloompy.runtime.stores import write_ahead_log as logs
from tests.runtime.one_input_programs import Journal
from tests.runtime.rig import Rig
from tests.runtime.stores.files import DATA, commit, failing, left, opened
from tests.small_disk import fill, on_small_disk

FULL = "the disk of the store is full"


class Shelf(Bloom):
    """Acknowledges each put and removal, and answers gets."""

    data = table("key -> value", durable=True)
    put = channel("@server, key, value")
    remove = channel("@server, key")
    get = channel("@server, key")
    done = channel("@client, key")

    @rule
    def serve(self) -> None:
        self.data <+- (row(p) for p in self.put)
        self.data <- (r.key for r in self.remove)
        self.done <~ (("client", p.key) for p in self.put)
        self.done <~ (("client", r.key) for r in self.remove)
        self.done <~ (("client", g.key) for g in self.get if g in self.data)


def acknowledged(rig: Rig, for_s: float = 1.0) -> set[Any]:
    """The keys that the client hears of while time passes."""
    rig.run(for_s)
    assert rig.failures == []
    return {key for _, _, rows in rig.sent() for _, key in rows}


def after_a_crash(store: EmbeddedStore) -> dict[Any, Any]:
    """The rows in a copy of the store's files, on another disk."""
    with tempfile.TemporaryDirectory() as made, closing(left(store, Path(made) / "copy.db")) as copy:
        copy.open(DATA)
        return dict(copy.load()["data"])


@pytest.fixture
def store(tmp_path: Path) -> Iterator[EmbeddedStore]:
    with closing(EmbeddedStore(tmp_path / "state.db")) as store:
        yield store


def started(store: EmbeddedStore, program: Bloom | None = None) -> Rig:
    """A node that has the key "first"."""
    rig = Rig(program or Shelf(), store=store)
    rig.receive("put", ("me", "first", 1))
    assert acknowledged(rig) == {"first"}
    return rig


# --- the store finds out before the tick commits ----------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.parametrize("number", [errno.ENOSPC, errno.EDQUOT])
def test_a_node_without_room_reads_and_deletes_and_the_rest_waits(store: EmbeddedStore, caplog: pytest.LogCaptureFixture, number: int) -> None:
    rig = started(store)
    with failing(logs, "allocate", number):
        rig.driver.take_in([("put", [("me", "large", bytes(2_000_000))])], "peer")
        assert acknowledged(rig) == set()
        assert (store.shortage, len(rig.program.data), rig.letters()) == (FULL, 1, [])
        for name, message, answered in (("put", ("small", 1), set()), ("get", ("first",), {"first"}), ("remove", ("first",), {"first"})):
            rig.receive(name, ("me", *message))
            assert acknowledged(rig) == answered
        assert after_a_crash(store) == {}
    assert acknowledged(rig) == {"large", "small"}
    assert (store.shortage, set(after_a_crash(store))) == ("", {"large", "small"})
    assert [(FULL in one, "has room" in one) for one in caplog.messages] == [(True, False), (False, True)]


def test_messages_wait_only_for_some_seconds(store: EmbeddedStore) -> None:
    rig = started(store)
    with failing(logs, "allocate", errno.ENOSPC):
        rig.driver.take_in([("put", [("me", "old", bytes(2_000_000))])], "peer")
        assert acknowledged(rig, for_s=20) == set()
        rig.receive("put", ("me", "new", 1))
        assert acknowledged(rig) == set()
    assert acknowledged(rig) == {"new"}


@pytest.mark.slow
def test_staged_changes_wait_in_their_order_and_soft_rows_still_expire(store: EmbeddedStore) -> None:
    class Forgetful(Shelf):
        seen = table("key", ttl_s=2.0)

    rig = started(store, Forgetful())
    rig.program.seen.insert(("once",), ("again",))
    rig.run()
    with failing(logs, "allocate", errno.ENOSPC):
        rig.program.data.upsert(("large", bytes(2_000_000)), ("key", "older"))
        rig.run(for_s=20)
        rig.program.data.upsert(("key", "newer"))
        rig.program.seen.insert(("again",))
        rig.run(for_s=1)
        assert len(rig.program.data) == 1
    assert acknowledged(rig) == set()
    assert after_a_crash(store) == {"first": 1, "large": bytes(2_000_000), "key": "newer"}
    assert list(rig.program.seen) == [("again",)]


def test_inputs_that_get_a_tick_each_keep_their_order(store: EmbeddedStore) -> None:
    rig = Rig(Journal(), store=store)
    rig.run()
    with failing(logs, "allocate", errno.ENOSPC):
        rig.program.add.insert("x" * 2_000_000, "y")
        rig.program.count.upsert((10,))
        rig.run(for_s=5)
        rig.program.add.insert("z")
        assert not rig.program.entry
    rig.run(for_s=5)
    assert sorted((entry.no, entry.what[0]) for entry in rig.program.entry) == [(0, "x"), (1, "y"), (10, "z")]


class Cupboard(Shelf):
    """Also takes rows from callers, and has two timers: one writes while `is_noting`, and one deletes the doomed rows."""

    add = interface.input("key -> value")
    is_noting = table("flag")
    doomed = table("key")
    note = periodic(1.0)
    sweep = periodic(1.5)

    @rule
    def tend(self) -> None:
        self.data <+- self.add
        self.data <+- ((("note", n.no), bytes(2_000_000)) for n in self.note for _ in self.is_noting)
        self.data <- (d.key for _ in self.sweep for d in self.doomed)


LARGE = bytes(2_000_000)
WRITES = {
    "insert": lambda rig: rig.program.add.insert(("large", LARGE)),
    "upsert": lambda rig: rig.program.data.upsert(("large", LARGE)),
    "timer": lambda rig: rig.program.is_noting.insert((True,)),
    "messages": lambda rig: rig.driver.take_in([("put", [("me", "large", LARGE)] * 20)], "peer"),
}


@pytest.mark.slow
@pytest.mark.parametrize("write", WRITES)
def test_a_waiting_write_delays_no_message_and_no_timer(store: EmbeddedStore, write: str) -> None:
    rig = started(store, Cupboard())
    rig.receive("put", ("me", "second", 2))
    assert acknowledged(rig, for_s=0.6) == {"second"}
    rig.program.doomed.insert(("second",))
    rig.run()
    with failing(logs, "allocate", errno.ENOSPC):
        WRITES[write](rig)
        rig.run(for_s=0.5 if write == "timer" else 0)
        assert store.shortage == FULL
        for channel_name in ("get", "remove"):
            rig.receive("put", *[("me", number, 1) for number in range(30)])
            rig.receive(channel_name, ("me", "first"))
            assert acknowledged(rig, for_s=0) == {"first"}
        assert set(after_a_crash(store)) == {"second"}
        rig.run(for_s=5)
        assert after_a_crash(store) == {}
        assert rig.driver.machine.waiting_count <= 2  # The firings of a timer don't pile up.
    assert acknowledged(rig, for_s=3) >= set(range(30))
    assert LARGE in after_a_crash(store).values()


def test_a_follow_up_tick_that_writes_blocks_no_delete(store: EmbeddedStore) -> None:
    class Noting(Shelf):
        asked = table("key")

        @rule
        def note(self) -> None:
            self.asked <+ ((g.key,) for g in self.get)
            self.data <+ ((a.key + "?", 0) for a in self.asked if a.key + "?" not in self.data)

    rig = started(store, Noting())
    with failing(logs, "allocate", errno.ENOSPC):
        rig.driver.take_in([("put", [("me", "large", LARGE)])], "peer")
        for channel_name in ("get", "put", "remove"):
            rig.receive(channel_name, ("me", "small", 1) if channel_name == "put" else ("me", "first"))
        assert acknowledged(rig) == {"first"}
        assert after_a_crash(store) == {"first?": 0}


@pytest.mark.parametrize("message_between", [False, True])
def test_a_callers_delete_joins_the_changes_that_wait(store: EmbeddedStore, message_between: bool) -> None:
    rig = started(store, Cupboard())
    with failing(logs, "allocate", errno.ENOSPC):
        rig.program.data.upsert(("large", LARGE))
        rig.run()
        rig.program.data.delete("large", "first")
        if message_between:
            rig.receive("get", ("me", "absent"))
        assert acknowledged(rig) == set()
        assert after_a_crash(store) == {}


class Ledger(Shelf):
    """Each entry notes how many rows it has seen, which shows whether a later delete has overtaken it."""

    enter = interface.input("key -> value")
    strike = interface.input("key")

    @rule
    def keep(self) -> None:
        self.data <+- ((e.key, (len(self.data), e.value)) for e in self.enter)
        self.data <- (s.key for s in self.strike)


DELETES = {"table": lambda program, key: program.data.delete(key), "input": lambda program, key: program.strike.insert((key,))}


@pytest.mark.slow
@pytest.mark.parametrize("delete", DELETES)
@pytest.mark.parametrize("has_upsert", [False, True])
@pytest.mark.parametrize("is_last", [False, True])
def test_a_callers_delete_gets_through_behind_its_blocked_inserts(store: EmbeddedStore, delete: str, has_upsert: bool, is_last: bool) -> None:
    rig = started(store, Ledger())
    with failing(logs, "allocate", errno.ENOSPC):
        rig.program.enter.insert(("a", LARGE))
        if has_upsert:
            rig.program.data.upsert(("first", 2))
        rig.program.enter.insert(("b", b""))
        rig.run(for_s=5)
        assert after_a_crash(store) == {"first": 1}
        DELETES[delete](rig.program, "first")
        if not is_last:
            rig.program.enter.insert(("too large", bytes(7_000_000)))
        assert acknowledged(rig, for_s=5) == set()
        assert after_a_crash(store) == {"a": (1, LARGE), "b": (2, b"")}
    rig.run(for_s=5)
    assert set(after_a_crash(store)) == ({"a", "b"} if is_last else {"a", "b", "too large"})


@pytest.mark.slow
def test_a_store_lends_only_half_of_its_reserve(tmp_path: Path) -> None:
    with closing(opened(tmp_path / "state.db")) as store:
        commit(store, data=[("first", 1)])
        store.lends_reserve = True
        with failing(logs, "allocate", errno.ENOSPC):
            commit(store, data=[("fits", LARGE)])
            with pytest.raises(StoreFull):
                commit(store, data=[("beyond half", LARGE)])
            commit(store, {"data": ["first"]}, data=[("with a delete", LARGE)])
        assert set(after_a_crash(store)) == {"fits", "with a delete"}


def test_a_bad_message_is_still_found_and_the_good_one_beside_it_waits(store: EmbeddedStore) -> None:
    rig = started(store)
    with failing(logs, "allocate", errno.ENOSPC):
        rig.driver.take_in([("put", [("me", "bad", object()), ("me", "large", bytes(2_000_000))])], "peer")
        assert acknowledged(rig) == set()
    assert acknowledged(rig, for_s=5) == {"large"}
    assert [kind for _, _, kind in rig.letters()] == ["WireError"]


@pytest.mark.parametrize("write", ["insert", "upsert"])
def test_a_stop_reports_staged_changes_that_found_no_room(store: EmbeddedStore, write: str) -> None:
    rig = started(store, Cupboard())
    with failing(logs, "allocate", errno.ENOSPC):
        WRITES[write](rig)
        assert acknowledged(rig) == set()
        rig.receive("get", ("me", "first"))
        assert acknowledged(rig, for_s=0) == {"first"}
        rig.receive("put", ("me", "small", 1))
        rig.driver.stop()
    assert [type(one) for one in rig.failures] == [StoreFull]


@pytest.mark.slow
def test_a_program_that_asks_is_told_and_may_use_the_reserve(store: EmbeddedStore) -> None:
    class Careful(Shelf):
        store_shortage = interface.input("-> short: bool")

    program, told = Careful(), list[bool]()
    program.store_shortage.on_insert(lambda one: told.append(one.short))
    rig = started(store, program)
    with failing(logs, "allocate", errno.ENOSPC):
        rig.driver.take_in([("put", [("me", "fits", bytes(2_000_000))])], "peer")
        assert (acknowledged(rig), told) == ({"fits"}, [True])
        rig.driver.take_in([("put", [("me", "too large", bytes(7_000_000))])], "peer")
        assert acknowledged(rig) == set()
    assert (acknowledged(rig, for_s=5), told) == ({"too large"}, [True, False])


def test_a_node_without_descriptors_makes_its_log_later(store: EmbeddedStore) -> None:
    rig = Rig(Shelf(), store=store)
    rig.receive("get", ("me", "first"))
    rig.run()
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (0, limits[1]))
    try:
        rig.receive("put", ("me", "first", 1))
        during = acknowledged(rig), store.shortage
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, limits)
    assert during == (set(), "the store cannot open a file, because too many files are open")
    assert (acknowledged(rig), after_a_crash(store)) == ({"first"}, {"first": 1})


def test_a_vague_error_of_sqlite_is_a_lack_of_room_only_if_the_disk_says_so(tmp_path: Path) -> None:
    def kind() -> type:
        error = sqlite3.OperationalError("disk I/O error")
        error.sqlite_errorcode = sqlite3.SQLITE_IOERR_WRITE
        with pytest.raises(StoreError) as caught, error_translation.translating_errors(str(tmp_path / "state.db"), "written"):
            raise error
        return caught.type

    assert kind() is StoreError
    with failing(error_translation, "allocate", errno.EDQUOT):
        assert kind() is StoreFull


# --- it finds out only at the fsync, as on a file system that copies on write -----------------------------------


@pytest.mark.slow
@pytest.mark.parametrize(("owner", "name"), [(os, "pwrite"), (logs, "fdatasync")])
def test_a_node_stalls_and_writes_the_whole_record_again(store: EmbeddedStore, owner: Any, name: str) -> None:
    rig, log = started(store), Path(f"{store.path}-log")
    durable = log.read_bytes()
    with failing(owner, name, errno.ENOSPC):
        rig.receive("put", ("me", "second", 2))
        rig.run(for_s=1)
        rig.receive("get", ("me", "second"))
        assert (acknowledged(rig, for_s=60), store.shortage) == (set(), FULL)
        with pytest.raises(StoreFull, match="not durable yet"):
            len(rig.program.data)
    log.write_bytes(durable)  # the system has dropped the pages that it could not write
    assert acknowledged(rig) == {"second"}
    assert (store.shortage, len(rig.program.data), after_a_crash(store)) == ("", 2, {"first": 1, "second": 2})


def test_a_stop_in_a_stall_sends_nothing(store: EmbeddedStore) -> None:
    rig = started(store)
    with failing(logs, "fdatasync", errno.ENOSPC):
        rig.receive("put", ("me", "second", 2))
        rig.run(for_s=1)
        rig.driver.stop()
    assert (rig.sent(), [type(one) for one in rig.failures]) == ([], [StoreFull])


def test_any_other_error_of_an_fsync_still_ends_the_node(store: EmbeddedStore) -> None:
    rig = started(store)
    with failing(logs, "fdatasync", errno.EIO):
        rig.receive("put", ("me", "second", 2))
        rig.run(for_s=1)
    rig.run(for_s=60)
    assert (rig.sent(), [type(one) for one in rig.failures]) == ([], [StoreError])


# --- real disks -------------------------------------------------------------------------------------------------


def settle(store: EmbeddedStore) -> None:
    """Do the upkeep for as long as it gets anywhere."""
    for _ in range(3):
        while store.upkeep() == 0:
            pass


def fills_its_own_disk(directory: Path) -> None:
    """With small and with large rows. Deleting some gives room, each time."""
    for size, batch in ((700_000, 1), (1_100, 100)):
        store, rows, key = opened(directory / f"{size}.db"), dict[int, bytes](), 0
        store.load()
        for _ in range(3):
            before = len(rows)
            while not store.shortage:
                new = {key + one: os.urandom(size) for one in range(batch)}
                try:
                    commit(store, data=list(new.items()))
                    rows, key = rows | new, key + batch
                except StoreFull:
                    settle(store)
            assert len(rows) > before
            gone = random.Random(key).sample(sorted(rows), len(rows) * 3 // 4)
            commit(store, {"data": gone})
            rows = {key: rows[key] for key in rows.keys() - gone}
            settle(store)
            assert (store.shortage, after_a_crash(store) == rows) == ("", True)
        store.close()
        os.unlink(store.path)


def a_caller_fills_its_disk_and_deletes(directory: Path) -> None:
    for delete in DELETES.values():
        with closing(EmbeddedStore(directory / "state.db")) as store:
            rig = started(store, Ledger())
            count = 0
            while len(rig.program.data) + 5 > count:
                rig.program.enter.insert((count, os.urandom(50_000)))
                rig.run(for_s=0.5)
                count += 1
            for key in range(count - 10):
                delete(rig.program, key)
            assert acknowledged(rig, for_s=30) == set()
            assert (store.shortage, set(after_a_crash(store))) == ("", {"first", *range(count - 10, count)})
        os.unlink(store.path)


def shares_its_disk_with_a_glutton(directory: Path) -> None:
    """Another process takes all room at random moments. The store is stopped or crashes then, starts again, and deletes."""
    draws, ballast, rows = random.Random(1), directory / "ballast", dict[int, bytes]()
    store = opened(directory / "state.db")
    for turn in range(24):
        for _ in range(draws.randrange(1, 25)):
            new = {draws.randrange(150): os.urandom(draws.choice([10, 3_000, 60_000])) for _ in range(8)}
            try:
                commit(store, data=list(new.items()))
                rows |= new
            except StoreFull:
                assert ballast.exists()
        fill(ballast)
        store = restarted(store, ballast, crash=turn % 4 > 0, torn=turn % 3 == 0)
        assert dict(store.load()["data"]) == rows
        if turn % 4:  # a store that was closed has no log, and so no reserve
            gone = draws.sample(sorted(rows), len(rows) // 3)
            commit(store, {"data": gone})
            rows = {key: rows[key] for key in rows.keys() - gone}
        for _ in range(draws.randrange(20)):
            store.upkeep()
        assert after_a_crash(store) == rows
        if turn % 4 == 0 or draws.random() < 0.5:
            ballast.unlink()
            settle(store)
            assert not store.shortage
    store.close()


def restarted(store: EmbeddedStore, ballast: Path, crash: bool, torn: bool) -> EmbeddedStore:
    """The same store, opened again on a disk without a free byte. A power failure may have torn its last record."""
    path = Path(store.path)
    with tempfile.TemporaryDirectory() as made:
        if crash and torn and store._log is not None:
            store._log._write(store._log._head(100, 0), store._log._end)
        left(store, Path(made) / path.name)
        store.close()
        if crash:
            for file in (ballast, *path.parent.glob(f"{path.name}*")):
                file.unlink()
            shutil.copytree(made, path.parent, dirs_exist_ok=True)
    fill(ballast)
    return opened(path)


def starts_with_its_small_files(directory: Path) -> None:
    """A server writes them again at each start."""
    kept = MetadataFileFormat("kind", "what it is", "a remedy")
    kept.write(directory / "file", {"members": ("a", "b")})
    fill(directory / "ballast")
    kept.write(directory / "file", {"members": ("a", "b")})
    with pytest.raises(OSError, match="No space"):
        kept.write(directory / "file", {"members": ("a",)})


@pytest.mark.slow
@pytest.mark.parametrize("story", [fills_its_own_disk, a_caller_fills_its_disk_and_deletes, shares_its_disk_with_a_glutton, starts_with_its_small_files])
def test_on_a_disk_that_really_fills_up(tmp_path: Path, story: Any) -> None:
    on_small_disk(story, tmp_path, 30)
