"""The order of vector clocks. What clocks show: `stories/time.txt`, `test_promises.py`."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from bloompy import lattice
from bloompy.lattices import Map
from bloompy.std import concurrent, happened_before
from bloompy.std.clocks import covers, merged

pytestmark = pytest.mark.slow

CLOCKS = st.dictionaries(st.sampled_from("abc"), st.integers(1, 4)).map(Map)


@given(CLOCKS, CLOCKS)
def test_two_clocks_are_equal_before_after_or_concurrent(one: Map, other: Map) -> None:
    assert [one == other, happened_before(one, other), happened_before(other, one), concurrent(one, other)].count(True) == 1


@given(CLOCKS, CLOCKS)
def test_the_merge_is_the_least_clock_that_covers_both(one: Map, other: Map) -> None:
    both = merged(one, other)
    assert covers(both, one)
    assert covers(both, other)
    assert all(both[node] in (one.get(node), other.get(node)) for node in both)
    assert both == lattice.lmap[lattice.lmax].merge(Map(one, lattice.lmax), Map(other, lattice.lmax))
