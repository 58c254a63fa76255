"""How long a retry waits. When timers expire and retries end: `stories/time.txt`."""

from __future__ import annotations

from typing import Any

from hypothesis import given
from hypothesis import strategies as st

from bloompy.std.retry import Retry, backoff_s, spread
from tests.texts import any_text


def attempts(retry: Retry, seconds: float, step_s: float = 0.05) -> list[tuple[float, int]]:
    found = []
    for i in range(1, round(seconds / step_s) + 1):
        tick = retry.tick(i * step_s)
        found += [(i * step_s, row[1]) for row in tick.inserted.get("attempt", ())]
    return found


def begun(**parameters: Any) -> tuple[Retry, list[tuple[float, int]]]:
    retry = Retry(**parameters)
    retry.tick(0.0)
    retry.start.insert("k")
    tick = retry.tick(0.001)
    return retry, [(0.001, row[1]) for row in tick.inserted["attempt"]]


def test_gaps_grow_by_the_factor_up_to_the_bound() -> None:
    retry, found = begun(first_s=0.1, factor=2.0, most_s=0.4, jitter=0.0)
    found += attempts(retry, 2)
    assert [number for _, number in found] == list(range(1, len(found) + 1))
    gaps = [later - earlier for (earlier, _), (later, _) in zip(found, found[1:], strict=False)]
    for gap, wanted in zip(gaps, [0.1, 0.2, 0.4, 0.4], strict=False):
        assert wanted <= gap <= wanted + 0.1
    assert len(found) >= 5


def test_done_stops_it_also_in_the_tick_of_an_attempt() -> None:
    retry, _ = begun(first_s=0.1, jitter=0.0)
    retry.done.insert("k")
    assert "attempt" not in retry.tick(5.0).inserted
    assert attempts(retry, 8) == []


def test_jitter_spreads_keys_and_is_a_function_of_the_seed() -> None:
    def dues(seed: int) -> list[float]:
        retry = Retry(first_s=10.0, jitter=1.0, seed=seed)
        retry.start.insert(*range(50))
        retry.tick(0.0)
        retry.tick(0.0)
        return [row.due for row in retry.trying]

    assert dues(1) == dues(1) != dues(2)
    assert min(dues(1)) < 2 < 8 < max(dues(1)) <= 10


@given(st.integers(1, 10**6), st.floats(0.001, 10), st.floats(1, 10), st.floats(0.001, 100))
def test_gaps_are_bounded_and_never_shrink(attempt: int, first_s: float, factor: float, most_s: float) -> None:
    gap = backoff_s(attempt, first_s, factor, most_s)
    assert 0 < gap <= most_s
    assert gap <= backoff_s(attempt + 1, first_s, factor, most_s) + 1e-9


@given(st.floats(0, 1, exclude_max=True), any_text())
def test_a_spread_is_a_share(draw: float, key: str) -> None:
    assert 0 <= spread(draw, key) < 1
