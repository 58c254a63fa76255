"""Issues and checks tickets: signed statements that allow a client to read or write a block.

When the NameNode tells a client where a block is, it includes an HDFS block token, which carries the ticket.
HDFS clients pass the token on to the DataNodes unchanged.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from msgspec import DecodeError, json

from bloompy_fs.common.hdfs_tickets import Keys, TicketSigner


class BlockTickets:
    """Issues and checks block tokens.

    A DataNode stores each block as a chunk, and a token identifies the block by that chunk's number.
    HDFS clients see the number as the block's generation stamp.

    Args:
        keys: the signing keys from `keys_for`. With None, tokens are not signed, and anybody may access all blocks.
            None is used only on loopback addresses.
    """

    def __init__(self, keys: Keys | None) -> None:
        self._tickets = None if keys is None else TicketSigner(keys, "tickets for blocks")

    def to_read(self, user: str, chunk: int) -> dict[str, Any]:
        """Return the fields of a token that allows a user to read a chunk."""
        return self._token(user, "read", chunk)

    def to_write(self, user: str, chunk: int, *bases: int) -> dict[str, Any]:
        """Return the fields of a token that allows a user to write a chunk.

        Args:
            user: the user's name, which is used only for logging.
            chunk: the chunk number, which the client receives as the block's generation stamp.
            bases: for an append or a recovery, the older chunks whose data `chunk` may start from, latest first.
                The DataNode learns their numbers only from this token.
        """
        # Even an unsigned token must carry the bases, in the same layout as a signed ticket.
        if self._tickets is None and bases:
            return {**self._token(), "identifier": json.encode((0, user, "write", chunk, *bases))}
        return self._token(user, "write", chunk, *bases)

    def _token(self, *allowed: str | int) -> dict[str, Any]:
        identifier, signature = (b"", b"") if self._tickets is None else self._tickets.issued(*allowed)
        return {"identifier": identifier, "password": signature, "kind": "", "service": ""}

    def may_read(self, token: Mapping[str, Any], chunk: int) -> bool:
        """Return whether this token allows reading a chunk. A write token allows reading, too."""
        allowed = self._allowed(token)
        return allowed is None or allowed[1:2] == [chunk]

    def may_write(self, token: Mapping[str, Any], chunk: int, *bases: int) -> bool:
        """Return whether this token allows writing a chunk as a continuation of any of the `bases`."""
        allowed = self._allowed(token)
        return allowed is None or (allowed[:1] == ["write"] and allowed[1] == chunk and {*bases} <= {*allowed[1:]})

    def bases(self, token: Mapping[str, Any]) -> list[int]:
        """Return the base chunks that a token names, without verifying the token. Use `may_write` to verify them."""
        try:
            _, _, _, _, *bases = json.decode(token.get("identifier", b""), type=list[int | str])
        except DecodeError, ValueError:
            return []
        return [base for base in bases if isinstance(base, int) and base >= 0]

    def _allowed(self, token: Mapping[str, Any]) -> list[Any] | None:
        """Verify a token, and return what it allows: ["read" or "write", chunk, *bases].

        Return [] for an invalid token. Return None if there are no keys, which means that everything is allowed.
        """
        if self._tickets is None:
            return None
        allowed = self._tickets.allowed(token.get("identifier", b""), token.get("password", b""))
        return [] if allowed is None else allowed[1:]
