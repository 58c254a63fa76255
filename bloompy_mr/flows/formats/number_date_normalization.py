"""Rewrites numbers and dates from the notation of a file into the notation that Python parses.

For example, "1.250,5" becomes "1250.5", and "31.03.2024" becomes "2024-03-31". For speed, `plain_numbers` and `plain_dates` first try
to rewrite a whole column as one string. Only if that fails do they rewrite the values one by one.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from datetime import datetime, time
from functools import cache, lru_cache
from itertools import accumulate

from attrs import frozen

LOOKALIKES = {" ": " \N{NO-BREAK SPACE}\N{NARROW NO-BREAK SPACE}\N{THIN SPACE}", "'": "'’"}
"""A space or an apostrophe can separate thousands. This dict lists the similar characters that count as the same separator."""
_TO_ASCII = str.maketrans("\N{MINUS SIGN}－＋．，", "--+.,")
_ISO_DATE = re.compile(r"\d{4}-\d\d-\d\d")
_CODES = ("%Y", "%m", "%d", "%H", "%M", "%S")
"""The `strptime` codes that consist of a fixed number of digits, from the year to the second."""


def with_ascii_signs(text: str) -> str:
    """Replace typographic and full-width forms of minus, plus, point and comma with the ASCII characters."""
    return text if text.isascii() else text.translate(_TO_ASCII)


def canonical_separator(text: str) -> str:
    """Replace a thousands separator that looks like a space or an apostrophe with that ASCII character.

    Return any other separator unchanged.
    """
    return next((separator for separator, lookalikes in LOOKALIKES.items() if text and text in lookalikes), text)


# -- numbers


def plain_numbers(texts: Sequence[str], decimal: str, thousands: str) -> Sequence[str]:
    """Remove the thousands separators from numbers, and turn their decimal separator into a point.

    Raises:
        ValueError: a point is misplaced. If points separate thousands, then "1.25" is an error, and is never read as 125.
            Other misplaced separators are left in the result, so that parsing the number fails.
    """
    lines = "\n".join(texts)
    separators = LOOKALIKES.get(thousands, thousands)
    # If the values contain no thousands separators, only the decimal separator may need replacing.
    if not any(separator in lines for separator in separators) and (decimal == "." or "." not in lines):
        return texts if decimal == "." else [text.replace(decimal, ".") for text in texts]
    # If all values are well-formed, translate them at once. Counting the lines rules out a value that contains a line break.
    if _number_lines_pattern(decimal, thousands).fullmatch(f"{lines}\n") and lines.count("\n") == len(texts) - 1:
        return lines.translate(str.maketrans(decimal, ".", separators)).split("\n")
    return [_plain_number(text, decimal, thousands) for text in texts]


@cache
def _number_lines_pattern(decimal: str, thousands: str) -> re.Pattern[str]:
    """Return a pattern for any number of lines, each of which is empty or holds one number in this notation."""
    return re.compile(rf"(?:[+-]?(?:{_grouped_digits_pattern(thousands)}|[0-9]*+)(?:{re.escape(decimal)}[0-9]*+)?\n)*+")


def _grouped_digits_pattern(thousands: str) -> str:
    """Return a regex for an integer with thousands separators, such as 1,250,000. Without a separator, the regex never matches.

    The integer must not begin with 0, so that 0.125 is not taken for 125.
    """
    return rf"[1-9][0-9]{{0,2}}(?:[{re.escape(LOOKALIKES.get(thousands, thousands))}][0-9]{{3}})++" if thousands else "(?!)"


def _plain_number(text: str, decimal: str, thousands: str) -> str:
    """Rewrite a single number for `plain_numbers`. Raises ValueError if it has a point that is not a valid separator."""
    integer_part, separator, fraction = with_ascii_signs(text).partition(decimal)
    if re.fullmatch(f"[+-]?{_grouped_digits_pattern(thousands)}", integer_part):
        integer_part = re.sub(r"[^0-9+-]", "", integer_part)
    if decimal != "." and "." in integer_part + fraction:
        raise ValueError(f"{text!r} is not a number")
    return f"{integer_part}.{fraction}" if separator else integer_part


# -- dates


def plain_dates(texts: Sequence[str], formats: tuple[str, ...], timeless: bool, iso: bool) -> Sequence[str]:
    """Convert dates to ISO 8601. Empty strings stay empty.

    Args:
        formats: the `strptime` formats to try. The first one that fits is used.
        timeless: whether the result must be a date without a time. A time other than midnight is then an error.
        iso: whether to accept dates that are in ISO 8601 already.

    Raises:
        ValueError: a string fits none of the formats.
    """
    if "" in texts:
        dates = iter(plain_dates([text for text in texts if text], formats, timeless, iso))
        return [next(dates) if text else "" for text in texts]
    for date_format in formats:
        digit_moves = rearrangement(date_format)
        # The fast path only moves digits. It cannot check that a time is midnight, and it cannot remove the time.
        if digit_moves and not (timeless and "%H" in date_format) and (iso_dates := digit_moves.dates(texts)):
            return iso_dates
    return [_plain_date(text, formats, timeless, iso) for text in texts]


@frozen
class DateRearrangement:
    """Converts dates from one fixed-width format to ISO 8601 by moving their digits.

    This avoids `strptime`, which takes several microseconds for each date.

    Attributes:
        source_template: a template of the source format, with a 0 for each digit and a final LF, such as "00.00.0000".
        iso_template: the corresponding template in ISO 8601, such as "0000-00-00", also with a final LF.
        moves: maps the position of each digit in `iso_template` to its position in `source_template`.
    """

    source_template: bytes
    iso_template: bytes
    moves: Mapping[int, int]

    def dates(self, texts: Sequence[str]) -> Sequence[str] | None:
        """Return the dates in ISO 8601, or None if a string does not fit the template. This does not check that the dates exist."""
        lines = "\n".join([*texts, ""]).encode(errors="replace")
        width = len(self.source_template)
        if len(lines) != width * len(texts):
            return None
        # All lines have the same width, so a slice with that step takes the same character from every line.
        for i, expected in enumerate(self.source_template):
            characters = lines[i::width]
            fits = characters.isdigit() if expected == ord("0") else characters == bytes([expected]) * len(texts)
            if not fits:
                return None
        output = bytearray(self.iso_template * len(texts))
        for target, source in self.moves.items():
            output[target :: len(self.iso_template)] = lines[source::width]
        return output.decode().split("\n")[:-1]


@cache
def rearrangement(date_format: str) -> DateRearrangement | None:
    """Return the `DateRearrangement` for a `strptime` format, or None if the format is not simple enough.

    The format must have a numeric year, month and day. It may also have the hour and minute, with or without the second.
    """
    tokens = re.findall("%.|.", date_format)
    codes = [token for token in tokens if token[0] == "%"]
    # A literal digit in the format could be confused with the zeros of the template.
    if not date_format.isascii() or re.search("[0-9]", date_format):
        return None
    if sorted(codes) not in [sorted(_CODES[:count]) for count in (3, 5, 6)]:
        return None
    zeros = {code: "0000" if code == "%Y" else "00" for code in codes}
    iso_format = "%Y-%m-%dT%H:%M:%S"[: 3 * len(codes) - 1]  # Each code takes three characters, including its separator.
    token_ends = list(accumulate(len(zeros.get(token, token)) for token in tokens))
    moves = dict[int, int]()
    for code in codes:
        length = len(zeros[code])
        target = len(_fill_codes(iso_format.partition(code)[0], zeros))
        source = token_ends[tokens.index(code)] - length
        moves |= {target + i: source + i for i in range(length)}
    return DateRearrangement(_fill_codes(date_format, zeros).encode() + b"\n", _fill_codes(iso_format, zeros).encode() + b"\n", moves)


def _fill_codes(date_format: str, texts: Mapping[str, str]) -> str:
    """Replace each code of a `strptime` format, such as "%d", with its entry in `texts`."""
    return re.sub("%.", lambda match: texts[match[0]], date_format)


@lru_cache(1 << 16)
def _plain_date(text: str, formats: tuple[str, ...], timeless: bool, iso: bool) -> str:
    """Rewrite a single date with `strptime`. The arguments and errors are those of `plain_dates`."""
    for date_format in formats:
        with suppress(ValueError):
            parsed = datetime.strptime(text, date_format)
            if not timeless:
                return parsed.isoformat()
            if parsed.time() == time.min:
                return parsed.date().isoformat()
    if iso and _ISO_DATE.match(text):
        return text
    raise ValueError(f"{text!r} is not a date")
