"""Delivery protocols are swapped by name, keep on disk what is derived, and run over TCP. More: `stories/delivery.txt`, `test_promises.py`."""

from __future__ import annotations

from functools import cache

import anyio
import pytest

from bloompy import Bloom, Node, interface, module, rule, table
from bloompy.runtime.stores import MemoryStore
from bloompy.sim import Faults, Simulation
from bloompy.std import BestEffortDelivery, CausalDelivery, Delivery, FifoDelivery, ReliableDelivery
from tests.campaigns.seeds import Seeds
from tests.runtime.waiting import until
from tests.std.scenarios import told
from tests.std.under_faults import check_under_faults

pytestmark = pytest.mark.slow

RELIABLE = [ReliableDelivery, FifoDelivery, CausalDelivery]


@cache
def mailing(protocol: type[Delivery]) -> type[Bloom]:
    """A program that knows a delivery protocol by its name only."""

    class Mailing(Bloom):
        post = interface.input("to: str, no: int -> text: str")
        inbox = table("src: str, no: int -> text: str", durable=True)
        posted = table("to: str, no: int", durable=True)
        net = module(protocol)

        @rule
        def mail(self) -> None:
            self.net.send <= ((p.to, p.no, p.text) for p in self.post)
            self.posted <= ((s.dst, s.no) for s in self.net.sent)
            self.inbox <= ((r.src, r.no, r.payload) for r in self.net.received)

    return Mailing


@pytest.mark.parametrize("protocol", [BestEffortDelivery, *RELIABLE])
@pytest.mark.parametrize("evaluator", ["codegen", "naive"])
def test_protocols_are_swapped_by_the_name_of_a_module(protocol: type[Delivery], evaluator: str) -> None:
    sim = Simulation()
    a, b = (sim.add(mailing(protocol), name, evaluator=evaluator) for name in "ab")
    a.post.insert(("b", 1, "one"), ("b", 2, "two"), ("a", 3, "to myself"))
    b.post.insert(("a", 1, "answer"))
    sim.run(for_s=3)
    assert b.inbox.rows() == {("a", 1, "one"), ("a", 2, "two")}
    assert a.inbox.rows() == {("b", 1, "answer"), ("a", 3, "to myself")}
    assert a.posted.rows() == {("b", 1), ("b", 2), ("a", 3)}


@pytest.mark.campaign(size=8)
@pytest.mark.parametrize("protocol", RELIABLE)
def test_what_is_derived_from_a_message_is_on_disk_with_it(protocol: type[Delivery], seeds: Seeds) -> None:
    def scenario(sim: Simulation) -> None:
        a, b = (sim.add(mailing(protocol), name) for name in "ab")
        for no in range(6):
            if a.up:
                a.post.insert(("b", no, "x"))
            sim.run(for_s=sim.choose([0.001, 0.3]))
        sim.calm()
        sim.run(for_s=5)
        assert b.inbox.rows() == {("a", one.row[1], "x") for one in told(sim, "post")}

    check_under_faults(scenario, Faults.mix(crashes=3, power_loss=0.8, partitions=0), seeds)


async def over_tcp(protocol: type[Delivery]) -> set:
    async with (
        Node(mailing(protocol)(), listen="127.0.0.1:0", store=MemoryStore()) as a,
        Node(mailing(protocol)(), listen="127.0.0.1:0", store=MemoryStore()) as b,
    ):
        a.program.post.insert((b.address, 1, "one"), (b.address, 2, "two"))
        await until(lambda: len(b.program.inbox) == 2 and len(a.program.posted) == 2)
        return {row[1:] for row in b.program.inbox.rows()}


@pytest.mark.parametrize("protocol", [ReliableDelivery, CausalDelivery])
def test_the_same_classes_run_over_tcp(protocol: type[Delivery]) -> None:
    assert anyio.run(over_tcp, protocol) == {(1, "one"), (2, "two")}
