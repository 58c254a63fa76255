"""A skip or a timeout is no verdict on a protocol, and never replaces a failure, at whatever moment of a search it comes.

The timeouts come from the real handler of pytest-timeout. The tests send its signal themselves, so that no clock decides them.
"""

import asyncio
import os
import re
import signal
import time
import unittest
from contextlib import suppress
from itertools import count

import pytest

from bloompy import Bloom, channel, interface, rule, table
from bloompy.base.runner_signals import is_skip, is_timeout, is_verdict
from bloompy.errors import CounterexampleFound, NotDeterministic
from bloompy.sim import Faults
from bloompy.testing import assert_rows, exhaustive, lineage_driven, random_faults
from bloompy.testing.failure_pages import FailurePages
from bloompy.testing.fault_search import campaign as campaign_module
from bloompy.testing.fault_search.campaign import campaign
from bloompy.testing.fault_search.lineage import expect
from bloompy.testing.fault_search.parallel import worker_pool
from bloompy.testing.fault_search.running import REPORT, check_deterministic, replay
from bloompy.testing.model_checker.search import model_search
from bloompy.testing.runner_session import Session, install_session

pytestmark = [
    pytest.mark.skipif(not hasattr(signal, "SIGALRM"), reason="pytest-timeout raises no exception on Windows"),
    pytest.mark.timeout(3_600, method="signal"),
]

LOSSY = Faults(drop=0.4)


class Cast(Bloom):
    say = interface.input("text")
    tell = channel("@to, text")
    heard = table("text")

    @rule
    def spread(self):
        self.tell <~ ((member, s.text) for s in self.say for member in "bc")
        self.heard <= (t.text for t in self.tell)


def broadcast(sim, texts=("x", "y")):
    nodes = [sim.add(Cast, name) for name in "abc"]
    for text in texts:
        if nodes[0].up:
            nodes[0].say.insert(text)
        sim.run(for_s=0.1)
    return nodes


def time_out():
    signal.raise_signal(signal.SIGALRM)


def swallow_timeout():
    with suppress(BaseException):
        time_out()


def raise_skip_test():
    raise unittest.SkipTest("not here")


SKIPS = {
    "skip": lambda: pytest.skip("not here"),
    "xfail": lambda: pytest.xfail("not here"),
    "SkipTest": raise_skip_test,
    "importorskip": lambda: pytest.importorskip("not_here"),
    "DoubtfulTest": lambda: assert_rows([("ann",)], "name\nann\nann"),
}


def random_test(begin, visit, holds):
    @random_faults(runs=12, faults=LOSSY, processes=1)
    def test(sim):
        begin()
        _, b, c = broadcast(sim)
        visit()
        assert holds(b.heard.rows() == c.heard.rows())

    return test


def lineage_test(begin, visit, holds):
    @lineage_driven(end_of_faults_s=0.05)
    def test(sim):
        begin()
        _, b, c = broadcast(sim)
        visit()
        assert holds(len(b.heard) == 2)
        expect(sim, b, "heard", "x")

    return test


def model_test(decorator):
    def make(begin, visit, holds):
        @decorator
        def test(model):
            def is_quiet(view):
                visit()
                return holds(len(view["b"].heard) < 2)

            begin()
            for name in "abc":
                model.add(Cast, name)
            model.input("a", "say", ("x",), ("y",), times=2)
            model.always("quiet", is_quiet)

        return test

    return make


SEARCHES = {
    "random": random_test,
    "lineage": lineage_test,
    "exhaustive": model_test(exhaustive),
    "played": model_test(random_faults(runs=12, faults=Faults(), for_s=0.1, processes=1)),
}


@pytest.fixture(autouse=True)
def session(tmp_path):
    """The searches write their pages and saved runs, as under pytest, but into a folder of their own."""
    pages = FailurePages(tmp_path)
    own = Session(under_pytest=True, test=(tmp_path / "test_it.py", "test_it.py::test"), show=pages.write, show_counterexample=pages.write_counterexample)
    previous = install_session(own)
    yield own
    install_session(previous)


class Story:
    """Runs a search, and makes something happen at one visit of the user's code, or at all visits from there on."""

    def __init__(self, search, event=None, at=None, *, repeats=False):
        self.visits = 0
        self.failed_at = None  # the visit at which the check was first false
        self.late_runs = 0  # how many runs began after the event

        def begin():
            self.late_runs += at is not None and self.visits >= at

        def visit():
            self.visits += 1
            if at is not None and (self.visits == at or (repeats and self.visits > at)):
                event()

        def holds(answer):
            if not answer and self.failed_at is None:
                self.failed_at = self.visits
            return answer

        with pytest.raises(BaseException) as caught:  # noqa: PT011
            SEARCHES[search](begin, visit, holds)()
        self.error = caught.value
        self.text = "\n".join([str(self.error), *getattr(self.error, "__notes__", ()), str(getattr(self.error, REPORT, ""))])


