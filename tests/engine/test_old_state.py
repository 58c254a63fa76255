"""A tick does not fail because of a row that it removes."""

from itertools import permutations

import pytest

from bloompy import Bloom, rule, scratch, table


class Shares(Bloom):
    part = table("no -> size")
    whole = table("size")
    in_head = scratch("fits")
    in_condition = scratch("size")

    @rule
    def divide(self):
        self.in_head <= (any(10 // p.size == 1 for p in self.part),)
        self.in_condition <= (w for w in self.whole if any(w.size // p.size == 1 for p in self.part))


@pytest.mark.parametrize("earlier_ticks", [1, 100])
@pytest.mark.parametrize("order", [*permutations([1, 2])])
def test_a_row_that_any_has_never_reached_can_be_deleted(order, earlier_ticks):
    shares = Shares()
    shares.whole.insert(10)
    shares.part.insert((1, 10))
    for _ in range(earlier_ticks):
        shares.tick()
    shares.part.insert((2, 0))
    shares.tick()
    shares.part.delete(*order)
    shares.tick()
    assert (shares.in_head.rows(), shares.in_condition.rows()) == ({(False,)}, set())
