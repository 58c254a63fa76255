"""Linearizability of long histories, its limits and its explanations. `test_sweep.py` compares it with brute force."""

from __future__ import annotations

import operator

import pytest
from attrs import evolve

from bloompy.errors import UsageError
from bloompy.testing.histories import (
    INCONSISTENT,
    Event,
    History,
    HistoryViolation,
    Model,
    Operation,
    linearizability,
    linearizable,
    models,
    sequentially_consistent,
)
from tests.testing.histories import brute_force
from tests.testing.histories.long_histories import of_map, stale


@pytest.mark.campaign(size=2)
@pytest.mark.parametrize("keys", [1, 10])
def test_long_histories_of_a_right_map_pass(keys, seeds):
    for seed in seeds:
        found = linearizable(of_map(200, keys, seed=seed, unknown=0.06 + 0.03 * (seed % 2), failing=0.02), models.key_value())
        assert found.valid
        for order in found.orders.values():
            assert brute_force.respects(order, brute_force.in_real_time)
            assert brute_force.explains(order, {}, brute_force.key_value)


@pytest.mark.slow
@pytest.mark.campaign(size=2)
@pytest.mark.parametrize("keys", [1, 5])
def test_long_histories_with_one_stale_read_fail_there(keys, seeds):
    for seed in seeds:
        history, read = stale(of_map(200, keys, seed=seed, unknown=0.05 * (seed % 2)), 120)
        found = linearizable(history, models.key_value())
        assert found.valid is False
        assert found.operation == read
        assert found.prefix.operations[-1].invoked < read.completed


@pytest.mark.slow
def test_many_unknown_writes_do_not_explode():
    lost = [Event("invoke", f"lost{i}", "write", i) for i in range(200)]
    reads = [event for i in range(50) for event in (Event("invoke", "r", "read"), Event("ok", "r", "read", 199 - 3 * i))]
    history = History.of_events([*lost, *reads])
    assert linearizable(history, models.register(), configurations=5000)
    again = [Event("invoke", "r", "read"), Event("ok", "r", "read", 199)]  # written once, so not back after 196 was read
    found = linearizable(History.of_events([*lost, *reads, *again]), models.register(), configurations=20_000)
    assert found.valid is False
    assert found.operation.invoked == found.history.operations[-1].invoked


@pytest.mark.parametrize(("second", "right"), [(6, True), (7, True), (11, False)])
def test_of_unknown_operations_any_may_have_led_to_a_state(second, right):
    """5 is 1 + 4 or 2 + 3; then 6 is only right after 2 + 3, and 7 only after 1 + 4."""
    lost = [Event("invoke", f"lost{i}", "add", i) for i in (1, 4, 2, 3)]
    reads = [event for value in (5, second) for event in (Event("invoke", "r", "read"), Event("ok", "r", "read", value))]
    history = History.of_events([*lost, *reads])
    assert brute_force.linearizable(history, 0, brute_force.counter) == right
    assert linearizable(history, models.counter()).valid == right


def hard():
    """Adds of different powers of two that are all under way: every sum is a state of its own."""
    adds = [Event("invoke", f"c{i}", "add", 2**i) for i in range(20)]
    read = [Event("invoke", "r", "read"), Event("ok", "r", "read", -1)]
    return History.of_events([*adds, *read])


def test_a_spent_budget_is_unknown_and_says_so():
    found = linearizable(hard(), models.counter(), configurations=500)
    assert found.valid is None
    assert "unknown whether linearizable: the search reached its limit after 5" in str(found)
    assert "It found an order for the first 0 of 1 completed operation. Raise" in str(found)
    for rely_on in (bool, operator.not_, type(found).require, operator.attrgetter("violations"), operator.attrgetter("kinds")):
        with pytest.raises(HistoryViolation, match="unknown whether linearizable"):
            rely_on(found)
    assert linearizable(hard(), models.counter(), limit_s=0.0).valid is None


@pytest.mark.slow
@pytest.mark.parametrize("budget", [1, 2, 5, 20, 100, 4095, 4097])
def test_no_budget_makes_a_wrong_answer(budget):
    right = of_map(100, 2, unknown=0.1)
    wrong, _ = stale(right, 60)
    assert linearizable(right, models.key_value(), configurations=budget).valid is not False
    assert linearizable(wrong, models.key_value(), configurations=budget).valid is not True


def test_a_hard_key_does_not_hide_a_wrong_one(monkeypatch):
    monkeypatch.setattr(linearizability, "_FIRST_ROUND", 500)
    model = models.independent(models.counter())
    hard_key = [evolve(each, value=("hard", each.value)) for each in hard().events]
    wrong = [Event("invoke", "w", "read", ("wrong", None)), Event("ok", "w", "read", ("wrong", 7))]
    found = linearizable(History.of_events([*hard_key, *wrong]), model, configurations=600)
    assert found.valid is False
    assert found.key == "wrong"


