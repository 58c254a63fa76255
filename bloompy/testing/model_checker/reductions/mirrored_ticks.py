"""Repeats the ticks of a search with the interchangeable nodes renamed, and checks that the results differ only in those names.

The *mirror image* of a node's life is the life of the renamed node, which gets the renamed messages. We do not build its states and
messages by renaming. We run its ticks, and pair their results with the original ones. So a name may also be inside a text or a lattice.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Iterator, Mapping
from typing import Any

from bloompy.base.memo_dict import Memo
from bloompy.engine.rows.tick_types import PlainRow
from bloompy.runtime.recording.trace_events import shown
from bloompy.runtime.transports.value_forms import form_of
from bloompy.testing.model_checker.description.stimuli import Stimuli
from bloompy.testing.model_checker.reductions.node_permutations import NodePermutation
from bloompy.testing.model_checker.reductions.state_facts import SCALAR_TYPES, searchable_text
from bloompy.testing.model_checker.semantics.local_state import LocalState, TickTransition
from bloompy.testing.model_checker.semantics.message_delays import DelayedNetwork
from bloompy.testing.model_checker.semantics.node_automaton import NodeAutomaton
from bloompy.testing.model_checker.semantics.state import State
from bloompy.testing.model_checker.semantics.state_space import StateSpace

_WORK_PER_TICK = 5
"""Evaluating a tick takes about as long as comparing this many."""


class Asymmetry(Exception):
    """A step and its mirror image have different results. The text says which step."""


class _Outlines:
    """Describes local states and messages after a renaming, but only in what any right program must rename exactly.

    A program may build a text from a name, or sort several names into one value. So an outline leaves out names inside texts and
    objects, and the order within a value.
    """

    def __init__(self, space: StateSpace, new_addresses: Mapping[str, str]) -> None:
        self._space = space
        self._new_addresses = new_addresses
        self._longest_first = sorted(new_addresses, key=len, reverse=True)
        # Each key has the rows, and then their forms.
        self._rows: Memo[tuple[PlainRow, Hashable], Hashable] = Memo(lambda key: tuple(map(self._of_value, key[0])))
        self._collections: Memo[tuple[frozenset[PlainRow], Hashable], Hashable] = Memo(lambda key: self._of_rows(*key))
        self.of_message = Memo(self._of_message).__getitem__

    def of_local(self, automaton: NodeAutomaton, local: LocalState) -> Hashable:
        """Return the outline of a local state."""
        inputs = automaton.enabled_inputs(local) if local.up else None
        # Each node numbers the forms of its own rows.
        forms = {name: (automaton.number, numbers) for name, numbers in local.program_state.forms.items()}
        return local.busy, inputs, frozenset([(name, self._collections[rows, forms.get(name)]) for name, rows in local.rows.items()])

    def _of_rows(self, rows: frozenset[PlainRow], forms: Hashable) -> Hashable:
        return frozenset([self._rows[row, forms and form_of(tuple(row))] for row in rows])

    def _of_message(self, no: int) -> Hashable:
        """Return the outline of a message."""
        message = self._space.messages[no]
        return self._of_value(self._space.address_of(message.node)), message.channel, self._rows[message.row, form_of(message.row)]

    def of_tick(self, automaton: NodeAutomaton, tick: TickTransition) -> Hashable:
        """Return the outline of a tick's result."""
        messages = frozenset(Counter(map(self.of_message, tick.messages)).items())
        return type(tick.error).__name__, self.of_local(automaton, automaton.local_states[tick.local]), messages

    def _of_value(self, value: Any) -> Any:
        if isinstance(value, str):
            if value in self._new_addresses:
                return self._new_addresses[value]
            for address in self._longest_first:
                value = value.replace(address, "\0")
            return value
        if isinstance(value, tuple | frozenset):
            return frozenset(map(self._of_value, value))
        if isinstance(value, SCALAR_TYPES) or not any(address in searchable_text(value) for address in self._new_addresses):
            return value, form_of(value)
        return type(value)


