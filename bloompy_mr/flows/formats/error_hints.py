"""Writes the hint for a value that does not fit the declared type of its column. Begin with `remedy_for`.

A hint shows either a declaration that reads the value, or code that converts it in a rule.
A hint must never lead to a different value than the file's author meant. But a value can have several *readings*: 1,250 may mean 1250 or
1.25. In that case, the hint lists all of them.
The hint sees only one batch of records. So its code must raise an error for a later value that it was not made for.
"""

from __future__ import annotations

import datetime
import re
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from decimal import Decimal
from functools import partial
from math import inf
from typing import Any

import msgspec
from attrs import evolve, frozen

from bloompy_mr.flows.formats.iso_times import parse_iso
from bloompy_mr.flows.formats.notation_detection import (
    THOUSANDS_SEPARATORS,
    date_formats,
    float_changes,
    is_missing,
    number_separators,
    plain_number,
)
from bloompy_mr.flows.formats.value_notation import ValueNotation, as_source

type Convert = Callable[[str], str]
"""Generates the code for a conversion. Given the code for a string, such as "row.price", it returns the code that converts it."""

_SAMPLE_SIZE = 200
"""This many values of a column are examined to find out how the column is written."""
_CURRENCIES = "$€£¥₹%"
"""The symbols that may appear before or after a number."""
_NEGATIVE_NOTATIONS = {
    r"\((.+)\)": r"re.sub(r'^\((.+)\)$', r'-\1', {})",
    r"(.+)-": r"re.sub(r'^(.+)-$', r'-\1', {})",
}
"""Patterns for accountants' negative numbers, (12.5) and 12.5-. Each has a code template that moves the sign to the front."""
_TRUTH_WORDS = [("true", "false"), ("yes", "no"), ("t", "f"), ("y", "n"), ("1", "0"), ("-1", "0"), ("1.0", "0.0"), ("on", "off")]
_TRUTH_WORDS += [("wahr", "falsch"), ("ja", "nein"), ("vrai", "faux"), ("oui", "non"), ("verdadero", "falso"), ("verdadeiro", "falso")]
_TRUTH_WORDS += [("vero", "falso"), ("waar", "onwaar"), ("prawda", "fałsz"), ("истина", "ложь")]
"""Pairs of words for true and false. Spreadsheets write them in the language of their user."""
_TRUTH_BY_WORD = {word: word == pair[0] for pair in _TRUTH_WORDS for word in pair}
_ISO_EXAMPLES = {datetime.date: "2024-03-31", datetime.datetime: "2024-03-31 14:05", datetime.time: "14:05"}
_MAX_EXACT_INTEGER = 2**53
_EPOCH_SECONDS = re.compile(r"\d{9,10}")
_SPREADSHEET_DAY = re.compile(r"[34]\d{4}(\.\d+)?")
"""Matches the numbers that spreadsheets use for the days from 1982 to 2036, perhaps with a fraction for the time."""
_SPREADSHEET_CONVERSIONS = {
    datetime.date: "date(1899, 12, 30) + timedelta(int({}))",
    datetime.datetime: "datetime(1899, 12, 30) + timedelta(seconds=round(float({}) * 86400))",
}


