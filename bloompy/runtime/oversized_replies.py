"""Lets a service answer with an error code if its reply fits into no frame. Otherwise its client would retry until the timeout."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from bloompy.errors import WireError

if TYPE_CHECKING:
    from bloompy.runtime.node import Node

TOO_LARGE = "EMSGSIZE"
"""The error code of a request that was served, but whose result cannot be sent."""


def report_oversized_replies(node: Node[Any], channel: str) -> None:
    """Replace each reply in a channel that cannot be sent. The channel's last two columns must be an error code and a result."""

    def replace(letter: Any) -> None:
        kind, _, reason = letter.error.partition(": ")
        if letter.channel != channel or kind != WireError.__name__:
            return
        *header, code, _ = letter.row
        if code != TOO_LARGE:  # If the replacement cannot be sent either, another one would not help.
            message = f"the request has taken effect, but its reply cannot be sent: {reason.splitlines()[0]:.500}"
            node.send(channel, (*header, TOO_LARGE, (message,)))

    node.program.dead_letter.on_insert(replace)
