"""The small NameNode on each log, with and without partitions, and simulated clusters of it."""

import errno
from contextlib import contextmanager

import pytest

from bloompy import module
from bloompy_fs import LocalCluster
from bloompy_fs.boom import BoomNameNode, BoomPartitions, BoomReplicas
from bloompy_paxos import MultiPaxos
from docs.examples.raft import Raft

DATA = bytes(range(256))


class OnBoomPaxos(BoomReplicas, BoomNameNode):
    pass


class OnMultiPaxos(BoomReplicas, BoomNameNode):
    log = module(MultiPaxos, keep=3)  # A replica that lags soon needs a snapshot.


class OnRaft(BoomNameNode, BoomReplicas):
    log = module(Raft)


class Split(BoomPartitions, BoomNameNode):
    pass


ON_EACH_LOG = [OnBoomPaxos, OnMultiPaxos, OnRaft]


@contextmanager
def files_on(sim, program=BoomNameNode, datanodes=1, **options):
    """Yield a cluster in the shape that fits the mixins of a class, and a client."""
    shape = {"namenodes": 3 if issubclass(program, BoomReplicas) else 1, "partitions": 2 if issubclass(program, BoomPartitions) else 1}
    with LocalCluster(datanodes, program=program, sim=sim, **shape | options) as cluster, cluster.client(replication=datanodes) as fs:
        yield cluster, fs


@contextmanager
def refused(code, words=None):
    """Expect an error of the file system, with this errno and a message of one line."""
    with pytest.raises(OSError, match=words) as caught:
        yield
    assert caught.value.errno == getattr(errno, code)
    assert "\n" not in str(caught.value)


def wait_for_equal_replicas(sim, cluster):
    """Wait until all replicas have caught up. The simulation itself compares all their tables after each turn."""

    def state(address):
        node = cluster.namenodes[address]
        return tuple(frozenset(table) for table in (node.file, node.fchunk, node.unfinished, node.next_write, node.answered, node.session))

    groups = [group.split(",") for group in cluster.namenode.split(";")]
    sim.must(lambda: all(len(set(map(state, group))) == 1 for group in groups), within_s=20, name="the replicas are equal")
