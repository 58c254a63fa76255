"""The second searches, which try what a model leaves out after it has passed. `assumptions.py` says what that can be.

Each assumption that matters to the model gets a search of its own, so that a finding names its cause. A last search does without all of
them. These searches are short, unless the caller asks for more. So they often find a bug, but prove its absence only in a small model.

A broken invariant or an error in a tick is a failure, because a real cluster can get there. A property of the model is only a reason
to warn, because its author may have written it for the model as it is. So is everything that needs `atomic=False`, because the author
has asked for the opposite.
"""

from __future__ import annotations

import math
import time
from collections.abc import Iterator

from attrs import define, evolve, field, frozen

from bloompy.base.human_readable_text import counted
from bloompy.errors import UsageError
from bloompy.sim.exploring.assumptions import ASSUMPTIONS, relaxed, with_only_limits
from bloompy.sim.exploring.checks.unmodeled_features import TIME_FEATURES, unmodeled_features
from bloompy.sim.exploring.model import ATOMIC, BATCH, NO_GROUP_COMMIT, REAL_TIMERS, ROW_ORDER, WHOLE_STEPS, Model
from bloompy.sim.exploring.search.model_search import ModelSearch, SearchOptions, search_model
from bloompy.sim.exploring.semantics.state import Failure
from bloompy.sim.exploring.semantics.state_space import StateSpace

REAL_TIMER_STATES = 5_000
"""The search with real timers stops after this many states."""

SHORT_SEARCH_WORK = 15_000
"""Each other second search may do this much work, as `StateSpace.work` counts it, and its walks as much again."""


@frozen
class _Wording:
    """How reports speak of an assumption.

    Attributes:
        assumed: completes "the model passes only because …".
        without: completes "also searched with …".
        option: what the author of the model can do to check this as a part of the model, or "" if there is no such option.
    """

    assumed: str
    without: str
    option: str = ""


_WORDINGS = {
    REAL_TIMERS: _Wording("no time passes in it", "real timers", "give the model an until_s, and leave out model.timer(…)"),
    BATCH: _Wording("few messages and inputs share a tick in it", "larger batches", "raise batch="),
    WHOLE_STEPS: _Wording("its events happen only at whole steps of time", "events between the steps of time"),
    ROW_ORDER: _Wording("it sends the rows of a tick in only one order", "other orders of a tick's rows"),
    NO_GROUP_COMMIT: _Wording("a crash loses the messages of only one tick in it", "ticks that share an fsync"),
    ATOMIC: _Wording("its nodes finish their pending work at once", "atomic=False", "write atomic=False"),
}


@frozen
class Finding:
    """A run that fails without some assumptions.

    Attributes:
        space: the state space of the relaxed model.
        failure: the run.
        names: the assumptions that the search did without.
    """

    space: StateSpace
    failure: Failure
    names: tuple[str, ...]

    @property
    def is_certain(self) -> bool:
        """Whether the run fails the model. Otherwise it is only a reason to warn."""
        return self.failure.violated is None and ATOMIC not in self.names

    @property
    def note(self) -> str:
        """The note of the counterexample, which says where the run comes from."""
        if self.names == (REAL_TIMERS,):
            return "the model has no until_s, but its rules depend on time. So a second search tried real timers, and found this run"
        return f"the model itself passes, because {self._assumed}. A second search tried {_tried(self.names)}, and found this run"

    @property
    def warning(self) -> str:
        """The message of the warning."""
        return f"the model passes only because {self._assumed}. With {_tried(self.names)}, it fails: {self.failure.what}"

    def hint(self, token: str) -> str:
        """Return the hint of the warning. `token` is the replay token of the run."""
        options = [_WORDINGS[name].option for name in self.names]
        remedy = f"{', and '.join(options)}, to see the run" if all(options) else f'print(model.replay("{token}")) shows the run'
        if self.names == (REAL_TIMERS,):
            return remedy
        return f'{remedy}; if you intend this, write Model(allow="{self.names[-1]}")'

    @property
    def _assumed(self) -> str:
        return ", and ".join(_WORDINGS[name].assumed for name in self.names)


@define
class SecondSearches:
    """The results of all second searches of a model.

    Attributes:
        failure: a run that fails the model, or None.
        doubts: the runs that are a reason to warn.
        remarks: phrases for the summary that say how much was tried.
    """

    failure: Finding | None = None
    doubts: list[Finding] = field(factory=list)
    remarks: list[str] = field(factory=list)


