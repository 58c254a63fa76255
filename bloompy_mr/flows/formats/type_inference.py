"""Infers the column types of a CSV sample, and its notation for numbers, dates and missing values.

Begin with `infer_types`. All columns of a data set share one notation, so one column can resolve the ambiguity of another.
For example, 1.250,5 in one column shows that 1.250 in another column means 1250. A column that remains ambiguous stays a string, and gets a
note that shows the possible declarations. A *reading* is a pair of thousands and decimal separators that makes one column's strings valid
numbers. A *style* is a pair of separators for the whole file.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from datetime import date, datetime
from itertools import filterfalse, islice

from attrs import Factory, define, evolve

from bloompy_mr.flows.formats.csv_layout import identifier
from bloompy_mr.flows.formats.notation_detection import date_formats, float_changes, is_missing, number_separators, plain_number
from bloompy_mr.flows.formats.number_date_normalization import canonical_separator, with_ascii_signs
from bloompy_mr.flows.formats.type_conversion import CONVERSION_ERRORS, from_texts
from bloompy_mr.flows.formats.value_notation import ValueNotation, contradicting_formats

type Separators = tuple[str, str]
"""A thousands separator and a decimal separator. Either is "" if the numbers do not use it."""

TYPES: dict[str, type] = {"int": int, "float": float, "bool": bool, "date": date, "datetime": datetime}
"""The types that can be inferred, by name, in the order in which they are tried."""
_INTEGER = re.compile(r"[+-]?(?:0|(?!0)\d+)")
"""Matches an integer without leading zeros."""
_WHOLE_NUMBER = re.compile(r"[+-]?(?:0|(?!0)\d+)(?:\.0*)?")
"""Matches an integer that may end in ".0"."""
_MAX_EXACT_INTEGER = 2**53
"""At this magnitude and above, a float cannot represent every integer."""
_BOOLEAN_WORDS = frozenset({"true", "false", "yes", "no"})
_LEADING_ZERO = re.compile(r"[+-]?0\d")
_PLAIN_NUMBER = re.compile(r"[+-]?\d+(?:[.,]\d+)*")
_MAX_STRAY_TEXTS = 3
_PHONE_GROUPS = re.compile(r"\d{3} \d{3} \d{3}")
_CODE_NAME = re.compile(r"(?:^|_)(?:\w*phone|tel|telefon\w*|fax|msisdn|zip|zip_?code|post(?:al)?_?code|plz)(?:_?(?:number|no|nr|\d))?$")
"""Matches the names of columns that hold phone numbers or postal codes."""
_STYLES = [(thousands, decimal) for decimal in ".," for thousands in ("", ",", ".", " ", "'") if thousands != decimal]
"""The pairs of separators that a whole file may use. If several fit equally well, the first is preferred."""
# The weights with which a column votes for a reading of its numbers.
_LIKELY = 10
_UNLIKELY = 9


@define
class InferredTypes:
    """The types and the notation of a table, while they are being inferred.

    `infer_types` calls the methods in their order. Each refines `types`, `notation` and `notes`.

    Attributes:
        names: the name of each column.
        columns: the sample strings of each column.
        filled: the distinct strings among these, stripped, and without those that mean a missing value.
        types: the type of each column, as source code such as "int | None"; "" for a column of strings.
        notation: the notation that these types need.
        notes: comments for the user, by column position. A column gets a comment if it is ambiguous, and therefore stays a string.
        remarks: other comments for the user, about types that may surprise.
    """

    names: Sequence[str]
    columns: Sequence[Sequence[str]]
    filled: list[list[str]]
    types: list[str]
    notation: ValueNotation = ValueNotation()
    notes: dict[int, str] = Factory(dict)
    remarks: list[str] = Factory(list)

    def keep_codes(self) -> None:
        """Keep the columns as strings that look like numbers, but would lose something as numbers."""
        for i, texts in enumerate(self.filled):
            if not texts or self.types[i] not in ("int", "float") and not number_separators(texts):
                continue
            if reason := _why_code(self.names[i], texts):
                self.remarks.append(f"{self.names[i]} stays a text, because {reason}.")
                self.types[i] = ""
                self.filled[i] = []  # The later steps give no type to a column without values.

    def explain_texts(self) -> None:
        """Add a remark for each column that stays a string only because of a few values."""
        for i, texts in enumerate(self.filled):
            if not self.types[i] and i not in self.notes:
                others = list(islice(filterfalse(_PLAIN_NUMBER.fullmatch, texts), _MAX_STRAY_TEXTS + 1))
                if 0 < len(others) <= _MAX_STRAY_TEXTS and 2 * len(others) < len(texts):
                    self.remarks.append(f"{self.names[i]} stays a text because of {others[0]!r:.60}; most of its values are numbers.")

    def settle_numbers(self, delimiter: str) -> None:
        """Choose the thousands and decimal separators, and set the types of the numeric columns.

        The chosen separators are those that make the most columns valid numbers.
        """
        readings_by_column = [_weighted_readings(kind, texts, delimiter) for kind, texts in zip(self.types, self.filled, strict=True)]
        # Each column votes for every style in which its strings are numbers.
        votes = {
            style: sum(readings[reading] for readings in readings_by_column if (reading := _reading_in_style(readings, style)))
            for style in _STYLES
        }
        best_styles = [style for style, weight in votes.items() if weight == max(votes.values())]
        for i, readings in enumerate(readings_by_column):
            best_readings = list(dict.fromkeys(reading for style in best_styles if (reading := _reading_in_style(readings, style))))
            if len(best_readings) > 1:  # The best styles disagree about the values of this column.
                self.types[i] = ""
                choices = [
                    ("float" if decimal else "int", ValueNotation().with_signs(thousands, decimal)) for thousands, decimal in best_readings
                ]
                self._note(i, choices)
            elif reading := _reading_in_style(readings, best_styles[0]):
                thousands, decimal = reading
                self.notation = self.notation.with_signs(thousands, decimal) or self.notation
                if reading not in _PYTHON_SEPARATORS:
                    self.types[i] = "float" if decimal else "int"
            elif readings:  # These strings are numbers only in another style, and a data set can declare just one style.
                self.types[i] = ""
            if self.types[i] == "float":
                separators = _reading_in_style(readings, best_styles[0]) or ("", "")
                if any(float_changes(plain_number(text, *separators)) for text in self.filled[i]):
                    self.types[i] = "Decimal"

    def settle_dates(self) -> None:
        """Find the formats of the date columns that are not in ISO 8601, and set the types of these columns."""
        texts_by_column = {i: list(dict.fromkeys(self.filled[i])) for i, kind in enumerate(self.types) if not kind and self.filled[i]}
        formats_by_column = {
            i: [date_format for date_format in date_formats(datetime, texts) if date_format != _VERSION_LIKE_FORMAT or _are_padded(texts)]
            for i, texts in texts_by_column.items()
        }
        # Handle the columns with few possible formats first. Each format that we choose rules out contradicting formats in later columns.
        for i in sorted(formats_by_column, key=lambda i: len(formats_by_column[i])):
            # A candidate is a format, with the notation that results from adding it.
            candidates = [
                (date_format, notation) for date_format in formats_by_column[i] if (notation := self.notation.with_dates(date_format))
            ]
            # Prefer formats that put day and month in the same order as the formats chosen so far. This comparison ignores the time part of
            # each format.
            consistent = [
                (date_format, notation)
                for date_format, notation in candidates
                if not contradicting_formats([_date_part_of(declared) for declared in notation.dates])
            ]
            candidates = consistent or candidates
            if len(candidates) == 1:
                date_format, self.notation = candidates[0]
                self.types[i] = _type_for_format(date_format)
                if "%y" in date_format:
                    self.remarks.append(f"{self.names[i]}: the last two digits of a date are read as a year from 1969 to 2068.")
            elif candidates:
                self._note(i, [(_type_for_format(date_format), ValueNotation(dates=(date_format,))) for date_format, _ in candidates])

    def settle_missing(self) -> None:
        """Add `| None` to the typed columns that have missing values, and add their markers, such as "NA", to the notation."""
        markers = dict[str, None]()
        for i, texts in enumerate(self.columns):
            if self.types[i]:
                self.types[i] += self._none_suffix(i)
            if self.types[i] or i in self.notes:
                markers |= dict.fromkeys(text.strip() for text in texts if is_missing(text) and text.strip())
        self.notation = evolve(self.notation, null=tuple(markers))

    def _none_suffix(self, i: int) -> str:
        """Return " | None" if column `i` has missing values, and "" otherwise."""
        return " | None" if any(map(is_missing, self.columns[i])) else ""

    def _note(self, i: int, choices: Sequence[tuple[str, ValueNotation | None]]) -> None:
        """Add a note that column `i` is ambiguous. Each of the `choices` is a pair of a type and a notation that the user could declare."""
        name = self.names[i]
        text = self.filled[i][0]
        declarations = list[str]()
        for kind, notation in choices:
            options = f" with {notation.shown}" if notation and notation.given else ""
            declarations.append(f'"{name}: {kind}{self._none_suffix(i)}"{options}')
        self.notes[i] = f"{name}: {text} can be read in several ways. Declare {', or '.join(declarations)}"


def infer_types(names: Sequence[str], columns: Sequence[Sequence[str]], delimiter: str) -> InferredTypes:
    """Infer the types and the notation of the columns of a CSV sample.

    Args:
        columns: the sample strings of each column.
        delimiter: the delimiter of the file. A semicolon makes it more likely that points separate thousands.
    """
    columns = [list(dict.fromkeys(texts)) for texts in columns]
    filled = [[with_ascii_signs(text.strip()) for text in texts if not is_missing(text)] for texts in columns]
    inferred = InferredTypes(names, columns, filled, list(map(type_of, filled)))
    inferred.keep_codes()
    inferred.settle_numbers(delimiter)
    inferred.settle_dates()
    inferred.settle_missing()
    inferred.explain_texts()
    return inferred


def _why_code(name: str, texts: Sequence[str]) -> str:
    """Return why a column of numbers probably holds codes, such as phone numbers; "" if nothing suggests that."""
    if padded := next(filter(_LEADING_ZERO.match, texts), ""):
        return f"a number would lose the leading zero of {padded}"
    # Changes such as +3 and -2 are numbers.
    if not any(text.startswith("-") for text in texts) and (signed := next((text for text in texts if text.startswith("+")), "")):
        return f"a number would lose the sign of {signed}"
    if _CODE_NAME.search(identifier(name)) or all(map(_PHONE_GROUPS.fullmatch, texts)):
        return f"{texts[0]} looks like a phone number or a code"
    return ""


_VERSION_LIKE_FORMAT = "%d.%m.%y"
"""A date format that also matches version numbers such as 3.11.10.

