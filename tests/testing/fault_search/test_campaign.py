"""Campaigns find what orders and faults break, shrink it, and show it again; right programs pass."""

from __future__ import annotations

import re
from functools import partial

import pytest
from attrs import evolve
from hypothesis import given, settings
from hypothesis import strategies as st

from bloompy import Bloom, errors, invariant, rule, scratch, table
from bloompy.sim import Decision, Faults, Schedule
from bloompy.sim.vacuity.failure_comparison import kind_of
from bloompy.testing.fault_search.campaign import Campaign, campaign
from bloompy.testing.fault_search.running import Plan, check_deterministic, plan_of, replay, run_once
from bloompy.testing.fault_search.shrink_candidates import candidates, complexity
from bloompy.testing.fault_search.shrinking import is_change, shrink
from bloompy.testing.strategies import schedules
from tests.sim.programs import Journal, Ping


def talking(sim, right=lambda said, heard: set(said) <= set(heard), most=8):
    """`a` tells `b` some texts, one after the other, and what `b` has heard in the end is right; by default all of it."""
    a, b = sim.add(Ping, "a"), sim.add(Ping, "b")
    said = []
    for text in sim.operations(most, str):
        if a.up:
            said.append(text)
            a.put.insert(("b", text))
        sim.run(for_s=0.01)
    sim.run(for_s=1)
    assert not b.up or right(said, [row.text for row in sorted(b.got)])


def journaling(sim):
    """What `a` has kept it has seen, at least the sixth item: wrong where it crashes, since `seen` is not on its disk."""
    a = sim.add(Journal, "a")
    for item in sim.operations(8, str):
        if a.up:
            a.put.insert(item)
        sim.run(for_s=0.1)
    sim.settle()
    assert not a.up or "5" not in a.kept or "5" in a.seen


LOST = Schedule(tuple(Decision("drop", ("a", "b", number), True) for number in range(1, 9)))


def changes(outcome):
    return [one for one in outcome.schedule.decisions if is_change(one)]


# --- campaigns --------------------------------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.parametrize(("test", "faults", "operations", "fault"), [
    (talking, Faults(drop=0.1), 1, "the 1st frame from a to b is lost"),
    (partial(talking, right=lambda said, heard: len(heard) == len(set(heard))), Faults(duplicate=0.05), 1,
     "the 1st frame from a to b arrives a second time, 0.01 s later"),
    (partial(talking, right=lambda said, heard: heard == said), Faults(), 2,  # PCT reorders without any fault
     "the 1st frame from a to b takes 0.1 s longer"),
    (journaling, Faults.mix(), 1, "a crashes after its 1st tick and restarts at once"),
], ids=["loss", "repetition", "order", "crash"])  # fmt: skip
def test_a_campaign_finds_what_breaks_a_protocol_and_shrinks_it(test, faults, operations, fault):
    found = campaign(test, runs=300, faults=faults).failure
    left = found.outcome.schedule
    assert ([one.words for one in changes(found.outcome)], 8 - sum(one.kind == "skip" for one in left.decisions)) == ([fault], operations)
    assert (found.complete, found.outcome.kind) == (True, found.before.kind)
    again = replay(test, found.outcome.word)
    assert (again.kind, again.schedule, again.sim.trace.digest) == (found.outcome.kind, left, found.outcome.sim.trace.digest)


@pytest.mark.slow
def test_a_right_protocol_passes_and_what_happened_is_counted():
    found = campaign(partial(talking, right=lambda said, heard: set(heard) <= set(said)), runs=40)
    assert (found.runs, found.failure, found.never_injected) == (40, None, ())
    found.check()
    assert str(found).startswith("sampled 40 runs\n40 runs in ")
    assert f"crash {found.counts['crash']}" in str(found)


def test_the_first_run_meets_no_fault_and_others_are_put_into_rare_orders():
    plans = []

    def test(sim):
        plans.append((sim.seed, bool(sim.faults.kinds), sim.order))

    campaign(test, runs=4, first_seed=10)
    assert plans == [(10, False, "latency"), (11, True, "latency"), (12, True, "pct"), (13, True, "latency")]


