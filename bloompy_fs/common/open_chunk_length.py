"""Computes the length of an open chunk from the answers of its DataNodes, for reads and for lease recovery.

An open chunk is a chunk that a client is still writing. Replicas with the same generation (version number) are prefixes of the same bytes,
so they differ only in length. When a DataNode restarts, its replica may lose bytes that the DataNode had acknowledged.
A replica is *intact* if it is known to have lost none.
"""

from __future__ import annotations

from typing import Any

type Answers = tuple[tuple[str, int, bool], ...]
"""For each DataNode that has answered: its name, the length of its replica, and whether that replica is intact."""

UNDER_RECOVERY = "its last writer is gone, and the NameNode is recovering what it had flushed; try again when its DataNodes have answered"
"""The message for a client that wants to write a file during its recovery."""
STILL_OPEN = "its last block may have flushed bytes that this request would drop; close the file, and then append to it"
"""The message for a writer that wants to go on without all bytes of its open chunk."""
LENGTH_UNKNOWN = "somebody is writing to it, and no DataNode that has its last chunk answers, so its length is unknown"
"""The message for a reader if none of the DataNodes with the file's open chunk can be reached."""


def agreed_length(answers: Answers) -> int:
    """Return the length of the shortest intact replica, or of the longest replica if none is intact.

    A client gets an acknowledgement only when all DataNodes of the pipeline have the bytes. So every intact replica has all acknowledged
    bytes, and any of their lengths is safe. We choose the shortest, because the most replicas reach that length.
    If no replica is intact, any of them may have lost its last bytes. The longest replica has then lost the least.
    """
    intact = [length for _, length, is_intact in answers if is_intact]
    return min(intact) if intact else max((length for _, length, _ in answers), default=0)


def is_certain(answers: Answers) -> bool:
    """Return whether an intact replica has answered. Then no further answer could show more acknowledged bytes."""
    return any(is_intact for _, _, is_intact in answers)


def are_complete(answers: Answers, nodes: tuple[str, ...]) -> bool:
    """Return whether all of `nodes` have answered. That is false if `nodes` is empty."""
    return bool(nodes) and {*nodes} <= {node for node, _, _ in answers}


def is_plausible(answers: Answers, announced: int) -> bool:
    """Return whether the `agreed_length` of the answers is at least `announced`.

    `announced` is the length that the writer has reported to the NameNode. Without any answers, the result is False.
    """
    return bool(answers) and agreed_length(answers) >= announced


def anybody_has_bytes(answers: Answers) -> bool:
    """Return whether some answer shows a replica that is not empty.

    If the NameNode does not know which DataNodes received the chunk, it asks all of them. A length of 0 then proves nothing, because that
    DataNode may never have had the chunk.
    """
    return any(length for _, length, _ in answers)


def having(answers: Answers, length: int) -> tuple[str, ...]:
    """Return the sorted names of the DataNodes whose replicas have at least this length."""
    return tuple(sorted({node for node, replica_length, _ in answers if replica_length >= length}))


def with_size(status: tuple[Any, ...], size: int) -> tuple[Any, ...]:
    """Return a result of the operation `stat`, with the file size replaced. The size is its third value, after `fid` and `is_dir`."""
    return *status[:2], size, *status[3:]


def with_last_chunk(result: tuple[Any, ...], page: tuple[int, int], size: int, last: tuple[Any, ...]) -> tuple[Any, ...]:
    """Add the open chunk to the end of a result of the operation `chunks`.

    If the result has a committed chunk at the same position in the file, the open chunk replaces it.

    Args:
        result: the result for the committed chunks alone.
        page: the first position that the request asks for, and the maximum number of chunks.
        size: the size of the file, including the open chunk.
        last: the open chunk, as (position, id, length, holders).
    """
    fid, truncated, _, chunks = result
    first, limit = page
    last_seq = last[0]
    if last_seq >= first:
        other_chunks = [entry for entry in chunks if entry[0] != last_seq]  # Each entry begins with its position, like `last`.
        chunks = (*other_chunks, last)
    return fid, truncated, size, chunks[:limit]
