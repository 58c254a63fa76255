"""Reads and writes the wire format of HDFS data transfer: protobuf messages, and data packets with checksums.

A packet has these parts, in order: the payload length (4 bytes), the header length (2 bytes), the header, the checksums, and the data.
The payload length counts its own 4 bytes, the checksums and the data.
"""

from __future__ import annotations

import socket
import struct
from collections.abc import Iterable
from functools import lru_cache
from typing import Any, NamedTuple

from bloompy_fs.chunks.file_format import ChunkReader
from bloompy_fs.dataport.connection import DataConnection, WireFault
from bloompy_fs.dataport.hdfs_messages import MESSAGES
from bloompy_fs.dataport.packet_checksums import AS_STORED
from bloompy_fs.dataport.protobuf import delimited

VERSION = b"\0\x1c"
"""Each operation begins with the protocol version, 28.

The clients of bloompy itself begin their handshake with different bytes, so a DataNode can
tell them from HDFS clients.
"""
CRC32C = MESSAGES["Checksum"].encode(kind=AS_STORED.kind, piece_size=AS_STORED.piece_bytes)

# The operation codes.
WRITE = 80
READ = 81
CHECKSUM = 85
COPY = 86

# The stages of a write.
APPEND = 0  # the client continues an existing block
BROKEN = 3  # the client recovers a pipeline that broke in the middle of a block
CLOSED = 5  # the client recovers a pipeline that broke after all data was written
NEW = 6  # the client writes a new block

# The status codes in replies and acks.
SUCCESS = 0
ERROR = 1
DAMAGED = 2
NO_ACCESS = 5

NO_PACKET = -2
"""The sequence number of an ack that answers no packet, and only reports a failed DataNode."""

MESSAGE_LIMIT_BYTES = 64 * 1024
DATA_LIMIT_BYTES = 1024 * 1024
"""The maximum amount of data in a packet from one of bloompy's own clients."""
PACKET_LIMIT_BYTES = 16 * 1024 * 1024
"""The maximum size of data and checksums in a packet from an HDFS client. Hadoop has the same limit, and usually sends 64 KiB."""

_INITIAL_BUFFER_BYTES = 4 * 1024
_READ_AHEAD_BYTES = 2 * DATA_LIMIT_BYTES
_LENGTHS = struct.Struct(">IH")
_HEADER = struct.Struct("<BqBqBBBi")
_HEAD_BYTES = _LENGTHS.size + _HEADER.size
_KEYS = 0x09, 0x11, 0x18, 0x25
"""The protobuf keys of the header's four fields. These fields have fixed sizes, so `_HEADER` can pack them without a protobuf codec."""
_SYNCS = {b"": False, b"\x28\0": False, b"\x28\1": True}
"""The possible encodings of the header's optional fifth field, which says whether the writer wants an fsync."""
_MAX_HEADER_BYTES = _HEADER.size + 2
_MORE = getattr(socket, "MSG_MORE", 0)

type Buffer = bytes | memoryview


class Packet(NamedTuple):
    """One packet of a block. `data` and `sums` may point into the stream's buffer, so they are valid only until the next read.

    Attributes:
        offset: the position of the data in the block.
        number: the sequence number, which the ack repeats.
        is_last: whether this packet ends the block.
        syncs: whether the writer wants an fsync.
        data: the bytes of the block.
        sums: the checksums of the data.
    """

    offset: int
    number: int
    is_last: bool
    syncs: bool
    data: Buffer
    sums: Buffer


def packet_head(number: int, offset: int, length: int, sums: bytes = b"", is_last: bool = False, syncs: bool = False) -> bytes:
    """Encode everything in a packet that precedes its data: the lengths, the header and the checksums."""
    header = _HEADER.pack(_KEYS[0], offset, _KEYS[1], number, _KEYS[2], is_last, _KEYS[3], length) + (b"\x28\1" if syncs else b"")
    return _LENGTHS.pack(4 + len(sums) + length, len(header)) + header + sums


def ack(number: int, replies: Iterable[int]) -> bytes:
    """Encode the acknowledgement of a packet, with one status code for each DataNode of the pipeline."""
    # Concatenated protobuf messages merge into one, so the part with the status codes can come from a cache.
    return delimited(MESSAGES["Ack"].encode(number=number) + _encoded_replies(*replies))


@lru_cache(256)
def _encoded_replies(*replies: int) -> bytes:
    return MESSAGES["Ack"].encode(replies=replies)


