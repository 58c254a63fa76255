"""The schemas of the channels between clients and replicas, by channel name.

The Python client uses the schemas directly. `protocol.Service` declares the same channels for use in rules, and explains their columns.
"""

from __future__ import annotations

MESSAGES = {
    "request": "@replica: str, client: str, session: str, number: int -> acked: int, kind: str, command",
    "reply": "@client: str, replica: str, session: str, number: int -> code: str, result",
    "status_request": "@replica: str, client: str, no: int",
    "status": (
        "@client: str, replica: str, no: int -> role: str, leader: str, ballot: tuple, decided: int, applied: int, first: int, "
        "members: tuple, peers: tuple"
    ),
}

EMPTY_READ = "\0empty read"
"""A query that a user's program answers with None, without seeing it. A backup needs some linearizable read, but knows no query."""
