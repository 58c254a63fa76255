"""Trickle: all get the newest, whatever happens; one node's intervals; how much a quiet network talks.

`python -m tests.campaigns tests/std/test_trickle.py --minutes 5` also tests 100 nodes.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

import pytest

from bloompy import Bloom, module, rule, table
from bloompy.errors import UsageError
from bloompy.program import machine_of
from bloompy.sim import Simulation
from bloompy.std import Trickle
from bloompy.values.hashing import stable_hash
from tests.campaigns.seeds import Seeds
from tests.mutants.trickle import TRICKLE, Grid, sensor, spread


def check_grid(seed: int, side: int, beat_s: float, **options: Any) -> None:
    """All in a grid get the newest, under faults."""
    sim = Simulation(seed, faults=TRICKLE.faults, trace=False, allow="undeliverable")  # some nodes join later
    spread(sim, Grid(sim, Trickle, side, side, late="1.1", low_s=0.4, high_s=3.2, beat_s=beat_s, **options), count=3 * side)


@pytest.mark.slow
@pytest.mark.campaign(size=1, regressions=[1])
def test_all_in_a_lossy_grid_get_the_newest(seeds: Seeds) -> None:
    for seed in seeds:
        check_grid(seed, 3, 0.1)


@pytest.mark.slow
@pytest.mark.campaign(size=1, regressions=[2])
def test_so_they_do_with_the_reference_evaluator(seeds: Seeds) -> None:
    for seed in seeds:
        check_grid(seed, 2, 0.2, evaluator="naive")


@pytest.mark.slow
@pytest.mark.campaign(size=1)
def test_all_in_a_large_lossy_grid_get_the_newest(seeds: Seeds) -> None:
    for seed in seeds:
        # A grid of 100 nodes takes ten times as long, so only every fourth seed gets one.
        check_grid(seed, 10 if seed % 4 == 3 else 5, 0.1)


# --- one node

BEAT_S = 0.125
HELD = frozenset({("x", 1, stable_hash("one"))})


def lone(**parameters: Any) -> Any:
    """A node that has the first version of x, at time 0."""
    node = sensor(Trickle)(me="a", beat_s=BEAT_S, low_s=1.0, high_s=8.0, **parameters)
    node.link.insert("a", "b")
    node.put.insert(("x", "one"))
    node.tick(0.0)
    return node


def talks(node: Any, start_s: float, end_s: float, heard: Iterable[tuple[float, str, frozenset[Any]]] = ()) -> list[float]:
    """When it tells its neighbour what it has, from one time to another, if it hears these summaries."""
    times, heard = [], list(heard)
    for beat in range(round(start_s / BEAT_S) + 1, round(end_s / BEAT_S) + 1):
        now = beat * BEAT_S
        for _, sender, versions in (one for one in heard if one[0] == now):
            machine_of(node).deliver("summary", ("a", sender, versions))
        times += [now for row in node.tick(now).sent.get("summary", ()) if row[0] == "b"]
        node.tick(now)
    return times


@pytest.mark.slow
@pytest.mark.campaign(size=5)
def test_it_talks_once_in_the_second_half_of_each_interval_and_they_double(seeds: Seeds) -> None:
    for seed in seeds:
        times = talks(lone(seed=seed), 0.0, 32.0)
        begin = BEAT_S
        for time, length_s in zip(times, [1.0, 2.0, 4.0, 8.0, 8.0], strict=False):
            assert begin + length_s / 2 <= time <= begin + length_s
            begin += length_s
        assert len(times) >= 5


def test_it_is_silent_if_enough_neighbours_have_said_the_same() -> None:
    again = [(1.25, "b", HELD), (1.5, "b", HELD)]
    other = [(1.5, "c", HELD)]
    for enough, heard, count in [(1, again, 0), (2, again, 1), (2, again + other, 0), (3, again + other, 1)]:
        node = lone(enough=enough)
        talks(node, 0.0, 1.125)
        assert len(talks(node, 1.125, 3.125, heard)) == count, (enough, heard)
        assert len(talks(node, 3.125, 7.125)) == 1, "it counts anew in the next interval"


@pytest.mark.parametrize("said", [frozenset(), frozenset({("x", 2, 7)}), HELD | {("y", 1, 7)}])
def test_who_says_something_else_is_answered_soon(said: frozenset[Any]) -> None:
    node = lone()
    talks(node, 0.0, 15.125)
    assert talks(node, 15.125, 17.0, [(15.25, "b", said), (15.25, "c", HELD)])


def test_many_differences_do_not_keep_it_silent() -> None:
    node = lone()
    talks(node, 0.0, 15.125)
    times = talks(node, 15.125, 35.125, [(15.125 + i * BEAT_S, "b", frozenset()) for i in range(1, 160)])
    assert len(times) >= 10


def test_a_value_that_is_there_is_no_new_version_and_one_without_a_hash_is_refused() -> None:
    node = lone()
    node.tick(0.01)
    node.put.insert(("x", "one"), ("y", None))
    node.tick(0.02)
    node.tick(0.03)
    assert node.item.rows() == {("x", 1, "one"), ("y", 1, None)}
    node.put.insert(("x", object()))
    with pytest.raises(UsageError, match="has no stable hash"):
        node.tick(0.04)
    assert node.item["x"].value == "one"


# --- a quiet network


def talkers(count: int, **parameters: Any) -> float:
    """How many of so many nodes, all of them neighbours, talk in an interval, once all agree."""
    sim, names = Simulation(3, trace=False), [f"n{i}" for i in range(count)]
    for name in names:
        sim.add(sensor(Trickle), name, setup=lambda node: node.link.insert(*names), beat_s=0.25, high_s=4.0, **parameters)
    sim["n0"].put.insert(("x", "one"))
    sim.run(for_s=15)
    assert all(node.item["x"].value == "one" for node in sim)
    before = sum(link.sent for link in sim.network.links)
    sim.run(for_s=40)
    return (sum(link.sent for link in sim.network.links) - before) / (count - 1) / 10


@pytest.mark.slow
def test_in_a_quiet_network_one_talks_for_all() -> None:
    assert 0.9 <= talkers(5) <= 2
    assert talkers(5, enough=5) == pytest.approx(5, abs=1)


# --- within a program


class Lamp(Bloom):
    """What it is set to is a table of its own; others take it over."""

    beside = table("node")
    setting = table("name -> value")
    shown = table("name -> value")
    news = module(Trickle, low_s=0.5, beat_s=0.25)

    @rule
    def share(self) -> None:
        self.news.near <= self.beside
        self.news.put <= self.setting
        self.shown <+- ((i.name, i.value) for i in self.news.item)


@pytest.mark.slow
def test_settings_that_stand_are_put_once() -> None:
    sim = Simulation(trace=False)
    for name, beside in [("a", "b"), ("b", "c"), ("c", "b")]:
        sim.add(Lamp, name, setup=lambda node, beside=beside: node.beside.insert(beside))
    sim["a"].setting.insert(("colour", "red"))
    sim.run(for_s=10)
    assert sim["c"].shown.rows() == {("colour", "red")}
    assert {row.version for node in sim for row in node.program.news.item} == {1}
    sim["a"].setting.upsert(("colour", "blue"))
    sim.run(for_s=10)
    assert sim["c"].shown.rows() == {("colour", "blue")}