class PacketStream(DataConnection):
    """One end of a data transfer connection. It reads ahead into a buffer, and parses messages and packets from that buffer."""

    is_ours = False
    """Whether the peer is one of bloompy's own clients or DataNodes, and has authenticated in the handshake."""
    sent_bytes = 256 * 1024
    """The amount of data in each packet for a reader. The reader can verify one packet while the next is in flight."""
    received_limit_bytes = PACKET_LIMIT_BYTES
    """The maximum amount of data in a packet that this stream accepts."""
    checksums = AS_STORED
    """The checksum format of incoming packets. A writer may announce another format for its block."""

    def __init__(self, timeout_s: float, connection: socket.socket | None = None) -> None:
        super().__init__(timeout_s, connection)
        self._room = memoryview(bytearray(_INITIAL_BUFFER_BYTES))
        # The bytes of the buffer from `_start` to `_end` have been received but not yet consumed.
        self._start = self._end = 0

    @property
    def has_more(self) -> bool:
        """Whether the buffer holds received bytes that have not been consumed yet."""
        return self._end > self._start

    def _have(self, count: int) -> None:
        """Receive until the buffer holds at least `count` unconsumed bytes."""
        if self._end - self._start >= count:
            return
        if self._start + count > len(self._room):
            self._move(max(min(count, _READ_AHEAD_BYTES), len(self._room)))
        connection = self.connection
        while self._end - self._start < count:
            # The buffer grows only as data arrives, so a peer cannot claim much memory by merely announcing a large packet.
            if self._end == len(self._room):
                self._move(min(count, 2 * len(self._room)))
            received_bytes = self._patiently(connection.recv_into, self._room[self._end :])
            if not received_bytes:
                raise ConnectionResetError("the other side closed the connection")
            self._end += received_bytes

    def _move(self, size: int) -> None:
        """Move the unconsumed bytes to the start of the buffer, and resize the buffer to `size`."""
        rest = self._room[self._start : self._end]
        room = self._room if size == len(self._room) else memoryview(bytearray(size))
        room[: len(rest)] = rest
        self._room = room
        self._start = 0
        self._end = len(rest)

    def _take(self, count: int) -> Buffer:
        """Consume the next `count` bytes, and return them as a view of the buffer."""
        self._have(count)
        self._start += count
        return self._room[self._start - count : self._start]

    # -- messages

    def operation(self) -> int:
        """Read the start of the next operation, and return its code. Raise WireFault for another protocol version."""
        prefix = bytes(self._take(3))
        if prefix[:2] != VERSION:
            raise WireFault("an operation of another version than 28")
        return prefix[2]

    def message(self, name: str) -> dict[str, Any]:
        """Read and decode a length-prefixed message of the type `name`. Raise WireFault if it is malformed or too large."""
        # The length is a varint: 7 bits in each byte, with the high bit set if another byte follows.
        size = shift = 0
        more = True
        while more:
            [byte] = self._take(1)
            size |= (byte & 127) << shift
            shift = shift + 7
            more = byte > 127
            if size > MESSAGE_LIMIT_BYTES or shift > 28:
                raise WireFault(f"a message of more than {MESSAGE_LIMIT_BYTES} bytes")
        try:
            return MESSAGES[name].decode(bytes(self._take(size)))
        except ValueError as error:
            raise WireFault(f"invalid message: {error}") from None

    def send(self, name: str, **values: Any) -> None:
        """Send a message."""
        self.pass_on(delimited(MESSAGES[name].encode(**values)))

    def ask(self, operation: int, name: str, **values: Any) -> None:
        """Start an operation: send the protocol version, the operation code, and the request message of the type `name`."""
        self.pass_on(VERSION + bytes([operation]) + delimited(MESSAGES[name].encode(**values)))

    # -- packets

    def rest(self) -> None:
        """Shrink the buffer if it is empty, so that an idle connection uses little memory."""
        if not self.has_more:
            self._move(_INITIAL_BUFFER_BYTES)

    def pass_on(self, *parts: Buffer) -> None:
        """Send bytes that are already encoded as packets or messages."""
        for part in parts:
            self.sendall(part)

    def send_stretch(self, head: bytes, reader: ChunkReader, start: int, stop: int) -> None:
        """Send one packet: `head` from `packet_head`, followed by the bytes of a chunk from `start` to `stop`."""
        connection = self.connection
        try:
            sent = connection.send(head, _MORE)
            connection.sendall(head[sent:], _MORE)
            reader.send(start, stop, connection)
        except BlockingIOError:
            raise self._late() from None

    def packets(self) -> tuple[tuple[Buffer, ...], list[Packet]]:
        """Wait for one packet, and take it along with any further complete packets in the buffer. Stop at the last packet of a block.

        Return a pair: the raw bytes of the packets, for forwarding, and the parsed packets.
        """
        # If the last read filled the buffer, more data was probably waiting. A larger buffer takes more packets at once.
        if self._end == len(self._room) < _READ_AHEAD_BYTES:
            self._move(2 * len(self._room))
        self._have(_LENGTHS.size)
        self._have(self._packet_bytes())
        start = self._start
        parsed = [self.packet()]
        while not parsed[-1].is_last and self._end - self._start >= _LENGTHS.size and self._end - self._start >= self._packet_bytes():
            parsed.append(self.packet())
        return (self._room[start : self._start],), parsed

    def _packet_bytes(self) -> int:
        """Return the total size of the next packet.

        Its two length fields must already be in the buffer. Raise WireFault if they are invalid.
        """
        payload, header = _LENGTHS.unpack_from(self._room, self._start)
        size: int = _LENGTHS.size - 4 + header + payload
        if not _HEADER.size <= header <= _MAX_HEADER_BYTES or payload < 4:
            raise WireFault(f"a packet of {size} bytes with a header of {header}")
        if payload - 4 > PACKET_LIMIT_BYTES:
            raise WireFault(f"a packet has {size} bytes, and the limit is {PACKET_LIMIT_BYTES}; lower dfs.client-write-packet-size")
        return size

    def packet(self) -> Packet:
        """Parse and consume the next packet. The whole packet must already be in the buffer, unless a subclass reads without a buffer."""
        head = self._take(_HEAD_BYTES)
        payload, header = _LENGTHS.unpack_from(head)
        key, offset, key2, number, key3, is_last, key4, size = _HEADER.unpack_from(head, _LENGTHS.size)
        optional_bytes = header - _HEADER.size
        sum_bytes = self.checksums.size_for(size)
        has_sizes = 0 <= size <= self.received_limit_bytes and payload == 4 + sum_bytes + size and optional_bytes in (0, 2)
        if (key, key2, key3, key4) != _KEYS or not has_sizes:
            raise WireFault("invalid header of a packet")
        rest = self._take(optional_bytes + sum_bytes)
        if (syncs := _SYNCS.get(bytes(rest[:optional_bytes]))) is None:
            raise WireFault("invalid header of a packet")
        return Packet(offset, number, is_last > 0, syncs, self._take(size), rest[optional_bytes:])
