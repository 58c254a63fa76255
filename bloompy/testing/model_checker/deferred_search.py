"""Visits all states of a model that has a lazy proof, once a program asks for them. The proof itself has skipped most of them."""

from __future__ import annotations

import time
from collections.abc import Callable
from copy import copy
from functools import cached_property

from attrs import evolve

from bloompy.base.gc_pause import gc_slowed
from bloompy.base.human_readable_text import counted
from bloompy.errors import IncompleteExploration
from bloompy.testing.model_checker.exploration_status import with_status
from bloompy.testing.model_checker.search.breadth_first import BreadthFirstSearch
from bloompy.testing.model_checker.search.model_search import ModelSearch, Progress, SearchOptions
from bloompy.testing.model_checker.semantics.state_space import StateSpace


class DeferredSearch:
    """A breadth-first search that runs on first use.

    Args:
        space: the state space of the proof, whose ticks we share.
        options: the limits of `explore`, which apply to this search again.
        progress: as for `explore`.
    """

    def __init__(self, space: StateSpace, options: SearchOptions, progress: Callable[[Progress], object] | bool | None) -> None:
        # The program may change its model before it asks. The properties are proved already, so the copy needs none.
        model = copy(space.model)
        model.properties = []
        model.groups = list(model.groups)
        model.members = [evolve(member, inputs=list(member.inputs)) for member in model.members]
        self._space = copy(space)
        self._space.model = model
        self._options = SearchOptions(max_states=options.max_states, limit_s=options.limit_s, walks=0)
        self._progress = progress

    def finished(self) -> BreadthFirstSearch:
        """Return the complete search.

        Raises:
            IncompleteExploration: it has reached a limit.
        """
        search = self._search
        if search.complete:
            return search.breadth_first
        limit = "took half of the machine's memory" if search.is_out_of_memory else "reached the limit"
        states = counted(len(search.breadth_first.codes), "state")
        message = f"the model was proved with lazy deliveries, which skip most states, and a search for all {limit} after {states}"
        remedy = "make the model smaller" if search.is_out_of_memory else "raise max_states or limit_s"
        raise IncompleteExploration(message, hint=f"check what you need in a property, or {remedy}")

    @cached_property
    def _search(self) -> ModelSearch:
        with with_status(self._options, self._progress) as (options, _), gc_slowed():
            search = ModelSearch(self._space, options, time.monotonic())
            options.on_start(search)
            search.run()
        return search
