# ruff: noqa: B015
# fmt: off
"""What may happen in a model: networks, pending changes, timers, crashes, draws, several stimuli in a tick."""

from __future__ import annotations

import itertools
import re
from typing import Any

import pytest

from bloompy import Bloom, bootstrap, channel, interface, invariant, lattice, param, periodic, rule, table
from bloompy.errors import CounterexampleFound, IncompleteExploration, NeverReached, RowError, UsageError
from bloompy.testing.model_checker import Model, exploration
from bloompy.testing.model_checker.description.collection_view import CollectionView
from tests.testing.model_checker.models.two_phase import two_phase


class Sender(Bloom):
    go = interface.input("value")
    told = channel("@to, value")

    @rule
    def tell(self):
        self.told <~ (("b", g.value) for g in self.go)


class Last(Bloom):
    """Remembers the last two that came."""

    told = channel("@to, value")
    last = table("-> value, before")

    @bootstrap
    def begin(self):
        self.last <= [("", "")]

    @rule
    def note(self):
        self.last <+- ((t.value, l.value) for t in self.told for l in self.last)


class Two(Bloom):
    """Sends two rows, one after the other."""

    go = interface.input("go: bool")
    sent = table("number: int")
    told = channel("@to, value: int")

    @rule
    def tell(self):
        self.sent <+ (1 for _ in self.go)
        self.sent <+ (s.number + 1 for s in self.sent if s.number < 2)
        self.told <~ (("b", s.number) for s in self.sent)


class Keeper(Bloom):
    """Keeps what is put in, on the disk and in memory."""

    put = interface.input("n: int")
    kept = table("n: int", durable=True)
    lost = table("n: int")

    @rule
    def keep(self):
        self.kept <= self.put
        self.lost <= self.put


class Durable(Keeper):
    """Says so, once."""

    said = channel("@to, n: int")

    @rule
    def say(self):
        self.said <~ (("b", p.n) for p in self.put)


class Heard(Bloom):
    said = channel("@to, n: int")
    heard = table("n: int", durable=True)

    @rule
    def hear(self):
        self.heard <= ((s.n,) for s in self.said)


class Steps(Bloom):
    """What was put in is doubled a tick later."""

    __batch__ = "all"

    put = interface.input("n: int")
    one = table("n: int", durable=True)
    two = table("n: int")

    @rule
    def move(self):
        self.one <+ self.put
        self.two <+ self.one


class Failing(Bloom):
    put = interface.input("n: int")
    kept = table("n: int -> half: float")

    @rule
    def keep(self):
        self.kept <= ((p.n, 1 / p.n) for p in self.put)


class Endless(Bloom):
    """Sends the next number to whoever is the peer, for ever."""

    put = interface.input("n: int")
    told = channel("@to, n: int")
    most = table("-> n: int", default=0)

    @rule
    def tell(self):
        self.told <~ (("a", p.n) for p in self.put)
        self.told <~ (("a", t.n + 1) for t in self.told)
        self.most <+- ((t.n,) for t in self.told)


class Named(Bloom):
    name = param("")
    put = table("n: int")
    names = table("name")

    @bootstrap
    def begin(self):
        self.names <= (self.name,)


def alone(program: Any, *inputs: Any, name: str = "put", **options: Any) -> Model:
    """One node, and inputs that may come once each."""
    model = Model(**options)
    model.add(program, "a")
    for row in inputs:
        model.input("a", name, (row,))
    return model


def pair(network: str, *values: str, **options: Any) -> Model:
    """`a` tells values to `b`."""
    model = alone(Sender, *values, name="go", network=network, atomic=True, allow="no properties", **options)
    model.add(Last, "b")
    return model


def seen(model: Model) -> set[tuple[str, str]]:
    """What the receiver may have at the end."""
    found = model.explore()
    found.raise_if_failed()
    return {tuple(view["b"].last[()]) for view in found.ended()}


@pytest.mark.slow
@pytest.mark.parametrize("network", ["bag", "fifo"])
@pytest.mark.parametrize(("values", "options", "ends"), [
    ("xy", {}, {("x", "y"), ("y", "x")}),  # the inputs have no order
    ("x", {}, {("x", "")}),
    ("x", {"loss": 1}, {("x", ""), ("", "")}),
    ("x", {"duplication": 1}, {("x", ""), ("x", "x")}),
    ("x", {"duplication": 2, "loss": 1}, {("x", ""), ("", ""), ("x", "x")}),
])
def test_messages_are_lost_and_repeated_as_often_as_allowed(network: str, values: str, options: dict[str, int], ends: Any) -> None:
    assert seen(pair(network, *values, **options)) == ends


