"""Explains an `always` that fails only because a node has not applied its pending changes yet.

A tick sends its messages at once, but its `<+`, `<-` and `<+-` show in the tables only from the next tick on. So another node can have
an acknowledgement while the table of the sender still lacks the row.
"""

from __future__ import annotations

from bloompy.base.human_readable_text import listed
from bloompy.testing.model_checker.checks.state_reader import CachedPredicate
from bloompy.testing.model_checker.description.callback_errors import CallbackError
from bloompy.testing.model_checker.semantics.state import Failure
from bloompy.testing.model_checker.semantics.state_space import StateSpace


def pending_change_notes(space: StateSpace, failure: Failure) -> list[str]:
    """Return a note if a failed `always` holds after each node with pending changes has run its next tick, and otherwise none."""
    prop = failure.violated
    if prop is None or prop.kind != "always" or failure.error is not None or space.model.atomic:
        return []
    state = failure.run.states[-1]
    addresses = []
    for automaton in space.automata:
        local = space.local(state, automaton.number)
        if local.up and local.program_state.has_pending:
            [tick, *_] = automaton.outcomes(local, ())
            state = state.with_node(automaton.number, tick.local, space.network.add(state.net, tick.sent))
            addresses.append(automaton.address)
    try:
        if not addresses or not CachedPredicate(space, prop)(state):
            return []
    except CallbackError:  # The search has not come to this state, so its error is not the failure.
        return []
    return [
        f"the tables of {listed(addresses)} do not show the pending changes of <+, <- and <+- yet, and the property holds once they do. "
        "If it is only meant for states without pending changes, write Model(atomic=True)"
    ]
