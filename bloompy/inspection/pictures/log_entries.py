"""Finds the commands in the entries of replicated logs, so that a picture can show them without their times and sessions.

A trace has only plain values, so we recognise the entries of `bloompy_paxos` by their shapes.
"""

from __future__ import annotations

from typing import Any

from msgspec import DecodeError, msgpack

from bloompy.errors import WireError
from bloompy.runtime.transports.value_codec import unpack


def commands_in(value: object) -> list[Any]:
    """Return the commands of a log entry. The list is empty for any other value."""
    match value:
        case (float() | int(), bytes(batch), int(count), ()) if count > 0:  # an entry of `MultiPaxos`
            try:
                return [_without_session(unpack(command)) for _, _, command in msgpack.decode(batch, type=list[tuple[str, int, Any]])]
            except DecodeError, ValueError, WireError:
                return []
        case ("command", str(), int(), command, float() | int()):  # an entry of `BoomPaxos`
            return [_without_session(command)]
        case (int(), int(), str(), int(), (str(), int(), "write", command)):  # a client's command in a log of the user
            return [command]
    return []


def _without_session(command: object) -> object:
    """Return a command as its client gave it."""
    match command:
        case (int(), int(), str(session), int(), inner):  # `LogAdapter` adds these, and also proposes its own claims to lead.
            return ("claim", inner) if session.startswith("claim of ") else _without_session(inner)
        case (str(), int(), "write", inner):  # `ReplicatedState` adds these.
            return inner
    return command
