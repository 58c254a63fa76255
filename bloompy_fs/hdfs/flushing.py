"""What writers of HDFS have flushed: they tell DataNodes alone, and these tell the NameNode."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from attrs import frozen

from bloompy_fs.errors import FsError
from bloompy_fs.hdfs.calls import Answer, Call
from bloompy_fs.terms.operations import WRITING
from bloompy_fs.terms.paths import ROOT


@frozen
class Tail:
    """The last chunk of a file to which somebody writes.

    Attributes:
        seq: its place in the file. chunk: its number.
        committed: how much of it the file has. length: how much all DataNodes have that know it, at least that.
        holders: these DataNodes, by name, address and host.
    """

    seq: int
    chunk: int
    committed: int
    length: int
    holders: tuple[tuple[str, str, str], ...]


def tail_of(program: Any, fid: int) -> Tail | None:
    """That of a file; None if nobody writes to it, or no DataNode knows the chunk yet."""
    last = program.last_seq[fid].seq
    if fid not in program.holding or last == -1:
        return None
    before, found = program.fchunk[fid, last], program.fchunk.get((fid, ~last)) or program.fchunk[fid, last]
    reported = [(one, program.hb_chunk.get((one.node, found.chunk))) for one in program.datanode]
    known = [(one, row.length) for one, row in reported if row is not None and row.state == "ok"]
    if not known:
        return None
    committed = 0 if before.length == WRITING else before.length
    length = max(committed, min(length for _, length in known))
    return Tail(last, found.chunk, committed, length, tuple((one.node, one.data, one.host) for one, _ in known))


def path_to(program: Any, fid: int) -> str:
    """The path of a file; "" if it was removed, or a directory above it."""
    path = ""
    while fid != ROOT:
        if (found := program.by_id.get(fid)) is None:
            return ""
        path, fid = f"/{found.name}{path}", found.parent
    return path


class Flushed:
    """Has files keep what was flushed to them, should their writers never come back.

    It commits what DataNodes have reported once the writer pauses: while data comes, the next call will say more.
    """

    def __init__(self, program: Any) -> None:
        self._program = program
        self._seen: dict[int, Tail] = {}

    def paused(self) -> Iterator[tuple[int, Tail]]:
        """The leases of HDFS' writers, and the tails of their files that are as they were the last time."""
        before, self._seen = self._seen, {}
        for lease in tuple(self._program.lease) if self._program.leads else ():
            if lease.number < 0 and (tail := tail_of(self._program, lease.fid)) and tail.length > tail.committed:
                self._seen[lease.fid] = tail
                if before.get(lease.fid) == tail:
                    yield lease, tail


async def keep(call: Call, lease: Any, tail: Tail) -> Answer:
    """Commit what a file has more than the NameNode knows."""
    stored = tuple(node for node, _, _ in tail.holders)
    if path := path_to(call.program, lease.fid):
        with suppress(FsError):  # the writer has gone on
            await call.ask("commit", path, tail.chunk, tail.length, stored, lease.number)
    return {}
