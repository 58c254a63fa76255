"""A backup of a running key-value store has all acknowledged writes, and new groups of any size begin with it."""

from __future__ import annotations

import shutil
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from bloompy.commands.serving.launchers import free_addresses, wait_for
from bloompy.errors import UsageError
from bloompy_paxos import Client, LocalCluster, replica_server
from bloompy_paxos.backups import kvs_backup, online_backup
from bloompy_paxos.backups.kvs_backup import backup_at
from bloompy_paxos.server import WrongIdentity
from tests.paxos.backups.disasters import CALM, all_bytes, done, restore_group, run, serving, token_in
from tests.runtime.certificates.issuing import Certificates

pytestmark = pytest.mark.slow

ITEMS = {"text": "é\n", b"\0": b"\xff", 1: 2**70, 0.5: float("inf"), None: None, ("a", (1,)): frozenset({True}), "large": "x" * 3_000}


@pytest.fixture(scope="module")
def saved(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A directory with a stopped group in `old`, and its backup in `backup`."""
    directory = tmp_path_factory.mktemp("saved")
    with LocalCluster(3, directory / "old", piece_bytes=100, **CALM) as cluster, cluster.client() as store:
        for key, value in ITEMS.items():
            store.put(key, value)
        assert f"Saved {len(ITEMS)} keys" in done("paxos", "backup", directory / "backup", "--at", directory / "old")
    return directory


@pytest.fixture
def alone(tmp_path: Path) -> Iterator[Client]:
    """A client of a group of one in `store`."""
    with LocalCluster(1, tmp_path / "store", piece_bytes=1_000, **CALM) as cluster, cluster.client() as store:
        yield store


def keys_in(path: Path) -> set[object]:
    return {key for key, _ in backup_at(path).tables.get("kvs.store", ())}


def test_each_backup_under_load_has_all_that_was_acknowledged_before_it(alone: Client, tmp_path: Path) -> None:
    """The later ones get the snapshot that the replica has kept for the first, and need the entries after it."""
    acknowledged: list[int] = []
    stop = threading.Event()

    def write() -> None:
        while not stop.wait(0.005):
            alone.put(len(acknowledged), "v" * 100)
            acknowledged.append(len(acknowledged))

    writer = threading.Thread(target=write)
    writer.start()
    try:
        for number in range(3):
            wanted = len(acknowledged) + 20
            wait_for(lambda wanted=wanted: len(acknowledged) > wanted, "more writes")
            before = len(acknowledged)
            done("paxos", "backup", tmp_path / str(number), "--at", tmp_path / "store")
            keys = keys_in(tmp_path / str(number))
            assert keys == set(range(len(keys)))
            assert len(keys) >= before
    finally:
        stop.set()
        writer.join()


def test_a_backup_goes_on_at_another_member_if_its_source_dies(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    take_piece, killed = online_backup._StateDownload._take_piece, []

    def take_and_kill(download: object, piece: object) -> None:
        take_piece(download, piece)
        if not killed:
            killed.append(piece.source)
            cluster.kill(piece.source)

    monkeypatch.setattr(online_backup._StateDownload, "_take_piece", take_and_kill)
    with LocalCluster(3, tmp_path / "store", processes=True) as cluster, cluster.client() as store:
        for number in range(40):
            store.put(number, "x" * 500_000)
        done("paxos", "backup", tmp_path / "backup", "--at", tmp_path / "store", "--timeout-s", 120)
    assert keys_in(tmp_path / "backup") == set(range(40))
    assert backup_at(tmp_path / "backup").origin.source != killed[0]


def test_an_empty_store_has_a_backup_too(alone: Client, tmp_path: Path) -> None:
    done("paxos", "backup", tmp_path / "backup", "--at", tmp_path / "store")
    [address] = free_addresses(1)
    with serving(restore_group(tmp_path / "backup", tmp_path / "new", [address])), Client([address]) as store:
        store.put("x", 1)
        assert dict(store.items()) == {"x": 1}


def test_a_backup_and_restored_data_are_private(saved: Path, tmp_path: Path) -> None:
    [directory] = restore_group(saved / "backup", tmp_path, free_addresses(1))
    assert [path.stat().st_mode & 0o777 for path in (saved / "backup", directory / "replica.db", directory)] == [0o600, 0o600, 0o700]


@pytest.mark.parametrize("size", [1, 2])
def test_a_restored_group_has_the_keys_takes_writes_and_can_grow(saved: Path, tmp_path: Path, size: int) -> None:
    *members, added = free_addresses(size + 1)
    directories = restore_group(saved / "backup", tmp_path, members)
    with serving(directories), Client(members) as store:
        assert dict(store.items()) == ITEMS
        with replica_server(tmp_path / "added", added, (), **CALM):
            store.add_member(added)
            for _ in range(8):  # the change takes effect a window later, and until then the old members need their own majority
                store.put("new", 1)
            decided = max(one.applied for one in store.status(60))
            wait_for(lambda: all(one.applied >= decided for one in store.status()), "all replicas")
    with serving([*directories[1:], tmp_path / "added"] if size > 1 else [*directories, tmp_path / "added"]), Client([added]) as store:
        assert dict(store.items()) == ITEMS | {"new": 1}


def test_a_local_group_is_restored_and_can_be_moved(saved: Path, tmp_path: Path) -> None:
    done("paxos", "restore", saved / "backup", tmp_path / "new", "--local", 2)
    done("paxos", "move", tmp_path / "new")
    with LocalCluster(2, tmp_path / "new", **CALM) as cluster, cluster.client() as store:
        assert dict(store.items()) == ITEMS


def test_a_survivor_and_the_file_made_of_it_are_one_source_and_stay_as_they_are(saved: Path, tmp_path: Path) -> None:
    survivor = max((saved / "old").glob("replica-*/"), key=lambda directory: backup_at(directory).origin.slot)
    before, members = all_bytes(saved), free_addresses(2)
    said = done("paxos", "restore", survivor, tmp_path / "0", "--listen", members[0], "--members", ",".join(members))
    assert "Never start the old members" in said
    assert f"It lacks all writes that the group decided later, without {survivor}." in said
    done("paxos", "backup", tmp_path / "file", "--from", survivor)
    again = ["--members", ",".join(reversed(members)), "--token", token_in(said)]
    done("paxos", "restore", tmp_path / "file", tmp_path / "1", "--listen", members[1], *again)
    with serving([tmp_path / "0", tmp_path / "1"]), Client(members) as store:
        assert dict(store.items()) == ITEMS
    assert all_bytes(saved) == before


def test_members_that_were_restored_apart_refuse_each_other(saved: Path, tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    """Each has named itself first, and so has made a group of its own."""
    members = free_addresses(2)
    for name, order in (("0", members), ("1", members[::-1])):
        done("paxos", "restore", saved / "backup", tmp_path / name, "--listen", order[0], "--members", ",".join(order))
    with serving([tmp_path / "0", tmp_path / "1"]), Client(members) as store:
        wait_for(lambda: "belongs to the restored group" in caplog.text, "a refusal")
        assert [one.leader for one in store.status(10)] == ["", ""]


@pytest.mark.parametrize("step", ["write_store", "ReplicaIdentity.save"])
@pytest.mark.parametrize("is_local", [False, True])
def test_an_interrupted_restore_does_not_start_and_can_be_repeated(
    saved: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, step: str, is_local: bool
) -> None:
    [address] = free_addresses(1)
    command = ["paxos", "restore", saved / "backup", tmp_path / "new", *(["--local", 1] if is_local else ["--listen", address])]
    save = kvs_backup.ReplicaIdentity.save
    broken = {"write_store": lambda *_: 1 // 0, "ReplicaIdentity.save": lambda self, path: 1 // 0 if self.restored else save(self, path)}
    with monkeypatch.context() as patched, pytest.raises(ZeroDivisionError):
        patched.setattr(f"bloompy_paxos.backups.kvs_backup.{step}", broken[step])
        run(*command)
    with pytest.raises((WrongIdentity, UsageError), match=r"the restore of .* is not finished"):
        LocalCluster(1, tmp_path / "new").__enter__() if is_local else replica_server(tmp_path / "new", address, [address])
    done(*command)
    [store] = (tmp_path / "new").rglob("replica.db")
    assert dict(backup_at(store.parent).tables["kvs.store"]) == ITEMS


def test_without_a_majority_a_backup_fails_and_names_the_way_out(saved: Path, tmp_path: Path) -> None:
    shutil.copytree(saved / "old", tmp_path / "old")
    done("paxos", "move", tmp_path / "old")
    with serving(sorted((tmp_path / "old").glob("replica-*/"))[:1]) as [survivor]:
        failed = run("paxos", "backup", tmp_path / "backup", "--at", survivor.address, "--timeout-s", 0.5)
    assert (failed.exit_code, "use --from" in failed.stderr, (tmp_path / "backup").exists()) == (1, True, False)


def test_with_tls_a_backup_needs_the_certificate_of_a_server(tmp_path: Path) -> None:
    pytest.importorskip("cryptography")
    certificates = Certificates(tmp_path / "certificates")
    server, user = certificates.server(), certificates.user("ann")
    [address, restored] = free_addresses(2)
    with replica_server(tmp_path / "old", address, [address], tls=server, **CALM), Client([address], tls=user) as store:
        store.put("x", 1)
        refused = run("paxos", "backup", tmp_path / "backup", "--at", address, "--tls", user)
        assert (refused.exit_code, "needs the certificate of a server" in refused.stderr) == (1, True)
        done("paxos", "backup", tmp_path / "backup", "--at", address, "--tls", server)
    with serving(restore_group(tmp_path / "backup", tmp_path / "new", [restored]), tls=server), Client([restored], tls=user) as store:
        assert list(store.items()) == [("x", 1)]
