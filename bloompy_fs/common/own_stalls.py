"""How long a NameNode or a DataNode has really been running, so that it never counts its own stall as the silence of a peer.

A server notices a stall when its periodic check comes late (`bloompy/base/stalls.py`). It keeps its recent stalls in the table
`_own_stalls`, and subtracts them from every wait. Excusing only the latest stall would not be enough, because a starved server may stall
again before it has read the messages that have piled up.
"""

from __future__ import annotations

from math import inf

from bloompy.base.stalls import judged_until

type Stall = tuple[float, float]
"""When a stall began, and when it ended."""

type OwnStalls = tuple[float, float, tuple[Stall, ...]]
"""The row of `_own_stalls`: the time of the last check, the period of the checks, and the stalls until then, with the latest first."""

NO_STALLS: OwnStalls = (inf, 0.0, ())
"""The row before the first check."""

KEPT_STALLS = 300
"""A server remembers this many stalls. It has been running for at least twice as many periods since those that it has forgotten."""


def after_check(own_stalls: OwnStalls, now: float, period_s: float) -> OwnStalls:
    """Return the row of `_own_stalls` after a periodic check."""
    return now, period_s, _stalls_until(own_stalls, now)[:KEPT_STALLS]


def stalled_s(own_stalls: OwnStalls, since: float, now: float) -> float:
    """Return for how long this server has stalled between `since` and `now`."""
    total_s = 0.0
    for began, ended in _stalls_until(own_stalls, now):
        if ended <= since:
            break
        total_s += ended - max(began, since)
    return total_s


def running_s(own_stalls: OwnStalls, since: float, now: float) -> float:
    """Return for how long this server has been running between `since` and `now`."""
    return now - since - stalled_s(own_stalls, since, now)


def _stalls_until(own_stalls: OwnStalls, now: float) -> tuple[Stall, ...]:
    """Return the recorded stalls, and the one that has just ended if the next check is overdue."""
    checked, period_s, stalls = own_stalls
    if now < checked:
        # The clock was set back. The times that it will now pass again must not be excused.
        return tuple((began, ended) for began, ended in stalls if ended <= now)
    began = judged_until(now, checked, period_s)
    return ((began, now), *stalls) if began < now else stalls
