"""Open logs and repairs outlast restarts, with the servers' default times."""

from __future__ import annotations

import pytest

from bloompy.sim import Simulation
from bloompy_fs import LocalCluster
from bloompy_fs.chunks.file_format import BLOCK_BYTES
from tests.pooled_simulations import POOL
from tests.stack.open_log_workloads import DEFAULT_TIMES, SEARCHES

pytestmark = pytest.mark.slow


@pytest.fixture
def calm_sim():
    sim = Simulation(1, trace=False, pool=POOL)
    yield sim
    sim.close()


def holders_of(cluster, fs, path):
    nodes = {holder.node for holder in fs.chunks(path)[0].holders}
    return sorted(name for name, server in cluster.datanodes.items() if server.program.node in nodes)


@pytest.mark.campaign(size=4)
def test_an_open_log_keeps_its_bytes_and_regains_its_replicas(seeds):
    for seed in seeds:
        SEARCHES[0].check_one_run(seed)


@pytest.mark.parametrize("restarted", ["source", "target"])
def test_a_repair_goes_on_after_a_restart(restarted, calm_sim):
    with LocalCluster(2, sim=calm_sim, **DEFAULT_TIMES) as cluster, cluster.client(replication=1) as fs:
        fs.put(b"some bytes", "/file")
        [name] = [name for name in cluster.datanodes if (name in holders_of(cluster, fs, "/file")) == (restarted == "source")]
        fs.setrep("/file", 2)
        calm_sim.run(for_s=13)
        cluster.stop_datanode(name)
        calm_sim.run(for_s=10)
        assert len(calm_sim["namenode"].inflight) == 1
        cluster.start_datanode(name)
        back_s = calm_sim.now
        cluster.wait_for(lambda: len(fs.chunks("/file")[0].holders) == 2, "the copy", timeout_s=60)
        print(f"\nThe repair ended {calm_sim.now - back_s:.0f} virtual seconds after its {restarted} was back.")


def test_a_log_keeps_its_chunk_if_no_datanode_could_take_another_replica(calm_sim):
    with LocalCluster(2, sim=calm_sim, **DEFAULT_TIMES) as cluster, cluster.client(replication=3) as fs, fs.open("/log", "ab") as log:
        for _ in range(6):
            log.write(b"line\n")
            log.flush()
            calm_sim.run(for_s=20)
        assert (len(fs.chunks("/log")), fs.health().short, fs.awaited_files()) == (1, 1, [])


@pytest.mark.parametrize("mode", ["wb", "ab"])
@pytest.mark.parametrize("flushed", [b"", b"flushed"])
def test_unflushed_bytes_follow_their_writer_when_its_only_datanode_leaves(mode, flushed, calm_sim):
    unflushed = bytes(range(256)) * (2 * BLOCK_BYTES // 256)
    with LocalCluster(1, sim=calm_sim, **DEFAULT_TIMES) as cluster, cluster.client(replication=1) as fs:
        with fs.open("/log", mode) as log:
            log.write(flushed)
            log.flush()
            log.write(unflushed)
            [leaving] = fs.datanodes()
            cluster.start_datanode("datanode1")
            fs.decommission(leaving.node)
            calm_sim.run(for_s=60)
            assert {member.node: member.state for member in fs.datanodes()}[leaving.node] == "left"
            cluster.kill_datanode("datanode0")
            assert mode == "wb" or fs.read("/log") == flushed
        assert fs.read("/log") == flushed + unflushed
