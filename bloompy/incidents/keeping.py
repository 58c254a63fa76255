"""The incidents that a node saves by itself. They are in the directory of its recording, and stay when the ring has moved on."""

from __future__ import annotations

import re
import time
from contextlib import suppress
from pathlib import Path

from bloompy.incidents.incident import SUFFIX, Incident
from bloompy.recording.tape import Tape

FILES = 10
APART_S = 60.0
"""Two files of one kind are at least this far apart, also if the node starts again and again."""

_NAME = re.compile(rf"\d{{8}}T\d{{6}}Z-(\w+){re.escape(SUFFIX)}")


def kept_in(directory: Path) -> list[Path]:
    """The files that a node saved, oldest first. A file that somebody renamed is not among them, so it stays."""
    return sorted(path for path in directory.glob(f"*{SUFFIX}") if _NAME.fullmatch(path.name))


def is_due(directory: Path, kind: str) -> bool:
    """Whether the last file of a kind is old enough for another."""
    with suppress(OSError):
        for path in [one for one in kept_in(directory) if one.stem.endswith(f"-{kind}")][-1:]:
            return not 0 <= time.time() - path.stat().st_mtime < APART_S
    return True


def keep(tape: Tape, kind: str, reason: str, since: float, most_bytes: int) -> Path:
    """Save a recording from a time on. Then delete the oldest files, until the rest are few and small enough. The new one always stays.

    Raises:
        OSError: it cannot be written.
    """
    now = time.time()
    path = tape.directory / f"{time.strftime('%Y%m%dT%H%M%SZ', time.gmtime(now))}-{kind}{SUFFIX}"
    Incident(tape.windows(since, now), since=since, until=now, reason=reason).write(path)
    older = [one for one in kept_in(tape.directory) if one != path]
    while older and (len(older) >= FILES or sum(one.stat().st_size for one in (*older, path)) > most_bytes):
        older.pop(0).unlink()
    return path
