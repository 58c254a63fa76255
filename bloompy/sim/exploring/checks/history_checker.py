"""Checks the `every_history` properties of a model. Each different history is checked once.

Most properties only ask `linearizable`. In a large search, a monitor answers for them, and a property sees only the histories that the
monitor cannot vouch for.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from bloompy.base.memo_dict import Memo
from bloompy.errors import NothingChecked, UsageError
from bloompy.sim.exploring.properties import Property
from bloompy.sim.exploring.semantics.state import State
from bloompy.sim.exploring.semantics.state_space import StateSpace
from bloompy.sim.exploring.view import is_true_answer
from bloompy.sim.search.evidence import Ledger, gathering

if TYPE_CHECKING:
    from bloompy.sim.exploring.checks.monitored_histories import MonitoredHistories

MONITOR_FROM_HISTORIES = 300
"""The properties see at least this many histories themselves. That reveals most mistakes in their models."""


class HistoryChecker:
    """Checks the history of each state.

    Attributes:
        ledger: what the checkers have looked at, in all those histories together in which every operation has its reply.
            A checker complains about a weak history only if all of these were weak.

    Raises:
        UsageError: there are properties, but no clients.
    """

    def __init__(self, space: StateSpace, properties: Sequence[Property]) -> None:
        self._space = space
        self._properties = properties
        self._operation_count = sum(len(automaton.script.operations) for automaton in space.automata if automaton.script is not None)
        if properties and not self._operation_count:
            raise UsageError(f"{properties[0].title} has no history to check", hint="call model.client(address, operations, ask)")
        self.ledger = Ledger()
        self._verdicts: dict[int, tuple[str, Property] | None] = {}  # Only the histories that a property has seen.
        self._passed_count = 0  # The histories with lower numbers are known to pass.
        self._reply_counts = [0]  # For each history, the number of operations with a reply.
        self._replies_in_block = Memo[int, int](lambda no: sum(event.kind in ("ok", "fail") for event in space.histories.blocks[no]))
        self._has_answered_history = False
        self._has_evidence = False  # Whether no further history can change the warnings of the ledger.
        self._monitors: Memo[int, MonitoredHistories | None] = Memo(self._monitor_for)  # By the position of the property.

    def violation(self, state: State) -> tuple[str, Property] | None:
        """Return a description of what is wrong in the history of a state, and the property that fails. Return None if all hold."""
        return None if not self._properties or state.history < self._passed_count else self._violation(state.history)

    def all_pass(self) -> bool:
        """Return whether all histories pass that any step has led to so far. A search then need not look at the histories of its states."""
        count = len(self._space.histories)
        while self._properties and self._passed_count < count:
            self._passed_count = self._next_doubtful(self._passed_count, count)
            if self._passed_count < count:
                try:
                    if self._violation(self._passed_count) is not None:
                        return False
                except Exception:  # `violation` raises this again, if the search comes to a state with this history.
                    return False
                self._passed_count += 1
        return True

    def _next_doubtful(self, begin: int, end: int) -> int:
        """Return the first history from `begin` on that a property may have to see, or `end` if there is none before `end`."""
        if len(self._verdicts) < MONITOR_FROM_HISTORIES:
            return begin
        monitors = [monitor for position in range(len(self._properties)) if (monitor := self._monitors[position]) is not None]
        if len(monitors) < len(self._properties):
            return begin
        self._count_replies()
        wanted_replies = -1 if self._has_evidence else self._operation_count
        for history_no in range(begin, end):
            if self._reply_counts[history_no] == wanted_replies:
                return history_no
            for monitor in monitors:
                if not monitor.vouches(history_no):
                    return history_no
        return end

    def _violation(self, history_no: int) -> tuple[str, Property] | None:
        if history_no in self._verdicts:
            return self._verdicts[history_no]
        is_evidence = not self._has_evidence and self._is_answered(history_no)
        unsure = self._properties if is_evidence else self._unsure_properties(history_no)
        if not unsure:
            return None
        with gathering(self.ledger if is_evidence else None):
            verdict = self._verdicts[history_no] = self._check(history_no, unsure)
        if is_evidence:
            self._has_answered_history = True
            # A property without a monitor may call another checker for a later history, so the ledger must then see them all.
            has_applied = all(tally.applied for tally in self.ledger.tallies.values())
            self._has_evidence = has_applied and not self._unsure_properties(history_no)
        return verdict

    def _is_answered(self, history_no: int) -> bool:
        """Return whether every operation of every client has its reply in a history."""
        self._count_replies()
        return self._reply_counts[history_no] == self._operation_count

    def _count_replies(self) -> None:
        """Count the replies in the histories that are new."""
        counts = self._reply_counts
        for earlier_history, block in self._space.histories.splits[len(counts) :]:
            counts.append(counts[earlier_history] + self._replies_in_block[block])

    def _unsure_properties(self, history_no: int) -> Sequence[Property]:
        """Return the properties for which no monitor can vouch in a history."""
        if len(self._verdicts) < MONITOR_FROM_HISTORIES:
            return self._properties
        monitors = self._monitors
        return [prop for i, prop in enumerate(self._properties) if (monitor := monitors[i]) is None or not monitor.vouches(history_no)]

    def _monitor_for(self, position: int) -> MonitoredHistories | None:
        # Most models have no clients, so we import these modules on first use.
        from bloompy.sim.exploring.checks.monitored_histories import MonitoredHistories
        from bloompy.testing.histories.sealed_history import linearizability_questions

        with gathering():  # A check that ignores its history must not add to the ledger here.
            questions = linearizability_questions(self._properties[position].holds)
        return MonitoredHistories(self._space.histories, questions) if questions else None

    def _check(self, history_no: int, properties: Sequence[Property]) -> tuple[str, Property] | None:
        from bloompy.testing.histories import HistoryViolation, Result

        history = self._space.histories.history(history_no)
        for prop in properties:
            try:
                verdict = prop.holds(history)
            except HistoryViolation as error:  # The property has called `require()`.
                verdict = error.result
            if isinstance(verdict, Result):
                if not verdict:
                    return f"{prop.name}: {verdict}", prop
            elif not is_true_answer(prop.title, verdict):
                return f"{prop.name}: it does not hold", prop
        return None

    def unanswered_errors(self) -> Iterator[NothingChecked]:
        """Yield an error for each property that never saw a reply to every operation. Call this after a complete search."""
        for prop in self._properties:
            if not self._has_answered_history and "no answers" not in prop.allow:
                hint = 'see that each reply has the key of its request; if you intend this, give the property allow="no answers"'
                yield NothingChecked(f"{prop.title} checked too little: in no run do all operations get a reply", hint=hint)
