"""Estimates how much longer a job would have taken without its speculative attempts.

The estimate assumes that each slow attempt would have continued at its observed rate.
It also assumes that a late map task delays all reduce tasks equally.
It ignores two effects: slow attempts would have kept their slots for longer, and speculative attempts took slots from other jobs.
"""

from __future__ import annotations

from collections.abc import Iterable
from math import inf

from bloompy.runtime.explainer.page_data import Read

type Key = tuple[int, int, int]
"""The key of an attempt: (job, task, attempt number)."""
_FETCHING = 1 / 3
"""The progress of a reduce task when it has fetched the output of all map tasks."""

# Positions of columns in the JobTracker's rows.
_TRACKER = 4  # in `attempt`
_START = 6  # in `attempt`
_SPECULATIVE = 7  # in `attempt`
_FINISH = 4  # in `ended`
_PROGRESS = 5  # in `progress`
_WAITED_UNTIL = 3  # in `waited`
_LAST_SEEN = 1  # in `silent`


def saved_s(read: Read, jobid: int, maps: int, reduces: int) -> float | None:
    """Return how many seconds a successful job saved through speculative attempts.

    Returns:
        The seconds, or inf if a slow attempt made no progress. The result is None if the job had no speculative attempts, or if the
        JobTracker has forgotten them.
    """
    if (jobid, "SPECULATIVE") not in read("states"):
        return None
    done = read("done")
    # A winner is the attempt that completed its task. Task ids below `maps` belong to map tasks.
    winners = [row[:3] for taskid in range(maps + reduces) if (row := done.get((jobid, taskid)))]
    map_winners = [key for key in winners if key[1] < maps]
    reduce_winners = [key for key in winners if key[1] >= maps]
    return _delay_s(read, map_winners, -inf) + _delay_s(read, reduce_winners, _last_end(read, map_winners))


def _last_end(read: Read, attempts: Iterable[Key]) -> float:
    """Return when the last of the attempts ended, or -inf if there are none."""
    ended = read("ended")
    return max((ended[key][_FINISH] for key in attempts), default=-inf)


def _delay_s(read: Read, winners: list[Key], maps_end: float) -> float:
    """Return how much later the map or reduce phase would have ended without speculation.

    `winners` are the attempts that completed the phase's tasks.

    For reduce tasks, `maps_end` is when the last map task ended. For map tasks it is -inf.
    """
    attempts = read("attempt")
    actual_end = _last_end(read, winners)
    delays = (_end_without_speculation(read, key, maps_end) - actual_end for key in winners if attempts[key][_SPECULATIVE])
    return max([0.0, *delays])


def _end_without_speculation(read: Read, winner: Key, maps_end: float) -> float:
    """Return when a task would have ended without `winner`, the speculative attempt that completed it."""
    jobid, taskid, n = winner
    attempts = read("attempt")
    # The slow attempt is the last non-speculative attempt before the winner.
    earlier_keys = ((jobid, taskid, earlier) for earlier in reversed(range(n)))
    slow = next(key for key in earlier_keys if not attempts[key][_SPECULATIVE])
    slow_end = _last_end(read, [slow])
    winner_end = _last_end(read, [winner])
    silent = read("silent").get(attempts[slow][_TRACKER])
    if slow_end < winner_end or (silent and silent[_LAST_SEEN] < winner_end):
        # The slow attempt failed, or its TaskTracker died. Assume that a retry would have started when the slow attempt ended, and would
        # have taken as long as the winner.
        return slow_end + _worked_s(read, winner, winner_end, maps_end)
    done = row[_PROGRESS] if (row := read("progress").get(slow)) else 0.0
    if maps_end > -inf:
        # For a reduce task, count only the progress after fetching, because `_worked_s` omits the wait for map tasks.
        done = (done - _FETCHING) / (1 - _FETCHING)
    return slow_end + _worked_s(read, slow, slow_end, maps_end) * (1 - done) / done if done > 1e-6 else inf


def _worked_s(read: Read, attempt: Key, end: float, maps_end: float) -> float:
    """Return how long an attempt ran until `end`, not counting the time spent waiting for a slot or for map tasks."""
    waited = read("waited").get(attempt)
    assigned_at = read("attempt")[attempt][_START]
    got_slot_at = waited[_WAITED_UNTIL] if waited else -inf
    had_input_at = maps_end if maps_end < end else -inf
    return end - max(assigned_at, got_slot_at, had_input_at)