The format is accepted only if all parts have two digits, as in 03.11.10.
"""


def _are_padded(texts: Sequence[str]) -> bool:
    """Return whether all strings are as long as a date with two digits in each part."""
    return all(len(text) == len("31.03.24") for text in texts)


def _date_part_of(date_format: str) -> str:
    """Return the part of a `strptime` format before the time."""
    return re.split(r"[ T]%[HI]", date_format)[0]


def _type_for_format(date_format: str) -> str:
    """Return the name of the type for a `strptime` format: "datetime" if the format has a time, and otherwise "date"."""
    return "datetime" if ":" in date_format else "date"


def type_of(texts: Sequence[str]) -> str:
    """Return the name of the first of the `TYPES` that fits all strings in the default notation.

    The result is "" if no type fits, or if there are no strings.
    """
    return next((name for name in TYPES if _fits(name, texts)), "") if texts else ""


def is_number_or_date(text: str) -> bool:
    """Return whether a string is a number or a date, in any known notation."""
    texts = [text.strip()]
    return not is_missing(text) and bool(type_of(texts) not in ("", "bool") or number_separators(texts) or date_formats(datetime, texts))


def _fits(name: str, texts: Sequence[str]) -> bool:
    """Return whether all strings look like values of the type with this name, in the default notation.

    This is stricter than parsing. A string such as 007 is an identifier and not a number, and only words such as "yes" are bools.
    """
    if name == "int":
        if all(map(_INTEGER.fullmatch, texts)):
            return True
        # Numbers such as 12.0 suggest a column of floats, unless one is too large for a float to hold exactly.
        return all(map(_WHOLE_NUMBER.fullmatch, texts)) and any(abs(float(text)) >= _MAX_EXACT_INTEGER for text in texts)
    if name == "float" and not any(character.isdigit() for text in texts for character in text):  # "Inf" alone may be a word.
        return False
    if name == "bool" and not _BOOLEAN_WORDS.issuperset(map(str.lower, texts)):
        return False
    try:
        from_texts(TYPES[name])(texts)
    except CONVERSION_ERRORS:
        return False
    return name == "bool" or not any(text.isdigit() and text[0] == "0" and len(text) > 1 for text in texts)


# -- numbers

_PYTHON_SEPARATORS = (("", ""), ("", "."))
"""The separators of numbers in Python's own notation, without and with decimals."""


