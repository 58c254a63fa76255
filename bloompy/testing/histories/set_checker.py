"""Checks a set that only grows: after an element was added, each read must contain it exactly once.

The operations are `add x`, and `read`, which returns all elements. Jepsen's checkers `set` and `set-full` check the same property.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import Counter
from collections.abc import Iterable
from itertools import groupby
from typing import Any

from attrs import define, field

from bloompy.base.human_readable_text import time_text
from bloompy.sim.vacuity.discarded_verdicts import must_use
from bloompy.testing.histories.history import History
from bloompy.testing.histories.operation import Operation, literal
from bloompy.testing.histories.result import Result, Violation, result_of
from bloompy.testing.histories.weak_history_detection import CoverageGap, coverage_of, no_effects, no_reads


@define
class _SetElement:
    """The operations that concern one element of the set.

    Attributes:
        adds: the operations that added the element, or may have added it.
        reads: the reads that returned the element.
    """

    adds: list[Operation] = field(factory=list)
    reads: list[Operation] = field(factory=list)

    @property
    def known(self) -> int | None:
        """The position in the history after which the element is certainly in the set.

        This is where the first successful add or read of the element ended. It is None if no add or read succeeded.
        """
        operations = (*self.adds, *self.reads)
        return min((operation.completed for operation in operations if operation.ok and operation.completed is not None), default=None)


@must_use
def check_set(history: History, *, linearizable: bool = False) -> Result:
    """Check that each read contains every element that was added or seen before the read began.

    Kinds of violations:

    - "lost": an element is missing from a read, and from all later reads.
    - "stale": an element is missing from a read, but a later read has it.
    - "phantom": a read contains an element that nobody had added.
    - "duplicated": a read contains an element more than once.
    - "order": no single order of the additions fits all reads.

    The result also counts the elements that were added after the last read began ("never read").

    Args:
        history: a history with the operations `add x` and `read`.
        linearizable: whether the history must be linearizable, which rules out "stale" and "order". With False, an element may appear
            late.
    """
    elements, violations = _index_elements(history)
    reads = [operation for operation in history if operation.function == "read" and operation.ok]
    beginnings = [read.invoked for read in reads]
    never_read = 0
    stale = 0
    for element, record in elements.items():
        present_since = record.known
        if present_since is None:
            continue
        later = range(bisect_right(beginnings, present_since), len(reads))
        if not later and not record.reads:
            never_read += 1
        # A read is identified by the position at which it began.
        reads_with_element = {read.invoked for read in record.reads}
        missing_from = next((reads[i] for i in later if beginnings[i] not in reads_with_element), None)
        last_seen = max([present_since, *((read.completed or 0) for read in record.reads)])
        if beginnings and beginnings[-1] > last_seen:
            lost_in = reads[bisect_right(beginnings, last_seen)]
            read_text = f"the read of {lost_in.process} at {time_text(lost_in.start_s)}"
            text = f"{_evidence_of_presence(element, record, present_since)}, but is missing from {read_text}, and from all later ones"
            violations.append(Violation("lost", text, (*record.adds[:1], lost_in)))
        elif missing_from is not None:
            stale += 1
            if linearizable:
                read_text = f"the read of {missing_from.process} at {time_text(missing_from.start_s)}"
                text = f"{_evidence_of_presence(element, record, present_since)}, but is missing from {read_text}"
                violations.append(Violation("stale", text, (*record.adds[:1], missing_from)))
    if linearizable and not violations:
        violations += _order_violations(elements, reads)
    counts = {"elements": len(elements), "reads": len(reads), "never read": never_read, "stale": stale}
    scope = coverage_of("check_set", history, _gap(reads), functions=["add", "read"])
    return result_of("correct as a set", violations, history, counts, scope)


@must_use
def check_final_set(history: History) -> Result:
    """Check that the last read contains all elements that were added before it began, and no element that nobody added.

    Kinds of violations: "lost", "phantom", "duplicated". If nothing was read, the result is unknown.

    Args:
        history: a history with the operations `add x` and `read`.
    """
    reads = [operation for operation in history if operation.function == "read" and operation.ok]
    scope = coverage_of("check_final_set", history, _gap(reads[-1:]), functions=["add", "read"])
    if not reads:
        return Result("correct as a set", None, unknown="the history has no read", history=history, scope=scope)
    final = reads[-1]
    elements, violations = _index_elements(
        history.where(lambda operation: operation.function == "add" or operation.invoked == final.invoked)
    )
    for record in elements.values():
        added = [add for add in record.adds if add.precedes(final)]
        if added and not record.reads:
            violations.append(
                Violation("lost", f"{literal(added[0].argument)} was added, but is missing from the last read", (added[0], final))
            )
    # Count the elements that the read contains although their add was never acknowledged.
    recovered = sum(bool(record.reads) and not any(add.ok for add in record.adds) for record in elements.values())
    counts = {"elements": len(elements), "read": len(list(_members(final.result))), "unknown and read": recovered}
    return result_of("correct as a set", violations, history, counts, scope)


def _order_violations(elements: dict[Any, _SetElement], reads: list[Operation]) -> list[Violation]:
    """Return a violation unless the history is linearizable. Call this only if it has no phantom, lost or stale element.

    The set only grows, so the sizes of the reads fix a sequence of stages: the elements that are new in a read are added, and then come
    all reads of that size. The history is linearizable if no operation ends before one of an earlier stage has begun.
    """
    # Each stage has the operations that must happen in it, and those that can't happen earlier. Of several additions of one element,
    # only one must happen in the stage, and the one that began first is the best choice.
    stages: list[tuple[list[Operation], list[Operation]]] = []
    present: set[Any] = set()
    previous: Operation | None = None
    contents = sorted(((list(_members(read.result)), read) for read in reads), key=lambda content: len(content[0]))
    for _, group in groupby(contents, key=lambda content: len(content[0])):
        same_size = list(group)
        new = [elements[element].adds for element in same_size[0][0] if element not in present]
        for members, read in same_size:
            if previous is not None and not present.issubset(members):
                return [Violation("order", f"{previous} and {read} each have an element that the other lacks", (previous, read))]
            present, previous = set(members), read
        stages.append(([adds[0] for adds in new], [add for adds in new for add in adds]))
        group_reads = [read for _, read in same_size]
        stages.append((group_reads, group_reads))
    stages.append(([], [add for element, record in elements.items() if element not in present for add in record.adds]))
    newest: Operation | None = None  # Of the operations in the earlier stages, the one that began last.
    for required, not_earlier in stages:
        for operation in not_earlier:
            if newest is not None and operation.precedes(newest):
                text = f"{operation} ended before {newest} began, but the reads show them in the opposite order"
                return [Violation("order", text, (operation, newest))]
        newest = max([*required, *([newest] if newest else [])], key=lambda operation: operation.invoked, default=None)
    return []


def _gap(reads: list[Operation]) -> CoverageGap | None:
    """Return the reason why these reads could not reveal a bug, or None if they could."""
    if not reads:
        return no_reads()
    if not any(list(_members(read.result)) for read in reads):
        return no_effects("no checked read contains an element")
    return None


def _index_elements(history: History) -> tuple[dict[Any, _SetElement], list[Violation]]:
    """Group the adds and reads by element. Also return the violations that are visible in a single read: duplicates and phantoms."""
    elements: dict[Any, _SetElement] = {}
    violations = []
    for add in history:
        if add.function == "add" and add.status != "fail":
            elements.setdefault(add.argument, _SetElement()).adds.append(add)
    for read in history:
        if read.function == "read" and read.ok:
            for element, count in Counter(_members(read.result)).items():
                if count > 1:
                    text = f"the read of {read.process} contains {literal(element)} {count} times"
                    violations.append(Violation("duplicated", text, (read,)))
                record = elements.get(element)
                if record is None or not any(add.invoked < (read.completed or 0) for add in record.adds):
                    text = f"the read of {read.process} at {time_text(read.start_s)} contains {literal(element)}, but nobody had added it"
                    violations.append(Violation("phantom", text, (read,)))
                if record is not None:
                    record.reads.append(read)
    return elements, violations


def _members(result: Iterable[Any] | None) -> Iterable[Any]:
    """Return the elements of a read's result. None counts as the empty set."""
    return () if result is None else result


def _evidence_of_presence(element: Any, record: _SetElement, present_since: int) -> str:
    """Say why the element was certainly in the set after position `present_since`: it "was added" or it "was read"."""
    how = "added" if any(add.ok and add.completed == present_since for add in record.adds) else "read"
    return f"{literal(element)} was {how}"
