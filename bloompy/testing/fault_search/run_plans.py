"""Plans the runs of a campaign, and says which plans are known in advance, so that several processes can make the runs.

A plan depends on the statistics of earlier runs, but never on the number of processes.

- Each of the first 100 runs learns from all runs before it, because the statistics still change quickly. Its plan can only be guessed
  in advance, and a run of a guessed plan counts only if the true plan gives the same run.
- The runs of a `LocalCluster` are slow, and give many statistics. After its first 16 runs, each is planned 8 runs in advance.
- Later runs are planned in batches, at least 32 runs in advance.
"""

from __future__ import annotations

from collections.abc import Mapping
from random import Random
from typing import Any, Protocol

from attrs import evolve

from bloompy.sim.faults import Faults
from bloompy.testing.fault_search.nemesis.campaign_statistics import CampaignStatistics
from bloompy.testing.fault_search.nemesis.fault_plan import FaultPlan
from bloompy.testing.fault_search.nemesis.fault_planner import FaultPlanner, allows_overtime
from bloompy.testing.fault_search.running import Plan

MOST_DEPTH = 5
"""The greatest `depth` that a campaign uses for PCT.

The depth of a bug is the number of events that must come in a certain order to trigger it.

Most bugs need only 2 or 3 such events.
"""

EARLY_RUNS = 100
"""How many runs learn from all runs before them. Changing this number or `BATCH_RUNS` gives the later seeds other runs."""

BATCH_RUNS = 32
"""How many later runs are planned together. They are planned when the batch before them begins."""

SAME_WEIGHTS_RUNS = 8
"""`FaultPlanner` recomputes the weights of ticks for each of the first 8 runs, and then once for 8 runs."""

_CLUSTER_LEAD_RUNS = 8
"""How many runs in advance the early runs of a cluster are planned. So many cores can then work on them."""

_FIRST_OUTLASTING_RUN = 18
"""The first run whose faults may outlast a long timeout. Such runs are slow, so the usual runs get the first chance to find a bug."""

_EARLY_OUTLASTING_GAP = 3
_LATER_OUTLASTING_GAP = 9
"""From then on, one of so many early runs is of that kind, and one of so many later runs. The next run may hold frames past a timeout."""

_FIRST_CASCADING_RUN = 35
"""The first run that may have a cascade of crashes. Few bugs need one, so it follows only every second holding run."""

_REPLANNING_GROWTH = 1.1
"""A batch gets new weights of ticks only if the number of runs has grown by this factor."""


class Totals(Protocol):
    """The totals of the finished runs, as `Campaign` has them."""

    runs: int
    planned: int
    frames: int
    untraced: bool
    survey: CampaignStatistics

    @property
    def never_injected(self) -> tuple[str, ...]:
        """The kinds of faults that could happen, and did not."""


