"""NameNodes in a group that has adopted no feature yet, as with the stores of version 0.1.0, and the end of that."""

from __future__ import annotations

import pytest

from bloompy.errors import IncompatibleVersion
from bloompy.sim import Simulation
from bloompy_fs.common.internal_proposals import CUE, OWN_OPERATIONS, TURN
from bloompy_fs.common.log_entry_compatibility import FEATURES
from bloompy_fs.common.operation_catalog import catalog_of
from bloompy_fs.partitioned import ReplicatedPartition
from bloompy_fs.replicated import ReplicatedNameNode
from bloompy_paxos.common.batches import commands_of
from bloompy_paxos.common.class_features import CLASS
from tests.campaigns.seeds import Seeds
from tests.fs.rules import actors, writers
from tests.fs.rules.hadoop_writer import HadoopWriter
from tests.fs.rules.hidden_features import HiddenFeatures
from tests.fs.rules.searching import check_under_faults
from tests.fs.rules.simulated_cluster import User, polled
from tests.fs.rules.test_lease_recovery import FAULTS, FAULTY_S
from tests.fs.rules.world import World
from tests.pooled_simulations import simulation

ARGUMENTS_OF_0_1 = {
    "mkdir": 2, "create": 6, "begin": 4, "rm": 2, "rename": 4, "addchunk": 4, "commit": 5, "abandon": 2, "append": 7, "close": 1,
    "reserve": 2, "renumber": 3, "recover": 0, "truncate": 1, "concat": 1, "setrep": 1, "chmod": 2, "chown": 3, "utime": 3, "quota": 2,
    "safemode": 1, "decommission": 2, "disown": 1, "balance": 1, "members": 2, "give": 2, "take": 3,
}  # fmt: skip
"""The writes that 681e0285 knows, and how many arguments each has in its log."""
OWN_OF_0_1 = {"expire", "found", "leap", "forsake", "lapse", "clear", "balanced", "access", "room", "forget", "decide", "end", "returned"}


def test_every_new_kind_of_entry_belongs_to_a_feature():
    """If this fails, an earlier NameNode may meet your entry. Give it a name in `FEATURES`, and hold it back in `upgrading.py`."""
    catalog = catalog_of(ReplicatedPartition)
    writes = {op: len(operation.names) for op, operation in catalog.operations.items() if op not in catalog.reads | catalog.needing_features}
    assert writes == ARGUMENTS_OF_0_1 | {"addchunk": 5, "renumber": 4, "announce": 2}
    assert OWN_OF_0_1 | {"revoke", "recovered", TURN, CUE} == OWN_OPERATIONS  # The last two wait for the feature `VERDICTS`.
    assert all(catalog.is_known(op, tuple(range(1_000))) for op in OWN_OPERATIONS), "they have any number of arguments"


def before_the_upgrade(sim: Simulation, patch: pytest.MonkeyPatch) -> tuple[World, HiddenFeatures]:
    """Return three NameNodes that run today's rules, but take each other for version 0.1.0."""
    features = HiddenFeatures(patch, lambda address, feature: feature in FEATURES)
    return World(sim, 1, 3, leap=0), features


def entries_in(node):
    """Return the entries of a log, without the adoptions of the classes that hold the invariants of these tests."""
    return [command for row in node.log.decided for session, _, command in commands_of(row.value) if CLASS not in session]


def upgraded_while_hdfs_writes(sim: Simulation, with_open_chunk: bool = False) -> None:
    """End the upgrade at a random time, or else while a chunk with flushed bytes is open."""
    history = writers.History()
    with pytest.MonkeyPatch.context() as patch:
        world, features = before_the_upgrade(sim, patch)
        writers.create_file(world, sim.choose((1, 2, 3)))
        work = [HadoopWriter(world, history).work() for _ in range(2)]
        tasks = [sim.spawn(one) for one in (*work, writers.reader(world, history), writers.recoverer(world), actors.topple(world))]
        if with_open_chunk:
            sim.run_until(lambda: bool(history.flushed) and any(len(node.open_chunk) for node in world.running(0)), limit_s=60)
        else:
            sim.run(for_s=sim.integer(5, 50) / 10)
        for node in world.running(0):
            assert not node.pipeline.rows() | node.block_id.rows()
            assert all(op in OWN_OF_0_1 or len(args) == ARGUMENTS_OF_0_1[op] for _, op, _, args in entries_in(node))
        features.reveal(world.namenodes.values())
    sim.run(until=max(sim.now, FAULTY_S))
    sim.must(lambda: all(task.done() for task in tasks), within_s=120)
    sim.must(polled(sim, world.is_closed_and_in_order), within_s=60)
    sim.must(lambda: all(feature in node.adoption.adopted for node in world.running(0) for feature in FEATURES), within_s=60, name="adopted")
    world.done(writers.read(world, User(world), history))
    history.check()


@pytest.mark.slow
@pytest.mark.campaign(size=2)
def test_no_acknowledged_byte_is_lost_and_replicas_agree_across_the_adoption(seeds: Seeds):
    check_under_faults(upgraded_while_hdfs_writes, FAULTS, seeds)


@pytest.mark.slow
def test_a_chunk_may_be_open_at_the_adoption(plain_sim):
    upgraded_while_hdfs_writes(plain_sim, with_open_chunk=True)


@pytest.mark.slow
def test_a_quota_that_the_earlier_version_would_misread_waits(plain_sim, monkeypatch):
    world, features = before_the_upgrade(plain_sim, monkeypatch)
    client = User(world)
    code, (words,) = world.done(client.ask_once("quota", "/", 100, -2))
    assert code == "EAGAIN"
    assert "until all NameNodes are running after the upgrade" in words
    assert world.done(client.ask_once("quota", "/", 100, -1)) == ("", ())
    features.reveal(world.namenodes.values())
    assert world.done(client.ask("quota", "/", -2, 500)) == ("", ())


@pytest.mark.slow
@pytest.mark.parametrize("command", [(0, "symlink", "/a", ("/b",)), (0, "mkdir", "/a", (-1, "", "one more")), (0, "mkdir", "/a"), 7])
def test_a_namenode_stops_at_an_entry_that_it_does_not_understand(command):
    sim = simulation()
    node = sim.add(ReplicatedNameNode, "a", members=("a",))
    sim.run_until(lambda: len(node.leads))
    node.log.propose.insert(("of a later version", 1, command))
    with pytest.raises(IncompatibleVersion, match="the log contains the entry .* does not understand"):
        sim.run(for_s=1)
