"""The message with which an overloaded server tells a client to wait.

It travels as a row of `UNSENT` that names no channel, and so no call. An error code in a reply would not do, because a client
would take it for the outcome of its request.
"""

from __future__ import annotations

from typing import NamedTuple

from bloompy.schema import PlainRow

BUSY_S = 1.0
"""A notice is valid for this long. The server repeats it after half of that time."""
_PREFIX = "busy:"
_HELD = "held from"
_REFUSED = "no room for"


class BusyNotice(NamedTuple):
    """Says that a server is alive, but cannot serve some requests of a session yet.

    Attributes:
        server: the server's address.
        session: the client's session.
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
