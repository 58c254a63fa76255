"""The plan of a run: which faults it has, and how they follow each other.

An *outage* is a crash, a pause, a partition or a disk error. The test allows a number of each. A *jump* sets a node's clock.
A *slowdown* starves a node, or makes its disk slow.
All other faults hit *frames*, the packets that carry messages. The *mix* is the test's `Faults` object, which says which faults are
allowed.

A plan has no times. Instead, each tick has a weight, and each fault has a threshold. While a fault waits, the weights of the passing ticks
are added up. The fault begins when the sum reaches its threshold. A *scale* is one way to weigh ticks.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Literal

from attrs import field, frozen

from bloompy.sim.faults import Faults
from bloompy.testing.fault_search.nemesis.fault_timing_weights import Scale, TickWeights
from bloompy.testing.fault_search.nemesis.tick_novelty import RecentScale

type Kind = Literal[
    "crash", "pause", "partition", "disk", "jump", "starve", "slow_disk", "drop", "delay", "duplicate", "blackout", "stall", "cutoff"
]
"""The kinds of faults. The first four are outages, a jump sets a clock, the next two are slowdowns, and the others hit frames.

A drop, a delay or a duplicate hits the frames of one tick. A blackout loses all frames of one link or channel for a while.
A stall delays all frames of one link or channel for a while. A cutoff acts like a partition, but consists of lost and late frames.
So a run can have more cutoffs than outages, as long as it keeps to the shares of frames that the mix allows.
"""

OUTAGES: tuple[Kind, ...] = ("crash", "pause", "partition", "disk")

type Start = Literal["alone", "together", "soon", "during", "after", "settled", "broadcast", "relay"]
"""The moment from which the weights of ticks count towards a fault's threshold.

- "alone": at the start of the run. The fault does not follow another fault.
- "together": never. The fault begins in the same tick as the previous fault.
- "soon": as soon as the previous fault has begun.
- "during": when the previous fault has lasted for a while.
- "after": when the previous fault has ended.
- "settled": never. The fault begins at the first tick that comes a little while after an input, or after the length of a usual run.
- "broadcast": never. `threshold` counts the ticks that send on `channel` to several nodes, and the crash comes between two of the frames.
- "relay": never. The first node that sends after it has heard the last frames of the previous victim crashes while it sends.
"""

type Role = Literal["actor", "sender", "receiver", "busiest", "fed", "previous", "other", "any"]
"""Which node a fault hits.

- "actor": the node whose tick triggers the fault.
- "sender": the node from which the actor got its last frame.
- "receiver": a node to which this tick sends.
- "busiest": the node with the largest number of recent frames.
- "fed": a node that has had input from the test.
- "previous": the victim of the previous fault.
- "other": any node except the victim of the previous fault.
- "any": any node.
"""

type Split = Literal["any", "isolate", "deafen", "pair", "multicast"]
"""Whom a partition or a cutoff separates.

- "any": the victim from some other nodes, which are chosen during the run.
- "isolate": the victim from all other nodes. A one-way partition stops what the victim sends.
- "deafen": the same, but a one-way partition stops what it receives.
- "pair": the victim and one peer from all other nodes. If those two would be a majority of their class, this is "isolate".
- "multicast": one receiver of a multicast from its sender. This receiver becomes the victim.
"""

type Length = Literal["short", "any", "long", "tail", "rest", "timeout"]
"""The part of the test's range from which the length of a fault is drawn.

If `Faults.long_tail` names the range, "tail" exceeds the range, and "rest" lasts for much of the remaining run. Otherwise both mean "long".
"timeout" is the `outlast_s` of the plan.
"""

type End = Literal["on time", "reaction", "handover"]
"""Whether a fault may end before its drawn length is over.

