"""A row that is too large for a store, or a value that is too deep for `repr`, is refused at once, and harms nothing else."""
# ruff: noqa: B015 - Bloom statements look like unused comparisons.
# fmt: off

import sqlite3
from contextlib import closing

import pytest

import bloompy_paxos
from bloompy import Bloom, Node, channel, interface, rule, table
from bloompy.errors import BloomError, WireError
from bloompy.runtime import Limits
from bloompy.runtime.recording import values
from bloompy.runtime.stores import storable_rows
from bloompy.runtime.stores.canonical_key_bytes import key_bytes
from bloompy.runtime.transports.row_codec import RowCodec
from bloompy.sim import Simulation
from bloompy_fs.common.argument_checks import path_of
from bloompy_paxos import replicated
from bloompy_paxos.errors import CommandNotSendable
from tests.runtime.stores.files import DATA

LIMIT = 100_000


class Archive(Bloom):
    add = interface.input("no -> place, size")
    added = interface.output("no")
    keyed = table("data", durable=True)
    valued = table("no -> data", durable=True)
    later = table("no -> data", durable=True)

    @rule
    def adding(self):
        self.keyed <= ((b"x" * a.size,) for a in self.add if a.place == "keyed")
        self.valued <= ((a.no, b"x" * a.size) for a in self.add if a.place == "valued")
        self.later <+ ((a.no, b"x" * a.size) for a in self.add if a.place == "later")
        self.added <= (a.no for a in self.add)


@pytest.fixture
def small_limit(monkeypatch):
    """Lower our limit, and that of SQLite in proportion."""
    connect = sqlite3.connect

    def limited_connect(*arguments, **options):
        connection = connect(*arguments, **options)
        connection.setlimit(sqlite3.SQLITE_LIMIT_LENGTH, LIMIT + 100)
        return connection

    monkeypatch.setattr(sqlite3, "connect", limited_connect)
    monkeypatch.setattr(storable_rows, "MAX_STORED_BYTES", LIMIT)
    monkeypatch.setattr(storable_rows, "ALWAYS_FITS_BYTES", LIMIT // 20)


def test_our_limit_is_below_that_of_sqlite():
    with closing(sqlite3.connect(":memory:")) as connection:
        assert connection.getlimit(sqlite3.SQLITE_LIMIT_LENGTH) > storable_rows.MAX_STORED_BYTES + 1_000


@pytest.mark.usefixtures("small_limit")
@pytest.mark.parametrize(("place", "copies"), [("keyed", 2), ("valued", 1), ("later", 1)])
@pytest.mark.parametrize("is_replicated", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_a_store_keeps_each_row_that_was_acknowledged(place, copies, is_replicated, tmp_path):
    program = replicated(Archive, keep=0) if is_replicated else Archive
    largest = LIMIT // (copies + (is_replicated and place == "keyed"))
    options = {"store": tmp_path / "archive.db", "limits": Limits(recorded_bytes=0)}
    with Node(program(me="archive"), **options) as node:
        node.call_sync("add", (1, place, largest - 200), reply="added", timeout_s=60)
        with pytest.raises(BloomError, match=f"a row of '{place}' takes .* but a store keeps at most"):
            node.call_sync("add", (2, place, largest + 1), reply="added", timeout_s=60)
    with Node(program(me="archive"), **options) as node:
        node.call_sync("add", (3, "nowhere", 0), reply="added", timeout_s=60)
        assert [len(row.data) for row in getattr(node.program, place)] == [largest - 200]


@pytest.mark.usefixtures("small_limit")
def test_a_simulated_disk_has_the_same_limit():
    sim = Simulation()
    sim.add(Archive, "a").add.insert((1, "valued", LIMIT))
    with pytest.raises(BloomError, match="a store keeps at most"):
        sim.run(for_s=1)


@pytest.mark.parametrize("is_wrapped", [False, True])
def test_a_row_may_take_exactly_the_limit(is_wrapped, monkeypatch):
    codec, row = RowCodec("data", DATA["data"]), ("key", b"value")
    key_size = len(key_bytes("data", DATA["data"], "key"))
    size = len(codec.encode([row])) + key_size + is_wrapped * (key_size + storable_rows._WRAPPING_BYTES)
    monkeypatch.setattr(storable_rows, "MAX_STORED_BYTES", size)
    storable_rows.check_row_sizes(codec, [row], is_wrapped)
    with pytest.raises(WireError, match=f"takes {size + 1} bytes"):
        storable_rows.check_row_sizes(codec, [row, ("key", b"values")], is_wrapped)


class Echo(Bloom):
    ask = channel("@to, client, no: int -> value")
    answer = channel("@client, no: int")


@pytest.fixture(scope="module")
def too_deep():
    value = "leaf"
    for _ in range(80_000):
        value = (value,)
    return value


@pytest.mark.slow
def test_each_client_refuses_a_value_that_is_too_deep_to_print(too_deep):
    with bloompy_paxos.LocalCluster(1) as cluster, cluster.client() as store:
        for request in (lambda: store.put("key", too_deep), lambda: store.get(too_deep)):
            with pytest.raises(CommandNotSendable, match="nested deeper"):
                request()
        store.put("key", 1)
    with Node(Echo()) as node, Node(Echo(), "127.0.0.1:0") as server:
        with pytest.raises(WireError, match="nested deeper"):
            node.call_sync("ask", (server.address, node.address, 1, too_deep), reply="answer")
        with pytest.raises(BloomError, match="ask.no"):
            node.send("ask", (server.address, node.address, too_deep, 1))
    with pytest.raises(BloomError, match="is not a path"):
        path_of(too_deep)


@pytest.mark.slow
def test_a_recording_keeps_everything_around_such_a_value(too_deep):
    notes = [("tick", {"dead_letter": [(1, "ask", ("a", too_deep))]}), ("tick", {"ask": [("b", 2)]})]
    pickler = values.ListPickler()
    for some in (["first"], notes, ["last"]):
        pickler.add(some, 10**6)
    first, *read, last = values.loads(pickler.file.getvalue())
    assert (first, read[1], last) == ("first", notes[1], "last")
    assert read == values.loads(values.dumps(notes))
    [(number, name, row)] = read[0][1]["dead_letter"]
    assert (number, name, row[0]) == (1, "ask", "a")
    assert "nested too deeply" in repr(row[1])
