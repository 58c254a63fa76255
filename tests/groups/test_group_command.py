"""`bloompy group`, as an operator types it, against members with real sockets and stores."""

from __future__ import annotations

import asyncio
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from bloompy import Node
from bloompy.commands.route_query import route_query
from bloompy.commands.serving.launchers import free_addresses, wait_for
from bloompy.errors import GroupMismatch
from bloompy.runtime.transports.credentials import credentials_of
from bloompy_paxos.replication import repartitioning
from bloompy_paxos.replication.replica import LogReplica
from tests.groups import served_programs as programs
from tests.groups.served_groups import ITEMS, PROGRAMS, UNRECORDED, Group, client_of, refused, status_of
from tests.paxos.backups.disasters import all_bytes, done, run
from tests.runtime.certificates.issuing import Certificates

pytestmark = pytest.mark.slow


@pytest.fixture
def replicas(tmp_path: Path) -> Iterator[Group]:
    """Three running replicas that all have `ITEMS`."""
    with Group.new(tmp_path / "replicas", replicas=3) as group:
        group.start(programs.Replicated)
        group.fill()
        group.wait_until_copied()
        yield group


@pytest.fixture
def single(tmp_path: Path) -> Path:
    """The store of a single node that has `ITEMS`."""
    with Node(programs.Store(), store=tmp_path / "single.db", limits=UNRECORDED) as node:
        node.program.item.insert(*ITEMS.items())
    return tmp_path / "single.db"


def items_in(path: Path, program: Any) -> dict[str, Any]:
    with Group(path) as group:
        group.start(program)
        return group.items()


# --- members ----------------------------------------------------------------------------------------------------


def test_status_shows_who_leads_and_who_is_down(replicas: Group) -> None:
    first, second, third = replicas.members
    replicas.stop(third)
    wait_for(lambda: sorted(member["role"][:4] for member in status_of(replicas.directory.path).values()) == ["down", "foll", "lead"], "roles")
    assert "Connection refused" in status_of(replicas.address)[third]["role"]
    assert "whole address" in refused("group", "status", "--group", f"{first}/{second}")
    replicas.stop(second)
    wait_for(lambda: "partition 1 has no leader" in run("group", "status", "--group", replicas.address).output, "the leader to give up")
    replicas.stop(first)
    assert "no member of the group answers" in refused("group", "status", "--group", replicas.address)


def test_a_new_replica_takes_the_place_of_a_lost_one(replicas: Group, monkeypatch: pytest.MonkeyPatch) -> None:
    first, second, third = replicas.members
    [new] = free_addresses(1, but=replicas.members)
    at = ("--group", replicas.address)
    snapshots = []
    install = LogReplica._install
    monkeypatch.setattr(LogReplica, "_install", lambda replica, chunks: (snapshots.append(replica.log.me), install(replica, chunks)))
    replicas.stop(first)
    assert "would have no majority" in refused("group", "remove", second, *at)
    assert "start it first" in refused("group", "add", new, *at)
    assert "no member that answers lists" in refused("group", "remove", new, *at)
    assert first not in done("group", "remove", first, *at)
    for _ in range(3):  # The log drops its first entries.
        replicas.fill()
    logs = [node._group_start.replica.port for node in replicas.nodes.values()]
    wait_for(lambda: all(any(slot for (slot,) in list(log.read("truncated").values())) for log in logs), "the timer that truncates the logs")
    replicas.start(programs.Replicated, new, joins=1)
    assert new in done("group", "add", new, *at)
    replicas.wait_until_copied()
    assert new in snapshots
    assert set(status_of(replicas.address)) == {second, third, new}
    # The new member is needed for a majority, also after a restart.
    replicas.stop(second, new)
    replicas.start(programs.Replicated, new, joins=1)
    replicas.fill({"key0": 100})
    replicas.wait_until_copied({**ITEMS, "key0": 100})


