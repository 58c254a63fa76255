"""Checks linearizability: whether each operation seems to happen at one moment between its beginning and its end.

A history is linearizable if the operations on each key, taken alone, are linearizable. So the checker splits the history by key, and runs a
`LinearizationSearch` for each key. If a search fails, the checker finds the shortest prefix of that key's history that is not
linearizable. The last answer of that prefix is reported as the wrong one. A *configuration* is one point in the search: the operations that
have taken effect, and the resulting state. A *position* is the index of an event (the beginning or end of an operation) in the history.

Sources: M. Herlihy, J. Wing, "Linearizability", TOPLAS 1990 (locality); A. Horn, D. Kroening, "Faster linearizability checking via
P-compositionality", FORTE 2015.
"""

from __future__ import annotations

import bisect
import time
from collections.abc import Hashable, Mapping, Sequence
from typing import Any, cast

from attrs import define, evolve, field, frozen

from bloompy.base.human_readable_text import counted, printable
from bloompy.sim.vacuity.discarded_verdicts import must_use
from bloompy.testing.histories.history import History, cut
from bloompy.testing.histories.linearization_search import LinearizationOutcome, LinearizationSearch
from bloompy.testing.histories.model_vacuity import gap_of
from bloompy.testing.histories.models import Model
from bloompy.testing.histories.operation import Operation, end_of, literal, seconds, with_answer
from bloompy.testing.histories.result import Result, Violation
from bloompy.testing.histories.sealed_history import Question, SealedHistory
from bloompy.testing.histories.search_budget import SearchBudget
from bloompy.testing.histories.weak_history_detection import coverage_of

CONFIGURATIONS = 1_000_000
"""How many configurations a check may try by default. Reaching this limit takes a few seconds and up to about a gigabyte."""

_FIRST_ROUND = 20_000
"""In the first round, the search of each key may try this many configurations."""
_SHOWN_STATES = 8
"""An explanation lists at most this many possible states."""


@frozen(repr=False)
class Linearizability(Result):
    """The result of `linearizable`.

    For a valid history, it contains an order of the operations. For an invalid history, it contains the first wrong answer.

    Attributes:
        orders: for a valid history, an order in which the operations of each key may have happened.
        key: the key of the wrong answer; None if the keys were not checked separately.
        operation: the operation with the wrong answer.
        prefix: the shortest prefix of the key's history that is not linearizable. It ends where `operation` ends.
        states: the states that were possible just before `operation` ended, as text.
        configurations: how many configurations the search tried.
    """

    orders: Mapping[Any, tuple[Operation, ...]] = field(factory=dict)
    key: Any = None
    operation: Operation | None = None
    prefix: History = field(factory=History)
    states: tuple[str, ...] = ()
    configurations: int = 0

    def __str__(self) -> str:
        """Return the verdict. If the history is not linearizable, add the explanation and a diagram."""
        if self.operation is None:
            return super().__str__()
        picture = self.prefix.timeline([self.operation]).around([self.operation])
        return f"{super().__str__()}\n{picture.text()}"


@must_use
def linearizable(
    history: History, model: Model, *, configurations: int = CONFIGURATIONS, limit_s: float | None = None, partition: bool = True
) -> Linearizability:
    """Check that a history is linearizable, meaning that each operation appears to take effect atomically between its start and its end.

        assert linearizable(recorder.history(), models.register(0))

    Failed operations are ignored, and an operation with an unknown outcome may have taken effect at any time after it started, or not at
    all. The problem is NP-complete, so some histories take a very long time to check. If the search hits one of its limits, it reports the
    verdict "unknown" rather than guessing.

    Args:
        history: the recorded operations.
        model: a specification of how a correct system behaves, such as `models.register()`.
        configurations: the maximum number of configurations to try, where a configuration is a set of completed operations together with
            the resulting state. This also limits the memory for the states, to 500 bytes for each configuration.
        limit_s: the maximum number of seconds to search.
        partition: whether to check each key separately, which is much faster and leads to the same verdict.

    Returns:
        a result that is truthy only if the history was shown to be linearizable. If there is a violation, printing the result explains it.
    """
    if isinstance(history, SealedHistory) and configurations >= CONFIGURATIONS and limit_s is None:
        return cast("Linearizability", history.assume_correct(Question(model, keeps_real_time=True, partition=partition)))
    deadline = None if limit_s is None else time.monotonic() + limit_s
    budget = SearchBudget(configurations, deadline)
    with budget.progress:
        return _LinearizabilityCheck(history, model, budget).run(partition)


def partitions(history: History, model: Model) -> dict[Hashable, list[Operation]]:
    """Group the operations by key, without the failed ones. If any operation touches all keys, return a single group with the key None."""
    by_key: dict[Hashable, list[Operation]] = {}
    for operation in history:
        if operation.status != "fail":
            key = model.key(operation)
            if key is None:
                return {None: [other for other in history if other.status != "fail"]}
            by_key.setdefault(key, []).append(operation)
    return by_key


