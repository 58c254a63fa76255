"""Packs a batch of commands into the value of one log slot, and unpacks the batch again.

A value is the tuple (time, data, count, change):

- `time` is the time on the leader's clock when it proposed the value.
- `data` holds all commands as one string of bytes, so replicas can store and forward the commands without decoding them.
- `count` is the number of commands in `data`.
- `change` is a membership change, or ().

A *verdict* has the count 0, so it has no command to apply. Its `data` holds an error, and the data of the command that has failed.

Each command is encoded separately when it is proposed. So a command that cannot be encoded fails only its own request.
"""

from __future__ import annotations

from typing import Any

from msgspec import Raw, ValidationError
from msgspec.msgpack import Decoder

from bloompy.runtime.transports.value_codec import ENCODER, PlainValue, unpack

type Command = tuple[str, int, bytes]
"""A command with its identity: (session of the client, number of the request, encoded command)."""

NO_OP: tuple[float, bytes, int, tuple[Any, ...]] = (0.0, b"", 0, ())
"""The value that fills a gap in the log. It has no commands and no membership change."""

OWN_SESSION = "own commands"
"""The session of the log entries that come from `to_propose`."""
EFFECTS_SESSION = "effects"
"""The session of a group's entries. Each start of each member numbers them from 1."""
ANONYMOUS_SESSIONS = frozenset({"", OWN_SESSION, EFFECTS_SESSION})
"""A program proposes its own commands in these sessions. Different commands may have the same number there."""

_PLAIN: Decoder[Any] = Decoder(tuple[tuple[str, int, PlainValue], ...])
_COMMANDS: Decoder[tuple[tuple[str, int, Any], ...]] = Decoder(tuple[tuple[str, int, Any], ...])
_VERDICT: Decoder[tuple[str, bytes]] = Decoder(tuple[str, bytes])
_ENCODED: Decoder[tuple[tuple[str, int, Raw], ...]] = Decoder(tuple[tuple[str, int, Raw], ...])


def batch_of(commands: tuple[Command, ...], most: int, most_bytes: int) -> tuple[Command, ...]:
    """Return a batch for one slot, made of up to `most` commands from the front of `commands`.

    The batch is halved until its size is at most `most_bytes`. A single command is returned even if it is larger.
    """
    batch = commands[:most]
    while len(batch) > 1 and sum([len(data) for _, _, data in batch]) > most_bytes:
        batch = batch[: len(batch) // 2]
    return batch


def value_of(time: float, commands: tuple[Command, ...], change: tuple[Any, ...]) -> tuple[float, bytes, int, tuple[Any, ...]]:
    """Return the value of a slot with these commands. If a resent command occurs twice, only the last copy is kept."""
    distinct = {(session, number): data for session, number, data in commands}
    return time, ENCODER.encode([(*name, Raw(data)) for name, data in distinct.items()]), len(distinct), change


def names_in(value: tuple[float, bytes, int, tuple[Any, ...]]) -> tuple[tuple[str, int], ...]:
    """Return the (session, number) of each command in the value of a slot."""
    _, data, count, _ = value
    return tuple([(session, number) for session, number, _ in _ENCODED.decode(data)]) if count else ()


def commands_of(value: tuple[float, bytes, int, tuple[Any, ...]]) -> tuple[tuple[str, int, Any], ...]:
    """Decode the value of a slot, and return its commands as (session, number, command)."""
    _, data, count, _ = value
    if not count:
        return ()
    try:
        return _PLAIN.decode(data)  # type: ignore[no-any-return]
    except ValidationError:
        # The fast decoder accepts only plain values. Other values need `unpack`.
        return tuple([(session, number, unpack(command)) for session, number, command in _COMMANDS.decode(data)])


def amended_value(value: tuple[float, bytes, int, tuple[Any, ...]], error: str) -> tuple[float, bytes, int, tuple[Any, ...]]:
    """Return the value that replaces a failed one: a verdict if it has a single command, and otherwise an empty value."""
    time, data, count, _ = value
    return time, ENCODER.encode((error, data)) if count == 1 else b"", 0, ()


def failed_commands(value: tuple[float, bytes, int, tuple[Any, ...]]) -> tuple[tuple[str, int, Any, str], ...]:
    """Return the (session, number, command, error) in a verdict. The result is empty for any other value."""
    time, data, count, _ = value
    if count or data in (b"", ENCODER.encode([])):
        return ()
    error, failed = _VERDICT.decode(data)
    return tuple([(*command, error) for command in commands_of((time, failed, 1, ()))])
