"""Finds long forks: reads that saw independent writes in incompatible orders. Snapshot isolation forbids long forks.

In the simplest long fork, one read sees the write to x but not the write to y, and another read sees y but not x. The operation `read`
returns `(key, value)` pairs, with None for a key that was not written yet. Each key is written only once.

Source: A. Cerone, A. Gotsman, "Analysing Snapshot Isolation", JACM 2018.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Any

from bloompy.base.strongly_connected_components import strongly_connected
from bloompy.errors import HistoryError
from bloompy.sim.vacuity.discarded_verdicts import must_use
from bloompy.testing.histories.history import History
from bloompy.testing.histories.operation import Operation, literal
from bloompy.testing.histories.result import Result, Violation, result_of
from bloompy.testing.histories.weak_history_detection import CoverageGap, coverage_of, no_effects, no_reads

type _Node = int | tuple[Any]
"""The index of a read, or the write to a key. The key is wrapped in a tuple, because it may be an integer too."""


@must_use
def check_long_fork(history: History) -> Result:
    """Check that the writes have a single order that fits all reads.

    Args:
        history: a history whose `read` operations return pairs of keys and values. None stands for a key that was not written yet.

    Raises:
        HistoryError: if a key had two values. The test must write each key only once.
    """
    reads = [operation for operation in history if operation.function == "read" and operation.ok]
    snapshots = [dict(read.result) for read in reads]
    values: dict[Any, Any] = {}
    # A read comes after the writes that it saw, and before those that it missed. An order exists unless this graph has a cycle.
    successors: dict[_Node, list[_Node]] = {}
    for index, snapshot in enumerate(snapshots):
        for key, value in snapshot.items():
            if value is None:
                successors.setdefault(index, []).append((key,))
            elif values.setdefault(key, value) == value:
                successors.setdefault((key,), []).append(index)
            else:
                message = f"{literal(key)} was read as {literal(values[key])} and as {literal(value)}"
                raise HistoryError(message, hint="write each key only once")
    violations = [_fork(_cycle_in(component, successors), reads) for component in strongly_connected(successors) if len(component) > 1]
    scope = coverage_of("check_long_fork", history, _gap(snapshots), functions=["read"], any_writes=True)
    return result_of("free of long forks", violations, history, {"reads": len(reads)}, scope)


def _cycle_in(component: Collection[_Node], successors: dict[_Node, list[_Node]]) -> list[Any]:
    """Return the shortest cycle through the first read of a strongly connected component, starting with that read."""
    members = set(component)
    start = min(node for node in members if isinstance(node, int))
    previous: dict[_Node, _Node] = {}
    queue: list[_Node] = [start]
    for node in queue:  # The queue grows during the loop.
        for successor in successors[node]:
            if successor in members and successor not in previous:
                previous[successor] = node
                queue.append(successor)
    cycle = [previous[start]]
    while cycle[-1] != start:
        cycle.append(previous[cycle[-1]])
    return cycle[::-1]


def _fork(cycle: list[Any], reads: list[Operation]) -> Violation:
    """Build the violation for a cycle in which reads and writes alternate."""
    clauses = [f"{reads[cycle[i]]} saw {literal(*cycle[i - 1])} without {literal(*cycle[i + 1])}" for i in range(0, len(cycle), 2)]
    return Violation("long fork", ", but ".join(clauses), tuple(reads[index] for index in cycle[::2]))


def _gap(snapshots: list[dict[Any, Any]]) -> CoverageGap | None:
    """Return the reason why these reads could not reveal a fork, or None if they could.

    A fork needs a ring of reads, each of which shares a key with the next. So there must be a read whose keys earlier reads have already
    connected.
    """
    groups: dict[Any, set[Any]] = {}
    for snapshot in snapshots:
        connected = [groups.setdefault(key, {key}) for key in snapshot]
        if len(set(map(id, connected))) < len(connected):
            return None if any(value is not None for each in snapshots for value in each.values()) else no_effects()
        # Moving the smaller groups into the largest keeps this fast.
        connected.sort(key=len, reverse=True)
        for group in connected[1:]:
            connected[0] |= group
            groups.update(dict.fromkeys(group, connected[0]))
    return no_reads("no two reads have two keys in common", "read several keys at once, and return None for a key without a value")
