"""A simulation plays the description of a model: its views, workload, properties, reports and refusals."""

import asyncio
import re

import pytest

from bloompy.errors import ClusterViolation, CounterexampleFound, DoubtfulTest, NeverReached, NoProgress, NothingChecked, UsageError
from bloompy.sim import Decision, Faults, Schedule
from bloompy.stages import partitioned
from bloompy.testing import exhaustive, random_faults, replay, run_once
from bloompy.testing.fault_search.time_travel import fork
from bloompy.testing.playing.timetable import Timetable
from bloompy.testing.ui_run_selection import run_for_inspection
from bloompy_paxos import replicated
from tests.testing.playing.programs import Adder, Blinker, Client, Post, all_arrive, ask, posts

CALM = {"runs": 2, "faults": Faults()}


def of_posts(describe, count=1):
    def test(model):
        posts(model, count)
        describe(model)

    return test


def hears_nothing(view):
    assert not view["b"].heard, "b has heard"


def hears_little(view):
    assert len(view["b"].heard) < 2


@pytest.mark.slow
@pytest.mark.parametrize(("describe", "in_simulation", "in_model"), [
    (lambda model: model.always("p", lambda view: view["a"].mood), None, None),  # Rows are true, unlike in `sim.always`.
    (lambda model: model.always("p", lambda view: view["a"].heard), ClusterViolation, CounterexampleFound),
    (lambda model: model.always("p", lambda view: all(node.mood.word == "fine" for node in view)), None, None),
    (lambda model: model.always("p", hears_little), None, None),
    (lambda model: model.always("p", hears_nothing), AssertionError, AssertionError),
    (lambda model: model.sometimes("p", lambda view: not all_arrive(view)), None, None),
    (lambda model: model.sometimes("p", lambda view: view["a"].heard), NeverReached, NeverReached),
    (lambda model: model.sometimes("p", all_arrive), DoubtfulTest, DoubtfulTest),
    (lambda model: model.eventually("p", lambda view: view["a"].heard), NoProgress, CounterexampleFound),
    (lambda model: model.leads_to("p", lambda view: view["a"].said, lambda view: view["b"].heard), None, None),
    (lambda model: model.leads_to("p", lambda view: view["a"].said, lambda view: view["a"].heard), NoProgress, CounterexampleFound),
    (lambda model: model.leads_to("p", lambda view: view["a"].heard, all_arrive), NothingChecked, NothingChecked),
    (lambda model: model.leads_to("p", lambda view: view["a"].heard, all_arrive, allow="no cause"), None, None),
    (lambda model: model.eventually_always("p", all_arrive), None, None),
    (lambda model: model.eventually_always("p", lambda view: not view["b"].heard), NoProgress, CounterexampleFound),
    (lambda model: None, DoubtfulTest, DoubtfulTest),
])
def test_a_property_means_the_same_in_both_searches(describe, in_simulation, in_model):
    for decorator, error in ((random_faults(**CALM), in_simulation), (exhaustive, in_model)):
        test = decorator(of_posts(describe))
        if error is None:
            test()
        else:
            pytest.raises(error, test)


# -- views


@pytest.mark.parametrize(("point", "on_disk"), [("before_sync", 0), ("after_sync", 1)])
def test_a_node_that_is_down_shows_its_disk(point, on_disk):
    seen = set()

    def note(view):
        seen.add((view["a"].up, len(view["a"].said), len(view["a"].recent)))
        return True

    test = random_faults(of_posts(lambda model: model.always("notes", note)))
    assert not run_once(test, schedule=Schedule((Decision("crash", ("a", point, 1), [1.0, "crash"]),))).failed
    assert {state for state in seen if not state[0]} == {(False, on_disk, 0)}


@pytest.mark.slow
@random_faults(runs=25, faults=Faults.mix(crashes=3, disk_errors=1))
def test_no_view_shows_a_node_before_the_first_tick_of_a_start(model):
    posts(model, 4)
    model.always("durable", lambda view: set(view["b"].heard) <= set(view["a"].said))
    model.always("started", lambda view: all(node.mood for node in view.up))
    model.sometimes("both are down, so none ticks", lambda view: not view.up)


