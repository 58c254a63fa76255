"""Visits the states that bundles reach, and checks the properties there.

Silent steps change nothing that a property reads. So these states look like all states of the model, and the paths between them show the
same changes as its runs. That settles `always`, `every_history` and the cluster invariants.

We prove goals only if all runs are finite, that is, if neither bundles nor silent steps form a cycle. A fair run then ends with all nodes
at rest, which silent steps reach from one of our states. A goal holds if it isn't waiting for its effect in any such state.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import reduce
from graphlib import CycleError, TopologicalSorter
from typing import NamedTuple

from bloompy.base.memo_dict import Memo
from bloompy.testing.model_checker.checks.goals import Goal
from bloompy.testing.model_checker.checks.property_checker import PropertyChecker
from bloompy.testing.model_checker.checks.state_reader import ReadSet
from bloompy.testing.model_checker.description.callback_errors import CallbackError
from bloompy.testing.model_checker.search.lazy.bundles import Budget, LazyNode, NoProof, NotARelay, Place
from bloompy.testing.model_checker.search.lazy.relays import Relays, find_relays
from bloompy.testing.model_checker.semantics.client_operations import HistoryEvent
from bloompy.testing.model_checker.semantics.state import Run, State
from bloompy.testing.model_checker.semantics.state_space import StateSpace

_WORK_PER_COMPUTED_STEP = 8
_WORK_PER_TRANSITION = 2
"""As `search_work.py` counts it."""


def suits_lazy_search(space: StateSpace, checker: PropertyChecker) -> bool:
    """Return whether a model has only features that the argument in `bundles.py` covers."""
    model = space.model
    if model.network == "fifo" or space.timing is not None or model.relaxed or model.merged:
        return False
    # These notice silent steps, or the messages that they take.
    if checker.limit_names or checker.has_step_properties or checker.at_end:
        return False
    # A run can go on forever with the repeats of a "set", or with an input that has no limit.
    is_endless = model.network == "set" or any(stimulus.times is None for automaton in space.automata for stimulus in automaton.inputs)
    return not (checker.goals and is_endless)


class _Paused(Exception):
    """The search has used its share of the work for now."""


class _ReadsGrew(Exception):
    """A property has read something new, so some steps that we have taken for silent may be loud."""


class _LazyState(NamedTuple):
    """A state, with the number of each node's place."""

    places: tuple[int, ...]
    budget: Budget
    history: int


class _Move(NamedTuple):
    """A bundle: the number of its last place, each receiver with the place that it gets to from each other, and the other effects."""

    place: int
    deliveries: list[tuple[int, Memo[int, int]]]
    budget: Budget
    events: tuple[HistoryEvent, ...]


class _Answers(NamedTuple):
    """Whether the cause and the effect of each goal are true in a state. The cause of an `eventually` is not."""

    causes: tuple[bool, ...]
    effects: tuple[bool, ...]


