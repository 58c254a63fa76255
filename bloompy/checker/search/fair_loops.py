"""Finds a fair loop in the graph of all states, and a short way around it.

In a finite graph, an endless run stays in one strongly connected component at last. If any loop in a component is fair, then so is the
loop that takes all its steps. So one test for each component is enough.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from itertools import pairwise
from typing import NamedTuple

from bloompy.base.memo_dict import Memo
from bloompy.checker.checks.fairness import Demand, Fairness, met_demands
from bloompy.checker.search.state_flags import Flags
from bloompy.checker.search.state_graph import StateGraph
from bloompy.checker.semantics.state import Action, Step

_MAX_CACHED_STATES = 10_000

_CodeStep = tuple[Action, int]
"""The action of a step, and the code of the state after it."""


class Loop(NamedTuple):
    """A loop that a fair run can repeat forever.

    Attributes:
        start: the index of the state in which the loop begins and ends.
        steps: the steps, without those that change and renew nothing. There are none if a fair run can rest in the state.
    """

    start: int
    steps: list[Step]


class FairLoops:
    """The fair loops of one graph. `Fairness` explains `sees_messages`."""

    def __init__(self, graph: StateGraph, sees_messages: bool) -> None:
        self._graph = graph
        self._search = search = graph.search
        self._steps_from = Memo(search.tables.successors, _MAX_CACHED_STATES).__getitem__
        self._fairness = Fairness[int](search.packing.space, search.packing.unpack, self._steps_from, sees_messages)

    def first(self, among: Flags, through: Flags) -> Loop | None:
        """Return a fair loop that stays in `among`, and begins in a state of `through`. Return None if there is no such loop.

        The loop begins in the first such state of the search, so no other loop is nearer to an initial state.
        """
        graph = self._graph
        components = [
            (min(starts), component)
            for component in graph.components(among, through)
            if (starts := [index for index in component if through[index]])
        ]
        # A state may be listed alone, and also with its component. If it is fair alone, both give a loop without steps.
        for start, component in sorted(components):
            indexes = [start, *component]
            members = dict(zip(graph.codes_of(indexes), indexes, strict=True))
            code = next(iter(members))
            changed_bits = 0
            for member in members:
                changed_bits |= member ^ code
            if graph.conditions.may_loop(code, changed_bits) and self._fairness.allows_loop(members):
                unpack = self._search.packing.unpack
                return Loop(start, [(action, unpack(after)) for action, after in self._round_trip(code, members)])
        return None

    def _round_trip(self, start: int, members: Mapping[int, int]) -> list[_CodeStep]:
        """Return the steps of a fair loop from a state of a fair component back to that state.

        The loop always goes on to the nearest step or state that settles one more demand. So it has at most one stretch for each demand.

        Args:
            start: the code of the state.
            members: the index of each state of the component, by its code.
        """
        unmet = self._lasting_demands(start)
        unmet -= self._fairness.unnoticed_deadlines(unmet, members)
        loop: list[_CodeStep] = []
        current = start

        def settles_demand(action: Action, target: int) -> bool:
            return not unmet.isdisjoint(met_demands(action)) or not unmet <= self._lasting_demands(target)

        while unmet:
            stretch = self._shortest_stretch(current, members, settles_demand)
            loop += stretch
            last_action, current = stretch[-1]
            unmet.difference_update(met_demands(last_action))
            unmet &= self._lasting_demands(current)
        way_back = self._graph.codes_of(self._graph.path([members[current]], members[start], set(members.values()).__contains__))
        for before, after in pairwise(way_back):
            loop.append(next(step for step in self._steps_from(before) if step[1] == after))
        return loop

    def _lasting_demands(self, code: int) -> set[Demand]:
        """Return the demands of a state, except those that a step meets which changes nothing. A run can add such steps anywhere.

        A step that renews a timeout does not count as such a step. The loop must show it, because it is why the timeout never ends.
        """
        idle_actions = (action for action, target in self._steps_from(code) if target == code)
        return self._fairness.demands(code) - {demand for action in idle_actions for demand in met_demands(action) if demand[0] != "wait"}

    def _shortest_stretch(self, start: int, members: Collection[int], is_last: Callable[[Action, int], bool]) -> list[_CodeStep]:
        """Return the fewest steps from a state, through `members`, up to a step for whose action and target `is_last` is true."""
        arrivals: dict[int, tuple[int, Action] | None] = {start: None}  # For each state, the state and the action before it.
        queue = [start]
        for code in queue:  # The queue grows during the loop.
            for action, target in self._steps_from(code):
                if target not in members:
                    continue
                if is_last(action, target):
                    backwards = [(action, target)]
                    while (arrival := arrivals[code]) is not None:
                        backwards.append((arrival[1], code))
                        code = arrival[0]
                    return backwards[::-1]
                if target not in arrivals:
                    arrivals[target] = code, action
                    queue.append(target)
        raise AssertionError("a fair component lacks a step that it needs")
