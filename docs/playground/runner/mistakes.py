"""Describes an error in the visitor's file: a short traceback, and the line to mark."""

from __future__ import annotations

import re
import traceback
from typing import TypeGuard

from bloompy.base.human_readable_text import counted
from bloompy.testing.fault_search.running import REPORT
from docs.playground.runner.messages import Result

_NOT_HERE = "The playground has only simulations, models and Python's standard library. For anything else, download the file."
_NEEDS_MORE_THAN_A_BROWSER = re.compile("stack switch|start new thread")
"""Pyodide rejects `asyncio.run` and threads with a RuntimeError that has these words."""

_MAX_LINES = 60
_MAX_LINE_LENGTH = 1000


def mistake_result(error: BaseException, file_name: str) -> Result:
    """Return the result for a file that raised an error outside any simulated run."""
    line = line_of(error, file_name)
    place = "" if line is None else f" in line {line}"
    if isinstance(error, ModuleNotFoundError):
        summary = f"The import{place} fails. {_NOT_HERE}"
    elif type(error) is RuntimeError and _NEEDS_MORE_THAN_A_BROWSER.search(str(error)):
        summary = f"The code{place} needs a thread or a real event loop. Run coroutines in a simulation, or download the file."
    else:
        summary = f"The file has a mistake{place}."
    return Result(verdict="mistake", summary=summary, details=short_traceback(error, file_name), line=line)


def line_of(error: BaseException, file_name: str) -> int | None:
    """Return the innermost line of the file that an error or one of its causes points to, or None."""
    for cause in reversed(_with_causes(error)):
        if _is_syntax_error_in(cause, file_name):
            return cause.lineno
        if frames := _frames_in(cause, file_name):
            return frames[-1].lineno
    return None


def short_traceback(error: BaseException, file_name: str) -> str:
    """Return an error and its causes as Python prints them, but only with the frames of the visitor's file, and without a report."""
    report = getattr(error, REPORT, None)
    if report is not None:
        error.__notes__ = [note for note in getattr(error, "__notes__", ()) if note != str(report)]
    parts = []
    for cause in reversed(_with_causes(error)):
        frames = [] if _is_syntax_error_in(cause, file_name) else _frames_in(cause, file_name)  # A syntax error shows its own line.
        lines = [*traceback.format_list(frames), *traceback.format_exception_only(cause)]
        parts.append("".join(lines).rstrip())
    return "\n\nThat caused:\n".join(parts)


def clipped(text: str) -> str:
    """Shorten long lines, and leave out the middle of a long text. An error message of megabytes would freeze the page."""
    lines = text.split("\n")
    if len(lines) > _MAX_LINES:
        kept = _MAX_LINES // 2
        lines[kept:-kept] = [f"… {counted(len(lines) - 2 * kept, 'more line')} …"]
    return "\n".join(line if len(line) <= _MAX_LINE_LENGTH else f"{line[:_MAX_LINE_LENGTH]} …" for line in lines)


def _with_causes(error: BaseException) -> list[BaseException]:
    """Return an error, its cause, the cause of that, and so on. The first error in a group counts as the cause of the group.

    Unlike a traceback, we leave out an error that an `except` was handling. Otherwise the editor would mark the line of that error.
    """
    errors = [error]
    while True:
        last = errors[-1]
        cause = last.exceptions[0] if isinstance(last, BaseExceptionGroup) else last.__cause__
        if cause is None or cause in errors:
            return errors
        errors.append(cause)


def _is_syntax_error_in(error: BaseException, file_name: str) -> TypeGuard[SyntaxError]:
    """Return whether an error points to a place in the text of this file. bloompy's errors in a class definition do that, too."""
    return isinstance(error, SyntaxError) and error.filename == file_name


def _frames_in(error: BaseException, file_name: str) -> list[traceback.FrameSummary]:
    return [frame for frame in traceback.extract_tb(error.__traceback__) if frame.filename == file_name]
