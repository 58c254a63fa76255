"""The plain Python functions of the scheduler: the order of waiting tasks, and the greedy matching of tasks to TaskTrackers.

`queues.py` groups the waiting tasks into pages of up to 64 tasks, and orders the pages with `rank`.
`fcfs.py` offers pages to TaskTrackers ("trackers"), and passes all offers of a tick to `greedy_matching`.
A pool is a set of jobs that the scheduling policy treats as a unit, such as the jobs of one user.
"""

from __future__ import annotations

from collections.abc import Iterator
from heapq import heapify, heappop, heappush, heapreplace
from typing import Any

from bloompy import aggregate

# The classes of tasks, in the order in which the tasks of one job get slots. LOCAL is a map near its input, and ANY is a map anywhere.
FAILED, LOCAL, ANY, REDUCE, SPECULATIVE = range(5)
PAGE = 64
"""A page of a queue holds the waiting tasks among this many consecutive task numbers."""

type Rank = tuple[int, float, int, int, int, int]
"""The sort key of a page; the page with the lowest rank goes first.

It begins with the job's priority, submission time and number. Then come the class of the tasks, a distance (0 if near the input, otherwise
1), and the page number.
"""


def rank(priority: int, submit: float, jobid: int, taskid: int, kind: str, failed: bool, near: bool) -> Rank:
    """Return the rank of the page that holds a waiting task. `near` says whether the page is for a host that stores the task's input.

    Within a job, tasks that have failed go first, then maps near their input, then other maps, and then reduces.
    """
    if failed:
        task_class = FAILED
    elif kind == "reduce":
        task_class = REDUCE
    else:
        task_class = LOCAL if near else ANY
    return priority, submit, jobid, task_class, 0 if near else 1, taskid // PAGE


def speculative_rank(priority: int, submit: float, jobid: int) -> Rank:
    """Return the rank of a speculative attempt. It comes after all waiting tasks of its job."""
    return priority, submit, jobid, SPECULATIVE, 0, 0


def need(running: int, minimum: float, weight: float) -> tuple[int, float]:
    """Return the sort key of a pool that has `running` tasks. The pool with the lowest key gets the next slot.

    Pools below their `minimum` come first, ordered by `running / minimum`. The other pools follow, ordered by `running / weight`.
    """
    return (0, running / minimum) if running < minimum else (1, running / weight)


@aggregate
def greedy_matching(offers: list[Any]) -> tuple[Any, ...]:
    """Assign tasks to trackers, one at a time. Each slot goes to the pool whose `need` key is the lowest at that moment.

    Only the first pages of each pool are on offer. If a pool has started some tasks and can start no more from these pages, the matching
    ends early. That pool may offer further pages in the next tick, and other pools must not take its slots before then.

    Args:
        offers: tuples (pool, share, rank, jobid, task numbers, held, trackers).
            `share` is the pool's (running tasks, minimum, weight, maximum).
            `held` is True if the job declines these trackers, because it waits for a slot near its input.
            `trackers` has an (excess, name, limit) for each tracker that may get the tasks. A tracker's excess is its number of attempts
            minus its number of slots, so it is negative while slots are free. The tracker gets tasks until its excess reaches the limit.

    Returns:
        a (jobid, taskid, tracker) for each assigned task, and a (jobid, taskid, "") where a held job has declined a slot.
    """
    # The last part of an offer is its trackers. All pools share this dict, so each sees the slots that the others have taken.
    excess = {tracker: tracker_excess for offer in offers for tracker_excess, tracker, _ in offer[-1]}
    shares = dict[str, Any]()
    pages_by_pool = dict[str, dict[Any, list[Any]]]()
    tracker_by_task = dict[tuple[int, int], str]()
    for pool, share, rank, jobid, tasks, held, trackers in offers:
        shares[pool] = share
        pages_by_pool.setdefault(pool, {}).setdefault((rank, jobid, tasks, held), []).extend(trackers)

    # A heap of (need, pool, running tasks, generator that assigns the pool's next task). A sorted list is a valid heap.
    # The first three parts of a share are the arguments of `need`.
    turns = sorted(
        (need(*share[:3]), pool, share[0], _assign_tasks(pages_by_pool[pool], excess, tracker_by_task)) for pool, share in shares.items()
    )
    while turns:
        _, pool, running, assignments = heappop(turns)
        running_at_start, minimum, weight, maximum = shares[pool]
        if running < maximum and next(assignments, False):
            heappush(turns, (need(running + 1, minimum, weight), pool, running + 1, assignments))
        elif running_at_start < running < maximum:
            # The pool whose turn it is has used up its pages. Keep the remaining slots for its next page.
            break
    return tuple((*task, tracker) for task, tracker in tracker_by_task.items())


def _assign_tasks(pages: dict[Any, list[Any]], excess: dict[str, int], tracker_by_task: dict[tuple[int, int], str]) -> Iterator[bool]:
    """Assign the tasks of one pool in the order of rank and task number, and yield True after each assignment.

    Each task goes to the emptiest tracker that is offered the task and has room. This function updates `excess` and `tracker_by_task`.

    Args:
        pages: the trackers that are offered each page, by (rank, jobid, task numbers, held).
        excess: each tracker's current number of attempts minus its number of slots.
        tracker_by_task: the assignments so far, by (jobid, taskid). The tracker "" means that a held job has declined a slot.
    """
    # A task can be on several pages with the same rank, one for each host that stores its input. Each page has a heap of trackers, so each
    # task gets a list of heaps.
    heaps_by_task = dict[Any, list[list[Any]]]()
    for (rank, jobid, tasks, held), trackers in pages.items():
        heapify(trackers)
        # A held job takes none of these slots. One task is enough to find out whether it declines any.
        for taskid in tasks[:1] if held else tasks:
            heaps_by_task.setdefault((rank, jobid, taskid, held), []).append(trackers)

    for (_, jobid, taskid, held), heaps in sorted(heaps_by_task.items()):
        if (jobid, taskid) in tracker_by_task:
            continue
        trackers_with_room = [heap[0] for heap in heaps if _has_room(heap, excess)]
        if not trackers_with_room:
            continue
        _, emptiest_tracker, _ = min(trackers_with_room)
        tracker = "" if held else emptiest_tracker
        tracker_by_task[jobid, taskid] = tracker
        if tracker:
            excess[tracker] += 1
            yield True


def _has_room(heap: list[Any], excess: dict[str, int]) -> bool:
    """Return whether any tracker in a heap of (excess, tracker, limit) has room. If so, the emptiest one is then at the top.

    An entry goes stale when its tracker gets a task; `excess` has the current values. An excess only grows, so a stale entry can only be
    too near the top. It is therefore enough to keep updating the top entry until it is current. Full trackers are removed from the heap.
    In a tie, the lowest name wins.
    """
    while heap:
        excess_in_heap, tracker, limit = heap[0]
        if excess[tracker] >= limit:
            heappop(heap)
        elif excess[tracker] > excess_in_heap:
            heapreplace(heap, (excess[tracker], tracker, limit))
        else:
            return True
    return False
