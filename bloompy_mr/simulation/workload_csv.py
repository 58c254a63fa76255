"""Reads the jobs of a simulation from a CSV file.

The module reuses the CSV reader of flows (bloompy's dataflow API), so it also accepts spreadsheet exports.
"""

from __future__ import annotations

import os
from collections.abc import Collection, Mapping
from typing import Any

from attrs import evolve, fields

from bloompy.base.human_readable_text import closest
from bloompy.errors import UsageError
from bloompy.schema import Column, PlainRow
from bloompy_mr.errors import InputError
from bloompy_mr.flows.formats.csv_layout import identifier
from bloompy_mr.flows.formats.csv_reader import CsvReader
from bloompy_mr.flows.formats.file_discovery import find_files
from bloompy_mr.flows.formats.options import FileOptions
from bloompy_mr.flows.formats.reader import Bad, RawRecords, RowShape
from bloompy_mr.flows.formats.schema_inference import infer_schema
from bloompy_mr.flows.formats.type_conversion import RecordProblem
from bloompy_mr.flows.formats.value_notation import ValueNotation
from bloompy_mr.io.file_systems import files_of
from bloompy_mr.simulation.simulation_inputs import SimulatedJob
from bloompy_mr.text.input_warnings import LOG

_COLUMN_NAMES = [attribute.name for attribute in fields(SimulatedJob) if attribute.name != "values"]
_REQUIRED_COLUMNS = ("submit_s", "maps", "map_s")
_TEXT_COLUMNS = ("user", "group")
_NUMBER_COLUMNS = frozenset(_COLUMN_NAMES).difference(_TEXT_COLUMNS)
_TIME_COLUMNS = ("submit_s", "map_s", "reduce_s")
_NUMBER_TYPES = (int, float, int | None, float | None)
_NUMBER = "float | None"
_HEADER_HINT = "begin the file with a line such as submit_s,user,maps,map_s,reduces,reduce_s"


def read_jobs(path: str | os.PathLike[str], encoding: str | None = None, *, values: Mapping[str, Any] = {}) -> list[SimulatedJob]:
    """Read jobs from a CSV file with a header, one job per line.

    For example, the header is `submit_s,user,maps,map_s`, and a job is `0,ann,600,60`.

    The columns are the attributes of `SimulatedJob`; the file must have `submit_s`, `maps` and `map_s`. Other columns are ignored.

    Args:
        path: the file.
        encoding: the encoding of a file without a byte-order mark, such as "cp1252". The default is UTF-8.
        values: further columns, each with its type. Their cells become the `values` of the jobs. An empty cell gives no value.

    Raises:
        InputError: a column is missing, a value is wrong, or the file has no jobs.
    """
    path = os.fspath(path)
    guess = infer_schema(path, encoding=encoding, format="csv")
    value_names = {identifier(name): name for name in values}
    numbers = _NUMBER_COLUMNS.union(column for column, name in value_names.items() if values[name] in _NUMBER_TYPES)
    names = _columns(path, [identifier(name) for name, _ in guess.columns], set(map(identifier, guess.repeated_names)), value_names)
    # `infer_schema` adds a note if the notation of a column's values is ambiguous. We treat a note about a numeric column as an error.
    for note in guess.notes:
        problem = note.partition(". Declare")[0]
        if identifier(problem.partition(":")[0]) in numbers.intersection(names):
            raise InputError(
                f"{path}, column {problem}", hint="write numbers without separators of thousands, and with one or two decimals"
            )
    signs = {name: guess.options[name] for name in ("decimal", "thousands") if name in guess.options}
    multiline = "multiline" in guess.options
    # A job needs at least its number of maps, so a line of empty fields can't be one.
    options = FileOptions("csv", encoding=encoding, multiline=multiline, spelling=ValueNotation(**signs), empty_records=False).parted()
    rows = _rows(path, options, names, numbers)
    jobs = [_job(path, line, dict(zip(names, cells, strict=True)), value_names) for *cells, _, line in rows]
    if not jobs:
        raise InputError(f"{path} has no jobs", hint="add a line for each job below the header")
    return jobs


