"""`Faults`: how many faults of each kind a random run may have.

Each run draws its own variation of these rates: it leaves out some kinds of faults, and makes others more frequent. The reason is that
a run with all faults at once seldom reaches an interesting state. This is "swarm testing" (Groce et al., ISSTA 2012).
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable
from random import Random
from typing import Any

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

type Range = tuple[float, float]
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
    """Describes which faults a simulation may inject at random, and how often.

        lossy = Faults(drop=0.1)
        unstable = Faults(crashes=2, down_s=(0.5, 3.0), spare="client")

    `Faults(…)` enables only the faults that you specify, while `Faults.mix()` starts from a typical combination. Durations are given as
    `(minimum, maximum)` ranges in seconds. Network faults apply to *frames*, which are batches of messages from one node to another.

    Attributes:
        drop, duplicate, delay, corrupt: the fraction of frames that are lost, duplicated, delayed or corrupted. The receiver detects a
            corrupted frame and discards it.
        delay_s: how long a frame is delayed. This range also applies to the gap between the two copies of a duplicated frame.
        partitions: the maximum number of network partitions in a run. Each one splits the nodes into two groups.
        partition_s: how long a partition lasts.
        one_way: the fraction of partitions that drop messages in only one direction. In a series of random runs, up to the same fraction of
            the remaining partitions heal one direction at a time.
        crashes: the maximum number of crashes in a run. A node may crash after a tick, between sending two frames, or before, during or
            after an fsync.
        down_s: how long a crashed node stays down.
        forever: the fraction of crashes after which the node stays down permanently.
        power_loss: the fraction of crashes that also lose any data that hasn't been fsynced.
        wipe: the fraction of crashes that also erase the node's disk.
        pauses: the maximum number of pauses in a run. Each one temporarily freezes a single node.
        pause_s: how long a pause lasts.
        starvations: the maximum number of times in a run that a node is starved of CPU time, as in `SimNode.starve`. Several nodes may be
            starved at once.
        starvation_s: how long a node is starved.
        starved_share: the fraction of the time for which a starved node gets to run.
        stall_s: the range from which the average length of a starved node's stalls is drawn. An individual stall may last up to 1.5 times
            that average.
        slow_disks: the maximum number of times in a run that a disk slows down, as in `SimNode.slow_disk`. Several disks may be slow at
            once.
        slow_disk_s: how long a disk stays slow.
        fsync_s: the range from which each slow disk's fsync latency is drawn.
        skew_s: the maximum offset of a node's clock from the true time, in seconds.
        drift: the maximum error in a clock's rate. For example, 0.01 means that a clock may gain or lose one second every hundred seconds.
        clock_jumps: the maximum number of times in a run that a clock jumps forwards or backwards. Each jump gives the clock a new offset
            within `skew_s` and a new rate within `drift`. If this is 0, every clock keeps its initial offset and rate.
        disk_errors: the maximum number of failed fsyncs in a run. Each one stops its node, which restarts after `down_s`.
        rot: the fraction of restarts in which a bit on the disk has been flipped, which prevents the node from starting.
        until_s: the virtual time after which no new faults begin.
        spare: the addresses of nodes that never crash, pause or slow down, and whose clocks are always correct.
        long_tail: the ranges that faults may occasionally exceed in a series of random runs, so that they can outlast the program's
            timeouts. You can list any of "delay_s", "partition_s", "down_s" and "pause_s". These long faults end when the test calls `must`
            or `calm`. While the test is waiting in `settle`, `join` or `run_until`, faults exceed their range only during the first half of
            that call's time limit. If the program has long timeouts, some runs are extended so that a fault can outlast them, provided that
            the test uses a `model` or calls `must` with a long time limit.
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
        """Return a typical mix of faults, with lost, delayed and duplicated messages, and at most one partition, crash and pause.

            faults = Faults.mix(crashes=3, down_s=(0.1, 0.5))

        The defaults are `drop=0.05`, `duplicate=0.05`, `delay=0.2`, `partitions=1`, `crashes=1`, `pauses=1` and `power_loss=0.3`.

        Args:
            **changes: attributes of `Faults` that override these defaults. Any range that you pass, such as `down_s`, is treated as a
                strict limit. The ranges that you don't pass are added to `long_tail`, which means that faults occasionally exceed them.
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
