"""Sets up a server's log on standard error: plain text for people, or one JSON object per line for programs.

Messages can contain text from users and peers. Control characters are escaped, so nobody can forge an entry.
"""

from __future__ import annotations

import json
import logging
import sys
import threading
import traceback
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from datetime import datetime
from typing import Literal, get_args

import click

from bloompy.base.human_readable_text import printable

Form = Literal["text", "json"]
FORMS = get_args(Form)
LEVELS = ("debug", "info", "warning", "error")
_LOG = logging.getLogger("bloompy.server")


class _TextLogFormatter(logging.Formatter):
    """Formats an entry as one line with time, level, logger, node and message. A traceback follows on indented lines.

    Attributes:
        node: the address of this server, once it is known.
    """

    node = ""

    def format(self, record: logging.LogRecord) -> str:
        """Return the entry as text."""
        head = " ".join(filter(None, (self.formatTime(record), record.levelname, record.name, self.node)))
        lines = [f"{head}: {printable(record.getMessage())}"]
        lines += (f"  {printable(line)}" for line in _trace(record).splitlines())
        return "\n".join(lines)


class _JsonLogFormatter(_TextLogFormatter):
    """Formats an entry as a JSON object with the keys `time`, `level`, `logger`, `node` and `message`. A traceback is in `exception`."""

    def format(self, record: logging.LogRecord) -> str:
        """Return the entry as one line of JSON. Characters outside ASCII are escaped."""
        entry = {
            "time": datetime.fromtimestamp(record.created).astimezone().isoformat(timespec="milliseconds"),
            "level": record.levelname.lower(),
            "logger": record.name,
            "node": self.node,
            "message": record.getMessage(),
        }
        if trace := _trace(record):
            entry["exception"] = trace
        return json.dumps(entry)


def _trace(record: logging.LogRecord) -> str:
    return "".join(traceback.format_exception(*record.exc_info)) if record.exc_info else ""


class ServerLog:
    """The log of a server process. Creating an instance configures Python's `logging`.

    Args:
        form: "text" or "json".
        level: the lowest level that is logged, one of `LEVELS`.

    Attributes:
        options: the command-line arguments that give another server the same format and level.
    """

    def __init__(self, form: Form = "text", level: str = "warning") -> None:
        self._form = form
        self._formatter = _JsonLogFormatter() if form == "json" else _TextLogFormatter()
        self.options = ["--log-format", form, "--log-level", level]
        handler = logging.StreamHandler()
        handler.setFormatter(self._formatter)
        logging.basicConfig(handlers=[handler], level=level.upper())
        # By default, Python prints warnings and uncaught thread exceptions as plain text, which would break a JSON log.
        if form == "json":
            logging.captureWarnings(True)
            threading.excepthook = _log_thread_error

    def begin(self, message: str, node: str) -> None:
        """Announce on standard output that the server is listening.

        The announcement has the log's format. All later entries include the address `node`.
        """
        self._formatter.node = node
        if self._form == "json":
            message = self._formatter.format(logging.LogRecord(_LOG.name, logging.INFO, "", 0, message, None, None))
        # The server must start even if the log's disk is full or its pipe is closed.
        with suppress(OSError):
            click.echo(message)
            sys.stdout.flush()

    @contextmanager
    def ending(self) -> Iterator[None]:
        """Handle a fatal error in the block.

        With a JSON log, write the error as an entry and exit with status 1. With a text log, let the error propagate.
        """
        try:
            yield
        except Exception as error:
            if self._form != "json" or isinstance(error, click.ClickException | click.exceptions.Exit):
                raise
            _LOG.critical("the server stops: %s", error, exc_info=error)
            raise click.exceptions.Exit(1) from None


def _log_thread_error(failed: threading.ExceptHookArgs) -> None:
    """Log an uncaught exception of a thread."""
    if failed.exc_value is not None:
        name = failed.thread.name if failed.thread else "?"
        _LOG.error("thread %s stopped with an error", name, exc_info=failed.exc_value)