@frozen
class MismatchedColumn:
    """A column that contains a value of the wrong type. The methods phrase advice about this column.

    Attributes:
        name: the declared name of the column.
        kind: its declared type, without `| None`.
        optional: whether it allows None.
        raw_values: its unconverted values in the current batch of records, including the bad value.
        notation: its declared notation; None for JSON and Parquet, whose values have types of their own.
    """

    name: str
    kind: Any
    optional: bool
    raw_values: Sequence[Any]
    notation: ValueNotation | None = None

    @property
    def kinds(self) -> set[type]:
        """The types of the unconverted values, ignoring missing ones. In CSV, all values are strings."""
        return set(map(type, self.raw_values)) - {type(None), type(msgspec.UNSET)}

    def alike(self, text: str) -> list[str]:
        """Return `text`, followed by other strings of the column. Together they show which notation the column uses."""
        samples = (value.strip() for value in self.raw_values[:_SAMPLE_SIZE] if isinstance(value, str))
        return [text, *(value for value in samples if not is_missing(value))]

    def fraction_type(self, thousands: str = "", decimal: str = "") -> str:
        """Return "float", or "Decimal" if a float would round one of the values, which have these separators."""
        texts = (plain_number(str(value).strip(f"{_CURRENCIES}()- "), thousands, decimal) for value in self.raw_values)
        # The JSON decoder has rounded such a float already, so its digits in the file are unknown.
        has_long_floats = any(isinstance(value, float) and _MAX_EXACT_INTEGER <= abs(value) < inf for value in self.raw_values)
        return "Decimal" if has_long_floats or any(map(float_changes, texts)) else "float"

    @property
    def without_type(self) -> str:
        """The advice to drop the column's type and convert the value in the rule. It does not include the conversion code."""
        return f'declare it without a type, "{self.name}", and convert it in the rule'

    def declared(self, kind: str) -> str:
        """Return the advice to declare the column with the type named `kind`."""
        return f'declare it "{self.name}: {kind}{" | None" if self.optional else ""}"'

    def spelled(self, notation: ValueNotation, kind: str = "") -> str:
        """Return the advice to declare a different notation. If `kind` is not empty, the advice also declares that type."""
        current = self.notation.given if self.notation else {}
        changed = [f"{name}={as_source(value)}" for name, value in notation.given.items() if current.get(name) != value]
        if not changed:
            return self.declared(kind)
        type_advice = self.declared(kind).replace("declare it", ", and") if kind else ""
        return f"declare {', '.join(changed)}{type_advice}"

    def converted(self, conversions: Mapping[str, Convert]) -> str:
        """Return the advice to convert the value in the rule, with the code for each possible reading.

        Args:
            conversions: maps the description of each reading, such as "for a decimal comma", to its code generator.
        """
        code_by_reading = {reading: self._expression(convert) for reading, convert in conversions.items()}
        needs_re = any("(re." in code for code in code_by_reading.values())
        advice = f"import re, {self.without_type}" if needs_re else self.without_type
        if len(code_by_reading) == 1:
            ((reading, expression),) = code_by_reading.items()
            return f"{reading}{', ' if reading else ''}{advice}: {expression}"
        return f"{advice}; {'; '.join(f'{reading}: {expression}' for reading, expression in code_by_reading.items())}"

    def _expression(self, convert: Convert) -> str:
        """Return the code that converts this column in a rule. For an optional column, the code also handles missing values."""
        value = f"row.{self.name}"
        holds_strings = self.kinds <= {str}
        code = convert(value if holds_strings else f"str({value})")
        if not self.optional:
            return code
        if self.notation and self.notation.null:  # The option does not apply to a column without a type, and -999 would be a number.
            return f"None if {value}.strip() in {('', *self.notation.null)!r} else {code}"
        return f"{code} if {value} else None" if holds_strings else f"None if {value} is None else {code}"


def remedy_for(column: MismatchedColumn, value: Any) -> str:
    """Return the hint for a value that does not fit the declared type of its column."""
    if isinstance(value, dict):
        return f"write a frozen dataclass with the fields that you need, and declare it as the type of {column.name}"
    if not isinstance(value, str):
        return _hint_for_typed_values(column)
    text = value.strip()
    if not text:
        return f'if it may be empty, declare it "{column.name}: {_type_name(column.kind)} | None"'
    hint = ""
    if is_missing(text):
        hint = _hint_for_missing(column, text)
    elif column.kind in (int, float, Decimal):
        hint = _hint_for_number(column, text)
    elif column.kind in _ISO_EXAMPLES:
        hint = _hint_for_date(column, text)
    elif column.kind is bool:
        hint = _hint_for_bool(column, text)
    return hint or f"correct it, or {column.without_type}"


