"""The nemesis carries out a given plan: each fault hits what it should, and ends when it should."""
# ruff: noqa: B015

from __future__ import annotations

import pytest
from attrs import evolve

from bloompy import Bloom, channel, interface, periodic, rule, table
from bloompy.sim import Faults
from bloompy.testing.fault_search.campaign import campaign
from bloompy.testing.fault_search.nemesis.fault_plan import FaultPlan, PlannedFault
from bloompy.testing.fault_search.nemesis.fault_timing_weights import TickWeights
from bloompy.testing.fault_search.nemesis.simulation import NemesisSimulation
from tests.sim.programs import Ping

BEAT_S = 0.25
RANGE_S = (0.5, 10)
MIX = Faults(drop=0.5, delay=0.5, crashes=1, pauses=1, partitions=1, delay_s=RANGE_S, down_s=RANGE_S, pause_s=RANGE_S, partition_s=RANGE_S)
SHORTEST_LONG_FAULT_S = 4
"""A fault with the length "long" lasts for more than this, unless it ends early."""


class Beacon(Bloom):
    """Sends the time to its peer at each beat."""

    beat = periodic(BEAT_S)
    alive = channel("@to, sent_s: float")
    heard = table("sent_s: float, at: float")  # a heartbeat arrived

    @rule
    def talk(self):
        self.alive <~ ((to, self.now) for _ in self.beat for to in "ab" if to != self.me)
        self.heard <= ((m.sent_s, self.now) for m in self.alive)


def two_beacons(sim):
    for name in "ab":
        sim.add(Beacon, name)
    sim.run(for_s=1)


@pytest.fixture(scope="module")
def empty_plan():
    return FaultPlan(weights=TickWeights(campaign(two_beacons, runs=1, faults=Faults()).survey), exposed_s=10, frames=100)


def fault_at_once(kind, **changes):
    """Return a long fault that begins at the first tick that it can hit."""
    scale = "frame" if kind in ("delay", "stall") else "outage"
    fault = PlannedFault(
        kind=kind, start="alone", scale=scale, threshold=0, role="actor", split="isolate", length="long", end="on time", end_threshold=0
    )
    return evolve(fault, **changes)


def first_second(empty_plan, fault):
    sim = NemesisSimulation(evolve(empty_plan, faults=(fault,)), seed=0, faults=MIX)
    two_beacons(sim)
    return sim


def is_healthy(sim):
    """Run for two beats, and return whether each node gets the first one on time."""
    start_s = sim.now
    sim.run(for_s=2 * BEAT_S)
    return all(node.up and any(start_s <= row.sent_s and row.at < row.sent_s + 0.1 for row in node.heard) for node in sim)


def test_a_cutoff_separates_nodes_by_losing_frames_and_uses_up_no_partition(empty_plan):
    sim = first_second(empty_plan, fault_at_once("cutoff"))
    sim.run(until=SHORTEST_LONG_FAULT_S)
    assert [row for node in sim for row in node.heard if row.sent_s > 2 * BEAT_S] == []
    assert {decision.kind for decision in sim.schedule.decisions} & {"drop", "partition"} == {"drop"}
    sim.run(until=11)
    assert is_healthy(sim)


@pytest.mark.parametrize("kind", ["crash", "pause", "partition", "cutoff", "stall"])
def test_calm_ends_a_fault_that_is_in_progress(empty_plan, kind):
    sim = first_second(empty_plan, fault_at_once(kind))
    assert not is_healthy(sim)
    sim.calm()
    assert is_healthy(sim)


@pytest.mark.parametrize("kind", ["delay", "stall"])
def test_calm_delivers_the_frames_that_are_late(empty_plan, kind):
    sim = first_second(empty_plan, fault_at_once(kind))
    sim.calm()
    sim.run(for_s=0.1)
    assert {row.sent_s for row in sim["a"].heard} == {row.sent_s for row in sim["b"].heard}
    assert max(row.at - row.sent_s for node in sim for row in node.heard) > 2 * BEAT_S


@pytest.mark.parametrize("kind", ["crash", "pause", "partition", "cutoff"])
@pytest.mark.parametrize(("end", "ends_early"), [("on time", False), ("reaction", True)])
def test_a_fault_ends_early_only_if_it_waits_for_a_reaction(empty_plan, kind, end, ends_early):
    sim = first_second(empty_plan, fault_at_once(kind, end=end))
    sim.run(until=2)
    assert is_healthy(sim) == ends_early


class Caller(Bloom):
    """Repeats a question to a node that never answers, and notes when a word arrives."""

    beat = periodic(BEAT_S)
    say = interface.input("to")
    question = channel("@to")
    word = channel("@to")
    told = table("at: float")

    @rule
    def talk(self):
        self.question <~ (("a",) for _ in self.beat if self.me == "b")
        self.word <~ self.say
        self.told <= (self.now for _ in self.word)


@pytest.mark.parametrize(("hold_s", "earliest_s", "latest_s"), [(1, 1, 3), (0, 5, 5.1)], ids=["held", "waits to be overtaken"])
def test_only_a_held_frame_arrives_after_a_retry_of_its_receiver(empty_plan, hold_s, earliest_s, latest_s):
    plan = evolve(empty_plan, focus={"delay": {"word": 1.0}}, hold_s=hold_s, overtaking_wait_s=5, outlast_s=5)
    sim = NemesisSimulation(plan, seed=0, faults=Faults(delay=0.5, long_tail="delay_s"))
    sender, receiver = (sim.add(Caller, name) for name in "ab")
    sender.say.insert("b")
    sim.run(until=6)
    [row] = receiver.told
    assert earliest_s <= row.at <= latest_s


@pytest.mark.parametrize(("links", "has_clients"), [(["xs", "ys"], True), (["xs", "ys", "xy"], False)], ids=["clients", "peers"])
def test_partitions_often_leave_a_server_alone_with_one_of_its_clients(links, has_clients):
    """The nodes `x` and `y` get input, but they count as clients only if they never talk to each other."""
    sim = NemesisSimulation(FaultPlan(), seed=0, trace=True)
    for name in "stuxy":
        sim.add(Ping, name)
    for sender, receiver in links:
        sim[sender].put.insert((receiver, "hello"))
    sim.run(for_s=1)
    last = [event for event in sim.trace if event.kind == "tick"][-1]
    partitions = [sim._targets.choose_sides("t", sim.hosts[last.node], last.tick) for _ in range(200)]
    count = sum(set(side) in ({"s", "x"}, {"s", "y"}) for sides in partitions for side in sides)
    assert (count > 30) == has_clients
