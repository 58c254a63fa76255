"""Makes consistent copies of a store, even while a node uses it.

A store has a write-ahead log, and an SQLite database called the main file. A backup holds a shared lock on the log.
While that lock is held, the node only appends to the log, and leaves the main file alone. The backup copies the main file first and the log
last. The copy then looks like a store after a crash, and ordinary recovery completes it.

A node that starts or stops does not wait for the lock. The copied files may then not match.
Recovery detects the mismatch from the checksums in the main file, and the backup tries again.
"""

from __future__ import annotations

import json
import os
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from attrs import field, frozen

from bloompy.base.file_errors import is_regular_file, naming_file
from bloompy.base.os_compat import file_locks, portable_os
from bloompy.errors import StoreError, UsageError
from bloompy.runtime.stores.atomic_files import new_file, temporary_directory
from bloompy.runtime.stores.error_translation import translating_errors
from bloompy.runtime.stores.extension_notes import NOTE
from bloompy.runtime.stores.migration.table_renames import note_about
from bloompy.runtime.stores.recovery import open_file
from bloompy.runtime.stores.store_lock import is_in_use

_TRIES = 5
_PAUSE_S = 0.2
_PIECE_BYTES = 2**20
_COPY_NAME = "store"
_SUFFIXES = ("", "-wal", "-log")
"""The suffixes of a store's files, in the order in which they are copied. The log comes last."""


@frozen
class StoreSummary:
    """A description of what a store holds.

    Attributes:
        path: the path of the store.
        rows: the number of rows of each table, including tables that the program no longer declares.
        size_bytes: the size of the store as one file, as it would be after its node has stopped.
        program: the class that opened the store last, or "" if the store does not record it.
        version: the version of bloompy that opened the store last, or "" if the store does not record it.
        extensions: the names of the user's classes without which the store's server does not start. A replica's store lists none.
        columns: for each table, the text of its schema without type aliases, and its columns in the order of a row, if that is recorded.
    """

    path: str
    rows: Mapping[str, int]
    size_bytes: int
    program: str
    version: str
    extensions: tuple[str, ...] = ()
    columns: Mapping[str, tuple[str, Sequence[str]]] = field(factory=dict, repr=False)


def check(path: str | os.PathLike[str]) -> StoreSummary:
    """Verify a store, and return its summary. This works on a copy, so the store stays unchanged and a node may be using it.

    Raises:
        StoreError: if the store is damaged.
    """
    with private_copy(path) as (_, summary):
        return summary


def back_up(path: str | os.PathLike[str], target: str | os.PathLike[str]) -> StoreSummary:
    """Copy a store into one new file, verify the copy, and return its summary. A node may be using the store.

    Args:
        path: the path of the store.
        target: the new file. It appears only when it is complete, and only its owner can read it.

    Raises:
        UsageError: if the target exists already.
        StoreError: if the store is damaged.
    """
    with new_file(Path(target)) as draft:
        return _copy_with_retries(path, draft)


@contextmanager
def private_copy(path: str | os.PathLike[str]) -> Iterator[tuple[Path, StoreSummary]]:
    """Yield the path of a temporary copy of a store, and its summary.

    Opening a store changes its files, so code that only wants to read should open such a copy.

    Raises:
        StoreError: if the store is damaged.
    """
    with temporary_directory("bloompy-") as directory:
        copy = Path(directory) / _COPY_NAME
        summary = _copy_with_retries(path, copy)
        try:
            yield copy, summary
        except StoreError as error:
            # The user knows nothing of the copy, so the message must name the original.
            raise StoreError(error.message.replace(str(copy), summary.path), hint=error.hint) from None


def check_is_unused(path: str | os.PathLike[str]) -> None:
    """Raise StoreError if a node uses the store."""
    name = os.path.realpath(path)
    if is_in_use(name):
        raise StoreError(f"{os.fspath(path)} is in use by another node", hint="stop that node first")


def _copy_with_retries(path: str | os.PathLike[str], copy: Path) -> StoreSummary:
    """Copy a store into the single file `copy`, and return its summary. Retry if a running node may have spoilt the copy."""
    shown_path = os.fspath(path)
    name = os.path.realpath(path)
    if not is_regular_file(name):
        raise UsageError(f"{shown_path} is not the file of a store", hint="name the file that the node was given, such as state.db")
    for tries_left in reversed(range(_TRIES)):
        was_in_use = is_in_use(name)
        try:
            with translating_errors(shown_path, "copied", copy=str(copy)):
                return _copy_once(shown_path, name, copy)
        except StoreError as error:
            # If no node used the store before or after the attempt, the error is real, and a retry would not help.
            if not tries_left or not (was_in_use or is_in_use(name)):
                raise StoreError(error.message.replace(str(copy), name), hint=error.hint) from None
            time.sleep(_PAUSE_S)
    raise AssertionError("the last try returns or raises")


def _copy_once(shown_path: str, name: str, copy: Path) -> StoreSummary:
    """Make one attempt to copy a store into the single file `copy`, and return its summary. `name` is the real path of the store.

    Raises:
        StoreError: if the copied files are damaged or do not match.
    """
    with ExitStack() as stack:
        with translating_errors(shown_path, "read"):
            stack.enter_context(_checkpoints_paused(f"{name}-log"))
        for suffix in _SUFFIXES:
            Path(f"{copy}{suffix}").unlink(missing_ok=True)  # an earlier attempt may have left it
            _copy_file(shown_path, f"{name}{suffix}", f"{copy}{suffix}")
    # This is crash recovery: it replays the copied log, drops a record that was being appended, and verifies all rows.
    main = open_file(str(copy), str(copy))
    try:
        notes = {note: json.loads(value) for note, value in main.all("SELECT name, value FROM notes")}
        tables = main.all("SELECT name, id, schema FROM collections WHERE schema NOT LIKE 'renamed to %' ORDER BY name")
    finally:
        main.close()
    row_counts = {}
    columns = {}
    for table, number, schema in tables:
        row_counts[table], _ = main.seal.sums.get(number, (0, 0))
        columns[table] = note_about(notes, "types", table, schema) or schema, note_about(notes, "order", table, schema) or ()
    # The note lists the class of the program first, and then its base classes.
    program = next(iter(notes.get("program", ())), "")
    version = str(notes.get("bloompy", ""))
    return StoreSummary(shown_path, row_counts, copy.stat().st_size, program, version, tuple(notes.get(NOTE, ())), columns)


def _copy_file(shown_path: str, source: str, target: str) -> None:
    """Copy one file of a store, if it exists. Unlike `shutil.copyfile`, this tells a failed read from a failed write."""
    with ExitStack() as stack:
        with translating_errors(shown_path, "read"):
            try:
                original = stack.enter_context(open(source, "rb"))
            except FileNotFoundError:
                return
        copy = stack.enter_context(open(target, "wb"))
        while True:
            with translating_errors(shown_path, "read"), naming_file(source):
                piece = original.read(_PIECE_BYTES)
            if not piece:
                return
            copy.write(piece)


@contextmanager
def _checkpoints_paused(log: str) -> Iterator[None]:
    """Hold a shared lock on a store's log, so that its node only appends and does no checkpoints.

    If the log does not exist, nothing is locked. Then no node is running, or the node has not written anything yet.
    """
    with ExitStack() as stack:
        with suppress(FileNotFoundError):
            file = stack.enter_context(open(log, "rb", opener=portable_os.open))
            file_locks.lock(file.fileno(), shared=True, wait=True)
        yield
