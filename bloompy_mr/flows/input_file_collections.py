"""Defines data sets, which are read-only collections whose rows come from files. The function `files` declares a data set."""

from __future__ import annotations

import os
from collections.abc import Iterable, Mapping
from itertools import chain
from typing import TYPE_CHECKING, Any

from attrs import evolve

from bloompy.base.source_span import Span
from bloompy.errors import DeclarationError, IllegalOperator, UsageError
from bloompy.language.declarations import Collection, read_schema_argument
from bloompy.language.ir.nodes import Rule
from bloompy.lattices import is_lattice
from bloompy.schema import Column, PlainRow, Schema, schema_of
from bloompy_mr.credentials import FsSecret
from bloompy_mr.data.named_zones import as_instant
from bloompy_mr.data.serialization import are_scalars
from bloompy_mr.flows.formats.file_discovery import DataSetFiles, IsNeeded, find_files
from bloompy_mr.flows.formats.options import FileOptions, format_of, options_of
from bloompy_mr.flows.formats.type_conversion import unreadable_type, without_none
from bloompy_mr.flows.formats.value_notation import notation_of
from bloompy_mr.io.file_systems import FS_SCHEME

if TYPE_CHECKING:
    from typing import Self

    from bloompy.language.declarations import CollectionHost

__all__ = ["DataSet", "DataSetFiles", "files", "found"]


class DataSet(Collection[Any, *tuple[Any, ...]]):
    """A collection whose rows come from files. Rules can read it, but cannot fill it.

    Attributes:
        path: the default path of the files. An instance of the flow can override it.
        options: how the files are parsed.
        may_lack, check_totals: as for `files`.
    """

    path: str
    options: FileOptions
    may_lack: tuple[str, ...] = ()
    check_totals: bool = True

    def __set_name__(self, owner: type, name: str) -> None:
        super().__set_name__(owner, name)
        self._owner = owner

    def bind(self, name: str, port: CollectionHost) -> Self:
        """Bind the collection to an instance. Raise UsageError if the class is not a Flow, because only a Flow reads the files."""
        # Each Flow has `_data_sets`. Importing `Flow` here for `issubclass` would be circular.
        if not hasattr(self._owner, "_data_sets"):
            hint = f"from bloompy_mr import Flow; class {self._owner.__name__}(Flow, records=True)"
            raise UsageError(f"{name} reads files, which only a Flow can do, and {self._owner.__name__} is not a Flow", hint=hint)
        return super().bind(name, port)

    def insert(self, *rows: Any) -> None:
        """Raise UsageError, because the rows of a data set come from its files."""
        raise UsageError(
            f"{self._name} is a data set: its rows come from files", hint=f"pass rows to the flow instead: Flow({self._name}=[…])"
        )

    delete = upsert = insert

    @property
    def data(self) -> tuple[Column, ...]:
        """The declared columns, without the hidden columns for a record's position."""
        return tuple(column for column in self.schema.columns if not column.hidden)


