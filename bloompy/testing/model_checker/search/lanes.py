"""Splits the steps of an actor into *lanes*, and caches the steps of each lane as arithmetic on codes.

With `batch=1`, a step takes at most one message, and does not depend on the other messages that wait for the node. So a node has a lane
for each *source*: a "fifo" link, or all copies of one message. One more lane has the steps that take no message. A lane depends on only a
few fields of a code, so it has about as many keys as it has ticks. A node as a whole has a key for each combination of waiting messages.

With larger batches or group commits, a step depends on all waiting messages, so a node has a single lane. So has time.
`StateSpace` remains the only place that knows what a step means.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterator
from functools import partial
from typing import NamedTuple

from bloompy.base.memo_dict import Memo
from bloompy.testing.model_checker.search.edits import Edit, Edits
from bloompy.testing.model_checker.search.state_packing import SPECIAL, Source, StatePacking
from bloompy.testing.model_checker.semantics.message_delays import DelayedNetwork
from bloompy.testing.model_checker.semantics.state import CRASHES, Action, State

_KINDS_BEFORE_CRASHES = ("tick", "start", "drop", "duplicate")
_KINDS_AFTER_CRASHES = ("lost", "timeout", "elapse")


class LaneStep(NamedTuple):
    """A step that leads from `code` to `(code + add + edited) | put`, where `edited` is what its edits add.

    Attributes:
        rank: sorting the steps of a node's lanes by this number gives them the order that they have in `StateSpace.steps_of`.
        add: changes the actor's own fields, and increases the counters of a "bag".
        put: sets the bits of the messages that the step sends into a "set". It is `SPECIAL` for a tick that raises an error.
        edits: the changes that depend on further bits.
        action: the event of the step.
    """

    rank: int
    add: int
    put: int
    edits: tuple[Edit, ...]
    action: Action


class Lanes:
    """The steps of all lanes. They are computed on first use.

    Attributes:
        edits: the edits of these steps.
        are_split: whether nodes have a lane for each source.
        steps: for each actor, the steps of its lanes by key. The bits of a key also tell to which lane it belongs.
        key_count: for how many keys the nodes' steps have been computed so far.
    """

    def __init__(self, packing: StatePacking) -> None:
        self._packing = packing
        self._space = space = packing.space
        self.edits = Edits(packing)
        self.are_split = space.model.batch == 1 and not space.group_committers
        self.steps: list[Memo[int, tuple[LaneStep, ...]]] = [Memo(partial(self._of_node, node)) for node in range(space.node_count)]
        if space.timing is not None:
            self.steps.append(Memo(self._of_time))
        self.key_count = 0
        self._age_count = len(space.network.empty) if isinstance(space.network, DelayedNetwork) else 1

    def own_mask(self, actor: int) -> int:
        """Return the bits that the keys of all lanes of an actor have. A state's key in the lane without a source has only these."""
        part_bits = self._packing.part_bits
        if actor == self._space.node_count:
            return part_bits["clocks"]
        return part_bits["node", actor] | part_bits["budget"] if self.are_split else self._packing.masks[actor]

    def source_masks(self, actor: int) -> list[int]:
        """Return the bits that the key of each lane with a source has beside `own_mask`, in the order of the sources."""
        part_bits = self._packing.part_bits
        return [part_bits["offer", source] for source in sorted(self._packing.sources[actor])] if self.are_split else []

    def keys_of(self, actor: int, code: int) -> list[int]:
        """Return the keys of a state in those lanes of an actor that have steps, in the order in which a node looks at its messages."""
        own_key = code & self.own_mask(actor)
        if not self.are_split:
            return [own_key]
        packing = self._packing
        part_bits = packing.part_bits
        offers: list[tuple[int, Source, int]] = []
        bits = code & part_bits["offers", actor]
        while bits:
            source = packing.sources_by_bit[bits.bit_length()]
            offer = bits & part_bits["offer", source]
            offers.append((self._youth(offer), source, own_key | offer))
            bits -= offer
        offers.sort()
        return [own_key, *[key for _, _, key in offers]]

    def _youth(self, bits: int) -> int:
        """Return by how many steps the oldest message among some bits is younger than a message can be. A node takes old ones first."""
        youth = self._age_count - 1
        for age in range(1, self._age_count):
            if bits & self._packing.part_bits["age", age]:
                youth = self._age_count - 1 - age
        return youth

    def _of_time(self, key: int) -> tuple[LaneStep, ...]:
        clocks = self._packing.clocks_field
        return tuple(
            LaneStep(0, clocks.codes[later] - key, 0, self.edits.of_time(nodes, action.moves_slowest), action)
            for action, nodes, later in self._space.clock_steps(clocks.values[key])
        )

    def _of_node(self, node: int, key: int) -> tuple[LaneStep, ...]:
        """Ask the state space for the steps of a node in a state that has only the fields of a key, and keep those of the key's lane."""
        self.key_count += 1
        packing = self._packing
        before = packing.unpack(key)
        offer = key & packing.net_mask if self.are_split else 0
        youth = self._youth(offer) + 1 if offer else 0
        steps = []
        for action, after in self._space.steps_of(before, node, only_messages=bool(offer)):
            rank = self._phase(action, before, after) * (self._age_count + 1) + youth if self.are_split else 0
            if after is before:
                steps.append(LaneStep(rank, 0, 0, (), action))
            elif after is None:
                steps.append(LaneStep(rank, 0, SPECIAL, (), action))
            else:
                edits = tuple(self._edits_between(node, before, after)) if self.are_split else ()
                if edits:
                    after = after._replace(net=before.net if self._space.model.network == "fifo" else after.net, history=before.history)
                code = packing.pack(after)
                put = code & packing.set_bits & ~key
                steps.append(LaneStep(rank, code - put - key, put, edits, action))
        return tuple(steps)

    def _edits_between(self, node: int, before: State, after: State) -> Iterator[Edit]:
        """Yield the edits of a step. In `before`, the history is empty, and so is each queue, except for the message of the lane."""
        space = self._space
        if after.history != before.history:
            yield self.edits.of_history(space.history_events(node, before, after))
        if space.model.network == "fifo":
            old_queues: dict[Hashable, tuple[int, ...]] = dict(space.network.slots(before.net))
            new_queues: dict[Hashable, tuple[int, ...]] = dict(space.network.slots(after.net))
            # No link leads from a node to itself, so a step never takes from a queue to which it appends.
            yield from (self.edits.of_queue(slot, 1, ()) for slot in old_queues if slot not in new_queues)
            yield from (self.edits.of_queue(slot, 0, queue) for slot, queue in new_queues.items() if slot not in old_queues)

    def _phase(self, action: Action, before: State, after: State | None) -> int:
        """Return the position of a step's kind among those of `StateSpace.steps_of`. Each counter of crashes has two positions."""
        if action.kind in _KINDS_BEFORE_CRASHES:
            return _KINDS_BEFORE_CRASHES.index(action.kind)
        crash_counters = range(CRASHES, len(before.budget))
        if action.kind in _KINDS_AFTER_CRASHES:
            return len(_KINDS_BEFORE_CRASHES) + 2 * len(crash_counters) + _KINDS_AFTER_CRASHES.index(action.kind)
        assert after is not None
        spent = next((index for index in crash_counters if after.budget[index] != before.budget[index]), CRASHES)
        return len(_KINDS_BEFORE_CRASHES) + 2 * (spent - CRASHES) + bool(action.copies)
