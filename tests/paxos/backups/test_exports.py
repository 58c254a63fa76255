"""Clients and commands list, export and import keys of all kinds."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path

import pytest
from hypothesis import given

from bloompy.errors import UsageError
from bloompy.lattices import Bag
from bloompy.runtime.transports.value_codec import encoded
from bloompy_paxos import Client, LocalCluster
from bloompy_paxos.backups.errors import BadExport
from bloompy_paxos.backups.json_export import items_in, line_of
from bloompy_paxos.commands import _for_terminal
from bloompy_paxos.common.key_listing_pagination import PAGE_KEYS
from tests.paxos.backups.disasters import CALM, done, run
from tests.paxos.rules.test_listing import KEYS

GOOD = b'{"key": "first", "value": 1}\n'


def group_in(directory: Path) -> LocalCluster:
    return LocalCluster(1, directory, command_bytes=300_000, **CALM)


@pytest.fixture
def store(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Client]:
    monkeypatch.setenv("BLOOMPY_REPLICAS", str(tmp_path / "store"))
    with group_in(tmp_path / "store") as cluster, cluster.client() as client:
        yield client


@pytest.fixture(scope="module")
def empty(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalCluster]:
    """A group for the tests that store nothing."""
    with group_in(tmp_path_factory.mktemp("empty")) as cluster:
        yield cluster


@pytest.mark.slow
@given(KEYS, KEYS)
def test_a_line_keeps_the_types_of_a_key_and_its_value_and_is_printable(key: object, value: object) -> None:
    line = line_of(key, value)
    assert line.decode().removesuffix("\n").isprintable()
    assert [encoded(item) for item in items_in(line, "file").items()] == [encoded((key, value))]


def test_a_lattice_and_an_infinity_come_back_too() -> None:
    assert items_in(line_of(float("-inf"), Bag({"a": 2})), "file") == {float("-inf"): Bag({"a": 2})}


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_file_may_be_saved_on_windows(encoding: str) -> None:
    text = '{"key": "é\u2028", "value": 1}\r\n\r\n{"value": 2, "key": "b"}'
    assert items_in(text.encode(encoding), "file") == {"é\u2028": 1, "b": 2}


@pytest.mark.parametrize(
    ("line", "words"),
    [
        (b'{"key": "x", "val', "this is not JSON"),
        (b'{"key": "x"}', "two names"),
        (b'["x", 1]', "two names"),
        (b'{"key": "x", "value": {"a": 1}}', "no type for the object"),
        (b'{"key": "x", "value": NaN}', "NaN"),
        (b'{"key": "x", "value": {"base64": "?"}}', "base64"),
        (b'{"key": "\\ud800", "value": 1}', "surrogates"),
        (b'{"key": "x", "value": ' + b"[" * 31 + b"]" * 31 + b"}", "nested"),
        (b'{"key": "first", "value": 2}', "another value"),
    ],
)
def test_a_wrong_line_is_named(line: bytes, words: str) -> None:
    with pytest.raises(BadExport, match=f"file, line 2.*{words}"):
        items_in(GOOD + line, "file")


@pytest.mark.slow
def test_many_and_large_values_are_imported_listed_and_exported(store: Client, tmp_path: Path) -> None:
    items = {f"key{number:05}": number for number in range(PAGE_KEYS + 500)} | {f"large{number}": "x" * 200_000 for number in range(3)}
    (tmp_path / "in").write_bytes(b"".join(line_of(key, value) for key, value in items.items()))
    assert done("paxos", "import", tmp_path / "in") == "Stored 2,503 keys.\n"
    assert list(store.items()) == list(items.items())
    assert list(store.keys("large")) == done("paxos", "list", "large").split() == ["large0", "large1", "large2"]
    done("paxos", "export", tmp_path / "out")
    assert (tmp_path / "out").read_bytes() == (tmp_path / "in").read_bytes()
    assert (tmp_path / "out").stat().st_mode & 0o777 == 0o600


@pytest.mark.slow
def test_keys_and_values_stay_text_in_a_terminal(store: Client) -> None:
    for key in ("a\x1b[2J\nb", b"\x1b", ("t", 1), "\u202eé"):
        store.put(key, key)
    assert done("paxos", "list").splitlines() == ["a\\x1b[2J\\nb", "\\u202eé", "b'\\x1b'", "('t', 1)"]
    assert json.loads(done("paxos", "list", "--json")) == ["a\x1b[2J\nb", "\u202eé", {"base64": "Gw=="}, ["t", 1]]
    assert [line.isprintable() for line in done("paxos", "export").splitlines()] == [True] * 4
    assert [_for_terminal(value) for value in ("a\x1b\nb", b"\x1b\xff")] == ["a\\x1b\nb", "\\x1b\\xff"]


@pytest.mark.slow
@pytest.mark.parametrize("last", [b"no JSON", line_of("large", "x" * 400_000)], ids=["malformed", "too large"])
def test_a_rejected_import_stores_nothing(empty: LocalCluster, last: bytes) -> None:
    assert run("paxos", "import", "-", "--at", empty.directory, input=GOOD + last).exit_code == 1
    with empty.client() as store:
        assert list(store.keys()) == []


@pytest.mark.parametrize("prefix", [None, 1, (float("nan"),)])
def test_a_prefix_of_another_type_is_an_error(empty: LocalCluster, prefix: object) -> None:
    with empty.client() as store, pytest.raises(UsageError, match="prefix="):
        list(store.keys(prefix))
