"""`must`, which tests liveness: after the faults have ended, the system must reach a goal within a time limit.

No protocol can promise progress while the network may lose every message. So a test runs with faults for a while, ends them, and
only then requires its goal. The end of the faults is the "global stabilization time" of Dwork, Lynch and Stockmeyer (JACM 1988).
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Literal

from bloompy.base.human_readable_text import time_text
from bloompy.errors import NoProgress, SimulationError, UsageError
from bloompy.language.declarations.python_operations import ReadLikeValue
from bloompy.sim.core.pending_work import describe_missing_timers
from bloompy.sim.core.simulation import SimulationCore
from bloompy.sim.vacuity.inverted_goals import note_doubts_about_goal
from bloompy.sim.vacuity.predicate_validation import check_answer_can_be_false, check_returns_condition, flag_of

type Goal = Callable[[], object]
"""A function that says whether a goal is reached.

It returns True, None or an empty value once the goal is reached. Until then, it returns False or a description of what is missing: rows,
names or a text. An AssertionError also means "not yet", and its message says what is missing.
"""


def must(
    sim: SimulationCore,
    goal: Goal,
    *,
    within_s: float,
    name: str | None = None,
    restart: Literal["all", "majority", "none"] | Sequence[str] = "all",
) -> float:
    """End all faults, restart crashed nodes, and run until a goal is reached.

    Args:
        sim: the simulation.
        goal: a function, called after every event. When the goal is reached, it returns True or None.
            Until then, it returns False or a description of what is missing. It may also raise an AssertionError.
            An `lbool` counts as its value.
        within_s: how long the system may take to reach the goal, in virtual seconds.
        name: the name of the goal in the report. By default, the name of the function.
        restart: which nodes restart: "all", "none", a list of addresses, or "majority". With "majority", nodes restart until more than half
            of all nodes are up. A node with a damaged disk only restarts if you name it.

    Returns:
        how many virtual seconds it took to reach the goal.

    Raises:
        NoProgress: the goal was not reached. The message says what was missing, and which nodes are down.
        UsageError: the goal is a value, not a function. Or it lacks its `return`, or returns a generator.
    """
    check_returns_condition(goal)
    label = name or str(getattr(goal, "__name__", "the goal"))
    status = _GoalStatus(goal)
    if not isinstance(restart, str):
        _check_addresses(sim, restart)
    within_s = sim._overtime.before_goal(sim, within_s)
    sim.calm(restart=restart)
    start = sim.now
    try:
        sim.run_until(status.is_reached, limit_s=within_s)
    except SimulationError:
        # An error before the time limit is not a missed goal. It has another cause, such as an endless loop of events.
        if sim.now < start + within_s:
            raise
        error = NoProgress("the goal" if label == "<lambda>" else label, within_s, status.missing, describe_nodes(sim))
        error.goal = goal
        raise error from None
    note_doubts_about_goal(sim, goal, status.answer, at_once=status.call_count == 1)
    return sim.now - start


class _GoalStatus:
    """Calls a goal, and remembers its last result for the report.

    Attributes:
        reached: whether the last call counted as reached.
        missing: what the last call reported as missing. It is None if the goal is reached, or only returned False.
        answer: the last value that the goal returned.
        call_count: how often the goal was called.
    """

    def __init__(self, goal: Goal) -> None:
        self._goal = goal
        self.reached = False
        self.missing: object = None
        self.answer: object = None
        self.call_count = 0

    def is_reached(self) -> bool:
        """Call the goal, and return whether it is reached."""
        self.call_count += 1
        try:
            result = self.answer = self._goal()
        except AssertionError as error:
            # We keep only the first line, because pytest explains the operands in the following lines.
            # An empty text would count as reached, so it becomes False.
            result = str(error).partition("\n")[0] or False
        if not isinstance(result, bool):
            if isinstance(result, ReadLikeValue):
                result = self.answer = flag_of("the goal of sim.must", result)
            check_answer_can_be_false("the goal of sim.must", result)
        # An empty value, such as `[]`, means that nothing is missing.
        self.reached = result is None or result is True or (result is not False and not result)
        self.missing = None if result is False or self.reached else result
        return self.reached


def _check_addresses(sim: SimulationCore, addresses: Sequence[str]) -> None:
    """Raise UsageError if the simulation lacks one of the nodes that the test wants to restart."""
    unknown = [address for address in addresses if address not in {**sim.nodes, **sim.members, **sim.groups, **sim.names}]
    if unknown:
        raise UsageError(f"there is no node {', '.join(unknown)} to restart", hint=f"there are {', '.join(map(sim.shown_name, sim.nodes))}")


def describe_nodes(sim: SimulationCore) -> str:
    """Return a text with the current time, the number of running nodes, the nodes that are down, and any missing timer."""
    hosts = [host for host in sim.hosts.values() if not host.stand_in]
    down = ", ".join(sim.shown_name(host.address) for host in hosts if not host.up)
    state = f"at {time_text(sim.now)} {sum(host.up for host in hosts)} of {len(hosts)} nodes are up" + (f", down: {down}" if down else "")
    return state + describe_missing_timers(sim)
