"""The steps of one node in a lazy search.

A *place* is a local state together with the messages in flight to that node. A step is *silent* if it sends nothing, spends no fault, adds
nothing to the history, and changes nothing that a property reads. Otherwise it is *loud*. A *bundle* is any number of silent steps, and
then a loud one. We skip a bundle if another one with the same effects reaches its place by further silent steps. For a node that counts
votes, the bundles that remain are the minimal quorums.

This loses nothing, because **each state of the model is a state of the lazy search followed by silent steps**. That is true at the start,
and a silent step keeps it true. If a node takes a loud step, then that step and the node's silent steps before it are a bundle, for which
we have kept an equivalent. The silent steps of the other nodes are still possible afterwards: the bundle has only added messages and spent
faults, and in a "bag" or a "set" neither takes a silent step away.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable
from typing import NamedTuple

from bloompy.base.memo_dict import Memo
from bloompy.testing.model_checker.checks.fairness import must_arrive
from bloompy.testing.model_checker.checks.state_reader import ReadSet
from bloompy.testing.model_checker.description.network_models import Net
from bloompy.testing.model_checker.search.lazy.relays import Relays
from bloompy.testing.model_checker.semantics.client_operations import HistoryEvent
from bloompy.testing.model_checker.semantics.intakes import Intake
from bloompy.testing.model_checker.semantics.state import Action, State
from bloompy.testing.model_checker.semantics.state_space import StateSpace

_MAX_CACHED_PLACES = 300_000

type Place = tuple[int, Net]
"""The number of a local state, and the messages in flight to its node."""

type Budget = tuple[int, ...]


class NoProof(Exception):
    """The lazy search can't prove the model. Either something is wrong with the model, or the search doesn't apply to it."""


class NotARelay(Exception):
    """A step has shown that the offers don't stand for their inputs."""


class Effects(NamedTuple):
    """What a loud step does beyond its node.

    Attributes:
        sent: the messages to the other nodes, in ascending order.
        budget: the faults that may still happen afterwards.
        events: what it adds to the history.
    """

    sent: tuple[int, ...]
    budget: Budget
    events: tuple[HistoryEvent, ...]


class _Steps(NamedTuple):
    """The steps from a place. `may_rest` says whether a fair run need not take any of them."""

    silent: list[Place]
    loud: list[tuple[Place, Effects]]
    may_rest: bool


class Bundles(NamedTuple):
    """The bundles that we keep for a place. `may_rest` says whether silent steps can lead to a place where nothing has to happen."""

    kept: list[tuple[Place, Effects]]
    may_rest: bool


class LazyNode:
    """Computes the bundles of one node.

    Args:
        space: the state space.
        node: the number of the node.
        start: an initial state.
        reads: what the properties read.
        relays: the offers of the model.
        has_goals: whether it matters where runs end.
        charge: gets the number of steps that we have computed, and that of the cached ones that we have followed. It may raise an error.

    Attributes:
        appearances: a number for what the properties see of each local state.
        idle_steps: for a model with goals, the silent steps so far that take no message, as the local states after each local state.
    """

    def __init__(
        self,
        space: StateSpace,
        node: int,
        start: State,
        reads: ReadSet,
        relays: Relays,
        has_goals: bool,
        charge: Callable[[int, int], None],
    ) -> None:
        self._space = space
        self._node = node
        self._automaton = automaton = space.automata[node]
        self._start = start
        self._offers = frozenset(relays.offers)
        self._replaced_inputs = relays.inputs.get(node, set())
        self._has_goals = has_goals
        self._charge = charge
        self._steps = Memo(self._steps_from, _MAX_CACHED_PLACES)
        numbers: dict[object, int] = {}
        self.appearances = Memo[int, int](lambda no: numbers.setdefault(reads.appearance(node, automaton.local_states[no]), len(numbers)))
        self.idle_steps: defaultdict[int, set[int]] = defaultdict(set)

    def bundles(self, place: Place, budget: Budget) -> Bundles:
        """Return the bundles from a place. This tries every step that silent steps can lead to, so it misses no error in a tick."""
        steps_from = self._steps
        kept = []
        covered: set[tuple[Place, Effects]] = set()
        may_rest = False
        # The shortest bundles come first, so they cover the longer ones.
        queue = [place]
        seen = {place}
        for current in queue:
            steps = steps_from[current, budget]
            may_rest |= steps.may_rest
            for step in steps.loud:
                if step not in covered:
                    covered.add(step)
                    kept.append(step)
                after, effects = step
                covered.update([(later, effects) for later in steps_from[after, effects.budget].silent])
            for after in steps.silent:
                # Without goals, a message that changes nothing may as well stay in flight, since it takes no step away.
                if after not in seen and (self._has_goals or after[0] != current[0]):
                    seen.add(after)
                    queue.append(after)
        self._charge(0, len(queue) + len(covered))
        return Bundles(kept, may_rest)

    def _steps_from(self, key: tuple[Place, Budget]) -> _Steps:
        (local_no, inbox), budget = key
        space = self._space
        node = self._node
        # The steps of a node depend on nothing else, so the other nodes may as well be in their first states.
        state = self._start._replace(budget=budget).with_node(node, local_no, inbox)
        steps = space.node_steps(state, node, self._without_replaced_inputs if self._replaced_inputs else None)
        silent = []
        loud = []
        may_rest = True
        for action, after in steps:
            if after is None:
                raise NoProof
            may_rest = may_rest and not self._must_happen(action, state)
            place = after.locals[node], space.messages_to(after.net, node)
            sent = self._sent_by(action) if after.net != place[1] else ()
            self._check_relays(action, local_no, place[0])
            events = () if self._automaton.script is None else space.history_events(node, state, after)
            if sent or events or after.budget != budget or self.appearances[place[0]] != self.appearances[local_no]:
                loud.append((place, Effects(sent, after.budget, events)))
            else:
                silent.append(place)
                if self._has_goals and place[1] == inbox:
                    self.idle_steps[local_no].add(place[0])
        self._charge(1 + len(steps), 0)
        return _Steps(silent, loud, may_rest)

    def _without_replaced_inputs(self, intakes: list[Intake]) -> list[Intake]:
        return [intake for intake in intakes if self._replaced_inputs.isdisjoint(intake.stimuli)]

    def _sent_by(self, action: Action) -> tuple[int, ...]:
        """Return the messages of a step that leave for other nodes. No property reads those to an address outside."""
        assert action.outcome is not None
        space = self._space
        receivers = ((no, space.messages[no].node) for no in action.outcome.messages)
        return tuple(sorted([no for no, receiver in receivers if receiver < space.node_count and receiver not in action.unreached]))

    def _check_relays(self, action: Action, before: int, after: int) -> None:
        if action.outcome is not None and not self._offers.isdisjoint(action.outcome.messages):
            raise NotARelay
        if self._replaced_inputs:
            old, new = self._automaton.local_states[before], self._automaton.local_states[after]
            if new.program_state is not old.program_state or new.busy:
                raise NotARelay

    def _must_happen(self, action: Action, state: State) -> bool:
        """Return whether a fair run can't end while an action is possible. In doubt the answer is no, which can only prevent a proof."""
        if action.kind == "start":
            return self._space.local(state, self._node).accepts
        if action.kind != "tick" or len(action.stimuli) > 1:
            return False
        return all(no not in self._offers and must_arrive(self._automaton, no) for no in action.stimuli)
