"""The RPC methods with which readers locate the blocks of a file, and report replicas that they cannot read."""

from __future__ import annotations

import errno
import time
from contextlib import suppress
from typing import Any

from bloompy_fs.common.argument_checks import path_of
from bloompy_fs.common.java_exceptions import RemoteException
from bloompy_fs.common.operations import PAGE_LIMIT
from bloompy_fs.common.session_names import user_of
from bloompy_fs.errors import FsError, FsIsADirectory, FsNotADirectory, FsNotFound, FsPermissionDenied
from bloompy_fs.hdfs import response_builders
from bloompy_fs.hdfs.rpc_handler_runner import Answer, MessageFields, RpcCall
from bloompy_fs.hdfs.table_lookups import block_id, files_with, path_to

_OPEN_BLOCK_WAIT_S = 12.0
"""How long a reader waits for a DataNode to report the length of a block that is still being written.

Hadoop's Java client uses the same limit.
"""


async def block_locations(call: RpcCall, request: MessageFields) -> Answer:
    """Answer `getBlockLocations`: return the blocks in a byte range of a file, with the DataNodes that have them."""
    path = path_of(request["src"])
    try:
        return {"located": await _located_blocks(call, path, request["offset"], request["offset"] + max(request["length"], 1))}
    except FsNotFound, FsNotADirectory:
        raise RemoteException("FileNotFoundException", f"File does not exist: {path}") from None
    except FsIsADirectory:
        raise RemoteException("FileNotFoundException", f"Path is not a file: {path}") from None


async def _located_blocks(call: RpcCall, path: str, begin: int, end: int) -> dict[str, Any]:
    """Return the fields of `LocatedBlocks`: the blocks that overlap the bytes from `begin` to `end`, and the file's last block."""
    fid, chunks = await _chunks(call, path)
    program = call.program
    user = user_of(call.reader)
    start = 0
    blocks = []
    last = None
    for count, (seq, number, length, holders) in enumerate(chunks, 1):
        is_wanted = start < end and start + length > begin
        if is_wanted or count == len(chunks):
            nodes = response_builders.datanodes(program, holders)
            token = call.tickets.to_read(user, number)
            last = response_builders.located_block(block_id(program, fid, seq, number), number, length, start, nodes, token)
            blocks += [last] if is_wanted else []
        start += length
    # Our answer already has the readable length of the last block, even if that block is still being written.
    # So we mark the block as complete. Otherwise the Java client would ask a DataNode for the length.
    return {"length": start, "blocks": blocks, "is_open": fid in program.open_file, "last": last, "is_last_complete": True}


async def _chunks(call: RpcCall, path: str) -> tuple[int, list[Any]]:
    """Return the id of a file, and (position, chunk number, length, holders) for each of its chunks."""
    chunks: list[Any] = []
    deadline = time.monotonic() + _OPEN_BLOCK_WAIT_S
    while True:
        try:
            fid, _, _, page = await call.ask("chunks", path, chunks[-1][0] if chunks else 0, PAGE_LIMIT)
        except FsError as error:
            # Retrying at once is not a busy loop, because the NameNode waits before it answers EAGAIN.
            if error.errno != errno.EAGAIN or time.monotonic() >= deadline:
                raise
            continue
        # Each page repeats the last chunk of the previous page. The newer entry wins, because the chunk may have grown.
        chunks[-1:] = page
        if len(page) < PAGE_LIMIT:
            return fid, chunks


async def report_bad_blocks(call: RpcCall, request: MessageFields) -> Answer:
    """Answer `reportBadBlocks`: make the DataNodes verify the replicas that a client could not read."""
    for located in request["blocks"]:
        chunk = located["block"]["stamp"]
        paths = (path_to(call.program, fid) for fid in files_with(call.program, chunk))
        for path in filter(None, paths):
            # The client names no file. The error for another user's file with this chunk would reveal its path.
            with suppress(FsPermissionDenied):
                for node in located["nodes"]:
                    await call.ask("suspect", path, chunk, node["address"]["node"])
                break
    return {}
