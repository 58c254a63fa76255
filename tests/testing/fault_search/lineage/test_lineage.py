"""Lineage-driven fault injection on the classic cases: what is wrong is found in few runs, what is right is told to be complete."""

from __future__ import annotations

from typing import Any

import pytest

from bloompy import Bloom, channel, periodic, rule, scratch, table
from bloompy.errors import OutcomeMissing, UsageError
from bloompy.sim import Simulation
from bloompy.testing.fault_search.lineage.fault_formulas import CrashFault
from bloompy.testing.fault_search.lineage.search import expect, lineage_driven
from tests.testing.fault_search.lineage.cases import CASES, RIGHT, Case, search
from tests.testing.fault_search.lineage.programs.broadcast import Acknowledged, Redundant, Retrying, Simple
from tests.testing.fault_search.lineage.programs.leading import Log
from tests.testing.fault_search.lineage.scenarios import broadcast, leading


def cases(some: list[Case]) -> list[Any]:
    """Return the cases as parameters. Those that take seconds are marked as slow."""
    return [pytest.param(case, id=case.name, marks=[pytest.mark.slow] * (case.takes_s > 0)) for case in some]


@pytest.mark.slow
@pytest.mark.parametrize("case", cases(CASES))
def test_a_counterexample_is_found_in_few_runs(case: Case):
    found = search(case)
    assert found.found, str(found)
    assert found.runs <= case.runs
    assert isinstance(found.error, OutcomeMissing)
    assert found.confirmed
    assert sorted({decision.kind for decision in found.schedule.decisions}) == list(case.kinds)
    assert all(one.time < case.end_of_faults_s for one in found.faults)
    assert len([one for one in found.faults if isinstance(one, CrashFault)]) <= case.crashes


@pytest.mark.slow
@pytest.mark.parametrize("case", cases(RIGHT))
def test_right_programs_are_complete(case: Case):
    found = search(case)
    assert not found.found, str(found)
    assert found.complete
    assert found.runs <= case.runs
    verdict, summary, *_ = str(found).splitlines()
    assert verdict.startswith("proved up to ")
    assert summary.startswith("no counterexample, all faults tried in")


def test_the_schedule_alone_gives_the_counterexample_again():
    found = lineage_driven(broadcast(Simple), end_of_faults_s=3.0)
    with pytest.raises(OutcomeMissing, match=r"b has no log\('hello'\)"):
        broadcast(Simple)(Simulation(schedule=found.schedule))
    assert found.schedule.words() == ["the 1st frame from a to b is lost"]
    assert "counterexample in run 2" in str(found)
    assert "was lost" in str(found.sim.why_not("b", "log", "hello"))


@pytest.mark.slow
def test_each_fault_of_a_counterexample_is_needed():
    test = leading(Log)
    found = lineage_driven(test, end_of_faults_s=0.35, crashes=1)
    assert len(found.schedule) > 1
    for number in range(len(found.schedule)):
        decisions = found.schedule.decisions
        test(Simulation(schedule=found.schedule.of(decisions[:number] + decisions[number + 1 :])))


@pytest.mark.slow
def test_the_search_is_the_same_every_time():
    one, other = (lineage_driven(broadcast(Retrying), end_of_faults_s=3.0) for _ in range(2))
    assert one.trials == other.trials


def test_a_test_that_fails_without_faults_is_its_own_counterexample():
    def test(sim: Simulation) -> None:
        sim.add(Simple, "a").said.insert(("x",))
        sim.run(until=1)
        expect(sim, "a", "log", "y")

    found = lineage_driven(test, end_of_faults_s=1.0)
    assert (found.runs, found.faults, len(found.schedule)) == (1, frozenset(), 0)
    assert "no fault is needed" in str(found)


def test_a_test_that_expects_nothing_is_refused():
    def test(sim: Simulation) -> None:
        sim.add(Simple, "a")
        sim.run(until=1)

    with pytest.raises(UsageError, match="the test expects nothing"):
        lineage_driven(test, end_of_faults_s=1.0)


def test_a_search_that_gives_up_says_so():
    found = lineage_driven(broadcast(Acknowledged), end_of_faults_s=3.0, crashes=1, max_runs=2)
    assert (found.runs, found.complete, found.exhausted, found.found) == (2, False, False, False)
    assert "not all faults tried" in str(found)
    assert "that remove what the outcome relies on were not tried" in str(found)


def test_a_node_that_is_down_owes_nothing():
    sim = Simulation()
    sim.add(Redundant, "a")
    sim.run(until=1)
    sim["a"].crash()
    expect(sim, "a", "log", "never")


class Watches(Bloom):
    """Says every second whether the other is well: it is unless it was not heard for long."""

    watched = table("address")
    beat = channel("@to, sender")
    heard = table("sender -> time")
    again = periodic(1.0)
    silent = scratch("address")
    suspect = scratch("address")
    well = table("no")

    @rule
    def go(self):
        self.beat <~ (("b", self.me) for t in self.again if self.me == "a")
        self.heard <+- ((b.sender, self.now) for b in self.beat)
        self.silent <= ((w.address,) for t in self.again for w in self.watched
                        if not any(h.sender == w.address and t.time - h.time < 2.5 for h in self.heard))
        self.suspect <= self.silent
        self.well <= ((t.no,) for t in self.again if t.no > 2 for w in self.watched if w.address not in self.suspect)


@pytest.mark.slow
def test_what_kept_something_absent_is_support_as_well():
    def test(sim: Simulation) -> None:
        sim.add(Watches, "a")
        sim.add(Watches, "b").watched.insert(("a",))
        sim.run(until=3.5)
        expect(sim, "b", "well", 3)

    found = lineage_driven(test, end_of_faults_s=9.0)
    assert found.found
    assert found.runs <= 4
    assert found.schedule.words() == ["the 1st frame from a to b is lost", "the 2nd frame from a to b is lost"]
