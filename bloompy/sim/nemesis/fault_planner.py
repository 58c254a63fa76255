"""Plans the faults of the next run: their kinds, their timing and their order.

Most bugs need one fault at the right moment, or a second fault while the system still copes with the first (Leesatapornwongsa et al.,
"TaxDC", ASPLOS 2016). So a run has one of three shapes:

- Scattered: each fault begins at an independent moment, or follows the previous fault.
- Rolling: the busiest node has an outage until the others take over. The node comes back just as the new busiest node fails, and so on.
- Lagging: one receiver of a multicast misses the multicast messages for a long time. Meanwhile, other nodes crash and restart at once.
  Each of these nodes crashes just after a change to its in-memory state.

An *outage* is a crash, a pause, a partition or a disk error. A *jump* sets a node's clock. It takes no time, and fits into each
shape. All other faults hit *frames*, the packets that carry messages.
The *mix* is the test's `Faults` object, which says which faults are allowed.

A plan has no times. Instead, each tick has a weight (`fault_timing_weights.py`), and each fault has a threshold.
While a fault waits, the weights of the passing ticks are added up. The fault begins when the sum reaches its threshold.
The ticks of an average run weigh 1 in total.

Most numbers in this module are probabilities, or relative shares for `pick`. Their exact values matter little: changing one by 50 % hardly
changes how often `python -m tests.bugs` finds a bug. But reordering the random draws gives each seed a different plan.
"""

from __future__ import annotations

import math
from collections.abc import Collection, Mapping
from random import Random
from typing import Literal, TypeAlias, TypeVar

from attrs import evolve, field, frozen

from bloompy.sim.faults import Faults
from bloompy.sim.nemesis.campaign_statistics import CampaignStatistics
from bloompy.sim.nemesis.fault_timing_weights import Scale, TickWeights

T = TypeVar("T")

Kind: TypeAlias = Literal["crash", "pause", "partition", "disk", "jump", "drop", "delay", "duplicate", "blackout", "stall"]
"""The kinds of faults. The first four are outages, a jump sets a clock, and the last five hit frames.

A drop, a delay or a duplicate hits the frames of one tick. A blackout loses all frames of one link or channel for a while.
A stall delays all frames of one link or channel for a while.
"""

Start: TypeAlias = Literal["alone", "together", "soon", "during", "after"]
"""The moment from which the weights of ticks count towards a fault's threshold.

- "alone": at the start of the run. The fault does not follow another fault.
- "together": never. The fault begins in the same tick as the previous fault.
- "soon": as soon as the previous fault has begun.
- "during": when the previous fault has lasted for a while.
- "after": when the previous fault has ended.
"""

Role: TypeAlias = Literal["actor", "sender", "receiver", "busiest", "quiet", "previous", "other", "lagging"]
"""Which node a fault hits.

- "actor": the node whose tick triggers the fault.
- "sender": the node from which the actor got its last frame.
- "receiver": a node to which this tick sends.
- "busiest": the node with the largest number of recent frames.
- "quiet": a node with fewer recent frames.
- "previous": the victim of the previous fault.
- "other": any node except the victim of the previous fault.
- "lagging": a receiver of multicasts. The partition cuts only the link on which this node gets the multicasts.
"""

Length: TypeAlias = Literal["short", "any", "long", "tail", "rest"]
"""The part of the test's range from which the length of a fault is drawn.

If `Faults.long_tail` names the range, "tail" exceeds the range, and "rest" lasts for most of the remaining run. Otherwise both mean "long".
"""

End: TypeAlias = Literal["on time", "reaction", "handover"]
"""Whether a fault may end before its drawn length is over.

- "on time": it never ends early.
- "reaction": it ends when the system has reacted with a few unusual ticks.
- "handover": it ends when the next long outage begins.
"""

SCALE_OF: dict[Kind, Scale] = {"crash": "crash", "disk": "crash", "pause": "outage", "partition": "outage", "jump": "outage"}
SCALE_OF |= dict.fromkeys(("drop", "delay", "duplicate", "blackout", "stall"), "frame")
"""For each kind of fault, its usual scale. A scale is one way to weigh ticks."""

_SHAPES = {"scattered": 5, "rolling": 2.5, "lagging": 2.5}
"""The relative probability of each shape of a run. If the mix lacks the faults for the chosen shape, the run is scattered."""

_LEAVE_OUT_CHANCE = 0.07
"""The probability that a run skips an outage that the mix allows."""

_FOLLOW_CHANCE = 0.5
"""The chance that an outage of a scattered run follows the previous outage, and that a jump of a clock follows another fault."""

