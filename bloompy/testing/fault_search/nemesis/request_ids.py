"""Guesses which columns of a client's messages are the ids of its requests. The nemesis does not know the protocol."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Any, Literal, NamedTuple

from bloompy.sim.network import SimFrame
from bloompy.sim.node_host import SimHost

type Fit = Literal["same id", "same number", "none"]
"""How well an old message fits a new request: they agree in the columns that `call` would compare, or share an int in any columns."""

_MAX_ROWS = 3
"""We look at so many rows of each channel in a frame."""


class Message(NamedTuple):
    """A row of a channel. `values` has its columns by name, without the addresses of nodes, and `key` names the key columns among them."""

    values: dict[str, Any]
    key: list[str]


def messages_in(frame: SimFrame, client: SimHost) -> list[Message]:
    """Return the first few messages of a frame, with the names that the client has for their columns."""
    schemas = client.machine.program.schemas
    addresses = {*client.sim.hosts, *client.sim.groups}
    messages = []
    for channel, rows in client.driver.decoded(frame.data):
        for row in rows[:_MAX_ROWS] if channel in schemas else ():
            names = schemas[channel].names
            values = {name: value for name, value in zip(names, row, strict=True) if type(value) is not str or value not in addresses}
            key = [names[index] for index in schemas[channel].key_indexes if names[index] in values]
            messages.append(Message(values, key))
    return messages


def fit_of(old: Message, request: Message) -> Fit:
    """Return how well an old message fits a new request."""
    compared = [name for name in request.key if name in old.values]
    if compared and all(old.values[name] == request.values[name] for name in compared):
        return "same id"
    shares_number = any(type(value) is int and value in old.values.values() for value in request.values.values())
    return "same number" if shares_number else "none"


def counts_anew(old_requests: Sequence[Message], request: Message, client: SimHost) -> bool:
    """Return whether a column has counted up by one in the old requests, and is back at its first value in the new request."""
    if not _may_count_in_memory(client) and _may_continue(old_requests, request):
        return False
    for name, value in request.values.items():
        old_values = list(dict.fromkeys(old.values[name] for old in old_requests if name in old.values))
        if len(old_values) > 1 and old_values[0] == value and (first := _number_in(value)) is not None:
            numbers = [_number_in(old_value) for old_value in old_values]
            if numbers == list(range(first, first + len(numbers))):
                return True
    return False


def _may_continue(old_requests: Sequence[Message], request: Message) -> bool:
    """Return whether a request looks like durable work: it is resent, or its key has a number that has never been so high, as an epoch."""
    alike = [old for old in old_requests if old.values.keys() == request.values.keys()]
    if not alike or request in alike:
        return True
    numbered = [name for name in request.key if all(type(message.values[name]) is int for message in (request, *alike))]
    return any(request.values[name] > max(old.values[name] for old in alike) for name in numbered)


def _may_count_in_memory(client: SimHost) -> bool:
    """Return whether a node has a table of a single row that a crash loses."""
    collections = client.machine.program.collections
    return any(collection.kind == "table" and not collection.durable and not collection.schema.key_indexes for collection in collections)


def _number_in(value: object) -> int | None:
    """Return the number in an id such as 7, ("ann", 7) or "ann-7", or None."""
    if isinstance(value, tuple) and value:
        return _number_in(value[-1])
    if isinstance(value, str) and (digits := re.search("[0-9]+$", value[-9:])):
        return int(digits[0])
    return value if type(value) is int else None
