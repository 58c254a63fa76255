"""Plans the next run of a campaign: the shape of its faults (`fault_shapes.py`), and how it spreads lost and late frames.

Delays and duplicates may gather on a few channels. Losses do so only if the test also allows partitions.
"""

from __future__ import annotations

import math
from collections.abc import Collection
from random import Random

from attrs import evolve

from bloompy.sim.faults import Faults
from bloompy.testing.fault_search.nemesis.campaign_statistics import CampaignStatistics
from bloompy.testing.fault_search.nemesis.declared_timeouts import affordable_lengths_s
from bloompy.testing.fault_search.nemesis.fault_durations import RANGE_OF
from bloompy.testing.fault_search.nemesis.fault_plan import FaultPlan, Kind
from bloompy.testing.fault_search.nemesis.fault_shapes import SCALE_OF, Shape, ShapePlanner
from bloompy.testing.fault_search.nemesis.fault_timing_weights import TickWeights
from bloompy.testing.fault_search.nemesis.random_draws import pick

_SHAPES: dict[Shape, float] = {"scattered": 3.7, "lagging": 2.3, "absent": 1, "rolling": 1.7, "racing": 1.3}
_SHAPES_WITH_LEADER: dict[Shape, float] = {"scattered": 2.7, "lagging": 0.9, "absent": 1.6, "rolling": 1.5, "chasing": 3.3}
"""The relative probability of each shape of a run, in a cluster without a leader and in one with a leader."""

_SHAPES_WITH_DELAYED_TABLES: dict[Shape, float] = {**_SHAPES, "relapsing": 4}
"""The same for a cluster without a leader whose nodes have delayed tables. A restart takes back the last rows that they have confirmed."""

_FIRST_SHAPES: dict[Shape, float] = {"scattered": 1}
"""The shape of the catch-up runs. It has all kinds of faults, and a test may have no further runs."""

_SPREADS = {"none": 2.5, "even": 3.5, "focused": 4}
"""How a run spreads a rate of the mix, such as `drop`, over its frames: not at all, evenly, or focused on a few channels."""

_UNDISTURBED_RELAY_CHANCE = 0.6
"""The chance that a chasing, rolling or relapsing run loses no frames at random. Its cutoffs then get all losses that the mix allows."""

_RESTARTING_CHANCE = 0.3
"""The chance that a run restarts a client, if the test has a fragile one that may crash."""

_UNDISTURBED_RESTART_CHANCE = 0.5
"""The chance that such a run has no other outage, and no random faults of frames."""

_UNDISTURBED_RESTART_RUNS = 32
"""Among so many first runs, it never has. An echo must hit its moment, so shrinking often cannot remove the faults before it."""

_OVERTAKE_CHANCE = 0.5
"""The chance that a run delays frames on all channels, and lets them wait to be overtaken. A racing run always does."""

_OVERTAKING_WAITS_S = {0.1: 2, 0.3: 1, 1.0: 1}
"""The shares of the times for which those frames wait at most. After a long wait, the receiver may have given up on a frame."""

_VARIATIONS_CHANCE = 0.4
"""The chance that a run after the catch-up runs varies which frames share a tick, and where an fsync falls."""

_OUTLASTING_KINDS: dict[Kind, float] = {"partition": 6, "pause": 2, "crash": 1.5, "delay": 1, "duplicate": 0.5, "stall": 1}
"""The shares of the kinds of faults that outlast a long timeout."""

_SHORT_TIMEOUT_S = 1.0
_SHORT_TIMEOUT_SHARE = 0.4
"""The usual faults often outlast a timeout of up to `_SHORT_TIMEOUT_S`, or of up to this share of the run. Any other timeout is *long*."""

_FITTING_SHARE = 0.7
"""A test of a `sim` needs no overtime for a timeout of up to this share of its run."""

_OUTLAST_FACTORS = {1.1: 6, 1.4: 2, 2.1: 1}
"""The shares of the factors by which a fault is longer than its timeout. A timeout may begin late, or follow another one."""

_SPREAD_INPUTS_CHANCE = 0.65
"""The chance that an outlasting run of a model also has inputs after the timeout."""

_SPREAD_FACTOR = 1.5
"""Such a run has this much more overtime. Its faults take a part of that, so the late inputs come during them or after them."""

_HOLD_FACTORS = {0.7: 1, 0.95: 2}
"""The shares of the fractions of a timeout for which a frame is held at least. The timeout has often begun before the frame is sent."""

_HOLDING_COMPANIONS = {"none": 5.5, "outlasting": 3, "usual": 1.5}
"""The shares of the planned faults that a holding run has beside its held frames."""

