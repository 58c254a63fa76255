"""Whatever removes only a directory never removes a file that another client has renamed to its path in the meantime."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import Any

import pytest
from click.testing import CliRunner

from bloompy.sim import Simulation
from bloompy_fs import LocalCluster, NameNode
from bloompy_fs.boom import BoomNameNode
from bloompy_fs.client.partition_router import PartitionRouter
from bloompy_fs.commands import fs as commands
from bloompy_fs.common.log_entry_compatibility import RMDIR
from bloompy_fs.filesystem import BloompyFileSystem
from bloompy_mr.io.dfs_files import FsFiles
from bloompy_paxos.common.batches import commands_of
from tests.fs.rules.hidden_features import HiddenFeatures

pytestmark = pytest.mark.slow


class Rewriting(NameNode):
    """Expects the arguments that `rm` has always had."""

    def rewritten(self, op, path, args):
        if op == "rm":
            (recursive,) = args
            return op, (recursive,)
        return op, args


def by_command(cluster: LocalCluster, path: str) -> None:
    arguments = ["--namenode", cluster.namenode, "--secret", cluster.secret, "rmdir", path]
    CliRunner().invoke(commands, arguments, catch_exceptions=False)


def by_fsspec(cluster: LocalCluster, path: str) -> None:
    with suppress(NotADirectoryError):
        BloompyFileSystem(cluster.namenode, secret=cluster.secret).rmdir(path)


def by_fsspec_move(cluster: LocalCluster, path: str) -> None:
    BloompyFileSystem(cluster.namenode, secret=cluster.secret).mv([path], [f"{path}-moved"], recursive=True, maxdepth=1)


def by_job(cluster: LocalCluster, path: str) -> None:
    FsFiles(cluster.secret).prune(f"fs://{cluster.namenode}{path}")


ROUTES = [by_command, by_fsspec, by_fsspec_move, by_job]
KINDS = {"single": {}, "replicated": {"namenodes": 3}, "partitioned": {"partitions": 2}, "rewriting": {"program": Rewriting}}


@pytest.fixture
def replace_before_rm(monkeypatch: pytest.MonkeyPatch) -> Iterator[Callable[[str], None]]:
    """Yield a function that names a directory. Just before the next `rm` of it is sent, the file /file takes its place."""
    ask = PartitionRouter.ask
    doomed = set()

    async def ask_late(router: PartitionRouter, op: str, path: str, *args: Any, writes: bool = True) -> Any:
        if op == "rm" and path in doomed:
            doomed.remove(path)
            await ask(router, "rm", path, False)
            await ask(router, "rename", "/file", path, False, False)
        return await ask(router, op, path, *args, writes=writes)

    monkeypatch.setattr(PartitionRouter, "ask", ask_late)
    yield doomed.add
    assert not doomed


@pytest.mark.parametrize("kind", KINDS)
def test_a_directory_goes_and_a_file_in_its_place_stays(kind: str, replace_before_rm: Callable[[str], None]) -> None:
    sim = Simulation(0, trace=False)
    with LocalCluster(1, sim=sim, **KINDS[kind]) as cluster, cluster.client(replication=1) as fs:
        sim.run(for_s=1)  # Replicas adopt their features.
        for remove in ROUTES:
            # With several parents, the files of some lie on the coordinator, and those of others don't.
            for parent in (f"/{remove.__name__}{number}" for number in range(3 if kind == "partitioned" else 1)):
                fs.mkdir(f"{parent}/empty", parents=True)
                remove(cluster, f"{parent}/empty")
                assert not fs.exists(f"{parent}/empty")
                fs.mkdir(f"{parent}/replaced")
                fs.put(b"data", "/file")
                replace_before_rm(f"{parent}/replaced")
                remove(cluster, f"{parent}/replaced")
                assert fs.read(f"{parent}/replaced") == b"data"


def test_permissions_apply_in_partitions() -> None:
    with LocalCluster(1, sim=Simulation(0, trace=False), partitions=2) as cluster, cluster.client() as fs, cluster.client(user="ann") as ann:
        fs.mkdir("/closed")
        with pytest.raises(PermissionError):
            ann._rmdir("/closed")
        assert fs.exists("/closed")


def test_the_small_namenode_removes_a_directory_and_refuses_a_file() -> None:
    with LocalCluster(1, sim=Simulation(0, trace=False), program=BoomNameNode) as cluster, cluster.client(replication=1) as fs:
        fs.mkdir("/directory")
        fs.create("/file")
        for path in ("/directory", "/file"):
            by_fsspec(cluster, path)
        assert [status.path for status in fs.ls("/")] == ["/file"]


def test_the_log_has_no_condition_while_a_member_lacks_the_feature(monkeypatch: pytest.MonkeyPatch) -> None:
    HiddenFeatures(monkeypatch, lambda address, feature: feature == RMDIR)
    sim = Simulation(0, trace=False)
    with LocalCluster(1, sim=sim, namenodes=3) as cluster, cluster.client() as fs:
        sim.run(for_s=1)
        fs.mkdir("/directory")
        fs._rmdir("/directory")
        log = next(node.log for node in cluster.namenodes.values() if node.log.leading)
        entries = [command for row in log.decided for _, _, command in commands_of(row.value) if command]
        assert [args for _, op, _, args in entries if op == "rm"] == [(False, "")]
        assert not fs.exists("/directory")
