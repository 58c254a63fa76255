"""Adds up numbers over a forest of directories, from the leaves to the roots."""

from collections import Counter
from collections.abc import Sequence
from operator import add, sub

type Totals = tuple[int, ...]

NO_TOTALS = (0, 0, 0, 0, 0)
"""A walk sums (directories, files, length, space, unfinished files). Unfinished files count only for `space`."""


def summed_upwards(directories: Sequence[tuple[int, int, Totals]], outdated: Sequence[tuple[int, Totals]]) -> list[tuple[int, int, Totals]]:
    """Return each of the `directories`, which are (fid, parent, totals), with the totals of those below it added.

    `outdated` has (fid, totals) to subtract first. Directories on a cycle are left out: half of a snapshot can have one.
    """
    parents = {fid: parent for fid, parent, _ in directories}
    sums = {fid: totals for fid, _, totals in directories}
    for fid, totals in outdated:
        if fid in sums:
            sums[fid] = tuple(map(sub, sums[fid], totals, strict=True))
    awaited_children = Counter(parents.values())
    ready = [fid for fid in parents if not awaited_children[fid]]
    finished = []
    while ready:
        fid = ready.pop()
        parent = parents[fid]
        finished.append((fid, parent, sums[fid]))
        if parent in sums:
            sums[parent] = tuple(map(add, sums[parent], sums[fid], strict=True))
            awaited_children[parent] -= 1
            if not awaited_children[parent]:
                ready.append(parent)
    return finished