@pytest.mark.slow
@pytest.mark.parametrize(("network", "ends"), [("fifo", {(2, 1)}), ("bag", {(2, 1), (1, 2)})])
@pytest.mark.parametrize("atomic", [False, True])
def test_a_fifo_keeps_the_order_of_two_ticks(network: str, ends: Any, atomic: bool) -> None:
    model = alone(Two, True, name="go", network=network, atomic=atomic, allow="no properties")
    model.add(Last, "b")
    assert seen(model) == ends


# -- ticks


@pytest.mark.slow
def test_a_tick_for_what_is_pending_is_a_step_of_its_own_or_shared() -> None:
    apart = alone(Steps, 1, 2)
    apart.sometimes("one without two", lambda view: len(view["a"].one) == 1 and not len(view["a"].two))
    assert apart.explore().ok
    together = alone(Steps, 1, 2, atomic=True)
    together.always("both have all", lambda view: view["a"].one.rows() == view["a"].two.rows())
    assert (together.explore().ok, together.explore().states) == (True, 4)


def test_states_differ_by_what_waits_and_by_what_was_seen_last() -> None:
    class Again(Keeper):
        @rule
        def keep(self):
            self.kept <+ self.put

    deleted = alone(Again)
    deleted.input("a", "put", (1,), times=2)
    deleted.input("a", "kept", (1,), operation="delete")  # which meets what waits
    assert (deleted.explore().states, alone(Keeper, 1, 2, observe=["put"]).explore().states) == (11, 5)


def test_inputs_may_have_several_rows_and_a_condition() -> None:
    model = alone(Steps, atomic=True)
    model.input("a", "put", (1,), (2,))
    model.input("a", "put", (3,), when=lambda node: 1 in node.one)
    assert [set(view["a"].two) for view in model.explore().views()] == [set(), {(1,), (2,)}, {(1,), (2,), (3,)}]


@pytest.mark.parametrize(("batch", "missed"), [(1, ("both at once",)), (2, ())])
def test_batches_take_several_at_once(batch: int, missed: Any) -> None:
    model = alone(Steps, 1, 2, batch=batch)
    model.sometimes("both at once", lambda view: len(view["a"].one) == 2 and not len(view["a"].two))
    assert model.explore().missed == missed


def test_a_node_that_never_rests_cannot_be_run_until_it_does() -> None:
    class Restless(Bloom):
        put = interface.input("n: int")
        flip = table("-> on: bool")

        @rule
        def turn(self):
            self.flip <+- (True for _ in self.put)
            self.flip <+- (not f.on for f in self.flip)

    with pytest.raises(UsageError, match="a has pending changes, or messages to itself, after 1,000 ticks"):
        alone(Restless, 1, atomic=True).explore()


class Dice(Bloom):
    roll = interface.input("n: int")
    rolled = table("n: int -> draw: float")
    beat = periodic(1)
    beats = table("no: int -> time: float")
    never = periodic(7)

    @rule
    def draw(self):
        self.rolled <+ ((r.n, self.rand) for r in self.roll)
        self.beats <+- ((b.no, b.time) for b in self.beat)


def test_every_draw_is_tried() -> None:
    found = alone(Dice, 1, 2, name="roll", atomic=True, draws=[0.1, 0.6], allow="no timers").explore()
    assert (found.states, found.ends) == (9, 4)
    assert "; timers that never fire: a.beat; self.rand is 0.1 or 0.6; " in str(found).splitlines()[1]


@pytest.mark.parametrize(("times", "shown"), [(2, [set(), {(1, 1.0)}, {(1, 1.0), (2, 2.0)}]), (None, [set(), {(1, 0.0)}])])
def test_timers_fire_as_often_as_allowed_and_show_it(times: int | None, shown: Any) -> None:
    model = alone(Dice, atomic=True, allow=["no timers", "no steps", "no clock", "one draw"])
    assert model.explore().states == 1
    model.timer("a", "beat", times=times)
    assert [set(view["a"].beats) for view in model.explore().views()] == shown


# -- crashes


def crashing(**options: Any) -> Model:
    model = alone(Durable, 1, network="bag")
    model.add(Heard, "b")
    model.crash("a", **options)
    return model


