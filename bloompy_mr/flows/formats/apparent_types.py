"""Tells whether the texts in a column without a type stand for something else: numbers, truth values or dates."""

from __future__ import annotations

import re
from collections.abc import Collection
from typing import Any, Literal, NamedTuple

from bloompy_mr.flows.formats.notation_detection import is_missing

MAX_MISSING = 100_000
"""How many missing values are read in search of a column's first value."""

_INTEGER = re.compile(r"\s*[+-]?(0|[1-9]\d*)\s*")
_NUMBER = re.compile(r"\s*[+-]?((0|[1-9]\d*([,.' ]\d{3})*)([.,]\d+)?|[.,]\d+)([eE][+-]?\d+)?\s*")
"""Matches a number in any notation, but not a code with leading zeros."""
_AMOUNT = re.compile(rf"\s*-?[$€£¥]?{_NUMBER.pattern}[$€£¥%]?\s*")
_BOOL = re.compile(r"\s*(true|false|yes|no|t|f|1|0)\s*", re.IGNORECASE)
_ANSWER = re.compile(rf"{_BOOL.pattern}|\s*(y|n|on|off)\s*", re.IGNORECASE)
_DATE = re.compile(r"\s*\d{1,2}[./-]\d{1,2}[./-]\d{4}([ T].*)?")
"""Matches a date whose year comes last. Dates in ISO 8601 sort correctly as texts."""


class ApparentType(NamedTuple):
    """What the texts of a column stand for, and the type that reads them. `declared` is empty if no type does."""

    meaning: Literal["numbers", "truth values", "dates", "values"]
    declared: str


def is_given(value: Any) -> bool:
    """Return whether a value says anything about its column, unlike None, an empty text or "NA"."""
    return value is not None and not (type(value) is str and is_missing(value))


def apparent_type(values: Collection[Any]) -> ApparentType | None:
    """Return what a column stands for, given its first values. Return None if these are ordinary texts, or no texts at all."""
    given = {value if type(value) is str else None for value in values if is_given(value)}
    if not given:
        has_texts = any(type(value) is str for value in values)
        return ApparentType("values", "") if has_texts and len(values) >= MAX_MISSING else None
    optional = "" if all(map(is_given, values)) else " | None"

    def all_match(pattern: re.Pattern[str]) -> bool:
        return all(text is not None and pattern.fullmatch(text) for text in given)

    if all_match(_AMOUNT):
        return ApparentType("numbers", f"int{optional}" if all_match(_INTEGER) else f"float{optional}" if all_match(_NUMBER) else "")
    if all_match(_ANSWER):
        return ApparentType("truth values", f"bool{optional}" if all_match(_BOOL) else "")
    if all_match(_DATE):
        has_times = any(":" in text for text in given if text)
        return ApparentType("dates", f"{'datetime' if has_times else 'date'}{optional}")
    return None
