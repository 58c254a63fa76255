"""Leaves the rules that serve clients out of explanations, so that the history of a row ends at a call and its client.

Between a request and its call, and between a reply and its response, lie the generated rules of `bloompy/runtime/services`. They also read
the records of a caller's earlier calls, which say nothing about this one. So we follow only the rows that name the same call.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from attrs import evolve

from bloompy.engine.provenance.answers import Derivation, Fact
from bloompy.engine.provenance.derivation_search import Prover
from bloompy.engine.rows.tick_types import PlainRow
from bloompy.language.compiler.operations import CALL, HEADER_PREFIX
from bloompy.language.ir.nodes import Collection, Program

type _CallName = tuple[str, int]
"""A caller, and the number of one of its calls."""


# --- why --------------------------------------------------------------------------------------------------------


def is_bookkeeping(collection: Collection) -> bool:
    """Return whether a collection exists only to serve clients, and its rows mean nothing to the user."""
    return collection.served and collection.wording is None


def without_serving(prover: Prover, fact: Fact, alternatives: tuple[Derivation, ...]) -> tuple[Derivation, ...]:
    """Rewrite the derivations of a fact, so that they have no rule and no row that only serves clients."""
    declared = prover.program.by_name[fact.collection]
    if declared.wording is None:
        return alternatives
    # Apart from messages, our rules only pass on a row that has arrived in the same tick.
    if operation_with_calls_in(declared) or (declared.kind != "channel" and any(map(_is_served, alternatives))):
        return _origins_of_call(prover, fact, operation_with_calls_in(declared)) or alternatives
    return tuple(dict.fromkeys(_without_rule(prover, way) if _is_served(way) else way for way in alternatives))


def operation_with_calls_in(collection: Collection) -> str:
    """Return the name of the operation whose calls a collection holds, whether they are new or waiting. Return "" for any other."""
    if collection.wording is None or collection.schema.columns[0] != CALL:
        return ""
    module, _, part = collection.name.rpartition(".")
    if collection.served or (module and part == "waiting"):
        return module
    return "" if module and part == "reply" else collection.name


def _origins_of_call(prover: Prover, call: Fact, operation: str) -> tuple[Derivation, ...]:
    """Explain a new call as its request is explained, and a waiting one by the tick in which it was new."""
    if call.collection == f"{operation}.waiting" and (arrival := prover.replay.timeline(operation).last(call.row, call.tick)):
        return (Derivation(call, "stayed", premises=(prover.fact(arrival.since, operation, arrival.row),)),)
    premises = [premise for way in prover.derivations(call) for premise in way.premises]
    request = next((fact for fact in _sources(prover, premises, _call_in(call)) if _is_request(prover, fact)), None)
    if request is None:
        return ()
    return tuple(evolve(way, fact=call) for way in without_serving(prover, request, prover.derivations(request)))


def _without_rule(prover: Prover, derivation: Derivation) -> Derivation:
    """Rewrite the derivation of a message. Its premises become the user's rows that it carries, or else the request that it answers."""
    sources = list(_sources(prover, derivation.premises, _call_in(derivation.fact)))
    requests = [fact for fact in sources if _is_request(prover, fact)]
    users_rows = [fact for fact in sources if fact not in requests and not is_bookkeeping(_declared(prover, fact))]
    return evolve(derivation, rule=None, premises=tuple(users_rows or requests[:1]), absences=(), bindings=(), count=1, decisive=0)


def _sources(prover: Prover, start: Iterable[Fact], call: _CallName | None) -> Iterator[Fact]:
    """Yield some facts, and all that our rules have used to derive them for one call. The nearest come first."""
    queue = list(start)
    for fact in queue:
        declared = _declared(prover, fact)
        if declared.served and call is not None and _call_in(fact) != call:
            continue
        yield fact
        if is_bookkeeping(declared) or (declared.served and operation_with_calls_in(declared)):
            ways = prover.world.prover(fact.node, fact.incarnation).derivations(fact)
            queue += [premise for way in ways for premise in way.premises if premise not in queue]


def _declared(prover: Prover, fact: Fact) -> Collection:
    return prover.world.prover(fact.node, fact.incarnation).program.by_name[fact.collection]


def _is_request(prover: Prover, fact: Fact) -> bool:
    declared = _declared(prover, fact)
    return declared.served and declared.kind == "channel"


def _is_served(derivation: Derivation) -> bool:
    return derivation.rule is not None and derivation.rule.is_served


def _call_in(fact: Fact) -> _CallName | None:
    """Return the call that a row of ours is about, or None if it names none."""
    values = {column.removeprefix(HEADER_PREFIX): value for column, value in reversed([*zip(fact.columns, fact.row, strict=True)])}
    if fact.columns[:1] == (CALL.name,):
        _, caller, number = fact.row[0]
        return caller, number
    return (values["caller"], values["no"]) if "caller" in values and "no" in values else None


# --- why not ----------------------------------------------------------------------------------------------------


def request_pattern(program: Program, operation: str, values: Mapping[int, Any]) -> tuple[str, dict[int, Any]]:
    """Return the channel and the known values of the request for a partly known call."""
    names = program.schemas[operation].names
    channel = f"{operation}.call{len(names) - 1}"
    return channel, {program.schemas[channel].index[names[at]]: value for at, value in values.items() if at}


def refusals_of(prover: Prover, operation: str, values: Mapping[int, Any], until: int) -> Iterator[str]:
    """Yield a sentence about the latest refusal, up to a tick, of a call with these values."""
    channel, wanted = request_pattern(prover.program, operation, values)
    refusals = [
        (interval.since, name, interval.row)
        for name in (f"{operation}.refusal", f"{operation}.caught")
        if name in prover.program.by_name
        for intervals in prover.replay.timeline(name).by_key.values()
        for interval in intervals
        if interval.since <= until
    ]
    for tick, name, row in sorted(refusals, key=lambda refusal: -refusal[0]):
        refusal = prover.fact(tick, name, row)
        for request in _requests_in(prover, tick, channel, wanted):
            if _call_in(request) == _call_in(refusal):
                yield f"{request.label} was refused in tick {tick}: {refusal.label}"
                return


def _requests_in(prover: Prover, tick: int, channel: str, wanted: dict[int, Any]) -> list[Fact]:
    rows: list[PlainRow] = list(prover.replay.at(tick)[channel].find(wanted))
    return [prover.fact(tick, channel, row) for row in rows]
