"""The node that `Model.add_client` adds: a client of a service, whose calls are fixed before the search begins.

The client of `connect` is Python code, which a search can't copy. This one is a few rules that send the same requests, so it also runs
when a simulation plays the model. Each call has a caller of its own, as it would after a timeout, and all begin at time 0.
"""

from __future__ import annotations

import types
from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any

from attrs import evolve

from bloompy.base.human_readable_text import did_you_mean
from bloompy.errors import RequestFailed, UsageError, Withdrawn
from bloompy.language.declarations import interface, periodic, scratch, table
from bloompy.program import Bloom
from bloompy.program.class_cache import cached_per_class
from bloompy.runtime.services.generated_rules import GeneratedRules
from bloompy.runtime.services.packed_errors import unpacked_error
from bloompy.runtime.services.protocol import OK, REFUSED, RESPONSE, ServedCollection, ServedOperation, protocol_of
from bloompy.runtime.services.remote_operations import checked_arguments, result_of
from bloompy.runtime.services.wording import message_text, worded_channels
from bloompy.schema import PlainRow
from bloompy.testing.fault_search.random_clients import Ask, Refused
from bloompy.testing.histories.operation import Raised

REPEAT_TIMER = "repeat"


class ScriptedClient(Bloom):
    """The collections of a client. `scripted_client` adds the channels and the rules."""

    # A call begins. Unless `again` is None, it is what the client sends until it has a response.
    call = interface.input("caller -> channel, request, again")
    # A call has its response.
    ended = interface.output("caller -> subject, status, data")
    repeat = periodic(1.0)
    # A call with an `again` has begun.
    begun = table("caller -> channel, again")
    # This call needs no more requests.
    answered = table("caller")
    # This tick sends a request.
    due = scratch("channel, request")


_RULES = """\
self.begun <= ((c.caller, c.channel, c.again) for c in self.call if c.again is not None)
self.due <= ((c.channel, c.request) for c in self.call)
self.due <= ((b.channel, b.again) for _ in self.repeat for b in self.begun if b.caller not in self.answered)
self.ended <= ((r.call_caller, r.subject, r.status, r.data) for r in self.bloompy.response)
self.answered <= ((r.call_caller,) for r in self.bloompy.response if r.call_caller in self.begun)"""


@cached_per_class
def scripted_client(service: type[Bloom]) -> type[Bloom]:
    """Return the class of the clients of a service."""
    cls: Any = types.new_class(f"{service.__name__}Client", (ScriptedClient,), {}, lambda body: body.update(__module__=__name__))
    generated = GeneratedRules(cls.program_ir)
    wordings = {"call": partial(_request_text, service), "ended": partial(message_text, service, RESPONSE)}
    generated.collections |= {
        name: evolve(generated.collections[name], served=True, wording=wordings.get(name)) for name in ScriptedClient._declared
    }
    generated.collections |= {channel.name: channel for channel in worded_channels(service)}
    statements = [_RULES]
    for subject in protocol_of(service).subjects.values():
        channel = subject.read if isinstance(subject, ServedCollection) else subject.channels[-1]
        values = ", ".join(f"d.request[{at}]" for at in range(channel.schema.width))
        statements.append(f"self.{channel.name} <~ (({values}) for d in self.due(channel={channel.name!r}))")
    generated.add("client", "\n".join(dict.fromkeys(statements)), {})
    cls.program_ir = generated.program
    client: type[Bloom] = cls
    return client


def _request_text(service: type[Bloom], call: Sequence[Any]) -> str:
    _, channel, request, _ = call
    return message_text(service, channel, request) if isinstance(request, tuple) else "a call"


def asking(service: type[Bloom], header: PlainRow, call: object, may_time_out: bool) -> tuple[tuple[str, Any], Ask]:
    """Check a call, and return its function and argument for the history, with the way to make it.

    Args:
        service: the class that is called.
        header: the service's address, the client's address, and the caller.
        call: what the user has passed to `add_client`.
        may_time_out: as for `add_client`.
    """
    __tracebackhide__ = True
    match call:
        case str(name):
            named: Mapping[str, Any] = {}
        case (str(name), Mapping() as named):
            pass
        case _:
            raise UsageError(f"{call!r:.80} is not a call", hint='pass a name and the arguments by name, as in ("book", {"seat": 7})')
    protocol = protocol_of(service)
    caller = header[-1]
    again: PlainRow | None
    if (collection := protocol.collections.get(name)) is not None:
        channel = collection.read
        request = again = channel.schema.check(name, (*header, 1, *collection.selection(named)))
        argument: Any = tuple(collection.selected_in(request).items()) or None
        result = partial(_rows_in, collection)
    elif (operation := protocol.operations.get(name)) is not None:
        channel = operation.channels[-1]
        values = checked_arguments(operation, (), dict(named))
        request = again = (*header, 1, 0.0, *([False] if operation.declared.waits else []), *values)
        argument = values[0] if len(values) == 1 else values or None
        result = partial(_result_in, service, operation)
    else:
        offered = [*protocol.operations, *protocol.collections]
        hint = did_you_mean(name, offered, f"it offers {', '.join(offered)}")
        raise UsageError(f"{service.__name__} has no operation or public collection {name!r}", hint=hint)
    if may_time_out:
        # A repeated request has the same effects as a slow one, so only a client that must get its answer needs to repeat.
        is_waiting = name in protocol.operations and protocol.operations[name].declared.waits
        again = (*header, 1, 0.0, True, *values) if is_waiting else None
    return (name, argument), Ask("call", (caller, channel.name, request, again), "ended", result)


def _result_in(service: type[Bloom], operation: ServedOperation, ended: Any) -> Any:
    if ended.status == REFUSED:
        (raised, *_), _ = unpacked_error(ended.data)
        return Raised(raised.rpartition(".")[2])
    try:
        return result_of(service, operation, ended.status, ended.data)
    except Withdrawn:
        return Refused("withdrawn")


def _rows_in(collection: ServedCollection, ended: Any) -> frozenset[PlainRow]:
    if ended.status != OK:
        raise RequestFailed(f"{collection.name} cannot be read: {ended.status}", hint="select fewer rows, by the partitioning column")
    return frozenset(map(collection.schema.row.make, collection.rows.unpack_or_nothing(ended.data)))
