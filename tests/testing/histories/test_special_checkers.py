"""Checkers of sets, counters, queues, identifiers, banks and long forks: long histories, and each violation by its name."""

from __future__ import annotations

import pytest
from attrs import evolve

from bloompy.testing.histories import (
    History,
    HistoryError,
    Operation,
    check_bank,
    check_counter,
    check_final_set,
    check_long_fork,
    check_queue,
    check_set,
    check_unique_ids,
    counter_checker,
)
from tests.testing.histories.long_histories import sample


def one_by_one(*operations):
    """A history of operations one after the other: (function, argument, result) or with a status."""
    return History([Operation(f"c{i % 3}", *each, start_s=2 * i, end_s=2 * i + 1) for i, each in enumerate(operations)])


# -- sets


def add_to_set(state, process, function, argument):
    return (state | {argument}, None) if function == "add" else (state, tuple(sorted(state)))


def draw_of_set(chance, number):
    return ("add", number) if chance.random() < 0.7 else ("read", None)


@pytest.mark.slow
@pytest.mark.campaign(size=2)
def test_long_histories_of_sets(seeds):
    for seed in seeds:
        history = sample(frozenset(), add_to_set, draw_of_set, operations=300, clients=8, seed=seed, unknown=0.05, failing=0.05)
        assert check_set(history, linearizable=True)
        assert check_final_set(history)
        operations = list(history)
        last = max(i for i, each in enumerate(operations) if each.function == "read" and each.ok)
        operations[last] = evolve(operations[last], result=operations[last].result[:-40])
        wrong = History(operations)
        assert set(check_set(wrong, linearizable=True).kinds) & {"lost", "stale"}
        assert check_final_set(wrong).kinds == ("lost",)


SETS = {
    "lost": (one_by_one(("add", 1), ("read", None, (1,)), ("read", None, ())), True),
    "stale": (one_by_one(("add", 1), ("read", None, ()), ("read", None, (1,))), False),
    "phantom": (one_by_one(("read", None, (1,)), ("add", 1)), True),
    "duplicated": (one_by_one(("add", 1), ("read", None, (1, 1))), True),
}


@pytest.mark.parametrize("kind", SETS)
def test_what_is_wrong_with_a_set(kind):
    history, always = SETS[kind]
    assert check_set(history, linearizable=True).kinds == (kind,)
    assert check_set(history).kinds == ((kind,) if always else ())


@pytest.mark.parametrize("reads", [[(1,), (2,)], [(2,)]])
def test_overlapping_reads_of_a_linearizable_set_fit_one_order(reads):
    adds = one_by_one(("add", 1), ("add", 2))
    history = History([*adds, *(Operation(f"r{i}", "read", None, read, start_s=0, end_s=9) for i, read in enumerate(reads))])
    assert check_set(history)
    assert check_set(history, linearizable=True).kinds == ("order",)


def test_an_element_that_no_read_could_have_seen_is_counted():
    found = check_set(one_by_one(("read", None, ()), ("add", 1)))
    assert found.require(allow="no effects")
    assert found.counts == {"elements": 1, "reads": 1, "never read": 1, "stale": 0}
    assert check_final_set(one_by_one(("add", 1))).valid is None
    assert check_final_set(one_by_one(("add", 1), ("add", 2), ("read", None, {2}))).kinds == ("lost",)


# -- counters


@pytest.mark.parametrize(("read", "valid"), [(2**39 + 2**20 + 2, True), (2**39 + 1, False)])
def test_a_sum_of_many_unknown_additions(read, valid):
    history = one_by_one(*(("add", 2**i, None, "info") for i in range(1, 40)), ("read", None, read))
    assert check_counter(history).kinds == (() if valid else ("impossible sum",))


def test_a_sum_that_is_too_hard_to_find_is_unknown_but_hides_no_violation(monkeypatch):
    monkeypatch.setattr(counter_checker, "_MAX_PARTIAL_SUMS", 20)
    hard = [*(("add", 100 + 2 * i, None, "info") for i in range(10)), ("read", None, 551)]
    assert check_counter(one_by_one(*hard)).valid is None
    assert check_counter(one_by_one(*hard, ("read", None, -1))).kinds == ("out of bounds",)


def test_what_is_wrong_with_a_counter():
    history = one_by_one(("add", 5), ("add", -2), ("read", None, 4))
    assert str(check_counter(history)) == (
        "not correct as a counter (2 additions, 1 read)\n- out of bounds: c2: read -> 4 (4 s), but the value could only be 3"
    )
    assert check_counter(history, initial=1)


# -- queues


