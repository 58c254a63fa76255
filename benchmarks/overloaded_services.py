"""A user's node and a replicated group under overload, on real processes. `python -m tests.overload.sweep` simulates many more cases."""

from __future__ import annotations

import asyncio
import itertools
import os
import secrets
import subprocess
import sys
import tempfile
import time
from contextlib import AsyncExitStack
from typing import NamedTuple

from benchmarks.figures import Figure
from benchmarks.measure import command
from benchmarks.slow_service import CHANNELS, SECRET_VARIABLE
from bloompy.commands.serving.local_group import LocalGroup
from bloompy.errors import CallTimeout
from bloompy.runtime.clients.peer import ProtocolPeer
from bloompy.runtime.transports.client_transport import ClientTransport

_SECRET = secrets.token_hex(16)
_CLIENTS = 4


class _Call(NamedTuple):
    began_at: float
    ended_at: float
    is_answered: bool


async def load_figures(name: str, address: str, members: list[str], timeout_s: float) -> list[Figure]:
    """Measure the capacity of a service, then offer three times as much, and then send it a burst beside a modest client."""
    numbers = itertools.count()

    async def call(peer: ProtocolPeer, timeout_s: float = timeout_s) -> _Call:
        began_at = time.perf_counter()
        try:
            await peer.call("ask", (address, peer.address, next(numbers)), reply="answer", timeout_s=timeout_s)
        except CallTimeout:
            return _Call(began_at, time.perf_counter(), is_answered=False)
        return _Call(began_at, time.perf_counter(), is_answered=True)

    async def offer(peers: list[ProtocolPeer], per_s: float, for_s: float) -> list[_Call]:
        tasks: list[asyncio.Task[_Call]] = []
        began_at = time.perf_counter()
        while (elapsed_s := time.perf_counter() - began_at) < for_s:
            tasks += [asyncio.create_task(call(peers[number % len(peers)])) for number in range(len(tasks), int(elapsed_s * per_s))]
            await asyncio.sleep(0.01)
        return await asyncio.gather(*tasks)

    async with AsyncExitStack() as stack:
        transports = [ClientTransport(members, secret=_SECRET) for _ in range(_CLIENTS + 1)]
        modest, *peers = [await stack.enter_async_context(ProtocolPeer(CHANNELS, transport)) for transport in transports]
        await asyncio.gather(*(call(peer, 60) for peer in (modest, *peers)))

        start = time.perf_counter()
        answered = 0
        while time.perf_counter() - start < timeout_s:
            answered += len(await asyncio.gather(*(call(peer, 60) for peer in peers * 8)))
        capacity = answered / (time.perf_counter() - start)

        start = time.perf_counter()
        calls = await offer(peers, 3 * capacity, 4 * timeout_s)
        late_answers = sum(call.is_answered and 2 * timeout_s <= call.ended_at - start < 4 * timeout_s for call in calls)

        start = time.perf_counter()
        burst = asyncio.gather(*(call(peer) for peer in peers * round(6 * capacity * timeout_s / _CLIENTS)))
        calls = await offer([modest], 10, 3 * timeout_s)
        await burst
        last_slow_at = max((call.began_at for call in calls if call.ended_at - call.began_at > timeout_s / 2), default=start)
    return [
        Figure(f"the capacity of {name}", capacity, "/s", rate=True),
        Figure(
            f"answers of {name} at three times that load ÷ its capacity",
            late_answers / (2 * timeout_s) / capacity,
            "",
            limit=0.7,
            rate=True,
        ),
        Figure(f"timeouts until {name} serves a modest client normally after a burst", (last_slow_at - start) / timeout_s, "", limit=2),
    ]


def figures(small: bool = False) -> list[Figure]:
    timeout_s = 1.0 if small else 4.0
    with tempfile.TemporaryDirectory() as directory:
        serve = [sys.executable, "-m", "benchmarks.slow_service", os.path.join(directory, "node.db")]
        environment = {**os.environ, SECRET_VARIABLE: _SECRET}
        with subprocess.Popen(serve, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=environment) as node:
            assert node.stdout is not None
            address = node.stdout.readline().strip()
            of_node = asyncio.run(load_figures("a node", address, [address], timeout_s))
        with LocalGroup("benchmarks.slow_service:Replicated", os.path.join(directory, "group"), _SECRET) as local:
            address = local.group.address
            of_group = asyncio.run(load_figures("a group", address, address.split(","), timeout_s))
    return [*of_node, *of_group]


if __name__ == "__main__":
    command(__doc__, figures)
