"""Lists the ways in which a tick can take the messages, inputs and timers that wait for its node."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import permutations
from typing import Any, NamedTuple

from bloompy.sim.exploring.semantics.local_state import LocalState
from bloompy.sim.exploring.semantics.network_models import Net, NetworkModel
from bloompy.sim.exploring.semantics.node_automaton import NodeAutomaton
from bloompy.sim.exploring.semantics.stimuli import ExternalInput, Stimuli


class Intake(NamedTuple):
    """What one tick takes.

    Attributes:
        stimuli: the messages, inputs and timers. A number is there twice if the tick takes two equal messages, or one input twice.
        net: the messages that are in flight afterwards, without those that the tick sends.
        copies: those messages among the stimuli that the network has duplicated, so that a copy stays in flight.
    """

    stimuli: Stimuli
    net: Net
    copies: Stimuli = ()


def single_intakes(network: NetworkModel, net: Net, automaton: NodeAutomaton, local: LocalState) -> list[Intake]:
    """Return the intakes of a running node that have at most one stimulus, and duplicate nothing."""
    intakes = [Intake((), net)] if local.busy else []
    intakes += [Intake(stimuli, net) for stimuli in automaton.enabled_inputs(local)]
    intakes += [Intake(stimuli, network.deliver(net, token)) for token, stimuli in network.arrivals(net, automaton.number)]
    return intakes


def further_intakes(
    network: NetworkModel, net: Net, automaton: NodeAutomaton, local: LocalState, batch: int, max_copies: int
) -> list[Intake]:
    """Return the intakes that have from 2 to `batch` stimuli, or that duplicate from 1 to `max_copies` messages, by size."""
    intakes: list[Intake] = []
    # Each intake of one size has the tokens of its duplicated messages with it.
    of_size: dict[Intake, tuple[Any, ...]] = {Intake((), net): ()}
    for size in range(1, batch + 1):
        larger: dict[Intake, tuple[Any, ...]] = {}
        for intake, kept_tokens in of_size.items():
            for no in automaton.inputs_beside(local, intake.stimuli):
                larger.setdefault(intake._replace(stimuli=_with(intake.stimuli, no)), kept_tokens)
            # A "fifo" link offers its next message as soon as this tick has taken the one before it. A "bag" offers the next copy.
            for token, (no,) in network.arrivals(intake.net, automaton.number):
                # A message that stays in flight would be offered again. Taking it twice in one tick changes nothing.
                if token in kept_tokens or (network.keeps_delivered and no in intake.stimuli):
                    continue
                stimuli = _with(intake.stimuli, no)
                larger.setdefault(Intake(stimuli, network.deliver(intake.net, token), intake.copies), kept_tokens)
                if len(intake.copies) < max_copies:
                    larger.setdefault(Intake(stimuli, intake.net, _with(intake.copies, no)), (*kept_tokens, token))
        of_size = larger
        intakes += [ordered for intake in larger if size > 1 or intake.copies for ordered in _orders(automaton, intake)]
    return intakes


def first_tick_intakes(network: NetworkModel, net: Net, automaton: NodeAutomaton, down: LocalState, batch: int) -> list[Intake]:
    """Return the intakes with messages or inputs that a node can have in its first tick, together with its bootstrap rules.

    Mostly it makes no difference if they come in the second tick instead. The result leaves those intakes out.
    """
    intakes: dict[Intake, None] = {}
    for start in automaton.outcomes(down, ()):
        started = automaton.local_states[start.local]
        if start.error is None:
            for intake in [*single_intakes(network, net, automaton, started), *further_intakes(network, net, automaton, started, batch, 0)]:
                # A timer first fires after its period, and a client calls a node that runs.
                if intake.stimuli and all(no >= 0 or type(automaton.inputs[-1 - no]) is ExternalInput for no in intake.stimuli):
                    apart = [(tick.local, sorted(start.messages + tick.messages)) for tick in automaton.outcomes(started, intake.stimuli)]
                    if any((tick.local, sorted(tick.messages)) not in apart for tick in automaton.outcomes(down, intake.stimuli)):
                        intakes[intake] = None
    return list(intakes)


def _with(stimuli: Stimuli, no: int) -> Stimuli:
    return tuple(sorted((*stimuli, no)))


def _orders(automaton: NodeAutomaton, intake: Intake) -> Iterator[Intake]:
    """Yield an intake with its stimuli in each order that can make a difference. The ascending order comes first."""
    ordered = automaton.order_dependent(intake.stimuli)
    others = tuple([no for no in intake.stimuli if no not in ordered])
    yield intake
    for order in list(dict.fromkeys(permutations(ordered)))[1:]:
        yield intake._replace(stimuli=(*order, *others))
