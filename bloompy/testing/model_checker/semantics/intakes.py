"""Lists the ways in which a tick can take the messages, inputs and timers that wait for its node."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from functools import lru_cache
from itertools import permutations, product
from typing import Any, NamedTuple

from bloompy.testing.model_checker.description.network_models import Net, NetworkModel
from bloompy.testing.model_checker.description.stimuli import ExternalInput, Stimuli
from bloompy.testing.model_checker.semantics.local_state import LocalState
from bloompy.testing.model_checker.semantics.node_automaton import NodeAutomaton


class Intake(NamedTuple):
    """What one tick takes.

    Attributes:
        stimuli: the messages, inputs and timers. A number is there twice if the tick takes two equal messages, or one input twice.
        in_flight: the messages that are in flight afterwards, without those that the tick sends.
        copies: those messages among the stimuli that the network has duplicated, so that a copy stays in flight.
        arrival_orders: in a "fifo" network, the orders in which the links can deliver the messages among the stimuli. It is empty if any
            order is possible.
    """

    stimuli: Stimuli
    in_flight: Net
    copies: Stimuli = ()
    arrival_orders: tuple[Stimuli, ...] = ()


def single_intakes(network: NetworkModel, net: Net, automaton: NodeAutomaton, local: LocalState) -> list[Intake]:
    """Return the intakes of a running node that have at most one stimulus, and duplicate nothing."""
    intakes = [Intake((), net)] if local.busy else []
    intakes += [Intake(stimuli, net) for stimuli in automaton.enabled_inputs(local)]
    intakes += [Intake(stimuli, network.deliver(net, token)) for token, stimuli in network.arrivals(net, automaton.number)]
    return intakes


def further_intakes(
    network: NetworkModel, net: Net, automaton: NodeAutomaton, local: LocalState, batch: int, max_copies: int
) -> list[Intake]:
    """Return the intakes that have from 2 to `batch` stimuli, or that duplicate from 1 to `max_copies` messages, by size.

    Each combination comes in one order only. `in_all_orders` adds the others.
    """
    if batch == 1 and automaton.has_ordered_links:
        # Each link has a step of its own, even if two links offer equal messages. A search that caches steps by link counts them so.
        arrivals = network.arrivals(net, automaton.number) if max_copies else ()
        return [Intake(stimuli, net, stimuli, (stimuli,)) for _, stimuli in arrivals]
    intakes: list[Intake] = []
    # Each intake of one size has the tokens of its duplicated messages with it. Here its stimuli are sorted, and only a "fifo" network
    # has an intake for each order of arrival.
    of_size: dict[Intake, tuple[Any, ...]] = {Intake((), net, (), ((),) if automaton.has_ordered_links else ()): ()}
    for size in range(1, batch + 1):
        larger: dict[Intake, tuple[Any, ...]] = {}
        for intake, kept_tokens in of_size.items():
            for no in automaton.inputs_beside(local, intake.stimuli):
                larger.setdefault(Intake(_with(intake.stimuli, no), intake.in_flight, intake.copies, intake.arrival_orders), kept_tokens)
            # A "fifo" link offers its next message as soon as this tick has taken the one before it. A "bag" offers the next copy.
            for token, (no,) in network.arrivals(intake.in_flight, automaton.number):
                # A message that stays in flight would be offered again. Taking it twice in one tick changes nothing.
                # A node that takes one input in each tick does notice a duplicate.
                if (token in kept_tokens and not automaton.takes_one_input) or (network.keeps_delivered and no in intake.stimuli):
                    continue
                stimuli = _with(intake.stimuli, no)
                orders = tuple([(*order, no) for order in intake.arrival_orders])
                larger.setdefault(Intake(stimuli, network.deliver(intake.in_flight, token), intake.copies, orders), kept_tokens)
                if len(intake.copies) < max_copies:
                    larger.setdefault(Intake(stimuli, intake.in_flight, _with(intake.copies, no), orders), (*kept_tokens, token))
        if not larger:
            break
        of_size = larger
        further = [intake for intake in larger if size > 1 or intake.copies]
        intakes += _merged_orders(further) if automaton.has_ordered_links else further
    return intakes


def _merged_orders(intakes: list[Intake]) -> Iterator[Intake]:
    """Merge the intakes that differ only in their order of arrival. The stimuli of each get the first of its orders."""
    orders: dict[Intake, tuple[Stimuli, ...]] = {}
    for intake in intakes:
        unordered = intake._replace(arrival_orders=())
        orders[unordered] = orders.get(unordered, ()) + intake.arrival_orders
    for intake, arrival_orders in orders.items():
        stimuli = (*_inputs_among(intake.stimuli), *arrival_orders[0]) if arrival_orders else intake.stimuli
        yield Intake(stimuli, intake.in_flight, intake.copies, arrival_orders)


def in_all_orders(automaton: NodeAutomaton, local: LocalState, intakes: Iterable[Intake]) -> Iterator[Intake]:
    """Yield each intake, and then the same in the other orders of its stimuli, if their order can make a difference."""
    for intake in intakes:
        yield intake
        stimuli = intake.stimuli
        if len(stimuli) > 1 and any(automaton.depends_on_order(outcome) for outcome in automaton.outcomes(local, stimuli)):
            inputs = _inputs_among(stimuli)
            orders = product(permutations(inputs), intake.arrival_orders or permutations(stimuli[len(inputs) :]))
            others = dict.fromkeys(first + second for first, second in orders if first + second != stimuli)
            yield from (intake._replace(stimuli=other) for other in others)


def first_tick_intakes(network: NetworkModel, net: Net, automaton: NodeAutomaton, down: LocalState, batch: int) -> list[Intake]:
    """Return the intakes with messages or inputs that a node can have in its first tick, together with its bootstrap rules.

    Mostly it makes no difference if they come in the second tick instead. The result leaves those intakes out.
    """
    intakes: dict[Intake, None] = {}
    for start in automaton.outcomes(down, ()):
        started = automaton.local_states[start.local]
        if start.error is None:
            further = further_intakes(network, net, automaton, started, batch, 0)
            for intake in [*single_intakes(network, net, automaton, started), *further]:
                if intake.stimuli and all(no >= 0 or _may_come_at_start(automaton, no) for no in intake.stimuli):
                    # The network's encoding keeps the order of the messages just where that order matters.
                    second_ticks = automaton.outcomes(started, intake.stimuli)
                    apart = [(tick.local, network.encode(automaton.number, start.messages + tick.messages)) for tick in second_ticks]
                    if any((tick.local, tick.sent) not in apart for tick in automaton.outcomes(down, intake.stimuli)):
                        intakes[intake] = None
    return list(in_all_orders(automaton, down, intakes))


def _may_come_at_start(automaton: NodeAutomaton, no: int) -> bool:
    """Return whether an input can come with a first tick. A timer first waits, and a client or a `when=` needs a node that runs."""
    return type(automaton.inputs[-1 - no]) is ExternalInput and not automaton.has_condition(no)


def without_batches(intakes: list[Intake]) -> list[Intake]:
    """Return those intakes that have at most one stimulus."""
    return [intake for intake in intakes if len(intake.stimuli) < 2]


@lru_cache(maxsize=10_000)
def _with(stimuli: Stimuli, no: int) -> Stimuli:
    return tuple(sorted((*stimuli, no)))


def _inputs_among(stimuli: Stimuli) -> Stimuli:
    return tuple([no for no in stimuli if no < 0])
