"""Find the message that would have produced a missing row, if only it had arrived. Failure reports use this to blame a lost message.

The functions take a message that was sent but not read, and evaluate the receiver's rules as if it had arrived.
They look only at recent messages and at short chains of rules, so they may find nothing. Messages travel in *frames*, and one frame can
carry several messages.
"""

from __future__ import annotations

import math
from collections import ChainMap
from collections.abc import Callable, Iterator
from functools import partial
from itertools import islice
from typing import Any, cast

from attrs import evolve, frozen

from bloompy.engine.provenance.answers import Absence
from bloompy.engine.provenance.derivation_search import Prover
from bloompy.engine.provenance.timeline import RowsAtTick
from bloompy.engine.provenance.why_graph_builder import parse_row_or_key
from bloompy.engine.rows.tick_types import PlainRow
from bloompy.errors import UsageError
from bloompy.language.ir.nodes import Rule, Scan
from bloompy.sim.traces.cross_node_provenance import CrossNodeProvenance, TracedFrame

_MAX_RULE_DEPTH = 3
"""The largest number of rules between a message and the missing row, within one tick."""

_MAX_UNREAD_FRAMES = 40
"""How many of the latest unread frames `unread_message_for` considers."""

_MAX_FRAMES_PER_CHANNEL = 8
"""How many of the latest undelivered frames `undelivered_message_for` considers for each channel."""

_FATES = {"drop": "lost", "refuse": "refused", "hold": "held"}
"""The `MissedMessage.fate` of a frame that was never delivered, for each kind of event that can be the frame's last."""


@frozen
class MissedMessage:
    """A message that would have produced a missing row.

    Attributes:
        frame: the frame that carried the message, with all its events.
        channel, row: the message itself.
        fate: "lost", "held", "refused" (corrupted), "late", "under way" (in flight), or "unread" (delivered, but no tick read it).
        time: when the frame was lost, held, refused or delivered. For a frame in flight, the time at which it was sent.
        late_s: for a late frame, by how many seconds a fault delayed it.
    """

    frame: TracedFrame
    channel: str
    row: PlainRow
    fate: str
    time: float
    late_s: float = 0.0


def undelivered_message_for(cluster: CrossNodeProvenance, absence: Absence) -> MissedMessage | None:
    """Return an undelivered message that would have produced the absent row in its tick, or None if none is found."""
    if absence.key is None or absence.tick < 1:
        return None
    prover = cluster.prover(absence.node, absence.incarnation)
    key_of = prover.program.schemas[absence.collection].key_of

    def suppliers(tick: int) -> Iterator[MissedMessage]:
        undelivered = partial(_undelivered, cluster, prover, absence.tick)
        rows = _rows_from_undelivered(undelivered, prover, tick, absence.collection, _MAX_RULE_DEPTH)
        return (message for row, message in rows if key_of(row) == absence.key)

    def was_useless(message: MissedMessage) -> bool:
        """Return whether the node still had the row when the message was lost, and the message wouldn't have renewed it."""
        if message.fate != "lost" or message.time < prover.world.time(prover, 1):
            return False
        run, tick = cluster.moment(absence.node, message.time, None)
        had_row = run.incarnation == absence.incarnation and absence.key in prover.replay.at(tick)[absence.collection]
        return had_row and message not in suppliers(tick)

    return next((message for message in suppliers(absence.tick) if not was_useless(message)), None)


def unread_message_for(cluster: CrossNodeProvenance, node: str, collection: str, wanted: Any) -> MissedMessage | None:
    """Return an unread message that would have produced a node's missing row, or None if none is found.

    Args:
        cluster: the provenance of a run.
        node, collection: where the row is missing.
        wanted: the row, or its key. Write `...` for a value that does not matter.
    """
    pattern = parse_row_or_key(cluster.program_of(node).schemas[collection], collection, wanted)
    for frame in islice(cluster.unheard(), _MAX_UNREAD_FRAMES):
        sent = frame.sent
        if sent.peer != node:
            continue
        messages = ((channel, row) for channel, rows in sent.rows.items() for row in rows)
        for channel, row in messages:
            # Try each message in a frame of its own, to find out which of them matters.
            single = TracedFrame(evolve(sent, rows={channel: (row,)}), frame.fate)
            results = (result for name, result in rows_if_delivered(cluster, single) if name == collection)
            if any(all(result[i] == value for i, value in pattern.items()) for result in results):
                fate, time = _fate_at(frame, math.inf)
                return MissedMessage(frame, channel, row, fate or "unread", time)
    return None


