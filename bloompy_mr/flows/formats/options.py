"""Holds and validates the keyword arguments of `files(…)`, and maps file names to formats."""

from __future__ import annotations

import csv
from collections.abc import Mapping
from pathlib import PurePosixPath
from typing import Any

from attrs import evolve, field, frozen

from bloompy.base.human_readable_text import closest
from bloompy.base.source_span import Span
from bloompy.errors import DeclarationError
from bloompy_mr.flows.formats.value_notation import ValueNotation

SUFFIXES = {".csv": "csv", ".tsv": "tsv", ".jsonl": "jsonl", ".ndjson": "jsonl", ".parquet": "parquet", ".rows": "rows"}
FORMATS = ("csv", "tsv", "jsonl", "parquet", "rows", "lines")
PACKINGS = (".gz", ".bz2", ".xz", ".zst")
"""The suffixes of compressed files."""
_CSV_OPTIONS = ("delimiter", "quotechar", "escapechar", "doublequote", "skipinitialspace", "lineterminator", "quoting", "strict")
_OTHER_OPTIONS = ("format", "header", "encoding", "errors", "bad", "multiline", "null", "decimal", "thousands", "dates")
_CHECK_OPTIONS = ("may_lack", "check_totals", "empty_records")
_OPTION_SYNONYMS = {"sep": "delimiter", "separator": "delimiter", "quote": "quotechar", "escape": "escapechar"}
_OPTION_SYNONYMS |= dict.fromkeys(("na_values", "null_values", "nullstr", "nulls", "na"), "null")
_OPTION_SYNONYMS |= dict.fromkeys(("date_format", "dateformat", "parse_dates", "timestampformat"), "dates")
_OPTION_SYNONYMS |= {"decimal_separator": "decimal", "decimal_point": "decimal", "decimal_comma": "decimal"}
"""Names that other tools use for an option, each with bloompy's name. They serve only for the hint "did you mean …?"."""


def format_of(path: str) -> str:
    """Return the format that a file name indicates, such as "csv" for "a.csv.gz"; "" if it indicates none."""
    name = PurePosixPath(path)
    if name.suffix.lower() in PACKINGS:
        name = PurePosixPath(name.stem)
    return SUFFIXES.get(name.suffix.lower(), "")


@frozen
class FileOptions:
    """The keyword arguments of `files`, which say how to read a data set.

    Attributes:
        format: one of `FORMATS`; None to derive the format from the file names.
        header: whether CSV files begin with a header.
        encoding: the encoding of files without a byte-order mark; None for UTF-8.
        errors: how to handle invalid bytes, as in `bytes.decode`.
        bad: the share of records that may be skipped as bad.
        multiline: whether quoted CSV fields may contain line breaks.
        empty_records: whether a CSV line of empty fields is a record; None if the user has not said so.
        spelling: how the files write missing values, numbers and dates.
        dialect: the keyword arguments for Python's `csv.reader`.
    """

    format: str | None = None
    header: bool = True
    encoding: str | None = None
    errors: str = "strict"
    bad: float = 0
    multiline: bool = False
    empty_records: bool | None = None
    spelling: ValueNotation = ValueNotation()
    dialect: Mapping[str, Any] = field(factory=dict)

    def parted(self) -> FileOptions:
        """Return these options, with an encoding such as "utf-8:replace" split into `encoding` and `errors`.

        The command line uses this combined form.
        """
        name, colon, errors = (self.encoding or "").partition(":")
        return evolve(self, encoding=name, errors=errors) if colon else self


def options_of(arguments: Mapping[str, Any], dialect: Mapping[str, Any], span: Span) -> FileOptions:
    """Validate the keyword arguments of `files`, and return them as options.

    Args:
        arguments: the values for the attributes of `FileOptions`, except `dialect`.
        dialect: all other keyword arguments, which must be options of Python's `csv`.
        span: the location of the declaration in the source code, for errors.

    Raises:
        DeclarationError: an option is unknown, or has an invalid value.
    """
    options = FileOptions(**arguments, dialect=_checked_dialect(dialect, span)).parted()
    if options.format is not None and options.format not in FORMATS:
        close = closest(str(options.format), FORMATS)
        hint = f"formats are {', '.join(FORMATS)}" + (f"; did you mean {close}?" if close else "")
        raise DeclarationError(f"format={options.format!r}", span, hint=hint)
    if isinstance(options.bad, bool) or not isinstance(options.bad, int | float) or not 0 <= options.bad < 1:
        raise DeclarationError(f"bad={options.bad!r}", span, hint="give the share of records that may be skipped: bad=0.01 is 1 %")
    for name in ("header", "multiline"):
        if not isinstance(getattr(options, name), bool):
            hint = f"write True or False{'; the schema names the columns' if name == 'header' else ''}"
            raise DeclarationError(f"{name}={getattr(options, name)!r}", span, hint=hint)
    if not isinstance(options.empty_records, bool | None):
        raise DeclarationError(f"empty_records={options.empty_records!r}", span, hint="write True or False")
    return options


def _checked_dialect(arguments: Mapping[str, Any], span: Span) -> dict[str, Any]:
    """Validate the options for `csv`, and return them. An option `dialect` is replaced by the settings of that dialect."""
    options = dict(arguments)
    try:
        if (name := options.pop("dialect", None)) is not None:
            named = csv.get_dialect(name) if isinstance(name, str) else name
            options = {option: getattr(named, option) for option in _CSV_OPTIONS if hasattr(named, option)} | options
        for option in options:
            if option not in _CSV_OPTIONS:
                suggestion = _OPTION_SYNONYMS.get(option) or closest(option, (*_CSV_OPTIONS, *_OTHER_OPTIONS, *_CHECK_OPTIONS))
                hint = f"did you mean {suggestion}?" if suggestion else f"the options for CSV are {', '.join(_CSV_OPTIONS)}"
                raise DeclarationError(f"files(…) has no argument {option!r}", span, hint=hint)
        csv.reader([], **options)  # This makes `csv` validate the values.
    except (csv.Error, TypeError, ValueError) as error:
        raise DeclarationError(f"these options for CSV are not valid: {error}", span, hint="use those of Python's csv module") from None
    if options.get("quoting", 0) not in (csv.QUOTE_MINIMAL, csv.QUOTE_ALL, csv.QUOTE_NONE):
        raise DeclarationError("quoting cannot declare types", span, hint="declare them in the schema: user, time: int")
    return options
