"""Every checker gives the verdict of a brute-force search, for every model, isolation level and kind of object."""

from __future__ import annotations

from collections import Counter
from functools import partial
from itertools import count
from random import Random

import pytest

from bloompy.sim.vacuity.evidence import gathering
from bloompy.testing import histories
from bloompy.testing.histories import LEVELS, isolated, linearizable, models, sequentially_consistent
from tests.testing.histories import brute_force, small_histories
from tests.testing.histories.brute_force_isolation import DEFINITIONS

pytestmark = pytest.mark.slow

HISTORIES_PER_SEED = 50

NONE = [None]
VALUES = [0, 1, 2]
PAIRS = [(old, new) for old in VALUES for new in VALUES]
SETS = [*brute_force.subsets(VALUES), (1, 1)]
REGISTER = {"read": (NONE, NONE + VALUES), "write": (VALUES, NONE)}
MEMBERS = {"add": (VALUES, NONE), "remove": (VALUES, NONE), "contains": (VALUES, [True, False])}


def keyed(values):
    return [(key, value) for key in "xy" for value in values]


# For each model: the model, the initial state and the function of the same object in `brute_force`, and its calls.
OBJECTS = {
    "register": (models.register(), None, brute_force.register, REGISTER),
    "register at 1": (models.register(1), 1, brute_force.register, REGISTER),
    "cas-register": (models.cas_register(0), 0, brute_force.register, REGISTER | {"cas": (PAIRS, [True, False])}),
    "key-value": (
        models.key_value(),
        {},
        brute_force.key_value,
        {
            "get": (["x", "y"], NONE + VALUES),
            "put": (keyed(VALUES), NONE),
            "delete": (["x", "y"], NONE),
            "cas": ([(key, *pair) for key, pair in keyed([*PAIRS, (None, 1)])], [True, False]),
        },
    ),
    "independent registers": (
        models.independent(models.cas_register()),
        {},
        brute_force.independent_registers,
        {"read": ([("x", None)], [("x", value) for value in NONE + VALUES]), "write": (keyed(VALUES), NONE), "cas": ([("y", pair) for pair in PAIRS], [("y", True), ("y", False)])},
    ),
    "counter": (models.counter(), 0, brute_force.counter, {"read": (NONE, VALUES), "add": ([-1, 1, 2], NONE), "add_and_get": ([1], VALUES)}),
    "queue": (models.queue(), (), brute_force.queue, {"enqueue": (VALUES, NONE), "dequeue": (NONE, NONE + VALUES)}),
    "set": (models.elements(), frozenset(), brute_force.elements, MEMBERS),
    "set read whole": (models.elements(), frozenset(), brute_force.elements, MEMBERS | {"read": (NONE, SETS)}),
    "lock": (models.lock(), None, brute_force.lock, {"acquire": (NONE, [True, False]), "release": (NONE, NONE)}),
    "list": (models.append_list(), (), brute_force.append_list, {"append": (VALUES, NONE), "read": (NONE, [*SETS, (1, 0), (2, 1)])}),
}

# A comparison draws a history, and returns the checker's result and the correct verdict.


def compare_linearizable(name, random):
    model, state, perform, calls = OBJECTS[name]
    history = small_histories.of_object(random, state, perform, calls)
    found = linearizable(history, model)
    assert found.valid == linearizable(history, model, partition=False).valid
    if found.valid:
        for order in found.orders.values():
            assert brute_force.respects(order, brute_force.in_real_time)
            assert brute_force.explains(order, state, perform)
        assert {each for order in found.orders.values() for each in order} >= {each for each in history if each.ok}
    else:
        assert not brute_force.linearizable(found.prefix, state, perform)
        assert found.operation in found.prefix
        assert brute_force.linearizable(history.until(found.operation.completed - 1), state, perform)
    return found, brute_force.linearizable(history, state, perform)


def compare_sequentially_consistent(name, random):
    model, state, perform, calls = OBJECTS[name]
    history = small_histories.of_object(random, state, perform, calls)
    found = sequentially_consistent(history, model)
    if found.valid:
        assert brute_force.respects(found.order, brute_force.in_session)
        assert brute_force.explains(found.order, state, perform)
        assert set(found.order) >= {each for each in history if each.ok}
    return found, brute_force.sequentially_consistent(history, state, perform)


def compare_isolated(level, objects, random):
    history = small_histories.of_transactions(random, "append" if objects == "lists" else "w")
    return isolated(history, level, objects=objects), DEFINITIONS[level](history)


def set_history(random):
    return small_histories.of_object(random, frozenset(), brute_force.elements, {"add": (VALUES, NONE), "read": (NONE, SETS)})


