"""Runs an external program as the mapper, combiner or reducer of a streaming job.

The program reads lines from stdin and writes lines to stdout. On stderr, it can update counters and report its status, as in Hadoop.
A single thread serves all three pipes with a selector, so a full pipe cannot cause a deadlock.
"""

from __future__ import annotations

import errno
import os
import re
import selectors
import shlex
import shutil
import signal
import socket
import subprocess
import sys
from collections.abc import Generator, Iterator
from contextlib import ExitStack, contextmanager, suppress
from itertools import islice
from typing import IO, cast

from attrs import frozen

from bloompy_mr.errors import CommandFailed, JobError
from bloompy_mr.jobs import task_context
from bloompy_mr.streaming.pipe_lines import PipeLineSplitter
from bloompy_mr.streaming.stderr_reports import StderrReporter

LINES_AT_ONCE = 512  # input lines that are joined into one buffer for stdin
READ_BYTES = 1 << 16  # the size of one read from stdout or stderr
POLL_S = 0.05  # how often to check whether a program has exited, once its stdout is closed

# The parts of a command that a shell takes literally: quoted strings, and punctuation or spaces after a backslash.
_QUOTED = re.compile(r"""'[^']*'|"(?:[^"\\]|\\.)*"|\\\W""", re.DOTALL)
# Matches shell operators. A pipe, ||, && or redirection counts at the start of a word. A semicolon counts at the end of a word.
_OPERATOR = re.compile(r"(?:^|\s)(\|\|?|&&|\d?>>?|<)|(;)(?:\s|$)")
# Its group matches a backslash that a shell would drop from a regular expression. The other branches skip quotes and other escapes.
_ESCAPE = re.compile(r"""'[^']*'|"(?:[^"\\]|\\[^\\])*"|(\\[][.*+?(){}|/^$\\])|\\.""", re.DOTALL)


@frozen
class StreamingCommand:
    """A stage that pipes lines through an external program. Lines do not include their newline.

    Attributes:
        role: the name of the stage in error messages, such as "mapper".
        text: the command as the user wrote it.
        words: the program and its arguments.
        filters: whether exit status 1 counts as success, provided that the program wrote no error message.
            This suits filters like grep, which exits with status 1 if nothing matches.
        any_status: whether every exit status counts as success. Being killed by a signal is still a failure.
        cr_ends_line: whether a CR alone ends a line of the program's output. LF and CR LF always do.
    """

    role: str
    text: str
    words: tuple[str, ...]
    filters: bool = False
    any_status: bool = False
    cr_ends_line: bool = False

    def __str__(self) -> str:
        return f"the {self.role} `{self.text}`"

    def __call__(self, lines: Iterator[bytes]) -> Generator[bytes]:
        """Run the program on `lines`, and yield its output lines. Raise CommandFailed if it cannot start, fails, or leaves input unread."""
        with ExitStack() as stack:
            feeder = stack.enter_context(_open_feeder(lines))
            process = stack.enter_context(self._running_process(feeder.end))
            reporter = StderrReporter(sys.stderr)
            splitter = PipeLineSplitter(cr_ends_line=self.cr_ends_line)
            for output_lines in _communicate(process, feeder, splitter, reporter):
                yield from output_lines
            self._check_exit(process.returncode, feeder, reporter.complained)

    @contextmanager
    def _running_process(self, stdin: int) -> Iterator[subprocess.Popen[bytes]]:
        """Start the program with the file descriptor `stdin` as its input. When the block ends, kill the program and its children."""
        # The files that were sent with the job are in the working directory. As in Hadoop, look for the program there first.
        path = os.pathsep.join([os.getcwd(), *os.get_exec_path()])
        with _process_group() as group:
            try:
                process = subprocess.Popen(
                    self.words, executable=shutil.which(self.words[0], path=path), bufsize=0, process_group=group,
                    stdin=stdin, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                )  # fmt: skip
            except OSError as error:
                hint = _start_hint(self.words[0], error, program_exists=bool(shutil.which(self.words[0], path=path)))
                raise CommandFailed(f"{self} cannot start on {socket.gethostname()}: {error.strerror}", hint=hint) from None
            with process:
                try:
                    yield process
                finally:
                    process.kill()

    def _check_exit(self, status: int, feeder: _StdinFeeder, complained: bool) -> None:
        """Raise CommandFailed if the program's exit `status` means failure, or if the program has left input unread.

        `complained` says whether the program wrote an error message to stderr. The exception need not quote that message.
        The message is in the task's log, and the TaskTracker appends the end of that log to the error.
        """
        accepted = (self.any_status and status > 0) or (self.filters and status == 1 and not complained)
        if status and not accepted:
            no_match = status == 1 and self.words[0].endswith("grep")
            hint = "grep ends with status 1 if nothing matches: write sh -c 'grep … || [ $? = 1 ]'"
            raise CommandFailed(f"{self} ended with {_describe_exit(status)}", hint=hint if no_match else None)
        if not feeder.was_read():
            hint = "it must read standard input to the end; to ignore the rest, write sh -c 'COMMAND; cat > /dev/null'"
            raise CommandFailed(f"{self} ended before it had read all its input", hint=hint)


