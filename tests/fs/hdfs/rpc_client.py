"""A client of a NameNode's `hdfs://` whose frames a test writes itself."""

from __future__ import annotations

import getpass
import os
import socket
from typing import Any

from bloompy.runtime.transports.addresses import split_address
from bloompy_fs.dataport.hdfs_messages import ANSWERED, ASKED, MESSAGES
from bloompy_fs.dataport.protobuf import delimited, part_at

GREETING = b"hrpc\x09\x00\x00"
PROTOCOL = "org.apache.hadoop.hdfs.protocol.ClientProtocol"


class ByHand:
    """One connection. Another one with the same `client` repeats its calls."""

    def __init__(self, address: str, user: str = getpass.getuser(), client: bytes | None = None) -> None:
        self.socket, self.client = socket.create_connection(split_address(address), 30), client or os.urandom(16)
        self.socket.sendall(GREETING)
        self.send(MESSAGES["Call"].encode(kind=2, op=0, number=-3, client=self.client), MESSAGES["Context"].encode(user={"effective": user}, protocol=PROTOCOL))

    def send(self, *parts: bytes) -> None:
        frame = b"".join(map(delimited, parts))
        self.socket.sendall(len(frame).to_bytes(4, "big") + frame)

    def call(self, number: int, method: str, *, retry: int = 0, **said: Any) -> dict[str, Any]:
        """What a call gives, or the header that says why it gives nothing. `retry` counts the earlier tries of the call."""
        self.send(MESSAGES["Call"].encode(kind=2, op=0, number=number, client=self.client, retry=retry), MESSAGES["Method"].encode(name=method, protocol=PROTOCOL, version=1),
                  ASKED[method].encode(**said) if method in ASKED else b"")
        frame = self.take(int.from_bytes(self.take(4), "big"))
        if not frame:
            raise ConnectionError("the NameNode has hung up")
        header, place = part_at(frame, 0)
        reply = MESSAGES["Reply"].decode(header)
        assert reply["number"] == number
        return reply if reply["status"] else ANSWERED[method].decode(part_at(frame, place)[0])

    def take(self, size: int) -> bytes:
        """Bytes of an answer, or none where the connection has ended."""
        found = b""
        while len(found) < size and (more := self.socket.recv(size - len(found))):
            found += more
        return found
