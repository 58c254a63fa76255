"""`Faults`: how many faults of each kind a random run may have.

Each run draws its own variation of these rates: it leaves out some kinds of faults, and makes others more frequent. The reason is that
a run with all faults at once seldom reaches an interesting state. This is "swarm testing" (Groce et al., ISSTA 2012).
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable
from random import Random
from typing import Any, TypeAlias

from attrs import evolve, field, frozen, validators

from bloompy.errors import UsageError
from bloompy.sim.argument_checks import (
    SHORTEST_STALL_S,
    check_between,
    check_choice,
    check_count,
    check_running_share,
    check_seconds,
    check_share,
)

Range: TypeAlias = tuple[float, float]
"""The shortest and the longest duration, in seconds."""

RANGES = ("delay_s", "partition_s", "down_s", "pause_s")
"""The attributes of `Faults` that say how long a fault lasts, and that `long_tail` may name."""

_SWARM_FACTORS = (0.0, 0.3, 1.0, 1.0, 3.0)
"""Each run multiplies each of the rates `drop`, `duplicate`, `delay` and `corrupt` by one of these factors, chosen at random."""

_LATER_COUNTS = ("clock_jumps", "starvations", "slow_disks")
"""The limits of faults that the first release lacked."""


def _checked_field(check: Callable[[str, Any], None], default: Any) -> Any:
    """Return an attrs field with a default. `check(name, value)` validates its values."""
    return field(default=default, validator=lambda instance, attribute, value: check(attribute.name, value))


def _share_field(default: float = 0.0) -> Any:
    return _checked_field(check_share, default)


def _count_field() -> Any:
    return _checked_field(check_count, 0)


def _range_field(low: float, high: float) -> Any:
    return _checked_field(check_between, (low, high))


def _check_slowdown_range(name: str, value: Any) -> None:
    """Raise UsageError unless the value is a finite range of seconds that leaves out 0, which would be no fault."""
    check_between(name, value)
    shortest_s, longest_s = value
    if shortest_s < SHORTEST_STALL_S or longest_s == math.inf:
        raise UsageError(f"{name}={value!r:.80} must be two finite numbers of seconds, {SHORTEST_STALL_S:g} or more")


def _slowdown_range_field(low: float, high: float) -> Any:
    return _checked_field(_check_slowdown_range, (low, high))


def _addresses(spare: Any) -> frozenset[str]:
    """Convert the argument `spare` to a set of addresses. It may be one address or node, or several."""
    nodes = [spare] if isinstance(spare, str) or hasattr(spare, "address") else list(spare)
    addresses = [getattr(node, "address", node) for node in nodes]
    if wrong := [address for address in addresses if not isinstance(address, str)]:
        raise UsageError(f"spare={wrong[0]!r:.80} must be the address of a node")
    return frozenset(addresses)


def _range_names(long_tail: Any) -> frozenset[str]:
    """Convert the argument `long_tail` to a set of names. It may be one of `RANGES`, or several."""
    names = list(long_tail) if isinstance(long_tail, Iterable) and not isinstance(long_tail, str) else [long_tail]
    for name in names:
        check_choice("long_tail", name, *RANGES)
    return frozenset(names)


@frozen(kw_only=True)
class Faults:
    """The faults that a random run may have. `Faults(…)` has only those that you name; `Faults.mix()` has the usual ones.

    Attributes:
        drop, duplicate, delay, corrupt: the share of the frames that are lost, arrive twice, arrive late, or arrive corrupted. The receiver
            notices corruption, and drops the frame.
        delay_s: the shortest and the longest delay. The same range applies to the time between two copies of a duplicated frame.
        partitions: how many partitions a run has at most. Each separates the nodes into two groups.
        partition_s: how long a partition lasts: the shortest and the longest time.
        one_way: the share of the partitions that lose messages in one direction only. In a campaign, up to the same share of the other
            partitions heals one direction at a time.
        crashes: how many crashes a run has at most. A node may crash after a tick, before, during or after an fsync, or between two frames
            that it sends.
        down_s: how long a crashed node stays down: the shortest and the longest time.
        forever: the share of the crashes after which the node stays down for good.
        power_loss: the share of the crashes that also lose what was not fsynced.
        wipe: the share of the crashes that also lose the disk.
        pauses: how many pauses a run has at most. Each stops one node for some time.
        pause_s: how long a pause lasts: the shortest and the longest time.
        starvations: how often a node is starved in a run at most, as by `SimNode.starve`. Several nodes may be starved at once.
        starvation_s: how long a node is starved: the shortest and the longest time.
        starved_share: the share of the time in which a starved node runs.
        stall_s: each starvation draws the average length of its stalls from this range. A single stall may last 1.5 times as long.
        slow_disks: how often a disk becomes slow in a run at most, as by `SimNode.slow_disk`. Several disks may be slow at once.
        slow_disk_s: how long a disk is slow: the shortest and the longest time.
        fsync_s: each slow disk draws the duration of its fsyncs from this range.
        skew_s: the largest error of a clock, in seconds.
        drift: the largest error of a clock's speed. 0.01 means that a clock may gain or lose one second in a hundred.
        clock_jumps: how often a clock is set in a run at most, forwards or backwards. The clock gets another error within `skew_s`, and
            another speed within `drift`. With 0, each clock keeps the error and the speed that it has at the start.
        disk_errors: the maximum number of failing fsyncs in a run. Each stops its node, which restarts after `down_s`.
        rot: the share of the restarts that find a flipped bit on the disk. The node then cannot start.
        until_s: no new fault begins after this time.
        spare: the addresses of nodes that never crash, pause or slow down, and whose clocks are right.
        long_tail: the names of the ranges that are not strict limits. In a series of random runs, a few faults last longer than these
            ranges say. Give any of "delay_s", "partition_s", "down_s" and "pause_s". An overlong fault may outlast the timeouts of the
            program. It ends when the test calls `must` or `calm`. While the test waits in `settle`, `join` or `run_until`, faults exceed
            their range only in the first half of its time limit. If the program has long timeouts, some runs of a `model`, or
            of a test with a long `must`, get overtime for them.
    """

    drop: float = _share_field()
    duplicate: float = _share_field()
    delay: float = _share_field()
    corrupt: float = _share_field()
    delay_s: Range = _range_field(0.0, 0.05)
    partitions: int = _count_field()
    partition_s: Range = _range_field(0.01, 2.0)
    one_way: float = _share_field(0.3)
    crashes: int = _count_field()
    down_s: Range = _range_field(0.0, 2.0)
    forever: float = _share_field()
    power_loss: float = _share_field()
    wipe: float = _share_field()
    pauses: int = _count_field()
    pause_s: Range = _range_field(0.01, 2.0)
    starvations: int = _count_field()
    starvation_s: Range = _slowdown_range_field(1.0, 20.0)
    starved_share: float = _checked_field(check_running_share, 0.1)
    stall_s: Range = _slowdown_range_field(0.1, 2.0)
    slow_disks: int = _count_field()
    slow_disk_s: Range = _slowdown_range_field(1.0, 20.0)
    fsync_s: Range = _slowdown_range_field(0.05, 1.0)
    skew_s: float = _checked_field(check_seconds, 0.0)
    drift: float = field(default=0.0, validator=[validators.ge(0), validators.lt(1)])
    clock_jumps: int = _count_field()
    disk_errors: int = _count_field()
    rot: float = _share_field()
    until_s: float | None = None
    spare: frozenset[str] = field(default=frozenset(), converter=_addresses)
    long_tail: frozenset[str] = field(default=frozenset(), converter=_range_names)

    def __attrs_post_init__(self) -> None:
        if self.clock_jumps and not self.skew_s:
            hint = "also give skew_s, the largest error of a clock, such as skew_s=60"
            raise UsageError(f"clock_jumps={self.clock_jumps}: a clock cannot jump if it must always be right", hint=hint)
        if self.starvations and self.starved_share == 1:
            hint = "pass a smaller share, such as starved_share=0.1 for a tenth of the time"
            raise UsageError(f"starvations={self.starvations}: a node that runs all the time is not starved", hint=hint)

    @classmethod
    def mix(cls, **changes: Any) -> Faults:
        """Return the usual faults: some frames are lost, late or arrive twice, and there may be a partition, a crash and a pause.

        The values are `drop=0.05`, `duplicate=0.05`, `delay=0.2`, `partitions=1`, `crashes=1`, `pauses=1` and `power_loss=0.3`.

        Args:
            **changes: attribute values that replace the usual ones. If you give a range such as `down_s`, no fault exceeds it.
                The other ranges are listed in `long_tail`, so a few faults last longer.
        """
        usual: dict[str, Any] = {
            "drop": 0.05,
            "duplicate": 0.05,
            "delay": 0.2,
            "partitions": 1,
            "crashes": 1,
            "pauses": 1,
            "power_loss": 0.3,
            "long_tail": [name for name in RANGES if name not in changes],
        }
        return cls(**(usual | changes))

    @property
    def kinds(self) -> tuple[str, ...]:
        """The kinds of faults that a run may have, named as in `Simulation.counts`."""
        amounts = {
            "drop": self.drop,
            "duplicate": self.duplicate,
            "delay": self.delay,
            "corrupt": self.corrupt,
            "partition": self.partitions,
            "crash": self.crashes,
            "pause": self.pauses,
            "starve": self.starvations,
            "slow_disk": self.slow_disks,
            "skew": self.skew_s,
            "drift": self.drift,
            "jump": self.clock_jumps,
            "disk": self.disk_errors,
            "rot": self.rot and self.crashes,
        }
        return tuple(name for name, value in amounts.items() if value)

    def swarm(self, random: Random) -> Faults:
        """Choose the fault rates of one run at random.

        Some kinds of faults are left out, and others become more frequent (swarm testing).
        """
        rates = self.draw_swarm_rates(random)  # Later random choices depend on these draws, even without faults.
        return self if self is NO_FAULTS else evolve(self, **rates)

    def draw_swarm_rates(self, random: Random) -> dict[str, Any]:
        """Make the random choices of `swarm`, and return the chosen rates and counts by attribute name."""
        changes: dict[str, Any] = {}
        for name in ("drop", "duplicate", "delay", "corrupt"):
            factor = _SWARM_FACTORS[int(random.random() * len(_SWARM_FACTORS))]
            changes[name] = min(1.0, getattr(self, name) * factor)
        for name in ("partitions", "crashes", "pauses", "disk_errors", *_LATER_COUNTS):
            limit = getattr(self, name)
            if name in _LATER_COUNTS and not limit:
                continue  # A draw would change the runs that earlier releases gave for a seed.
            # Adding 0.5 favours faults. Compared with any other count, 0 is half as likely, and the limit is 1.5 times as likely.
            count = int(random.random() * (limit + 1) + 0.5)
            changes[name] = min(count, limit)
        return changes


NO_FAULTS = Faults()
"""No faults at all. Creating a `Faults` validates all its attributes, so code that runs in every simulation shares this object."""


def check_faults(caller: str, faults: Any) -> None:
    """Raise UsageError unless `faults` is a `Faults` or None. `caller` names the function that got this argument."""
    if faults is not None and not isinstance(faults, Faults):
        hint = "write faults=Faults.mix() for the usual faults, or choose them, such as faults=Faults(drop=0.1, crashes=1)"
        raise UsageError(f"{caller}(faults={faults!r:.80}): faults must be an object of the class bloompy.sim.Faults", hint=hint)


def between(random: Random, limits: Range) -> float:
    """Draw a duration within the limits, rounded to microseconds. Short durations are more likely: half are in the lowest quarter."""
    low, high = limits
    draw = random.random()
    return round(low + (high - low) * draw * draw, 6)
