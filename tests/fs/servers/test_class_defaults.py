"""No cluster and no server overrules a default that the user's class has declared. An explicit value does."""

import sys

import pytest
from click.testing import CliRunner

import bloompy_paxos
from bloompy import param
from bloompy.sim import Simulation
from bloompy_fs import DataNode, LocalCluster, NameNode
from bloompy_fs.cluster import QUICK
from bloompy_fs.commands.supervisor import ServedDirectory
from bloompy_fs.testing import HdfsCluster
from bloompy_mr.commands import mr

pytestmark = pytest.mark.slow

CHOSEN = {name: getattr(NameNode, name).default for name in (*QUICK, "most_replicas")} | {"founder": "ann", "cluster_id": "mine"}


class Slow(DataNode):
    heartbeat_s = param(4.0)
    rack = param("/cellar")


@pytest.fixture(scope="module")
def choosy():
    return type("Choosy", (NameNode,), {name: param(value) for name, value in CHOSEN.items()})


def test_a_namenode_has_the_defaults_of_its_latest_class(choosy):
    with LocalCluster(1, sim=Simulation(), sweep_s=0.7) as cluster:
        assert cluster.namenodes[cluster.namenode].program.retention_s == QUICK["retention_s"]
        cluster.stop_namenode()
        cluster.start_namenode(program=choosy)
        program = cluster.namenodes[cluster.namenode].program
        assert {name: getattr(program, name) for name in CHOSEN} == CHOSEN | {"sweep_s": 0.7}


def test_the_other_clusters_pass_no_value_that_the_class_has(choosy, tmp_path):
    for cluster in (HdfsCluster(program=choosy), ServedDirectory(tmp_path, program=choosy)):
        assert not cluster._completed(cluster._namenode_setup("")).settings


def test_an_hdfs_cluster_works_with_them(choosy):
    with HdfsCluster(1, program=choosy) as cluster, cluster.client(user="bob", replication=1) as fs:
        fs.put(b"text", "/a")


def test_slow_datanodes_stay_alive():
    sim = Simulation()
    with LocalCluster(1, datanode_program=Slow, sim=sim) as cluster, cluster.client(replication=1) as fs:
        assert cluster.datanodes["datanode0"].program.heartbeat_s == 4
        for number in range(10):
            fs.put(b"text", f"/{number}")
            sim.run(for_s=1)
            assert [node.rack for node in fs.datanodes()] == ["/cellar"]


def test_a_datanode_that_is_too_slow_for_a_running_namenode_gets_a_warning():
    with LocalCluster(0, sim=Simulation()) as cluster, pytest.warns(UserWarning, match="heartbeat_s=4, but .* dead after 1.5 s"):
        cluster.start_datanode("late", program=Slow)


def test_a_process_keeps_the_defaults():
    with LocalCluster(1, datanode_program=Slow, processes=True) as cluster, cluster.client() as fs:
        assert [node.rack for node in fs.datanodes()] == ["/cellar"]


def test_a_replica_keeps_a_default_that_equals_the_inherited_one():
    class Hasty(bloompy_paxos.ExtensibleStore):
        election_s = param(bloompy_paxos.ExtensibleStore.election_s.default)

    with bloompy_paxos.LocalCluster(1, program=Hasty, sim=Simulation()) as cluster:
        assert cluster.servers[cluster.leader()].program.election_s == Hasty.election_s.default


def test_the_command_of_a_jobtracker_keeps_the_defaults(tmp_path, monkeypatch):
    source = "from bloompy import param\nfrom bloompy_mr import ExtensibleJobTracker\n"
    (tmp_path / "patient.py").write_text(f"{source}class Patient(ExtensibleJobTracker):\n    expiry_s = param(77.0)\n")
    monkeypatch.setattr("bloompy_mr.node.jobtracker_node", lambda program, *_, **__: sys.exit(int(program.expiry_s)))
    words = ["jobtracker", "--secret", "a secret of this test", "--program", f"{tmp_path}/patient.py:Patient"]
    assert [CliRunner().invoke(mr, words + more).exit_code for more in ([], ["--expiry-s", "10"])] == [77, 10]
