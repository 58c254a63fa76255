"""Where the faults of a campaign fall, that they keep to what the test allows, and that every run repeats from its schedule."""
# ruff: noqa: B015

from __future__ import annotations

import re
from collections import Counter
from contextlib import suppress

import pytest
from attrs import evolve

from bloompy import Bloom, channel, interface, param, periodic, rule, table
from bloompy.errors import SimulationError, UsageError
from bloompy.sim import Decision, Faults, Schedule, Simulation
from bloompy.testing.fault_search.campaign import campaign
from bloompy.testing.fault_search.nemesis import fault_planner
from bloompy.testing.fault_search.nemesis.frame_delivery_faults import FrameFault
from bloompy.testing.fault_search.nemesis.outages import InjectedFault
from bloompy.testing.fault_search.nemesis.targets import FrameSelector
from bloompy.testing.fault_search.running import run_once
from bloompy.testing.fault_search.shrinking import shrink


class Store(Bloom):
    """Copies items to the other nodes until they acknowledge them. Nearly all its ticks are heartbeats."""

    suspect_s = param(3.0)
    put = interface.input("item")
    alive = channel("@to")
    copy = channel("@to, sender, item")
    ack = channel("@to, sender, item")
    unused = channel("@to")
    beat = periodic(0.25)
    wanted = table("item", durable=True)
    kept = table("item", durable=True)
    acked = table("sender, item")

    @rule
    def replicate(self):
        self.alive <~ ((to,) for _ in self.beat for to in "abc" if to != self.me)
        self.wanted <= self.put
        self.copy <~ ((to, self.me, w.item) for _ in self.beat for w in self.wanted for to in "abc"
                      if to != self.me and (to, w.item) not in self.acked)
        self.kept <= (c.item for c in self.copy)
        self.ack <~ ((c.sender, self.me, c.item) for c in self.copy)
        self.acked <= ((a.sender, a.item) for a in self.ack)

    @rule
    def never(self):
        self.kept <- (k for k in self.kept for _ in self.unused if self.suspect_s)  # Only a param that a rule reads is a timeout.


def cluster(sim):
    return [sim.add(Store, name) for name in "abc"]


def write(sim, item):
    if sim["a"].up:
        sim["a"].put.insert(item)


def is_replicated(sim):
    return all(node.up for node in sim) and all(set(sim["a"].wanted) <= set(sim[name].kept) for name in "bc")


def by_the_clock(sim):
    cluster(sim)
    for item in range(3):
        sim.run(for_s=1 + sim.integer(0, 9) / 100)
        write(sim, item)
    sim.run(until=5)


def with_a_goal(sim):
    by_the_clock(sim)
    sim.must(lambda: is_replicated(sim), within_s=1.5)


def by_waiting(sim):
    cluster(sim)
    write(sim, 1)
    with suppress(SimulationError):
        sim.run_until(lambda: sim.chance(0.9) and is_replicated(sim), limit_s=8)
    with suppress(SimulationError):  # on the slow links of PCT, some heartbeat may always be in flight
        sim.settle(limit_s=8)


def with_faults_by_hand(sim):
    sim.link("a", "b").fifo = True
    cluster(sim)
    sim.run(until=1)
    sim.partition("c")
    held = sim.hold("b", "a")
    write(sim, 1)
    sim.run(until=2)
    sim.heal()
    held.release()
    sim["b"].restart()
    sim.run(until=4)
    sim.must(lambda: True, within_s=1, restart="none")
    sim.run(for_s=2)


def runs_of(test, faults, runs, first_seed=0, **options):
    """The simulations of a campaign in which nothing fails."""
    found = []

    def kept(sim):
        found.append(sim)
        test(sim)

    campaign(kept, runs=runs, first_seed=first_seed, faults=faults, options=options).check(every_kind=False)
    return found


def starts_of(sim, kind):
    return [event.time for event in sim.trace if event.kind == kind]


def lengths(sim):
    """The kind and the seconds of each fault that has a length."""
    for one in sim.schedule.decisions:
        match one.kind, one.value:
            case "crash", [seconds, _]:
                yield "crash", seconds
            case "pause", [_, seconds]:
                yield "pause", seconds
            case "partition", [start, end, *_]:
                yield "partition", round(end - start, 6)
            case "delay" | "duplicate", seconds if sim.order == "latency":  # PCT has late frames of its own
                yield "delay", seconds


EVERYTHING = Faults.mix(crashes=3, partitions=2, pauses=2, disk_errors=1, wipe=0.1, forever=0.1, corrupt=0.02, skew_s=0.3, drift=0.05, clock_jumps=2)


