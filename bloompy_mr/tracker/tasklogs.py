"""Stores what task attempts print or log on the TaskTracker's disk, and limits the size of these logs.

Each worker process writes to its own file. When an attempt ends, its output moves to `logs/JOB/TASK-N`. Only the end of a long log
is kept. Once a job's logs total `JOB_BYTES`, the tracker keeps only the last `LITTLE_BYTES` of each further log.
A stored log begins with the number of omitted bytes (8 bytes, big-endian).
"""

from __future__ import annotations

import os
import shutil
from collections import Counter
from contextlib import suppress
from pathlib import Path
from threading import Lock

from bloompy_mr.data.private_files import create_private, make_private

type Key = tuple[int, int, int]
"""An attempt's job, task and number."""

LEFT_OUT_BYTES = 8
"""The size of the header that holds the number of omitted bytes."""
MOST_BYTES = 1 << 20
"""The log of a running attempt is trimmed when it exceeds this size."""
KEPT_BYTES = 256 << 10
"""When a log is trimmed or stored, this many bytes of its end are kept."""
LITTLE_BYTES = 4 << 10
"""An error message quotes this many bytes of a log. Once a job's logs reach `JOB_BYTES`, further logs are also cut to this size."""
JOB_BYTES = 64 << 20
"""The budget for the stored logs of one job."""
KEPT_JOBS = 20
"""The number of recent jobs whose logs are kept."""


class TaskLogStore:
    """The task logs of one tracker. Other threads may read logs while the worker pool moves and trims them."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory / "logs"
        self._running: dict[Key, Path] = {}  # The file to which each running attempt writes.
        self._trimmed_bytes: Counter[Key] = Counter()  # The number of bytes trimmed from each running attempt's log.
        self._stored_bytes: Counter[int] = Counter()  # The total size of each job's stored logs.
        self._lock = Lock()

    def begin(self, key: Key, path: Path) -> None:
        """Record that the attempt now writes to `path`."""
        self._running[key] = path

    def end(self, key: Key, *, silent: bool = False) -> None:
        """Store the log of an attempt that has ended, and empty the worker's log file.

        Pass `silent=True` if the attempt printed nothing and the next attempt already writes to the file. The file is then left alone.
        """
        with self._lock:
            if not silent:
                # A full disk must not fail a task that has done its work.
                with suppress(OSError):
                    self._store_log(key)
            self._running.pop(key, None)
            self._trimmed_bytes.pop(key, None)

    def _store_log(self, key: Key) -> None:
        """Move the end of an attempt's output from the worker's log file into the store. The caller must hold the lock."""
        path = self._running.get(key)
        if path is None or not path.stat().st_size:
            return
        jobid = key[0]
        max_bytes = KEPT_BYTES if self._stored_bytes[jobid] < JOB_BYTES else LITTLE_BYTES
        log_bytes = self._read_with_header(key, path, max_bytes)
        self._stored_bytes[jobid] += len(log_bytes)
        # Truncate before storing: even if storing fails, this output must not appear in the next attempt's log.
        os.truncate(path, 0)
        stored_path = self._stored_path(key)
        make_private(stored_path.parent)
        with create_private(stored_path) as file:
            file.write(log_bytes)

    def bound(self) -> None:
        """Trim each running attempt's log if it exceeds `MOST_BYTES`.

        Call this periodically. Workers must open their logs in append mode, because this method truncates the files.
        """
        for key, path in self._running.items():
            with self._lock, suppress(OSError):
                if path.stat().st_size > MOST_BYTES:
                    skipped_bytes, text = _read_tail(path, KEPT_BYTES)
                    self._trimmed_bytes[key] += skipped_bytes
                    os.truncate(path, 0)
                    with path.open("ab") as file:
                        file.write(text)

    def read(self, key: Key) -> bytes:
        """Return an attempt's log so far, prefixed with the number of omitted bytes. Return b"" if there is no log."""
        with self._lock:
            with suppress(FileNotFoundError):
                return self._stored_path(key).read_bytes()
            with suppress(FileNotFoundError):
                return self._read_with_header(key, self._running[key], MOST_BYTES) if key in self._running else b""
        return b""

    def _read_with_header(self, key: Key, path: Path, max_bytes: int) -> bytes:
        """Return up to `max_bytes` from the end of a log file, prefixed with the total number of omitted bytes."""
        skipped_bytes, text = _read_tail(path, max_bytes)
        return (self._trimmed_bytes[key] + skipped_bytes).to_bytes(LEFT_OUT_BYTES, "big") + text

    def printed(self, jobid: int) -> bool:
        """Return whether a log has been stored for any finished attempt of the job."""
        return os.path.exists(self._directory / f"{jobid}")  # If the disk has failed, there is no log that anybody could read.

    def forget(self, jobid: int) -> None:
        """Mark a job as finished, and delete the logs of all but the newest `KEPT_JOBS` jobs."""
        self._stored_bytes.pop(jobid, None)
        with suppress(OSError):
            for old in sorted(self._directory.iterdir(), key=lambda job_directory: job_directory.stat().st_mtime)[:-KEPT_JOBS]:
                shutil.rmtree(old, ignore_errors=True)

    def _stored_path(self, key: Key) -> Path:
        jobid, taskid, attempt_number = key
        return self._directory / f"{jobid}" / f"{taskid}-{attempt_number}"


def log_tail_text(path: Path, max_bytes: int = LITTLE_BYTES) -> str:
    """Return the end of a log file for an error message, or "" if the file is empty or unreadable."""
    with suppress(OSError):
        return _read_tail(path, max_bytes)[1].decode("utf-8", "replace").strip()
    return ""


def _read_tail(path: Path, max_bytes: int) -> tuple[int, bytes]:
    """Return (bytes skipped, content) for the end of a file. If any bytes are skipped, the partial first line is skipped too."""
    with path.open("rb") as file:
        skipped_bytes = max(os.fstat(file.fileno()).st_size - max_bytes, 0)
        file.seek(skipped_bytes)
        text = file.read(max_bytes)
    first_line_start = text.find(b"\n") + 1 if skipped_bytes else 0
    return skipped_bytes + first_line_start, text[first_line_start:]