QUEUES = {
    "phantom": one_by_one(("dequeue", None, 2)),
    "duplicated": one_by_one(("enqueue", 1), ("dequeue", None, 1), ("dequeue", None, 1)),
    "lost": one_by_one(("enqueue", 1), ("enqueue", 2), ("dequeue", None, 1)),
    "order": one_by_one(("enqueue", 1), ("enqueue", 2), ("dequeue", None, 2), ("dequeue", None, 1)),
    "not empty": one_by_one(("enqueue", 1), ("dequeue", None, None), ("dequeue", None, 1)),
}


@pytest.mark.parametrize("kind", QUEUES)
def test_what_is_wrong_with_a_queue(kind):
    assert check_queue(QUEUES[kind], drained=True).kinds == (kind,)
    assert check_queue(QUEUES[kind], fifo=False).kinds == ((kind,) if kind in ("phantom", "duplicated") else ())


def test_an_unknown_dequeue_may_have_taken_what_is_missing_and_equal_elements_have_no_order():
    twice = one_by_one(("enqueue", 1), ("enqueue", 1), ("dequeue", None, 1), ("dequeue", None, 1))
    assert check_queue(twice, fifo=False, drained=True)
    with pytest.raises(HistoryError, match="1 was enqueued twice"):
        check_queue(twice)
    history = one_by_one(("enqueue", 1), ("dequeue", None, None, "info"), ("enqueue", 2), ("dequeue", None, 2))
    assert check_queue(history, drained=True)
    assert check_queue(history.where(lambda each: each.ok), drained=True).kinds == ("lost", "order")


@pytest.mark.parametrize("elements", [(1, 2, 3), (1, 1, 2), (1, 1, 1)])
@pytest.mark.parametrize("unknown", range(4))
def test_each_unknown_dequeue_accounts_for_one_copy(elements, unknown):
    history = one_by_one(*(("enqueue", element) for element in elements), *[("dequeue", None, None, "info")] * unknown)
    assert check_queue(history, fifo=False, drained=True).kinds == (("lost",) if unknown < 3 else ())


@pytest.mark.campaign(size=2)
def test_long_histories_of_queues(seeds):
    def perform(state, process, function, argument):
        return ((*state, argument), None) if function == "enqueue" else (state[1:], state[0] if state else None)

    def draw(chance, number):
        return ("enqueue", number) if chance.random() < 0.5 else ("dequeue", None)

    for seed in seeds:
        history = sample((), perform, draw, operations=500, clients=10, seed=seed, unknown=0.04, failing=0.04)
        assert check_queue(history)
        operations = list(history)
        taken = [i for i, each in enumerate(operations) if each.function == "dequeue" and each.ok and each.result is not None]
        first, last = operations[taken[0]], operations[taken[-1]]
        operations[taken[0]], operations[taken[-1]] = evolve(first, result=last.result), evolve(last, result=first.result)
        assert not check_queue(History(operations))


# -- identifiers, banks, forks


def test_identifiers():
    assert check_unique_ids(one_by_one(("generate", None, 1), ("generate", None, 2), ("generate", None, None, "info")))
    twice = one_by_one(("generate", None, 1), ("generate", None, 2), ("generate", None, 1))
    assert str(check_unique_ids(twice)) == "not unique (3 identifiers)\n- duplicated: 1 was returned 2 times: to c0, c2"
    falling = one_by_one(("generate", None, 1), ("generate", None, 5), ("generate", None, 3))
    assert check_unique_ids(falling)
    assert check_unique_ids(falling, increasing=True).kinds == ("not increasing",)
    beside = History([Operation(i, "generate", None, number, start_s=0, end_s=1) for i, number in enumerate([2, 1, 3])])
    assert check_unique_ids(beside, increasing=True)


def test_banks():
    assert check_bank(one_by_one(("read", None, (("a", 3), ("b", 7))), ("read", None, {"a": 0, "b": 10})), total=10)
    assert check_bank(one_by_one(("read", None, (("a", 3), ("b", 8)))), total=10).kinds == ("total",)
    overdrawn = one_by_one(("read", None, (("a", -1), ("b", 11))))
    assert check_bank(overdrawn, total=10).kinds == ("negative",)
    assert check_bank(overdrawn, total=10, negative=True)


def test_a_ring_of_reads_can_reveal_a_fork_although_no_two_share_two_keys():
    ring = [("read", None, ((seen, 1), (missed, None))) for seen, missed in ("xy", "yz")]
    assert check_long_fork(one_by_one(*ring, ("read", None, (("z", 1), ("x", None))))).kinds == ("long fork",)
    assert check_long_fork(one_by_one(*ring, ("read", None, (("z", None), ("x", 1)))))


def test_a_long_fork_in_words():
    history = one_by_one(("read", None, (("x", 1), ("y", None))), ("read", None, (("x", None), ("y", 1))))
    assert "saw 'x' without 'y'" in str(check_long_fork(history))
    with pytest.raises(HistoryError, match="'x' was read as 1 and as 2"):
        check_long_fork(one_by_one(("read", None, (("x", 1),)), ("read", None, (("x", 2),))))
