# fmt: off
"""Models in which time passes, and the searches that look for bugs which a model's treatment of time hides."""

from __future__ import annotations

import math
import re
from itertools import permutations, product
from random import Random

import pytest

from bloompy import Bloom, channel, interface, invariant, periodic, rule, table
from bloompy.errors import NothingChecked, UsageError
from bloompy.program import machine_of
from bloompy.testing.model_checker import Model
from bloompy.testing.model_checker.search import second_search
from tests.testing.model_checker.models.failover import ByClock, ByLifetime, pair
from tests.testing.model_checker.random_clusters import random_program
from tests.testing.model_checker.test_vacuity import Once, Retry, Soft

# -- the meaning of time, judged by a real machine with its own timers and lifetimes

TABLES = ("seen", "last", "most", "kept", "heard", "stamp")


def states_of_real_runs(program, inputs, until_s):
    """Run one node by hand, with each input at each whole second or never, and return its tables whenever it is idle."""
    states = set()
    # An input either shares its tick with the timers and expiries of that second, or comes after them.
    for times, order, shares_tick in product(product(range(until_s + 2), repeat=len(inputs)), permutations(range(len(inputs))), product((False, True), repeat=len(inputs))):
        machine = machine_of(program("x", peer="x"))

        def settle(now, machine=machine):
            for _ in range(50):
                batch = machine.take(now)
                batch.rand = 0.5
                for name, rows in machine.run(batch).sent.items():
                    for row in rows:
                        machine.deliver(name, row)
                if not (machine.pending() or machine.has_input()):
                    states.add((now, *(frozenset(map(tuple, machine.rows(name))) for name in TABLES)))
                    return
            raise AssertionError("the node never rests")

        for now in range(until_s + 1):
            arriving = [i for i in order if times[i] == now]
            if not (now and arriving and shares_tick[arriving[0]]):
                settle(float(now))
            for i in arriving:
                machine.stage(inputs[i][0], "insert", (inputs[i][1],))
                settle(float(now))
    return states


def compare_with_real_runs(seed, until_s):
    random = Random(seed)
    program = random_program(seed, timed=True)
    inputs = [("put", (random.randint(1, 2), random.randint(0, 2))), (random.choice(["put", "ask"]), (random.randint(1, 2), 1))]
    model = Model(atomic=True, until_s=until_s, allow=["one draw", "short horizon"])
    model.add(program, "x", peer="x")
    for name, row in inputs:
        model.input("x", name, row)
    try:
        result = model.explore()
    except UsageError:  # The node never rests.
        return False
    if result.counterexample is not None:
        return False
    nodes = (view["x"] for view, state in zip(result.views(), result._all, strict=True) if not result._space.local(state, 0).busy)
    assert {(node.now, *(frozenset(map(tuple, node[name])) for name in TABLES)) for node in nodes} == states_of_real_runs(program, inputs, until_s), seed
    return True


@pytest.mark.slow
@pytest.mark.campaign(size=5)
def test_a_model_has_exactly_the_states_of_a_real_node(seeds):
    compared = sum(compare_with_real_runs(seed, until_s=4) for seed in seeds)
    if seeds.are_fixed:
        assert compared >= 0.6 * seeds.size


# -- delays and clocks


@pytest.mark.slow
@pytest.mark.parametrize(("program", "options", "holds"), [
    *((program, {"network": network}, False) for program in (ByClock, ByLifetime) for network in ("set", "bag", "fifo")),
    # One heartbeat arrives at once, and the next one, 0.25 s later, takes the whole delay. A row expires at 1 s; the clock needs more.
    (ByLifetime, {"delay_s": 0.5}, True), (ByLifetime, {"delay_s": 0.75}, False),
    (ByLifetime, {"delay_s": 0.5, "network": "fifo"}, True), (ByLifetime, {"delay_s": 0.75, "network": "fifo"}, False),
    (ByClock, {"delay_s": 0.75}, True), (ByClock, {"delay_s": 1.0}, False),
    # Each lost heartbeat adds 0.25 s to the gap.
    (ByLifetime, {"delay_s": 0.25, "loss": 1}, True), (ByLifetime, {"delay_s": 0.25, "loss": 2}, False),
    # The receiver's clock can fall behind and then run ahead, so the skew counts twice.
    (ByLifetime, {"delay_s": 0, "skew_s": 0.25}, True), (ByLifetime, {"delay_s": 0.25, "skew_s": 0.25}, False),
    # In a set, a message need not arrive at all.
    (ByLifetime, {"delay_s": 0.25, "network": "set"}, False),
    (ByLifetime, {"skew_s": None}, False),
])
def test_a_failover_holds_exactly_if_heartbeats_come_in_time(program, options, holds):
    result = pair(Model(atomic=True, until_s=2, **options), program).explore()
    assert result.ok == holds
    assert holds or "one_primary" in result.counterexample.what


