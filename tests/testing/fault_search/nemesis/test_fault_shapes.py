"""Each shape of a run does what it is for, keeps to what the test allows, and repeats from its schedule."""

from __future__ import annotations

import re
from collections import Counter
from contextlib import suppress

import pytest

from bloompy import Bloom, agg, bootstrap, channel, interface, periodic, rule, scratch, table
from bloompy.errors import SimulationError
from bloompy.sim import Faults, Schedule
from bloompy.testing.fault_search.campaign import campaign
from bloompy.testing.fault_search.nemesis import fault_planner
from bloompy.testing.fault_search.nemesis.fault_planner import FaultPlanner
from bloompy.testing.fault_search.running import run_once

SHAPES = ["scattered", "lagging", "absent", "chasing", "rolling", "racing", "relapsing"]
NODES = "abcd"
CATCH_UP_RUNS = 4
"""The first run has no faults, and the next three are always scattered."""


class Member(Bloom):
    """The nodes lead in turns. A node that hears no leader for a while begins the next epoch."""

    beat = periodic(0.2)
    lead = channel("@to, epoch: int")  # the heartbeat of this epoch's leader
    follow = channel("@to, epoch: int")  # the answer to it
    epochs = table("epoch: int", durable=True)  # this node knows of the epoch
    heard = table("-> at: float")  # when it last heard a leader, or gave one up
    epoch = scratch("-> n: int", default=0)  # the newest epoch
    leading = scratch("epoch: int")  # this node leads it

    @bootstrap
    def start(self):
        self.heard <= (self.now,)

    @rule
    def take_turns(self):
        self.epochs <= ((m.epoch,) for m in self.lead)
        self.epoch <= (agg.max(e.epoch) for e in self.epochs)
        self.leading <= (self.epoch.n for _ in self.beat if NODES[self.epoch.n % len(NODES)] == self.me)
        self.lead <~ ((to, l.epoch) for l in self.leading for to in NODES if to != self.me)
        self.follow <~ ((NODES[m.epoch % len(NODES)], m.epoch) for m in self.lead if m.epoch == self.epoch.n)
        give_up = (self.epoch.n + 1 for _ in self.beat if self.now > self.heard.at + 0.5 and not self.leading and not self.lead)
        self.epochs <+ give_up
        self.heard <+- (self.now for _ in give_up)
        self.heard <+- (self.now for m in self.lead if m.epoch == self.epoch.n)


def members(sim):
    for name in NODES:
        sim.add(Member, name)
    sim.run(for_s=6)


def members_with_a_goal(sim):
    members(sim)
    sim.must(lambda: True, within_s=1)


def members_that_wait(sim):
    for name in NODES:
        sim.add(Member, name)
    with suppress(SimulationError):
        sim.run_until(lambda: sim.now > 5, limit_s=6)


def runs_in_shape(shape, monkeypatch, test=members, faults=None, runs=6, first_seed=0, **options):
    """Return the simulations of a campaign's runs that have this shape."""
    monkeypatch.setattr(fault_planner, "_SHAPES", {shape: 1})
    monkeypatch.setattr(fault_planner, "_SHAPES_WITH_LEADER", {shape: 1})
    sims = []

    def kept(sim):
        sims.append(sim)
        test(sim)

    assert campaign(kept, runs=CATCH_UP_RUNS + runs, first_seed=first_seed, faults=faults, options=options, processes=1).failure is None
    return sims[CATCH_UP_RUNS:]


def planned_kinds(faults):
    """Yield the kinds of these faults, and of all that follow them."""
    for fault in faults:
        yield fault.kind
        yield from planned_kinds(fault.followers)


@pytest.mark.slow
@pytest.mark.campaign(size=3)
@pytest.mark.parametrize("test", [members_with_a_goal, members_that_wait])
@pytest.mark.parametrize("shape", SHAPES)
def test_a_run_of_each_shape_keeps_to_its_outages_and_repeats(shape, test, seeds, monkeypatch):
    def events(sim):
        """A pause or a duplicate that comes to its end early has been announced with its planned length."""
        return [re.sub(r"(pauses for|again) [0-9.]+ s", r"\1", str(event)) for event in sim.trace]

    faults = Faults.mix(crashes=2, skew_s=0.1, clock_jumps=1)
    for sim in runs_in_shape(shape, monkeypatch, test, faults, seeds.size, seeds.first, trace=True):
        outages = Counter({kind: sim.counts[kind] for kind in ("crash", "pause", "partition", "jump")})
        assert outages <= Counter(crash=2, pause=1, partition=1, jump=1), f"seed {sim.seed}"
        again = run_once(test, seed=sim.seed, schedule=Schedule.decode(sim.schedule.encode()))
        assert events(again.sim) == events(sim), f"seed {sim.seed}"


@pytest.mark.slow
def test_a_chase_hits_one_new_leader_after_the_other(monkeypatch):
    def has_just_led(sim, step):
        ticks = (event for event in sim.trace if event.kind == "tick" and event.node == step.victim and "lead" in event.tick.sent)
        return any(0 <= step.injected.start_s - event.time < 0.3 for event in ticks)

    sims = runs_in_shape("chasing", monkeypatch, faults=Faults.mix(crashes=0, pauses=0), runs=12, trace=True)
    hits = [has_just_led(sim, step) for sim in sims for step in sim._triggers.active[1:]]
    assert max(sim.counts["partition"] for sim in sims) == 1
    assert len(hits) > 2 * len(sims)
    assert sum(hits) > 0.6 * len(hits)


