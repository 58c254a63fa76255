"""The input of a simulation: descriptions of the jobs and the cluster."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from math import inf
from numbers import Integral, Real
from typing import Any

from attrs import field, frozen

from bloompy.errors import UsageError

MOST_TASKS = 1_000_000
"""The maximum number of tasks in a job.

More tasks would fill the memory. A larger number is probably a mistake, such as a byte count in the `maps` column.
"""


def _number(least: float = -inf, *, whole: bool = False, above: bool = False) -> Callable[[Any, Any, Any], None]:
    """Return an attrs validator for finite numbers of at least `least`. `whole` requires an integer; `above` excludes `least` itself."""
    wanted = "a whole number" if whole else "a number"
    if least > -inf:
        wanted += f" above {least:g}" if above else f" of {least:g} or more"

    def check(_: Any, attribute: Any, value: Any) -> None:
        is_number = isinstance(value, Integral if whole else Real) and not isinstance(value, bool) and abs(float(value)) < inf
        if not is_number or value < least or (above and value == least):
            raise UsageError(f"{attribute.name} is {value!r}", hint=f"give {wanted}")

    return check


@frozen(kw_only=True)
class SimulatedJob:
    """A job in a simulation: when it is submitted, and how much work it has.

    Attributes:
        maps, reduces: the numbers of tasks.
        map_s: how long a map task usually takes, on a healthy tracker that stores the map's input.
        reduce_s: how long a reduce task usually takes, once it has the output of all maps.
        submit_s: when the job is submitted, in seconds since the simulation began.
        user: the user who submits the job. Fair sharing and capacity queues assign slots by user.
        priority: jobs with a lower number run first.
        group: tables and pictures show the jobs of a group together. The default is the user.
        values: your own values by name, for a subclass of `ExtensibleJobTracker`. A class gets only those that it declares.

    Raises:
        UsageError: a value is out of range.
    """

    maps: int = field(validator=_number(1, whole=True))
    map_s: float = field(validator=_number(0))
    reduces: int = field(default=0, validator=_number(0, whole=True))
    reduce_s: float = field(default=0.0, validator=_number(0))
    submit_s: float = field(default=0.0, validator=_number(0))
    user: str = ""
    priority: int = field(default=0, validator=_number(whole=True))
    group: str = ""
    values: Mapping[str, Any] = field(factory=dict, hash=False, repr=False)

    def __attrs_post_init__(self) -> None:
        if self.maps + self.reduces > MOST_TASKS:
            hint = f"a simulated job can have {MOST_TASKS:,} at most; check that maps and reduces are numbers of tasks"
            raise UsageError(f"the job has {self.maps + self.reduces:,} tasks", hint=hint)


@frozen(kw_only=True)
class SimulatedCluster:
    """The machines of a simulation.

    The simulation's seed decides which trackers are slow, and which trackers store the input. It also decides which trackers die, and when.

    Attributes:
        trackers: the number of TaskTrackers.
        map_slots, reduce_slots: how many tasks of each kind a tracker runs at once.
        slow: how many trackers are slow.
        slowdown: tasks take this many times as long on a slow tracker.
        dying: how many trackers die while the jobs run. Each loses its attempts and its map output.
        down_s: seconds until a dead tracker restarts.
        far_cost: a map takes this many times as long on a tracker that does not have its input. If it is 1, all trackers count as having
            the input.
        replicas: how many trackers have the input of a map.
        spread: how much the tasks of a job differ in size. Each task takes between 1 / spread and spread times the usual time.
        heartbeat_s: seconds between two heartbeats of a tracker. A tracker counts as lost after ten missed heartbeats.
        tick_s: seconds between two deliveries of messages to the JobTracker. A shorter interval is more exact, but needs more CPU time.

    Raises:
        UsageError: a value is out of range.
    """

    trackers: int = field(default=100, validator=_number(1, whole=True))
    map_slots: int = field(default=2, validator=_number(1, whole=True))
    reduce_slots: int = field(default=2, validator=_number(1, whole=True))
    slow: int = field(default=0, validator=_number(0, whole=True))
    slowdown: float = field(default=4.0, validator=_number(1))
    dying: int = field(default=0, validator=_number(0, whole=True))
    down_s: float = field(default=300.0, validator=_number(0))
    far_cost: float = field(default=1.0, validator=_number(1))
    replicas: int = field(default=3, validator=_number(1, whole=True))
    spread: float = field(default=1.25, validator=_number(1))
    heartbeat_s: float = field(default=3.0, validator=_number(0, above=True))
    tick_s: float = field(default=0.5, validator=_number(0, above=True))

    def __attrs_post_init__(self) -> None:
        for name, count in (("slow", self.slow), ("dying", self.dying)):
            if count > self.trackers:
                raise UsageError(f"{count} of {self.trackers} trackers cannot be {name}", hint=f"give {self.trackers} at most")
        if self.tick_s > self.heartbeat_s:
            hint = "give a shorter time between ticks, or a longer one between heartbeats"
            raise UsageError(f"tick_s is {self.tick_s:g}, more than heartbeat_s, {self.heartbeat_s:g}", hint=hint)
