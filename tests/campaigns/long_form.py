"""Runs campaigns in turn with fresh seeds until a deadline. Each turn is a process of pytest, so a crash or a hang ends only that turn."""

from __future__ import annotations

import os
import shlex
import signal
import subprocess
import sys
import tempfile
import textwrap
import time
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

import click
import msgspec

from tests.campaigns.progress import Assignment, Outcome, Progress, file_of
from tests.campaigns.turn import Turn

PYTEST = (sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", "-m", "campaign and not foreign")
HANG_S = 900.0
"""A campaign that takes longer than this for one turn counts as failed."""
_POLL_S = 0.1
_NOTHING_COLLECTED = 5
"""pytest's exit code if it has selected no test."""


def find_campaigns(paths: Sequence[str]) -> list[str]:
    """Return pytest's names of the campaigns in these files and folders, or of all campaigns."""
    listing = subprocess.run([*PYTEST, "--collect-only", *paths], capture_output=True, text=True, stdin=subprocess.DEVNULL)
    if listing.returncode == _NOTHING_COLLECTED:
        raise click.UsageError(f"there is no campaign in {' or '.join(paths)}. Name tests that have the marker `campaign`.")
    if listing.returncode:
        raise click.ClickException(f"pytest cannot collect the tests:\n{listing.stdout}{listing.stderr}")
    # An empty line separates the names from warnings and the summary.
    return listing.stdout.partition("\n\n")[0].splitlines()


class TurnProcess:
    """One running turn.

    Attributes:
        tests: the campaigns that have not reported their end yet.
    """

    def __init__(self, assignments: dict[str, Assignment], deadline: float) -> None:
        self.tests = list(assignments)
        self._folder = tempfile.TemporaryDirectory(prefix="bloompy-turn-", ignore_cleanup_errors=True)
        folder = Path(self._folder.name)
        self._outcomes = folder / "outcomes"
        self._outcomes.touch()
        self._lines_read = 0
        self._running: Outcome | None = None
        self._last_news = time.monotonic()
        self._output = folder / "output"
        (folder / "turn").write_bytes(msgspec.json.encode(Turn(assignments, deadline, str(self._outcomes))))
        plugins = ("-p", "tests.campaigns.plugin", "-p", "tests.campaigns.turn")
        command = [*PYTEST, *plugins, f"--turn={folder / 'turn'}", file_of(self.tests[0])]
        with self._output.open("wb") as output:
            # In a session of its own, so that `close` also reaches the servers that the tests have started.
            self._process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, start_new_session=True)

    def poll(self, hang_s: float) -> tuple[list[Outcome], bool]:
        """Return the outcomes that are new, and whether the turn is over."""
        # Ask for the exit code first. Then the file is complete if the process has ended.
        exit_code = self._process.poll()
        ended = self._read_outcomes()
        silent_s = time.monotonic() - self._last_news
        if exit_code is None and silent_s < hang_s:
            return ended, False
        cause = f"it did not end within {hang_s:g} s" if exit_code is None else f"its process ended with the code {exit_code}"
        if self._running is not None:
            ended.append(msgspec.structs.replace(self._running, verdict="failed", took_s=silent_s, message=cause))
        elif not self._lines_read:
            # No campaign has begun, so the file itself is at fault.
            message = "\n".join([cause, *self._output.read_text(errors="replace").splitlines()[-8:]])
            ended += [Outcome(test, "failed", 1, shlex.join(["python", "-m", "pytest", "-m", "campaign", test]), 0, message) for test in self.tests]
        return ended, True

    def _read_outcomes(self) -> list[Outcome]:
        # What follows the last line break is empty, or still being written.
        lines = self._outcomes.read_bytes().split(b"\n")[self._lines_read : -1]
        self._lines_read += len(lines)
        ended = []
        for line in lines:
            outcome = msgspec.json.decode(line, type=Outcome)
            self._last_news = time.monotonic()
            if outcome.verdict == "running":
                self._running = outcome
            else:
                self._running = None
                self.tests.remove(outcome.test)
                ended.append(outcome)
        return ended

    def close(self) -> None:
        """End the process and all that it has started, and delete the files of the turn."""
        with suppress(ProcessLookupError, PermissionError):  # macOS raises the second for a group that has only ended processes
            os.killpg(self._process.pid, signal.SIGKILL)
        self._process.wait()
        self._folder.cleanup()


class LongForm:
    """One run of the long form.

    Args:
        tests: the names of the campaigns.
        path: the file that keeps the progress from run to run.
        hang_s: a campaign that takes longer for one turn fails.
    """

    def __init__(self, tests: list[str], path: Path, hang_s: float = HANG_S) -> None:
        self._tests = tests
        self._path = path
        self._hang_s = hang_s
        self._progress = Progress.load(path)
        self._progress.add(tests)
        self._outcomes: list[Outcome] = []  # of this run
        self._turns: list[TurnProcess] = []

    def run(self, seconds: float, processes: int) -> None:
        """Begin turns for so many seconds, and wait for the last of them. If this is interrupted, the next run repeats their seeds."""
        deadline = time.time() + seconds
        try:
            self._begin_turns(processes, deadline)
            while self._turns:
                time.sleep(_POLL_S)
                self._collect_outcomes()
                if time.time() < deadline:
                    self._begin_turns(processes, deadline)
        finally:
            for turn in self._turns:
                turn.close()

    def _begin_turns(self, processes: int, deadline: float) -> None:
        while len(self._turns) < processes:
            busy = {test for turn in self._turns for test in turn.tests}
            idle = [test for test in self._tests if test not in busy]
            if not idle:
                return
            self._turns.append(TurnProcess(self._progress.next_turn(idle), deadline))

    def _collect_outcomes(self) -> None:
        for turn in list(self._turns):
            outcomes, is_over = turn.poll(self._hang_s)
            for outcome in outcomes:
                self._outcomes.append(outcome)
                self._progress.record(outcome)
                self._progress.save(self._path)
                click.echo(describe(outcome))
            if is_over:
                self._turns.remove(turn)
                turn.close()

    def summarise(self) -> int:
        """Print what this run has done, and all failures again. Return how many there are.

        These include the failures of an earlier run that was killed before its summary.
        """
        tried = {outcome.test for outcome in self._outcomes if outcome.verdict != "skipped"}
        skipped = {outcome.test: outcome for outcome in self._outcomes if outcome.test not in tried}
        failures, self._progress.failures = self._progress.failures, []
        click.echo()
        for outcome in [*skipped.values(), *failures]:
            click.echo(describe(outcome))
        seeds = sum(self._progress.campaigns[test].seeds for test in self._tests)
        click.echo(f"This run tried {len(tried)} of {len(self._tests)} campaigns in {len(self._outcomes)} turns. Failures: {len(failures)}.")
        click.echo(f"With the earlier runs, {seeds:,} seeds have passed. The next run continues from {self._path}.")
        self._progress.save(self._path)
        return len(failures)


def describe(outcome: Outcome) -> str:
    """Return one line for a turn. For a failure, add the error and the command that repeats it."""
    if outcome.verdict == "passed":
        return f"passed  {outcome.test}: {min(outcome.size, outcome.cases or outcome.size):,} seeds in {outcome.took_s:.1f} s"
    if outcome.verdict == "skipped":
        return f"skipped {outcome.test}: {outcome.message}"
    return f"FAILED  {outcome.test}\n{textwrap.indent(outcome.message, ' ' * 8)}\n        To repeat it: {outcome.command}"
