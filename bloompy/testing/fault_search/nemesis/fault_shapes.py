"""Arranges the faults of a run in one of a few *shapes*.

Most bugs need one fault at the right moment, or a second fault while the system still copes with the first (Leesatapornwongsa et al.,
"TaxDC", ASPLOS 2016). Deeper bugs need more steps, and independent faults hardly ever line up so. But those steps follow a few patterns,
and a shape makes all steps of its pattern likely at once:

- Scattered: each fault begins at an independent moment, or follows the previous fault.
- Lagging: one node misses a multicast for a long time. Meanwhile, other nodes crash and restart at once, and so lose fresh rows.
- Absent: the same, but the node hears from nobody, and comes back with all its state outdated.
- Chasing: the leader is isolated. So is each new leader, during its first steps, while the previous one comes back.
- Rolling: one node after the other is out. Each comes back when the next one fails, and some nodes restart in between.
- Racing: no node is out, so that all of the workload can race with late frames.
- Relapsing: a node is cut off and comes back. While it catches up, a node is cut off, and the peer that it has just heard from restarts.
  So the node that was cut off last goes on with what the peer has confirmed, and has lost since.
- Outlasting: a few faults last longer than a timeout for which a usual run is too short.
- Restarting: a client restarts in the middle of its work, and meets the frames of its earlier start (`restarted_clients.py`).
- Cascading: a node crashes in the middle of a broadcast, and a node that has heard it crashes before it has passed the news on.

Most numbers in this module are probabilities, or relative shares for `pick`. Their exact values matter little: changing one by 50 % hardly
changes how often `python -m tests.bugs` finds a bug. But reordering the random draws gives each seed a different plan.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from random import Random
from typing import Literal

from attrs import evolve, frozen

from bloompy.sim.faults import Faults
from bloompy.testing.fault_search.nemesis.fault_plan import OUTAGES, End, Kind, Length, PlannedFault, Role, Split, Start, limits_of
from bloompy.testing.fault_search.nemesis.fault_timing_weights import Scale
from bloompy.testing.fault_search.nemesis.random_draws import draw_small_count, pick
from bloompy.testing.fault_search.nemesis.tick_novelty import RecentScale

type Shape = Literal["scattered", "lagging", "absent", "chasing", "rolling", "racing", "relapsing"]

SCALE_OF: dict[Kind, Scale] = {"crash": "crash", "disk": "crash", "pause": "outage", "partition": "outage", "jump": "outage"}
SCALE_OF |= dict.fromkeys(("drop", "delay", "duplicate", "blackout", "stall"), "frame")
SCALE_OF |= {"cutoff": "outage", "starve": "outage", "slow_disk": "outage"}
"""For each kind of fault, its usual scale."""

_LEAVE_OUT_CHANCE = 0.07
"""The probability that a run skips an outage that the mix allows."""

_FOLLOW_CHANCE = 0.5
"""The chance that an outage of a scattered run follows the previous outage, and that a jump of a clock follows another fault."""

_SHARED_FATE_CHANCE = 0.25
"""The chance that all crashes of a scattered run come at once, as when a rack loses power."""

_OVERLOAD_CHANCE = 0.5
"""The chance that all slowdowns of one kind begin at once, as when the nodes share a busy machine."""

_SPANS = (0.5, 0.75, 1.0)
"""The fraction of a scattered run in which its independent faults begin. Each run picks one of these values.

With 0.5, the faults begin in the first half of the run. An early fault leaves time for its consequences.
"""

# These are the shares with which `pick` chooses the properties of a fault.
_STARTS: dict[Start, float] = {"together": 2, "soon": 4, "during": 1.5, "after": 2.5}
_SLOWDOWN_LENGTHS: dict[Length, float] = {"any": 1, "long": 2}
_ROLES: dict[Role, float] = {"actor": 6, "sender": 1.5, "receiver": 0.5, "busiest": 1.5, "previous": 0.5, "other": 0.5}
_ENDS: dict[End, float] = {"on time": 5, "reaction": 2, "handover": 3}
_LENGTHS: dict[Length, float] = {"short": 0.3, "any": 2, "long": 4.5, "tail": 3}
_CRASH_LENGTHS: dict[Length, float] = {"short": 5, "any": 2, "long": 2, "tail": 1.5}
"""Crashes are short more often than other faults.