def _columns(path: str, header: list[str], repeated: set[str], value_names: Collection[str]) -> list[str]:
    """Return the names in `header` that are attributes of `SimulatedJob`, or in `value_names`.

    Raise InputError if a required column is missing. A repeated or misspelled column is an error too, because its values would be lost
    silently.
    """
    known = [*_COLUMN_NAMES, *sorted(value_names)]
    for name in known:
        if name in repeated:
            raise InputError(f"{path} has several columns {name!r}", hint="keep one of them")
    others = [name for name in header if name not in known]
    absent = [name for name in _COLUMN_NAMES if name not in header]
    needed = [*_REQUIRED_COLUMNS, *(("reduces", "reduce_s") if {"reduces", "reduce_s"}.intersection(header) else ())]
    for name in absent:
        if close := closest(name, others):
            raise InputError(f"{path} has no column {name!r}, but {close!r}", hint=f"rename it: to {name}, or to a name unlike that")
        if name in needed:
            raise InputError(
                f"{path} has no column {name!r}", hint=f"add it; or {_HEADER_HINT}" if len(absent) < len(_COLUMN_NAMES) else _HEADER_HINT
            )
    if others:
        LOG.warning("%s: ignoring the columns %s; known are %s", path, ", ".join(others), ", ".join(known))
    return [name for name in header if name in known]


class _LineNumberedShape(RowShape):
    """A `RowShape` that appends the line number to each row, and gives a different hint in errors.

    The usual hints are written for flows. They suggest arguments of the function `files`, which the user of a simulation cannot pass.
    """

    def rows(self, records: RawRecords, path: str, wanted: frozenset[int], bad: Bad) -> list[PlainRow]:
        return super().rows(evolve(records, places=lambda: _lines(records)), path, wanted, bad)

    def refuse(self, records: RawRecords, i: int, path: str, misfit: RecordProblem, bad: Bad) -> None:
        if (text := records.text(i)) is not None:
            hint = "give each line a field for each column, and write counts and seconds as plain numbers, such as 90 or 1.5"
            why = misfit.why.replace(_NUMBER, "a number")
            raise InputError(f"{self.name(path)}, line {records.line(i):,}: {why}: {text!r:.200}", hint=hint)


def _lines(records: RawRecords) -> list[int]:
    """Return the line number of each record."""
    return [records.line(i) for i in range(records.count)]


def _rows(path: str, options: FileOptions, names: list[str], numbers: Collection[str]) -> list[PlainRow]:
    """Read the named columns of the file. The reader appends two extra values to each row. The last value is the line number."""
    columns = [Column(name, float | None, _NUMBER) if name in numbers else Column(name) for name in names]
    source = find_files(path, options, columns, b"", 1 << 40)
    assert isinstance(source.reader, CsvReader)
    shape = source.reader.shape
    reader = evolve(
        source.reader, shape=_LineNumberedShape(shape.columns, below=shape.below, witness=shape.witness, spelling=shape.spelling)
    )
    files = files_of(path, b"")
    wanted = frozenset(range(len(names) + 2))
    return [row for piece in source.splits for batch in reader.read(files, piece.split, wanted, Bad()) for row in batch.rows]


def _job(path: str, line: int, cells: Mapping[str, Any], value_names: Mapping[str, str]) -> SimulatedJob:
    """Build a job from the cells of one line. Raise InputError with the line number if a value is missing or out of range."""
    where = f"{path}, line {line:,}" if line else path
    for name in (*_REQUIRED_COLUMNS, *(("reduce_s",) if cells.get("reduces") else ())):
        if cells[name] is None:
            raise InputError(f"{where}: {name} is empty", hint="give a number")
    typed = {name: _typed(name, cell) for name, cell in cells.items() if cell is not None}
    values = {name: typed[column] for column, name in value_names.items() if typed.get(column, "") != ""}
    try:
        return SimulatedJob(**{name: typed[name] for name in _COLUMN_NAMES if name in typed}, values=values)
    except UsageError as error:
        raise InputError(f"{where}: {error.message}", hint=error.hint) from None


def _typed(name: str, value: Any) -> Any:
    """Convert a cell for its column: strip text, and turn whole floats into ints, except for times."""
    if isinstance(value, str):
        return value.strip()
    return int(value) if name not in _TIME_COLUMNS and value.is_integer() else value