def files(
    path: str | os.PathLike[str],
    schema: Any = "text: str",
    *,
    format: str | None = None,
    header: bool = True,
    encoding: str | None = None,
    errors: str = "strict",
    bad: float = 0,
    multiline: bool = False,
    empty_records: bool | None = None,
    null: str | Iterable[str] = (),
    decimal: str = ".",
    thousands: str = "",
    dates: str | Iterable[str] = (),
    may_lack: str | Iterable[str] = (),
    check_totals: bool = True,
    **dialect: Any,
) -> Any:
    """Declare the files that a `Flow` reads. Rules can read this collection, but not fill it.

        visits = files("visits/*.csv", "user, url, time: int")
        users = files("users.csv", "name -> country")

    The type of a column says what it accepts:

    - Without a type, it takes any text of a CSV file, and any value of other formats. Lists become tuples.
    - `int`, `float` and `Decimal` take `12` and `1.5`, also with spaces around them, but not `12_34`. `int` takes `12.0`, but not `1e3`.
    - `bool` takes true, yes, t and 1, and false, no, f and 0.
    - `date` and `datetime` take ISO 8601, such as 2024-03-31 14:05. In all formats, digits beyond the microsecond are cut off.
    - With `| None`, an empty field, a JSON null and a missing column are None. Some file must have the column: see `may_lack`.
    - `tuple`, `frozenset`, enums, UUIDs and frozen dataclasses take values as JSON writes them, even in a field of a CSV file. For a JSON
      object, declare a dataclass with the fields that you need.

    The name `page_url` also matches "Page URL", and `timestamp` matches "@timestamp". In JSON lines, the first 64 KiB of a file decide how
    it spells a name. A field that first appears later must have exactly the declared name. Half a character, such as a lone escaped
    surrogate, makes a record bad only in a field that is read.

    In all formats, a folder such as `country=de/` gives the files below it the column `country`. Declare it like any other.

    - The value comes from the path under which the file is listed, also through a link. Escapes such as `%2F` are decoded.
      Without a type, the value is a text. `decimal`, `thousands` and `dates` do not apply to it.
    - `country=__HIVE_DEFAULT_PARTITION__` means None. With `| None`, so do `country=NULL` and `country=`. In a column of texts, both are
      texts if it also has a folder with Hive's name; otherwise `NULL` is refused as ambiguous, unless you declare `null="NULL"`.
    - If a file has the column itself, its own values count, and conditions on that column skip no folders. `run()` looks for such columns
      only in the files that it needs, or in one other file if it needs none.
    - In such CSV files, a line of empty fields is a record if all declared columns accept that. With one field, that is an empty line.
    - If CSV files have a title above their header, declare at least one column of that header.

    In CSV files:

    - A line such as `,,` is a record whose values are all missing if DuckDB or pandas wrote it, but an empty row if a spreadsheet did.
      If all declared columns accept an empty field, the run stops at such a line, unless you declare `empty_records`. The same goes for
      an empty line in a file with one column that allows None, and for `"",""` in a file that quotes every field.
      Blank lines and rows of separators that can't be records are skipped.
    - A repeated header, from files that somebody joined, is skipped even if its quotes or case differ. The run stops at one with the names
      in another order, and at one that could be a value of the file's only column.
    - A record of several lines must have quotes only around whole fields, and doubled inside them. So a missing quote stops the run, and
      cannot merge two records.
    - MySQL and Spark write a backslash before a quote inside a field. If that changes a column that a rule reads, the record is bad, unless
      you declare the backslash as `escapechar`.
    - Text after a closing quote, as in `"Lucky" Luke`, makes a record bad if a rule reads that column.
      To keep such quotes, declare `quoting=csv.QUOTE_NONE`.
    - `null`, `decimal`, `thousands` and `dates` apply, as they do to plain lines.

    In Parquet files:

    - A date outside the years 1 to 9999, such as DuckDB's infinity, makes its record bad. A page that fails its checksum stops the run.
    - Rules by columns skip a row group if its statistics show that no row passes their comparisons with constants.

    Args:
        path: a file, a glob, or a directory with its subdirectories, local or `fs://host:port/…`.
        schema: the columns, as text or as a `Row` class. bloompy finds them by name, and ignores other columns.
            With an arrow (`->`), rows have a key, and two different rows with the same key raise a `KeyConflict`.
            Without an arrow, every record is a row, even a duplicate.
            The extra columns `file` and `at` then give each record's path, and the byte where it begins (in Parquet, its row number).
        format: "csv", "tsv", "jsonl", "parquet", "rows" or "lines". By default, the names of the files decide.
        header: whether CSV files begin with the names of the columns. If not, declare all columns in their order.
        encoding: the encoding of files without a byte-order mark, such as "cp1252". The default is UTF-8.
            With an encoding like this one, a file that is really in UTF-8 is refused.
        errors: what to do with invalid bytes: "strict", "replace", "ignore" or "backslashreplace".
        bad: the fraction of records that may be skipped because they do not fit the schema. With 0, the first bad record stops the run.
        multiline: whether quoted fields can contain line breaks. One task then reads the whole file.
        empty_records: whether a CSV line with only empty fields is a record (True) or is skipped (False).
        null: texts that mean a missing value in columns with `| None`, such as "NA" or ("NA", "-").
            In these columns, an empty field always means a missing value.
        decimal: the decimal separator: "." or ",".
        thousands: the thousands separator: ",", ".", " ", "'" or "_". A misplaced separator is an error: 1,25 is not read as 125.
        dates: how `date` and `datetime` columns are written, as in `strptime`: "%d.%m.%Y". If columns differ, give several formats.
            ISO 8601, as in 2024-03-31, needs no format.
        may_lack: the names of columns with `| None` that may be missing from all files. Any other such column is taken for a typo.
        check_totals: whether to refuse CSV or JSON lines with a line of totals. Pass False if it is a record, or your rules leave it out.
        dialect: options of Python's `csv`, such as `delimiter`, `quotechar`, `escapechar` and `quoting`. By default, bloompy finds the
            delimiter itself: a comma, semicolon, tab or bar.

    Raises:
        DeclarationError: an argument is wrong.
        SchemaError: the schema is wrong.
    """
    declared, span = read_schema_argument(schema)
    shown = schema if isinstance(schema, str) else ""
    data_set = DataSet("table", declared if "->" in shown else placed(declared, span), span)
    data_set.path = checked(path, span)
    _check_types(declared, format or format_of(data_set.path), span)
    options = {"format": format, "header": header, "encoding": encoding, "errors": errors, "bad": bad, "multiline": multiline}
    options["empty_records"] = empty_records
    data_set.options = evolve(options_of(options, dialect, span), spelling=notation_of(null, decimal, thousands, dates, span))
    data_set.may_lack = (may_lack,) if isinstance(may_lack, str) else tuple(may_lack)
    if unknown := set(data_set.may_lack) - {column.name for column in declared.columns if without_none(column.type)[1]}:
        raise DeclarationError(f"may_lack names {min(unknown)!r}", span, hint="name only columns that are declared with | None")
    data_set.check_totals = check_totals
    return data_set


