"""Gives a verdict for a "bag" in which the copies of a resent message pile up, so that its search would never end.

Such a search pauses now and then. Once we have proved it endless, we take three steps:

1. We check the goals in the states so far. A fair loop among them is a true failure, with any number of copies.
2. We search the model without its goals, and let the piling messages arrive any number of times, as a "set" does. That search has every
   run of the "bag". So if it passes, no number of copies breaks an invariant or a safety property. Otherwise the first search goes on.
3. We begin again, and *merge* the copies: on the piling channels, a message that is in flight gets no second copy. These runs are real,
   because a tick merges equal rows. This search checks the goals, and has the states that the result shows.

Step 2 cannot be left out, because a bug may need two late copies of one message. No finite model gets here, so none changes its counts.
"""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Iterator

from attrs import evolve, frozen

from bloompy.base.human_readable_text import listed
from bloompy.errors import UsageError
from bloompy.testing.model_checker.description.model import ModelDescription
from bloompy.testing.model_checker.description.network_models import BagNetwork
from bloompy.testing.model_checker.search.breadth_first import NO_PARENT, BreadthFirstSearch
from bloompy.testing.model_checker.search.growth import BOUND_COPIES, Growth
from bloompy.testing.model_checker.search.model_search import ModelSearch, SearchOptions, search_model
from bloompy.testing.model_checker.search.small_bounds import SmallBounds
from bloompy.testing.model_checker.semantics.assumptions import with_merged_copies
from bloompy.testing.model_checker.semantics.state import Run
from bloompy.testing.model_checker.semantics.state_space import StateSpace

_FIRST_PAUSE_WITH_REPEATS = 128
"""The search of step 2 looks for further piling channels early, since it begins again for each."""

_SAFETY_KINDS = ("within", "always", "every_step", "every_history")

_SAMPLE_STATES = 64

_MAX_STEPS = 60
"""Only the last steps of a run count, because a search of a single heartbeat is as deep as it is large."""


@frozen
class Searched:
    """The result of `search_merging_copies`.

    Attributes:
        search: the last search of the model. Its own copy of the model says which channels it has merged.
        examples: the run for each `sometimes` that any of the searches has found true, with the state space of that run.
    """

    search: ModelSearch
    examples: dict[str, tuple[StateSpace, Run]]


def search_merging_copies(model: ModelDescription, options: SearchOptions) -> Searched:
    """Search a model. If its copies pile up without end and merging them hides no failure, search it again with merged copies."""
    started_at = time.monotonic()
    review = _Review(options, started_at)
    # A model without some assumption is a second search, which is short anyway.
    first = search_model(model, options if model.relaxed else evolve(options, on_pause=review.is_ready_to_merge))
    searches = [first]
    if review.channels_to_merge and first.failure is None:
        options = evolve(options.remaining(started_at), small_bounds=first.small_bounds)
        merging = search_model(with_merged_copies(model, review.channels_to_merge), options)
        first.adopt_bounded_failure()
        searches += [merging] if first.failure is None else []
    if first.small_bounds is not None:
        first.small_bounds.forget()
    examples = {name: (search.space, run) for search in reversed(searches) for name, run in search.checker.examples.items()}
    return Searched(searches[-1], examples)


