"""The demo's output: a line for each finished step, and a progress line for the current step."""

from __future__ import annotations

import sys

import click

_TITLE_CHARACTERS = 9


class Screen:
    """Writes to standard output. The progress line appears only on a terminal, where it can be overwritten."""

    def __init__(self) -> None:
        self._is_terminal = sys.stdout.isatty()
        self._progress_length = 0

    def done(self, title: str, text: str) -> None:
        """Print a permanent line, in place of the progress line."""
        self._clear()
        click.echo(f"{title:<{_TITLE_CHARACTERS}} {text}")
        sys.stdout.flush()  # A pipe would buffer the line until the demo ends.

    def moving(self, title: str, text: str) -> None:
        """Show a progress line, which the next line overwrites."""
        if not self._is_terminal:
            return
        line = f"{title:<{_TITLE_CHARACTERS}} {text}"
        click.echo("\r" + line.ljust(self._progress_length), nl=False)
        self._progress_length = len(line)

    def _clear(self) -> None:
        if self._progress_length:
            click.echo("\r" + " " * self._progress_length + "\r", nl=False)
            self._progress_length = 0
