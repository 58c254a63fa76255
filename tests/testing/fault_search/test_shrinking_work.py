"""A long workload shrinks to the few operations that its failure needs, with a limit that doesn't depend on the clock."""

from contextlib import suppress
from itertools import count

import pytest

from bloompy import Bloom, channel, interface, param, rule, table
from bloompy.errors import SimulationError
from bloompy.sim import Decision, Faults, Schedule
from bloompy.testing import random_faults
from bloompy.testing.fault_search import shrink_budget
from bloompy.testing.fault_search.campaign import campaign
from bloompy.testing.fault_search.failure_report import report_of
from bloompy.testing.fault_search.pages import step_limit
from bloompy.testing.fault_search.pages.what_if import WhatIfRuns
from bloompy.testing.fault_search.random_clients import Ask
from bloompy.testing.fault_search.running import replay, run_once
from bloompy.testing.fault_search.shrinking import shrink, weight
from bloompy.testing.histories import linearizable, models
from tests.pooled_simulations import POOL

pytestmark = pytest.mark.slow
OPTIONS = {"pool": POOL}


class Client(Bloom):
    put = channel("@server, client, id -> value")
    get = channel("@server, client, id")
    done = channel("@client, id -> value")


class Server(Client):
    """Copies each write to a backup, which serves the reads."""

    backup = param("")
    stored = table("-> value", default=0)
    copy = channel("@server, value")

    @rule
    def serve(self):
        self.stored <+- (p.value for p in self.put)
        self.stored <+- (c.value for c in self.copy)
        self.copy <~ ((self.backup, p.value) for p in self.put if self.backup)
        self.done <~ ((p.client, p.id, p.value) for p in self.put)
        self.done <~ ((g.client, g.id, self.stored.value) for g in self.get)


def ask(client, number, function, argument):
    if function == "write":
        return Ask("put", ("main", client, number, argument), "done")
    return Ask("get", ("backup", client, number), "done", lambda row: row.value)


def register(operations, clients=("ann",), **options):
    def test(model):
        model.add(Server, "main", backup="backup")
        model.add(Server, "backup")
        for client in clients:
            model.add(Client, client)
            model.client(client, operations, ask, may_time_out=True, **options)
        model.every_history("atomic", lambda history: linearizable(history, models.register(0)))

    return random_faults(test)


WRITES_AND_READS = [operation for value in range(1, 21) for operation in (("write", value), ("read", None))]


def lost(sender, receiver, *numbers):
    return [Decision("drop", (sender, receiver, number), True) for number in numbers]


def failure(test, *decisions):
    outcome = run_once(test, schedule=Schedule(decisions), options=OPTIONS, untraced=True)
    assert outcome.failed
    return outcome


def size_after(test, outcome, runs):
    """Return the faults and the operations that are left after so many runs, and check the token."""
    shrunk = shrink(test, outcome, runs=runs).outcome
    assert replay(test, shrunk.word, options=OPTIONS).kind == outcome.kind
    return weight(shrunk)[:2]


@pytest.mark.parametrize("write", [1, 9, 20])
def test_bisection_keeps_the_operations_that_waited_in_place_and_drops_the_faults_of_the_others(write):
    """All operations are due at once, and each lost reply delays the later ones by a second."""
    test = register(WRITES_AND_READS)
    noise = lost("backup", "ann", 2, 5)
    faults, operations = size_after(test, failure(test, *noise, *lost("main", "backup", write)), runs=14)
    assert faults <= 2
    assert operations <= 8


@pytest.mark.campaign(size=2, regressions=[413796547])
def test_generated_operations_shrink_to_a_write_and_a_read(seeds):
    test = register([lambda n: ("write", n), ("read", None)], ("ann", "bob", "cy"), times=None)
    for seed in seeds:
        outcomes = (run_once(test, seed=seed, schedule=Schedule((work, *lost("main", "backup", 2, 3, 4))), options=OPTIONS)
                    for work in (Decision("play", ("work",), 100 * seed + number) for number in range(1, 100)))
        outcome = next(outcome for outcome in outcomes if outcome.failed and weight(outcome)[1] >= 30)
        assert size_after(test, outcome, runs=150) <= (1, 2)


