"""Reading data sets in this process, split after split."""

from __future__ import annotations

import sys
from importlib.util import module_from_spec, spec_from_file_location
from pathlib import Path
from typing import Any

from bloompy_mr import files
from bloompy_mr.flows.formats.reader import Bad
from bloompy_mr.flows.input_file_collections import DataSet, found
from bloompy_mr.flows.output_files import writer_of
from bloompy_mr.io.file_systems import files_of


def rows(
    path: Path | str,
    schema: str = "text: str",
    *,
    wanted: set[str] | None = None,
    split_bytes: int = 1 << 20,
    bad_found: Bad | None = None,
    scope: dict[str, Any] | None = None,
    **options: Any,
) -> list[tuple[Any, ...]]:
    """The rows of files; without their places where `wanted` names none of these.

    Args:
        path, schema, options: as of `files`.
        wanted: the columns that are read; by default all with data.
        split_bytes: how the files are cut.
        bad_found: told of bad records.
        scope: of the types that the schema names.
    """
    return rows_of(declared(path, schema, scope, **options), wanted, split_bytes, bad_found)


def rows_of(data_set: DataSet, wanted: set[str] | None = None, split_bytes: int = 1 << 20, bad_found: Bad | None = None) -> list[tuple[Any, ...]]:
    """The rows of a data set, as `rows` gives them."""
    names = wanted if wanted is not None else {column.name for column in data_set.data}
    positions = frozenset(data_set.schema.index[name] for name in names)
    pieces, bad = found(data_set, data_set.path, b"", split_bytes), bad_found if bad_found is not None else Bad()
    made = []
    for placed in pieces.splits:
        task = Bad()
        for some in pieces.reader.read(files_of(placed.split.path), placed.split, positions, task):
            made += some.rows
        bad.add(task)
    return made


def declared(path: Path | str, schema: str, scope: dict[str, Any] | None = None, **options: Any) -> DataSet:
    """A data set whose schema names types of another module."""
    made: DataSet = eval("files(path, schema, **options)", {**(scope or {}), "files": files}, {"path": path, "schema": schema, "options": options})
    return made


def saved(path: Path, data: str | bytes) -> Path:
    path.write_bytes(data.encode() if isinstance(data, str) else data)
    return path


def written(path: Path, schema: str, given: list[tuple[Any, ...]], scope: dict[str, Any] | None = None, **options: Any) -> Path:
    """A file with an output of these rows."""
    with path.open("wb") as out:
        writer_of(str(path), **options).write(out, declared(path, schema, scope).schema, given)
    return path


def imported(path: Path) -> Any:
    """The module in a file; rules need their source."""
    spec = spec_from_file_location(path.stem, path)
    assert spec is not None
    assert spec.loader is not None
    module = sys.modules[path.stem] = module_from_spec(spec)
    spec.loader.exec_module(module)
    return module
