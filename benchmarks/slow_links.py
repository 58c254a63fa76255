"""How many bytes three replicas and their client send for 3 MB of writes over links of 0.5 MB/s, and how many elections happen meanwhile.

Each replica listens behind a proxy that throttles every connection, also those of the client. All have their default params.
The bytes needed are one copy for each follower, and one from the client to the leader. The leader of the group computes its value itself.
The store needs a further copy, because its answer to a put repeats the value.
The store and the NameNodes take at most 1 MB in a request, so their client sends several. The store gets them at once.
The NameNodes get them one by one: checking 3 MB of paths in one tick can take longer than their election timeout, over any link.
"""

from __future__ import annotations

import asyncio
import logging
import tempfile
import time
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

from benchmarks.measure import Figure, WrongResult, command
from bloompy import Bloom, Node, channel, rule, table
from bloompy.tools.serving.launchers import free_addresses
from bloompy.transports import TcpTransport
from bloompy_fs.client.namenode_session import NameNodeSession
from bloompy_fs.servers.namenode import namenode_server
from bloompy_paxos import AsyncClient, replicated
from bloompy_paxos.server import replica_server
from tests.proxy import Proxy

BYTES_PER_S = 500_000
WRITTEN_BYTES = 3_000_000
MOST_COPIES = 1.5
TIMEOUT_S = 120.0
LATE_COPIES_S = 1.0
"""The count goes on for this long after the last answer, because copies may still be on their way."""

MakeNode = Callable[[Path, str, str, Sequence[str]], Node[Any]]
"""Gets a new path for the store, the port to listen on, the address of its proxy, and the addresses of all members."""


class Calls(Bloom):
    grow = channel("@to, client, no -> size")
    grown = channel("@client, no")


class Blobs(Calls):
    blob = table("no -> data", durable=True)

    # fmt: off
    @rule
    def growing(self) -> None:
        self.blob <+ ((g.no, "x" * g.size) for g in self.grow)
        self.grown <~ ((g.client, g.no) for g in self.grow)
    # fmt: on


BlobGroup = replicated(Blobs)


class ThrottledReplicas:
    """Three running replicas behind their proxies.

    Attributes:
        members: their addresses, which are those of the proxies.
    """

    def __init__(self, nodes: list[Node[Any]], proxies: list[Proxy], promised: Callable[[Any], Any]) -> None:
        self.members = [proxy.address for proxy in proxies]
        self._nodes = nodes
        self._proxies = proxies
        self._promised = promised

    def _round(self) -> int:
        return max(int(ballot[0]) for node in self._nodes for (ballot,) in self._promised(node))

    def _carried_bytes(self) -> int:
        return sum(proxy.carried_bytes for proxy in self._proxies)

    async def measure(self, name: str, needed_bytes: int, writes: Sequence[Awaitable[object]]) -> list[Figure]:
        """Make these writes at once, and return the figures."""
        first_round = self._round()
        first_bytes = self._carried_bytes()
        began = time.monotonic()
        await asyncio.gather(*writes)
        took_s = time.monotonic() - began
        await asyncio.sleep(LATE_COPIES_S)
        return [
            Figure(f"{name}: bytes carried ÷ bytes needed", (self._carried_bytes() - first_bytes) / needed_bytes, "", MOST_COPIES),
            Figure(f"{name}: elections meanwhile", self._round() - first_round, "", 0),
            Figure(f"{name}: until the last answer", took_s, "s"),
        ]


@contextmanager
def throttled(make: MakeNode, promised: Callable[[Any], Any] = lambda node: node.program.log.promised) -> Iterator[ThrottledReplicas]:
    """Run three replicas behind proxies. `promised` returns the rows of that table of a node's log."""
    with tempfile.TemporaryDirectory() as directory, ExitStack() as stack:
        ports = free_addresses(3)
        proxies = [stack.enter_context(Proxy(port, BYTES_PER_S)) for port in ports]
        members = [proxy.address for proxy in proxies]
        nodes = [make(Path(directory, str(number)), ports[number], member, members) for number, member in enumerate(members)]
        yield ThrottledReplicas([stack.enter_context(node) for node in nodes], proxies, promised)


async def group(size_bytes: int) -> list[Figure]:
    def make(path: Path, port: str, member: str, members: Sequence[str]) -> Node[Any]:
        return Node(BlobGroup(me=",".join(members)), transport=TcpTransport(port, address=member), store=path)

    with throttled(make, lambda node: node._driver._replica.log.replica_log.promised) as replicas:
        async with Node(Calls()) as client:

            def grow(number: int, size: int) -> Awaitable[object]:
                return client.call("grow", (",".join(replicas.members), client.address, number, size), reply="grown", timeout_s=TIMEOUT_S)

            await grow(0, 1)
            return await replicas.measure("a group, one write", 2 * size_bytes, [grow(1, size_bytes)])


async def store(size_bytes: int, writes: int) -> list[Figure]:
    with throttled(lambda path, port, member, members: replica_server(path, port, members, address=member)) as replicas:
        async with AsyncClient(replicas.members, timeout_s=TIMEOUT_S) as client:
            await client.put("first", 1)
            puts = [client.put(key, "x" * size_bytes) for key in range(writes)]
            return await replicas.measure(f"the store, {writes} writes", 4 * writes * size_bytes, puts)


async def namenodes(size_bytes: int, writes: int) -> list[Figure]:
    sources = tuple(f"/{number:0199}" * 5 for number in range(size_bytes // 1_000))
    with throttled(lambda path, port, member, members: namenode_server(port, path, address=member, members=members)) as replicas:
        async with NameNodeSession(replicas.members, None, TIMEOUT_S) as session:

            async def concats() -> None:
                """Make writes with many paths. The NameNodes look for the files only after a write has gone through the log."""
                for _ in range(writes):
                    if (answer := await session.answer("concat", "/missing", (sources,)))[0] != "ENOENT":
                        raise WrongResult(f"concat has answered {answer}")

            await session.ask("mkdir", "/first")
            return await replicas.measure(f"the NameNodes, {writes} writes", 3 * writes * size_bytes, [concats()])


def figures(small: bool = False) -> list[Figure]:
    total_bytes = WRITTEN_BYTES // 10 if small else WRITTEN_BYTES
    third_bytes = total_bytes // 3 - 1_000
    runs = [group(total_bytes), store(third_bytes, 3), store(total_bytes // 150, 150), namenodes(third_bytes, 3)]
    return [figure for run in runs for figure in asyncio.run(run)]


if __name__ == "__main__":
    logging.getLogger("bloompy.client").setLevel(logging.ERROR)  # A client warns if an answer takes more than a second.
    command(__doc__, figures)
