"""How Python code sends, calls and asks through a running node. Real and simulated nodes share these functions.

Call them in the event loop of the node. The methods of `Node` with the same names describe the arguments and errors.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Mapping
from typing import Any

from bloompy.errors import UsageError
from bloompy.runtime.calls.pending_call import ReplyFuture
from bloompy.runtime.driver import Driver
from bloompy.schema import PlainRow


def checked_messages(driver: Driver, channel: str, rows: Iterable[Any]) -> list[PlainRow]:
    """Check the arguments of `send`, and return the rows as plain tuples. Any thread may call this."""
    declared = driver.calls.collection(channel)
    if declared.kind != "channel":
        raise UsageError(f"{channel!r} is a {declared.kind}, but only rows of channels can be sent", hint="insert the rows")
    return [declared.schema.check(channel, row) for row in rows]


def send_from_node(driver: Driver, channel: str, messages: list[PlainRow]) -> None:
    """Send checked rows of a channel without a tick. If the node has stopped meanwhile, they are lost."""
    if not driver.stopped:
        driver.outbox.add(channel, messages)
        driver.wake()


async def call_node(driver: Driver, request: str, row: Any, reply: str, timeout_s: float, share_reply: bool | None = None) -> Any:
    """Send or insert a request, and return its reply."""
    if isinstance(timeout_s, bool) or not isinstance(timeout_s, int | float) or not timeout_s >= 0:
        raise UsageError(f"timeout_s={timeout_s!r}", hint="give seconds")
    plain_row = driver.calls.collection(request).schema.check(request, row)
    return await driver.calls.reply_to(request, plain_row, reply, timeout_s, driver.begin_call, share_reply)


async def ask_node(driver: Driver, view: str, columns: Mapping[str, Any]) -> frozenset[Any]:
    """Return all rows of a view that have these column values."""
    answer: asyncio.Future[frozenset[Any]] = asyncio.get_running_loop().create_future()
    begin_asking(driver, view, columns, answer)
    return await answer


def begin_asking(driver: Driver, view: str, columns: Mapping[str, Any], answer: ReplyFuture) -> None:
    """Let `answer` get all rows of a view that have these column values, either now or after the next tick."""
    driver.begin_asking(driver.machine.question(driver.calls.collection(view).name, columns), answer)
