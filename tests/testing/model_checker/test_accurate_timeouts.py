"""`model.timeouts(eventually_accurate=True)` excuses the loops that need early timeouts, and no others."""

from collections import Counter

import pytest

from bloompy import Bloom, channel, expired, interface, periodic, rule, table
from bloompy.errors import UsageError
from bloompy.testing.model_checker import Model
from bloompy.testing.model_checker.checks.accurate_timeouts import AccurateTimeouts
from tests.testing.model_checker.judge.long_timeouts import PROTOCOLS, RUNS, STATES, case_of, misses_goal, random_case

OPTION = "eventually_accurate=True"
CALL, DETECTOR, SLOW_CALL, LEASE = (dict(zip("ab", protocol, strict=True)) for protocol in PROTOCOLS)


def changed(moves, **changes):
    return {name: {**moves[name], **changes.get(name, {})} for name in moves}


def explored(model):
    return model.explore(max_states=5_000, walks=0)


# -- against simulations


def contradictions(cases, counts):
    """Return the cases whose goal passes with the option, although a simulation with long timeouts misses it."""
    wrong = []
    for case in cases:
        found = explored(case.model(eventually_accurate=True))
        if found.counterexample is not None:
            assert case.model(eventually_accurate=True).replay(found.counterexample.token).failed, case
        elif found.ok:
            misses = [misses_goal(case, run) for run in RUNS]
            counts.update(misses)
            wrong += [case] * any(misses)
    return wrong


@pytest.mark.slow
@pytest.mark.campaign(size=12)
def test_a_goal_that_passes_is_reached_with_long_timeouts(seeds):
    counts = Counter()
    assert contradictions(map(random_case, seeds), counts) == []
    assert counts[False] >= 20 or not seeds.are_fixed


def only_if_nothing_is_in_flight(self, node, wait, real=AccurateTimeouts._where_due):
    return {member: part for member, part in real(self, node, wait).items() if not any(self._whole.state_of(other).net for other in part)}


@pytest.mark.slow
@pytest.mark.parametrize("mistake", [lambda self, node, wait: {}, only_if_nothing_is_in_flight], ids=["never", "nothing in flight"])
def test_the_simulations_find_a_planted_mistake(mistake, monkeypatch):
    monkeypatch.setattr(AccurateTimeouts, "_where_due", mistake)
    cases = [*map(random_case, range(6)), *(case for case, passes in CASES.values() if not passes)]
    assert any(contradictions([case], Counter()) for case in cases)


# -- one case for each reason why a timeout may or may not end

_DEAF = {(state, "x"): (state, "", "") for state in STATES}
_CHATTER = {(state, "beat"): (state, "x", "") for state in STATES}
_OWN_ALARM = {(0, "beat"): (1, "", "start"), (1, "timeout"): (0, "", ""), **_DEAF}
_FLICKER = {(0, "beat"): (2, "", ""), (2, "poke"): (0, "", "")}

CASES = {
    "an answer would cancel it": (case_of(CALL), True),
    "a heartbeat would renew it": (case_of(DETECTOR), True),
    "a renewal of the lease would come": (case_of(LEASE), True),
    "no answer ever comes": (case_of(changed(CALL, b=_DEAF)), False),
    "the only answer is lost, and other messages circulate": (case_of(changed(CALL, b=_DEAF | _CHATTER | {(0, "x"): (1, "y", "")})), False),
    "the answer takes another timeout, which may be longer": (case_of(SLOW_CALL), False),
    "it is unrelated to a loop of inputs": (case_of({"a": _FLICKER, "b": _OWN_ALARM}, has_endless_pokes=True), False),
}
"""Each of these fails without the option. The flag says whether it passes with the option."""


@pytest.mark.slow
@pytest.mark.parametrize("name", CASES)
def test_the_option_is_suggested_exactly_if_it_helps(name):
    case, passes = CASES[name]
    counterexample = explored(case.model()).counterexample
    accurate = case.model(eventually_accurate=True)
    assert (OPTION in str(counterexample), explored(accurate).ok) == (passes, passes)
    assert "times=1" not in str(counterexample)
    # Where the option doesn't help, the counterexample is one that remains with it. Otherwise a saved run stops failing.
    assert case.model().replay(counterexample.token).failed
    assert accurate.replay(counterexample.token).failed == (not passes)
    assert any(misses_goal(case, run) for run in RUNS) == (not passes)


@pytest.mark.slow
def test_the_option_changes_no_state_and_no_safety_check():
    def searched(**timeouts):
        model = case_of(DETECTOR).model(**timeouts)
        model.properties = []
        return explored(model).states, model

    assert searched()[0] == searched(eventually_accurate=True)[0]
    _, model = searched(eventually_accurate=True)
    model.every_step("no suspicion", lambda before, after: after["a"].state.value >= before["a"].state.value)
    assert "a timeout in waiting" in str(explored(model).counterexample)


