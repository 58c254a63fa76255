"""Interchangeable nodes: as many states are explored as there are up to renaming, counted by hand from all of them."""

from __future__ import annotations

import math
from itertools import permutations
from types import SimpleNamespace
from typing import Any

import pytest

from bloompy import Bloom, channel, interface, invariant, param, rule, table
from bloompy.errors import DoubtfulTest, UsageError
from bloompy.testing.model_checker import Model
from bloompy.testing.model_checker.search.model_search import SearchOptions, search_model
from tests.testing.model_checker.judge.soundness import search_once
from tests.testing.model_checker.models.paxos import ACCEPTORS, paxos
from tests.testing.model_checker.models.two_phase import Hasty, two_phase
from tests.testing.model_checker.random_clusters import random_cluster
from tests.testing.model_checker.random_models import program
from tests.testing.model_checker.test_models import Last, Named, Sender, Two, alone


def orbits(model: Model, names: tuple[str, ...]) -> int:
    """The number of states up to renaming, of all that there are."""
    found = set()
    for view in search_once(model).views():
        nodes, messages = view.content()
        others = [dict(zip(names, order, strict=True)) for order in permutations(names)]
        found.add(min(told((frozenset(rename(nodes, other)), rename(messages, other))) for other in others))
    return len(found)


def rename(value: Any, other: dict[str, str]) -> Any:
    if isinstance(value, str):
        return other.get(value, value)
    if isinstance(value, tuple | frozenset):
        kind = tuple if isinstance(value, tuple) else frozenset
        return kind(rename(one, other) for one in value)
    return value


def told(value: Any) -> str:
    if isinstance(value, frozenset):
        return f"{{{sorted(map(told, value))}}}"
    return f"({', '.join(map(told, value))})" if isinstance(value, tuple) else repr(value)


@pytest.mark.slow
@pytest.mark.parametrize(("make", "names", "states"), [
    (lambda: two_phase(2), ("rm1", "rm2"), 34), (lambda: paxos(1), ACCEPTORS, 43),
])  # fmt: skip
def test_of_states_that_differ_by_names_one_is_explored(make: Any, names: tuple[str, ...], states: int) -> None:
    model = make()
    model.interchangeable(*names)
    found = model.explore()
    found.raise_if_failed()
    assert (found.states, orbits(make(), names)) == (states, states)
    assert "up to renaming" in str(found)


def test_a_counterexample_is_as_short_and_real() -> None:
    model = two_phase(3, Hasty)
    model.interchangeable("rm1", "rm2", "rm3")
    found = model.explore()
    assert found.counterexample is not None
    assert len(found.counterexample) == 5
    assert "consistent: it does not hold" in str(found.counterexample.trace())


@pytest.mark.slow
@pytest.mark.parametrize("network", ["bag", "fifo"])
def test_senders_to_other_networks_are_interchangeable(network: str) -> None:
    def model() -> Model:
        made = alone(Two, True, name="go", network=network, atomic=True)
        made.add(Last, "b")
        for name in "cd":
            made.add(Sender, name)
            made.input(name, "go", ("x",))
        return made

    whole, reduced = model(), model()
    reduced.interchangeable("c", "d")
    of_whole, of_reduced = whole.explore(), reduced.explore()
    ends = [{tuple(view["b"].last[()]) for view in exploration.ended()} for exploration in (of_whole, of_reduced)]
    assert ends[0] == ends[1]
    assert of_reduced.states < of_whole.states


def managers(*crashing: str, lasting: bool = False) -> Model:
    model = two_phase(2)
    for name in crashing:
        model.crash(name)
    if lasting:
        model.eventually("done", lambda view: True)
    return model


def named() -> Model:
    model = Model()
    for name in "ab":
        model.add(Named, name, name=name * 2)
    return model


def senders(late: str = "", **inputs: dict[str, Any]) -> Model:
    """Three nodes, and for some of them the arguments of one input."""
    model = Model()
    for name in "pab":
        model.add(Sender, name)
    model.starts_late(*late)
    for name, options in inputs.items():
        model.input(name, "go", (options.pop("value", "x"),), **options)
    return model


