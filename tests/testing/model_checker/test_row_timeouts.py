"""`Model.timeouts` understands the usual ways to write a timeout, and says so if it does not."""

import runpy
from textwrap import indent

import pytest

from bloompy import Bloom, bootstrap, module
from bloompy.errors import UsageError
from bloompy.program import machine_of
from bloompy.testing.model_checker import Model
from bloompy.testing.model_checker.description.deadlines import clock_use
from bloompy_paxos.boom import BoomPaxos

SOURCE = """
from datetime import datetime, timedelta
from typing import NamedTuple
from bloompy import *
from bloompy.lattices import lmax

class Span(NamedTuple):
    start: float
    end: float

def stage(age, first_s=1):
    if age > 5 * first_s:
        return "over"
    return "warned" if age > first_s else "fresh"

def looping(time, now):
    for limit in (3,):
        return now - time > limit

class Waiter(Bloom):
    wait_s = param(30.0)
    beat_s = param(1.0)
    beat = periodic(beat_s, optional=True)
    touch = interface.input("k")
    note = channel("@to, k, at")
    due = table("k -> at")
    saved = table("k -> at", durable=True)
    copy = table("k -> at")
    wide = table("k -> at, n")
    soft = table("k -> at", ttl_s=1)
    gone = expired(soft)
    marks = table("k, at")
    heard = table("k -> at: lmax")
    latest = lmax()
    clock = table("-> at", default=0)
    begun = table("k")
    warned = table("k")
    over = table("k")

    def is_old(self, row, now):
        age = now - row.at
        return age >= self.wait_s

    @rule
    def wait(self):
        self.begun <= self.touch
"""


def stamp(time="self.now", table="due", operator="<+-"):
    return f"self.{table} {operator} ((t.k, {time}) for t in self.touch)"


def once(time="self.now + 3", table="due"):
    return f"self.{table} <+ ((t.k, {time}) for t in self.touch if t.k not in self.{table})"


def check(condition="d.at <= b.time", table="due", into="over"):
    return f"self.{into} <= (d.k for b in self.beat for d in self.{table} if {condition})"


AGE = "b.time - d.at > 3"
SEND = "self.note <~ (('a', t.k, self.now + 3) for t in self.touch)"

RENEWED = {
    "an age that may be 0": [stamp(), check(f"d.at > 0 and {AGE}")],
    "milliseconds": [stamp("int(self.now * 1000)"), check("b.time * 1000 - d.at > 100")],
    "whole seconds": [stamp("int(self.now) + 1"), check()],
    "a method": [stamp(), check("self.is_old(d, b.time)")],
    "jitter": [stamp("self.now + 1 + self.rand"), check()],
    "a tuple": [stamp("(self.now, self.now + 3)"), check("not d.at[0] <= b.time < d.at[1]")],
    "a lattice column": [stamp(table="heard", operator="<="), check(AGE, "heard")],
    "a deferred lattice": [stamp(table="heard", operator="<+"), check(AGE, "heard")],
    "a lattice": ["self.latest <= (self.now for t in self.touch)", check("b.time - self.latest.value > 3", "begun")],
    "a minimum": [stamp(), check("b.time - min((x.at for x in self.due), default=b.time) > 3", "begun")],
    "a subquery": [stamp(), check("not any(at + 3 > b.time for _, at in self.due)")],
    "the remaining time": [stamp("self.now + 3"), check("max(0, d.at - b.time) <= 0")],
    "a length in another table": [stamp(), stamp("3", "copy"), check("b.time - d.at > self.copy[d.k].at")],
    "a soft row": [stamp("1", "soft"), "self.over <= (g.k for g in self.gone)"],
}
"""The timeouts that each touch starts again."""