def test_a_state_that_no_run_reached_fails_a_campaign():
    def test(sim):
        sim.sometimes("seed 3", sim.seed == 3)
        sim.sometimes("seed 9", sim.seed == 9)

    found = campaign(test, runs=5, faults=Faults())
    assert dict(found.reached) == {"seed 3": 1, "seed 9": 0}
    with pytest.raises(errors.NeverReached, match=r"5 runs never reached sometimes\('seed 9'\)") as caught:
        found.check()
    assert caught.value.names == ("seed 9",)


def test_a_campaign_that_injected_nothing_fails():
    found = campaign(lambda sim: None, runs=3, faults=Faults(drop=0.5, crashes=1))
    with pytest.raises(errors.InjectedNothing, match="no fault of the kind drop, crash happened in 3 runs"):
        found.check()
    found.counts["drop"] = 1
    found.check(every_kind=False)
    with pytest.raises(errors.InjectedNothing, match="no fault of the kind crash"):
        found.check()


def test_a_failing_run_comes_before_what_is_lacking():
    def test(sim):
        sim.sometimes("never", False)
        raise ValueError("wrong")

    with pytest.raises(ValueError, match="wrong"):
        campaign(test, runs=3).check()


@pytest.mark.slow
def test_the_error_of_a_campaign_says_how_to_repeat_its_run():
    found = campaign(talking, faults=Faults(drop=0.5))
    for _ in range(2):
        with pytest.raises(AssertionError) as raised:
            found.check()
    [note] = raised.value.__notes__
    assert replay(talking, note.split()[-1]).failed


def test_a_time_limit_ends_a_campaign_between_two_runs_which_are_told_one_by_one():
    told = []
    found = campaign(lambda sim: None, runs=1000, time_limit_s=0.0, on_run=lambda found: told.append(found.runs))
    assert (found.runs, told, found.out_of_time) == (1, [1], True)
    assert re.fullmatch(r"sampled 1 of 1,000 runs before the time limit; .*\n1 of 1,000 runs in \S+ s, 0 frames; no faults; stopped at its time limit", str(found))
    assert not campaign(lambda sim: None, runs=1, time_limit_s=0.0).out_of_time
    assert str(Campaign(runs=1, seconds=0.25)) == "1 run in 0.25 s, 0 frames; no faults"


def test_skipping_is_no_failure():
    def test(sim):
        pytest.skip("not here")

    with pytest.raises(pytest.skip.Exception, match="not here"):
        campaign(test, runs=3)
    assert run_once(lambda sim: pytest.fail("there")).failed


# --- shrinking --------------------------------------------------------------------------------------------------


def of_decisions(needed, **settings):
    """A test that fails if all that is needed is in its schedule, and takes whatever else is in it."""

    def test(sim):
        sim._decisions._taken.update(sim._decisions._given)
        there = {(one.kind, one.at) for one in sim.schedule.decisions}
        assert not needed <= there

    return test


@pytest.mark.slow
@settings(max_examples=15)
@given(schedules(most=8), st.data())
def test_what_is_not_needed_is_left_out(schedule, data):
    needed = data.draw(st.sets(st.sampled_from([(one.kind, one.at) for one in schedule.decisions])) if len(schedule) else st.just(set()))
    shrunk = shrink(of_decisions(needed), run_once(of_decisions(needed), schedule=schedule))
    assert {(one.kind, one.at) for one in shrunk.outcome.schedule.decisions} == needed
    assert shrunk.complete
    assert shrunk.repeats


def test_two_that_go_only_together_are_left_out_together():
    def test(sim):
        sim._decisions._taken.update(sim._decisions._given)
        there = [one.at[0] for one in sim.schedule.decisions]
        assert "c" not in there or ("a" in there) != ("b" in there)

    schedule = Schedule(tuple(Decision("skew", (name,), 0.1) for name in "abc"))
    assert [one.at for one in shrink(test, run_once(test, schedule=schedule)).outcome.schedule.decisions] == [("c",)]


