"""Decides in which loops the timeouts of `model.timeouts(eventually_accurate=True)` can keep ending.

From some time on, such a timeout is longer than any delay. So it ends only if it is *due*, which means that it would end however long it
were: the run could *wait* for it forever, in a loop that renews neither this timeout nor ends an accurate one, and is fair in every other
respect. A timeout that ends anywhere else is *early*. A run may have any finite number of early timeouts, so only its loop matters here.

While a run waits, the other timeouts may wait too, because the model doesn't know which one is the shortest. Inputs and inaccurate
timeouts may go on. If they couldn't, a loop that needs them would have no way to end an unrelated timeout, and would count as unfair.

A fair run delivers each message, so the deadline in a message is never due. But it is only accurate if its time is fresh: a sender that
keeps resending a stored deadline is too late forever, and the model can only show that by letting each of these messages arrive late.
"""

from __future__ import annotations

from collections.abc import Collection, Hashable, Sequence

from bloompy.testing.model_checker.checks.fairness import Demand, Fairness, met_demands
from bloompy.testing.model_checker.description.time_terms import Place
from bloompy.testing.model_checker.semantics.row_timeouts import Wait
from bloompy.testing.model_checker.semantics.state import Action
from bloompy.testing.model_checker.semantics.state_space import StateSpace


class AccurateTimeouts[S: Hashable]:
    """Tells the due timeouts from the early ones, in a strongly connected set of states.

    Args:
        fairness: the fairness of the whole graph.
        members: the states. They should have a quick `in`.

    Attributes:
        fairness: the fairness of the graph in which a step with an early timeout leads nowhere.
    """

    def __init__(self, fairness: Fairness[S], members: Collection[S]) -> None:
        self._whole = fairness
        self._accurate_nodes = fairness.space.model.accurate_nodes
        self._members = members
        self._waiting_parts: dict[tuple[int, Wait], dict[S, Collection[S]]] = {}
        self.fairness = fairness.with_steps(self._steps_without_early_timeouts) if self._accurate_nodes else fairness

    def components(self) -> list[Collection[S]]:
        """Return the sets of members that are still strongly connected without early timeouts."""
        return self.fairness.components(self._members) if self._accurate_nodes else [self._members]

    def waits_before(self, member: S, action: Action) -> list[tuple[Fairness[S], Collection[S]]]:
        """Return how a run waits for each accurate timeout that ends in a step: the fairness of that wait, and the states of its loop."""
        return [(self._waiting(action.node, wait), self._where_due(action.node, wait)[member]) for wait in self._ended(action)]

    def _ended(self, action: Action) -> list[Wait]:
        """Return the accurate timeouts that end in a step."""
        if action.node not in self._accurate_nodes or action.outcome is None:
            return []
        space = self._whole.space
        has_channel = space.automata[action.node].has_channel
        return [wait for wait, _ in action.outcome.ended if not has_channel(wait.table) or _is_fresh(space, wait.place)]

    def _steps_without_early_timeouts(self, member: S) -> Sequence[tuple[Action, S | None]]:
        def is_early(action: Action) -> bool:
            return any(member not in self._where_due(action.node, wait) for wait in self._ended(action))

        steps = self._whole.steps_from(member)
        return [(action, None if target in self._members and is_early(action) else target) for action, target in steps]

    def _where_due(self, node: int, wait: Wait) -> dict[S, Collection[S]]:
        """Return the members in which a timeout is due, each with the states in which a run can wait for it."""
        if (node, wait) not in self._waiting_parts:
            waiting = self._waiting(node, wait)
            running = {member: None for member in self._members if self._is_running(member, node, wait)}
            parts = filter(waiting.allows_loop, waiting.components(running))
            self._waiting_parts[node, wait] = {member: part for part in parts for member in part}
        return self._waiting_parts[node, wait]

    def _is_running(self, member: S, node: int, wait: Wait) -> bool:
        """Return whether a state has a timeout that has not ended."""
        space = self._whole.space
        local = space.local(self._whole.state_of(member), node)
        automaton = space.automata[node]
        return local.up and not automaton.has_channel(wait.table) and wait in automaton.timeouts.waits(local.program_state, wait.table)

    def _waiting(self, node: int, wait: Wait) -> Fairness[S]:
        """Return the fairness of a run that waits for a timeout."""
        renewal: Demand = "wait", node, wait

        def steps_from(member: S) -> Sequence[tuple[Action, S | None]]:
            # A step that leads nowhere still makes its demand. So a run can't wait by ignoring the heartbeat that would renew the timeout.
            steps = self._whole.steps_from(member)
            return [(action, None if self._ended(action) or renewal in met_demands(action) else target) for action, target in steps]

        return self._whole.with_steps(steps_from, demands_timeouts=False)


def _is_fresh(space: StateSpace, sent: Place) -> bool:
    """Return whether the time in a message always comes from a clock or from a deadline that ages by itself, perhaps through messages."""
    places = [sent]
    for place in places:  # The list grows during the loop.
        for automaton in (automaton for automaton in space.automata if automaton.has_channel(place.collection)):
            timeouts = automaton.timeouts
            for source in timeouts.copied_times[place].difference(places):
                if automaton.has_channel(source.collection):
                    places.append(source)
                elif source not in timeouts.clock_use.deadlines or source.collection not in timeouts.chosen:
                    return False
    return True
