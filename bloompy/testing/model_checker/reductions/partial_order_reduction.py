"""Partial-order reduction: if a step commutes with everything else that can happen, the search takes only this step from a state.

Such a step delivers a message or an input. Steps of other nodes do not touch the receiver, and `commutativity.py` shows that the
delivery commutes with all steps of the receiver. So this single step is a persistent set (Godefroid, 1996), and the search still reaches
every final state.

Two more conditions keep the verdicts on `always` and `sometimes` the same:

- No property can see the effect of the step.
- The step leads to a new state, so the other steps are not postponed forever. This is the cycle condition for breadth-first
  search (Bošnački and Holzmann, 2005).

The rules alone do not show everything. So the search assumes the best, and `order_evidence.py` then looks at the ticks that it has met.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, NamedTuple

from bloompy.language.analysis.dependencies import reads_tick, references
from bloompy.language.ir.nodes import Program
from bloompy.program.invariant_sets import invariant_sets
from bloompy.testing.model_checker.checks.state_reader import ReadSet
from bloompy.testing.model_checker.description.model import ModelDescription
from bloompy.testing.model_checker.description.stimuli import ExternalInput, Stimuli, TimerFiring
from bloompy.testing.model_checker.reductions.commutativity import ArrivalEffect, commuting_collections
from bloompy.testing.model_checker.reductions.order_evidence import OrderEvidence, Source
from bloompy.testing.model_checker.semantics.node_automaton import NodeAutomaton
from bloompy.testing.model_checker.semantics.state import DUPLICATION, LOSS, State
from bloompy.testing.model_checker.semantics.state_space import StateSpace


class Delivery(NamedTuple):
    """A message or input that can arrive now, and whose order cannot matter.

    Attributes:
        source: the node, and the collection in which the row arrives.
        token: identifies the message in the network model. It is None for an input.
        stimuli: the number of the message or input.
    """

    source: Source
    token: Any
    stimuli: Stimuli


class PartialOrderReduction:
    """Finds the steps of which a single one is enough to take from a state.

    The search adds the source of each such step that it takes to `used`. If `wrongly_reduced` then returns any, it must begin again.

    Args:
        space: the state space that is explored.
        unreduced: the channels and inputs whose orders may not be skipped.

    Attributes:
        nodes: the numbers of the nodes at which orders can be skipped.
        used: the channels and inputs whose orders the search has skipped so far.
    """

    def __init__(self, space: StateSpace, unreduced: frozenset[Source] = frozenset()) -> None:
        self.space = space
        self._effects = {
            (automaton.number, name): effect
            for automaton in space.automata
            for name, effect in reducible_collections(automaton, space.model).items()
        }
        self._reducible = self._effects.keys() - unreduced
        self.nodes = sorted({node for node, _ in self._reducible})
        self.used: set[Source] = set()

    def is_reducible(self, source: Source) -> bool:
        """Return whether the orders of a channel or input can be skipped."""
        return source in self._reducible

    def may_send(self, node: int) -> bool:
        """Return whether one of the deliveries at a node can send a message."""
        affected = {name for source in self._reducible if source[0] == node for name in self._effects[source].affects}
        return any(map(self.space.automata[node].has_channel, affected))

    def deliveries(self, state: State, node: int) -> list[Delivery]:
        """Return the inputs and messages that can arrive at a node, and commute with everything else. This evaluates no tick."""
        space = self.space
        automaton = space.automata[node]
        local = space.local(state, node)
        # An immediate delivery would skip the runs in which this message is lost or duplicated.
        if state.budget[LOSS] or state.budget[DUPLICATION] or not local.up or local.busy or space.may_crash(node, state.budget):
            return []
        deliveries = []
        for stimuli in automaton.enabled_inputs(local):
            stimulus = automaton.inputs[-1 - stimuli[0]]  # Inputs and timers have the numbers -1, -2 and so on.
            if isinstance(stimulus, ExternalInput) and stimulus.when is None:
                deliveries.append(Delivery((node, stimulus.collection), None, stimuli))
        for token, stimuli in space.network.arrivals(state.net, node):
            deliveries.append(Delivery((node, space.messages[stimuli[0]].channel), token, stimuli))
        return [delivery for delivery in deliveries if delivery.source in self._reducible]

    def state_after(self, state: State, delivery: Delivery) -> State | None:
        """Return the state after a delivery. Return None if its tick raises an error, depends on chance, or can repeat for ever."""
        space = self.space
        node, _ = delivery.source
        outcomes = space.automata[node].outcomes(space.local(state, node), delivery.stimuli)
        if len(outcomes) != 1 or outcomes[0].error is not None:
            return None
        # Such an input can fill the network without end. The search would follow only that run, and never come to a failure beside it.
        if delivery.token is None and outcomes[0].local == state.locals[node] and not space.network.keeps_delivered:
            return None
        net = state.net if delivery.token is None else space.network.deliver(state.net, delivery.token)
        return state.with_node(node, outcomes[0].local, space.network.add(net, outcomes[0].sent))

    def wrongly_reduced(self, read_sets: Iterable[ReadSet]) -> frozenset[Source]:
        """Return the channels and inputs whose order can matter, as the search has shown so far. `read_sets` is what properties have read.

        Return none if the search has not skipped an order of any of them.
        """
        if not self.used:
            return frozenset()
        wrong = OrderEvidence(self.space, self._effects, ReadSet.union(read_sets)).ordered_sources()
        return wrong if wrong & self.used else frozenset()


def reducible_collections(automaton: NodeAutomaton, model: ModelDescription) -> dict[str, ArrivalEffect]:
    """Return the channels and inputs of a node whose order of arrival the search may ignore, each with its effect.

    Their rows commute with all other events of the node, and change nothing that a property reads.
    """
    program = automaton.program
    checked = checked_collections(model, program)
    if checked is None or model.batch > 1 or automaton.program_states.has_extra_state:
        return {}
    varying = {"rand"} if len(set(model.draws)) > 1 else set()
    timers = [stimulus for stimulus in automaton.inputs if isinstance(stimulus, TimerFiring)]
    if timers and all(timer.times is not None for timer in timers):
        varying.add("now")
    joined = _joined_by_invariants(program)
    commuting = commuting_collections(program, automaton.staged, model.atomic, varying)
    return {name: effect for name, effect in commuting.items() if not (checked & {name, *effect.affects} or joined & effect.arrives_in)}


def checked_collections(model: ModelDescription, program: Program) -> frozenset[str] | None:
    """Return the collections that properties, limits and invariants read. Return None if a predicate may read any collection."""
    names: set[str] = set()
    for prop in model.properties:
        # `at_end` does not count, because the reduction keeps all final states.
        if prop.kind in ("always", "sometimes", "within"):
            if prop.reads is None:
                return None
            names |= prop.reads
    classes = {member.program_class for member in model.members}
    for program_class in classes:
        for invariant_set in invariant_sets(program_class):
            names.update(*(invariant_set.sources_in(other).values() for other in classes))
    invariants = [rule for rule in program.rules if rule.kind == "invariant"]
    names |= {reference.collection for rule in invariants for reference in references(rule, program.schemas)}
    return frozenset(names)


def _joined_by_invariants(program: Program) -> frozenset[str]:
    """Return the collections that an invariant reads together with something else. A row of one tick may break it only at some times."""
    names: set[str] = set()
    for rule in program.rules:
        if rule.kind == "invariant" and (len(reads := references(rule, program.schemas)) > 1 or reads_tick(rule)):
            names |= {reference.collection for reference in reads}
    return frozenset(names)