def checked(path: Any, span: Span | None = None) -> str:
    """Return a path as a string. Raise DeclarationError if it cannot name a file, as with the URL of a web page."""
    text = os.fspath(path) if isinstance(path, os.PathLike) else path
    if not isinstance(text, str) or not text:
        raise DeclarationError(f"{path!r} is not a path", span, hint='name a file, a directory, or a glob such as "visits/*.csv"')
    scheme, colon, rest = text.partition("://")
    if colon and scheme.isalnum() and not text.startswith(FS_SCHEME):
        hint = (
            f"write {'/' + rest.lstrip('/')}"
            if scheme == "file"
            else "copy the data to a local file, or into a bloompy file system: fs://HOST:PORT/path"
        )
        raise DeclarationError(f"{text!r} is not the path of a file", span, hint=hint)
    return text


def _check_types(schema: Schema, file_format: str | None, span: Span) -> None:
    """Raise DeclarationError if a column cannot be parsed from a file: an address, a lattice, or an unsupported type."""
    for column in schema.columns:
        if column.address or is_lattice(column.type):
            raise DeclarationError(f"a file cannot have the column {column}", span, hint=f'write "{column.name}", or give it a plain type')
    if file_format != "rows" and (problem := unreadable_type(schema.columns)):
        raise DeclarationError(f"a file cannot have {problem}", span, hint="declare a single type, or use a .rows file")


PLACE = (Column("file", str, "str", hidden=True), Column("at", int, "int", hidden=True))
"""The hidden key of a data set without a declared key: the path of a record's file, and the record's position in that file."""


def placed(schema: Schema, span: Span) -> Schema:
    """Return `schema` with the `PLACE` columns added as its key. A schema that has non-key columns is returned unchanged."""
    if not schema.all_key:
        return schema
    data = [evolve(column, key=False) for column in schema.columns]
    # If a declared column is called `file` or `at`, the hidden column is renamed, so that rules cannot refer to it.
    hidden = [evolve(column, name=f"·{column.name}") if column.name in schema.index else column for column in PLACE]
    return schema_of([*data, *hidden], span)


def with_places(data_set: DataSet, rows: Iterable[Any]) -> list[PlainRow]:
    """Validate and return the rows that the user passed instead of files.

    If the data set has the hidden columns `file` and `at`, they are appended to each row.

    Raises:
        RowError: a row does not fit the columns.
    """
    columns = data_set.data
    plain = schema_of(list(columns), data_set.span).check_all(data_set.name, list(rows))
    if not are_scalars(map(type, chain.from_iterable(plain))):
        plain = [tuple(map(as_instant, row)) for row in plain]
    return [(*row, "", i) for i, row in enumerate(plain)] if len(columns) < data_set.schema.width else plain


def check_read_only(rules: Iterable[Rule], data_sets: Mapping[str, DataSet]) -> None:
    """Raise IllegalOperator if a rule fills a data set."""
    for rule in rules:
        if rule.head in data_sets:
            hint = "fill a scratch or an output; to combine data sets, write one statement for each, which fill the same collection"
            raise IllegalOperator(f"{rule.operator} cannot fill the data set {rule.head}, whose rows come from files", rule.span, hint=hint)


def found(
    data_set: DataSet,
    path: str,
    secret: FsSecret,
    split_bytes: int,
    slots: int = 0,
    is_needed: IsNeeded | None = None,
    encoding: str | None = None,
) -> DataSetFiles:
    """Find the files of a data set at `path`, and divide them into splits.

    Args:
        secret: the secret for access to the file systems.
        split_bytes, slots: the approximate maximum size of a split, and how many tasks can run at once (0 if unknown).
        is_needed: chooses the partitions to read. By default, all are read.
        encoding: replaces the encoding that the data set declares. It may include an error handler, as in "utf-8:replace".

    Raises:
        JobError: there is no file at `path`, or a file cannot be read with the data set's options.
    """
    options = evolve(data_set.options, encoding=encoding).parted() if encoding else data_set.options
    return find_files(checked(path), options, data_set.data, secret, split_bytes, slots, is_needed, data_set.may_lack)
