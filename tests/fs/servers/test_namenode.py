"""What a NameNode is started with: settings, members, where it listens, and a store, which belongs to the one that made it."""

from __future__ import annotations

import logging
import os
import socket
from collections.abc import Callable
from pathlib import Path

import pytest
from click.testing import CliRunner

from bloompy.base.limits import Limits
from bloompy.commands.serving.launchers import free_addresses
from bloompy.engine.incremental.evaluator import IncrementalEvaluator
from bloompy.errors import ParameterError, StoreError, TransportError, UsageError
from bloompy.program import machine_of
from bloompy.runtime.transports.addresses import split_address
from bloompy.sim import Simulation
from bloompy_fs.blocking import Client
from bloompy_fs.commands import fs
from bloompy_fs.namenode import NameNode
from bloompy_fs.servers import namenode_server
from bloompy_fs.servers.errors import StoreGone, WrongStore
from bloompy_fs.servers.settings_validation import STRUCTURE

MEMBERS = "127.0.0.1:20001,127.0.0.1:20002,127.0.0.1:20003"
FIRST = "127.0.0.1:20001"
OF_ONE = "retention_s=-1 retention_s=0 sweep_s=0 repair_s=nan claim_s=-1 streams_per_source=0 safe_share=1.5 retention_s=inf"
OF_SEVERAL = "window=0 election_s=-1 election_s=0.05 pulse_s=0 keep=-5 lease_s=-1 election_s=nan"


@pytest.mark.slow
@pytest.mark.parametrize(("members", "settings", "said"), [
    ("", OF_ONE, "[BLM305] {}="), (MEMBERS, OF_SEVERAL, "[BLM305]"), ("", "=1 ".join(STRUCTURE) + "=1", "{} is not a parameter for --set"),
])  # fmt: skip
def test_a_setting_with_which_it_could_not_work_is_named_and_nothing_starts(tmp_path: Path, members: str, settings: str, said: str) -> None:
    place = ["--listen", FIRST, "--members", members] if members else ["--listen", "127.0.0.1:0"]
    for setting in settings.split():
        told = CliRunner().invoke(fs, ["namenode", *place, "--store", str(tmp_path / "names.db"), "--set", setting])
        assert (told.exit_code, said.format(setting.partition("=")[0]) in told.stderr, told.stdout) == (1, True, ""), setting
    assert list(tmp_path.iterdir()) == []


def test_settings_are_looked_at_in_python_too(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match="partition is not a parameter for --set"):
        namenode_server("127.0.0.1:0", None, partition=1)
    with pytest.raises(ParameterError, match="window=0"):
        namenode_server(FIRST, tmp_path / "names.db", members=MEMBERS, window=0)


@pytest.mark.parametrize(("members", "count"), [(MEMBERS, 0), (MEMBERS.rpartition(",")[0], 1), (FIRST, 0)])
def test_two_replicas_are_warned_of(tmp_path: Path, caplog: pytest.LogCaptureFixture, members: str, count: int) -> None:
    with caplog.at_level(logging.WARNING):
        namenode_server(FIRST, tmp_path / "names.db", members=members)
    assert [record.message.startswith("the file system needs both replicas") for record in caplog.records] == [True] * count


@pytest.mark.parametrize(("own", "hint"), [
    ("localhost:20002", "write it exactly as in the members, 127.0.0.1:20002;"),
    ("0.0.0.0:20002", "to listen elsewhere, for example on 0.0.0.0:20002, name this member with --address"),
])  # fmt: skip
def test_an_address_that_is_spelt_otherwise_is_found(tmp_path: Path, own: str, hint: str) -> None:
    with pytest.raises(UsageError, match=f"{own} is not among the members") as spelt:
        namenode_server(own, tmp_path / "names.db", members=MEMBERS)
    assert hint in str(spelt.value.hint)


@pytest.mark.slow
@pytest.mark.parametrize("replicated", [False, True])
def test_a_namenode_listens_on_all_interfaces_and_has_an_address(tmp_path: Path, replicated: bool) -> None:
    [address] = free_addresses(1)
    listen, members = f"0.0.0.0:{split_address(address)[1]}", address if replicated else ""
    server = namenode_server(listen, tmp_path / "names.db", "a secret of the tests", address=address, members=members)
    with server as node, Client(address, "a secret of the tests") as client:
        assert node.address == address
        client.mkdir("/made")
        assert client.exists("/made")


