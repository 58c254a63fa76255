"""What a client of real replicas learns when the way between them fails."""

from __future__ import annotations

import pytest

from bloompy import Node, interface, rule
from bloompy.base.limits import Limits
from bloompy.commands.serving.launchers import wait_for
from bloompy.errors import AuthenticationError, CallTimeout, NoMajority, RequestFailed
from bloompy_paxos import replicated
from tests.groups.served_groups import UNRECORDED, Group
from tests.groups.served_programs import LOG, Messages, Store

pytestmark = pytest.mark.slow


class Announcer(Store):
    """Answers a `get` with as many letters as its key says, and sends news that nobody has asked for."""

    announce = interface.input("client, no: int")

    @rule
    def read(self):
        self.answer <~ ((g.client, g.no, "x" * g.key) for g in self.get)
        self.answer <~ ((a.client, a.no, "news") for a in self.announce)


Announcers = replicated(Announcer, **LOG)


def letters(client, address, count, timeout_s=60):
    return client.call_sync("get", (address, client.address, count, count), reply="answer", timeout_s=timeout_s).result


def test_a_reply_that_is_too_large_fails_its_call(tmp_path):
    limits = Limits(recorded_bytes=0, frame_bytes=100_000)
    with Group.new(tmp_path, replicas=3, limits=limits) as group, Node(Messages(), limits=UNRECORDED) as client:
        group.start(Announcers)
        assert letters(client, group.address, 60_000) == "x" * 60_000
        with pytest.raises(RequestFailed, match="has taken effect, but its reply cannot be sent.*a frame holds"):
            letters(client, group.address, 110_000)
        assert letters(client, group.address, 1) == "x"


@pytest.mark.parametrize("calls", ["the group", "one node"])
def test_a_call_with_the_wrong_secret_says_so(calls, tmp_path):
    with Group.new(tmp_path, replicas=3, secret="the secret of our side") as group, Node(Messages(), secret="the secret of their side", limits=UNRECORDED) as client:
        group.start(Announcers)
        address = group.address if calls == "the group" else group.members[0]
        client.send("get", (address, client.address, 0, 0))
        wait_for(lambda: "secret" in client.trouble(group.members[0]), "a failed handshake")
        with pytest.raises(CallTimeout, match="(?s)does not know the secret.*give both nodes the same secret") as caught:
            letters(client, address, 1, timeout_s=0.5)
    assert not isinstance(caught.value, NoMajority)
    assert isinstance(caught.value.__cause__, AuthenticationError)


def connect_only_to_leader(client, group):
    """Leave a client with one connection, to the leader that it has chosen. Return that leader."""
    letters(client, group.address, 1)
    router = client._driver.outbox.routers[group.address]

    def has_one_connection():
        # Each attempt looks again: a handshake or a route may still be on its way, and the group may have elected another leader.
        chosen = router.chosen_in(0)
        if chosen not in client.transport.outgoing or not group.nodes[chosen]._group_start.replica.leads:
            letters(client, group.address, 1)
            return False
        for member, node in group.nodes.items():
            if member != chosen and (connection := node.transport.return_paths.clients.get(client.address)) is not None:
                node._call_soon_threadsafe(connection.close)
        return list(client.transport.outgoing) == [chosen]

    wait_for(has_one_connection, "the end of the other connections")
    return router.chosen_in(0)


def test_a_client_without_a_port_gets_messages_from_the_next_leader(tmp_path):
    with Group.new(tmp_path, replicas=3) as group, Node(Messages(), limits=UNRECORDED) as client:
        results = []
        client.program.answer.on_insert(lambda row: results.append(row.result))
        group.start(Announcers)
        # The client may meet the others while the group starts. It must not depend on that.
        group.stop(connect_only_to_leader(client, group))
        survivor = next(iter(group.nodes.values()))

        def gets_news():
            survivor.program.announce.insert((client.address, 2))
            return "news" in results

        wait_for(gets_news, "a message from the next leader")
