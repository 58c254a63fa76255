"""Checks see each tick of a group commit, and runs vary which frames share a tick and where an fsync falls."""

from __future__ import annotations

import pytest

from bloompy import Bloom, channel, interface, invariant, periodic, rule, scratch, table
from bloompy.base.limits import Limits
from bloompy.errors import ClusterViolation
from bloompy.sim import Decision, Faults, Schedule, Simulation
from bloompy.sim.schedule import VARIATIONS
from bloompy.testing.fault_search.campaign import campaign
from bloompy.testing.fault_search.running import replay
from tests.pooled_simulations import POOL


class Mover(Bloom):
    """Moves its items one by one. Between two ticks, an item is only in memory."""

    fill = interface.input("n: int")
    offer = channel("@to, n: int")
    given = table("n: int", durable=True)
    left = table("n: int", durable=True)
    hand = table("n: int")
    right = table("n: int", durable=True)
    first = scratch("n: int")
    moving = scratch("flag")
    last_moved = table("-> n: int")

    @rule
    def move(self):
        self.given <= self.fill
        self.left <+ self.fill
        self.left <+ (o.n for o in self.offer)
        self.first <= (l for l in self.left if l.n == min(o.n for o in self.left))
        self.left <- self.first
        self.hand <+ self.first
        self.moving <+ (True for _ in self.first)
        self.last_moved <+- self.first
        self.right <+ self.hand
        self.hand <- self.hand


class Offering(Mover):
    @rule
    def pass_on(self):
        self.offer <~ ((peer, f.n + 100) for f in self.fill for peer in "abc")


class Rota(Bloom):
    """A doctor may leave if nobody else is away. Two requests in one tick do not see each other."""

    __batch__ = "all"

    wish = interface.input("day")
    leave = channel("@desk, doctor")
    away = table("doctor")

    @rule
    def grant(self):
        self.leave <~ (("desk", self.me) for _ in self.wish)
        self.away <+ (m.doctor for m in self.leave if not self.away)


class CheckedRota(Rota):
    @invariant
    def somebody_stays(self):
        (a for a in self.away if len(self.away) > 1)


class BeatingRota(Rota):
    beat = periodic(0.01)
    beats = table("at: float")

    @rule
    def count(self):
        self.beats <= (self.now for _ in self.beat)


class Voter(Bloom):
    """Stores its vote and sends it in the same tick, which is right."""

    cast = interface.input("value")
    voted = channel("@to, value")
    vote = table("value", durable=True)
    heard = table("value")

    @rule
    def announce(self):
        self.vote <+ self.cast
        self.voted <~ ((peer, c.value) for c in self.cast for peer in "ab")
        self.heard <= (v.value for v in self.voted)

    @invariant(scope="cluster")
    def votes_are_kept(self):
        (h for h in self.heard if not self.vote(value=h.value))


def ask_for_leave(sim, gap_s=0.02, program=CheckedRota):
    sim.add(program, "desk")
    for doctor in [sim.add(program, name) for name in ("ann", "bob")]:
        doctor.wish.insert("monday")
        sim.run(for_s=gap_s)
    sim.run(for_s=0.2)


def move_items(sim, count=5):
    node = sim.add(Mover, "a")
    sim.run(for_s=1)
    if node.up:
        node.fill.insert(*range(count))
    sim.run(for_s=1)
    sim.calm()
    sim.run(for_s=1)
    assert set(node.right) == set(node.given)


def varied(*decisions):
    return Simulation(schedule=Schedule(decisions))


def requests_by_tick(sim):
    """Return the time in milliseconds and the doctors of each tick that has requests."""
    ticks = [event for event in sim.trace.events if event.kind == "tick" and "leave" in event.batch.events]
    return [(round(1000 * tick.time), [doctor for _, doctor in tick.batch.events["leave"]]) for tick in ticks]


# -- always


def states_that_always_sees(sim):
    states = []
    names = ("fill", "left", "hand", "right", "first", "moving", "last_moved")
    sim.always(lambda: states.append({name: set(getattr(sim["a"], name)) for name in names}))
    move_items(sim, 30)
    return states


@pytest.mark.slow
def test_always_sees_the_same_rows_whether_or_not_ticks_share_an_fsync():
    sharing = Simulation()
    assert states_that_always_sees(sharing) == states_that_always_sees(Simulation(limits=Limits(sync_ticks=1)))
    assert sharing.hosts["a"].sync_count == 1


def test_always_fails_for_a_row_that_is_gone_before_the_fsync():
    sim = Simulation()
    sim.always(lambda: not sim["a"].hand)
    with pytest.raises(ClusterViolation):
        move_items(sim)


