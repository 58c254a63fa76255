"""Runs commands and functions in forked processes. They inherit this process's imports, which makes a run several times cheaper."""

from __future__ import annotations

import atexit
import ctypes
import multiprocessing
import os
import re
import shlex
import signal
import sys
import tempfile
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Self

from bloompy.commands.commands import main

type Work = str | Callable[[], object]
"""The arguments of a `bloompy` command, or a function."""
LIMIT_S = 90.0
"""Whatever takes longer than this is taken to hang. Nothing takes more than a few seconds on an idle machine."""
_HAS_STARTED = re.compile(r"listening on|^(job|task)tracker \S+$", re.MULTILINE)
_PR_SET_PDEATHSIG = 1


class Process:
    """Starts some work, with additional environment variables. The end of a `with` block kills it and all its children."""

    def __init__(self, work: Work, variables: Mapping[str, str] | None = None) -> None:
        self._output = tempfile.TemporaryFile("ab+")  # noqa: SIM115 - `printed` reads it even after the process has ended
        self._process = multiprocessing.get_context("fork").Process(target=self._main, args=(work, variables or {}))
        self._process.start()

    def _main(self, work: Work, variables: Mapping[str, str]) -> None:
        os.setsid()
        ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, signal.SIGKILL)
        for stream in (sys.stdout, sys.stderr):
            os.dup2(self._output.fileno(), stream.fileno())
            stream.reconfigure(line_buffering=True)
        os.environ.update(variables)
        tempfile.tempdir = None  # The variables may include TMPDIR.
        try:
            if isinstance(work, str):
                run_command(work)
            else:
                work()
        finally:
            atexit._run_exitfuncs()  # A fork would skip them. One of them saves the compiled rules, which later runs need not compile again.

    @property
    def printed(self) -> str:
        return os.pread(self._output.fileno(), 10**7, 0).decode(errors="replace")

    @property
    def status(self) -> int | None:
        """The exit status, or None while the process is running."""
        return self._process.exitcode

    def wait(self, until: Callable[[], object] = lambda: False, limit_s: float = LIMIT_S) -> bool:
        """Wait until the process ends or a condition holds. Return False if neither happens within the limit."""
        began = time.monotonic()
        while self.status is None and not until():
            waited_s = time.monotonic() - began
            if waited_s > limit_s:
                return False
            self._process.join(min(0.005 + waited_s / 20, 0.2))
        return True

    def wait_until_listening(self) -> bool:
        """Return whether a server has started, as opposed to having ended or hung before that."""
        self.wait(lambda: _HAS_STARTED.search(self.printed))
        return bool(_HAS_STARTED.search(self.printed))

    def terminate(self) -> None:
        self._process.terminate()

    def kill(self) -> None:
        with suppress(ProcessLookupError):
            os.killpg(self._process.pid, signal.SIGKILL)
        self._process.kill()
        self._process.join()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.kill()


def run_command(arguments: str) -> None:
    """Run a `bloompy` command in this process, and exit with its status."""
    main(shlex.split(arguments), prog_name="bloompy")


def run(work: Work, variables: Mapping[str, str] | None = None) -> tuple[int | None, str]:
    """Run some work to its end. Return its exit status, which is None if it hangs, and all that it has printed."""
    with Process(work, variables) as process:
        process.wait()
        return process.status, process.printed


def must_run(*works: Work) -> str:
    """Run each piece of work in turn, assert that it succeeds, and return what the last one has printed."""
    printed = ""
    for work in works:
        status, printed = run(work)
        assert status == 0, f"{work} ended with {status}: {printed}"
    return printed
