"""Many sessions expire in short ticks, but at one point of the log."""

import pytest

from bloompy.sim import Simulation
from bloompy_paxos import SimulatedGroup
from bloompy_paxos.common.tombstones import EARLIEST_TIME

pytestmark = pytest.mark.slow


def live_sessions(replica):
    return sum(session.seen >= EARLIEST_TIME for session in replica.session)


def largest_tick(sessions, crashes):
    sim = Simulation(trace=False, row_cost_s=1e-6, allow="different replicas")
    group = SimulatedGroup(sim=sim, sweep_s=1.0, session_retention_s=100.0, pulse_s=0.1, election_s=0.4)
    group.put("ann", "x", 1)
    for replica in group.replicas:
        replica.session.insert(*((f"s{number}", 1, sim.now - 99.0) for number in range(sessions)))
        replica.answered.insert(*((f"s{number}", 1, "", None) for number in range(sessions)))
    group.put("ann", "x", 2)
    sim.run(for_s=0.5)
    leader = group.elect()
    processor = sim.hosts[leader.address].processor
    processor.largest_tick_rows = 0
    sim.run_until(lambda: leader.unfinished_sweep)
    if crashes:
        leader.crash()
        leader.restart()
    group.put("ann", "x", 3)
    assert live_sessions(group.elect()) == 1
    sim.run(for_s=0.3)
    assert {(live_sessions(replica), len(replica.answered)) for replica in group.replicas} == {(1, 1)}
    return processor.largest_tick_rows


def test_no_tick_grows_with_the_expired_sessions():
    assert largest_tick(10_000, crashes=False) < 1.5 * largest_tick(1_000, crashes=False)


def test_a_sweep_outlasts_a_crash():
    largest_tick(2_000, crashes=True)
