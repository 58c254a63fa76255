"""How soon a client gets answers again after its tunnel has gone silent, and whether a receiver in a long tick loses rows.

Each client reaches its servers only through proxies. They stop carrying the open connections, and new ones work. The client then keeps
calling. The time depends on when the client last asked about its link. So the silence begins at several moments, and the worst one counts.

In the second part, a sender sends rows of 100 kB to a node whose tick has just begun to sleep.
"""

from __future__ import annotations

import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from itertools import count
from pathlib import Path
from typing import Any
from unittest.mock import patch

import bloompy_fs
import bloompy_paxos
from benchmarks.measure import Figure, WrongResult, command
from bloompy import Bloom, Node, channel, rule, table
from bloompy.base.limits import Limits
from bloompy.errors import CallTimeout
from bloompy.tools.serving.launchers import free_addresses, wait_for
from bloompy.transports import TcpTransport, link_watch
from bloompy_fs.cluster import LocalCluster
from bloompy_paxos import replicated
from tests.proxy import Proxy

GOAL_S = 20
GIVE_UP_S = 120
ROWS = 101
UNRECORDED = Limits(recorded_bytes=0)

Way = tuple[list[Proxy], Callable[[], object]]
"""The proxies of a client, and a function that makes one call through them."""


class Messages(Bloom):
    ask = channel("@server, client, no -> sleep_s, text")
    told = channel("@client, no")


def slept(seconds: float) -> bool:
    time.sleep(seconds)  # This is the long tick.
    return True


class Echo(Messages):
    @rule
    def answer(self) -> None:
        self.told < ~((a.client, a.no) for a in self.ask)


class Sleeper(Messages):
    seen = table("no")

    @rule
    def note(self) -> None:
        self.seen <= (a.no for a in self.ask if slept(a.sleep_s))


EchoGroup = replicated(Echo)


def caller(client: Node[Any], address: str) -> Callable[[], object]:
    """Return a function that calls a node or a group, and gives up after half a second."""
    numbers = count()
    return lambda: client.call_sync("ask", (address, client.address, next(numbers), 0, ""), reply="told", timeout_s=0.5)


@contextmanager
def to_node() -> Iterator[Way]:
    with (
        Node(Echo(), "127.0.0.1:0", limits=UNRECORDED) as server,
        Proxy(server.address) as proxy,
        Node(Messages(), limits=UNRECORDED) as client,
    ):
        yield [proxy], caller(client, proxy.address)


@contextmanager
def to_group() -> Iterator[Way]:
    """The members also reach each other through the proxies, so their connections go silent too."""
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        proxies = {port: stack.enter_context(Proxy(port)) for port in free_addresses(3)}
        address = ",".join(proxy.address for proxy in proxies.values())
        for number, (port, proxy) in enumerate(proxies.items()):
            transport = TcpTransport(port, address=proxy.address)
            stack.enter_context(Node(EchoGroup(me=address), transport=transport, store=directory / f"{number}.db", limits=UNRECORDED))
        yield list(proxies.values()), caller(stack.enter_context(Node(Messages(), limits=UNRECORDED)), address)


@contextmanager
def to_store() -> Iterator[Way]:
    with (
        bloompy_paxos.LocalCluster(1) as cluster,
        Proxy(cluster.addresses[0]) as proxy,
        bloompy_paxos.Client([proxy.address], cluster.secret, timeout_s=GIVE_UP_S) as store,
    ):
        yield [proxy], lambda: store.put("key", 1)


@contextmanager
def to_namenode() -> Iterator[Way]:
    with (
        LocalCluster(0) as cluster,
        Proxy(cluster.namenode) as proxy,
        bloompy_fs.Client(proxy.address, cluster.secret, timeout_s=GIVE_UP_S) as files,
    ):
        yield [proxy], lambda: files.stat("/")


WAYS = {"a node": to_node, "a group of 3": to_group, "the store": to_store, "a NameNode": to_namenode}


def seconds_until_answer(call: Callable[[], object]) -> float:
    began = time.monotonic()
    while time.monotonic() - began < GIVE_UP_S:
        with suppress(CallTimeout):
            call()
            return time.monotonic() - began
    raise WrongResult(f"no answer came within {GIVE_UP_S} s")


def worst_silence_s(way: Callable[[], AbstractContextManager[Way]], phases: list[float]) -> float:
    """Return the longest time from a silence to the next answer. Each phase says how far into a round of the watch a silence begins."""
    times = []
    for phase in phases:
        with way() as (proxies, call):
            seconds_until_answer(call)
            time.sleep((1 + phase) * link_watch.ROUND_S)  # The silence begins at another point of each round.
            for proxy in proxies:
                proxy.go_silent()
            times.append(seconds_until_answer(call))
    return max(times)


def lost_rows(tick_s: float) -> int:
    with Node(Sleeper(), "127.0.0.1:0", limits=UNRECORDED) as receiver, Node(Messages(), limits=UNRECORDED) as sender:
        for no in range(ROWS):
            sender.send("ask", (receiver.address, sender.address, no, 0 if no else tick_s, "x" * 100_000))
            time.sleep(0.01 if no else tick_s / 60)  # The long tick must begin before the other rows leave.
        time.sleep(tick_s)  # A read of the receiver's table would block during its tick.
        with suppress(TimeoutError):
            wait_for(lambda: len(receiver.program.seen) == ROWS, "all rows", 30)
        return ROWS - len(receiver.program.seen)


def figures(small: bool = False) -> list[Figure]:
    tick_s = 1 if small else 60
    phases = [0.5] if small else [0.05, 0.5, 0.95]
    with ExitStack() as stack:
        if small:
            stack.enter_context(patch.multiple(link_watch, ROUND_S=0.1, STALL_S=0.3))
        # The long tick only sleeps, so it can run beside the other part.
        lost = stack.enter_context(ThreadPoolExecutor()).submit(lost_rows, tick_s)
        silences = [
            Figure(f"from a tunnel's silence to the next answer of {name}", worst_silence_s(way, phases), "s", GOAL_S)
            for name, way in WAYS.items()
        ]
        return [*silences, Figure(f"rows lost of {ROWS} while the receiver is in a tick of {tick_s} s", lost.result(), "rows", 0)]


if __name__ == "__main__":
    command(__doc__, figures)
