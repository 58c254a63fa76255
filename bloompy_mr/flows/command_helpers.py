"""Helpers for the command `bloompy mr flow`: they build a flow from command-line arguments, and format its results."""

from __future__ import annotations

import ast
import heapq
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from datetime import date, time
from decimal import Decimal
from itertools import islice
from typing import Any

import click

from bloompy.base.human_readable_text import closest, counted, printable
from bloompy.base.markup.value_format import cut, display_width, one_line, value_text
from bloompy.commands.program_loader import load_class
from bloompy.errors import BloomError
from bloompy.language.declarations import Collection, Param
from bloompy.language.declarations.python_operations import rows_in
from bloompy.program import machine_of
from bloompy_mr.data.key_order import place
from bloompy_mr.errors import JobError
from bloompy_mr.flows.flow import Flow
from bloompy_mr.flows.input_file_collections import DataSet
from bloompy_mr.io.file_systems import FS_SCHEME
from bloompy_mr.jobs.failure_messages import reason
from bloompy_mr.text.encodings import parse_encoding

SHOWN_ROWS = 20
"""The number of rows that are printed for each output."""
_CELL_COLUMNS = 1000
"""Cells are cut off at this width."""
_ALIGNED_COLUMNS = 40
"""Cells are padded to at most this width."""
_AS_IN_FILES = str, date, time, Decimal
"""Values of these types are printed with `str`, as they would appear in a file."""


def flow_of(target: str, assignments: Sequence[str], encoding: str | None = None) -> tuple[Flow, list[str]]:
    """Create the flow that a command line describes. Return it with the names of the collections to print.

    The collections to print are the outputs that are not written to files. If the flow has no outputs, its tables are printed instead.

    Args:
        target: module:Class or file.py:Class.
        assignments: `NAME=VALUE` arguments, with paths for data sets and outputs, and values for params.
        encoding: the value of --encoding, which applies to all data sets.

    Raises:
        JobError: the class is not a Flow, or an assignment is wrong. The errors of `load_class` are passed on too.
    """
    cls = load_class(target)
    if not issubclass(cls, Flow):
        raise JobError(f"{target} is not a Flow", hint="declare the class as class Name(Flow, records=True), with Flow from bloompy_mr")
    values = dict[str, Any]()
    kinds = _kinds(cls)
    for assignment in assignments:
        name, equals, value = assignment.partition("=")
        if not equals:
            hint = "put quotes around a glob, so that the shell does not expand it: visits='2026/*.csv'"
            raise JobError(f"{assignment!r} is not of the form NAME=VALUE", hint=hint)
        if name not in kinds:
            close = closest(name, kinds)
            raise JobError(f"{cls.__name__} has no {name!r}{f'; did you mean {close}?' if close else ''}", hint=f"it has {_listed(kinds)}")
        if name in values:
            raise JobError(f"{name} is given twice", hint="to read several files, use a glob or a directory")
        declared = cls._declared[name]
        values[name] = _value(value, declared.default) if isinstance(declared, Param) else value
    outputs = [name for name, kind in kinds.items() if kind == "output"] or [name for name, kind in kinds.items() if kind == "table"]
    flow = cls(**values)
    if encoding is not None:
        _check_encoding(cls, encoding)
        flow._encoding = encoding
    return flow, [name for name in outputs if name not in values]


def _check_encoding(cls: type[Flow], encoding: str) -> None:
    """Raise JobError if a data set declares another encoding, because reading its files in this one could garble them silently."""
    wanted = parse_encoding(encoding).name
    for name, data_set in cls._data_sets.items():
        declared = data_set.options.encoding
        # The option may add the byte order that a declared "utf-16" lacks.
        if declared and parse_encoding(declared).name not in (wanted, wanted.removesuffix("-le").removesuffix("-be")):
            hint = f'leave out --encoding, and write encoding="{encoding}" in the files(…) of each data set that needs it'
            raise JobError(f"--encoding {encoding} applies to all data sets, but {name} is declared as {declared}", hint=hint)