def test_the_explanation_says_what_when_and_why():
    history = History(
        [
            Operation("c1", "put", ("x", 1), start_s=0, end_s=1),
            Operation("c2", "put", ("x", 2), start_s=2, end_s=5),
            Operation("c3", "get", "x", 2, start_s=3, end_s=4),
            Operation("c4", "get", "y", None, start_s=3, end_s=4),
            Operation("c1", "get", "x", 1, start_s=6, end_s=7),
            Operation("c1", "get", "x", 1, start_s=8, end_s=9),
        ]
    )
    found = linearizable(history, models.key_value())
    assert str(found) == (
        "not linearizable (6 operations)\n"
        "- impossible answer: c1: get 'x' -> 1 (6 s to 7 s). This is the first answer that no order of operations explains. When it arrived, "
        "the state of 'x' could only have been: 2\n"
        "0 s  c1: put ('x', 1)  |--|\n"
        "2 s  c2: put ('x', 2)        |--------|\n"
        "3 s  c3: get 'x' -> 2           |--|\n"
        "6 s  c1: get 'x' -> 1                    |--|  <- here"
    )
    assert (found.key, found.states, len(found.prefix)) == ("x", ("2",), 4)
    assert found.operation == history.operations[4]
    assert "&#x27;x&#x27;" in found._repr_html_()


@pytest.mark.parametrize("check", [linearizable, sequentially_consistent])
def test_the_explanation_has_the_answer_even_if_it_is_none(check):
    history = History([Operation("a", "put", ("x", 1), start_s=0, end_s=1), Operation("a", "get", "x", None, start_s=2, end_s=3)])
    assert "a: get 'x' -> None" in str(check(history, models.key_value()))


def test_the_shortest_prefix_does_not_use_what_is_known_later():
    history = History(
        [
            Operation("a", "enqueue", 1, start_s=0, end_s=1),
            Operation("a", "enqueue", 2, start_s=2, end_s=3),
            Operation("b", "dequeue", None, 9, start_s=4, end_s=9),  # nobody put in 9; known only at 9 s
            Operation("c", "dequeue", None, 2, start_s=5, end_s=6),
        ]
    )
    found = linearizable(history, models.queue())
    assert found.operation.result == 9
    assert len(found.prefix) == 4


def test_the_shortest_prefix_does_not_use_that_a_compare_and_set_will_have_failed():
    history = History(
        [
            Operation("a", "cas", (0, 1), False, start_s=0, end_s=9),  # might have been what wrote 1, until it said that it did not
            Operation("b", "cas", (1, 2), True, start_s=1, end_s=4),
        ]
    )
    found = linearizable(history, models.cas_register(0))
    assert (found.operation.process, found.states) == ("a", ())
    assert "Other operations saw it take effect, but with another result." in str(found)


def test_a_model_that_says_wrong_things_of_itself_is_found_out():
    def step(state, operation):
        return operation.argument if operation.function == "write" else state if operation.returned(state) else INCONSISTENT

    history = History([Operation("a", "write", 1, end_s=1, start_s=0), Operation("b", "read", None, 1, start_s=0, end_s=2)])
    assert linearizable(history, Model("mine", None, step))
    with pytest.raises(UsageError, match="says that 'write' observes, but it changes None to 1"):
        linearizable(history, Model("mine", None, step, observes=lambda operation: True))
    toggled = Model("toggle", False, lambda state, operation: not state, overwrites=lambda operation: True)
    with pytest.raises(UsageError, match="says that 'read' overwrites, but the new state depends on the old one"):
        linearizable(History([Operation(i, "read", start_s=0, end_s=1, status="ok") for i in range(3)]), toggled)


def test_a_model_that_fails_says_where():
    history = History([Operation("a", "cas", 1, start_s=0, end_s=1)])
    with pytest.raises(TypeError) as raised:
        linearizable(history, models.cas_register())
    assert raised.value.__notes__ == ["in the model 'cas-register', at a: cas 1, in the state None"]
    with pytest.raises(UsageError, match="a register has no operation 'cas'"):
        linearizable(history, models.register())
    with pytest.raises(UsageError, match="the state after a: write {'a': 1} cannot be hashed"):
        linearizable(History([Operation("a", "write", {"a": 1}, start_s=0, end_s=1)]), models.register())


def test_who_releases_a_lock_must_hold_it():
    steps = [("a", "acquire"), ("a", "release"), ("b", "acquire")]
    history = [Operation(process, function, start_s=2 * i, end_s=2 * i + 1) for i, (process, function) in enumerate(steps)]
    assert linearizable(History([*history, Operation("b", "release", start_s=8, end_s=9)]), models.lock())
    assert linearizable(History([*history, Operation("a", "release", start_s=8, end_s=9)]), models.lock()).valid is False


def test_one_process_may_hold_a_lock_twice_only_if_the_model_says_so():
    history = History([Operation("a", "acquire", start_s=0, end_s=1), Operation("b", "release", start_s=2, end_s=3)])
    assert linearizable(history, models.lock()).valid is False
    anonymous = evolve(models.lock(), process_matters=False)
    assert linearizable(History(evolve(each, process="a") for each in history), anonymous)


def test_many_equal_unknown_operations_do_not_explode():
    lost = [Event("invoke", f"lost{i}", "add", 1) for i in range(60)]
    reads = [event for value in (20, 40, 60) for event in (Event("invoke", "r", "read"), Event("ok", "r", "read", value))]
    assert linearizable(History.of_events([*lost, *reads]), models.counter(), configurations=1000)
    more = [Event("invoke", "r", "read"), Event("ok", "r", "read", 61)]
    assert linearizable(History.of_events([*lost, *reads, *more]), models.counter(), configurations=1000).valid is False
