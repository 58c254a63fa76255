"""Opens the main file of a store, and replays the log that a crash has left.

Nothing is committed until the main file and the log have passed all checks, so a damaged store stays as it is.
Recovery may itself crash at any step. The log is removed last, so the next start can repeat the recovery.
"""

from __future__ import annotations

import errno
import os
import sqlite3
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress

from msgspec import Raw

from bloompy.base.file_errors import exists, naming_file
from bloompy.errors import StoreError
from bloompy.runtime.stores.change_codec import Encoded, add_later, decoded
from bloompy.runtime.stores.main_file import BAD_COPY_HINT, FORMAT, MainFile, error_code
from bloompy.runtime.stores.main_file_creation import has_data
from bloompy.runtime.stores.write_ahead_log import Mark, read, read_log_ids

_READ_BYTES = 2**20

type TakeOver = Callable[[MainFile, Encoded], object]
"""A callback that adapts the main file to a program, inside the transaction of the recovery.

It gets the file and the changes that were replayed, oldest first.
"""


def open_file(name: str, path: str, take_over: TakeOver = lambda main, recovered: None) -> MainFile:
    """Open or create the main file of a store, replay its log, and remove the log.

    Args:
        name: the real path of the main file.
        path: the path as the user gave it, for messages.
        take_over: makes further changes in the same transaction as the replay.

    Raises:
        StoreError: if the store is damaged, or belongs to another program.
        sqlite3.Error, OSError: if the store cannot be opened.
    """
    log = f"{name}-log"
    # No crash leaves a log without a main file, so somebody has removed that file. A new, empty store would hide the loss.
    if not exists(name) and (read_log_ids(log) or has_data(f"{name}-wal")):
        raise StoreError(f"{name} is missing, but its log is there", hint=KEEP_TOGETHER_HINT)
    with _prepared(name, path) as main:
        main.limit_growth(0)
        # A crash before this commit changes nothing. The commit also records in the file's seal (`main_file_seal.py`) that the log is no
        # longer needed. So after a crash between the commit and the `unlink`, the next start only removes the log.
        with main.transaction():
            take_over(main, _replay_log(main, log))
            main.check_rows()
        # Move the rows out of SQLite's WAL before the log is removed, so that the WAL is never their only copy.
        main.truncate_wal()
        if exists(log):
            os.unlink(log)
    return main


def open_without_writing(name: str, path: str) -> tuple[MainFile, Mark | None, Encoded]:
    """Open the main file of a store without writing to it, because the disk is full. If a crash has left a log, read it and keep it.

    Returns:
        the main file, the log's `Mark`, and the changes in the log, oldest first. The mark says which records are needed.
        It is None if the log is not needed.

    Raises:
        StoreError: if the store is damaged, or is the database of another application.
        sqlite3.Error, OSError: if the store cannot be opened.
    """
    log = f"{name}-log"
    with _prepared(name, path) as main:
        changes: Encoded = {}
        # An earlier format must be upgraded, which needs a write. The caller sees the format, and gives up.
        if main.format != FORMAT:
            return main, None, changes
        log_id, ticks = _ticks_to_replay(main, log)
        for tick in ticks:
            add_later(changes, decoded(tick))
        main.check_rows()
        if not log_id and exists(log):
            main.make_wal_durable()  # The seal that makes the log needless may be only in the WAL.
            os.unlink(log)
    _, first_needed, last_durable = main.seal.log
    mark = (log_id, first_needed, last_durable) if log_id else None
    return main, mark, changes


@contextmanager
def _prepared(name: str, path: str) -> Iterator[MainFile]:
    """Open and check a main file. It stays open after the block, unless that fails, in which case the file is left as it is."""
    try:
        with ExitStack() as on_error:
            main = MainFile(name, path)
            on_error.callback(main.leave)
            main.prepare()
            yield main
            on_error.pop_all()
    except sqlite3.DatabaseError as error:
        if error_code(error) != sqlite3.SQLITE_CORRUPT:
            raise
        # SQLite says "malformed" also if a read has failed with EIO. Users replace a damaged store, so we must be sure of the damage.
        _read_through(name)
        if _is_intact(name, path):
            raise OSError(errno.EIO, "SQLite failed to read a page of the file, which is intact at the second try") from error
        raise StoreError(f"{path} is damaged: {error}", hint=BAD_COPY_HINT) from error


def _read_through(name: str) -> None:
    """Read a main file and its WAL to their ends, so that a bad sector raises an OSError."""
    for path in (name, f"{name}-wal"):
        with naming_file(path), suppress(FileNotFoundError), open(path, "rb") as file:
            while file.read(_READ_BYTES):
                pass


def _is_intact(name: str, path: str) -> bool:
    """Return whether SQLite can read all of a main file."""
    try:
        with ExitStack() as stack:
            main = MainFile(name, path)
            stack.callback(main.leave)
            main.prepare()
            main.all("SELECT sum(length(key) + length(row)) FROM rows")
    except sqlite3.DatabaseError as error:
        if error_code(error) != sqlite3.SQLITE_CORRUPT:
            raise
        return False
    return True


def _replay_log(main: MainFile, log_path: str) -> Encoded:
    """Upgrade the format and replay the log, inside the caller's transaction. Return the recovered changes, oldest first."""
    changes = main.upgrade()
    log_id, ticks = _ticks_to_replay(main, log_path)
    for tick in ticks:
        add_later(changes, decoded(tick))
    if log_id:
        # The main file may already have some of these changes. Applying them again is harmless: each sets or deletes a whole row.
        main.place(changes)
        main.seal.log = log_id, 0, 0  # no record of this log is needed any more
    return changes


def _ticks_to_replay(main: MainFile, log_path: str) -> tuple[bytes, Iterable[Raw]]:
    """Return the id of the log and the ticks that must be replayed from it. Return (b"", ()) if the main file needs no log.

    Raises:
        StoreError: if a needed log is missing, or the log does not belong to this main file.
    """
    expected_id, first_needed, last_durable = main.seal.log
    log_id, previous_id = read_log_ids(log_path) or (b"", b"")
    # Reject a missing or different log if there are records to replay. With nothing to replay, the log may be missing, or may be the
    # successor of the expected log.
    if log_id != expected_id and (first_needed or log_id and previous_id != expected_id):
        message = f"{log_path} is missing, or it is the log of another store or another time: the last writes are lost"
        raise StoreError(message, hint=KEEP_TOGETHER_HINT)
    # The second condition covers a crash after a new log was created, but before the main file recorded its id.
    if first_needed or previous_id == expected_id:
        return log_id, read(log_path, (log_id, first_needed, last_durable))
    return b"", ()


KEEP_TOGETHER_HINT = "copy, move and restore a store and its log together; while a node uses them, use `bloompy store backup`"
"""The advice for a main file and a log that do not match."""
