"""Read-only views of one state: the rows of all nodes, and the messages in flight. The predicates of a model receive these views.

In `view["ann"].inside`, `view` is a `View`, `view["ann"]` is a `NodeView`, and `inside` is a `CollectionView`.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, ItemsView, Iterable, Iterator, KeysView, Mapping, ValuesView
from functools import partial, reduce
from typing import Any, Protocol

from bloompy.base.human_readable_text import did_you_mean
from bloompy.engine.rows.tick_types import PlainRow
from bloompy.errors import UsageError
from bloompy.language.declarations.python_operations import member_assignment_error, rows_in
from bloompy.language.declarations.row_comparison import object_to_module_comparison
from bloompy.language.ir.nodes import Collection as Declared
from bloompy.language.ir.nodes import Program
from bloompy.program import Bloom
from bloompy.program.instance_setup import ModuleHandle, is_member
from bloompy.sim.vacuity.predicate_validation import is_true
from bloompy.testing.model_checker.description.asserting_predicates import only_asserts
from bloompy.testing.model_checker.description.collection_view import CollectionView, LatticeView, ViewHost, sorted_rows
from bloompy.testing.model_checker.description.message_numbering import ModelMessage
from bloompy.testing.model_checker.description.viewed_program import viewed_program

__all__ = ["CollectionView", "NodeView", "ReadTrackingRows", "StateSource", "View", "is_true_answer", "sorted_rows"]


class _UnknownName(UsageError, AttributeError):
    """A node has nothing of this name. It is an AttributeError, so that `hasattr` works."""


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
    """One node in a state. It reads like a simulated node: `view["ann"].inside`, `view["ann"].state.term`.

    Its attributes are the collections, params, modules, properties and methods of its class, and `program` is an instance of that class.

    Attributes:
        address: the address of the node.
        up: whether the node is running. If it is down, you see its durable tables.
    """

    address: str
    up: bool
    _program: Program
    _rows: Mapping[str, Collection[PlainRow]]
    _allowed: frozenset[str] | None  # The `reads=` of the property, or None if it may read all collections.
    _clock: Callable[[], float | None] | None  # Returns the time on the node's clock, or None if the state does not have it.
    _instance: Bloom | None  # Any instance with the node's params. We never read its rows.
    _viewed: Bloom | None
    _cached_views: dict[str, CollectionView]
    _addressed_rows: dict[str, list[tuple[str, Any]]]  # This node's share of `View.all`, by the name of the collection.

    def __init__(
        self,
        address: str,
        program: Program,
        up: bool,
        rows: Mapping[str, Collection[PlainRow]],
        allowed: frozenset[str] | None = None,
        clock: Callable[[], float | None] | None = None,
        instance: Bloom | None = None,
    ) -> None:
        # A search creates many views, so we avoid a call of `__setattr__` for each attribute.
        attributes = self.__dict__
        attributes.update(address=address, up=up, _program=program, _rows=rows, _allowed=allowed, _clock=clock, _instance=instance)
        attributes.update(_viewed=None, _cached_views={}, _addressed_rows={})

    @property
    def now(self) -> float:
        """The time on the node's clock in seconds, in a model with `until_s`.

        Raises:
            UsageError: the state does not have this clock.
        """
        seconds = None if self._clock is None else self._clock()
        if seconds is None:
            raise UsageError(
                f"the model does not track the clock of {self.address}",
                hint="a when= condition can read a node's clock only if that node's rules read the time. "
                "A property can also read the clock of a node with a timer or a soft table, if until_s is finite",
            )
        return seconds

    def __getattr__(self, name: str) -> Any:
        if name.startswith("__"):
            raise AttributeError(name)
        attribute = self._look_up(name)
        if isinstance(attribute, CollectionView | _InnerModuleView):
            # Python now finds the attribute directly, so later reads do not call `__getattr__`.
            self.__dict__[name] = attribute
        return attribute

    def __setattr__(self, name: str, value: Any) -> None:
        self._check_is_no_member(name)
        super().__setattr__(name, value)

    def __delattr__(self, name: str) -> None:
        self._check_is_no_member(name)
        super().__delattr__(name)

    def _check_is_no_member(self, name: str) -> None:
        """Raise UsageError for a collection, param or module. Many states share one view, and all of them would show the new value."""
        if name in self._program.by_name or (self._instance is not None and is_member(type(self._instance), name)):
            raise member_assignment_error(name)

    def __dir__(self) -> Iterable[str]:
        return {*super().__dir__(), *self._names_below("")}

    def _declares(self, name: str) -> bool:
        """Return whether the node's class has a collection or anything else of this name."""
        if self._instance is None:
            return name in self._program.by_name
        return name in vars(self._instance) or hasattr(type(self._instance), name)

    def _names_below(self, prefix: str) -> set[str]:
        """Return the collections and modules that the view can show, in the module with this prefix, such as "kvs."."""
        readable = (name for name in self._rows if self._allowed is None or name in self._allowed)
        names = (name.removeprefix(prefix).partition(".")[0] for name in readable if name.startswith(prefix))
        return set(filter(str.isidentifier, names))

    @property
    def content(self) -> Any:
        """A method that returns the name and the rows of every collection that is not empty, unless the class uses this name itself."""
        return self._look_up("content") if self._declares("content") else self._content

    def _content(self) -> Iterator[tuple[str, frozenset[PlainRow]]]:
        # We ask for every collection, also those that a node lacks while it is down. The search must see that they were read.
        return ((name, frozenset(rows)) for name in self._program.by_name if (rows := self._rows.get(name)))

    def __eq__(self, other: object) -> bool:
        """Return whether both views show the same node with the same rows, and the node is up in both or in neither."""
        if isinstance(other, _NodeAddress):
            other = other._node()
        if not isinstance(other, NodeView):
            return NotImplemented
        return (self.address, self.up) == (other.address, other.up) and dict(self._content()) == dict(other._content())

    def __hash__(self) -> int:
        return hash((self.address, self.up))

    def __getitem__(self, name: str) -> CollectionView:
        """Return a collection by its full name. This also works for the collections of inner modules, such as "kvs.stored"."""
        view = self._cached_views.get(name)
        if view is None:
            declared = self._program.by_name.get(name)
            if declared is None:
                if self._is_module(name):
                    raise UsageError(f"{name!r} is a module of {self._program.name}", hint=f"name a collection of it: {name}.…")
                raise self._unknown(name)
            view = self._cached_views[name] = self._new_collection(declared)
        return view

    def _look_up(self, name: str) -> Any:
        """Return the collection, inner module, param, property or method with this full name. Raise UsageError if there is none."""
        if name in self._program.by_name:
            return self[name]
        if self._is_module(name):
            return _InnerModuleView(self, name)
        if self._instance is None:
            raise self._unknown(name)
        if self._viewed is None:
            self.__dict__["_viewed"] = viewed_program(self._instance, ViewHost(self.__getitem__), lambda: self.now)
        *modules, attribute = name.split(".")
        owner = reduce(getattr, modules, self._viewed)
        if attribute in vars(owner) or hasattr(type(owner), attribute):
            return getattr(owner, attribute)
        if name == "program":
            return self._viewed
        raise self._unknown(name)

    def _is_module(self, name: str) -> bool:
        prefix = f"{name}."
        return any(full_name.startswith(prefix) for full_name in self._program.by_name)

    def _unknown(self, name: str) -> _UnknownName:
        return _UnknownName(f"{self._program.name} has no collection {name!r}", hint=f"it has {', '.join(self._program.suggestible_names)}")

    def _new_collection(self, declared: Declared) -> CollectionView:
        """Return a collection's view. Raise UsageError if the property may not read it, or if its rows exist only during a tick."""
        name = declared.name
        view_class = LatticeView if declared.lattice else CollectionView
        if self._allowed is not None and name not in self._allowed:
            raise UsageError(f"the property reads {name!r}, which is not among its reads", hint=f"reads=(…, {name!r})")
        if name not in self._rows:
            # A node that is down has only its durable tables. All its other collections are empty.
            if not self.up:
                return view_class(declared, (), is_up=False)
            raise UsageError(
                f"{self._program.name}.{name} may only have rows during a tick, and a state is between ticks",
                hint=f"keep the rows in a table, or name the collection: Model(…, observe=({name!r},))",
            )
        return view_class(declared, self._rows[name], self.up)

    def __repr__(self) -> str:
        return f"<{self._program.name} {self.address}{'' if self.up else ', down'}>"