@pytest.mark.slow
@pytest.mark.campaign(size=11)
@pytest.mark.parametrize("test", [with_a_goal, by_waiting, pytest.param(with_faults_by_hand, marks=pytest.mark.slow)])
def test_every_run_repeats_exactly_from_its_schedule(test, seeds):
    def events(sim):
        """A pause or a duplicate that comes to its end early has been announced with its planned length."""
        return [re.sub(r"(pauses for|again) [0-9.]+ s", r"\1", str(event)) for event in sim.trace]

    faults = evolve(EVERYTHING, wipe=0) if test is with_a_goal else EVERYTHING
    for sim in runs_of(test, faults, 1 + seeds.size, seeds.first, trace=True):  # the first run has no faults
        again = run_once(test, seed=sim.seed, schedule=Schedule.decode(sim.schedule.encode()))
        assert events(again.sim) == events(sim), f"seed {sim.seed}"


@pytest.mark.slow
def test_a_campaign_is_the_same_every_time():
    first, second = ([sim.schedule for sim in runs_of(by_the_clock, EVERYTHING, 6)] for _ in range(2))
    assert first == second
    assert len({schedule.encode() for schedule in first}) == 6


@pytest.fixture(scope="module")
def usual():
    return runs_of(with_a_goal, Faults.mix(), 200, trace=True)


@pytest.fixture(scope="module")
def scattered():
    """Runs of one shape. The other shapes begin early, or leave outages out: `test_fault_shapes.py` tests those."""
    with pytest.MonkeyPatch.context() as patch:
        for name in ("_SHAPES", "_SHAPES_WITH_LEADER"):
            patch.setattr(fault_planner, name, {"scattered": 1})
        return runs_of(with_a_goal, Faults.mix(), 200, trace=True)


@pytest.mark.slow
def test_scattered_faults_fall_over_the_whole_run(scattered):
    crashes = [time for sim in scattered for time in starts_of(sim, "crash")]
    partitions = [one.start for sim in scattered for one in sim.trace.partitions]
    for times in (crashes, partitions):
        by_second = Counter(int(time) for time in times)
        assert set(by_second) >= {0, 1, 2, 3, 4}
        assert max(by_second.values()) < len(times) / 2


@pytest.mark.slow
def test_scattered_runs_use_nearly_all_faults_that_they_may_have(scattered):
    for kind in ("crash", "pause", "partition"):
        counts = [sim.counts[kind] for sim in scattered[1:]]
        assert max(counts) == 1
        assert sum(counts) > 0.7 * len(counts)


@pytest.mark.slow
@pytest.mark.parametrize("first_seed", range(0, 50, 10))
def test_a_few_runs_have_every_kind_of_fault(first_seed):
    def test(sim):
        cluster(sim)
        write(sim, 1)
        sim.run(for_s=0.6)

    assert campaign(test, runs=4, first_seed=first_seed, faults=Faults.mix(drop=0.001)).never_injected == ()


@pytest.mark.slow
def test_crashes_prefer_rare_moments_to_heartbeats(usual):
    def is_routine(event):
        return set(event.batch.events) <= {"beat", "alive"} and "copy" not in event.tick.sent

    ticks = [event for sim in usual for event in sim.trace if event.kind == "tick"]
    rare_times = [{event.time for event in sim.trace if event.kind == "tick" and not is_routine(event)} for sim in usual]
    at_rare_times = [time in times for sim, times in zip(usual, rare_times, strict=True) for time in starts_of(sim, "crash")]
    assert sum(map(is_routine, ticks)) > 0.75 * len(ticks)
    assert sum(at_rare_times) > 0.5 * len(at_rare_times)


@pytest.mark.slow
def test_the_usual_mix_has_faults_that_outlast_the_timeout_of_the_program(usual):
    assert {kind for sim in usual for kind, seconds in lengths(sim) if seconds > Store().suspect_s} >= {"delay", "partition"}


@pytest.mark.slow
def test_no_fault_goes_on_after_the_test_has_ended_the_faults(usual):
    assert max(sim.overhang_s for sim in usual if sim.order == "latency") <= 0.051  # a frame within its range may be in flight


@pytest.mark.slow
@pytest.mark.campaign(size=24)
def test_ranges_that_the_test_gives_are_strict(seeds):
    ranges = {"crash": (0.2, 0.4), "pause": (0.1, 0.3), "partition": (0.5, 0.6), "delay": (0.01, 0.02)}
    faults = Faults.mix(crashes=2, down_s=ranges["crash"], pause_s=ranges["pause"], partition_s=ranges["partition"], delay_s=ranges["delay"])
    found = [one for sim in runs_of(by_the_clock, faults, 1 + seeds.size, seeds.first) for one in lengths(sim)]
    if seeds.are_fixed:
        assert {kind for kind, _ in found} == set(ranges)
    assert [(kind, seconds) for kind, seconds in found if not ranges[kind][0] <= seconds <= ranges[kind][1] + 1e-5] == []


