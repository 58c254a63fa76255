"""The peak memory of real servers with default limits, under the loads of `tests/overload/sweep.py` that need the most.

Each cell starts new servers, and reports the largest process, including the interpreter and its small tables. This needs Linux.
Arguments select cells, as in `python -m benchmarks.overloaded_memory replicated large-replies`.
"""

from __future__ import annotations

import asyncio
import itertools
import secrets
import signal
import sys
from collections.abc import AsyncIterator, Awaitable, Callable, Collection
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from functools import cache, partial
from typing import Any, NamedTuple

import bloompy_fs
import bloompy_paxos
from benchmarks.bulky_service import CHANNELS
from benchmarks.figures import Figure
from benchmarks.measure import Unavailable, command_parser, peak_memory_bytes, run_figures
from bloompy.commands.serving.local_group import LocalGroup
from bloompy.errors import CallTimeout, RequestFailed
from bloompy.runtime.clients.peer import ProtocolPeer
from bloompy.runtime.transports.client_transport import ClientTransport
from bloompy_fs.client.namespace import PAGE_LIMIT
from bloompy_fs.common.operations import PATHS_LIMIT
from bloompy_paxos.errors import NoAnswer, RequestRefused

LIMIT_MB = 300
_SECRET = secrets.token_hex(16)
_zeros = cache(bytes)
_long_path = cache(lambda length: "/".ljust(length, "x"))
_VALUE_BYTES = 990_000
_DEEP = 16 * f"/{0:0250}"
_SOURCES = tuple(f"{_DEEP}/{number}" for number in range(PATHS_LIMIT))


class Load(NamedTuple):
    """Clients that begin all their calls at once.

    Attributes:
        calls: those of each client.
        deaf_clients: how many of the clients read nothing, until the others are done.
        freezes: whether the first server, which leads a new group, stands still for so long that it's deposed and needs a snapshot.
        least_s: how long to watch the servers, even if the reading clients are done.
    """

    clients: int = 30
    calls: int = 3
    request_bytes: int = 0
    reply_bytes: int = 0
    fails: bool = False
    deaf_clients: int = 0
    freezes: bool = False
    least_s: float = 0.0
    timeout_s: float = 12.0


LOADS = {
    "large-requests": Load(calls=1, request_bytes=7_000_000),
    "large-replies": Load(reply_bytes=4_000_000),
    "failing": Load(calls=2, request_bytes=3_000_000, fails=True),
    "deaf-clients": Load(reply_bytes=4_000_000, deaf_clients=25, least_s=5.0),
    "burst": Load(calls=500),
    "deposed": Load(reply_bytes=4_000_000, freezes=True, timeout_s=22.0),
}


class Client(NamedTuple):
    """`request` returns whether the service has answered in time."""

    request: Callable[[Load], Awaitable[bool]]
    transport: Any


class UserService:
    """A class of `bulky_service.py`, with a process for each member."""

    def __init__(self, class_name: str) -> None:
        self.cluster = LocalGroup(f"benchmarks.bulky_service:{class_name}", secret=_SECRET)
        self._numbers = itertools.count()

    async def prepare(self, load: Load) -> Load:
        return load

    @asynccontextmanager
    async def client(self) -> AsyncIterator[Client]:
        async def request(load: Load) -> bool:
            row = (self.cluster.group.address, peer.address, next(self._numbers), _zeros(load.request_bytes))
            try:
                await peer.call("ask", (*row, -1 if load.fails else load.reply_bytes), reply="answer", timeout_s=load.timeout_s)
            except RequestFailed:
                return load.fails
            except CallTimeout:
                return False
            return True

        transport = ClientTransport(list(self.cluster.servers), secret=_SECRET)
        async with ProtocolPeer(CHANNELS, transport) as peer:
            yield Client(request, transport)


