"""The form in which a history has the calls of a service, and their translation to and from its messages.

| call | function | argument | result |
|---|---|---|---|
| `office.count()` | "count" | None | what it returns, or a `Raised` |
| `office.close("Tosca")` | "close" | "Tosca" | the same |
| `office.book(7, "ann")` | "book" | (7, "ann") | the same |
| `office.sold(seat=7)` | "sold" | (("seat", 7),), or None for all rows | a frozenset of rows |
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from bloompy.base.human_readable_text import did_you_mean
from bloompy.errors import RequestFailed, UsageError
from bloompy.program.class_cache import cached_per_class
from bloompy.runtime.services.operation_rules import needs_record
from bloompy.runtime.services.packed_errors import unpacked_error
from bloompy.runtime.services.protocol import OK, PARTIAL, REFUSED, ServedCollection, ServedOperation, protocol_of
from bloompy.runtime.services.remote_operations import checked_arguments, result_of
from bloompy.schema import PlainRow
from bloompy.testing.histories.operation import Raised

type Subject = ServedOperation | ServedCollection
"""What a call names: an operation, or a public collection."""

type Header = tuple[str, str, str, int]
"""The beginning of a request: the address of the service, that of the client, the caller, and the number of its call."""


def subjects_of(service: type[Any]) -> dict[str, Subject]:
    """Return the operations and then the public collections of a class, by name. Raise UsageError if it has none."""
    protocol = protocol_of(service)
    if not protocol.subjects:
        hint = "declare an @operation, or a table with public=True; for raw channels, use model.client"
        raise UsageError(f"{service.__name__} offers nothing to clients", hint=hint)
    return {**protocol.operations, **protocol.collections}


def subject_of(service: type[Any], name: str) -> Subject:
    """Return the operation or public collection with this name, or raise UsageError."""
    subjects = subjects_of(service)
    if name not in subjects:
        hint = did_you_mean(name, subjects, f"it offers {', '.join(subjects)}")
        raise UsageError(f"{service.__name__} has no operation or public collection {name!r}", hint=hint)
    return subjects[name]


def check_offers_all(service: type[Any], specification: type[Any]) -> None:
    """Raise UsageError unless a service offers all that another class does, with the same arguments and columns."""
    for name, wanted in subjects_of(specification).items():
        expected = _outline(wanted)
        if (actual := _outline(subject_of(service, name))) != expected:
            message = f"{service.__name__} has {actual}, but {specification.__name__} has {expected}"
            raise UsageError(message, hint="give both the same names, in the same order")


def _outline(subject: Subject) -> str:
    if isinstance(subject, ServedCollection):
        return f"the collection {subject.name}({', '.join(subject.schema.names)})"
    return f"the operation {subject.name}({', '.join(column.name for column in subject.declared.arguments)})"


@cached_per_class
def observers_of(service: type[Any]) -> frozenset[str]:
    """Return the names of the public collections, and of the operations that can't change anything."""
    protocol = protocol_of(service)
    _ = service.program_ir  # This runs the stages, which set `__unserved__`.
    read_only = (name for name, operation in protocol.operations.items() if not needs_record(service.__unserved__, operation))
    return frozenset([*read_only, *protocol.collections])


def may_wait(subject: Subject) -> bool:
    """Return whether this is an operation with `waits=True`."""
    return isinstance(subject, ServedOperation) and subject.declared.waits


def waiting_operations(service: type[Any]) -> frozenset[str]:
    """Return the names of the operations with `waits=True`."""
    return frozenset(name for name, operation in protocol_of(service).operations.items() if may_wait(operation))


def argument_of(subject: Subject, named: Mapping[str, Any]) -> Any:
    """Return the argument that a history has for a call with these values. Raise TypeError, RowError or UsageError if they don't fit."""
    __tracebackhide__ = True
    if isinstance(subject, ServedCollection):
        request = subject.read.schema.check(subject.name, ("", "", "", 1, *subject.selection(named)))
        return tuple(subject.selected_in(request).items()) or None
    values = checked_arguments(subject, (), dict(named))
    return values[0] if len(values) == 1 else values or None


def request_of(subject: Subject, header: Header, argument: Any, *, withdraws: bool = False) -> tuple[str, PlainRow]:
    """Return the channel and the row of the request for a call in a history. The call begins at time 0."""
    if isinstance(subject, ServedCollection):
        return subject.read.name, subject.read.schema.check(subject.name, (*header, *subject.selection(dict(argument or ()))))
    names = [column.name for column in subject.declared.arguments]
    values = (argument,) if len(names) == 1 else argument or ()
    if not isinstance(values, tuple) or len(values) != len(names):
        hint = f"record a tuple with {', '.join(names)}" if names else "record None"
        raise UsageError(f"{argument!r:.80} cannot be the argument of {subject.name} in a history", hint=hint)
    values = checked_arguments(subject, (), dict(zip(names, values, strict=True)))
    return subject.channels[-1].name, (*header, 0.0, *([withdraws] if subject.declared.waits else []), *values)


def result_in(service: type[Any], subject: Subject, status: str, data: bytes) -> Any:
    """Return the result that a history has for a response. Raise `Withdrawn` or `RequestFailed` if the response has none."""
    if isinstance(subject, ServedCollection):
        if status == PARTIAL:
            column = data.decode()
            hint = f"select a value for it, as in ({subject.name!r}, {{{column!r}: …}})"
            raise RequestFailed(f"{subject.name} is partitioned by {column}, so a read needs that column", hint=hint)
        if status != OK:
            raise RequestFailed(f"{subject.name} cannot be read: {status}", hint="select fewer rows")
        return frozenset(map(subject.schema.row.make, subject.rows.unpack_or_nothing(data)))
    if status == REFUSED:
        (raised, *_), _ = unpacked_error(data)
        return Raised(raised.rpartition(".")[2])
    return result_of(service, subject, status, data)
