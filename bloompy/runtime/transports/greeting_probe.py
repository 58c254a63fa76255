"""Asks nodes for their greetings, which state their version and features.

Asking needs only a handshake, so it works with every program, and with a node whose version is too old for us.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable

from bloompy.base.limits import Limits
from bloompy.errors import BloomError
from bloompy.runtime.transports.addresses import split_address
from bloompy.runtime.transports.connections.dialing import look_up
from bloompy.runtime.transports.connections.outbound_connection import OutboundConnection
from bloompy.runtime.transports.connections.tcp_shared_state import TcpTransportBase
from bloompy.runtime.transports.credentials import Secret
from bloompy.runtime.transports.greeting import Greeting


async def greetings_at(addresses: Iterable[str], secret: Secret, timeout_s: float = 2.0) -> dict[str, Greeting]:
    """Return the greetings of the nodes at these addresses. A node that does not answer or authenticate in time is left out."""
    transport = TcpTransportBase(secret, None, Limits(handshake_s=timeout_s), None)
    transport.loop = asyncio.get_running_loop()
    greetings: dict[str, Greeting] = {}

    async def ask(address: str) -> None:
        """Try one handshake, and keep the greeting if the node has authenticated."""
        connection = OutboundConnection(transport, address)
        try:
            async with asyncio.timeout(timeout_s):
                ip_addresses = await look_up(*split_address(address))
            await connection.connect_once(ip_addresses)
        except BloomError, OSError, ValueError:
            pass  # a node that rejects our version has still sent its greeting
        finally:
            connection.close()
        if connection.greeting is not None:
            greetings[address] = connection.greeting

    await asyncio.gather(*map(ask, dict.fromkeys(addresses)))
    return greetings