def compare_set(random):
    history = set_history(random)
    return histories.check_set(history), brute_force.set_loses_nothing(history)


def compare_linearizable_set(random):
    history = set_history(random)
    return histories.check_set(history, linearizable=True), brute_force.linearizable(history, frozenset(), brute_force.elements)


def compare_final_set(random):
    history = set_history(random)
    return histories.check_final_set(history), brute_force.final_set_is_right(history)


def compare_counter(random):
    history = small_histories.of_object(random, 0, brute_force.counter, {"add": ([-2, 0, 1, 1, 2, 3], NONE), "read": (NONE, [-1, 0, 1, 2, 3])})
    return histories.check_counter(history), brute_force.counter_is_right(history)


def compare_queue(fifo, drained, random):
    calls = {"enqueue": (count() if fifo else [0, 0, 1], NONE), "dequeue": (NONE, [None, None, 0, 1, 2])}
    history = small_histories.of_object(random, (), brute_force.queue, calls)
    return histories.check_queue(history, fifo=fifo, drained=drained), brute_force.queue_is_right(history, fifo, drained)


def compare_identifiers(increasing, random):
    history = small_histories.of_reads(random, "generate", lambda: random.randrange(10))
    return histories.check_unique_ids(history, increasing=increasing), brute_force.identifiers_are_right(history, increasing)


def compare_bank(negative, random):
    history = small_histories.of_reads(random, "read", lambda: (("a", a := random.randint(-1, 8)), ("b", random.choice([7, *[8] * 9]) - a)))
    return histories.check_bank(history, total=8, negative=negative), brute_force.bank_is_right(history, 8, negative)


def compare_long_fork(random):
    history = small_histories.of_reads(random, "read", lambda: [(key, random.choice([None, 1])) for key in random.sample("wxyz", k=random.randint(2, 3))])
    return histories.check_long_fork(history), brute_force.has_no_fork(history)


def compare_broadcast(order, random):
    history = small_histories.of_broadcasts(random)
    correct, uniform = random.sample("abc", k=random.randint(0, 3)), random.random() < 0.5
    found = histories.check_broadcast(history, correct=correct, uniform=uniform, orders=[order] if order else [])
    if all(each.ok for each in history):
        assert set(found.kinds) == brute_force.broadcast_violations(history.operations, correct, uniform) - ({"fifo", "causal", "total"} - {order})
    if found.valid is None and any(each.unknown for each in brute_force.named(history, "deliver")):
        return found, None  # The checker doesn't search for the deliveries that happened, and says so.
    return found, brute_force.broadcast_is_right(history, correct, uniform, order)


COMPARISONS = {
    **{f"linearizable {name}": partial(compare_linearizable, name) for name in OBJECTS},
    **{f"sequentially_consistent {name}": partial(compare_sequentially_consistent, name) for name in OBJECTS},
    **{f"isolated {objects} {level}": partial(compare_isolated, level, objects) for objects in ("lists", "registers") for level in LEVELS},
    "check_set": compare_set,
    "check_set linearizable": compare_linearizable_set,
    "check_final_set": compare_final_set,
    "check_counter": compare_counter,
    **{f"check_queue {fifo=} {drained=}": partial(compare_queue, fifo, drained) for fifo in (True, False) for drained in (True, False)},
    **{f"check_unique_ids {increasing=}": partial(compare_identifiers, increasing) for increasing in (True, False)},
    **{f"check_bank {negative=}": partial(compare_bank, negative) for negative in (True, False)},
    "check_long_fork": compare_long_fork,
    **{f"check_broadcast {order=}": partial(compare_broadcast, order) for order in (None, "fifo", "causal", "total")},
}


def test_the_sweep_has_every_checker():
    checkers = {name for name in histories.__all__ if name.islower() and callable(getattr(histories, name))}
    assert checkers == {name.split()[0] for name in COMPARISONS}


@pytest.mark.campaign(size=8)
@pytest.mark.parametrize("name", COMPARISONS)
def test_the_verdict_is_that_of_brute_force(name, seeds):
    verdicts = Counter()
    with gathering():  # Many random histories are weak, which is no mistake here.
        for seed in seeds:
            random = Random(f"{name} {seed}")
            for _ in range(HISTORIES_PER_SEED):
                found, correct = COMPARISONS[name](random)
                assert found.valid is correct, f"seed {seed}: {found}\n{found.history.text()}"
                verdicts[correct] += 1
    if seeds.are_fixed:
        assert min(verdicts[True], verdicts[False]) >= verdicts.total() / 20
