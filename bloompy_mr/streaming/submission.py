"""Builds a streaming job from its stages, Hadoop properties and side files, and submits it.

Side files are extra files that every task can read, as with Hadoop's distributed cache.
"""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any

from attrs import evolve, frozen

from bloompy.base.file_errors import is_directory
from bloompy_mr.client import Client
from bloompy_mr.data.default_sizes import SPLIT_BYTES
from bloompy_mr.errors import JobError
from bloompy_mr.io.file_systems import FS_SCHEME
from bloompy_mr.io.local_globs import exists_literally
from bloompy_mr.io.output_checks import absolute_output, check_output, remove_superseded
from bloompy_mr.io.splits import input_errors
from bloompy_mr.io.streaming_input import StreamingInput
from bloompy_mr.jobs.status import JobStatus
from bloompy_mr.jobs.work_interface import RenamedSideFile
from bloompy_mr.streaming.external_command import StreamingCommand
from bloompy_mr.streaming.hadoop_properties import INPUTS, LEAST_SPLIT, MAPS, NAME, OUTPUT, REDUCES, Properties, variables_of
from bloompy_mr.streaming.line_input import uri_of
from bloompy_mr.streaming.map_reduce_tasks import StreamingWork
from bloompy_mr.text.file_format_detection import ALLOW_NUL

VARIABLE_CHARACTERS = 20_000
"""The variable that lists the inputs is cut to this length, because a command cannot start with a very long variable."""


@frozen
class StreamingSubmission:
    """A streaming job that is ready to run.

    Attributes:
        work: what the tasks do.
        split_bytes: the approximate length of an input split.
        remarks: warnings about properties that have no effect.
        least_split_bytes: the length below which a file is not split.
        maps: the number of map tasks that the user asked for, or 0.
        allows_nul: whether the user has declared that NULs in the input don't come from UTF-16.
    """

    work: StreamingWork
    split_bytes: int
    remarks: Sequence[str]
    least_split_bytes: int = 0
    maps: int = 0
    allows_nul: bool = False

    def run(self, client: Client, inputs: Sequence[str], output: str, progress: Callable[[JobStatus], object] | None = None) -> JobStatus:
        """Submit the job, wait until it succeeds, and return its final status.

        Ctrl-C kills the job. This method raises the same errors as `Client.run`.
        """
        output = absolute_output(path_of(output))
        old_workplaces = check_output(output, client.fs_secret)
        inputs = list(map(path_of, inputs))
        job_input = StreamingInput(
            tuple(inputs),
            self.split_bytes,
            whole_files=self.work.reads == "paths",
            encoding="latin-1" if self.allows_nul else None,  # Each byte stands for itself.
            is_text=self.work.reads == "text",
            least_split_bytes=self.least_split_bytes,
            maps=self.maps,
        )
        tasks, settings = client._plan(job_input, output)
        input_uris = ",".join(uri_of(_absolute(path)) for path in inputs)
        variables = variables_of({INPUTS: input_uris[:VARIABLE_CHARACTERS], OUTPUT: uri_of(_absolute(output))})
        jobid = client.submit_work(evolve(self.work, variables={**self.work.variables, **variables}), tasks, output, **settings)
        remove_superseded(old_workplaces, client.jobtracker, output, client.fs_secret)
        try:
            return client.wait(jobid, progress)
        except KeyboardInterrupt:
            client.kill(jobid)
            raise


def _absolute(path: str) -> str:
    return path if path.startswith(FS_SCHEME) else os.path.abspath(path)


