"""Refuses a peer that has started with an empty store, at an address that this node's protocols remember.

The rules cannot notice that: to them, a message with a reused number is a duplicate. So a node that starts empty says so in the greeting of
its first connection to each peer. It has sent that peer nothing yet, so all that the peer remembers came from an earlier node.
It repeats that until the peer accepts it, and without a connection of its own it can neither send nor acknowledge anything.

A protocol takes part through a static method `__remembers__(protocol, me, peer)`. It gets the instance or the inner module, and two
addresses. It returns whether the tables prove that `peer` has sent something. Groups have their own check, in `groups/store_witness.py`.
"""

from __future__ import annotations

import secrets
from collections.abc import Callable, Iterator
from functools import partial

from bloompy.errors import UsageError
from bloompy.program import Bloom
from bloompy.program.class_cache import modules_of
from bloompy.runtime.transports.connections.tcp_shared_state import TcpTransportBase
from bloompy.runtime.transports.greeting import Greeting


def watch_for_lost_stores(program: Bloom, transport: TcpTransportBase, starts_empty: bool) -> None:
    """Let a transport that has not started announce an empty start, and check those of its peers."""
    protocols = list(_remembering_protocols(type(program), program, type(program).__name__))
    if not protocols:
        return
    if starts_empty:
        transport.empty_start = secrets.token_hex(8)
    # A peer that knows this node by two names announces its start twice. By the second time, we may remember its own messages.
    checked_starts: set[str] = set()

    def check(peer: str, greeting: Greeting) -> None:
        if not greeting.empty_start or greeting.empty_start in checked_starts:
            return
        place = next((place for place, remembers in protocols if remembers(program.me, peer)), None)
        if place is not None:
            # The log shows no hint, so the message has the remedy.
            raise UsageError(
                f"{peer} has started with an empty store, but {place} at {program.me} remembers an earlier node at that address; "
                "start that node with its old store, or at a new address"
            )
        checked_starts.add(greeting.empty_start)

    transport.greeting_checks.append(check)


def _remembering_protocols(cls: type[Bloom], protocol: object, place: str) -> Iterator[tuple[str, Callable[[str, str], bool]]]:
    """Yield the dotted name and the bound `__remembers__` of a program and of its inner modules, if they have that method."""
    remembers = getattr(cls, "__remembers__", None)
    if remembers is not None:
        yield place, partial(remembers, protocol)
    for name, module in modules_of(cls).items():
        yield from _remembering_protocols(module.program, getattr(protocol, name), f"{place}.{name}")
