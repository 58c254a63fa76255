"""NameNodes are restored from a backup or a survivor, while the DataNodes keep their chunks."""

from __future__ import annotations

import re
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from itertools import product
from pathlib import Path

import pytest

from bloompy.commands.serving.launchers import ThreadServer, free_addresses, wait_for
from bloompy_fs import Client
from bloompy_fs.cluster import QUICK, LocalCluster
from bloompy_fs.common.operations import WRITING
from bloompy_fs.common.paths import ROOT
from bloompy_fs.placement import is_given
from bloompy_fs.servers import DataNodeServer, namenode_server
from bloompy_fs.servers.backups import backup_at
from bloompy_fs.servers.errors import WrongStore
from bloompy_fs.servers.restored_state import open_paths, successor_tables
from bloompy_paxos.backups.snapshot_data_types import Backup, BackupOrigin
from tests.fs.patience import PATIENT
from tests.paxos.backups.disasters import done, run, token_in

CALM = {"pulse_s": 0.1, "election_s": 0.5}


def chunk_files(directory: Path) -> set[int]:
    return {int(path.name) for path in (directory / "datanode0").iterdir() if path.name.isdigit()}


@contextmanager
def restored(directory: Path, source: Path, name: str, members: list[str]) -> Iterator[Client]:
    """Do what the command says, and yield a client. Without members, the NameNode is a single one."""
    token: list[str] = []
    addresses = members or free_addresses(1)
    for number, address in enumerate(addresses):
        group = ["--listen", address, "--members", ",".join(members), *token] if members else []
        said = done("fs", "restore", source, directory / f"{name}{number}.db", *group)
        token = token or (["--token", token_in(said)] if members[1:] else [])
    done("fs", "attach", directory / "datanode0", "--cluster-id", re.findall(r"--cluster-id (\S+)", said)[0])
    with ExitStack() as stack:
        for number, address in enumerate(addresses):
            parameters = QUICK | PATIENT | {"safe_timeout_s": 1.0} | (CALM if members else {})
            stack.enter_context(namenode_server(address, directory / f"{name}{number}.db", members=members, **parameters))
        datanode = ThreadServer(lambda: DataNodeServer(",".join(addresses), directory / "datanode0", heartbeat_s=0.1))
        stack.callback(datanode.stop)
        datanode.wait_until_listening()
        fs = stack.enter_context(Client(",".join(addresses), replication=1))
        wait_for(lambda: bool(fs.datanodes()) and not fs.health().safe_mode, "the DataNode to report")
        yield fs


def collect_garbage(fs: Client, directory: Path) -> None:
    """Return when the NameNode has had a chunk deleted that became garbage only now."""
    fs.put(b"garbage", "/garbage")
    before = chunk_files(directory)
    fs.rm("/garbage")
    wait_for(lambda: chunk_files(directory) < before, "the garbage to go")


@pytest.mark.slow
@pytest.mark.parametrize("size", [0, 2], ids=["single", "replicated"])
def test_newer_chunks_stay_and_a_newer_backup_brings_their_files_back(copy: Path, size: int) -> None:
    chunks = chunk_files(copy)
    with restored(copy, copy / "early", "first", free_addresses(size)) as fs:
        assert (fs.read("/a"), fs.read("/open"), fs.exists("/b")) == (b"before", b"", False)
        wait_for(lambda: fs.orphans() == 2, "both newer chunks to be orphans")
        collect_garbage(fs, copy)
        fs.put(b"new", "/c")
        assert fs.chunks("/c")[0].number not in chunks
        assert chunk_files(copy) > chunks
    with restored(copy, copy / "late", "second", []) as fs:
        assert [fs.read(path) for path in ("/a", "/open", "/b")] == [b"before", b"while open", b"after"]
        wait_for(lambda: fs.orphans() == 1, "the chunk of /c to be an orphan")