class Mirror:
    """The mirror images under one renaming, as far as `extend` has found them.

    Args:
        space: the state space, with the ticks that a search has evaluated.
        renaming: the renaming.
        max_work: `extend` compares about this many ticks in all. A tick that it must evaluate first counts as several.
    """

    def __init__(self, space: StateSpace, renaming: NodePermutation, max_work: float) -> None:
        self._space = space
        self._targets = renaming.targets
        self._remaining_work = max_work
        self._renamed = _Outlines(space, renaming.new_addresses)
        self._unchanged = _Outlines(space, {address: address for address in renaming.new_addresses})
        self._locals: dict[tuple[int, int], int] = {}  # The image of each local state, by its node and number.
        self._paired: list[tuple[int, int]] = []  # The same keys, in a list that can grow during a loop.
        self._messages: dict[int, int] = {}
        self._compared: set[tuple[int, int, Stimuli | str]] = set()
        for automaton in space.automata:
            self._pair(automaton.number, automaton.unstarted, space.automata[self._targets[automaton.number]].unstarted)

    def extend(self) -> bool:
        """Compare the known steps with their mirror images, nearest first. Return whether there was a new one, so that more may follow.

        Raises:
            Asymmetry: a step and its image differ.
        """
        compared_count = len(self._compared)
        for node, local_no in self._paired:
            if self._remaining_work <= 0:
                break
            automaton = self._space.automata[node]
            other = self._space.automata[self._targets[node]]
            local = automaton.local_states[local_no]
            image = other.local_states[self._locals[node, local_no]]
            for stimuli in list(local.transitions):
                if (node, local_no, stimuli) not in self._compared and all(no < 0 or no in self._messages for no in stimuli):
                    self._compared.add((node, local_no, stimuli))
                    self._compare_ticks(automaton, local, other, image, stimuli)
            for event, after, image_after in self._steps_without_ticks(automaton, local, other, image):
                self._compared.add((node, local_no, event))
                outline = self._renamed.of_local(automaton, automaton.local_states[after])
                if outline != self._unchanged.of_local(other, other.local_states[image_after]):
                    raise self._asymmetry(automaton, event)
                self._pair(node, after, image_after)
        return len(self._compared) > compared_count

    def _steps_without_ticks(
        self, automaton: NodeAutomaton, local: LocalState, other: NodeAutomaton, image: LocalState
    ) -> Iterator[tuple[str, int, int]]:
        """Yield each such step that is not compared yet: a text, and the numbers of the local states after the step and after its image."""

        def is_new(event: str) -> bool:
            return (automaton.number, local.no, event) not in self._compared

        if local.later is not None and is_new("a step of time"):
            yield "a step of time", local.later, other.later(image)
        if local.up and is_new("a crash") and self._space.may_crash(automaton.number, self._space.initial_budget):
            yield "a crash", automaton.crashed(local), other.crashed(image)
        if (
            is_new("a timeout")
            and (after := automaton.timed_out(local)) is not None
            and (image_after := other.timed_out(image)) is not None
        ):
            yield "a timeout", after, image_after

    def _compare_ticks(
        self, automaton: NodeAutomaton, local: LocalState, other: NodeAutomaton, image: LocalState, stimuli: Stimuli
    ) -> None:
        """Compare a tick with its image, and pair the local states and messages that both lead to."""
        image_stimuli = tuple([no if no < 0 else self._messages[no] for no in stimuli])
        self._remaining_work -= 1 if image_stimuli in image.transitions else _WORK_PER_TICK
        ticks = {self._renamed.of_tick(automaton, tick): tick for tick in local.transitions[stimuli]}
        image_ticks = {self._unchanged.of_tick(other, tick): tick for tick in other.outcomes(image, image_stimuli)}
        if ticks.keys() != image_ticks.keys():
            texts = [str(automaton.inputs[-1 - no]) if no < 0 else self._message_text(no) for no in stimuli]
            raise self._asymmetry(automaton, f"a tick for {' and '.join(texts)}" if texts else "a tick without a message")
        if len(ticks) < len(local.transitions[stimuli]) and len(ticks) < len({tick.local for tick in local.transitions[stimuli]}):
            # Several results have one outline. They come in the order of the draws, which is the same for the image.
            pairs = list(zip(local.transitions[stimuli], image.transitions[image_stimuli], strict=False))
            pairs = [pair for pair in pairs if self._renamed.of_tick(automaton, pair[0]) == self._unchanged.of_tick(other, pair[1])]
        else:
            pairs = [(tick, image_ticks[outline]) for outline, tick in ticks.items()]
        for tick, image_tick in pairs:
            if tick.error is not None:
                self._pair(automaton.number, automaton.without_inputs(local, stimuli), other.without_inputs(image, image_stimuli))
            self._pair(automaton.number, tick.local, image_tick.local)
            for no in set(tick.messages) - self._messages.keys():
                candidates = {sent for sent in image_tick.messages if self._unchanged.of_message(sent) == self._renamed.of_message(no)}
                if len(candidates) == 1:
                    [self._messages[no]] = candidates

    def _pair(self, node: int, local_no: int, image_no: int) -> None:
        if (node, local_no) not in self._locals:
            self._locals[node, local_no] = image_no
            self._paired.append((node, local_no))

    def _message_text(self, no: int) -> str:
        return f"{self._space.messages[no].channel} {shown(self._space.messages[no].row)}"

    def _asymmetry(self, automaton: NodeAutomaton, event: str) -> Asymmetry:
        other = self._space.automata[self._targets[automaton.number]]
        if other is automaton:
            return Asymmetry(f"in {event}, {automaton.address} treats them differently")
        return Asymmetry(f"in {event}, {automaton.address} does something else than {other.address} does in its place")

    def image_of(self, state: State) -> State | None:
        """Return the mirror image of a state. Return None if the image of one of its local states or messages is not known."""
        space = self._space
        sources = sorted(range(space.node_count), key=self._targets.__getitem__)
        try:
            local_numbers = tuple([self._locals[node, state.locals[node]] for node in sources])
            slots = [self._image_of_slot(slot, content) for slot, content in space.network.slots(state.net)]
        except KeyError:
            return None
        clocks = tuple([state.clocks[node] for node in sources]) if state.clocks else ()
        return state._replace(locals=local_numbers, net=space.network.from_slots(slots), clocks=clocks)

    def _image_of_slot(self, slot: Any, content: Any) -> tuple[Any, Any]:
        network = self._space.network
        info = network.slot_info(slot)
        if info.message is not None:
            image_slot = self._messages[info.message]
        else:
            assert info.sender is not None
            content = tuple([self._messages[no] for no in content])
            [(image_slot, _)] = network.encode(self._targets[info.sender], content)
        return (info.age, image_slot) if isinstance(network, DelayedNetwork) else image_slot, content
