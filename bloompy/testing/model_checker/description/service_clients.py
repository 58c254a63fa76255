"""The node that `Model.add_client` adds: a client of a service, which makes the calls that a search hands to it.

The client of `connect` is Python code, which a search can't copy. This one is a few rules that send the same requests, so it also runs
when a simulation plays the model. Each call has a caller of its own, as it would after a timeout, and all begin at time 0.
"""

from __future__ import annotations

import types
from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any

from attrs import evolve

from bloompy.errors import UsageError, Withdrawn
from bloompy.language.declarations import interface, periodic, scratch, table
from bloompy.program import Bloom
from bloompy.program.class_cache import cached_per_class
from bloompy.runtime.services.generated_rules import GeneratedRules
from bloompy.runtime.services.protocol import RESPONSE, ServedCollection, ServedOperation, protocol_of
from bloompy.runtime.services.wording import message_text, worded_channels
from bloompy.schema import PlainRow
from bloompy.testing.fault_search.random_clients import Ask, Refused
from bloompy.testing.histories.service_calls import Header, Subject, request_of, result_in, subject_of
from bloompy.testing.model_checker.description.model import ModelDescription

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


def parsed_call(service: type[Bloom], call: object) -> tuple[Subject, dict[str, Any]]:
    """Return what a call of `add_client` names, and its arguments by name. Raise UsageError if the service has no such thing."""
    match call:
        case str(name):
            return subject_of(service, name), {}
        case (str(name), Mapping() as named):
            return subject_of(service, name), dict(named)
    raise UsageError(f"{call!r:.80} is not a call", hint='pass a name and the arguments by name, as in ("book", {"seat": 7})')


def ask_for(service: type[Bloom], header: Header, function: str, argument: Any, *, repeats: bool, withdraws: bool) -> Ask:
    """Return the way to make a call, which is given as a history has it.

    Until the response comes, the client sends a withdrawal of the call if it `withdraws`, and otherwise the request again if it `repeats`.
    """
    subject = subject_of(service, function)
    channel, request = request_of(subject, header, argument)
    again = request_of(subject, header, argument, withdraws=withdraws)[1] if repeats or withdraws else None
    _, _, caller, _ = header
    return Ask("call", (caller, channel, request, again), "ended", partial(_result_of, service, subject))


def _result_of(service: type[Bloom], subject: Subject, ended: Any) -> Any:
    try:
        return result_in(service, subject, ended.status, ended.data)
    except Withdrawn:
        return Refused("withdrawn")


def failed_request_notes(model: ModelDescription, channel: str, row: PlainRow) -> list[str]:
    """If a message that has made a tick fail is a call from a menu, return a note on how to restrict its arguments. Otherwise none."""
    for client in model.menu_clients:
        service = model.services_called[client]
        subject = protocol_of(model.members[model.number(service)].program_class).subjects.get(channel)
        if isinstance(subject, ServedOperation) and subject.declared.arguments and row[:2] == (service, client):
            call = f"({subject.name!r}, {{{subject.declared.arguments[-1].name!r}: …}})"
            return [
                f"the search has chosen this call of {subject.name}. If the service should refuse it, raise an exception. If no client "
                f"makes it, pass values, functions or strategies, as in model.add_client({client!r}, {service!r}, {call}, times=None)"
            ]
    return []
