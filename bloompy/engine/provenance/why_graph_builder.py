"""The implementation of `why`: builds the graph of derivations that explains a row.

A `Prover` finds the derivations of a single row, and `graph` repeats that search for each premise (each row that a derivation used).
`prover_of` creates the prover for a program instance that runs alone. The remaining functions interpret the arguments of a question.
`why_not` uses them too.
"""

from __future__ import annotations

import warnings
from collections import deque
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import Any

from bloompy.engine.machine import Machine
from bloompy.engine.provenance.answers import Derivation, Fact, Message, Why, value_text
from bloompy.engine.provenance.derivation_search import Prover
from bloompy.engine.provenance.multi_node_rules import LatestDerivations
from bloompy.engine.provenance.replay import BatchRecorder, Replay
from bloompy.engine.provenance.service_calls import is_bookkeeping
from bloompy.engine.rows.tick_types import PlainRow
from bloompy.errors import UsageError
from bloompy.language.ir.program import shown_name, suggestible
from bloompy.schema import Row, Schema

_LARGE_LIMIT = 200
"""A search for fewer facts is meant to show the nearest ones."""

_SMALL_NUMBER = 1_000
"""Unrelated rows often share a number below this one."""

DEFAULT_FACT_LIMIT = 1_000
"""By default, an answer explains at most this many facts."""


class SingleNodeWorld:
    """The `World` of an instance that runs alone. Other nodes are unknown, so their messages count as input from outside.

    Attributes:
        only: the instance's prover, which is the only prover in this world.
    """

    def __init__(self, replay: Replay, node: str) -> None:
        self.only = Prover(replay, node, 1, self)
        # This maps `(channel, row)` to the ticks that sent the row. It covers all ticks up to `_last_indexed_tick`.
        self._sending_ticks: dict[tuple[str, PlainRow], list[int]] = {}
        self._last_indexed_tick = replay.first

    def messages(self, prover: Prover, fact: Fact) -> list[Message]:
        """Find the last time before the fact's tick that the node sent this row to itself.

        Return that message in a list, or an empty list if there is none.
        """
        replay = prover.replay
        while self._last_indexed_tick < replay.last:
            self._last_indexed_tick += 1
            for channel, rows in replay.tick(self._last_indexed_tick).sent.items():
                for row in rows:
                    self._sending_ticks.setdefault((channel, row), []).append(self._last_indexed_tick)
        address_column = prover.program.schemas[fact.collection].address
        if address_column is not None and fact.row[address_column] != fact.node:
            return []
        ticks = [tick for tick in self._sending_ticks.get((fact.collection, fact.row), ()) if tick < fact.tick]
        if not ticks:
            return []
        latest = ticks[-1]
        return [Message(fact.node, fact.node, sent=replay.batch(latest).now, delivered=fact.time, tick=latest)]

    def stored(self, prover: Prover, fact: Fact) -> list[Derivation]:
        """Explain a row that existed before the first tick. It counts as "restored" in a durable table, and otherwise as "given"."""
        return [Derivation(fact, "restored" if prover.program.by_name[fact.collection].durable else "given")]

    def prover(self, node: str, incarnation: int) -> Prover:
        """Return the only prover, whatever the arguments are."""
        return self.only

    def shown(self, prover: Prover, fact: Fact) -> Derivation | None:
        """Explain a row that the node replicated to itself through a `Mirror`. Return None if another node sent the row."""
        sender = fact.row[0]
        if sender != fact.node:
            return None
        return mirrored_row_derivation(prover, fact, Message(fact.node, fact.node, delivered=fact.time, tick=fact.tick - 1))

    def everywhere(self, prover: Prover, tick: int) -> None:
        """Return None, because the rows of other nodes are not known."""

    def at(self, node: str, prover: Prover, tick: int) -> tuple[Prover, int] | None:
        """Return the same prover and tick if `node` is this node. Return None for any other node."""
        return (prover, tick) if node == prover.node else None

    def time(self, prover: Prover, tick: int) -> float:
        """Return the time of a tick by the node's own clock."""
        return prover.replay.batch(tick).now

    def insert_site(self, fact: Fact) -> str:
        """Return "", because a replay does not say which code inserted a row."""
        return ""

    def send_site(self, fact: Fact, message: Message) -> str:
        """Return "", because a replay does not say which code sent a message."""
        return ""


