"""The failure of a cluster shrinks to a few faults in a few runs, and only to faults that its test allows."""

from functools import partial

import pytest

from bloompy.sim import Decision, Faults, Schedule, Simulation
from bloompy.testing.fault_search.running import Plan, replay, run_in, run_once
from bloompy.testing.fault_search.shrink_timeline import TimelineSimulation
from bloompy.testing.fault_search.shrinking import FEW_FAULTS, fault_count, shrink
from tests.pooled_simulations import POOL
from tests.stack.cluster_bugs import group_bugs, jobtracker_bugs, namenode_bugs, store_bugs

pytestmark = pytest.mark.slow
OPTIONS = {"pool": POOL}


def noisy_failure(test, faults):
    """Return a failing run with many faults. It comes from plain random runs, so that tuning the nemesis does not change it."""
    for seed in range(30):
        outcome = run_once(test, seed=seed, faults=faults, options=OPTIONS, untraced=True)
        outcome.sim.close()
        if outcome.failed and fault_count(outcome) > 10:
            return outcome
    pytest.fail("no run fails with many faults")


def shrunk_faults(test, failure, runs):
    """Return the faults that shrinking leaves, and check that their token repeats the failure."""
    outcome = shrink(test, failure, runs=runs).outcome
    outcome.sim.close()
    assert type(outcome.sim) is Simulation
    repeated = replay(test, outcome.word, options=OPTIONS)
    repeated.sim.close()
    assert repeated.kind == failure.kind
    return outcome.schedule.decisions


@pytest.mark.parametrize(("test", "faults", "kind"), [
    (jobtracker_bugs.test_jobs, Faults(drop=0.2, delay=0.5, crashes=2), "crash"),
    (namenode_bugs.test_lost_receipt, Faults(drop=0.3, delay=0.5), "drop"),
    (namenode_bugs.test_doubled_receipt, Faults(duplicate=0.5, delay=0.5), "duplicate"),
])
def test_the_needed_kind_of_fault_is_found_in_a_few_runs(test, faults, kind, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    decisions = shrunk_faults(test, noisy_failure(test, faults), runs=5)
    assert len(decisions) <= FEW_FAULTS
    assert {decision.kind for decision in decisions} == {kind}


def leader_stays(sim):
    bank = sim.add(group_bugs.ReplicatedBank, "bank")
    sim.run(for_s=1.5)
    assert not any(member._host.replica.leads for member in bank.members[1:] if member.up)


@pytest.mark.parametrize(("faults", "kind"), [
    (Faults.mix(), "pause"),
    (Faults.mix(pauses=0), "partition"),
    (Faults.mix(spare="bank"), "partition"),
    (Faults.mix(pauses=0, partitions=0), "crash"),
])
def test_one_allowed_fault_replaces_the_lost_frames_that_change_the_leader(faults, kind):
    drops = [Decision("drop", ("bank.a", peer, number), True) for peer in ("bank.b", "bank.c") for number in range(6, 30)]
    failure = run_once(leader_stays, schedule=Schedule(tuple(drops)), faults=faults, options=OPTIONS)
    failure.sim.close()
    assert fault_count(failure) > 10
    assert [decision.kind for decision in shrunk_faults(leader_stays, failure, runs=3)] == [kind]


@pytest.mark.parametrize("test", [store_bugs.test_stamp, group_bugs.test_deposits])
def test_a_timeline_does_not_change_its_run(test):
    plain = run_once(test, seed=1, faults=Faults.mix(crashes=0), options=OPTIONS)
    plain.sim.close()
    watched = run_in(partial(TimelineSimulation, None), test, Plan(seed=1, schedule=plain.schedule, options=OPTIONS))
    watched.sim.close()
    assert watched.sim.trace.digest == plain.sim.trace.digest
    assert all(watched.sim.timeline.positions_of(kind) for kind in ("call", "reply", "user", "detail"))
