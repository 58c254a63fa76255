"""Writes a task's current record to a file, so that the tracker can name the record after a crash.

The note in that file is called a breadcrumb. Writing a breadcrumb can take longer than mapping the record.
So an attempt writes breadcrumbs only in `careful` mode, when it reruns a task after a crash.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from itertools import islice
from typing import Any

from attrs import evolve

from bloompy.base.os_compat import portable_os
from bloompy_mr.io.file_systems import TaskFileSystem
from bloompy_mr.io.line_reader import LineBatch, batches_of, line_number
from bloompy_mr.io.splits import Split

_NOTE_BYTES = 2048
"""The fixed size of a note. Each note is cut or padded to this size, so one write replaces the previous note completely."""


class CrashBreadcrumb:
    """A file that holds only the most recent note."""

    def __init__(self, path: str) -> None:
        self._file = portable_os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600)

    def note(self, text: str) -> None:
        """Overwrite the previous note with `text`."""
        portable_os.pwrite(self._file, text.encode("utf-8", "backslashreplace")[:_NOTE_BYTES].ljust(_NOTE_BYTES, b"\0"), 0)

    def close(self) -> None:
        """Empty the file and close it."""
        os.ftruncate(self._file, 0)
        os.close(self._file)


def records_of(files: TaskFileSystem, split: Split, whole: bool, breadcrumb: CrashBreadcrumb | None) -> Iterator[LineBatch]:
    """Return the split's records in batches. If `whole` is true, each file is one record.

    If `breadcrumb` is given, write each record to that breadcrumb file when the caller reaches the record.
    """
    batches = batches_of(files, split, whole)
    return batches if breadcrumb is None else _with_breadcrumbs(batches, files, whole, breadcrumb)


def _with_breadcrumbs(batches: Iterator[LineBatch], files: TaskFileSystem, whole: bool, breadcrumb: CrashBreadcrumb) -> Iterator[LineBatch]:
    """Yield the batches, wrapped so that iterating over their values writes breadcrumbs.

    Each breadcrumb names a record and its location.
    """
    piece = None  # the part of a file that the previous batch came from
    first_line = 0  # the line number of the batch's first record, or 0 if it is unknown
    for batch in batches:
        if whole:
            places = [f"the text of {batch.piece.path}"]
            yield evolve(batch, values=_BreadcrumbRecords(batch.values, places, breadcrumb))
            continue
        # The key of a line is its byte offset in the file.
        keys = list(islice(batch.keys, len(batch.values)))
        if batch.piece is not piece:
            piece = batch.piece
            first_line = (keys and line_number(files, batch.piece, keys[0])) or 0
        if first_line:
            places = [f"line {first_line + i:,} of {piece.path}" for i in range(len(keys))]
            first_line += len(keys)
        else:
            places = [f"{piece.path}, at byte {key:,}" for key in keys]
        yield evolve(batch, keys=keys, values=_BreadcrumbRecords(batch.values, places, breadcrumb))


class _BreadcrumbRecords(list[Any]):
    """A list of records that writes a breadcrumb for each record during iteration."""

    def __init__(self, values: list[Any], places: list[str], breadcrumb: CrashBreadcrumb) -> None:
        super().__init__(values)
        self._places = places
        self._breadcrumb = breadcrumb

    def __iter__(self) -> Iterator[Any]:
        for value, place in zip(super().__iter__(), self._places, strict=True):
            self._breadcrumb.note(f"record: {value!r:.300} ({place})")
            yield value
