"""Turns off the log of the nodes while a campaign makes many runs."""

from __future__ import annotations

import logging
from collections.abc import Iterator
from contextlib import contextmanager


@contextmanager
def suppress_node_logs() -> Iterator[None]:
    """Discard all log records of nodes inside the block. The records of hundreds of runs would hide the report of the failing run."""
    log = logging.getLogger("bloompy.node")
    log.addFilter(_reject_record)
    try:
        yield
    finally:
        log.removeFilter(_reject_record)


def _reject_record(record: logging.LogRecord) -> bool:
    return False