def _hint_for_missing(column: MismatchedColumn, text: str) -> str:
    """Return the hint for a string such as "NA", which probably means a missing value."""
    if column.notation is None:
        missing_values = (None, "", text) if column.optional else ("", text)
        code = f"None if row.{column.name} in {missing_values!r} else {_conversion_code(column)}"
        return f"if that means a missing value, {column.without_type}: {code}"
    # Suggest every missing-value marker that occurs in this batch, not only `text`. List each marker once.
    other_markers = (value.strip() for value in column.raw_values if is_missing(value))
    markers = tuple(dict.fromkeys(filter(None, [*column.notation.null, text, *other_markers])))
    notation = evolve(column.notation, null=markers)
    new_type = "" if column.optional else _type_name(column.kind)
    return f"if that means a missing value, {evolve(column, optional=True).spelled(notation, new_type)}"


def _hint_for_typed_values(column: MismatchedColumn) -> str:
    """Return the hint for a JSON or Parquet value that is not a string. The hint is to declare the type that the values really have."""
    kinds = column.kinds
    if kinds in ({float}, {int, float}):
        return column.declared(column.fraction_type())
    if len(kinds) == 1 and dict not in kinds:
        (kind,) = kinds
        return column.declared("tuple" if kind is list else kind.__name__)
    type_names = ", ".join(sorted(kind.__name__ for kind in kinds))
    return f'declare it without a type, "{column.name}", because the files have several: {type_names}'


def _type_name(kind: Any) -> str:
    return getattr(kind, "__name__", str(kind))


def _conversion_code(column: MismatchedColumn) -> str:
    """Return the code that converts a well-formed string of this column to the declared type."""
    text = f"str(row.{column.name})"  # Without `str`, `int` would cut off the fraction of a JSON number.
    if column.kind is bool:
        return _truth_lookup(_known_truths(column), text)
    return f"{_type_name(column.kind)}{'.fromisoformat' if column.kind in _ISO_EXAMPLES else ''}({text})"


# -- truth values


def _hint_for_bool(column: MismatchedColumn, text: str) -> str:
    """Return the hint for a word in a column of bools. Its code looks each word up, so that an unexpected word is an error."""
    word = text.lower()
    truths = _known_truths(column)
    if word in truths:
        return column.converted({"": partial(_truth_lookup, truths)})
    return column.converted({f"if that means {truth}".lower(): partial(_truth_lookup, truths | {word: truth}) for truth in (True, False)})


def _known_truths(column: MismatchedColumn) -> dict[str, bool]:
    """Return the meaning of the known words in a column, and of their opposites."""
    words = {str(value).strip().lower() for value in column.raw_values}
    pairs = [next(pair for pair in _TRUTH_WORDS if word in pair) for word in sorted(words & _TRUTH_BY_WORD.keys())]
    return {word: _TRUTH_BY_WORD[word] for pair in pairs for word in pair}


def _truth_lookup(truths: Mapping[str, bool], text_code: str) -> str:
    return f"{truths!r}[{text_code}.strip().lower()]"


# -- numbers