class LazySearch:
    """A lazy search of a model that `suits_lazy_search`. Call `advance` until it returns True, or raises `NoProof`.

    Args:
        space, checker: those of the plain search, whose ticks and answers we share.
        max_states: give up beyond this many states.

    Attributes:
        relays: the offers.
        states: the states so far, in the order of discovery.
        transitions: the number of bundles between them.
        depth: the number of bundles on the way to the last state.
        work: the work so far, without that of the ticks.
    """

    def __init__(self, space: StateSpace, checker: PropertyChecker, max_states: float) -> None:
        self._space = space
        self._checker = checker.without_examples()
        self._max_states = max_states
        self._starts = [state for _, state in space.initial() if state is not None]
        self._may_go_on: Callable[[], bool] = lambda: True
        self.relays = find_relays(space, self._starts)
        self.work = 0
        self._begin()

    def advance(self, may_go_on: Callable[[], bool]) -> bool:
        """Search while a condition is true, and return whether the model is proved.

        Raises:
            NoProof: this search can't prove the model.
        """
        self._may_go_on = may_go_on
        # Silent steps lead through far more local states than we keep, and their ticks would take most of the time.
        for automaton in self._space.automata:
            automaton.use_footprints()
        try:
            while True:
                try:
                    while self._expanded < len(self.states):
                        self._expand_next()
                    self._check_goals()
                    return True
                except NotARelay:
                    self.relays = Relays()
                    self._begin()
                except _ReadsGrew:
                    self._begin()
        except _Paused:
            return False
        except CallbackError:
            raise NoProof from None
        finally:
            self._may_go_on = lambda: True

    def _begin(self) -> None:
        space = self._space
        self._reads = self._reads_so_far()
        has_goals = bool(self._checker.goals)
        self._nodes = [
            LazyNode(space, node, self._starts[0], self._reads, self.relays, has_goals, self._charge) for node in range(space.node_count)
        ]
        self._places: list[tuple[int, Place]] = []
        self._place_numbers = Memo(self._new_place)
        self._appearances: list[int] = []  # By the number of the place.
        self._places_with = Memo[int, Memo[int, int]](lambda message: Memo(lambda place: self._place_with(message, place)))
        self._moves = Memo(self._moves_from)
        self._answers_by_appearance: dict[tuple[int, ...], _Answers] = {}
        # These three have an item for each expanded state, but only if there are goals.
        self._answers: list[_Answers] = []
        self._successors: list[list[int]] = []
        self._may_rest: list[bool] = []
        self.states = list(dict.fromkeys(map(self._initial_state, self._starts)))
        self._indexes = {state: index for index, state in enumerate(self.states)}
        self._initial_count = self._deeper_from = len(self.states)
        self._expanded = 0
        self.transitions = 0
        self.depth = 0

    def _reads_so_far(self) -> ReadSet:
        return ReadSet.union([*self._checker.read_sets(), *self._checker.goal_read_sets()])

    def _charge(self, computed_steps: int, cached_steps: int) -> None:
        self.work += _WORK_PER_COMPUTED_STEP * computed_steps + cached_steps
        # Silent steps may never end, so we must be able to pause among them. A bundle that was finished gets cached first.
        if computed_steps and not self._may_go_on():
            raise _Paused

    # -- places

    def _initial_state(self, start: State) -> _LazyState:
        space = self._space
        net = space.network.add(start.net, space.network.encode(-1, list(self.relays.offers.elements())))
        places = [self._place_numbers[node, (local_no, space.messages_to(net, node))] for node, local_no in enumerate(start.locals)]
        return _LazyState(tuple(places), start.budget, start.history)

    def _new_place(self, key: tuple[int, Place]) -> int:
        node, (local_no, _) = key
        self._places.append(key)
        self._appearances.append(self._nodes[node].appearances[local_no])
        return len(self._places) - 1

    def _place_with(self, message: int, place: int) -> int:
        """Return the place that has one more message in flight."""
        node, (local_no, inbox) = self._places[place]
        network = self._space.network
        return self._place_numbers[node, (local_no, network.add(inbox, network.encode(-1, [message])))]

    def _moves_from(self, key: tuple[int, Budget]) -> tuple[list[_Move], bool]:
        """Return the moves from a place with a budget, and whether its node may come to rest."""
        place_no, budget = key
        node, place = self._places[place_no]
        bundles = self._nodes[node].bundles(place, budget)
        moves = []
        for after, effects in bundles.kept:
            deliveries = [(self._space.messages[no].node, self._places_with[no]) for no in effects.sent]
            moves.append(_Move(self._place_numbers[node, after], deliveries, effects.budget, effects.events))
        return moves, bundles.may_rest

    # -- states

    def _expand_next(self) -> None:
        if not self._may_go_on():
            raise _Paused
        if len(self.states) > self._max_states:
            raise NoProof
        state = self.states[self._expanded]
        answers = self._checked(state)
        moves_by_node = [self._moves[place, state.budget] for place in state.places]
        # Nothing below can pause, so a state is never expanded halfway.
        if self._expanded == self._deeper_from:
            self._deeper_from = len(self.states)
            self.depth += 1
        successors = [self._index_after(state, node, move) for node, (moves, _) in enumerate(moves_by_node) for move in moves]
        if self._checker.goals:
            self._answers.append(answers)
            self._successors.append(successors)
            self._may_rest.append(all(may_rest for _, may_rest in moves_by_node))
        self.transitions += len(successors)
        self.work += _WORK_PER_TRANSITION * (len(state.places) + len(successors))
        self._expanded += 1

    def _index_after(self, state: _LazyState, node: int, move: _Move) -> int:
        """Return the index of the state after a move. Add that state if it is new."""
        places = list(state.places)
        places[node] = move.place
        for receiver, places_with in move.deliveries:
            places[receiver] = places_with[places[receiver]]
        history = reduce(self._space.histories.extended, move.events, state.history) if move.events else state.history
        after = _LazyState(tuple(places), move.budget, history)
        index = self._indexes.setdefault(after, len(self.states))
        if index == len(self.states):
            self.states.append(after)
        return index

    def _visible(self, state: _LazyState) -> State:
        local_numbers = tuple([self._places[place][1][0] for place in state.places])
        return State(local_numbers, self._space.network.empty, state.budget, history=state.history)

    def _checked(self, state: _LazyState) -> _Answers:
        """Check the safety properties in a state, and return the answers of the goals."""
        appearance = *map(self._appearances.__getitem__, state.places), state.history
        answers = self._answers_by_appearance.get(appearance)
        if answers is None:
            visible = self._visible(state)
            goals = self._checker.goals
            violation = self._checker.check_state(visible, lambda: Run(visible))
            causes = tuple([goal.is_cause(visible, is_initial=False) for goal in goals])
            answers = _Answers(causes, tuple([goal.is_effect(visible) for goal in goals]))
            reads = self._reads_so_far()
            if violation is not None or reads.channels:
                raise NoProof
            if not reads <= self._reads:
                raise _ReadsGrew
            self._answers_by_appearance[appearance] = answers
        return answers

    # -- goals

    def _check_goals(self) -> None:
        if not self._checker.goals:
            return
        if _has_cycle(dict(enumerate(self._successors))) or any(_has_cycle(node.idle_steps) for node in self._nodes):
            raise NoProof
        for position, goal in enumerate(self._checker.goals):
            if any(self._may_rest[index] for index in self._waiting_states(position, goal)):
                raise NoProof

    def _waiting_states(self, position: int, goal: Goal) -> Sequence[int]:
        """Return the indexes of the states in which some run still owes a goal its effect."""
        is_unmet = [not answers.effects[position] for answers in self._answers]
        if goal.must_last:
            return [index for index, unmet in enumerate(is_unmet) if unmet]
        causes: Sequence[int] = range(self._initial_count)
        if goal.is_caused is not None:
            causes = [index for index, answers in enumerate(self._answers) if answers.causes[position]]
            if not causes and "no cause" not in goal.prop.allow:  # The goal has checked nothing, so it must not pass.
                raise NoProof
        waiting = [index for index in causes if is_unmet[index]]
        seen = set(waiting)
        for index in waiting:
            for successor in self._successors[index]:
                if is_unmet[successor] and successor not in seen:
                    seen.add(successor)
                    waiting.append(successor)
        return waiting


def _has_cycle(successors: Mapping[int, Iterable[int]]) -> bool:
    try:
        TopologicalSorter(successors).prepare()
    except CycleError:
        return True
    return False
