"""Finds a bound on the messages in flight that a single step exceeds by itself.

No run gets past such a step, however quiet the network is. So the search misses a whole part of the protocol, and not just its busy runs.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress

from bloompy.base.human_readable_text import counted, listed
from bloompy.testing.model_checker.checks.property_checker import PropertyChecker
from bloompy.testing.model_checker.description.callback_errors import CallbackError
from bloompy.testing.model_checker.description.model import CUT_BROADCASTS
from bloompy.testing.model_checker.description.network_models import Sent
from bloompy.testing.model_checker.semantics.local_state import TickTransition
from bloompy.testing.model_checker.semantics.state import State
from bloompy.testing.model_checker.semantics.state_space import StateSpace


def broadcasts(space: StateSpace) -> list[TickTransition]:
    """Return one of the steps so far for each different list of several messages that a node has sent, the longest first."""
    local_states = (local for automaton in space.automata for local in automaton.local_states)
    ticks = (tick for local in local_states for outcomes in local.transitions.values() for tick in outcomes if len(tick.messages) > 1)
    return sorted({(tick.node, tick.messages): tick for tick in ticks}.values(), key=lambda tick: -len(tick.messages))


def cut_broadcast_weaknesses(space: StateSpace, checker: PropertyChecker, start: State) -> Iterator[tuple[str, str, str]]:
    """Yield a weakness, as `vacuity.py` takes them, if a limit rejects the messages of one step together, but none of them alone.

    A limit that rejects a single message, such as one with a high ballot, isn't about their number. `start` is an initial state.
    """
    network = space.network

    def exceeded(sent: Sent) -> tuple[str, ...]:
        return checker.exceeded_limits(start._replace(net=network.add(network.empty, sent)))

    for tick in broadcasts(space) if checker.max_in_flight is not None or checker.channels_of_limits() else ():
        with suppress(CallbackError):  # A limit need not expect these messages beside the nodes' first rows.
            for name in exceeded(tick.sent):
                if not any(name in exceeded(network.encode(tick.node, [no])) for no in tick.messages):
                    channels = listed(dict.fromkeys(space.messages[no].channel for no in tick.messages))
                    sending = f"{space.address_of(tick.node)} sends {counted(len(tick.messages), 'message')} at once ({channels})"
                    message = f"the limit {name!r} cuts off every run in which {sending}, so the search never sees what follows"
                    yield CUT_BROADCASTS, message, f"raise the limit to at least {len(tick.messages)}"
                    return
