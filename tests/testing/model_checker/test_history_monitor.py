"""The monitors of histories spare a search most calls of a checker, and never change its result."""

from __future__ import annotations

import math
from collections import Counter
from random import Random

import pytest

from bloompy.errors import DoubtfulTest
from bloompy.sim.vacuity.evidence import gathering
from bloompy.testing.histories import History, linearizable, models, sequentially_consistent
from bloompy.testing.histories.linearizability_monitor import START, UNKNOWN, LinearizabilityMonitor
from bloompy.testing.histories.operation import Event
from bloompy.testing.histories.sealed_history import sealed_questions
from bloompy.testing.histories.sequential_consistency_monitor import SequentialConsistencyMonitor
from bloompy.testing.model_checker.checks import history_checker
from bloompy.testing.model_checker.checks.history_checker import HistoryChecker
from bloompy.testing.model_checker.search import model_search
from tests.testing.model_checker import test_clients
from tests.testing.model_checker.models.replicated_register import Primary, Stale, register

VALUES = (0, 1, 2)

REGISTER_CALLS = [("read", None, VALUES), *(("write", value, (None,)) for value in VALUES)]

# Each kind is a model, and its calls: the function, the argument and the possible results.
KINDS = {
    "register": (models.register(0), REGISTER_CALLS),
    "cas": (models.cas_register(0), [*REGISTER_CALLS, *(("cas", (old, 2 - old), (True, False)) for old in VALUES)]),
    "queue": (models.queue(), [("dequeue", None, (None, 1, 2)), ("enqueue", 1, (None,)), ("enqueue", 2, (None,))]),
    "counter": (models.counter(), [("read", None, VALUES), ("add", 1, (None,))]),
    "keys": (models.key_value(), [call for key in "xy" for call in (("get", key, (None, 1)), ("put", (key, 1), (None,)), ("delete", key, (None,)))]),
}


def random_events(random, calls):
    """Yield the events of three clients, with random outcomes."""
    running = {}
    for _ in range(14):
        client = random.choice("abc")
        if client in running:
            function, _, results = running.pop(client)
            status = random.choice(["ok"] * 6 + ["info", "fail"])
            yield status, client, function, random.choice(results) if status == "ok" else None
        else:
            function, argument, _ = running[client] = random.choice(calls)
            yield "invoke", client, function, argument


@pytest.mark.slow
@pytest.mark.campaign(size=150)
@pytest.mark.parametrize("kind", KINDS)
def test_the_monitor_agrees_with_linearizable(seeds, kind):
    model, calls = KINDS[kind]
    monitors = [LinearizabilityMonitor(model, partition) for partition in (True, False)]
    verdicts = Counter()
    for seed in seeds:
        events = list(random_events(Random(seed), calls))
        for length in range(2, len(events) + 1, 2):
            is_vouched = monitors[seed % 2].after(START, events[:length]) != UNKNOWN
            with gathering():  # A random history may have nothing to check.
                is_valid = linearizable(History.of_events(Event(*event) for event in events[:length]), model).valid
            assert is_valid or not is_vouched, seed
            verdicts[is_valid, is_vouched] += 1
    if seeds.are_fixed:
        assert verdicts[False, False] > 50
        assert verdicts[True, False] < verdicts[True, True] / 20


@pytest.mark.slow
@pytest.mark.campaign(size=60)
def test_the_other_monitor_agrees_with_sequentially_consistent(seeds):
    monitors = {kind: SequentialConsistencyMonitor(model) for kind, (model, _) in KINDS.items()}
    for seed in seeds:
        kind = Random(seed).choice(list(KINDS))
        model, calls = KINDS[kind]
        events = list(random_events(Random(seed), calls))
        with gathering():
            is_valid = sequentially_consistent(History.of_events(Event(*event) for event in events), model).valid
        assert is_valid == (monitors[kind].after(START, events) != UNKNOWN), seed


def sequential(history):
    return sequentially_consistent(history, models.register(0))


def atomic(history):
    return linearizable(history, models.register(0))


def catches_errors(history):
    try:
        return len(history) < 3 and atomic(history)
    except Exception:
        return atomic(history)


KEPT = []


@pytest.mark.parametrize(
    ("check", "question_count"),
    [
        (atomic, 1),
        (lambda history: atomic(history).require(allow="no reads"), 1),
        (lambda history: atomic(history).valid and bool(atomic(history)), 2),
        (lambda history: sequential(history) and atomic(history), 2),
        (lambda history: not atomic(history), None),
        (lambda history: atomic(history) and len(history) < 3, None),
        (lambda history: atomic(history).configurations < 5, None),
        (lambda history: atomic(history.where(lambda operation: operation.ok)), None),
        (lambda history: history != History() and atomic(history), None),
        (lambda history: linearizable(history, models.register(0), configurations=1), None),
        (lambda history: KEPT.append(history) or atomic(history), None),
        (catches_errors, None),
    ],
)
def test_only_a_check_that_just_asks_linearizable_gets_a_monitor(check, question_count):
    questions = sealed_questions(check)
    assert (questions and len(questions)) == question_count


@pytest.mark.slow
@pytest.mark.parametrize("primary", [Primary, Stale])
def test_a_search_has_the_same_result_with_far_fewer_calls(monkeypatch, primary):
    results = []
    call_counts = []
    check = HistoryChecker._check
    for first in (math.inf, 0):
        calls = []
        monkeypatch.setattr(history_checker, "MONITOR_FROM_HISTORIES", first)
        monkeypatch.setattr(HistoryChecker, "_check", lambda *arguments, calls=calls: calls.append(1) or check(*arguments))
        result = register(3, primary).explore(walks=0)
        results.append((result.ok, result.states, str(result.counterexample)))
        call_counts.append(len(calls))
    assert results[0] == results[1]
    assert results[0][0] == (primary is Primary)
    assert call_counts[1] < call_counts[0] / 5


def test_a_monitor_does_not_hide_that_the_histories_are_weak(monkeypatch):
    monkeypatch.setattr(history_checker, "MONITOR_FROM_HISTORIES", 0)
    with pytest.raises(DoubtfulTest, match="may have checked nothing"):
        test_clients.register([("write", 1)], [("write", 2)]).explore().raise_if_failed()


@pytest.mark.slow
@pytest.mark.parametrize("check", [atomic, sequential, lambda history: atomic(history.where(bool))])
@pytest.mark.parametrize("primary", [Primary, Stale])
def test_numpy_and_monitors_find_the_histories_of_the_plain_search(monkeypatch, primary, check):
    pytest.importorskip("numpy")
    monkeypatch.setattr(model_search, "_PLAIN_SLICE_STATES", 3)
    results = []
    for first in (10**9, 5):
        monkeypatch.setattr(history_checker, "MONITOR_FROM_HISTORIES", first)
        monkeypatch.setattr(model_search, "NUMPY_FROM_STATES", first)
        model = register(3, primary)
        model.properties.clear()
        model.every_history("right", check)
        search = model_search.search_model(model, model_search.SearchOptions(walks=0))
        histories = [search.space.histories.history(state.history) for state in search.breadth_first.states()]
        results.append((histories, search.failure and search.failure.what, search.unchecked))
    assert not isinstance(search.breadth_first.codes, list), "numpy has taken over"
    assert results[0] == results[1]
