"""Turns each step of an `MRJob` into a streaming job.

The mapper, combiner and reducer of a step each become a pipeline of stages. A stage is an external command or the job's Python methods.
This module also collects the side files, which are copied to every task. Finally, it checks for settings that bloompy rejects or ignores.
"""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping, Sequence
from itertools import count
from typing import Any

from attrs import frozen

from bloompy.base.file_errors import exists
from bloompy_mr.errors import JobError
from bloompy_mr.jobs.work_interface import RenamedSideFile
from bloompy_mr.mrjob.job_base_class import MRJobDefinition, python_roles
from bloompy_mr.mrjob.options import LOCAL_RUNNERS, sent_file
from bloompy_mr.mrjob.python_stage import MRJobStage
from bloompy_mr.mrjob.step import ROLES, MRStep
from bloompy_mr.mrjob.util import cmd_line
from bloompy_mr.streaming.external_command import StreamingCommand, command_of
from bloompy_mr.streaming.hadoop_properties import PARTITIONER, REDUCES, SORT_VALUES_DEFAULTS, Properties, current_name
from bloompy_mr.streaming.map_reduce_tasks import Stage
from bloompy_mr.streaming.submission import StreamingSubmission, assignments, path_and_name, side_files_of, submission_of

_MRJOB_CONFIG_FILES = ("~/.mrjob.conf", "/etc/mrjob.conf")


def planned(job: MRJobDefinition) -> list[StreamingSubmission]:
    """Return one streaming job for each step of `job`, ready to run.

    Raises:
        JobError: the job needs a feature that bloompy does not support.
    """
    steps = _checked_steps(job)
    files = side_files_of(_named_files(job))
    sent = _sent_files(job, files)
    # Tasks get the job's command line. For each file option, they also get the name of their copy of the file.
    arguments = [*(sent_file(option_value, name) for option_value, (_, name) in sent.items()), *job._arguments]
    option_files = side_files_of(f"{path}#{name}" for path, name in sent.values())
    files = list(dict.fromkeys([*files, *option_files]))
    return [_StepPlanner(job, steps, arguments, files).submission(number) for number in range(len(steps))]


def remarks(job: MRJobDefinition) -> Iterator[str]:
    """Yield a warning for each setting of the job that bloompy ignores. Raise JobError for a file of settings, which may matter."""
    options = job.options
    if options.runner not in (None, *LOCAL_RUNNERS):
        yield f"-r {options.runner} has no effect: the job runs on the cluster that BLOOMPY_JOBTRACKER names, or else on this machine"
    for name in dict.fromkeys(options.idle_options):
        yield f"{name} has no effect in bloompy"
    if not _is_text_format(job.hadoop_output_format(), "TextOutputFormat"):
        yield f"HADOOP_OUTPUT_FORMAT has no effect: bloompy cannot run {job.hadoop_output_format()}, and writes the lines as they are"
    if job.libjars():
        yield "LIBJARS has no effect: bloompy runs no Java classes"
    for path in () if options.no_conf else (os.environ.get("MRJOB_CONF", ""), *_MRJOB_CONFIG_FILES):
        if os.path.exists(os.path.expanduser(path)):
            raise JobError(f"bloompy does not read {path}", hint="pass the settings that the job needs as options, and add --no-conf")


@frozen
class _StepPlanner:
    """Builds the streaming job for a step from the data that all steps share.

    Attributes:
        arguments: the command line with which tasks create their instance of the job.
        files: the side files, which every task gets.
    """

    job: MRJobDefinition
    steps: Sequence[MRStep]
    arguments: Sequence[str]
    files: Sequence[RenamedSideFile]

    def submission(self, number: int) -> StreamingSubmission:
        """Return the streaming job for the step with this index. Raise JobError if its properties are invalid."""
        job = self.job
        step = self.steps[number]
        name = job.options.label or type(job).__name__
        properties = self._properties(step)
        if step.has("reducer") and not properties.number(REDUCES, 1, least=0):
            raise JobError(f"step {number + 1} of {name} has a reducer, but {REDUCES} is 0", hint="remove the reducer, or the property")
        if number > 0:
            reads = "lines"  # the output of the previous step
        elif step["mapper_raw"]:
            reads = "paths"
        else:
            reads = "text"
        variables = dict(assignments(job.options.cmdenv, "--cmdenv"))
        # mrjob's local runners extend search paths, and do not replace them.
        search_paths = {variable: variables.pop(variable) for variable in list(variables) if variable.endswith("PATH")}
        return submission_of(
            properties,
            name=f"{name}, step {number + 1} of {len(self.steps)}" if len(self.steps) > 1 else name,
            reduces=step.has("reducer"),
            sort_values=bool(job.sort_values()),
            variables=variables,
            search_paths=search_paths,
            reads=reads,
            side_files=self.files,
            classes=type(job).__mro__,
            **{role: list(self._stages(number, role)) for role in ROLES},
        )

    def _properties(self, step: MRStep) -> Properties:
        """Return the Hadoop properties of a step.

        The command line overrides the job's class, and the step overrides both. A value of None removes a property.
        The properties that `SORT_VALUES` stands for are defaults, which all of them override.
        """
        job = self.job
        layers: list[Mapping[str, Any]] = [
            SORT_VALUES_DEFAULTS if job.sort_values() else {},
            {PARTITIONER: job.partitioner()} if job.partitioner() else {},
            job.jobconf(),
            dict(assignments(job.options.jobconf, "-D")),
            step["jobconf"],
        ]
        merged = {current_name(name): value for layer in layers for name, value in layer.items()}
        return Properties((name, _property_text(value)) for name, value in merged.items() if value is not None)

    def _stages(self, number: int, role: str) -> Iterator[Stage]:
        """Yield the pipeline of stages for the mapper, combiner or reducer of a step. It is empty if the step does not use that role."""
        step = self.steps[number]
        if command := step[f"{role}_cmd"]:
            yield command_of(f"{role}_cmd", _command_text(command))
        if pre_filter := step[f"{role}_pre_filter"]:
            script = _command_text(pre_filter)
            yield StreamingCommand(f"{role}_pre_filter", script, ("/bin/sh", "-c", script), filters=True)
        if role in python_roles(step, number):
            yield MRJobStage(type(self.job), self.arguments, number, role)


