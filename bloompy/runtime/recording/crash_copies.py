"""Keeps the recording of a run that was killed. The next run would delete it within minutes, before anybody has looked.

A copy is a directory such as `20250131T140310Z-crash` inside the recording's directory, and is itself a recording. Its files are hard
links, so it costs a starting server neither time nor space.
"""

from __future__ import annotations

import logging
import os
import re
import shutil
import time
from contextlib import suppress
from pathlib import Path

from bloompy.base.file_errors import naming_file
from bloompy.base.os_compat.paths import shell_quoted
from bloompy.runtime.recording.disk_quota import room_bytes
from bloompy.runtime.recording.event_tuple_format import ENDED, TAG
from bloompy.runtime.recording.file_ring import files_of
from bloompy.runtime.recording.reader import RecordingFile

MAX_COPIES = 3
"""At most this many copies stay. The oldest is among them, because the first of a series of crashes often explains the others."""

_NAME = re.compile(r"\d{8}T\d{6}Z-crash")
_LOG = logging.getLogger("bloompy.node")


def crash_copies(directory: Path) -> list[Path]:
    """Return the copies in a recording's directory, oldest first. A renamed copy is not listed, and so is never deleted."""
    return sorted(path for path in directory.glob("*-crash") if _NAME.fullmatch(path.name))


def keep_if_crashed(directory: Path) -> float | None:
    """Copy the files of the last run, unless that run has recorded its own end. Hold the directory's lock for this.

    Return the time at which the crashed run last wrote to its recording, or None if there was no crash.
    """
    with naming_file(directory):
        files = [file for file in map(RecordingFile.open, files_of(directory)) if file is not None]
        if not files or _has_ended(files[-1]):
            return None
        _copy_last_run(directory, files)
        return files[-1].path.stat().st_mtime


def _has_ended(file: RecordingFile) -> bool:
    file.scan_new_blocks()
    return bool(file.notes) and any(note[TAG] == ENDED for note in file.content(file.notes[-1]) or ())


def _copy_last_run(directory: Path, files: list[RecordingFile]) -> None:
    last = files[-1]
    copy = directory / time.strftime("%Y%m%dT%H%M%SZ-crash", time.gmtime(last.path.stat().st_mtime))
    if (copy / last.path.name).exists():
        return
    copy.mkdir(mode=0o700, exist_ok=True)
    for path in [file.path for file in files if file.header.life == last.header.life]:
        try:
            with suppress(FileExistsError):  # An earlier start has crashed here.
                os.link(path, copy / path.name)
        except OSError:  # The file system has no hard links.
            shutil.copy2(path, copy)
    _LOG.warning("the last run of %s did not stop in order; its last minutes stay in %s", last.header.address, shell_quoted(str(copy)))


def trim_crash_copies(directory: Path, kept_s: float) -> None:
    """Delete the copies that are too old or too many, or for which the disk has no room."""
    sizes = {}
    for copy in crash_copies(directory):
        with suppress(FileNotFoundError):  # The process that saves incidents deletes copies too.
            stats = [path.stat() for path in files_of(copy)]
            if any(abs(time.time() - stat.st_mtime) <= kept_s for stat in stats):
                sizes[copy] = sum(stat.st_size for stat in stats)
            else:
                shutil.rmtree(copy)
    quota = room_bytes(directory, sum(sizes.values())) if sizes else 0
    while len(sizes) > MAX_COPIES or sum(sizes.values()) > quota:
        surplus = list(sizes)[1 if len(sizes) > 1 else 0]
        del sizes[surplus]
        shutil.rmtree(surplus, ignore_errors=True)