@pytest.mark.slow
def test_the_option_applies_only_to_the_nodes_that_it_names():
    for accurate, other, passes in (("a", "b", True), ("b", "a", False)):
        model = case_of(CALL).model()
        model.members = [member.__class__(member.address, member.make, member.program_class, []) for member in model.members]
        model.timeouts(accurate, eventually_accurate=True)
        model.timeouts(other)
        assert explored(model).ok == passes


class Stamped(Bloom):
    """Resends a request with its first deadline, so that once the deadline has passed, every copy is too late."""

    begin = interface.input("id")
    beat = periodic(1.0)
    ask = channel("@to, id, until: float")
    open = table("id -> until: float")
    served = table("id")

    @rule
    def serve(self):
        self.open <+ ((b.id, self.now + 10) for b in self.begin)
        self.ask <~ (("b", o.id, o.until) for _ in self.beat for o in self.open)
        self.served <= (a.id for a in self.ask if a.until > self.now)


class Restamped(Stamped):
    @rule
    def serve(self):
        self.open <+ ((b.id, 0.0) for b in self.begin)
        self.ask <~ (("b", o.id, self.now + 10) for _ in self.beat for o in self.open)
        self.served <= (a.id for a in self.ask if a.until > self.now)


class Relayed(Stamped):
    """Sends the stored deadline to "b" in another message, which "b" forwards."""

    hop = channel("@to, id, until: float")

    @rule
    def serve(self):
        self.open <+ ((b.id, self.now + 10) for b in self.begin)
        self.hop <~ (("b", o.id, o.until) for _ in self.beat for o in self.open)
        self.ask <~ (("a", h.id, h.until) for h in self.hop)
        self.served <= (a.id for a in self.ask if a.until > self.now)


class Echoed(Relayed):
    @rule
    def serve(self):
        self.open <+ ((b.id, 0.0) for b in self.begin)
        self.hop <~ (("b", o.id, b.time + 10) for b in self.beat for o in self.open)
        self.ask <~ (("a", h.id, h.until) for h in self.hop)
        self.served <= (a.id for a in self.ask if a.until > self.now)


@pytest.mark.slow
@pytest.mark.parametrize(("program", "passes"), [(Stamped, False), (Restamped, True), (Relayed, False), (Echoed, True)])
def test_a_message_is_only_in_time_if_its_deadline_is_fresh(program, passes):
    model = Model(loss=1, copies=2)
    model.add(program, "a")
    model.add(program, "b")
    model.input("a", "begin", 1)
    model.timeouts(eventually_accurate=True)
    model.leads_to("served", lambda view: bool(view["a"].open), lambda view: bool(view.all("served")))
    assert explored(model).ok == passes


class Watcher(Bloom):
    beat = periodic(1.0)
    alive = channel("@to")
    heard = table("who", ttl_s=5.0)
    lost = expired(heard)

    @rule
    def watch(self):
        self.alive <~ ("a" for _ in self.beat if self.me == "b")
        self.heard <= ("b" for _ in self.alive)


def watched(network, **options):
    model = Model(network, **options)
    model.add(Watcher, "a")
    model.add(Watcher, "b")
    model.eventually_always("trusted", lambda view: bool(view["a"].heard))
    return model


@pytest.mark.slow
@pytest.mark.parametrize("network", ["bag", "fifo"])
def test_one_hint_names_both_options_if_the_goal_needs_both(network):
    model = watched(network)
    model.timeouts()
    [note] = [note for note in model.explore(max_states=300).counterexample.notes if OPTION in note]
    hinted = watched(network, copies=2 if "copies=2" in note else None)
    hinted.timeouts(eventually_accurate=True)
    assert hinted.explore(max_states=300).ok
    assert ("copies=2" in note) == (network == "fifo")  # A "bag" merges the copies.


@pytest.mark.slow
def test_the_option_is_not_suggested_without_a_complete_search():
    model = case_of(DETECTOR).model()
    notes = model.explore(max_states=60, walks=0).counterexample.notes
    assert notes[-1].endswith("A search of 60 states could not tell whether longer timeouts would help")


def test_wrong_arguments():
    with pytest.raises(UsageError, match='cannot become accurate in a "set"'):
        watched("set").timeouts(eventually_accurate=True)
    with pytest.raises(UsageError, match="eventually_accurate='yes' must be True or False"):
        watched("bag").timeouts(eventually_accurate="yes")