def test_a_model_without_a_horizon_is_finite_if_no_rule_reads_the_time():
    result = pair(Model(atomic=True, until_s=math.inf, delay_s=0.5), ByLifetime).explore()
    assert (result.ok, result.states, result.ticks) == (True, 276, 28)
    assert result.assumptions.endswith("time in steps of 0.25 s without end, with one clock and messages that take at most 0.5 s.")
    assert "; no row expired in a.heard, b.heard" in str(result)


def test_a_trace_has_the_real_clocks_although_the_states_have_none():
    class Batched(ByLifetime):
        __batch__ = "all"

    counterexample = pair(Model(until_s=math.inf), Batched).explore().counterexample
    assert [step.text for step in counterexample.steps][-2:] == [
        "it is 1.25 s",
        "b gets timer beat and the expiry of heard(who=a); +primary(who=b); -heard(who=a); sends alive(to=a, sender=b)",
    ]
    beats = [event.batch.events.get("beat") for event in counterexample.trace() if event.kind == "tick" and event.node == "b"]
    assert beats == [None, *(((no, no / 4),) for no in range(1, 6))]


class Diary(Bloom):
    beat = periodic(2.0)
    note = interface.input("n: int")
    beats = table("no, time")
    lease = table("n: int", ttl_s=3.0, durable=True)

    @rule
    def write(self):
        self.beats <= ((b.no, b.time) for b in self.beat)
        self.lease <= self.note


@pytest.mark.slow
def test_a_restart_begins_the_timers_and_lifetimes_again_while_the_clock_goes_on():
    model = Model(until_s=5)
    model.add(Diary, "a")
    model.input("a", "note", (1,), when=lambda node: node.now == 0)
    model.crash("a")
    model.sometimes("the lease outlives its term", lambda view: view["a"].up and view["a"].now == 5 and len(view["a"].lease) == 1)
    result = model.explore()
    assert result.ok
    assert {tuple(row) for view in result.views() for row in view["a"].beats} == {(1, 2.0), (1, 3.0), (1, 4.0), (1, 5.0), (2, 4.0), (2, 5.0)}


@pytest.mark.slow
@pytest.mark.parametrize("network", ["set", "bag", "fifo"])
def test_the_messages_to_a_node_that_starts_late_wait_without_stopping_time(network):
    model = sending(Once, network=network, until_s=3, delay_s=1, clock=Retry)
    model.starts_late("b")
    model.sometimes("late", lambda view: view["c"].now == 3 and not view["b"].up and len(view.sent("tell")) == 1)
    model.sometimes("arrives", lambda view: len(view["b"].got) == 1)
    assert model.explore().ok


# -- deadlines


def sending(program, clock=None, **options):
    model = Model(**options)
    model.add(program, "a")
    model.add(program, "b")
    if clock is not None:
        model.add(clock, "c")
    model.input("a", "say", ("hi",))
    return model


def arriving(program, within_s, **options):
    model = sending(program, **options)
    model.leads_to("arrives", lambda view: len(view["a"].said) > 0, lambda view: len(view["b"].got) > 0, within_s=within_s)
    return model


@pytest.mark.slow
@pytest.mark.parametrize("until_s", [8, math.inf])
@pytest.mark.parametrize(("loss", "within_s", "holds"), [(0, 2, True), (0, 1.9, False), (2, 4, True), (2, 3, False)])
def test_a_retry_meets_exactly_the_deadline_of_its_periods_and_delay(until_s, loss, within_s, holds):
    result = arriving(Retry, within_s, until_s=until_s, delay_s=1, loss=loss).explore()
    assert result.ok == holds
    if not holds:
        assert result.counterexample.what == f"arrives: it may take more than {within_s:g} s"
        assert result.counterexample.steps[-1].text == f"it is {int(within_s) + 1} s"


def test_the_run_that_misses_a_deadline_is_a_shortest_one_and_names_its_cause():
    """A cause is also true late in the run, only a few steps before a deadline that counts from there. That run is longer in all."""
    model = pair(Model(atomic=True, until_s=3, delay_s=0.25), ByLifetime)
    model.crash("a", restart=False)
    model.leads_to("b leads", lambda view: len(view["b"].heard) == 1, lambda view: len(view["b"].primary) == 1, within_s=0.5)
    counterexample = model.explore(walks=0).counterexample
    assert [step.text for step in counterexample.steps if step.action.kind == "time"][-1] == "it is 1 s"
    [cause] = [number for number, step in enumerate(counterexample.steps, 1) if "+heard(who=a)" in step.text]
    assert counterexample.notes == (f"the time counts from step {cause}, after which the cause is true",)


