"""Logs the failures that a server survives, such as errors in its monitoring code, without flooding the log."""

from __future__ import annotations

import logging
import math
import time
from collections.abc import Callable
from contextlib import suppress
from functools import wraps

from bloompy.base.resource_errors import described, is_shortage
from bloompy.base.traceback_logger import traceback_logger

QUIET_S = 60.0
"""A failure that repeats is logged at most once in this many seconds."""

_LOG = traceback_logger("bloompy.node")


class ThrottledFailureLog:
    """Logs a failure at most once a minute, although it may repeat thousands of times a second. Calling it never raises.

    Args:
        prefix: the text before the error in each log line.
        log: the logger, which gets each line as a warning.
    """

    def __init__(self, prefix: str, log: logging.Logger = _LOG) -> None:
        self._prefix = prefix
        self._log = traceback_logger(log.name)
        self._quiet_until = -math.inf

    def __call__(self, error: BaseException) -> None:
        """Log the error, unless one was logged in the last minute.

        A resource shortage or the failure of a named file is logged without a traceback. Any other error is a bug, and gets one.
        """
        with suppress(Exception):  # Logging can fail too, for example if memory has run out.
            if time.monotonic() >= self._quiet_until:
                self._quiet_until = time.monotonic() + QUIET_S
                is_explained = is_shortage(error) or (isinstance(error, OSError) and error.filename is not None)
                self._log.warning("%s: %s", self._prefix, described(error), exc_info=None if is_explained else error)


def only_watches[**P, T](function: Callable[P, T]) -> Callable[P, T | None]:
    """Decorate a function whose failure must not stop the node that calls it. If the function raises, log the error and return None."""
    log_failure = ThrottledFailureLog(f"{function.__qualname__} failed, and the node goes on without it")

    @wraps(function)
    def guarded(*arguments: P.args, **options: P.kwargs) -> T | None:
        try:
            return function(*arguments, **options)
        except Exception as error:
            log_failure(error)
            return None

    return guarded
