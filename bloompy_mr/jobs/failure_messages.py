"""Builds the error message of a failed attempt: the user's traceback, the input record, and the record's location."""

from __future__ import annotations

import linecache
import re
import traceback
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from traceback import FrameSummary, StackSummary, TracebackException
from typing import Any

from bloompy.base.user_code.ownership import is_our_file, is_standard_file
from bloompy.errors import BloomError
from bloompy_mr.errors import OutputFailed
from bloompy_mr.io.file_systems import TaskFileSystem
from bloompy_mr.io.line_reader import line_number
from bloompy_mr.io.resource_error_context import DISK_FAILURES, disk_failure_text
from bloompy_mr.io.splits import Split

MAX_CHARACTERS = 20_000
"""The length at which an error message is shortened.

The limit is needed because the message is sent to the JobTracker, and from there to clients.
"""


def reason(error: BaseException, work: Path | None = None) -> str:
    """Format an exception for the user, with only the frames of the user's code. Long text is shortened in the middle.

    A failure of a disk that bloompy itself uses gets neither frames nor notes, because the code and the record aren't to blame.

    Args:
        work: the TaskTracker's work directory, if the error is from a task.
    """
    if isinstance(error, SystemExit):
        return shortened(f"the job's code called sys.exit({_safe_repr(error.code)})")
    if isinstance(error, OutputFailed):
        return shortened("\n".join([str(error), *([f"hint: {error.hint}"] if error.hint else [])]))
    if isinstance(error, OSError) and error.errno in DISK_FAILURES and _was_raised_by_bloompy(error):
        return shortened(disk_failure_text(error, work))
    try:
        summary = TracebackException.from_exception(error)
        if _remove_bloompy_frames(summary) or _needs_no_frames(error):
            text = "".join(summary.format()).rstrip()
        else:
            # No user code is involved, so the error is in bloompy. Show all frames.
            text = "".join(traceback.format_exception(error)).rstrip()
    except BaseException as format_error:  # formatting may itself run out of memory or stack
        text = f"{type(error).__name__}, whose message cannot be shown ({type(format_error).__name__})"
    return shortened(text)


def _was_raised_by_bloompy(error: BaseException) -> bool:
    """Return whether the innermost frame of an error is bloompy's, leaving out those of the standard library."""
    files = [frame.f_code.co_filename for frame, _ in traceback.walk_tb(error.__traceback__)]
    return next((is_our_file(file) for file in reversed(files) if is_our_file(file) or not is_standard_file(file)), False)


def _needs_no_frames(error: BaseException) -> bool:
    """Return whether an error's own text says what has gone wrong, and where."""
    return isinstance(error, BloomError) or hasattr(error, "__notes__") or (isinstance(error, OSError) and bool(error.filename))


def shortened(text: str, limit: int = MAX_CHARACTERS) -> str:
    """Cut the middle out of a text with more than `limit` characters, and escape characters that UTF-8 cannot encode."""
    if len(text) > limit:
        half = limit // 2
        text = f"{text[:half]}\n… {len(text) - 2 * half:,} characters omitted …\n{text[-half:]}"
    return text.encode("utf-8", "backslashreplace").decode()


def _remove_bloompy_frames(summary: TracebackException | None) -> bool:
    """Remove bloompy's frames from a traceback.

    Also remove each chained exception that has only bloompy's frames. Return whether any frames remain.
    """
    if summary is None:
        return False
    user_frames = list(_user_frames(summary.stack))
    # With None instead of an empty stack, the "Traceback" heading is omitted too.
    summary.stack = StackSummary.from_list(user_frames) if user_frames else None  # type: ignore[assignment]
    if not _remove_bloompy_frames(summary.__cause__):
        summary.__cause__ = None
    if not _remove_bloompy_frames(summary.__context__):
        summary.__context__ = None
    return bool(user_frames or summary.__cause__ or summary.__context__)


def _user_frames(stack: Iterable[FrameSummary]) -> Iterator[FrameSummary]:
    """Yield the frames of the user's code and its callees. Skip the frames of standard library functions that bloompy itself called."""
    is_internal = True
    for frame in stack:
        is_internal = is_our_file(frame.filename) or (is_internal and is_standard_file(frame.filename))
        if not is_internal:
            yield frame


def _safe_repr(value: object) -> str:
    """Return `repr(value)`, or name the value's type if `repr` raises."""
    try:
        return repr(value)
    except BaseException:
        return f"a {type(value).__name__}"


# -- notes that say where an error came from


def name_record(
    error: Exception, function: Callable[..., Any], yielded: Any, files: TaskFileSystem, split: Split, key: Any, value: Any
) -> None:
    """Add notes to `error` that name the input record and the line of the map function.

    Args:
        error: an exception that the function raised, or that its output caused.
        function: the job's map function.
        yielded: the function's return value for this record, usually a generator.
        key, value: the record. The key of a line is its byte offset.
    """
    if value is not None:
        error.add_note(f"record: {value!r:.300} ({_record_location(files, split, key)})")
    name_line(error, function, yielded)


def _record_location(files: TaskFileSystem, split: Split, key: Any) -> str:
    """Describe a record's location: by line number if possible, otherwise by byte offset."""
    if not isinstance(key, int):
        return f"the text of {split.path}"
    with suppress(Exception):  # the file may be gone
        if number := line_number(files, split, key):
            return f"line {number:,} of {split.path}"
    return f"in {split.path}, at byte {key:,}"


def name_line(error: Exception, function: Callable[..., Any], yielded: Any) -> None:
    """Add a source line of `function` to `error`, unless the traceback already shows the user's code.

    If `yielded` is a suspended generator, the note shows its current `yield`. Otherwise it shows the function's first line.
    """
    if any(not is_our_file(frame.f_code.co_filename) for frame, _ in traceback.walk_tb(error.__traceback__)):
        return
    if yielded is None and "'NoneType' object is not iterable" in str(error):
        error.add_note("the function returned None: write `yield key, value`, or return a list of pairs")
    frame = getattr(yielded, "gi_frame", None)
    code = getattr(function, "__code__", None)
    if frame is not None:
        error.add_note(_traceback_entry(frame.f_code, frame.f_lineno))
    elif code is not None:
        error.add_note(_traceback_entry(code, code.co_firstlineno))


def _traceback_entry(code: Any, line: int) -> str:
    """Format one line of a code object as a traceback entry."""
    return "".join(traceback.format_list([FrameSummary(code.co_filename, line, code.co_name)])).rstrip()


# -- used by the client that waits for the job

# Matches a traceback entry that is not followed by its source line. The groups are the file and the line number.
_WITHOUT_SOURCE = re.compile(r'^  File "(.+)", line (\d+), in .*\n(?!    )', re.MULTILINE)


def with_source(error: str) -> str:
    """Add missing source lines to a task's traceback. The submitting machine has the source files, but the worker's machine may not."""
    return _WITHOUT_SOURCE.sub(lambda match: match[0] + _source_line(match[1], int(match[2])), f"{error}\n").removesuffix("\n")


def _source_line(file: str, number: int) -> str:
    """Return a source line, indented as in a traceback. Return "" if the line is not available."""
    line = linecache.getline(file, number).strip()
    return f"    {line}\n" if line else ""
