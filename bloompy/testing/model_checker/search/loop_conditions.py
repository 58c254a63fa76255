"""Quick tests that every fair loop passes. They spare `checks/fairness.py` nearly all states, but never decide that a loop is fair.

The tests look only at which bits of the codes change along the loop. For example, a fair loop cannot keep a message in a "bag" untouched.
And it cannot keep a node in one local state if a timer must fire there, and every tick for this timer leads to another local state.
"""

from __future__ import annotations

from collections import defaultdict
from functools import partial
from typing import NamedTuple

from bloompy.base.memo_dict import Memo
from bloompy.testing.model_checker.description.stimuli import TimerFiring
from bloompy.testing.model_checker.search.state_packing import SPECIAL, StatePacking
from bloompy.testing.model_checker.semantics.local_state import LocalState, TickTransition
from bloompy.testing.model_checker.semantics.message_delays import DelayedNetwork

ALWAYS = SPECIAL
"""In the masks of `NodeConditions`, this bit stands for a condition that applies whatever the other parts of the state are."""

type _StayingTicks = dict[int | None, list[TickTransition]]


class NodeConditions(NamedTuple):
    """What must change in a fair loop that has a state with a certain local state of one node.

    Attributes:
        leaves_for: if the state has one of these bits, the local state must change. They are messages of a "set", or `ALWAYS`.
        takes: the bits of the counters and queues that must change unless they are empty.
        sends: `ALWAYS` if the node keeps adding copies to a "bag" or "fifo" as long as its local state stays. Otherwise 0.
        replies: pairs of masks for a "set". If the state has the bit of the first, but not all of the second, the local state must change.
            Otherwise the node would add these messages, and no loop can take them out again.
    """

    leaves_for: int = 0
    takes: int = 0
    sends: int = 0
    replies: tuple[tuple[int, int], ...] = ()

    @property
    def restless_bits(self) -> int:
        """A fair run cannot rest in a state that has one of these bits, or in any state if they include `ALWAYS`."""
        return self.leaves_for | self.takes | self.sends


class LoopConditions:
    """The conditions for the fair loops of a search.

    Attributes:
        by_node: for each node, the mask of its local state, and its `NodeConditions` by the bits under this mask.
    """

    def __init__(self, packing: StatePacking) -> None:
        self._packing = packing
        self._space = space = packing.space
        masks = packing.part_masks()
        self.by_node = [(masks["node", node], Memo(partial(self._conditions, node))) for node in range(space.node_count)]
        self._slot_masks = [mask for (kind, _), mask in masks.items() if kind == "slot"]
        self._incoming_masks: defaultdict[int, int] = defaultdict(int)  # By the number of the receiver.
        self._message_masks: dict[int | None, int] = {}  # By the number of the message. Only a "set" needs them.
        for (kind, slot), mask in masks.items():
            if kind == "slot":
                info = space.network.slot_info(slot)
                self._incoming_masks[info.receiver] |= mask
                if info.message is not None:
                    self._message_masks[info.message] = mask
        self._changed_slots = Memo(self._whole_slots)

    def may_loop(self, code: int, changed_bits: int) -> bool:
        """Return False only if no fair run can stay in a strongly connected set of states.

        Args:
            code: the code of one of the states. Faults have a limit, so the same nodes are up in all of them.
            changed_bits: the bits in which the codes of the states differ. They are 0 for a single state, in which a run would rest.
        """
        changed_slots = self._changed_slots[changed_bits & self._packing.net_mask]
        constant_bits = (code & ~changed_slots) | ALWAYS
        for mask, conditions in self.by_node:
            leaves_for, takes, sends, replies = conditions[code & mask]
            if constant_bits & takes:
                return False
            if changed_bits & mask:
                continue
            if constant_bits & leaves_for or (sends and not changed_slots):
                return False
            if replies and any(constant_bits & trigger and sent & ~code for trigger, sent in replies):
                return False
        return True

    def _whole_slots(self, net_bits: int) -> int:
        """Return all bits of the slots that have one of these bits."""
        if net_bits and isinstance(self._space.network, DelayedNetwork):
            return self._packing.net_mask  # A step of time can put an equal message into the slot that another one leaves.
        return sum(mask for mask in self._slot_masks if mask & net_bits)

    def _conditions(self, node: int, local_bits: int) -> NodeConditions:
        space = self._space
        automaton = space.automata[node]
        local = space.local(self._packing.unpack(local_bits), node)
        waits_for_time = automaton.timers is not None and local.later != local.no
        if not local.up:
            must_restart = local.accepts and space.model.members[node].restarts
            return NodeConditions(leaves_for=ALWAYS if waits_for_time or must_restart else 0)
        staying = _staying_ticks(local)
        demanded: list[int | None] = [no for (no,) in automaton.enabled_inputs(local) if type(automaton.inputs[-1 - no]) is TimerFiring]
        if local.busy:
            demanded.append(None)
        leaves_for = ALWAYS if waits_for_time or any(no in staying and not staying[no] for no in demanded) else 0
        if space.network.keeps_delivered:
            return self._conditions_in_set(leaves_for, demanded, staying)
        adds_copy = space.network.counts_copies
        keeps_sending = any(no in staying and all(any(map(adds_copy, tick.messages)) for tick in staying[no]) for no in demanded)
        return NodeConditions(leaves_for, self._incoming_masks[node], ALWAYS if keeps_sending else 0)

    def _conditions_in_set(self, leaves_for: int, demanded: list[int | None], staying: _StayingTicks) -> NodeConditions:
        """Return the conditions of a running node in a "set" network. `demanded` has its timers, and None for pending work."""
        masks = self._message_masks
        replies = []
        for no, ticks in staying.items():
            trigger = ALWAYS if no in demanded else masks.get(no, 0)
            if not ticks:
                leaves_for |= trigger
            elif sent_by_all := set.intersection(*(set(tick.messages) for tick in ticks)):
                replies.append((trigger, sum(masks.get(message, 0) for message in sent_by_all)))
        return NodeConditions(leaves_for, replies=tuple(replies))


def _staying_ticks(local: LocalState) -> _StayingTicks:
    """Return for each stimulus the ticks that take it and lead back to the same local state. The key None has all such ticks.

    The search has evaluated every tick that its expanded states can take in this local state.
    A stimulus that no tick takes has no key.
    """
    staying: _StayingTicks = {}
    for stimuli, outcomes in local.transitions.items():
        ticks = [tick for tick in outcomes if tick.local == local.no]
        for no in (None, *stimuli):
            staying.setdefault(no, []).extend(ticks)
    return staying
