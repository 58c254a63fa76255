# ruff: noqa: B015
# fmt: off
"""A search keeps apart the states that differ only in the forms of equal values. `tests/values/test_forms.py` judges single values."""

from __future__ import annotations

import enum
from dataclasses import dataclass, field
from typing import NamedTuple

import pytest

from bloompy import Bloom, channel, interface, invariant, loopback, rule, scratch, table
from bloompy.errors import DoubtfulTest
from bloompy.sim import Simulation
from bloompy.testing.confluence import check_confluence
from bloompy.testing.fault_search.random_clients import Ask
from bloompy.testing.model_checker import Model
from bloompy.testing.model_checker.search import model_search
from bloompy.testing.model_checker.semantics.program_states import ProgramStates


class Entry(NamedTuple):
    no: int
    term: int


class Level(enum.IntEnum):
    ONE = 1


@dataclass(frozen=True)
class Note:
    text: str = field(compare=False)


NOTES = (Note("x"), Note("y"))


class Carrier(Bloom):
    give = interface.input("way, value: Note")
    look = interface.input("no")
    seen = interface.output("no -> value")
    letter = channel("@to, value: Note")
    memo = loopback("value")
    later = scratch("value")
    kept = table("value")
    saw = table("text")

    @rule
    def carry(self):
        self.letter <~ (("b", g.value) for g in self.give if g.way == "letter")
        self.memo <~ (g.value for g in self.give if g.way == "memo")
        self.later <+ (g.value for g in self.give if g.way == "later")
        self.kept <= (g.value for g in self.give if g.way == "kept")
        self.seen <= ((asked.no, k.value) for asked in self.look for k in self.kept)
        self.saw <= (k.value.text for _ in self.look for k in self.kept)
        for arrived in (self.letter, self.memo, self.later):
            self.saw <= (row.value.text for row in arrived)


def carrying(way, program=Carrier, network="bag", senders="a"):
    """The inputs have no limit, so that no counter tells the states apart."""
    model = Model(network, allow=["batch", "unused input"])
    model.add(program, "b")
    for address in senders:
        model.add(program, address)
        model.input(address, "look", 0, times=None)
        for note in NOTES:
            model.input(address, "give", (way, note), times=None)
    model.within("few", lambda view: len(view.sent("letter")) < 2)
    return model


@pytest.mark.slow
@pytest.mark.parametrize("way", ["letter", "memo", "later", "kept"])
@pytest.mark.parametrize("search", ["bag", "fifo", "set", "numpy", "symmetry"])
def test_the_second_of_two_equal_values_is_tried_too(way, search, monkeypatch):
    model = carrying(way, network=search if search in ("fifo", "set") else "bag", senders="ac" if search == "symmetry" else "a")
    if search == "numpy":
        monkeypatch.setattr(model_search, "NUMPY_FROM_STATES", 0)
    if search == "symmetry":
        model.interchangeable("a", "c")
    model.always("no y", lambda view: not any("y" in node.saw for node in view))
    counterexample = model.explore().counterexample
    assert len(counterexample) == 2
    assert "text='y'" in counterexample.steps[0].text
    assert model.replay(counterexample.token).failed


def test_properties_histories_and_cluster_invariants_see_each_form():
    class Watched(Carrier):
        @invariant(scope="cluster")
        def no_y(self):
            (k for k in self.kept if k.value.text == "y")

    assert len(carrying("kept", Watched).explore().counterexample) == 1
    model = carrying("kept")
    model.always("no y", lambda view: all(k.value.text != "y" for k in view["a"].kept))
    assert len(model.explore().counterexample) == 1
    model = carrying("kept")
    model.client("a", [("read", None)], lambda *_: Ask("look", (1,), "seen", lambda row: row.value))
    model.every_history("no y", lambda history: "text='y'" not in repr([event.value for event in history.events]))
    assert len(model.explore().counterexample) == 2


class Log(Bloom):
    post = interface.input("value")
    look = interface.input("no")
    letter = channel("@to, value")
    log = table("-> entries", durable=True)
    entry = scratch("value")
    saw = table("-> text")

    @rule
    def work(self):
        self.letter <~ (("b", p.value) for p in self.post)
        self.entry <= ((entry,) for row in self.log for entry in row.entries)
        self.saw <+- (repr(m.value) for m in self.letter)
        self.saw <+- (repr(e.value) for _ in self.look for e in self.entry if e.value == (1, 7))


@pytest.mark.slow
def test_a_moved_machine_keeps_no_form_of_another_state(monkeypatch):
    def states():
        model = Model(allow="batch")
        model.add(Log, "a")
        model.input("a", "log", ((Entry(1, 7),),), operation="upsert")
        model.input("a", "log", ((Entry(1, 7), Entry(2, 7)),), operation="upsert")
        model.input("a", "look", 0)
        model.crash("a")
        return [repr([node.log, node.entry, node.saw]) for view in model.explore().views() for node in view]

    moved = states()
    assert "text='(1, 7)'" in str(moved)
    monkeypatch.setattr(ProgramStates, "_moved_machine", lambda *_: None)
    assert states() == moved


def posting(*values, receiver=Log):
    model = Model(allow="batch")
    model.add(Log, "a")
    model.add(receiver, "b")
    for value in values:
        model.input("a", "post", (value,))
    return model


def test_an_untyped_column_gives_an_int_enum_back_as_its_number():
    value = (Level.ONE, Entry(Level.ONE, 2**70), frozenset([Level.ONE]))
    expected = repr((1, (1, 2**70), frozenset([1])))
    sim = Simulation()
    sim.add(Log, "a").post.insert((value,))
    sim.add(Log, "b")
    sim.settle()
    assert [world["b"].saw.text for world in (sim, *posting(value).explore().ended())] == [expected] * 2
    confluence = check_confluence(Log, {"post": [(value,)], "look": [(0,)]}, nodes=["a", "b"], runs=4)
    assert confluence.first.outcome.tables["b", "saw"] == {(expected,)}


def test_the_receiver_builds_the_class_that_it_declares():
    class Typed(Bloom):
        letter = channel("value: Entry, @to")
        saw = table("-> term")

        @rule
        def work(self):
            self.saw <= (m.value.term for m in self.letter)

    assert [view["b"].saw.term for view in posting((1, 7), receiver=Typed).explore().ended()] == [7]


def test_a_refused_value_does_not_hide_behind_an_equal_one():
    class Name(str):
        pass

    with pytest.raises(DoubtfulTest, match="would refuse a row of 'letter'"):
        posting("x", Name("x")).explore().raise_if_failed()
