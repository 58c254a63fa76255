"""Formats text for people: counts, times, suggestions for a mistyped name, and text without control characters."""

from __future__ import annotations

from collections.abc import Iterable

_EXACT_CHARACTERS = 16
"""A float is shown exactly if its `repr` is shorter than this. Any other float is rounded to 12 significant digits."""

NOW_S = 2_718_000_000.0
"""The clock of a model in which rows time out. As on a real node, it is far from 0, which rules often use for "no deadline"."""

LONG_AGO_S = 1_000_003_217
"""The time that the model checker gives to a deadline that has passed. It is not round, so that no program has it as a value of its own."""

_NEAR_NOW_S = {float: 86_400, int: 600}
"""A number this close to `NOW_S` counts as a time. An int must be closer, because it could also be a size or a hash."""

_has_model_clock = False
"""Whether this process has run a model with timeouts. Until then, and so on every server, all numbers are shown as they are."""


def counted(count: int, noun: str, several: str = "") -> str:
    """Return a count with its noun, such as "1 event" or "2,000 events". Pass an irregular plural as `several`."""
    return f"{count:,} {noun if count == 1 else several or noun + 's'}"


def listed(items: Iterable[str], conjunction: str = "and") -> str:
    """Return one or more items as a phrase, such as "a, b and c"."""
    *first, last = items
    return f"{', '.join(first)} {conjunction} {last}" if first else last


def short_repr(value: object, length: int = 200) -> str:
    """Return the beginning of the `repr` of a value, for an error message. The value may come from anywhere, so this never fails."""
    try:
        return repr(value)[:length]
    except Exception:  # The value is nested too deeply, has an integer of more than 4,300 digits, or has a `__repr__` that raises.
        return f"<{type(value).__name__} that cannot be printed>"


def start_model_clock() -> float:
    """Return `NOW_S`. From now on, `model_time_text` recognizes the times of such a clock."""
    global _has_model_clock
    _has_model_clock = True
    return NOW_S


def model_time_text(value: object) -> str:
    """Return a text such as "long ago" or "now + 30" for a time of a model with timeouts, and "" for any other value."""
    if not _has_model_clock or (type(value) is not int and type(value) is not float):
        return ""
    if value == LONG_AGO_S:
        return "long ago"
    reach_s = _NEAR_NOW_S[type(value)]
    if not NOW_S - reach_s <= value <= NOW_S + reach_s:
        return ""
    offset_s = round(value - NOW_S, 3)
    return f"now {'+' if offset_s > 0 else '-'} {abs(offset_s):.9g}" if offset_s else "now"


def float_text(value: float) -> str:
    """Format a float without rounding noise, so that 0.1 + 0.2 is shown as 0.3."""
    text = repr(value)
    return text if len(text) < _EXACT_CHARACTERS else repr(float(f"{value:.12g}"))


class StepNumber(float):
    """The time of an event in a run that has no clock: the number of its step, from 1. The number 0 is the start of the run.

    It compares like any other time, so traces, explanations and histories can hold it. Only `time_text` treats it differently.
    """

    __slots__ = ()


def time_text(value: float) -> str:
    """Format seconds, such as "1.25 s", or a `StepNumber`, such as "step 3".

    The time is rounded to milliseconds. A time below 0.1 s is rounded to three significant digits instead.
    """
    if isinstance(value, StepNumber):
        return f"step {value:.0f}" if value else "start"
    text = f"{value:.3f}" if abs(value) >= 0.1 else f"{float(f'{value:.3g}'):.9f}"
    return f"{text.rstrip('0').rstrip('.')} s"


def short_place(place: str) -> str:
    """Shorten "dir/file.py:12" to "file.py:12". For the made-up file of a notebook's cell, return "cell [3], line 12"."""
    from bloompy.base.notebook_cells import cell_name  # Imported late, so that commands start without it.

    file, _, line = place.rpartition(":")
    if cell := cell_name(file):
        return f"{cell}, line {line}"
    return place.replace("\\", "/").rpartition("/")[2]


def closest(name: str, known: Iterable[str]) -> str | None:
    """Return the name in `known` that is most similar to the mistyped `name`, or None if no name is similar."""
    import difflib  # Imported late, because only error messages need it.

    close = difflib.get_close_matches(name, list(known), 1)
    return close[0] if close else None


def did_you_mean(name: str, known: Iterable[str], otherwise: str, prefix: str = "") -> str:
    """Return the hint "did you mean …?" for the most similar name in `known`.

    The hint puts `prefix` before that name. If no name is similar, return `otherwise`.
    """
    close = closest(name, known)
    return f"did you mean {prefix}{close}?" if close else otherwise


def printable(text: str, but: str = "") -> str:
    """Escape control characters, line ends and direction marks, so that a terminal shows them and does not act on them.

    The characters in `but` stay as they are.
    """
    if text.isprintable():
        return text
    return "".join(char if char.isprintable() or char in but else char.encode("unicode_escape", "surrogatepass").decode() for char in text)


def as_sentence(clause: str) -> str:
    """Return a clause with a capital letter and a full stop. It must begin with a word of ours, and not with a name of the user."""
    return f"{clause[0].upper()}{clause[1:]}."
