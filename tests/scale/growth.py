"""Judges whether ticks grow with the state. Work is counted in rows, as for `Simulation(row_cost_s=…)`, so no timing decides a test.

This folder runs every operation and event of our servers at two sizes, ten times apart, and fails if the largest tick handles more rows.
It finds a new operation of the NameNode by its declaration. Do long work in pages (`docs/evaluation.md`), one in each tick.
"""

from collections.abc import Callable, Mapping

FACTOR = 10
"""The large state is this many times the small one."""

_ALLOWED_GROWTH = 2
"""Two kinds of bounded work may share a tick at one size, and not at the other."""
_SLACK_ROWS = 200


def grown_ticks(largest_ticks: Callable[[int], Mapping[str, float]], small_size: int) -> dict[str, tuple[float, float]]:
    """Measure the largest tick of each event at two sizes. Return the rows at both sizes for the events whose largest tick has grown.

    The small state must already fill a piece of each kind of work.
    """
    small = largest_ticks(small_size)
    large = largest_ticks(FACTOR * small_size)
    assert small.keys() == large.keys()
    assert all(small.values()), f"an event has caused no work: {small}"
    return {event: (small[event], large[event]) for event in small if large[event] > _ALLOWED_GROWTH * small[event] + _SLACK_ROWS}