def test_a_crash_keeps_durable_tables_and_may_keep_what_was_sent_from_leaving() -> None:
    model = crashing()
    model.sometimes("kept by the disk alone", lambda view: view["a"].up and len(view["a"].kept) == 1 and not len(view["a"].lost))
    model.sometimes("told although it crashed", lambda view: not view["a"].up and len(view["b"].heard) == 1)
    found = model.explore()
    found.raise_if_failed()
    assert {(len(view["a"].kept), len(view["b"].heard)) for view in found.ended()} == {(1, 1), (1, 0)}


def test_a_node_that_does_not_restart_stays_down_and_what_comes_is_lost() -> None:
    model = alone(Durable, 1, network="bag")
    model.add(Heard, "b")
    model.crash("b", restart=False)
    found = model.explore()
    assert {(view["b"].up, len(view["b"].heard)) for view in found.ended()} == {(True, 1), (False, 0), (False, 1)}
    assert not any(view.sent("said") for view in found.ended())


def test_crashes_are_counted_together() -> None:
    model = alone(Keeper)
    model.add(Keeper, "b")
    model.crash("a", "b", times=1, restart=False)
    model.sometimes("both", lambda view: not view["a"].up and not view["b"].up)
    assert model.explore().missed == ("both",)


# -- properties


def test_invariants_of_classes_and_of_the_cluster_are_checked() -> None:
    class Guarded(Keeper):
        @invariant
        def small(self):
            (k.n for k in self.kept if k.n > 1)

    class Watched(Keeper):
        @invariant(scope="cluster")
        def apart(self):
            ((one.n,) for one in self.kept for other in self.kept if one.n == other.n and one.at_node < other.at_node)

    found = alone(Guarded, 1, 2).explore().counterexample
    assert found is not None
    assert ("InvariantViolation" in found.what, [step.text for step in found.steps]) == (True, ["a gets put(n=2)"])
    model = alone(Watched, 1, 2)
    model.add(Watched, "b")
    model.input("b", "put", (1,))
    found = model.explore().counterexample
    assert found is not None
    assert ("Watched.apart" in found.what, len(found)) == (True, 2)


def test_an_input_that_makes_its_tick_fail_is_a_failure_or_gone() -> None:
    with pytest.raises(CounterexampleFound, match="ZeroDivisionError"):
        alone(Failing, 0).explore().raise_if_failed()
    assert alone(Failing, 0, dead_letters="drop", allow=["unused input", "no properties"]).explore().ok


class Switch(Bloom):
    beat = periodic(1)
    lit = table("-> on: bool")
    ready = table("-> yes: bool")
    prepare = interface.input("go: bool")

    @bootstrap
    def begin(self):
        self.lit <= [(False,)]

    @rule
    def turn(self):
        self.ready <+ (True for _ in self.prepare)
        self.lit <+- (not l.on for _ in self.beat for l in self.lit)


def switch(*prepared: bool) -> Model:
    model = alone(Switch, *prepared, name="prepare", atomic=True)
    model.timer("a", "beat")
    return model


def test_what_a_fair_run_must_reach_is_reached_and_what_it_need_not_is_shown_with_the_cycle() -> None:
    model = switch()
    model.eventually("lit", lambda view: view["a"].lit[()].on)
    model.leads_to("dark after light", lambda view: view["a"].lit[()].on, lambda view: not view["a"].lit[()].on)
    model.explore().raise_if_failed()
    model = switch(True)
    model.eventually("ready", lambda view: len(view["a"].ready))
    found = model.explore().counterexample
    assert found is not None
    assert (found.loop, "repeats forever:" in str(found)) == (0, True)
    assert [step.text for step in found.steps] == ["a gets timer beat; lit: False → True", "a gets timer beat; lit: True → False"]


def test_deadlock_and_what_never_holds() -> None:
    model = pair("bag", "x")
    model.at_end("y has come", lambda view: view["b"].last[()].value == "y")
    with pytest.raises(CounterexampleFound, match=r"(?s)y has come: it does not hold, and nothing more can happen.*1\. a gets go\(value=x\)"):
        model.explore().raise_if_failed()
    model = pair("bag", "x")
    model.sometimes("z", lambda view: view["b"].last[()].value == "z")
    with pytest.raises(NeverReached, match=r"sometimes\('z'\)"):
        model.explore().raise_if_failed()


