"""A handshake that times out is reported as slow, and the next one gets more time, whichever side is slow."""

from __future__ import annotations

import asyncio

import pytest

from bloompy import Node
from bloompy.base.limits import Limits
from bloompy.runtime.transports.addresses import split_address
from bloompy.runtime.transports.connections.handshake_timeout import LONGEST_S, REMEMBERED_S, HandshakeTimeout
from tests.runtime.transports.test_transports import LOCAL, KeyValue, Protocol, raw
from tests.runtime.waiting import until

pytestmark = [pytest.mark.anyio, pytest.mark.slow]

HANDSHAKE_S = 0.1
DELAY_S = 0.25


def test_the_timeout_grows_to_a_limit_and_returns_to_normal():
    timeout = HandshakeTimeout(5.0)
    timeout.note(4.0, now=0.0)
    grown = []
    for _ in range(4):
        grown.append(timeout.seconds(now=0.0))
        timeout.note(grown[-1], now=0.0)
    assert grown == [5.0, 20.0, LONGEST_S, LONGEST_S]
    assert timeout.seconds(now=REMEMBERED_S) == 5.0


async def test_a_slow_caller_gets_in_later():
    async with Node(KeyValue(), listen=LOCAL, limits=Limits(handshake_s=HANDSHAKE_S)) as server:
        # Two timeouts leave the third handshake 1.6 s, so that a busy machine doesn't decide this test.
        for _ in range(2):
            async with raw(server) as peer:
                await peer.ended()
        async with raw(server) as peer:
            await asyncio.sleep(DELAY_S)
            await peer.prove()
        assert server.counters.refused == {"slow": 2}


async def test_a_slow_listener_is_reached_later():
    async def relay(reader, writer):
        while data := await reader.read(65_536):
            writer.write(data)
        writer.close()

    async def delay(reader, writer):
        await asyncio.sleep(DELAY_S)
        server_reader, server_writer = await asyncio.open_connection(*split_address(server.address))
        await asyncio.gather(relay(reader, server_writer), relay(server_reader, writer), return_exceptions=True)

    limits = Limits(handshake_s=HANDSHAKE_S, reach_s=2 * HANDSHAKE_S)
    async with Node(KeyValue(), listen=LOCAL) as server, Node(Protocol(), listen=LOCAL, limits=limits) as client:
        proxy = await asyncio.start_server(delay, "127.0.0.1", 0)
        address = f"127.0.0.1:{proxy.sockets[0].getsockname()[1]}"

        def has_arrived():
            client.send("put", (address, client.address, 1, "key", "value"))
            return "key" in server.program.data

        await until(has_arrived)
        proxy.close()
