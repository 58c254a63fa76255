"""Writes that share a tick: clients that write at once come together, and nobody waits for one that has gone."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable

import pytest

from bloompy_fs.webhdfs.group_commit import WebGroupCommit
from tests.steady_loop import without_stalls

pytestmark = [pytest.mark.anyio, without_stalls]


async def at_once() -> None:
    """What a quick write does."""


async def write(together: WebGroupCommit, work: Callable[[], Awaitable[object]] = at_once) -> None:
    with await together.turn():
        await work()


async def groups(clients: int, rounds: int) -> list[int]:
    """How many writes were served at once, one group after the other, by a server that does all that it has at once."""
    together, served, found = WebGroupCommit(30.0, 30.0), list[asyncio.Future[None]](), list[int]()

    async def serve() -> None:
        while True:
            await asyncio.sleep(0.001)
            found.extend([len(served)] if served else [])
            while served:
                served.pop().set_result(None)

    async def client(number: int) -> None:
        for _ in range(rounds + number):
            with await together.turn():
                served.append(answer := asyncio.get_running_loop().create_future())
                await answer

    server = asyncio.create_task(serve())
    await asyncio.gather(*map(client, range(clients)))
    server.cancel()
    return found


async def test_clients_come_together_and_go_alone() -> None:
    found = await groups(clients=8, rounds=20)
    assert found.count(8) >= 15
    assert sum(found) == sum(range(20, 28))
    assert found[-1] == 1  # the last one has waited a part of what a write takes, not 30 s
    assert await groups(clients=1, rounds=5) == [1] * 5


@pytest.mark.parametrize("begins", [True, False])
async def test_who_gives_up_holds_up_nobody(begins: bool) -> None:
    together, goes_on = WebGroupCommit(30.0, 30.0), asyncio.Event()
    first = asyncio.create_task(write(together, goes_on.wait))
    await asyncio.sleep(0)
    second = asyncio.create_task(write(together, asyncio.Event().wait))
    await asyncio.sleep(0)
    if begins:
        goes_on.set()
        await first
        await asyncio.sleep(0.01)
    second.cancel()
    await asyncio.wait([second])
    goes_on.set()
    await first
    await asyncio.wait_for(write(together), 30)


async def test_a_slow_write_holds_up_nobody_for_long() -> None:
    together, ends = WebGroupCommit(slow_s=0.001), asyncio.Event()

    async def quick() -> None:
        for _ in range(5):
            await write(together)

    slow = asyncio.create_task(write(together, ends.wait))
    await asyncio.sleep(0)
    await asyncio.wait_for(asyncio.gather(quick(), quick()), 30)
    assert not slow.done()
    ends.set()
    await slow
    await quick()
