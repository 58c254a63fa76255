"""What a reader may find in a file, and what the disks must hold when the cluster has come to rest.

A write that has failed may still take effect, even later. So the models know each attempt, and which ones were acknowledged.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import aclosing
from itertools import pairwise

from bloompy_fs import AsyncClient, Client, LocalCluster
from bloompy_fs.chunks.file_format import ChunkDamaged

Interlude = Callable[[], Awaitable[object]]
"""What other clients do while one is in the middle of an operation."""


class ReplacedFile:
    """A file that one writer replaces again and again."""

    def __init__(self, path: str) -> None:
        self.path = path
        self._acknowledged: list[bytes | None] = [None]  # None: the file does not exist yet
        self._in_doubt: list[bytes] = []

    async def write(self, fs: AsyncClient, parts: Sequence[bytes]) -> None:
        """Replace the file, with `put` if there is one part, and otherwise with a writer."""
        content = b"".join(parts)
        self._in_doubt.append(content)
        if len(parts) == 1:
            await fs.put(content, self.path, replace=True)
        else:
            async with fs.writer(self.path) as writer:
                for part in parts:
                    await writer.write(part)
        self._in_doubt.remove(content)
        self._acknowledged.append(content)

    async def read(self, fs: AsyncClient, offset: int = 0, interlude: Interlude | None = None) -> bytes | None:
        """Read the file. It must be one whole version, and not older than the one that was acknowledged before the read."""
        oldest_allowed = len(self._acknowledged) - 1
        content = await _read_or_none(fs, self.path, offset, interlude)
        allowed = [version and version[offset:] for version in (*self._acknowledged[oldest_allowed:], *self._in_doubt)]
        assert content in allowed, f"{self.path} has wrong or outdated bytes"
        return content


class Log:
    """A file to which several writers append."""

    def __init__(self, path: str) -> None:
        self.path = path
        self._attempts: list[tuple[int, bytes]] = []  # (offset, bytes)
        self._promised: list[tuple[int, bytes]] = []  # what was acknowledged to a writer, or shown to a reader

    async def write(self, fs: AsyncClient, parts: Sequence[bytes], interlude: Interlude | None = None) -> None:
        """Append the parts, with a flush between each two. The interlude comes before the last part is flushed."""
        *flushed_parts, last_part = parts
        async with fs.writer(self.path, "a") as writer:
            for part in flushed_parts:
                record = self._attempt(writer.position, part)
                await writer.write(part)
                await writer.flush()
                self._promised.append(record)
            record = self._attempt(writer.position, last_part)
            await writer.write(last_part)
            if interlude is not None:
                await interlude()
        self._promised.append(record)

    def _attempt(self, offset: int, data: bytes) -> tuple[int, bytes]:
        self._attempts.append((offset, data))
        return offset, data

    async def read(self, fs: AsyncClient, offset: int = 0, interlude: Interlude | None = None) -> bytes | None:
        """Read the file. It must have all that was promised before the read, and only bytes that a writer has put at their place."""
        promised = list(self._promised)
        content = await _read_or_none(fs, self.path, offset, interlude)
        record = offset, content or b""
        for start, data in promised:
            skipped = max(offset - start, 0)
            assert _contains(record, start + skipped, data[skipped:]), f"{self.path} lacks the {len(data)} acknowledged bytes at {start}"
        if content:
            end = offset + len(content)
            borders = sorted({offset, end, *(start for start, _ in self._attempts if offset < start < end)})
            for start, stop in pairwise(borders):
                data = content[start - offset : stop - offset]
                assert any(_contains(attempt, start, data) for attempt in self._attempts), f"{self.path} has wrong bytes after {start}"
            self._promised.append(record)
        return content


def _contains(record: tuple[int, bytes], offset: int, data: bytes) -> bool:
    """Return whether a range of a file, given as its offset and its bytes, has `data` at this offset of the file."""
    start, content = record
    return not data or (offset >= start and content.startswith(data, offset - start))


async def _read_or_none(fs: AsyncClient, path: str, offset: int, interlude: Interlude | None) -> bytes | None:
    """Return the bytes from an offset on, or None if there is no such file. The interlude comes after the first block."""
    try:
        if interlude is None:
            return await fs.read(path, offset)
        async with aclosing(fs.blocks(path, offset)) as blocks:
            first_block = await anext(blocks, b"")
            await interlude()
            return first_block + b"".join([block async for block in blocks])
    except FileNotFoundError:
        return None


def disorder_on_disks(
    cluster: LocalCluster, fs: Client, contents: Mapping[str, bytes], replication: int, allows_surplus: bool = False
) -> str:
    """Return "" if the DataNodes have exactly `replication` right replicas of each chunk, and nothing else. Otherwise say why not.

    With `allows_surplus`, they may have further replicas and other chunks, as they do while a file is open.
    """
    wanted = {
        str(chunk.number): content[chunk.start : chunk.start + chunk.length]
        for path, content in contents.items()
        for chunk in fs.chunks(path)
    }
    replica_counts = Counter[str]()
    for name, datanode in cluster.datanodes.items():
        if not datanode.up:
            return f"{name} is down"
        store = datanode.served.store
        for file in sorted(store.directory.glob("[0-9]*")):
            if file.name not in wanted:
                if allows_surplus:
                    continue
                return f"{name} has the garbage {file.name}"
            try:
                with store.open(int(file.name)) as reader:
                    stored = b"".join(map(reader.block, range(reader.blocks)))
            except (ChunkDamaged, FileNotFoundError):
                return f"{name} has a damaged replica of chunk {file.name}"
            if not stored.startswith(wanted[file.name]):  # A replica may go on with bytes that were never committed.
                return f"{name} has a short or wrong replica of chunk {file.name}"
            replica_counts[file.name] += 1
    for chunk in wanted:
        if replica_counts[chunk] < replication or (replica_counts[chunk] > replication and not allows_surplus):
            return f"chunk {chunk} has {replica_counts[chunk]} replicas, not {replication}"
    return ""
