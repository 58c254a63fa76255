"""Suggests a declaration for existing files, for the command `bloompy mr columns`. Begin with `infer_schema`.

It reads a sample of the records. From the sample, it infers the names and types of the columns, and the options that `files(…)` needs.
We don't use DuckDB's sniffer, because it found the right types for only one of five ordinary files, and this module for all five.
"""

from __future__ import annotations

import keyword
import os
import unicodedata
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from decimal import Decimal
from functools import partial
from itertools import islice
from pathlib import PurePosixPath
from typing import Any

import msgspec
from attrs import evolve, fields_dict, frozen
from msgspec.structs import replace

from bloompy.base.human_readable_text import printable
from bloompy.base.os_compat.paths import with_slashes
from bloompy.schema import Column
from bloompy_mr.credentials import FsSecret
from bloompy_mr.errors import InputError
from bloompy_mr.flows.formats.csv_layout import column_positions, identifier
from bloompy_mr.flows.formats.csv_reader import CsvReader
from bloompy_mr.flows.formats.csv_sample import CsvSample, closing_remarks, sample_of
from bloompy_mr.flows.formats.file_discovery import DataSetFiles, find_files
from bloompy_mr.flows.formats.jsonl import ONE_OBJECT_PER_LINE_HINT, JsonLinesReader, with_whole_characters
from bloompy_mr.flows.formats.notation_detection import float_changes
from bloompy_mr.flows.formats.options import FileOptions
from bloompy_mr.flows.formats.parquet import ParquetReader
from bloompy_mr.flows.formats.partition_folders import OTHER_NULLS, folder_columns
from bloompy_mr.flows.formats.reader import Bad
from bloompy_mr.flows.formats.text_pieces import PIECE_BYTES, pieces
from bloompy_mr.flows.formats.type_conversion import CONVERSION_ERRORS, freeze, from_texts, from_values
from bloompy_mr.flows.formats.type_inference import TYPES, infer_types, type_of
from bloompy_mr.flows.formats.value_notation import ValueNotation, as_source
from bloompy_mr.io.file_systems import files_of
from bloompy_mr.io.line_reader import END
from bloompy_mr.io.splits import input_errors

_SAMPLE_FIELDS = 500_000
"""The types of the columns are inferred from about this many fields. The files share this number."""
_SAMPLE_JSON_LINES = 50_000
_SAMPLE_FILES = 100
_MAX_REMARKS = 12
"""At most this many comments about single lines are shown."""
_TYPES_BY_NAME: dict[str, Any] = {**TYPES, "": Any, "str": str, "bytes": bytes, "tuple": tuple, "object": object, "Decimal": Decimal}
_PARTIAL_REMARK = "The types fit the first records. Later ones were not examined."
_IMPORTED_NAMES = ("date", "datetime", "files", "interface", "param", "rule", "scratch", "table")
"""A data set with one of these names would hide that name from the rest of the class body."""


@frozen
class InferredSchema:
    """The columns and options that were inferred for some files.

    Attributes:
        columns: the name and the type of each column, as a declaration writes them. The type is "" for an untyped column.
        options: the keyword arguments that `files` needs to read these files.
        left_out: the columns that cannot be declared, each with the reason, such as an unsupported type or an ambiguous name.
        notes: a comment for each column whose values are ambiguous.
        remarks: other comments for the user, such as that a line holds totals.
        repeated_names: the names that several columns of a CSV file have.
    """

    columns: tuple[tuple[str, str], ...]
    options: Mapping[str, Any]
    left_out: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()
    remarks: tuple[str, ...] = ()
    repeated_names: frozenset[str] = frozenset()

    def declaration(self, path: str, reserved: Collection[str] = ()) -> str:
        """Return the source code of a `Flow` class that declares the files at `path`, including its imports.

        Args:
            reserved: the names that the data set must not have, because `Flow` uses them.
        """
        schema = ", ".join(f"{name}: {kind}" if kind else name for name, kind in self.columns)
        arguments = [as_source(path)]
        if schema != "text: str":  # This is the default, for plain lines.
            arguments.append(as_source(schema))
        arguments += [f"{name}={as_source(value)}" for name, value in self.options.items()]
        name = _data_set_name(path)
        attribute = f"{name}_records" if name in reserved or name in _IMPORTED_NAMES else name
        body = [*(f"# {printable(note)}" for note in (*self.remarks, *self.notes)), f"{attribute} = files({', '.join(arguments)})"]
        type_names = {kind.partition(" ")[0] for _, kind in self.columns}
        date_types = sorted(type_names & {"date", "datetime"})
        imports = [f"from datetime import {', '.join(date_types)}"] if date_types else []
        if "Decimal" in type_names:
            imports.append("from decimal import Decimal")
        if imports:
            imports.append("")
        imports.append("from bloompy_mr import Flow, files")
        lines = [*imports, "", f"class {_class_name(name)}(Flow, records=True):", *(f"    {line}" for line in body)]
        return "\n".join(lines)

    def first_error(self, path: str, secret: FsSecret = b"") -> InputError | None:
        """Read the first records of the files with this declaration. Return the error that a run would raise there, if any."""
        try:
            _first_rows(path, self, secret)
        except InputError as error:
            return error
        return None


