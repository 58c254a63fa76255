"""The WebHDFS operations that a DataNode runs: reading, creating, appending and computing checksums.

Each operation gets the user's client, the path, the HTTP request and the query parameters. It returns the HTTP response.
File data is streamed in pieces.
"""

from __future__ import annotations

import logging
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import aclosing, suppress

import msgspec

from bloompy.runtime.web.messages import HttpRequest, HttpResponse
from bloompy_fs.common.java_exceptions import RemoteException
from bloompy_fs.common.paths import ancestors, parent_of
from bloompy_fs.common.permissions import permission_of_parents
from bloompy_fs.errors import FsError, FsExists, FsIsADirectory, FsNotADirectory, FsNotFound
from bloompy_fs.files import Layout
from bloompy_fs.webhdfs.client_pool import UserClient
from bloompy_fs.webhdfs.namenode_operations import make_directories

log = logging.getLogger(__name__)
BYTES = "application/octet-stream"
JSON = "application/json"
_CHECKSUM_DIGITS = 64
"""The number of hex digits in a checksum response. HDFS sends the 28 bytes of the checksum, followed by four zero bytes."""


async def open_(fs: UserClient, path: str, request: HttpRequest, offset: int, length: int | None) -> HttpResponse:
    """Stream `length` bytes of a file, starting at `offset` (OPEN). If `length` is None, stream the rest of the file."""
    layout = await fs.layout(path)
    remaining = size_from(offset, layout)
    length = remaining if length is None else min(length, remaining)
    return HttpResponse(_log_read_errors(fs.blocks_in(layout, offset, length), path), type=BYTES, length=length)


async def _log_read_errors(blocks: AsyncGenerator[bytes], path: str) -> AsyncGenerator[bytes]:
    """Yield the blocks of a file, and log the error if reading fails.

    When a read fails, the HTTP status has already been sent, so the client only sees the body end early.
    The log is the only place that shows the reason.
    """
    try:
        async with aclosing(blocks):
            async for block in blocks:
                yield block
    except FsError as error:
        log.warning("OPEN %s ended before its end: %s", path, error)
        raise


def size_from(offset: int, layout: Layout) -> int:
    """Return the number of bytes from `offset` to the end of a file.

    Raises RemoteException if the offset is at or past the end. Offset 0 is always valid, even for an empty file.
    """
    if offset and offset >= layout.size:
        raise RemoteException("IOException", f"Offset={offset} out of the range [0, {layout.size}); OPEN, path={layout.path}")
    return layout.size - offset


async def create(
    fs: UserClient,
    path: str,
    request: HttpRequest,
    overwrite: bool,
    blocksize: int | None,
    replication: int | None,
    permission: int | None,
    createparent: bool,
    createflag: frozenset[str],
) -> HttpResponse:
    """Create a file from the request body (CREATE). The file appears only after the whole body has arrived.

    Args:
        fs: the user's client.
        path: the path of the new file.
        request: the request, whose body is the file's content.
        overwrite: whether an existing file may be replaced.
        blocksize: the chunk size in bytes, or None for the default.
        replication: the number of replicas, or None for the default.
        permission: the permission bits, or None for the default.
        createparent: whether to create missing parent directories.
        createflag: Hadoop's create flags. OVERWRITE acts like `overwrite`. If there are flags but no CREATE, the file must exist.
    """
    overwrite = overwrite or "OVERWRITE" in createflag
    first_piece = await anext(request.body, b"")
    if createflag and "CREATE" not in createflag and not await fs.exists(path):
        raise RemoteException("FileNotFoundException", f"File does not exist, and createflag has no CREATE: {path}")

    async def make_parent() -> None:
        if not createparent:
            raise RemoteException("FileNotFoundException", f"Parent directory doesn't exist: {parent_of(path)}")
        await make_directories(fs, parent_of(path), await _inherited_permission(fs, parent_of(path)))

    try:
        # An empty file with the default chunk size needs no writer, because one NameNode operation can create it.
        if not first_piece and blocksize is None and await _try_create_empty(fs, path, overwrite, replication, permission, make_parent):
            return _created_response(fs, path)
        if not await fs.exists(parent_of(path)):
            await make_parent()
        mode = "w" if overwrite else "x"
        async with fs.writer(
            path,
            mode,  # type: ignore[arg-type]
            chunk_size=blocksize,
            replication=replication,
            permission=permission,
        ) as writer:
            await writer.write(first_piece)
            async for piece in request.body:
                await writer.write(piece)
    except FsIsADirectory:
        raise RemoteException("FileAlreadyExistsException", f"{path} already exists as a directory") from None
    except (FsExists, FsNotADirectory) as error:
        # If the existing path is not the file itself, then one of the parents is a file instead of a directory.
        if isinstance(error, FsExists) and error.filename == path:
            raise
        raise RemoteException("ParentNotDirectoryException", f"Parent path is not a directory: {error.filename}") from None
    return _created_response(fs, path)


async def _inherited_permission(fs: UserClient, path: str) -> int:
    """Return the permission for the missing directory `path`. As in HDFS, it derives from the nearest existing ancestor."""
    for ancestor in reversed(ancestors(path)[1:]):
        with suppress(FsNotFound):
            return permission_of_parents((await fs.stat(ancestor)).permission)
    return permission_of_parents((await fs.stat("/")).permission)


async def _try_create_empty(
    fs: UserClient,
    path: str,
    overwrite: bool,
    replication: int | None,
    permission: int | None,
    make_parent: Callable[[], Awaitable[None]],
) -> bool:
    """Try to create an empty file without a writer, and return whether that succeeded. Call `make_parent` if the parent is missing.

    False means that the path exists and `overwrite` is set. The caller must then use a writer to replace the existing file.
    """
    try:
        await fs.create(path, replication, permission)
    except FsNotFound:
        await make_parent()
        return await _try_create_empty(fs, path, overwrite, replication, permission, make_parent)
    except FsExists:
        if not overwrite:
            raise
        return False
    return True


def _created_response(fs: UserClient, path: str) -> HttpResponse:
    """Return the response "201 Created", with the URL of the new file."""
    return HttpResponse(status=201, type="", headers={"Location": fs.url(path)})


async def append(fs: UserClient, path: str, request: HttpRequest) -> HttpResponse:
    """Append the request body to a file (APPEND)."""
    async with fs.writer(path, "a") as writer:
        async for piece in request.body:
            await writer.write(piece)
    return HttpResponse(type=BYTES)


async def checksum(fs: UserClient, path: str, request: HttpRequest) -> HttpResponse:
    """Return the checksum of a file (GETFILECHECKSUM). Files with the same bytes and the same chunk size have the same checksum."""
    file_checksum = await fs.checksum(path)
    digits = file_checksum.bytes.hex().ljust(_CHECKSUM_DIGITS, "0")
    body = {"FileChecksum": {"algorithm": file_checksum.algorithm, "bytes": digits, "length": len(file_checksum.bytes)}}
    return HttpResponse(msgspec.json.encode(body), type=JSON)