def mirrored_row_derivation(sender: Prover, fact: Fact, message: Message) -> Derivation | None:
    """Explain a row that a `Mirror` replicated to this node. `message` carried the row.

    A mirror copies rows from the sender's collection `show` to the receiver's collection `seen`.

    The premise is the sender's row in the tick that sent the message. If the row had already been deleted, the premise is from the last
    tick that had the row. Return None if the sender did not have the row in or before the sending tick.
    """
    show = sender.generated.mirrors[fact.collection]
    # The first column names the other node: the sender in `seen`, and the receiver in `show`.
    row = (fact.node, *fact.row[1:])
    interval = sender.replay.timeline(show).last(row, message.tick)
    if interval is None:
        return None
    tick = message.tick if interval.until is None else min(interval.until, message.tick)
    return Derivation(fact, "message", premises=(sender.fact(tick, show, row),), message=message)


def prover_of(machine: Machine) -> Prover:
    """Return the prover of a program instance, and create it on the first call.

    Warn if a global name that the rules use has changed during the run, because the replay knows only its current value.

    Raises:
        UsageError: if the instance was not created with `provenance=True`.
    """
    recorder = machine.evaluator
    if not isinstance(recorder, BatchRecorder):
        raise UsageError(
            f"{machine.program.name} does not record its ticks", hint=f"create it as {machine.program.name}(…, provenance=True)"
        )
    if recorder.world is None:
        replay = Replay(machine.program, recorder.environment, recorder.restored, recorder.batches)
        recorder.world = SingleNodeWorld(replay, machine.me)
    if recorder.name_change_ticks:
        problem = f"names that the rules use changed in tick {recorder.name_change_ticks[-1]}"
        effect = "earlier ticks are explained as if these names had always had their present values"
        if recorder.missed_old_rows:
            problem += ", or a view holds a value that equals only itself, such as a t-string"
            effect = f"if names changed, {effect}"
        warnings.warn(f"{problem}: {effect}", stacklevel=3)
    return recorder.world.only


@contextmanager
def forgetting_if_interrupted(machine: Machine) -> Iterator[None]:
    """Drop the prover of an instance if Ctrl-C ends the block. Its indexes may be half filled, and the batches can rebuild them."""
    try:
        yield
    except KeyboardInterrupt:
        if isinstance(machine.evaluator, BatchRecorder):
            machine.evaluator.world = None
        raise


def why(
    prover: Prover, collection: str, row_or_key: Any, tick: int | None = None, limit: int = DEFAULT_FACT_LIMIT, show_generated: bool = False
) -> Why:
    """Explain why a row exists.

    Args:
        prover: the prover of the instance that has the row.
        collection: the full name of the row's collection.
        row_or_key: the row, or its key.
        tick: the tick to examine. The default is the last tick that has the row.
        limit: the maximum number of facts to explain.
        show_generated: True shows the generated rules and messages that implement a multi-node rule.
            False shows the rule as the user wrote it.

    Raises:
        UsageError: if the row does not exist, or if there is no such collection or tick.
    """
    check_tick(prover, tick)
    root = find_fact(prover, collection, row_or_key, tick)
    if root is None:
        check_is_derived(prover, collection)
        when = f"in tick {tick}" if tick is not None else "in any tick"
        raise UsageError(f"there is no {question_text(prover, collection, row_or_key)} {when} of {prover.node}", hint="ask why_not")
    return graph(prover, root, limit, show_generated)