def test_the_leader_can_be_removed_until_one_member_is_left(replicas: Group) -> None:
    for _ in range(2):
        wait_for(lambda: any(member["leads"] for member in status_of(replicas.address).values()), "a leader")
        members = status_of(replicas.address)
        leader = max(members, key=lambda member: members[member]["leads"])
        done("group", "remove", leader, "--group", replicas.address)
        assert replicas.items() == ITEMS  # The removed member still runs.
        replicas.stop(leader)
    assert "last member" in refused("group", "remove", *replicas.nodes, "--group", replicas.address)
    assert replicas.items() == ITEMS


def test_a_member_of_another_group_cannot_be_added(tmp_path: Path) -> None:
    with Group.new(tmp_path / "ours") as ours, Group.new(tmp_path / "theirs") as theirs:
        ours.start(programs.Replicated)
        theirs.start(programs.Replicated)
        assert "another group address" in refused("group", "add", theirs.address, "--group", ours.address)


def test_a_group_of_one_grows_and_warns_when_its_address_is_stale(tmp_path: Path) -> None:
    with Group.new(tmp_path) as group:
        [new] = free_addresses(1, but=group.members)
        group.start(programs.Replicated)
        group.fill()
        group.start(programs.Replicated, new, joins=1)
        done("group", "add", new, "--group", tmp_path)
        group.wait_until_copied()
        assert "lists none of these" in run("group", "remove", group.address, "--group", tmp_path).stderr
        assert group.items() == ITEMS


# --- other versions ---------------------------------------------------------------------------------------------


def test_a_sealed_group_goes_on_with_other_params_and_then_with_a_migration(replicas: Group) -> None:
    done("group", "seal", "--group", replicas.address)
    assert all("sealed" in member["role"] for member in status_of(replicas.address).values())
    assert "partition 1 is sealed" in refused("group", "status", "--group", replicas.address)
    replicas.stop()
    replicas.start(programs.Replicated, params={"offset": 1000})
    replicas.fill({"key0": 0})
    expected = {**ITEMS, "key0": 1000}
    replicas.wait_until_copied(expected)
    done("group", "seal", "--group", replicas.address)
    replicas.stop()
    replicas.start(programs.ReplicatedMigrating)
    replicas.fill({"key1": 5})
    replicas.stop()
    replicas.start(programs.ReplicatedMigrating)  # The migration does not run again.
    assert replicas.items() == {key: 100 * value for key, value in expected.items()} | {"key1": 5}


def test_seal_names_a_member_that_is_down(replicas: Group) -> None:
    down = replicas.members[2]
    replicas.stop(down)
    assert f"{down} did not confirm" in refused("group", "seal", "--group", replicas.address)
    # The remedy that the error gives.
    replicas.start(programs.Replicated, down)
    done("group", "seal", "--group", replicas.address)
    replicas.stop()
    replicas.start(programs.ReplicatedDoubling)
    assert replicas.items() == {key: 2 * value for key, value in ITEMS.items()}
    replicas.wait_until_copied()


def test_other_rules_and_params_need_no_seal_and_change_no_row(replicas: Group) -> None:
    for done_count, member in enumerate(replicas.members, 1):
        replicas.stop(member)
        replicas.start(programs.ReplicatedDoubling, member, params={"offset": 1000})
        assert len({status["version"] for status in status_of(replicas.address).values()}) == 1 + (done_count < 3)
    assert replicas.items() == {key: 2 * value for key, value in ITEMS.items()}
    replicas.stop()
    replicas.start(programs.Replicated)
    assert replicas.items() == ITEMS


# --- backups and other numbers of partitions --------------------------------------------------------------------


