"""Finds long forks: two reads that saw two independent writes in different orders. Snapshot isolation forbids long forks.

In a long fork, one read sees the write to x but not the write to y, and another read sees y but not x. The operation `read` returns
`(key, value)` pairs, with None for a key that was not written yet. Each key is written only once.

Source: A. Cerone, A. Gotsman, "Analysing Snapshot Isolation", JACM 2018.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from itertools import combinations, pairwise
from typing import Any

from bloompy.errors import HistoryError
from bloompy.sim.vacuity.discarded_verdicts import must_use
from bloompy.testing.histories.history import History
from bloompy.testing.histories.operation import Operation, literal
from bloompy.testing.histories.result import Result, Violation, result_of
from bloompy.testing.histories.weak_history_detection import CoverageGap, coverage_of, no_effects, no_reads

type _Groups = dict[frozenset[Any], list[tuple[frozenset[Any], Operation]]]
"""The reads, grouped by the set of keys that they asked for.

Each entry of a group is a pair `(seen, read)`, where `seen` holds the keys for which the read got a value.
Within a group, the reads that saw the fewest keys come first.
"""


@must_use
def check_long_fork(history: History) -> Result:
    """Check that no two reads saw two writes in different orders.

    Args:
        history: a history whose `read` operations return pairs of keys and values. None stands for a key that was not written yet.

    Raises:
        HistoryError: if a key had two values. The test must write each key only once.
    """
    reads = [operation for operation in history if operation.function == "read" and operation.ok]
    groups: _Groups = {}
    values: dict[Any, Any] = {}
    for read in reads:
        pairs = dict(read.result)
        for key, value in pairs.items():
            if value is not None and values.setdefault(key, value) != value:
                raise HistoryError(
                    f"{literal(key)} was read as {literal(values[key])} and as {literal(value)}", hint="write each key only once"
                )
        seen = frozenset(key for key, value in pairs.items() if value is not None)
        groups.setdefault(frozenset(pairs), []).append((seen, read))
    for group in groups.values():
        group.sort(key=lambda entry: len(entry[0]))
    violations = list(_forks_within_groups(groups)) or list(_forks_between_groups(groups))
    scope = coverage_of("check_long_fork", history, _gap(groups), functions=["read"], any_writes=True)
    return result_of("free of long forks", violations, history, {"reads": len(reads)}, scope)


def _forks_within_groups(groups: _Groups) -> Iterator[Violation]:
    """Yield the forks between reads of the same keys.

    If two reads ask for the same keys, one of them must see every write that the other sees.
    """
    for group in groups.values():
        for (first_saw, first), (second_saw, second) in pairwise(group):
            if not first_saw <= second_saw:
                yield _fork(first, min(first_saw - second_saw, key=literal), second, min(second_saw - first_saw, key=literal))


def _forks_between_groups(groups: _Groups) -> Iterator[Violation]:
    """Yield the forks between reads of different sets of keys. Such reads must agree on the order of the writes to their shared keys.

    Call this only if there are no forks within the groups.
    """
    shared = _shared_keys(groups)
    saw_without: dict[tuple[Any, Any], Operation] = {}  # For (a, b): a read that saw the write to a, but not the write to b.
    for keys, group in groups.items():
        # A group is sorted, so each read saw every write that the reads before it saw. For each key, we only check the first read that saw
        # it. Later reads miss fewer writes, so they cannot reveal another fork.
        unseen = shared[keys]
        for seen, read in group:
            newly_seen = [key for key in unseen if key in seen]
            unseen = [key for key in unseen if key not in seen]
            for key in newly_seen:
                for other in unseen:
                    if (other, key) in saw_without and (key, other) not in saw_without:
                        yield _fork(saw_without[other, key], other, read, key)
                    saw_without.setdefault((key, other), read)


def _shared_keys(groups: _Groups) -> dict[frozenset[Any], list[Any]]:
    """For each group, return the keys that it shares with another group."""
    counts = Counter(key for keys in groups for key in keys)
    return {keys: sorted((key for key in keys if counts[key] > 1), key=literal) for keys in groups}


def _fork(first: Operation, first_key: Any, second: Operation, second_key: Any) -> Violation:
    """Build the violation for a read `first` that saw only `first_key`, and a read `second` that saw only `second_key`."""
    a = literal(first_key)
    b = literal(second_key)
    return Violation("long fork", f"{first} saw {a} without {b}, but {second} saw {b} without {a}", (first, second))


def _gap(groups: _Groups) -> CoverageGap | None:
    """Return the reason why these reads could not reveal a fork, or None if they could.

    A fork is visible only in two reads that have two keys in common.
    """
    same_keys = any(len(keys) > 1 and len(group) > 1 for keys, group in groups.items())
    overlapping = [keys for keys, shared in _shared_keys(groups).items() if len(shared) > 1]
    if not same_keys and not any(len(keys & others) > 1 for keys, others in combinations(overlapping, 2)):
        return no_reads("no two reads have two keys in common", "read several keys at once, and return None for a key without a value")
    if not any(seen for group in groups.values() for seen, _ in group):
        return no_effects()
    return None
