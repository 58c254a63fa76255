"""The second searches, which try what a model leaves out after it has passed. `assumptions.py` says what that can be.

One search does without all assumptions that matter to the model. If it finds a failure, a search for each single assumption looks for
the cause. These also follow if it cannot finish in a small model, because each of them gets further. All these searches are short, unless
the caller asks for more. So they often find a bug, but prove its absence only in a small model.

What a second search finds fails the model, because a real cluster can get there.
"""

from __future__ import annotations

import math
import time
from collections.abc import Container, Iterator, Sequence
from copy import copy

from attrs import define, evolve, field, frozen

from bloompy.base.failed_checks import is_failed_check
from bloompy.base.human_readable_text import counted, listed
from bloompy.errors import UsageError
from bloompy.testing.model_checker.checks.assumption_summary import merged_messages
from bloompy.testing.model_checker.checks.unmodeled_features import limited_timers, unaccepted_uses_of_time, untried_orders
from bloompy.testing.model_checker.description.model import (
    ATOMIC,
    BATCH,
    NO_FAILED_CALLS,
    NO_GROUP_COMMIT,
    NO_LOST_REQUESTS,
    REAL_TIMERS,
    ROW_ORDER,
    WHOLE_STEPS,
    ModelDescription,
)
from bloompy.testing.model_checker.description.properties import beginning
from bloompy.testing.model_checker.search.model_search import ModelSearch, SearchOptions, search_model
from bloompy.testing.model_checker.semantics.assumptions import ASSUMPTIONS, relaxed, with_only_limits
from bloompy.testing.model_checker.semantics.state import Failure
from bloompy.testing.model_checker.semantics.state_space import StateSpace

REAL_TIMER_STATES = 5_000
"""The search with real timers stops after this many states."""

SHORT_SEARCH_WORK = 8_000
"""Each other second search may do this much work, as `StateSpace.work` counts it, and its walks as much again."""

_SHARE_OF_FIRST_WORK = 0.03
"""The walks also get this share of the work of the first search."""

_LARGE_MODEL_STATES = 20_000
"""In a model with more states, a short breadth-first search would not get beyond the first few steps. So there are only walks."""


@frozen
class _Wording:
    """How reports speak of an assumption.

    Attributes:
        assumed: completes "the model passes only because …".
        without: completes "also searched with …".
    """

    assumed: str
    without: str


_WORDINGS = {
    REAL_TIMERS: _Wording("no time passes in it", "real timers"),
    BATCH: _Wording("few messages and inputs share a tick in it", "larger batches"),
    WHOLE_STEPS: _Wording("its events happen only at whole time steps", "events between the steps of time"),
    ROW_ORDER: _Wording("it sends the rows of a tick in only one order", "other orders of messages that are sent together"),
    NO_GROUP_COMMIT: _Wording("a crash loses the messages of only one tick in it", "crashes that lose the messages of several ticks"),
    NO_LOST_REQUESTS: _Wording("no client loses a request to its own node in it", "lost requests"),
    NO_FAILED_CALLS: _Wording("its clients keep waiting after their request has become a dead letter", "clients that give up"),
    ATOMIC: _Wording("its nodes finish their pending work at once", "atomic=False"),
}


@frozen
class Finding:
    """A run that fails without some assumptions.

    Attributes:
        space: the state space of the relaxed model.
        failure: the run, with notes that say where it comes from, and how to accept it.
    """

    space: StateSpace
    failure: Failure

    @classmethod
    def of(cls, space: StateSpace, failure: Failure, origin: str, allow: Sequence[str]) -> Finding:
        """Return the finding for a run. `origin` says why the model itself lacks it, and `Model(allow=…)` accepts it with `allow`."""
        names = ", ".join(f'"{name}"' for name in allow)
        remedy = f"real nodes can make this run. If your cluster cannot, write Model(allow={names if len(allow) == 1 else f'[{names}]'})"
        return cls(space, evolve(failure, notes=(*failure.notes, origin, remedy)))


