"""Random runs of a model leave out inputs and give others as streams, but do not blame a test that takes its inputs for granted."""

import pytest

from bloompy import Bloom, channel, interface, param, periodic, rule, table
from bloompy.errors import ClusterViolation, CounterexampleFound, NoProgress
from bloompy.sim import Decision, Faults, Schedule
from bloompy.testing import exhaustive, random_faults, replay, run_once
from bloompy.testing.fault_search.campaign import campaign
from bloompy.testing.fault_search.nemesis.declared_timeouts import Timeout, affordable_lengths_s
from bloompy.testing.fault_search.running import DECORATED, REPORT

PAUSES = Faults(pauses=1)


class Locks(Bloom):
    expires = param(False)
    begin = interface.input("tx")
    commit = interface.input("tx")
    beat = periodic(1.0)
    lock = table("tx")
    ended = table("tx")
    beats = table("time")

    @rule
    def work(self):
        self.lock <+ (b for b in self.begin if b not in self.ended)
        self.ended <= self.commit
        self.beats <= (self.now for _ in self.beat)
        self.lock <- (held for held in self.lock if held in self.ended or (self.expires and self.beat))


def locking(model, expires=False, optional=None):
    model.add(Locks, "a", expires=expires)
    model.input("a", "begin", 1)
    model.input("a", "commit", 1, optional=optional)


def is_freed(model):
    model.leads_to("freed", lambda view: bool(view["a"].lock), lambda view: not view["a"].lock)


def has_committed(view):
    return bool(view["a"].ended)


@pytest.mark.slow
@pytest.mark.parametrize("optional", [None, True])
def test_a_goal_that_an_omitted_input_breaks_fails_and_the_report_names_the_input(optional):
    @random_faults(faults=PAUSES, processes=1)
    def test(model, expires):
        locking(model, expires, optional)
        is_freed(model)

    with pytest.raises(NoProgress, match="freed") as caught:
        test(expires=False)
    assert any("commit" in note and "never came" in note and "optional=False" in note for note in caught.value.__notes__)
    report = getattr(caught.value, REPORT)
    assert report.schedule.faults == ()
    assert replay(test, report.word, expires=False).error.name == "freed"
    assert not replay(test, report.word, expires=True).failed


@pytest.mark.slow
def test_the_verdict_names_each_goal_that_takes_the_inputs_for_granted():
    @random_faults
    def test(model):
        locking(model, expires=True)
        model.eventually_always("committed", has_committed)
        is_freed(model)
        model.eventually("time passes", lambda view: bool(view["a"].beats))

    result = campaign(test, runs=30, faults=PAUSES, processes=1)
    result.check()
    verdict = str(result).splitlines()[0]
    assert "'committed' if an input never comes" in verdict
    assert "freed" not in verdict
    assert "time passes" not in verdict


class Lock(Bloom):
    begin = interface.input("tx")
    commit = interface.input("tx")
    lock = table("tx")
    ended = table("tx")

    @rule
    def work(self):
        self.ended <= self.commit
        self.lock <+ (b for b in self.begin if b not in self.ended)
        self.lock <- (held for held in self.lock if held in self.ended)


@pytest.mark.slow
@pytest.mark.parametrize("optional", [None, True, False])
@pytest.mark.parametrize("search", [random_faults(runs=30, faults=Faults(), processes=1), exhaustive])
def test_both_searches_agree_on_whether_an_input_must_come(search, optional):
    @search
    def test(model):
        model.add(Lock, "a")
        model.input("a", "begin", 1)
        model.input("a", "commit", 1, optional=optional)
        is_freed(model)

    if optional is False:
        test()
    else:
        pytest.raises((NoProgress, CounterexampleFound), test)


def inputs_that_came(describe, runs=60):
    """Return the different sets of inputs that the runs of a campaign have given."""
    seen = set()

    @random_faults(allow="no properties")
    def test(model):
        model.add(Locks, "a")
        describe(model)

    def watched(sim):
        getattr(test, DECORATED)(sim)
        seen.add("".join(sorted(row.tx for row in sim["a"].ended)))

    assert campaign(watched, runs=runs, faults=Faults(), processes=1).failure is None
    return seen


@pytest.mark.slow
@pytest.mark.parametrize(("marks", "expected"), [
    ([None], {"x"}),
    ([True], {"x", ""}),
    ([None, None], {"xy", "x", "y"}),
    ([False, None], {"xy", "x"}),
    ([False, False], {"xy"}),
    ([None, True, False], {"xyz", "xz"}),
    ([None, True, True], {"xyz", "xz", "xy", "x"}),
])
def test_the_marks_decide_which_inputs_are_left_out(marks, expected):
    def describe(model):
        for name, optional in zip("xyz", marks, strict=False):
            model.input("a", "commit", name, optional=optional)

    assert inputs_that_came(describe) == expected


class Barrier(Bloom):
    """Everybody passes once all have arrived. It tells the others only once unless it `resends`, and an `eager` one passes too early."""

    resends = param(True)
    eager = param(False)
    again = periodic(0.5)
    arrive = interface.input("now")
    tell = channel("@to, who")
    here = table("who")
    passed = table("yes")

    @rule
    def wait(self):
        self.here <= (self.me for _ in self.arrive)
        self.here <= (t.who for t in self.tell)
        self.tell <~ ((name, self.me) for _ in self.arrive for name in "abc" if name != self.me)
        self.tell <~ ((name, self.me) for _ in self.again if self.resends and self.me in self.here for name in "abc" if name != self.me)
        self.passed <= (True for _ in self.again if len(self.here) >= (1 if self.eager else 3))


