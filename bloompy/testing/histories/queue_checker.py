"""Checks a queue: each element comes out once, and in order. Operations: `enqueue x`, and `dequeue`, which gets None from an empty queue.

The checker needs no search, because it looks for a few patterns that a correct queue never shows. If all elements are distinct, a history
shows one of these patterns if and only if it is not linearizable.

A dequeue of unknown outcome may have removed an element that never came out. Every pattern needs such an element to stay for long, and an
older element fits at least as many patterns as a newer one. So we assume that the earliest of these dequeues took the oldest elements.

Source: T. Henzinger, A. Sezgin, V. Vafeiadis, "Aspect-Oriented Linearizability Proofs", CONCUR 2013.
"""

from __future__ import annotations

import math
from bisect import bisect_left, bisect_right
from collections import Counter
from typing import Any

from attrs import define, field

from bloompy.base.human_readable_text import counted
from bloompy.errors import HistoryError
from bloompy.sim.vacuity.discarded_verdicts import must_use
from bloompy.testing.histories.history import History
from bloompy.testing.histories.operation import Operation, end_of, literal
from bloompy.testing.histories.result import Result, Violation, result_of
from bloompy.testing.histories.weak_history_detection import CoverageGap, coverage_of, no_effects, no_reads


@must_use
def check_queue(history: History, *, fifo: bool = True, drained: bool = False) -> Result:
    """Check that a queue keeps its elements in order, and does not lose, repeat or invent any.

    Kinds of violations:

    - "phantom": an element came out that nobody had enqueued.
    - "duplicated": an element came out more often than it went in.
    - "lost": an element never came out. This is checked only with `drained`.
    - "order": an element came out before an older one.
    - "not empty": a dequeue found nothing, but the queue was never empty while it ran.

    Args:
        history: a history with the operations `enqueue x` and `dequeue`.
        fifo: whether the order matters. If so, each element may be enqueued only once. If not, a dequeue may return any element, or none.
        drained: whether the queue must be empty at the end.

    Raises:
        HistoryError: if the order matters, but an element was enqueued twice.
    """
    return _QueueLog(history).check(fifo, drained)