@pytest.mark.slow
@pytest.mark.campaign(size=5)
def test_draws_and_operations_of_the_test_shrink(seeds):
    def test(sim):
        numbers = [sim.integer(5, 1000) for _ in range(5)]
        done = list(sim.operations(20, lambda i: i))
        assert not (max(numbers) >= 300 and {7, 11} <= set(done))

    for seed in seeds:
        outcome = run_once(test, seed=seed)
        if not outcome.failed and not seeds.are_fixed:  # All five numbers may be small.
            continue
        assert outcome.failed
        shrunk = shrink(test, outcome).outcome
        assert [one.value for one in shrunk.schedule.decisions if one.kind == "draw"] == [295]
        assert sum(one.kind == "skip" for one in shrunk.schedule.decisions) == 18


@pytest.mark.slow
def test_many_lost_frames_become_one_partition():
    test = partial(talking, right=lambda said, heard: len(said) < 4 or heard)
    [found] = changes(shrink(test, run_once(test, schedule=LOST)).outcome)
    assert found.kind == "partition"


@pytest.mark.slow
def test_a_fault_comes_as_early_as_it_can():
    test = partial(talking, right=lambda said, heard: len(said) < 8 or heard == said)
    late = Schedule((Decision("drop", ("a", "b", 7), True),))
    assert shrink(test, run_once(test, schedule=late)).outcome.schedule.words() == ["the 1st frame from a to b is lost"]


def test_a_failure_that_does_not_repeat_is_kept_as_it_was():
    runs = []

    def test(sim):
        runs.append(sim)
        assert len(runs) > 1

    outcome = run_once(test)
    shrunk = shrink(test, outcome)
    assert (shrunk.repeats, shrunk.outcome, shrunk.runs) == (False, outcome, 1)


def test_shrinking_is_bounded():
    outcome = run_once(talking, schedule=LOST)
    few = shrink(talking, outcome, runs=3)
    assert (few.runs, few.complete, few.repeats) == (3, False, True)
    assert not shrink(talking, outcome, time_limit_s=-1.0).complete


@pytest.mark.slow
@given(schedules(kinds=["drop", "delay", "duplicate", "partition", "crash", "pause", "skew", "jump", "corrupt"], most=6))
def test_simpler_values_are_values_of_the_same_kind(schedule):
    for one in schedule.decisions:
        for value in candidates(one):
            assert type(value) is type(one.value) or one.kind in ("drift", "skew")
            assert Schedule.decode(Schedule((evolve(one, value=value),)).encode()).decisions[0].value == value
            if one.kind == "partition":
                start, end, group, other, _ = value
                assert end is None or start < end
                assert group
                assert other


def test_values_that_are_easier_to_read_weigh_less():
    pairs = [(0, 1), (1, 9), (9, 10), (299, 300), (999, 1000), (0.1, 0.123), (1.0, 1.5), (None, 0.1), ([1.0, "crash"], [1.0, "power"])]
    assert [(simple, hard) for simple, hard in pairs if complexity(simple) >= complexity(hard)] == []


# --- the same failure -------------------------------------------------------------------------------------------


