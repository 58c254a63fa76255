"""`PackedPages` are what a dictionary is, and their indexes what `Relation` has of one, whatever is put in and taken out."""

from __future__ import annotations

from itertools import permutations, product
from math import nan
from operator import itemgetter
from random import Random
from typing import Any
from unittest.mock import patch

import pytest

from bloompy.engine.rows.packed_pages import PackedPages
from bloompy.engine.rows.paged_index import PagedIndex
from tests.campaigns.seeds import Seeds

VALUES: list[Any] = ["ok", "lost", 2**70, 1.5, None, True, (1, ("a", None)), nan]
KEYS: list[list[Any]] = [list(range(40)), [*range(20), *range(100, 110), True, 2.0, 3.5, None, "text"]]


@pytest.mark.slow
@pytest.mark.campaign(size=1)
@pytest.mark.parametrize("numbers", KEYS, ids=["keys of one type", "keys of several"])
def test_they_are_a_dictionary(numbers: list[Any], seeds: Seeds) -> None:
    for seed in seeds:
        compare_with_a_dictionary(numbers, Random(1 + seed))


def compare_with_a_dictionary(numbers: list[Any], random: Random) -> None:
    with patch("bloompy.engine.rows.packed_pages.ROWS", 4), patch("bloompy.engine.rows.packed_pages.OPEN", 2):
        rows = {(node, number): (node, number, "ok") for node in "ab" for number in numbers[:9]}
        pages = PackedPages(rows.values(), 2)
        index = PagedIndex(pages, (1,), (0, 1))
        for step in range(1500):
            key = random.choice("abc"), random.choice(numbers)
            held, new = rows.get(key), (*key, random.choice(VALUES))
            assert pages.get(key) == held
            assert (key in pages) == (held is not None)
            if random.random() < 0.5 and held is not None:
                del rows[key], pages[key]
                index.take_out([held])
            elif held is None:
                assert pages.setdefault(key, new) is rows.setdefault(key, new)
                index.extend([new])
            else:
                rows[key] = pages[key] = new
                index.take_out([held])
                index.extend([new])
            if step % 3 == 0:
                pages.settle()
                index.settle()
            if step % 50 == 0:
                assert len(pages) == len(rows)
                assert set(pages) == set(rows)
                assert sorted(map(repr, pages.values())) == sorted(map(repr, rows.values()))
                assert {repr(one) for one in pages.beginning(("a",))} == {repr(one) for one in rows.values() if one[0] == "a"}
                assert {repr(one) for one in index.get(key[1])} == {repr(one) for one in rows.values() if one[1] == key[1]}


@pytest.mark.parametrize("key_width", [1, 2, 3])
def test_an_index_on_any_columns_finds_its_rows_and_counts_its_values(key_width: int) -> None:
    """The planner divides by the number of values. With so few rows, the sample has all of them, so that the number is exact."""
    rows = list({(a, b, c)[:key_width]: (a, b, c, (a + b) % 2) for a, b, c in product(range(5), range(3), range(2))}.values())
    pages = PackedPages(rows, key_width)
    for columns in (columns for width in (1, 2, 3) for columns in permutations(range(4), width)):
        index = PagedIndex(pages, columns, range(key_width))
        value_of = itemgetter(*columns)
        values = set(map(value_of, rows))
        assert len(index) == len(values), columns
        for value in values:
            assert sorted(index.get(value)) == [row for row in rows if value_of(row) == value], columns


def test_an_index_that_filters_a_coarser_one_stops_that_if_it_rejects_many_rows() -> None:
    pages = PackedPages([("a", number, number % 50) for number in range(100)], 2)
    index = PagedIndex(pages, (0, 2), (0, 1), PagedIndex(pages, (0,), (0, 1)))
    assert len(index) == pytest.approx(50, rel=0.2)  # It is an estimate from a sample.
    for value in range(4):
        index.take_out([pages.pop(("a", value))])
        assert list(index.get(("a", value))) == [("a", value + 50, value)]
    with patch.object(index, "_coarser", None):
        assert index.get(("a", 9)) == [("a", 9, 9), ("a", 59, 9)]


def test_a_key_that_cannot_be_one_is_refused_as_by_a_dictionary() -> None:
    pages = PackedPages([(1, "a"), (2, "b")], 1)
    assert pages.get("text") is None
    with pytest.raises(TypeError, match="unhashable"):
        pages.get([])
    with pytest.raises(KeyError):
        pages[3]
    with pytest.raises(KeyError):
        del pages["text"]