def test_the_text_of_a_run_leaves_out_idle_timers_and_the_instants_between():
    model = sending(Once, clock=Retry, until_s=9)
    model.always("early", lambda view: view["c"].now < 5 or not len(view["a"].said))
    counterexample = model.explore().counterexample
    assert len(counterexample) == 10
    assert str(counterexample).splitlines()[1:] == [
        "  1. a gets say(text=hi); +said(text=hi); sends tell(to=b, text=hi)",
        "  10. it is 5 s",
        "note: the missing numbers are steps in which only time passes, or a timer fires without any effect",
    ]


@pytest.mark.slow
def test_a_walk_notices_a_missed_deadline_too():
    model = arriving(Retry, 2, until_s=50)
    result = model.explore(max_states=1, walks=50)
    assert (result.counterexample.what, result.states) == ("arrives: it may take more than 2 s", 1)
    assert arriving(Retry, 2, until_s=50, delay_s=1).explore(max_states=1, walks=10).counterexample is None


@pytest.mark.slow
def test_without_a_horizon_a_goal_needs_no_deadline():
    assert arriving(Retry, None, until_s=math.inf, delay_s=1, skew_s=1, loss=2).explore().ok
    lost = arriving(Once, None, until_s=math.inf, delay_s=1, loss=1, clock=Retry).explore().counterexample
    assert lost.what == "arrives: it may never happen"


@pytest.mark.slow
def test_a_deadline_after_the_horizon_checks_nothing():
    with pytest.raises(NothingChecked, match="its deadline is never before until_s"):
        arriving(Retry, 4, until_s=4, delay_s=1).explore().raise_if_failed()


# -- guards


@pytest.mark.slow
@pytest.mark.parametrize("program", [ByClock, ByLifetime])
def test_a_bug_beyond_the_horizon_is_a_counterexample(program):
    counterexample = pair(Model(until_s=1), program).explore().counterexample
    assert "one_primary" in counterexample.what
    assert re.search(r"passes, because it ends at until_s=1\. A second search went on, until 1\.\d+ s", counterexample.notes[-2])
    assert counterexample.notes[-1].endswith('write Model(allow="short horizon")')
    assert "one_primary" in str(counterexample.report())
    assert pair(Model(until_s=1), program).replay(counterexample.token).summary == "the run still fails"
    assert pair(Model(until_s=1, allow="short horizon"), program).explore().ok


@pytest.mark.slow
@pytest.mark.parametrize(("program", "times"), list(product([ByClock, ByLifetime], [2, 6, None])))
def test_a_broken_failover_is_found_although_the_model_leaves_time_out(program, times):
    model = pair(Model("set"), program)
    for address in "ab":
        model.timer(address, "beat", times=times)
    assert "one_primary" in model.explore().counterexample.what


def soft(**options):
    model = Model(**options)
    model.add(Soft, "a")
    model.input("a", "put", (1,))
    return model


def test_a_property_that_fails_only_with_real_timers_fails_the_model_and_keeps_the_counts():
    model = soft()
    model.every_step("nothing is forgotten", lambda before, after: len(before["a"].heard) <= len(after["a"].heard))
    result = model.explore()
    assert result.counterexample.what.startswith("nothing is forgotten")
    assert "a second search tried real timers" in result.counterexample.notes[-2]
    assert model.replay(result.counterexample.token).failed
    model.allow |= {"no expiry"}
    allowed = model.explore()
    assert (allowed.ok, allowed.states) == (True, result.states)


class Lonely(Bloom):
    beat = periodic(1.0)
    call = channel("@to")

    @rule
    def calls(self):
        self.call <~ (("nobody",) for _ in self.beat)


class Patient(Bloom):
    beat = periodic(1.0)
    late = table("at")

    @rule
    def waits(self):
        self.late <= (self.now for _ in self.beat if self.now > 40)

    @invariant
    def never(self):
        (row for row in self.late)


@pytest.mark.slow
def test_the_result_says_how_much_the_search_with_real_timers_has_tried(monkeypatch):
    def explored(program, **options):
        model = Model(allow=["batch", "whole steps"])
        model.add(program, "a")
        return model.explore(**options)

    assert "also searched with real timers" in str(soft().explore())
    assert "not tried with real timers, because a sends call ('nobody',)" in str(explored(Lonely))
    monkeypatch.setattr(second_search, "REAL_TIMER_STATES", 20)
    assert "with real timers, only 20 states tried" in str(explored(Patient, walks=0))
    assert "Patient.never" in explored(Patient).counterexample.what  # The walks go further.


