"""Checks the `every_history` properties of a model. Each different history is checked once.

Most properties only ask `linearizable` or `sequentially_consistent`. In a large search, a monitor answers for them. A property then sees
only the histories that the monitor cannot vouch for.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING

from bloompy.base.memo_dict import Memo
from bloompy.errors import NothingChecked, UsageError
from bloompy.sim.vacuity.evidence import Ledger, gathering
from bloompy.testing.model_checker.description.callback_errors import CallbackError, call_back
from bloompy.testing.model_checker.description.properties import Property
from bloompy.testing.model_checker.description.view import is_true_answer
from bloompy.testing.model_checker.semantics.client_operations import BLOCK_BITS, BLOCK_MASK
from bloompy.testing.model_checker.semantics.state import State
from bloompy.testing.model_checker.semantics.state_space import StateSpace

if TYPE_CHECKING:
    from bloompy.testing.histories import History, Result
    from bloompy.testing.model_checker.checks.monitor_states import MonitoredHistories

MONITOR_FROM_HISTORIES = 100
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
        self._reply_counts = [0]  # For each history, the number of operations with a reply.
        self._answered: set[int] = set()
        self._replies_in_block = Memo[int, int](lambda no: sum(event.kind in ("ok", "fail") for event in space.histories.blocks[no]))
        self._has_answered_history = False
        self._has_evidence = False  # Whether no further history can change the doubts of the ledger.
        self._monitor_from = 0 if space.model.relaxed else MONITOR_FROM_HISTORIES  # A first search has preceded a second one.
        self._monitors: Memo[int, MonitoredHistories | None] = Memo(self._monitor_for)  # By the position of the property.

    def violation(self, state: State) -> tuple[str, Property] | None:
        """Return a description of what is wrong in the history of a state, and the property that fails. Return None if all hold."""
        try:
            return self._violation(state.history) if self._properties else None
        except CallbackError as raised:
            raised.states = (state,)
            raise

    def all_pass(self, history_numbers: Sequence[int]) -> bool:
        """Return whether the properties hold for all these histories. This is much quicker than `violation` for each."""
        return not self._properties or not any(map(self._violation, self._doubtful(history_numbers)))

    def _doubtful(self, history_numbers: Sequence[int]) -> Sequence[int]:
        """Return those of some histories that a property may have to see."""
        if len(self._verdicts) < self._monitor_from:
            return history_numbers
        doubtful: set[int] = set()
        for position in range(len(self._properties)):
            if (monitor := self._monitors[position]) is None:
                return history_numbers
            doubtful |= monitor.unknown().intersection(history_numbers)
        if not self._has_evidence:
            doubtful |= self._answered_histories().intersection(history_numbers)
        return list(filter(doubtful.__contains__, history_numbers)) if doubtful else ()

    def _violation(self, history_no: int) -> tuple[str, Property] | None:
        if history_no in self._verdicts:
            return self._verdicts[history_no]
        is_evidence = not self._has_evidence and history_no in self._answered_histories()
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

    def _answered_histories(self) -> set[int]:
        """Return the histories so far in which every operation of every client has its reply."""
        counts = self._reply_counts
        replies_in_block = self._replies_in_block
        for split in self._space.histories.splits[len(counts) :]:
            count = counts[split >> BLOCK_BITS] + replies_in_block[split & BLOCK_MASK]
            if count == self._operation_count:
                self._answered.add(len(counts))
            counts.append(count)
        return self._answered

    def _unsure_properties(self, history_no: int) -> Sequence[Property]:
        """Return the properties for which no monitor can vouch in a history."""
        if len(self._verdicts) < self._monitor_from:
            return self._properties
        monitors = self._monitors
        return [prop for i, prop in enumerate(self._properties) if (monitor := monitors[i]) is None or history_no in monitor.unknown()]

    def _monitor_for(self, position: int) -> MonitoredHistories | None:
        # Most models have no clients, so we import these modules on first use.
        from bloompy.testing.histories.sealed_history import sealed_questions
        from bloompy.testing.model_checker.checks.monitor_states import MonitoredHistories

        with gathering():  # A check that ignores its history must not add to the ledger here.
            questions = sealed_questions(self._properties[position].predicate)
        return MonitoredHistories(self._space.histories, questions) if questions else None

    def _check(self, history_no: int, properties: Sequence[Property]) -> tuple[str, Property] | None:
        history = self._space.histories.history(history_no)
        for prop in properties:
            try:
                violation = call_back(prop.title, history_violation, prop, history)
            except CallbackError as raised:
                raised.prop = prop
                raise
            if violation is not None:
                return f"{prop.name}: {violation}", prop
        return None

    def unanswered_errors(self) -> Iterator[NothingChecked]:
        """Yield an error for each property that never saw a reply to every operation. Call this after a complete search."""
        for prop in self._properties:
            if not self._has_answered_history and "no answers" not in prop.allow:
                hint = 'see that each reply has the key of its request; if you intend this, give the property allow="no answers"'
                yield NothingChecked(f"{prop.title} checked too little: in no run do all operations get a reply", hint=hint)


def history_violation(prop: Property, history: History) -> Result | str | None:
    """Ask an `every_history` property. Return None if it holds, and otherwise the failed result of its checker, or a text."""
    from bloompy.testing.histories import HistoryViolation, Result

    try:
        verdict = prop.predicate(history)
    except HistoryViolation as error:  # The property has called `require()`.
        verdict = error.result
    if isinstance(verdict, Result):
        return None if verdict else verdict
    return None if _is_true_verdict(prop, verdict) else "it does not hold"


def _is_true_verdict(prop: Property, verdict: object) -> bool:
    """Convert the answer of a check to a bool. Raise UsageError for an answer that Python takes for true even if the history is wrong."""
    from bloompy.testing.histories import Result

    title = prop.title
    if isinstance(verdict, str | bytes):
        hint = "return the result of the checker itself, or True or False"
        raise UsageError(f"{title} returned the text {verdict!r:.80}, but a text is true whatever it says", hint=hint)
    parts = list(verdict.values()) if isinstance(verdict, Mapping) else verdict
    if isinstance(parts, list | tuple) and any(isinstance(part, Result) and not part for part in parts):
        message = f"{title} returned a {type(verdict).__name__} of results, which is true although one of them fails"
        raise UsageError(message, hint="join the results with `and`, or write all(…) around them")
    return is_true_answer(title, parts, prop.predicate)