def test_always_does_not_see_ticks_that_a_crash_takes_back():
    states = states_that_always_sees(varied(Decision("crash", ("a", "before_sync", 1), [0.1, "power"])))
    assert [state["left"] for state in states] == [set(), set()]


# -- single variations

ANN_WAITS = Decision("busy", ("ann", "desk", 1), 0.05)
BOB_WAITS = Decision("busy", ("bob", "desk", 1), 0.05)
BOB_MISSES_A_TICK = Decision("split", ("bob", "desk", 1), 1)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("gap_s", "decisions", "expected"),
    [
        (0.02, [], [(1, ["ann"]), (21, ["bob"])]),
        (0.02, [ANN_WAITS], [(21, ["ann", "bob"])]),
        (0.02, [ANN_WAITS, BOB_WAITS], [(51, ["ann", "bob"])]),
        (0.02, [ANN_WAITS, BOB_MISSES_A_TICK], [(21, ["ann"]), (21, ["bob"])]),
        (0.1, [ANN_WAITS], [(51, ["ann"]), (101, ["bob"])]),
        (0.0, [], [(1, ["ann", "bob"])]),
        (0.0, [BOB_MISSES_A_TICK], [(1, ["ann"]), (1, ["bob"])]),
    ],
)
def test_which_frames_share_a_tick(gap_s, decisions, expected):
    sim = varied(*decisions)
    ask_for_leave(sim, gap_s, Rota)
    assert requests_by_tick(sim) == expected


def test_a_waiting_frame_joins_a_timer_and_does_not_delay_it():
    sim = varied(ANN_WAITS)
    ask_for_leave(sim, program=BeatingRota)
    assert requests_by_tick(sim)[0] == (10, ["ann"])
    assert set(sim["desk"].beats) == set(sim["bob"].beats)


def test_a_partition_loses_a_waiting_frame():
    sim = varied(ANN_WAITS)
    sim.at(0.01, lambda: sim.partition(["ann"], ["desk"]))
    ask_for_leave(sim)
    assert requests_by_tick(sim) == [(21, ["bob"])]


# -- campaigns


@pytest.mark.slow
def test_a_campaign_without_faults_lets_two_requests_share_a_tick():
    schedule = campaign(ask_for_leave, faults=Faults()).failure.outcome.schedule
    assert schedule.words() == ["the 1st frame from ann to desk finds desk busy for up to 0.05 s, and shares a tick with any new input"]
    assert not schedule.faults


@pytest.mark.slow
def test_a_campaign_crashes_a_node_between_ticks_that_would_share_an_fsync():
    schedule = campaign(move_items, faults=Faults(crashes=1)).failure.outcome.schedule
    assert sorted(decision.kind for decision in schedule.decisions) == ["crash", "fsync"]


@pytest.mark.slow
def test_no_fsync_hides_a_stored_row_from_a_cluster_invariant():
    def vote(sim):
        sim.add(Voter, "a").cast.insert("yes")
        sim.add(Voter, "b")
        sim.run(for_s=3)

    campaign(vote, faults=Faults(crashes=1)).check()


@pytest.mark.slow
def test_frames_do_not_wait_in_a_network_without_latency():
    assert campaign(ask_for_leave, faults=Faults(), options={"latency_s": 0}).failure is None


@pytest.mark.slow
def test_frames_do_not_wait_once_the_faults_have_ended():
    assert campaign(ask_for_leave, faults=Faults(until_s=0)).failure is None


@pytest.mark.slow
def test_a_schedule_repeats_the_variations_of_a_run_with_faults():
    runs = []

    def exchange(sim):
        nodes = [sim.add(Offering, name) for name in "abc"]
        for number in range(9):
            if nodes[number % 3].up:
                nodes[number % 3].fill.insert(2 * number, 2 * number + 1)
            sim.run(for_s=0.02 * (number % 2))
        sim.run(for_s=1)
        ticks = [(event.time, event.node, event.stored, event.batch.events) for event in sim.trace.events if event.kind == "tick"]
        runs.append((sim.schedule, ticks))

    campaign(exchange, runs=50, faults=Faults.mix(crashes=3, down_s=(0, 0.02), duplicate=0.3), processes=1).check()
    assert {decision.kind for schedule, _ in runs for decision in schedule.decisions} >= set(VARIATIONS)
    for schedule, ticks in list(runs):
        outcome = replay(exchange, schedule.encode(), options={"pool": POOL})
        outcome.sim.close()
        assert not outcome.failed
        _, repeated_ticks = runs.pop()
        assert repeated_ticks == ticks
