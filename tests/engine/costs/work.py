"""Counts the work of a function without a clock, and works out how it grows from one size to another.

Work has two parts. *Lines* are the lines of Python that run, where each pass of a loop counts again. They miss what happens inside C
functions, so *bytes* add up how far each line raises the allocated memory at its highest point. This reveals a `list(bucket)`, `set(…)`,
`sorted(…)` or slice even if the copy is dropped at once.

What remains invisible is a C loop that allocates nothing: `x in some_list`, `list.index`, `min` or `sum` of a list, hashing or comparing
two large values, shifting the items of a list, and freeing a container.
"""

import gc
import sys
import tracemalloc
from typing import NamedTuple

FACTOR = 4
"""The large size is this many times the small one."""

_TOLERANCE = 1.25
"""Work that grows with the size may exceed the expected ratio by this factor, for example because it includes a sort."""


class Work(NamedTuple):
    lines: int
    bytes: int


_SLACK_LINES = 24
_SLACK_BYTES = 200
"""Constant work may differ by this much between the sizes. A group of the sweep gains 36 rows, and each costs at least a line or 8 bytes."""

_BYTES_PER_LINE = 64
"""Counting a line allocates up to two integers, so the few lines that a binary search adds must not look like a copy."""


def work_of(function, with_bytes):
    """Call a function, and return its work. Counting bytes takes ten times as long as counting only lines."""
    lines = allocated = in_use = 0
    traced_memory = tracemalloc.get_traced_memory
    reset_peak = tracemalloc.reset_peak

    def count_lines(frame, event, argument):
        nonlocal lines
        lines += 1
        return count_lines

    def count_both(frame, event, argument):
        nonlocal lines, allocated, in_use
        current, peak = traced_memory()
        lines += 1
        allocated += peak - in_use
        in_use = current
        reset_peak()
        return count_both

    previous_trace = sys.gettrace()
    was_collecting = gc.isenabled()
    gc.disable()  # A collection would run the finalizers of other tests' objects.
    if with_bytes:
        tracemalloc.start()
    sys.settrace(count_both if with_bytes else count_lines)
    try:
        function()
    finally:
        sys.settrace(previous_trace)
        if with_bytes:
            tracemalloc.stop()
        if was_collecting:
            gc.enable()
    return Work(lines, allocated)


def least(work, other):
    """Return the lower of two counts of the same work, separately for lines and for bytes."""
    return Work(*map(min, work, other, strict=True))


def degree_of_growth(small, large):
    """Return 0 if the work is constant, 1 if it is linear in the size, 2 if it is quadratic, and so on. The faster-growing part decides."""
    slack_bytes = _SLACK_BYTES + _BYTES_PER_LINE * max(0, large.lines - small.lines)
    return max(_degree(small.lines, large.lines, _SLACK_LINES), _degree(small.bytes, large.bytes, slack_bytes))


def _degree(small, large, slack):
    if large <= small + slack:
        return 0
    degree = 1
    while large > small * FACTOR**degree * _TOLERANCE:
        degree += 1
    return degree
