"""Loggers whose tracebacks name a notebook's cell by its prompt, and not by the file name that the kernel has made up."""

from __future__ import annotations

import logging
import re
from traceback import TracebackException

from bloompy.base.notebook_cells import cell_name, ipython_shell

_FILE_OF_FRAME = re.compile(r'File "([^"\n]+)"(?=, line \d)')


def traceback_logger(name: str) -> logging.Logger:
    """Return `logging.getLogger(name)`, with a filter that names the cells in its tracebacks."""
    logger = logging.getLogger(name)
    logger.addFilter(_format_traceback)
    return logger


def _format_traceback(record: logging.LogRecord) -> bool:
    """Set the traceback text of a record, which formatters then reuse. Return True, so that the logger keeps the record."""
    error = record.exc_info[1] if record.exc_info else None
    if error is None or ipython_shell() is None:
        return True
    summary = TracebackException.from_exception(error, compact=True)
    text = "".join(summary.format()).removesuffix("\n")
    record.exc_text = _FILE_OF_FRAME.sub(lambda file: cell_name(file[1]) or file[0], text)
    return True