@pytest.mark.slow
@pytest.mark.parametrize(("make", "names", "why"), [
    (lambda: two_phase(1), ("tm", "rm1"), "tm and rm1 are not interchangeable: one runs TransactionManager and the other ResourceManager"),
    (lambda: senders(p={"value": "a"}), ("a", "b"), r"the input go \('a',\) of p names an interchangeable node"),
    (lambda: senders(a={}), ("a", "b"), r"a has the input go \('x',\) where b has nothing"),
    (lambda: senders(a={}, b={"times": 2}), ("a", "b"), r"where b has the input go \('x',\) with times=2"),
    (lambda: senders(a={"when": lambda node: True}, b={"when": lambda node: True}), ("a", "b"), "each has its own function as when="),
    (lambda: senders(late="a"), ("a", "b"), "only one of them starts late"),
    (named, ("a", "b"), "start differently"),
    (lambda: managers("rm1"), ("rm1", "rm2"), "rm1 and rm2 are not interchangeable: only one of them may restart"),
    (lambda: managers("rm1", "rm2"), ("rm1", "rm2"), "names only some of the interchangeable nodes"),
    (lambda: managers(lasting=True), ("rm1", "rm2"), "`eventually` and `leads_to` do not work"),
])  # fmt: skip
def test_nodes_that_are_not_interchangeable_are_refused(make: Any, names: tuple[str, ...], why: str) -> None:
    model = make()
    model.interchangeable(*names)
    with pytest.raises(UsageError, match=why):
        model.explore()
    with pytest.raises(UsageError, match="interchangeable"):
        model.interchangeable(*names)


# -- nodes that start alike, and that something tells apart later

NAMES = ("ann", "bob", "cy")
ASSUMPTIONS = ("batch", "atomic", "row order")


class Lock(Bloom):
    """Goes to the first client that asks, for good, unless that client is banned."""

    banned = param(())
    ask = channel("@lock, client")
    granted = channel("@client")
    holder = table("-> client")

    @rule
    def lend(self):
        self.holder <+ (a.client for a in self.ask if not self.holder and a.client not in self.banned)
        self.granted <~ (h.client for h in self.holder)


class Unfair(Lock):
    @rule
    def lend(self):
        self.holder <+ (a.client for a in self.ask if not self.holder and a.client != "cy")
        self.granted <~ (h.client for h in self.holder)


class Alphabetical(Lock):
    @rule
    def lend(self):
        self.holder <+- (a.client for a in self.ask if all(a.client < h.client for h in self.holder))


class Borrower(Bloom):
    amount = param(1)
    label = param("")
    peers = param(())
    go = interface.input("now")
    ask = channel("@lock, client")
    granted = channel("@client")
    took = table("n: int")

    @rule
    def use(self):
        self.ask <~ (("lock", self.me) for _ in self.go)
        self.took <= (self.amount for _ in self.granted)


class Watched(Borrower):
    @invariant(scope="cluster")
    def not_cy(self):
        (t for t in self.took if t.at_node == "cy")


def borrowers(make: Any = Borrower, lock: Any = Lock, when: Any = None, banned: Any = ()) -> Model:
    model = Model(atomic=True, allow=ASSUMPTIONS)
    model.add(lock, "lock", banned=banned)
    for name in NAMES:
        model.add(make, name)
        model.input(name, "go", (1,), when=when)
    model.interchangeable(*NAMES)
    return model


def passing_on(rule: str, peers: dict[str, Any]) -> Model:
    model = Model(atomic=True, allow=ASSUMPTIONS)
    kind = program([rule, "self.seen <= ((t.a, t.b) for t in self.told)"])
    for name, peer in peers.items():
        model.add(kind, name, peer=peer)
        model.input(name, "put", (1, 1))
    model.interchangeable(*peers)
    return model