def _hint_for_number(column: MismatchedColumn, text: str) -> str:
    """Return the hint for a string in a numeric column, or "" if the string is not a number in any known notation."""
    if re.fullmatch(r"\+\d+(?:[ /()-]+\d+)+|0\d+(?:[ /-]+\d+)+", text):
        return f'if that is a phone number or a code, declare it without a type, "{column.name}"'
    symbols = "".join(dict.fromkeys(character for character in text if character in _CURRENCIES))
    samples = column.alike(text)
    sign_template = ""
    for pattern, template in _NEGATIVE_NOTATIONS.items():
        if re.fullmatch(pattern, text):
            sign_template = template
            samples = [match[1] if (match := re.fullmatch(pattern, sample)) else sample for sample in samples]
    texts = [sample.strip(f"{symbols} ") if symbols else sample for sample in samples]
    # A reading is a pair of a thousands separator and a decimal separator. Prefer those that fit all the samples.
    readings = number_separators(texts) or number_separators(texts[:1])
    if sign_template:
        return _hint_to_convert_numbers(column, symbols, readings, sign_template) if readings else ""
    if ("", ".") in readings and not symbols and (column.notation is None or column.notation.decimal == "."):
        # The string may be an ordinary float. The other readings are listed first, because the declared type suggests that the user expects
        # whole numbers.
        readings.remove(("", "."))
        other_hints = [_hint_for_separators(column, symbols, readings)] if readings else []
        return "; ".join([*other_hints, f"for a decimal point, {column.declared(column.fraction_type())}"])
    if not readings and column.kind is int and "_" not in text and _is_float(text):  # An example is 1.5E+12.
        warning = "; if it comes from a spreadsheet, digits are lost: format the column as text there" if "E+" in text else ""
        return f"{column.declared(column.fraction_type())}{warning}"
    return _hint_for_separators(column, symbols, readings) if readings else ""


def _is_float(text: str) -> bool:
    with suppress(ValueError):
        float(text)
        return True
    return False


def _hint_for_separators(column: MismatchedColumn, symbols: str, readings: list[tuple[str, str]]) -> str:
    """Return the hint for numbers whose separators differ from the declared ones.

    For each reading, the hint shows how to declare the separators. If no declaration fits, it shows conversion code instead.

    Args:
        symbols: the currency or percent symbols in the number. No declaration can remove these.
        readings: the possible pairs of a thousands separator and a decimal separator.
    """
    hints = list[str]()
    undeclarable = list[tuple[str, str]]()
    for thousands, decimal in readings:
        kind = column.fraction_type(thousands, decimal) if decimal and column.kind is int else ""
        notation = column.notation.with_signs(thousands, decimal) if column.notation and not symbols else None
        if notation and (kind or notation != column.notation):
            hints.append(f"for {_describe_separators(thousands, decimal)}, {column.spelled(notation, kind)}")
        else:
            undeclarable.append((thousands, decimal))
    return "; ".join([*hints, _hint_to_convert_numbers(column, symbols, undeclarable)] if undeclarable else hints)


def _describe_separators(thousands: str, decimal: str) -> str:
    """Describe separators in words, such as "points between thousands and a decimal comma". A decimal point is not mentioned."""
    phrases = [f"{THOUSANDS_SEPARATORS[thousands]} between thousands"] if thousands else []
    return " and ".join(phrases + (["a decimal comma"] if decimal == "," else []))


def _hint_to_convert_numbers(column: MismatchedColumn, symbols: str, readings: list[tuple[str, str]], sign_template: str = "") -> str:
    """Return the advice to convert numbers in the rule, with code for each pair of a thousands and a decimal separator in `readings`.

    Args:
        sign_template: one of the templates in `_NEGATIVE_NOTATIONS`; "" if the numbers have ordinary signs.
    """
    conversions = dict[str, Convert]()
    declared = column.notation or ValueNotation()
    has_separators = bool(declared.thousands) or declared.decimal != "."
    # The declared separators do not apply to a column without a type. But they show which reading the user means.
    readings = [reading for reading in readings if has_separators and declared.with_signs(*reading) == declared] or readings
    for thousands, decimal in readings:
        kind = column.fraction_type(thousands, decimal) if decimal and column.kind is int else _type_name(column.kind)
        description = _describe_separators(thousands, decimal)
        if not description and symbols:
            description = f"numbers with {symbols}"
        elif not description:
            description = "a decimal point" if decimal or not sign_template else "a negative number"
        if not decimal and (thousands == "." or declared.decimal == ","):
            decimal = ","  # A later 1.250 must not pass as a fraction.
        conversions[f"for {description}"] = partial(_number_code, kind, symbols, sign_template, thousands, decimal or ".")
    return column.converted(conversions)


