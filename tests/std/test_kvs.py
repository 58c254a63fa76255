"""A key-value server and its clients over TCP. More: `stories/stores.txt`, `test_promises.py`."""

from __future__ import annotations

import anyio

from bloompy import Node
from bloompy.runtime.stores import MemoryStore
from bloompy.std import KeyValueClient, KeyValueServer


async def over_tcp() -> list:
    async with (
        Node(KeyValueServer(), listen="127.0.0.1:0", store=MemoryStore()) as server,
        Node(KeyValueClient(), listen="127.0.0.1:0", store=MemoryStore()) as client,
    ):
        values = []
        for no, (op, value) in enumerate([("get", None), ("put", "v"), ("get", None), ("delete", None), ("get", None)]):
            row = await client.call("request", (no, server.address, op, "k", value), reply="response", timeout_s=20)
            values.append(row.value)
        return values


def test_clients_use_a_server_over_tcp() -> None:
    assert anyio.run(over_tcp) == [None, "v", "v", None, None]
