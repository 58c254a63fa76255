"""An interrupted search says how far it came, keeps its failure, invents none, and leaves nothing behind."""

from __future__ import annotations

import re
import signal
from unittest import mock

import pytest

from bloompy.testing.fault_search.campaign import campaign
from bloompy.testing.fault_search.running import replay
from bloompy.testing.model_checker import Model
from tests.interrupts.searches import BUG, HARMLESS, LOSSY, SEARCHES, check, ending, hears, hears_at_most, no_press


@pytest.fixture(autouse=True)
def default_handler():
    previous = signal.signal(signal.SIGINT, signal.default_int_handler)
    yield
    signal.signal(signal.SIGINT, previous)


def pressing_before(target: str, times: int = 1):
    """Return a patch that presses Ctrl-C before the first call of a function. Two presses force the interrupt."""
    function, _ = mock.patch(target).get_original()
    presses = iter(range(times))

    def pressing(*arguments, **options):
        for _ in presses:
            signal.raise_signal(signal.SIGINT)
        return function(*arguments, **options)

    return mock.patch(target, pressing)


@pytest.mark.slow
@pytest.mark.campaign(size=2)
def test_searches_stand_a_press_at_any_moment(seeds):
    were_held = [check(name, seed) for seed in seeds for name in SEARCHES]
    if seeds.are_fixed:
        assert sum(were_held) > len(were_held) / 2


@pytest.mark.slow
@pytest.mark.parametrize("times", [1, 2])
@pytest.mark.parametrize(
    ("name", "function", "said"),
    [
        ("failing_campaign", "testing.fault_search.campaign.traced", BUG),
        ("failing_campaign", "testing.fault_search.campaign._finish", BUG),
        ("failing_random_faults", "testing.fault_search.failure_report.report_of", "bloompy1:"),
        ("lineage_driven", "testing.simulation_runs.run_once", BUG),
        ("lineage_driven", "testing.fault_search.shrinking._Shrinker.improve", "bloompy1:"),
        ("failing_model", "testing.model_checker.exploration.build_counterexample", "bloompy1:"),
        ("passing_model", "testing.model_checker.exploration.run_second_searches", "what it leaves out had not ended"),
        ("exhaustive", "testing.model_checker.Counterexample.report", "bloompy1:"),
        ("confluence", "testing.confluence._ConfluenceSearch._find_differing_runs", "already found a failure"),
        ("history", "testing.histories.linearizability._LinearizabilityCheck._invalid_result", "is not linearizable"),
        ("workers", "testing.fault_search.parallel.worker_pool.WorkerPool._collect_replies", "of 20 runs"),
    ],
)
def test_a_late_interrupt_keeps_the_result_so_far(name, function, said, times, monkeypatch):
    monkeypatch.setenv("BLOOMPY_CAMPAIGN_PROCESSES", "2")
    with pressing_before(f"bloompy.{function}", times):
        text, is_stopped = ending(SEARCHES[name], no_press())
    assert is_stopped
    assert said in text


@pytest.mark.parametrize("name", ["checks_in_finally", "swallows_everything"])
def test_half_a_run_neither_fails_nor_passes(name):
    with pressing_before("bloompy.sim.Simulation.settle"):
        text, _ = ending(SEARCHES[name], no_press())
    assert text == "0 of 3 runs in …, 0 frames; no faults; interrupted"


def test_a_finalizer_does_not_swallow_the_interrupt():
    class Garbage:
        def __del__(self):
            signal.raise_signal(signal.SIGINT)

    text, _ = ending(lambda: campaign(hears, faults=HARMLESS, on_run=lambda result: Garbage()), no_press())
    assert text.startswith("1 of 100 runs")


def test_a_failure_that_is_not_shrunk_says_so_and_has_its_trace():
    with pressing_before("bloompy.testing.fault_search.campaign.traced"):
        failure = campaign(hears, faults=LOSSY).failure
    assert "Shrinking was stopped by Ctrl-C before it began." in str(failure)
    assert len(failure.outcome.sim.trace)


def token_in_interrupt(name: str, function: str) -> str:
    with pressing_before(function), pytest.raises(KeyboardInterrupt) as raised:
        _ = SEARCHES[name]()
    return re.search(r'bloompy1:[^"\s]+', raised.value.__notes__[-1])[0]


def test_the_token_in_an_interrupt_repeats_the_failure():
    token = token_in_interrupt("lineage", "bloompy.testing.fault_search.lineage.search._LineageSearch._counterexample")
    assert BUG in str(replay(hears, token).error)
    token = token_in_interrupt("walks", "bloompy.testing.model_checker.search.random_walks.RandomWalker._shortened")
    assert hears_at_most(Model()).replay(token).failed
