"""The protocols that ask, vote, lease and commit, under every fault that their pages name; the properties are those of `tests/mutants`."""

from __future__ import annotations

import pytest

from bloompy.sim import Faults, Simulation
from bloompy.std import AccrualFailureDetector, Membership
from bloompy.testing.fault_search.campaign import campaign
from bloompy.testing.fault_search.running import replay
from tests.campaigns.seeds import Seeds
from tests.mutants import failure_detector, ids_and_timers, leases, mirror, two_phase_commit, voting
from tests.mutants.mutant import Subject, right
from tests.std.under_faults import check_under_faults

pytestmark = pytest.mark.slow

USUAL = Faults.mix(crashes=2, disk_errors=1, corrupt=0.02, delay_s=(0.0, 0.3), down_s=(0.0, 0.3), pause_s=(0.01, 0.4), partition_s=(0.01, 0.6), skew_s=100.0)
PROTOCOLS = [
    (two_phase_commit.COMMIT, USUAL),
    (voting.VOTING, USUAL),
    (leases.LEASES, Faults.mix(crashes=2, disk_errors=1, delay_s=(0.0, 0.6), down_s=(0.0, 0.3), drift=leases.DRIFT, skew_s=100.0)),
    (failure_detector.DETECTOR, Faults.mix(pauses=0, crashes=2)),
    (mirror.MIRROR, mirror.MIRROR.faults),
    (ids_and_timers.IDS, USUAL),
    (ids_and_timers.FLAKES, USUAL),
    (ids_and_timers.RETRY, Faults(drop=0.3, duplicate=0.2, delay=0.3, pauses=2, pause_s=(0.01, 0.4))),
]
DEAR = (mirror.MIRROR, failure_detector.DETECTOR)


@pytest.mark.campaign(size=5)
@pytest.mark.parametrize(
    ("subject", "faults"),
    [pytest.param(subject, faults, id=subject.name, marks=[pytest.mark.slow] if subject in DEAR else []) for subject, faults in PROTOCOLS],
)
def test_what_the_page_promises_holds(subject: Subject, faults: Faults, seeds: Seeds) -> None:
    check_under_faults(right(subject).test(), faults, seeds, every_kind=False)


def test_voting_ends_after_a_disk_error_just_before_the_faults_end() -> None:
    token = "bloompy1:eNpljdEKwyAMRX-l5DmUuOKg3xJ8cNYxqWjR-P-z4sNgeQjcnHMJP2hXWu8bITNctkiQkBMga4NMK2FqMSKDhZ7h1beU5s0dfu3ntGnVneQmNRy-_HdcsfUD44ogwZ2AalQVTja0I9RzWjeGlJd6WeeX6N8C_Ysyfb4FHjiw"
    outcome = replay(right(voting.VOTING).test(), token)
    assert outcome.counts["disk"] == 1
    assert outcome.error is None


def test_two_leases_at_once_where_clocks_run_beyond_the_bound() -> None:
    """The search finds it; the bound of the holders is a tenth, clocks are wrong by half."""
    found = campaign(
        right(leases.LEASES).test(), runs=300, faults=Faults(partitions=1, partition_s=(0.5, 1.5), drift=0.5), shrink_runs=0, options={"trace": False}
    )
    assert found.failure is not None
    assert "one holder" in str(found.failure.outcome.error)
    assert found.runs < 150


@pytest.mark.campaign(size=4)
def test_members_agree_once_the_faults_end(seeds: Seeds) -> None:
    def test(sim: Simulation) -> None:
        for name in "abcd":
            sim.add(Membership, name, seeds=("a", "b"), interval_s=0.2, timeout_s=0.6, increment_s=0.2)
        sim.run(until=2)
        sim.calm()
        sim.run(for_s=4)
        for node in sim:
            assert {row.member for row in node.live} == set("abcd")
        sim["c"].crash()
        sim.run(for_s=3)
        for node in sim.up:
            assert {row.member for row in node.live} == set("abd")

    check_under_faults(test, Faults.mix(crashes=2), seeds, every_kind=False)


@pytest.mark.campaign(size=4)
def test_the_accrual_detector_is_complete_under_faults(seeds: Seeds) -> None:
    def test(sim: Simulation) -> None:
        for name in "abc":
            sim.add(AccrualFailureDetector, name, peers=tuple("abc"), interval_s=0.2, first_gap_s=0.2)
        sim.run(until=3)
        sim.calm()
        sim["c"].crash()
        sim.run(for_s=8)
        for node in sim.up:
            assert "c" in {row.peer for row in node.suspected}

    check_under_faults(test, Faults.mix(), seeds, every_kind=False)
