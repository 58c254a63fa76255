"""Fair sharing among users, with minimum shares (Zaharia et al., EuroSys'10 §2; Hadoop's Fair Scheduler).

A free slot goes to the user who is farthest below their minimum, in proportion to it. If nobody is below, it goes to the user who runs
the fewest tasks for their weight. The jobs of one user run first come, first served. No task is killed to make room.
"""

from __future__ import annotations

from collections.abc import Mapping
from math import inf
from typing import NamedTuple

from bloompy import agg, param, row, rule, scratch
from bloompy_mr.rules.fcfs import Fcfs


class Share(NamedTuple):
    """What a user gets under fair sharing.

    Attributes:
        minimum: so many map slots, and so many reduce slots, go to this user before others get more than their minimum.
        weight: beyond the minimums, a user of weight 2 gets twice as many slots as a user of weight 1.
    """

    minimum: int = 0
    weight: float = 1.0


class Fair(Fcfs):
    """The policy `fair`. `shares` has the `Share` of some users; the others have the default one."""

    shares: Mapping[str, Share] = param({})

    running = scratch("kind, pool -> tasks", default=0)

    @rule
    def pools(self) -> None:
        self.pool_of <= (row(j, pool=j.user) for j in self.job)

    @rule
    def sharing(self) -> None:
        self.running <= (row(a, self.pool_of[a], tasks=agg.count()) for a in self.live)
        self.share <= (row(d, p, running=self.running[d.kind, p.pool].tasks, minimum=minimum, weight=weight, most=inf)
                       for d in self.due for p in self.pool_of(d) for minimum, weight in [self.shares.get(p.pool, Share())])
