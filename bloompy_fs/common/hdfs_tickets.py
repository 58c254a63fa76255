"""Signs and checks the tickets for clients of HDFS and WebHDFS.

A NameNode gives the client a ticket that says what the client may do. The client shows the ticket to a DataNode, which checks the
signature. The tickets for bloompy's native client are in `tickets.py`.
"""

from __future__ import annotations

import hmac
import time
from collections.abc import Callable, Iterable
from typing import Any

import msgspec

from bloompy.runtime.transports.credentials import Credentials

MARK_BYTES = 32
"""The length of one signature, here called a *mark*. A mark is an HMAC-SHA256 of a ticket's payload."""
VALID_S = 86_400
"""How long a ticket is valid: a day, as in HDFS. A client that writes a file piece by piece uses one ticket for all pieces."""

type Keys = bytes | Callable[[], Iterable[bytes]]
"""One key, or a function that returns the current keys."""


def keys_for(credentials: Credentials, of_datanodes: Keys) -> Keys | None:
    """Return the keys with which a server signs and checks tickets, or None if it has neither TLS nor a secret.

    Without TLS, the keys are the secrets of the cluster. With TLS they are `of_datanodes`, the keys that the DataNodes have chosen.
    A TLS cluster cannot sign with its secret: it might not have one. If it has one, the users know the secret too, and could forge tickets.
    """
    if credentials.tls is not None:
        return of_datanodes
    return (lambda: credentials.secrets) if credentials.secrets else None


class TicketSigner:
    """Issues and checks tickets, with keys that both NameNodes and DataNodes know.

    The issuer signs a ticket once with each of its keys. Each signature is called a *mark*, and one valid mark is enough.
    So servers with several secrets need only one secret in common.

    Args:
        keys: one key, or a function that returns the current keys (see `keys_for`).
        purpose: what the tickets are for. A ticket that was issued for another purpose is invalid.
    """

    def __init__(self, keys: Keys, purpose: str) -> None:
        self._keys = (lambda: (keys,)) if isinstance(keys, bytes) else keys
        self._purpose = purpose.encode()

    def issued(self, *allowed: Any) -> tuple[bytes, bytes]:
        """Issue a ticket, and return its payload and its marks.

        The values in `allowed` say what the ticket permits. It is valid for a day.
        """
        payload = msgspec.json.encode((int(time.time()) + VALID_S, *allowed))
        return payload, b"".join(self._marks(payload))

    def allowed(self, payload: bytes, marks: bytes) -> list[Any] | None:
        """Return the values that were given to `issued`, or None if the ticket is forged or has expired."""
        presented_marks = split_marks(marks)
        if not any(hmac.compare_digest(mark, expected) for expected in self._marks(payload) for mark in presented_marks):
            return None
        expires, *allowed = msgspec.json.decode(payload)
        return allowed if expires >= time.time() else None

    def _marks(self, payload: bytes) -> list[bytes]:
        """Return the mark of a payload for each key. The inner HMAC derives a separate key for this purpose."""
        return [hmac.digest(hmac.digest(key, self._purpose, "sha256"), payload, "sha256") for key in self._keys()]


def split_marks(marks: bytes) -> list[bytes]:
    """Split the concatenated marks of a ticket into single marks."""
    return [marks[start : start + MARK_BYTES] for start in range(0, len(marks), MARK_BYTES)]
