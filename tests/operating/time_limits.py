"""Keeps a short time limit of the file system from ending a wait that is long only because the machine is busy.

A client has one `timeout_s` for all its waits. A test sets a short one, and calls these functions to exempt the waits that must succeed.
"""

from __future__ import annotations

import socket
import struct
import time

from bloompy_fs.client import namenode_connection
from bloompy_fs.dataport.connection import DataConnection

PATIENCE_S = 120
_TIMEVAL = struct.Struct("ll")


def wait_long_for_namenodes(monkeypatch):
    router = namenode_connection.PartitionRouter
    monkeypatch.setattr(namenode_connection, "PartitionRouter", lambda groups, secret, _, *user: router(groups, secret, PATIENCE_S, *user))


def wait_long_on_working_links(monkeypatch, *proxies):
    """Let a new data connection reach its limit for receiving only if one of the proxies has silenced it."""
    set_up = DataConnection._set_up
    receive = DataConnection._patiently

    def set_up_with_long_sends(stream, connection):
        set_up(stream, connection)  # A silent link still takes all bytes, so no send has to time out.
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_SNDTIMEO, _TIMEVAL.pack(PATIENCE_S, 0))

    def receive_unless_silenced(stream, *arguments):
        deadline = time.monotonic() + PATIENCE_S
        while True:
            try:
                return receive(stream, *arguments)
            except TimeoutError:
                if any(proxy.has_silenced(stream.connection) for proxy in proxies):
                    raise
                assert time.monotonic() < deadline, "the peer does not answer on a working link"

    monkeypatch.setattr(DataConnection, "_set_up", set_up_with_long_sends)
    monkeypatch.setattr(DataConnection, "_patiently", receive_unless_silenced)


def hurry_receiving(monkeypatch, factor):
    """Let new data connections reach their limit for receiving so many times sooner. Handshakes keep their limit."""
    set_up = DataConnection._set_up

    def set_up_hurried(stream, connection):
        set_up(stream, connection)
        seconds, microseconds = _TIMEVAL.unpack(connection.getsockopt(socket.SOL_SOCKET, socket.SO_RCVTIMEO, _TIMEVAL.size))
        limit = divmod((seconds * 10**6 + microseconds) // factor, 10**6)
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVTIMEO, _TIMEVAL.pack(*limit))

    monkeypatch.setattr(DataConnection, "_set_up", set_up_hurried)
