"""NameNodes are added to those that are one, and removed: a lost one can be replaced, and in time all of them."""

from __future__ import annotations

from pathlib import Path

import pytest
from click.testing import CliRunner

from bloompy.commands.serving.launchers import free_addresses
from bloompy.errors import UsageError
from bloompy_fs import Client
from bloompy_fs.client import namenode_session
from bloompy_fs.client.namenode_status import REMOVED
from bloompy_fs.cluster import LocalCluster
from bloompy_fs.commands import fs
from bloompy_fs.errors import FsError
from bloompy_fs.servers import namenode_server
from bloompy_fs.servers.errors import StoreGone, WrongStore
from bloompy_paxos.errors import WrongMember
from tests.fs.commands.test_health import health, rows

CALM = {"pulse_s": 0.2, "election_s": 2.0}
"""With fewer heartbeats, the NameNodes use less of a busy machine, and call no elections without a reason."""


def wait_for_roles(cluster: LocalCluster, named: str, roles: dict[str, str]) -> None:
    """Wait until `health`, given the NameNodes `named`, succeeds and shows these roles. A member that is still starting looks silent."""

    def shows_roles() -> bool:
        report = health(named, cluster.secret)
        print(report.output)
        shown = {address: words[0] for address, words in rows(report).items()}
        return report.exit_code == 0 and roles.items() <= shown.items()

    cluster.wait_for(shows_roles, f"`health` to show {roles}", 120.0)


@pytest.mark.slow
def test_all_namenodes_are_replaced_under_a_client_and_datanodes_that_know_the_first_ones(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(namenode_session, "LOOK_S", 0.0)
    with LocalCluster(2, tmp_path, processes=True, namenodes=3, **CALM) as cluster, cluster.client(replication=2) as client:
        client.put(b"before", "/before")
        first = cluster.namenode.split(",")
        cluster.kill_namenode(cluster.leader())  # the first to go is lost
        for old in sorted(first, key=cluster.namenodes.__contains__):
            cluster.add_namenode()
            client.put(old.encode(), f"/{old}")  # hears of the new one
            cluster.remove_namenode(old)
        assert not set(cluster.namenode.split(",")) & set(first)
        cluster.wait_for(lambda: len(client.datanodes()) == 2 and client.health().short == 0, "the chunks to be known")
        assert [client.read("/before"), *(client.read(f"/{old}") for old in first)] == [b"before", *(old.encode() for old in first)]
        wait_for_roles(cluster, ",".join([*first, cluster.namenode]), dict.fromkeys(first, REMOVED))  # who still names the first ones
        leader = cluster.leader()
        cluster.kill_namenode(leader)
        client.put(b"after", "/after")
        assert client.read("/after") == b"after"
        cluster.start_namenode(leader)  # as it was started first: to be added, which it is
        others = ",".join(member for member in cluster.namenode.split(",") if member != leader)
        wait_for_roles(cluster, others, {leader: "follower"})  # who names too few


@pytest.mark.slow
def test_what_cannot_be_a_member_is_refused(tmp_path: Path) -> None:
    member, nobody = free_addresses(2)
    with namenode_server(member, tmp_path / "names.db", "a secret of the tests", members=member), Client(member, "a secret of the tests") as client:
        client.mkdir("/d")  # once it leads
        with pytest.raises(WrongMember, match=f"{nobody} is not a member"):
            client.remove_namenode(nobody)
        told = CliRunner().invoke(fs, ["--namenode", member, "--secret", "a secret of the tests", "members", "remove", nobody])
        assert (told.exit_code, "is not a member" in told.stderr) == (1, True)
        with pytest.raises(WrongMember, match=f"no replica answers at {nobody}"):
            client.add_namenode(nobody)


@pytest.mark.slow
@pytest.mark.parametrize("options", [{}, {"partitions": 2}])
def test_only_replicas_of_one_partition_have_members_that_change(options: dict[str, int]) -> None:
    with (
        LocalCluster(0, **options) as cluster,
        cluster.client() as client,
        pytest.raises(FsError, match="members can only change where"),
    ):
        client.add_namenode(cluster.namenode.split(";")[0])


@pytest.mark.slow
def test_the_store_of_one_that_was_added_is_its_own(tmp_path: Path) -> None:
    store, [address, other] = tmp_path / "names.db", free_addresses(2)
    with namenode_server(address, store, join=True):
        pass
    with namenode_server(address, store, join=True):
        pass
    for listen, options in ((address, {}), (other, {"join": True}), (address, {"members": [address, other]})):
        with pytest.raises(WrongStore, match=f"belongs to the NameNode at {address}, which was added later") as caught:
            namenode_server(listen, store, **options)
        assert f"with --listen {address} --join" in str(caught.value.hint)
    store.unlink()
    with pytest.raises(StoreGone, match="and with it the votes of the NameNode"):
        namenode_server(address, store, join=True)


def test_one_that_is_to_be_added_has_an_address_and_no_members(tmp_path: Path) -> None:
    [address] = free_addresses(1)
    with pytest.raises(UsageError, match="one of the first members, or is added"):
        namenode_server(address, tmp_path / "names.db", members=[address], join=True)
    for listen in ("0.0.0.0:8001", "127.0.0.1:0"):
        with pytest.raises(UsageError, match="others could not reach"):
            namenode_server(listen, tmp_path / "names.db", join=True)
    with pytest.raises(UsageError, match="has no store"):
        namenode_server(address, None, join=True)
