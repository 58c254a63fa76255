"""Formats values as short, single-line text. The text cannot break a line, move the cursor or change the writing direction."""

from __future__ import annotations

import re
import unicodedata
from enum import Enum

from bloompy.base.display_names import with_names_in_use
from bloompy.base.human_readable_text import float_text, model_time_text, printable
from bloompy.base.stable_repr import stable_repr

_BARE = re.compile(r"[^\W\d][\w.:/@-]*")
_KEYWORDS = frozenset({"None", "True", "False"})
_BARE_CHARACTERS = 40


def one_line(text: object) -> str:
    """Return a text with its unprintable characters escaped: control characters, line breaks and direction marks."""
    return printable(str(text))


def display_width(text: str) -> int:
    """Return how many terminal columns a text takes."""
    return sum(_columns(char) for char in text)


def cut(text: object, columns: int) -> str:
    """Return a text as one line of at most `columns` terminal columns. If the text is too long, it ends in "…"."""
    shown = one_line(text)
    if shown.isascii():  # Each character takes one column, so the rest needs no look.
        shown = shown[: max(columns, 0) + 1]
    if display_width(shown) <= columns:
        return shown
    prefix = []
    # One column is reserved for the "…".
    taken = 1
    for char in shown:
        taken += _columns(char)
        if taken > columns:
            break
        prefix.append(char)
    return "".join(prefix) + "…" if columns > 0 else ""


def value_text(value: object) -> str:
    """Format a value briefly. A string that looks like a name gets no quotes. Sets are sorted, so equal sets give equal texts.

    While some `DisplayNames` are in use, the addresses and random ids that they know appear under their names.
    """
    if isinstance(value, Enum) and value._name_:  # An empty `Flag` has no name.
        return one_line(value._name_)
    if isinstance(value, str):
        bare = len(value) <= _BARE_CHARACTERS and value not in _KEYWORDS and _BARE.fullmatch(value)
        return one_line(with_names_in_use(value if bare else repr(value)))
    if model_time := model_time_text(value):
        return model_time
    if type(value) is float:
        return float_text(value)
    if type(value) is tuple:
        return f"({', '.join(map(value_text, value))}{',' if len(value) == 1 else ''})"
    if type(value) is list:
        return f"[{', '.join(map(value_text, value))}]"
    if isinstance(value, frozenset | set):
        return f"{{{', '.join(sorted(map(value_text, value)))}}}"
    if type(value) is dict:
        return f"{{{', '.join(f'{value_text(key)}: {value_text(item)}' for key, item in value.items())}}}"
    try:
        return one_line(with_names_in_use(stable_repr(value)))
    except Exception as error:
        # A value with a broken `repr` must not prevent us from drawing a failed run.
        return f"<{type(value).__name__}: {type(error).__name__} in repr>"


def _columns(character: str) -> int:
    if unicodedata.combining(character):
        return 0
    return 2 if unicodedata.east_asian_width(character) in "WF" else 1
