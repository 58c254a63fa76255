"""Rejects the files of Delta, Iceberg and Hudi tables.

Such a table keeps the files of its old versions, and only its log says which rows count. Reading all files would bring deleted rows back.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from contextlib import suppress

from attrs import frozen

from bloompy_mr.errors import InputError
from bloompy_mr.io.file_systems import FS_SCHEME, TaskFileSystem

DATA_SUFFIXES = (".parquet", ".orc", ".avro")
"""These tables keep their rows only in such files."""


@frozen
class _TableFormat:
    """How to recognise one kind of table.

    Attributes:
        log_folder: the folder with the log, at the top of the table.
        program: a program that can read the table.
        log_file: if other folders may have the same name, a pattern that the name of some file in the log matches.
    """

    description: str
    log_folder: str
    program: str
    log_file: str = ""

    def has_log_in(self, files: TaskFileSystem, folder: str) -> bool:
        log = f"{folder}/{self.log_folder}"
        with suppress(PermissionError):  # A folder above the data set may belong to somebody else.
            return files.exists(log) and (not self.log_file or any(re.fullmatch(self.log_file, name) for name in files.names(log)))
        return False


_FORMATS = (
    _TableFormat("a Delta table", "_delta_log", "deltalake"),
    _TableFormat("an Iceberg table", "metadata", "pyiceberg", r"v?\d+(-.*)?(\.gz)?\.metadata\.json(\.gz)?|version-hint\.text"),
    _TableFormat("a Hudi table", ".hoodie", "Spark"),
)


def check_no_table_log(files: TaskFileSystem, pattern: str, paths: Iterable[str]) -> None:
    """Raise InputError if one of the files at `paths` holds rows of such a table. `pattern` is the path that the user has given."""
    checked = set[tuple[str, _TableFormat]]()
    for parent in dict.fromkeys(path.rpartition("/")[0] for path in paths):
        for folder in _folder_and_parents(parent):
            for table in _FORMATS:
                is_part_of_log = f"{parent}/".startswith(f"{folder}/{table.log_folder}/")
                if is_part_of_log or (folder, table) in checked:
                    continue
                checked.add((folder, table))
                if table.has_log_in(files, folder):
                    cause = f"bloompy does not read its log, {folder}/{table.log_folder}, so deleted and replaced rows would come back"
                    hint = f"export the current rows to plain Parquet files in another folder, for example with {table.program}"
                    raise InputError(f"{pattern} has files of {table.description}: {cause}", hint=hint)


def _folder_and_parents(folder: str) -> Iterator[str]:
    """Yield an absolute path and all folders above it, without a slash at the end."""
    yield folder
    while "/" in folder.removeprefix(FS_SCHEME):
        folder, _, _ = folder.rpartition("/")
        yield folder
