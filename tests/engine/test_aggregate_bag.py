"""Arguments of a group come and go one by one: what is left aggregates as if it had been collected at once."""

from __future__ import annotations

import math
from collections.abc import Callable
from itertools import product
from random import Random
from typing import Any

import pytest

from bloompy.engine.rows.aggregate_bag import SMALL, AggregateBag
from bloompy.engine.rows.value_removal import take_out
from bloompy.values.aggregates import AGGREGATES
from tests.campaigns.seeds import Seeds


@pytest.mark.parametrize(
    ("values", "value", "left"),
    [
        ([1.0, 1, True], 1, [1.0, True]),
        ([1.0, 1, True], True, [1.0, 1]),
        ([0.0, -0.0], -0.0, [0.0]),
        ([(1, 2.0), (1, 2)], (1, 2), [(1, 2.0)]),
        ([(1, (1.0,)), (1, (1,))], (1, (1,)), [(1, (1.0,))]),
        ([None, "a", None], None, ["a", None]),
        ([3, math.nan, 4], math.nan, [3, 4]),
        ([3, math.nan, 4], float("nan"), [3, 4]),
        ([1.0], 1, []),
    ],
)
def test_the_same_value_is_taken_out_rather_than_an_equal_one(values: list[Any], value: Any, left: list[Any]) -> None:
    take_out(values, value)
    assert list(map(repr, values)) == list(map(repr, left))


def pair(number: int) -> tuple[int, int]:
    return number, number % 5


NAMES = ["count", "count_distinct", "min", "max", "choose", "collect", "collect_set"]


@pytest.mark.slow
@pytest.mark.campaign(size=1)
@pytest.mark.parametrize(
    ("kind", "name"), [*product((int, float), ("sum", "avg")), *product((int, float, str), NAMES), *product((pair,), ("argmin", "argmax"))]
)
def test_a_bag_aggregates_as_a_list_does(kind: Callable[[int], Any], name: str, seeds: Seeds) -> None:
    for seed in seeds:
        random = Random(f"{name} {kind.__name__} {seed}")
        values: list[Any] = [kind(random.randrange(20)) for _ in range(SMALL)]
        bag = AggregateBag(list(values))
        for _ in range(200):
            if values and random.random() < 0.6:
                value = random.choice(values)
                bag.remove(value)
                take_out(values, value)
            else:
                value = kind(random.randrange(20))
                bag.add(value)
                values.append(value)
            assert len(bag) == len(values)
            if values:
                found, wanted = bag.aggregate(name), AGGREGATES[name](values)
                assert (type(found), found) == (type(wanted), wanted)


@pytest.mark.parametrize("choices", [(False, True), (0, 1, 2), (0.0, -0.0, 1.5), ("", "a"), (b"", b"a"), (None, 1), ((), (0,), (1,))], ids=repr)
def test_any_and_all_see_the_values_that_are_left(choices: tuple[Any, ...]) -> None:
    for values in product(choices, repeat=3):
        bag = AggregateBag(list(values))
        for removed, value in enumerate(values):
            assert bag.aggregate("any") is any(values[removed:])
            assert bag.aggregate("all") is all(values[removed:])
            bag.remove(value)


@pytest.mark.parametrize("values", [[0.0] * SMALL + [-0.0], [(0.0, 1)] * SMALL + [(-0.0, 1)]], ids=repr)
def test_a_bag_tells_the_two_zeros_apart(values: list[Any]) -> None:
    bag = AggregateBag(values)
    for name in ("min", "max", "collect", "collect_set"):
        assert repr(bag.aggregate(name)) == repr(AGGREGATES[name](values))
    bag.remove(values[-1])
    assert "-0.0" not in repr(bag.aggregate("min"))