def infer_schema(path: str, secret: FsSecret = b"", encoding: str | None = None, format: str | None = None) -> InferredSchema:
    """Infer the columns and options of the files at a path from their first records, and from the names of their folders.

    Raises:
        JobError: the path matches no file, a file cannot be read, or none of its columns can be declared.
    """
    schema = _infer_from_records(path, secret, encoding, format)
    with input_errors(path):
        folders = [folder_columns(file.path, file.listed_path) for file in files_of(path, secret).expand(path, as_table=True)]
    columns = list(schema.columns)
    taken = {identifier(name) for name in (*dict(columns), *schema.left_out, *schema.repeated_names)}
    names = list(dict.fromkeys(name for texts in folders for name in texts))
    for name, declared in zip(names, _declarable_names(names), strict=True):
        if declared is not None and identifier(name) not in taken:
            columns.append((declared, _folder_type({texts.get(name) for texts in folders})))
    return evolve(schema, columns=tuple(columns))


def _folder_type(texts: Collection[str | None]) -> str:
    """Return the type to declare for a column whose folders have these texts. None stands for a missing value."""
    filled = [text for text in texts if text is not None and text not in OTHER_NULLS]
    kind = type_of(filled)
    # As numbers, codes such as 007 and versions such as 1.10 would lose a digit.
    if not kind or (kind in ("int", "float") and any(text not in _spellings(kind, text) for text in filled)):
        return "str | None" if None in texts else "str"
    return f"{kind} | None" if len(filled) < len(texts) else kind


def _spellings(kind: str, text: str) -> tuple[str, str]:
    """Return the ways in which programs write the number that a text means."""
    written = str(from_texts(TYPES[kind])([text])[0])
    return written, written.removesuffix(".0")


def _infer_from_records(path: str, secret: FsSecret, encoding: str | None, format: str | None) -> InferredSchema:
    """Infer the options, and the columns that the files hold themselves."""
    options = FileOptions(format=format, encoding=encoding).parted()
    arguments = {name: value for name, value in (("format", format), ("encoding", encoding)) if value}
    data_set = find_files(path, options, (), secret, 1 << 20)
    if not data_set.splits:
        raise InputError(f"{path} is empty", hint="choose a file with records")
    if isinstance(data_set.reader, ParquetReader):
        return _infer_parquet(path, data_set.reader.types(files_of(path, secret), data_set.splits[0].split), secret, arguments)
    lines_by_file = _lines_by_file(path, data_set, secret)
    if isinstance(data_set.reader, CsvReader):
        return _infer_csv(path, lines_by_file, partial(_last_lines, path, data_set, secret), arguments)
    if isinstance(data_set.reader, JsonLinesReader):
        return _infer_json_lines(path, lines_by_file, arguments)
    # The file name indicates no format, so check whether the lines are JSON.
    plain_lines = find_files(path, evolve(options, format="lines"), (), secret, 1 << 20)
    first_file, lines = next(iter(_lines_by_file(path, plain_lines, secret).items()))
    if format is None and (first_line := next(lines, None)) is not None:
        if isinstance(_decode_json(first_line), dict):
            return _infer_json_lines(path, lines_by_file, {"format": "jsonl", **arguments})
        if ".json" in PurePosixPath(first_file.lower()).suffixes:
            raise InputError(f"{path} is JSON, but not one object in each line", hint=ONE_OBJECT_PER_LINE_HINT)
    return InferredSchema((("text", "str"),), arguments)


