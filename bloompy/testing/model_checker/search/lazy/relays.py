"""Finds the inputs that only make a node send one message, and puts these messages in flight from the start.

A lying node with 18 such inputs has 262,144 local states, which differ only in the lies that it has told. But a lie that has not been told
yet is like one that has not arrived yet, except that it need never arrive. We call such a message an *offer*, and its sender a *relay*.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

from attrs import define, field

from bloompy.testing.model_checker.description.stimuli import ExternalInput, TimerFiring
from bloompy.testing.model_checker.semantics.local_state import LocalState
from bloompy.testing.model_checker.semantics.node_automaton import NodeAutomaton
from bloompy.testing.model_checker.semantics.state import State
from bloompy.testing.model_checker.semantics.state_space import StateSpace


@define
class Relays:
    """The offers of a model. They replace their inputs only as long as no step changes the rows of a relay, or sends an equal message.

    Attributes:
        offers: the number of copies of each offer, by the number of its message.
        inputs: the numbers of the inputs that the offers replace, by the number of the relay.
    """

    offers: Counter[int] = field(factory=Counter)
    inputs: dict[int, set[int]] = field(factory=dict)

    @property
    def saved_ticks(self) -> int:
        """A lower bound on the ticks that a plain search evaluates for these inputs: one for each input and each set of the others."""
        return sum(len(inputs) << (len(inputs) - 1) for inputs in self.inputs.values())


def find_relays(space: StateSpace, starts: Sequence[State]) -> Relays:
    """Return the offers of a model with these initial states."""
    relays = Relays()
    for automaton in space.automata:
        node = automaton.number
        local = space.local(starts[0], node)
        # A timer would move the node's clock, and inputs that share a tick need not do what each does alone.
        is_steady = local.up and not local.busy and not any(isinstance(stimulus, TimerFiring) for stimulus in automaton.inputs)
        is_steady = is_steady and space.model.batch == 1 and not space.may_crash(node, space.initial_budget)
        if not is_steady or any(start.locals[node] != local.no for start in starts):
            continue
        for stimulus in automaton.inputs:
            if type(stimulus) is not ExternalInput or stimulus.when is not None or stimulus.optional is False or not stimulus.times:
                continue
            if (message := _only_message(space, automaton, local, stimulus)) is not None:
                relays.offers[message] += stimulus.times
                relays.inputs.setdefault(node, set()).add(stimulus.no)
    sent_at_start = {no for start in starts for no in space.network.in_flight(start.net)}
    return relays if sent_at_start.isdisjoint(relays.offers) else Relays()


def _only_message(space: StateSpace, automaton: NodeAutomaton, local: LocalState, stimulus: ExternalInput) -> int | None:
    """Return the message that an input sends to another node, if it does nothing else."""
    match automaton.outcomes(local, (stimulus.no,)):
        case [outcome] if outcome.error is None and len(outcome.messages) == 1:
            after = automaton.local_states[outcome.local]
            [no] = outcome.messages
            if after.program_state is local.program_state and not after.busy and space.messages[no].node < space.node_count:
                return no
    return None
