"""Shows the progress of a running job, and log messages, on standard error."""

from __future__ import annotations

import logging
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import click

from bloompy.base.human_readable_text import printable
from bloompy.base.terminal_line import TerminalLine

DELAY_S = 0.5
"""A terminal shows no progress for this long, so that a quick command doesn't wait for the import of tqdm."""
PAUSE_S = 2.0
"""The minimum time between two progress lines when standard error is not a terminal."""


class _NoticeLogHandler(logging.Handler):
    """Prints log messages to standard error, each with the prefix `about`."""

    def __init__(self, about: str) -> None:
        super().__init__()
        self._about = about

    def emit(self, record: logging.LogRecord) -> None:
        """Print one message, with control characters escaped."""
        click.echo(printable(f"{self._about}{record.getMessage()}", "\n\t"), err=True)


@contextmanager
def remarks(log: logging.Logger, level: int, about: str = "") -> Iterator[None]:
    """Within the `with` block, print a logger's messages of `level` and above to standard error, each with the prefix `about`."""
    handler = _NoticeLogHandler(about)
    old_level = log.level
    old_propagate = log.propagate
    log.addHandler(handler)
    log.setLevel(level)
    log.propagate = False
    try:
        yield
    finally:
        log.removeHandler(handler)
        log.setLevel(old_level)
        log.propagate = old_propagate


class JobProgressBar:
    """Shows the progress of a job. On a terminal it redraws one line; otherwise it prints a new line at most every `PAUSE_S` seconds.

    Call `end` when the job has finished.

    Attributes:
        quiet: whether to show nothing.
        live: whether standard error is a terminal.
    """

    def __init__(self, quiet: bool) -> None:
        self.quiet = quiet
        self.live = sys.stderr.isatty()
        self._terminal = TerminalLine(sys.stderr)
        self._printed = ""
        self._next_line_at = time.monotonic() + DELAY_S if self.live else 0.0

    def show(self, status: Any) -> None:
        """Show the progress of a job's map and reduce tasks. In the bar, all tasks weigh the same."""
        text = f"map {status.maps_done}/{status.maps}  reduce {status.reduces_done}/{status.reduces}"
        text += f"  running {status.attempts.get('RUNNING', 0)}"
        if failed := status.attempts.get("FAILED", 0):
            text += f"  failed {failed}"
        done = status.map_progress * status.maps + status.reduce_progress * status.reduces
        self.show_text(text, done / max(status.maps + status.reduces, 1))

    def show_step(self, step: str, share: float) -> None:
        """Show the progress of a step of a flow. Without a terminal, skip 0 % and 100 %, because a step may end as soon as it begins."""
        if self.live or 0 < share < 1:
            self.show_text(step, share)

    def show_text(self, text: str, share: float | None = None) -> None:
        """Show a text, and the share of the work that is done, in place of the previous ones."""
        if self.quiet or time.monotonic() < self._next_line_at:
            return
        line = text if share is None else f"{text}  {share:.0%}"
        if self.live:
            self._terminal.show(text, share)
        elif line != self._printed:
            click.echo(line, err=True)
            self._printed = line
            self._next_line_at = time.monotonic() + PAUSE_S

    def end(self) -> None:
        """Erase the progress line, so that later output takes its place."""
        self._terminal.erase()
        self._printed = ""
