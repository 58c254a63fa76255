"""Starved nodes and slow disks, both by hand and at random."""
# ruff: noqa: B015

import math
from itertools import pairwise

import pytest
from hypothesis import given, settings

import bloompy_fs
from bloompy import Bloom, channel, invariant, param, periodic, rule, table
from bloompy.errors import InvariantViolation, UsageError
from bloompy.inspection.failures.fault_descriptions import describe_faults, has_own_faults
from bloompy.sim import Decision, Faults, Schedule, Simulation
from bloompy.testing import strategies
from bloompy.testing.fault_search.campaign import campaign
from bloompy_paxos import replicated
from tests.pooled_simulations import close_simulations, simulation
from tests.sim.programs import Journal, Ping


class Beating(Bloom):
    """Sends its peer a beat ten times a second, and stores the number of each beat that it receives."""

    peer = param("b")
    pulse = periodic(0.1)
    beat = channel("@to, step: int")
    pulses = table("at: float")
    received = table("step: int, in_step: int", durable=True)
    heard = table("-> at: float")

    @rule
    def beats(self):
        self.beat < ~((self.peer, self.step) for _ in self.pulse)
        self.pulses <= ((self.now,) for _ in self.pulse)
        self.received <= ((b.step, self.step) for b in self.beat)
        self.heard < +-((self.now,) for _ in self.beat)


class Suspicious(Beating):
    """Takes its own stall for the silence of its peer."""

    @invariant
    def the_peer_is_alive(self):
        (h for h in self.heard for _ in self.pulse if self.now - h.at > 0.5 and not self.beat)


def beating(sim, program=Beating):
    return sim.add(program, "a", peer="b"), sim.add(Beating, "b", peer="a")


def gaps_s(node, since_s=0.0):
    """Return the times between those pulses of a node that a stall has separated."""
    times = sorted(pulse.at for pulse in node.pulses if pulse.at >= since_s)
    return [later - earlier for earlier, later in pairwise(times) if later - earlier > 0.11]


# -- by hand


@pytest.mark.slow
@pytest.mark.parametrize(("share", "stall_s"), [(0.1, 3.0), (0.5, 1.0)])
def test_a_starved_node_runs_for_its_share_of_the_time(share, stall_s):
    sim = simulation(trace=False)
    a = sim.add(Beating, "a", peer="a")
    sim.run(for_s=0.5)
    a.starve(share=share, stall_s=stall_s, for_s=60)
    sim.run(for_s=65)
    *stalls_s, _ = gaps_s(a)  # The end of the fault may cut the last one short.
    assert 0.5 * stall_s <= min(stalls_s) < 0.8 * stall_s
    assert 1.2 * stall_s < max(stalls_s) <= 1.5 * stall_s + 0.1
    assert sum(gaps_s(a)) / 60 == pytest.approx(1 - share, abs=0.05)
    assert gaps_s(a, since_s=60.5) == []


@pytest.mark.slow
@pytest.mark.parametrize(
    ("fault", "is_exposed"),
    [(lambda a: a.starve(), True), (lambda a: a.slow_disk(), True), (lambda a: a.pause(5), False)],
    ids=["starve", "slow_disk", "pause"],
)
def test_timers_may_come_before_waiting_messages_except_after_a_pause(fault, is_exposed):
    sim = simulation()
    a, _ = beating(sim, Suspicious)
    sim.run(for_s=0.55)
    fault(a)
    if is_exposed:
        with pytest.raises(InvariantViolation, match="the_peer_is_alive"):
            sim.run(for_s=15)
    else:
        sim.run(for_s=15)
        assert len(gaps_s(a)) == 1


@pytest.mark.slow
@pytest.mark.parametrize("faults", [["starve"], ["slow_disk"], ["starve", "slow_disk"]], ids="+".join)
def test_no_message_is_lost_or_overtaken(faults):
    sim = simulation()
    a, b = beating(sim)
    for fault in faults:
        getattr(a, fault)(for_s=12)
    sim.run(for_s=15.05)
    assert len(a.received) == len(b.pulses)
    steps = [row.in_step for row in sorted(a.received)]
    assert steps == sorted(steps)


def test_messages_and_replies_wait_for_a_slow_fsync_and_only_for_that():
    sim = simulation()
    a, b = sim.add(Journal, "a"), sim.add(Journal, "b")
    a.slow_disk(fsync_s=2, for_s=5)
    a.put.insert("first")
    sim.run_until(lambda: b.acked)
    assert sim.now == pytest.approx(2.001)
    a.call_sync("put", ("second",), reply="seen")
    assert sim.now == pytest.approx(4.001)
    a.call_sync("put", ("second",), reply="put")  # This changes nothing on the disk.
    assert sim.now == pytest.approx(4.001)
    sim.run(until=5)
    a.call_sync("put", ("third",), reply="seen")
    assert sim.now == 5


