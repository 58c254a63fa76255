"""A tick fails if the outer rules give a module more rows than it can take at once."""
# ruff: noqa: B015 - Bloom statements look like unused comparisons.
# mypy: disable-error-code="operator"
# fmt: off

import pytest

from bloompy import Bloom, Node, interface, loopback, module, rule, table
from bloompy.errors import InvariantViolation
from bloompy.runtime.stores import MemoryStore
from bloompy.sim import Simulation
from bloompy.stages import partitioned
from bloompy_paxos import replicated
from tests.runtime.one_input_programs import BatchedJournal, Journal
from tests.runtime.waiting import until_sync


class PlainJournal(Bloom):
    """Says nothing about its ticks, but two rows in one would get the same number."""

    add = interface.input("what")
    count = table("-> n", default=0, durable=True)
    entry = table("no, what", durable=True)

    @rule
    def numbering(self):
        for a in self.add:
            self.entry <= [(self.count.n, a.what)]
            self.count <+- self.count.n + 1


def diary_with(journal_class):
    class Words(Bloom):
        together = interface.input("text")
        in_turn = interface.input("text")
        word = loopback("word")
        journal = module(journal_class)

        @rule
        def split(self):
            self.journal.add <= (word for t in self.together for word in t.text.split())
            self.word <~ (word for t in self.in_turn for word in t.text.split())
            self.journal.add <= self.word

    class Diary(Bloom):
        words = module(Words)

    return Diary


@pytest.mark.slow
@pytest.mark.parametrize("place", ["node", "simulation", pytest.param("replicas", marks=pytest.mark.slow)])
@pytest.mark.parametrize(
    ("journal_class", "way", "numbers"), [(Journal, "in_turn", 2), (PlainJournal, "in_turn", 2), (BatchedJournal, "together", 1)]
)
def test_a_module_gets_rows_in_turn_or_says_that_they_may_share_a_tick(place, journal_class, way, numbers):
    diary = diary_with(journal_class)
    if place == "node":
        with Node(diary(), store=MemoryStore()) as node:
            words = node.program.words
            getattr(words, way).insert("a b")
            until_sync(lambda: len(words.journal.entry) == 2)
    else:
        sim = Simulation()
        node = sim.add(replicated(diary) if place == "replicas" else diary, "a")
        getattr(node.words, way).insert("a b")
        sim.run_until(lambda: len(node.words.journal.entry) == 2)
        words = node.words
    assert len({entry.no for entry in words.journal.entry}) == numbers


@pytest.mark.parametrize("journal_class", [Journal, PlainJournal])
def test_several_rows_in_one_tick_fail_it(journal_class):
    diary = diary_with(journal_class)()
    diary.words.together.insert("a b")
    with pytest.raises(InvariantViolation, match=f"the module {journal_class.__name__} got several rows in one tick"):
        diary.tick()
    assert not diary.words.journal.entry


def test_each_partition_checks_its_own_ticks():
    class Tally(Bloom):
        add = interface.input("name, n")
        total = table("name -> n", default=0)

        @rule
        def adding(self):
            self.total <+- ((a.name, self.total[a.name].n + 1) for a in self.add)

    class Tallies(Bloom):
        add = interface.input("name, times")
        tally = module(Tally)

        @rule
        def passing_on(self):
            self.tally.add <= ((a.name, n) for a in self.add for n in range(a.times))

    sim = Simulation()
    group = sim.add(partitioned(Tallies), "tallies")
    for name in "abcd":
        group.add.insert((name, 1))
    sim.run(for_s=1)
    assert group.tally.total == {(name, 1) for name in "abcd"}
    group.add.insert(("a", 2))
    with pytest.raises(InvariantViolation, match="the module Tally got several rows"):
        sim.run(for_s=1)
