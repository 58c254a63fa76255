"""The passes of shrinking that leave out operations of the test.

A run with a hundred operations is slow, and most of its faults only hit operations that the failure doesn't need. So shrinking first
bisects such a workload, which also removes these faults, and only then turns to single faults and operations.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from bloompy.testing.fault_search.shrink_attempts import Attempts, chunks

FEW_OPERATIONS = 8
"""A run with more operations is bisected first."""


def bisect_workload(attempts: Attempts) -> None:
    """If a run has many operations, leave out those that never began, the latest ones, the earliest ones, and those of whole sources."""
    for run_pass in (_leave_out_unbegun, _leave_out_latest, _leave_out_earliest, _leave_out_sources):
        if _has_many_operations(attempts):
            run_pass(attempts)


def thin_out_workload(attempts: Attempts) -> None:
    """Try to leave out ever smaller chunks of operations, for as long as the run has many."""
    for chunk in chunks(lambda: attempts.draft.operations_by_time):
        if not _has_many_operations(attempts):
            return
        _leave_out(attempts, chunk)


def leave_out_operations(attempts: Attempts) -> None:
    """Try to leave out chunks and single operations. The faults move up with the later operations, or else keep their times."""
    for chunk in chunks(lambda: attempts.draft.operations_by_time):
        draft = attempts.draft
        drafts = [draft.cutting(chunk), draft.skipping(chunk)]
        if len(chunk) == 1:
            drafts.append(draft.absorbing(chunk[0]))
        if draft.faults and draft.beginnings.keys() - chunk:
            drafts.append(draft.pinned().skipping(chunk))
        if len(chunk) == 1 and (waiting := draft.waiting_after(chunk[0])) is not None:
            drafts.append(waiting)
        any(map(attempts.attempt, drafts))


def _has_many_operations(attempts: Attempts) -> bool:
    return len(attempts.draft.operations) > FEW_OPERATIONS


def _leave_out_unbegun(attempts: Attempts) -> None:
    draft = attempts.draft
    if draft.beginnings:
        attempts.attempt(draft.skipping(draft.operations.keys() - draft.beginnings.keys()))


def _leave_out_latest(attempts: Attempts) -> None:
    # A violation that ends the run often needs the very last operation, and then one attempt is enough.
    if _leave_out(attempts, attempts.draft.operations_by_time[-1:]):
        _bisect(attempts, lambda: attempts.draft.operations_by_time[::-1])


def _leave_out_earliest(attempts: Attempts) -> None:
    _bisect(attempts, lambda: attempts.draft.operations_by_time)


def _bisect(attempts: Attempts, remaining: Callable[[], Sequence[int]]) -> None:
    """Leave out as many operations as possible from the front of a list, which gets shorter with each success."""
    too_many = len(remaining())
    while (count := too_many // 2) > 0:
        too_many = too_many - count if _leave_out(attempts, remaining()[:count]) else count


def _leave_out_sources(attempts: Attempts) -> None:
    for source in dict.fromkeys(attempts.draft.sources.values()):
        _leave_out(attempts, [number for number, other in attempts.draft.sources.items() if other == source])


def _leave_out(attempts: Attempts, operations: Sequence[int]) -> bool:
    """Try to leave out some operations while the rest of the run changes as little as possible. Return whether that has succeeded."""
    draft = attempts.draft
    if draft.beginnings:
        return attempts.attempt(draft.pinned().skipping(operations))
    return attempts.attempt(draft.cutting(operations)) or attempts.attempt(draft.skipping(operations))