def _checked_steps(job: MRJobDefinition) -> list[MRStep]:
    """Return the steps of a job. Raise JobError if it has none, or if it uses a feature that bloompy does not support."""
    name = type(job).__name__
    if job.archives():
        raise JobError(f"{name} has ARCHIVES, which bloompy does not support", hint="unpack them, and name their directories in DIRS")
    for role in ROLES:
        if getattr(type(job), f"run_{role}") is not getattr(MRJobDefinition, f"run_{role}"):
            hint = f"use {role}_init and {role}_final, or override map_pairs, combine_pairs or reduce_pairs"
            raise JobError(f"{name} overrides run_{role}, which bloompy's tasks do not call", hint=hint)
    if not _is_text_format(job.hadoop_input_format(), "TextInputFormat"):
        hint = "read lines of text, or whole files with mapper_raw"
        raise JobError(f"bloompy cannot run {job.hadoop_input_format()}, the HADOOP_INPUT_FORMAT of {name}", hint=hint)
    if not (steps := list(job.steps() or ())):
        raise JobError(f"{name} has no steps", hint="define mapper or reducer, or return a list from steps")
    for number, step in enumerate(steps):
        if not isinstance(step, MRStep):
            hint = "import MRStep from bloompy_mr.mrjob.step"
            raise JobError(f"step {number + 1} of {name} is a {type(step).__module__}.{type(step).__name__}", hint=hint)
        if number and step["mapper_raw"]:
            raise JobError(f"step {number + 1} of {name} has mapper_raw", hint="only the first step reads whole files: use mapper")
    return steps


def _named_files(job: MRJobDefinition) -> Iterator[str]:
    """Yield the PATH or PATH#NAME entries from the job's `files()` and `dirs()`, and from `--files` and `--dirs`."""
    for paths in (job.files(), job.dirs()):
        yield from (os.path.expanduser(os.path.expandvars(path)) for path in ([paths] if isinstance(paths, str) else paths))
    for text in (*job.options.upload_files, *job.options.upload_dirs):
        yield from filter(None, text.split(","))


def _sent_files(job: MRJobDefinition, others: Sequence[RenamedSideFile]) -> dict[str, tuple[str, str]]:
    """Choose a unique name for each file that is given in an `add_file_arg` option. Return a dict from the option's value to (path, name).

    `others` are the job's other side files, whose names are already taken.
    """
    paths_by_name = {file.name.partition("/")[0]: file.path for file in others}
    sent = {}
    for dest in job._file_options:
        value = getattr(job.options, dest)
        for argument in filter(None, value if isinstance(value, list) else [value]):
            path, name = path_and_name(os.path.expanduser(argument))
            # If the option still has its default value, skip a file that is already a side file or does not exist on this machine.
            if value == job.arg_parser.get_default(dest) and (argument in paths_by_name or not exists(path)):
                continue
            # Try NAME, 1-NAME, 2-NAME and so on. Claim the first that is free or already belongs to this file.
            candidates = (f"{number}-{name}" if number else name for number in count())
            unique_name = next(candidate for candidate in candidates if paths_by_name.setdefault(candidate, path) == path)
            sent[argument] = (path, unique_name)
    return sent


def _is_text_format(format_class: str | None, text_class: str) -> bool:
    """Return whether a Hadoop format class is unset or is `text_class`, ignoring its Java package."""
    return (format_class or text_class).rpartition(".")[2] == text_class


def _command_text(command: str | Sequence[str]) -> str:
    """Return a command as one string. A list of arguments is joined with shell quoting."""
    return command if isinstance(command, str) else cmd_line(command)


def _property_text(value: Any) -> str:
    """Format the value of a property. Booleans become "true" and "false", as in Java."""
    return str(value).lower() if isinstance(value, bool) else str(value)