def _weighted_readings(kind: str, texts: Sequence[str], delimiter: str) -> Mapping[Separators, int]:
    """Return the readings of a column, each with a weight for how likely it is.

    A reading is a pair of separators that makes all the strings valid numbers.

    Args:
        kind: the type that the strings have in the default notation; "" if no type fits.
        delimiter: the delimiter of the file.
    """
    if not texts or kind not in ("int", "float", ""):
        return {}
    readings = {(canonical_separator(thousands), decimal) for thousands, decimal in number_separators(texts)}
    if kind == "":
        # The default notation was rejected for this column, for example because of leading zeros.
        return dict.fromkeys(readings - set(_PYTHON_SEPARATORS), _LIKELY)
    default_reading = ("", "." if any("." in text for text in texts) else "")
    # If every value has a point, as in 1.250, the point is probably a decimal point. In a file with semicolons, it may just as well
    # separate thousands.
    may_have_thousands = delimiter == ";" or not all("." in text for text in texts)
    return {**dict.fromkeys(readings, _LIKELY if may_have_thousands else _UNLIKELY), default_reading: _LIKELY}


def _reading_in_style(readings: Mapping[Separators, int], style: Separators) -> Separators | None:
    """Return the first of a column's readings that uses only the separators of `style`; None if there is none."""
    style_thousands, style_decimal = style
    for thousands, decimal in readings:
        if thousands in ("", style_thousands) and decimal in ("", style_decimal):
            return thousands, decimal
    return None
