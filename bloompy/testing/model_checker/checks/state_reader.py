"""Lets views read the states of a model, and records what they read.

A predicate sees a state only through a `View`. So its answer can depend only on the parts that it has read. `CachedPredicate` uses this
to ask a predicate once for all states that agree in those parts. Nobody has to declare what a predicate reads: we learn it by watching.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator
from functools import partial
from operator import getitem
from typing import Any

from attrs import define, field

from bloompy.base.human_readable_text import did_you_mean
from bloompy.base.memo_dict import Memo
from bloompy.errors import UsageError
from bloompy.testing.model_checker.description.callback_errors import CallbackError, call_back
from bloompy.testing.model_checker.description.message_numbering import ModelMessage
from bloompy.testing.model_checker.description.model import ATOMIC
from bloompy.testing.model_checker.description.network_models import Net
from bloompy.testing.model_checker.description.properties import Property
from bloompy.testing.model_checker.description.view import NodeView, ReadTrackingRows, View
from bloompy.testing.model_checker.semantics.local_state import LocalState
from bloompy.testing.model_checker.semantics.state import State
from bloompy.testing.model_checker.semantics.state_space import StateSpace

_MAX_CACHED_ANSWERS = 200_000
"""A predicate forgets its answers when it has this many. That bounds the memory for a predicate that reads nearly the whole state."""


@define
class ReadSet:
    """The parts of states that some predicates have read. Whether a node is up always counts as read.

    Attributes:
        collections: the number of the node and the name of each collection that was read.
        channels: the channels whose messages in flight were read.
        clocks: the numbers of the nodes whose clocks were read.
        pending_work: whether it counts as read whether a node has pending work.
    """

    collections: set[tuple[int, str]] = field(factory=set)
    channels: set[str] = field(factory=set)
    clocks: set[int] = field(factory=set)
    pending_work: bool = False

    def __len__(self) -> int:
        return len(self.collections) + len(self.channels) + len(self.clocks)

    def __le__(self, other: ReadSet) -> bool:
        has_fewer_parts = self.collections <= other.collections and self.channels <= other.channels and self.clocks <= other.clocks
        return has_fewer_parts and self.pending_work <= other.pending_work

    @staticmethod
    def union(read_sets: Iterable[ReadSet]) -> ReadSet:
        """Return a new read set that has everything in the given ones."""
        union = ReadSet()
        for reads in read_sets:
            union.collections |= reads.collections
            union.channels |= reads.channels
            union.clocks |= reads.clocks
            union.pending_work |= reads.pending_work
        return union

    def appearance(self, node: int, local: LocalState) -> Hashable:
        """Return the parts of a local state that were read. Predicates cannot tell local states with the same appearance apart."""
        names = sorted(name for reader, name in self.collections if reader == node)
        has_pending_work = self.pending_work and (bool(local.inbox) or local.program_state.has_pending)
        clock = local.time.clock if node in self.clocks else None
        return local.up, has_pending_work, clock, *map(local.rows.get, names), *map(local.program_state.forms.get, names)


class StateReader:
    """The source from which a `View` reads states.

    Attributes:
        addresses: the number of each node, by its address.
        reads: everything that views have read through this reader so far.
    """

    def __init__(self, space: StateSpace) -> None:
        self._space = space
        self.addresses = space.addresses
        self.reads = ReadSet()
        # A cached `NodeView` reports only the first read of each collection. That is enough, because `reads` never shrinks.
        self._node_views: dict[Hashable, NodeView] = {}
        self._nodes_by_collection: dict[str, list[tuple[str, int]]] = {}

    def view(self, state: State, allowed: frozenset[str] | None = None) -> View:
        """Return the view of a state. The view can read only the collections in `allowed`, or all if that is None."""
        return View(self, state, allowed)

    def node_view(self, number: int, state: State, allowed: frozenset[str] | None) -> NodeView:
        """Return the view of one node in a state. The view can read only the collections in `allowed`, or all if that is None."""
        clock = state.clocks[number] if state.clocks else None
        key = number, state.locals[number], clock, allowed
        view = self._node_views.get(key)
        if view is None:
            automaton = self._space.automata[number]
            local = self._space.local(state, number)
            rows = ReadTrackingRows(local.rows, lambda name: self.reads.collections.add((number, name)))
            clock_s = partial(self._clock_s, number, local, clock)
            view = NodeView(automaton.address, automaton.program, local.up, rows, allowed, clock_s, automaton.prototype)
            self._node_views[key] = view
        return view

    def _clock_s(self, node: int, local: LocalState, clock: int | None) -> float | None:
        """Return the time on a node's clock, or None if the state does not have it. `clock` is the node's item in `State.clocks`."""
        self.reads.clocks.add(node)
        timing = self._space.timing
        # Without a horizon, `State.clocks` has only the distances between the clocks.
        if timing is not None and timing.until is not None and clock is not None and node in self._space.clocked_nodes:
            return timing.seconds(clock)
        return self._space.automata[node].clock_s(local)

    def nodes_with(self, collection: str) -> list[tuple[str, int]]:
        """Return the address and the number of each node whose program has the collection."""
        nodes = self._nodes_by_collection.get(collection)
        if nodes is None:
            automata = self._space.automata
            nodes = [(automaton.address, automaton.number) for automaton in automata if collection in automaton.program.by_name]
            self._nodes_by_collection[collection] = nodes
        return nodes

    def messages_in_flight(self, state: State) -> Iterator[ModelMessage]:
        """Return the messages of all channels that are in flight in a state."""
        self.reads.channels.update(self._space.channels)
        return self._messages(state)

    def rows_in_flight(self, state: State, channel: str) -> list[Any]:
        """Return the rows of one channel that are in flight in a state. Raise UsageError if no node has such a channel."""
        channels = self._space.channels
        if channel not in channels:
            declared = {name for automaton in self._space.automata for name in automaton.program.suggestible_names}
            names = [name for name in channels if name in declared]
            hint = did_you_mean(channel, names, f"the channels are {', '.join(names) or 'none'}")
            raise UsageError(f"a property reads view.sent({channel!r}), but no node has such a channel", hint=hint)
        self._space.channels_read.add(channel)
        self.reads.channels.add(channel)
        return [message.shown for message in self._messages(state) if message.channel == channel]

    def _messages(self, state: State) -> Iterator[ModelMessage]:
        return map(self._space.messages.__getitem__, self._space.network.in_flight(state.net))


class CachedPredicate:
    """The predicate of a property, with a cache. Call it with the states.

    Args:
        space: the state space.
        prop: the property. Its function takes a `View` of each state.
        within_atomic_step: the answer for a state that `NodeAutomaton.is_within_atomic_step` excuses, or None to ask the function.

    Attributes:
        reads: everything that the function has read so far.
    """

    def __init__(self, space: StateSpace, prop: Property, within_atomic_step: bool | None = None) -> None:
        self._space = space
        self._prop = prop
        self._reader = StateReader(space)
        self._excuse = within_atomic_step if ATOMIC in space.model.relaxed else None
        # A group commit only differs from ordinary ticks in the messages that wait for its fsync, which are not lost until its crash.
        self._skips_group_commits = bool(space.group_committers) and prop.kind in ("always", "every_step")
        self.reads = self._reader.reads
        self.reads.pending_work = self._excuse is not None
        self._forget()

    def _forget(self) -> None:
        """Empty the caches. Their keys are valid only until the function reads something new."""
        self._read_count = len(self.reads)
        self._answers: dict[Hashable, bool] = {}
        # Each different appearance of a local state has a number. These numbers are cached by node and by local state.
        self._appearance_numbers: dict[Hashable, int] = {}
        self._appearances = [Memo[int, int](partial(self._appearance_number, node)) for node in range(self._space.node_count)]
        self._visible_messages: Memo[Net, tuple[int, ...]] = Memo(self._read_messages, _MAX_CACHED_ANSWERS)

    def __call__(self, *states: State) -> bool:
        """Return the function's answer. It is called only if these states differ from all earlier ones in something that it has read."""
        if self._skips_group_commits and any(map(self._space.is_within_group_commit, states)):
            return True
        key = tuple(map(self._visible_parts, states))
        if key in self._answers:
            return self._answers[key]
        if self._excuse is not None and self._is_within_atomic_step(states[-1]):
            return self._excuse
        prop = self._prop
        try:
            answer = call_back(prop.title, prop.is_true, *[self._reader.view(state, prop.reads) for state in states])
        except CallbackError as raised:
            raised.prop = prop
            raised.states = states
            raise
        if len(self.reads) != self._read_count or len(self._answers) >= _MAX_CACHED_ANSWERS:
            self._forget()
            key = tuple(map(self._visible_parts, states))
        self._answers[key] = answer
        return answer

    def _visible_parts(self, state: State) -> Hashable:
        """Return those parts of a state that the function has read in any state so far."""
        reads = self.reads
        nodes = tuple(map(getitem, self._appearances, state.locals, strict=True))
        if not reads.clocks and not reads.channels:
            return nodes
        return nodes, state.clocks if reads.clocks else (), self._visible_messages[state.net] if reads.channels else ()

    def _appearance_number(self, node: int, local_no: int) -> int:
        appearance = self.reads.appearance(node, self._space.automata[node].local_states[local_no])
        return self._appearance_numbers.setdefault(appearance, len(self._appearance_numbers))

    def _read_messages(self, net: Net) -> tuple[int, ...]:
        messages = self._space.messages
        return tuple([no for no in self._space.network.in_flight(net) if messages[no].channel in self.reads.channels])

    def _is_within_atomic_step(self, state: State) -> bool:
        space = self._space
        return any(automaton.is_within_atomic_step(space.local(state, automaton.number)) for automaton in space.automata)
