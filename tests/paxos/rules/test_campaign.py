"""Random campaigns: all faults, several clients, members that come and go; then all heals, is answered, and was one list all the time.

The clients' histories must be linearizable, and replicas at equal slots must have equal states.
"""

from __future__ import annotations

from collections.abc import Callable

import pytest
from attrs import evolve

from bloompy.search.campaign import campaign
from bloompy.search.running import plan_of, replay
from bloompy.sim import Faults, Simulation
from bloompy.testing.histories import Recorder
from bloompy_paxos.rules import state
from tests.campaigns.seeds import Seeds
from tests.paxos.rules.scenarios import Session, cluster, finish, replica_of

UNTIL_S = 2.5
"""Faults end."""
CLIENTS = ("x", "y", "z")
FAULTS = Faults.mix(
    drop=0.08, duplicate=0.08, delay=0.2, partitions=2, crashes=3, power_loss=0.5, down_s=(0, 1.5), pauses=1, pause_s=(0.01, 1.5),
    skew_s=0.5, drift=0.005, disk_errors=1, corrupt=0.01, until_s=UNTIL_S, spare=frozenset({*CLIENTS, "admin"}),
)  # fmt: skip
STEADY_CLOCKS = evolve(FAULTS, skew_s=0.0, drift=0.01)
"""What leases assume."""


def group_under_faults(lease_s: float) -> Callable[[Simulation], None]:
    """A test of 3 or 5 replicas with small windows and logs."""

    def run(sim: Simulation) -> None:
        members = list("abcde" if sim.chance(0.25) else "abc")
        window, keep = sim.choose(((2, 3), (3, 8), (8, 3), (8, 1_000)))
        sim.limits = evolve(sim.limits, linger_s=sim.choose((0.0, 0.002)))
        settings = {"window": window, "keep": keep, "batch_commands": 2, "piece_bytes": 100}
        settings |= {"pulse_s": 0.2, "election_s": 0.6, "lease_s": lease_s}
        observer, recorder = cluster(state, sim, tuple(members), **settings), Recorder(lambda: sim.now)
        replicas = list(members)
        sessions = [Session(sim, name, members, recorder) for name in (*CLIENTS, "admin")]
        todo = sim.operations(12, lambda number: (sim.choose(("write", "write", "read")), number))

        async def work(session: Session) -> None:
            for kind, number in todo:
                await sim.sleep(sim.integer(0, 100) / 200)
                await session.do(session.address, kind, number if kind == "write" else None)

        async def change_members() -> None:
            spares = ["f", "g"]
            for _ in range(sim.integer(1, 3)):
                await sim.sleep(sim.integer(0, 10) / 20)
                if spares and (len(members) < 4 or sim.chance(0.5)):
                    kind, name = "add", spares.pop()
                    sim.add(replica_of(state), name, members=(), setup=observer.listen, **settings)
                    replicas.append(name)
                    members.append(name)
                else:
                    kind, name = "remove", sim.choose(members)
                    members.remove(name)
                await sessions[-1].ask("member", (f"{kind}-member", name))
                for session in sessions:
                    session.replicas = tuple(members)
                sim.sometimes("the members changed")

        async def hang_up() -> None:
            """Nodes are told that others have ended, rightly or not."""
            for _ in range(5):
                await sim.sleep(sim.integer(1, 10) / 20)
                told, of = sim[sim.choose(replicas)], sim.choose(replicas)
                if told.up:
                    told.program.log.hung_up.insert((of,))

        def power_failure() -> None:
            for name in replicas:
                if sim[name].up:
                    sim[name].power_loss(down_s=sim.integer(0, 10) / 20)

        tasks = [sim.spawn(work, session) for session in sessions[:-1]]
        if sim.chance(0.5):
            tasks.append(sim.spawn(change_members))
        if sim.chance(0.5):
            sim.spawn(hang_up)
        if sim.chance(0.2):
            sim.at(sim.integer(0, 25) / 10, power_failure)
        sim.run(until=UNTIL_S)
        sim.calm()
        sim.run_until(lambda: all(task.done() for task in tasks), 30)
        finish(sim, sessions, tuple(members), tasks)

    return run


CRASHED_AFTER_ITS_VOTE = (
    "bloompy1:eNp9Ve1u2zAMfJXBv91M1LeeJTAKx3Yxo10SOA7a5ulHSrIryc6AIgVDkTwej8zRMGnq47Hqp_azqo_Q1Ph3rG7vA5lVWzX1CzuAlcxxcvTT-DYvHjgwJrXWa"
    "cQJv2cHpjiHPCA4nHNGuTSgiyU0gM4CuiVAaJUG9DGAOVWU6GOEBiHTiCFESCW5lFnEsHTBlAgOT4NtamET20VaFpYY2iz9AnHoNAAwG09tLCtTW63-y5WAfFU1UkpV5uk"
    "-eM_w0X6TCz8QJ7mQV6GF8Eiv7TSP83g54xOCwg7GaWM4EQBglfWU15i48dOqkc8aGfK5fM4Hlez_jucqFk3xDOHxHp4hQOUeDxfC-en09-vH2LXzsDw5LU8EVxvEEBHbB"
    "bFizkScJ4-t8Qr4QfwVUW8Rj7f3MPwwo_F8vc-_L_cZ__0apukyVVRBOOlkU1LePW8RXcLjZ0w5Gxq434ag_ZoohwOg1JShR8A1dpklaQNy5ZNIJfQei8HLrOBm4-5XN3D"
    "rEXRTe_tTRWbmscPG_dIQy8BVXV0vn8NUNanSdKFdrCMgS0ZA27d5mF5v3-fOjw0zKmOcEnV81jwrbz0ROGMmivoFmaT44YWpHZWZ5yPQCz9RZYv7FMi1QWGMGdiIMHvCB"
    "eN8j-HgBuvCWm1kjOS48ESBdCn471XkK_ikrce-sqKc4_I4YfO2vtLdopu7BfXzhB_cSmghK4gZlFWyREaaT6FFXbj8YnFUeDyWhaDjSKSD_cV_LPiBrkOaEooSaCgo4SG"
    "ldD1XeGX6bu0OwADszZSuLckC99al9cRyhAuRQVh0PBA6w4f9WZHiiwy47cj7VWz_BR73WUht0kK6IMYVPye0sC79wSFeIeWWrotImxW056mNzowNyfKfJAn5oZA8TyBFY"
    "asiXhe2oaaa5h_hLkMh"
)
"""A run in which a node votes, and crashes before its own program hears of it."""


@pytest.mark.slow
def test_a_node_crashes_after_its_vote() -> None:
    outcome = replay(group_under_faults(0.0), CRASHED_AFTER_ITS_VOTE)
    assert not outcome.failed, outcome.error
    assert set(outcome.schedule.decisions) == set(plan_of(CRASHED_AFTER_ITS_VOTE).schedule.decisions), "the run has taken another course"


@pytest.mark.slow
@pytest.mark.campaign(size=20)
@pytest.mark.parametrize("lease_s", [0.0, 0.4], ids=["without leases", "with leases"])
def test_nothing_acknowledged_is_lost_or_done_twice_or_read_too_old(seeds: Seeds, lease_s: float) -> None:
    faults = STEADY_CLOCKS if lease_s else FAULTS
    result = campaign(group_under_faults(lease_s), runs=seeds.size, first_seed=seeds.first, faults=faults)
    if result.failure or seeds.are_fixed:  # With other seeds, only luck decides whether every kind of fault happens.
        result.check()