def test_a_program_that_cannot_start_is_a_failure() -> None:
    class Broken(Bloom):
        half = table("-> n: float")

        @bootstrap
        def begin(self):
            self.half <= (1 / n for n in (0,))

    for late in ((), ("a",)):
        model = alone(Broken)
        model.starts_late(*late)
        found = model.explore().counterexample
        assert found is not None
        assert [step.text for step in found.steps] == ["a starts"]
        assert "fault a#1 ZeroDivisionError: division by zero" in str(found.trace())


# -- views, limits, and what cannot be


def test_a_view_shows_rows_by_key_transient_ones_if_asked_and_values_of_lattices() -> None:
    class Most(Keeper):
        most = lattice.lmax()

        @rule
        def grow(self):
            self.most <= (p.n for p in self.put)

    assert [view["a"].most.value for view in alone(Most, 3).explore().views()][-1] == 3
    model = pair("bag", "x", observe=["go"])
    model.sometimes("asked", lambda view: set(view["a"].go) == {("x",)})
    found = model.explore()
    assert found.ok
    last = list(found.views())[-1]
    assert (list(last), len(last), () in last["b"].last) == (["a", "b"], 2, True)
    assert last["b"].last.get((), None) == last["b"].last[()]
    pytest.raises(UsageError, last["b"].last.get, "no")
    assert [address for address, _ in last.all("last")] == ["b"]


@pytest.mark.parametrize("values", [(frozenset({1}), frozenset({2}), frozenset({1, 2})), (None, 1, "a")], ids=repr)
def test_properties_read_rows_in_one_order_even_where_values_have_none(values: Any) -> None:
    class Seen(Bloom):
        seen = table("x")

    declared = Seen.program_ir.by_name["seen"]
    assert len({tuple(CollectionView(declared, [(value,) for value in order])) for order in itertools.permutations(values)}) == 1


@pytest.mark.slow
def test_limits_are_told_and_how_far_an_exploration_is(monkeypatch: pytest.MonkeyPatch) -> None:
    found = pair("bag", "x", "y").explore(max_states=3)
    assert (found.states, found.complete, found.ok, "incomplete" in str(found)) == (3, False, False, True)
    with pytest.raises(IncompleteExploration, match="the limit was reached after 3 states"):
        found.raise_if_failed()
    assert not pair("bag", "x", "y").explore(limit_s=-1).complete
    seconds, told = itertools.count(step=2), list[str]()
    monkeypatch.setattr(exploration.time, "monotonic", lambda: next(seconds))
    assert two_phase(4, allow=["batch", "atomic"]).explore(progress=lambda progress: told.append(str(progress))).ok
    assert told[1].startswith("1,265 states, 241 waiting, depth 8, ")
    assert re.fullmatch(r".*, \d+ s, \d+ states/s", told[1])


def endless(most: int) -> Model:
    model = alone(Endless, 1, network="bag", atomic=False)
    model.within("few", lambda view: max((row.n for row in view["a"].most), default=0) < most)
    return model


def test_a_bound_keeps_a_model_finite_and_states_outside_are_checked_and_not_left() -> None:
    model = endless(3)
    model.always("below 4", lambda view: all(row.n < 4 for row in view["a"].most))
    model.sometimes("3", lambda view: any(row.n == 3 for row in view["a"].most))
    found = model.explore(max_states=100)
    found.raise_if_failed()
    assert found.outside["few"] == sum(row.n == 3 for view in found.views() for row in view["a"].most) > 0
    assert f" s; {found.outside['few']} state" in str(found)
    assert "outside 'few' not explored further" in str(found)
    model.always("below 3", lambda view: all(row.n < 3 for row in view["a"].most))
    assert "below 3: it does not hold" in str(model.explore())


def test_a_bound_that_no_state_breaks_changes_and_says_nothing() -> None:
    model = pair("bag", "x", "y", batch=2)
    found = model.explore()
    model.within("all", lambda view: True)
    again = model.explore()
    assert (again.states, again.transitions, again.ends, again.outside) == (found.states, found.transitions, found.ends, {"all": 0})
    assert "at most 2 messages or inputs per tick" in str(again)
    assert "outside" not in str(again)


def test_runs_that_leave_the_bounds_say_nothing_of_what_must_come() -> None:
    model = endless(3)
    model.leads_to("goes on", lambda view: len(view["a"].most) > 0, lambda view: False, allow="no effect")
    assert model.explore().counterexample is None, "each such run leaves the bounds"
    model.eventually("begins", lambda view: len(view["a"].most) > 0)
    assert "begins: it may never happen" in str(model.explore()), "without its input, which needs no state outside"


