"""Logs the assumptions made about input files, and the files that were skipped. Files with the same message share one line of the log."""

from __future__ import annotations

import logging
from collections import defaultdict
from threading import Lock

from attrs import field, frozen

LOG = logging.getLogger("bloompy_mr.input")


@frozen
class InputWarnings:
    """Collects messages about files until `log` logs them. Several threads may call `add`."""

    _paths: dict[tuple[int, str], list[str]] = field(factory=lambda: defaultdict(list))
    _lock: Lock = field(factory=Lock)

    def add(self, path: str, what: str, level: int = logging.INFO) -> None:
        """Record a message about a file. Use INFO for normal cases, and WARNING for something that the user may not have intended."""
        with self._lock:
            self._paths[level, what].append(path)

    def log(self) -> None:
        """Log each distinct message once, and then forget all messages.

        Each log line names one file, and says how many other files have the same message.
        """
        for (level, message), paths in sorted(self._paths.items()):
            others = f" and {len(paths) - 1:,} more" if len(paths) > 1 else ""
            LOG.log(level, "%s%s: %s", min(paths), others, message)
        self._paths.clear()