_SHARED_FATE_CHANCE = 0.25
"""The chance that all crashes of a scattered run come at once, as when a rack loses power."""

_SPANS = (0.5, 0.75, 1.0)
"""The fraction of a scattered run in which its independent faults begin. Each run picks one of these values.

With 0.5, the faults begin in the first half of the run. An early fault leaves time for its consequences.
"""

# These are the shares with which `pick` chooses the properties of a fault.
_STARTS: dict[Start, float] = {"together": 2, "soon": 4, "during": 1.5, "after": 2.5}
_ROLES: dict[Role, float] = {"actor": 6, "sender": 1.5, "receiver": 0.5, "busiest": 1.5, "previous": 0.5, "other": 0.5}
_ROLLING_ROLES: dict[Role, float] = {"busiest": 4, "actor": 1, "quiet": 1}
_ROLLING_STARTS: dict[Start, float] = {"during": 3, "after": 1}
_ENDS: dict[End, float] = {"on time": 5, "reaction": 2, "handover": 3}
_LENGTHS: dict[Length, float] = {"short": 0.3, "any": 2, "long": 4.5, "tail": 3}
_CRASH_LENGTHS: dict[Length, float] = {"short": 5, "any": 2, "long": 2, "tail": 1.5}
"""Crashes are short more often than other faults.

Pauses and partitions already cover long absences of a node. Only a crash brings the node back without its memory.
"""

_FRAME_FAULT_COUNTS = {0: 4, 1: 4, 2: 2}
"""How many frame faults of each kind a scattered run gets. The keys are the counts, and the values are their shares."""

_SPREADS = {"none": 2.5, "even": 3.5, "focused": 4}
"""How a run spreads a rate of the mix, such as `drop`, over its frames: not at all, evenly, or focused on a few channels."""

_CATCH_UP_RUNS = 3
"""The number of catch-up runs, which follow the first run.

If some kinds of faults have not happened yet, such a run plans only those kinds.
"""

_REFRESH_RUNS = 8
"""The number of runs between two recomputations of the weights.

The weights change quickly at first, so until then they are recomputed for every run.
"""


@frozen(kw_only=True)
class PlannedFault:
    """A fault in a plan. It has no time and no victim yet; both are chosen during the run.

    Attributes:
        kind: the kind of fault.
        start: when the fault begins to count ticks.
        scale: the way in which the fault weighs ticks.
        threshold: the fault begins when the counted ticks weigh this much in total.
        role: which node the fault hits.
        length: the part of the test's range from which the fault's length is drawn.
        end: whether the fault may end early.
        end_threshold: with the end "reaction", the fault ends when the ticks during the fault weigh this much.
        followers: the faults that wait for this fault to begin.
    """

    kind: Kind
    start: Start
    scale: Scale
    threshold: float
    role: Role
    length: Length
    end: End
    end_threshold: float
    followers: tuple[PlannedFault, ...] = ()


@frozen(kw_only=True)
class FaultPlan:
    """The faults of one run. The default plan has no faults: it is for the first run, which only observes.

    Attributes:
        faults: the faults that do not follow another fault. Every other fault is in the `followers` of the fault that it follows.
        weights: the weights of ticks, or None in the first run.
        background: the faults that are not planned: random faults of frames, and wrong clocks. The network and the nodes choose them at
            random.
        focus: the share of the frames that a fault hits, by kind of fault and then by channel.
        extreme_clocks: whether each clock is as wrong as the mix allows.
        exposed_s: for how many seconds faults were possible in the first run.
        has_timetable: whether faults will be possible for about as long in this run.
        frames: how many frames the first run sent while faults were possible.
    """

    faults: tuple[PlannedFault, ...] = ()
    weights: TickWeights | None = None
    background: Faults = Faults()
    focus: Mapping[str, Mapping[str, float]] = field(factory=dict)
    extreme_clocks: bool = False
    exposed_s: float = 0.0
    has_timetable: bool = False
    frames: int = 0


def pick(random: Random, shares: Mapping[T, float]) -> T:
    """Choose a key at random, with a probability that is proportional to its share.

    Unlike `Random.choices`, this is certain to give the same result in every version of Python.
    """
    remainder = random.random() * sum(shares.values())
    for key, share in shares.items():
        remainder -= share
        if remainder < 0:
            return key
    return key  # Only a rounding error leads here.


