"""A subclass chooses the partition of each directory's files. No mistake and no change of it makes a partition deny a file."""

from __future__ import annotations

import errno
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from random import Random
from typing import Any

import pytest

from bloompy import table
from bloompy.errors import ParameterError
from bloompy.runtime.machine import running_on
from bloompy.sim import Faults, Simulation
from bloompy_fs import AsyncClient, FsError, LocalCluster, NameNode, namenode_class
from bloompy_fs.common.division import placement_by
from bloompy_fs.common.namenode_addresses import groups
from bloompy_fs.rules.several import partitioning
from bloompy_fs.servers import backups
from bloompy_fs.servers.errors import WrongStore
from bloompy_paxos.backups.restored_group import RestoredGroup
from docs.examples.mounts import Mounts
from tests.fs.extending.directories import mkdir_on
from tests.fs.extending.test_shapes import PATIENCE_S, cluster_of, refused
from tests.pooled_simulations import POOL

pytestmark = pytest.mark.slow

MOUNTS = "/=0,/b=1,/b/x=0"
FAULTS = Faults(drop=0.03, duplicate=0.03)


@pytest.fixture
def sim() -> Iterator[Simulation]:
    with closing(Simulation(trace=False, pool=POOL, allow="separate classes")) as simulation:
        yield simulation


def holders(cluster: LocalCluster) -> list[tuple[str, int]]:
    """Return each file with the partition whose tables have it."""
    files = []
    for number in (0, 1):
        inodes = list(cluster.namenodes[cluster.leader(number)].inode)
        directories = [("", 0)]
        for path, fid in directories:
            directories += [(f"{path}/{i.name}", i.fid) for i in inodes if i.parent == fid and i.is_dir]
            files += [(f"{path}/{i.name}", number) for i in inodes if i.parent == fid and not i.is_dir]
    return sorted(files)


def restart(cluster: LocalCluster, partition: int, **changes: Any) -> None:
    for address in groups(cluster.namenode)[partition]:
        if address in cluster.namenodes:
            cluster.kill_namenode(address)
        cluster.start_namenode(address, **changes)


class Model:
    """The tree of one client. Its mounts are those of `MOUNTS`, below its own top directory."""

    def __init__(self, top: str) -> None:
        self.is_directory = {top: True}

    @staticmethod
    def partition(file: str) -> int:
        names = file.split("/")[2:-1]
        return int(names[:1] == ["b"] and names[:2] != ["b", "x"])

    def apply(self, op: str, path: str, target: str) -> int:
        """Return the errno of a request, or 0."""
        subtree = {old: target + old.removeprefix(path) for old in self.is_directory if f"{old}/".startswith(f"{path}/")}
        if op in ("mkdir", "create"):
            self.is_directory[target] = op == "mkdir"
            return 0
        if op == "mv":
            if target.startswith(f"{path}/"):
                return errno.EINVAL
            if any(self.partition(old) != self.partition(new) for old, new in subtree.items() if old != path and not self.is_directory[old]):
                return errno.EXDEV
            self.is_directory |= {new: self.is_directory[old] for old, new in subtree.items()}
        for old in subtree:
            del self.is_directory[old]
        return 0


async def errno_of(fs: AsyncClient, op: str, path: str, target: str) -> int:
    arguments = {"mv": (path, target), "rm": (path,)}.get(op, (target,))
    while True:
        try:
            await getattr(fs, op)(*arguments, **({"recursive": True} if op == "rm" else {}))
        except FsError as error:
            if error.errno != errno.EHOSTDOWN:  # That one promises that nothing has changed.
                return error.errno
        else:
            return 0


async def random_requests(cluster: LocalCluster, top: str, model: Model, random: Random) -> set[int]:
    outcomes = set()
    async with AsyncClient(cluster.namenode, cluster.secret, timeout_s=PATIENCE_S) as fs:
        assert not await errno_of(fs, "mkdir", "", top)
        for op, target in (("mkdir", f"{top}/b"), ("create", f"{top}/b/a")):
            assert await errno_of(fs, op, "", target) == model.apply(op, "", target)
        for _ in range(12):
            names = model.is_directory
            target = random.choice([f"{up}/{name}" for up in names if names[up] for name in "abx" if f"{up}/{name}" not in names] or [""])
            path = random.choice([*names][1:] or [""])
            op = random.choice(("mkdir", "create", "create", "mv", "mv", "mv", "mv", "rm")) if path and target else "rm" if path else "mkdir"
            outcome = await errno_of(fs, op, path, target)
            assert outcome == model.apply(op, path, target), (op, path, target)
            outcomes.add(outcome)
    return outcomes


