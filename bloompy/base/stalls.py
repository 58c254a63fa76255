"""How our servers tell a slow peer from a dead one. The log, the NameNode and the JobTracker all follow the same two rules.

1. A timeout follows the stalls that a node has really observed (`lengthened_timeout_s`), and returns to normal as they fade.
2. A node never counts its own stall as the silence of a peer (`judged_until`).

A program lists the timeouts that it has lengthened in a table with the name `LENGTHENED_TIMEOUT`, so that operators can see them.
"""

from __future__ import annotations

TOLERATED_STALLS = 4
"""A node waits for an unresponsive peer this many times as long as a recent stall has lasted."""

LENGTHENED_TIMEOUT = "_lengthened_timeout"
"""The name of a table `peer: str -> seconds: float`, which has a row only while a node waits longer than usual for `peer`.

`peer` is a phrase such as "the leader" or "DataNode d1".
"""

TICKED_BY_HAND = "_ticked_by_hand"
"""The name of a table `method: str`, which gets a row when a test calls `tick()` on its program, or on a program that has it as a module.

Such a test lets time pass with one jump of the clock, which the rules must not take for a stall.
"""


def lengthened_timeout_s(usual_s: float, stall_s: float, limit_s: float) -> float:
    """Return how long to wait for a peer after a stall of `stall_s`. It is never less than `usual_s`, even if `limit_s` is."""
    return max(usual_s, min(TOLERATED_STALLS * stall_s, limit_s))


def judged_until(now: float, previous_check: float, period_s: float) -> float:
    """Return the time up to which a periodic check may count a peer's silence.

    A check that comes late means that this node has stalled. Its timers fire before it reads its sockets, so it can't know yet what its
    peers have sent meanwhile. The next check will know.
    """
    return min(now, previous_check + 2 * period_s)
