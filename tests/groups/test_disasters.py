"""Real replicas lose their majority, meet another history, have had a wrong clock, or run a tick that takes seconds."""

from __future__ import annotations

import time
from pathlib import Path

import pytest

from bloompy import Node
from bloompy.commands.serving.launchers import wait_for
from bloompy.commands.serving.local_group import LocalGroup
from bloompy.errors import GroupMismatch, NoMajority, RequestFailed
from bloompy.runtime.transports.credentials import credentials_of
from bloompy_paxos.replication import driver
from tests.groups import served_programs as programs
from tests.groups.served_groups import ITEMS, PROGRAMS, UNRECORDED, Group, refused, status_of
from tests.paxos.backups.disasters import all_bytes, done, run
from tests.runtime.certificates.issuing import Certificates

pytestmark = pytest.mark.slow


def leaders_of(address, *options):
    return [member for member, status in status_of(address, *options).items() if status["leads"]]


# --- a lost majority


def test_one_survivor_of_each_partition_makes_a_new_group_after_kill_9(tmp_path: Path) -> None:
    with LocalGroup(f"{PROGRAMS}:Both", tmp_path / "old") as local:
        old = Group(tmp_path / "old")
        old.fill(dict.fromkeys(ITEMS, -1))
        # With one replica down, the survivor must vote for each write. It has not heard yet that the last one was decided.
        for member in old.members[2::3]:
            local.servers[member].kill()
        old.fill()
        for server in local.servers.values():
            server.kill()
    survivors = [old.store_of(member) for member in old.members[1::3]]
    restore = ("group", "restore", f"{PROGRAMS}:Both", "--into", tmp_path / "new")
    before = all_bytes(tmp_path / "old")
    assert "restore --unsealed" in refused(*restore, *survivors)
    assert "no store has partition 2 of 2" in refused(*restore, survivors[0], "--unsealed")
    assert "only the other replicas had are lost" in run(*restore, *survivors, "--unsealed").stderr
    assert all_bytes(tmp_path / "old") == before
    with Group(tmp_path / "new") as new:
        new.start(programs.Both)
        assert new.items() == ITEMS


@pytest.mark.parametrize("origin", ["restored", "founded anew"])
def test_a_replica_of_another_history_neither_votes_nor_stays(tmp_path: Path, origin: str) -> None:
    with Group.new(tmp_path / "old", replicas=3) as old:
        old.start(programs.Replicated)
        old.fill()
        old.wait_until_copied()
    first, second, third = old.members
    into = tmp_path / "new"
    done("group", "restore", f"{PROGRAMS}:Replicated", old.store_of(first), "--unsealed", "--new-group", old.address, "--into", into)
    with old, Group(into) as new, Node(programs.Messages(), "127.0.0.1:0", limits=UNRECORDED) as client:
        for store in into.glob("*.db") if origin == "founded anew" else ():
            store.unlink()
        new.start(programs.Replicated, first, second)
        new.fill({"key0": 100})
        wait_for(lambda: all(node.program.item["key0"].value == 100 for node in new.nodes.values()), "both replicas")
        new.stop()
        new.start(programs.Replicated, first)
        old.start(programs.Replicated, third)
        with pytest.raises(NoMajority):
            client.call_sync("get", (old.address, client.address, 1, "key0"), reply="answer", timeout_s=2)
        assert "different histories" in refused("group", "status", "--group", old.address)
        new.start(programs.Replicated, second)
        wait_for(lambda: old.nodes[third].state != "running", "the old replica to stop")
        with pytest.raises(GroupMismatch, match="has the history"):
            old.stop()
        assert new.items(["key0"]) == {"key0": 100}


def test_stop_waits_for_inserted_rows_or_says_how_many_are_left(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with Group.new(tmp_path, replicas=3) as group:
        first, second, third = group.members
        group.start(programs.Replicated)
        monkeypatch.setattr(driver, "STOP_S", 60.0)
        group.nodes[third].program.item.insert(*ITEMS.items())
        group.stop(third)
        assert group.items() == ITEMS
        group.stop(second)
        monkeypatch.setattr(driver, "STOP_S", 0.1)
        group.nodes[first].program.item.insert(("a", 1), ("b", 2))
        with pytest.raises(NoMajority, match="2 inserted rows"):
            group.stop(first)


# --- a clock that was wrong


def test_status_shows_that_time_is_ahead_until_a_restore_resets_it(tmp_path: Path) -> None:
    with Group.new(tmp_path / "old") as group:
        group.start(programs.Replicated, params={"clock": lambda: time.time() + 1e6})
        group.fill()
    for name, options, offset_s in (("kept", (), 1e6), ("reset", ("--reset-time",), 0)):
        done("group", "restore", f"{PROGRAMS}:Replicated", tmp_path / "old", "--unsealed", "--into", tmp_path / name, *options)
        with Group(tmp_path / name) as group:
            group.start(programs.Replicated)
            assert group.items() == ITEMS
            assert max(status["offset_s"] for status in status_of(group.address).values()) == pytest.approx(offset_s, rel=0.01)


# --- bad requests


@pytest.mark.parametrize(("key", "has_tls"), [("sleep", False), ("sleep", True), ("block", False)])
def test_a_tick_that_outlasts_the_election_timeout_is_committed_once(tmp_path: Path, key: str, has_tls: bool) -> None:
    tls = Certificates(tmp_path).server() if has_tls else None
    with (
        LocalGroup(f"{PROGRAMS}:ReplicatedSlow", tmp_path / "group", credentials_of(None, tls)) as local,
        Node(programs.Messages(), "127.0.0.1:0", tls=tls, limits=UNRECORDED) as client,
    ):
        address = local.group.address
        options = ("--tls", tls) if has_tls else ()
        tick_s = 4  # A follower waits for up to twice `election_s`.
        leaders = []
        for number, put_key in enumerate(["quick", key, "quick"], 1):
            assert client.call_sync("put", (address, client.address, number, put_key, tick_s), reply="answer", timeout_s=60).result == number
            leaders.append(leaders_of(address, *options))
        # A tick that blocks all threads from its start costs one election. The next leader announces it beforehand.
        assert key == "block" or leaders[0] == leaders[1]


def test_a_user_learns_the_kind_of_an_error_but_not_its_text(tmp_path: Path) -> None:
    certificates = Certificates(tmp_path)
    with Group.new(tmp_path / "group", replicas=2, tls=certificates.server()) as group:
        group.start(programs.Replicated, params={"offset": 0.5}, users=lambda user, channel, row: True)
        with Node(programs.Messages(), "127.0.0.1:0", tls=certificates.user("ann"), limits=UNRECORDED) as ann:
            with pytest.raises(RequestFailed, match="dead letter: \\w+\n"):
                ann.call_sync("put", (group.address, ann.address, 1, "key", 1), reply="answer", timeout_s=60)
            assert ann.call_sync("get", (group.address, ann.address, 2, "key"), reply="answer", timeout_s=60).result is None