class FaultPlanner:
    """Plans the runs of one campaign. Create it after the first run, and call `plan` before each further run.

    Args:
        statistics: the statistics of the campaign. They must include the first run, and the campaign keeps adding to them.
        mix: the faults that the test allows.
    """

    def __init__(self, statistics: CampaignStatistics, mix: Faults) -> None:
        self._statistics = statistics
        self._mix = mix
        self._weights = TickWeights(statistics)
        self._random = Random(0)  # `plan` seeds it for each run.

    def plan(self, seed: int, missing: Collection[str]) -> FaultPlan:
        """Return the plan of the next run.

        Args:
            seed: the seed of the run.
            missing: the kinds of faults that the mix allows, but that have not happened in any run yet.
        """
        statistics = self._statistics
        random = self._random
        random.seed(f"{seed} plan")
        if 1 < statistics.runs < _REFRESH_RUNS or statistics.runs % _REFRESH_RUNS == 0:
            self._weights = TickWeights(statistics)
        outages = self._draw_outages()
        shape = pick(random, _SHAPES)
        if statistics.runs > _CATCH_UP_RUNS:
            missing = ()
        if any(kind in missing for kind in SCALE_OF):
            faults = self._plan_one_of_each([kind for kind in SCALE_OF if kind in missing])
        else:
            faults = self._with_jumps(self._plan_shape(shape, outages))
        background, focus = self._spread_rates(missing)
        return FaultPlan(
            faults=tuple(faults),
            weights=self._weights,
            background=background,
            focus=focus,
            extreme_clocks=random.random() < 0.5,
            exposed_s=statistics.first.exposed_s,
            has_timetable=statistics.has_timetable,
            frames=statistics.first.frames.total(),
        )

    def _draw_outages(self) -> list[Kind]:
        """Return the kinds of the run's outages, in a random order. The list has nearly as many of each kind as the mix allows."""
        mix = self._mix
        random = self._random
        limits: dict[Kind, int] = {"crash": mix.crashes, "pause": mix.pauses, "partition": mix.partitions, "disk": mix.disk_errors}
        kinds = [kind for kind, count in limits.items() for _ in range(int(count)) if random.random() >= _LEAVE_OUT_CHANCE]
        return sorted(kinds, key=lambda kind: random.random())

    # -- the shapes of a run

    def _plan_shape(self, shape: str, outages: list[Kind]) -> list[PlannedFault]:
        """Plan the outages of a run in one of the `_SHAPES`. The run is scattered if it lacks the outages for that shape."""
        if shape == "rolling" and len(outages) > 1:
            return self._plan_rolling(outages)
        if shape == "lagging" and "crash" in outages and "partition" in outages:
            return self._plan_lagging(outages)
        return self._plan_scattered(outages)

    def _with_jumps(self, faults: list[PlannedFault]) -> list[PlannedFault]:
        """Return the faults together with the jumps of clocks that the mix allows.

        Some jumps follow another fault, because a clock matters most while a node waits for a peer that is cut off or down.
        """
        random = self._random
        faults = list(faults)
        for _ in range(int(self._mix.clock_jumps)):
            if random.random() < _LEAVE_OUT_CHANCE:
                continue
            if faults and random.random() < _FOLLOW_CHANCE:
                position = int(random.random() * len(faults))
                jump = self._draw_jump(pick(random, _STARTS))
                faults[position] = evolve(faults[position], followers=(*faults[position].followers, jump))
            else:
                faults.append(self._draw_jump("alone"))
        return faults

    def _draw_jump(self, start: Start) -> PlannedFault:
        # A short fault never ends the outage that it follows.
        return evolve(self._draw_fault("jump", start), length="short", end="on time")

    def _plan_one_of_each(self, kinds: list[Kind]) -> list[PlannedFault]:
        """Plan one fault of each of these kinds, so that each is nearly certain to happen.

        A test fails if a kind of fault that it asks for never happens, and the test may have only a few runs.
        """
        # A test may choose its workload at random, so the next run may be much shorter than the first.
        # A fault may then never reach its threshold. So from the third run onwards, each of these faults has the threshold 0, and begins at
        # the first possible tick.
        span = 0.4 if self._statistics.runs == 1 else 0.0
        return [evolve(self._draw_fault(kind, "alone", span), role="actor", length="any", end="on time") for kind in kinds]

    def _plan_scattered(self, outages: list[Kind]) -> list[PlannedFault]:
        """Plan a scattered run: split the outages into independent chains at random, and add a few frame faults."""
        random = self._random
        span = _SPANS[int(random.random() * len(_SPANS))]
        frame_faults = self._draw_frame_faults()
        planned = []
        if outages.count("crash") > 1 and random.random() < _SHARED_FATE_CHANCE:
            crashes: list[Kind] = [kind for kind in outages if kind == "crash"]
            outages = [kind for kind in outages if kind != "crash"]
            planned.append(self._plan_chain(crashes, {"together": 1}, span, frame_faults))
        chains: list[list[Kind]] = []
        for kind in outages:
            if chains and random.random() < _FOLLOW_CHANCE:
                chains[-1].append(kind)
            else:
                chains.append([kind])
        planned += [self._plan_chain(chain, _STARTS, span, frame_faults) for chain in chains]
        # `_plan_chain` has taken some frame faults out of the list. The remaining frame faults are independent.
        return planned + [self._draw_fault(kind, "alone", span) for kind in frame_faults]

    def _plan_chain(self, outages: list[Kind], starts: Mapping[Start, float], span: float, frame_faults: list[Kind]) -> PlannedFault:
        """Plan outages that follow each other, and return the first fault of this chain.

        Args:
            outages: the kinds of the outages, in order.
            starts: the relative probability of each `Start`, for the outages after the first.
            span: the fraction of the run in which the first fault begins.
            frame_faults: the unused frame faults of the run. This method removes some from the list: one may lead the chain,
                and others may follow an outage.
        """
        random = self._random
        lead = frame_faults.pop() if frame_faults and random.random() < 0.3 else None
        followers: list[PlannedFault] = []
        # A fault contains its followers, so we build the chain from its end.
        for position, kind in reversed(list(enumerate(outages))):
            if frame_faults and random.random() < 0.4:
                followers.append(self._draw_fault(frame_faults.pop(), pick(random, _STARTS)))
            start: Start
            if position:
                start = pick(random, starts)
            elif lead is None:
                start = "alone"
            else:
                start = "soon"
            followers = [self._draw_fault(kind, start, span, followers)]
        first_outage = followers[0]
        return first_outage if lead is None else self._draw_fault(lead, "alone", span, [_sooner(first_outage)])

    def _plan_rolling(self, outages: list[Kind]) -> list[PlannedFault]:
        """Plan a rolling run: a chain of long outages, mostly of the busiest node. Each outage ends when the next one begins."""
        random = self._random
        # A fault contains its followers, so we build the chain from its end. `chain` is the earliest long outage so far.
        chain: PlannedFault | None = None
        restarts: list[PlannedFault] = []
        for position, kind in reversed(list(enumerate(outages))):
            # Some crashes become quick restarts, which happen while the previous long outage lasts.
            if kind == "crash" and position and random.random() < 0.4:
                restart = self._draw_fault(kind, "soon" if random.random() < 0.5 else "during")
                restarts.append(evolve(restart, length="short", end="on time"))
                continue
            start: Start = pick(random, _ROLLING_STARTS) if position else "alone"
            followers = restarts if chain is None else [chain, *restarts]
            outage = self._draw_fault(kind, start, 0.25, followers)
            outage = evolve(outage, role=pick(random, _ROLLING_ROLES), length="long" if random.random() < 0.7 else "tail", end="handover")
            chain = _sooner(outage) if position else outage
            restarts = []
        assert chain is not None
        return [chain]

    def _plan_lagging(self, outages: list[Kind]) -> list[PlannedFault]:
        """Plan a lagging run: a long partition cuts one receiver off from a multicast, and meanwhile nodes crash and restart quickly."""
        random = self._random

        def lag(kind: Kind, followers: list[PlannedFault]) -> PlannedFault:
            fault = self._draw_fault(kind, "alone", 0.4, followers)
            return evolve(fault, role="lagging", length="rest" if random.random() < 0.7 else "long", end="on time")

        restarts = []
        for _ in range(outages.count("crash")):
            restart = self._draw_fault("crash", "soon" if random.random() < 0.5 else "during")
            # The scale "amnesia" prefers ticks that have just stored rows in memory, so that the crash loses these rows.
            threshold = _draw_small_count(random) * self._weights.unit["amnesia"]
            restarts.append(evolve(restart, scale="amnesia", threshold=threshold, role="actor", length="short", end="on time"))
        extra_partitions = [lag("partition", []) for _ in range(outages.count("partition") - 1) if random.random() < 0.25]
        return [lag("partition", restarts), *extra_partitions]

    def _draw_fault(self, kind: Kind, start: Start, span: float = 1.0, followers: list[PlannedFault] | None = None) -> PlannedFault:
        """Return a fault with a random threshold, role, length and end.

        With the start "alone", the fault begins within the first `span` of the run, which is a fraction from 0 to 1.
        With any other start, the fault follows another fault. It then waits for a few ticks of a rare kind, which have most of the weight.
        """
        random = self._random
        unit = self._weights.unit  # On each scale, this is about the weight of one unusual tick.
        scale = SCALE_OF[kind]
        length = pick(random, _CRASH_LENGTHS if kind == "crash" else _LENGTHS)
        end = pick(random, _ENDS) if length in ("long", "tail") else "on time"
        return PlannedFault(
            kind=kind,
            start=start,
            scale=scale,
            threshold=random.random() * span if start == "alone" else _draw_small_count(random) * unit[scale],
            role=pick(random, _ROLES),
            length=length,
            # Only an outage can hand over to the next outage.
            end="reaction" if end == "handover" and scale == "frame" else end,
            end_threshold=2 * _draw_small_count(random) * unit["outage"],
            followers=tuple(followers or ()),
        )

    # -- frames

    def _draw_frame_faults(self) -> list[Kind]:
        """Return the kinds of the frame faults of a scattered run, in a random order. Each allowed kind occurs up to twice."""
        mix = self._mix
        random = self._random
        allowed: dict[Kind, object] = {
            "drop": mix.drop,
            "delay": mix.delay,
            "duplicate": mix.duplicate,
            # A test without partitions may rely on losses being rare and independent, for example to bound its retries.
            "blackout": mix.drop and mix.partitions,
            "stall": mix.delay and "delay_s" in mix.long_tail,
        }
        kinds = [kind for kind, is_allowed in allowed.items() if is_allowed for _ in range(pick(random, _FRAME_FAULT_COUNTS))]
        return sorted(kinds, key=lambda kind: random.random())

    def _spread_rates(self, missing: Collection[str]) -> tuple[Faults, dict[str, dict[str, float]]]:
        """Decide how this run applies each rate of the mix, such as `drop`.

        The run may skip the rate, spread it evenly, or focus it on a few channels.

        Args:
            missing: the kinds of faults that have not happened in any run yet.

        Returns:
            the `background` and the `focus` of the `FaultPlan`.
        """
        mix = self._mix
        random = self._random
        even_rates: dict[str, float] = {}
        focus: dict[str, dict[str, float]] = {}
        for kind, rate in (("drop", mix.drop), ("duplicate", mix.duplicate), ("delay", mix.delay), ("corrupt", mix.corrupt)):
            spread = pick(random, _SPREADS) if rate else "none"
            # Heavy losses on a few channels resemble a partition, so we use them only if the test allows partitions too.
            may_focus = kind in ("duplicate", "delay") or (kind == "drop" and mix.partitions > 0)
            even_rates[kind] = 0.0
            if kind == "corrupt" and kind in missing:
                # No planned fault corrupts a frame, so only a high rate can make this kind happen soon.
                even_rates[kind] = min(1.0, 3 * rate)
            elif spread == "focused" and may_focus and self._statistics.frames:
                focus[kind] = self._draw_focus(rate)
            elif spread != "none":
                factor = pick(random, {0.3: 1, 1.0: 2, 3.0: 1})
                even_rates[kind] = min(1.0, rate * factor)
        # All outages and jumps are planned, so the background has none.
        background = evolve(mix, crashes=0, pauses=0, partitions=0, disk_errors=0, clock_jumps=0, **even_rates)  # type: ignore[arg-type]
        return background, focus

    def _draw_focus(self, rate: float) -> dict[str, float]:
        """Choose up to three channels, preferring rare ones.

        Return a dict that maps each channel to the share of its frames that the fault hits.

        `rate` is the share of all frames that the mix allows the fault to hit.
        """
        random = self._random
        frames = self._statistics.frames
        by_rarity = {channel: count**-0.3 for channel, count in frames.items()}
        channels = [pick(random, by_rarity) for _ in range(1 + int(random.random() * 3))]
        wanted_share = max(rate, 0.25 if random.random() < 0.5 else 0.5)
        # Without a focus, a run hits at most `3 * rate` of all frames. The `min` keeps the faults on one channel within that total.
        return {channel: min(wanted_share, 3 * rate * frames.total() / frames[channel]) for channel in channels}


def _sooner(fault: PlannedFault) -> PlannedFault:
    """Return a copy of a fault with a third of its threshold, so that it waits for fewer ticks."""
    return evolve(fault, threshold=fault.threshold / 3)


def _draw_small_count(random: Random) -> float:
    """Return a random number from 0 to 5. Small values are the most likely, and the mean is 1."""
    draw = random.random()
    return 5 * random.random() * draw * math.sqrt(draw)