@pytest.mark.slow
def test_a_replica_builds_one_evaluator_and_compiles_ahead_with_it(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    compiling = []
    monkeypatch.setattr(IncrementalEvaluator, "compile_ahead", lambda evaluator, wanted: compiling.append(evaluator))
    members = free_addresses(3)
    with namenode_server(members[0], tmp_path / "names.db", members=members) as node:
        assert compiling == [machine_of(node.program).evaluator]


# --- whose a store is --------------------------------------------------------------------------------------------


def begin(store: Path, members: str = "") -> str:
    """A start of the NameNode that is named first, which ends at once. Returns its address."""
    with namenode_server(members.replace(";", ",").split(",")[0] or "127.0.0.1:0", store, members=members) as node:
        return node.address


OTHERS = {
    "": ("a", "abc", "a;b"),
    "abc": ("", "a", "ab", "bca", "abcde", "abd", "abc;def", "def;abc"),
    "a;b": ("", "a", "ab", "b;a", "a;b;c"),
}
"""By the members with which a store was made: those of NameNodes that may not have it. Each letter is an address; the first one starts."""


@pytest.mark.slow
@pytest.mark.parametrize("made", OTHERS)
def test_a_store_is_of_one_namenode_and_its_members(tmp_path: Path, made: str) -> None:
    store, addresses = tmp_path / "names.db", dict(zip("abcdef", free_addresses(6), strict=True))

    def members(letters: str) -> str:
        return ";".join(",".join(addresses[letter] for letter in group) for group in letters.split(";"))

    begin(store, members(made))
    for other in OTHERS[made]:
        with pytest.raises(WrongStore, match="belongs to "):
            namenode_server(addresses[other[:1] or "a"], store, members=members(other))
    begin(store, members("acb" if made == "abc" else made))  # the order of replicas says nothing, nor where one is that is alone


@pytest.mark.slow
def test_whoever_starts_another_one_is_told_whose_it_is(tmp_path: Path) -> None:
    store, members = tmp_path / "names.db", ",".join(free_addresses(3))
    address = begin(store, members)
    said = CliRunner().invoke(fs, ["namenode", "--listen", address, "--store", str(store)])
    assert (said.exit_code, "listening" in said.output) == (1, False)
    assert f"belongs to the NameNode at {address} with the members {members}, not to a single NameNode" in said.stderr
    assert f'hint: start it with --listen {address} --members "{members}"' in said.stderr


HARM: dict[str, tuple[Callable[[Path], object], type[Exception]]] = {
    "removed": (Path.unlink, StoreGone),
    "emptied": (lambda store: os.truncate(store, 0), StoreGone),
    "damaged": (lambda store: os.truncate(store, 5_000), StoreError),
}


@pytest.mark.slow
@pytest.mark.parametrize(("harm", "error"), HARM.values(), ids=HARM)
@pytest.mark.parametrize(("count", "remedy"), [(1, "restore the file from a"), (3, "do not start it again: remove it with")])
def test_only_a_namenode_that_is_alone_may_have_a_copy_put_back(
    tmp_path: Path, count: int, remedy: str, harm: Callable[[Path], object], error: type[Exception]
) -> None:
    store, members = tmp_path / "names.db", ",".join(free_addresses(3)) if count > 1 else ""
    address = begin(store, members)
    harm(store)
    with pytest.raises(error, match=r"names\.db") as raised, namenode_server(address, store, members=members):
        pass
    assert remedy in str(raised.value.hint)  # type: ignore[attr-defined]


@pytest.mark.slow
def test_a_start_that_fails_makes_no_owner(tmp_path: Path) -> None:
    store = tmp_path / "names.db"
    with socket.create_server(("127.0.0.1", 0)) as taken:
        address = f"127.0.0.1:{taken.getsockname()[1]}"
        with pytest.raises(TransportError, match="the port is already in use|in use"), namenode_server(address, store, members=address):
            pass
    begin(store)


@pytest.mark.slow
def test_a_store_of_an_earlier_version_is_taken_as_it_is(tmp_path: Path) -> None:
    store, owner = tmp_path / "names.db", tmp_path / "names.db.owner"
    address = begin(store, members := ",".join(free_addresses(3)))
    owner.unlink()
    begin(store, members)
    with pytest.raises(WrongStore):
        namenode_server(address, store)
    for text in ("", "{}", '{"address": "a:1", "groups": 3}', "\x00"):
        owner.write_text(text)
        with pytest.raises(UsageError, match=r"names\.db\.owner does not say whose store this is"):
            namenode_server(address, store)


@pytest.mark.slow
def test_a_write_costs_one_tick_where_others_follow() -> None:
    """Nobody is called back for what it changes, so that can wait for the next request."""
    assert not machine_of(namenode_server("127.0.0.1:0", None).program).listeners.awaited
    sim = Simulation(1, trace=False, limits=Limits(linger_s=0.005), allow="undeliverable")
    host = sim.add(NameNode, "nn", setup=lambda node: node.program.sweep.on_insert(lambda row: None))
    ticks = []
    for number in range(1, 41):
        host.program.request.insert(("nn", "client", "session", number, number, "mkdir", f"/{number}", ()))
        sim.run(for_s=0.02 if number < 20 else 0.001)  # the first time it learns what needs no tick of its own
        ticks.append(sim.hosts["nn"].runtime_counters.ticks)
    assert ticks[-1] - ticks[-11] == 10