def graph(prover: Prover, root: Fact, limit: int = DEFAULT_FACT_LIMIT, show_generated: bool = False) -> Why:
    """Explain `root`, then its premises, and so on, breadth first. Stop after `limit` facts.

    In a replicated server, the request behind a row lies deeper than that search reaches. So a large search uses its last quarter first
    for the facts that carry a value of the root. This only decides which facts get explained, and says nothing about their role.

    With `show_generated`, a multi-node rule is shown as the generated rules and messages that implement it.
    """
    derivations: dict[Fact, tuple[Derivation, ...]] = {}
    root_prover = prover.world.prover(root.node, root.incarnation)
    root = root_prover.described(root)
    queue = deque([root])
    derivations_of = LatestDerivations(show_generated or is_bookkeeping(root_prover.program.by_name[root.collection]))
    related: deque[Fact] = deque()
    broad_limit = limit * 3 // 4 if limit >= _LARGE_LIMIT else limit
    while queue and len(derivations) < limit:
        fact = (related or queue).popleft()
        if fact in derivations:
            continue
        # A premise may belong to another node or incarnation, which has its own prover.
        derivations[fact] = derivations_of(prover.world.prover(fact.node, fact.incarnation), fact)
        premises = [premise for derivation in derivations[fact] for premise in derivation.premises]
        queue.extend(premises)
        if broad_limit <= len(derivations) < limit:
            related.extend(_carrying_values_of(root, queue if len(derivations) == broad_limit else premises))
    return Why(root, derivations, limit)


def _carrying_values_of(root: Fact, facts: Iterable[Fact]) -> Iterator[Fact]:
    """Yield the facts that have a rare value of `root`. A text also counts inside bytes, because a log entry is encoded."""
    values = set(_rare_values(root.row)) - {root.node}
    encoded = [value.encode(errors="replace") for value in values if isinstance(value, str)]
    for fact in facts:
        own_values = list(_rare_values(fact.row))
        if values.intersection(own_values) or any(text in value for value in own_values if isinstance(value, bytes) for text in encoded):
            yield fact


def _rare_values(values: Iterable[Any]) -> Iterator[str | bytes | int]:
    """Yield the non-empty strings and bytes of a row, and its large integers, also from nested tuples."""
    for value in values:
        if isinstance(value, tuple | frozenset):
            yield from _rare_values(value)
        elif (type(value) in (str, bytes) and value) or (type(value) is int and value >= _SMALL_NUMBER):
            yield value


def find_fact(prover: Prover, collection: str, row_or_key: Any, tick: int | None) -> Fact | None:
    """Return the fact for a row or key in `tick`, or None if the row does not exist in that tick.

    If `tick` is None, use the last tick that has the row.
    """
    schema = schema_of(prover, collection)
    timeline = prover.replay.timeline(collection)
    values = parse_row_or_key(schema, collection, row_or_key)
    if values.keys() >= set(schema.key_indexes):
        intervals = timeline.by_key.get(schema.key_of(tuple(values.get(i) for i in range(schema.width))), [])
    else:
        # A part of the key is `...`, so any key may match. The text of the rows breaks ties alike in every process.
        intervals = sorted(
            (interval for of_key in timeline.by_key.values() for interval in of_key),
            key=lambda interval: (interval.until is None, interval.until, value_text(tuple(interval.row))),
        )
    for interval in reversed(intervals):
        if all(interval.row[i] == value for i, value in values.items()):
            last_tick = prover.replay.last if interval.until is None else interval.until
            if tick is None or interval.holds(tick):
                return prover.fact(last_tick if tick is None else tick, collection, interval.row)
    return None


def schema_of(prover: Prover | Machine, collection: str) -> Schema:
    """Return the schema of a collection in the program of a prover or machine.

    Raises:
        UsageError: if the program has no such collection.
    """
    declared = prover.program.by_name.get(collection)
    if declared is None:
        names = prover.program.suggestible_names
        raise UsageError(f"{prover.program.name} has no collection {collection!r}", hint=f"it has {', '.join(names)}")
    return declared.schema