def rows_if_delivered(cluster: CrossNodeProvenance, letter: TracedFrame) -> list[tuple[str, PlainRow]]:
    """Return the (collection, row) pairs that an unread frame would have produced at its receiver: new rows, and messages to send.

    The rules are evaluated on the receiver's state at the time of the frame's last event. Deletions are ignored.
    """
    sent = letter.sent
    try:
        run, tick = cluster.moment(sent.peer, letter.fate[-1].time if letter.fate else sent.time, None)
    except UsageError:  # there is no such node, or it had not ticked yet
        return []
    if not cluster.explains(sent.peer, run.incarnation):
        return []
    prover = cluster.prover(sent.peer, run.incarnation)
    facts = prover.replay.at(tick)
    results = dict[tuple[str, PlainRow], None]()
    todo = [(channel, row, _MAX_RULE_DEPTH) for channel, rows in sent.rows.items() for row in rows if channel in prover.program.by_name]
    # The list grows during the loop: a row of a temporary collection is not a result, so we apply the rules to that row as well.
    for name, row, depth in todo:
        all_rules = (rule for head_rules in prover.rules.values() for rule in head_rules)
        for rule in all_rules:
            if rule.operator == "<-" or name not in _scanned_collections(rule):
                continue
            kind = prover.program.by_name[rule.head].kind
            key_of = prover.program.schemas[rule.head].key_of
            for derived in _derive_from_row(prover, tick, rule, name, row):
                if kind == "temporary":
                    if depth > 1:
                        todo.append((rule.head, derived, depth - 1))
                elif kind == "channel" or facts[rule.head].get(key_of(derived)) != derived:
                    results[rule.head, derived] = None
    return list(results)


def _scanned_collections(rule: Rule) -> list[str]:
    """Return the names of the collections that a rule iterates over. They keep the rule's order, because the first match is blamed."""
    return list(dict.fromkeys(clause.collection for clause in rule.query.body if isinstance(clause, Scan)))


def _derive_from_row(prover: Prover, tick: int, rule: Rule, name: str, row: PlainRow) -> Iterator[PlainRow]:
    """Yield the rows that a rule would have derived in a tick if the collection `name` had contained only `row`."""
    only_row = RowsAtTick({prover.program.schemas[name].key_of(row): row})
    facts = ChainMap({name: only_row}, cast(Any, prover.replay.at(tick)))
    yield from (match.row for match in prover.query(rule).matches(facts, prover.batch(tick), None, ()))


def _rows_from_undelivered(
    undelivered: Callable[[str], Iterator[MissedMessage]], prover: Prover, tick: int, collection: str, depth: int
) -> Iterator[tuple[PlainRow, MissedMessage]]:
    """Yield (row, message) for each row that an undelivered message would have added to a collection in a tick.

    The search follows at most `depth` rules backwards from the collection to the channels. It does not go through tables.
    `undelivered` returns the messages of a channel.
    """
    if prover.program.by_name[collection].kind == "channel":
        yield from ((message.row, message) for message in undelivered(collection))
        return
    if not depth:
        return
    for rule in prover.rules.get(collection, ()):
        if rule.operator == "<-":
            continue
        for scanned in _scanned_collections(rule):
            if prover.program.by_name[scanned].kind == "table":
                continue
            for row, message in _rows_from_undelivered(undelivered, prover, tick, scanned, depth - 1):
                yield from ((derived, message) for derived in _derive_from_row(prover, tick, rule, scanned, row))


def _undelivered(cluster: CrossNodeProvenance, prover: Prover, tick: int, channel: str) -> Iterator[MissedMessage]:
    """Yield the messages of a channel that had not yet reached the prover's node at the given tick, newest first.

    Only messages that were sent before or during this tick count.
    """
    now = prover.world.time(prover, tick)
    frames_left = _MAX_FRAMES_PER_CHANNEL
    for frame in reversed(cluster.frames.values()):
        sent = frame.sent
        if sent.peer != prover.node or sent.time > now or channel not in sent.rows:
            continue
        fate, time = _fate_at(frame, now)
        if fate:
            late_s = cluster.lateness(sent) if fate == "late" else 0.0
            yield from (MissedMessage(frame, channel, row, fate, time, late_s) for row in sent.rows[channel])
            frames_left -= 1
        if not frames_left:
            return


def _fate_at(frame: TracedFrame, now: float) -> tuple[str, float]:
    """Return (fate, time) for a frame at the time `now`, as in `MissedMessage`. The fate is "" if the frame had arrived by then."""
    delivery = next((event for event in frame.fate if event.kind == "deliver"), None)
    if delivery is not None:
        return ("", delivery.time) if delivery.time <= now else ("late", delivery.time)
    last = next((event for event in reversed(frame.fate) if event.kind in _FATES), None)
    return (_FATES[last.kind], last.time) if last is not None else ("under way", frame.sent.time)
