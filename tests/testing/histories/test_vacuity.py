"""No checker passes in silence where it could find nothing. Each says what it checked, and how to state that this is intended."""

from __future__ import annotations

import re
from functools import partial
from operator import attrgetter
from random import Random

import pytest
from attrs import evolve

from bloompy import Bloom, channel
from bloompy.errors import DoubtfulTest, NothingChecked, UsageError
from bloompy.sim import Faults
from bloompy.testing import histories, random_faults
from bloompy.testing.fault_search.campaign import campaign
from bloompy.testing.fault_search.random_clients import Ask, Clients
from bloompy.testing.histories import INCONSISTENT, History, HistoryError, Model, Operation, isolated, linearizable, models
from tests.testing.histories import small_histories
from tests.testing.histories.test_sweep import OBJECTS


def one_by_one(*operations):
    """Operations of clients of their own, one after the other: (function, argument, result), or with a status."""
    return History([Operation(f"c{i}", *each, start_s=2 * i, end_s=2 * i + 1) for i, each in enumerate(operations)])


def txn(*steps):
    return "txn", [(function, key, None if function == "r" else value) for function, key, value in steps], steps


BROADCAST = History.parse("""
0 a invoke broadcast 'm'
1 a ok broadcast
2 a invoke deliver 'm'
3 a ok deliver
4 b invoke deliver 'm'
5 b ok deliver
""")
REGISTER = one_by_one(("write", 1), ("read", None, 1))
SET = one_by_one(("add", 1), ("read", None, (1,)))

# For each checker: its further arguments, a history that shows something, and one that a system without memory would give.
CHECKERS = {
    "linearizable": ({"model": models.register()}, REGISTER, one_by_one(("read",), ("write", 1))),
    "sequentially_consistent": ({"model": models.register()}, REGISTER, one_by_one(("read",), ("write", 1))),
    "isolated": ({}, one_by_one(txn(("append", "x", 1)), txn(("r", "x", (1,)))), one_by_one(txn(("append", "x", 1)), txn(("r", "x", ())))),
    "check_set": ({}, SET, one_by_one(("read", None, ()), ("add", 1))),
    "check_final_set": ({}, SET, one_by_one(("read", None, ()), ("add", 1))),
    "check_counter": ({}, one_by_one(("add", 1), ("read", None, 1)), one_by_one(("add", 1, None, "info"), ("read", None, 0))),
    "check_queue": ({"fifo": False}, one_by_one(("enqueue", 1), ("dequeue", None, 1)), one_by_one(("enqueue", 1), ("dequeue",))),
    "check_broadcast": ({}, BROADCAST, BROADCAST.where(lambda each: each.process == "a")),
    "check_unique_ids": ({}, one_by_one(("generate", None, 1), ("generate", None, 2)), None),
    "check_bank": ({"total": 1}, one_by_one(("read", None, {"a": 1}), ("read", None, {"b": 1})), one_by_one(*[("read", None, {"a": 1})] * 2)),
    "check_long_fork": (
        {},
        one_by_one(("read", None, {"x": 1, "y": None}), ("read", None, {"x": 1, "y": 1})),
        one_by_one(*[("read", None, {"x": None, "y": None})] * 2),
    ),
}
BY_NAME = [name for name in CHECKERS if name.startswith("check_")]


def checker(name):
    return partial(getattr(histories, name), **CHECKERS[name][0])


def assert_fails_unless_allowed(result, allow, error=NothingChecked):
    for rely_on in (bool, type(result).require, attrgetter("valid"), attrgetter("verdict")):
        with pytest.raises(error) as raised:
            rely_on(result)
        assert f'.require(allow="{allow}")' in raised.value.hint
    assert ("This shows little" in str(result)) == (allow != "other operations")
    assert result.require(allow=[allow] if error is DoubtfulTest else [allow, "other operations"]).valid is True


def test_every_checker_is_in_the_table():
    functions = {name for name in histories.__all__ if name.islower() and callable(getattr(histories, name))}
    assert functions == set(CHECKERS)


@pytest.mark.parametrize("name", CHECKERS)
def test_a_history_that_shows_something_passes_and_says_what_was_checked(name):
    history = CHECKERS[name][1]
    result = checker(name)(history)
    assert result
    assert re.fullmatch(rf"Checked {len(history)} operations \(.*\): {len(history)} answered\.", result.checked)
    assert str(result).splitlines()[1:] == [result.checked]


