"""The tools of the simulator work on a `LocalCluster` of the file system, and misuse gets clear errors."""

from __future__ import annotations

import os

import pytest

from bloompy.errors import UsageError
from bloompy.sim import Simulation
from bloompy.testing import random_faults
from bloompy_fs import Client, LocalCluster
from tests.fs.extending.examples import Tags
from tests.pooled_simulations import pooled_sim_fixture

pytestmark = pooled_sim_fixture


@pytest.mark.slow
@random_faults(runs=3)
def test_tags_follow_a_file(sim):
    with LocalCluster(3, namenodes=3, partitions=2, program=Tags, sim=sim) as cluster, cluster.client() as fs:
        fs.put(b"text", "/a")
        fs.call(Tags.to_tag, "/a", word="red")
        fs.mv("/a", "/b")
        assert fs.call(Tags.to_tagged, "/", word="red") == ("/b",)


@pytest.mark.slow
def test_why_explains_a_replica_after_a_power_cut(sim):
    with LocalCluster(1, sim=sim) as cluster, cluster.client(replication=1) as fs:
        fs.put(b"text", "/a")
        cluster.datanodes["datanode0"].power_loss(down_s=0.1)
        sim.run(for_s=0.5)
        namenode = cluster.namenodes[cluster.leader()]
        [replica] = namenode.hb_chunk
        assert replica.length == len(b"text")
        assert "local(" in str(sim.why(namenode, "hb_chunk", replica, unfold=True))


@pytest.mark.slow
def test_a_datanode_starts_with_a_chunk_whose_header_is_torn(sim):
    with LocalCluster(1, sim=sim) as cluster, cluster.client(replication=1) as fs:
        fs.put(b"text", "/a")
        [chunk] = fs.chunks("/a")
        os.truncate(cluster.directory / "datanode0" / str(chunk.number), 100)
        cluster.datanodes["datanode0"].restart()
        cluster.wait_for(lambda: fs.health().lost == 1, "the report of the damage")


@pytest.mark.slow
def test_a_lost_question_or_a_slow_answer_does_not_make_a_namenode_silent(sim):
    with LocalCluster(0, sim=sim) as cluster, cluster.client() as fs:
        sim.partition("namenode", for_s=0.1)
        sim.link("namenode", "clients").latency_s = 0.9
        [[status]] = fs.namenodes()
        assert status.role == "alone"


@pytest.mark.slow
def test_a_slow_datanode_delays_a_write(sim):
    def time_of_put(path):
        began = sim.now
        fs.put(b"text", path)
        return sim.now - began

    with LocalCluster(1, sim=sim) as cluster, cluster.client(replication=1) as fs:
        usual_s = time_of_put("/a")
        cluster.datanodes["datanode0"].slow_down(50)
        assert time_of_put("/b") > 10 * usual_s


@pytest.mark.parametrize("option", [{"hdfs": True}, {"web": True}, {"tls": "certificates"}, {"processes": True}, {"directory": "data"}])
def test_a_cluster_refuses_what_cannot_be_simulated(option):
    with pytest.raises(UsageError, match="cannot be simulated"):
        LocalCluster(sim=Simulation(), **option)


@pytest.mark.slow
def test_a_client_refuses_what_cannot_be_simulated(sim):
    with LocalCluster(0, sim=sim) as cluster, cluster.client() as fs, LocalCluster(0) as real_cluster:
        with pytest.raises(UsageError, match="versions=True. cannot be simulated"):
            fs.datanodes(versions=True)
        with pytest.raises(UsageError, match="outside its simulation"):
            Client(real_cluster.namenode).copy_from(fs, "/a", "/b")
