"""The example `hashed_paths.py` spreads files by a hash, answers as one NameNode would, and refuses what it cannot do."""

import asyncio
import errno
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from functools import partial
from random import Random

import pytest

import bloompy_mr
from bloompy.sim import Simulation
from bloompy_fs import FsError, LocalCluster
from bloompy_fs.client import namespace
from bloompy_fs.extending import join
from bloompy_mr.boom import BoomJobTracker
from bloompy_mr.errors import JobFailed
from bloompy_mr.io.output_commit import workplace_of
from docs.examples.hashed_paths import IN_JOB_WORKPLACE, HashedNameNode

pytestmark = pytest.mark.slow

CALM = {"heartbeat_s": 3.0, "retention_s": 30.0, "sweep_s": 3.0}
home_of = HashedNameNode("any", partitions=3).partition_of


@contextmanager
def hashed_cluster(sim, partitions=3, namenodes=1, **client_options):
    cluster = LocalCluster(1, partitions=partitions, namenodes=namenodes, program=HashedNameNode, sim=sim, **CALM)
    with cluster, cluster.client(replication=1, **client_options) as fs:
        yield cluster, fs


def path_in(partition, prefix):
    return next(path for number in range(100) if home_of(path := f"{prefix}{number}") == partition)


def error_of(operation, *arguments, **options):
    try:
        operation(*arguments, **options)
    except FsError as error:
        return errno.errorcode[error.errno]
    return ""


@pytest.mark.parametrize("partitions", [1, 3])
def test_files_are_spread_but_listed_as_one_directory(plain_sim, monkeypatch, partitions):
    monkeypatch.setattr(namespace, "PAGE_LIMIT", 3)
    files = [*(f"/d/{number}" for number in range(9)), "/d/" + "long" * 62]
    directories = ["/d/3a", "/d/3b"]
    with hashed_cluster(plain_sim, partitions) as (cluster, fs):
        for path in directories:
            fs.mkdir(path, parents=True)
        for path in files:
            fs.put(path.encode(), path)
        assert [fs.read(path).decode() for path in files] == files

        stored = [len(plain_sim[name].file(is_dir=False)) for name in cluster.namenodes]
        assert sum(stored) == len(files)
        assert all(stored)
        assert fs.ls("/d") == [fs.stat(path) for path in sorted(files + directories)]
        assert fs.ls("/") == [fs.stat("/d")]
        assert fs.stat("/d").children == len(files + directories)


def test_what_cannot_be_atomic_is_refused_and_changes_nothing(plain_sim):
    file = path_in(1, "/d/file")
    with hashed_cluster(plain_sim) as (_, fs):
        fs.mkdir("/d/empty", parents=True)
        fs.create(file)
        assert error_of(fs.rm, "/d/empty") == "ENOTSUP"
        assert error_of(fs.rm, "/d", recursive=True) == "ENOTSUP"
        assert error_of(fs.mv, "/d", "/e") == "ENOTSUP"
        assert error_of(fs.mv, file, path_in(2, "/d/other")) == "EXDEV"
        assert error_of(fs.mkdir, file) == "EEXIST"
        assert error_of(fs.create, path_in(2, f"{file}/")) == "ENOENT"
        assert [status.path for status in fs.ls("/d")] == ["/d/empty", file]
        assert error_of(fs.mv, file, path_in(1, "/d/other")) == ""


def test_repeating_an_interrupted_mkdir_completes_it(plain_sim):
    directory = path_in(0, "/d")
    file = path_in(2, f"{directory}/")
    with hashed_cluster(plain_sim, timeout_s=2) as (cluster, fs):
        last = list(cluster.namenodes)[2]
        cluster.kill(last)
        assert error_of(fs.mkdir, directory) == "ETIMEDOUT"
        assert error_of(fs.ls, "/") == "ETIMEDOUT"
        cluster.restart(last)
        assert fs.ls(directory) == []
        assert error_of(fs.create, file) == "ENOENT"
        fs.mkdir(directory, parents=True)
        fs.create(file)
        assert [status.path for status in fs.ls(directory)] == [file]


def test_a_job_reads_its_input_but_its_output_is_refused_and_leaves_nothing(plain_sim, tmp_path):
    job = bloompy_mr.Job(map=lambda offset, line: [(line, 1)], reduce=lambda line, ones: [(line, sum(ones))], reduces=1)
    only_maps = bloompy_mr.Job(map=job.map, reduces=0)
    with hashed_cluster(plain_sim) as (storage, fs):
        fs.mkdir("/in")
        for partition in range(3):
            fs.put(b"word\n", path_in(partition, "/in/"))
        root = f"fs://{storage.namenode}"
        with bloompy_mr.LocalCluster(1, program=BoomJobTracker, fs_secret=storage.secret, sim=plain_sim) as cluster:
            cluster.client.run(job, f"{root}/in", str(tmp_path / "out"))
            for writer, output in [(job, "/results/out"), (job, "/out"), (only_maps, "/results/out")]:
                with pytest.raises(JobFailed, match="hashed partitions cannot commit a job's output"):
                    cluster.client.run(writer, f"{root}/in", root + output)
        assert (tmp_path / "out/part-00000").read_text() == "word\t3\n"
        assert [status.path for status in fs.ls("/")] == ["/in"]


@pytest.mark.parametrize("output", ["/", "/out", "/a/b.c", "/" + "long" * 60])
def test_the_example_recognizes_the_workplace_of_any_output(output):
    assert IN_JOB_WORKPLACE.search(workplace_of(f"fs://host:1{output}", "5f0c"))
    assert not IN_JOB_WORKPLACE.search(f"{output}/job-1")


@pytest.mark.campaign(size=1)
def test_replicated_partitions_agree_with_a_model_through_power_cuts(seeds):
    for seed in seeds:
        random = Random(seed)
        with closing(Simulation(seed=seed, trace=False)) as sim, hashed_cluster(sim, partitions=2, namenodes=3) as (cluster, fs):
            entries = {"/": set()}
            for step in range(20):
                if step % 5 == 0:
                    sim.spawn(cut_power(sim[random.choice(list(cluster.namenodes))], after_s=random.uniform(0, 0.05)))
                parent = random.choice(sorted(entries))
                path = join(parent, str(random.randrange(4)))
                operation = random.choice([fs.mkdir, fs.create])
                assert error_of(operation, path) == ("EEXIST" if path in entries[parent] else "")
                if operation == fs.mkdir and path not in entries[parent]:
                    entries[path] = set()
                entries[parent].add(path)
                listed = [(status.path, status.children) for status in fs.ls(parent)]
                assert listed == [(entry, len(entries.get(entry, ()))) for entry in sorted(entries[parent])]
                if step % 5 == 4:
                    sim.run(for_s=0.5)  # The NameNode is back before the next power cut.


async def cut_power(node, after_s):
    await asyncio.sleep(after_s)
    node.power_loss()
    await asyncio.sleep(0.3)
    node.restart()


def test_concurrent_clients_on_real_sockets_see_one_directory():
    def fill(cluster, name):
        with cluster.client(replication=1) as fs:
            fs.mkdir("/shared/d", parents=True)
            for number in range(5):
                fs.put(name.encode(), f"/shared/d/{name}{number}")

    with LocalCluster(1, partitions=3, program=HashedNameNode) as cluster, cluster.client() as fs, ThreadPoolExecutor() as pool:
        list(pool.map(partial(fill, cluster), "abc"))
        stored = {status.path: fs.read(status.path).decode() for status in fs.ls("/shared/d")}
    assert stored == {f"/shared/d/{name}{number}": name for name in "abc" for number in range(5)}
