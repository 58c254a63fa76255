"""Keeps reports printable in a user's process, whose standard output may have an encoding such as cp1252 that lacks their symbols.

Our own commands need none of this, because they switch their output to UTF-8.
"""

import codecs
import sys
from collections.abc import Callable
from functools import wraps


def fitted_to_stdout[**Arguments](report: Callable[Arguments, str]) -> Callable[Arguments, str]:
    """Decorate a method that returns a report, such as `__str__`, so that `print` can write it.

    The streams belong to the user, so we adapt our text to them instead of reconfiguring them.
    """

    @wraps(report)
    def fitted(*arguments: Arguments.args, **options: Arguments.kwargs) -> str:
        return escaped_for_stdout(report(*arguments, **options))

    return fitted


def escaped_for_stdout(text: str) -> str:
    """Escape the characters that standard output lacks. Call this before you measure a text for a column."""
    return text if text.isascii() or has_unicode(sys.stdout) else escaped(text, sys.stdout.encoding)


def escaped(text: str, encoding: str) -> str:
    """Return a text with an escape sequence for each character that the encoding lacks."""
    return text.encode(encoding, "backslashreplace").decode(encoding)


def has_unicode(stream: object) -> bool:
    """Return whether a stream can write all characters. A stream without an encoding, such as `StringIO`, can."""
    return codecs.lookup(getattr(stream, "encoding", None) or "utf-8").name.startswith("utf")