@pytest.mark.campaign(size=2)
def test_mounts_agree_with_a_model_under_faults(seeds):
    outcomes = set()
    for seed in seeds:
        models = {top: Model(top) for top in ("/ann", "/bob", "/eve")}
        mounts = ",".join(f"{top}=0,{top}/b=1,{top}/b/x=0" for top in models)
        with closing(Simulation(seed=seed, faults=FAULTS, trace=False, pool=POOL)) as sim:
            cluster = cluster_of(sim, Mounts, 2, (1, 3)[seed % 2], mounts=mounts).start()
            tasks = [sim.spawn(random_requests(cluster, top, model, Random(f"{seed}{top}"))) for top, model in models.items()]
            for _ in range(3):
                sim.run(for_s=sim.integer(1, 800) / 1_000)
                sim.choose(list(cluster.namenodes.values())).power_loss(0.5)
                sim.run(for_s=0.6)
            sim.must(lambda tasks=tasks: all(task.done() for task in tasks), within_s=300)
            outcomes.update(*(task.result() for task in tasks))
            sim.calm()
            sim.run(for_s=2)
            files = [path for model in models.values() for path, is_directory in model.is_directory.items() if not is_directory]
            assert all(map(cluster.client().exists, files))
            assert holders(cluster) == sorted((path, Model.partition(path)) for path in files)
    if seeds.are_fixed:
        assert errno.EXDEV in outcomes


@pytest.mark.parametrize("result", [2, -1, True, 1.0, "1", None, (1,)])
def test_only_the_number_of_a_partition_is_a_result(result: Any) -> None:
    assert "must return an int from 0 to 1" in placement_by(lambda directory, fid: result, "/d", 1, 2).problem


def test_mistakes_and_disagreements_fail_only_their_requests(sim: Simulation) -> None:
    cluster = cluster_of(sim, Mounts, 2, mounts=f"{MOUNTS},/far=2,/odd/deep=one").start()
    fs = cluster.client()
    fs.mkdir("/a/deep", parents=True)
    with refused(errno.EBADMSG, "returns 2 for /far"):
        fs.mkdir("/far")
    with refused(errno.EBADMSG, "ValueError.* for /odd/deep"):
        fs.mv("/a", "/odd")
    restart(cluster, 1, mounts=f"{MOUNTS},/new=1")
    for request in (lambda: fs.mkdir("/new"), lambda: fs.mv("/a", "/new")):
        with refused(errno.EBADMSG, "partitions disagree"):
            request()
    fs.create("/f")
    for partition in (0, 1):
        restart(cluster, partition, mounts=f"{MOUNTS},/a=2")
    for request in (lambda: fs.create("/a/f"), lambda: fs.mv("/f", "/a/f")):
        with refused(errno.EBADMSG, "returns 2 for /a"):
            request()
    fs.rm("/a", recursive=True)
    assert holders(cluster) == [("/f", 0)]


def test_a_division_can_change_only_where_no_files_are(sim: Simulation) -> None:
    cluster = cluster_of(sim, Mounts, 2, mounts=MOUNTS).start()
    fs = cluster.client()
    for path in ("/b", "/empty"):
        fs.mkdir(path)
    fs.create("/b/f")
    # Partition 0 has no file that shows its mistake. It would deny /b/f.
    restart(cluster, 0, mounts="/=0")
    with refused(errno.EHOSTDOWN, "not all partitions have confirmed"):
        fs.ls("/")
    with pytest.raises(WrongStore, match="files of /b are on partition 1"):
        restart(cluster, 1, mounts="/=0")
    for partition in (0, 1):
        restart(cluster, partition, mounts=f"{MOUNTS},/empty=1")
    fs.create("/empty/f")
    assert holders(cluster) == [("/b/f", 1), ("/empty/f", 1)]
    # With the same division, a partition restarts without the others.
    cluster.kill_namenode(cluster.leader(0))
    restart(cluster, 1)
    assert fs.exists("/b/f")