class Watched(Bloom):
    put = table("k -> v: int")
    high = scratch("k")
    low = scratch("k")

    @rule
    def sort(self):
        self.high <= ((p.k,) for p in self.put if p.v > 10)
        self.low <= ((p.k,) for p in self.put if 100 // p.v < 0)

    @invariant
    def none_high(self):
        self.high

    @invariant
    def none_low(self):
        self.low


def failing(value):
    def test(sim):
        sim.add(Watched, "a").put.insert(("k", value))
        sim.settle()

    return run_once(test)


def test_the_kind_of_a_failure_is_its_class_and_place():
    high, low, raised = failing(11), failing(-5), failing(0)
    assert high.kind[0] == low.kind[0] == "bloompy.errors.InvariantViolation"
    assert "none_high" in high.kind[1]
    assert "none_low" in low.kind[1]
    assert raised.kind[-1].endswith(f"test_campaign.py:{Watched.program_ir.rules[1].span.line}")
    assert "ZeroDivisionError" in str(raised.kind)


def test_assertions_on_two_lines_differ():
    def test(sim):
        assert sim.seed != 1
        assert sim.seed != 2

    one, other = run_once(test, seed=1), run_once(test, seed=2)
    assert one.kind[0] == other.kind[0] == "builtins.AssertionError"
    assert one.kind[1] != other.kind[1]
    assert kind_of(ValueError("never raised")) == ("builtins.ValueError", "")


# --- replay and determinism -------------------------------------------------------------------------------------


def test_a_word_carries_seed_and_schedule():
    outcome = run_once(talking, seed=23, faults=Faults.mix())
    plan = plan_of(outcome.word, options={"latency_s": 0.5})
    assert (plan.seed, plan.schedule, plan.options) == (23, outcome.schedule, {"latency_s": 0.5})
    assert plan_of(outcome.schedule.encode()) == Plan(schedule=outcome.schedule)
    with pytest.raises(errors.UsageError, match="'nonsense' is not a replay token"):
        plan_of("nonsense")


def test_a_test_that_uses_what_is_not_decided_is_found_out():
    state = []

    def test(sim):
        state.append(1)
        node = sim.add(Watched, "a")
        node.put.insert(("k", len(state)))
        sim.settle()

    with pytest.raises(errors.NotDeterministic, match=r"(?s)two runs with seed 7 differ: the first has\n.*put.*'k', 1.*and the second\n.*'k', 2"):
        check_deterministic(test, seed=7)
    assert check_deterministic(talking, seed=7, faults=Faults(drop=0.1)).sim.seed == 7


def test_a_test_that_fails_only_once_is_found_out():
    calls = []

    def test(sim):
        calls.append(sim)
        assert len(calls) != 2

    with pytest.raises(errors.NotDeterministic, match="the first passes and the second fails with AssertionError"):
        check_deterministic(test)


# --- traces -----------------------------------------------------------------------------------------------------


def test_a_campaign_keeps_a_trace_only_where_the_test_looks_at_it():
    looked = []

    def test(sim):
        sim.add(Watched, "a")
        sim.settle()
        if sim.seed >= 2:
            looked.append(len(sim.trace))

    found = campaign(test, runs=4, faults=Faults())
    assert found.runs == 4
    assert found.failure is None
    assert looked == [2, 2]  # seed 2 was run again with its trace, 3 at once


def test_a_test_that_swallows_the_lack_of_a_trace_is_run_again_all_the_same():
    def test(sim):
        sim.add(Watched, "a")
        sim.settle()
        try:
            seen = [event.kind for event in sim.trace]
        except Exception:
            seen = []
        assert "tick" not in seen

    found = campaign(test, runs=1)
    assert found.failure is not None
    assert found.failure.complete


@pytest.mark.slow
@pytest.mark.parametrize("bounds", [{}, {"shrink_runs": 0}, {"options": {"trace": False}}, {"options": {"trace": True}}])
def test_the_failing_run_has_its_trace(bounds):
    found = campaign(talking, runs=50, faults=Faults(drop=0.2), **bounds)
    assert len(found.failure.outcome.sim.trace) > 5


def test_only_the_same_failure_counts():
    def test(sim):
        sim._decisions._taken.update(sim._decisions._given)
        there = {one.at[0] for one in sim.schedule.decisions}
        if there == {"a"}:
            raise ValueError("another")
        assert "a" not in there

    schedule = Schedule((Decision("skew", ("a",), 0.1), Decision("skew", ("b",), 0.1)))
    shrunk = shrink(test, run_once(test, schedule=schedule))
    assert len(changes(shrunk.outcome)) == 2
    assert isinstance(shrunk.outcome.error, AssertionError)
