"""Records what a checker looked at in a history, and whether that is enough for a meaningful verdict.

A history in which no client got an answer is correct by every definition, but a test must not pass because of that. So each checker
reports what its history lacks, as a `CoverageGap`. When a test relies on the verdict, `CheckerCoverage.note` raises an error for the gap.
A *search* runs one test many times with different faults, as `random_faults` does.
"""

from __future__ import annotations

import sys
from collections import Counter
from collections.abc import Collection, Sequence
from types import FrameType
from typing import Final

from attrs import frozen

from bloompy.base.human_readable_text import counted, printable, short_place
from bloompy.base.user_code.ownership import is_core_frame
from bloompy.sim.vacuity.evidence import note_check, note_doubt
from bloompy.testing.histories.history import History
from bloompy.testing.histories.operation import Operation

NO_ANSWERS: Final = "no answers"
NO_READS: Final = "no reads"
NO_EFFECTS: Final = "no effects"
OTHER_OPERATIONS: Final = "other operations"

ALLOWABLE: Final = (NO_ANSWERS, NO_READS, NO_EFFECTS, OTHER_OPERATIONS)
"""The names that `Result.require(allow=…)` takes."""

_KNOWN_FUNCTIONS = frozenset({"add", "read", "enqueue", "dequeue", "broadcast", "deliver", "generate", "txn"})
"""The names of operations that some checker reads.

One history may serve several checkers, so a checker does not object when it skips an operation with one of these names.
"""

_SHOWN_FUNCTIONS = 8
"""A message lists at most this many names of operations."""


@frozen
class CoverageGap:
    """Something that a history lacks, so that a checker could find little or nothing.

    Attributes:
        name: the name with which a test allows the gap: `NO_ANSWERS`, `NO_READS` or `NO_EFFECTS`.
        missing: what the history lacks, as a sentence.
        remedy: how to correct the test.
        is_guess: True if the gap is only suspected. Its error is then `DoubtfulTest`, as it always is for `NO_EFFECTS`.
    """

    name: str
    missing: str
    remedy: str
    is_guess: bool = False


def no_reads(missing: str = "no read was answered", remedy: str = "let the clients read, too") -> CoverageGap:
    """Return the gap for a history without any answer that could have been wrong."""
    return CoverageGap(NO_READS, missing, remedy)


def no_effects(missing: str = "no answer shows the effect of a write") -> CoverageGap:
    """Return the gap for a history whose answers would be the same if the system ignored every write."""
    return CoverageGap(NO_EFFECTS, missing, "see that writes succeed, and that clients read the same data afterwards")


@frozen(kw_only=True)
class CheckerCoverage:
    """What one call of a checker looked at.

    Attributes:
        call: the checker's name and the line that called it, such as "check_set at test_store.py:12".
            A search uses this text to match up the same call in different runs.
        summary: one sentence that counts the operations.
        gap: what the history lacks, or None.
        unexpected: the names of operations that this checker skipped, and that no other checker knows. They may be typos.
        allow: the names of the complaints that the test has turned off.
    """

    call: str
    summary: str
    gap: CoverageGap | None
    unexpected: tuple[str, ...]
    allow: frozenset[str] = frozenset()

    def note(self) -> None:
        """Record that a test relies on the verdict, and complain about a gap or about unexpected operations.

        During a search with many runs, a complaint comes at the end, so that it can't hide a violation in a later check or run.
        A gap then counts only if every run had it.

        Raises:
            NothingChecked: the history has no answers or no reads, and this is not one of the many runs of a search.
            DoubtfulTest: the same for any other complaint.
        """
        gap = self.gap if self.gap is not None and self.gap.name not in self.allow else None
        missing = gap.missing if gap else ""
        hint = _hint(gap.remedy, gap.name) if gap else ""
        has_reads = gap is None or gap.name == NO_EFFECTS
        note_check(self.call, applied=int(has_reads), missing=missing, hint=hint, may_be_intended=gap is not None and gap.is_guess)
        if not has_reads:
            return
        # Record the check for effects under a separate name. A search may have reads in every run, and yet never see the effect of a write.
        note_check(f"the call of {self.call}", applied=int(gap is None), missing=missing, hint=hint, may_be_intended=True)
        if self.unexpected and OTHER_OPERATIONS not in self.allow:
            skipped = ", ".join(map(repr, self.unexpected))
            remedy = "rename them with history.map(…), or leave them out with history.where(…)"
            note_doubt(f"{self.call} skipped the operations named {skipped}", hint=_hint(remedy, OTHER_OPERATIONS))