class NameNodes:
    """NameNodes without DataNodes. The largest valid request has 4 MB, and concatenates files with long paths, which don't exist.

    A failing request has a path of 7 MB.
    """

    def __init__(self, count: int) -> None:
        self.cluster = bloompy_fs.LocalCluster(0, processes=True, namenodes=count, secret=_SECRET)
        self._numbers = itertools.count()

    async def prepare(self, load: Load) -> Load:
        """Create a full page of a listing, which is the large reply. It has only 600 KB, so return a load with more calls."""
        if load.fails:
            return LOADS["large-requests"]._replace(fails=True)
        if not load.reply_bytes:
            return load
        async with bloompy_fs.AsyncClient(self.cluster.namenode, _SECRET) as fs:
            await fs.mkdir("/large")
            await asyncio.gather(*(fs.create(f"/large/{number:0250}") for number in range(PAGE_LIMIT)))
        return load._replace(calls=5 * load.calls)

    @asynccontextmanager
    async def client(self) -> AsyncIterator[Client]:
        async def request(load: Load) -> bool:
            try:
                if load.reply_bytes:
                    await session.answer("ls", "/large", ("", PAGE_LIMIT), writes=False)
                elif load.fails:  # Our client would refuse to send this path.
                    await session.answer("mkdir", _long_path(load.request_bytes), ())
                elif load.request_bytes:
                    await session.answer("concat", f"{_DEEP}/target", (_SOURCES[: load.request_bytes // len(_DEEP)],))
                else:
                    await fs.create(f"/{next(self._numbers)}")
            except TimeoutError:
                return False
            return True

        async with bloompy_fs.AsyncClient(self.cluster.namenode, _SECRET, timeout_s=Load().timeout_s) as fs:
            [session] = fs._metadata._partitions
            yield Client(request, session._peer._transport)


class Store:
    """Three replicas of the key-value store. All requests use the same key."""

    def __init__(self) -> None:
        self.cluster = bloompy_paxos.LocalCluster(3, processes=True, secret=_SECRET)

    async def prepare(self, load: Load) -> Load:
        """Store the large reply. Unless a load is meant to fail, return one with smaller values that the store accepts, and more calls."""
        if not load.fails:
            pieces = 1 + max(load.request_bytes, load.reply_bytes) // _VALUE_BYTES
            load = load._replace(
                calls=pieces * load.calls,
                request_bytes=min(load.request_bytes, _VALUE_BYTES),
                reply_bytes=min(load.reply_bytes, _VALUE_BYTES),
            )
        async with bloompy_paxos.AsyncClient(self.cluster.addresses, _SECRET) as store:
            await store.put("large", _zeros(load.reply_bytes))
        return load

    @asynccontextmanager
    async def client(self) -> AsyncIterator[Client]:
        async def request(load: Load) -> bool:
            try:
                if load.reply_bytes:
                    await store.get("large")
                elif load.fails:
                    await store.command(("no such command", _zeros(load.request_bytes)))
                else:
                    await store.put("key", _zeros(load.request_bytes))
            except RequestRefused:
                return load.fails
            except NoAnswer:
                return False
            return True

        async with bloompy_paxos.AsyncClient(self.cluster.addresses, _SECRET, timeout_s=Load().timeout_s) as store:
            yield Client(request, store._requests._peer._transport)


type Service = UserService | NameNodes | Store

SERVICES: dict[str, Callable[[], Service]] = {
    "replicated": partial(UserService, "Replicated"),
    "partitioned": partial(UserService, "Partitioned"),
    "store": Store,
    "namenode": partial(NameNodes, 1),
    "namenodes": partial(NameNodes, 3),
}
_SKIPPED = {(name, "deposed") for name in SERVICES if name != "replicated"}
"""Only in a replicated group do replies fill the log."""


async def freeze(server: Any) -> None:
    await asyncio.sleep(2.5)
    server.process.send_signal(signal.SIGSTOP)
    try:
        await asyncio.sleep(12)
    finally:
        server.process.send_signal(signal.SIGCONT)


async def answered_share(service: Service, load: Load) -> float:
    """Put a load on a service, and return the fraction of the reading clients' calls that it has answered."""
    load = await service.prepare(load)
    async with AsyncExitStack() as stack:
        clients = [await stack.enter_async_context(service.client()) for _ in range(load.clients)]
        await asyncio.gather(*(client.request(Load()) for client in clients))
        deaf, reading = clients[: load.deaf_clients], clients[load.deaf_clients :]
        for client in deaf:
            client.transport.pause()
        unread = asyncio.gather(*(client.request(load) for client in deaf * load.calls))
        answers, *_ = await asyncio.gather(
            asyncio.gather(*(client.request(load) for client in reading * load.calls)),
            asyncio.sleep(load.least_s),
            freeze(next(iter(service.cluster.servers.values()))) if load.freezes else asyncio.sleep(0),
        )
        unread.cancel()
        with suppress(asyncio.CancelledError):
            await unread
    return sum(answers) / len(answers)


def cell_figures(name: str, load_name: str, load: Load) -> list[Figure]:
    service = SERVICES[name]()
    with service.cluster as cluster:
        share = asyncio.run(answered_share(service, load))
        peak_bytes = max(peak_memory_bytes(server.process.pid) for server in cluster.servers.values())
    return [
        Figure(f"{name}, {load_name}: the largest process", peak_bytes / 1e6, "MB", limit=LIMIT_MB),
        Figure(f"{name}, {load_name}: calls answered within {load.timeout_s:g} s", 100 * share, "%", limit=5, rate=True),
    ]


def figures(small: bool = False, selection: Collection[str] = ()) -> list[Figure]:
    if sys.platform != "linux":
        raise Unavailable("This benchmark reads the peak memory of other processes from /proc, so it needs Linux.")
    if small:
        return [figure for name in SERVICES for figure in cell_figures(name, "few requests", Load(2, 1, request_bytes=100_000))]
    names = [name for name in SERVICES if name in selection] or SERVICES
    loads = [name for name in LOADS if name in selection] or LOADS
    cells = [(name, load) for name in names for load in loads if (name, load) not in _SKIPPED]
    return [figure for name, load in cells for figure in cell_figures(name, load, LOADS[load])]


if __name__ == "__main__":
    parser = command_parser(__doc__)
    parser.add_argument("selection", nargs="*", choices=[*SERVICES, *LOADS], help="the services and loads to measure (default: all)")
    options = parser.parse_args()
    run_figures(partial(figures, selection=options.selection), options)
