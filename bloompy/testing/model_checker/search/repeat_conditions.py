"""Quick tests for the runs in which a "set" stops repeating messages. `checks/owed_messages.py` explains the terms.

In most states, a message that could change something has not arrived yet, and so is still owed. The receiver's local state shows that:
if no way to this local state takes the message or passes a crash, no run can have settled it. That rules out nearly all states without
a look at the graph. If many states remain, for example because a server keeps no state, one pass over the graph finds the exact answer.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from functools import partial
from typing import NamedTuple

from bloompy.base.interrupts import stopping_point
from bloompy.base.memo_dict import Memo
from bloompy.testing.model_checker.checks.owed_messages import Messages, excused_by_crashes, sent_by, taken_by
from bloompy.testing.model_checker.search.loop_conditions import ALWAYS, LoopConditions, NodeConditions
from bloompy.testing.model_checker.search.move_tables import MoveTables
from bloompy.testing.model_checker.search.state_flags import flagged
from bloompy.testing.model_checker.search.state_graph import StateGraph
from bloompy.testing.model_checker.search.state_packing import SPECIAL

_STATES_PER_DOUBT = 30
"""A closer look at one state costs about as much as the pass over the graph does for this many."""

_MAX_CACHED_KEYS = 200_000

_STATES_PER_STOPPING_POINT = 1_024


class RepeatConditions(LoopConditions):
    """The conditions for the loops of a "set" that are fair if only the owed messages must arrive.

    Attributes:
        by_node: as in `LoopConditions`, but only for the messages that the node's own local state shows to be owed.
    """

    def __init__(self, graph: StateGraph) -> None:
        tables = graph.search.tables
        super().__init__(tables.packing)
        self._graph = graph
        self._doubts_left = len(graph.inside) // _STATES_PER_DOUBT
        self._always_owed: dict[int, Messages] | None = None  # By code. It is computed when no doubts are left.
        self._settled = [_possibly_settled(tables, node) for node in range(self._space.node_count)]
        self._if_owed = self.by_node  # The conditions that hold if every message must arrive.
        self._settled_bits = [Memo(partial(self._possibly_settled_bits, node)) for node in range(self._space.node_count)]
        self.by_node = [(mask, Memo(partial(self._surely_owed, node))) for node, (mask, _) in enumerate(self._if_owed)]

    def may_be_settled(self, code: int, messages: Messages) -> bool:
        """Return False only if every run to a state still owes one of some messages."""
        unexplained = messages
        for node, settled in enumerate(self._settled):
            unexplained &= ~settled[self._packing.local_of(node, code)]
        return not unexplained and not messages & self._owed_by_graph(code)

    def _owed_by_graph(self, code: int) -> Messages:
        """Return messages that every run to a state owes. Return none until enough states have been in doubt to pay for knowing them."""
        if self._always_owed is None:
            self._doubts_left -= 1
            if self._doubts_left >= 0:
                return 0
            self._always_owed = _always_owed(self._graph)
        return self._always_owed[code]

    def may_loop(self, code: int, changed_bits: int) -> bool:
        """Return False only if no fair run can stay in a strongly connected set of states, or in a part of it."""
        owed = code & self._packing.net_mask | ALWAYS
        leaves_for = 0
        replies: list[tuple[int, int]] = []
        for (mask, if_owed), settled_bits in zip(self._if_owed, self._settled_bits, strict=True):
            owed &= ~settled_bits[code & mask]
            if not changed_bits & mask:
                conditions = if_owed[code & mask]
                leaves_for |= conditions.leaves_for
                replies += conditions.replies
        if not _allows_owed(code, owed, leaves_for, replies):
            return False
        # In a larger set of states, a message may be owed in one state, and yet be silent in another part.
        return bool(changed_bits) or _allows_owed(code, owed | self._packing.net_codes[self._owed_by_graph(code)], leaves_for, replies)

    def _possibly_settled_bits(self, node: int, local_bits: int) -> int:
        settled = self._settled[node][self._packing.local_of(node, local_bits)]
        return sum(self._message_masks.get(no, 0) for no in self._space.network.in_flight(settled))

    def _surely_owed(self, node: int, local_bits: int) -> NodeConditions:
        _, if_owed = self._if_owed[node]
        conditions = if_owed[local_bits]
        owed = ~self._settled_bits[node][local_bits]
        return NodeConditions(conditions.leaves_for & owed, replies=tuple(reply for reply in conditions.replies if reply[0] & owed))


def _allows_owed(code: int, owed: int, leaves_for: int, replies: Sequence[tuple[int, int]]) -> bool:
    """Return whether some nodes can keep their local states while the messages with the bits `owed` arrive. See `NodeConditions`."""
    # A timer or an owed message may send further messages each time, which are then owed again and again.
    while not owed & leaves_for:
        resent = 0
        for trigger, sent in replies:
            if owed & trigger:
                resent |= sent
        if not resent & ~owed:
            return True
        if resent & ~code:  # No loop can take a new message out of the set again.
            return False
        owed |= resent
    return False


def _possibly_settled(tables: MoveTables, node: int) -> list[Messages]:
    """Return for each local state of a node the messages that some way to it has delivered, or may have lost in a crash."""
    packing = tables.packing
    space = packing.space
    local_states = space.automata[node].local_states
    assert tables.lanes is not None
    taken_between: defaultdict[int, defaultdict[int, Messages]] = defaultdict(lambda: defaultdict(int))  # By two local states.
    for key, steps in tables.lanes.steps[node].items():
        taken_to = taken_between[packing.local_of(node, key)]
        for step in steps:
            # A message that the network has lost is not in the set, unless a later send has made it owed again.
            if step.put != SPECIAL and step.action.kind != "drop":
                taken_to[packing.local_of(node, key + step.add)] |= taken_by(step.action)
    for local in local_states:
        if local.later is not None:
            taken_between[local.no].setdefault(local.later, 0)
    all_messages = sum(1 << message.no for message in space.messages if message.node == node)
    settled = [all_messages if local.accepts and not local.up else 0 for local in local_states]
    queue = dict.fromkeys(sorted(taken_between, reverse=True))
    while queue:
        before, _ = queue.popitem()
        for after, taken in taken_between[before].items():
            if (settled[before] | taken) & ~settled[after]:
                settled[after] |= settled[before] | taken
                queue[after] = None
    return settled


# -- the exact answer


class _Effects(NamedTuple):
    """What the steps of one actor do to the owed messages, in all states with the same key.

    Attributes:
        idly_taken: the messages whose delivery neither changes nor sends anything.
        moves: for each other step, the `add` and `put` of its move, the messages that it does not take, and those that it sends.
    """

    idly_taken: Messages
    moves: list[tuple[int, int, Messages, Messages]]


def _always_owed(graph: StateGraph) -> dict[int, Messages]:
    """Return the messages that every run to a state owes, by the code of the state. This takes a few passes over all steps.

    This is a dataflow analysis, like that of available expressions in a compiler. It is exact for each single message. But two messages
    that can each be settled may need different runs, so only `settling_runs.py` can tell whether one run settles both.
    """
    search = graph.search
    packing = search.packing
    space = packing.space
    actors = [(packing.masks[actor], Memo(partial(_effects, search.tables, actor), _MAX_CACHED_KEYS)) for actor in range(space.actor_count)]
    codes = graph.codes
    owed = dict.fromkeys(codes, -1)  # All bits are set until a run has reached the state.
    changed = set(codes[: search.initial_count])
    for code in changed:
        owed[code] = packing.unpack(code).net
    inside_codes = [codes[index] for index in flagged(graph.inside)]
    while not changed.isdisjoint(inside_codes):
        # Most steps lead to a later state, so one pass in the order of the search does most of the work.
        for position, code in enumerate(inside_codes):
            if not position % _STATES_PER_STOPPING_POINT:
                stopping_point()
            if code not in changed:
                continue
            changed.remove(code)
            effects = [by_key[code & mask] for mask, by_key in actors]
            before = owed[code] & ~excused_by_crashes(space, packing.unpack(code)) if space.model.crashes else owed[code]
            for idly_taken, _ in effects:
                before &= ~idly_taken
            owed[code] = before
            for _, moves in effects:
                for add, put, kept, sent in moves:
                    successor = (code + add) | put
                    known = owed[successor]
                    if (fewer := known & (before & kept | sent)) != known:
                        owed[successor] = fewer
                        changed.add(successor)
    return owed


def _effects(tables: MoveTables, actor: int, key: int) -> _Effects:
    idly_taken = 0
    moves: dict[tuple[int, int, Messages, Messages], None] = {}
    for action, add, put in tables.labelled_by_actor[actor][key]:
        sent = sent_by(tables.packing.space, action)
        if add or put or sent:
            moves[add, put, ~taken_by(action), sent] = None
        else:
            idly_taken |= taken_by(action)
    return _Effects(idly_taken, list(moves))
