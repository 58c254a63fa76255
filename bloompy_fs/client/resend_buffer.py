"""Buffers for the bytes that a writer must resend if a DataNode fails."""

from __future__ import annotations

import io
import os
import stat
import tempfile
from collections.abc import Callable
from functools import partial
from typing import BinaryIO

from bloompy.base.file_errors import naming_file
from bloompy.base.os_compat import portable_os

MEMORY_BYTES = 8 * 1024 * 1024


class ResendBuffer:
    """Keeps the bytes that a writer has sent, but has not yet committed at the NameNode.

    Up to `memory_bytes` stay in memory. A larger buffer moves to a temporary file.
    """

    copies_data = True
    """Whether `add` does anything."""

    def __init__(self, memory_bytes: int = MEMORY_BYTES) -> None:
        self._file = tempfile.SpooledTemporaryFile(max_size=memory_bytes)  # noqa: SIM115  # `close` closes it
        self._start = 0  # the file offset of the first buffered byte

    def add(self, position: int, data: memoryview) -> None:
        """Buffer bytes that belong at this offset of the file. They must directly follow the bytes added before."""
        self._file.seek(position - self._start)
        self._file.write(data)

    def read(self, position: int, count: int) -> bytes:
        """Return at most `count` buffered bytes, starting at this offset of the file."""
        self._file.seek(position - self._start)
        return self._file.read(count)

    def forget(self, position: int) -> None:
        """Empty the buffer, because the whole file is now committed. `position` is the length of the file."""
        self._file.seek(0)
        self._file.truncate()
        self._start = position

    def close(self) -> None:
        """Free the buffer when the writer is done."""
        self._file.close()


class SourceResendBuffer(ResendBuffer):
    """A resend buffer that stores nothing: it rereads the bytes from the file that is being copied.

    Args:
        read: takes an offset and a count, and returns at most that many bytes of the source.
    """

    copies_data = False

    def __init__(self, read: Callable[[int, int], bytes]) -> None:
        self._read = read

    def add(self, position: int, data: memoryview) -> None:
        pass

    def read(self, position: int, count: int) -> bytes:
        return self._read(position, count)

    def forget(self, position: int) -> None:
        pass

    def close(self) -> None:
        pass


def resend_buffer_for(file: BinaryIO, is_whole: bool) -> ResendBuffer:
    """Return the cheapest resend buffer for a copy from `file`.

    `is_whole` says that the client opened the file itself, and so copies it from offset 0. Each byte then has the same offset in the source
    and in the copy, so the buffer can reread it from the source.
    """
    if is_whole and isinstance(file, io.BytesIO):
        data = file.getvalue()
        return SourceResendBuffer(lambda position, count: data[position : position + count])
    if is_whole:
        with naming_file(file.name):
            if stat.S_ISREG(os.fstat(file.fileno()).st_mode):
                return SourceResendBuffer(partial(_read_again, file))
    return ResendBuffer()


def _read_again(file: BinaryIO, position: int, count: int) -> bytes:
    with naming_file(file.name):
        return portable_os.pread(file.fileno(), count, position)