def command_of(role: str, text: str, *, as_hadoop: bool = False) -> StreamingCommand:
    """Parse `text` as a command, splitting it into words at unquoted spaces.

    As in Hadoop, no shell runs the command, so `$1` and `*` are not expanded.
    `as_hadoop` says that the command was written for Hadoop Streaming, and not for mrjob, which splits words and lines differently.

    Raises:
        JobError: the command is empty, has an unclosed quote, or needs a shell.
    """
    try:
        words = tuple(shlex.split(text))
    except ValueError as error:
        raise JobError(f"the {role} `{text}` cannot be split into words: {str(error).lower()}", hint="check its quotes") from None
    if not words:
        raise JobError(f"the {role} is an empty command", hint="to pass lines on unchanged, use cat")
    unquoted = _QUOTED.sub("_", text)
    if match := _OPERATOR.search(unquoted):
        hint = f"write sh -c {shlex.quote(text)}; if it is an argument, put it in quotes"
        raise JobError(f"the {role} `{text}` contains {match[1] or match[2]}, but no shell runs it", hint=hint)
    # Hadoop keeps a backslash before a letter or digit, but a shell drops it. So we cannot know what the user means.
    if match := re.search(r"\\\w", unquoted):
        raise JobError(f"the {role} `{text}` contains {match[0]} outside of quotes, which is ambiguous", hint="put the argument in quotes")
    # Hadoop also keeps the backslash in a regular expression such as a\.b. Without it, the command would run, but match other lines.
    if as_hadoop and (escape := next(filter(None, _ESCAPE.findall(text)), None)):
        hint = "Hadoop keeps the backslash, and a shell drops it: put the argument in single quotes"
        raise JobError(f"the {role} `{text}` contains {escape} outside of single quotes, which is ambiguous", hint=hint)
    return StreamingCommand(role, text, words, cr_ends_line=as_hadoop)


@contextmanager
def _process_group() -> Iterator[int]:
    """Create a process group and yield its id. The whole group is killed when the block ends, or as soon as this process dies.

    The group's leader is a shell that waits for input on a pipe from this process. If this process dies, the pipe closes, and the shell
    kills its own group.
    """
    with subprocess.Popen(["/bin/sh", "-c", "read line; kill -s KILL 0"], stdin=subprocess.PIPE, process_group=0) as leader:
        try:
            yield leader.pid
        finally:
            with suppress(ProcessLookupError, PermissionError):
                os.killpg(leader.pid, signal.SIGKILL)