@define
class SecondSearches:
    """The results of all second searches of a model.

    Attributes:
        finding: a run that fails the model, or None.
        remarks: phrases for the summary that say how much was tried.
        lifted: the assumptions without which the whole proof still holds.
    """

    finding: Finding | None = None
    remarks: list[str] = field(factory=list)
    lifted: frozenset[str] = frozenset()


def run_second_searches(first: ModelSearch, options: SearchOptions) -> SecondSearches:
    """Search a model again without the assumptions that matter to it.

    Args:
        first: a complete search that has passed.
        options: the options of that search. Its `limit_s` is the time that remains.
    """
    singles, together = _assumptions_that_matter(first.space, options.thorough)
    runner = _Runner(first, options)
    attempts = [runner.attempt((REAL_TIMERS,))] if REAL_TIMERS in singles else []
    singles = [name for name in singles if name != REAL_TIMERS]
    if not any(attempt.finding for attempt in attempts) and len(together) > 1:
        attempts.append(runner.attempt(together))
        if not runner.needs_singles(attempts[-1]):
            singles = []
    for name in singles:
        if not any(attempt.finding for attempt in attempts if len(attempt.names) == 1):
            attempts.append(runner.attempt((name,)))
    # A finding with a single assumption names its cause, so it replaces that of the search without all of them.
    attempts.sort(key=lambda attempt: len(attempt.names))
    if findings := [attempt.finding for attempt in attempts if attempt.finding]:
        return SecondSearches(findings[0])
    lifted = frozenset[str]().union(*(attempt.lifted for attempt in attempts))
    return SecondSearches(None, [attempt.remark for attempt in attempts], lifted)


def unproved_runs(space: StateSpace, lifted: Container[str]) -> list[str]:
    """Return a phrase such as "larger batches" for each assumption that a proof still needs. The verdict names timeouts separately."""
    holding_back = _assumptions_that_hold_back(space, has_real_timers=False)
    return [_WORDINGS[name].without for name in holding_back if name not in lifted]


@frozen
class _Attempt:
    """One second search.

    Attributes:
        names: the assumptions that it did without.
        remark: a phrase for the summary.
        finding: the run that fails, or None.
        is_complete: whether it has seen all states.
        lacks_properties: whether it is complete, but has left out a property of the model.
        lifted: those of its assumptions without which it has repeated the whole proof.
    """

    names: tuple[str, ...]
    remark: str
    finding: Finding | None = None
    is_complete: bool = False
    lacks_properties: bool = False
    lifted: frozenset[str] = frozenset()