def _number_code(kind: str, symbols: str, sign_template: str, thousands: str, decimal: str, code: str) -> str:
    """Return code such as `float(row.price.strip('$ '))`, given the `code` for a string and the notation of the numbers."""
    if sign_template:
        code = sign_template.format(f"{code}.strip()")
    if symbols:
        code += f".replace({symbols!r}, '').strip()" if sign_template else f".strip({f'{symbols} '!r})"
    if thousands in (",", ".") or decimal == ",":
        # Check the places of the separators before removing them. Otherwise a later 1,25 would become 125.
        grouped = rf"|[1-9]\d?\d?([{thousands}]\d\d\d)+" if thousands else ""
        pattern = rf"[+-]?(\d*{grouped})([{decimal}]\d+)?"
        code = f're.fullmatch(r"{pattern}", {code}{"" if symbols or sign_template else ".strip()"})[0]'
    if thousands:
        code += f".replace({thousands!r}, '')"
    if decimal == ",":
        code += ".replace(',', '.')"
    return f"{kind}({code})"


# -- dates


def _hint_for_date(column: MismatchedColumn, text: str) -> str:
    """Return the hint for a string in a column of dates, datetimes or times."""
    kind = column.kind
    if kind is datetime.date and _is_iso(text):
        return column.declared("datetime")
    if kind is datetime.datetime and _EPOCH_SECONDS.fullmatch(text):
        return column.converted({"for seconds since 1970": "datetime.fromtimestamp(int({}), UTC)".format})
    if kind in _SPREADSHEET_CONVERSIONS and _SPREADSHEET_DAY.fullmatch(text):
        has_times = any("." in sample for sample in column.alike(text))
        return column.converted(
            {"for days as spreadsheets count them": _SPREADSHEET_CONVERSIONS[datetime.datetime if has_times else kind].format}
        )
    if kind is datetime.date and not date_formats(kind, [text]):
        kind = datetime.datetime  # The string may have a time, too.
    # Prefer formats that fit all the samples.
    dates_by_format = date_formats(kind, column.alike(text)) or date_formats(kind, [text])
    if not dates_by_format:
        return f"write it like {_ISO_EXAMPLES[column.kind]}, or {column.without_type}"
    notations = [column.notation and column.notation.with_dates(date_format) for date_format in dates_by_format]
    # The rule must convert the value if the option `dates=` cannot help. That option does not apply to times, JSON or Parquet, and it must
    # not contradict a format that is already declared.
    if kind is datetime.time or not all(notations):
        suffix = {datetime.date: ".date()", datetime.time: ".time()"}.get(kind, "")
        conversions = dict[str, Convert]()
        for date_format in dates_by_format:
            description = f"for {date_format}" if len(dates_by_format) > 1 else ""
            conversions[description] = partial("datetime.strptime({2}, {0!r}){1}".format, date_format, suffix)
        return column.converted(conversions)
    needs_datetime = kind is not column.kind and any(day.time() != datetime.time.min for day in dates_by_format.values())
    new_type = "datetime" if needs_datetime else ""
    hints = [column.spelled(notation, new_type) for notation in notations if notation]
    # A year of two digits is a guess, too: it may be the day, or be in another century.
    if len(hints) == 1 and "%y" not in next(iter(dates_by_format)):
        return hints[0]
    conditions = [f"it is {day.day} {day:%B %Y}" for day in dates_by_format.values()]
    if len(set(conditions)) < len(conditions):  # An example is 01/01/2024.
        conditions = [f"the {'day' if date_format.startswith('%d') else 'month'} comes first" for date_format in dates_by_format]
    return "; ".join(f"if {condition}, {hint}" for condition, hint in zip(conditions, hints, strict=True))


def _is_iso(text: str) -> bool:
    """Return whether a string is a date or datetime in ISO 8601."""
    with suppress(ValueError):
        return bool(parse_iso(datetime.datetime, [text]))
    return False
