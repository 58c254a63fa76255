"""A real node logs an error if a peer that it remembers returns with an empty store, and in no other case."""

import pytest

from bloompy import Node
from bloompy.lattices import Map
from bloompy.runtime import Limits
from bloompy.runtime.stores import MemoryStore
from bloompy.std import CausalDelivery, FifoDelivery, ReliableDelivery, ReliableMulticast, ReplicatedStore, VersionedStore
from tests.runtime.waiting import until_sync

DELIVERIES = [ReliableDelivery, FifoDelivery, CausalDelivery]


def node_of(program, store, address="127.0.0.1:0"):
    return Node(program, listen=address, store=store or MemoryStore(), limits=Limits(recorded_bytes=0))


def send(sender, receiver, no):
    sender.call_sync("send", (receiver.address, no, "text"), reply="sent")


def alarms(caplog):
    return [message for message in caplog.messages if "has started with an empty store" in message]


@pytest.mark.slow
@pytest.mark.parametrize("protocol", DELIVERIES)
@pytest.mark.parametrize("has_store", [True, False])
def test_a_sender_without_its_store_is_reported_even_by_a_restarted_receiver(protocol, has_store, tmp_path, caplog):
    with node_of(protocol(), tmp_path / "b") as receiver, node_of(protocol(), tmp_path / "a") as sender:
        send(sender, receiver, 1)
    assert not alarms(caplog)
    new_store = tmp_path / "new" if has_store else None
    with node_of(protocol(), new_store, sender.address) as sender, node_of(protocol(), tmp_path / "b", receiver.address) as receiver:
        send(sender, receiver, 1)
    (alarm,) = alarms(caplog)
    assert alarm.startswith(f"{receiver.address}: {sender.address} has started")
    assert "under a new address" in alarm


@pytest.mark.slow
@pytest.mark.parametrize(("protocol", "expected"), [(ReliableDelivery, 0), (FifoDelivery, 1), (CausalDelivery, 1)])
def test_a_receiver_without_its_store_is_reported_if_it_would_wait_for_old_messages(protocol, expected, tmp_path, caplog):
    with node_of(protocol(retry_s=0.05), tmp_path / "a") as sender:
        with node_of(protocol(), tmp_path / "b") as receiver:
            send(sender, receiver, 1)
        with node_of(protocol(), tmp_path / "new", receiver.address) as receiver:
            send(sender, receiver, 2)
    assert len(alarms(caplog)) == expected


@pytest.mark.slow
@pytest.mark.parametrize("protocol", DELIVERIES)
def test_restarts_that_lose_nothing_are_not_reported(protocol, tmp_path, caplog):
    steady = node_of(protocol(retry_s=0.05), None).start()
    address = "127.0.0.1:0"
    try:
        for no in range(3):
            if no == 2:
                steady.stop().start()
            with node_of(protocol(retry_s=0.05), tmp_path / "b", address) as restarted:
                address = restarted.address
                send(steady, restarted, no)
                send(restarted, steady, no)
    finally:
        steady.stop()
    assert not alarms(caplog)


@pytest.mark.parametrize(
    ("protocol", "collection", "values", "arrivals"),
    [
        (ReliableMulticast, "cast", (), "seen"),
        (ReplicatedStore, "put", (frozenset({1}),), "holds"),
        (VersionedStore, "put", ("value", Map()), "holds"),
    ],
)
def test_members_and_replicas_without_their_stores_are_reported(protocol, collection, values, arrivals, tmp_path, caplog):
    def write(node, text):
        node.program.join.insert(steady.address)
        until_sync(lambda: len(node.program.member if protocol is ReliableMulticast else node.program.replica))
        getattr(node.program, collection).insert((1, text, *values))

    with node_of(protocol(), tmp_path / "b") as steady:
        with node_of(protocol(), tmp_path / "a") as writer:
            write(writer, "old")
            until_sync(lambda: len(getattr(steady.program, arrivals)))
        assert not alarms(caplog)
        with node_of(protocol(), tmp_path / "new", writer.address) as writer:
            write(writer, "new")
            until_sync(lambda: alarms(caplog))
