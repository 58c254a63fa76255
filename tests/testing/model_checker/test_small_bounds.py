# ruff: noqa: B015
# fmt: off
"""A large search takes turns with searches that keep few messages in flight, and `in_flight=` accepts such a bound."""

from __future__ import annotations

import re

import pytest

from bloompy import Bloom, channel, interface, param, periodic, rule, table
from bloompy.errors import IncompleteExploration, UsageError
from bloompy.testing.model_checker import Model
from bloompy.testing.model_checker.search import model_search, small_bounds
from tests.testing.model_checker.models import crowded_phase


class Relay(Bloom):
    """One node keeps asking another for the next number. The messages multiply the states long before it has reached the last one."""

    last = param(6)
    beat = periodic(1.0)
    ask = channel("@to, n")
    answer = channel("@to, n")
    gossip = channel("@to, n")
    state = table("-> n: int", default=0)

    @rule
    def count(self):
        self.ask <~ (("b", self.state.n) for _ in self.beat)
        self.gossip <~ (("c", a.n) for a in self.ask)
        self.answer <~ (("a", a.n) for a in self.ask)
        self.state <+- (a.n + 1 for a in self.answer if a.n == self.state.n and a.n < self.last)


def relay(network="bag", **options):
    model = Model(network, atomic=True, allow=["batch", "atomic", "no timers", "channel order"], **options)
    for address in "abc":
        model.add(Relay, address)
    model.timer("a", "beat")
    return model


def checked(model):
    model.always("at most six", lambda view: view["a"].state.n <= 6)
    return model


@pytest.fixture
def early_turns(monkeypatch):
    """Give small models the turns of large ones, and no walks."""
    monkeypatch.setattr(small_bounds, "FIRST_WORK", 0)
    monkeypatch.setattr(model_search, "FIRST_TURN_AT", 16)
    monkeypatch.setattr(model_search, "MIN_STEPS_AT_LIMIT", 0)


@pytest.mark.slow
@pytest.mark.usefixtures("early_turns")
@pytest.mark.parametrize("network", ["bag", "fifo"])
@pytest.mark.parametrize("method", ["always", "eventually_always"])
@pytest.mark.parametrize("first_pause_at", [20, 10_000], ids=["while copies are merged", "alone"])
def test_a_deep_bug_is_found_under_a_bound(network, method, first_pause_at, monkeypatch):
    def make():
        model = relay(network)
        getattr(model, method)("never six", lambda view: view["a"].state.n < 6)
        return model

    monkeypatch.setattr(model_search, "FIRST_PAUSE_AT", first_pause_at)
    counterexample = make().explore(max_states=1_500).counterexample
    assert "a search with up to 2 messages in flight found this run" in str(counterexample)
    assert make().replay(counterexample.token).summary == "the run still fails"
    if network == "fifo":
        assert make().explore(max_states=1_500, walks=0).counterexample is None


@pytest.mark.slow
@pytest.mark.usefixtures("early_turns")
def test_a_search_that_cannot_end_names_the_bound_that_it_has_covered_but_does_not_pass():
    result = checked(relay("fifo")).explore(max_states=1_500)
    assert not result.ok
    with pytest.raises(IncompleteExploration, match=f"no violation with up to {result.covered_in_flight} messages in flight") as raised:
        result.raise_if_failed()
    [bound] = re.findall(r"write Model\(in_flight=(\d+)\) to accept that bound", raised.value.hint)
    accepted = checked(relay("fifo", in_flight=int(bound))).explore()
    accepted.raise_if_failed()
    assert str(accepted).startswith(f"proved up to in_flight={bound};")


@pytest.mark.slow
@pytest.mark.usefixtures("early_turns")
def test_a_finite_model_keeps_its_counts():
    results = [checked(relay(copies=1)).explore(walks=walks, max_states=300) for walks in (0, None)]
    assert len({(result.states, result.transitions, result.complete) for result in results}) == 1


