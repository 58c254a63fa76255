"""The register of `docs/bugs/read.py` with clients, in a network that delays, loses and repeats every message at will."""

from __future__ import annotations

from typing import Any

import pytest

from bloompy import interface, invariant, row, rule, table
from bloompy.errors import CounterexampleFound
from bloompy.sim import Faults, Simulation
from bloompy.testing.fault_search.campaign import campaign
from bloompy.testing.fault_search.random_clients import Ask
from bloompy.testing.histories import linearizable, models
from bloompy.testing.model_checker import Model, View
from docs.bugs import read
from tests.campaigns.seeds import Seeds

pytestmark = pytest.mark.slow


class Writer(read.Writer):
    """A writer that tells its client when a majority has stored a version."""

    stored = table("version: int, replica")  # a replica has acknowledged a version
    done = table("version: int")  # a majority has acknowledged a version

    @rule
    def end(self):
        self.stored <= (row(w) for w in self.written)
        self.done <= (s.version for s in self.stored if len(self.stored(version=s.version)) >= read.MAJORITY)


class OnRequest(read.Reader):
    """The reader with the bug. It begins a read when its client asks, and not when the last read has ended."""

    get = interface.input("read: int")  # the client begins a read

    @rule
    def ask_all(self):
        self.ask <~ ((replica, self.me, g.read) for g in self.get for replica in read.REPLICAS)


class WithoutInvariant(OnRequest):
    """The same reader without its invariant, so that only the history can show the bug."""

    @invariant
    def never_back_in_time(self):
        """This method has no statements, so it checks nothing."""


class RepairedOnRequest(OnRequest, read.Repaired):
    """The repaired reader, which begins a read when its client asks."""


class KeepsEveryAnswer(RepairedOnRequest):
    """A wrong reader, which assumes that a replica gives only one answer to a read."""

    @rule
    def hear(self):
        self.heard <= (row(a) for a in self.answer)


def ask(client: str, number: int, function: str, argument: Any) -> Ask:
    if function == "write":
        return Ask("put", (argument,), "done")
    return Ask("get", (number,), "seen", lambda seen: seen.version)


def has_two_answers_of_a_replica(view: View) -> bool:
    """Return whether a replica has answered one read with both the old and the new version."""
    answers = view.sent("answer")
    return len({(answer.read, answer.replica) for answer in answers}) < len(answers)


def majority_has_what_was_read(view: View) -> bool:
    """Return whether a majority has each written version that a read has returned. Then no later read can miss it."""
    kept = [kept.version for _, kept in view.all("kept")]
    return all(kept.count(seen.version) >= read.MAJORITY for seen in view["reader"].seen if seen.version > 0)


def register(reader: type[read.Reader], reads: int = 1) -> Model:
    """Return a model in which one client writes once, while another one reads."""
    model = Model(network="set", atomic=True)
    for name in read.REPLICAS:
        model.add(read.Replica, name)
    model.interchangeable(*read.REPLICAS)
    model.add(Writer, "writer")
    model.add(reader, "reader")
    model.client("writer", [("write", 1)], ask)
    model.client("reader", [("read", None)] * reads, ask)
    model.every_history("linearizable", lambda history: linearizable(history, models.register(0)))
    model.sometimes("a replica gives two different answers", has_two_answers_of_a_replica)
    return model


def test_the_repaired_register_is_linearizable_although_requests_arrive_twice() -> None:
    # Two reads have too many states for a test. The second property covers what a later read could see.
    model = register(RepairedOnRequest)
    model.always("a majority has what was read", majority_has_what_was_read)
    model.explore().raise_if_failed()


def test_the_search_finds_a_reader_that_cannot_stand_a_second_answer() -> None:
    with pytest.raises(CounterexampleFound, match="'heard' cannot hold two rows with one key"):
        register(KeepsEveryAnswer).explore().raise_if_failed()


def test_the_search_finds_a_read_that_returns_before_a_majority_has_its_version() -> None:
    model = register(OnRequest)
    model.always("a majority has what was read", majority_has_what_was_read)
    with pytest.raises(CounterexampleFound, match="a majority has what was read"):
        model.explore().raise_if_failed()


def test_the_history_shows_the_read_that_goes_back_in_time() -> None:
    with pytest.raises(CounterexampleFound, match="linearizable"):
        register(WithoutInvariant, reads=2).explore().raise_if_failed()


def read_with_the_repair(sim: Simulation) -> None:
    read.run(sim, read.Repaired)
    assert 5 in sim["reader"].seen


@pytest.mark.campaign(size=20)
def test_the_repaired_register_stands_duplicates_in_a_simulation(seeds: Seeds) -> None:
    faults = Faults(delay=0.5, delay_s=(0, 1), duplicate=0.3)
    result = campaign(read_with_the_repair, runs=seeds.size, first_seed=seeds.first, faults=faults)
    # Without a failure, `check` asks whether the faults have happened. With fresh seeds, that depends on luck.
    if result.failure or seeds.are_fixed:
        result.check()
