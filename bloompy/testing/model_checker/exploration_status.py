"""Says how far an interrupted `explore` has come, and what it has found. One call of `explore` makes several searches."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager

from attrs import evolve

from bloompy.base.failed_checks import is_failed_check
from bloompy.base.human_readable_text import counted
from bloompy.base.progress_line import ProgressLine
from bloompy.testing.model_checker.search.model_search import ModelSearch, Progress, SearchOptions
from bloompy.testing.model_checker.semantics.state import Failure
from bloompy.testing.model_checker.semantics.state_space import StateSpace


class ExplorationStatus:
    """Follows the searches of one call of `explore`.

    Attributes:
        own_states: the number of states of the model itself, once only the second searches are left. Until then, None.
    """

    def __init__(self) -> None:
        self.own_states: int | None = None
        self._search: ModelSearch | None = None

    def follow(self, search: ModelSearch) -> None:
        """Note that a further search begins."""
        self._search = search

    def close(self) -> None:
        """Let go of the last search. Its options refer to this object, and that cycle would keep all its states in memory."""
        self._search = None

    def progress_text(self) -> str:
        """Return the counts so far."""
        if self.own_states is not None:
            return f"no failure in the model's {counted(self.own_states, 'state')}, but the searches of what it leaves out had not ended"
        if self._search is None or not hasattr(self._search, "breadth_first"):
            return "0 states"
        progress = self._search.progress()
        return str(progress) if self._failure() else f"no failure so far in {progress}"

    def failure_text(self) -> str:
        """Return the failure so far with its replay token, or ""."""
        from bloompy.testing.model_checker.reports.replay_token import RecordedRun  # Few searches are interrupted.

        if (space_and_failure := self._failure()) is None:
            return ""
        space, failure = space_and_failure
        origin = "" if self.own_states is None else ", in a run that the model leaves out"
        return f'{failure.headline}{origin}\nprint(model.replay("{RecordedRun.of(space, failure).encode()}")) shows the run'

    def _failure(self) -> tuple[StateSpace, Failure] | None:
        search = self._search
        if search is None or not hasattr(search, "breadth_first"):
            return None
        failure = search.failure or search.breadth_first.failure or search.walk_failure
        # A predicate need not expect the states of a second search, so its error there is no failure.
        if failure is None or not (self.own_states is None or failure.error is None or is_failed_check(failure.error)):
            return None
        return search.space, failure


@contextmanager
def with_status(
    options: SearchOptions, progress: Callable[[Progress], object] | bool | None
) -> Iterator[tuple[SearchOptions, ExplorationStatus]]:
    """Yield the options for searches that report their `progress` as `explore` says, and the status that follows these searches."""
    __tracebackhide__ = True
    status = ExplorationStatus()
    with closing(status), ProgressLine("exploring", status.progress_text, is_wanted=progress is not False) as line:
        line.failure_text = status.failure_text
        yield evolve(options, progress=progress if callable(progress) else line.show, on_start=status.follow), status