@pytest.mark.slow
@pytest.mark.parametrize(("bug", "error"), [({"resends": False}, NoProgress), ({"eager": True}, ClusterViolation)])
def test_a_barrier_passes_and_so_does_the_shrunk_run_of_a_bug_once_that_is_fixed(bug, error):
    @random_faults(faults=Faults(drop=0.3), runs=20, processes=1)
    def test(model, parameters):
        for name in "abc":
            model.add(Barrier, name, **parameters)
            model.input(name, "arrive", (True,), optional=False)
        model.always("nobody is early", lambda view: len(view["a"].here) == 3 or not view["a"].passed)
        model.leads_to("a passes", lambda view: "a" in view["a"].here, lambda view: bool(view["a"].passed))

    test(parameters={})
    with pytest.raises(error) as caught:
        test(parameters=bug)
    report = getattr(caught.value, REPORT)
    assert report.operations == ((3, 0) if error is NoProgress else (3, 2))
    assert isinstance(replay(test, report.word, parameters=bug).error, error)
    assert not replay(test, report.word, parameters={}).failed


@pytest.mark.slow
def test_shrinking_keeps_the_inputs_that_always_come():
    @random_faults(faults=Faults(), processes=1)
    def test(model):
        for name in "abc":
            model.add(Barrier, name)
            model.input(name, "arrive", (True,), optional=None if name == "c" else False)
        model.leads_to("a passes", lambda view: "a" in view["a"].here, lambda view: bool(view["a"].passed))

    with pytest.raises(NoProgress, match=r"The input arrive \(True,\) at c never came") as caught:
        test()
    assert getattr(caught.value, REPORT).operations == (3, 1)  # Only the input at c is left out.


@pytest.mark.slow
@pytest.mark.parametrize("goal", ["eventually", "eventually_always"])
def test_a_goal_that_takes_the_inputs_for_granted_passes_beside_a_right_one(goal):
    @random_faults(faults=PAUSES, runs=30, processes=1)
    def test(model):
        locking(model, expires=True)
        getattr(model, goal)("committed", has_committed)
        is_freed(model)

    test()


def test_such_a_goal_is_still_checked_in_a_run_that_gives_every_input():
    @random_faults
    def test(model):
        locking(model)
        model.eventually("impossible", lambda view: len(view["a"].ended) > 1)

    optional = Decision("inputs", ("optional",), 0.5)
    assert run_once(test, schedule=Schedule((optional,))).error.name == "impossible"
    assert not run_once(test, schedule=Schedule((optional, Decision("skip", (1,), True)))).failed


@pytest.mark.slow
def test_no_input_is_left_out_if_a_safety_property_needs_them():
    @random_faults(faults=PAUSES, runs=30, processes=1)
    def test(model):
        locking(model)
        model.always("committed in time", lambda view: len(view["a"].beats) < 8 or has_committed(view))
        model.eventually("time passes", lambda view: len(view["a"].beats) > 8)

    assert isinstance(run_once(test, schedule=Schedule((Decision("skip", (2,), True),))).error, ClusterViolation)
    test()


class Counter(Bloom):
    add = interface.input("n")
    added = table("time")

    @rule
    def count(self):
        self.added <= (self.now for _ in self.add)


def counting():
    @random_faults
    def test(model):
        model.add(Counter, "a")
        model.input("a", "add", 1, times=5, when=lambda node: len(node.added) < 3)
        model.always("at most three", lambda view: len(view["a"].added) <= 3)

    return test


@pytest.mark.slow
@pytest.mark.parametrize("pace_s", [0.002, 0.2])
def test_a_stream_comes_at_its_pace_and_only_while_its_condition_holds(pace_s):
    gaps_s = []
    for seed in range(1, 21):
        outcome = run_once(counting(), schedule=Schedule((Decision("draw", (1,), seed), Decision("inputs", ("pace",), pace_s))))
        assert not outcome.failed
        first, second, third = sorted(row.time for row in outcome.sim["a"].added)
        gaps_s += [second - first, third - second]
    assert sum(gaps_s) / len(gaps_s) == pytest.approx(pace_s, rel=0.5)


@pytest.mark.slow
def test_the_first_run_gives_every_input_and_later_ones_vary():
    counts = []

    @random_faults
    def test(model):
        model.add(Counter, "a")
        for number in range(6):
            model.input("a", "add", number)
        model.always("fine", lambda view: True)

    def counted(sim):
        getattr(test, DECORATED)(sim)
        counts.append(sum(decision.kind == "skip" for decision in sim.schedule.decisions))

    assert campaign(counted, runs=40, faults=PAUSES, processes=1).failure is None
    assert counts[0] == 0
    assert 25 < counts.count(0) < 38


@pytest.mark.parametrize(
    ("lengths_s", "affordable_s"),
    [([0.1, 120, 121], [0.1, 120]), ([1, 600, 601], [1, 600]), ([300], [300]), ([60, 3600, 7200], [60, 3600]), ([], [])],
)
def test_faults_outlast_longer_timeouts_if_no_timer_is_fast(lengths_s, affordable_s):
    assert affordable_lengths_s(Timeout(length_s, "a param", None) for length_s in lengths_s) == affordable_s