def visits_after_the_failure(whole):
    """The first and the last visits belong to different steps, such as tracing, reporting and forks. Those between are much alike."""
    visits = range(whole.failed_at + 1, whole.visits + 1)
    return sorted({*visits[:3], *visits[:: max(1, len(visits) // 3)], *visits[-5:]})


@pytest.mark.slow
@pytest.mark.parametrize("search", SEARCHES)
def test_a_skip_never_replaces_a_failure(search, monkeypatch):
    monkeypatch.setattr(campaign_module, "FEW_FAULTS", 0)  # The campaign then also looks for a smaller failure in further runs.
    whole = Story(search)
    assert is_verdict(whole.error)
    for number, at in enumerate(visits_after_the_failure(whole)):
        story = Story(search, list(SKIPS.values())[number % len(SKIPS)], at, repeats=True)
        assert type(story.error) is type(whole.error), (at, story.text)
        assert "bloompy1:" in story.text, (at, story.text)


@pytest.mark.slow
@pytest.mark.parametrize("skip", SKIPS)
@pytest.mark.parametrize("search", SEARCHES)
def test_a_skip_before_any_failure_ends_the_search_and_is_not_saved(search, skip, session, tmp_path):
    session.save = True
    story = Story(search, SKIPS[skip], 1)
    assert is_skip(story.error)
    assert (story.visits, list(tmp_path.iterdir())) == (1, [])


@pytest.mark.slow
@pytest.mark.parametrize("event", [time_out, swallow_timeout])
@pytest.mark.parametrize("search", SEARCHES)
def test_a_timeout_ends_a_search_and_is_not_saved(search, event, session, tmp_path):
    session.save = True
    story = Story(search, event, 1)
    assert is_timeout(story.error)
    assert not hasattr(story.error, REPORT)
    assert ("Interrupted while exploring" if search == "exhaustive" else "The test timed out in the run with seed 0") in story.text
    assert event is swallow_timeout or story.visits == 1
    assert not list(tmp_path.iterdir())


@pytest.mark.slow
@pytest.mark.parametrize("search", SEARCHES)
def test_a_timeout_keeps_the_failure_and_begins_no_further_run(search, monkeypatch):
    monkeypatch.setattr(campaign_module, "FEW_FAULTS", 0)
    whole = Story(search)
    for at in visits_after_the_failure(whole):
        story = Story(search, time_out, at)
        assert not story.late_runs, story.text
        assert type(story.error) is type(whole.error) or "It had already found a failure" in story.text, (at, story.text)
        assert "bloompy1:" in story.text
        assert "Timeout" in story.text
        assert "not deterministic" not in story.text


def test_a_timeout_reaches_whoever_calls_a_campaign_and_names_the_failure():
    failures = []

    def test(sim):
        _, b, c = broadcast(sim)
        if failures:
            time_out()
        if b.heard.rows() != c.heard.rows():
            failures.append(sim.seed)
            raise AssertionError("they differ")

    with pytest.raises(pytest.fail.Exception, match="(?s)Timeout.*already found a failure: .*they differ.*bloompy1:"):
        _ = campaign(test, faults=LOSSY, processes=1)


@pytest.mark.slow
@pytest.mark.parametrize("search", [random_faults(runs=30, faults=LOSSY, processes=1), lineage_driven(end_of_faults_s=0.15, crashes=1)])
def test_the_token_of_a_timeout_repeats_its_run(search):
    def state_after(sim):
        state = [node.heard.rows() if node.up else None for node in broadcast(sim)]
        if sim["b"].up and "x" in sim["b"].heard:
            expect(sim, "b", "heard", "x")
        return state

    for hung_run in range(1, 7):
        states = []

        def test(sim):
            states.append(state_after(sim))  # noqa: B023
            if len(states) == hung_run:  # noqa: B023
                time_out()

        with pytest.raises(pytest.fail.Exception, match="Timeout") as caught:
            search(test)()
        replay(test, re.search(r"--bloompy-replay=(\S+)", caught.value.__notes__[0])[1])
        assert states[-1] == states[-2]


@pytest.mark.slow
@pytest.mark.parametrize("place", ["callback", "client", "task", "call_soon", "task group"])
def test_a_timeout_inside_the_simulation_is_no_failure_of_the_run(place):
    runs = count(1)

    async def client():
        if place == "client":
            time_out()
        elif place == "call_soon":
            asyncio.get_running_loop().call_soon(time_out)
        elif place == "task":
            await asyncio.gather(in_task(), return_exceptions=True)
        elif place == "task group":
            async with asyncio.TaskGroup() as group:
                group.create_task(in_task())

    async def in_task():
        time_out()

    def test(sim):
        next(runs)
        node = sim.add(Cast, "b")
        if place == "callback":
            node.say.on_insert(lambda row: time_out())
        sim.add(Cast, "c")
        if place != "callback":
            sim.spawn(client())
        node.say.insert("x")
        sim.run(for_s=0.1)

    with pytest.raises(pytest.fail.Exception, match="(?s)Timeout.*The test timed out"):
        _ = campaign(test, faults=LOSSY, processes=1)
    assert next(runs) == 2


def test_a_skip_does_not_replace_a_failure_that_has_not_reached_the_test_yet():
    async def fail():
        raise AssertionError("in a task")

    async def client():
        tasks.append(asyncio.create_task(fail()))

    def test(sim):
        sim.spawn(client())
        sim.run(for_s=0.1)
        pytest.skip("not here")

    tasks = []
    assert "in a task" in str(campaign(test, runs=1, shrink_runs=0).failure)


def test_a_skip_in_the_second_of_two_runs_does_not_hide_that_the_first_failed():
    runs = count()

    def test(sim):
        assert next(runs)
        pytest.skip("not here")

    with pytest.raises(NotDeterministic):
        check_deterministic(test)


def test_a_skip_does_not_replace_the_failure_of_a_random_walk(monkeypatch):
    monkeypatch.setattr(model_search, "MIN_STEPS_AT_LIMIT", 50)
    failures = []

    def is_quiet(view):
        if len(view["b"].heard) == 2:
            failures.append(view)
            return False
        if failures:
            pytest.skip("not here")
        return True

    @exhaustive(max_states=2)
    def test(model):
        for name in "abc":
            model.add(Cast, name)
        model.input("a", "say", ("x",), ("y",), ("z",), times=3)
        model.always("quiet", is_quiet)

    with pytest.raises(CounterexampleFound, match="random walk"):
        test()


def test_a_group_of_errors_is_a_skip_only_if_it_has_nothing_else():
    skip = pytest.skip.Exception("not here")
    assert is_skip(BaseExceptionGroup("", [skip]))
    assert is_verdict(BaseExceptionGroup("", [skip, ValueError()]))
    with pytest.raises(pytest.fail.Exception) as caught:
        pytest.fail("Timeout (>1s) from pytest-timeout.")
    assert is_verdict(caught.value)


# --- workers


@pytest.fixture
def in_worker(monkeypatch):
    """Allows workers, and returns a function that says whether its caller runs in one."""
    monkeypatch.setenv("BLOOMPY_CAMPAIGN_PROCESSES", "2")
    parent = os.getpid()
    return lambda: os.getpid() != parent


@pytest.mark.slow
def test_a_timeout_names_the_run_that_hangs_in_a_worker(in_worker, monkeypatch, tmp_path):
    heard = {}

    def test(sim):
        rows = [sorted(map(tuple, node.heard)) for node in broadcast(sim, "uvwxyz")]
        heard[sim.seed] = str(rows)
        if in_worker():
            (tmp_path / str(sim.seed)).write_text(str(rows))
            (tmp_path / f"{sim.seed}.hangs").touch()
            time.sleep(3_600)

    def wait_for_the_timeout(connections, patience_s):
        while len(list(tmp_path.glob("*.hangs"))) < len(connections):
            time.sleep(0.01)
        time_out()

    monkeypatch.setattr(worker_pool, "wait", wait_for_the_timeout)
    with pytest.raises(pytest.fail.Exception, match="Timeout") as caught:
        _ = campaign(test, runs=20, faults=LOSSY, processes=2)
    seed, token = re.search(r"with seed (\d+), .*--bloompy-replay=(\S+)", caught.value.__notes__[0]).groups()
    assert int(seed) == len(heard)
    replay(test, token)
    assert heard[int(seed)] == (tmp_path / seed).read_text()


@pytest.mark.slow
def test_a_skip_does_not_replace_the_failure_of_a_worker(in_worker):
    def test(sim):
        broadcast(sim)
        if sim.seed == 10:
            assert not in_worker()
            pytest.skip("not here")

    with pytest.raises(NotDeterministic, match="failed in a worker process, but was skipped.*AssertionError"):
        _ = campaign(test, runs=20, faults=LOSSY, processes=2)


# --- subtests


def test_a_subtest_of_unittest_is_refused_under_its_own_runner():
    class Case(unittest.TestCase):
        @random_faults(runs=2, faults=Faults())
        def test_it(self, sim):
            with self.subTest(number=1):
                assert len(broadcast(sim)[1].heard) == 2

    case = Case("test_it")
    [(_, error)] = case.run().errors
    assert "DoubtfulTest: [BLM529] a subtest hides its failure" in error
    assert "subTest" not in vars(case)