class _Review:
    """Takes the first two steps when a search pauses.

    Attributes:
        channels_to_merge: the piling channels, once step 2 has passed.
    """

    def __init__(self, options: SearchOptions, started_at: float) -> None:
        self._options = options
        self._started_at = started_at
        self._obstacle: Growth | None = None  # Why the copies cannot be merged, once that is known.
        self.channels_to_merge: frozenset[str] = frozenset()

    def is_ready_to_merge(self, search: ModelSearch) -> bool:
        """Return whether a search should stop, so that one with merged copies can replace it."""
        channels = _piling_channels(search.breadth_first)
        if not channels:
            return False
        search.check_graph()
        if search.failure is not None:
            return False
        self._obstacle = self._obstacle or self._find_obstacle(search, channels)
        search.known_growth = self._obstacle
        return self._obstacle is None

    def _find_obstacle(self, search: ModelSearch, channels: frozenset[str]) -> Growth | None:
        """Take step 2. Return why the copies cannot be merged, or else set `channels_to_merge`."""
        model = search.space.model
        piling = f"copies of {listed(sorted(channels))} pile up"
        if model.until_s is not None:
            return Growth(piling, "give the model a delay_s", is_endless=True)
        if search.checker.at_end:
            return Growth(piling, f'{BOUND_COPIES}, use network="set", or replace at_end with a goal', is_endless=True)
        reads_messages = Growth(piling, f"{BOUND_COPIES}, or let no always, every_step or within read view.sent", is_endless=True)
        if search.checker.channels_of_safety():
            return reads_messages
        try:
            repeating = self._search_with_repeats(model, channels, search.small_bounds)
        except UsageError as error:
            return Growth(f"{piling}, and if they may repeat at any time, {error.message}", BOUND_COPIES, is_endless=True)
        channels = repeating.space.model.merged
        if repeating.checker.channels_of_safety():
            return reads_messages
        piling = f"copies of {listed(sorted(channels))} pile up"
        if repeating.failure is not None:
            finding = f"{piling}, and the model fails if they may repeat at any time ({repeating.failure.headline})"
            return Growth(finding, 'use network="set" to see such a run')
        if not repeating.complete:
            return next(iter(repeating.growth()), Growth(piling, BOUND_COPIES))
        self.channels_to_merge = channels
        return None

    def _search_with_repeats(self, model: ModelDescription, channels: frozenset[str], small_bounds: SmallBounds | None) -> ModelSearch:
        """Search a model for a failing finite run, while the messages of some channels may arrive any number of times.

        If the repeats make further channels pile up, such as those of the replies, begin again with these channels too.
        """
        further: set[str] = set()

        def should_stop(search: ModelSearch) -> bool:
            further.update(_piling_channels(search.breadth_first))
            return bool(further or search.checker.channels_of_safety())

        while True:
            repeating = with_merged_copies(model, channels)
            repeating.repeats_merged = True
            repeating.properties = [prop for prop in model.properties if prop.kind in _SAFETY_KINDS]
            repeating.loss = 0  # In a finite run, a lost message is like one that has not arrived yet.
            # A failure here need not be one of the model, so an interrupted `explore` must not hear of this search.
            options = evolve(self._options.remaining(self._started_at), on_start=lambda search: None)
            options = evolve(options, on_pause=should_stop, first_pause_at=_FIRST_PAUSE_WITH_REPEATS, small_bounds=small_bounds)
            search = search_model(repeating, options)
            if search.failure is not None or further <= channels:
                return search
            channels |= further
            further.clear()


# -- the proof that copies pile up


def _piling_channels(search: BreadthFirstSearch) -> frozenset[str]:
    """Return the channels whose copies pile up, as far as the runs to a sample of the expanded states prove it.

    If a run leads from one state to another that differs only in having more messages in flight, then it can repeat these steps forever
    (Karp and Miller, 1969). The model has infinitely many states, so no search of it could be complete.
    """
    packing = search.packing
    space = packing.space
    if not isinstance(space.network, BagNetwork) or space.model.in_flight is not None:
        return frozenset()
    # A `within` that reads a channel may be there to bound it.
    bounded = search.checker.channels_of_limits()
    piling: set[str] = set()
    for earlier, later in _pairs_that_differ_in_messages(search):
        fewer, more = (Counter(dict(space.network.slots(packing.nets[code & packing.net_mask]))) for code in (earlier, later))
        if fewer < more and bounded.isdisjoint(channels := {space.messages[no].channel for no in more - fewer}):
            piling |= channels
    return frozenset(piling - space.model.merged)


def _pairs_that_differ_in_messages(search: BreadthFirstSearch) -> Iterator[tuple[int, int]]:
    """Yield the codes of an earlier and a later state of one run that are equal apart from their messages."""
    # The expanded states are the same with and without numpy, so the verdict is too.
    for index in range(search.expanded - 1, -1, -(search.expanded // _SAMPLE_STATES + 1)):
        later_codes: dict[int, list[int]] = {}
        for _ in range(_MAX_STEPS):
            code = search.codes[index]
            alike = later_codes.setdefault(code & ~search.packing.net_mask, [])
            # The copies of a message pile up within a few steps, if they do at all.
            yield from ((code, later) for later in alike[-3:])
            alike.append(code)
            if (index := search.parents[index]) == NO_PARENT:
                break
