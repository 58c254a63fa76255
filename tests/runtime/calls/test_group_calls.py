"""A client numbers its calls to a replicated group, and repeats them until they end."""

from __future__ import annotations

import pytest

from bloompy.runtime.calls.group_calls import FRESH_S, LONGEST_REPEAT_S
from bloompy.runtime.groups.addresses import Layout
from bloompy.runtime.groups.routing_channels import AMBIGUOUS, ANSWERED, BUSY, FAILED, SEALED, UNFIT, WHERE, BusyReceipt, Receipt
from tests.runtime.calls.group_client import A, B, C, GroupClient

OUTCOMES = [ANSWERED, FAILED, AMBIGUOUS, SEALED, UNFIT, BUSY]


def receipt_for(number: int, outcome: str) -> Receipt:
    return BusyReceipt(1, BUSY, "", [], [number], [number]) if outcome == BUSY else Receipt(1, outcome, "told", [number])


def test_a_burst_of_calls_asks_for_the_route_only_once() -> None:
    client = GroupClient()
    for _ in range(2):  # The second burst comes when the route is out of date.
        calls = [client.call(no) for no in range(3)]
        assert [(address, list(rows)) for address, rows in client.sent()] == [(A, [WHERE])]
        client.receive_route(A, leader=A)
        assert client.sent_requests() == [(A, no, True) for no in range(3)]
        client.receive_receipt(Receipt(2, ANSWERED, "told", [call.number for call in calls]), told=[("me", no) for no in range(3)])
        client.run(2 * FRESH_S)


def test_a_call_is_repeated_until_the_client_closes() -> None:
    client = GroupClient()
    client.call(1)
    client.receive_route(A, leader=A)
    client.run(LONGEST_REPEAT_S)
    assert client.sent_requests().count((A, 1, True)) > 1
    client.outbox.close()
    client.run(2 * LONGEST_REPEAT_S)
    assert client.sent() == []
    assert client.agenda.waiting() == []


@pytest.mark.parametrize(
    ("layout", "needs_route"),
    [(((A,),), True), (((A, B),), True), (((A, B), (C,)), True), (((A,), (B,)), False)],
    ids=["one replica", "two replicas", "partitions with replicas", "partitions without replicas"],
)
def test_a_simulated_call_gets_a_ticket_unless_its_group_cannot_have_replicas(layout: Layout, needs_route: bool) -> None:
    client = GroupClient(layout, is_simulated=True)
    client.call(1)
    if needs_route:
        assert client.sent_requests() == []
        client.receive_route(A, leader=A)
    assert client.sent_requests() == [(A, 1, needs_route)]


def test_calls_get_tickets_once_a_single_member_has_become_a_replica() -> None:
    client = GroupClient()
    for no, is_replica in enumerate([False, True]):
        client.call(no)
        client.receive_route(A, leader=A, is_replica=is_replica)
        assert client.sent_requests() == [(A, no, is_replica)]
        client.run(2 * FRESH_S)


# An earlier process at the client's address may have made calls, so the client can get receipts that it has not asked for.


@pytest.mark.parametrize("outcome", OUTCOMES)
def test_a_client_that_has_made_no_call_takes_the_rows_beside_a_stray_receipt(outcome: str) -> None:
    client = GroupClient()
    client.send(1)
    assert client.receive_receipt(receipt_for(7, outcome), told=[("me", 1)])["told"] == [("me", 1)]


@pytest.mark.parametrize("outcome", OUTCOMES)
def test_a_stray_receipt_with_the_number_of_an_unsent_call_does_not_affect_other_calls(outcome: str) -> None:
    client = GroupClient()
    unsent = client.call(1)
    client.call(2)
    client.receive_receipt(receipt_for(unsent.number, outcome))
    assert client.sent_requests() == []
    client.receive_route(A, leader=A)
    assert (A, 2, True) in client.sent_requests()
