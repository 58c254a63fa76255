"""A dead letter counts with its large values, wherever in its row they are."""

from dataclasses import dataclass
from typing import NamedTuple

import attrs
import msgspec
import pytest

from bloompy.engine.dead_letter_limits import DEAD_LETTER_BYTES, DeadLetterSizes
from bloompy.lattices import Bag, Map


@dataclass(frozen=True)
class Data:
    text: str


@attrs.frozen
class Attrs:
    text: str


class Struct(msgspec.Struct, frozen=True):
    text: str


class Named(NamedTuple):
    text: str


def containing_itself(text):
    items = [text]
    items.append(items)
    return items


WRAPPERS = {
    **{wrapper.__name__: wrapper for wrapper in (str, str.encode, Data, Attrs, Struct, Named, containing_itself)},
    "set": lambda text: frozenset({(text,)}),
    "dict": lambda text: {"key": text},
    "Map": lambda text: Map({text: 1}),
    "Bag": lambda text: Bag([text]),
}


@pytest.mark.parametrize("wrapper", WRAPPERS)
def test_the_third_large_letter_pushes_out_the_first(wrapper):
    row = (WRAPPERS[wrapper]("x" * (DEAD_LETTER_BYTES * 2 // 5)),)
    sizes = DeadLetterSizes()
    assert [sizes.add((number, "request", row, "ValueError", 0.0)) for number in (1, 2, 3)] == [[], [], [1]]
