"""Views have shortcuts for ticks that change one row. Each kind of view must agree with the reference after any series of them."""
# ruff: noqa: B015 (rules look like comparisons)

from random import Random

import pytest

from bloompy import Bloom, agg, rule, scratch, table

pytestmark = pytest.mark.slow


class Views(Bloom):
    offer = table("no: int -> shop: int, price: int")
    copy = scratch("no -> price")
    price = scratch("price")
    total = scratch("shop -> price")
    cheapest = scratch("shop -> price: lmin")
    cheapest_total = scratch("-> price: lmin")

    @rule
    def derive(self):
        self.copy <= ((o.no, o.price) for o in self.offer)
        self.price <= (o.price for o in self.offer)
        self.total <= ((o.shop, agg.sum(o.price)) for o in self.offer)
        self.cheapest <= ((o.shop, o.price) for o in self.offer)
        self.cheapest_total <= (t.price for t in self.total)


@pytest.mark.campaign(size=2)
def test_views_follow_changes_of_single_rows(seeds):
    for seed in seeds:
        draw = Random(seed)
        program = Views()
        reference = Views(evaluator="naive")
        for step in range(100):
            no, shop, price = (draw.randrange(count) for count in (8, 2, 5))
            for instance in (program, reference):
                if price:
                    instance.offer.upsert((no, shop, price))
                else:
                    instance.offer.delete(*(offer for offer in instance.offer if offer.no == no))
                instance.tick()
            for name in ("copy", "price", "total", "cheapest", "cheapest_total"):
                assert set(getattr(program, name)) == set(getattr(reference, name)), (seed, step, name)
