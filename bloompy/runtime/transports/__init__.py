"""Transports, which carry messages between nodes: over TCP, over UDP, or within one process.

A frame is a block of bytes that one node sends to another as a unit. Where to begin:

- `frame_codec.py` turns rows into frames and back. It builds on `row_codec.py` and `value_codec.py`, which stores use too.
- `classes/` encodes the instances of the user's classes. `message_checks.py` tries that before a tick commits.
- `round_trips.py` lets a model use the codec, and `value_forms.py` tells apart the equal values that go into it and come out.
- `batching_codec.py` sends many rows of one channel as columns, if the peer's greeting allows it.
- `column_names.py` adds column names to a frame, so that sender and receiver may declare their columns in different orders.
- `decode_limits.py` rejects frames that would be too expensive to decode.
- `tcp.py`, `udp.py` and `memory.py` are the three transports.
- `connections/` has the parts of TCP. `descriptor_budget.py` says how many connections a process can afford.
- `blocking/` has the secure socket of the ports that carry chunks, map output and calls.
- `client_transport.py` is TCP for a client without a port.
- `transfer_watch.py` tells a client that a slow link still carries its request or the reply.
- `credentials.py` has the secrets that a handshake checks, and `greeting.py` what peers tell each other in it.
  `global_params.py` compares the greetings of nodes outside groups.
- `own_account.py` keeps other accounts away from a port without a secret, or else `user_secret.py` does.
- `tls.py` has the settings of TLS, and `encryption/` applies them. `certificate_subjects.py` reads whom a certificate belongs to.
- `listening.py` decides on which interfaces a port listens, with `loopback_names.py`. `side_ports.py` plans the further ports of a server.
- `user_authorization.py` checks the rows that users send.

This package must not depend on how programs run, on ticks, or on stores.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from bloompy.runtime.transports.certificate_subjects import Subject
    from bloompy.runtime.transports.credentials import Credentials
    from bloompy.runtime.transports.memory import MemoryNetwork
    from bloompy.runtime.transports.tcp import TcpTransport
    from bloompy.runtime.transports.tls import TLS
    from bloompy.runtime.transports.udp import UdpTransport
else:
    from bloompy.base.lazy_imports import lazy_exports

    # Import a public name when it is first used.
    __getattr__, __dir__ = lazy_exports(
        __name__,
        {
            "bloompy.runtime.transports.certificate_subjects": ["Subject"],
            "bloompy.runtime.transports.credentials": ["Credentials"],
            "bloompy.runtime.transports.memory": ["MemoryNetwork"],
            "bloompy.runtime.transports.tcp": ["TcpTransport"],
            "bloompy.runtime.transports.tls": ["TLS"],
            "bloompy.runtime.transports.udp": ["UdpTransport"],
        },
    )

__all__ = ["TLS", "Credentials", "MemoryNetwork", "Subject", "TcpTransport", "UdpTransport"]
