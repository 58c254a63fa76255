"""Measures what a piece of work costs at two sizes, and judges whether the cost grows faster than the job needs.

The tests in this folder sweep a part of the library with it. No clock is involved, so the load of the machine can't change a verdict.
A cost has two parts:

- *Steps* are the calls of Python functions and the passes of Python loops, in all threads.
- *Peak bytes* are the most memory that the work has held at one moment. They reveal a copy of a large value, which takes no steps.

A loop in C that allocates nothing, such as `x in some_list`, remains invisible.
"""

import gc
import sys
import tracemalloc
from collections.abc import Callable, Iterable
from typing import NamedTuple

FACTOR = 10
"""The large size is this many times the small one."""

TOLERANCE = 2
"""A cost may grow this many times as fast as the job needs, which leaves room for a sort or a binary search."""

_SLACK_BYTES = 20_000
"""A peak may be this much higher at the large size, because a small one varies with the state of Python's free lists and caches."""

_TOOL = 4
"""An id for `sys.monitoring` that isn't reserved for debuggers, coverage or profilers."""


class Cost(NamedTuple):
    steps: int
    peak_bytes: int


def cost_of(work: Callable[[], object]) -> Cost:
    """Call a function, and return what it has cost. It runs about five times slower than usual."""
    steps = 0

    def count(*_: object) -> None:
        nonlocal steps
        steps += 1

    monitoring = sys.monitoring
    events = (monitoring.events.PY_START, monitoring.events.PY_RESUME, monitoring.events.JUMP)
    was_collecting = gc.isenabled()
    monitoring.use_tool_id(_TOOL, "growth")
    try:
        gc.disable()  # A collection would run the finalizers of other tests' objects.
        for event in events:
            monitoring.register_callback(_TOOL, event, count)
        tracemalloc.start()
        monitoring.set_events(_TOOL, sum(events))
        work()
        return Cost(steps, tracemalloc.get_traced_memory()[1])
    finally:
        monitoring.free_tool_id(_TOOL)
        tracemalloc.stop()
        if was_collecting:
            gc.enable()


def least(costs: Iterable[Cost]) -> Cost:
    """Return the lowest steps and the lowest peak among repetitions of the same work.

    This leaves out what happens only now and then: a rule is compiled, an index is built, or a dictionary is resized.
    """
    return Cost(*map(min, zip(*costs, strict=True), strict=True))


def excess(cost_at: Callable[[int], Cost], small_size: int, degree: int) -> dict[str, tuple[int, int]]:
    """Return the parts of a cost that grow too fast, each with its values at the two sizes. The result is empty if all is well.

    Args:
        cost_at: sets up the job at a size, and returns the cost of the part that matters.
        small_size: the first size. It is measured twice, because the first run pays for imports and compilation.
        degree: how the job itself grows with the size: 0 if it is constant, 1 if it is linear, and 2 if it is quadratic.
    """
    small = least([cost_at(small_size), cost_at(small_size)])
    large = cost_at(FACTOR * small_size)
    allowed = TOLERANCE * FACTOR**degree
    limit = Cost(allowed * small.steps, allowed * small.peak_bytes + _SLACK_BYTES)
    return {part: (before, after) for part, before, after, most in zip(Cost._fields, small, large, limit, strict=True) if after > most}
