"""The short runs of `campaign_speed`: two-phase commit with four nodes under faults, checked for atomicity and termination."""
# fmt: off

from __future__ import annotations

from benchmarks.measure import WrongResult
from bloompy import row, rule
from bloompy.sim import Faults, Simulation
from bloompy.std.two_phase_commit import Coordinator, Participant

PARTICIPANTS = ("p", "q", "r")
FAULTS = Faults.mix(partition_s=(0.01, 0.5), down_s=(0.0, 0.5), pause_s=(0.01, 0.5))
FAULTY_S = 1.0
"""Seconds of virtual time in which things go wrong."""


class Voter(Participant):
    """Votes as the work says."""

    @rule
    def opinion(self):
        self.vote <= (row(a, yes=a.work) for a in self.ask)


def transaction(sim: Simulation) -> None:
    """One run: a transaction of one coordinator and three participants, with faults for a second; then it must end.

    Raises:
        WrongResult: if two nodes decided differently.
        SimulationError: if it did not end.
    """
    coordinator = sim.add(Coordinator, "c", timeout_s=0.8)
    nodes = [sim.add(Voter, name) for name in PARTICIPANTS]
    coordinator.submit.insert(*((1, name, not sim.chance(0.1)) for name in PARTICIPANTS))

    def ended() -> bool:
        return all(node.up and not len(node.prepared) for node in nodes) and coordinator.up and not len(coordinator.owed)

    sim.run(until=FAULTY_S)
    sim.calm()
    sim.run_until(ended, limit_s=10.0)
    if len({row.commit for node in nodes for row in node.decided}) > 1:
        raise WrongResult("committed and aborted")