def _lines_by_file(path: str, data_set: DataSetFiles, secret: FsSecret) -> dict[str, Iterator[str]]:
    """Return the lines of each text file of a data set, by the file's name for messages. A file is opened when its lines are read."""
    files = files_of(path, secret)
    splits = {split.path: replace(split, start=0, length=END) for placed in data_set.splits for split in placed.split.pieces}

    def lines_of(file: str) -> Iterator[str]:
        for piece in pieces(files, splits[file]):
            yield from piece.lines

    return {_shown_name(path, file): lines_of(file) for file in sorted(splits)}


def _shown_name(path: str, file: str) -> str:
    """Return the name of a file for messages. It is relative if the `path` that the user has given is relative."""
    return file if os.path.isabs(path) else file.removeprefix(f"{with_slashes(os.getcwd())}/")


def _last_lines(path: str, data_set: DataSetFiles, secret: FsSecret, name: str) -> list[str]:
    """Return the last lines of the file that messages call `name`. Return none for a compressed file, which allows no seeking."""
    splits = [split for placed in data_set.splits for split in placed.split.pieces if _shown_name(path, split.path) == name]
    if splits[0].form.packing:
        return []
    size_bytes = max(split.start + split.length for split in splits)
    ending = replace(splits[0], start=max(size_bytes - PIECE_BYTES, 0), length=PIECE_BYTES, more=())
    with suppress(InputError):  # Invalid bytes beyond the sample are left for a run to report.
        return [line for piece in pieces(files_of(path, secret), ending) for line in piece.lines]
    return []


