"""Clocks that are set while a node runs, forwards and backwards."""
# ruff: noqa: B015

from itertools import pairwise

import pytest

from bloompy import Bloom, invariant, periodic, rule, table
from bloompy.errors import InvariantViolation, UsageError
from bloompy.sim import Decision, Faults, Schedule, Simulation
from bloompy.testing.fault_search.campaign import campaign
from bloompy.testing.fault_search.running import plan_of, run_once
from tests.pooled_simulations import close_simulations, simulation

JUMPS = Faults(skew_s=60, clock_jumps=3)


class Beating(Bloom):
    beat = periodic(1.0)
    newest = table("-> at: float")

    @rule
    def stamp(self):
        self.newest <+- (self.now for _ in self.beat)


class Stamper(Beating):
    """Believes that its clock never goes back."""

    @invariant
    def stamps_grow(self):
        (n for n in self.newest if self.now < n.at)


def stamps(sim):
    sim.add(Stamper, "a")
    sim.run(for_s=20)


def errors_s(sim, address, seconds):
    """Run the simulation, and return the error of a clock after each half second."""
    errors = []
    for _ in range(2 * seconds):
        sim.run(for_s=0.5)
        errors.append(round(sim[address].own_clock.now() - sim.now, 5))
    return errors


def jumps_of(sim):
    return [decision for decision in sim.schedule.decisions if decision.kind == "jump"]


@pytest.mark.slow
@pytest.mark.campaign(size=30)
def test_clocks_jump_both_ways_within_the_limits_and_the_schedule_repeats_that(seeds):
    directions = set()
    for seed in seeds:
        sim = simulation(seed, faults=JUMPS)
        sim.add(Beating, "a")
        errors = errors_s(sim, "a", 30)
        assert max(map(abs, errors)) <= 60
        assert len(jumps_of(sim)) <= 3
        directions |= {later > earlier for earlier, later in pairwise(errors) if later != earlier}
        again = simulation(seed, schedule=Schedule.decode(sim.schedule.encode()))
        again.add(Beating, "a")
        assert errors_s(again, "a", 30) == errors
        assert again.trace.digest == sim.trace.digest
        close_simulations()
    assert directions == {True, False} or not seeds.are_fixed


@pytest.mark.slow
def test_no_clock_jumps_at_a_spared_node_or_after_the_faults_have_ended():
    jump_count = 0

    def test(sim):
        nonlocal jump_count
        sim.add(Beating, "a")
        sim.add(Beating, "spared")
        assert set(errors_s(sim, "spared", 5)) == {0}
        sim.calm()
        assert len(set(errors_s(sim, "a", 5))) == 1
        jump_count += len(jumps_of(sim))

    campaign(test, runs=20, faults=Faults(skew_s=60, clock_jumps=3, spare="spared")).check()
    assert jump_count > 10


def test_a_clock_jumps_while_its_node_is_down():
    sim = Simulation(schedule=Schedule((Decision("jump", ("a", 0), [1.2, -5.0, None]),)))
    sim.add(Beating, "a").crash()
    assert errors_s(sim, "a", 2) == [0, 0, -5, -5]


@pytest.mark.slow
def test_a_campaign_finds_stamps_that_go_back_and_shrinks_the_faults():
    outcome = campaign(stamps, runs=20, faults=JUMPS).failure.outcome
    assert isinstance(outcome.error, InvariantViolation)
    assert len(outcome.schedule.decisions) <= 2  # The clock goes back; it may first have gone ahead.
    assert jumps_of(outcome.sim)


def test_a_kept_token_with_a_jump_repeats_its_run():
    plan = plan_of("bloompy1:eNqLNtCJjlbKKs0tUNKJVkpU0jGI1Yk20jPV0TU00DPQySvNyYkFAgDUHAri")
    assert [decision.words for decision in plan.schedule.decisions] == ["the clock of a jumps at 2.5 s, and then is 10 s slow"]
    assert isinstance(run_once(stamps, seed=plan.seed, schedule=plan.schedule).error, InvariantViolation)


def test_a_campaign_without_jumps_says_so():
    result = campaign(stamps, runs=5, faults=Faults(skew_s=60))
    assert result.failure is None
    assert "no clock jumped, because the faults have no clock_jumps" in result.coverage


class TimerStamper(Beating):
    @rule
    def stamp(self):
        self.newest <+- (b.time for b in self.beat)


class Counting(Beating):
    recent = table("no", ttl_s=2)

    @rule
    def stamp(self):
        self.recent <= (b.no for b in self.beat)


@pytest.mark.parametrize(
    ("program", "faults", "has_remark"),
    [(Beating, Faults.mix(), True), (TimerStamper, Faults.mix(), True), (Beating, Faults(drift=0.1), False), (Counting, Faults.mix(), False)],
)
def test_a_campaign_says_if_rules_read_a_clock_that_is_never_wrong(program, faults, has_remark):
    def test(sim):
        sim.add(program, "a")
        sim.run(for_s=3)

    assert ("rules read the clock, but no random fault disturbed it" in campaign(test, runs=5, faults=faults).coverage) == has_remark


def test_jumps_need_a_limit():
    with pytest.raises(UsageError, match="clock_jumps=1: a clock cannot jump"):
        Faults(clock_jumps=1)
