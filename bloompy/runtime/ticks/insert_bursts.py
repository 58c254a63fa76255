"""The part of `calls/overload_policy.py` for a node that its own process has overloaded with inserts, each of which needs a tick.

A timer or a message may pass those inserts only if no rule can notice. Unlike a remote sender, the caller knows that its rows have arrived
when `insert` returns, so a request that anybody sends afterwards must see them. Heartbeats usually concern other collections, and pass.
"""

from __future__ import annotations

from collections.abc import Callable, Set

from bloompy.engine.one_input_machine import InputRules, OneInputMachine
from bloompy.runtime.calls.overload_policy import BACKLOG_S, FEW_WAITING, LOOK_S
from bloompy.runtime.ticks.input_barriers import InputBarriers
from bloompy.runtime.ticks.mailbox import Mailbox


class InsertBursts:
    """Lets timers and messages pass a burst of inserts. Call `watch` before each tick for which many inputs wait.

    Args:
        mailbox, barriers: those of the driver.
        work_time: as in `Driver`.
    """

    def __init__(self, mailbox: Mailbox, barriers: InputBarriers, work_time: Callable[[], float]) -> None:
        self._mailbox = mailbox
        self._barriers = barriers
        self._work_time = work_time
        self._watched_until = 0  # the value of `taken` when ticks have read the inputs that we are watching
        self._turn_until = 0  # its value when the inserts have had as many ticks as the inputs that passed them last time
        self._staged: set[str] = set()  # the collections of the callers' rows in this overload
        self._bookmark: object = None
        self._looked_at = 0.0
        self._pause_s = BACKLOG_S

    def watch(self, machine: OneInputMachine) -> None:
        """Notice an overload, and during one, let the unrelated inputs pass every `LOOK_S`."""
        now = self._work_time()
        if machine.taken >= self._watched_until:
            self._watched_until = machine.taken + machine.waiting_count
            self._staged.clear()
            self._bookmark = None
            self._looked_at = now
            self._pause_s = BACKLOG_S
        elif abs(now - self._looked_at) >= self._pause_s and machine.taken >= self._turn_until:  # The clock may have been set back.
            passed = self._let_pass(machine)
            self._turn_until = machine.taken + 2 * passed
            self._looked_at = self._work_time()
            self._pause_s = LOOK_S

    def _let_pass(self, machine: OneInputMachine) -> int:
        """Move the inputs that are unrelated to those of the callers to the front, and return their number."""
        names = {*machine.queued_timers, *(channel for channel, _ in self._mailbox)}
        if not names:
            return 0
        staged, self._bookmark = machine.staged_collections(self._bookmark)
        self._staged |= staged
        # If each insert makes the node send itself a message, the burst continues with those.
        burst = self._staged | {channel for channel, count in self._mailbox.own_counts().items() if count > FEW_WAITING}
        if not burst or not (unrelated := _unrelated(machine.rules, names, burst)):
            return 0
        passes = [channel in unrelated for channel, rows in self._mailbox for _ in rows]
        self._mailbox.move_to_front(unrelated)
        passed = machine.let_pass(unrelated & machine.queued_timers, passes)
        self._barriers.delay(passed)
        return passed


def _unrelated(rules: InputRules, names: Set[str], burst: Set[str]) -> Set[str]:
    """Return those of some timers and channels that affect no collection which the burst affects, or any input that must wait for it."""
    affected: set[str] = set()
    waiting = burst
    while waiting:
        affected.update(*map(rules.affected_by, waiting))
        waiting = {name for name in names if not affected.isdisjoint(rules.affected_by(name))}
        names = names - waiting
    return names