@pytest.mark.slow
@pytest.mark.parametrize("partitions", [1, 2])
def test_a_relapse_cuts_a_node_off_and_restarts_its_peer_after_an_absence(partitions, monkeypatch):
    sims = runs_in_shape("relapsing", monkeypatch, faults=Faults.mix(partitions=partitions, pauses=0), runs=3)
    # Some runs leave out an outage, and are scattered.
    relapses = [sim._triggers.active for sim in sims if any(fault.planned.scale == "novel" for fault in sim._triggers.active)]
    assert relapses
    for absence, isolation, restart in relapses:
        assert absence.injected.end_s <= isolation.injected.start_s
        assert restart.injected.end_s < isolation.injected.end_s
        assert restart.victim != isolation.victim


@pytest.mark.parametrize(("durable", "crashes", "relapses"), [("delayed", 1, True), ("delayed", 0, False), (True, 1, False), (False, 1, False)])
def test_only_nodes_that_can_lose_the_end_of_a_delayed_table_get_relapses(durable, crashes, relapses):
    class Diary(Bloom):
        beat = periodic(0.2)
        entry = table("at: float", durable=durable)

        @rule
        def write(self):
            self.entry <+ (self.now for _ in self.beat)

    def diary(sim):
        sim.add(Diary, "a")
        sim.run(for_s=1)

    planner = FaultPlanner(campaign(diary, runs=1).survey, Faults.mix(crashes=crashes))
    assert ("relapsing" in planner._shapes) == relapses


@pytest.mark.slow
def test_cutoffs_keep_to_the_shares_of_lost_and_late_frames(monkeypatch):
    monkeypatch.setattr(fault_planner, "_UNDISTURBED_RELAY_CHANCE", 1)
    monkeypatch.setattr(fault_planner, "_OVERTAKE_CHANCE", 0)
    frames = run_once(members).frames
    faults = Faults.mix(drop=0.01, delay=0.02, duplicate=0, crashes=0, pauses=0)
    # PCT has late frames of its own.
    sims = [sim for sim in runs_in_shape("chasing", monkeypatch, faults=faults, runs=12) if sim.order == "latency"]
    assert max(sim.counts["drop"] for sim in sims) == int(3 * 0.01 * frames)
    assert max(sim.counts["delay"] for sim in sims) == int(3 * 0.02 * frames)


@pytest.mark.slow
def test_no_frame_that_a_cutoff_holds_outlasts_the_faults(monkeypatch):
    sims = runs_in_shape("chasing", monkeypatch, members_with_a_goal, Faults.mix(drop=0), runs=8)
    assert max(sim.overhang_s for sim in sims if sim.order == "latency") <= 0.051


@pytest.mark.slow
@pytest.mark.parametrize(
    ("faults", "has_cutoffs"),
    [
        (Faults.mix(), True),
        (Faults.mix(partitions=0), False),
        (Faults.mix(delay=0), False),
        (Faults.mix(partition_s=(0, 1)), False),
        (Faults.mix(delay_s=(0, 1)), False),
        (Faults(drop=0.1, delay=0.2, partitions=2), False),
    ],
)
def test_only_a_test_that_allows_long_partitions_and_delays_gets_cutoffs(faults, has_cutoffs):
    planner = FaultPlanner(campaign(members, runs=CATCH_UP_RUNS, faults=Faults()).survey, faults)
    kinds = {kind for seed in range(100) for kind in planned_kinds(planner.plan(seed, ()).faults)}
    assert ("cutoff" in kinds) == has_cutoffs


class Peer(Bloom):
    """Sends what it is told to, and notes the order of what it receives."""

    say = interface.input("to, number: int")
    word = channel("@to, number: int")
    received = table("step: int, number: int")  # the word arrived in this tick

    @rule
    def talk(self):
        self.word <~ self.say
        self.received <= ((self.step, w.number) for w in self.word)


def peers(sim):
    """Two nodes send a word to each other every 60 ms. That is more than the upper end of the range of delays."""
    nodes = [sim.add(Peer, name) for name in "ab"]
    for number in range(20):
        for node, peer in (nodes, reversed(nodes)):
            if node.up:
                node.say.insert((peer.address, number))
        sim.run(for_s=0.06)


@pytest.mark.slow
def test_a_cluster_has_a_leader_only_if_one_node_does_what_its_peers_do_not():
    assert campaign(members, runs=1, faults=Faults()).survey.has_leader
    assert not campaign(peers, runs=1, faults=Faults()).survey.has_leader


@pytest.mark.slow
def test_a_late_frame_of_a_race_arrives_just_after_other_input(monkeypatch):
    def just_after_input(sim):
        """Count the late frames that arrived within microseconds of an earlier tick of their receiver."""
        ticks = [(event.node, event.time) for event in sim.trace if event.kind == "tick"]
        return sum(any(node == other and 0 < time - earlier < 1e-5 for other, earlier in ticks) for node, time in ticks)

    sims = runs_in_shape("racing", monkeypatch, peers, Faults.mix(duplicate=0), runs=3, trace=True)
    assert not any(sim.counts[kind] for sim in sims for kind in ("crash", "pause", "partition", "drop"))
    assert sum(map(just_after_input, sims)) > 0.5 * sum(sim.counts["delay"] for sim in sims) > 0