@define
class _QueueLog:
    """The enqueues and dequeues of a history, and the checks on them. Call `check` once.

    Attributes:
        history: the history to check.
        enqueued: the enqueues of each element, without the failed ones.
        dequeued: the dequeues that returned each element.
        unknown: the dequeues of unknown outcome. Each may have removed any one element.
        empty: the dequeues that found the queue empty.
        removals: for each element, the first dequeue that returned it, or else the one of unknown outcome that we assume took it.
        violations: the mistakes found so far.
    """

    history: History
    enqueued: dict[Any, list[Operation]] = field(factory=dict)
    dequeued: dict[Any, list[Operation]] = field(factory=dict)
    unknown: list[Operation] = field(factory=list)
    empty: list[Operation] = field(factory=list)
    removals: dict[Any, Operation] = field(factory=dict)
    violations: list[Violation] = field(factory=list)

    def check(self, fifo: bool, drained: bool) -> Result:
        """Run the checks that the arguments of `check_queue` ask for, and return the result."""
        self._index_history()
        self._check_counts()
        if drained:
            self._check_losses()
        if fifo:
            self._find_removals()
            self._check_order()
            self._check_empty_dequeues()
        counts = {"enqueued": sum(map(len, self.enqueued.values())), "dequeued": sum(map(len, self.dequeued.values()))}
        scope = coverage_of("check_queue", self.history, self._gap(), functions=["enqueue", "dequeue"])
        return result_of("correct as a queue", self.violations, self.history, counts, scope)

    def _gap(self) -> CoverageGap | None:
        """Return the reason why this history could not reveal a bug, or None if it could."""
        if self.dequeued:
            return None
        if self.empty:
            return no_effects("no dequeue returned an element")
        return no_reads("no dequeue was answered", "let the clients dequeue, too")

    def _report(self, kind: str, text: str, *operations: Operation) -> None:
        self.violations.append(Violation(kind, text, operations))

    def _index_history(self) -> None:
        """Fill `enqueued`, `dequeued`, `unknown` and `empty` from the history."""
        for operation in self.history:
            if operation.status == "fail":
                continue
            if operation.function == "enqueue":
                self.enqueued.setdefault(operation.argument, []).append(operation)
            elif operation.function == "dequeue" and operation.unknown:
                self.unknown.append(operation)
            elif operation.function == "dequeue" and operation.result is None:
                self.empty.append(operation)
            elif operation.function == "dequeue":
                self.dequeued.setdefault(operation.result, []).append(operation)

    def _check_counts(self) -> None:
        """Report each element that was dequeued more often than it had been enqueued at that point."""
        for element, dequeues in self.dequeued.items():
            beginnings = [enqueue.invoked for enqueue in self.enqueued.get(element, [])]
            evidence = tuple(dequeues)
            for i, dequeue in enumerate(sorted(dequeues, key=end_of)):
                enqueues_begun = bisect_left(beginnings, end_of(dequeue))
                if not enqueues_begun:
                    self._report("phantom", f"{dequeue}, but nobody had enqueued {literal(element)}", dequeue)
                elif i >= enqueues_begun:
                    times = f"came out {counted(i + 1, 'time')}, but went in {counted(enqueues_begun, 'time')}"
                    self.violations.append(Violation("duplicated", f"{literal(element)} {times}: {dequeue}", evidence))

    def _check_losses(self) -> None:
        """Report elements that went in and never came out, unless the dequeues of unknown outcome can account for them."""
        remaining: Counter[Any] = Counter()
        for element, enqueues in self.enqueued.items():
            certain = [enqueue.invoked for enqueue in enqueues if enqueue.ok]
            ends = sorted(map(end_of, self.dequeued.get(element, [])))
            # Enqueues of unknown outcome must have supplied the dequeues that ended before enough certain ones had begun.
            shortfalls = (count - bisect_left(certain, end) for count, end in enumerate(ends, 1))
            supplied = min(max([0, *shortfalls]), len(enqueues) - len(certain))
            remaining[element] = len(certain) + supplied - len(ends)
        lost = [element for element, count in remaining.items() if count > 0]
        lost_count = sum(remaining[element] for element in lost)  # Without `fifo`, an element may have gone in several times.
        if lost_count > len(self.unknown):  # Each dequeue of unknown outcome may have removed one element.
            perhaps = f" ({counted(len(self.unknown), 'dequeue')} of unknown outcome may have taken one each)" if self.unknown else ""
            shown = ", ".join(map(literal, lost[:5])) + (", …" if len(lost) > 5 else "")
            text = f"{counted(lost_count, 'element')} went in, but never came out{perhaps}: {shown}"
            self._report("lost", text, *(self.enqueued[element][0] for element in lost))

    def _find_removals(self) -> None:
        """Fill `removals`."""
        for element, enqueues in self.enqueued.items():
            if len(enqueues) > 1:
                raise HistoryError(f"{literal(element)} was enqueued twice", hint="enqueue each element once, or check with fifo=False")
        self.removals = {element: dequeues[0] for element, dequeues in self.dequeued.items()}
        missing = (enqueue.argument for enqueue in self._certain_enqueues() if enqueue.argument not in self.dequeued)
        self.removals.update(zip(missing, self.unknown, strict=False))

    def _certain_enqueues(self) -> list[Operation]:
        """Return the `ok` enqueues, in the order in which they ended."""
        return sorted((enqueue for (enqueue,) in self.enqueued.values() if enqueue.ok), key=end_of)

    def _stays_until(self, enqueue: Operation) -> float:
        """Return the position up to which the element of `enqueue` was certainly not removed."""
        removal = self.removals.get(enqueue.argument)
        return math.inf if removal is None else removal.invoked

    def _check_order(self) -> None:
        """Report each element that came out while an older element was certainly still in the queue.

        An element is older if its enqueue ended before the other enqueue began. We visit the dequeued elements in the order of their
        enqueues, so the set of older elements only grows.
        """
        dequeued_elements = [element for element in self.dequeued if element in self.enqueued]
        dequeued_elements.sort(key=lambda element: self.enqueued[element][0].invoked)
        enqueues_by_end = self._certain_enqueues()
        older_count = 0  # How many of `enqueues_by_end` are older than the current element.
        last_to_leave: Operation | None = None  # The enqueue of the older element that stayed longest.
        for element in dequeued_elements:
            (enqueue,) = self.enqueued[element]
            dequeue = min(self.dequeued[element], key=end_of)
            while older_count < len(enqueues_by_end) and enqueues_by_end[older_count].precedes(enqueue):
                older = enqueues_by_end[older_count]
                if last_to_leave is None or self._stays_until(older) > self._stays_until(last_to_leave):
                    last_to_leave = older
                older_count += 1
            if last_to_leave is not None and self._stays_until(last_to_leave) > end_of(dequeue):
                later = self.dequeued.get(last_to_leave.argument, [])[:1]
                fate = f"came out after it: {dequeue}, then {later[0]}" if later else f"never came out: {dequeue}"
                text = f"{literal(last_to_leave.argument)} went in before {literal(element)}, but {fate}"
                self._report("order", text, last_to_leave, enqueue, dequeue, *later)

    def _check_empty_dequeues(self) -> None:
        """Report each dequeue that found nothing, although the queue was certainly never empty while the dequeue ran."""
        # An element was certainly in the queue from the end of its enqueue until its removal began. Merge these stays where they overlap.
        begins: list[int] = []
        ends: list[float] = []
        for enqueue in self._certain_enqueues():
            if ends and end_of(enqueue) <= ends[-1]:
                ends[-1] = max(ends[-1], self._stays_until(enqueue))
            else:
                begins.append(end_of(enqueue))
                ends.append(self._stays_until(enqueue))
        for dequeue in self.empty:
            stays_begun = bisect_right(begins, dequeue.invoked)
            if stays_begun and ends[stays_begun - 1] >= end_of(dequeue):
                self._report("not empty", f"{dequeue}, but the queue was never empty in that time", dequeue)