def run_second_searches(space: StateSpace, options: SearchOptions) -> SecondSearches:
    """Search a model again without the assumptions that matter to it.

    Args:
        space: the state space of a complete search that has passed.
        options: the options of that search. Its `limit_s` is the time that remains.
    """
    results = SecondSearches()
    deadline = math.inf if options.limit_s is None else time.monotonic() + options.limit_s
    completed: list[str] = []
    for names in _plans(space):
        # A search without several assumptions would only find the same doubt again.
        if len(names) > 1 and results.doubts:
            break
        remaining_s = None if options.limit_s is None else deadline - time.monotonic()
        limited = _limited(evolve(options, reduce=False, limit_s=remaining_s), names)
        title = _tried(names) if len(names) == 1 else "all of these at once"
        try:
            search, doubt = _search_without(space.model, names, limited)
        except UsageError as error:  # For example, a timer that the model has left out sends to an address that the model lacks.
            results.remarks.append(f"not tried with {title}, because {error.message}")
            continue
        finding = doubt if search.failure is None else Finding(search.space, search.failure, names)
        if finding is not None and finding.is_certain:
            return SecondSearches(failure=finding)
        if finding is not None:
            results.doubts.append(finding)
            results.remarks.append(f"it fails with {title}")
        elif search.complete:
            completed.append(title)
        else:
            results.remarks.append(f"with {title}, only {counted(len(search.breadth_first.codes), 'state')} tried")
    if completed:
        results.remarks.insert(0, f"also searched with {', with '.join(completed)}")
    return results


def _plans(space: StateSpace) -> Iterator[tuple[str, ...]]:
    """Yield the assumptions that each second search does without."""
    model = space.model
    if model.relaxed - {ROW_ORDER}:
        return
    automata = space.automata
    has_real_timers = any(feature.name in TIME_FEATURES and feature.name not in model.allow for feature in unmodeled_features(space))
    # These hold back some step in the states that the first search has found.
    matters = {
        REAL_TIMERS: has_real_timers,
        BATCH: bool(space.messages) or any(automaton.inputs for automaton in automata),
        WHOLE_STEPS: space.timing is not None and _has_events_between_steps(space),
        ROW_ORDER: not model.relaxed and any(automaton.sends_in_order for automaton in automata),
        NO_GROUP_COMMIT: any(map(space.may_commit_in_groups, automata)),
        ATOMIC: any(automaton.has_follow_up_ticks for automaton in automata),
    }
    singles = [name for name in ASSUMPTIONS if matters[name] and (name == REAL_TIMERS or name not in model.allow)]
    yield from ((name,) for name in singles)
    # These may do so in the states that another second search finds.
    may_matter = {
        BATCH: has_real_timers,
        WHOLE_STEPS: has_real_timers,
        ROW_ORDER: model.network == "fifo",
        ATOMIC: model.atomic,
    }
    together = tuple(name for name in ASSUMPTIONS if name in singles or (may_matter.get(name) and name not in model.allow))
    if singles and len(together) > 1:
        yield together


def _has_events_between_steps(space: StateSpace) -> bool:
    """Return whether a node of a timed model can tell that an event has happened between two steps of time."""
    for automaton, member in zip(space.automata, space.model.members, strict=True):
        timers = automaton.timers
        if timers is not None and (timers.soft_tables or timers.reads_clock or member.late or member.restarts):
            return True
    return False


def _limited(options: SearchOptions, names: tuple[str, ...]) -> SearchOptions:
    """Return the options for one second search."""
    if options.thorough:
        return options
    walks = 0 if options.walks == 0 else None
    if names == (REAL_TIMERS,):
        return evolve(options, max_states=REAL_TIMER_STATES, walks=walks)
    return evolve(options, max_states=None, walks=walks, max_work=SHORT_SEARCH_WORK)


def _search_without(model: Model, names: tuple[str, ...], options: SearchOptions) -> tuple[ModelSearch, Finding | None]:
    """Search a model without some assumptions. Return the last search, and the run in which a property fails, if there is one.

    If a property fails, a further search without the properties looks for a broken invariant, which weighs more.
    """
    wider = relaxed(model, names)
    wider.properties = [prop for prop in wider.properties if prop.kind != "sometimes"]
    doubt = None
    try:
        search = search_model(wider, options)
    except Exception:  # A predicate may not expect the states that this search brings, such as an empty soft table.
        if len(with_only_limits(wider).properties) == len(wider.properties):
            raise
    else:
        if search.failure is None or search.failure.violated is None or ATOMIC in names:
            return search, None
        doubt = Finding(search.space, search.failure, names)
    try:
        return search_model(with_only_limits(wider), options), doubt
    except UsageError:
        if doubt is None:
            raise
        return search, doubt


def _tried(names: tuple[str, ...]) -> str:
    return " and ".join(_WORDINGS[name].without for name in names)