class _InnerModuleView:
    """An inner module of a node. Its collections are attributes, as in `view["ann"].kvs.stored`."""

    _node: NodeView
    _name: str

    def __init__(self, node: NodeView, name: str) -> None:
        self.__dict__.update(_node=node, _name=name)

    def __setattr__(self, name: str, value: Any) -> None:
        if name not in vars(self) and hasattr(self, name):
            raise member_assignment_error(f"{self._name}.{name}")
        super().__setattr__(name, value)

    def __getattr__(self, name: str) -> Any:
        if name.startswith("__"):
            raise AttributeError(name)
        return self._node._look_up(f"{self._name}.{name}")

    def __eq__(self, other: object) -> bool:
        """Object to the same module of another view, as the module of a program does."""
        if not isinstance(other, _InnerModuleView) or other._name != self._name:
            return NotImplemented
        if other._node is not self._node:
            object_to_module_comparison(self._name)
        return other._node is self._node

    def __hash__(self) -> int:
        return hash(self._name)  # A set of the modules of several nodes then compares them, and gets the error.

    def __dir__(self) -> Iterable[str]:
        return {*super().__dir__(), *self._node._names_below(f"{self._name}.")}


class _NodeAddress(str):
    """An address that also has the attributes of its node. A loop over a view gives addresses, and one over a simulation gives nodes."""

    __slots__ = ("_node",)
    _node: Callable[[], NodeView]

    def __getattribute__(self, name: str) -> Any:
        if name.startswith("__") or name == "_node":
            return super().__getattribute__(name)
        node = self._node()
        # A collection may have the name of a method of `str`, such as `count` or `index`.
        return super().__getattribute__(name) if hasattr(str, name) and not node._declares(name) else getattr(node, name)

    def __reduce__(self) -> tuple[Any, ...]:
        """Let a copy or a pickle be the plain address."""
        return str, (str(self),)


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
    """A read-only snapshot of the cluster, which the model checker passes to your properties.

        def everyone_who_is_up_has_the_post(view):
            return all("hello" in node.log for node in view if node.up)

    Index the view by address to get a node, as in `view["a"]`. Iterating over it yields the addresses, but each address also has the
    attributes of its node, so you can loop over a view in the same way as over a simulation.
    """

    __slots__ = ("_addresses", "_allowed", "_state", "_source")

    def __init__(self, states: StateSource, state: Any, allowed: frozenset[str] | None = None) -> None:
        self._source = states
        self._state = state
        self._addresses: list[_NodeAddress] | None = None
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

    def __iter__(self) -> Iterator[Any]:
        # Each loop gets the same objects, for the sake of `a is not b`.
        if self._addresses is None:
            self._addresses = []
            for text, number in self._source.addresses.items():
                address = _NodeAddress(text)
                address._node = partial(self._source.node_view, number, self._state, self._allowed)
                self._addresses.append(address)
        return iter(self._addresses)

    def keys(self) -> KeysView[str]:
        """Return the addresses, as plain texts."""
        return self._source.addresses.keys()

    def values(self) -> ValuesView[NodeView]:
        """Return the nodes."""
        return self.nodes.values()

    def items(self) -> ItemsView[str, NodeView]:
        """Return each address with its node."""
        return self.nodes.items()

    @property
    def nodes(self) -> dict[str, NodeView]:
        """All nodes, by address."""
        return {address: self[address] for address in self._source.addresses}

    @property
    def up(self) -> list[NodeView]:
        """A list of the nodes that are running in this state."""
        return [node for node in self.values() if node.up]

    @property
    def now(self) -> float:
        """The time on the slowest clock in seconds, in a model with `until_s`. Raises UsageError if the state has no clock."""
        timed = [node for node in self.values() if node._clock is not None and node._clock() is not None]
        return min(node.now for node in timed or self.values())

    def __len__(self) -> int:
        return len(self._source.addresses)

    def all(self, collection: str) -> list[tuple[str, Any]]:
        """Return the rows of a collection from all nodes, as a list of `(address, row)` pairs.

            def at_most_one_leader(view):
                return len({row.name for address, row in view.all("leader")}) <= 1

        Raises:
            UsageError: no node has a collection with that name.
        """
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
                addressed_rows = node._addressed_rows[collection] = [(address, row) for row in rows_in(node[collection])]
            pairs += addressed_rows
        return pairs

    def content(self) -> tuple[Any, ...]:
        """Return the rows of all nodes and the messages in flight, as one hashable value. Equal states have equal values."""
        nodes = tuple((address, node.up, frozenset(node._content())) for address, node in self.items())
        copies: dict[tuple[str, PlainRow], int] = {}
        for message in self._source.messages_in_flight(self._state):
            copies[message.channel, message.row] = copies.get((message.channel, message.row), 0) + 1
        return nodes, frozenset(copies.items())

    def sent(self, channel: str) -> list[Any]:
        """Return the messages that are currently in flight on a channel.

        If the model uses `network="set"`, the result includes every message that has ever been sent on the channel, except those that were
        lost.

        Raises:
            UsageError: no node has a channel with that name.
        """
        if self._allowed is not None and channel not in self._allowed:
            raise UsageError(f"the property reads {channel!r}, which is not among its reads", hint=f"reads=(…, {channel!r})")
        return self._source.rows_in_flight(self._state, channel)


def is_true_answer(name: str, answer: object, predicate: Callable[..., object] | None = None) -> bool:
    """Convert the result of a predicate to a bool.

    Args:
        name: the name of the predicate in an error message.
        answer: the value that the predicate returned.
        predicate: the function. If it only asserts, None is true.

    Raises:
        UsageError: Python would treat this kind of value as true in every state, so the predicate could never fail.
    """
    if answer is True or answer is False:
        return answer
    if answer is None:
        return predicate is not None and only_asserts(predicate)
    if isinstance(answer, View | NodeView | _InnerModuleView | Bloom | ModuleHandle):
        raise UsageError(f"{name} returned a view, which is always true", hint="test a collection of a node, or the node's .up")
    return is_true(name, answer)