def test_the_class_retires_only_if_the_default_finds_all_files(sim: Simulation, tmp_path: Path) -> None:
    cluster = cluster_of(sim, Mounts, 2, mounts="/=1").start()
    fs = cluster.client()
    mkdir_on(cluster, fs, 0, "/d")
    fs.create("/d/f")
    with running_on(cluster.machine):
        backups.save_backup(backups.running_backup(cluster.namenode, cluster.secret, 60, Mounts), tmp_path / "backup", Mounts)
    founding = RestoredGroup("0123456789ab", "0" * 12, tuple(cluster.namenodes), groups(cluster.namenode))
    with pytest.raises(WrongStore, match="files of /d are on partition 1"):
        backups.restore_store(backups.backup_without(["Mounts"], tmp_path / "backup", None), founding, tmp_path / "db", cluster.leader(0))
    backups.restore_store(backups.backup_at(tmp_path / "backup", Mounts), founding, tmp_path / "db", cluster.leader(0), Mounts)

    restart(cluster, 0, program=None, retire="Mounts")
    with refused(errno.EHOSTDOWN, "not all partitions have confirmed"):
        fs.mkdir("/e")
    with pytest.raises(WrongStore, match="divided in another way"):
        restart(cluster, 1, program=None, retire="Mounts")
    restart(cluster, 1)
    fs.rm("/d/f")
    restart(cluster, 1, program=None, retire="Mounts")
    fs.create("/d/g")
    assert holders(cluster) == [("/d/g", 0)]


def test_replicas_take_the_class_in_a_rolling_restart(sim: Simulation, monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = cluster_of(sim, None, 2, 3).start()
    fs = cluster.client()
    mkdir_on(cluster, fs, 0, "/b")
    for number, address in enumerate(groups(cluster.namenode)[0]):
        # Until the last restart, even the replicas with the class must keep to the default.
        fs.create("/b/brief")
        fs.rm("/b/brief")
        sim.run(for_s=0.5)
        fs.mkdir(f"/later{number}")  # The vote for this entry syncs the removal, which a kill could otherwise undo.
        assert not any(len(node.confirmed_division) for node in cluster.namenodes.values()), number
        cluster.kill_namenode(address)
        cluster.start_namenode(address, program=Mounts, mounts="/b=1")
    restart(cluster, 1, program=Mounts, mounts="/b=1")
    fs.create("/b/f")
    assert holders(cluster) == [("/b/f", 1)]

    # A request asks only about its own directories, and the client needs no second redirect.
    fs.stat("/b")
    fs.stat("/b")
    asked = []
    monkeypatch.setattr(partitioning, "placement_by", lambda *given: asked.append(given[1]) or placement_by(*given))
    sim.run(for_s=1)  # The views notice the new function.
    asked.clear()
    fs.stat("/b/f")
    assert asked == ["/b"]


def test_partitions_refuse_a_method_that_reads_state() -> None:
    class ByTable(NameNode):
        chosen_number = table("path: str -> number: int", durable=True, default=0)

        def partition_for_files_in(self, directory, fid):
            return self.chosen_number[directory].number

    with pytest.raises(ParameterError, match=r"reads self\.chosen_number"):
        namenode_class(ByTable, partitioned=True)


def test_a_file_that_comes_just_before_the_adoption_is_not_denied(sim: Simulation) -> None:
    cluster = cluster_of(sim, None, 2, 3).start()
    fs = cluster.client()
    mkdir_on(cluster, fs, 0, "/b")
    *first, last = groups(cluster.namenode)[0]
    for address in first:
        cluster.kill_namenode(address)
        cluster.start_namenode(address, program=Mounts, mounts="/b=1")
    cluster.kill_namenode(last)
    fs.create("/b/f")
    cluster.start_namenode(last, program=Mounts, mounts="/b=1")
    with refused(errno.EHOSTDOWN, "files of /b are on partition 0"):
        fs.stat("/b/f")
    restart(cluster, 0, mounts="")
    assert fs.exists("/b/f")
