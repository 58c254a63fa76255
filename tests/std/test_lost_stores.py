"""A real node refuses a peer that it remembers if that peer returns with an empty store, and in no other case."""

import pytest

from bloompy import Node
from bloompy.lattices import Map
from bloompy.runtime import Limits
from bloompy.runtime.stores import MemoryStore
from bloompy.std import CausalDelivery, FifoDelivery, ReliableDelivery, ReliableMulticast, ReplicatedStore, VersionedStore
from tests.runtime.waiting import until_sync

pytestmark = pytest.mark.slow

DELIVERIES = [ReliableDelivery, FifoDelivery, CausalDelivery]


def node_of(program, store, address="127.0.0.1:0"):
    return Node(program, listen=address, store=store or MemoryStore(), limits=Limits(recorded_bytes=0))


def send(sender, receiver, no):
    sender.call_sync("send", (receiver.address, no, "text"), reply="sent")


def alarms(caplog):
    return [message for message in caplog.messages if "has started with an empty store" in message]


def is_acknowledged(sender, receiver, no, caplog):
    """Send a message, and wait until it is acknowledged or one end has refused the other twice."""
    acknowledgements = []
    sender.program.sent.on_insert(acknowledgements.append)
    sender.program.send.insert((receiver.address, no, "text"))
    until_sync(lambda: acknowledgements or max(node.counters.refused.total() for node in (sender, receiver)) > 1)
    assert bool(acknowledgements) != bool(alarms(caplog))
    return bool(acknowledgements)


@pytest.mark.parametrize("protocol", DELIVERIES)
@pytest.mark.parametrize("has_store", [True, False])
def test_a_sender_without_its_store_is_refused_even_by_a_restarted_receiver(protocol, has_store, tmp_path, caplog):
    with node_of(protocol(), tmp_path / "b") as receiver, node_of(protocol(), tmp_path / "a") as sender:
        send(sender, receiver, 1)
    assert not alarms(caplog)
    new_store = tmp_path / "new" if has_store else None
    with node_of(protocol(), new_store, sender.address) as sender, node_of(protocol(), tmp_path / "b", receiver.address) as receiver:
        assert not is_acknowledged(sender, receiver, 1, caplog)
    assert f"{sender.address} has started" in alarms(caplog)[0]
    assert "at a new address" in alarms(caplog)[0]


@pytest.mark.parametrize("protocol", DELIVERIES)
@pytest.mark.parametrize("first_run", ["is refused", "sends nothing", "is continued"])
def test_an_empty_store_is_refused_in_later_runs_too(protocol, first_run, tmp_path, caplog):
    with node_of(protocol(), tmp_path / "b") as receiver:
        with node_of(protocol(), tmp_path / "a") as sender:
            send(sender, receiver, 1)
        with node_of(protocol(), tmp_path / "new", sender.address) as sender:
            assert first_run != "is refused" or not is_acknowledged(sender, receiver, 1, caplog)
    again = node_of(protocol(), tmp_path / "new", sender.address).start()
    if first_run == "is continued":
        again.stop().start()
    caplog.clear()
    with node_of(protocol(), tmp_path / "b", receiver.address) as receiver:
        assert not is_acknowledged(again, receiver, 2, caplog)
        again.stop()
        caplog.clear()
        with node_of(protocol(), tmp_path / "a", sender.address) as sender:  # This is the remedy that the message names.
            send(sender, receiver, 3)
    assert not alarms(caplog)


@pytest.mark.parametrize("protocol", DELIVERIES)
def test_a_receiver_that_moves_with_its_store_still_accepts_a_sender(protocol, tmp_path, caplog):
    address = "127.0.0.1:0"
    for no in range(2):
        with node_of(protocol(), tmp_path / "a", address) as sender, node_of(protocol(), tmp_path / "b") as receiver:
            address = sender.address
            send(sender, receiver, no)
    assert not alarms(caplog)


@pytest.mark.parametrize(("protocol", "is_accepted"), [(ReliableDelivery, True), (FifoDelivery, False), (CausalDelivery, False)])
def test_a_receiver_without_its_store_is_refused_if_it_would_wait_for_old_messages(protocol, is_accepted, tmp_path, caplog):
    with node_of(protocol(retry_s=0.05), tmp_path / "a") as sender:
        with node_of(protocol(), tmp_path / "b") as receiver:
            send(sender, receiver, 1)
        with node_of(protocol(), tmp_path / "new", receiver.address) as receiver:
            assert is_acknowledged(sender, receiver, 2, caplog) == is_accepted


@pytest.mark.parametrize("protocol", DELIVERIES)
def test_restarts_that_lose_nothing_are_not_refused(protocol, tmp_path, caplog):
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
def test_members_and_replicas_without_their_stores_are_refused(protocol, collection, values, arrivals, tmp_path, caplog):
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