def _communicate(
    process: subprocess.Popen[bytes], feeder: _StdinFeeder, splitter: PipeLineSplitter, reporter: StderrReporter
) -> Iterator[list[bytes]]:
    """Feed a process its input and read its stdout and stderr until it exits. Yield its output lines in batches.

    Each pipe is served only when it is ready, so a full or empty pipe never blocks the other two.
    """
    stdout_fd, stderr_fd = (cast(IO[bytes], pipe).fileno() for pipe in (process.stdout, process.stderr))
    with selectors.DefaultSelector() as selector:
        selector.register(feeder.pipe, selectors.EVENT_WRITE)
        selector.register(stdout_fd, selectors.EVENT_READ)
        selector.register(stderr_fd, selectors.EVENT_READ)
        # Continue until stdout is closed and the process has exited. Do not wait for stderr to close, because a child of the process may
        # keep it open.
        while stdout_fd in selector.get_map() or process.poll() is None:
            if not selector.get_map():
                process.wait()
                break
            for key, _ in selector.select(POLL_S):
                if key.fd == stderr_fd:
                    data = os.read(stderr_fd, READ_BYTES)
                    reporter.add(data)
                    is_open = bool(data)
                elif key.fd == stdout_fd:
                    task_context.alive()
                    data = os.read(stdout_fd, READ_BYTES)
                    yield splitter.add(data)
                    is_open = bool(data)
                else:
                    is_open = feeder.write()
                if not is_open:
                    selector.unregister(key.fileobj)
                    feeder.close_if_done()
    # Read what remains of stderr, again without waiting for its end.
    os.set_blocking(stderr_fd, False)
    with suppress(BlockingIOError):
        reporter.add(os.read(stderr_fd, 16 * READ_BYTES))
    reporter.add(b"")


class _StdinFeeder:
    """Writes lines to the standard input of a command, without blocking.

    Call `write` whenever the pipe is writable, until it returns False. Then call `close_if_done`. After the command has exited,
    `was_read` tells whether it consumed all its input.

    Attributes:
        pipe: the write end of the pipe.
        end: the file descriptor of the read end, which is the command's stdin. This process keeps the read end open too, so it can check
            for unread input after the command has exited. A failed write would not reveal unread input that fits into the pipe's buffer.
    """

    def __init__(self, lines: Iterator[bytes], pipe: IO[bytes], end: int) -> None:
        self.pipe = pipe
        self.end = end
        self._lines = lines
        self._pending = memoryview(b"")  # the unwritten rest of the current batch of lines
        self._done = False  # whether all lines have been written

    def write(self) -> bool:
        """Write as much of the current batch as fits into the pipe. Return False once all input has been written."""
        if self._has_more():
            task_context.alive()
            with suppress(BlockingIOError):
                bytes_written = os.write(self.pipe.fileno(), self._pending)
                self._pending = self._pending[bytes_written:]
        return not self._done

    def close_if_done(self) -> None:
        """Close the pipe if all input has been written, so that the command sees EOF."""
        if self._done:
            self.pipe.close()

    def was_read(self) -> bool:
        """Return whether the command has read all its input. Call this only after the command has exited."""
        os.set_blocking(self.end, False)
        with suppress(BlockingIOError):
            if os.read(self.end, 1):
                return False
        return not self._has_more()

    def _has_more(self) -> bool:
        """Return whether any input remains to be written. Load the next batch of lines if the current one is used up."""
        if not self._pending:
            # The empty item gives the last line its newline. If no lines are left, the result is empty.
            self._pending = memoryview(b"\n".join([*islice(self._lines, LINES_AT_ONCE), b""]))
            self._done = not self._pending
        return not self._done


@contextmanager
def _open_feeder(lines: Iterator[bytes]) -> Iterator[_StdinFeeder]:
    """Create a pipe, and yield a feeder that writes `lines` to it. Close both ends afterwards."""
    read_fd, write_fd = os.pipe()
    os.set_blocking(write_fd, False)
    with open(read_fd, "rb", buffering=0), open(write_fd, "wb", buffering=0) as file:
        yield _StdinFeeder(lines, file, read_fd)


def _describe_exit(status: int) -> str:
    """Describe a nonzero return code. A negative code means that a signal killed the process."""
    return f"status {status}" if status > 0 else f"signal {-status} ({signal.strsignal(-status)})"


def _start_hint(program: str, error: OSError, *, program_exists: bool) -> str:
    """Return advice for the user about why `program` could not start."""
    if error.errno == errno.ENOEXEC:
        return f"begin {program} with a line such as #!/bin/sh, or name its interpreter in the command"
    if program_exists:
        return f"check the #! line of {program}: the interpreter must exist, and the line must end with LF, not CR LF"
    return f"install {program} on all machines, or send it with the job (-files, or FILES of an mrjob job) and call it by its name"
