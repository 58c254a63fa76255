"""A command that runs on a host of the lab."""

import os
import re
import signal
import subprocess
from contextlib import suppress
from pathlib import Path

from tests.hosts.waiting import PATIENCE_S, wait_until

_SHOWN_LINES = 25


class Process:
    """A running or finished command. Its output goes to two files whose names begin with `log_stem`."""

    def __init__(self, command_line, environment, description, log_stem):
        self.description = description
        self._stdout_path = Path(f"{log_stem}.out")
        self._stderr_path = Path(f"{log_stem}.err")
        with self._stdout_path.open("wb") as stdout, self._stderr_path.open("wb") as stderr:
            self._nsenter = subprocess.Popen(command_line, env=environment, stdin=subprocess.DEVNULL, stdout=stdout, stderr=stderr)

    @property
    def stdout(self):
        return self._stdout_path.read_text(encoding="utf-8", errors="replace")

    @property
    def stderr(self):
        return self._stderr_path.read_text(encoding="utf-8", errors="replace")

    @property
    def status(self):
        """The exit status, or None while the command runs."""
        return self._nsenter.poll()

    @property
    def pid(self):
        """The command's number in the real machine's /proc, or None if it is not running."""
        if self.status is not None:
            return None
        for stat_path in Path("/proc").glob("[0-9]*/stat"):
            with suppress(OSError):  # That process has ended meanwhile.
                _state, parent, *_ = stat_path.read_bytes().rpartition(b")")[2].split()
                if int(parent) == self._nsenter.pid:
                    return int(stat_path.parent.name)
        return None

    def assert_running(self):
        if self.status is not None:
            raise AssertionError(f"a command has ended too early:\n{self.report()}")

    def wait(self, timeout_s=PATIENCE_S):
        """Wait until the command ends, and return its exit status."""
        try:
            return self._nsenter.wait(timeout_s)
        except subprocess.TimeoutExpired:
            raise TimeoutError(f"a command has not ended within {timeout_s} s:\n{self.report()}") from None

    def wait_for_output(self, pattern, timeout_s=PATIENCE_S):
        """Wait until a regular expression matches either stream, and return the match. Fails at once if the command ends without one."""

        def search():
            has_ended = self.status is not None  # Asked before reading, so that we cannot miss the last words.
            match = re.search(pattern, self.stdout + self.stderr, re.MULTILINE)
            if has_ended and not match:
                raise AssertionError(f"a command has ended without printing {pattern!r}:\n{self.report()}")
            return match

        return wait_until(search, f"{self.description} prints {pattern!r}", timeout_s, interval_s=0.1)

    def resume(self):
        """Let the command run again after SIGSTOP. `nsenter` stops itself along with its child, and would never notice the child's end."""
        self._nsenter.send_signal(signal.SIGCONT)

    def kill(self):
        """Send SIGKILL, and wait for the end. Unlike after a power cut, the host's kernel then closes the connections."""

        def has_ended():
            if pid := self.pid:  # Just after the start, the command may not exist yet.
                with suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
            return self.status is not None

        wait_until(has_ended, f"{self.description} has died", interval_s=0.02)

    def report(self):
        """Return the command, its state and the end of its output, for the message of a failure."""
        state = "running" if self.status is None else f"exit status {self.status}"
        return excerpt(f"{self.description} ({state})", self.stdout, self.stderr)


def excerpt(title, *logs):
    """Return a title with the last lines of each log below it."""
    return "\n    ".join([f"--- {title}", *(line for log in logs for line in log.splitlines()[-_SHOWN_LINES:])])