@define
class _LinearizabilityCheck:
    """One call of `linearizable`. Call `run` once.

    Attributes:
        history: the history to check.
        model: the model. If the keys are checked separately, `run` replaces it with `model.single`, the simpler model for one key.
        budget: the configurations, the memory and the time that remain, for all keys together.
    """

    history: History
    model: Model
    budget: SearchBudget

    def run(self, partition: bool) -> Linearizability:
        """Check the history, with a search for each key if `partition` is true."""
        parts: dict[Hashable, list[Operation]] = partitions(self.history, self.model) if partition else {None: list(self.history)}
        if None not in parts and self.model.single is not None:
            self.model = self.model.single
        result = self._decide(parts)
        return evolve(result, scope=coverage_of("linearizable", self.history, gap_of(parts.values(), self.model)))

    def _decide(self, parts: dict[Hashable, list[Operation]]) -> Linearizability:
        """Search each key, and combine the outcomes. One failed key makes the history invalid, even if other keys are undecided."""
        searches = {key: LinearizationSearch(operations, self.model) for key, operations in parts.items()}
        outcomes = {key: self._first_round(search) for key, search in searches.items()}
        if all(outcome.valid is not False for outcome in outcomes.values()):
            # No key has failed yet, so the undecided searches continue with the rest of the budget.
            outcomes.update((key, self._run(searches[key], self.budget)) for key, outcome in outcomes.items() if outcome.valid is None)
        failed = {key: outcome for key, outcome in outcomes.items() if outcome.valid is False}
        if failed:
            return self._invalid_result(parts, searches, failed)
        tried = sum(outcome.configurations for outcome in outcomes.values())
        undecided = {key: outcome for key, outcome in outcomes.items() if outcome.valid is None}
        if undecided:
            reason = _why_unknown(undecided, len(outcomes), self.budget.limit_text(tried))
            return Linearizability("linearizable", None, (), reason, {}, self.history, configurations=tried)
        orders = {key: outcome.order for key, outcome in outcomes.items()}
        counts = {"operations": len(self.history)}
        return Linearizability("linearizable", True, (), "", counts, self.history, orders=orders, configurations=tried)

    def _first_round(self, search: LinearizationSearch) -> LinearizationOutcome:
        """Run a search with a small part of the budget.

        The limit keeps a hard key from using up the budget before the check finds a violation on an easy key.
        """
        with self.budget.share(_FIRST_ROUND) as budget:
            return self._run(search, budget)

    def _run(self, search: LinearizationSearch, budget: SearchBudget) -> LinearizationOutcome:
        """Run the search of one key. If the key fails, a later Ctrl-C says so."""
        outcome = search.run(budget)
        if outcome.valid is False:
            self.budget.progress.failure_text = lambda: "the history is not linearizable"
        return outcome

    def _invalid_result(
        self,
        parts: dict[Hashable, list[Operation]],
        searches: dict[Hashable, LinearizationSearch],
        failed: dict[Hashable, LinearizationOutcome],
    ) -> Linearizability:
        """Build the result for an invalid history. If several keys failed, the result explains the key with the earliest wrong answer."""
        tried = sum(outcome.configurations for outcome in failed.values())
        # To explain the failure, we must run more searches. They get a separate budget, in proportion to the work so far, and the
        # memory that is left.
        budget = SearchBudget(max(2 * tried, _FIRST_ROUND), self.budget.until_s, self.budget.free_bytes)
        end, is_shortest, key = self._earliest_failure(parts, failed, budget)
        prefix = History(_prefix(parts[key], end))
        (operation,) = (candidate for candidate in prefix if candidate.completed == end)
        if end == _stuck_position(failed[key]) and self._later_results_are_irrelevant(parts[key], end):
            # The finished search has already visited every state that is possible at this point.
            states = searches[key].states_at(failed[key].furthest, budget)
        else:
            states = self._states_before(prefix, operation, budget)
        violations = [Violation("impossible answer", self._explanation(key, operation, states, is_shortest), (operation,))]
        if len(failed) > 1:
            others = "1 other key is" if len(failed) == 2 else f"{len(failed) - 1:,} other keys are"
            violations.append(Violation("more", f"{others} not linearizable either"))
        diagnosis = self.model.diagnose(self.history.until(end))
        violations += [Violation(kind, text) for kind, text in (("possible cause", diagnosis.cause), ("hint", diagnosis.remedy)) if text]
        return Linearizability(
            "linearizable",
            None if diagnosis.doubt else False,
            tuple(violations),
            diagnosis.doubt,
            counts={"operations": len(self.history)},
            history=self.history,
            key=key,
            operation=operation,
            prefix=prefix,
            states=states or (),
            configurations=tried,
        )

    def _earliest_failure(
        self, parts: dict[Hashable, list[Operation]], failed: dict[Hashable, LinearizationOutcome], budget: SearchBudget
    ) -> tuple[int, bool, Hashable]:
        """Find the key whose invalid prefix ends first. Return that end, whether the prefix is certainly the shortest, and the key."""
        earliest_end: int | None = None
        earliest_is_shortest = False
        earliest_key: Hashable = None
        for key in sorted(failed, key=lambda key: _stuck_position(failed[key])):
            stuck = _stuck_position(failed[key])
            # An invalid prefix never ends before the position at which its search got stuck. So the remaining keys cannot be earlier.
            if earliest_end is not None and earliest_end < stuck:
                break
            end, is_shortest = self._shortest_invalid_prefix(parts[key], stuck, budget)
            if earliest_end is None or end < earliest_end:
                earliest_end = end
                earliest_is_shortest = is_shortest
                earliest_key = key
        assert earliest_end is not None
        return earliest_end, earliest_is_shortest, earliest_key

    def _later_results_are_irrelevant(self, operations: list[Operation], end: int) -> bool:
        """Return whether the results that arrived after position `end` have no influence on the search up to `end`.

        They have none if each operation in flight at `end` only observes the state, or only overwrites it.
        The model must classify the operation in the same way with and without its result.
        """
        in_flight = [operation for operation in operations if operation.ok and operation.invoked < end < (operation.completed or 0)]
        properties = (self.model.observes, self.model.overwrites)
        return all(any(holds(operation) and holds(cut(operation, end)) for holds in properties) for operation in in_flight)

    def _shortest_invalid_prefix(self, operations: list[Operation], stuck: int, budget: SearchBudget) -> tuple[int, bool]:
        """Return the position at which the shortest invalid prefix ends, and whether that prefix is certainly the shortest.

        The search of the whole history got stuck at position `stuck`. But that search also used the results of operations that were still
        in flight at `stuck`. The prefix up to `stuck` lacks those results, so it may be linearizable, and the shortest invalid prefix may
        end later.

        Every extension of an invalid prefix is invalid too, so a binary search finds the shortest. If `budget` runs out on the way, a
        shorter prefix may have been missed.
        """
        if self._later_results_are_irrelevant(operations, stuck):
            return stuck, True
        ends = sorted(
            operation.completed
            for operation in operations
            if operation.ok and operation.completed is not None and operation.completed >= stuck
        )
        verdicts: dict[int, bool | None] = {}

        def fails(end: int) -> bool:
            verdicts[end] = LinearizationSearch(_prefix(operations, end), self.model).run(budget).valid
            return verdicts[end] is False

        if fails(ends[0]) or len(ends) == 1:
            return ends[0], None not in verdicts.values()
        # The last end needs no test, because the whole history is known to be invalid.
        first_invalid = ends[bisect.bisect_left(ends, True, 1, len(ends) - 1, key=fails)]
        return first_invalid, None not in verdicts.values()

    def _states_before(self, prefix: History, operation: Operation, budget: SearchBudget) -> tuple[str, ...] | None:
        """Return the states that the other operations of `prefix` can produce just before `operation` ends. None means unknown."""
        others = [cut(other, end_of(operation) - 1) for other in prefix if other is not operation]
        return LinearizationSearch(others, self.model).states_at_the_end(budget)

    def _explanation(self, key: Hashable, operation: Operation, states: tuple[str, ...] | None, is_first: bool) -> str:
        """Describe the wrong answer of `operation`, and the states that were possible when the answer arrived.

        `states` is None if the possible states are unknown. `is_first` says whether this is certainly the first wrong answer.
        """
        when = f"{seconds(operation.start_s)} to {seconds(operation.end_s)}"
        why = "This is the first answer that no order of operations explains" if is_first else "No order of operations explains this answer"
        text = f"{with_answer(operation)} ({when}). {why}."
        if states is None:
            return text
        if not states:
            return f"{text} Other operations saw it take effect, but with another result."
        subject = f"the {self.model.name}" if key is None else literal(key)
        states_text = "; or ".join(states[:_SHOWN_STATES]) + ("; or …" if len(states) > _SHOWN_STATES else "")
        return f"{text} When it arrived, the state of {subject} could only have been: {states_text}"


def _prefix(operations: Sequence[Operation], end: int) -> list[Operation]:
    """Return the operations as they were known at position `end`.

    An operation that was still in flight gets the status `info` (outcome unknown).
    """
    return [cut(operation, end) for operation in operations if operation.invoked <= end]


def _stuck_position(outcome: LinearizationOutcome) -> int:
    """Return the position of the completion at which a failed search got stuck."""
    assert outcome.stuck is not None
    return end_of(outcome.stuck)


def _why_unknown(undecided: Mapping[Hashable, LinearizationOutcome], key_count: int, limit_text: str) -> str:
    """Say how far the search for the first undecided key got. `limit_text` says why it has stopped."""
    key, outcome = next(iter(undecided.items()))
    on_key = "" if key is None else f" on {printable(literal(key))}"
    others = f"; {len(undecided) - 1:,} more of the {key_count:,} keys are undecided" if len(undecided) > 1 else ""
    return (
        f"{limit_text}. It found an order for the first {outcome.furthest:,} of "
        f"{counted(outcome.steps, 'completed operation')}{on_key}{others}. Raise configurations or limit_s, or use more keys"
    )
