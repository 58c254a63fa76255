"""Gives reports a plain form, for terminals and pipes whose encoding lacks their symbols.

All code writes its reports in Unicode, and a symbol is replaced only if the output cannot encode it, so output in UTF-8 never changes.
A character of the user's data gets no look-alike: a report shows its escape sequence instead.
Commands call `plain_text` when they print. Reports that users print themselves, such as the answer of `why`, use `fitted_to_stdout`.
"""

import codecs
import io
import re
import sys
from collections.abc import Callable
from functools import cache, lru_cache, wraps

_DRAWING = {
    "│": "|", "┊": ":", "⋮": ":", "─": "-", "╌": ".", "├": "+", "┤": "+", "└": "`",
    "▶": ">", "◀": "<", "✕": "X", "◆": "!", "○": "o", "●": "*", "█": "#",
}  # fmt: skip
PLAIN_FORMS = _DRAWING | {
    "…": "~", "→": ">", "←": "<", "✓": "+", "✗": "X", "×": "x", "·": ".", "−": "-", "±": "~", "¬": "!", "⊔": "U",
    "Σ": "S", "Δ": "d", "µ": "u", "§": "S", "“": '"', "”": '"', "∃": "E", "∈": "e", "‹": "<", "›": ">", "�": "?",
}  # fmt: skip
"""One ASCII character for each symbol of our reports, so that columns stay aligned."""
_LONG_FORMS = {"…": "...", "→": "->", "←": "<-", "Δ": "delta ", "§": "section "}
"""Clearer forms, for the places where they move no column."""

_USERS_DATA = (
    # Reports quote the user's strings. A string that was cut has no closing quote, and must not extend to the next string.
    r"""(?<!\w)(['"])(?:\\.|(?!\1|… )[^\\])*+\1(?!\w)"""
    r"|[^\W\x00-\x7f]{2,}"  # a word in another script, such as Greek
    r"|(?<=[\w/])[→←✓✗×ΣΔµ]"  # a part of a name, because we put a space before these symbols
)


def plain_text(text: str, encoding: str) -> str:
    """Return a report with only the characters that an encoding has."""
    if has_unicode(encoding):
        return text
    return text.encode(encoding, _error_handler()).decode(encoding)


def fitted_to_stdout[**Arguments](report: Callable[Arguments, str]) -> Callable[Arguments, str]:
    """Decorate a method that returns a report, such as `__str__`, so that `print` can write its symbols.

    The streams belong to the user, so we adapt our text to them and never reconfigure them.
    A text whose symbols standard output can encode is returned unchanged, whatever data it contains.
    """

    @wraps(report)
    def fitted(*arguments: Arguments.args, **options: Arguments.kwargs) -> str:
        text = report(*arguments, **options)
        encoding = encoding_of(sys.stdout)
        if text.isascii() or has_unicode(encoding):
            return text
        lacks_a_symbol = any(escaped(text[index], encoding) != text[index] for index in _plain_forms_by_index(text))
        return plain_text(text, encoding) if lacks_a_symbol else text

    return fitted


def escaped_for_stdout(text: str) -> str:
    """Escape the characters of the user's data that standard output lacks. Call this before you measure a text for a column."""
    encoding = encoding_of(sys.stdout)
    if text.isascii() or has_unicode(encoding):
        return text
    symbols = _plain_forms_by_index(text)
    return "".join(char if index in symbols else escaped(char, encoding) for index, char in enumerate(text))


def escaped(text: str, encoding: str) -> str:
    """Return a text with an escape sequence for each character that the encoding lacks."""
    return text.encode(encoding, "backslashreplace").decode(encoding)


def encoding_of(stream: object) -> str:
    """Return the encoding of a stream of text. A stream without one, such as `StringIO`, takes any text."""
    return getattr(stream, "encoding", None) or "utf-8"


def has_unicode(encoding: str) -> bool:
    """Return whether an encoding has all characters."""
    return codecs.lookup(encoding).name.startswith("utf")


def show_plain_forms(stream: object) -> None:
    """Make a stream without Unicode write reports in their plain form. This is for pytest's terminal, which prints our reports for us."""
    if not isinstance(stream, io.TextIOWrapper) or stream.closed or stream.readable() or has_unicode(stream.encoding):
        return
    if stream.errors in ("strict", "surrogateescape", "backslashreplace"):  # Python sets these. The user has chosen any other handler.
        stream.reconfigure(errors=_error_handler())


@cache
def _error_handler() -> str:
    """Register an error handler that writes plain forms for our symbols and escapes everything else, and return its name."""
    codecs.register_error("bloompy.plain", _replace)
    return "bloompy.plain"


def _replace(error: UnicodeError) -> tuple[str | bytes, int]:
    """Return what to write for the characters that an encoding lacks, and the index at which the encoder continues."""
    if not isinstance(error, UnicodeEncodeError):  # A caller may decode with `sys.stdout.errors`.
        return codecs.backslashreplace_errors(error)
    forms = _plain_forms_by_index(error.object)
    replacements = (forms.get(index) or escaped(error.object[index], "ascii") for index in range(error.start, error.end))
    return "".join(replacements), error.end


@lru_cache(maxsize=1)  # An encoder calls its error handler many times for one text.
def _plain_forms_by_index(text: str) -> dict[int, str]:
    """Return the plain form of each of our symbols in a text, by the symbol's index."""
    forms = {}
    line_start = 0
    for line in text.split("\n"):
        if not line.isascii():
            forms.update({line_start + index: form for index, form in _plain_forms_in_line(line).items()})
        line_start += len(line) + 1
    return forms


def _plain_forms_in_line(line: str) -> dict[int, str]:
    """Return the plain form of each of our symbols in one line, by the symbol's index."""
    users_indexes = {index for match in re.finditer(_USERS_DATA, line) for index in range(*match.span())}
    # Two spaces or a bar separate the columns of a table. A line of a diagram must keep its whole width.
    aligned_until = max(line.rfind("  "), line.rfind(" | ")) if _DRAWING.keys().isdisjoint(line) else len(line)
    forms = {}
    for index, char in enumerate(line):
        # Our ellipsis also appears between quotes: in hints, and in the middle of a long string.
        if char in PLAIN_FORMS and (index not in users_indexes or char == "…"):
            has_room = index > aligned_until and char in _LONG_FORMS
            forms[index] = _LONG_FORMS[char] if has_room else PLAIN_FORMS[char]
    return forms
