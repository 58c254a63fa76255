"""The demo's output: a line for each finished step, and a progress line for the current step."""

from __future__ import annotations

import sys

import click

from bloompy.base.terminal_line import TerminalLine

_TITLE_CHARACTERS = 9


class Screen:
    """Writes to standard output. The progress line appears only on a terminal, where it can be overwritten."""

    def __init__(self) -> None:
        self._progress = TerminalLine(sys.stdout)

    def done(self, title: str, text: str) -> None:
        """Print a permanent line, in place of the progress line."""
        self._progress.erase()
        click.echo(f"{title:<{_TITLE_CHARACTERS}} {text}")
        sys.stdout.flush()  # A pipe would buffer the line until the demo ends.

    def moving(self, title: str, text: str) -> None:
        """Show a progress line, which the next line overwrites."""
        self._progress.show(f"{title:<{_TITLE_CHARACTERS}} {text}")
