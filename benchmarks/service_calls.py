"""Compares the CPU time of an operation with that of hand-written channels, and that of a write with and without watchers.

    python -m benchmarks.service_calls

All nodes and their client share one process and event loop, and talk over real sockets. The two sides of each ratio take turns, and each
figure is the median ratio of these rounds.
"""

from __future__ import annotations

import asyncio
import statistics
import tempfile
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AsyncExitStack, asynccontextmanager
from itertools import count
from pathlib import Path
from typing import Any

from benchmarks.figures import Figure
from benchmarks.measure import command_parser, run_figures
from bloompy import Bloom, Node, channel, connect, operation, row, rule, table
from bloompy.commands.serving.launchers import free_addresses
from bloompy_paxos import replicated

type Call = Callable[[int], Awaitable[object]]


class Messages(Bloom):
    book = channel("@office: str, client: str, id: str -> show: str, seat: int, buyer: str")
    booked = channel("@client: str, id: str -> owner: str")
    look = channel("@office: str, client: str, id: str -> show: str, seat: int")
    found = channel("@client: str, id: str -> owner: str | None")


class ChannelOffice(Messages):
    sold = table("show: str, seat: int -> owner: str", durable=True)

    @rule
    def sell(self):
        for b in self.book:
            if (b.show, b.seat) in self.sold:
                self.booked <~ row(b, owner=self.sold[b.show, b.seat].owner)
            else:
                self.sold <+ row(b, owner=b.buyer)
                self.booked <~ row(b, owner=b.buyer)
        for q in self.look:
            self.found <~ row(q, owner=self.sold[q.show, q.seat].owner if (q.show, q.seat) in self.sold else None)


class Office(Bloom):
    sold = table("show: str, seat: int -> owner: str", durable=True, public=True)

    @operation
    def book(self, show: str, seat: int, buyer: str) -> str:
        if (show, seat) in self.sold:
            return self.sold[show, seat].owner
        self.sold <+ (show, seat, buyer)
        return buyer


@asynccontextmanager
async def _serving(program: type[Bloom], replicas: int) -> AsyncIterator[str]:
    members = free_addresses(replicas)
    address = ",".join(members)
    program = replicated(program) if replicas > 1 else program
    async with AsyncExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        for number, member in enumerate(members):
            await stack.enter_async_context(Node(program(me=address), member, store=directory / f"{number}.db"))
        yield address


@asynccontextmanager
async def with_channels(replicas: int) -> AsyncIterator[dict[str, Call]]:
    """Yield a write and a read of the office that has channels. Each takes a seat."""
    ids = count()
    async with _serving(ChannelOffice, replicas) as address, Node(Messages()) as client:
        yield {
            "write": lambda seat: client.call("book", (address, client.address, f"{next(ids):032}", "Hamlet", seat, "ann"), reply="booked"),
            "read": lambda seat: client.call("look", (address, client.address, f"{next(ids):032}", "Hamlet", seat), reply="found"),
        }


@asynccontextmanager
async def with_operations(replicas: int, watchers: int = 0) -> AsyncIterator[dict[str, Call]]:
    """Yield the same for the office that has an operation. The watchers wait for seats that nobody books."""
    async with _serving(Office, replicas) as address, connect(Office, address) as office, connect(Office, address) as others:
        watches = [others.sold.watch(show="Hamlet", seat=-1 - number) for number in range(watchers)]
        for watch in watches:
            await anext(watch)
        waiting = [asyncio.ensure_future(anext(watch)) for watch in watches]
        try:
            yield {
                "write": lambda seat: office.book.aio("Hamlet", seat, "ann"),
                "read": lambda seat: office.sold.aio(show="Hamlet", seat=seat),
            }
        finally:
            for task in waiting:
                task.cancel()
            await asyncio.gather(*waiting, return_exceptions=True)


async def _cpu_s(call: Call, seats: range) -> float:
    start = time.process_time()
    for seat in seats:
        await call(seat)
    return time.process_time() - start


async def ratios(measured: Any, baseline: Any, kinds: tuple[str, ...], calls: int, rounds: int) -> dict[str, float]:
    """Return the CPU time of each kind of call of one office, divided by that of another. The first round only warms up."""
    async with measured as first, baseline as second:
        results = {}
        for kind in kinds:
            seats = [range(number * calls, (number + 1) * calls) for number in range(rounds + 1)]
            each_round = [await _cpu_s(first[kind], some) / await _cpu_s(second[kind], some) for some in seats]
            results[kind] = statistics.median(each_round[1:])
        return results


async def _figures(calls: int, rounds: int, watchers: int) -> list[Figure]:
    results = []
    for replicas, place in ((1, "a node"), (3, "three replicas")):
        compared = await ratios(with_operations(replicas), with_channels(replicas), ("write", "read"), calls, rounds)
        results += [Figure(f"a {kind} on {place} ÷ channels", ratio, "×", limit=1.4) for kind, ratio in compared.items()]
        watched = await ratios(with_operations(replicas, watchers), with_operations(replicas), ("write",), calls, rounds)
        results.append(Figure(f"a write on {place} with {watchers:,} watchers of other keys ÷ none", watched["write"], "×", limit=1.5))
    return results


def figures(small: bool = False) -> list[Figure]:
    return asyncio.run(_figures(5, 1, 5) if small else _figures(100, 25, 1_000))


if __name__ == "__main__":
    run_figures(figures, command_parser(__doc__).parse_args())