def _kinds(cls: type[Flow]) -> dict[str, str]:
    """Return the names that a command line can assign, each with its kind: "data set", "param", "output" or "table"."""
    kinds = {}
    for name, declaration in cls._declared.items():
        if isinstance(declaration, DataSet):
            kinds[name] = "data set"
        elif isinstance(declaration, Param):
            kinds[name] = "param"
        elif isinstance(declaration, Collection) and declaration.kind in ("output", "table"):
            kinds[name] = declaration.kind
    return kinds


def _listed(kinds: Mapping[str, str]) -> str:
    """List names by kind for an error message, as in "data sets a, b; param n"."""
    by_kind: dict[str, list[str]] = {}
    for name, kind in kinds.items():
        by_kind.setdefault(kind, []).append(name)
    return "; ".join(f"{kind}{'s' if names[1:] else ''} {', '.join(names)}" for kind, names in by_kind.items())


def _value(text: str, default: Any) -> Any:
    """Parse the value of a param as a Python literal. Keep the text if the default is a string, or if the text is not a literal."""
    if not isinstance(default, str):
        with suppress(ValueError, SyntaxError):
            return ast.literal_eval(text.capitalize() if isinstance(default, bool) else text)
    return text


def is_in_file_system(flow: Flow, assignments: Sequence[str]) -> bool:
    """Return whether a declared or assigned path of the flow is an `fs://` path."""
    declared = [declaration.path for declaration in type(flow)._declared.values() if isinstance(declaration, DataSet)]
    return any(path.startswith(FS_SCHEME) for path in (*declared, *(assignment.partition("=")[2] for assignment in assignments)))


@contextmanager
def concise_user_errors() -> Iterator[None]:
    """Report an exception from the user's code in the same form as the error of a failed job.

    The report shows only the user's lines of the traceback, and the row that caused the error.
    """
    try:
        yield
    except BloomError, OSError:
        raise
    except Exception as error:
        raise click.ClickException(printable(reason(error), "\n\t")) from None


def shown(flow: Flow, name: str) -> Iterator[str]:
    """Yield the lines that display an output. They show the rows with the smallest keys, or the first rows if the output holds records."""
    collection = machine_of(flow).program.by_name[name]
    rows = [*rows_in(getattr(flow, name))] if collection.lattice else getattr(flow, name)
    key_of = collection.schema.key_of
    plain = map(tuple, rows)
    first_rows = (
        [*islice(plain, SHOWN_ROWS)] if collection.records else heapq.nsmallest(SHOWN_ROWS, plain, key=lambda row: place(key_of(row)))
    )
    yield f"{name}: {counted(len(rows), 'row')}"
    if first_rows:
        lines = [collection.schema.names, *(tuple(map(_text, row)) for row in first_rows)]
        widths = [min(max(map(display_width, column)), _ALIGNED_COLUMNS) for column in zip(*lines, strict=True)]
        for line in lines:
            yield "  " + "  ".join(cell + " " * (width - display_width(cell)) for cell, width in zip(line, widths, strict=True)).rstrip()
    if len(rows) > SHOWN_ROWS:
        yield f"  … {counted(len(rows) - SHOWN_ROWS, 'more row')}; to get all, write them to a file: {name}={name}.csv"


def summary(flow: Flow) -> str:
    """Return the closing message of a run: its jobs and duration, the files that it wrote, and any advice."""
    written = "".join(f"; {target.name} in {target.path}" for target in flow._targets)
    assert flow._ran is not None
    return "\n".join(map(one_line, [f"{flow.explain().summary}{written}", *flow._ran.advice]))


def _text(value: object) -> str:
    text = one_line(str(value)) if isinstance(value, _AS_IN_FILES) else value_text(value)
    return cut(text, _CELL_COLUMNS)


def rows_as_dicts(flow: Flow, name: str) -> list[dict[str, Any]]:
    """Return the rows of an output as dicts, for printing as JSON."""
    names = machine_of(flow).program.by_name[name].schema.names
    return [dict(zip(names, row, strict=True)) for row in rows_in(getattr(flow, name))]
