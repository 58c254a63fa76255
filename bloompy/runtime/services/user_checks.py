"""Lets the function `users=` of a node decide on calls, reads and watches, in the terms of the service's class."""

from __future__ import annotations

from typing import Any

from bloompy.runtime.services.protocol import DESCRIBE, ServedOperation, protocol_of
from bloompy.runtime.transports.certificate_subjects import Subject
from bloompy.runtime.transports.user_authorization import Allows


def allows_request(service: type[Any], allows: Allows, user: Subject, channel: str, row: Any) -> bool:
    """Return whether a user may send a row to a service.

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
    if isinstance(subject, ServedOperation):
        arguments = subject.arguments_in(row)
        return allows(
            user, subject.name, subject.declared.schema.row.make(((row.call_since, row.call_caller, row.call_no), *arguments.values()))
        )
    selected = subject.selected_in(row)
    # The path decides which rows are found, so one that doesn't follow from the values could show rows that `allows` hasn't approved.
    if row.call_path != subject.selection(selected)[0]:
        return False
    return allows(user, subject.name, subject.schema.row.make(tuple(map(selected.get, subject.schema.names))))