@pytest.mark.slow
@pytest.mark.parametrize(("make", "why"), [
    (lambda: borrowers(lambda me: Borrower(me, amount=100 if me == "cy" else 1)), "bob has amount=1, and cy has amount=100. So in a tick for granted"),
    (lambda: borrowers(banned=("cy",)), r"lock has banned=\('cy',\). So in a tick for ask .* lock treats them differently"),
    (lambda: borrowers(lock=Unfair), "the rule Unfair.lend at .* names one of them"),
    (lambda: passing_on("self.told <~ ((self.peer, p.a, p.b) for p in self.put)", {"x": "y", "y": "z", "z": "x"}), "x has peer='y', and y has peer='z'"),
    (lambda: borrowers(when=lambda node: node.address != "cy"), "the when= of the input go"),
])  # fmt: skip
def test_a_param_or_a_name_that_makes_a_difference_is_refused(make: Any, why: str) -> None:
    with pytest.raises(UsageError, match=why):
        make().explore()


def test_a_rule_that_compares_names_fails_the_model() -> None:
    with pytest.raises(DoubtfulTest, match="the rules tell interchangeable nodes apart.*lock treats them differently"):
        borrowers(lock=Alphabetical).explore().raise_if_failed()


@pytest.mark.slow
@pytest.mark.parametrize("make", [
    lambda me: Borrower(me, label=me.upper()), lambda me: Borrower(me, peers=tuple(name for name in NAMES if name != me)),
])  # fmt: skip
def test_params_that_make_no_difference_change_nothing(make: Any) -> None:
    assert borrowers(make).explore().states == borrowers().explore().states


@pytest.mark.parametrize("value", ['self.me + "-1"', "tuple(sorted((self.me, self.peer)))"])
def test_a_name_inside_a_text_or_a_sorted_tuple_is_no_asymmetry(value: str) -> None:
    assert passing_on(f"self.told <~ ((self.peer, {value}, 0) for _ in self.put)", {"x": "y", "y": "x"}).explore().complete


@pytest.mark.slow
@pytest.mark.parametrize("name", NAMES)
@pytest.mark.parametrize("kind", ["always", "at_end", "every_step"])
def test_a_property_of_one_node_fails_whichever_node_it_is(kind: str, name: str) -> None:
    model = borrowers()
    getattr(model, kind)("never", lambda *views: not views[-1][name].took)
    counterexample = model.explore().counterexample
    assert counterexample is not None
    assert f"{name} gets granted" in str(counterexample)


def test_a_property_that_finds_its_node_without_naming_it_fails_too() -> None:
    model = borrowers()
    model.always("never", lambda view: not view[max(NAMES)].took)
    assert model.explore().counterexample is not None


def test_a_check_that_runs_out_of_time_fails_the_model(monkeypatch: Any) -> None:
    monkeypatch.setattr("bloompy.testing.model_checker.search.mirror_check.time", SimpleNamespace(monotonic=lambda: math.inf))
    with pytest.raises(DoubtfulTest, match="the time ran out .* although ann has label='ANN'"):
        borrowers(lambda me: Borrower(me, label=me.upper())).explore(limit_s=3_600).raise_if_failed()


def test_a_cluster_invariant_of_one_node_fails() -> None:
    assert borrowers(Watched).explore().counterexample is not None


@pytest.mark.slow
@pytest.mark.parametrize("name", NAMES)
def test_a_sometimes_of_one_node_comes_true_whichever_node_it_is(name: str) -> None:
    model = borrowers()
    model.sometimes("has it", lambda view: len(view[name].took) == 1)
    assert model.explore().ok


@pytest.mark.slow
def test_a_true_property_that_names_nodes_keeps_the_count() -> None:
    model = borrowers()
    model.always("not both", lambda view: not (view["ann"].took and view["cy"].took))
    assert model.explore().states == borrowers().explore().states


@pytest.mark.slow
@pytest.mark.campaign(size=15)
def test_random_symmetric_clusters_show_no_asymmetry(seeds: Any) -> None:
    """A warning would be an error here."""
    for seed in seeds:
        clusters = (random_cluster(other, timed=bool(seed % 2), extras=True) for other in range(40 * seed, 40 * seed + 400))
        model = next(cluster for cluster in clusters if cluster.groups)
        try:
            search = search_model(model, SearchOptions(max_states=500, walks=0))
        except UsageError as error:  # An atomic node never finishes its work, or time cannot pass.
            assert "interchangeable" not in str(error), seed
        else:
            assert search.space.model is model, seed
