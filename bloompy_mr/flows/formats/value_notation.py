"""Holds and validates the options `null`, `decimal`, `thousands` and `dates`, which say how a text file writes its values."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from datetime import date, datetime
from decimal import Decimal
from typing import Any

from attrs import evolve, fields, frozen

from bloompy.base.source_span import Span
from bloompy.errors import DeclarationError
from bloompy_mr.flows.formats.number_date_normalization import canonical_separator, plain_dates, plain_numbers

_THOUSANDS_SEPARATORS = ("", ",", ".", "'", " ", "_")
_PROBE_DAY = datetime(2024, 3, 4)
"""A date for testing formats. Swapping its day and month gives a different date that is still valid."""


@frozen
class ValueNotation:
    """How the files of a data set write missing values, numbers and dates.

    Users set these attributes through the arguments of the function `files`.

    Attributes:
        null: the strings that mean a missing value, besides the empty string.
        decimal: the decimal separator.
        thousands: the thousands separator that numbers may have; "" for none.
        dates: the `strptime` formats of dates. They are tried in order, and ISO 8601 is tried last.
    """

    null: tuple[str, ...] = ()
    decimal: str = "."
    thousands: str = ""
    dates: tuple[str, ...] = ()

    @property
    def given(self) -> dict[str, Any]:
        """The attributes that differ from their defaults, as keyword arguments for `files`. A tuple of one string becomes that string."""
        changed = {field.name: getattr(self, field.name) for field in fields(ValueNotation) if getattr(self, field.name) != field.default}
        return {name: value[0] if len(value) == 1 else value for name, value in changed.items()}

    @property
    def shown(self) -> str:
        """The attributes that differ from their defaults, as source code such as `decimal=",", thousands="."`."""
        return ", ".join(f"{name}={as_source(value)}" for name, value in self.given.items())

    def with_signs(self, thousands: str, decimal: str) -> ValueNotation | None:
        """Return this notation with the given separators added, or None if they conflict with the separators that it has.

        An empty argument means that the numbers do not use that separator.
        """
        new_thousands = canonical_separator(thousands) or self.thousands
        # If points separate thousands, the decimal separator must be a comma.
        new_decimal = decimal or ("," if new_thousands == "." else self.decimal)
        if self.thousands not in ("", new_thousands) or self.decimal not in (".", new_decimal) or new_decimal == new_thousands:
            return None
        return evolve(self, thousands=new_thousands, decimal=new_decimal)

    def with_dates(self, date_format: str) -> ValueNotation | None:
        """Return this notation with one more date format. Return None if two formats would then read the same string as different dates."""
        notation = evolve(self, dates=tuple(dict.fromkeys((*self.dates, date_format))))
        return None if contradicting_formats(notation.dates) else notation

    def around(self, kind: Any, optional: bool, parse: Callable[[Any], Any]) -> Callable[[Any], Any]:
        """Wrap the parser of a column, so that it accepts strings in this notation.

        Args:
            kind: the declared type of the column, without `| None`.
            optional: whether the column allows None.
            parse: parses a list of strings in the default notation.
        """
        steps = list[Callable[[Sequence[str]], Sequence[str]]]()
        if self.null and optional:
            steps.append(self._without_missing)
        if kind in (int, float, Decimal) and (self.decimal != "." or self.thousands):
            steps.append(lambda texts: plain_numbers(texts, self.decimal, self.thousands))
        if kind in (date, datetime) and self.dates:
            # ISO 8601 is accepted, too, unless a declared format such as "%Y-%d-%m" contradicts it.
            iso = not contradicting_formats((*self.dates, "%Y-%m-%d"))
            steps.append(lambda texts: plain_dates(texts, self.dates, kind is date, iso))
        if not steps:
            return parse

        def read(texts: Sequence[str]) -> Any:
            if kind not in (str, object, Any):
                texts = list(map(str.strip, texts))
            for step in steps:
                texts = step(texts)
            return parse(texts)

        return read

    def _without_missing(self, texts: Sequence[str]) -> Sequence[str]:
        """Replace each marker of a missing value with the empty string, which the parsers read as None."""
        missing = frozenset(self.null)
        return texts if missing.isdisjoint(texts) else ["" if text in missing else text for text in texts]


def notation_of(null: Any, decimal: Any, thousands: Any, dates: Any, span: Span) -> ValueNotation:
    """Validate the arguments of `files` that describe a notation, and return that notation. `span` locates the declaration for errors.

    Raises:
        DeclarationError: an argument is invalid, or the arguments allow two readings of the same string.
    """
    markers = _as_texts(null)
    formats = _as_texts(dates)
    if markers is None:
        raise DeclarationError(f"null={null!r}", span, hint='give the texts that mean a missing value: null="NA", or null=("NA", "-")')
    if decimal not in (".", ",") or thousands not in _THOUSANDS_SEPARATORS or decimal == thousands:
        hint = 'for numbers like 1.250,5 write decimal=",", thousands="."; for numbers like 1,250.5 write thousands=","'
        raise DeclarationError(f"decimal={decimal!r}, thousands={thousands!r}", span, hint=hint)
    if formats is None or not all(map(_is_format, formats)):
        hint = 'write days, months and years as strptime has them: dates="%d.%m.%Y" reads 31.03.2024'
        raise DeclarationError(f"dates={dates!r}", span, hint=hint)
    if conflict := contradicting_formats(formats):
        first, second = conflict
        hint = "declare one of them; if columns differ, declare the others without a type, and convert them in the rule"
        raise DeclarationError(f"dates={dates!r}: {first} and {second} read the same text as different days", span, hint=hint)
    return ValueNotation(markers, decimal, thousands, formats)


def _as_texts(argument: Any) -> tuple[str, ...] | None:
    """Return the distinct non-empty strings in an argument. Return None unless the argument is a string or an iterable of strings."""
    if isinstance(argument, str):
        values: tuple[Any, ...] = (argument,)
    elif isinstance(argument, Iterable):
        values = tuple(argument)
    else:
        return None
    if not all(isinstance(value, str) for value in values):
        return None
    return tuple(dict.fromkeys(filter(None, values)))


def _is_format(text: str) -> bool:
    """Return whether a string is a valid `strptime` format that includes the day, the month and the year."""
    with suppress(ValueError):
        # `strptime` warns of a format without a year. After 28 years, all else in the calendar repeats.
        if _PROBE_DAY.strftime(text) == _PROBE_DAY.replace(year=_PROBE_DAY.year + 28).strftime(text):
            return False
        return datetime.strptime(_PROBE_DAY.strftime(text), text).date() == _PROBE_DAY.date()
    return False


def contradicting_formats(formats: Sequence[str]) -> tuple[str, str] | None:
    """Find two formats that read the same string as different dates.

    An example is "%d/%m/%Y" and "%m/%d/%Y". Return None if there is no such pair.
    """
    for first in formats:
        for second in formats:
            with suppress(ValueError):
                if datetime.strptime(_PROBE_DAY.strftime(first), second) != _PROBE_DAY:
                    return first, second
    return None


def as_source(value: object) -> str:
    """Return a value as Python source code for a declaration. Printable strings get double quotes."""
    if isinstance(value, str):
        return json.dumps(value, ensure_ascii=False) if value.isprintable() else repr(value)
    return f"({', '.join(map(as_source, value))})" if isinstance(value, tuple) else repr(value)
