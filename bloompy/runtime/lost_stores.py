"""Refuses a peer that has started with an empty store, at an address that this node's protocols remember.

The rules cannot notice that: to them, a message with a reused number is a duplicate. So a store that begins empty gets a random name, and
its node announces that name to each peer until the peer accepts it, also after restarts. Without a connection of its own, the node can
neither send nor acknowledge anything, so all that the peer remembers at that point came from an earlier node.

Both sides store the acceptance, and either record is enough to prevent a false alarm later. That matters if one disk is full, or if the
peer moves to another address, where it hears the name again.

A protocol takes part through a static method `__remembers__(protocol, me, peer)`. It gets the instance or the inner module, and two
addresses. It returns whether the tables prove that `peer` has sent something. Groups have their own check, in `groups/store_witness.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial

from bloompy.errors import UsageError
from bloompy.program import Bloom
from bloompy.program.class_cache import modules_of
from bloompy.runtime.stores.known_stores import KnownStores
from bloompy.runtime.transports.connections.tcp_shared_state import TcpTransportBase
from bloompy.runtime.transports.greeting import Greeting


def remembers_peers(program: Bloom) -> bool:
    """Return whether a program or one of its inner modules takes part."""
    return any(_remembering_protocols(type(program), program, ""))


def watch_for_lost_stores(program: Bloom, transport: TcpTransportBase, known: KnownStores) -> None:
    """Let a transport that has not started announce the name of its store, and check those of its peers."""
    protocols = list(_remembering_protocols(type(program), program, type(program).__name__))
    own_name = known.own_name
    if own_name:
        transport.empty_start_for = lambda address: "" if known.has("accepted by", address) else own_name
        transport.on_accepted = partial(known.add, "accepted by")

    def check(peer: str, greeting: Greeting) -> None:
        if not greeting.empty_start or known.has("accepts", greeting.empty_start):
            return
        place = next((place for place, remembers in protocols if remembers(program.me, peer)), None)
        if place is not None:
            # The log shows no hint, so the message has the remedy.
            raise UsageError(
                f"{peer} has started with an empty store, but {place} at {program.me} remembers an earlier node at that address; "
                "start that node with its old store, or at a new address"
            )
        known.add("accepts", greeting.empty_start)

    transport.greeting_checks.append(check)


def _remembering_protocols(cls: type[Bloom], protocol: object, place: str) -> Iterator[tuple[str, Callable[[str, str], bool]]]:
    """Yield the dotted name and the bound `__remembers__` of a program and of its inner modules, if they have that method."""
    remembers = getattr(cls, "__remembers__", None)
    if remembers is not None:
        yield place, partial(remembers, protocol)
    for name, module in modules_of(cls).items():
        yield from _remembering_protocols(module.program, getattr(protocol, name), f"{place}.{name}")
