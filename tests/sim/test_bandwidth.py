"""A simulated link with a bandwidth transmits one frame after the other."""

from __future__ import annotations

import math

import pytest
from attrs import astuple

from bloompy.errors import UsageError
from bloompy.sim import Faults, Simulation
from tests.sim.test_network import pinging, say, texts

LARGE = "x" * 100_000


def test_a_frame_takes_its_size_divided_by_the_bandwidth_and_then_the_latency() -> None:
    sim = pinging(latency_s=0.5)
    link = sim.link("a", "b")
    link.bytes_per_s = 50_000
    for _ in range(2):  # An idle link saves up nothing for the second frame.
        began, before, count = sim.now, link.sent_bytes, len(texts(sim))
        say(sim, LARGE)
        sim.run_until(lambda count=count: len(texts(sim)) > count)
        assert len(LARGE) < link.sent_bytes - before < len(LARGE) + 100
        assert sim.now - began == pytest.approx((link.sent_bytes - before) / 50_000 + 0.5)
        sim.run(for_s=60)


def test_a_small_frame_waits_behind_a_large_one_but_only_on_its_own_link() -> None:
    sim = pinging("abc")
    sim.link("a", "b").bytes_per_s = sim.link("b", "a").bytes_per_s = sim.link("a", "c").bytes_per_s = 50_000
    say(sim, LARGE, "small")
    sim["b"].put.insert(("a", "back"))
    sim["a"].put.insert(("c", "aside"))
    sim.run(until=1.9)
    assert (texts(sim, "a"), texts(sim, "b"), texts(sim, "c")) == (["back"], [], ["aside"])
    sim.settle()
    assert texts(sim) == [LARGE, "small"]


def test_a_lost_frame_counts_as_sent_and_takes_no_time() -> None:
    sim = pinging()
    link = sim.link("a", "b")
    link.bytes_per_s = 50_000
    link.drop = lambda ordinal: ordinal == 1
    say(sim, LARGE, "small")
    assert texts(sim) == ["small"]
    assert link.sent_bytes > len(LARGE)


def test_calm_removes_the_limit_and_loses_no_queued_frame() -> None:
    sim = pinging()
    sim.link("a", "b").bytes_per_s = 50_000
    say(sim, LARGE)
    sim.calm()
    assert sim.link("a", "b").bytes_per_s == math.inf
    say(sim, "small")
    assert texts(sim) == ["small"]
    sim.settle()
    assert texts(sim) == ["small", LARGE]


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(3))
def test_a_schedule_repeats_a_run_with_a_slow_link(seed: int) -> None:
    def run(sim: Simulation) -> tuple[list[str], float]:
        sim.link("a", "b").bytes_per_s = 2_000
        say(sim, *(str(number) * 20 for number in range(30)))
        sim.settle()
        return texts(sim), sim.now

    first = pinging(seed=seed, faults=Faults(drop=0.2, duplicate=0.2, delay=0.2))
    outcome = run(first)
    assert run(pinging("ab", *map(astuple, first.schedule.decisions))) == outcome


@pytest.mark.parametrize("value", [0, -1, math.nan, None, True, "1 MB"])
def test_a_wrong_bandwidth_is_rejected(value: object) -> None:
    with pytest.raises(UsageError, match=r"bytes_per_s=.* must be a number of bytes per second, above 0"):
        pinging().link("a", "b").bytes_per_s = value
