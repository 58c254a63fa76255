"""The interface through which a worker process runs tasks. The functions of a `Job` are one kind of `Work`, and flows are another."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, BinaryIO, ClassVar, NamedTuple

from attrs import field, frozen

from bloompy_mr.credentials import ClusterSecret, FsSecret
from bloompy_mr.io.file_systems import TaskFileSystem, files_of
from bloompy_mr.jobs.task_progress import TaskProgress

if TYPE_CHECKING:
    from bloompy_mr.io.splits import Split
    from bloompy_mr.jobs.crash_breadcrumbs import CrashBreadcrumb
    from bloompy_mr.jobs.fetched_runs import FetchedRuns
    from bloompy_mr.jobs.state_watch import Change


class RenamedSideFile(NamedTuple):
    """A side file that tasks find under a different name. `name` is a relative path."""

    path: str
    name: str


@frozen
class TaskContext:
    """The information about the current task that a worker passes to `Work`.

    Attributes:
        partition: the task's number among the job's map tasks or reduce tasks.
        reduces: the number of reduce tasks of the job.
        directory: a directory for temporary files, which are removed when the task ends.
        progress: the task reports its progress here.
        secret: the secret of the file systems.
        named: given the name of an extra output, returns the file that this task writes for it. Each extra output is a subdirectory of the
            job's output.
        breadcrumb: notes each input record before a map task processes it, to find the cause of a crash.
            It is set only if the process of an earlier attempt has crashed.
        attempt: the numbers of the job, the task and this attempt.
        cluster_secret: authenticates the messages between the task and its submitter.
        maps: the number of map tasks of the job.
    """

    partition: int
    reduces: int
    directory: Path
    progress: TaskProgress
    secret: FsSecret = b""
    named: Callable[[str], BinaryIO] | None = None
    breadcrumb: CrashBreadcrumb | None = None
    attempt: tuple[int, int, int] = (0, 0, 0)
    cluster_secret: ClusterSecret = field(default=b"", repr=False, kw_only=True)
    maps: int = field(default=1, kw_only=True)

    def files(self, path: str) -> TaskFileSystem:
        """Return the file system that a path belongs to."""
        return files_of(path, self.secret)


class Work(ABC):
    """The base class for the code that a job's tasks run. A `Work` is pickled and sent to workers, so it must not hold open files.

    The submitter uses `name`, `side_files`, `reduce_tasks` and `written`. Workers call `map`, `write` and `reduce`.

    Attributes:
        name: the name of the job in listings.
        pure: whether the same input always gives the same result or error. If so, a task that raises an error is not retried.
        needs_real_process: whether tasks start programs or change environment variables. A simulated cluster rejects such a job.
        keeps_state: whether a task may change this object. If so, each task starts with a new copy.
        side_files: the files that tasks find in their working directory.
    """

    pure: ClassVar[bool] = False
    needs_real_process: ClassVar[bool] = False

    name: str = ""
    keeps_state: bool = False
    side_files: Sequence[str | RenamedSideFile] = ()

    @property
    def reduce_tasks(self) -> int:
        """The number of reduce tasks, or 0 if the map tasks write the output."""
        return 0

    @property
    def written(self) -> Sequence[Any]:
        """The functions and classes that the user wrote. Their modules are sent with the job, because workers could not import them."""
        return ()

    def users_values(self) -> Iterable[tuple[str, Any]]:
        """Return the user's functions and values that tasks can reach, as the roots of a `StateWatch`. Workers call this."""
        return ()

    def check_changes(self, changes: Sequence[Change], kind: str, maps: int) -> None:  # noqa: B027
        """Raise SharedState if other tasks would need to see what a "map" or "reduce" task has changed. The job has `maps` map tasks."""

    @abstractmethod
    def map(self, split: Split, path: Path, task: TaskContext) -> None:
        """Run a map task of a job with reduce tasks. Write one sorted run for each reduce task to `path`, and the index beside it."""

    @abstractmethod
    def write(self, split: Split, out: BinaryIO, task: TaskContext) -> None:
        """Run a map task of a job without reduce tasks, and write its part of the output to `out`."""

    @abstractmethod
    def reduce(self, shuffled: FetchedRuns, out: BinaryIO, task: TaskContext) -> None:
        """Run a reduce task on the runs that it has fetched from all map tasks, and write its part of the output to `out`."""