KEPT = {
    "an unchanged upsert in each tick": [once(), "self.due <+- (d for d in self.due)", check()],
    "an upsert of another column": [
        once("self.now + 3, 0", "wide"),
        "self.wide <+- ((d.k, d.at, 1 - d.n) for b in self.beat for d in self.wide)",
        check(table="wide"),
    ],
    "a deadline that advances": [once(), check(), "self.due <+- ((d.k, d.at + 3) for b in self.beat for d in self.due if d.at <= b.time)"],
    "a power of an age": [
        once("self.now"),
        check(AGE),
        "self.copy <+- ((d.k, 2 ** (b.time - d.at)) for b in self.beat for d in self.due)",
    ],
    "a key": [stamp("self.now + 3", "marks", "<="), check(table="marks")],
    "a copy": [once(), "self.copy <= self.due", check(table="copy")],
    "a copied deadline": [once(), "self.copy <+ self.due", check()],
    "a soft row that comes back": [
        "self.soft <+ ((t.k, self.now + 3) for t in self.touch if t.k not in self.warned)",
        "self.warned <+ self.touch",
        "self.soft <+ (g for g in self.gone if self.now < g.at)",
        "self.over <= (g.k for g in self.gone if self.now >= g.at)",
    ],
    "a stored clock": ["self.clock <+- (b.time for b in self.beat)", once("self.now"), check("self.clock.at - d.at > 3")],
    "the number of a firing": [check("b.no >= 4", "begun")],
    "a phase": [check("b.no % 3 == 2", "begun")],
    "every third firing": [check("b.no % 3 == 0", "begun")],
    "a stored number": [
        "self.due <+ ((s.k, b.no) for b in self.beat for s in self.begun if s.k not in self.due)",
        check("b.no - d.at > 600"),
    ],
    "a stored counter": ["self.clock <+- (b.no for b in self.beat)", once("self.clock.at + 30"), check("d.at <= self.clock.at")],
}
"""The timeouts that end in spite of further touches."""

UNCLEAR = {
    "a function with a loop": [stamp(), check("looping(d.at, b.time)")],
    "a constant": [check("b.time > 5", "begun")],
    "an input": [check("b.time > d.k", "begun")],
    "a window": [stamp("self.now // 10"), check("b.time // 10 != d.at")],
    "a window as a key": [stamp("self.now // 10", "marks", "<="), check("(d.k, b.time // 10) not in self.marks", "begun")],
    "a datetime": [stamp("datetime.fromtimestamp(self.now)"), check("datetime.fromtimestamp(b.time) - d.at > timedelta(seconds=3)")],
    "a set": [stamp("frozenset({self.now})"), check("all(b.time - at > 3 for at in d.at)")],
    "an object": [stamp("Span(self.now, self.now + 3)"), check("d.at.end < b.time")],
    "two stored times": [once("self.now"), stamp(table="copy"), check("self.copy[d.k].at - d.at > 3")],
    "two unknown limits": [stamp(), check("b.time - d.at > 2**d.k", into="warned"), check("b.time - d.at > 5**d.k")],
}


@pytest.fixture
def waiter(tmp_path):
    """A function that returns the class with some further statements."""

    def make(statements):
        path = tmp_path / "waiter.py"
        path.write_text(SOURCE + indent("\n".join(statements), " " * 8) + "\n")
        return runpy.run_path(str(path))["Waiter"]

    return make


def model_of(program, addresses="a", *, touches=1, times=None, **options):
    """Return a model in which the last node gets the input."""
    model = Model(allow=["no clock", "one draw", "no loss", "batch", "atomic"], **options)
    for address in addresses:
        model.add(program, address)
    model.input(addresses[-1], "touch", 1, times=touches)
    model.timeouts(times=times)
    return model


def failure_of(model, **options):
    """Return the text of the failure, which must also replay, or "" after a complete search."""
    search = model.explore(max_states=2000, **options)
    if search.counterexample is None:
        assert search.complete
        return ""
    assert model.replay(search.counterexample.token).failed
    return search.counterexample.what


def with_goal(model):
    model.leads_to("ends", lambda view: 1 in view["a"].begun, lambda view: 1 in view["a"].over)
    return model


@pytest.mark.slow
@pytest.mark.parametrize("form", RENEWED | KEPT)
def test_a_timeout_ends_unless_it_gets_a_new_time_again_and_again(waiter, form):
    program = waiter((RENEWED | KEPT)[form])
    assert not clock_use(machine_of(program())).unclear
    assert not failure_of(with_goal(model_of(program)))
    for atomic in (False, True):
        failure = failure_of(with_goal(model_of(program, touches=None, atomic=atomic)))
        assert "never happen" in failure if form in RENEWED else not failure


@pytest.mark.slow
@pytest.mark.parametrize("form", UNCLEAR)
def test_other_uses_of_the_clock_are_reported(waiter, form):
    assert clock_use(machine_of(waiter(UNCLEAR[form])())).unclear == ["Waiter.wait"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("early", "late"),
    [
        ("1 < b.time - d.at", "b.time - d.at > self.wait_s"),
        ("d.at + d.n <= b.time", "d.at + 2 * d.n <= b.time"),
        ("stage(b.time - d.at) != 'fresh'", "stage(b.time - d.at) == 'over'"),
    ],
)
def test_two_limits_of_one_column_pass_in_their_order(waiter, early, late):
    model = model_of(waiter([stamp("self.now, 0.1", "wide"), check(early, "wide", "warned"), check(late, "wide")]))
    assert {(len(view["a"].warned), len(view["a"].over)) for view in model.explore().views()} == {(0, 0), (1, 0), (1, 1)}