Pauses and partitions already cover long absences of a node. Only a crash brings the node back without its memory.
"""

_FRAME_FAULT_COUNTS = {0: 4, 1: 4, 2: 2}
"""How many frame faults of each kind a scattered run gets. The keys are the counts, and the values are their shares."""

_LAGGING_SPLITS: dict[Shape, Split] = {"lagging": "multicast", "absent": "deafen"}
"""The shapes in which a partition leaves one node behind. This module calls both of them *lagging*."""

_LATE_RESTART_CHANCE = 0.65
"""The chance that a restart of a lagging run comes anywhere in the later part of the run. Otherwise it follows the lag at once."""

_OTHER_FAULTS_CHANCE = 0.5
"""The chance that a lagging run also has its other outages and a few frame faults."""

_RESTART_SPANS = {0.5: 1, 1.0: 2}
"""The shares of the fractions of its work within which a client restarts. An early restart leaves more requests for the new start."""

_RESTART_LENGTHS: dict[Length, float] = {"short": 6, "any": 1, "long": 1}
"""Most clients are back at once. After a longer time, their leases and sessions have gone to others."""

_FURTHER_OUTLASTING_CHANCES: dict[Kind, float] = {"duplicate": 0.6, "delay": 0.25}
"""The chances that an outlasting run also has such a long fault, beside its first one."""

_DISTURBED_OUTLASTING_CHANCE = 0.3
"""The chance that it also has the faults of a scattered run."""

_SETTLED_CHANCES = {True: 0.6, False: 0.2}
"""The chance that its outage waits until a node holds something, such as a lease, with and without late inputs."""

_SETTLED_ROLES: dict[Role, float] = {"fed": 3, "busiest": 1, "any": 0.5}
"""The shares of the victims of such an outage."""

_OUTLASTING_SPAN = 0.7
"""The fraction of the run in which its faults begin. The weights expect the ticks that other faults cause, so a later one may not come."""

_RELAY_STEPS = {2: 1.5, 3: 1, 8: 3.5}
"""The shares of the numbers of steps of a relay that may use cutoffs. A short relay leaves time for the consequences of its last step."""

_RESTART_STEPS = 4
"""A restart follows one of this many first steps of a relay."""

_MOST_NOVEL_TICKS = {3: 1, 5: 1}
"""A step of a relay waits for up to so many novel ticks. Each relay picks one of these limits."""

_CATCH_UP_TICKS = 3
"""A relapse comes within so many novel ticks after the node has come back."""


@frozen(kw_only=True)
class _Relay:
    """The style of a *relay*: a series of steps, each of which takes a node out, and lets the previous one come back.

    Attributes:
        scale: how each step but the first weighs ticks.
        first_roles, roles: the shares of the roles of the first victim, and of the later ones.
        second_start: from when the second step counts ticks. With "during", the first victim has time to fall behind.
        splits: the shares of the ways to separate a victim from the others.
        restart_chance: the chance that a crash is a quick restart between two steps.
        stop_chance: the chance that a step stops its victim with a crash, a pause or a disk error, if one is left.
    """

    scale: RecentScale
    first_roles: Mapping[Role, float]
    roles: Mapping[Role, float]
    second_start: Start
    splits: Mapping[Split, float]
    restart_chance: float
    stop_chance: float


_RELAYS: dict[Shape, _Relay] = {
    "chasing": _Relay(
        scale="takeover",
        first_roles={"busiest": 1},
        roles={"actor": 2, "busiest": 1},
        second_start="soon",
        splits={"isolate": 5.5, "pair": 4, "any": 0.5},
        restart_chance=0.5,
        stop_chance=0.15,
    ),
    "rolling": _Relay(
        scale="novel",
        first_roles={"any": 2, "actor": 1},
        roles={"busiest": 4, "actor": 3, "sender": 1, "any": 1},
        second_start="during",
        splits={"isolate": 1, "any": 1},
        restart_chance=0.7,
        stop_chance=0.45,
    ),
}


class ShapePlanner:
    """Draws the planned faults of one run.

    Args:
        mix: the faults that the test allows.
        unit: on each scale, about the weight of one unusual tick.
        random: the source of random numbers.
    """

    def __init__(self, mix: Faults, unit: Mapping[Scale, float], random: Random) -> None:
        self._mix = mix
        self._unit = unit
        self._random = random
        # A test without partitions may rely on its nodes reaching each other. One that gives a range may rely on that limit.
        self._may_cut_off = bool(mix.partitions and mix.delay) and {"partition_s", "delay_s"} <= mix.long_tail

    def draw_outages(self) -> list[Kind]:
        """Return the kinds of the run's outages, in a random order. The list has nearly as many of each kind as the mix allows."""
        random = self._random
        limits = limits_of(self._mix)
        kinds = [kind for kind in OUTAGES for _ in range(limits[kind]) if random.random() >= _LEAVE_OUT_CHANCE]
        return sorted(kinds, key=lambda kind: random.random())

    def plan_shape(self, shape: Shape, outages: list[Kind]) -> list[PlannedFault]:
        """Plan a whole run with these outages. The run is scattered if it lacks the faults for the shape."""
        # A lag differs from any other partition only by its length, or by the restarts beside it.
        may_lag = "partition" in outages and ("crash" in outages or "partition_s" in self._mix.long_tail)
        if self._is_possible_relay(shape, outages):
            faults = [self._plan_relay(_RELAYS[shape], outages)]
        elif shape in _LAGGING_SPLITS and may_lag:
            faults = self._plan_lagging(_LAGGING_SPLITS[shape], outages)
        elif shape == "relapsing" and self._is_possible_relapse(outages):
            faults = [self._plan_relapse(outages)]
        elif shape == "racing" and self._mix.delay:
            faults = []
        else:
            faults = self._plan_scattered(outages)
        return [*self._with_jumps(faults), *self._plan_slowdowns()]

    def plan_one_of_each(self, kinds: list[Kind], span: float) -> list[PlannedFault]:
        """Plan one fault of each of these kinds, within the first `span` of the run, which is a fraction from 0 to 1."""
        return [evolve(self._draw_fault(kind, "alone", span), role="actor", length="any", end="on time") for kind in kinds]

    def plan_restarting(self, client_steps: Mapping[str, int], has_other_faults: bool) -> list[PlannedFault]:
        """Plan one or two restarts of clients. `client_steps` says how many ticks and sent frames each has in a run without faults.

        The weights of ticks would hardly ever choose such a node, because the work of a coroutine fires no rules.
        """
        random = self._random
        outages = self.draw_outages() if has_other_faults else []
        restarts = []
        for _ in range(2 if self._mix.crashes > 1 and random.random() < 0.4 else 1):
            victim = pick(random, dict.fromkeys(client_steps, 1))
            # The first step is the start, and the last request is followed by the tick for its reply.
            step = 1 + random.random() * pick(random, _RESTART_SPANS) * client_steps[victim]
            restarts.append(evolve(self._draw_restart("alone"), victim=victim, threshold=step, length=pick(random, _RESTART_LENGTHS)))
            if "crash" in outages:
                outages.remove("crash")
        return self._with_jumps([*restarts, *self._plan_scattered(outages)]) if has_other_faults else restarts

    def plan_cascading(self, broadcasts: Mapping[str, int]) -> PlannedFault:
        """Plan a chain of all crashes, and return the first. `broadcasts` counts those of each channel in a run without faults."""
        channel = pick(self._random, dict.fromkeys(broadcasts, 1))
        followers: list[PlannedFault] = []
        for _ in range(int(self._mix.crashes) - 1):
            followers = [evolve(self._draw_fault("crash", "relay", followers=followers), role="actor", end="on time")]
        first = self._draw_fault("crash", "broadcast", followers=followers)
        return evolve(first, channel=channel, threshold=self._random.random() * broadcasts[channel], role="actor", end="on time")

    def plan_outlasting(self, kinds: Mapping[Kind, float], has_late_inputs: bool) -> list[PlannedFault]:
        """Plan a few faults that outlast a timeout. `kinds` has the shares of the kinds that may last so long.

        At most one is an outage, because the other nodes must be able to act on their timeouts.
        """
        random = self._random
        outages = self.draw_outages()
        first_kind = pick(random, kinds)
        if first_kind in outages:
            outages.remove(first_kind)
        further_kinds = [kind for kind, chance in _FURTHER_OUTLASTING_CHANCES.items() if kind in kinds and random.random() < chance]
        faults = [
            evolve(self._draw_fault(kind, "alone", _OUTLASTING_SPAN), length="timeout", end="on time")
            for kind in (first_kind, *further_kinds)
        ]
        if first_kind in OUTAGES and random.random() < _SETTLED_CHANCES[has_late_inputs]:
            faults[0] = evolve(faults[0], start="settled", role=pick(random, _SETTLED_ROLES), split="isolate")
        has_other_faults = random.random() < _DISTURBED_OUTLASTING_CHANCE
        return self._with_jumps([*faults, *self._plan_scattered(outages)]) if has_other_faults else faults

    # -- scattered runs

    def _plan_scattered(self, outages: list[Kind]) -> list[PlannedFault]:
        """Split the outages into independent chains at random, and add a few frame faults."""
        random = self._random
        span = _SPANS[int(random.random() * len(_SPANS))]
        frame_faults = self._draw_frame_faults()
        planned = []
        if outages.count("crash") > 1 and random.random() < _SHARED_FATE_CHANCE:
            crashes: list[Kind] = [kind for kind in outages if kind == "crash"]
            outages = [kind for kind in outages if kind != "crash"]
            planned.append(self._plan_chain(crashes, "alone", {"together": 1}, span, frame_faults))
        chains: list[list[Kind]] = []
        for kind in outages:
            if chains and random.random() < _FOLLOW_CHANCE:
                chains[-1].append(kind)
            else:
                chains.append([kind])
        planned += [self._plan_chain(chain, "alone", _STARTS, span, frame_faults) for chain in chains]
        # `_plan_chain` has taken some frame faults out of the list. The remaining frame faults are independent.
        return planned + [self._draw_fault(kind, "alone", span) for kind in frame_faults]

    def _plan_chain(
        self, outages: list[Kind], first_start: Start, starts: Mapping[Start, float], span: float, frame_faults: list[Kind]
    ) -> PlannedFault:
        """Plan outages that follow each other, and return the first fault of this chain.

        Args:
            outages: the kinds of the outages, in order.
            first_start: the start of the first fault.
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
                start = first_start
            else:
                start = "soon"
            followers = [self._draw_fault(kind, start, span, followers)]
        first_outage = followers[0]
        if lead is None:
            return first_outage
        # The outage must come while the frame fault still has an effect, so it waits for fewer ticks.
        return self._draw_fault(lead, first_start, span, [evolve(first_outage, threshold=first_outage.threshold / 3)])

    # -- lagging runs

    def _plan_lagging(self, split: Split, outages: list[Kind]) -> list[PlannedFault]:
        """Let a long partition leave one node behind, and turn the crashes into quick restarts."""
        random = self._random
        early_restarts = []
        faults = []
        for _ in range(outages.count("crash")):
            restart = self._draw_restart("soon" if random.random() < 0.5 else "during")
            if random.random() < _LATE_RESTART_CHANCE:
                faults.append(evolve(restart, start="alone", threshold=0.35 + 0.55 * random.random()))
            else:
                early_restarts.append(restart)
        lag = self._draw_fault("partition", "alone", 0.4, early_restarts)
        faults.append(evolve(lag, role="any", split=split, length="rest", end="on time"))
        if random.random() < _OTHER_FAULTS_CHANCE:
            others: list[Kind] = [kind for kind in outages if kind != "crash"]
            others.remove("partition")
            faults += [self._draw_fault(kind, "alone") for kind in (*others, *self._draw_frame_faults())]
        return faults

    def _draw_restart(self, start: Start) -> PlannedFault:
        """Return a short crash of a node that has just stored rows in memory, and so loses them."""
        threshold = draw_small_count(self._random) * self._unit["amnesia"]
        return evolve(self._draw_fault("crash", start), scale="amnesia", threshold=threshold, role="actor", length="short", end="on time")

    # -- relapsing runs

    def _is_possible_relapse(self, outages: list[Kind]) -> bool:
        """Return whether the run has the faults for one restart and two isolations, of which one may be a cutoff."""
        return "crash" in outages and outages.count("partition") >= (1 if self._may_cut_off else 2)

    def _plan_relapse(self, outages: list[Kind]) -> PlannedFault:
        """Plan an absence and the faults that interrupt the recovery from it, and return the absence.

        A relay cannot do this, because its next step has begun by the time that a node comes back.
        """
        restart = evolve(self._draw_restart("together"), role="sender")
        relapse = self._draw_fault("partition", "after", followers=[restart])
        relapse = evolve(self._on_scale("novel", _CATCH_UP_TICKS, relapse), role="actor", split="isolate", length="long", end="on time")
        absence = self._draw_fault("partition" if outages.count("partition") > 1 else "cutoff", "alone", 0.4, [relapse])
        return evolve(absence, role="any", split="isolate", length="long", end="on time")

    # -- chasing and rolling runs

    def _is_possible_relay(self, shape: Shape, outages: list[Kind]) -> bool:
        """Return whether a shape is a relay, and the run has the faults for at least two steps."""
        return shape in _RELAYS and (self._may_cut_off or len(outages) > 1)

    def _plan_relay(self, relay: _Relay, outages: list[Kind]) -> PlannedFault:
        """Plan a relay, and return its first step."""
        random = self._random
        unused = list(outages)
        restart_count = 0
        # A relay needs a first step, so one outage is never a restart.
        while "crash" in unused and (self._may_cut_off or len(unused) > 1) and random.random() < relay.restart_chance:
            unused.remove("crash")
            restart_count += 1
        kinds = self._draw_step_kinds(relay, unused) if self._may_cut_off else unused
        restart_positions = [int(random.random() * min(len(kinds), _RESTART_STEPS)) for _ in range(restart_count)]
        most_ticks = pick(random, _MOST_NOVEL_TICKS)
        steps: list[PlannedFault] = []
        # A fault contains its followers, so we build the relay from its end.
        for position, kind in reversed(list(enumerate(kinds))):
            restarts = [self._on_scale("novel", most_ticks, self._draw_restart("soon")) for _ in range(restart_positions.count(position))]
            if position:
                step = self._on_scale(relay.scale, most_ticks, self._draw_fault(kind, relay.second_start if position == 1 else "soon"))
            else:
                step = self._draw_fault(kind, "alone", 0.25)
            is_first_of_run = step.start == "alone"
            role = pick(random, relay.first_roles if is_first_of_run else relay.roles)
            split = pick(random, relay.splits)
            # A leader that keeps a follower may go on leading, and then nobody takes over.
            if is_first_of_run and split == "pair":
                split = "isolate"
            followers = (*steps, *restarts)
            steps = [evolve(step, role=role, split=split, length="rest", end="handover", followers=followers)]
        return steps[0]

    def _draw_step_kinds(self, relay: _Relay, outages: list[Kind]) -> list[Kind]:
        """Return the kinds of the steps of a relay. Partitions come before cutoffs, because a report shows them in one line."""
        stops: list[Kind] = [kind for kind in outages if kind != "partition"]
        partitions: list[Kind] = [kind for kind in outages if kind == "partition"]
        kinds: list[Kind] = []
        for _ in range(pick(self._random, _RELAY_STEPS)):
            if stops and self._random.random() < relay.stop_chance:
                kinds.append(stops.pop())
            else:
                kinds.append(partitions.pop() if partitions else "cutoff")
        return kinds

    def _on_scale(self, scale: RecentScale, most_ticks: int, fault: PlannedFault) -> PlannedFault:
        """Return a copy of a fault that waits for up to `most_ticks` ticks that are new to their nodes."""
        return evolve(fault, scale=scale, threshold=most_ticks * self._random.random())

    # -- single faults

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

    def _plan_slowdowns(self) -> list[PlannedFault]:
        """Return the starvations and slow disks that the mix allows. They begin in the first half of the run, since they act slowly."""
        random = self._random
        limits = limits_of(self._mix)
        planned: list[PlannedFault] = []
        for kind in ("starve", "slow_disk"):
            count = sum(random.random() >= _LEAVE_OUT_CHANCE for _ in range(limits[kind]))
            faults = [
                evolve(self._draw_fault(kind, "alone", 0.5), length=pick(random, _SLOWDOWN_LENGTHS), end="on time") for _ in range(count)
            ]
            if count > 1 and random.random() < _OVERLOAD_CHANCE:
                first, *others = faults
                faults = [evolve(first, followers=tuple(evolve(fault, start="together", threshold=0.0) for fault in others))]
            planned += faults
        return planned

    def _draw_frame_faults(self) -> list[Kind]:
        """Return the kinds of a few frame faults, in a random order. Each allowed kind occurs up to twice."""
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

    def _draw_fault(self, kind: Kind, start: Start, span: float = 1.0, followers: Sequence[PlannedFault] = ()) -> PlannedFault:
        """Return a fault with a random threshold, role, length and end.

        With the start "alone", the fault begins within the first `span` of the run, which is a fraction from 0 to 1.
        With any other start, the fault follows another fault. It then waits for a few ticks of a rare kind, which have most of the weight.
        """
        random = self._random
        scale = SCALE_OF[kind]
        length = pick(random, _CRASH_LENGTHS if kind == "crash" else _LENGTHS)
        end = pick(random, _ENDS) if length in ("long", "tail") else "on time"
        return PlannedFault(
            kind=kind,
            start=start,
            scale=scale,
            threshold=random.random() * span if start == "alone" else draw_small_count(random) * self._unit[scale],
            role=pick(random, _ROLES),
            length=length,
            # Only an outage can hand over to the next outage.
            end="reaction" if end == "handover" and scale == "frame" else end,
            end_threshold=2 * draw_small_count(random) * self._unit["outage"],
            followers=tuple(followers),
        )
