"""Helps a replay token of release 0.8.0 or before to find its faults again.

A token names each fault by the number of a tick or a frame. The nodes of those releases ran no follow-up tick ahead of a waiting input, so
the same number may now mean an earlier moment. We therefore repeat the run in the old order, only to learn the time of each fault.
That run never counts as a result, because it may fail in a way in which no node can.
"""

from __future__ import annotations

from bloompy.engine.machine import Machine
from bloompy.engine.one_input_machine import OneInputMachine
from bloompy.program.input_rules import input_rules_of
from bloompy.testing.fault_search.shrink_simulation import DraftSimulation


class SimulationWithoutFollowUps(DraftSimulation):
    """Replays a schedule with nodes that apply their pending changes in the tick of the next input."""

    def machine_created(self, machine: Machine) -> None:
        """Let the machine ignore the rules that need no input."""
        if isinstance(machine, OneInputMachine) and machine.program_class is not None:
            machine.rules = input_rules_of(machine.program_class).without_follow_ups()
