"""A pool of file system clients, with one client for each WebHDFS user.

A server carries out an HTTP request through a client that acts as the request's user. The usual permission checks therefore apply.
"""

from __future__ import annotations

import asyncio
import weakref
from collections import OrderedDict
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing
from typing import TYPE_CHECKING, Any, Self
from urllib.parse import quote

from attrs import define

from bloompy.runtime.node import Node
from bloompy.runtime.transports.credentials import Secret
from bloompy.runtime.web.messages import HttpRequest, Pieces
from bloompy_fs.client import AsyncClient
from bloompy_fs.client.namespace import PAGE_LIMIT
from bloompy_fs.common.argument_checks import path_of
from bloompy_fs.common.namenode_addresses import Groups
from bloompy_fs.common.paths import join
from bloompy_fs.files import Chunk, Layout, Status
from bloompy_fs.hdfs.user_authentication import User, UserGroupCache, user_certified, user_named

if TYPE_CHECKING:
    from bloompy_fs.dataport.server import DataPortServer
    from bloompy_fs.dataport.unresponsive_datanodes import UnresponsiveDataNodes

MAX_CLIENTS = 64
"""The size limit of the pool. Above this limit, the pool closes the idle clients that were least recently used."""
_MAX_LISTINGS = 256
"""A client remembers the counts of this many unfinished listings."""
TIMEOUT_S = 30.0
"""The timeout of each pooled client. A NameNode also searches this long for a DataNode that responds."""
_RELEASE_S = 5.0
"""If a download pauses for this long, it gives up its connection to another DataNode, where it blocks one of the limited threads."""


class UserClient(AsyncClient):
    """A file system client that acts as one user.

    Args:
        namenodes: the addresses of each partition's NameNodes.
        secret: the credentials of the cluster.
        user: the user and groups that the client acts as.
        namenode: the NameNode that runs in this event loop, if any. The client reaches that NameNode without a connection.
    """

    _resend_memory_bytes = 256 * 1024  # A server runs many uploads at once.

    def __init__(self, namenodes: Groups, secret: Secret, user: User, namenode: Node[Any] | None) -> None:
        super().__init__(namenodes, secret, timeout_s=TIMEOUT_S, user=user.name, groups=user.groups)
        self.user = user
        # For the latest pages, how many entries follow them, by directory and last name.
        self._entries_after: dict[tuple[str, str], int] = {}
        if namenode is not None:
            self._metadata.connect_directly(namenode)

    async def page(self, path: str, after: str, limit: int) -> tuple[list[Status], int]:
        """Return up to `limit` entries of a directory that follow the name `after`, and how many entries follow those.

        A listing counts the entries only for its first page, so the number ignores later changes. But it is 0 only on the last page.
        """
        path = path_of(path)
        rows = await self._rows_after(path, after, limit + 1)
        entries = [Status(join(path, name), *rest) for name, *rest in rows[:limit]]
        if len(self._metadata.groups) > 1:
            entries = [await self._complete_status(entry) for entry in entries]
        known_count = self._entries_after.pop((path, after), None)
        if len(rows) <= limit:
            return entries, 0
        remaining = max(1, (known_count or await self._count_after(path, after)) - limit)
        self._entries_after[path, entries[-1].name] = remaining
        if len(self._entries_after) > _MAX_LISTINGS:
            del self._entries_after[next(iter(self._entries_after))]
        return entries, remaining

    async def _rows_after(self, path: str, after: str, limit: int) -> Any:
        return (await self._metadata.ask("ls", path, after, limit, writes=False))[1]

    async def _count_after(self, path: str, after: str) -> int:
        """Return how many entries of a directory follow a name."""
        if not after:
            return (await self.stat(path)).children
        count = 0
        while rows := await self._rows_after(path, after, PAGE_LIMIT):
            count += len(rows)
            after = rows[-1][0]
        return count

    def url(self, path: str) -> str:
        """Return the `hdfs://` URL of a file."""
        return f"hdfs://{self._metadata.groups[0][0]}{quote(path)}"


