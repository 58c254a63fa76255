"""Checks with the DataNodes what an HDFS writer says about its open chunk.

After an error, a client may name a length that is too short, abandon a block that it has synced, or switch to a pipeline that it never
set up. If the NameNode believed that, it would delete synced bytes. Each DataNode of the pipeline has all of them, so one answer is enough.
"""

from __future__ import annotations

from typing import Any

from bloompy_fs.common.open_chunk_length import Answers, agreed_length, anybody_has_bytes, is_certain
from bloompy_fs.hdfs.rpc_handler_runner import RpcCall

_TRIES = 4
"""How often a call asks DataNodes that do not answer, if it cannot go on without them. Each try takes one or two seconds."""


async def open_chunk_numbered(call: RpcCall, chunk: int) -> Any:
    """Return the row of `open_chunk` that has this chunk, or None."""
    if chunk not in call.program.owner:
        await call.ask("exists", "/")  # This read waits for a tick, after which the tables show all pending changes.
    owner = call.program.owner.get(chunk)
    opened = owner and call.program.open_chunk.get(owner.fid)
    return opened if opened and opened.chunk == chunk else None


async def flushed_length(call: RpcCall, opened: Any, tries: int = _TRIES) -> int | None:
    """Return a length of an open chunk that covers all acknowledged bytes, or None if none of its DataNodes answers."""
    answers = await _probe(call, opened.chunk, call.program.open_chunk_nodes[opened.fid].nodes, tries)
    return agreed_length(answers) if answers else None


async def is_surely_unused(call: RpcCall, opened: Any) -> bool:
    """Return whether DataNodes confirm that an open chunk has no bytes beyond the committed ones."""
    length = await flushed_length(call, opened)
    return length is not None and length <= opened.committed


async def may_abandon(call: RpcCall, opened: Any) -> bool:
    """Return whether nothing contradicts a writer who says that it has written nothing into an open chunk.

    A writer abandons a block because it cannot reach the DataNodes. So it must be able to go on even if none of them answers.
    """
    length = await flushed_length(call, opened, tries=1)
    if length is None:
        pipeline = call.program.pipeline[opened.fid]
        reports = (call.program.hb_chunk.get((node, opened.chunk)) for node in pipeline.nodes)
        length = max([pipeline.announced, *(report.length for report in reports if report is not None)])
    return bool(length <= opened.committed)


async def may_renumber(call: RpcCall, opened: Any, successor: int, nodes: tuple[str, ...]) -> bool:
    """Return whether an open chunk loses nothing if it goes on at these DataNodes, under the id `successor`."""
    answers = await _probe(call, successor, nodes or call.program.open_chunk_nodes[opened.fid].nodes, _TRIES)
    # A DataNode that has the new id has taken over all bytes of the old one.
    return is_certain(answers) or anybody_has_bytes(answers) or await is_surely_unused(call, opened)


async def _probe(call: RpcCall, chunk: int, nodes: tuple[str, ...], tries: int) -> Answers:
    """Ask DataNodes for the lengths of their replicas. Return () if none answers."""
    for _ in range(tries):
        answers: Answers = await call.ask("_probe", "/", chunk, nodes)
        if answers:
            return answers
    return ()