def _first_rows(path: str, schema: InferredSchema, secret: FsSecret) -> list[Any]:
    """Read the first records of the files as a run would, with an inferred schema. Raises InputError as a run would."""
    columns = list[Column]()
    for name, text in schema.columns:
        type_name, _, optional = text.partition(" | ")
        kind = _TYPES_BY_NAME[type_name]
        columns.append(Column(name, kind | None if optional else kind, text))
    dialect = dict(schema.options)
    notation = {name: dialect.pop(name) for name in fields_dict(ValueNotation) if name in dialect}
    notation |= {name: (notation[name],) for name in ("null", "dates") if isinstance(notation.get(name), str)}
    arguments = {name: dialect.pop(name) for name in fields_dict(FileOptions) if name in dialect}
    options = FileOptions(**arguments, spelling=ValueNotation(**notation), dialect=dialect).parted()
    data_set = find_files(path, options, columns, secret, 1 << 20)
    files = files_of(path, secret)
    wanted = frozenset(range(len(columns)))
    rows = (row for placed in data_set.splits for batch in data_set.reader.read(files, placed.split, wanted, Bad()) for row in batch.rows)
    return list(islice(rows, _SAMPLE_FIELDS // len(columns)))


def _infer_csv(
    path: str, lines_by_file: Mapping[str, Iterator[str]], last_lines_of: Callable[[str], list[str]], arguments: dict[str, Any]
) -> InferredSchema:
    """Infer the schema of CSV files.

    Args:
        last_lines_of: given a key of `lines_by_file`, returns the last lines of that file.
        arguments: the keyword arguments of `files` that the user has given already.
    """
    samples = list[CsvSample]()
    file_count = min(len(lines_by_file), _SAMPLE_FILES)
    for file, lines in islice(lines_by_file.items(), file_count):
        has_header = samples[0].options.get("header", True) if samples else None
        if sample := sample_of(file, lines, _SAMPLE_FIELDS // file_count, has_header):
            closing = [] if sample.is_whole else closing_remarks(file, last_lines_of(file), sample)
            samples.append(evolve(sample, remarks=[*sample.remarks, *closing]))
    if not samples:
        raise InputError(f"{path} has only empty lines", hint="choose a file with records")

    # Files may spell a name differently. So take the names from the first file that has them, and find them as the reader does.
    names = list[str]()
    left_out = dict[str, None]()
    repeated_names = set[str]()
    for sample in samples:
        known = column_positions(sample.names, [Column(name) for name in names])
        for i, (name, declared) in enumerate(zip(sample.names, _declarable_names(sample.names), strict=True)):
            # A delimiter at the end of each line gives an empty column without a name.
            if i in known or not name.strip() and not any(map(str.strip, sample.columns[i])):
                continue
            if declared is not None:
                names.append(declared)
            elif name.strip():
                left_out[_ambiguous(name)] = None
                repeated_names.add(name.strip())
            else:
                left_out[f"column {i + 1} (it has no name)"] = None
    _check_some_column(path, names, left_out)

    texts_by_name = {name: list[str]() for name in names}
    absent = set[str]()
    for sample in samples:
        arguments = {**arguments, **sample.options}
        for name, position in zip(names, column_positions(sample.names, [Column(name) for name in names]), strict=True):
            if position is None:
                absent.add(name)
            texts_by_name[name] += [""] if position is None else sample.columns[position]
    inferred = infer_types(names, list(texts_by_name.values()), samples[0].delimiter)
    columns = tuple((name, kind or ("str | None" if name in absent else "")) for name, kind in zip(names, inferred.types, strict=True))
    remarks = [*(remark for sample in samples for remark in sample.remarks)][:_MAX_REMARKS] + inferred.remarks
    if absent:
        remarks.append(f"Some files lack {', '.join(sorted(absent))}. Their rows have None there.")
    if len(lines_by_file) > file_count or not all(sample.is_whole for sample in samples):
        remarks.append(_PARTIAL_REMARK)
    return InferredSchema(
        columns,
        options={**arguments, **inferred.notation.given},
        left_out=tuple(left_out),
        notes=tuple(inferred.notes.values()),
        remarks=tuple(remarks),
        repeated_names=frozenset(repeated_names),
    )


def _declarable_names(names: Sequence[str]) -> list[str | None]:
    """Return the name under which a declaration finds each of a file's columns; None for a column that it cannot tell from another.

    The declaration keeps the file's spelling of a name, if that spelling is a valid Python name.
    """
    declared = [name.strip() if _is_python_name(name.strip()) else identifier(name) for name in names]
    positions = column_positions(names, [Column(name) for name in declared])
    return [name if positions[i] == i and _is_python_name(name) else None for i, name in enumerate(declared)]


def _ambiguous(name: str) -> str:
    """Return the name of a column that is left out because of its name, together with that reason."""
    return f"{name.strip()} (several columns have this name; rename them in the file)"


def _check_some_column(path: str, names: Collection[str], left_out: Collection[str]) -> None:
    """Raise InputError if no column can be declared."""
    if not names:
        hint = "give each column its own name in the file; for a JSON object or a struct, declare a frozen dataclass as its type"
        raise InputError(f"{path} has no column that can be declared: it has {printable(', '.join(left_out)) or 'none'}", hint=hint)


def _infer_parquet(path: str, types: Mapping[str, str | None], secret: FsSecret, arguments: dict[str, Any]) -> InferredSchema:
    """Infer the schema of Parquet files from their `types`. Only the rows show which columns have nulls."""
    schema = _schema_from_types(path, types, arguments)
    lenient = evolve(schema, columns=tuple((name, kind and f"{kind} | None") for name, kind in schema.columns))
    try:
        rows = _first_rows(path, lenient, secret)
    except InputError:  # `first_error` reports this to the user.
        return schema
    columns = tuple(lenient.columns[i] if any(row[i] is None for row in rows) else column for i, column in enumerate(schema.columns))
    is_whole = len(rows) < _SAMPLE_FIELDS // len(columns)
    return evolve(schema, columns=columns, remarks=() if is_whole else (_PARTIAL_REMARK,))


def _infer_json_lines(path: str, lines_by_file: Mapping[str, Iterator[str]], arguments: dict[str, Any]) -> InferredSchema:
    """Infer the schema of JSON lines, with a column for every field that occurs. Lines that are not JSON objects are ignored."""
    objects = list[dict[str, Any]]()
    late_names = set[str]()
    file_count = min(len(lines_by_file), _SAMPLE_FILES)
    is_whole = len(lines_by_file) == file_count
    for lines in islice(lines_by_file.values(), file_count):
        early_names = set[str]()
        offset = 0
        for line in islice(lines, _SAMPLE_JSON_LINES // file_count):
            if isinstance(record := _decode_json(line), dict):
                objects.append(record)
                if offset < PIECE_BYTES:
                    early_names.update(record)
                late_names |= record.keys() - early_names
            offset += len(line.encode()) + 1
        is_whole = is_whole and next(lines, None) is None
    if not objects:
        raise InputError(f"no line of {path} is a JSON object", hint=ONE_OBJECT_PER_LINE_HINT)
    types = dict[str, str | None]()
    for name in dict.fromkeys(name for record in objects for name in record):
        kind = _json_type([record.get(name) for record in objects])
        if kind == "" and not all(name in record for record in objects):  # A column without a type must not be missing.
            kind = "object | None"
        # The reader learns how a file spells its names from the first piece. It would read a later "a-b" as None in the column `a_b`.
        types[name] = None if name in late_names and not _is_python_name(name) else kind
    return evolve(_schema_from_types(path, types, arguments), remarks=() if is_whole else (_PARTIAL_REMARK,))


def _decode_json(line: str) -> Any:
    """Decode a line of JSON. Return None if it is not valid."""
    with suppress(msgspec.DecodeError):
        return msgspec.json.decode(with_whole_characters(line))
    return None


def _json_type(values: Sequence[Any]) -> str | None:
    """Return the type to declare for a column with these JSON values.

    The result is "" if the column must stay untyped, and None if it cannot be declared because it contains objects.
    """
    kinds = {type(value) for value in values if value is not None}
    optional = " | None" if None in values else ""
    if kinds == {int, float}:
        return f"{'Decimal' if any(float_changes(str(value)) for value in values) else 'float'}{optional}"
    if len(kinds) != 1:
        return "" if _can_freeze(values) else None
    (kind,) = kinds
    if kind is dict:
        return None
    if kind is str and (text_type := type_of([value for value in values if value is not None])) in ("date", "datetime"):
        with suppress(*CONVERSION_ERRORS):  # `type_of` uses the parser for CSV, which accepts more dates than the one for JSON.
            from_values(TYPES[text_type] | None)(values)
            return f"{text_type}{optional}"
    if not _can_freeze(values):
        return None
    return ("tuple" if kind is list else kind.__name__) + optional


def _can_freeze(values: Sequence[Any]) -> bool:
    """Return whether a row can hold these JSON values. It cannot hold an object, not even inside a list."""
    with suppress(TypeError):
        freeze(list(values))
        return True
    return False


def _schema_from_types(path: str, types: Mapping[str, str | None], arguments: Mapping[str, Any]) -> InferredSchema:
    """Build a schema from the type of each field.

    Leave out a field if its type is None, or if a declaration cannot tell its name from that of another field.
    """
    columns = list[tuple[str, str]]()
    left_out = list[str]()
    for (name, kind), declared in zip(types.items(), _declarable_names(list(types)), strict=True):
        if kind is None:
            left_out.append(name)
        elif declared is None:
            left_out.append(_ambiguous(name))
        else:
            columns.append((declared, kind))
    _check_some_column(path, [name for name, _ in columns], left_out)
    return InferredSchema(tuple(columns), arguments, tuple(left_out))


def _is_python_name(name: str) -> bool:
    return name.isidentifier() and not keyword.iskeyword(name) and unicodedata.is_normalized("NFKC", name)


def _data_set_name(path: str) -> str:
    """Return a name for the data set at a path: the name of its file, or of the last directory before a glob."""
    parts = [part for part in PurePosixPath(path).parts if not set("*?[") & set(part)] or ["rows"]
    name = identifier(parts[-1].partition(".")[0])
    return f"data{name}" if name.startswith("_") else name


def _class_name(name: str) -> str:
    """Return a class name for a data set: "page_visits" becomes "PageVisits"."""
    class_name = "".join(part[:1].upper() + part[1:] for part in name.split("_"))
    return class_name if _is_python_name(class_name) and class_name not in ("Flow", "Decimal") else "Rows"
