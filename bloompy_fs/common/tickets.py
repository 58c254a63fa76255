"""Issues and checks tickets, the access tokens for chunks.

In a cluster with TLS, the NameNode gives a user a ticket, and the user shows it to a DataNode as proof of permission.

A ticket is an HMAC followed by the signed payload. The HMAC uses the key of one DataNode, so only that DataNode accepts the ticket.
The payload has the expiry time, the user, the kind of access, and its details. The DataNode compares this user with the client's
certificate, so a stolen ticket is worthless.
"""

from __future__ import annotations

import hmac
from typing import Any

from msgspec import msgpack

from bloompy_fs.common.session_names import user_of

WANTS_TICKETS = "+"
"""A client that needs tickets begins its session name with this prefix.

In its answers to such a client, the NameNode appends a ticket to each holder. A holder is a tuple that describes a DataNode with a replica
of the chunk.
"""

READ = "read"
WRITE = "write"
VALID_S = {READ: 86_400, WRITE: 600}
"""How many seconds a ticket is valid.

Read tickets must last long, because a reader gets all tickets of a file at once. A writer asks for each ticket just before it connects.
"""

_SIGNATURE_BYTES = 32

type Keys = tuple[tuple[str, bytes], ...]
"""The names of DataNodes, each with its key."""


class TicketExpired(Exception):
    """A ticket is genuine, but too old by the clock of this DataNode."""


def allowed_by(ticket: bytes, key: bytes, now: float, user: str, kind: str) -> list[Any] | None:
    """Return the details of a ticket if it is valid for this DataNode, user and kind of access. Otherwise return None.

    For READ, the details are the chunk and its length. For WRITE, they are the chunk, the old chunk that an append extends, the old chunk's
    length, and the addresses of the downstream DataNodes. Raise TicketExpired if only its time is wrong.
    """
    signature = ticket[:_SIGNATURE_BYTES]
    payload = ticket[_SIGNATURE_BYTES:]
    # The signature is checked first, so only a payload from a NameNode is ever decoded.
    if not hmac.compare_digest(signature, _sign(key, payload)):
        return None
    expires, ticket_user, ticket_kind, *details = msgpack.decode(payload)
    if (ticket_user, ticket_kind) != (user, kind):
        return None
    if now > expires:
        raise TicketExpired(f"the ticket expired {now - expires:.0f} s ago; compare the clocks of this DataNode and the NameNode")
    return list(details)


def holders_with_tickets(holders: tuple[Any, ...], chunk: int, length: int, session: str, keys: Keys, now: float) -> tuple[Any, ...]:
    """Return the result of `locations`, with a ticket for each holder. Each ticket allows the user to read `length` bytes of the chunk."""
    return _with_tickets(holders, chunk, length, session, dict(keys), now)


def chunks_with_tickets(result: tuple[Any, ...], session: str, keys: Keys, now: float) -> tuple[Any, ...]:
    """Return the result of `chunks`, with a read ticket for each holder of each chunk."""
    *file_fields, chunks = result
    key_of = dict(keys)
    page = ((seq, chunk, length, _with_tickets(holders, chunk, length, session, key_of, now)) for seq, chunk, length, holders in chunks)
    return *file_fields, tuple(page)


def chain_with_ticket(
    hops: tuple[tuple[int, str, str, bytes], ...], chunk: int, base: int, base_length: int, session: str, now: float
) -> tuple[bytes, tuple[tuple[str, str], ...]]:
    """Return the result of the operation `ticket`: a write ticket for the first DataNode, and the chain as (node, address) pairs.

    Both are empty if there are no hops.

    Args:
        hops: for each DataNode, its position in the chain, its name, its address and its key.
        chunk: the chunk that the user may write.
        base, base_length: for an append, the old chunk that `chunk` continues, and how many of its bytes are kept.
        session: the session of the user.
        now: seconds since 1970.
    """
    if not hops:
        return b"", ()
    in_order = sorted(hops)
    (_, _, _, first_key), *further_hops = in_order
    addresses = [address for _, _, address, _ in further_hops]
    ticket = _issue(first_key, now, session, WRITE, chunk, base, base_length, addresses)
    return ticket, tuple((node, address) for _, node, address, _ in in_order)


def _with_tickets(
    holders: tuple[Any, ...], chunk: int, length: int, session: str, key_of: dict[str, bytes], now: float
) -> tuple[tuple[Any, ...], ...]:
    """Return the holders, each with a read ticket appended.

    Each holder is a tuple that begins with a DataNode's name. Holders with an unknown key are left out.
    """
    return tuple((*holder, _issue(key_of[holder[0]], now, session, READ, chunk, length)) for holder in holders if holder[0] in key_of)


def _issue(key: bytes, now: float, session: str, kind: str, *details: Any) -> bytes:
    """Return a ticket for the user of a session, signed with the key of one DataNode."""
    payload = msgpack.encode((int(now) + VALID_S[kind], user_of(session), kind, *details))
    return _sign(key, payload) + payload


def _sign(key: bytes, payload: bytes) -> bytes:
    """Return the HMAC of a payload.

    The key also signs other data. The fixed prefix ensures that a ticket's signature is not valid for any of that data.
    """
    return hmac.digest(key, b"tickets for users " + payload, "sha256")
