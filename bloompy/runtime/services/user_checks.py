"""Lets the function `users=` of a node decide on calls, reads and watches, in the terms of the service's class."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from bloompy.runtime.services.protocol import DESCRIBE, FORBIDDEN, RESPONSE, ServedCollection, ServedOperation, protocol_of
from bloompy.runtime.transports.certificate_subjects import Subject
from bloompy.runtime.transports.user_authorization import Allows
from bloompy.schema import PlainRow


def allows_request(
    service: type[Any], allows: Allows, send: Callable[[str, str, list[PlainRow]], object], user: Subject, channel: str, row: Any
) -> bool:
    """Return whether a user may send a row to a service. If not, tell the caller with `send`, or it would repeat its request in vain.

    For a call, `allows` gets the name of the operation and a row with its arguments. For a read or a watch, it gets the name of the
    collection and a row with the values that select, in which all other columns are None.
    """
    subject = protocol_of(service).subjects.get(channel)
    if subject is None and channel != DESCRIBE:
        return allows(user, channel, row)
    # Nobody may have responses sent to another's address.
    if not user.owns(row.call_client):
        return False
    if subject is None:
        return True
    is_allowed = False
    try:
        is_allowed = (
            _allows_call(allows, user, subject, row) if isinstance(subject, ServedOperation) else _allows_read(allows, user, subject, row)
        )
    finally:
        if not is_allowed:
            send(row.call_client, RESPONSE, [(row.call_client, row.call_caller, row.call_no, subject.name, FORBIDDEN, user.name.encode())])
    return is_allowed


def _allows_call(allows: Allows, user: Subject, operation: ServedOperation, request: Any) -> bool:
    call = request.call_since, request.call_caller, request.call_no
    return allows(user, operation.name, operation.declared.schema.row.make((call, *operation.arguments_in(request).values())))


def _allows_read(allows: Allows, user: Subject, collection: ServedCollection, request: Any) -> bool:
    selected = collection.selected_in(request)
    # The path decides which rows are found, so one that doesn't follow from the values could show rows that `allows` hasn't approved.
    path, *_ = collection.selection(selected)
    row = collection.schema.row.make(tuple(map(selected.get, collection.schema.names)))
    return request.call_path == path and allows(user, collection.name, row)