@pytest.mark.slow
def test_a_file_that_changed_after_the_backup_has_its_old_bytes_or_is_named(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    """Each letter of a file's name is a change: `a` appends, and `t` truncates."""
    paths = ["/" + "".join(changes) for length in (1, 2, 3) for changes in product("at", repeat=length)]
    with LocalCluster(1, tmp_path, secret="", **PATIENT) as cluster, cluster.client(replication=1) as fs:
        for path in paths:
            fs.put(b"before", path)
        done("fs", "backup", tmp_path / "backup", "--from", tmp_path / "namenode.db")
        for path in paths:
            for change in path[1:]:
                if change == "a":
                    fs.append(b"AFTER", path)
                else:
                    fs.truncate(path, fs.stat(path).size // 2 + 1)
        wait_for(lambda: len(chunk_files(tmp_path)) == len(paths), "the old numbers of the chunks to go")
    appended = {path for path in paths if "a" in path}
    with restored(tmp_path, tmp_path / "backup", "new", []) as fs:
        wait_for(lambda: {finding.path for finding in fs.fsck() if finding.lost} == appended, "fsck to name the files")
        wait_for(lambda: set(re.findall(r"(\S+) lacks a chunk", caplog.text)) >= appended, "the NameNode to name the files")
        assert not any(chunk.holders for path in appended for chunk in fs.chunks(path))
        assert {fs.read(path) for path in paths if path not in appended} == {b"before"}


@pytest.mark.slow
def test_a_restore_names_the_files_that_were_open(stopped: Path, tmp_path: Path) -> None:
    for backup, paths in (("early", ["/open"]), ("late", [])):
        assert re.findall(r"  open: (.*)", done("fs", "restore", stopped / backup, tmp_path / f"{backup}.db")) == paths
    inodes = [(ROOT, "logs", 11, True), (11, "today", 12, False), (11, "unfinished", 13, False), (99, "removed", 14, False)]
    assert open_paths({"inode": inodes, "lease": [(12,), (13,), (14,)], "unfinished": [(13,)]}) == ["/logs/today"]


@pytest.mark.slow
def test_a_survivor_is_restored_at_its_address_and_a_single_namenode_becomes_several(copy: Path) -> None:
    survivor = max(copy.glob("namenode-*.db"), key=lambda store: backup_at(store).origin.slot)
    with restored(copy, survivor, "alone", [f"127.0.0.1:{survivor.stem.partition('-')[2]}"]) as fs:
        assert fs.read("/b") == b"after"
    with restored(copy, copy / "alone0.db", "single", []) as fs:
        fs.put(b"single", "/c")
    with restored(copy, copy / "single0.db", "several", free_addresses(2)) as fs:
        fs.put(b"several", "/d")
        assert [fs.read(path) for path in ("/b", "/c", "/d")] == [b"after", b"single", b"several"]
        assert fs.orphans() == 0


@pytest.mark.slow
def test_old_namenodes_that_come_back_neither_get_a_datanode_nor_end_it(copy: Path, caplog: pytest.LogCaptureFixture) -> None:
    chunks = chunk_files(copy)
    with restored(copy, copy / "late", "new", []):
        pass
    [address] = free_addresses(1)
    old = {f"127.0.0.1:{store.stem.partition('-')[2]}": store for store in copy.glob("namenode-*.db")}
    members = list(backup_at(copy / "late").origin.members)
    with ExitStack() as stack:
        for one, store in old.items():
            stack.enter_context(namenode_server(one, store, members=members, **QUICK, **CALM))
        datanode = ThreadServer(lambda: DataNodeServer(",".join([address, *old]), copy / "datanode0", heartbeat_s=0.1))
        stack.callback(datanode.stop)
        ours, theirs = stack.enter_context(Client(address, replication=1)), stack.enter_context(Client(",".join(old)))
        theirs.rm("/a")
        wait_for(lambda: caplog.text.count("ignores the NameNode") == 2, "the DataNode to meet the old NameNodes")
        time.sleep(0.5)  # a stranger would have ended the DataNode after two heartbeats
        stack.enter_context(namenode_server(address, copy / "new0.db", **QUICK))
        wait_for(lambda: bool(ours.chunks("/a")[0].holders), "the DataNode to report")
        assert (theirs.datanodes(), ours.read("/a"), chunk_files(copy)) == ([], b"before", chunks)


@pytest.mark.slow
def test_a_running_single_namenode_is_backed_up_from_its_store(tmp_path: Path) -> None:
    with LocalCluster(0, tmp_path / "fs", processes=True, secret="a secret of the tests") as cluster, cluster.client() as fs:
        fs.mkdir("/a")
        remote = run("fs", "backup", tmp_path / "backup", "--namenode", cluster.namenode, "--secret", "a secret of the tests")
        assert (remote.exit_code, "--from STORE" in remote.stderr) == (1, True)
        said = done("fs", "backup", tmp_path / "backup", "--from", tmp_path / "fs" / "namenode.db")
    assert "It has every write that was acknowledged before" in said
    assert "a" in [name for _, name, *_ in backup_at(tmp_path / "backup").tables["inode"]]


def test_an_interrupted_restore_does_not_start_and_can_be_repeated(stopped: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with monkeypatch.context() as patched, pytest.raises(ZeroDivisionError):
        patched.setattr("bloompy_paxos.backups.restored_group.Path.chmod", lambda *_: 1 // 0)
        run("fs", "restore", stopped / "late", tmp_path / "new.db")
    with pytest.raises(WrongStore, match=r"the restore of .* was interrupted"):
        namenode_server("127.0.0.1:0", tmp_path / "new.db")
    done("fs", "restore", stopped / "late", tmp_path / "new.db")
    assert set(backup_at(tmp_path / "new.db").tables["inode"]) == set(backup_at(stopped / "late").tables["inode"])


@pytest.mark.slow
def test_a_lost_store_is_restored_beside_its_owner_file(copy: Path) -> None:
    store = next(copy.glob("namenode-*.db"))
    store.unlink()
    done("fs", "restore", copy / "late", store)
    with namenode_server("127.0.0.1:0", store) as node, Client(node.address) as fs:
        assert fs.exists("/b")


def test_no_chunk_is_garbage_that_the_old_group_may_have_filled() -> None:
    """The numbers 11 to 1010 were skipped. The last three commands were undecided: they have the numbers 10, 1011 and 1012."""
    tables = {
        "cluster": [("c",)],
        "reached": [(1012,)],
        "skipped": [(1000,)],
        "gap": [(10, 1010)],
        "fchunk": [(1, 0, 2, 100), (3, 0, 4, WRITING), (5, 0, 10, 100), (6, 0, 1011, WRITING)],
        "reserved": [(7, 3), (1012, 6)],
    }
    new, index = successor_tables(Backup(BackupOrigin("file system", "a", ("a",), 5, 12, undecided_commands=3), tables), "0" * 12)
    [(reached,)], [(skipped,)] = new["reached"], new["skipped"]
    assert (index, index + skipped) == (12, reached)
    assert [number for number in range(1, 5_000) if is_given(number, tuple(sorted(new["gap"])), reached)] == [1, 2, 3, 5, 6, 8, 9]
    assert ([row[2] for row in new["fchunk"]], new["reserved"]) == ([2, 4, 10], [(7, 3)])
