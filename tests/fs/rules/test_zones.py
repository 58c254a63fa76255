"""A subclass of `ZonedNameNode` steers where chunks go: at the first write, in appends, in repairs and in the balancer."""

from __future__ import annotations

import pytest

from bloompy import rule
from bloompy_fs import ZonedNameNode
from bloompy_fs.cluster import LocalCluster
from tests.fs.patience import PATIENT
from tests.fs.rules.simulated_cluster import CHUNK, SECONDS, InspectedCluster, User

pytestmark = pytest.mark.slow

RACKS = {"eu0": "/eu", "eu1": "/eu", "us0": "/us", "us1": "/us"}


class Regions(ZonedNameNode):
    """Keeps the files below /eu and /us in those racks, and files whose names end with ".fast" on the first DataNode of a rack."""

    @rule
    def by_rack(self):
        self.zone <= ((d.rack, d.node) for d in self.located)
        self.confined <= ((p.fid, p.path) for p in self.fqpath if p.path in ("/eu", "/us", "/moon"))

    @rule
    def by_datanode(self):
        self.zone <= [("fast", "eu0"), ("fast", "us0")]
        self.confined <= ((i.fid, "fast") for i in self.inode if i.name.endswith(".fast"))

    @rule
    def bar_datanodes_that_have_a_directory(self):
        self.barred_node <= ((i.name,) for i in self.inode if i.name in RACKS)


class Cluster(InspectedCluster):
    """A simulated NameNode with two DataNodes in each region, and a client on the machine us1."""

    def __init__(self, sim):
        super().__init__(sim, RACKS, program=Regions, streams_per_source=1, **SECONDS)
        self.user = User(self)
        self.fs = self.done(self.user.client())
        self.fs.host = "us1"
        for path in ("/eu", "/eu/deep", "/us", "/moon"):
            self.ask("mkdir", path)

    def ask(self, *request, expected=""):
        code, result = self.done(self.user.ask_once(*request))
        assert code == expected
        return result

    def write(self, path, replication):
        """Write a file, and return its only chunk. `put` would hide the file's name from `Regions` until the end."""
        self.done(self.fs.create(path, replication))
        self.done(self.fs.append(bytes(CHUNK), path))
        [chunk] = self.done(self.fs.chunks(path))
        return chunk.number

    def places(self, *chunks):
        """Return the DataNodes that have any of these chunks."""
        return {name for chunk in chunks for name in self.holders(chunk)}


@pytest.fixture
def cluster(plain_sim):
    return Cluster(plain_sim)


def test_a_writer_gets_only_datanodes_of_all_zones_of_its_file(cluster):
    assert cluster.places(cluster.write("/eu/deep/a", 3)) == {"eu0", "eu1"}
    assert cluster.places(cluster.write("/eu/a.fast", 3)) == {"eu0"}
    assert cluster.places(cluster.write("/free", 4)) == {"eu0", "eu1", "us0", "us1"}
    cluster.ask("create", "/moon/a", 1)
    cluster.ask("addchunk", "/moon/a", "us1", (), expected="EAGAIN")


def test_a_repair_waits_for_a_datanode_of_the_zone(cluster):
    chunk = cluster.write("/eu/a", 2)
    cluster.sim.always(lambda: cluster.places(chunk) & {"us0", "us1"})
    cluster.kill_datanode("eu0")
    cluster.sim.run(for_s=4)
    cluster.start_datanode("eu2", rack="/eu")
    cluster.sim.run(for_s=3)
    assert cluster.places(chunk) == {"eu1", "eu2"}


def test_the_balancer_moves_chunks_only_within_their_zone(cluster):
    chunks = [cluster.write(f"/eu/{number}", 2) for number in range(10)]
    cluster.sim.always(lambda: cluster.places(*chunks) & {"us0", "us1"})
    cluster.start_datanode("eu2", rack="/eu")
    cluster.sim.run(for_s=1)
    cluster.ask("balance", "/", 0.01)
    cluster.sim.run(for_s=5)
    assert cluster.places(*chunks) == {"eu0", "eu1", "eu2"}


def test_replicas_follow_a_renamed_file_and_are_never_too_few(cluster):
    chunk = cluster.write("/us/a", 2)
    cluster.sim.always(lambda: ["too few replicas"] if len(cluster.places(chunk)) < 2 else [])
    for origin, target, holders in [("/us/a", "/moon/a", {"us0", "us1"}), ("/moon/a", "/eu/a", {"eu0", "eu1"})]:
        cluster.ask("rename", origin, target, False, False)
        cluster.sim.run(for_s=3)
        assert cluster.places(chunk) == holders


def test_an_append_does_not_continue_a_chunk_outside_the_zone(cluster):
    cluster.write("/us/a", 2)
    cluster.ask("rename", "/us/a", "/us/a.fast", False, False)
    _, _, chain, *_ = cluster.ask("append", "/us/a.fast", "us1", ())
    assert [node for node, _ in chain] == ["us0"]


def test_a_zone_that_is_too_small_does_not_hold_up_other_repairs(cluster):
    cluster.write("/eu/never-enough.fast", 2)
    chunk = cluster.write("/eu/a.fast", 1)
    cluster.ask("rename", "/eu/a.fast", "/eu/a", False, False)
    cluster.ask("setrep", "/eu/a", 2)
    cluster.sim.run(for_s=3)
    assert cluster.places(chunk) == {"eu0", "eu1"}


def test_a_barred_datanode_keeps_its_replicas_and_gets_no_new_data(cluster):
    old = cluster.write("/old", 1)
    cluster.ask("mkdir", "/us1")
    new = cluster.write("/new", 4)
    cluster.sim.run(for_s=3)
    assert cluster.places(old) == {"us1"}
    assert cluster.places(new) == {"eu0", "eu1", "us0"}
    _, _, chain, *_ = cluster.ask("append", "/old", "us1", ())
    assert chain == ()
    cluster.ask("rm", "/us1", False)
    cluster.sim.run(for_s=3)
    assert "us1" in cluster.places(new)


def test_a_writer_whose_zone_is_empty_learns_that_datanodes_are_live(monkeypatch):
    async def give_up(backoff):
        return False

    monkeypatch.setattr("bloompy_fs.client.backoff.DataNodeBackoff.pause", give_up)
    with LocalCluster(1, program=Regions, **PATIENT) as servers, servers.client() as fs:
        fs.mkdir("/moon")
        with pytest.raises(TimeoutError, match="DataNodes are live, .* zones"):
            fs.put(b"data", "/moon/a")