class _Runner:
    """Runs the second searches of one model, each within its limits. The arguments are those of `run_second_searches`."""

    def __init__(self, first: ModelSearch, options: SearchOptions) -> None:
        self._model = first.space.model
        self._reached_limits = frozenset(first.reached_limits)
        self._failed_requests = first.space.failed_requests()
        self._options = options
        self._time_allows = tuple(_uses_of_time(first.space, options.thorough))
        self._deadline = math.inf if options.limit_s is None else time.monotonic() + options.limit_s
        self._is_large = len(first.breadth_first.codes) > _LARGE_MODEL_STATES and options.walks != 0 and not options.thorough
        self._walk_work = SHORT_SEARCH_WORK + int(_SHARE_OF_FIRST_WORK * first.space.work)

    def attempt(self, names: tuple[str, ...]) -> _Attempt:
        """Search the model without some assumptions."""
        tried = _tried(names)
        try:
            search = _search_relaxed(relaxed(self._model, names, self._failed_requests), self._limited(names))
        except UsageError as error:  # For example, a timer that the model has left out sends to an address that the model lacks.
            return _Attempt(names, f"not tried with {tried}, because {error.message}")
        if search.failure is not None:
            allow = self._time_allows if names == (REAL_TIMERS,) else names[-1:]
            return _Attempt(names, f"it fails with {tried}", Finding.of(search.space, search.failure, _origin(names), allow))
        if search.complete:
            left_out = _left_out_titles(self._model, search)
            reservations = ", and ".join(_reservations(search, left_out))
            remark = f"also searched with {tried}, but {reservations}" if reservations else f"also searched with {tried}"
            return _Attempt(names, remark, is_complete=True, lacks_properties=bool(left_out), lifted=self._lifted(names, search, left_out))
        walks = f" and {counted(search.walker.walk_count, 'random walk')}" if search.walker.walk_count else ""
        return _Attempt(names, f"with {tried}, only {counted(len(search.breadth_first.codes), 'state')}{walks} tried")

    def _lifted(self, names: tuple[str, ...], search: ModelSearch, left_out: list[str]) -> frozenset[str]:
        """Return the assumptions that a complete second search has shown to be unnecessary."""
        has_further_limits = not self._reached_limits.issuperset(search.reached_limits)
        is_partial = left_out or search.unchecked or search.space.model.merged or untried_orders(search.space)
        # Real timers don't fire at any moment, so a search with them doesn't have all runs of the model.
        if is_partial or has_further_limits or REAL_TIMERS in names:
            return frozenset()
        return frozenset(names) - {ATOMIC} if _excused_titles(search.space) else frozenset(names)

    def needs_singles(self, together: _Attempt) -> bool:
        """Return whether searches without single assumptions can add something to the search without all of them."""
        if together.finding is not None:
            return True
        if not together.is_complete:
            return not self._is_large
        # Real timers do not fire at any time, as those of `Model.timer` do.
        return REAL_TIMERS in together.names or together.lacks_properties

    def _limited(self, names: tuple[str, ...]) -> SearchOptions:
        """Return the options for one search."""
        options = self._options
        if options.limit_s is not None:
            options = evolve(options, limit_s=self._deadline - time.monotonic())
        if options.thorough:
            return options
        walks = 0 if options.walks == 0 else None
        if names == (REAL_TIMERS,):
            return evolve(options, max_states=REAL_TIMER_STATES, walks=walks)
        max_work = 0 if self._is_large else SHORT_SEARCH_WORK
        return evolve(options, max_states=None, walks=walks, max_work=max_work, walk_work=self._walk_work)


def _assumptions_that_matter(space: StateSpace, is_thorough: bool) -> tuple[list[str], tuple[str, ...]]:
    """Return the assumptions that hold back some step in the states of the first search.

    Also return them together with those that may do so in the states that a second search finds.
    """
    model = space.model
    if model.relaxed - {ROW_ORDER}:
        return [], ()
    has_real_timers = bool(_uses_of_time(space, is_thorough))
    singles = [name for name in _assumptions_that_hold_back(space, has_real_timers) if name == REAL_TIMERS or name not in model.allow]
    may_matter = {BATCH: has_real_timers, WHOLE_STEPS: has_real_timers, ROW_ORDER: model.network == "fifo", ATOMIC: model.atomic}
    together = tuple(name for name in ASSUMPTIONS if name in singles or (may_matter.get(name) and name not in model.allow))
    return singles, together if singles else ()


def _assumptions_that_hold_back(space: StateSpace, has_real_timers: bool) -> list[str]:
    """Return the assumptions that hold back some step in the states of a search, including those that the model allows."""
    model = space.model
    automata = space.automata
    matters = {
        REAL_TIMERS: has_real_timers,
        BATCH: bool(space.messages) or any(automaton.inputs for automaton in automata),
        WHOLE_STEPS: space.timing is not None and _has_events_between_steps(space),
        ROW_ORDER: not model.relaxed and any(automaton.sends_in_order for automaton in automata),
        NO_GROUP_COMMIT: any(map(space.may_commit_in_groups, automata)),
        NO_LOST_REQUESTS: any(map(space.may_lose_requests, automata)),
        NO_FAILED_CALLS: bool(space.failed_requests()),
        ATOMIC: any(automaton.has_follow_up_ticks for automaton in automata),
    }
    return [name for name in ASSUMPTIONS if matters[name]]


def _uses_of_time(space: StateSpace, is_thorough: bool) -> list[str]:
    """Return the names that `allow=` lacks, of the reasons to search a model with real timers."""
    names = unaccepted_uses_of_time(space)
    # The author has chosen the `times` of a timer, like those of an input. Only a thorough search goes beyond them.
    if is_thorough and REAL_TIMERS not in (*names, *space.model.allow) and limited_timers(space):
        names.append(REAL_TIMERS)
    return names


