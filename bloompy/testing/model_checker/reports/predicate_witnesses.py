"""Finds the rows that decide the answer of a model's predicate in one state. A report explains these rows.

A predicate is any Python function, so we find the rows by experiment. We note which collections the predicate reads. Then we ask it again,
each time with one row removed or added. A row matters if that changes the answer.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import islice
from typing import Any, NamedTuple

from attrs import define, field

from bloompy.engine.rows.tick_types import PlainRow
from bloompy.errors import UsageError
from bloompy.language.ir.nodes import Collection
from bloompy.runtime.recording.trace_events import shown
from bloompy.schema import Key
from bloompy.testing.model_checker.checks.state_reader import StateReader
from bloompy.testing.model_checker.description.callback_errors import CallbackError, call_back
from bloompy.testing.model_checker.description.collection_view import CollectionView
from bloompy.testing.model_checker.description.message_numbering import ModelMessage
from bloompy.testing.model_checker.description.properties import Property
from bloompy.testing.model_checker.description.view import NodeView
from bloompy.testing.model_checker.semantics.state import Run, State
from bloompy.testing.model_checker.semantics.state_space import StateSpace

_MAX_EXPERIMENTS = 200
"""We try at most this many rows of each kind: present rows, absent rows and messages."""


class NodeRow(NamedTuple):
    """A row of one collection at the node with the number `node`. In a missing row, `...` stands for any value."""

    node: int
    collection: str
    row: PlainRow


@define
class Witnesses:
    """The rows behind the answer of a predicate.

    Attributes:
        present: rows that a node has. For an `every_step`, the node may have had them only before the last step.
        missing: rows that a node lacks.
        messages: messages in flight, which the predicate has read with `View.sent`.
    """

    present: list[NodeRow] = field(factory=list)
    missing: list[NodeRow] = field(factory=list)
    messages: list[ModelMessage] = field(factory=list)


def predicate_witnesses(space: StateSpace, prop: Property, run: Run, has_raised: bool = False) -> Witnesses:
    """Return the rows behind the answer that a property gives at the end of a run. For a `leads_to`, this asks the effect.

    The loop of an `eventually_always` always ends in a state in which the predicate is false.
    With `has_raised`, the answer is an error, such as a failed `assert`.
    """
    states = run.states[-2:] if prop.kind == "every_step" else run.states[-1:]

    def answer_with(reader: StateReader) -> bool | None:
        """Return None if the predicate raises an error. It need not expect a state that the model cannot reach."""
        try:
            return call_back(prop.title, prop.is_true, *map(reader.view, states))
        except CallbackError, UsageError:
            return None

    reader = _ExperimentReader(space)
    answer = answer_with(reader) if has_raised else prop.is_true(*map(reader.view, states))
    places = list(reader.places)

    def decides(change: NodeRow | ModelMessage) -> bool:
        return answer_with(_ExperimentReader(space, change)) not in (answer, None)

    present = _rows_at(space, states[-1], places)
    if prop.kind == "every_step":
        earlier = _rows_at(space, states[0], places)
        if changed := [row for row in (*present, *earlier) if (row in present) != (row in earlier)]:
            return Witnesses(changed)
    in_flight = [message for message in StateReader(space).messages_in_flight(states[-1]) if message.channel in reader.reads.channels]
    in_flight.sort(key=lambda message: (message.node, message.channel, shown(message.row)))
    absent = (row for row in _rows_seen_elsewhere(space, run, places) if row not in present)
    witnesses = Witnesses(
        list(filter(decides, present[:_MAX_EXPERIMENTS])),
        list(filter(decides, islice(absent, _MAX_EXPERIMENTS))),
        list(filter(decides, in_flight[:_MAX_EXPERIMENTS])),
    )
    if prop.kind in ("always", "sometimes"):
        # If another value for a key would change the answer, then the present value is what needs explaining. Nobody waits for the other.
        rows_by_key = {_key(space, row): row for row in present}
        replaced = [rows_by_key[key] for row in witnesses.missing if (key := _key(space, row)) in rows_by_key]
        witnesses.present = list(dict.fromkeys([*witnesses.present, *replaced]))
        witnesses.missing = [row for row in witnesses.missing if _key(space, row) not in rows_by_key]
    if witnesses.present or witnesses.missing or witnesses.messages:
        return witnesses
    # No single row decides. So we take what the predicate looked for in vain, or else all that it has read.
    filled = {(row.node, row.collection) for row in present}
    empty = [_pattern(space, *place, {}) for place in places if place not in filled]
    if not answer and (missing := reader.missed_keys[-1:] or empty):
        return Witnesses(missing=missing)
    return Witnesses(present, [], in_flight)


def _key(space: StateSpace, row: NodeRow) -> tuple[int, str, Key]:
    """Return the node, the collection and the key of a row."""
    return row.node, row.collection, space.automata[row.node].program.schemas[row.collection].key_of(row.row)


def _rows_at(space: StateSpace, state: State, places: Iterable[tuple[int, str]]) -> list[NodeRow]:
    """Return the rows that some collections have in a state. A place is the number of a node and the name of a collection."""
    return [NodeRow(node, name, row) for node, name in places for row in sorted(space.local(state, node).rows.get(name, ()), key=shown)]


def _rows_seen_elsewhere(space: StateSpace, run: Run, places: Sequence[tuple[int, str]]) -> Iterator[NodeRow]:
    """Yield the rows that each place might have had: those that a like collection of any node had in the run, the latest first."""
    for node, name in places:
        names = space.automata[node].program.schemas[name].names
        schemas = [automaton.program.schemas.get(name) for automaton in space.automata]
        alike = [(other, name) for other, schema in enumerate(schemas) if schema is not None and schema.names == names]
        rows = dict.fromkeys(seen.row for state in reversed(run.states) for seen in _rows_at(space, state, alike))
        yield from (NodeRow(node, name, row) for row in rows)


def _pattern(space: StateSpace, node: int, collection: str, values: dict[int, Any]) -> NodeRow:
    """Return a missing row that has these values in some columns, and any value in the others."""
    width = space.automata[node].program.schemas[collection].width
    return NodeRow(node, collection, tuple(values.get(column, ...) for column in range(width)))


class _ExperimentReader(StateReader):
    """Shows states with one change, and records what a predicate reads.

    Args:
        space: the state space.
        change: a message to remove, or a row. The row is removed if the node has it. Otherwise it replaces the row with the same key.

    Attributes:
        places: the number of the node and the name of each collection that was read, as an ordered set.
        missed_keys: a pattern for each key that was looked up in vain.
    """

    def __init__(self, space: StateSpace, change: NodeRow | ModelMessage | None = None) -> None:
        super().__init__(space)
        self._change = change
        self.places: dict[tuple[int, str], None] = {}
        self.missed_keys: list[NodeRow] = []

    def node_view(self, number: int, state: State, allowed: frozenset[str] | None) -> NodeView:
        """Return the view of one node, with the change applied."""
        return _WatchedNode(super().node_view(number, state, allowed), lambda view: self._watched(number, view))

    def _watched(self, node: int, view: CollectionView) -> CollectionView:
        """Note that a collection is read, and return its view with the change applied."""
        declared = view._declared
        schema = declared.schema
        self.places[node, declared.name] = None
        rows = [tuple(row) for row in view]
        change = self._change
        if isinstance(change, NodeRow) and (change.node, change.collection) == (node, declared.name):
            others = [row for row in rows if schema.key_of(row) != schema.key_of(change.row)]
            rows = others if change.row in rows else [*others, change.row]

        def note_miss(key: Key) -> None:
            values = key if isinstance(key, tuple) and len(schema.key_indexes) != 1 else (key,)
            self.missed_keys.append(_pattern(self._space, node, declared.name, dict(zip(schema.key_indexes, values, strict=False))))

        return _WatchedCollection(declared, rows, view._is_up, note_miss)

    def _messages(self, state: State) -> Iterator[ModelMessage]:
        return (message for message in super()._messages(state) if message is not self._change)


class _WatchedNode(NodeView):
    """A copy of a node's view that passes each collection through the function `watch`."""

    def __init__(self, view: NodeView, watch: Callable[[CollectionView], CollectionView]) -> None:
        super().__init__(view.address, view._program, view.up, view._rows, view._allowed, view._clock, view._instance)
        self._watch = watch

    def _new_collection(self, declared: Collection) -> CollectionView:
        return self._watch(super()._new_collection(declared))


class _WatchedCollection(CollectionView):
    """The view of a collection that calls `on_miss` with each key that is looked up in vain."""

    def __init__(self, declared: Collection, rows: Iterable[PlainRow], is_up: bool, on_miss: Callable[[Key], None]) -> None:
        super().__init__(declared, rows, is_up)
        self._on_miss = on_miss

    def _row(self, key: Key) -> Any:
        row = super()._row(key)
        if row is None:
            self._on_miss(key)
        return row
