"""The policy "fair": users share the slots, and each may have a guaranteed minimum.

A free slot goes to the user with the lowest ratio of running tasks to guaranteed minimum. If all users have their minimum, the slot goes to
the user with the fewest running tasks per unit of weight. The jobs of one user run first come, first served.
Running tasks are never preempted.

This follows Hadoop's Fair Scheduler (Zaharia et al., EuroSys 2010, section 2). The rules here only fill two collections of `queues.py`:
`pool_of` maps jobs to users, and `share` holds each user's claim to slots. `matching.greedy_matching` then assigns the slots.
"""

from __future__ import annotations

from collections.abc import Mapping
from math import inf
from typing import NamedTuple

from bloompy import agg, param, row, rule, scratch
from bloompy.language.declarations.hooks import hook
from bloompy_mr.rules.fcfs import Fcfs


class Share(NamedTuple):
    """A user's claim to slots under fair sharing.

    Attributes:
        minimum: the user gets this many map slots, and this many reduce slots, before other users get more than their minimum.
        weight: beyond the minimums, a user of weight 2 gets twice as many slots as a user of weight 1.
    """

    minimum: int = 0
    weight: float = 1.0


class Fair(Fcfs):
    """The policy `fair`. The param `shares` maps user names to their `Share`. All other users have the default `Share()`."""

    shares: Mapping[str, Share] = param({})

    # The number of a user's unfinished attempts of this kind (map, reduce or commit).
    running = scratch("kind, pool -> tasks", default=0)

    @rule
    @hook
    def pools(self) -> None:
        # The jobs of one user form a pool, which the scheduler treats as a unit.
        self.pool_of <= (row(j, pool=j.user) for j in self.job)

    @rule
    def sharing(self) -> None:
        # Tell the scheduler each user's number of running attempts, minimum and weight. This covers only the kinds of tasks that may start
        # now (`due`). No user has an upper limit.
        self.running <= (row(a, self.pool_of[a], tasks=agg.count()) for a in self.live)
        self.share <= (row(d, p, running=self.running[d.kind, p.pool].tasks, minimum=minimum, weight=weight, most=inf)
                       for d in self.due for p in self.pool_of(d) for minimum, weight in [self.shares.get(p.pool, Share())])