def test_the_sentence_counts_kinds_and_ends():
    history = one_by_one(("add", 1), ("add", 2, None, "info"), ("add", 3, None, "fail"), ("read", None, (1,)), ("generate", None, 1))
    sentence = "Checked 4 operations (3 add, 1 read): 2 answered, 1 failed, 1 without an answer; skipped 1 operation (1 generate)."
    assert histories.check_set(history).checked == sentence


@pytest.mark.slow
@pytest.mark.parametrize("name", CHECKERS)
@pytest.mark.parametrize("status", ["info", "fail", None])
def test_a_history_without_answers_fails(name, status):
    history = CHECKERS[name][1].map(lambda each: evolve(each, status=status, result=None)) if status else History()
    result = checker(name)(history)
    if name == "check_final_set":
        assert result.valid is None
    else:
        assert_fails_unless_allowed(result, "no answers")


@pytest.mark.parametrize("name", [name for name in BY_NAME if name != "check_final_set"])
def test_a_history_with_other_names_fails(name):
    result = checker(name)(CHECKERS[name][1].map(lambda each: evolve(each, function=each.function.upper())))
    assert_fails_unless_allowed(result, "no answers")
    assert re.search(r"no operation is named '[a-z]+'.*, the history has only '[A-Z]+'", str(result))


@pytest.mark.parametrize("name", BY_NAME)
def test_skipped_operations_fail_unless_they_are_for_another_checker(name):
    def with_one(function):
        return checker(name)(History([*CHECKERS[name][1], Operation("a", function, start_s=9, end_s=10)]))

    assert with_one("enqueue" if name == "check_unique_ids" else "generate")
    if name in ("check_bank", "check_long_fork"):  # they say nothing about the names of writes
        assert with_one("transfer")
    else:
        assert_fails_unless_allowed(with_one("transfer"), "other operations", DoubtfulTest)


@pytest.mark.parametrize("name", [name for name in CHECKERS if CHECKERS[name][2] is not None])
def test_answers_that_show_no_write_fail(name):
    assert_fails_unless_allowed(checker(name)(CHECKERS[name][2]), "no effects", DoubtfulTest)


ALWAYS_ACCEPTED = {
    "writes": lambda: linearizable(one_by_one(("put", ("x", 1)), ("delete", "x"), ("get", "x", None, "info")), models.key_value()),
    "writes in any order": lambda: histories.sequentially_consistent(one_by_one(("write", 1), ("write", 2)), models.register()),
    "a model without return": lambda: linearizable(REGISTER, Model("mine", 0, lambda state, operation: None)),
    "a model that returns False": lambda: linearizable(REGISTER, Model("mine", 0, lambda state, operation: operation.returned(state))),
}
WITHOUT_READS = {
    "appends": lambda: isolated(one_by_one(txn(("append", "x", 1)), txn(("append", "x", 2)))),
    "adds to a set": lambda: histories.check_set(one_by_one(("add", 1))),
    "adds to a counter": lambda: histories.check_counter(one_by_one(("add", 1), ("get", None, 7))),
    "enqueues": lambda: histories.check_queue(one_by_one(("enqueue", 1), ("pop", None, 9))),
    "no accounts": lambda: histories.check_bank(one_by_one(("read", None, ())), total=0),
    "reads of one key": lambda: histories.check_long_fork(one_by_one(("read", None, {"x": 1}), ("read", None, {"y": 1}))),
    "correct processes that do not exist": lambda: histories.check_broadcast(BROADCAST, correct=["A", "B"]),
}


@pytest.mark.parametrize("name", WITHOUT_READS)
def test_a_history_in_which_no_answer_can_be_wrong_fails(name):
    assert_fails_unless_allowed(WITHOUT_READS[name](), "no reads")


@pytest.mark.parametrize("name", ALWAYS_ACCEPTED)
def test_a_history_that_a_model_accepts_with_any_results_fails(name):
    assert_fails_unless_allowed(ALWAYS_ACCEPTED[name](), "no reads", DoubtfulTest)


def test_one_identifier_is_too_few():
    assert_fails_unless_allowed(histories.check_unique_ids(one_by_one(("generate", None, 1))), "no answers")