def _has_events_between_steps(space: StateSpace) -> bool:
    """Return whether a node of a timed model can tell that an event has happened between two steps of time."""
    for automaton, member in zip(space.automata, space.model.members, strict=True):
        timers = automaton.timers
        if timers is not None and (timers.soft_tables or timers.reads_clock or member.late or member.restarts):
            return True
    return False


def _search_relaxed(wider: ModelDescription, options: SearchOptions) -> ModelSearch:
    """Search a relaxed copy of a model. If a property has no meaning in one of its runs, begin again without that property."""
    wider.properties = [prop for prop in wider.properties if prop.kind != "sometimes"]
    if wider.network == "set" and any(prop.kind == "at_end" for prop in wider.properties):
        wider.groups = []  # Only the whole graph shows where a run may end without further repeats.
    while True:
        try:
            search = search_model(wider, options)
        except UsageError:  # A predicate may read something that this search does not have.
            if len(with_only_limits(wider).properties) == len(wider.properties):
                raise
            wider = with_only_limits(wider)
            continue
        failure = search.failure
        if failure is None or failure.violated is None or failure.violated.kind == "within":
            return search
        if not _surprises_predicate(failure) and not _is_about_split_tick(search.space, failure):
            return search
        wider = copy(wider)
        wider.properties = [prop for prop in wider.properties if prop.name != failure.violated.name]


def _is_about_split_tick(space: StateSpace, failure: Failure) -> bool:
    """Return whether an `every_step` fails for a batch that its node had to split. On a real node, each part is a step of its own."""
    if failure.violated is None or failure.violated.kind != "every_step":
        return False
    action, _ = failure.run.steps[-1]
    is_split = action.outcome is not None and bool(action.outcome.split_choices)
    return is_split and not space.automata[action.node].takes_one_input


def _surprises_predicate(failure: Failure) -> bool:
    """Return whether a failure only shows that a predicate does not expect the states of a second search, such as an empty soft table."""
    return failure.violated is not None and failure.error is not None and not is_failed_check(failure.error)


def _left_out_titles(model: ModelDescription, search: ModelSearch) -> list[str]:
    """Return the titles of a model's properties that a second search lacks. A `sometimes` has its example from the first search."""
    kept_names = {prop.name for prop in search.space.model.properties}
    return [prop.title for prop in model.properties if prop.name not in kept_names and prop.kind != "sometimes"]


def _reservations(search: ModelSearch, left_out: list[str]) -> Iterator[str]:
    """Yield a phrase for each way in which a complete second search has proved less than the properties say."""
    space = search.space
    if left_out:
        yield f"did not check {listed(left_out)}"
    if excused := _excused_titles(space):
        yield f"checked {listed(excused)} only while no work was pending"
    if merged := merged_messages(space):
        yield f"had only one copy of each {merged} message in flight"
    if orders := untried_orders(space):
        yield f"tried {orders}"
    yield from (error.message for error in search.unchecked)


def _excused_titles(space: StateSpace) -> list[str]:
    """Return the titles of the properties that a search without `atomic` has skipped in some states, because work was pending."""
    if not any(automaton.is_within_atomic_step(local) for automaton in space.automata for local in automaton.local_states):
        return []
    kinds = ("always", "leads_to", "eventually_always")
    return [prop.title for prop in space.model.properties if prop.kind in kinds and prop.cause is not beginning]


def _origin(names: tuple[str, ...]) -> str:
    """Return the note that says why only the search without these assumptions has found a run."""
    if names == (REAL_TIMERS,):
        return "the model has no until_s, but its rules depend on time. So a second search tried real timers, and found this run"
    assumed = ", and ".join(_WORDINGS[name].assumed for name in names)
    return f"the model itself passes, because {assumed}. A second search tried {_tried(names)}, and found this run"


def _tried(names: tuple[str, ...]) -> str:
    return listed([_WORDINGS[name].without for name in names])