class Collector(Bloom):
    put = interface.input("value")
    kept = table("value")

    @rule
    def keep(self):
        self.kept <= self.put


@pytest.mark.parametrize("timetable", [1, 2, 3])
def test_inputs_are_bisected_by_their_times_and_their_sources(timetable):
    """The first input at a and the first at b violate the invariant, wherever they are among the 120 steps."""

    @random_faults
    def test(model):
        for name in "abcd":
            model.add(Collector, name)
            for value in range(30):
                model.input(name, "put", (value,))
        model.always("not both", lambda view: not (view["a"].kept and view["b"].kept))

    faults, operations = size_after(test, failure(test, Decision("draw", (1,), timetable)), runs=12)
    assert faults == 0
    assert operations <= 8


def test_the_result_does_not_depend_on_the_clock(monkeypatch):
    def result():
        shrunk = campaign(register(WRITES_AND_READS[:12]), faults=Faults(drop=0.3), options=OPTIONS, processes=1).failure
        return shrunk.outcome.word, shrunk.runs, shrunk.complete

    word, runs, complete = result()
    assert complete
    monkeypatch.setattr("time.monotonic", count(step=3600).__next__)
    assert result() == (word, runs, True)


def test_long_runs_reach_the_limit_sooner(monkeypatch):
    monkeypatch.setattr(shrink_budget, "_EVENTS", 2_000)

    def runs_with(events):
        def test(sim):
            steps = list(sim.operations(8, int))
            for number in range(events):
                sim.at(number, int)
            sim.run(until=events)
            assert len(steps) < 8

        shrunk = shrink(test, failure(test))
        return shrunk.runs, shrunk.complete

    assert runs_with(900) == (2, False)
    assert runs_with(300) == (5, False)


@pytest.mark.parametrize(("faults", "operations", "end"), [
    (0, 0, " s)."),
    (1, 0, ", with 1 of 1 fault left."),
    (0, 3, ", with 3 of 3 operations left."),
    (1, 3, ", with 1 of 1 fault and 3 of 3 operations left."),
])
def test_unfinished_shrinking_counts_what_the_run_has(faults, operations, end):
    def test(sim):
        sim.add(Echo, "a")
        sim.integer(0, 9)
        list(sim.operations(operations, int))
        sim.run(until=2)
        raise AssertionError

    pauses = [Decision("pause", ("a", 1), [0.5, 1.0])] * faults
    assert str(shrink(test, failure(test, Decision("draw", (1,), 5), *pauses), runs=1)).endswith(end)


class Echo(Bloom):
    ball = channel("@to, sender")

    @rule
    def bounce(self):
        self.ball <~ ((b.sender, self.me) for b in self.ball)


@pytest.mark.parametrize("caught", [(), (SimulationError,)])
def test_a_run_in_a_livelock_is_given_up_and_is_no_failure(caught, monkeypatch):
    """Without the lost frame, the nodes would echo for a day. A test that catches our error fails at the same line as the original."""
    monkeypatch.setattr(step_limit, "_EXTRA_EVENTS", 100)
    ticks = []

    def test(sim):
        a, _ = (sim.add(Echo, name) for name in "ab")
        a.send("ball", ("b", "a"))
        try:
            with suppress(*caught):
                sim.run(for_s=86_400)
        finally:
            ticks.append(a.tick_count)
        raise ValueError

    shrunk = shrink(test, failure(test, *lost("a", "b", 1)))
    assert shrunk.complete
    assert list(shrunk.outcome.schedule.decisions) == lost("a", "b", 1)
    assert "the run passes" not in str(report_of(shrunk.outcome, "a run failed", "test", function=test))
    WhatIfRuns.of(test, shrunk.outcome).run("undo/0")
    assert 100 < max(ticks) < 2_000