@pytest.mark.campaign(size=100)
def test_a_history_that_a_model_rejects_never_counts_as_one_without_reads(seeds):
    for seed in seeds:
        random = Random(seed)
        model, *definition = OBJECTS[random.choice(list(OBJECTS))]
        result = linearizable(small_histories.of_object(random, *definition), model)
        assert not (result.violations and result.scope.gap and result.scope.gap.name != "no effects"), seed


def test_operations_without_results_count_if_their_order_can_be_wrong():
    def semaphore(held, operation):
        after = held + 1 if operation.function == "acquire" else max(held - 1, 0)
        return after if after <= 2 else INCONSISTENT

    assert linearizable(one_by_one(*[("acquire",), ("release",)] * 3), Model("semaphore", 0, semaphore))


def test_allow_takes_only_known_names_and_excuses_only_what_it_names():
    with pytest.raises(UsageError, match="does not know allow='no answer'"):
        linearizable(REGISTER, models.register()).require(allow="no answer")
    with pytest.raises(NothingChecked, match="the history is empty"):
        linearizable(History(), models.register()).require(allow="no reads")
    with pytest.raises(histories.HistoryViolation):
        linearizable(one_by_one(("read", None, 1)), models.register()).require(allow=["no answers", "no reads", "no effects"])


@pytest.mark.parametrize("name", CHECKERS)
def test_a_result_that_nobody_looks_at_fails(name):
    with pytest.raises(DoubtfulTest, match=f"nobody looks at the result of {name}"):
        checker(name)(CHECKERS[name][1])


def test_an_unknown_status_is_refused():
    with pytest.raises(HistoryError, match="read has the status 'OK'"):
        one_by_one(("read", None, 1, "OK"))


@pytest.mark.parametrize("result", [[], [("r", "x", ())], [("append", "y", 1)], [("append", "x", 2)], [("append", "x", 1), ("r", "x", (1,))]])
def test_the_result_of_a_transaction_must_have_the_steps_of_its_argument(result):
    with pytest.raises(HistoryError, match="does not have the steps"):
        isolated(one_by_one(("txn", [("append", "x", 1)], result)))
    assert isolated(one_by_one(("txn", None, result))).violations == ()


def test_arguments_that_would_turn_a_check_off():
    with pytest.raises(UsageError, match="objects='list'"):
        isolated(CHECKERS["isolated"][1], objects="list")
    assert histories.check_broadcast(BROADCAST, orders=iter(["total"])).checker == "correct as a total broadcast"


# -- under random faults


def test_a_server_without_rules_fails():
    class Deaf(Bloom):
        get = channel("@server, client, number: int -> key")
        found = channel("@client, server, number: int -> value: int | None")

    @random_faults(runs=3)
    def test(sim):
        sim.add(Deaf, "s")
        clients = Clients(sim, Deaf, 1)
        clients.work(2, lambda number: ("get", "x"), lambda client, number, _, key: Ask("get", ("s", client, number, key), "found"))
        sim.settle()
        assert linearizable(clients.history(), models.key_value())

    with pytest.raises(NothingChecked, match=r"linearizable at test_vacuity.py:\d+ checked nothing in 3 runs: no operation was answered"):
        test()


def test_one_run_with_answers_is_enough_but_each_call_needs_its_own():
    def lucky(sim):
        assert linearizable([History(), CHECKERS["linearizable"][2], REGISTER][sim.seed], models.register())

    def twice(sim):
        lucky(sim)
        assert linearizable(History(), models.register())

    campaign(lucky, runs=3, faults=Faults()).check()
    with pytest.raises(DoubtfulTest, match="no answer shows the effect of a write"):
        campaign(lucky, runs=2, faults=Faults()).check()
    with pytest.raises(NothingChecked, match="the history is empty"):
        campaign(twice, runs=3, faults=Faults()).check()


def test_a_doubt_about_one_check_does_not_hide_a_violation_in_a_later_one():
    def test(sim):
        assert histories.check_set(History([*SET, Operation("a", "remove", 1, start_s=9, end_s=10)]))
        assert linearizable(one_by_one(("write", 1), ("read", None, 2 if sim.seed == 2 else 1)), models.register())

    with pytest.raises(DoubtfulTest, match="skipped the operations named 'remove'"):
        campaign(test, runs=2, faults=Faults()).check()
    with pytest.raises(AssertionError, match="not linearizable"):
        campaign(test, runs=3, faults=Faults()).check()


def test_a_wrong_history_is_false_however_weak_it_is():
    assert not histories.check_set(one_by_one(("add", 1), ("remove", 2), ("read", None, ())))