class RunPlans:
    """An iterator over the plans of a campaign. Add each run to the totals before you take the next plan.

    Args:
        totals: the totals of the campaign, which keeps adding to them.
        first_seed: the seed of the first run.
        mix: the faults to choose from.
        options: more arguments of `Simulation`.

    Attributes:
        taken: how many plans have been taken.
        earlier_runs: the runs of the campaigns that this one continues, whose seeds it skips. Set it after the first run.
        has_servers: whether the first run has started a cluster. Set it after that run, too.
    """

    def __init__(self, totals: Totals, first_seed: int, mix: Faults, options: Mapping[str, Any]) -> None:
        self._totals = totals
        self._first_seed = first_seed
        self._mix = mix
        self._allows_overtime = allows_overtime(mix)
        self._options = options
        self.taken = 0
        self.earlier_runs = 0
        self.has_servers = False
        self._early_planner: FaultPlanner | None = None
        self._batch_planner: FaultPlanner | None = None
        self._batch_planner_runs = 0  # From how many runs that planner has its weights.
        self._batched: dict[int, Plan] = {}  # The plans of later runs that nobody has taken yet, by number.

    def __iter__(self) -> RunPlans:
        return self

    def __next__(self) -> Plan:
        number = self.taken
        if number >= self._totals.planned:
            raise StopIteration
        self.taken += 1
        if number == 0:
            no_faults = FaultPlan(allows_overtime=self._allows_overtime)
            return Plan(seed=self._first_seed, options=self._options, untraced=self._totals.untraced, aim=no_faults)
        if number + BATCH_RUNS >= EARLY_RUNS and (number - EARLY_RUNS) % BATCH_RUNS == 0:
            self._plan_batch(number + BATCH_RUNS)
        if number >= EARLY_RUNS:
            return self._with_current_tracing(self._batched.pop(number))
        if self._early_planner is None:
            self._early_planner = FaultPlanner(self._totals.survey, self._mix)
        ahead = number + _CLUSTER_LEAD_RUNS
        if self.has_servers and number >= SAME_WEIGHTS_RUNS and ahead < min(EARLY_RUNS, self._totals.planned):
            self._batched[ahead] = self._plan(self._early_planner, ahead)
        if number in self._batched:
            return self._with_current_tracing(self._batched.pop(number))
        return self._plan(self._early_planner, number)

    @property
    def is_past_early_runs(self) -> bool:
        """Whether all remaining runs are planned in advance."""
        return self.taken >= EARLY_RUNS or self.taken in self._batched

    @property
    def planned_numbers(self) -> list[int]:
        """The numbers of the coming runs whose plans are certain, in ascending order."""
        return sorted(self._batched)

    def guess(self, number: int) -> Plan | None:
        """Return the probable plan of a run that comes after the current one, or None if no guess is likely to be right.

        A guess always has the same weights of ticks as the true plan. The caller must compare all other attributes.
        """
        if number in self._batched:
            return self._with_current_tracing(self._batched[number])
        has_same_weights = number > SAME_WEIGHTS_RUNS and number // SAME_WEIGHTS_RUNS == self._totals.runs // SAME_WEIGHTS_RUNS
        if self._early_planner is None or number >= min(EARLY_RUNS, self._totals.planned) or not has_same_weights:
            return None
        plan = self._plan(self._early_planner, number)
        # PCT needs the mean number of frames of all earlier runs, which nearly every run changes.
        return None if plan.order == "pct" else plan

    def _plan_batch(self, first_number: int) -> None:
        """Plan a batch of later runs with the statistics so far."""
        numbers = range(first_number, min(first_number + BATCH_RUNS, self._totals.planned))
        if not numbers:
            return
        if self._batch_planner is None or self._totals.runs >= _REPLANNING_GROWTH * self._batch_planner_runs:
            self._batch_planner = FaultPlanner(self._totals.survey, self._mix)
            self._batch_planner_runs = self._totals.runs
        for number in numbers:
            self._batched[number] = self._plan(self._batch_planner, number)

    def _plan(self, planner: FaultPlanner, number: int) -> Plan:
        """Plan one run with the statistics so far."""
        totals = self._totals
        seed = self._first_seed + self.earlier_runs + number
        fault_plan = planner.plan(seed, totals.never_injected)
        fault_plan = evolve(fault_plan, allows_overtime=self._allows_overtime)
        if number >= _FIRST_OUTLASTING_RUN:
            turn = number % (_EARLY_OUTLASTING_GAP if number < EARLY_RUNS else _LATER_OUTLASTING_GAP)
            if turn == 0:
                fault_plan = planner.as_outlasting(fault_plan, seed)
            elif turn == 1:
                fault_plan = planner.as_holding(fault_plan, seed)
            elif turn == 2 and number % 2 and number >= _FIRST_CASCADING_RUN:
                fault_plan = planner.as_cascading(fault_plan, seed)
        plan = Plan(seed=seed, faults=self._mix, options=self._options, untraced=totals.untraced, aim=fault_plan)
        # PCT makes links slow, and then hardly any input can overtake a late frame in time.
        if number % 2 == 0 and not fault_plan.overtaking_wait_s:
            depth = Random(f"{seed} depth").randint(2, MOST_DEPTH)
            frames_per_run = max((totals.frames - totals.survey.first.lingering_frames) // totals.runs, 1)
            plan = evolve(plan, order="pct", depth=depth, frames=frames_per_run)
        return plan

    def _with_current_tracing(self, plan: Plan) -> Plan:
        """Make a plan keep the trace if the test has begun to read it since the plan was made."""
        return plan if plan.untraced == self._totals.untraced else evolve(plan, untraced=self._totals.untraced)