@pytest.mark.slow
@pytest.mark.parametrize(
    ("begin", "undo"),
    [(lambda a: a.starve(stall_s=2), lambda a: a.starve(share=1)), (lambda a: a.slow_disk(), lambda a: a.slow_disk(fsync_s=0))],
    ids=["starve", "slow_disk"],
)
@pytest.mark.parametrize("is_calmed", [True, False])
def test_a_slowdown_outlasts_a_restart_and_ends_on_request(begin, undo, is_calmed):
    sim = simulation()
    a, _ = beating(sim)
    begin(a)
    sim.run(for_s=1)
    a.restart()
    sim.run(until=9)
    assert gaps_s(a)
    sim.calm() if is_calmed else undo(a)
    sim.run(until=13)
    assert sum(pulse.at > 10 for pulse in a.pulses) >= 29


def test_calm_ends_a_stall_at_once():
    sim = simulation()
    a, b = sim.add(Ping, "a"), sim.add(Ping, "b")
    b.starve(stall_s=100)
    a.put.insert(("b", "hello"))
    sim.run(for_s=1)
    assert not b.got
    sim.calm()
    sim.run(for_s=0.001)
    assert b.got


@pytest.mark.slow
def test_the_members_of_a_group_get_stalls_of_their_own():
    sim = simulation()
    group = sim.add(replicated(Journal), "journal", peer="journal")
    sim.run(for_s=2)
    group.starve(stall_s=2)
    assert len({member.paused_until(sim.now) for member in group.members}) == 3
    group.starve(share=1)
    group.slow_disk(fsync_s=0.1)
    group.call_sync("put", ("x",), reply="seen")
    assert sim.now >= 2.1


@pytest.mark.slow
def test_the_files_of_a_server_are_on_its_slow_disk_too():
    sim = simulation()
    with bloompy_fs.LocalCluster(1, sim=sim) as cluster, cluster.client(replication=1) as fs:
        fs.put(b"fast", "/fast")
        assert sim.now < 3
        sim["datanode0"].slow_disk(fsync_s=3)
        fs.put(b"slow", "/slow")
        assert sim.now > 3
        assert fs.read("/slow") == b"slow"


def test_a_collection_keeps_the_name_of_a_fault():
    class Farm(Bloom):
        starve = table("animal")
        slow_disk = table("name")

    farm = simulation().add(Farm, "farm")
    assert (list(farm.starve), list(farm.slow_disk)) == ([], [])


@pytest.mark.parametrize(
    ("fault", "name", "values"),
    [
        ("starve", "share", [0, 1.5, -1, True, "0.1", math.nan]),
        ("starve", "stall_s", [0, 1e-9, math.inf, None, (1, 2)]),
        ("starve", "for_s", [-1, math.inf, "5"]),
        ("slow_disk", "fsync_s", [-1, math.inf, math.nan, None]),
        ("slow_disk", "for_s", [-1, math.nan]),
        ("Faults", "starvations", [-1, 0.5]),
        ("Faults", "slow_disks", [-1, "2"]),
        ("Faults", "starved_share", [0, 2]),
        *(("Faults", name, [1, (0, 1), (2, 1), (1, math.inf)]) for name in ("starvation_s", "stall_s", "slow_disk_s", "fsync_s")),
    ],
)
def test_a_bad_argument_is_named(fault, name, values):
    function = Faults if fault == "Faults" else getattr(simulation().add(Journal, "a"), fault)
    for value in values:
        with pytest.raises(UsageError, match=f"{name}=.* must be"):
            function(**{name: value})


def test_a_fault_that_could_have_no_effect_is_rejected():
    with pytest.raises(UsageError, match="a has no disk"):
        simulation().add(Ping, "a").slow_disk()
    with pytest.raises(UsageError, match="is not starved"):
        Faults(starvations=1, starved_share=1)


def test_a_partition_stops_the_frames_that_a_stalled_node_has_not_read():
    late_deliveries, losses = [], []
    for seed in range(6):
        sim = simulation(seed)
        a, b = sim.add(Ping, "a"), sim.add(Ping, "b")
        b.starve()
        a.put.insert(("b", "hello"))
        sim.run(for_s=0.1)
        sim.partition(a)
        sim.run(for_s=5)
        late_deliveries += [event for event in sim.trace if event.kind == "deliver" and event.time > 0.1]
        losses.append(not b.got)
    assert late_deliveries == []
    assert set(losses) == {True, False}  # A frame is safe once the node has put it into its mailbox.


# -- at random


def beats(sim):
    beating(sim)
    sim.run(for_s=6)
    sim.calm()
    sim.run(for_s=1)


