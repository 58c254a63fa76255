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

BAR_CHARACTERS = 20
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
        self._shown = ""
        self._next_line_at = 0.0

    def show(self, status: Any) -> None:
        """Show the progress of a job's map and reduce tasks."""
        text = f"map {_bar(status.map_progress)} {status.maps_done}/{status.maps}  reduce {_bar(status.reduce_progress)} "
        text += f"{status.reduces_done}/{status.reduces}  running {status.attempts.get('RUNNING', 0)}"
        if failed := status.attempts.get("FAILED", 0):
            text += f"  failed {failed}"
        self.show_text(text)

    def show_step(self, step: str, share: float) -> None:
        """Show the progress of a step of a flow. Without a terminal, skip 0 % and 100 %, because a step may end as soon as it begins."""
        if self.live or 0 < share < 1:
            self.show_text(f"{step} {_bar(share)}")

    def show_text(self, text: str) -> None:
        """Show a text in place of the previous text."""
        if self.quiet:
            return
        if self.live:
            click.echo("\r" + text.ljust(len(self._shown)), nl=False, err=True)
        elif time.monotonic() >= self._next_line_at and text != self._shown:
            click.echo(text, err=True)
            self._next_line_at = time.monotonic() + PAUSE_S
        self._shown = text

    def end(self) -> None:
        """End the progress line, so that later output begins on a new line."""
        if self.live and self._shown:
            click.echo(err=True)
        self._shown = ""


def _bar(fraction: float) -> str:
    full = round(min(max(fraction, 0.0), 1.0) * BAR_CHARACTERS)
    return "[" + "#" * full + "." * (BAR_CHARACTERS - full) + f"] {fraction:4.0%}"
