"""Puts the messages and calls of a service into the user's words. Traces, pictures, reports and pages all get their texts from here.

| row | text |
|---|---|
| a request | `book('Hamlet', 7, 'ann')`, `read sold(show='Hamlet')`, `watch sold()` |
| a response | `book returns 'ann'`, `release raises NotHeld: printer`, `sold changes by +('Hamlet', 7, 'ann')` |
| a call, as rules see it | `book(show='Hamlet', seat=7, buyer='ann')` |

A row may come from a recording, which has hashes in place of private values, or from a broken client. It still gets a text.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from functools import partial
from typing import Any

from attrs import evolve
from msgspec import DecodeError

from bloompy.base.markup.value_format import one_line
from bloompy.engine.provenance.answers import value_text
from bloompy.language.ir.nodes import Collection, Program
from bloompy.language.ir.program import Wording
from bloompy.runtime.services import protocol
from bloompy.runtime.services.news import news_in
from bloompy.runtime.services.packed_errors import unpacked_error
from bloompy.runtime.services.protocol import ServedCollection, ServedOperation, protocol_of

_SHOWN_ROWS = 3
_HIDDEN = "‹hidden›"
"""Stands for data that we can't decode, which a recording has usually replaced by their hash."""

_ENDINGS = {
    protocol.WITHDRAWN: "is withdrawn",
    protocol.FULL: "finds no room to wait",
    protocol.ERASED: "has run, but its result is erased",
    protocol.FORGOTTEN: "is too old to run",
    protocol.LOST: "is no longer watched",
    protocol.TOO_LARGE: "has too many rows for one response",
    protocol.PARTIAL: "is spread over several partitions",
}


def worded_channels(service: type[Any]) -> list[Collection]:
    """Return the channels between a service and its clients, each with its wording."""
    return [evolve(channel, served=True, wording=partial(message_text, service, channel.name)) for channel in protocol_of(service).channels]


def with_wordings(service: type[Any], served: Program, unserved: Program) -> Program:
    """Mark the collections that only `served` has, and give a wording to those that hold the calls and refusals of an operation."""
    wordings: dict[str, Wording] = {}
    for name, operation in protocol_of(service).operations.items():
        arguments = operation.declared.schema.names[1:]
        wordings |= dict.fromkeys((name, f"{name}.asked"), partial(_call_text, name, arguments))
        wordings[f"{name}.waiting"] = partial(_call_text, f"{name}.waiting", arguments)
        wordings[f"{name}.reply"] = partial(_reply_text, name)
        wordings |= {f"{name}.{part}": partial(_refusal_text, name) for part in ("refusal", "dismissal", "caught")}
    collections = (
        evolve(collection, served=collection.name not in unserved.by_name, wording=wordings.get(collection.name, collection.wording))
        for collection in served.collections
    )
    return evolve(served, collections=tuple(collections))


def message_text(service: type[Any], channel: str, row: Sequence[Any]) -> str:
    """Return the text of a request or a response."""
    if channel == protocol.RESPONSE:
        *_, name, status, data = row
        return _response_text(service, name, status, data)
    subject = protocol_of(service).subjects.get(channel)
    if subject is None:
        return "ask what the service offers"
    if isinstance(subject, ServedOperation):
        withdraws = subject.declared.waits and row[len(subject.header) - 1] is True
        return f"{'withdraw ' if withdraws else ''}{subject.name}({', '.join(map(value_text, row[len(subject.header) :]))})"
    verb = "read"
    if channel == subject.poll.name:
        verb = "stop watching" if row[subject.poll.schema.index["call_closes"]] is True else "watch"
    is_known = isinstance(row[-len(subject.columns) - 1], int)
    return f"{verb} {subject.name}({_named(subject.selected_in(tuple(row)).items()) if is_known else '…'})"


def _response_text(service: type[Any], name: Any, status: Any, data: Any) -> str:
    offers = protocol_of(service)
    subject = offers.operations.get(name) or offers.collections.get(name)
    if name == "":
        return "the service says what it offers"
    if subject is None or not isinstance(data, bytes):
        return "a response"
    if status == protocol.REFUSED:
        return _refusal_text(name, (data,))
    if status != protocol.OK:
        return f"{name} {_ENDINGS.get(status, 'gets a response')}"
    if isinstance(subject, ServedOperation):
        results = subject.results.unpack(data)
        return f"{name} returns {value_text(results[0][0]) if results else _HIDDEN}"
    if (rows := subject.rows.unpack(data)) is not None:
        return f"{name} has {_listed(rows) or 'no such rows'}"
    try:
        return f"{name} {', and '.join(_news_texts(subject, data))}"
    except DecodeError:
        return f"{name} has {_HIDDEN}"


def _news_texts(collection: ServedCollection, data: bytes) -> Iterator[str]:
    """Yield the text of the changes in the answer to a watcher, and that of its page of a snapshot."""

    def rows_in(packed_rows: Iterable[bytes]) -> list[Any]:
        return [row for packed in packed_rows for row in collection.rows.unpack_or_nothing(packed)]

    parts = list(news_in(data))
    if changes := [news for news in parts if news.has_more is None]:
        deleted = _listed(rows_in(row for news in changes for row in news.deleted), "-")
        inserted = _listed(rows_in(row for news in changes for row in news.inserted), "+")
        yield f"changes by {', '.join(filter(None, (deleted, inserted)))}"
    for page in (news for news in parts if news.has_more is not None):
        yield f"has {_listed(rows_in(page.inserted)) or 'no such rows'}"


def _listed(rows: Sequence[Any], sign: str = "") -> str:
    texts = ", ".join(sign + value_text(tuple(row)) for row in rows[:_SHOWN_ROWS])
    return f"{texts} and {len(rows) - _SHOWN_ROWS:,} more" if len(rows) > _SHOWN_ROWS else texts


def _named(values: Iterable[tuple[str, Any]]) -> str:
    return ", ".join(f"{name}={value_text(value)}" for name, value in values)


def _call_text(name: str, arguments: Sequence[str], row: Sequence[Any]) -> str:
    return f"{name}({_named(zip(arguments, row[1:], strict=True))})"


def _reply_text(name: str, row: Sequence[Any]) -> str:
    return f"{name} returns {value_text(row[1])}"


def _refusal_text(name: str, row: Sequence[Any]) -> str:
    """Return the text of a row whose last column has a packed exception."""
    try:
        (raised, *_), text = unpacked_error(row[-1])
    except TypeError, ValueError:
        return f"{name} raises {_HIDDEN}"
    return one_line(f"{name} raises {raised.rpartition('.')[2]}{text and ': '}{text}")
