"""Protects a connection of the data port from tampering where a secret is in use, but TLS is not.

That is the case only in a simulation, and for the secret of an account if a Python lacks pre-shared keys. The data then travels in
records, each of which has a length, an authentication tag (a MAC), and the payload.
"""

from __future__ import annotations

import struct
from collections.abc import Callable, Iterable
from copy import copy

from bloompy.runtime.transports.connections.authentication_handshake import TAG_BYTES, FrameAuthenticator
from bloompy_fs.dataport.connection import WireFault
from bloompy_fs.dataport.packets import DATA_LIMIT_BYTES, Buffer

_HEADER = struct.Struct(f">I{TAG_BYTES}s")


class TaggedRecords:
    """Writes and verifies the records at one end of a connection.

    Both directions have the same key. So each tag also covers the sender's role, or an attacker could reflect a record to its sender.
    """

    def __init__(self, authenticator: FrameAuthenticator, *, is_client: bool) -> None:
        self._outgoing = authenticator
        self._incoming = copy(authenticator)
        self._own_role, self._peer_role = (b"c", b"s") if is_client else (b"s", b"c")
        self._verified = b""  # payload that has been verified, but not yet consumed

    @property
    def has_pending_bytes(self) -> bool:
        """Whether a received record has not been consumed completely."""
        return bool(self._verified)

    def wrap(self, parts: Iterable[Buffer]) -> tuple[Buffer, ...]:
        """Return the buffers to send, so that each non-empty part becomes one record."""
        buffers: list[Buffer] = []
        for part in filter(None, parts):
            buffers += _HEADER.pack(len(part), self._outgoing.tag(self._own_role, part)), part
        return tuple(buffers)

    def take(self, count: int, receive_exactly: Callable[[int], bytes]) -> bytes:
        """Return the next `count` bytes of payload. Raise AuthenticationError if a tag is wrong."""
        while len(self._verified) < count:
            length, tag = _HEADER.unpack(receive_exactly(_HEADER.size))
            if length > DATA_LIMIT_BYTES:
                raise WireFault(f"a record of {length} bytes; there may be {DATA_LIMIT_BYTES}")
            payload = receive_exactly(length)
            self._incoming.check(tag, self._peer_role, payload)
            self._verified += payload
        data = self._verified[:count]
        self._verified = self._verified[count:]
        return data
