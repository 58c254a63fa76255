"""The end of the event loop of a blocking client."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator
from contextlib import nullcontext

from bloompy.runtime.clients.blocking_client import LoopThread


def test_work_that_arrives_while_the_loop_closes_its_generators_never_begins() -> None:
    """Such work could read on in a stream. The loop would close that generator while it runs, and leave the task behind."""
    thread = LoopThread(nullcontext(), "ending")
    events = []

    async def late_work() -> None:
        events.append("the work begins")

    async def stream() -> AsyncGenerator[int]:
        try:
            yield 1
        finally:
            await asyncio.wait([asyncio.wrap_future(thread.begin(late_work))])
            events.append("the stream is closed")

    left_open = stream()

    async def read_first_item() -> int:
        return await anext(left_open)

    assert thread.do(read_first_item) == 1
    thread.end()
    assert events == ["the stream is closed"]
