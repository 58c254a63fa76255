"""Read-only views of one state: the rows of all nodes, and the messages in flight. The predicates of a model receive these views.

In `view["ann"].inside`, `view` is a `View`, `view["ann"]` is a `NodeView`, and `inside` is a `CollectionView`.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from typing import TYPE_CHECKING, Any, Protocol

from bloompy.base.human_readable_text import did_you_mean
from bloompy.checker.description.message_numbering import ModelMessage
from bloompy.engine.rows.tick_types import PlainRow
from bloompy.errors import UnorderableValues, UsageError
from bloompy.ir.nodes import Collection as Declared
from bloompy.ir.nodes import Program
from bloompy.recording.trace_events import shown
from bloompy.schema import Key
from bloompy.sim.vacuity.predicate_validation import is_true
from bloompy.values.deterministic_sorting import in_order


class CollectionView:
    """The rows of one collection at one node.

    Iterate over the view to get rows with named columns. `in`, `[]` and `get` look up a row by its key, as they do on a program.
    """

    __slots__ = ("_by_key", "_declared", "_row_set", "_rows")

    def __init__(self, declared: Declared, rows: Iterable[PlainRow]) -> None:
        self._declared = declared
        self._rows = declared.schema.row.make_all(sorted_rows(rows))
        self._by_key: dict[Key, PlainRow] | None = None
        self._row_set: frozenset[Any] | None = None

    def __iter__(self) -> Iterator[Any]:
        return iter(self._rows)

    def __len__(self) -> int:
        return len(self._rows)

    def __contains__(self, key: Key) -> bool:
        return self._normalize_key(key) in self._rows_by_key

    def __getitem__(self, key: Key) -> Any:
        return self._rows_by_key[self._normalize_key(key)]

    def __eq__(self, other: object) -> bool:
        """Raise UsageError. By default, Python would compare identities, so `!=` would always be true."""
        raise UsageError(f"the collection {self._declared.name!r} cannot be compared with == or !=", hint="compare its .rows()")

    __hash__ = object.__hash__

    if not TYPE_CHECKING:  # Type checkers would take this method to allow every attribute.

        def __getattr__(self, name: str) -> Any:
            is_column = not name.startswith("_") and name in self._declared.schema.names
            hint = f"; a view has rows, so write `any(row.{name} == … for row in {self._declared.name})`" if is_column else ""
            raise AttributeError(f"the view of a collection has no attribute {name!r}{hint}")

    def get(self, key: Key, default: Any = None) -> Any:
        """Return the row with this key, or `default` if there is no such row."""
        return self._rows_by_key.get(self._normalize_key(key), default)

    def _normalize_key(self, key: Key) -> Key:
        return self._declared.schema.normal_key(self._declared.name, key)

    def rows(self) -> frozenset[Any]:
        """Return all rows as a set."""
        if self._row_set is None:
            self._row_set = frozenset(self._rows)
        return self._row_set

    @property
    def value(self) -> Any:
        """The value of a lattice, or None if the lattice has no row. Other collections raise UsageError."""
        if not self._declared.lattice:
            raise UsageError("only a lattice has a value", hint="iterate the rows")
        return self._rows[0][0] if self._rows else None

    @property
    def _rows_by_key(self) -> dict[Key, PlainRow]:
        """The rows by their keys. The index is built on first use."""
        if self._by_key is None:
            self._by_key = {self._declared.schema.key_of(row): row for row in self._rows}
        return self._by_key

    def __repr__(self) -> str:
        return f"{{{', '.join(map(repr, self._rows))}}}"


class ReadTrackingRows(Mapping[str, frozenset[PlainRow]]):
    """The rows of a node, by collection. Each lookup calls `on_read` with the name of the collection."""

    def __init__(self, rows: Mapping[str, frozenset[PlainRow]], on_read: Callable[[str], object]) -> None:
        self._rows = rows
        self._on_read = on_read

    def __getitem__(self, name: str) -> frozenset[PlainRow]:
        self._on_read(name)
        return self._rows[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self._rows)

    def __len__(self) -> int:
        return len(self._rows)


class NodeView:
    """One node in a state. Its collections are attributes: `view["ann"].inside`.

    Attributes:
        address: the address of the node.
        up: whether the node is running. If it is down, you see its durable tables.
    """

    def __init__(
        self,
        address: str,
        program: Program,
        up: bool,
        rows: Mapping[str, Collection[PlainRow]],
        allowed: frozenset[str] | None = None,
        clock: Callable[[], float | None] | None = None,
    ) -> None:
        self.address = address
        self.up = up
        self._program = program
        self._rows = rows
        self._allowed = allowed  # The `reads=` of the property, or None if it may read all collections.
        self._clock = clock  # Returns the time on the node's clock, or None if the state does not have it.
        self._cached_views: dict[str, CollectionView] = {}
        self._addressed_rows: dict[str, list[tuple[str, Any]]] = {}  # This node's share of `View.all`, by the name of the collection.

    @property
    def now(self) -> float:
        """The time on the node's clock in seconds, in a model with `until_s`.

        Raises:
            UsageError: the state does not have this clock.
        """
        seconds = None if self._clock is None else self._clock()
        if seconds is None:
            raise UsageError(
                f"the model does not keep the clock of {self.address}",
                hint="a when= can read only the clock of a node whose rules read the time. "
                "A property can also read that of a node with a timer or a soft table, if until_s is finite",
            )
        return seconds

    def __getattr__(self, name: str) -> Any:
        if name.startswith("__"):
            raise AttributeError(name)
        view = self._look_up(name)
        # Python now finds the attribute directly, so later reads do not call `__getattr__`.
        self.__dict__[name] = view
        return view

    def __dir__(self) -> Iterable[str]:
        return {*super().__dir__(), *self._names_below("")}

    def _names_below(self, prefix: str) -> set[str]:
        """Return the collections and modules that the view can show, in the module with this prefix, such as "kvs."."""
        readable = (name for name in self._rows if self._allowed is None or name in self._allowed)
        names = (name.removeprefix(prefix).partition(".")[0] for name in readable if name.startswith(prefix))
        return set(filter(str.isidentifier, names))

    def content(self) -> Iterator[tuple[str, frozenset[PlainRow]]]:
        """Return the name and the rows of every collection that is not empty."""
        # We ask for every collection, also those that a node lacks while it is down. The search must see that they were read.
        return ((name, frozenset(rows)) for name in self._program.by_name if (rows := self._rows.get(name)))

    def __eq__(self, other: object) -> bool:
        """Return whether both views show the same node with the same rows, and the node is up in both or in neither."""
        if not isinstance(other, NodeView):
            return NotImplemented
        return (self.address, self.up) == (other.address, other.up) and dict(self.content()) == dict(other.content())

    def __hash__(self) -> int:
        return hash((self.address, self.up))

    def __getitem__(self, name: str) -> CollectionView:
        """Return a collection by its full name. This also works for the collections of inner modules, such as "kvs.stored"."""
        cached = self._cached_views.get(name)
        if cached is not None:
            return cached
        view = self._look_up(name)
        if not isinstance(view, CollectionView):
            raise UsageError(f"{name!r} is a module of {self._program.name}", hint=f"name a collection of it: {name}.…")
        self._cached_views[name] = view
        return view

    def _look_up(self, name: str) -> CollectionView | _InnerModuleView:
        """Return the view of the collection or inner module with this name.

        Raises:
            UsageError: the name is unknown, the property may not read this collection, or its rows exist only during a tick.
        """
        declared = self._program.by_name.get(name)
        if declared is None:
            if any(full_name.startswith(f"{name}.") for full_name in self._program.by_name):
                return _InnerModuleView(self, name)
            raise UsageError(f"{self._program.name} has no collection {name!r}", hint=f"it has {', '.join(self._program.by_name)}")
        if self._allowed is not None and name not in self._allowed:
            raise UsageError(f"the property reads {name!r}, which is not among its reads", hint=f"reads=(…, {name!r})")
        if name not in self._rows:
            # A node that is down has only its durable tables. All its other collections are empty.
            if not self.up:
                return CollectionView(declared, ())
            raise UsageError(
                f"{self._program.name}.{name} may only have rows during a tick, and a state is between ticks",
                hint=f"keep the rows in a table, or name the collection: Model(…, observe=({name!r},))",
            )
        return CollectionView(declared, self._rows[name])

    def __repr__(self) -> str:
        return f"<{self._program.name} {self.address}{'' if self.up else ', down'}>"


class _InnerModuleView:
    """An inner module of a node. Its collections are attributes, as in `view["ann"].kvs.stored`."""

    def __init__(self, node: NodeView, name: str) -> None:
        self._node = node
        self._name = name

    def __getattr__(self, name: str) -> Any:
        if name.startswith("__"):
            raise AttributeError(name)
        return self._node._look_up(f"{self._name}.{name}")

    def __dir__(self) -> Iterable[str]:
        return {*super().__dir__(), *self._node._names_below(f"{self._name}.")}


class StateSource(Protocol):
    """The methods with which a `View` reads a state. `StateReader` implements them.

    Attributes:
        addresses: the number of each node, by its address.
    """

    addresses: Mapping[str, int]

    def node_view(self, number: int, state: Any, allowed: frozenset[str] | None) -> NodeView:
        """Return the view of one node in a state. The view can read only the collections in `allowed`, or all if that is None."""

    def nodes_with(self, collection: str) -> Iterable[tuple[str, int]]:
        """Return the address and the number of each node whose program has the collection."""

    def messages_in_flight(self, state: Any) -> Iterable[ModelMessage]:
        """Return the messages that are in flight in a state."""

    def rows_in_flight(self, state: Any, channel: str) -> list[Any]:
        """Return the rows of one channel that are in flight in a state. Raise UsageError if no node has such a channel."""


class View(Mapping[str, NodeView]):
    """One state, as properties see it. `view["ann"]` is a node. Iterate over the view to get the addresses."""

    __slots__ = ("_allowed", "_state", "_source")

    def __init__(self, states: StateSource, state: Any, allowed: frozenset[str] | None = None) -> None:
        self._source = states
        self._state = state
        self._allowed = allowed  # The `reads=` of the property, or None if it may read all collections.

    def __getitem__(self, address: str) -> NodeView:
        try:
            number = self._source.addresses[address]
        except KeyError as error:
            # The error must stay a KeyError, because `in` and `get` of a mapping rely on that. So the hint becomes a note.
            addresses = [repr(other) for other in self]
            hint = did_you_mean(repr(address), addresses, f"there are {', '.join(addresses)}")
            error.add_note(f"the model has no node {address!r}; {hint}")
            raise
        return self._source.node_view(number, self._state, self._allowed)

    def __iter__(self) -> Iterator[str]:
        return iter(self._source.addresses)

    def __len__(self) -> int:
        return len(self._source.addresses)

    def all(self, collection: str) -> list[tuple[str, Any]]:
        """Return the rows of a collection at all nodes, each as a pair `(address, row)`."""
        nodes = self._source.nodes_with(collection)
        if not nodes:
            raise UsageError(f"no node has a collection {collection!r}", hint="look at the classes of the model")
        node_view = self._source.node_view
        state = self._state
        allowed = self._allowed
        pairs: list[tuple[str, Any]] = []
        for address, number in nodes:
            node = node_view(number, state, allowed)
            addressed_rows = node._addressed_rows.get(collection)
            if addressed_rows is None:
                addressed_rows = node._addressed_rows[collection] = [(address, row) for row in node[collection]]
            pairs += addressed_rows
        return pairs

    def content(self) -> tuple[Any, ...]:
        """Return the rows of all nodes and the messages in flight, as one hashable value. Equal states have equal values."""
        nodes = tuple((address, node.up, frozenset(node.content())) for address, node in self.items())
        copies: dict[tuple[str, PlainRow], int] = {}
        for message in self._source.messages_in_flight(self._state):
            copies[message.channel, message.row] = copies.get((message.channel, message.row), 0) + 1
        return nodes, frozenset(copies.items())

    def sent(self, channel: str) -> list[Any]:
        """Return the messages of a channel that are in flight.

        With `network="set"`, these are all messages that were ever sent and not lost.

        Raises:
            UsageError: no node has such a channel.
        """
        if self._allowed is not None and channel not in self._allowed:
            raise UsageError(f"the property reads {channel!r}, which is not among its reads", hint=f"reads=(…, {channel!r})")
        return self._source.rows_in_flight(self._state, channel)


def is_true_answer(name: str, answer: object) -> bool:
    """Convert the result of a predicate to a bool.

    Args:
        name: the name of the predicate in an error message.
        answer: the value that the predicate returned.

    Raises:
        UsageError: Python would treat this kind of value as true in every state, so the predicate could never fail.
    """
    if answer is True or answer is False:
        return answer
    if isinstance(answer, View | NodeView | _InnerModuleView):
        raise UsageError(f"{name} returned a view, which is always true", hint="test a collection of a node, or the node's .up")
    if isinstance(answer, CollectionView) and answer._declared.lattice:
        raise UsageError(f"{name} returned the lattice {answer._declared.name!r}, which is always true", hint="test its .value")
    return is_true(name, answer)


def sorted_rows(rows: Iterable[PlainRow]) -> list[PlainRow]:
    """Return the rows sorted, so that their order does not depend on the run. Rows that cannot be compared are sorted by their text."""
    row_list = list(rows)
    if len(row_list) < 2:
        return row_list
    try:
        return in_order(row_list)
    except UnorderableValues:
        return sorted(row_list, key=shown)