@pytest.mark.slow
@pytest.mark.parametrize("times", [1, 2])
def test_messages_can_arrive_after_their_deadlines(waiter, times):
    model = model_of(waiter([SEND, "self.over <= (n.k for n in self.note if n.at < self.now)"]), "ab", times=times)
    model.input("b", "touch", 2)
    model.always("one is in time", lambda view: len(view["a"].over) < 2)
    assert ("one is in time" in failure_of(model)) == (times == 2)


@pytest.mark.slow
@pytest.mark.parametrize(("operator", "renews"), [("<=", False), ("<+", False), ("<+-", True)])
def test_a_duplicate_does_not_conflict_with_its_aged_row(waiter, operator, renews):
    store = [f"self.due {operator} ((n.k, n.at + 0.1) for n in self.note)", "self.begun <= (n.k for n in self.note)"]
    failure = failure_of(with_goal(model_of(waiter([SEND, *store, check()]), "ab", network="set", batch=2)))
    assert "never happen" in failure if renews else not failure


@pytest.mark.slow
@pytest.mark.parametrize("beat_s", [0, 1])
def test_a_deadline_does_not_wake_a_node_without_a_timer(waiter, beat_s):
    model = Model(allow="no clock")
    model.add(waiter([once(), "self.over <= (d.k for d in self.due if d.at < self.now)"]), "a", beat_s=beat_s)
    model.input("a", "touch", 1)
    model.timeouts()
    assert bool(failure_of(with_goal(model))) == (not beat_s)


def test_a_stored_deadline_can_pass_while_its_node_is_down(waiter):
    class Recovering(waiter([once(table="saved"), "self.saved <- (d for d in self.saved if d.at < self.now)"])):
        @bootstrap
        def recover(self):
            self.warned <= (d.k for d in self.saved if d.at < self.now)

    model = model_of(Recovering, times=1)
    model.crash("a")
    model.always("back in time", lambda view: not view["a"].warned)
    assert "back in time" in failure_of(model)


@pytest.mark.slow
def test_paxos_holds_an_election_after_a_timeout():
    class Member(Bloom):
        log = module(BoomPaxos, members=("a", "b"))

    model = Model("set", atomic=True)
    for address in "ab":
        model.add(Member, address)
    model.timeouts()
    model.always("b never leads", lambda view: not view["b"]["log.next_slot"])
    assert "b never leads" in failure_of(model)


def test_a_token_names_the_row_that_times_out(waiter):
    program = waiter([stamp(), check(AGE), "self.due <+- ((0, self.now) for t in self.touch if self.wait_s == 1)"])

    def model(**params):
        model = Model()
        model.add(program, "a", **params)
        model.input("a", "touch", 1)
        model.timeouts()
        model.always("waits", lambda view: 1 not in view["a"].over)
        return model

    # With this param, another row comes first in the table.
    assert model(wait_s=1).replay(model().explore().counterexample.token).failed


@pytest.mark.slow
def test_interchangeable_nodes_may_time_out(waiter):
    program = waiter(
        ["self.note <~ (('a', self.me, self.now + 3) for t in self.touch)", "self.due <+- ((n.k, n.at) for n in self.note)", check()]
    )
    model = Model(atomic=True, allow=["no clock", "no properties", "batch", "atomic"])
    for address in "abc":
        model.add(program, address)
    for address in "bc":
        model.input(address, "touch", 1)
    model.timeouts()
    plain = model.explore()
    model.interchangeable("b", "c")
    merged = model.explore()
    assert merged.ok
    assert merged.states < plain.states
    model.always("one waits", lambda view: len(view["a"].over) < 2)
    assert "one waits" in failure_of(model)


def test_timer_frees_only_the_table_that_it_names(waiter):
    model = Model(allow=["no clock", "no expiry"])
    model.add(waiter([stamp(), stamp(table="copy"), check(AGE), check(AGE, "copy", "warned")]), "a")
    model.input("a", "touch", 1)
    model.timer("a", "beat")
    model.timer("a", "due")
    assert {(len(view["a"].warned), len(view["a"].over)) for view in model.explore().views()} == {(0, 0), (0, 1)}
    with pytest.raises(UsageError, match="'begun' is not a timer"):
        model.timer("a", "begun")


@pytest.mark.parametrize("until_s", [None, 2])
def test_wrong_arguments_are_rejected(waiter, until_s):
    model = Model(until_s=until_s)
    with pytest.raises(UsageError, match="no node"):
        model.timeouts()
    model.add(waiter([]), "a")
    with pytest.raises(UsageError, match="'b'"):
        model.timeouts("b")
    with pytest.raises(UsageError, match="times"):
        model.timeouts(times=-1)
