"""`WorkerPool`: lets worker processes make the coming runs of a campaign, and hands out their results in the order of the runs."""

from __future__ import annotations

import signal
from collections.abc import Mapping
from itertools import chain
from multiprocessing.connection import wait
from typing import Any

from attrs import evolve

from bloompy.base.runner_signals import is_timeout
from bloompy.testing.fault_search.parallel.shared_state import SharedState
from bloompy.testing.fault_search.parallel.worker_channel import Reply
from bloompy.testing.fault_search.parallel.worker_process import Worker
from bloompy.testing.fault_search.run_plans import SAME_WEIGHTS_RUNS, RunPlans
from bloompy.testing.fault_search.running import Plan, Test


class WorkersUnusable(Exception):
    """The workers cannot go on, so the campaign must make its runs itself. The message says why."""


class WorkerPool:
    """The worker processes of a campaign. Call `start`, and in any case `end`.

    Each worker has at most one run at a time. So the parent never sends to a worker that is itself sending, which could block both.

    Args:
        plans: the plans of the campaign.
        patience_s: the pool gives up if no worker answers for this long. A forked process can wait for ever for an inherited lock.
    """

    def __init__(self, plans: RunPlans, patience_s: float) -> None:
        self._plans = plans
        self._patience_s = patience_s
        self._workers: list[Worker] = []
        self._running: dict[Worker, int] = {}  # The number of each busy worker's run.
        self._submitted: dict[int, Plan] = {}  # By the number of the run: the plans that are running or have a reply.
        self._replies: dict[int, Reply] = {}  # By the number of the run.

    def start(self, count: int, test: Test, options: Mapping[str, Any], state: SharedState | None) -> None:
        """Fork `count` workers. `Worker` describes the other arguments.

        Raises:
            WorkersUnusable: the system cannot start so many processes.
        """
        # Ctrl-C must wait until the list has the new worker, and until the worker has left the caller's code.
        previous_mask = signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGINT})
        try:
            for _ in range(count):
                self._workers.append(Worker(test, options, state, self._workers))
        except OSError as error:
            raise WorkersUnusable(f"no other process could be started: {error}") from error
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, previous_mask)

    def end(self) -> None:
        """Kill all workers."""
        previous_mask = signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGINT})
        try:
            while self._workers:
                self._workers.pop().end()
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, previous_mask)

    def reply_for(self, plan: Plan) -> Reply:
        """Return a worker's report of the campaign's next run. While waiting for it, keep the other workers busy with later runs.

        Raises:
            WorkersUnusable: a worker has died, hangs, or has met a side effect.
        """
        number = self._plans.taken - 1
        try:
            return self._await_reply(number, plan)
        except BaseException as error:
            if is_timeout(error):
                note = next((worker.stop_run() for worker, running in self._running.items() if running == number), "")
                error.add_note(note or f"The test timed out while the search was waiting for a worker's run with seed {plan.seed}.")
            raise

    def _await_reply(self, number: int, plan: Plan) -> Reply:
        while True:
            if (reply := self._replies.pop(number, None)) is not None and _is_same_run(self._submitted.pop(number), plan, reply):
                return reply
            self._feed_idle_workers(plan)
            self._collect_replies()
            # For an early run it is better to wait: the replies may give the true plan of the next run, which must come before guesses.
            if self._plans.is_past_early_runs:
                self._feed_idle_workers(plan)

    def _feed_idle_workers(self, next_plan: Plan) -> None:
        """Give each idle worker the earliest run that nobody has begun. Known plans come first, because a guessed run may be in vain."""
        idle = [worker for worker in self._workers if worker not in self._running]
        next_number = self._plans.taken - 1
        for number in chain([next_number], self._plans.planned_numbers, range(next_number, next_number + SAME_WEIGHTS_RUNS)):
            if not idle:
                return
            if number in self._submitted:
                continue
            plan = next_plan if number == next_number else self._plans.guess(number)
            if plan is not None:
                worker = idle.pop()
                try:
                    worker.submit(plan)
                except Exception as error:
                    raise WorkersUnusable(f"a plan could not be sent to a worker process: {error}") from error
                self._running[worker] = number
                self._submitted[number] = plan

    def _collect_replies(self) -> None:
        """Wait until at least one worker has finished its run, and store the replies."""
        ready = wait([worker.channel.connection for worker in self._running], self._patience_s)
        if not ready:
            raise WorkersUnusable(f"no worker process answered for {self._patience_s:.0f} s")
        for worker in [worker for worker in self._running if worker.channel.connection in ready]:
            number = self._running.pop(worker)
            try:
                reply: Reply = worker.channel.receive()
            except Exception as error:
                raise WorkersUnusable(f"a worker process died in the run with seed {self._submitted[number].seed}") from error
            if reply.verdict == "side effect":
                raise WorkersUnusable(reply.detail)
            self._replies[number] = reply


def _is_same_run(guess: Plan, plan: Plan, reply: Reply) -> bool:
    """Return whether the true plan would give the run that a worker has made with a guessed plan."""
    if guess is plan:
        return True
    assert plan.aim is not None
    if _without_weights_and_shares(guess) != _without_weights_and_shares(plan):
        return False
    return all(reply.focus[kind][channel].acts_like(share) for kind, shares in plan.aim.focus.items() for channel, share in shares.items())


def _without_weights_and_shares(plan: Plan) -> tuple[Plan, list[tuple[str, str]]]:
    """Return the parts of a plan that a guess must have exactly right. The second part lists the focused kinds of faults and channels."""
    assert plan.aim is not None
    focused = [(kind, channel) for kind, shares in plan.aim.focus.items() for channel in shares]
    return evolve(plan, aim=evolve(plan.aim, weights=None, focus={})), focused
