"""A sender finds the member of a group that can serve its rows."""

from __future__ import annotations

import pytest

from bloompy.runtime.calls.group_routing import SILENCE_S
from bloompy.runtime.groups.routing_channels import WHERE
from tests.runtime.calls.group_client import A, B, C, GroupClient


@pytest.mark.parametrize(("named_leader", "receiver"), [(B, B), (C, C), (A, A), ("", A)])
def test_a_sender_leaves_a_leaderless_member_only_for_another_leader_and_resends_nothing(named_leader: str, receiver: str) -> None:
    client = GroupClient()
    client.send(1)
    client.run(1.5 * SILENCE_S)
    assert client.sent_requests() == [(A, 1, False)]
    client.receive_route(A, leader="")
    assert [(address, list(rows)) for address, rows in client.sent()] == [(B, [WHERE]), (C, [WHERE])]
    client.send(2)
    client.receive_route(B, leader=named_leader)
    client.send(3)
    assert client.sent_requests() == [(A, 2, False), (receiver, 3, False)]