def test_only_the_usual_mix_has_a_long_tail():
    assert Faults(crashes=1).long_tail == frozenset()
    assert Faults.mix(down_s=(0, 1)).long_tail == {"delay_s", "partition_s", "pause_s"}
    assert Faults.mix(long_tail=()).long_tail == frozenset()
    assert Faults(crashes=1, long_tail="down_s").long_tail == {"down_s"}
    with pytest.raises(UsageError, match="long_tail='down' must be 'delay_s' or"):
        Faults(long_tail="down")


@pytest.mark.slow
@pytest.mark.campaign(size=24)
def test_spared_nodes_and_the_end_of_the_faults(seeds):
    for sim in runs_of(by_the_clock, evolve(EVERYTHING, spare="a", until_s=2.0), 1 + seeds.size, seeds.first, trace=True):
        assert not [one for one in sim.schedule.decisions if one.kind in ("crash", "pause", "disk", "skew", "drift", "jump") and one.at[0] == "a"]
        began = [event.time for event in sim.trace if event.kind in ("crash", "stop") or "pauses for" in event.text or event.text == "lost"]
        assert max([*began, *(one.start for one in sim.trace.partitions)], default=0) <= 2.00001


@pytest.mark.slow
def test_a_test_that_waits_has_half_its_time_left_after_the_long_faults():
    def test(sim):
        cluster(sim)
        write(sim, 1)
        sim.run_until(lambda: sim.now > 0.5 and is_replicated(sim), limit_s=9)

    faults = Faults(crashes=1, long_tail="down_s", down_s=(0, 0.5))
    longest_s = max(seconds for sim in runs_of(test, faults, 40) for _, seconds in lengths(sim))
    assert Store().suspect_s < longest_s <= 4.51


def test_healing_leaves_the_later_partitions_of_a_replay():
    sim = Simulation(schedule=Schedule((Decision("partition", (0,), [2.0, 3.0, ["a"], ["b"], False]),)))
    cluster(sim)
    sim.run(until=1)
    sim.heal()
    sim.run(until=4)
    assert {int(event.time) for event in sim.trace if event.text == "partition"} == {2}


def test_shrinking_does_not_stretch_a_pause_past_the_end_of_the_faults():
    """Otherwise it would keep only the pause, and blame that for a goal which the protocol misses because of the lost frame."""

    class Once(Store):
        @rule
        def replicate(self):
            self.wanted <= self.put
            self.copy <~ (("b", self.me, p.item) for p in self.put)
            self.kept <= (c.item for c in self.copy)

    def test(sim):
        a, b = sim.add(Once, "a"), sim.add(Once, "b")
        sim.run(until=1.5)
        a.put.insert(1)
        sim.run(until=1.6)
        sim.must(lambda: 1 in b.kept, within_s=0.1)

    stretched = Decision("pause", ("b", 0), [1.0, 1.0])
    failing = run_once(test, schedule=Schedule((Decision("drop", ("a", "b", 1), True),)))
    assert run_once(test, schedule=Schedule((stretched,))).kind == failing.kind
    lost_twice = Schedule((Decision("pause", ("b", 0), [0.951, 0.648]), *failing.schedule.decisions))
    assert [one.kind for one in shrink(test, run_once(test, schedule=lost_twice)).outcome.schedule.decisions] == ["drop"]


def test_counting_rules_for_the_campaign_does_not_show_in_the_counts_of_the_test():
    def test(sim):
        a = cluster(sim)[0]
        sim.run(until=1)
        assert not any(a.machine.tally().totals)
        sim.run(until=2)
        assert any(a.machine.tally().totals)

    campaign(test, runs=3, faults=Faults()).check()


@pytest.mark.slow
def test_the_summary_says_what_never_happened():
    found = campaign(by_the_clock, runs=8, faults=Faults(crashes=1, drop=0.1, until_s=1.5))
    covered, rules, channels, kinds, parts = found.coverage.split("; ")
    assert covered.startswith("8 runs of up to 5 s had ")
    assert covered.endswith("fired 6 of 7 rules, and used 3 of 4 channels")
    assert rules.startswith("no run fired Store.never (test_nemesis.py:")
    assert channels == "no message arrived on unused"
    assert kinds == "no run had a partition, pause, late frame or duplicate"
    assert parts == "no crash occurred in the second or last third of a run."


def test_a_frame_keeps_the_shortest_delay_when_its_stall_is_cut_short():
    late_frame = InjectedFault(start_s=0.995, length_s=1.0)
    late_frame._shorten = lambda length_s: None
    stall = FrameFault("delay", FrameSelector(source="a"), 0.0, length_s=2.0, shortest_delay_s=0.01)
    stall.late_frames.append(late_frame)
    stall.end_by(1.0)
    assert late_frame.end_s - late_frame.start_s == pytest.approx(0.01, abs=1e-5)