def test_a_node_from_a_function_has_a_disk_and_the_simulated_clock_and_seed():
    @random_faults
    def test(model):
        model.add(lambda me: Blinker(me), "a")
        model.add(lambda me: Post(me), "b")
        model.add(Blinker, "c", store="mine")

    first, second = (run_once(test, seed=seed).sim for seed in (1, 2))
    assert [row.time for row in first["a"].drawn] == [0.25]
    assert set(first["a"].drawn) != set(second["a"].drawn)
    assert first["b"].disk is not None
    assert first["c"].store == "mine"


@pytest.mark.slow
@pytest.mark.parametrize("group", [replicated(Adder), partitioned(Adder, by="kept.client")], ids=["replicated", "partitioned"])
@random_faults(runs=2)
def test_a_group_is_one_node(model, group):
    model.add(group, "s")
    model.add(Client, "ann")
    model.client("ann", [("add", None)] * 4, ask, may_time_out=True)
    model.input("s", "kept", *((name, 0) for name in "uvwxyz"), when=lambda node: node.kept)
    model.sometimes("it has all rows", lambda view: len(view["s"].kept) == 10)


# -- the workload


@pytest.mark.slow
@random_faults(runs=20, faults=Faults(pauses=2))
def test_when_is_true_in_the_state_before_the_input(model):
    posts(model, 0)
    for no in range(8):
        model.input("a", "say", (no,), when=lambda node: not node.said)
    model.always("only one", lambda view: len(view["a"].said) <= 1)


@pytest.mark.slow
def test_an_input_that_never_happens_is_doubtful():
    test = of_posts(lambda model: model.input("a", "say", (7,), when=lambda node: node.heard))
    with pytest.raises(DoubtfulTest, match=r"the input say \(7,\) at a .* never true"):
        random_faults(allow="no properties", **CALM)(test)()
    random_faults(allow=["no properties", "unused input"], **CALM)(test)()


@pytest.mark.parametrize(("times", "count"), [(1, 1), (3, 3), (None, 5)])
def test_inputs_come_as_often_as_they_may_and_within_for_s(times, count):
    test = random_faults(for_s=50)(of_posts(lambda model: model.input("a", "say", (1,), times=times), 0))
    trace = run_once(test, seed=1).sim.trace
    times_s = [event.time for event in trace if event.kind == "tick" and "say" in event.batch.events]
    assert len(times_s) == count
    assert 3 < max(times_s) < 50


def test_runs_differ_in_their_pace_and_saved_runs_keep_their_times():
    spans_s = [max(times) - min(times) for seed in range(1, 40) for times in [Timetable(seed, 3.0).input_times(6)]]
    assert min(spans_s) < 0.01 < 2 < max(spans_s)
    assert [Timetable(seed, 3.0).input_times(2) for seed in range(4)] == [[0.0, 0.0], [0.077, 1.168], [0.41, 0.652], [0.7, 2.688]]


@pytest.mark.parametrize(("may_time_out", "statuses"), [(False, ["info"]), (True, ["info", "ok"])])
def test_only_a_client_that_may_time_out_goes_on_after_a_lost_request(may_time_out, statuses):
    @random_faults
    def test(model):
        model.add(Adder, "s")
        model.add(Client, "ann")
        model.client("ann", [("add", None)] * 2, ask, may_time_out=may_time_out)
        model.every_history("as expected", lambda history: [operation.status for operation in history] == statuses)

    assert not run_once(test, schedule=Schedule((Decision("drop", ("ann", "s", 1), True),))).failed
    assert isinstance(run_once(test).error, ClusterViolation)


def test_a_history_without_answers_checks_nothing():
    def test(model, allow):
        model.add(Client, "s")
        model.add(Client, "ann")
        model.client("ann", [("add", None)], ask)
        model.every_history("any", lambda history: True, allow=allow)

    with pytest.raises(NothingChecked, match="no operation got a reply"):
        random_faults(**CALM)(test)(())
    random_faults(**CALM)(test)("no answers")


@pytest.mark.slow
def test_a_run_waits_for_a_main():
    async def main(node):
        await asyncio.sleep(8)
        assert not await node.call("add", ("s", "ann", 1), reply="added"), "the main has its reply"

    def test(model):
        model.add(Adder, "s")
        model.add(Client, "ann", main=main)

    with pytest.raises(AssertionError, match="the main has its reply"):
        random_faults(test)()
    with pytest.raises(UsageError, match="cannot run the main"):
        exhaustive(test)()


# -- goals


