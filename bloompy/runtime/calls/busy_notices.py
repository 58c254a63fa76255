"""The messages with which an overloaded server tells a client to wait, and with which that client withdraws a request.

Both travel as a row of `UNSENT` that names no channel, and so no call. An error code in a reply would not do, because a client
would take it for the outcome of its request.
"""

from __future__ import annotations

from typing import NamedTuple

from bloompy.runtime.calls.row_digests import Digests
from bloompy.schema import PlainRow

BUSY_S = 1.0
"""A notice is valid for this long. The server repeats it after half of that time."""
_PREFIX = "busy:"
_WITHDRAWN = "withdrawn:"
_BELOW = "all below"
_HELD = "held from"
_REFUSED = "no room for"


class BusyNotice(NamedTuple):
    """Says that a server is alive, but cannot serve some requests of a session yet.

    Attributes:
        server: the server's address.
        session: the client's session, or "" if the notice is about all its calls.
        first_held: the lowest request number that waits at the server, or None. The client need not resend that request, or later ones.
        refused: the numbers of the requests that the server has dropped. The client must resend them later.
            An earlier copy of such a request may still take effect.
    """

    server: str
    session: str
    first_held: int | None
    refused: tuple[int, ...]

    def as_row(self, client: str) -> PlainRow:
        """Return the row of `UNSENT` that carries this notice to a client."""
        held = () if self.first_held is None else ((_HELD, self.first_held),)
        return client, _PREFIX + self.server, (*held, *((_REFUSED, number) for number in self.refused)), self.session


def busy_notice_in(row: PlainRow) -> BusyNotice | None:
    """Return the notice in a row of `UNSENT`, or None if the row says something else."""
    _, subject, numbers, session = row
    if not subject.startswith(_PREFIX):
        return None
    refused = tuple(number for label, number in numbers if label == _REFUSED)
    return BusyNotice(subject.removeprefix(_PREFIX), session, dict(numbers).get(_HELD), refused)


class Withdrawal(NamedTuple):
    """Tells a busy node that nobody waits for the reply to a request any more.

    Attributes:
        channel, digests: the request, with all its columns.
        session: if this isn't "", the notice is about the requests of that session instead. See `of_session`.
    """

    channel: str
    digests: Digests
    session: str = ""

    @classmethod
    def of_session(cls, session: str, acked: int) -> Withdrawal:
        """Return the withdrawal of all requests of a session whose numbers are below `acked`."""
        return cls("", ((_BELOW, acked),), session)

    @property
    def acked(self) -> int:
        """The argument of `of_session`."""
        return dict(self.digests).get(_BELOW, 0)

    def as_row(self, server: str) -> PlainRow:
        """Return the row of `UNSENT` that carries this notice to a server."""
        return server, _WITHDRAWN + self.channel, self.digests, self.session


def withdrawal_in(row: PlainRow) -> Withdrawal | None:
    """Return the withdrawal in a row of `UNSENT`, or None if the row says something else."""
    _, subject, digests, session = row
    return Withdrawal(subject.removeprefix(_WITHDRAWN), digests, session) if subject.startswith(_WITHDRAWN) else None