def submission_of(
    properties: Properties, *, name: str, reduces: bool = True, sort_values: bool = False, variables: Mapping[str, str], **work: Any
) -> StreamingSubmission:
    """Build a streaming job from Hadoop properties and stages.

    Args:
        name: the job's name, unless a property sets another.
        reduces: whether the job has a reduce phase. If it has one, the property `mapreduce.job.reduces` sets the number of reduce tasks.
            That number defaults to 1, and may be 0.
        variables: environment variables for tasks, in addition to the variables that are derived from the properties.
        work: `mapper`, `combiner` and `reducer`, each a list of stages, and any other attributes of `StreamingWork`.

    Raises:
        JobError: a property is invalid or not supported.
    """
    reduce_tasks = properties.number(REDUCES, 1, least=0) * reduces
    name = properties.text(NAME, name)
    if not properties.flag("stream.non.zero.exit.is.failure", default=True):
        for role in ("mapper", "combiner", "reducer"):
            work[role] = [evolve(stage, any_status=True) if isinstance(stage, StreamingCommand) else stage for stage in work[role]]
    streaming_work = StreamingWork(
        name=name,
        reduces=reduce_tasks,
        keys=properties.keys(sort_values),
        reduced=properties.fields("reduce"),
        joint=properties.separator("mapreduce.output.textoutputformat.separator", may_be_empty=True),
        variables={**variables_of({**properties.values, NAME: name, REDUCES: reduce_tasks}), **variables},
        **work,
    )
    split_bytes = properties.number("mapreduce.input.fileinputformat.split.maxsize", SPLIT_BYTES)
    least_split_bytes = properties.number(LEAST_SPLIT, 0, least=0)
    maps = properties.number(MAPS, 0, least=0)
    allows_nul = properties.flag(ALLOW_NUL, default=False)
    # `remarks` must come last, because it reports the properties that have not been read.
    return StreamingSubmission(streaming_work, split_bytes, list(properties.remarks()), least_split_bytes, maps, allows_nul)


def path_of(uri: str) -> str:
    """Convert a URI to a local or fs:// path, by removing the scheme file:. Raise JobError for a scheme other than file: and fs://."""
    path = re.sub("^file:(//|(?=/))", "", uri)
    if "://" in path and not path.startswith(FS_SCHEME) and not exists_literally(path):
        raise JobError(f"jobs cannot read or write {uri}", hint="use a local path, or one in a bloompy file system: fs://HOST:PORT/PATH")
    return path


def assignments(given: Iterable[str], option: str) -> list[tuple[str, str]]:
    """Split NAME=VALUE arguments into (name, value) pairs. For a malformed argument, raise a JobError that names `option`."""
    split_arguments = [text.partition("=") for text in given]
    for name, equals, value in split_arguments:
        if not name or not equals:
            raise JobError(f"{option} {name}{equals}{value} has no {'name' if equals else 'value'}", hint=f"write {option} NAME=VALUE")
    return [(name, value) for name, _, value in split_arguments]


def side_files_of(given: Iterable[str]) -> list[RenamedSideFile]:
    """Return the side files for arguments of the form PATH or PATH#NAME, without duplicates. Directories are expanded recursively."""
    return list(dict.fromkeys(file for text in given for file in _files_at(*path_and_name(text))))


def path_and_name(text: str) -> tuple[str, str]:
    """Split PATH#NAME into the absolute path and the name under which tasks find the file. The name defaults to the path's last part."""
    # If a file with this exact name exists, the "#" is part of its path.
    if "#" not in text or exists_literally(text):
        path = text
        name = ""
    else:
        path, _, name = text.rpartition("#")
    path = _absolute(path_of(path))
    name = name or os.path.basename(path.rstrip("/"))
    if "/" in name or name in ("", ".", ".."):
        raise JobError(f"tasks cannot find {path} under the name {name!r}", hint="write PATH#NAME, with a name that has no slash")
    return path, name


def _files_at(path: str, name: str) -> Iterator[RenamedSideFile]:
    """Yield the file at `path` under `name`. For a local directory, yield all files below it, with names that begin with `name/`."""
    with input_errors(path):
        entries = sorted(os.listdir(path)) if not path.startswith(FS_SCHEME) and is_directory(path) else None
    if entries is None:
        yield RenamedSideFile(path, name)
        return
    for entry in entries:
        yield from _files_at(os.path.join(path, entry), f"{name}/{entry}")
