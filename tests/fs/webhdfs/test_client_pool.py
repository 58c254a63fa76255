"""WebHDFS's pool closes only idle clients, however requests and evictions interleave."""

from __future__ import annotations

import asyncio
from random import Random
from typing import Any

import pytest

from bloompy_fs.hdfs.user_authentication import User
from bloompy_fs.webhdfs import client_pool
from tests.campaigns.seeds import Seeds


async def let_others_run(random: Random) -> None:
    for _ in range(random.randrange(6)):
        await asyncio.sleep(0)


class SlowClient:
    """Stands in for a client. Other tasks run while it opens and closes."""

    def __init__(self, random: Random) -> None:
        self.random = random
        self.is_open = False

    async def __aenter__(self) -> SlowClient:
        await let_others_run(self.random)
        self.is_open = True
        return self

    async def __aexit__(self, *exception: object) -> None:
        self.is_open = False
        await let_others_run(self.random)


async def serve_requests(random: Random) -> None:
    clients: list[SlowClient] = []

    def create(user: User) -> Any:
        clients.append(SlowClient(random))
        return clients[-1]

    async def request_often() -> None:
        for _ in range(20):
            with await pool.of(User(random.choice("abcdefgh"), ())) as client:
                for _ in range(random.randrange(8)):
                    await let_others_run(random)
                assert client.is_open
            await let_others_run(random)

    async with client_pool.UserClientPool(create) as pool:
        await asyncio.gather(*(request_often() for _ in range(6)))
        await pool.of(User("last", ()))
        assert sum(client.is_open for client in clients) == client_pool.MAX_CLIENTS
    assert not any(client.is_open for client in clients)


@pytest.mark.campaign(size=5)
def test_no_request_loses_its_client(seeds: Seeds, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(client_pool, "MAX_CLIENTS", 1)
    for seed in seeds:
        asyncio.run(serve_requests(Random(seed)))
