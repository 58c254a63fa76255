"""Each line of a report is true: for realistic bugs, for programs with calls and amounts, for clusters, and for models."""

from __future__ import annotations

import re

import pytest

from bloompy.errors import UsageError
from bloompy.inspection.ui import save
from bloompy.inspection.ui.run.view import saved_answers
from bloompy.sim import Decision, Faults, Schedule
from bloompy.testing.fault_search.pages.outcome_conversion import case_of
from bloompy.testing.fault_search.running import Plan, run_once
from bloompy.testing.model_checker import Model
from tests.bugs.measuring import NAMES
from tests.bugs.reports import judged_report
from tests.inspection.failures.judge import programs
from tests.inspection.failures.judge.verdict import judged_run, model_objections
from tests.testing.model_checker.random_clusters import random_cluster
from tests.testing.model_checker.test_reports import CASES

FAULTS = Faults(drop=0.15, duplicate=0.3, delay=0.3, delay_s=(0, 0.5), corrupt=0.05, crashes=1, forever=0.3, pauses=1, partitions=1, skew_s=2)


def true_report(test, *faults):
    outcome, text, objections = judged_run(test, Plan(schedule=Schedule(faults)))
    assert outcome.failed
    assert objections == [], text
    return text


@pytest.mark.slow
@pytest.mark.campaign(size=1)
def test_realistic_bugs(seeds):
    for name in seeds.cases(sorted(NAMES, key=lambda name: name != "key_value_stores.overtaken_fill")):
        assert judged_report(name)[1] == [], name


@pytest.mark.slow
@pytest.mark.campaign(size=len(programs.SMALL))
def test_random_faults_that_are_not_shrunk(seeds):
    tests = [*programs.SMALL.values(), programs.group]
    for seed in seeds:
        _, text, objections = judged_run(tests[seed % len(tests)], Plan(seed=seed, faults=FAULTS))
        assert objections == [], (seed, text)


@pytest.mark.slow
@pytest.mark.parametrize("kind", programs.AMOUNTS)
def test_different_amounts_are_no_repeats_and_no_time_stamps(kind):
    text = true_report(programs.bank(kind))
    assert not re.search(r"(spent|fee)[(:].* times until|only time stamps", text)
    assert ("sends debit(amount=1.0) to b [charge] (7 times until 7 s)" in text) == (kind == "growing as the clock in sum")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("test", "phrase"),
    [
        (programs.local_calls, "4 inputs: do(item='x -> y') at a (0 s), do(item=1) at a (0 s), do(item=1) at a/b (1 s)"),
        (programs.remote_call, "reply(item='x -> y') from b → answers a call"),
        (programs.calling_main, "6 inputs: "),
        (programs.callback, "reply(item=1) from b → runs a callback"),
        (programs.equal_messages, "tell(item=1) from b → no table changes\n"),
        (programs.one_message_in_a_tick, "tell(item=1) from a (sent at 0.1 s)"),
        (programs.message_for_another_node, "Faults in this run:\n  only the faults that the test causes itself"),
        (programs.message_to_itself, "a sent it to itself in tick 1"),
        (programs.forgotten_input, "restarts without price(item=pen, amount=0.12345)\n"),
        (programs.last_digits, "b has price(item='pen', amount=0.30000000000000004); a does not"),
        (programs.failing_input, "2 inputs: divide(by=3) at a (0 s), divide(by=0) at a (0.1 s)"),
    ],
)
def test_small_programs(test, phrase):
    assert phrase in true_report(test)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("faults", "phrase"),
    [
        ([Decision("crash", ("b", "tick", 1), [None, "crash"])], "and stays down until 2.1 s\n"),
        ([Decision("crash", ("b", "tick", 1), [9, "crash"])], "and stays down until 2.1 s\n"),
        ([Decision("partition", (0,), [1, 9, ["a"], ["b"], False])], "between 1 s and 2.1 s\n"),
        ([Decision("pause", ("a", 0), [2.5, 0.1])], "(planned, but it never begins)"),
        ([Decision("duplicate", ("a", "c", 1), 1.0), Decision("partition", (0,), [0.9, 2, ["a"], ["c"], False])], "only one copy"),
    ],
)
def test_a_fault_is_described_as_it_has_happened(faults, phrase):
    text = true_report(programs.equal_messages, *faults)
    assert phrase in text
    assert "(lost)" not in text


@pytest.mark.slow
@pytest.mark.parametrize("test", [programs.message_for_another_node, programs.one_message_in_a_tick, programs.message_to_itself])
def test_a_report_is_true_whichever_tick_a_crash_follows(test):
    for node in run_once(test).sim.members.values():
        for tick in range(1, node.tick_count + 1):
            crash = Decision("crash", (node.address, "tick", tick), [0.01, "crash"])
            _, text, objections = judged_run(test, Plan(schedule=Schedule((crash,))))
            assert objections == [], text


@pytest.mark.slow
@pytest.mark.campaign(size=1)
def test_a_cluster_has_a_report_and_a_page_whatever_hits_the_requests_of_its_client(seeds, tmp_path):
    for test in seeds.cases(list(programs.CLUSTERS.values())):
        sim = run_once(test).sim
        request = [event for event in sim.trace if event.kind == "send" and event.node == sim["clients"].address][-3]
        client, server, ordinal = request.frame_point
        hits = {"drop": True, "corrupt": 1, "duplicate": 0.001, "delay": 0.01}
        faults = [Decision(kind, (client, server, ordinal + i), value) for i, (kind, value) in enumerate(hits.items())]
        faults.append(Decision("partition", (0,), [request.time + 0.01, request.time + 0.02, [client], [server], False]))
        outcome, text, objections = judged_run(test, Plan(schedule=Schedule(tuple(faults))))
        assert isinstance(outcome.error, AssertionError)
        assert objections == [], text
        assert re.search(r"\) from clients to \w+(, sent at [^,]+,)? is lost", str(saved_answers(case_of(outcome))))
        assert save(outcome, tmp_path / "run.html").stat().st_size


@pytest.mark.slow
@pytest.mark.campaign(size=len(CASES))
def test_each_kind_of_counterexample(seeds):
    for name in seeds.cases(list(CASES)):
        make, _ = CASES[name]
        assert model_objections(make().explore().counterexample) == [], name


def test_a_message_that_a_model_delivers_twice_is_a_fault():
    model = Model(network="set", atomic=True)
    for name in "ab":
        model.add(programs.Counting, name)
    model.input("a", "offer", ("b", "x; y"))
    model.always("once", lambda view: all(row.times < 2 for row in view["b"].heard))
    counterexample = model.explore().counterexample
    assert model_objections(counterexample) == []
    assert "Faults in this run:\n  step 3: tell(to=b, item='x; y') arrives again\n" in str(counterexample.report())


def test_a_timer_that_defers_a_change_is_not_left_out_as_idle():
    model = Model(until_s=2)
    model.add(programs.Ticking, "a")
    model.always("never rings", lambda view: not view["a"].rung)
    counterexample = model.explore().counterexample
    assert model_objections(counterexample) == []
    assert "a gets timer beat" in str(counterexample)


@pytest.mark.slow
@pytest.mark.campaign(size=4)
def test_counterexamples_of_random_models(seeds):
    for seed in seeds:
        try:
            counterexample = random_cluster(seed, timed=bool(seed % 2), extras=True).explore(max_states=100, walks=3).counterexample
        except UsageError:  # An atomic node never finishes its work.
            continue
        assert counterexample is None or model_objections(counterexample) == [], seed