@random_faults(runs=5)
def test_causes_that_never_end_are_no_failure(model):
    model.add(Blinker, "a")
    model.eventually("on", lambda view: view["a"].lamp.on)
    model.leads_to("off again", lambda view: view["a"].lamp.on, lambda view: not view["a"].lamp.on)
    model.leads_to("on again", lambda view: not view["a"].lamp.on, lambda view: view["a"].lamp.on)


def test_a_lasting_goal_must_stay_true():
    @random_faults
    def test(model):
        model.add(Blinker, "a")
        model.eventually_always("on", lambda view: view["a"].lamp.on)

    assert "it became false again" in str(run_once(test).error)


@pytest.mark.slow
def test_shrinking_keeps_the_input_that_a_goal_relies_on():
    with pytest.raises(NoProgress) as caught:
        random_faults(of_posts(lambda model: model.eventually("heard", lambda view: view["b"].heard)))()
    report = caught.value.bloompy_report
    assert (report.operations, len(report.schedule.faults)) == ((1, 0), 1)


@pytest.mark.slow
def test_a_goal_that_relies_on_an_input_which_cannot_happen_gets_a_hint():
    def describe(model):
        model.input("a", "say", (1,), when=lambda node: node.heard)
        model.eventually("heard", lambda view: view["b"].heard)

    with pytest.raises(NoProgress, match="No input happened"):
        random_faults(of_posts(describe, 0))()


# -- failures


@pytest.mark.slow
def test_shrinking_drops_inputs_and_the_report_explains_the_row():
    test = random_faults(faults=Faults(drop=0.2), latency_s=0.02)(of_posts(lambda model: model.eventually_always("all arrive", all_arrive), 12))
    with pytest.raises(NoProgress, match="all arrive") as caught:
        test()
    report = caught.value.bloompy_report
    assert (report.operations, len(report.faults)) == ((12, 11), 1)
    assert re.search(r"How the rules explain it:\n  heard\(\w+=\d+\) is missing", str(report))
    run = replay(test, report.word)
    assert (str(run.error), run.sim.network.default_latency_s) == (str(caught.value), 0.02)
    assert not fork(test, run, ("a", 1)).failed
    assert run_for_inspection(test, report.word)[1].failed


@pytest.mark.slow
@pytest.mark.parametrize(("describe", "why"), [
    (lambda model: model.at_end("p", all_arrive), r"only @exhaustive can check at_end\('p'\)"),
    (lambda model: model.every_step("p", lambda before, after: True), "only @exhaustive can check every_step"),
    (lambda model: model.always("p", lambda view: not view.sent("tell")), "view.sent"),
])
def test_a_property_that_needs_all_states_is_refused_unless_it_is_skipped(describe, why):
    with pytest.raises(UsageError, match=f"(?s){why}.*skip="):
        random_faults(of_posts(describe))()
    random_faults(skip="p", allow="no properties", **CALM)(of_posts(describe))()


@pytest.mark.slow
@pytest.mark.parametrize("method", ["eventually", "leads_to"])
@pytest.mark.parametrize("is_met", [False, True])
def test_a_goal_with_within_s_gets_that_much_more_time_after_a_fault(method, is_met):
    def describe(model):
        cause = [lambda view: True] if method == "leads_to" else []
        model.timeouts()
        getattr(model, method)("p", *cause, lambda view: is_met and all_arrive(view), within_s=7, allow="true at start" if not cause else ())

    test = random_faults(**CALM)(of_posts(describe))
    if is_met:
        test()
    else:
        assert "27 s" in str(run_once(test, schedule=Schedule((Decision("pause", ("a", 1), [1.0, 0.5]),))).error)


@pytest.mark.parametrize(("describe", "why"), [
    (lambda model: model.starts_late("a"), "cannot play model.starts_late"),
    (lambda model: model.outside("c"), "cannot play model.outside"),
    (lambda model: model.explore(), "cannot call model.explore"),
    (lambda model: model.crash("c"), "no node 'c'"),
    (lambda model: model.timer("a", "say"), "not a timer"),
    (lambda model: model.input("a", "tell", ("b", 1)), "is for 'b'"),
    (lambda model: model.every_history("p", bool), "no history to check"),
])
def test_a_wrong_description_is_no_failing_run(describe, why):
    with pytest.raises(UsageError, match=why) as caught:
        random_faults(of_posts(describe))()
    assert not hasattr(caught.value, "bloompy_report")
