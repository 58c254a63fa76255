"""Some faults of a campaign outlast the timeouts of the program, and its runs are long enough for that."""

from functools import partial

import pytest

from bloompy import Bloom, param, periodic, rule, table
from bloompy.errors import ClusterViolation, InvariantViolation
from bloompy.sim import Faults, Simulation
from bloompy.testing import random_faults
from bloompy.testing.fault_search.campaign import campaign
from bloompy.testing.fault_search.nemesis import fault_planner
from bloompy.testing.fault_search.nemesis.timeout_lengths import timeouts_of
from bloompy.testing.fault_search.running import replay
from tests.bugs.consensus import snapshot_anchor
from tests.testing.fault_search.nemesis.impatient_programs import TIMEOUTS_S, Caller, Lock, Payments, Voter, WithAge, WithTimers

pytestmark = pytest.mark.slow

PROGRAMS = [Payments, *TIMEOUTS_S]


def described(model, program, repaired=False):
    for name in "cp":
        model.add(program, name, repaired=repaired)
    model.input("p", "begin", 17)
    model.leads_to("decided", lambda view: bool(view["p"].voted), lambda view: bool(view["p"].outcome))


def locking(model):
    for name in "abc":
        model.add(Lock, name)
    for name in "ab":
        model.input(name, "want", 1)


def driven(sim, program, repaired=False, end="must"):
    _, voter = (sim.add(program, name, store=True, repaired=repaired) for name in "cp")
    voter.begin.insert(17)
    sim.run(for_s=3)
    assert sim.now == 3
    if end == "must":
        sim.must(lambda: len(voter.outcome) >= len(voter.voted), within_s=40)
    elif end == "calm":
        sim.calm()
        sim.run(until=5)


@pytest.mark.parametrize("program", [Voter, *TIMEOUTS_S])
def test_a_timeout_is_found_however_it_is_written_and_also_at_a_node_that_is_down(program):
    sim = Simulation()
    sim.add(program, "p", store=True).crash()
    assert timeouts_of(sim.hosts.values())[-1].length_s == TIMEOUTS_S.get(program, 0.5)


def test_a_limit_of_a_log_with_terms_is_no_timeout():
    sim = Simulation()
    sim.add(snapshot_anchor.Repaired, "a", store=True)
    assert timeouts_of(sim.hosts.values())[-1].length_s == 1  # An election begins after 0.5 to 1 s.


@pytest.mark.campaign(size=2)
def test_the_default_test_of_a_model_finds_the_bug_and_passes_the_repair(seeds):
    for program in seeds.cases(PROGRAMS):
        with pytest.raises(InvariantViolation, match=r"all_agree|booked_once"):
            random_faults(given={"program": program}, processes=1)(described)()
        random_faults(given={"program": program, "repaired": True}, processes=1)(described)()


@pytest.mark.parametrize("timeout_s", [0.8, 40])
def test_a_held_answer_arrives_between_a_retry_and_its_answer(timeout_s):
    def calling(model, repaired):
        for name in "cp":
            model.add(Caller, name, timeout_s=timeout_s, repaired=repaired)
        model.input("p", "begin", 1)
        model.always("answers match", lambda view: all(t.asked == t.answered for t in view["p"].taken))

    only_delays = Faults.mix(drop=0, duplicate=0, crashes=0, pauses=0, partitions=0)
    with pytest.raises(ClusterViolation, match="answers match"):
        random_faults(given={"repaired": False}, faults=only_delays, processes=1)(calling)()
    random_faults(given={"repaired": True}, processes=1)(calling)()


@pytest.mark.parametrize("period_s", [2, 5])
def test_an_outlasting_fault_lasts_until_the_next_beat_can_notice_the_timeout(period_s, monkeypatch):
    # A period counts as a timeout, too. With these settings, the faults that aim at it are shorter than the lease.
    monkeypatch.setattr(fault_planner, "_OUTLAST_FACTORS", {1.1: 1})
    monkeypatch.setattr(fault_planner, "_SPREAD_INPUTS_CHANCE", 0)

    class Lease(Bloom):
        lease_s = param(10.0)
        beat = periodic(period_s)
        expired = table("at: float")

        @rule
        def expire(self):
            self.expired <= (self.now for _ in self.beat if self.now > self.lease_s)

    test = random_faults(lambda model: model.add(Lease, "a"))
    planner = fault_planner.FaultPlanner(campaign(test, runs=1, faults=Faults()).survey, Faults.mix())
    lengths_s = [planner.as_outlasting(planner.plan(seed, ()), seed).outlast_s for seed in range(30)]
    for_the_lease = [length_s for length_s in lengths_s if length_s > 10]
    assert min(for_the_lease) > 10 + period_s


def test_inputs_also_come_after_a_timeout_unless_the_test_gives_their_time():
    with pytest.raises(InvariantViolation, match="one_holder"):
        random_faults(processes=1)(locking)()
    random_faults(for_s=3, processes=1)(locking)()


def test_a_failure_in_overtime_shrinks_and_replays_and_the_repair_keeps_its_times():
    test = partial(driven, program=WithAge)
    outcome = campaign(test, processes=1).failure.outcome
    assert [decision.kind for decision in outcome.schedule.decisions][:-1] == ["must_overtime"]
    assert replay(test, outcome.word).kind == outcome.kind
    campaign(partial(test, repaired=True), runs=40, processes=1).check()


@pytest.mark.parametrize(
    ("program", "faults"),
    [(Voter, Faults.mix()), (WithTimers, Faults.mix(until_s=3)), (WithTimers, Faults(partitions=1, pauses=1, delay=0.2))],
)
def test_no_run_is_longer_without_a_long_timeout_or_with_limits_for_the_faults(program, faults):
    assert campaign(partial(driven, program=program), runs=30, faults=faults, processes=1).survey.longest_exposed_s == 3


def test_a_callback_of_the_test_never_runs_in_overtime():
    def test(sim):
        sim.at(4, lambda: sim.is_calm or pytest.fail("the faults have not ended"))
        driven(sim, WithAge)
        sim.run(for_s=2)

    campaign(test, runs=30, processes=1).check()