def test_a_backup_becomes_a_group_with_other_partitions(replicas: Group, tmp_path: Path) -> None:
    at = ("--group", replicas.address)
    assert "declares visitor" in refused("group", "backup", f"{PROGRAMS}:ReplicatedUnrelated", tmp_path / "monday", *at)
    done("group", "backup", f"{PROGRAMS}:Replicated", tmp_path / "monday", *at)
    assert "not empty" in refused("group", "backup", f"{PROGRAMS}:Replicated", tmp_path / "monday", *at)
    replicas.fill({"key0": 100})
    done("group", "backup", f"{PROGRAMS}:Replicated", tmp_path / "tuesday", *at)
    replicas.stop()
    with pytest.raises(GroupMismatch, match="is a backup"):
        replicas.start(programs.Replicated, store=tmp_path / "monday" / "partition1.db")
    assert "is the store of" in refused("group", "restore", f"{PROGRAMS}:ReplicatedUnrelated", tmp_path / "monday", "--into", tmp_path / "x")
    done("group", "restore", f"{PROGRAMS}:Both", tmp_path / "monday", "--into", tmp_path / "both")
    with Group(tmp_path / "both") as both:
        both.start(programs.Both)
        assert both.items() == ITEMS
        both.fill({"key1": 200})
        done("group", "backup", f"{PROGRAMS}:Both", tmp_path / "wednesday", "--group", both.address)
    for day, changed in (("tuesday", {"key0": 100}), ("wednesday", {"key1": 200})):
        done("group", "restore", f"{PROGRAMS}:Split", tmp_path / day, "--into", tmp_path / f"from-{day}")
        assert items_in(tmp_path / f"from-{day}", programs.Split) == ITEMS | changed


def test_one_store_becomes_three_then_two_then_one(single: Path, tmp_path: Path) -> None:
    source = single
    for partitions in (3, 2, 1):
        into = tmp_path / str(partitions)
        done("group", "repartition", f"{PROGRAMS}:Split", source, "--partitions", partitions, "--into", into)
        with Group(into) as group:
            group.start(programs.Split)
            assert group.items() == ITEMS
            assert sum(len(node.program.item) for node in group.nodes.values()) == len(ITEMS)
            assert "is not replicated" in refused("group", "seal", "--group", into)
        source = into
    with Node(programs.Store(), store=source / "partition1.db", limits=UNRECORDED) as node:
        assert dict(map(tuple, node.program.item)) == ITEMS


def test_replicas_must_be_sealed_before_they_are_repartitioned(replicas: Group, tmp_path: Path) -> None:
    command = ("group", "repartition", f"{PROGRAMS}:Both", replicas.directory.path, "--partitions", 2, "--into", tmp_path / "new")
    assert "in use" in refused(*command)
    replicas.stop()
    assert "not sealed" in refused(*command)
    replicas.start(programs.Replicated)
    done("group", "seal", "--group", replicas.address)
    replicas.stop()
    before = all_bytes(replicas.directory.path)
    done(*command)
    assert all_bytes(replicas.directory.path) == before
    assert items_in(tmp_path / "new", programs.Both) == ITEMS


def test_a_replica_that_never_met_its_group_is_not_an_empty_partition(tmp_path: Path) -> None:
    with Group.new(tmp_path / "old", replicas=3) as group:
        group.start(programs.Replicated, group.members[0])
    assert "not sealed" in refused("group", "repartition", f"{PROGRAMS}:Both", tmp_path / "old", "--into", tmp_path / "new")


def test_repartition_keeps_the_rows_of_a_renamed_table(single: Path, tmp_path: Path) -> None:
    done("group", "repartition", f"{PROGRAMS}:Split", single, "--partitions", 3, "--into", tmp_path / "old")
    done("group", "repartition", f"{PROGRAMS}:SplitMigrating", tmp_path / "old", "--into", tmp_path / "new")
    assert items_in(tmp_path / "new", programs.SplitMigrating) == {key: 100 * value for key, value in ITEMS.items()}


def test_a_migration_also_runs_at_a_partition_without_rows(tmp_path: Path) -> None:
    with Group.new(tmp_path, partitions=2) as group:
        group.start(programs.Split)
        group.fill({"key1": 1})
        group.stop()
        group.start(programs.SplitMigrating)
        assert group.items() == dict.fromkeys(ITEMS) | {"key1": 100}


