"""The calls of one job, and which of them each of its tasks runs.

A task is not tied to a call. It takes the next one that waits, so calls start in their order. A job may have fewer tasks than calls, and
a task whose calls were short then takes further ones. It can only take *spare* calls, so that one is left for each task that has not
started. In a job with a task for each call, nothing is shared.

Long calls must not wait for a task while a slot is free. So calls move to another job once all tasks have started, or the batch stalls.
"""

from __future__ import annotations

import threading
import time
from collections import deque
from collections.abc import Iterable
from statistics import fmean

from attrs import define

from bloompy_mr.executor.call_state import CallState

START_S = 2.0
"""A batch is stalled if none of its tasks has started after this time."""
STALL_S = 0.5
"""It is also stalled if no task has taken a call for this long."""


@define
class _Task:
    """A task that has started.

    Attributes:
        call: its latest call, or None if none was left for it.
        turn: how many calls it has taken.
        is_closed: whether `call` is its last one.
    """

    call: CallState | None
    turn: int = 1
    is_closed: bool = False


class CallBatch:
    """Hands the calls of a job to its tasks. This class is thread-safe.

    Args:
        keeps_calls: whether a call that has a task stays even if the batch stalls. This limits how often a call can move.

    Attributes:
        calls: all calls that share the job's fate.
        task_numbers: the numbers by which the tasks identify themselves, in the order of the tasks.
        created: the `time.monotonic()` of the batch's creation.
    """

    def __init__(self, calls: Iterable[CallState], task_numbers: range, keeps_calls: bool = False) -> None:
        self.calls = list(calls)
        self.task_numbers = task_numbers
        self.created = time.monotonic()
        self._waiting = deque(self.calls)
        self._started: dict[int, _Task] = {}
        self._stalls_at = self.created + START_S
        self._keeps_calls = keeps_calls
        self._has_short_calls = False
        self._lock = threading.Lock()

    def call_for(self, task_number: int, turn: int) -> CallState | None:
        """Return the call that a task shall run, or None. A repeated request never takes another call, so a worker may resend it.

        Args:
            turn: 1 for the task's first call, 2 for its second, and so on. Turn 0 asks for its latest call, and makes that its last one.
                Retries and speculative attempts ask like this. So all failures of a task are those of one call, and an attempt that
                wins can't get another one killed in the middle of a different call.
        """
        with self._lock:
            if task_number not in self._started:
                self._started[task_number] = _Task(self._take(keep=0))
            task = self._started[task_number]
            self._has_short_calls |= turn > 1
            if turn == 0:
                task.is_closed = True
            elif turn == task.turn + 1 and not task.is_closed and (following := self._take(keep=self.unstarted_tasks)):
                task.call = following
                task.turn = turn
            return task.call if turn in (0, task.turn) else None

    def _take(self, keep: int) -> CallState | None:
        """Return the next call that was not cancelled, but leave `keep` calls waiting."""
        while len(self._waiting) > keep:
            if not (call := self._waiting.popleft()).over:
                self._stalls_at = time.monotonic() + STALL_S
                return call
        return None

    def latest_call_of(self, taskid: int) -> CallState | None:
        """Return the call that the job's task `taskid` has taken last, if any."""
        task = self._started.get(self.task_numbers[taskid])
        return task.call if task else None

    @property
    def unstarted_tasks(self) -> int:
        """How many tasks have not asked for a call yet."""
        return len(self.task_numbers) - len(self._started)

    @property
    def has_spare_calls(self) -> bool:
        """Whether more calls wait than tasks."""
        return len(self._waiting) > self.unstarted_tasks

    @property
    def needs_another_job(self) -> bool:
        """Whether calls could be waiting here while a slot is free."""
        return len(self._waiting) > self._count_kept_calls()

    def _count_kept_calls(self) -> int:
        if time.monotonic() < self._stalls_at:
            return len(self._waiting) if self.unstarted_tasks else 0
        # After short tasks, the JobTracker sends further ones ahead, and these are now stuck behind long calls at their TaskTracker.
        return 0 if self._has_short_calls and not self._keeps_calls else self.unstarted_tasks

    def release_calls(self) -> tuple[list[CallState], float]:
        """Remove the calls that need another job. Return them, and how many of them a task will probably run."""
        with self._lock:
            released = list[CallState]()
            for _ in range(len(self._waiting) - self._count_kept_calls()):
                self._waiting.pop()
                released.append(self.calls.pop())  # Both end with the same calls.
            is_stalled = time.monotonic() >= self._stalls_at
            calls_per_task = 1.0 if is_stalled or not self._started else fmean(task.turn for task in self._started.values())
            return released[::-1], calls_per_task