@pytest.mark.slow
@pytest.mark.parametrize("has_numpy", [False, True])
@pytest.mark.parametrize("network", ["bag", "fifo"])
def test_in_flight_has_the_states_of_the_same_bound_written_by_hand(network, has_numpy, monkeypatch):
    by_hand = checked(relay(network))
    by_hand.within("few", lambda view: sum(len(view.sent(name)) for name in ("ask", "answer", "gossip")) <= 3)
    expected = by_hand.explore(walks=0)
    if has_numpy:
        pytest.importorskip("numpy")
        monkeypatch.setattr(model_search, "NUMPY_FROM_STATES", 10)
    result = checked(relay(network, in_flight=3)).explore(walks=0)
    assert (result.ok, result.states, result.outside) == (True, expected.states, {"in_flight=3": expected.outside["few"]})


class Caller(Bloom):
    """Sends one message to each of its peers."""

    peers = param(())
    go = interface.input("n")
    call = channel("@to, n")

    @rule
    def send(self):
        self.call <~ ((peer, g.n) for g in self.go for peer in self.peers)


def calling(peers="bcd", limit=None, **options):
    model = Model(allow="batch", **options)
    for address in "abcd":
        model.add(Caller, address, peers=tuple(peers))
    model.outside("x", "y", seen=True)
    model.input("a", "go", 1)
    model.always("up", lambda view: view["a"].up)
    if limit is not None:
        model.within("limit", limit)
    return model


@pytest.mark.slow
@pytest.mark.parametrize(("options", "is_cut"), [
    ({"in_flight": 2}, True),
    ({"in_flight": 2, "network": "fifo"}, True),
    ({"in_flight": 3}, False),
    ({"in_flight": 1, "peers": "bxy"}, False),
    ({"limit": lambda view: len(view.sent("call")) <= 2}, True),
    ({"limit": lambda view: len(view.sent("call")) <= 3}, False),
    ({"limit": lambda view: all(call.n < 1 for call in view.sent("call"))}, False),
])
def test_a_bound_that_cuts_off_a_broadcast_fails_the_model(options, is_cut):
    result = calling(**options).explore()
    assert result.ok != is_cut
    assert [doubt.hint.partition(";")[0] for doubt in result.doubts] == ["raise the limit to at least 3"] * is_cut


@pytest.mark.parametrize("options", [{"in_flight": 0}, {"in_flight": 1.5}, {"in_flight": 2, "network": "set"}])
def test_a_bound_that_means_nothing_is_refused(options):
    with pytest.raises(UsageError, match="in_flight"):
        Model(**options)


@pytest.mark.slow
@pytest.mark.parametrize("network", ["bag", "fifo"])
@pytest.mark.parametrize(("options", "is_cut"), [
    ({"in_flight": 2}, True),
    ({"in_flight": 3}, False),
    ({"limit": lambda view: len(view.sent("ask")) + len(view.sent("commit")) <= 2}, True),
    ({"limit": lambda view: len(view.all("done")) <= 1}, False),
])
def test_a_bound_under_which_a_rule_never_fires_fails_the_model(network, options, is_cut):
    """The rule for the timer never fires either, but that is not the fault of the bound."""
    result = crowded_phase.model(network, **options).explore()
    assert result.ok != is_cut
    assert [doubt.message.count("Phases.run") for doubt in result.doubts] == [1] * is_cut


@pytest.mark.slow
@pytest.mark.usefixtures("early_turns")
def test_only_a_bound_under_which_all_rules_fire_is_advised():
    def noisy(**options):
        model = crowded_phase.model("fifo", allow="channel order", **options)
        model.timer("a", "beat")
        return model

    advised = {noisy().explore(max_states=max_states).covered_in_flight for max_states in (20, 40, 80, 160, 320)} - {None}
    assert min(advised) >= 3
    assert noisy(in_flight=min(advised)).explore().ok
