"""The schemas of the messages between clients and the NameNode.

`bloompy_fs.protocol.Protocol` declares its channels from them, and explains the columns.
"""

from __future__ import annotations

MESSAGES = {
    "request": "@nn: str, client: str, session: str, reqid: int -> acked: int, op: str, path: str, args: tuple",
    "response": "@client: str, by: str, session: str, reqid: int -> code: str, result: tuple",
    "status_request": "@nn: str, client: str, no: int",
    "status": (
        "@client: str, nn: str, no: int -> role: str, leader: str, ballot: tuple, decided: int, applied: int, first: int, "
        "members: tuple, peers: tuple"
    ),
    "roster_reply": "@client: str, nn: str, no: int -> partitions: tuple",
}
"""The schema of each channel, by its name."""

ALL_PARTITIONS = -1
"""If a `status_request` has this number, a partition also sends a `roster_reply`, with the sorted (number, members) of all partitions."""

REMOTE = "EREMOTE"
"""The error code for a request that has reached the wrong partition.

A response with this code redirects the client. Its result is a pair: the number of the right partition, and a directory whose files that
partition holds. The directory may be "".
"""
ALONE = "alone"
"""The role that an unreplicated NameNode reports in its `status` message."""
SMALL_NAMENODE = "small-namenode"
"""The feature by which a small NameNode, such as `BoomNameNode`, makes itself known in the greeting of each connection."""
