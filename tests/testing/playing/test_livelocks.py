"""A livelock ends its run, unless it may be the bug that the test looks for."""

import pytest

from bloompy import Bloom, channel, interface, param, periodic, rule, table
from bloompy.errors import NoProgress
from bloompy.sim import Schedule
from bloompy.testing import random_faults, run_once
from bloompy.testing.decorated_tests import decoration_of

pytestmark = pytest.mark.slow


class Bidder(Bloom):
    """Bids for a moment. Two that bid at once outbid each other forever."""

    rival = param("")
    want = interface.input("no")
    bid = channel("@to, amount")
    wanting = table("no", ttl_s=0.02)

    @rule
    def outbid(self):
        self.wanting <+- self.want
        self.bid <~ ((self.rival, 1) for _ in self.want)
        for b in self.bid:
            if self.wanting:
                self.wanting <+- (0,)
                self.bid <~ (self.rival, b.amount + 1)


class Ring(Bidder):
    """Passes a token on forever, even without a fault."""

    token = channel("@to")

    @rule
    def outbid(self):
        self.token <~ ((self.rival,) for _ in self.want if self.me == "a")
        self.token <~ ((self.rival,) for _ in self.token)


class Chatty(Bidder):
    """Resends all its numbers at each beat, which takes many ticks if they are many."""

    beat = periodic(0.05)
    wanted = table("no")

    @rule
    def outbid(self):
        self.wanted <= self.want
        self.bid <~ ((self.rival, w.no + copy / 100) for _ in self.beat for w in self.wanted for copy in range(40))


def auction(model, program=Bidder, goal=False, **options):
    for name, rival in ("ab", "ba"):
        model.add(program, name, rival=rival, **options)
        model.input(name, "want", 1)
    model.always("up", lambda view: view["a"].up)
    if goal:
        model.eventually_always("ends", lambda view: not view.all("wanting"))


async def idle(node):
    pass


def played(latency_s=0.001, **options):
    """Make a run in which both inputs come at once."""

    def describe(model):
        auction(model, **options)

    (search,) = decoration_of(random_faults(for_s=3)(describe)).searches.values()
    play = search.simulation_test(describe)

    def test(sim):
        sim._decisions.prescribe("draw", (1,), None)
        play(sim)

    return test, run_once(test, options={"latency_s": latency_s})


def test_a_livelock_ends_its_run_and_its_replay_at_the_same_tick():
    test, outcome = played()
    assert not outcome.failed
    assert outcome.sim.now < 1
    assert any("livelock" in phrase for phrase in outcome.evidence.unchecked())
    again = run_once(test, schedule=outcome.schedule)
    assert (again.sim.now, again.sim["a"].tick_count) == (outcome.sim.now, outcome.sim["a"].tick_count)


def test_a_token_without_the_decision_runs_to_its_end():
    test, _ = played()
    assert run_once(test, schedule=Schedule(())).sim.now >= 3


@pytest.mark.parametrize("options", [{"program": Ring}, {"program": Chatty}, {"main": idle}], ids=["a ring", "a timer", "a main"])
def test_other_busy_runs_go_on(options):
    _, outcome = played(**options)
    assert not outcome.failed
    assert outcome.sim.now >= 3
    assert outcome.sim["a"].tick_count > 1_200


def test_a_livelock_misses_a_goal():
    _, outcome = played(latency_s=0.008, goal=True)
    assert isinstance(outcome.error, NoProgress)
