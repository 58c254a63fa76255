"""Runs the Python methods of an `MRJob` inside a task, as a stage of a streaming job."""

from __future__ import annotations

import importlib
import os
import sys
from collections.abc import Generator, Iterator, Sequence

from attrs import frozen

from bloompy_mr.mrjob import task_streams
from bloompy_mr.mrjob.job_base_class import MRJobDefinition


@frozen
class MRJobStage:
    """A stage of a streaming job that runs the mapper, combiner or reducer of one step.

    Each call creates a new instance of the job's class, as mrjob does.

    Attributes:
        kind: the job's class.
        arguments: the job's command line.
        step: the index of the step, from 0.
        role: "mapper", "combiner" or "reducer".
    """

    kind: type[MRJobDefinition]
    arguments: Sequence[str]
    step: int
    role: str

    def __call__(self, lines: Iterator[bytes]) -> Generator[bytes]:
        """Run the mapper, combiner or reducer on `lines`, and yield its output lines."""
        _make_side_files_importable()
        _follow_pythonpath()
        reporter = task_streams.install()
        self.kind._in_worker = True
        try:
            job = self.kind([f"--{self.role}", f"--step-num={self.step}", *self.arguments])
            for line in job._lines_from(lines, self.step, self.role):
                if job._written_output is None:
                    yield line
                else:
                    # The job also writes to `self.stdout`. From now on all lines go through that file, so that they keep their order.
                    job._written_output.write(line + b"\n")
            if job._written_output is not None:
                with job._written_output as file:
                    file.seek(0)
                    yield from (line.removesuffix(b"\n") for line in file)
        finally:
            reporter.add(b"")  # The last line on standard error may have no newline.


def _follow_pythonpath() -> None:
    """Add the directories of PYTHONPATH to `sys.path`. The job may have set that variable with --cmdenv, after this process started."""
    for directory in reversed(os.environ.get("PYTHONPATH", "").split(os.pathsep)):
        # A relative directory is one that was sent with the job. Follow its link, because the working directory ends with the task.
        if directory and directory not in sys.path and (resolved := os.path.realpath(directory)) not in sys.path:
            sys.path.insert(0, resolved)


def _make_side_files_importable() -> None:
    """Add the directory of the side files to `sys.path`, so that the job can import modules that were sent with it.

    We cannot add the task's working directory, because it is deleted when the task ends. It holds symlinks to the side files, so we add the
    directory that the links point to.
    """
    for directory in sorted({os.path.dirname(os.readlink(name)) for name in os.listdir() if os.path.islink(name)}):
        if directory not in sys.path:
            sys.path.insert(0, directory)
            importlib.invalidate_caches()
