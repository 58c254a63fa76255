"""Reads the columns that stand in the names of folders, such as `country=de/`. Hive began this, and Spark, DuckDB and pandas follow it."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from functools import cache
from typing import Any
from urllib.parse import unquote

from attrs import frozen

from bloompy.schema import Column
from bloompy_mr.errors import InputError
from bloompy_mr.flows.formats.csv_layout import column_positions
from bloompy_mr.flows.formats.type_conversion import CONVERSION_ERRORS, TEXTUAL, from_texts, without_none
from bloompy_mr.io.input_listing import ListedFile, is_partition

_HIVE_NULL = "__HIVE_DEFAULT_PARTITION__"
AMBIGUOUS_NULL = "NULL"
OTHER_NULLS = (AMBIGUOUS_NULL, "")
"""Some programs name the folder of missing values like this, as DuckDB 1 does. For others, these are ordinary texts."""

type Partition = Mapping[int, str | None]
"""The texts that the folders of a file give to columns, by the position of the column. None stands for a missing value."""


@frozen
class TableFile:
    """A file of a data set.

    Attributes:
        path: the path under which readers open the file.
        listed_path: the path under which the listing has found it.
        partition: what its folders say about the declared columns.
    """

    path: str
    listed_path: str
    partition: Partition


def folder_columns(*paths: str) -> dict[str, str | None]:
    """Return the names and texts of the columns in the folders of a file's paths. Of two folders with one name, the later one counts."""
    pairs = (folder.split("=", 1) for path in paths for folder in path.split("/")[:-1] if is_partition(folder))
    # DuckDB escapes a character of Hive's name if it means the text, so the comparison comes before `unquote`.
    return {unquote(name): None if text == _HIVE_NULL else unquote(text) for name, text in pairs}


def table_files(listed: Iterable[ListedFile], columns: Sequence[Column], nulls: Sequence[str] = ()) -> list[TableFile]:
    """Return the listed files with their partitions. A file occurs several times only if links put it into different partitions.

    `nulls` are the texts that the user has declared to mean a missing value.
    """
    positions_among = cache(lambda names: column_positions(names, columns))
    listings_by_path = defaultdict[str, list[TableFile]](list)
    for file in listed:
        # The target of a link counts where the listed path says nothing, as with a link from `latest` to `day=31`.
        folders = folder_columns(file.path, file.listed_path)
        texts = list(folders.values())
        partition = {i: texts[position] for i, position in enumerate(positions_among(tuple(folders))) if position is not None}
        listings_by_path[file.path].append(TableFile(file.path, file.listed_path, partition))
    files = [file for listings in listings_by_path.values() for file in _distinct_listings(listings)]
    for position, column in enumerate(columns):
        files = _with_other_nulls(files, position, column, nulls)
    return files


def _distinct_listings(listings: Sequence[TableFile]) -> list[TableFile]:
    """Return those listings of one file that say something about its partition that no other one says."""
    distinct = list[TableFile]()
    for file in sorted(listings, key=lambda file: -len(file.partition)):
        if not any(file.partition.items() <= other.partition.items() for other in distinct):
            distinct.append(file)
    if len(distinct) == 1:
        return distinct
    # The path is part of the key of a record, so each listing needs its own.
    return [TableFile(file.listed_path, file.listed_path, file.partition) for file in distinct]


def _with_other_nulls(files: list[TableFile], position: int, column: Column, nulls: Sequence[str]) -> list[TableFile]:
    """Return the files with None in the place of each of `OTHER_NULLS` that means a missing value in this column."""
    kind, is_optional = without_none(column.type)
    if not is_optional:
        return files
    if kind in TEXTUAL:
        if any(file.partition.get(position, "") is None for file in files):  # The writer calls missing values as Hive does.
            return files
        ambiguous = next((file for file in files if file.partition.get(position) == AMBIGUOUS_NULL), None)
        if ambiguous and AMBIGUOUS_NULL not in nulls:
            message = f"{ambiguous.listed_path}: the name of its folder may say that {column.name} is missing, or is the text 'NULL'"
            raise InputError(message, hint='if it is missing, declare null="NULL"; otherwise declare the column without | None')
    return [
        TableFile(file.path, file.listed_path, {**file.partition, position: None}) if file.partition.get(position) in OTHER_NULLS else file
        for file in files
    ]


def allows_none(column: Column) -> bool:
    """Return whether a column can take its value from the folder of missing values."""
    kind, is_optional = without_none(column.type)
    return is_optional or kind in (Any, object)


def folder_value(path: str, column: Column, text: str | None) -> Any:
    """Convert the text from a folder's name to the type of its column. Raise InputError if it does not fit."""
    if text is None:
        return None
    kind, _ = without_none(column.type)
    try:
        return from_texts(kind)([text])[0]
    except CONVERSION_ERRORS:
        message = f"{path}: the name of its folder says that {column.name} is {text!r}, but it must be {column.text}"
        remedy = f'declare it "{column.name}: {column.text} | None"' if text in OTHER_NULLS else "declare another type"
        raise InputError(message, hint=f"{remedy}, or leave this folder out with a glob") from None
