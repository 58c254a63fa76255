"""Shows the progress of a long search as one line that updates, in a terminal or in a notebook. Anywhere else, it shows nothing.

If Ctrl-C or pytest-timeout ends the search, the line says in the exception how far the search has come, and what it has found.
"""

from __future__ import annotations

import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any, Self

from bloompy.base.interrupts import InterruptHold, stopping_point
from bloompy.base.notebook_cells import ipython_shell
from bloompy.base.runner_signals import TimeoutWatch, is_timeout, keeping_failure
from bloompy.base.terminal_line import TerminalLine

PROGRESS_S = 1.0
"""The line appears after this many seconds, and `update` changes it this often."""

_WRITER: ContextVar[Callable[[str], object] | None] = ContextVar("bloompy writer of progress", default=None)
"""The function that gets the texts of all lines. So a search inside another search does not open a second line."""


@contextmanager
def progress_to(writer: Callable[[str], object] | None) -> Iterator[None]:
    """Inside the block, pass the text of each progress line to a function. With None, nothing changes."""
    token = _WRITER.set(writer or _WRITER.get())
    try:
        yield
    finally:
        _WRITER.reset(token)


class ProgressLine:
    """One line of progress. It appears with the first call of `show`, and disappears at the end of the `with` block.

    Inside the block, Ctrl-C waits for a stopping point, such as `update`. So it cuts no import short, and no finalizer swallows it.

    Args:
        activity: the first word of the line, such as "exploring".
        status: returns how far the search has come, for `update`. If Ctrl-C or a timeout ends the block, its exception gets this as a note.
        is_wanted: False to show nothing.

    Attributes:
        failure_text: returns the failure that the search has found so far, or "". That becomes a further note.
    """

    def __init__(self, activity: str, status: Callable[[], str] | None = None, *, is_wanted: bool = True) -> None:
        self._activity = activity
        self._status = status
        self._is_wanted = is_wanted
        self.failure_text: Callable[[], str] = lambda: ""
        self._started_at = time.monotonic()
        self._shown_at = self._started_at
        self._notebook_output: Any = None  # IPython's handle of the line in a notebook.
        self._terminal = TerminalLine(sys.stderr)

    def __enter__(self) -> Self:
        self._hold = InterruptHold(is_atomic=False).__enter__()
        self._watch = TimeoutWatch().__enter__()
        self._token = _WRITER.set(_WRITER.get() or self._write)
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        __tracebackhide__ = True
        try:
            try:
                self._remove()
                self._watch.__exit__(kind, error, traceback)
            finally:
                self._hold.__exit__(kind, error, traceback)
        except BaseException as late_error:  # The press came after the last stopping point, or the block has swallowed a timeout.
            self._add_notes(late_error)
            raise
        self._add_notes(error)

    def _add_notes(self, interrupt: BaseException | None) -> None:
        if interrupt is None or not (isinstance(interrupt, KeyboardInterrupt) or is_timeout(interrupt)):
            return
        if self._status is not None:
            interrupt.add_note(f"Interrupted while {self._activity}: {self._status()}.")
        if failure := self.failure_text():
            interrupt.add_note(f"It had already found a failure: {failure}")

    def _remove(self) -> None:
        _WRITER.reset(self._token)
        if self._notebook_output is not None:
            self._notebook_output.update({"text/plain": ""}, raw=True)
        self._terminal.erase()

    def update(self) -> None:
        """Stop if Ctrl-C was pressed. Otherwise show the status, at most once in `PROGRESS_S`. A search may call this for every run."""
        stopping_point()
        now = time.monotonic()
        if self._status is not None and now - self._shown_at >= PROGRESS_S:
            self._shown_at = now
            self.show(f"{self._status()}, {now - self._started_at:.0f} s")

    def show(self, status: object) -> None:
        """Replace the text of the line by a status."""
        if self._is_wanted and (writer := _WRITER.get()) is not None:
            writer(f"{self._activity}: {status}")

    def _write(self, text: str) -> None:
        if not hasattr(ipython_shell(), "kernel"):
            self._terminal.show(text)
        elif self._notebook_output is None:
            from IPython.display import display

            self._notebook_output = display({"text/plain": text}, raw=True, display_id=True)  # type: ignore[no-untyped-call]
        else:
            self._notebook_output.update({"text/plain": text}, raw=True)


@contextmanager
def reporting(failure_text: Callable[[], str]) -> Iterator[None]:
    """Let Ctrl-C wait while the block builds the report of a failure. If the user forces the interrupt, it gets the failure as a note."""
    with ProgressLine("reporting") as line, InterruptHold(), keeping_failure():
        line.failure_text = failure_text
        yield
