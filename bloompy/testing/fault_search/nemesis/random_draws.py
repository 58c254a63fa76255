"""The random draws that the modules of the nemesis share."""

from __future__ import annotations

import math
from collections.abc import Mapping
from random import Random


def pick[T](random: Random, shares: Mapping[T, float]) -> T:
    """Choose a key at random, with a probability that is proportional to its share.

    Unlike `Random.choices`, this is certain to give the same result in every version of Python.
    """
    remainder = random.random() * sum(shares.values())
    for key, share in shares.items():
        remainder -= share
        if remainder < 0:
            return key
    return key  # Only a rounding error leads here.


def draw_small_count(random: Random) -> float:
    """Return a random number from 0 to 5. Small values are the most likely, and the mean is 1."""
    draw = random.random()
    return 5 * random.random() * draw * math.sqrt(draw)
