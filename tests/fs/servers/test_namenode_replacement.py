"""A local file system whose NameNodes have lost their stores."""

from __future__ import annotations

from pathlib import Path
from tempfile import mkdtemp

import pytest
from click.testing import CliRunner, Result

from bloompy_fs import Client
from bloompy_fs.chunks.store import ChunkStore, DataNodeIdentity
from bloompy_fs.cluster import LocalCluster
from bloompy_fs.commands import fs as commands
from bloompy_fs.commands.supervisor import ServedDirectory
from bloompy_fs.servers.errors import StoreGone
from bloompy_fs.servers.namenode_replacement import check_single_store_exists, plan_replacements
from bloompy_fs.servers.relocation import move_all
from bloompy_fs.servers.saved_addresses import NameNodeLayout, read_layout
from bloompy_fs.servers.store_owner import NameNodeStoreOwner, save_owner
from bloompy_paxos.status import has_taken_part
from tests.fs.patience import between_elections
from tests.mr.common import until

A, B, C = (f"127.0.0.1:{port}" for port in (20001, 20002, 20003))


def directory_of(path: Path, stores: str, groups: tuple[tuple[str, ...], ...] = ((A, B, C),), joined: bool = True) -> NameNodeLayout:
    """A file system whose DataNode has joined, and that has the stores with these letters."""
    for address, letter in ((A, "A"), (B, "B"), (C, "C")):
        if letter in stores:
            (path / f"namenode-{address[-5:]}.db").write_text("a store")
    chunks = ChunkStore(path / "datanode0")
    chunks.set_identity(DataNodeIdentity("dn", "a cluster" if joined else ""))
    chunks.close()
    plan = NameNodeLayout(groups, groups)
    plan.save(path)
    return plan


def test_a_lost_store_has_its_namenode_replaced_at_another_address(tmp_path: Path) -> None:
    plan = directory_of(tmp_path, "AC")
    found = plan_replacements(tmp_path, plan)
    [(first, new, last)] = found.members
    assert (first, last, found.lost, found.groups) == (A, C, (B,), plan.groups)
    assert new not in (A, B, C)
    assert read_layout(tmp_path) == found, "it is written down before anything is done"
    found.store(tmp_path, new).write_text("a store")
    assert plan_replacements(tmp_path, found) == found


def test_the_address_of_a_lost_namenode_may_still_be_named(tmp_path: Path) -> None:
    """Whoever manages the service gives the same options at every start."""
    directory_of(tmp_path, "BC")
    for _ in range(2):
        served = ServedDirectory(tmp_path, listen=A, namenodes=3)
        served.directory = tmp_path
        with served._stack:
            served._settle()
        assert served._addresses()[1:] == [B, C]


class Stub:
    """A server that listens, or that ends at once."""

    def __init__(self, listens: bool) -> None:
        self._listens = listens

    def wait_until_listening(self) -> str:
        if not self._listens:
            raise RuntimeError("namenode-20001 ended with exit status 1")
        return A


def test_a_majority_of_namenodes_is_served_when_another_one_does_not_start(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    served = ServedDirectory(tmp_path)
    served.namenodes = {A: Stub(False), B: Stub(True), C: Stub(True)}  # type: ignore[dict-item]
    served._wait_until_listening()
    assert "namenode-20001 ended with exit status 1\nThe other NameNodes continue without it" in caplog.text
    served.namenodes[B] = Stub(False)  # type: ignore[assignment]
    with pytest.raises(RuntimeError, match="namenode-20001 ended"):
        served._wait_until_listening()


@pytest.mark.parametrize(("stores", "joined"), [("ABC", True), ("", False), ("A", False)])
def test_stores_that_are_there_or_never_were_are_not_lost(tmp_path: Path, stores: str, joined: bool) -> None:
    plan = directory_of(tmp_path, stores, joined=joined)
    assert plan_replacements(tmp_path, plan) == plan


@pytest.mark.parametrize("stores", ["", "B"])
def test_a_majority_of_the_stores_is_needed(tmp_path: Path, stores: str) -> None:
    plan = directory_of(tmp_path, stores)
    with pytest.raises(StoreGone, match=r"namenode-20003\.db is missing, and 2 stores are needed"):
        plan_replacements(tmp_path, plan)
    with pytest.raises(StoreGone, match="NameNodes of partitions cannot be replaced"):
        plan_replacements(tmp_path, NameNodeLayout(((A,), (B, C)), ((A,), (B, C))))


def test_an_owner_without_a_store_says_that_it_is_lost(tmp_path: Path) -> None:
    plan = directory_of(tmp_path, "BC", joined=False)
    save_owner(tmp_path / "namenode-20001.db", NameNodeStoreOwner(A, plan.groups))
    (tmp_path / "namenode-20001.db").touch()
    assert plan_replacements(tmp_path, plan).lost == (A,)


def test_a_store_that_was_emptied_moves_nowhere(tmp_path: Path) -> None:
    plan = directory_of(tmp_path, "")
    (tmp_path / "namenode-20001.db").touch()
    moved = move_all(tmp_path, plan)
    assert moved.stores == {}
    with pytest.raises(StoreGone):
        plan_replacements(tmp_path, moved)


def test_datanodes_say_that_the_names_are_lost(tmp_path: Path) -> None:
    check_single_store_exists(tmp_path)
    directory_of(tmp_path, "")
    with pytest.raises(StoreGone, match=r"namenode\.db is missing, and with it all names"):
        check_single_store_exists(tmp_path)


def remembered(fs: Client) -> list[str]:
    """The NameNodes that the leader remembers."""
    [found] = fs.namenodes()
    return [one.address for one in found if has_taken_part(one.address, found)]


@pytest.mark.slow
def test_a_file_system_goes_on_with_as_many_namenodes_when_a_store_is_lost(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("bloompy_fs.commands.servers._PEER_TIMEOUT_S", 60.0)
    timers = {"pulse_s": 0.2, "election_s": 1.0}  # On a busy machine, shorter ones cause one election after the other.
    with LocalCluster(1, tmp_path, namenodes=3, **timers) as cluster, cluster.client(replication=1) as fs:
        fs.put(b"some words", "/words.txt")

        def start_without_the_store() -> Result:
            member, *_ = until(lambda: remembered(fs))
            again = ["namenode", "--listen", member, "--members", cluster.namenode, "--store", f"{mkdtemp(dir=tmp_path)}/unmounted.db"]
            return CliRunner().invoke(commands, again, env={"BLOOMPY_SECRET": cluster.secret})

        _, said = between_elections(cluster, start_without_the_store)
        assert "unmounted.db is missing, but the NameNode at" in said.output
        lost, *others = cluster.namenodes
    for file in tmp_path.glob(f"namenode-{lost[-5:]}.db*"):
        file.unlink()  # with the file that says whose it was
    with LocalCluster(1, tmp_path, **timers) as cluster, cluster.client() as fs:
        assert fs.read("/words.txt") == b"some words"
        cluster.wait_for(lambda: len({one.members for one in fs.namenodes()[0]}) == 1, "all replicas to learn of the change")
        _, [statuses] = between_elections(cluster, fs.namenodes)
        found = [one for one in statuses if one.role in ("leader", "follower")]
        assert len(found) == len(cluster.namenodes) == 3
        assert lost not in cluster.namenodes
        assert set(others) < set(cluster.namenodes) == set(found[0].members)
