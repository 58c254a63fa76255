# ruff: noqa: B015
"""A "set" owes a message one delivery after its last send. It may repeat the message, but no goal and no `at_end` can rely on that."""

from __future__ import annotations

import pytest

from bloompy import Bloom, channel, interface, param, periodic, rule, table
from bloompy.errors import DoubtfulTest
from bloompy.testing.model_checker import Model, exploration
from bloompy.testing.model_checker.search.settling_runs import SettlingRuns
from tests.testing.model_checker.test_goals import first_failure, graph_kind, machines, mode  # noqa: F401 - `graph_kind` is a fixture
from tests.testing.model_checker.test_reports import assert_replays
from tests.testing.model_checker.test_sleeping_nodes import Sleeper, Visitor

ALLOW = ["no timers", "no loss", "batch", "atomic"]


class Caller(Bloom):
    """Asks the server, and with `retries` asks again until it has the reply."""

    retries = param(False)
    call = interface.input("id")
    request = channel("@to, client, id")
    reply = channel("@to, id")
    again = periodic(1)
    waiting = table("id")
    served = table("client, id")

    @rule
    def work(self):
        self.waiting <+ self.call
        self.request <~ (("server", self.me, c.id) for c in self.call)
        self.request <~ (("server", self.me, w.id) for _ in self.again for w in self.waiting if self.retries)
        self.served <= ((r.client, r.id) for r in self.request)
        self.reply <~ ((r.client, r.id) for r in self.request)
        self.waiting <- (r.id for r in self.reply)


def is_stuck(view):
    return any(view[row.client].waiting for row in view["server"].served)


PROPERTIES = {
    "leads_to": [is_stuck, lambda view: not is_stuck(view)],
    "eventually_always": [lambda view: not is_stuck(view)],
    "at_end": [lambda view: not is_stuck(view)],
}


def calls(kind, retries, clients="a", **options):
    model = Model("set", **{"loss": 1, "atomic": True, "allow": ALLOW, **options})
    model.add(Caller, "server")
    for name in clients:
        model.add(Caller, name, retries=retries)
        model.input(name, "call", 1)
    model.timeouts()
    getattr(model, kind)("answered", *PROPERTIES[kind])
    return model


@pytest.mark.slow
@pytest.mark.usefixtures("graph_kind")
@pytest.mark.parametrize("options", [{}, {"batch": 2}, {"atomic": False}])
@pytest.mark.parametrize("kind", PROPERTIES)
def test_only_a_client_that_retries_survives_a_lost_reply(kind, options):
    calls(kind, retries=True, **options).explore().raise_if_failed()
    counterexample = calls(kind, retries=False, **options).explore().counterexample
    assert counterexample.notes[0].startswith("the run could go on if request arrived again, but no node resends it")
    assert "arrives again" not in str(counterexample.report())
    assert_replays(counterexample, calls(kind, retries=False, **options))
    assert not calls(kind, retries=True, **options).replay(counterexample.token).failed


def test_the_counterexample_has_only_the_steps_that_it_needs():
    assert str(calls("at_end", retries=False).explore().counterexample).splitlines()[:4] == [
        "answered: it does not hold, and nothing more has to happen",
        "  1. a gets call(id=1); +waiting(id=1); sends request(to=server, client=a, id=1)",
        "  2. server gets request(to=server, client=a, id=1); +served(client=a, id=1); sends reply(to=a, id=1)",
        "  3. reply(to=a, id=1) to a is lost",
    ]


@pytest.mark.parametrize("kind", PROPERTIES)
def test_a_message_that_has_not_arrived_yet_is_still_owed(kind):
    calls(kind, retries=False, loss=0).explore().raise_if_failed()


def test_a_message_to_a_node_that_is_down_need_not_wait_for_its_restart():
    model = machines(Model("set", atomic=True), a=[(0, "start", 0, "b", "x")], b=[(0, "x", 1)])
    model.eventually_always("told", lambda view: mode(view, "b") == 1)
    assert first_failure(model) is None
    model.crash("b")
    assert [action.kind for action, _ in first_failure(model).run.steps] == ["crash", "start"]


