"""An input of a model takes effect exactly once, wherever a crash hits its node."""

import pytest

from bloompy import Bloom, channel, interface, param, periodic, rule, table
from bloompy.sim import Decision, Faults, Schedule
from bloompy.stages import partitioned
from bloompy.testing import exhaustive, random_faults, replay, run_once
from bloompy.testing.fault_search.failure_report import report_of
from bloompy_paxos import replicated


class Todo(Bloom):
    friends = param(())
    add = interface.input("text")
    task = table("text", durable=True)
    tell = channel("@to, text")
    again = periodic(0.5)

    @rule
    def share(self):
        self.task <= self.add
        self.task <= (t.text for t in self.tell)
        self.tell <~ ((friend, t.text) for _ in self.again for t in self.task for friend in self.friends)


def sharing(model, optional=False):
    model.add(Todo, "ann", friends=("ben",))
    model.add(Todo, "ben")
    model.input("ann", "add", ("milk",), optional=optional)
    model.timeouts()
    model.eventually("ben has it", lambda view: "milk" in view["ben"].task)


def crash(address, point, number, how="crash"):
    return Schedule((Decision("crash", (address, point, number), [0.1, how]),))


@pytest.mark.slow
@pytest.mark.parametrize("optional", [False, None])
def test_a_right_program_passes_under_crashes(optional):
    random_faults(faults=Faults(crashes=1), runs=40, processes=1)(sharing)(optional=optional)


class Tally(Bloom):
    add = interface.input("name")
    total = table("name -> n", default=0, durable=True)
    note = table("name", durable=True)

    @rule
    def count(self):
        self.total <+- ((a.name, self.total[a.name].n + 1) for a in self.add)


class RowByRow(Tally):
    __batch__ = "message"


def tallying(program, when=None):
    @random_faults
    def test(model):
        model.add(program, "a")
        model.input("a", "add", "x", "y", times=2, optional=False, when=when)
        model.input("a", "note", "x", optional=False)
        model.always("never too often", lambda view: all(row.n <= 2 for row in view["a"].total))
        model.eventually_always("often enough", lambda view: view["a"].total == {("x", 2), ("y", 2)} and "x" in view["a"].note)

    return test


CRASHES = [("before_sync", "crash"), ("in_sync", "crash"), ("in_sync", "power"), ("after_sync", "crash"), ("tick", "crash")]


@pytest.mark.slow
@pytest.mark.parametrize("test", [tallying(Tally), tallying(RowByRow), tallying(Tally, when=lambda node: True)], ids=["plain", "rows", "when"])
def test_each_row_counts_once_whichever_crash_hits_a_node(test):
    for point, how in CRASHES:
        for number in (1, 2, 3):
            outcome = run_once(test, schedule=crash("a", point, number, how))
            is_undone = point == "before_sync" or how == "power"
            assert (outcome.error, bool(outcome.sim.notes.lost_inputs)) == (None, is_undone), (point, how, number)


@pytest.mark.slow
def test_each_row_counts_once_if_a_partition_crashes():
    test = tallying(partitioned(Tally, by="total.name"))
    for address in ("a.1", "a.2"):
        for point in ("before_sync", "after_sync"):
            outcome = run_once(test, schedule=crash(address, point, 1))
            assert (outcome.error, len(outcome.sim.notes.lost_inputs)) == (None, point == "before_sync")


@pytest.mark.slow
def test_each_row_counts_once_if_a_replica_crashes():
    test = tallying(replicated(Tally))
    # The leader crashes before it has proposed the inputs, and then when its followers have them.
    outcomes = [run_once(test, schedule=crash("a.a", point, number)) for point, number in (("send", 11), ("before_sync", 3))]
    assert [(outcome.error, bool(outcome.sim.notes.lost_inputs)) for outcome in outcomes] == [(None, True), (None, False)]


@pytest.mark.slow
def test_the_report_shows_a_lost_input_and_its_token_gives_it_again():
    @random_faults
    def test(model):
        sharing(model)
        model.always("it stays empty", lambda view: not view["ann"].task)

    outcome = run_once(test, schedule=crash("ann", "before_sync", 1))
    assert "1 input that a crash undid before the fsync: add ('milk',) at ann (0 s)" in str(report_of(outcome, "It failed.", "test"))
    assert replay(test, outcome.word).sim.trace.difference(outcome.sim.trace) is None


@pytest.mark.slow
def test_a_counterexample_without_inputs_says_how_to_require_one():
    with pytest.raises(Exception, match=r"the input add \('milk',\) at ann never comes in this run.* optional=False"):
        exhaustive(copies=2)(sharing)(optional=None)
