"""A model gives each input its own tick if the class has `__batch__ = "message"`. `judge/` compares that with simulations."""
# ruff: noqa: B015 - Bloom statements look like unused comparisons.
# mypy: disable-error-code="operator"
# fmt: off

from __future__ import annotations

import pytest

from bloompy import Bloom, channel, interface, invariant, loopback, rule, table
from bloompy.testing.model_checker import Model
from tests.runtime.one_input_programs import BatchedJournal, Journal, JournalFromTen, LeaseJournal, Teller, TimedJournal, entries

atomic_or_not = pytest.mark.parametrize("atomic", [True, False])


def has_distinct_numbers(view):
    return len({entry.no for entry in view["a"].entry}) == len(view["a"].entry)


def model_of(program, **options):
    model = Model(**options)
    model.add(program, "a")
    model.always("each input has its own number", has_distinct_numbers)
    return model


def passes(model, **options):
    result = model.explore(**options)
    return result.complete and result.counterexample is None


@pytest.mark.slow
@atomic_or_not
@pytest.mark.parametrize("collection", ["add", "echo"])
@pytest.mark.parametrize(("program", "is_right"), [(Journal, True), (BatchedJournal, False)])
def test_the_rows_of_one_input_get_a_tick_each(program, is_right, collection, atomic):
    model = model_of(program, atomic=atomic)
    model.input("a", collection, ("x",), ("y",), ("x",))
    model.at_end("all are counted", lambda view: len(view["a"].entry) == 3)
    assert passes(model) == is_right


@pytest.mark.slow
@pytest.mark.parametrize("batch", [1, 3])
def test_messages_that_arrive_together_get_a_tick_each(batch):
    model = model_of(Journal, batch=batch)
    model.add(Teller, "b")
    model.input("b", "say", ("a", "x"), ("a", "y"), ("a", "z"))
    model.at_end("all are counted", lambda view: (3,) in set(view["a"].count))
    assert passes(model, thorough=True)


def test_second_searches_do_not_blame_a_step_for_several_inputs():
    model = model_of(JournalFromTen)
    model.input("a", "add", ("x",), times=3)
    model.every_step("it counts in ones", lambda before, after: len(after["a"].entry) - len(before["a"].entry) <= 1)
    model.at_end("all are counted", lambda view: (13,) in set(view["a"].count))
    assert passes(model, thorough=True)


@pytest.mark.slow
@atomic_or_not
def test_timers_get_a_tick_each(atomic):
    model = model_of(TimedJournal, until_s=1, atomic=atomic)
    model.sometimes("both fire", lambda view: (2,) in set(view["a"].count))
    assert passes(model)


@pytest.mark.slow
@atomic_or_not
def test_rows_expire_one_by_one_in_any_order(atomic):
    model = model_of(LeaseJournal, until_s=1, atomic=atomic)
    model.input("a", "lease", ("x",), ("y",))
    model.sometimes("x is first", lambda view: entries(view["a"]) == [(0, "x"), (1, "y")])
    model.sometimes("y is first", lambda view: entries(view["a"]) == [(0, "y"), (1, "x")])
    assert passes(model)


def test_the_error_of_a_later_row_is_reported_or_dropped():
    failing = model_of(Journal)
    dropping = model_of(Journal, dead_letters="drop")
    for model in (failing, dropping):
        model.input("a", "divide", (1,), (0,), (2,))
        model.at_end("the others are counted", lambda view: entries(view["a"]) == [(0, 12), (1, 6)])
    counterexample = failing.explore().counterexample
    assert "ZeroDivisionError" in str(counterexample.report())
    assert failing.replay(counterexample.token).failed
    assert passes(dropping)


class SlowLock(Bloom):
    """Checks the lock in one tick, and takes it in a later one."""

    __batch__ = "message"
    want = interface.input("what")
    tell = channel("@to, what")
    take = loopback("what")
    holder = table("what")

    @rule
    def locking(self):
        self.take <~ (w.what for w in self.want if not self.holder)
        self.take <~ (t.what for t in self.tell if not self.holder)
        self.holder <= self.take

    @invariant
    def one_holder(self):
        (h for h in self.holder if len(self.holder) > 1)


def test_a_waiting_input_comes_before_a_message_of_the_node_to_itself():
    model = Model()
    model.add(SlowLock, "a")
    model.input("a", "want", ("x",))
    model.input("a", "want", ("y",))
    assert "one_holder" in model.explore().counterexample.what


@pytest.mark.slow
def test_endless_inputs_and_copies_do_not_fill_the_queue():
    model = Model(network="set", atomic=False, batch=2)
    model.add(SlowLock, "a")
    model.add(Teller, "b")
    model.input("a", "want", ("x",), ("x",), times=None)
    model.input("b", "say", ("a", "x"))
    assert passes(model, max_states=2_000)


@pytest.mark.parametrize("duplication", [0, 1])
def test_a_step_with_several_messages_mentions_a_duplicate_only_if_there_is_one(duplication):
    model = model_of(Journal, batch=3, duplication=duplication, atomic=True)
    model.add(Teller, "b")
    model.input("b", "say", ("a", "x"), ("a", "y"))
    model.always("few", lambda view: len(view["a"].entry) < 2 + duplication)
    last = model.explore().counterexample.steps[-1].text
    assert last.count("the network has duplicated") == duplication, last
    assert "still in flight" not in last