class Leases(Bloom):
    beat = periodic(1.0)
    take = interface.input("start, end")
    lease = table("who, start, end")

    @rule
    def takes(self):
        self.lease <= ((self.me, t.start, t.end) for t in self.take if self.now < t.end)

    @invariant(scope="cluster")
    def one_holder(self):
        ((p.who, q.who) for p in self.lease for q in self.lease if p.who < q.who and max(p.start, q.start) <= self.now < min(p.end, q.end))


@pytest.mark.slow
@pytest.mark.parametrize("until_s", [4, math.inf])
@pytest.mark.parametrize(("second", "fails_at"), [((2, 3), None), ((1, 3), "it is 1 s")])
def test_a_cluster_invariant_reads_the_slowest_clock(until_s, second, fails_at):
    model = with_nodes(Leases, "a", "b", until_s=until_s)
    model.input("a", "take", (0, 2))
    model.input("b", "take", second)
    counterexample = model.explore(max_states=200, walks=0).counterexample
    assert (counterexample and counterexample.steps[-1].text) == fails_at
    assert not counterexample or "lease(" in "".join(counterexample.report().why)


class Restless(Bloom):
    beat = periodic(1.0)
    bit = table("-> value: int", default=0)

    @rule
    def flips(self):
        self.bit <+- (1 - self.bit.value for _ in (1,))


class Echo(Bloom):
    beat = periodic(1.0)
    ball = channel("@to")

    @rule
    def plays(self):
        self.ball <~ (("b",) for b in self.beat if self.me == "a")
        self.ball <~ (("b" if self.me == "a" else "a",) for _ in self.ball)


def with_nodes(program, *addresses, **options):
    model = Model(**options)
    for address in addresses:
        model.add(program, address)
    return model


@pytest.mark.slow
@pytest.mark.parametrize(("mistake", "words"), [
    (lambda: Model(until_s=-1), "until_s=-1 must be a number of seconds"),
    (lambda: Model(until_s="5"), "until_s='5' must be a number of seconds"),
    (lambda: Model(until_s=math.nan), "until_s=nan"),
    (lambda: Model(until_s=1, step_s=0), "step_s=0 is not a step"),
    (lambda: Model(delay_s=1), "need a model in which time passes"),
    (lambda: Model(until_s=1, delay_s=1, skew_s=None), "delay_s limits nothing"),
    (lambda: sending(Retry, until_s=2).timer("a", "beat"), "all timers fire by their periods"),
    (lambda: sending(Retry, until_s=2).at_end("x", bool), "runs end only because time does"),
    (lambda: arriving(Retry, None, until_s=2), "'arrives' may come true after until_s"),
    (lambda: arriving(Retry, 1), "within_s needs clocks"),
    (lambda: arriving(Retry, -1, until_s=2), "within_s=-1"),
    (lambda: arriving(Retry, 1, until_s=2, network="set", delay_s=1), "every message may be lost"),
    (lambda: sending(Once, until_s=2).explore(), "no timer or soft table shows"),
    (lambda: sending(Once, until_s=2, step_s=1).explore(), "no node has a timer"),
    (lambda: sending(Retry, until_s=0.5).explore(), "less than one step of time, which is 1 s"),
    (lambda: sending(Retry, until_s=2, step_s=0.3).explore(), r"the period of a\.beat is 1 s, which is not a multiple of step_s=0\.3"),
    (lambda: sending(Retry, until_s=2, delay_s=1e-5).explore(), "takes 200,000 steps"),
    (lambda: next(sending(Once).explore().views())["a"].now, "does not track the clock of a"),
    (lambda: with_nodes(Restless, "a", until_s=2).explore(), "a can have pending changes.* Time cannot pass"),
    (lambda: with_nodes(Echo, "a", "b", until_s=2, delay_s=0).explore(), "messages in ball can answer each other without end"),
    (lambda: with_nodes(Echo, "a", "b", until_s=math.inf, delay_s=0).explore(), "messages in ball can answer each other without end"),
    (lambda: with_nodes(Echo, "a", "b", until_s=2, delay_s=0, loss=1).explore(), "messages in ball"),  # Only some runs stop.
    (lambda: sending(Retry, until_s=math.inf, delay_s=0.333333).explore(), "takes 333,333 steps"),
])
def test_a_mistake_about_time_is_named(mistake, words):
    with pytest.raises(UsageError, match=words):
        mistake()
