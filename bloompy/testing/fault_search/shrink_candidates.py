"""Proposes simpler values for the faults of a schedule, such as rounder times.

Shrinking makes a failing run smaller. It keeps a simpler value if the run still fails with that value.
`complexity` rates how simple a value is.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from typing import Any

from bloompy.sim.faults import Faults, Range
from bloompy.sim.schedule import Decision

_DIGITS = (0, 1, 2, 3, 4)
"""The numbers of decimal places to which a time is rounded."""

_ROUND_TIMES_S = (1.0, 0.1, 0.01)
"""These times are always candidates, however far they are from the original time."""

_DEFAULT_LIMITS = Faults(delay_s=(0, 1), skew_s=1)
"""The limits for the candidates if the run's own `Faults` are not known."""


def candidates(decision: Decision, faults: Faults | None = None) -> Iterator[Any]:
    """Yield values that could replace the value of a decision, the simplest first. Each value gives a milder fault, or is easier to read.

    Args:
        decision: the fault to simplify.
        faults: the `Faults` from which the decision was drawn. Rounding never makes a fault longer than these `Faults` allow.
    """
    value = decision.value
    mix = faults or _DEFAULT_LIMITS
    _, max_delay_s = mix.delay_s
    _, max_pause_s = mix.pause_s
    _, max_down_s = mix.down_s
    match decision.kind:
        case "link" | "delay" | "duplicate":
            yield from _rounder_times(float(value), max_delay_s)
        case "skew":
            yield from _rounder_times(float(value), mix.skew_s)
        case "drift":
            # A rate of 1.0 would be a correct clock, which is no fault.
            yield from (round(float(value), digits) for digits in (1, 2, 3) if round(float(value), digits) != 1.0)
        case "jump":
            time_s, skew_s, rate = value
            if rate is not None:
                yield [time_s, skew_s, None]
            yield from ([new_time_s, skew_s, rate] for new_time_s in _rounder_times(time_s, math.inf))
            yield from ([time_s, new_skew_s, rate] for new_skew_s in _rounder_times(skew_s, mix.skew_s, allow_zero=True))
        case "pause":
            start, length = value
            yield from ([new_start, length] for new_start in _rounder_times(start, math.inf, allow_zero=True))
            yield from ([start, new_length] for new_length in _rounder_times(length, max_pause_s))
        case "starve":
            yield from _simpler_slowdowns(value, mix.starvation_s, mix.stall_s)
        case "slow_disk":
            yield from _simpler_slowdowns(value, mix.slow_disk_s, mix.fsync_s)
        case "crash":
            down_s, mode = value
            yield from _simpler_crashes(down_s, mode, max_down_s)
        case "disk":
            reason, down_s = value
            yield from ([reason, new_down_s] for new_down_s in _rounder_times(down_s, max_down_s, allow_zero=True))
        case "partition":
            yield from _simpler_partitions(*value)
        case "corrupt" | "rot":
            yield 0  # The value is the position of the damage.


def complexity(value: Any) -> float:
    """Return a score for how hard the value of a decision is to read. It is about the number of characters and words in the value.

    Among numbers with equally many digits, the smaller number has a slightly lower score.
    """
    if value is None or isinstance(value, bool):
        return 0
    if isinstance(value, int):
        size = abs(value)
        return size + 1 if size < 10 else 10 + len(str(size)) + size / (size + 1000)
    if isinstance(value, float):
        if not value:
            return 0
        text = f"{abs(value):.9f}".rstrip("0").rstrip(".")
        return len(text) + min(abs(value), 100.0) / 1000
    if isinstance(value, list):
        return sum(map(complexity, value))
    # A plain crash is simpler than a power loss, and a power loss is simpler than a wiped disk. Any other text counts as one word.
    return {"crash": 0, "power": 1, "wipe": 2}.get(str(value), 1)


def _rounder_times(value: float, limit: float, allow_zero: bool = False) -> Iterator[float]:
    """Yield round times that could replace `value`, the simplest first. They have the sign of `value`.

    A time may be longer than `value`, up to `limit`, because a delay of 0.5 s is easier to read than 0.4131 s.
    """
    if allow_zero and value:
        yield 0.0
    size = abs(value)
    rounded = (to_integer(size * 10**digits) / 10**digits for digits in _DIGITS for to_integer in (math.floor, math.ceil))
    shortened = (float(math.floor(size * share)) for share in (0.5, 0.75))
    times = {time for time in (*_ROUND_TIMES_S, *rounded, *shortened) if 0 < time <= max(size, limit) and time != size}
    yield from (math.copysign(time, value) for time in sorted(times, key=complexity))


def _simpler_slowdowns(value: list[float], lengths_s: Range, stalls_s: Range) -> Iterator[Any]:
    """Yield rounder values for a starvation or a slow disk. The last item of each is the length of a stall or of an fsync."""
    start_s, length_s, *share, stall_s = value
    shortest_stall_s, longest_stall_s = stalls_s
    yield from ([new_s, length_s, *share, stall_s] for new_s in _rounder_times(start_s, math.inf, allow_zero=True))
    yield from ([start_s, new_s, *share, stall_s] for new_s in _rounder_times(length_s, lengths_s[1]))
    yield from ([start_s, length_s, *share, new_s] for new_s in _rounder_times(stall_s, longest_stall_s) if new_s >= shortest_stall_s)


def _simpler_crashes(down_s: float | None, mode: str, max_down_s: float) -> Iterator[Any]:
    """Yield simpler values `[down_s, mode]` for a crash: no loss of power or disk, no restart (None), or a rounder downtime."""
    if mode != "crash":
        yield [down_s, "crash"]
    if down_s is not None:
        yield [None, mode]
        yield from ([new_down_s, mode] for new_down_s in _rounder_times(down_s, max_down_s, allow_zero=True))


def _simpler_partitions(start: float, end: float | None, side: list[str], other_side: list[str], one_way: bool) -> Iterator[Any]:
    """Yield simpler values for a partition: one node fewer on a side, both directions cut, no end (None), or rounder times.

    Each value is a list of five items, in the order of the parameters.
    """
    if len(side) > 1:
        for removed in side:
            yield [start, end, [name for name in side if name != removed], other_side, one_way]
    if len(other_side) > 1:
        for removed in other_side:
            yield [start, end, side, [name for name in other_side if name != removed], one_way]
    if one_way:
        yield [start, end, side, other_side, False]
    if end is not None:
        yield [start, None, side, other_side, one_way]
    starts = _rounder_times(start, math.inf, allow_zero=True)
    yield from ([new_start, end, side, other_side, one_way] for new_start in starts if end is None or new_start < end)
    if end is not None:
        ends = _rounder_times(end, math.inf)
        yield from ([start, new_end, side, other_side, one_way] for new_end in ends if new_end > start)
