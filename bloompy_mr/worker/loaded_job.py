"""A job that a worker has loaded. It applies the rule of `jobs/task_state.py` to the tasks of jobs and flows."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from bloompy.runtime.machine import current_machine
from bloompy_mr.jobs.jobfile import JobSettings
from bloompy_mr.jobs.random_streams import may_hold_generators, reseed_global_generators
from bloompy_mr.jobs.state_watch import StateWatch
from bloompy_mr.jobs.task_state import refuse_draws
from bloompy_mr.jobs.work_interface import Work


class LoadedJob:
    """The unpickled code of a job, and its settings.

    Args:
        code: the pickle from which `work` came.

    Attributes:
        is_as_submitted: whether another task may use this copy.
    """

    def __init__(self, work: Work, settings: JobSettings, code: bytes) -> None:
        self.work = work
        self.settings = settings
        self.is_as_submitted = True
        self._needs_watch = not work.keeps_state or may_hold_generators(code)
        self._watch: StateWatch | None = None

    @contextmanager
    def running_task(self, kind: str, maps: int) -> Iterator[None]:
        """Run the user's code for a "map" or "reduce" task in a `with` block. Raise SharedState if it breaks the rule."""
        self.is_as_submitted = False  # A task that fails may have changed anything.
        owns_interpreter = current_machine().owns_interpreter
        if self._needs_watch and self._watch is None:
            self._watch = StateWatch(self.work.users_values())
            if owns_interpreter and not self.work.keeps_state:
                self._watch.accept_lazy_loads()
        if owns_interpreter:
            reseed_global_generators()
        yield
        changes = self._watch.changes() if self._watch else []
        refuse_draws(changes, "task")
        if changes and not self.work.keeps_state:
            self.work.check_changes(changes, kind, maps)
        self.is_as_submitted = not changes and not self.work.keeps_state
