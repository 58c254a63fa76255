"""The file system behaves alike on real servers and in a simulation."""

from __future__ import annotations

import asyncio
from random import Random

import fsspec
import pytest

from bloompy.errors import ClientClosed, StoreError
from bloompy_fs import AsyncClient, Client, LocalCluster
from bloompy_fs.testing.contract import contract_steps
from tests.fs.extending.examples import Note, Notes
from tests.fs.patience import PATIENT
from tests.fs.subclasses.extensions import Graveyard, LabelledDataNode, Tiers
from tests.fs.subclasses.helpers import bury, epitaph_of
from tests.fs.test_contract import by_client

pytestmark = pytest.mark.slow

DATA = Random(0).randbytes(700_000)


def holders_of(fs, path):
    [chunk] = fs.chunks(path)
    return {holder.node for holder in chunk.holders}


def node_of(cluster, name):
    return cluster.datanodes[name].served.identity.node


@pytest.mark.parametrize("partitions", [1, 2])
def test_the_blocking_client_keeps_the_contract(maybe_sim, partitions):
    with LocalCluster(1, partitions=partitions, sim=maybe_sim, **PATIENT) as cluster, cluster.client(replication=1) as fs:
        carry_out = by_client(None, fs)
        for step in contract_steps():
            assert carry_out(step.operation, *step.words) == step.outcome, step


def test_a_cluster_and_a_client_work_without_with(maybe_sim, tmp_path):
    cluster = LocalCluster(1, sim=maybe_sim).start()
    try:
        fs = Client(cluster.namenode, cluster.secret, replication=1, chunk_size=300_000)
        with fs.open("/log", "ab") as log:
            log.write(DATA[:10])
            log.flush()
            assert fs.read("/log") == DATA[:10]
            log.write(DATA[10:])
        with fs.open("/log") as log:
            log.seek(299_990)
            assert log.read(20) == DATA[299_990:300_010]
        fs.get("/log", tmp_path)
        fs.put_tree(str(tmp_path), "/tree")
        assert b"".join(fs.blocks("/tree/log")) == DATA
        assert fs.checksum("/tree/log") == fs.checksum("/log")
        fs.close()
        with pytest.raises(ClientClosed):
            fs.ls("/")
    finally:
        cluster.stop()


def test_the_async_client_writes_files_at_once(maybe_sim):
    contents = {f"/file{number}": DATA[number:] for number in range(3)}

    async def write_and_read():
        async with AsyncClient(cluster.namenode, cluster.secret, replication=1) as fs:
            await asyncio.gather(*(fs.put(data, path) for path, data in contents.items()))
            return {path: await fs.read(path) for path in contents}

    with LocalCluster(1, sim=maybe_sim) as cluster, cluster.machine.runner() as runner:
        assert runner.run(write_and_read()) == contents


@pytest.mark.parametrize("text", ["first", "fsspec may have cached the file system of the first simulation"])
def test_fsspec_finds_the_cluster(maybe_sim, text):
    with LocalCluster(1, sim=maybe_sim) as cluster:
        url = f"bloompy://{cluster.namenode}/notes/a.txt"
        with fsspec.open(url, "wt", secret=cluster.secret) as file:
            file.write(text)
        with fsspec.open(url, "rt", secret=cluster.secret) as file:
            assert file.read() == text
        fsspec.open(url, secret=cluster.secret).fs.client.close()


def test_a_lost_replica_returns(maybe_sim):
    with LocalCluster(2, sim=maybe_sim) as cluster, cluster.client(replication=2) as fs:
        fs.put(DATA, "/a")
        cluster.wait_for(lambda: len(holders_of(fs, "/a")) == 2, "both replicas")
        cluster.kill_datanode("datanode0")
        cluster.start_datanode("spare")
        cluster.wait_for(lambda: node_of(cluster, "spare") in holders_of(fs, "/a"), "the repair")
        cluster.kill_datanode("datanode1")
        assert fs.read("/a") == DATA


def test_files_outlive_their_leader_and_its_replacement(maybe_sim):
    with LocalCluster(1, namenodes=3, sim=maybe_sim) as cluster, cluster.client(replication=1) as fs:
        fs.put(b"before", "/a")
        old_leader = cluster.leader()
        cluster.kill_namenode(old_leader)
        fs.append(b" and after", "/a")
        assert cluster.leader() != old_leader
        added = cluster.add_namenode()
        cluster.remove_namenode(old_leader)
        # Without one more of the first members, a majority needs the new one.
        cluster.kill_namenode(min(cluster.namenodes.keys() - {added}))
        with cluster.client() as new_client:
            assert new_client.read("/a") == b"before and after"


def test_a_rolling_restart_brings_a_class(maybe_sim):
    with LocalCluster(1, namenodes=3, sim=maybe_sim) as cluster, cluster.client(replication=1) as fs:
        fs.put(b"text", "/a")
        for address in list(cluster.namenodes):
            cluster.stop_namenode(address)
            cluster.start_namenode(address, program=Notes)
        fs.call(Notes.to_annotate, "/a", note=Note("good", stars=4))
        note, _ = fs.call(Notes.to_notes, "/a")["main"]
        assert note == Note("good", stars=4)
        assert fs.read("/a") == b"text"


def test_a_namenode_keeps_its_class_until_it_is_retired(maybe_sim):
    with LocalCluster(0, program=Graveyard, epitaph="rest in peace", sim=maybe_sim) as cluster, cluster.client() as fs:
        bury(fs, "/a")
        assert "rest in peace" in epitaph_of(fs, "/a")
        cluster.stop_namenode()
        with pytest.raises(StoreError, match="was used with the class Graveyard"):
            cluster.start_namenode(program=None)
        cluster.start_namenode(program=None, retire="Graveyard")
        cluster.stop_namenode()
        cluster.start_namenode(program=Graveyard)
        assert epitaph_of(fs, "/a") is None


def test_a_datanode_keeps_its_class_until_it_is_retired(maybe_sim):
    programs = {"program": Tiers, "datanode_program": LabelledDataNode}
    with LocalCluster(1, sim=maybe_sim, **programs, **PATIENT) as cluster, cluster.client(replication=1) as fs:
        cluster.start_datanode("fast", medium="ssd")
        fs.mkdir("/hot")
        fs.put(b"text", "/hot/a")
        assert holders_of(fs, "/hot/a") == {node_of(cluster, "fast")}
        cluster.stop_datanode("fast")
        with pytest.raises(StoreError, match="was used with the class LabelledDataNode"):
            cluster.start_datanode("fast", program=None)
        cluster.start_datanode("fast", program=None, retire=["LabelledDataNode", "MediumMessages"])
        assert fs.read("/hot/a") == b"text"