- "on time": it never ends early.
- "reaction": it ends when the system has reacted with a few unusual ticks.
- "handover": it ends when the next long outage or cutoff begins.
"""


@frozen(kw_only=True)
class PlannedFault:
    """A fault in a plan. Its time is chosen during the run, and usually its victim too.

    Attributes:
        kind: the kind of fault.
        start: when the fault begins to count ticks.
        scale: the way in which the fault weighs ticks.
        threshold: the fault begins when the counted ticks weigh this much in total.
        role: which node the fault hits.
        split: whom a partition or a cutoff separates.
        length: the part of the test's range from which the fault's length is drawn.
        end: whether the fault may end early.
        end_threshold: with the end "reaction", the fault ends when the ticks during the fault weigh this much.
        followers: the faults that wait for this fault to begin.
        victim: the address of the node to crash, or None. With an address, `threshold` counts the ticks and sent frames of this node.
        channel: for the start "broadcast", the channel of the broadcast.
    """

    kind: Kind
    start: Start
    scale: Scale | RecentScale
    threshold: float
    role: Role
    split: Split = "any"
    length: Length
    end: End
    end_threshold: float
    followers: tuple[PlannedFault, ...] = ()
    victim: str | None = None
    channel: str | None = None


@frozen(kw_only=True)
class FaultPlan:
    """The faults of one run. The default plan has no faults: it is for the first run, which only observes.

    Attributes:
        faults: the faults that do not follow another fault. Every other fault is in the `followers` of the fault that it follows.
        weights: the weights of ticks, or None in the first run.
        background: the faults that are not planned: random faults of frames, and wrong clocks. The network and the nodes choose them at
            random.
        focus: the share of the frames that a fault hits, by kind of fault and then by channel.
        overtaking_wait_s: how long a frame that `focus` delays or duplicates waits at most for other input to overtake it. With 0, such a
            frame is late by a random time instead.
        extreme_clocks: whether each clock is as wrong as the mix allows.
        has_variations: whether the run varies which frames share a tick, and where an fsync falls.
        exposed_s: for how many seconds faults were possible in the first run.
        has_timetable: whether faults will be possible for about as long in this run.
        frames: how many frames the first run sent while faults were possible.
        fragile_clients: the addresses of the clients that earlier runs have found to be fragile (`restarted_clients.py`).
        outlast_s: in an outlasting run, a time that is somewhat longer than a timeout of the program. Otherwise 0.
        hold_s: in a holding run, the time before which no waiting frame arrives. It is about as long as a timeout. Otherwise 0.
        allows_overtime: whether the campaign's faults may outlast timeouts, in this run or in others.
        overtime_s: how much longer than usual the faults go on (`bloompy/sim/core/overtime.py`).
        is_overtime_at_must: whether the overtime is for the `must` of a `sim` test. Otherwise it is for a model.
        spreads_inputs: whether a model spreads its inputs over the overtime, too.
    """

    faults: tuple[PlannedFault, ...] = ()
    weights: TickWeights | None = None
    background: Faults = Faults()
    focus: Mapping[str, Mapping[str, float]] = field(factory=dict)
    overtaking_wait_s: float = 0.0
    extreme_clocks: bool = False
    has_variations: bool = False
    exposed_s: float = 0.0
    has_timetable: bool = False
    frames: int = 0
    fragile_clients: list[str] = field(factory=list)
    outlast_s: float = 0.0
    hold_s: float = 0.0
    allows_overtime: bool = False
    overtime_s: float = 0.0
    is_overtime_at_must: bool = False
    spreads_inputs: bool = False


def limits_of(mix: Faults) -> dict[Kind, int]:
    """Return how many outages of each kind a run may have, and how many jumps and slowdowns."""
    counts: dict[Kind, int] = {"crash": mix.crashes, "pause": mix.pauses, "partition": mix.partitions, "disk": mix.disk_errors}
    counts |= {"jump": mix.clock_jumps, "starve": mix.starvations, "slow_disk": mix.slow_disks}
    return {kind: int(count) for kind, count in counts.items()}
