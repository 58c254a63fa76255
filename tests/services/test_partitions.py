"""However a service is partitioned, its operations and reads give the results of a single node."""

import re

import pytest

from bloompy import Bloom, agg, connect, interface, module, operation, param, rule, scratch, table
from bloompy.errors import NotPartitionable
from bloompy.language.analysis.partitioning.choices import partition_choices
from bloompy.stages import partitioned
from tests.pooled_simulations import simulation

pytestmark = pytest.mark.slow


class Wallet(Bloom):
    credit = table("shop: str, guest: str -> amount: int", durable=True, default=0, public=True)
    charge = interface.input("shop: str, guest: str, amount: int")

    @operation
    def top_up(self, shop: str, guest: str, amount: int) -> None:
        self.credit <+- (shop, guest, self.credit[shop, guest].amount + amount)

    @rule
    def charging(self):
        for c in self.charge:
            self.credit <+- (c.shop, c.guest, self.credit[c.shop, c.guest].amount - c.amount)


class Shop(Bloom):
    currency = param("EUR")
    wallet = module(Wallet)
    banned = table("shop: str, guest: str", durable=True)

    @operation
    def buy(self, shop: str, guest: str, price: int) -> None:
        if (shop, guest) in self.banned:
            raise PermissionError(guest)
        self.wallet.charge <= (shop, guest, price)

    @operation
    def ban(self, guest: str, shop: str) -> None:
        self.banned <+ (shop, guest)

    @operation
    def unit(self) -> str:
        return self.currency


class CountingShop(Shop):
    bans = scratch("shop: str -> guests: int", public=True)

    @rule
    def count_bans(self):
        self.bans <= ((b.shop, agg.count()) for b in self.banned)


def results_of(program, service):
    sim = simulation()
    sim.add(program, "shop")
    places = [(shop, guest) for shop in "ABC" for guest in ("ann", "bob")]
    with connect(service, "shop", sim=sim) as client:
        for shop, guest in places:
            client.wallet.top_up(shop, guest, 5)
            client.buy(shop, guest, 2)
            client.ban(guest, shop)
            with pytest.raises(PermissionError):
                client.buy(shop, guest, 1)
        bans = [client.bans[shop].guests for shop in "ABC"] if service is CountingShop else []
        return [client.wallet.credit[place].amount for place in places], client.unit(), bans


@pytest.mark.parametrize(("service", "ways"), [(Shop, 2), (CountingShop, 1)])
def test_each_way_that_check_lists_gives_the_results_of_one_node(service, ways):
    choices, *_ = partition_choices(service.program_ir.without_serving).parts
    assert len(choices) == ways
    expected = [3] * 6, "EUR", [2] * 3 if service is CountingShop else []
    for program in (service, *(partitioned(service, by=keys, partitions=3) for keys in choices)):
        assert results_of(program, service) == expected


def test_a_refusal_that_needs_other_partitions_is_an_error():
    class StrictShop(Shop):
        @rule
        def ban_everywhere(self):
            for call in self.buy:
                if self.banned(guest=call.guest):
                    raise PermissionError(call.guest)

    with pytest.raises(NotPartitionable, match=re.escape("this check of buy needs the rows of other partitions")):
        partitioned(StrictShop, by="buy.shop")
