"""A module that needs one input in each tick causes a warning if the outer rules give it more."""
# ruff: noqa: B015 - Bloom statements look like unused comparisons.
# mypy: disable-error-code="operator"
# fmt: off

import pytest

from bloompy import Bloom, Node, interface, loopback, module, rule
from bloompy.sim import Simulation
from bloompy_paxos import replicated
from tests.runtime.one_input_programs import BatchedJournal, Journal
from tests.runtime.waiting import until_sync


def diary_with(journal_class):
    """Return a new class, because each one warns only once."""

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


@pytest.mark.parametrize("place", ["node", "simulation", pytest.param("replicas", marks=pytest.mark.slow)])
@pytest.mark.parametrize(
    ("journal_class", "way", "warnings"), [(Journal, "together", 1), (Journal, "in_turn", 0), (BatchedJournal, "together", 0)]
)
def test_several_rows_in_one_tick_give_one_warning(place, journal_class, way, warnings, caplog):
    diary = diary_with(journal_class)
    if place == "node":
        with Node(diary()) as node:
            getattr(node.program.words, way).insert("a b", "c d")
            until_sync(lambda: len(node.program.words.journal.entry) == 4)
    else:
        sim = Simulation()
        node = sim.add(replicated(diary) if place == "replicas" else diary, "a")
        getattr(node.words, way).insert("a b", "c d")
        sim.run_until(lambda: len(node.words.journal.entry) == 4)
    assert caplog.text.count("the module words.journal of") == warnings