def parse_row_or_key(schema: Schema, collection: str, row_or_key: Any) -> dict[int, Any]:
    """Return the values that a row or key specifies, by column position. A column given as `...` is left out.

    Raises:
        UsageError: if the argument is neither a row nor a key of the collection.
    """
    if isinstance(row_or_key, tuple) and len(row_or_key) == schema.width:
        return {i: value for i, value in enumerate(row_or_key) if value is not ...}
    if row_or_key == () and not schema.key_indexes:
        return {}
    if schema.width == 1:
        return {0: row_or_key} if row_or_key is not ... else {}
    key = schema.normal_key(collection, row_or_key)
    values = (key,) if len(schema.key_indexes) == 1 else key
    if not isinstance(values, tuple) or len(values) != len(schema.key_indexes):
        raise UsageError(f"{collection}: {row_or_key!r} is neither a row nor a key", hint=f"its columns are {schema}")
    return {i: value for i, value in zip(schema.key_indexes, values, strict=True) if value is not ...}


def check_is_derived(prover: Prover | Machine, collection: str) -> None:
    """Raise `UsageError` if a collection can display rows that no tick has derived. A replay would wrongly report them as missing."""
    declared = prover.program.by_name[collection]
    if declared.computed_from:
        raise UsageError(
            f"{collection} is computed on demand, so its rows have no recorded derivations",
            hint=f"ask about {declared.computed_from}, from which it is computed",
        )
    if declared.counts:
        raise UsageError(
            f"{collection} holds bloompy's counts of what each rule derived, so its rows have no derivations",
            hint="ask about a row that the rule derived",
        )


def check_tick(prover: Prover, tick: int | None) -> None:
    """Raise `UsageError` if the node has not ticked yet, or if `tick` is given and is not in the node's history."""
    last = prover.replay.last
    if last == 0:
        raise UsageError(f"{prover.node} has not ticked yet", hint="there are no rows before the first tick")
    first = max(1, prover.replay.first)
    if tick is not None and not first <= tick <= last:
        raise UsageError(f"{prover.node} has no tick {tick}", hint=f"it has ticks {first} to {last}")


def question_text(prover: Prover | Machine, collection: str, row_or_key: Any) -> str:
    """Return the row or key of a question as text, such as `best('a', 'd', _)`."""
    schema = schema_of(prover, collection)
    values = parse_row_or_key(schema, collection, row_or_key)
    texts = [value_text(values[i]) if i in values else "_" for i in range(schema.width)]
    return f"{shown_name(collection)}({', '.join(texts)})"


def resolve_question(machine: Machine, name_or_row: Any, row: Any) -> tuple[str, Any]:
    """Return the collection's name and the row that the arguments of a question refer to.

    A question has the form `why("best", row)` or `why(row)`. In the second form, the row must have been read from a collection,
    so that its class identifies the collection.

    Raises:
        UsageError: if the arguments do not identify exactly one collection.
    """
    if isinstance(name_or_row, str) and row is not None:
        return name_or_row, row
    if row is not None or not isinstance(name_or_row, Row):
        raise UsageError(f"why({name_or_row!r}) does not name a row", hint='write why("collection", row), or give a row of a collection')
    row = name_or_row
    names = [collection.name for collection in machine.program.collections if collection.schema.row is type(row)]
    # Several collections may share a row class. Prefer those that contain the row now.
    containing = [name for name in names if machine.row(name, machine.program.schemas[name].key_of(row)) == row]
    names = containing or names
    if len(names) != 1:
        candidates = ", ".join(suggestible(names)) or "no collection of this program"
        raise UsageError(f"{row!r} may belong to {candidates}", hint='write why("collection", row)')
    return names[0], row