def test_repartition_needs_each_partition_of_one_group(single: Path, tmp_path: Path) -> None:
    command = ("group", "repartition", f"{PROGRAMS}:Split")
    for name in ("a", "b"):
        done(*command, single, "--into", tmp_path / name)
    first = tmp_path / "a" / "partition1.db"
    assert "no store has partition 2 of 2" in refused(*command, first, "--into", tmp_path / "new")
    assert "different groups" in refused(*command, first, tmp_path / "b" / "partition2.db", "--into", tmp_path / "new")
    assert "already has the group" in refused(*command, single, "--partitions", 3, "--into", tmp_path / "a")
    assert not (tmp_path / "new").exists()


def test_an_interrupted_repartition_cannot_be_started_but_can_be_repeated(single: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    into = tmp_path / "new"
    command = ("group", "repartition", f"{PROGRAMS}:Split", single, "--partitions", 3, "--into", into)
    finish = repartitioning._finish

    def finish_or_fail(*arguments: Any) -> None:
        finish(*arguments)
        shutil.copytree(into, tmp_path / "killed")  # This is what kill -9 leaves.
        raise OSError("the disk has failed")

    with monkeypatch.context() as patch:
        patch.setattr(repartitioning, "_finish", finish_or_fail)
        refused(*command)
    shutil.rmtree(into)
    (tmp_path / "killed").rename(into)
    assert "was interrupted, repeat it" in refused("run", f"{PROGRAMS}:Split", "--local", "--store", into)
    output = done(*command)
    (into / "partition2.db").unlink()  # The stores get their names one after the other.
    assert done(*command) == output
    assert sorted(path.name for path in into.iterdir()) == ["group.json", "partition1.db", "partition2.db", "partition3.db"]
    assert items_in(into, programs.Split) == ITEMS


# --- credentials ------------------------------------------------------------------------------------------------


def test_the_commands_need_the_secret(tmp_path: Path) -> None:
    with Group.new(tmp_path, secret="the right secret") as group:
        group.start(programs.Replicated)
        group.fill()
        for wrong in ((), ("--secret", "a wrong secret, as long")):
            assert "check the address and the secret" in refused("group", "seal", "--group", tmp_path, *wrong)
        assert status_of(tmp_path, "--secret", "the right secret")[group.address]["role"] == "leader"


def test_over_tls_a_user_reaches_the_program_but_not_the_log(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    certificates = Certificates(tmp_path)
    server = certificates.server()
    ann = certificates.user("ann")

    async def routes_for_ann() -> Any:
        async with route_query(group.address, credentials_of(None, ann)) as query:
            return await query.routes(group.members, 60)

    with Group.new(tmp_path / "group", partitions=2, replicas=2, tls=server) as group:
        group.start(programs.Both, users=lambda user, channel, row: True)
        with client_of(group.address, tls=ann) as client:
            client.fill()
            # On a busy machine, the command may give up before it has even reached a member.
            seal = ("group", "seal", "--group", group.address, "--tls", ann, "--timeout-s", 0.5)
            with pytest.MonkeyPatch.context() as patch:
                patch.setattr("bloompy_paxos.replication.operator_client._ANSWER_S", 1.0)  # No answer to this order will come.
                wait_for(lambda: "did not carry out" in refused(*seal), "the command to report that no member obeys")
            wait_for(lambda: "sent what only servers may send" in caplog.text, "a member to reject the order")
            assert client.items() == ITEMS
        assert {route.version for route in asyncio.run(routes_for_ann()).values()} == {()}
        done("group", "backup", f"{PROGRAMS}:Both", tmp_path / "backup", "--group", group.address, "--tls", server)
        assert not any("sealed" in member["role"] for member in status_of(group.address, "--tls", server).values())