class ShortCircuitClient(UserClient):
    """A client that runs inside a DataNode, and reads that DataNode's chunks directly from disk.

    Args:
        plane: the DataNode's data port server, which gives access to the local chunks.
        unresponsive: the DataNodes to avoid. The clients of all users share it, so that only one of them pays a timeout.
        others: the NameNodes, the secret, the user and the local NameNode, which are passed on to `UserClient`.
    """

    def __init__(self, plane: DataPortServer, unresponsive: UnresponsiveDataNodes, *others: Any) -> None:
        super().__init__(*others)
        self._plane = plane
        self._unresponsive_datanodes = unresponsive

    async def _chunk_blocks(self, layout: Layout, chunk: Chunk, offset: int, length: int) -> AsyncGenerator[bytes]:
        """Yield a byte range of a chunk. Read from the local disk as far as possible, and fetch the rest over the network."""
        async with aclosing(self._plane.blocks(chunk.number, offset, length)) as local_blocks:
            async for block in local_blocks:
                offset = offset + len(block)
                length = length - len(block)
                yield block
        # Bytes remain if the local replica is missing, damaged or too short.
        while length:
            async with aclosing(super()._chunk_blocks(layout, chunk, offset, length)) as blocks:
                async for block in blocks:
                    offset += len(block)
                    length -= len(block)
                    # After a long pause, `blocks` has ended early, and the outer loop asks for the rest.
                    release = asyncio.create_task(_close_after_pause(blocks))
                    try:
                        yield block
                    finally:
                        release.cancel()


async def _close_after_pause(blocks: AsyncGenerator[bytes]) -> None:
    """End a read from another DataNode after `_RELEASE_S`. Closing never waits, so the reader cannot find `blocks` half closed."""
    await asyncio.sleep(_RELEASE_S)
    await blocks.aclose()


@define(eq=False)
class PooledClient:
    """A client in the pool. Use it in a `with` block, which keeps the pool from closing the client.

    Attributes:
        client: the open client.
        used: the number of `with` blocks that are using the client now.
    """

    client: UserClient
    used: int = 0

    def __enter__(self) -> UserClient:
        self.used += 1
        return self.client

    def __exit__(self, *exception: object) -> None:
        self.used -= 1

    def keep_for(self, body: Pieces) -> None:
        """Count the client as in use for as long as a response body that it streams exists.

        A `with` block in the generator would begin too late, because a download may have to wait for its turn before its first piece.
        """
        self.__enter__()
        weakref.finalize(body, self.__exit__)


class UserClientPool:
    """Keeps one client for each user, and opens it at the user's first request. Use the pool with `async with`.

    The pool is the base class of the WebHDFS request handlers.

    Args:
        make: creates the client for a user. The pool then opens the client, and later closes it.
    """

    def __init__(self, make: Callable[[User], UserClient]) -> None:
        self._create_client = make
        # The least recently used client comes first.
        self._clients: OrderedDict[User, PooledClient] = OrderedDict()
        self._creation_lock = asyncio.Lock()
        self._groups = UserGroupCache()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exception: object) -> None:
        while self._clients:
            _, pooled = self._clients.popitem()
            await pooled.client.__aexit__(None, None, None)

    async def named(self, request: HttpRequest) -> User:
        """Return the user of a request.

        A client certificate decides who the user is. Without a certificate, the name in the request is accepted without proof.
        Raises RemoteException if the certificate conflicts with the request, or contains an invalid name.
        """
        if (certified := user_certified(request)) is not None:
            return certified
        name = user_named(request)
        return User(name, await self._groups.of(name))

    async def of(self, user: User) -> PooledClient:
        """Return the pooled client of a user. Open a new client if the user has none.

        Enter its `with` block before the next `await`. Until then, the pool takes the client for idle.
        """
        pooled = self._clients.get(user)
        if pooled is None:
            return await self._open_client(user)
        self._clients.move_to_end(user)
        return pooled

    async def _open_client(self, user: User) -> PooledClient:
        """Open a client for a user, add it to the pool, and return it. Evict other clients if the pool is then too large."""
        async with self._creation_lock:
            # Another request may have opened the client while this request waited for the lock.
            if user not in self._clients:
                client = await self._create_client(user).__aenter__()
                pooled = self._clients[user] = PooledClient(client)
                # Mark the new client as in use. Otherwise it would be evicted at once if all other clients are busy.
                with pooled:
                    await self._evict_idle_clients()
            return self._clients[user]

    async def _evict_idle_clients(self) -> None:
        """Close idle clients, least recently used first, until the pool has at most `MAX_CLIENTS` clients or no idle client is left."""
        while len(self._clients) > MAX_CLIENTS:
            # Choose each client only now, because a request may have begun to use it while the previous client was closing.
            idle_user = next((user for user, pooled in self._clients.items() if not pooled.used), None)
            if idle_user is None:
                return
            await self._clients.pop(idle_user).client.__aexit__(None, None, None)
