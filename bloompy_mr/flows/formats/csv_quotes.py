"""Checks the quotes of CSV records more strictly than Python's `csv` does.

`csv` accepts a quote anywhere. So if a closing quote is missing, it takes the next opening quote for the end of the field, even if that
quote belongs to a later record. A *well-quoted* record has quotes only around whole fields, and doubled or escaped inside them.
Such a record has no spare quote, so a single missing quote never gives a well-quoted record.
"""

from __future__ import annotations

import csv
import re
from collections.abc import Mapping
from functools import cache
from typing import Any

BACKSLASH = "\\"
ESCAPE_HINT = r'if a backslash escapes quotes, declare escapechar="\\", which also reads \N as N; otherwise correct the quotes'
"""The hint for a record that `escapes_quotes`."""


def quote_of(dialect: Mapping[str, Any]) -> str:
    """Return the quote character, given the keyword arguments for `csv.reader`."""
    return dialect.get("quotechar") or '"'


def ignores_quotes(dialect: Mapping[str, Any]) -> bool:
    """Return whether quotes are ordinary characters in this dialect."""
    return dialect.get("quoting") == csv.QUOTE_NONE or dialect.get("quotechar", '"') is None


def is_well_quoted(record: str, dialect: Mapping[str, Any]) -> bool:
    """Return whether every quote in the text of a record opens a field, closes it, or is doubled or escaped."""
    if ignores_quotes(dialect):
        return True
    return _record_pattern(dialect["delimiter"], quote_of(dialect), dialect.get("escapechar") or "").fullmatch(record) is not None


@cache
def _record_pattern(delimiter: str, quote: str, escape: str) -> re.Pattern[str]:
    """Return the pattern of a well-quoted record. `escape` is "" if the dialect has no escape character."""
    spaces = "" if delimiter == " " else " *+"
    delimiter, quote, escape = map(re.escape, (delimiter, quote, escape))
    escaped = f"|{escape}." if escape else ""
    quoted_field = f"{spaces}{quote}(?:[^{quote}{escape}]++|{quote}{quote}{escaped})*+{quote}{spaces}"
    plain_field = f"(?:[^{delimiter}{quote}{escape}]++{escaped})*+"
    field = f"(?:{quoted_field}|{plain_field})"
    return re.compile(f"{field}(?:{delimiter}{field})*", re.DOTALL)


def fields_with_text_after_quote(record: str, dialect: Mapping[str, Any]) -> list[int]:
    """Return the positions of the fields that go on after their closing quote, such as `"Lucky" Luke`. `csv` would drop their quotes."""
    if ignores_quotes(dialect) or quote_of(dialect) not in record:
        return []
    delimiter, quote, escape = map(re.escape, (dialect["delimiter"], quote_of(dialect), dialect.get("escapechar") or ""))
    escaped = f"|{escape}." if escape else ""
    doubled = f"|{quote}{quote}" if dialect.get("doublequote", True) else ""
    spaces = " *+" if dialect.get("skipinitialspace") else ""
    field = f"{spaces}({quote}(?:[^{quote}{escape}]++{doubled}{escaped})*+{quote})?((?:[^{delimiter}{escape}]++{escaped})*+){delimiter}?"
    return [i for i, (quoted, rest) in enumerate(re.findall(field, record, re.DOTALL)) if quoted and rest]


def escapes_quotes(record: str, dialect: Mapping[str, Any]) -> bool:
    """Return whether a record is well-quoted only if a backslash escapes quotes, as in exports of MySQL and Spark.

    Without `escapechar`, `csv` reads such a record without an error, but with other text in its fields.
    """
    if BACKSLASH + quote_of(dialect) not in record or dialect.get("escapechar") or is_well_quoted(record, dialect):
        return False
    return is_well_quoted(record, {**dialect, "escapechar": BACKSLASH})


def has_escaped_quotes(text: str, dialect: Mapping[str, Any]) -> bool:
    """Return whether some line of a text `escapes_quotes`."""
    # Searching for a single character is fastest, and most texts have no backslash.
    if BACKSLASH not in text or BACKSLASH + quote_of(dialect) not in text:
        return False
    return any(escapes_quotes(line.removesuffix("\r"), dialect) for line in text.split("\n"))
