"""Looks at the ticks of a reduced search for signs that an order matters, although the rules of the node do not show it.

Each sign would also appear in the orders that the search has taken. So if a complete search shows none, skipping the others was right.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping

from bloompy.testing.model_checker.checks.state_reader import ReadSet
from bloompy.testing.model_checker.description.message_numbering import ModelMessage, Undeliverable
from bloompy.testing.model_checker.reductions.commutativity import ArrivalEffect
from bloompy.testing.model_checker.semantics.local_state import TickTransition
from bloompy.testing.model_checker.semantics.node_automaton import NodeAutomaton
from bloompy.testing.model_checker.semantics.state_space import StateSpace

type Source = tuple[int, str]
"""The number of a node, and the name of one of its channels or inputs."""


class OrderEvidence:
    """What the ticks so far say about the orders of some channels and inputs.

    Args:
        space: the state space, with the ticks that the search has evaluated.
        effects: the effect of each channel and input that commutes by the rules of its node.
        reads: what the properties have read so far.
    """

    def __init__(self, space: StateSpace, effects: Mapping[Source, ArrivalEffect], reads: ReadSet) -> None:
        self._space = space
        self._effects = effects
        self._reads = reads
        self._sent = [self._messages_of(automaton) for automaton in space.automata]
        self._failing_nodes = {automaton.number for automaton in space.automata if self._has_dropped_error(automaton)}
        self._ordered_nodes = {node for node, _ in effects if self._orders_all_arrivals(space.automata[node])}
        self._mixed = {node: self._mixed_collections(space.automata[node]) for node in {node for node, _ in effects}}
        self._absorbed = self._absorbed_channels()

    def ordered_sources(self) -> frozenset[Source]:
        """Return the channels and inputs whose order can matter."""
        return frozenset(source for source in self._effects if self._matters_at_node(source) or self._matters_to_receivers(source))

    def _messages_of(self, automaton: NodeAutomaton) -> list[ModelMessage]:
        """Return the different messages that a node has sent in any tick."""
        return [self._space.messages[no] for no in {no for tick in _ticks_of(automaton) for no in tick.messages}]

    def _has_dropped_error(self, automaton: NodeAutomaton) -> bool:
        """Return whether a rule of a node has raised an error, in a model that drops the message or input of such a tick."""
        # A node splits a failed tick with several rows, and drops only the rows that fail alone.
        failed = (tick for tick in _ticks_of(automaton) if tick.error is not None or tick.split_choices)
        return self._space.model.drops_letters and any(not isinstance(tick.error, Undeliverable) for tick in failed)

    # -- at the node

    def _orders_all_arrivals(self, automaton: NodeAutomaton) -> bool:
        """Return whether the order of all messages and inputs must be kept at a node."""
        # A node processes a message to itself in the same tick as the next message that arrives.
        if not self._space.model.atomic and any(local.inbox for local in automaton.local_states):
            return True
        # A message that arrives early can make the `when=` of an input false before this input has happened.
        effects = (effect for (node, _), effect in self._effects.items() if node == automaton.number)
        return any(effect.affects & automaton.read_by_conditions for effect in effects)

    def _mixed_collections(self, automaton: NodeAutomaton) -> set[str]:
        """Return the collections of a node that can get equal values of different forms, such as 2 and 2.0."""
        tables = {collection.name for collection in automaton.program.collections if collection.kind == "table"}
        names = {name for (node, name), effect in self._effects.items() if node == automaton.number and effect.affects & tables}
        messages = [message.no for message in self._space.messages if message.node == automaton.number and message.channel in names]
        inputs = [stimulus.no for stimulus in automaton.inputs if stimulus.collection in names]
        return automaton.mixed_collections(messages + inputs) if names else set()

    def _matters_at_node(self, source: Source) -> bool:
        node, name = source
        effect = self._effects[source]
        # If two rows cause an error only together, the node keeps the first and drops the second.
        if node in self._ordered_nodes or (effect.may_raise and node in self._failing_nodes):
            return True
        if effect.affects & self._mixed[node]:  # Of two equal rows, the first stays.
            return True
        # `content()` and `==` of views read more than `reads=` names.
        return any((node, affected) in self._reads.collections for affected in effect.affects) or bool(
            self._reads.channels & {name, *effect.affects}
        )

    # -- at the receivers

    def _absorbed_channels(self) -> set[Source]:
        """Return the channels in which neither the time of a message nor a second copy makes a difference.

        The message commutes with all events of its receiver, which never crashes. All messages that follow from it are absorbed, too.
        """
        budget = self._space.initial_budget
        absorbed = {
            source for source in self._effects if not self._matters_at_node(source) and not self._space.may_crash(source[0], budget)
        }
        while passed_on := {source for source in absorbed if not self._caused_by(source) <= absorbed}:
            absorbed -= passed_on
        return absorbed

    def _caused_by(self, source: Source) -> set[Source]:
        """Return the receivers and channels of the messages that an arrival can cause."""
        node, _ = source
        return {(message.node, message.channel) for message in self._sent[node] if message.channel in self._effects[source].affects}

    def _matters_to_receivers(self, source: Source) -> bool:
        """Return whether the time of an arrival can change what other nodes get: the number of copies, or the order in a queue."""
        network = self._space.model.network
        noticed = self._caused_by(source) - self._absorbed
        if network == "set" or not noticed:
            return False
        if self._effects[source].merges_sends:
            return True
        if network != "fifo":
            return False
        message_counts: defaultdict[int, int] = defaultdict(int)  # For each receiver, the different messages whose order it can notice.
        for message in self._sent[source[0]]:
            message_counts[message.node] += (message.node, message.channel) not in self._absorbed
        return any(message_counts[receiver] > 1 for receiver, _ in noticed)


def _ticks_of(automaton: NodeAutomaton) -> Iterator[TickTransition]:
    """Yield all ticks of a node that have been evaluated so far."""
    return (tick for local in automaton.local_states for ticks in local.transitions.values() for tick in ticks)
