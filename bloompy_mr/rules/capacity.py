"""Queues with capacities (Hadoop's Capacity Scheduler).

Each queue is guaranteed a part of the slots. Slots that a queue does not use go to the others in proportion to their guarantees, up to
their limits. The jobs of one queue run first come, first served. No task is killed to make room.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import NamedTuple

from bloompy import agg, param, row, rule, scratch
from bloompy_mr.rules.fcfs import Fcfs

DEFAULT = "default"
"""The queue of users who are in no other one."""
LEAST_WEIGHT = 0.001
"""That of a queue without a guarantee: it gets little but what the others leave."""


class Queue(NamedTuple):
    """A queue of the policy `capacity`.

    Attributes:
        guarantee: the part of all slots, from 0 to 1, that its jobs get if they need it.
        limit: the part that they never exceed, even if slots are idle. It is rounded up to whole slots.
        users: whose jobs go into this queue.
    """

    guarantee: float
    limit: float = 1.0
    users: Collection[str] = ()


def queue_of(user: str, queues: Mapping[str, Queue]) -> str:
    """The name of a user's queue."""
    return next((name for name, queue in queues.items() if user in queue.users), DEFAULT)


def terms(name: str, queues: Mapping[str, Queue], slots: int) -> tuple[float, float, float]:
    """The minimum, weight and limit of a queue. Unless it is declared, the default queue is guaranteed what the others are not."""
    guarantee, limit, _ = queues.get(name) or Queue(max(0.0, round(1 - sum(one.guarantee for one in queues.values()), 9)))
    return round(guarantee * slots, 9), max(guarantee, LEAST_WEIGHT), round(limit * slots, 9)   # 0.07 * 100 is more than 7


class Capacity(Fcfs):
    """The policy `capacity`. `queues` has each `Queue` by its name."""

    queues: Mapping[str, Queue] = param({})

    running = scratch("kind, pool -> tasks", default=0)
    all_slots = scratch("kind -> slots")

    @rule
    def pools(self) -> None:
        self.pool_of <= (row(j, pool=queue_of(j.user, self.queues)) for j in self.job)

    @rule
    def sharing(self) -> None:
        self.running <= (row(a, self.pool_of[a], tasks=agg.count()) for a in self.live)
        self.all_slots <= (row(c, slots=agg.sum(c.slots)) for c in self.capacity)
        # Also for queues in which nothing waits: speculative attempts must keep to the limit, too.
        self.share <= (row(s, pool=pool, running=self.running[s.kind, pool].tasks, minimum=minimum, weight=weight, most=most)
                       for s in self.all_slots for pool in (*self.queues, DEFAULT)
                       for minimum, weight, most in [terms(pool, self.queues, s.slots)])
