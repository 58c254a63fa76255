"""Repeats a failed run without one of its faults, or with one more. Such a variant is called a fork.

The page asks for a fork by name:

- "undo/2" is the run without decision number 2 of its schedule.
- "crash/1/6/depot" crashes the node depot just before tick 6 of its first incarnation.
- "cut/…" isolates the node at that point, and "hold/…" delays its messages.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from attrs import evolve, frozen

from bloompy.base.human_readable_text import time_text
from bloompy.errors import UsageError
from bloompy.inspection.ui.run.fault_descriptions import FaultDescriptions
from bloompy.inspection.ui.run.page_json_structs import FrameOnLink, Moment, UndoFork
from bloompy.inspection.ui.run.run_outcome import RunOutcome
from bloompy.sim.schedule import Schedule, is_change
from bloompy.sim.simulation import Simulation
from bloompy.sim.traces.sent_frames import FRAME_FAULTS
from bloompy.testing.fault_search.pages.outcome_conversion import case_of
from bloompy.testing.fault_search.pages.step_limit import limit_steps
from bloompy.testing.fault_search.running import DECORATED, Outcome, Test, run_once, traced
from bloompy.testing.fault_search.time_travel import before, fork

_SHORTEST_HOLD_S = 0.05


@frozen(eq=False)
class WhatIfRuns:
    """Runs the forks of one run.

    Args:
        test: the test that was run.
        outcome: the result of the original run, with its trace.
    """

    test: Test
    outcome: Outcome

    @classmethod
    def of(cls, test: Test, outcome: Outcome) -> WhatIfRuns:
        """Create the `WhatIfRuns` for a run. If the outcome has no trace, the test is run again to get one."""
        return cls(test, traced(test, outcome))

    def undone(self) -> list[UndoFork]:
        """Return one fork for each fault: the run without this fault.

        Each entry has the fork's name, its button text, and the frame that the fault hit, if any.
        """
        forks = []
        for number, decision in enumerate(self.outcome.schedule.decisions):
            if is_change(decision) and decision.kind != "link":
                frame = (
                    FrameOnLink(str(decision.at[0]), str(decision.at[1]), int(decision.at[2])) if decision.kind in FRAME_FAULTS else None
                )
                forks.append(UndoFork(f"undo/{number}", _BUTTONS.get(decision.kind, "Without it"), frame))
        return forks

    def nearest(self, moments: Sequence[Moment], limit: int) -> list[str]:
        """Return at most `limit` names of forks.

        The forks that undo a fault come first. The rest add a fault before a shown tick, beginning with the last tick.
        """
        ticks = [moment for moment in reversed(moments) if moment.kind == "tick"]
        names = [undo.name for undo in self.undone()]
        return [*names, *(f"{action}/{moment.incarnation}/{moment.tick}/{moment.node}" for moment in ticks for action in _EXTRA_FAULTS)][
            :limit
        ]

    def run(self, name: str) -> RunOutcome:
        """Run the fork with this name.

        Raises:
            UsageError: the name is invalid, or refers to a tick that the run did not reach.
        """
        action, _, rest = name.partition("/")
        if action == "undo" and rest.isdecimal() and int(rest) < len(self.outcome.schedule):
            return self._without(int(rest))
        incarnation, _, tick_and_node = rest.partition("/")
        step, _, node = tick_and_node.partition("/")
        has_node = node in self.outcome.sim.nodes or node in self.outcome.sim.abandoned_nodes
        if action not in _EXTRA_FAULTS or not incarnation.isdecimal() or not step.isdecimal() or not has_node:
            raise UsageError(f"there is no fork {name!r:.80}", hint="undo/NUMBER, or crash, cut or hold/INCARNATION/TICK/NODE")
        moment = before(self.outcome.sim, node, int(step), int(incarnation))
        then, words = _EXTRA_FAULTS[action](node, f"its tick {moment.step}", self._hold_s())
        return self._case(fork(self._limited_test, self.outcome, moment, keep=True, then=then), words)

    def _limited_test(self, sim: Simulation) -> None:
        """Run the test with a limit on its length, since in a fork it may wait forever."""
        with limit_steps(sim, self.outcome.sim):
            getattr(self.test, DECORATED, self.test)(sim)

    def _without(self, number: int) -> RunOutcome:
        """Run the test again without the decision that has this index in the schedule."""
        decisions = self.outcome.schedule.decisions
        trace = self.outcome.sim.trace
        decision = decisions[number]
        wording = FaultDescriptions(trace.events, trace.programs)
        schedule = Schedule((*decisions[:number], *decisions[number + 1 :]))
        outcome = run_once(self._limited_test, evolve(self.outcome.plan, schedule=schedule, untraced=False))
        if decision.kind in _ARRIVES:
            return self._case(outcome, f"{wording.frame(decision)} {_ARRIVES[decision.kind]}")
        return self._case(outcome, f"this does not happen: {wording.fault(decision)}")

    def _case(self, outcome: Outcome, supposed: str) -> RunOutcome:
        return case_of(outcome, supposed=supposed, alike=outcome.kind == self.outcome.kind)

    def _hold_s(self) -> float:
        """Return how long "hold" delays messages.

        A pause in the original run's traffic may have been a wait for a timeout. We make the delay longer than the longest pause, so that
        the held messages trigger any such timeout.
        """
        times = [event.time for event in self.outcome.sim.trace.events if event.peer] + [self.outcome.sim.now]
        longest = max((after - before for before, after in zip(times, times[1:], strict=False)), default=0.0)
        return round(max(_SHORTEST_HOLD_S, 1.2 * longest), 3)


_BUTTONS = {
    "drop": "Deliver it instead",
    "delay": "Deliver it in time",
    "duplicate": "Deliver it once",
    "corrupt": "Deliver it undamaged",
    "crash": "Without the crash",
    "partition": "Without the partition",
}
_ARRIVES = {"drop": "arrives", "delay": "arrives in time", "duplicate": "arrives once", "corrupt": "arrives undamaged"}


type _ExtraFault = tuple[Callable[[Simulation], object], str]
"""An extra fault: a function that injects it into a simulation, and its description."""


def _crash(node: str, tick: str, held_s: float) -> _ExtraFault:
    return lambda sim: sim[node].crash(), f"{node} crashes before {tick}"


def _cut(node: str, tick: str, held_s: float) -> _ExtraFault:
    return lambda sim: sim.partition(node), f"{node} is cut off before {tick}"


def _hold(node: str, tick: str, held_s: float) -> _ExtraFault:
    def hold(sim: Simulation) -> None:
        held = sim.hold(node)
        sim.at(sim.now + held_s, held.release)

    return hold, f"the messages of {node} from {tick} on are held for {time_text(held_s)}"


_EXTRA_FAULTS: dict[str, Callable[[str, str, float], _ExtraFault]] = {"crash": _crash, "cut": _cut, "hold": _hold}
