"""A replica that waits to be added hears every group, and only its own from the tick in which it has learned which that is."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from bloompy.runtime.transports.greeting import Greeting
from bloompy.runtime.transports.tcp import TcpTransport
from bloompy.runtime.transports.value_codec import ENCODER
from bloompy_paxos.common.group_names import founded_at_restore
from bloompy_paxos.servers.restore_fencing import ANY_GROUP, GroupFence, OtherGroup

RESTORED = "00000000002a"
OF_THE_LOG = ENCODER.encode([("log.heartbeat", [])])


class WaitingLog:
    """Stands in for the tables that a fence reads, of a replica that has no members yet."""

    def __init__(self) -> None:
        self.members, self.config, self.founded = (), {}, {(): SimpleNamespace(time=0.0)}

    def learn(self, founded: float) -> None:
        self.config[()] = SimpleNamespace(members=("a", "b"), coming=())
        self.founded[()] = SimpleNamespace(time=founded)


def fenced(log: WaitingLog) -> TcpTransport:
    """Return a transport with a fence, as it is after the start of its node. It opens no socket."""
    transport = TcpTransport()
    GroupFence(log, transport)
    for hook in transport.on_start:
        hook()
    return transport


def receive(transport: TcpTransport, peer: Greeting) -> None:
    for check in transport.frame_checks:
        check("peer", peer, OF_THE_LOG)


@pytest.mark.parametrize(
    ("founded", "own", "other"),
    [
        (founded_at_restore(RESTORED), Greeting(group=RESTORED), Greeting()),
        (founded_at_restore(RESTORED), Greeting(group=RESTORED), Greeting(group="00000000002b")),
        (1_000.0, Greeting(), Greeting(group=RESTORED)),
    ],
)
def test_a_replica_that_has_joined_refuses_another_group_that_connected_before(founded: float, own: Greeting, other: Greeting) -> None:
    log = WaitingLog()
    transport = fenced(log)
    receive(transport, own)
    receive(transport, other)
    assert transport.greeting.group == ANY_GROUP

    log.learn(founded)  # no handshake follows, so only a frame can make the fence look again
    with pytest.raises(OtherGroup):
        receive(transport, other)
    receive(transport, own)
    assert transport.greeting.group == own.group