def coverage_of(
    checker: str, history: History, gap: CoverageGap | None, *, functions: Collection[str] | None = None, any_writes: bool = False
) -> CheckerCoverage:
    """Build the `CheckerCoverage` for one call of a checker.

    Args:
        checker: the name of the checker's function.
        history: all operations that the checker got.
        gap: what the answered operations lack for a meaningful check, or None. If no operation was answered, a `NO_ANSWERS` gap is used
            instead.
        functions: the names of the operations that the checker reads, or None if it reads all.
        any_writes: True if the checker only looks at reads, so that the test may name its writes as it likes.
    """
    checked = [operation for operation in history if functions is None or operation.function in functions]
    skipped = [operation for operation in history if functions is not None and operation.function not in functions]
    if not any(operation.ok for operation in checked):
        gap = _no_answers(checked, skipped, functions or ())
    unexpected = (
        () if any_writes else sorted({operation.function for operation in skipped if operation.status != "fail"} - _KNOWN_FUNCTIONS)
    )
    return CheckerCoverage(call=f"{checker}{_place_of_call()}", summary=_summary(checked, skipped), gap=gap, unexpected=tuple(unexpected))


def _no_answers(checked: Sequence[Operation], skipped: Sequence[Operation], functions: Collection[str]) -> CoverageGap:
    """Return the gap for a history in which none of the checked operations was answered, with the most likely remedy."""
    if checked:
        return CoverageGap(
            NO_ANSWERS, "no operation was answered", "see that requests reach the server, and that its replies arrive in time"
        )
    if skipped:
        wanted = " or ".join(map(repr, functions))
        present = ", ".join(sorted({repr(operation.function) for operation in skipped})[:_SHOWN_FUNCTIONS])
        return CoverageGap(
            NO_ANSWERS, f"no operation is named {wanted}, the history has only {present}", "rename yours with history.map(…)"
        )
    return CoverageGap(NO_ANSWERS, "the history is empty", "take the history after the clients have run, for example after sim.join()")


def _hint(remedy: str, name: str) -> str:
    return f'{remedy}; if you intend this, write .require(allow="{name}")'


def _summary(operations: Sequence[Operation], skipped: Sequence[Operation]) -> str:
    """Count the operations in a sentence, such as "Checked 3 operations (2 put, 1 get): 2 answered, 1 without an answer."."""
    statuses = Counter(operation.status for operation in operations)
    outcomes = [f"{statuses['ok']:,} answered"]
    if statuses["fail"]:
        outcomes.append(f"{statuses['fail']:,} failed")
    if statuses["info"]:
        outcomes.append(f"{statuses['info']:,} without an answer")
    checked = f"Checked {_by_function(operations)}: {', '.join(outcomes)}" if operations else "Checked no operation"
    return f"{checked}; skipped {_by_function(skipped)}." if skipped else f"{checked}."


def _by_function(operations: Sequence[Operation]) -> str:
    """Count the operations by their function, such as "3 operations (2 put, 1 get)"."""
    counts = Counter(operation.function for operation in operations).most_common()
    shown = [f"{count:,} {printable(str(function))}" for function, count in counts[:_SHOWN_FUNCTIONS]]
    if len(counts) > _SHOWN_FUNCTIONS:
        shown.append("…")
    return f"{counted(len(operations), 'operation')} ({', '.join(shown)})"


def _place_of_call() -> str:
    """Return where the test called the checker, such as " at test_store.py:12". That is the innermost frame outside bloompy."""
    frame: FrameType | None = sys._getframe()
    while frame is not None and is_core_frame(frame):
        frame = frame.f_back
    return "" if frame is None else f" at {short_place(f'{frame.f_code.co_filename}:{frame.f_lineno}')}"
