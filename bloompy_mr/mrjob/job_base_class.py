"""The base class of `MRJob`, which defines a job's steps, options, protocols and files.

A job is a list of steps, and each step has up to three roles: mapper, combiner and reducer. The user's methods work on (key, value)
pairs, but tasks exchange lines of bytes. A protocol converts between pairs and lines.
"""

from __future__ import annotations

import bz2
import gzip
import inspect
import os
import sys
import tempfile
from collections.abc import Iterable, Iterator, Mapping, Sequence
from io import BytesIO
from typing import IO, Any, Self

from bloompy.base.os_compat import reload_time_zone
from bloompy_mr.errors import JobError
from bloompy_mr.jobs.job import Pair
from bloompy_mr.mrjob import step_calls
from bloompy_mr.mrjob.options import parser_of, use_sent_files
from bloompy_mr.mrjob.protocol import JSONProtocol, RawValueProtocol
from bloompy_mr.mrjob.step import PARTS, ROLES, MRStep
from bloompy_mr.mrjob.util import to_lines
from bloompy_mr.streaming import stderr_reports


class MRJobDefinition:
    """An `MRJob` without the methods that start it. Tasks and runners need only this part."""

    INPUT_PROTOCOL: Any = RawValueProtocol
    INTERNAL_PROTOCOL: Any = JSONProtocol
    OUTPUT_PROTOCOL: Any = JSONProtocol
    SORT_VALUES: bool | None = None
    FILES: Sequence[str] = []
    DIRS: Sequence[str] = []
    ARCHIVES: Sequence[str] = []
    LIBJARS: Sequence[str] = []
    JOBCONF: Mapping[str, Any] = {}
    PARTITIONER: str | None = None
    HADOOP_INPUT_FORMAT: str | None = None
    HADOOP_OUTPUT_FORMAT: str | None = None

    # `MRJobStage` sets this in a worker process. Counters then go directly to the task, and `stdout` goes to the task's output.
    _in_worker = False
    # In a worker process, the temporary file that stands for `stdout`, once the job has used it.
    _written_output: IO[bytes] | None = None

    def __init__(self, args: Sequence[str] | None = None) -> None:
        reload_time_zone()  # A task may have got the variable TZ from --cmdenv.
        self._arguments = list(map(os.fspath, sys.argv[1:] if args is None else args))
        self._file_options: list[str] = []  # the argparse `dest` of each option from `add_file_arg`
        self._streams: dict[str, Any] = {}  # the standard streams that `sandbox` has substituted, by name
        self.arg_parser = parser_of(type(self).__doc__)
        self.configure_args()
        self.load_args(self._arguments)

    # -- steps

    def steps(self) -> list[MRStep]:
        """Return the steps of the job. By default there is one step, built from the methods that the class defines, such as `mapper`."""
        if hasattr(self, "spark"):
            raise JobError(f"{type(self).__name__} is a Spark job, which bloompy cannot run", hint="write it with a mapper and a reducer")
        methods = {name: getattr(self, name) for name in PARTS if hasattr(self, name)}
        # A method such as `mapper_cmd` returns a command, so it is called now. The other methods are called in tasks.
        parts = {name: part() if name.endswith(("_cmd", "_pre_filter")) and callable(part) else part for name, part in methods.items()}
        return [MRStep(**parts)] if parts else []

    def increment_counter(self, group: str, counter: str, amount: int = 1) -> None:
        """Add a whole number to a counter. Commas in the names become semicolons."""
        if not isinstance(amount, int):
            raise TypeError(f"the counter {counter!r} takes only whole numbers, not {amount!r:.100}")
        group, counter = (str(name).replace(",", ";") for name in (group, counter))
        if self._in_worker:
            stderr_reports.count(group, counter, amount)
        else:
            self.stderr.write(f"reporter:counter:{group},{counter},{amount:d}\n".encode())

    def set_status(self, msg: str) -> None:
        """Log what the task is doing. This counts as progress, so the task does not time out."""
        self.stderr.write(f"reporter:status:{msg}\n".encode(errors="backslashreplace"))

    # -- the command line

    def configure_args(self) -> None:
        """Override this to add options with `add_passthru_arg` and `add_file_arg`."""

    def load_args(self, args: Sequence[str]) -> None:
        """Parse the command line into `options`. Override this method to validate the options. It also runs in each task."""
        self.options = self.arg_parser.parse_intermixed_args(args)
        use_sent_files(self.options, self._file_options)

    def add_passthru_arg(self, *args: Any, **kwargs: Any) -> None:
        """Add an option that tasks find in `self.options`. It takes the arguments of argparse's `add_argument`."""
        self.arg_parser.add_argument(*args, **kwargs)

    def add_file_arg(self, *args: Any, **kwargs: Any) -> None:
        """Add an option that names a file. Tasks get a copy, and find its name in `self.options`."""
        if kwargs.get("type", str) is not str or kwargs.get("action", "store") not in ("store", "append"):
            raise ValueError(f"the file option {args[0]} must store or append a str: leave out its type and action")
        self._file_options.append(self.arg_parser.add_argument(*args, **kwargs).dest)

    def pass_arg_through(self, opt_str: str) -> None:
        """Do nothing. In mrjob, this method forwards a built-in option to tasks; here, tasks always get the whole command line."""

    def is_task(self) -> bool:
        """Return whether this instance runs as a mapper, combiner or reducer."""
        return any(getattr(self.options, f"run_{role}") for role in ROLES)

    # -- running one mapper, combiner or reducer, for tests

    def sandbox(self, stdin: Iterable[bytes] | None = None, stdout: IO[bytes] | None = None, stderr: IO[bytes] | None = None) -> Self:
        """Replace the job's standard streams, and return the job. A stream that you leave out becomes an empty in-memory buffer."""
        streams = {"stdin": stdin, "stdout": stdout, "stderr": stderr}
        self._streams = {name: BytesIO() if stream is None else stream for name, stream in streams.items()}
        return self

    @property
    def stdin(self) -> Any:
        """The job's standard input, as bytes."""
        return self._streams["stdin"] if self._streams else sys.stdin.buffer

    @property
    def stdout(self) -> Any:
        """The job's standard output, as bytes. In a task, it goes to the task's output."""
        if self._in_worker and not self._streams:
            if self._written_output is None:
                self._written_output = tempfile.TemporaryFile()  # noqa: SIM115 - `MRJobStage` closes it
            return self._written_output
        return self._streams["stdout"] if self._streams else sys.stdout.buffer

    @property
    def stderr(self) -> Any:
        """The job's standard error, as bytes."""
        return self._streams["stderr"] if self._streams else sys.stderr.buffer

    def map_pairs(self, pairs: Iterable[Pair], step_num: int = 0) -> Iterator[Pair]:
        """Run the mapper of a step on `pairs`, including `mapper_init` and `mapper_final`, and yield the resulting pairs."""
        return step_calls.called(self._step(step_num), "mapper", pairs)

    def combine_pairs(self, pairs: Iterable[Pair], step_num: int = 0) -> Iterator[Pair]:
        """Run the combiner of a step on `pairs`, and yield the resulting pairs. Input pairs with equal keys must be adjacent."""
        return step_calls.called(self._step(step_num), "combiner", pairs)

    def reduce_pairs(self, pairs: Iterable[Pair], step_num: int = 0) -> Iterator[Pair]:
        """Run the reducer of a step on `pairs`, and yield the resulting pairs. Input pairs with equal keys must be adjacent."""
        return step_calls.called(self._step(step_num), "reducer", pairs)

    def run_mapper(self, step_num: int = 0) -> None:
        """Run the mapper of a step in this process, from the input files or `stdin` to `stdout`."""
        self._run_role(step_num, "mapper")

    def run_combiner(self, step_num: int = 0) -> None:
        """Run the combiner of a step in this process, from the input files or `stdin` to `stdout`."""
        self._run_role(step_num, "combiner")

    def run_reducer(self, step_num: int = 0) -> None:
        """Run the reducer of a step in this process, from the input files or `stdin` to `stdout`."""
        self._run_role(step_num, "reducer")

    def _run_role(self, step_num: int, role: str) -> None:
        """Run the mapper, combiner or reducer of a step on the job's input, and write its lines to `stdout`."""
        raw_mapper = role == "mapper" and self._step(step_num)["mapper_raw"]
        # `mapper_raw` opens its file itself, so its only input line is the first path on the command line.
        lines = map(os.fsencode, self.options.args[:1]) if raw_mapper else self._input_lines()
        for line in self._lines_from(lines, step_num, role):
            self.stdout.write(line + b"\n")

    def _input_lines(self) -> Iterator[bytes]:
        """Yield the lines of all input files, without newlines. The path "-", or no path at all, means `stdin`."""
        for path in self.options.args or ["-"]:
            if path == "-":
                yield from _split_lines(ended_lines(self.stdin))
            else:
                open_file: Any = {".gz": gzip.open, ".bz2": bz2.open}.get(os.path.splitext(path)[1], open)
                with open_file(path, "rb") as file:
                    yield from _split_lines(file)

    def _lines_from(self, lines: Iterable[bytes], step_num: int, role: str) -> Iterator[bytes]:
        """Decode `lines`, pass the pairs through the step's mapper, combiner or reducer, and return the encoded output lines."""
        read, write = self.pick_protocols(step_num, role)
        if role == "mapper" and self._step(step_num)["mapper_raw"]:
            read = step_calls.path_in
        process_pairs = {"mapper": self.map_pairs, "combiner": self.combine_pairs, "reducer": self.reduce_pairs}[role]
        return step_calls.encoded(write, process_pairs(step_calls.decoded(read, lines), step_num))

    def _step(self, number: int) -> MRStep:
        steps = self.steps()
        if not 0 <= number < len(steps):
            raise ValueError(f"the job has no step {number}: it has {len(steps)}, and they count from 0")
        return steps[number]

    # -- protocols

    def input_protocol(self) -> Any:
        """Return the protocol that reads the input."""
        return self.INPUT_PROTOCOL()

    def internal_protocol(self) -> Any:
        """Return the protocol that encodes pairs between mappers and reducers, and between steps."""
        return self.INTERNAL_PROTOCOL()

    def output_protocol(self) -> Any:
        """Return the protocol that writes the output."""
        return self.OUTPUT_PROTOCOL()

    def parse_output(self, chunks: Iterable[bytes]) -> Iterator[Pair]:
        """Decode the chunks from `runner.cat_output()`, and yield (key, value) pairs.

        As in mrjob, the protocol gets each line with its newline. So the values of a raw protocol end with one.
        """
        return step_calls.decoded(self.output_protocol().read, to_lines(chunks))

    def pick_protocols(self, step_num: int, step_type: str) -> tuple[step_calls.Read, step_calls.Write]:
        """Return the functions (read, write) with which the "mapper", "combiner" or "reducer" of a step decodes and encodes lines.

        Only Python code uses protocols; external commands work on raw lines. The job's first Python mapper or reducer reads with the
        input protocol, and the last one writes with the output protocol. Everything in between uses the internal protocol.
        A combiner uses its mapper's output protocol for both reading and writing.
        """
        # All mappers and reducers that run in Python, as (step number, role), in the order in which they run.
        stages = [(number, role) for number, step in enumerate(self.steps()) for role in python_roles(step, number) if role != "combiner"]
        stage = (step_num, "mapper" if step_type == "combiner" else step_type)
        if stage not in stages:
            return RawValueProtocol().read, RawValueProtocol().write
        writer = self.output_protocol() if stage == stages[-1] else self.internal_protocol()
        if step_type == "combiner":
            return writer.read, writer.write
        reader = self.input_protocol() if stage == stages[0] else self.internal_protocol()
        return reader.read, writer.write

    # -- settings

    def sort_values(self) -> bool | None:
        """Return `SORT_VALUES`."""
        return self.SORT_VALUES

    def jobconf(self) -> Mapping[str, Any]:
        """Return `JOBCONF`."""
        return dict(self.JOBCONF)

    def partitioner(self) -> str | None:
        """Return `PARTITIONER`."""
        return self.PARTITIONER

    def files(self) -> Sequence[str]:
        """Return `FILES`, resolved against the script's directory.

        If you override this method, the paths that you return are relative to the working directory.
        """
        return self._resolve_paths("FILES")

    def dirs(self) -> Sequence[str]:
        """Return `DIRS`, resolved against the script's directory.

        If you override this method, the paths that you return are relative to the working directory.
        """
        return self._resolve_paths("DIRS")

    def archives(self) -> Sequence[str]:
        """Return `ARCHIVES`. bloompy rejects a job that has any."""
        return self.ARCHIVES

    def libjars(self) -> Sequence[str]:
        """Return `LIBJARS`. bloompy ignores them with a warning."""
        return self.LIBJARS

    def hadoop_input_format(self) -> str | None:
        """Return `HADOOP_INPUT_FORMAT`. bloompy supports only TextInputFormat."""
        return self.HADOOP_INPUT_FORMAT

    def hadoop_output_format(self) -> str | None:
        """Return `HADOOP_OUTPUT_FORMAT`. Like mrjob's local runners, bloompy ignores it. Any format but text causes a warning."""
        return self.HADOOP_OUTPUT_FORMAT

    @classmethod
    def mr_job_script(cls) -> str | None:
        """Return the file that defines the class, or None in a notebook."""
        try:
            return inspect.getsourcefile(cls)
        except TypeError, OSError:
            return None

    def _resolve_paths(self, attribute: str) -> list[str]:
        """Return the paths in `FILES` or `DIRS`, with `~` and variables expanded, and resolved against the script's directory."""
        paths = getattr(self, attribute)
        if isinstance(paths, str):
            raise JobError(f"{attribute} must be a list of paths", hint=f"write {attribute} = [{paths!r}]")
        directory = os.path.dirname(self.mr_job_script() or "")
        expanded = (os.path.expanduser(os.path.expandvars(path)) for path in paths)
        return [path if "://" in path else os.path.join(directory, path) for path in expanded]


def python_roles(step: MRStep, number: int) -> list[str]:
    """Return the roles ("mapper", "combiner", "reducer") of step `number` that run in Python, not as external commands.

    The first step always needs a mapper to read the input, even if the user defines none. A step with a combiner also needs a mapper.
    """
    needs_mapper = number == 0 or step.has("combiner")
    return [role for role in ROLES if not step[f"{role}_cmd"] and (step.has(role) or (role == "mapper" and needs_mapper))]


def ended_lines(lines: Iterable[bytes]) -> Iterator[bytes]:
    """Add a newline to each line that has none. A test may give `sandbox` a list of such lines."""
    return (line if line.endswith(b"\n") else line + b"\n" for line in lines)


def _split_lines(chunks: Iterable[bytes]) -> Iterator[bytes]:
    """Split chunks of bytes into lines, and strip the newline from each line."""
    return (line.removesuffix(b"\n") for line in to_lines(chunks))
