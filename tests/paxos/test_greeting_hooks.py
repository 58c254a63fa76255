"""The fence, the exchange of features and a user's own hook all see a greeting, in whichever order they were installed."""

from __future__ import annotations

from itertools import permutations
from types import SimpleNamespace
from typing import Any

import pytest

from bloompy.commands.serving.launchers import free_addresses
from bloompy.runtime.transports.greeting import Greeting
from bloompy.runtime.transports.tcp import TcpTransport
from bloompy_paxos import replica_server
from bloompy_paxos.servers.feature_handshake import FeatureHandshake
from bloompy_paxos.servers.restore_fencing import GroupFence, OtherGroup


class Greetings(dict[str, tuple[str, ...]]):
    """Stands in for the table of the features of each peer."""

    def upsert(self, row: tuple[str, tuple[str, ...]]) -> None:
        self.update([row])


def check_hooks(order: tuple[str, ...]) -> None:
    config = {(): SimpleNamespace(members=("a", "b"), coming=())}
    founded = {(): SimpleNamespace(time=0.0)}
    log: Any = SimpleNamespace(members=("a", "b"), member=(), config=config, founded=founded, promised=[(1, "a")])
    adoption: Any = SimpleNamespace(features=("new",), adopted=(), greeting=Greetings())
    transport = TcpTransport()
    heard: list[str] = []
    installers = {
        "fence": lambda: GroupFence(log, transport),
        "features": lambda: FeatureHandshake(log, adoption, transport, lambda: True, lambda greeting: ()),
        "own": lambda: setattr(transport, "on_greeting", lambda address, greeting: heard.append(address)),
    }
    for name in order:
        installers[name]()

    with pytest.raises(OtherGroup):
        transport.greeted("a", Greeting(features=("new",), group="00000000002a"))
    transport.greeted("b", Greeting(features=("new",), settings=(0.0, 3600.0, 0, 0)))
    assert (adoption.greeting, heard) == ({"b": ("new",)}, ["b"]), order


def test_only_a_peer_that_the_fence_admits_is_recorded() -> None:
    for order in permutations(["fence", "features", "own"]):
        check_hooks(order)


@pytest.mark.slow
def test_a_restarted_node_keeps_its_fence(tmp_path) -> None:
    members = free_addresses(1)
    node = replica_server(tmp_path, members[0], members)
    for _ in range(2):
        node.start()
        try:
            with pytest.raises(OtherGroup):
                node.transport.greeted("stranger", Greeting(group="00000000002a"))
        finally:
            node.stop()