def suspects(sim):
    beating(sim, Suspicious)
    sim.run(for_s=10)


def events(sim):
    return [(event.time, event.kind, event.node) for event in sim.trace]


@pytest.mark.slow
@pytest.mark.campaign(size=10)
def test_the_schedule_repeats_a_run_with_slowdowns(seeds):
    kinds = set()
    for seed in seeds:
        drawn = simulation(seed, faults=Faults.mix(starvations=2, slow_disks=2))
        beats(drawn)
        repeated = simulation(seed, schedule=Schedule.decode(drawn.schedule.encode()))
        beats(repeated)
        assert events(repeated) == events(drawn), seed
        kinds |= set(+drawn.counts)
        close_simulations()
    if seeds.are_fixed:
        assert {"starve", "slow_disk"} <= kinds


@pytest.mark.slow
@pytest.mark.campaign(size=40)
def test_a_campaign_keeps_to_its_limits_and_its_schedules_repeat(seeds):
    faults = Faults.mix(starvations=2, slow_disks=2, starved_share=0.3, stall_s=(0.2, 0.4), slow_disk_s=(2, 3), spare="b", until_s=4)
    runs = []

    def recorded(sim):
        beats(sim)
        runs.append((sim.seed, sim.schedule, events(sim)))

    result = campaign(recorded, runs=seeds.size + 3, first_seed=seeds.first, faults=faults, processes=1, options={"trace": True})
    assert result.failure is None, str(result)
    assert result.counts["starve"]
    assert result.counts["slow_disk"]
    for seed, schedule, drawn_events in runs:
        starvations = [fault for fault in schedule.faults if fault.kind == "starve"]
        slow_disks = [fault for fault in schedule.faults if fault.kind == "slow_disk"]
        assert max(len(starvations), len(slow_disks)) <= 2
        assert all(fault.at[0] == "a" and fault.value[0] < 4.001 for fault in (*starvations, *slow_disks))
        assert all(fault.value[2] == 0.3 and 0.2 <= fault.value[3] <= 0.4 for fault in starvations)
        assert all(2 <= fault.value[1] <= 3 for fault in slow_disks)
        repeated = simulation(seed, schedule=schedule)
        beats(repeated)
        assert events(repeated) == drawn_events, seed
        close_simulations()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("faults", "kind", "words"),
    [
        (Faults(starvations=3, spare="b"), "starve", "a is starved for "),
        (Faults(slow_disks=3, spare="b"), "slow_disk", "the disk of a is slow for "),
    ],
    ids=["starve", "slow_disk"],
)
def test_a_campaign_finds_a_node_that_blames_its_peer_and_shrinks_the_faults(faults, kind, words):
    outcome = campaign(suspects, runs=30, faults=faults, processes=1).failure.outcome
    assert isinstance(outcome.error, InvariantViolation)
    [fault] = outcome.schedule.decisions
    assert fault.kind == kind
    assert fault.value == [round(number, 1) for number in fault.value]
    [line] = describe_faults(outcome.schedule, outcome.sim)
    assert words in line
    assert not has_own_faults(outcome.sim)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(4))
def test_a_future_pause_of_a_replay_does_not_change_the_stalls_before_it(seed):
    def calls(*decisions):
        sim = simulation(seed, schedule=Schedule(decisions))
        a, _ = beating(sim)
        a.starve()
        a.slow_disk(fsync_s=0.3)
        times_s = []
        sim.on_call = lambda call: times_s.append(sim.now)
        sim.run(for_s=5)
        return times_s

    assert calls(Decision("pause", ("a", 0), [9.0, 1.0])) == calls()


def test_no_slowdown_begins_after_calm_or_on_a_node_without_a_disk():
    decisions = Decision("slow_disk", ("a", 0), [0.5, 5.0, 1.0]), Decision("starve", ("a", 0), [2.0, 5.0, 0.1, 1.0])
    sim = simulation(schedule=Schedule(decisions))
    sim.add(Ping, "a")
    sim.run(for_s=1)
    sim.calm()
    sim.run(for_s=2)
    assert not +sim.counts


@pytest.mark.slow
@settings(max_examples=10, deadline=None)
@given(strategies.schedules(nodes=["a", "b"], kinds=["starve", "slow_disk"]))
def test_generated_slowdowns_all_happen(schedule):
    sim = Simulation(schedule=schedule)
    beating(sim)
    sim.run(for_s=2.5)
    assert sim.counts.total() == len(schedule)


def test_the_usual_mix_has_no_slowdowns():
    assert set(Faults.mix(starvations=1, slow_disks=1).kinds) - set(Faults.mix().kinds) == {"starve", "slow_disk"}
