"""Says what a "set" network owes to a run: one delivery of each message after its last send, and no more.

A "set" keeps every message, so that it *may* arrive again at any time. A protocol must not rely on that, because a real network repeats
a message only by accident. We therefore call a message *owed* from each send until it arrives, or until its receiver is down and so may
lose it. A fair run delivers the owed messages, and may leave all others *silent*: never sent again, and never delivered again.

A state does not record which messages are owed, since that would multiply the states. This module computes them for a given run, and
`search/settling_runs.py` looks for a run that owes none of some messages. A set of messages is a bit mask, as in `SetNetwork`.
"""

from __future__ import annotations

from collections.abc import Collection, Hashable, Iterator, Sequence
from functools import partial

from bloompy.base.human_readable_text import listed
from bloompy.testing.model_checker.checks.fairness import Fairness
from bloompy.testing.model_checker.semantics.state import FAULTS, Action, Run, State
from bloompy.testing.model_checker.semantics.state_space import StateSpace

type Messages = int
"""A set of messages. The bit `1 << no` stands for the message with the number `no`."""


def taken_by(action: Action) -> Messages:
    """Return the messages that a step delivers or loses."""
    messages = 0
    for no in action.stimuli:
        if no >= 0:  # Negative numbers are inputs and timers.
            messages |= 1 << no
    return messages


def sent_by(space: StateSpace, action: Action) -> Messages:
    """Return the messages that leave their sender in a step."""
    if action.outcome is None:
        return 0
    return sum(1 << no for no in action.outcome.messages if space.messages[no].node not in action.unreached)


def messages_to(space: StateSpace, state: State, nodes: Collection[int]) -> Messages:
    """Return the messages of a state that are addressed to some nodes."""
    return sum(1 << no for node in nodes for no, _ in space.network.arrivals(state.net, node))


def excused_by_crashes(space: StateSpace, state: State) -> Messages:
    """Return the messages to the nodes that have crashed. Those to a node that has yet to start wait for it, and so stay owed."""
    local_states = (space.local(state, node) for node in range(space.node_count))
    return messages_to(space, state, [node for node, local in enumerate(local_states) if local.accepts and not local.up])


def owed_after(space: StateSpace, run: Run) -> Messages:
    """Return the messages that the network still owes at the end of a run in which no tick fails."""
    start, *later_states = run.states
    owed: Messages = start.net & ~excused_by_crashes(space, start)
    for (action, _), state in zip(run.steps, later_states, strict=True):
        owed = (owed & ~taken_by(action) | sent_by(space, action)) & ~excused_by_crashes(space, state)
    return owed


def silent_at_end[S: Hashable](space: StateSpace, member: S, steps: Sequence[tuple[Action, S | None]]) -> Messages | None:
    """Return the messages that must stay silent for a run to end in a state. Return None if more than their repeats could change it.

    Args:
        space: the state space.
        member: the state, or its code.
        steps: the action of every step from the state, and the state or code after it.
    """
    silent: Messages = 0
    # A step that changes nothing counts too if it sends a silent message, because that message would be owed again.
    while disturbing := [
        action
        for action, target in steps
        if action.kind not in FAULTS and not taken_by(action) & silent and (target != member or sent_by(space, action) & silent)
    ]:
        # Single messages come first, since each of them also rules out all batches that contain it.
        messages = taken_by(min(disturbing, key=lambda action: len(action.stimuli)))
        if not messages:
            return None
        silent |= messages
    return silent


def with_silence[S: Hashable](fairness: Fairness[S], silent: Messages) -> Fairness[S]:
    """Return the fairness of the runs in which some messages are neither sent nor delivered.

    A step that sends such a message leads nowhere, but is still demanded. So no fair run keeps a message silent that a timer resends.
    """

    def steps_from(member: S) -> list[tuple[Action, S | None]]:
        steps = [step for step in fairness.steps_from(member) if not taken_by(step[0]) & silent]
        return [(action, None if sent_by(fairness.space, action) & silent else target) for action, target in steps]

    return fairness.with_steps(steps_from, silent=silent)


def parts_with_silence[S: Hashable](
    fairness: Fairness[S], members: Collection[S], silent: Messages = 0
) -> Iterator[tuple[Collection[S], Messages]]:
    """Yield the largest parts of some states in which a run can stay fairly, each with the messages that it must leave silent for that.

    A smaller part needs at least the same messages to be silent, so it is no easier to reach.

    Args:
        fairness: the fairness that demands every message of the "set".
        members: states that are strongly connected without the steps that send or deliver `silent`. They should have a quick `in`.
        silent: the messages that are already known to be silent in these states.
    """
    space = fairness.space
    quiet = with_silence(fairness, silent)
    # Only a fault can take a message out of a "set" or stop a node, and faults have a limit. So all members agree in these respects.
    state = fairness.state_of(next(iter(members)))
    addressed_to = partial(messages_to, space, state)
    undelivered = addressed_to([node for node in range(space.node_count) if space.local(state, node).up])
    for member in members:
        for action, target in quiet.steps_from(member):
            if target in members:
                undelivered &= ~taken_by(action)
    # A repeat that wakes a node lets it notice a deadline, so that node sleeps only if all its messages are silent.
    needed = undelivered if undelivered != silent else silent | addressed_to(quiet.woken_nodes(members))
    if needed == silent:
        yield from ((part, silent) for part in quiet.fair_parts(members))
    else:
        for part in with_silence(fairness, needed).components(members):
            yield from parts_with_silence(fairness, part, needed)


def silence_note(space: StateSpace, silent: Messages) -> str:
    """Return the note for a run that fails because these messages stay silent."""
    channels = listed(sorted({space.messages[no].channel for no in space.network.in_flight(silent)}), "or")
    return f'the run could go on if {channels} arrived again, but no node resends it. A "set" network may repeat a message, but need not'
