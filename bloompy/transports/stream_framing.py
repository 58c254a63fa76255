"""Splits a TCP stream into frames, and sets the socket options of a connection.

On the wire, each frame is preceded by its length, as four big-endian bytes.
"""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Iterator
from contextlib import suppress

from bloompy.errors import WireError

_PREFIX_BYTES = 4
_SILENCE_S = 15
"""A connection is dropped after its peer's machine has been silent for about this many seconds."""
_HTTP = b"HTTP"
"""The first bytes of a web server's response. Read as a length, they are over a gigabyte, which is far above the frame limit."""


def enable_keepalive(transport: asyncio.Transport) -> None:
    """Turn on TCP keepalive and a send timeout, so that the connection ends if the peer's machine vanishes without closing it.

    TCP_NODELAY is not set here, because asyncio has already set it.
    """
    connection = transport.get_extra_info("socket")
    third_s = _SILENCE_S // 3
    options = {"TCP_KEEPIDLE": third_s, "TCP_KEEPINTVL": third_s, "TCP_KEEPCNT": 3, "TCP_USER_TIMEOUT": _SILENCE_S * 1000}
    options["TCP_KEEPALIVE"] = third_s  # the name of TCP_KEEPIDLE on macOS
    with suppress(OSError):
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        for name, value in options.items():
            if hasattr(socket, name):  # not all systems have all of them
                connection.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), value)


def limit_reads(transport: asyncio.BaseTransport) -> None:
    """Let asyncio read at most 64 KB at once. For its own 256 KB, glibc may map and unmap memory for each read. uvloop needs no limit."""
    if hasattr(transport, "max_size"):
        transport.max_size = 64 * 1024


def with_length_prefix(frame: bytes) -> bytes:
    """Return a frame with its length in front."""
    return len(frame).to_bytes(_PREFIX_BYTES, "big") + frame


class FrameReader:
    """Reassembles frames from a stream of bytes, however the network has split them.

    Attributes:
        limit: the maximum size of a frame, in bytes. It may be changed between two frames.
    """

    def __init__(self, limit: int) -> None:
        self.limit = limit
        self._buffer = bytearray()  # the start of an incomplete frame, including its length prefix
        self._needed = 0  # how long `_buffer` must be before it is worth parsing again

    def feed(self, data: bytes) -> Iterator[bytes]:
        """Take more bytes, and yield the frames that are now complete. Exhaust the iterator before the next call.

        Raises:
            WireError: if a frame announces a length above the limit. Its content is not buffered.
        """
        if self._buffer:
            self._buffer += data
            if len(self._buffer) < self._needed:
                return
            data = bytes(self._buffer)
            self._buffer.clear()
        start = 0
        end = len(data)
        self._needed = _PREFIX_BYTES
        while end - start >= _PREFIX_BYTES:
            length = int.from_bytes(data[start : start + _PREFIX_BYTES], "big")
            if length > self.limit:
                if data.startswith(_HTTP, start):
                    raise WireError("it speaks HTTP", hint="give the address of its other port")
                raise WireError(f"a frame of {length:,} bytes, at most {self.limit:,} are taken")
            frame_end = start + _PREFIX_BYTES + length
            if frame_end > end:
                self._needed = _PREFIX_BYTES + length
                break
            yield data[start + _PREFIX_BYTES : frame_end]
            start = frame_end
        self._buffer += data[start:]
