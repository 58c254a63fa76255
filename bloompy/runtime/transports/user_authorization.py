"""Checks which rows a user may send to a node. A user is a peer whose certificate is not a server certificate."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from bloompy.errors import AuthenticationError
from bloompy.errors.private_values import summarized
from bloompy.language.ir.program import Program
from bloompy.runtime.groups.call_channels import PROBE
from bloompy.runtime.groups.routing_channels import TICKET, WHERE
from bloompy.runtime.interfaces import Codec
from bloompy.runtime.transports.certificate_subjects import Subject

type Allows = Callable[[Subject, str, Any], bool]
"""A function that is called with (user, channel, row), and returns whether this user may send this row."""


def check_frame(program: Program, codec: Codec, allows: Allows, user: Subject, frame: bytes) -> None:
    """Raise AuthenticationError unless `allows` permits the user to send every row of the frame.

    The whole frame is also rejected if it has anything that the program does not declare. Programs do not declare introspection requests,
    so users cannot send them. The answers to those requests would show all tables.
    """

    def reject(reason: str, error: Exception) -> None:
        raise AuthenticationError(f"{user} sent what only servers may send, or what no node takes: {error}")

    for channel, rows in codec.decode(frame, reject):
        # A user may ask a group's member for the route, number its calls, and ask about them, if the answer goes to that user.
        if channel in (WHERE, TICKET, PROBE) and all(user.owns(sender) for _, sender, *_ in rows):
            continue
        if channel not in program.by_name:
            raise AuthenticationError(f"{user} may not send this row of {channel!r}")
        make_row = program.by_name[channel].schema.row.make
        for row in rows:
            try:
                is_allowed = allows(user, channel, make_row(row))
            except Exception as error:  # the row is untrusted, and `allows` may not expect every value that its columns permit
                problem = f"a row of {channel!r} from {user} cannot be checked"
                raise summarized(AuthenticationError(f"{problem}: {error!r:.200}"), problem) from error
            if not is_allowed:
                raise AuthenticationError(f"{user} may not send this row of {channel!r}")