def test_a_run_that_comes_back_to_its_first_state_has_met_its_eventually():
    """After "x" and a beat, the cluster is as it began, and "x" need not arrive again."""
    model = machines(Model("set", atomic=True), a=[(0, "start", 0, "b", "x")], b=[(0, "x", 1), (1, "beat", 0)])
    model.timer("b", "beat", times=None)
    model.eventually("told", lambda view: mode(view, "b") == 1)
    assert first_failure(model) is None
    model.leads_to("told again", lambda view: mode(view, "b") == 0, lambda view: mode(view, "b") == 1)
    assert first_failure(model).what == "told again: it may never happen"


@pytest.mark.slow
@pytest.mark.parametrize("network", ["set", "bag", "fifo"])
def test_knocks_that_need_not_come_do_not_wake_a_node(network):
    class Guest(Visitor):
        come = interface.input("now: bool")

        @rule
        def call_on(self):
            self.knock <~ ("sleeper" for _ in self.come if not self.waiting)
            self.waiting <+ (True for _ in self.come)

    model = Model(network, atomic=True, allow=ALLOW)
    model.add(Sleeper, "sleeper")
    model.add(Guest, "visitor")
    model.input("visitor", "come", (True,), times=None)
    model.timeouts()
    model.leads_to("late", lambda view: bool(view["visitor"].waiting), lambda view: bool(view["sleeper"].late))
    counterexample = model.explore().counterexample
    assert "does not wake its node" in str(counterexample)
    assert model.replay(counterexample.token).failed


def test_an_end_counts_even_if_repeats_could_change_it_forever():
    model = machines(Model("set", atomic=True, allow=ALLOW), a=[(0, "start", 0, "b", "x")], b=[(0, "x", 1), (1, "x", 2), (2, "x", 1)])
    model.at_end("told", lambda view: mode(view, "b") != 0)
    result = model.explore()
    assert (result.ok, result.ends) == (True, 0)


def test_the_error_of_an_at_end_counts_only_where_a_run_ends():
    def model_with(loss):
        model = calls("leads_to", retries=False, loss=loss)
        model.properties.clear()
        model.at_end("divides", lambda view: 1 / (not is_stuck(view)) == 1)
        return model

    model_with(loss=0).explore().raise_if_failed()
    with pytest.raises(ZeroDivisionError) as raised:
        model_with(loss=1).explore()
    assert model_with(loss=1).replay(raised.value.counterexample.token).failed


def interchangeable_calls(retries):
    model = calls("at_end", retries, clients="ab")
    model.interchangeable("a", "b")
    return model


@pytest.mark.slow
def test_a_reduction_hides_no_end_and_keeps_its_count():
    assert interchangeable_calls(retries=False).explore().counterexample is not None
    reduced = interchangeable_calls(retries=True).explore()
    assert reduced.ok
    assert reduced.states < calls("at_end", retries=True, clients="ab").explore().states


@pytest.mark.slow
def test_a_reduced_search_says_so_if_it_could_not_check_all_ends(monkeypatch):
    monkeypatch.setattr(exploration, "MAX_UNREDUCED_STATES", 5)
    result = interchangeable_calls(retries=False).explore()
    assert "at_end was checked in only 5 states" in str(result)
    with pytest.raises(DoubtfulTest, match="(?s)at_end was checked in only 5 states .* thorough=True"):
        result.raise_if_failed()
    assert interchangeable_calls(retries=False).explore(thorough=True).counterexample is not None


class Gossip(Bloom):
    """Passes each rumour on once."""

    peers = param(())
    start = interface.input("rumour")
    tell = channel("@to, rumour")
    known = table("rumour")

    @rule
    def spread(self):
        self.known <= self.start
        self.known <= (t.rumour for t in self.tell)
        self.tell <~ ((peer, k.rumour) for k in self.known for peer in self.peers)


@pytest.mark.slow
@pytest.mark.usefixtures("graph_kind")
def test_messages_that_have_never_arrived_need_no_backward_search(monkeypatch):
    """Nearly every state of this model waits only for a message. A search from each of them would cost far more than the model."""
    monkeypatch.setattr(SettlingRuns, "_longer_suffixes", None)
    model = Model("set", allow=ALLOW)
    for name in "abc":
        model.add(Gossip, name, peers=tuple("abc".replace(name, "")))
        model.input(name, "start", name)
    model.eventually_always("agreed", lambda view: len({frozenset(node.known) for node in view}) == 1)
    model.at_end("all told", lambda view: all(len(node.known) == 3 for node in view))
    model.explore().raise_if_failed()
