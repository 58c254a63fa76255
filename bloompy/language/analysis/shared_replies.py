"""Guesses whether one reply answers several different requests, as at a barrier, or whether each request gets its own.

The rules cannot settle that: a sum that a timer sends may be the result of a round, or the balance after one deposit.
So the guess never decides which reply a call gets. It only makes a call fail at once that would probably wait for its turn in vain.
"""

from __future__ import annotations

from bloompy.language.analysis.request_flow import Need, Origin, RequestFlow, all_needs, all_origins, reads_of
from bloompy.language.ir.nodes import Program

_OF_ONE_REQUEST = Origin.OWN | Origin.SINGLE | Origin.PICKED


def replies_are_shared(program: Program, request: str, reply: str, matched: tuple[str, ...], watched: frozenset[str]) -> bool:
    """Return whether requests that agree in the matched columns seem to share a reply. If the rules leave that open, they don't.

    Args:
        program: the program that gets the requests.
        request, reply: the names of two of its collections.
        matched: the columns of `reply` that say to which request a row belongs.
        watched: the collections that have `on_insert` callbacks.
    """
    flow = RequestFlow(program, request, matched)
    schema = program.schemas[reply]
    results = [position for position, name in enumerate(schema.names) if name not in matched and position != schema.address]
    result = all_origins(flow.column(reply, position) for position in results)
    ways = [way for way in flow.ways(reply) if way & (Need.REQUEST | Need.MORE)]
    needs = all_needs(ways)
    if not ways:
        return False  # Python or another node decides.
    sources = _sources_of(program, reply)
    if result & Origin.OWN and not needs & Need.AGREEMENT:
        return False
    if any(map(_answers_lone_request, ways)) or any(_is_served_one_by_one(flow, name) for name in sorted(sources)):
        return False
    if needs & Need.MORE:
        return True
    if all_needs(flow.ways(reply)) & Need.FOREIGN and not all(way & Need.FRESH for way in flow.ways(reply)):
        exits = {name for name in flow.reached - {request} if program.by_name[name].kind in ("channel", "output")} | watched
        if any(flow.row(name) & _OF_ONE_REQUEST for name in sorted(exits - {reply})):
            return False  # The request leaves the rules, so Python or another node may answer it alone.
        # Python can also read a table without a callback.
        if result & Origin.FOREIGN and any(program.by_name[name].kind == "input" for name in sources - flow.reached):
            return False
    if result & Origin.SINGLE:
        return False
    # A request that has failed a test must not get the acknowledgement of another. It may well learn the result of a round.
    tests = Need.FILTER if result & (Origin.TREND | Origin.PICKED) else Need.FILTER | Need.ADMISSION
    awaited = all_needs(way for way in ways if not way & (Need.FRESH | tests))
    return bool(awaited & Need.EVENT)


def partners_of(program: Program, request: str, reply: str) -> tuple[str, ...]:
    """Return the other inputs that can release the reply to a waiting request, as a `put` ends a `watch`."""
    partners: set[str] = set()
    for rule in program.rules:
        if rule.head == reply and request in (sources := _sources_of(program, *reads_of(rule))):
            partners |= {name for name in sources if program.by_name[name].kind in ("channel", "input")}
    return tuple(sorted(partners - {request}))


def _sources_of(program: Program, *collections: str) -> set[str]:
    """Return some collections, and all those from which rules derive their rows."""
    sources: set[str] = set()
    added = set(collections)
    while added:
        sources |= added
        expiring = {program.by_name[name].of for name in added} - {""}
        added = expiring.union(*[reads_of(rule) for rule in program.rules if rule.head in added and rule.operator != "<-"]) - sources
    return sources


def _answers_lone_request(way: Need) -> bool:
    """Return whether the first request gets a reply in this way, with nothing to wait for."""
    if way & (Need.MORE | Need.OTHERS | Need.EVENT):
        return False
    return Need.FRESH | Need.FEWER in way or not way & (Need.FILTER | Need.ADMISSION | Need.FOREIGN)


def _is_served_one_by_one(flow: RequestFlow, table: str) -> bool:
    """Return whether a table is a queue of requests, from which the rules take some and leave the others."""
    for rule in flow.deleting(table) if flow.has_row_per_request(table) else ():
        deleted = all_origins(flow.value(value, rule) for value in rule.query.head)
        if deleted & (Origin.PICKED | Origin.SINGLE):
            return True
        if any(way & (Need.FILTER | Need.CHOICE) and not way & Need.MORE for way in flow.ways_of_rule(rule)):
            return True
    return False
