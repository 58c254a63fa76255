"""A node never acknowledges a durable row that it can't keep, but a client may share the class of its server."""
# ruff: noqa: B015

import pytest

from bloompy import Bloom, Node, bootstrap, channel, interface, lattice, rule, table
from bloompy.errors import NodeStopped, StoreError
from bloompy.runtime.stores import MemoryStore
from bloompy.runtime.transports import MemoryNetwork

pytestmark = pytest.mark.anyio
LOCAL = "127.0.0.1:0"


class Shop(Bloom):
    order = channel("@shop, client, item")
    done = channel("@client, item")
    ordered = table("item", durable=True)

    @bootstrap
    def sample(self):
        self.ordered <= [("sample",)]

    @rule
    def take(self):
        self.ordered <= (o.item for o in self.order)
        self.done <~ ((o.client, o.item) for o in self.order)


class BatchedShop(Shop):
    __batch__ = "all"


class Forgetful(Shop):
    __needs_store__ = False


class Delayed(Bloom):
    ordered = table("item", durable="delayed")


class Highest(Bloom):
    bid = interface.input("amount")
    ordered = lattice.lmax(durable=True)

    @rule
    def track(self):
        self.ordered <= (b.amount for b in self.bid)


class Volatile(Bloom):
    ordered = table("item")


@pytest.mark.parametrize("program", [Shop, Delayed, Highest])
def test_a_server_does_not_start_without_a_store(program):
    with pytest.raises(StoreError, match=r"(?s)declares ordered as durable.*--store.*MemoryStore"), Node(program(), LOCAL):
        pass


@pytest.mark.parametrize(("program", "collection"), [(Shop, "ordered"), (BatchedShop, "ordered"), (Delayed, "ordered"), (Highest, "bid")])
async def test_a_node_without_a_port_stops_at_its_first_durable_change(program, collection):
    with pytest.raises(StoreError, match="declares ordered as durable"):
        async with Node(program()) as node:
            getattr(node.program, collection).insert((7,))


async def test_a_server_on_another_transport_acknowledges_nothing():
    server = Node(Shop(), transport=MemoryNetwork().join("shop"))
    with pytest.raises(StoreError, match="declares ordered as durable"):
        async with server:
            with pytest.raises(NodeStopped):
                await server.call("order", ("shop", "shop", "tea"), reply="done")


@pytest.mark.parametrize(("program", "store"), [(Shop, MemoryStore), (BatchedShop, MemoryStore), (Forgetful, lambda: None)])
async def test_a_client_shares_the_class_of_a_server_that_has_opted_out(program, store):
    async with Node(program(), LOCAL, store=store()) as server, Node(program()) as client:
        assert (await client.call("order", (server.address, client.address, "tea"), reply="done")).item == "tea"


def test_a_store_that_would_stay_empty_is_refused(tmp_path):
    with pytest.raises(StoreError, match="no table of Volatile is durable"), Node(Volatile(), store=tmp_path / "state.db"):
        pass
    assert not (tmp_path / "state.db").exists()
    Node(Volatile(), store=MemoryStore()).start().stop()
