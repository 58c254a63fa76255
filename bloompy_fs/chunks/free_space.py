"""Decides whether a DataNode has room for more chunks.

The free bytes that a disk reports don't settle that question, because they show neither a quota nor a lack of inodes. Nor does a small
test write: when a chunk is refused, its writer deletes what it had written, which leaves room for the test but not for the next chunk.
So after a refusal, the disk counts as full until a test shows that the refused bytes would fit.
"""

from __future__ import annotations

import errno
import math
import os
from pathlib import Path

from bloompy.base.resource_errors import is_out_of_space
from bloompy.runtime.machine import Machine
from bloompy.runtime.machine.files import DiskSpace

_RESERVED_BYTES = 64 * 1024 * 1024
"""Writers leave this much of the disk free, or a twentieth of the disk if that is less. No test asks for more than this reserve."""
_TEST_BYTES_PER_S = 8 * 1024 * 1024
"""A large test write that has failed is repeated only so often that it stays below this rate."""


class FreeSpace:
    """The room for chunks in one directory. Any thread may call the methods, but only one at a time may call `check`."""

    def __init__(self, machine: Machine, directory: Path) -> None:
        self._machine = machine
        self._directory = directory
        self._refused_bytes = 0  # the size of the largest write that was refused since the last successful `check`
        self._test_errno = 0  # why the latest test write has failed
        self._next_test_time = -math.inf

    def check_reserve(self, file: int) -> None:
        """Raise ENOSPC if the disk of an open file has less free space than the reserve."""
        space = self._machine.files.space(file)
        if space.free < _reserve_of(space):
            raise self._error(errno.ENOSPC)

    def note_failure(self, error: OSError, size_bytes: int) -> None:
        """Note that writing `size_bytes` has failed. Only a lack of space or quota matters here."""
        if is_out_of_space(error):
            self._refused_bytes = max(self._refused_bytes, size_bytes)

    def check(self) -> None:
        """Raise ENOSPC or EDQUOT unless the disk has its reserve, and also room for the largest write that it has refused."""
        refused_bytes = self._refused_bytes
        space = self._machine.files.space(self._directory)
        needed_bytes = min(refused_bytes, _reserve_of(space) or _RESERVED_BYTES)
        # Some network file systems report no size at all.
        if space.total and space.free < _reserve_of(space) + needed_bytes:
            raise self._error(errno.ENOSPC)
        if needed_bytes:
            self._test_write(needed_bytes)
            # A larger refusal in the meantime needs a test of its own. If we miss one, the next refused write makes up for it.
            if self._refused_bytes == refused_bytes:
                self._refused_bytes = 0

    def _test_write(self, size_bytes: int) -> None:
        if self._machine.monotonic() < self._next_test_time:
            raise self._error(self._test_errno)
        try:
            self._machine.files.probe(self._directory, size_bytes)
        except OSError as error:
            self._test_errno = error.errno or errno.EIO
            self._next_test_time = self._machine.monotonic() + size_bytes / _TEST_BYTES_PER_S
            raise

    def _error(self, number: int) -> OSError:
        return OSError(number, os.strerror(number), str(self._directory))


def _reserve_of(space: DiskSpace) -> int:
    return min(_RESERVED_BYTES, space.total // 20)
