"""Looks at the states of a passed search again, for evidence that its proof does not carry over to real runs.

Each function yields weaknesses as `vacuity.py` takes them: the name for `allow=`, a message and a remedy.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import groupby

from bloompy.base.runner_signals import is_verdict
from bloompy.base.user_code.kept_state import state_in
from bloompy.base.user_code.walk import QUICK_ITEMS, Walk
from bloompy.testing.model_checker.checks.state_reader import StateReader
from bloompy.testing.model_checker.description.model import CHANNEL_ORDER, STATEFUL_PREDICATE
from bloompy.testing.model_checker.description.properties import Property
from bloompy.testing.model_checker.search.breadth_first import BreadthFirstSearch
from bloompy.testing.model_checker.semantics.state import State
from bloompy.testing.model_checker.semantics.state_space import StateSpace

_REPEATED_STATES = 50
"""A predicate that keeps state is asked again about at least this many states, if the search has them."""


def overtaking_weaknesses(search: BreadthFirstSearch) -> Iterator[tuple[str, str, str]]:
    """Yield a weakness if a real frame could reorder the messages that wait together on a "fifo" link.

    A frame groups its rows by channel, so messages on the channels A, B and A arrive as A, A and B. Only a node that takes one input in
    each tick can tell, because any other takes the whole frame at once.
    """
    space = search.packing.space
    if CHANNEL_ORDER in space.model.allow:
        return
    # The packing knows all queues, but perhaps some that no state has. So we unpack the states, which is slow, only to confirm a race.
    races = {queue: race for field in search.packing.queues for queue in field.codes if (race := _race_in(space, queue))}
    queues = (queue for state in search.states() for _, queue in space.network.slots(state.net)) if races else ()
    if race := next(filter(None, map(races.get, queues)), ""):
        message = f'the "fifo" network keeps an order that real nodes do not: a frame groups its rows by channel, so {race}'
        yield CHANNEL_ORDER, message, 'send both kinds of messages on one channel, or write network="bag"'


def _race_in(space: StateSpace, queue: Sequence[int]) -> str:
    """Return a phrase that says which message of a queue can overtake another, or "" if none can."""
    messages = [space.messages[no] for no in queue]
    channels = [channel for channel, _ in groupby(message.channel for message in messages)]
    for position, channel in enumerate(channels):
        if channel in channels[:position] and space.automata[messages[0].node].takes_one_input:
            return f"a row of {channel} can overtake one of {channels[position - 1]} on its way to {space.address_of(messages[0].node)}"
    return ""


def stateful_predicate_weaknesses(
    space: StateSpace, states: Sequence[State], final_states: Sequence[State]
) -> Iterator[tuple[str, str, str]]:
    """Yield a weakness for each `always` or `at_end` that has passed a complete search, but fails if we ask it again.

    A cache or a count of calls does no harm. So a variable that outlives a call is only a reason to ask again, and no weakness.
    """
    if STATEFUL_PREDICATE in space.model.allow:
        return
    for prop in space.model.properties:
        if prop.kind not in ("always", "at_end"):
            continue
        walk = Walk(QUICK_ITEMS)
        walk.add(prop.predicate)
        if (variable := state_in(walk)) and _fails_again(space, prop, states if prop.kind == "always" else final_states):
            message = f"{prop.title} keeps state in {variable}, and gives two answers for one state. The search has used only the first"
            yield STATEFUL_PREDICATE, message, "let it read only its view: use every_step, or keep the past in a table"


def _fails_again(space: StateSpace, prop: Property, states: Sequence[State]) -> bool:
    """Return whether a predicate is false in a sample of the states in which it was true."""
    reader = StateReader(space)
    limits = [limit for limit in space.model.properties if limit.kind == "within"]
    sample = (states[i] for i in range(0, len(states), max(1, len(states) // _REPEATED_STATES)))
    inside = (state for state in sample if all(limit.is_true(reader.view(state, limit.reads)) for limit in limits))
    try:
        return not all(prop.is_true(reader.view(state, prop.reads)) for state in inside)
    except BaseException as error:  # `pytest.fail` raises no Exception.
        if is_verdict(error):
            return True
        raise