_HOLDING_KINDS: dict[Kind, float] = {"pause": 2, "stall": 2, "partition": 1, "crash": 0.5}
"""The shares of the kinds of its outlasting faults. Most of them hold all frames of a node or link, and deliver them afterwards."""

_HOLD_EVERYWHERE_CHANCE = 0.6
"""The chance that it holds frames on all channels, and not only on a few."""

_TIMETABLE_CHANCE = 0.4
"""The chance that faults can become overdue in the run of a model.

Its inputs may come late, and start a protocol that takes only milliseconds. Overdue faults would all hit the first ticks of that.
"""

_CATCH_UP_RUNS = 3
"""The number of catch-up runs, which follow the first run.

If some kinds of faults have not happened yet, such a run plans only those kinds.
"""

_REFRESH_RUNS = 8
"""The number of runs between two recomputations of the weights.

The weights change quickly at first, so until then they are recomputed for every run.
"""


class FaultPlanner:
    """Plans the runs of one campaign. Create it after the first run, and call `plan` or `plan_branch` for each further run.

    Args:
        statistics: the statistics of the campaign. They must include the first run, and the campaign keeps adding to them.
        mix: the faults that the test allows.
    """

    def __init__(self, statistics: CampaignStatistics, mix: Faults) -> None:
        self._statistics = statistics
        self._mix = mix
        self._shapes = _shapes_for(statistics, mix)
        self._timeouts_s = affordable_lengths_s(statistics.first.timeouts)
        room_s = statistics.first.overtime_room_s
        self._overtime_room_s = room_s if room_s == math.inf else math.floor(room_s)  # Overtime comes in whole seconds.
        self._weights = TickWeights(statistics)
        self._weighed_runs = statistics.runs
        self._random = Random(0)  # It gets a new seed for each run.

    def plan(self, seed: int, missing: Collection[str]) -> FaultPlan:
        """Return the plan of the next run.

        Args:
            seed: the seed of the run.
            missing: the kinds of faults that the mix allows, but that have not happened in any run yet.
        """
        statistics = self._statistics
        random = self._random
        planner = self._shape_planner(f"{seed} plan")
        outages = planner.draw_outages()
        shape = pick(random, self._shapes if statistics.runs > _CATCH_UP_RUNS else _FIRST_SHAPES)
        if statistics.runs > _CATCH_UP_RUNS:
            missing = ()
        if any(kind in missing for kind in SCALE_OF):
            # A test fails if a kind of fault that it asks for never happens, and the test may have only a few runs.
            # It may also choose its workload at random, so that a run is much shorter than the first, and a threshold is never reached.
            # So from the third run onwards, these faults begin at the first possible tick.
            faults = planner.plan_one_of_each([kind for kind in SCALE_OF if kind in missing], 0.4 if statistics.runs == 1 else 0.0)
        else:
            faults = planner.plan_shape(shape, outages)
        background, focus = self._spread_rates(missing)
        plan = FaultPlan(
            faults=tuple(faults),
            weights=self._weights,
            background=background,
            focus=focus,
            extreme_clocks=random.random() < 0.5,
            has_variations=statistics.runs > _CATCH_UP_RUNS and Random(f"{seed} has variations").random() < _VARIATIONS_CHANCE,
            exposed_s=statistics.first.exposed_s,
            has_timetable=self._has_timetable(seed),
            frames=statistics.first.frames.total(),
            fragile_clients=sorted(statistics.fragile_clients),
        )
        if statistics.runs <= _CATCH_UP_RUNS:
            return plan
        return self._with_restarted_client(self._with_varied_frames(plan, shape), planner)

    def _has_timetable(self, seed: int) -> bool:
        """Return whether a fault that has not begun by its share of the run's time begins then, whatever the ticks weigh."""
        is_model = self._statistics.first.length_from != "test"
        return self._statistics.has_timetable and (not is_model or Random(f"{seed} timetable").random() < _TIMETABLE_CHANCE)

    def as_outlasting(self, plan: FaultPlan, seed: int) -> FaultPlan:
        """Turn a plan into one whose faults outlast a long timeout. Leave it as it is if there is none, or if the test forbids that."""
        timeouts_s = self._long_timeouts_s()
        if not timeouts_s or not (kinds := self._outlasting_kinds()):
            return plan
        planner = self._shape_planner(f"{seed} outlasting")
        # A fault that outlasts one timeout also outlasts all shorter ones.
        timeout_s = pick(self._random, {timeout_s: timeout_s**1.5 for timeout_s in timeouts_s})
        return self._outlasting(plan, planner, timeout_s, kinds)

    def as_holding(self, plan: FaultPlan, seed: int) -> FaultPlan:
        """Turn the plan for a model into one that holds frames until a timeout has ended, whether that is short or long.

        An outage mostly loses frames, but many bugs need a frame that still arrives after a node has given up on it.
        A test of a `sim` keeps its plan, because its inputs and assertions have their own times.
        """
        timeouts_s = self._reachable_timeouts_s()
        allowed = self._outlasting_kinds()
        if self._statistics.first.length_from == "test" or not (timeouts_s and "delay" in allowed and self._statistics.frames):
            return plan
        planner = self._shape_planner(f"{seed} holding")
        random = self._random
        timeout_s = pick(random, {timeout_s: timeout_s for timeout_s in timeouts_s})
        kinds = {kind: share for kind, share in _HOLDING_KINDS.items() if kind in allowed}
        outlasting = self._outlasting(plan, planner, timeout_s, kinds)
        companions = {"none": (), "outlasting": outlasting.faults[:1], "usual": plan.faults}
        if random.random() < _HOLD_EVERYWHERE_CHANCE:
            shares = dict.fromkeys(self._statistics.frames, min(1.0, self._mix.delay * (1.5 + 1.5 * random.random())))
        else:
            shares = self._draw_focus(self._mix.delay)
        return evolve(
            outlasting,
            faults=companions[pick(random, _HOLDING_COMPANIONS)],
            background=evolve(plan.background, delay=0.0),
            focus={**plan.focus, "delay": shares},
            hold_s=timeout_s * pick(random, _HOLD_FACTORS),
            overtaking_wait_s=plan.exposed_s + outlasting.overtime_s,
        )

    def as_cascading(self, plan: FaultPlan, seed: int) -> FaultPlan:
        """Turn a plan into one whose only faults are a cascade of crashes, if the test has broadcasts and lets two nodes stay down.

        A node that restarts can finish its broadcast, so other tests gain more from their usual runs.
        """
        broadcasts = self._statistics.first.broadcasts
        if not (broadcasts and self._mix.crashes > 1 and self._mix.forever):
            return plan
        first_crash = self._shape_planner(f"{seed} cascading").plan_cascading(broadcasts)
        background = evolve(plan.background, drop=0.0, duplicate=0.0, delay=0.0, corrupt=0.0)
        return evolve(plan, faults=(first_crash,), background=background, focus={})

    def _outlasting(self, plan: FaultPlan, planner: ShapePlanner, timeout_s: float, kinds: dict[Kind, float]) -> FaultPlan:
        """Give a plan faults of these kinds that outlast a timeout, and the overtime that they need."""
        first = self._statistics.first
        random = self._random
        outlast_s = timeout_s * pick(random, _OUTLAST_FACTORS) + random.random() * min(timeout_s, 1.0)
        is_at_must = first.length_from == "test" and timeout_s > _FITTING_SHARE * first.exposed_s
        if is_at_must:
            outlast_s = min(outlast_s, self._overtime_room_s)
        elif first.length_from != "test":
            # A node notices a deadline only at the next beat of a timer. The periods are among the shorter timeouts.
            period_s = max((other_s for other_s in self._timeouts_s if other_s <= timeout_s / 2), default=0.0)
            outlast_s = max(outlast_s, timeout_s + 1.1 * period_s)
        spreads_inputs = first.length_from == "default" and random.random() < _SPREAD_INPUTS_CHANCE
        stretch = _SPREAD_FACTOR if spreads_inputs else 1
        return evolve(
            plan,
            faults=tuple(planner.plan_outlasting(kinds, has_late_inputs=spreads_inputs)),
            outlast_s=round(outlast_s * min(stretch, 1 + random.random()), 3),
            overtime_s=math.ceil(outlast_s * stretch) if is_at_must or first.length_from == "default" else 0.0,
            is_overtime_at_must=is_at_must,
            spreads_inputs=spreads_inputs,
            has_timetable=self._statistics.has_timetable and not (spreads_inputs and random.random() < 0.4),
        )

    def _long_timeouts_s(self) -> list[float]:
        """Return the timeouts that the usual faults seldom outlast, and that a run can reach."""
        shortest_s = max(_SHORT_TIMEOUT_S, _SHORT_TIMEOUT_SHARE * self._statistics.first.exposed_s)
        return [timeout_s for timeout_s in self._reachable_timeouts_s() if timeout_s > shortest_s]

    def _reachable_timeouts_s(self) -> list[float]:
        """Return the timeouts that the times which the test has given leave room for."""
        first = self._statistics.first
        if self._mix.until_s is not None or first.has_our_servers:
            return []
        if first.length_from == "test":
            longest_s = max(_FITTING_SHARE * first.exposed_s, self._overtime_room_s / min(_OUTLAST_FACTORS))
            return [timeout_s for timeout_s in self._timeouts_s if timeout_s <= longest_s]
        return [timeout_s for timeout_s in self._timeouts_s if first.length_from == "default" or timeout_s < first.exposed_s]

    def _outlasting_kinds(self) -> dict[Kind, float]:
        """Return the shares of the kinds of faults that may outlast a timeout in this test."""
        shares = _unlimited_kinds(self._mix)
        if not self._statistics.first.ends_faults:
            shares.pop("crash", None)  # Such a test may expect to read all nodes at its end.
        return shares

    def _shape_planner(self, seed: str) -> ShapePlanner:
        """Begin to plan a run: seed the random numbers, and recompute the weights if they are due."""
        self._random.seed(seed)
        runs = self._statistics.runs
        if runs != self._weighed_runs and (runs < _REFRESH_RUNS or runs % _REFRESH_RUNS == 0):
            self._weights = TickWeights(self._statistics)
            self._weighed_runs = runs
        return ShapePlanner(self._mix, self._weights.unit, self._random)

    def _with_restarted_client(self, plan: FaultPlan, planner: ShapePlanner) -> FaultPlan:
        """Perhaps turn a plan into a restarting one. These are the last draws for a plan, so all other plans stay as they are."""
        fragile = self._statistics.fragile_clients - self._mix.spare
        steps = {address: count for address, count in self._statistics.first.client_steps.items() if address in fragile}
        if not (steps and self._mix.crashes and self._random.random() < _RESTARTING_CHANCE):
            return plan
        if self._statistics.runs >= _UNDISTURBED_RESTART_RUNS and self._random.random() >= _UNDISTURBED_RESTART_CHANCE:
            return evolve(plan, faults=tuple(planner.plan_restarting(steps, has_other_faults=True)))
        background = evolve(plan.background, drop=0.0, duplicate=0.0, delay=0.0, corrupt=0.0)
        return evolve(plan, faults=tuple(planner.plan_restarting(steps, has_other_faults=False)), background=background, focus={})

    # -- frames

    def _with_varied_frames(self, plan: FaultPlan, shape: Shape) -> FaultPlan:
        """Perhaps take the random losses out of a plan, and perhaps let its late frames wait to be overtaken."""
        random = self._random
        background = plan.background
        focus = dict(plan.focus)
        is_racing = shape == "racing" and bool(self._mix.delay)
        if is_racing or (shape in ("chasing", "rolling", "relapsing") and random.random() < _UNDISTURBED_RELAY_CHANCE):
            background = evolve(background, drop=0.0, delay=0.0)
            focus.pop("drop", None)
            focus.pop("delay", None)
        wait_s = 0.0
        if is_racing or (self._mix.delay and random.random() < _OVERTAKE_CHANCE):
            wait_s = pick(random, _OVERTAKING_WAITS_S)
            background = evolve(background, delay=0.0)
            share = min(1.0, self._mix.delay * pick(random, {2.0: 1, 3.0: 1} if is_racing else {1.0: 1, 2.0: 1}))
            focus["delay"] = dict.fromkeys(self._statistics.frames, share)
        return evolve(plan, background=background, focus=focus, overtaking_wait_s=wait_s)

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
        # All outages, jumps and slowdowns are planned, so the background has none.
        planned = dict.fromkeys(("crashes", "pauses", "partitions", "disk_errors", "clock_jumps", "starvations", "slow_disks"), 0)
        background = evolve(mix, **planned, **even_rates)  # type: ignore[arg-type]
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


def allows_overtime(mix: Faults) -> bool:
    """Return whether a campaign with these faults may make its runs longer, so that a fault can outlast a timeout."""
    return mix.until_s is None and bool(_unlimited_kinds(mix))


def _unlimited_kinds(mix: Faults) -> dict[Kind, float]:
    """Return the shares of the kinds of faults that the test allows, and whose length it has not limited."""
    allowed = {*mix.kinds, "stall"} if mix.delay else set(mix.kinds)
    return {kind: share for kind, share in _OUTLASTING_KINDS.items() if kind in allowed and RANGE_OF[kind] in mix.long_tail}


def _shapes_for(statistics: CampaignStatistics, mix: Faults) -> dict[Shape, float]:
    """Return the shares of the shapes that suit the cluster of the first run, and the faults that the test allows."""
    if statistics.has_leader:
        return _SHAPES_WITH_LEADER
    if mix.crashes and mix.partitions and any(program.fills_delayed_table for program in statistics.first.programs):
        return _SHAPES_WITH_DELAYED_TABLES
    return _SHAPES
