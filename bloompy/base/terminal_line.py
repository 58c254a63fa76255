"""Draws progress on a terminal with tqdm. We import tqdm when the first line appears, because that takes about 40 ms."""

from __future__ import annotations

import os
import threading
from contextlib import suppress
from functools import cache
from typing import Any, TextIO

_DEFAULT_COLUMNS = 80
_TEXT_AND_BAR = "{desc} |{bar:20}| {percentage:3.0f}%"


class TerminalLine:
    """A line that each call of `show` overwrites. If the stream is not a terminal, or has been closed, nothing is shown."""

    def __init__(self, stream: TextIO | None) -> None:
        self._stream = stream
        self._bar: Any = None

    def show(self, text: str, share: float | None = None) -> None:
        """Replace the line by a text. With a share between 0 and 1, a bar follows the text."""
        with suppress(OSError, ValueError):
            if self._stream is None or not self._stream.isatty():
                return
            if self._bar is None:
                self._bar = new_bar(self._stream, total=1, bar_format="{desc}", leave=False)
            self._bar.ncols = _columns(self._stream)  # The user may have resized the window.
            self._bar.bar_format = "{desc}" if share is None else _TEXT_AND_BAR
            self._bar.n = min(max(share or 0.0, 0.0), 1.0)
            self._bar.set_description_str(text)

    def erase(self) -> None:
        """Erase the line, so that other output can take its place."""
        bar, self._bar = self._bar, None
        if bar is not None:
            with suppress(OSError, ValueError):
                bar.close()


def new_bar(terminal: TextIO, **options: Any) -> Any:
    """Return a `tqdm` with these options that draws on a terminal."""
    # tqdm would draw nothing on a terminal that reports its size as 0 by 0, as that of a container may.
    return _bar_class()(file=terminal, ncols=_columns(terminal), nrows=20, **options)


@cache
def _bar_class() -> Any:
    """Return a subclass of `tqdm` that leaves the process as it is.

    `tqdm` itself starts a thread, which makes it unsafe to fork, and creates a lock of `multiprocessing`, which fixes the start method.
    """
    from tqdm import tqdm

    class Bar(tqdm):  # type: ignore[misc]  # the package has no types
        monitor_interval = 0

    Bar.set_lock(threading.RLock())
    return Bar


def _columns(terminal: TextIO) -> int:
    """Return how wide a line may be. A line that fills the whole width would wrap, and could then not be overwritten."""
    with suppress(OSError, ValueError):
        return (os.get_terminal_size(terminal.fileno()).columns or _DEFAULT_COLUMNS) - 1
    return _DEFAULT_COLUMNS - 1
