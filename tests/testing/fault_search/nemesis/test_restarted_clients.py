"""Old frames reach a restarted client only as the test's faults allow, and each such run repeats from its schedule."""

import asyncio
from contextlib import suppress

import pytest

from bloompy.errors import CallTimeout
from bloompy.sim import Faults, Schedule
from bloompy.testing.fault_search.campaign import campaign
from bloompy.testing.fault_search.nemesis import fault_planner
from bloompy.testing.fault_search.nemesis.restarted_clients import RestartedClients
from bloompy.testing.fault_search.running import run_once
from tests.bugs.clients import reused_number, stale_quorum
from tests.bugs.clients.reused_number import Auction, Wire
from tests.bugs.measuring import scenario_of
from tests.testing.fault_search.nemesis.test_nemesis import EVERYTHING, by_the_clock, runs_of

pytestmark = pytest.mark.slow


@pytest.fixture
def echoes(monkeypatch):
    """Let most runs restart a client. The list gets each frame that echoes."""
    frames = []
    echo = RestartedClients._echo

    def noted(self, kept, when):
        has_echoed = echo(self, kept, when)
        frames.extend([kept.frame] * has_echoed)
        return has_echoed

    monkeypatch.setattr(RestartedClients, "_echo", noted)
    monkeypatch.setattr(fault_planner, "_RESTARTING_CHANCE", 0.8)
    return frames


async def read(node):
    for number in range(4):
        with suppress(CallTimeout):
            await node.call("get", ("server", node.address, number), reply="highest", timeout_s=0.2)
        await asyncio.sleep(0.1)


def reading(sim):
    sim.add(Auction, "server")
    sim.add(Wire, "ann", main=read)
    sim.join()


def with_faults_by_hand(sim):
    sim.add(Auction, "server")
    ann = sim.add(Wire, "ann", main=read)
    for disturb in (lambda: sim.hold("server", "ann"), lambda: sim.partition("ann"), sim.settle):
        sim.run(for_s=0.0015)
        disturb()
        sim.run(for_s=0.25)
        sim.heal()
        ann.restart()
    sim.join()


@pytest.mark.campaign(size=14)
@pytest.mark.parametrize("faults", [EVERYTHING, Faults.mix(duplicate=0)], ids=["all faults", "no duplicates"])
@pytest.mark.parametrize("test", [reading, with_faults_by_hand])
def test_every_run_repeats_from_its_schedule(test, faults, echoes, seeds):
    def events(sim):
        """Only a replay can announce an echo when the frame is sent."""
        return [(event.time, event.kind, event.node, event.frame, event.rows) for event in sim.trace if event.kind != "duplicate"]

    for sim in runs_of(test, faults, 4 + seeds.size, seeds.first, trace=True):
        again = run_once(test, seed=sim.seed, schedule=Schedule.decode(sim.schedule.encode()))
        assert events(again.sim) == events(sim), f"seed {sim.seed}"
    assert echoes or not seeds.are_fixed


@pytest.mark.parametrize(
    "faults",
    [Faults(crashes=1), Faults(crashes=2, duplicate=0.1, delay_s=(0.15, 0.25)), Faults(crashes=1, delay=0.5, delay_s=(0.3, 0.4), down_s=(0.1, 0.2))],
    ids=["crashes", "duplicates", "delays"],
)
def test_echoes_keep_to_the_kinds_and_ranges_of_the_test(faults, echoes):
    for sim in runs_of(reading, faults, 24):
        assert set(sim.counts) <= set(faults.kinds)
        assert sim.counts["crash"] <= faults.crashes
        for decision in sim.schedule.decisions:
            if decision.kind == "duplicate" or (decision.kind == "delay" and sim.order != "pct"):
                assert faults.delay_s[0] <= decision.value <= faults.delay_s[1]
    assert bool(echoes) == (len(faults.kinds) > 1)


def test_nothing_echoes_on_links_that_keep_their_order(echoes):
    def in_order(sim):
        sim.link("ann", "server").fifo = sim.link("server", "ann").fifo = True
        reading(sim)

    assert any(sim["ann"].incarnation > 1 for sim in runs_of(in_order, Faults.mix(), 12))
    assert not echoes


def test_a_spared_client_does_not_restart(echoes):
    assert all(sim["ann"].incarnation == 1 for sim in runs_of(reading, Faults.mix(spare="ann"), 12))


def test_a_test_without_clients_keeps_its_faults(echoes, monkeypatch):
    def schedules():
        return [sim.schedule for sim in runs_of(by_the_clock, Faults.mix(crashes=2), 7)]

    watched = schedules()
    monkeypatch.setattr(RestartedClients, "on_start", lambda *arguments: None)
    assert schedules() == watched


@pytest.mark.parametrize("is_durable", [False, True])
def test_a_client_in_rules_is_fragile_only_if_it_loses_its_counter(is_durable):
    def test(sim):
        for name in stale_quorum.REPLICAS:
            sim.add(stale_quorum.Replica, name)
        writer = sim.add(stale_quorum.REPAIRED if is_durable else stale_quorum.BUGGY, "writer")
        for items in ("vw", "xy"):
            writer.write.insert(*items)
            sim.run(for_s=0.1)
            writer.restart()

    assert campaign(test, runs=1).survey.fragile_clients == (set() if is_durable else {"writer"})


def test_a_late_reply_shrinks_to_the_restart_and_the_frame():
    failure = campaign(scenario_of(reused_number), runs=100, faults=Faults.mix(), processes=1).failure
    assert sorted(fault.kind for fault in failure.outcome.schedule.faults) in (["crash"], ["crash", "duplicate"])
