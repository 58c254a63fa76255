"""Recognises notations that Python cannot parse: markers of missing values, separators in numbers, and formats of dates.

Error hints and schema inference use this module to suggest the options `null`, `thousands`, `decimal` and `dates`.
"""

from __future__ import annotations

import datetime
import re
from collections.abc import Sequence
from contextlib import suppress
from decimal import Decimal
from itertools import product

from bloompy_mr.flows.formats.number_date_normalization import LOOKALIKES, plain_dates
from bloompy_mr.flows.formats.value_notation import contradicting_formats

_MISSING_MARKERS = {"", "na", "n/a", "nan", "null", "nil", "none", "missing", "unknown", "-", "--", "?", ".", "\\n"}
_MISSING_MARKERS |= {"#n/a", "#null!", "#value!", "#div/0!", "#ref!", "#num!", "#name?", "#nv", "#wert!", "<na>", "nat"}
"""Strings that commonly mean a missing value, in lower case."""
THOUSANDS_SEPARATORS = (
    {",": "commas", ".": "points"} | dict.fromkeys(LOOKALIKES[" "], "spaces") | dict.fromkeys(LOOKALIKES["'"], "apostrophes")
)
"""The characters that can separate thousands, each with its name for hints."""
_DATE_FORMATS = [f"{day}{sign}{month}{sign}%Y" for sign in "./-" for day, month in (("%d", "%m"), ("%m", "%d"))]
_DATE_FORMATS += [f"%Y{sign}%m{sign}%d" for sign in "./-"]
_DATE_FORMATS += ["%d %b %Y", "%d %B %Y", "%b %d, %Y", "%B %d, %Y", "%d-%b-%Y", "%d/%b/%Y", "%d-%b-%y", "%d.%m.%y", "%d/%m/%y", "%m/%d/%y"]
_TIME_FORMATS = ["%H:%M", "%H:%M:%S", "%H:%M:%S.%f", "%I:%M %p", "%I:%M:%S %p"]
_DATETIME_FORMATS = [f"{day}{sign}{time}" for day, sign, time in product(_DATE_FORMATS, " T", _TIME_FORMATS)]
_DATE_WORDS = frozenset([*(datetime.date(2024, month, 1).strftime("%b").lower() for month in range(1, 13)), "am", "pm", "t"])
"""The words that a date can contain, cut to three letters: the months, AM and PM, and the T of ISO 8601."""
_FORMATS_BY_TYPE = {datetime.date: _DATE_FORMATS, datetime.time: _TIME_FORMATS, datetime.datetime: [*_DATE_FORMATS, *_DATETIME_FORMATS]}
_DATE_SEPARATORS = frozenset("-/.,:")
_SAME_DIGITS = str.maketrans("23456789", "11111111")
_FLOAT_DIGITS = 15
"""A float keeps this many significant digits of any number."""


def is_missing(text: str) -> bool:
    """Return whether a string commonly means a missing value, as "NA" and "null" do."""
    return text.strip().lower() in _MISSING_MARKERS


def number_separators(texts: Sequence[str]) -> list[tuple[str, str]]:
    """Return all pairs (thousands separator, decimal separator) that make every string a valid number.

    A separator that occurs in none of the strings is given as "". For ["1,250"], the result is [(",", ""), ("", ",")], because the comma
    may separate either thousands or decimals.
    """
    texts = list({text.translate(_SAME_DIGITS) for text in texts})  # A column has many numbers, but few patterns of digits.
    readings = dict[tuple[str, str], None]()
    for thousands, decimal in product((*THOUSANDS_SEPARATORS, ""), ".,"):
        grouped = rf"[1-9]\d{{0,2}}(?:{re.escape(thousands)}\d{{3}})+|" if thousands else ""
        pattern = re.compile(rf"[+-]?(?:{grouped}\d*)(?:{re.escape(decimal)}\d+)?")
        if thousands != decimal and all(pattern.fullmatch(text) and text.strip("+-") for text in texts):
            used_thousands = thousands if any(thousands in text for text in texts) else ""
            used_decimal = decimal if any(decimal in text for text in texts) else ""
            readings[used_thousands, used_decimal] = None
    return list(readings)


def float_changes(text: str) -> bool:
    """Return whether a float loses digits of a number that is written as in Python. The result is False for any other string.

    A float that some program has printed with many digits, such as 0.10000000000000001, loses nothing.
    """
    if len(text) <= _FLOAT_DIGITS and "e" not in text.lower():
        return False
    with suppress(ValueError, ArithmeticError):
        exact = Decimal(text)
        rounded = float(text)
        digit_count = len(exact.as_tuple().digits)
        return exact.is_finite() and exact not in (Decimal(repr(rounded)), Decimal(f"{rounded:.{digit_count - 1}e}"))
    return False


def plain_number(text: str, thousands: str, decimal: str) -> str:
    """Rewrite a number with these separators as Python writes it. A separator is "" if the number does not use it."""
    return text.replace(thousands, "").replace(decimal or ".", ".")


def _may_be_date(text: str) -> bool:
    """Return whether a string contains a digit, and no words except those that occur in dates."""
    return any(map(str.isdigit, text)) and _DATE_WORDS.issuperset(word[:3] for word in re.findall(r"[^\W\d_]+", text.lower()))


def date_formats(kind: type, texts: Sequence[str]) -> dict[str, datetime.datetime]:
    """Return the `strptime` formats that parse all the strings, each with the result for the first string.

    If several formats give the same results for all strings, only the first of them is returned. But formats that would read
    other strings differently are all returned: 01/01/2024 does not show whether the day comes first.

    Args:
        kind: `date`, `time` or `datetime`.
        texts: at least one string.
    """
    patterns = {text.translate(_SAME_DIGITS) for text in texts}
    if not all(map(_may_be_date, patterns)):  # This test is much cheaper than trying the formats.
        return {}
    results_by_format = dict[str, list[datetime.datetime]]()
    characters = set(texts[0])
    for date_format in _FORMATS_BY_TYPE[kind]:
        # `strptime` would compile a regular expression only to find that the string lacks a separator of this format.
        if not _DATE_SEPARATORS.intersection(date_format) <= characters:
            continue
        with suppress(ValueError):
            datetime.datetime.strptime(texts[0], date_format)  # Most formats fail here, before any work on the other strings.
            results = list(map(datetime.datetime.fromisoformat, plain_dates(texts, (date_format,), timeless=False, iso=False)))
            alike = [earlier for earlier, earlier_results in results_by_format.items() if earlier_results == results]
            if not alike or kind is not datetime.time and contradicting_formats([alike[0], date_format]):
                results_by_format[date_format] = results
    return {date_format: results[0] for date_format, results in results_by_format.items()}
