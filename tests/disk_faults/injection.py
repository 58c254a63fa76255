"""The faults that `injector.c` can inject, and the journal of file calls that it writes."""

from __future__ import annotations

import errno
import fcntl
import os
import re
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

NEED_SPACE = ("create", "create-unnamed", "mkdir", "link", "write", "allocate", "sync", "sync-directory")
"""The calls that fail on a full disk. As on btrfs and ZFS, even overwriting a file needs space."""
CHANGES = (*NEED_SPACE, "open-to-write", "truncate", "rename", "unlink")
ALL_CALLS = (*CHANGES, "open", "read", "list", "stat")
_COUNTER = b"0".rjust(15) + b"\n"


class Fault(NamedTuple):
    """A way in which a disk fails.

    Attributes:
        error: the errno of the failing calls.
        calls: the kinds of calls that fail.
        lasts: whether all later calls of these kinds fail too.
        action: "fail", "short" if the first failing call writes half of its bytes instead, or "kill" if it kills the process.
    """

    error: int
    calls: tuple[str, ...]
    lasts: bool
    action: str = "fail"

    def can_begin_at(self, call: Call) -> bool:
        return call.kind == "write" if self.action == "short" else call.kind in self.calls

    def beginning_at(self, number: int) -> str:
        """Return the value of DISK_FAULT. No call has the number 0, so that value just numbers the calls."""
        last = 10**9 if self.lasts and number else number
        return f"{number} {last} {self.action} {self.error} ,{','.join(self.calls)},"


FAULTS = {
    "eio-once": Fault(errno.EIO, ALL_CALLS, lasts=False),
    "eio": Fault(errno.EIO, ALL_CALLS, lasts=True),
    "full-once": Fault(errno.ENOSPC, NEED_SPACE, lasts=False),
    "full": Fault(errno.ENOSPC, NEED_SPACE, lasts=True),
    "read-only-once": Fault(errno.EROFS, CHANGES, lasts=False),
    "read-only": Fault(errno.EROFS, CHANGES, lasts=True),
    "short-once": Fault(errno.ENOSPC, NEED_SPACE, lasts=False, action="short"),
    "short-then-full": Fault(errno.ENOSPC, NEED_SPACE, lasts=True, action="short"),
    "kill": Fault(errno.EINTR, CHANGES, lasts=False, action="kill"),
}


class Call(NamedTuple):
    """One entry of the journal. In the file, it is a line with these fields, in which the size of the data stands for the data that follows.

    Attributes:
        number: counts the calls of the processes that have DISK_FAULT, from 1. It is 0 for the calls of other processes.
        error: the errno, or 0 if the call succeeded.
        is_injected: whether the injector failed or shortened the call.
        parent, target_parent: the inodes of the directories that have the names `path` and `target`.
        offset: where a write began, or the file's size after an open, a truncation or an allocation.
        data: what a write wrote.
        target: the new name from a link or a rename.
    """

    number: int
    kind: str
    error: int
    is_injected: bool
    is_from_sqlite: bool
    inode: int
    parent: int
    target_parent: int
    offset: int
    data: bytes
    path: str
    target: str

    def outline(self) -> str:
        """Describe the call without the numbers and random names that differ between runs."""
        path = self.path.partition("/disk/")[2] or "."
        return f"{self.kind} " + re.sub(r"[0-9a-f]{8,}|(?<=[-.])[a-z0-9_]{8}(?=/|$)|(?<=tmp)[a-z0-9_]{8}|\d+", "#", path)


class Journal:
    """A new, empty journal for the calls below a directory. Only processes whose environment has `variables` write to it."""

    def __init__(self, directory: Path) -> None:
        self.variables = {"DISK_DIRECTORY": str(directory)}
        self.path = Path(f"{directory}.journal")
        self.path.write_bytes(_COUNTER)
        self._calls: list[Call] = []
        self._starts = [len(_COUNTER)]  # the position of each of these calls in the file, and of the next one

    @contextmanager
    def paused(self) -> Iterator[None]:
        """Make all watched calls wait, so that none is half recorded during the block."""
        with self.path.open("rb") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            yield

    def calls(self, before: int | None = None) -> list[Call]:
        """Return all calls so far, or those that the file held when its size was `before`."""
        with self.paused(), self.path.open("rb") as file:
            file.seek(self._starts[-1])
            while line := file.readline():
                number, kind, *numbers, path, target = os.fsdecode(line[:-1]).split("\t")
                error, is_injected, is_from_sqlite, *places, data_bytes = map(int, numbers)
                data = file.read(data_bytes)
                self._calls.append(Call(int(number), kind, error, bool(is_injected), bool(is_from_sqlite), *places, data, path, target))
                self._starts.append(file.tell())
        return [call for call, end in zip(self._calls, self._starts[1:], strict=True) if before is None or end <= before]

    def injected(self) -> list[Call]:
        return [call for call in self.calls() if call.is_injected]


def build_injector(directory: Path) -> Path:
    """Compile the injector, and return the library for LD_PRELOAD."""
    library = directory / "injector.so"
    subprocess.run(["cc", "-O1", "-shared", "-fPIC", "-o", library, Path(__file__).with_name("injector.c"), "-ldl"], check=True)
    return library
