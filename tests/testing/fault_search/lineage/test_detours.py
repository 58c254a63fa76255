"""The lineage-driven search finds failures that need a detour, and its verdicts stay true when it searches for them."""

from __future__ import annotations

from functools import partial

import pytest

from bloompy.sim import Faults, Simulation
from bloompy.sim.provenance import cluster_of
from bloompy.testing.fault_search.lineage.cuts import Cut
from bloompy.testing.fault_search.lineage.fault_enumeration import FaultSetSimulation
from bloompy.testing.fault_search.lineage.fault_formulas import (
    CrashFault,
    FaultBounds,
    FormulaFactory,
    MessageLeaf,
    NodeAliveLeaf,
    OmissionFault,
    Outage,
)
from bloompy.testing.fault_search.lineage.reactions import Action, behavior_of, reactions
from bloompy.testing.fault_search.lineage.search import lineage_driven
from tests.testing.fault_search.lineage.cases import DETOURS, Case, search
from tests.testing.fault_search.lineage.programs.broadcast import Redundant
from tests.testing.fault_search.lineage.programs.detours import relay
from tests.testing.fault_search.lineage.scenarios import broadcast

A_TO_B = frozenset([("a", "b")])


def assert_needs_each_fault(case: Case, faults: frozenset) -> None:
    for fault in faults:
        case.test(FaultSetSimulation(faults - {fault}, 0))


@pytest.mark.slow
@pytest.mark.campaign(size=2)
def test_a_failure_behind_a_detour_is_found(seeds):
    for case in seeds.cases(DETOURS):
        result = search(case, max_runs=case.runs)
        assert result.found, f"{case.name}: {result}"
        assert result.confirmed
        assert all(fault.time < case.end_of_faults_s for fault in result.faults)
        assert sum(isinstance(fault, CrashFault) for fault in result.faults) <= case.crashes
        assert sorted({decision.kind for decision in result.schedule.decisions}) == list(case.kinds)
        assert_needs_each_fault(case, result.faults)


@pytest.mark.slow
@pytest.mark.campaign(size=1)
def test_a_repaired_protocol_is_neither_blamed_nor_called_proved(seeds):
    for case in seeds.cases(DETOURS):
        test = partial(case.test, repaired=True)
        result = lineage_driven(test, end_of_faults_s=case.end_of_faults_s, crashes=case.crashes, max_runs=200)
        assert (result.found, result.complete, bool(result)) == (False, False, False), f"{case.name}: {result}"
        assert result.runs == 200


@pytest.mark.slow
@pytest.mark.parametrize("options", [{}, {"faults": Faults(delay=0.1)}], ids=["too few runs", "no proof"])
def test_detours_keep_to_the_limits_and_repeat(options):
    test = broadcast(Redundant, until_s=2.5)
    first = lineage_driven(test, end_of_faults_s=1.5, crashes=1, max_runs=70, **options)
    assert (first.found, first.complete, first.runs) == (False, False, 70)
    assert [trial.end for trial in first.trials if not trial.faults].count("the outcome is there") == 2, "the detours have begun"
    for trial in first.trials:
        assert all(fault.time < 1.5 for fault in trial.faults)
        assert sum(isinstance(fault, CrashFault) for fault in trial.faults) <= 1
    assert lineage_driven(test, end_of_faults_s=1.5, crashes=1, max_runs=70, **options).trials == first.trials


@pytest.mark.slow
def test_detours_lose_nothing_without_omissions():
    result = lineage_driven(broadcast(Redundant, until_s=2.5), end_of_faults_s=1.5, crashes=1, omissions=False, faults=Faults(delay=0.1))
    assert not result.found
    assert {type(fault) for trial in result.trials for fault in trial.faults} == {CrashFault}


def behavior(test, *faults):
    sim: Simulation = FaultSetSimulation(frozenset(faults), 0)
    test(sim)
    return behavior_of(sim.trace.events, cluster_of(sim).program_of, ())


@pytest.mark.slow
def test_a_timeout_is_a_reaction_and_a_delay_is_not():
    faultless = behavior(relay)
    assert not reactions(behavior(relay, OmissionFault("a", "b", 5.0)), faultless)
    silence = Outage(frozenset([("b", "a")]), 0.0, 6.0)
    assert Action("r", "insert", "log", ("e",)) in reactions(behavior(relay, silence), faultless)


def test_a_cut_covers_retries_and_then_crashes_their_sender():
    formulas = FormulaFactory()
    points = {"a": [1.0, 2.0, 3.0]}

    def sent_at(time):
        message = [formulas.leaf(MessageLeaf("a", "b", time))] if time < 4 else []
        return formulas.every([*message, formulas.leaf(NodeAliveLeaf("a", time))])

    [first] = Cut(frozenset(), FaultBounds(4.0, 1, True)).successors(sent_at(1.0), points)
    assert first.plan == {OmissionFault("a", "b", 1.0)}
    [second] = first.successors(sent_at(2.0), points)
    assert Outage(A_TO_B, 1.0, 4.0) in second.plan
    [third] = second.successors(sent_at(4.0), points)
    assert {Outage(A_TO_B, 1.0, 4.0), CrashFault("a", 3.0)} <= third.plan