def asked(predicate: Any, **options: Any) -> None:
    model = pair("bag", "x")
    model.always("p", predicate, **options)
    model.explore()


@pytest.mark.slow
@pytest.mark.parametrize(("make", "match"), [
    (lambda: asked(lambda view: view["a"].go), "Sender.go may only have rows during a tick"),
    (lambda: asked(lambda view: view["b"].lost), "Last has no collection 'lost'"),
    (lambda: asked(lambda view: view.all("lost")), "no node has a collection 'lost'"),
    (lambda: asked(lambda view: view["b"].last, reads=["told"]), "the property reads 'last', which is not among its reads"),
    (lambda: asked(lambda view: view.sent("told"), reads=["last"]), "the property reads 'told', which is not among its reads"),
    (lambda: asked(lambda view: True, reads=["lost"]), "'p' reads 'lost', and no node has such a collection"),
    (lambda: pair("bag", "x", observe=["went"]).explore(), "observe 'went', and no node has such a collection"),
    (lambda: [(model := pair("bag")).always("p", bool), model.sometimes("p", bool)], "there is already a property 'p'"),
    (lambda: alone(Sender, "x", name="go").explore(), r"a sends told \('b', 'x'\) to 'b', which is not a node of the model"),
    (lambda: Model("ring"), "there is no network 'ring'"),
    (lambda: Model("set", duplication=1), "a set of messages may repeat"),
    (lambda: Model(batch=0), "batch=0"),
    (lambda: Model(draws=[1.0]), r"draws=\[1.0\]"),
    (lambda: Model(dead_letters="keep"), "dead_letters='keep'"),
    (lambda: Model().explore(), "a model without nodes"),
    (lambda: endless(0).explore(), "the first state is already outside 'few'"),
    (lambda: endless(1).within("few", bool), "there is already a property 'few'"),
    (lambda: pair("bag").add(Sender, "a"), "there is already a node 'a'"),
    (lambda: pair("bag").add(lambda me: Sender("c"), "d"), "made a program with the address 'c', not 'd'"),
    (lambda: pair("bag").input("c", "go", ("x",)), "there is no node 'c'"),
    (lambda: pair("bag").input("a", "went", ("x",)), "Sender has no collection 'went'"),
    (lambda: pair("bag").input("a", "go", ("x",), times=0), "times=0"),
    (lambda: pair("bag").input("a", "go"), "no rows for 'go'"),
    (lambda: pair("bag").timer("a", "go"), "'go' is not a timer"),
    (lambda: Model().crash(), "the model has no node that could crash"),
    (lambda: pair("bag").crash(times=None), "crashes must have a limit"),
    (lambda: asked(lambda view: not view.sent("tell")), r"view.sent\('tell'\), but no node has such a channel"),
    (lambda: asked(lambda view: not view.sent("last")), r"view.sent\('last'\), but no node has such a channel"),
    (lambda: asked(lambda view: view["b"].last != "x"), "'last' can never equal 'x'"),
    (lambda: Model(allow="no timer"), "(?s)Model does not know allow='no timer'.*did you mean 'no timers'"),
    (lambda: Model(allow=True), "Model does not know allow=True"),
    (lambda: pair("bag").at_end("p", bool, allow=["no end", "no cause"]), "at_end does not know allow='no cause'"),
])
def test_models_that_cannot_be_are_refused(make: Any, match: str) -> None:
    with pytest.raises(UsageError, match=match):
        make()


def test_rows_are_checked_and_what_is_outside_can_be_seen() -> None:
    with pytest.raises(RowError, match="put"):
        alone(Steps, "x")
    model = alone(Sender, "x", name="go")
    model.outside("b", seen=True)
    model.at_end("told", lambda view: view.sent("told") == [("b", "x")])
    model.explore().raise_if_failed()


def test_functions_make_programs_and_tables_take_inputs() -> None:
    model = alone(lambda me: Named(me, name="x"), 1)
    model.input("a", "put", (1,), operation="delete")
    found = model.explore()
    assert {len(view["a"].put) for view in found.ended()} == {0, 1}
    assert (found.states, found.ends) == (5, 2)


@pytest.mark.parametrize("option", ["debug", "profile", "provenance"])
def test_instances_with_other_options_are_explored_alike(option: str) -> None:
    assert alone(lambda me: Steps(me, **{option: True}), 1, atomic=True).explore().states == 2
