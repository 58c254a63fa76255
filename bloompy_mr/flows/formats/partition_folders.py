"""Reads the columns that stand in the names of folders, such as `country=de/`. Hive began this, and Spark, DuckDB and pandas follow it."""

from __future__ import annotations

from typing import Any
from urllib.parse import unquote

from bloompy.schema import Column
from bloompy_mr.errors import InputError
from bloompy_mr.flows.formats.type_conversion import CONVERSION_ERRORS, from_texts, without_none

_NULL = "__HIVE_DEFAULT_PARTITION__"
_NULL_OF_DUCKDB = "NULL"


def folder_columns(path: str) -> dict[str, str]:
    """Return the names and texts of the columns in the folders of a file's path. Of two folders with one name, the inner one counts."""
    pairs = (folder.partition("=") for folder in path.split("/")[:-1])
    return {unquote(name): unquote(text) for name, equals, text in pairs if name and equals}


def folder_value(path: str, column: Column, text: str) -> Any:
    """Convert the text from a folder's name to the type of its column. Raise InputError if it does not fit."""
    kind, is_optional = without_none(column.type)
    if text == _NULL or (is_optional and text == _NULL_OF_DUCKDB):
        return None
    try:
        return from_texts(kind)([text])[0]
    except CONVERSION_ERRORS:
        message = f"{path}: the name of its folder says that {column.name} is {text!r}, but it must be {column.text}"
        raise InputError(message, hint="declare another type, or leave this folder out with a glob") from None
