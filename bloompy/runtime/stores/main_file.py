"""The main file of a store: an SQLite database with the rows of all durable tables.

The file has four SQL tables:

- `rows` holds the encoded rows, by table number and key, each with a checksum;
- `collections` and `notes` are the catalog (`migration/catalog.py`);
- `seal` holds checksums of the other three tables, and says which records of the store's log must be replayed after a crash
  (`MainFileChecksum`).

Transactions are rare, because ticks commit to the store's own log. Each transaction ends by updating the seal.
When we open the file, we compare its rows with the seal, to detect pages that are outdated or in the wrong place.

SQLite runs in WAL mode, so it has a write-ahead log too. We call SQLite's log "the WAL", and the store's own log "the log".
We chose WAL mode because opening the file then does not change it, so a store that we reject stays as it is.
In rollback mode, opening the file would apply any rollback journal, before we could check anything.
A journal that belongs to another file would then destroy this one. For example, somebody may restore a backup next to a journal that a
crash has left.

We also detect damage to the WAL. SQLite silently drops everything after a damaged frame of the WAL, so the file returns to an earlier
state. The seal of that state names the first log record that is needed. Recovery replays from there, or reports that records are missing.

SQLite overwrites the rows that it deletes (`secure_delete`), and the file can shrink (`auto_vacuum`).
Neither option changes the format of the file.
"""

from __future__ import annotations

import json
import os
import sqlite3
import sys
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from itertools import islice
from operator import lt
from typing import Any
from zlib import crc32

from msgspec.msgpack import Decoder

from bloompy.base.file_errors import exists
from bloompy.base.os_compat import fdatasync
from bloompy.errors import StoreError
from bloompy.runtime.stores.change_codec import Encoded, Stored, add_later, decoded
from bloompy.runtime.stores.disk_space import free_bytes
from bloompy.runtime.stores.main_file_creation import check_not_empty, create_main_file, has_data
from bloompy.runtime.stores.main_file_seal import MainFileChecksum
from bloompy.runtime.stores.page_gap_erasure import PageGaps
from bloompy.runtime.stores.store_lock import StoreLock
from bloompy.runtime.stores.write_ahead_log import Mark, new_id
from bloompy.runtime.transports.value_codec import ENCODER

RESTORE_HINT = "restore the file from a backup, or start with a new store"
"""The advice for a damaged store."""
BAD_COPY_HINT = f"{RESTORE_HINT}; while a node uses a store, only `bloompy store backup` makes a copy that is whole"
"""The advice for damage that may come from copying the files of a running node."""

_APPLICATION = 0x626C6F6F  # "bloo", in the header of the file
FORMAT = 5
"""The format that this version writes. The file has it as `user_version`. `MainFile.upgrade` converts earlier formats."""
_SEAL = "CREATE TABLE seal (data BLOB NOT NULL, checksum INTEGER NOT NULL)"
"""The table `seal` has exactly one row."""
_NOTES = "CREATE TABLE IF NOT EXISTS notes (name TEXT PRIMARY KEY, value TEXT NOT NULL) WITHOUT ROWID"
_DELETE = "DELETE FROM rows WHERE collection = ? AND key = ? AND left_out(collection, checksum, length(row))"
_PUT = (
    "INSERT INTO rows VALUES (?, ?, ?, ?) ON CONFLICT (collection, key) DO UPDATE SET row = excluded.row, checksum = excluded.checksum "
    "WHERE left_out(rows.collection, rows.checksum, length(rows.row))"
)
"""`_DELETE` and `_PUT` call the SQL function `left_out`, which removes the old row's checksum from the seal.

See `MainFile._on_row_removed`.
"""

_ROW_BY_ROW = Decoder(list[tuple[int, bytes, bytes | None]])
"""Decodes a transaction of format 2: a list of (table number, key, row), with None as the row of a deleted key."""

_WAL_BYTES = 8 * 2**20
"""The WAL shrinks to this size after a large transaction. Usually it is half as large."""
_REWRITTEN_BYTES = 2**20
"""`make_wal_durable` writes this many bytes at a time."""
_MAX_PAGES = 2**32 - 2
"""The largest page count that SQLite allows."""
# The file shrinks only if its unused pages exceed both this count and this fraction. A smaller number of pages will soon be filled by new
# rows.
_SPARE_PAGES = 256
_SPARE_FRACTION = 0.1


class UnreadablePage(sqlite3.DatabaseError):
    """SQLite's own check of the file has failed. Like SQLite's error for a malformed file, this may also stand for a failed read."""

    sqlite_errorcode = sqlite3.SQLITE_CORRUPT


class MainFile:
    """An open main file. The constructor creates the file if necessary, and locks it.

    Call `prepare` first. Make all changes inside a `transaction`. End with `close`, or with `leave` if the file must stay unchanged.

    Args:
        name: the real path of the file.
        path: the path as the user gave it, for messages.

    Attributes:
        lock: makes this object the only owner of the file.
        connection: the connection to SQLite.
        seal: the checksums of the file, and the numbers of the log records that recovery must replay. `prepare` loads the seal.
        format: the format that the file had when it was opened.

    Raises:
        StoreError: if the file is damaged, or is the database of another application.
        sqlite3.Error, OSError: if the file cannot be opened.
    """

    def __init__(self, name: str, path: str) -> None:
        self.name = name
        self.path = path
        self.seal = MainFileChecksum((new_id(), 0, 0))
        self.format = FORMAT
        self._checked_rows: dict[int, Stored] = {}  # the rows that `check_rows` has read, by table number; a transaction clears this cache
        self._removed_bytes = 0  # the size of the rows that the current `place` has deleted or overwritten
        self._gaps: PageGaps | None = None  # created by the first `erase_gaps`
        if not exists(name):
            create_main_file(name, _new_tables())
        # Check this before connecting: SQLite would delete the WAL of an empty file.
        check_not_empty(path, os.path.getsize(name))
        self.lock = StoreLock(name, path)
        try:
            self._has_inherited_wal = has_data(f"{name}-wal")  # true until `make_wal_durable` has succeeded
            self.connection = self.lock.connect()
        except BaseException:
            self.lock.release()
            raise
        self.connection.create_function("left_out", 3, self._on_row_removed)
        try:
            self._configure()
        except BaseException:
            self.leave()
            raise

    def prepare(self) -> None:
        """Check the format and the structure of the file, and load the seal. This changes nothing in the file.

        Raises:
            StoreError: if the file is damaged, or a later version of bloompy wrote it.
            UnreadablePage: if SQLite can't make sense of a page, or can't read it.
        """
        self.format = self._known_format()
        [(verdict,)] = self.all("PRAGMA quick_check(1)")
        if verdict != "ok":
            raise UnreadablePage(verdict)
        if self.format == FORMAT:
            self.seal = self._stored_seal()

    def make_wal_durable(self) -> None:
        """If an earlier user of the file has left a WAL, write the same bytes to it again, and fsync it.

        The last fsync of that WAL may have failed. The kernel then still shows its last transaction, but will never write it to the disk.
        SQLite takes this transaction for committed. If it began to copy those pages into the main file, a crash would leave a damaged file.

        Raises:
            OSError: if the disk fails, or has no room.
        """
        if not self._has_inherited_wal:
            return
        with open(f"{self.name}-wal", "r+b") as wal:
            while data := wal.read(_REWRITTEN_BYTES):
                wal.seek(-len(data), os.SEEK_CUR)
                wal.write(data)
            wal.flush()
            fdatasync(wal.fileno())
        self._has_inherited_wal = False

    def truncate_wal(self) -> None:
        """Copy all pages from SQLite's WAL into the main file, and truncate the WAL."""
        self.make_wal_durable()
        self.connection.execute("PRAGMA wal_checkpoint(TRUNCATE)")

    def checkpoint(self) -> None:
        """Copy all pages from SQLite's WAL into the main file. The WAL keeps its disk space for the next transactions."""
        self.make_wal_durable()
        self.connection.execute("PRAGMA wal_checkpoint(RESTART)")

    @contextmanager
    def transaction(self) -> Iterator[None]:
        """Run the block as one transaction, which also stores the seal. After an error, the file and the seal are as they were."""
        self.make_wal_durable()
        seal_before = self.seal.encoded()
        self._checked_rows = {}
        try:
            self.connection.execute("BEGIN IMMEDIATE")
            yield
            # The seal commits together with the rows. So after a crash it still matches them, and says which log records have not been
            # applied yet.
            self.seal.register = self._catalog_checksum()
            data = self.seal.encoded()
            self.connection.execute("UPDATE seal SET data = ?, checksum = ? WHERE data != ?", (data, crc32(data), data))
            self.connection.execute("COMMIT")
        except BaseException:
            self.seal = MainFileChecksum.read(seal_before)
            self.connection.rollback()
            if self._gaps is not None:
                self._gaps.rewind()
            raise
        if self._gaps is not None:
            self._gaps.note_changes()

    def put(self, changes: Encoded, log: Mark) -> None:
        """Apply the changes, and record in the seal which log records are still needed. Both happen in one transaction."""
        with self.transaction():
            self.place(changes)
            self.seal.log = log

    def put_last(self, changes: Encoded, log: Mark) -> None:
        """Do a last `put` before the file is closed, and leave SQLite's WAL empty."""
        # This commit needs its own fsync, too. If only the fsync in `truncate_wal` failed, SQLite would retry it when the file is closed.
        # The retry could succeed without writing anything, and SQLite would copy pages that are not durable into the main file.
        self.put(changes, log)
        self.truncate_wal()

    def place(self, changes: Encoded, max_removed_bytes: int = sys.maxsize) -> Encoded:
        """Apply changes to the rows, inside the caller's transaction. Deletions come first.

        Args:
            changes: the new row, or None for a deletion, by table number and key.
            max_removed_bytes: stop once the deleted and replaced rows add up to this size.
                SQLite overwrites those rows, which takes time and space in the WAL.

        Returns:
            the changes that were not applied because of that limit.
        """
        self._removed_bytes = 0
        deletions = [table_and_key for table_and_key, row in changes.items() if row is None]
        deleted_count = self._execute_until_limit(_DELETE, deletions, max_removed_bytes)
        # Rows are written in key order, because neighbouring keys share pages. A checksum covers the key and the row.
        rows = sorted([(number, key, row, crc32(row, crc32(key))) for (number, key), row in changes.items() if row is not None])
        put_count = self._execute_until_limit(_PUT, rows, max_removed_bytes)
        for number, _, _, checksum in rows[:put_count]:
            self.seal.add(number, checksum)
        return {(number, key): row for number, key, row, _ in rows[put_count:]} | dict.fromkeys(deletions[deleted_count:])

    def _execute_until_limit(self, statement: str, rows: list[Any], max_removed_bytes: int) -> int:
        """Execute a statement for each row, until `max_removed_bytes` of old rows were removed. Return how many rows were done."""
        done = 0

        # SQLite takes one row at a time from this generator, so `_removed_bytes` is up to date at each check.
        def rows_within_limit() -> Iterator[Any]:
            nonlocal done
            for row in rows:
                if self._removed_bytes >= max_removed_bytes:
                    return
                done += 1
                yield row

        self.connection.executemany(statement, rows_within_limit())
        return done

    def _on_row_removed(self, number: int, checksum: int, size_bytes: int) -> bool:
        """Count a row that is deleted or replaced, and remove it from the seal.

        SQL calls this method under the name `left_out`. It returns True, because the call is part of a WHERE clause.
        """
        self._removed_bytes += size_bytes
        return self.seal.remove(number, checksum)

    # -- room

    def limit_growth(self, spared_bytes: int) -> None:
        """Make later transactions fail if their new pages would leave less than `spared_bytes` free on the disk.

        New pages need space twice: in SQLite's WAL, and in the main file. If there were space only for the copy in the WAL, SQLite could
        never empty the WAL. Then no later transaction would have room, not even one that deletes rows.
        """
        max_file_bytes = os.path.getsize(self.name) + max(0, free_bytes(self.name) - spared_bytes) // 2
        self.number(f"PRAGMA max_page_count = {min(max_file_bytes // self._page_bytes, _MAX_PAGES)}")

    def unused_bytes(self) -> int:
        """Return the total size of the pages that hold no rows."""
        return self.number("PRAGMA freelist_count") * self._page_bytes

    def shrink(self, max_pages: int) -> bool:
        """Remove up to `max_pages` unused pages if the file has many, and return whether it did.

        The disk gets their space back after `truncate_wal`.
        """
        unused = self.number("PRAGMA freelist_count")
        if unused <= max(_SPARE_PAGES, _SPARE_FRACTION * self.number("PRAGMA page_count")) or not self.number("PRAGMA auto_vacuum"):
            return False
        with self.transaction():
            # One page per statement: Python's sqlite3 would end a larger `incremental_vacuum` after its first page.
            for _ in range(min(unused, max_pages)):
                self.all("PRAGMA incremental_vacuum(1)")
        return True

    def rebuild_once(self) -> None:
        """Rewrite a file that was created without `auto_vacuum`, if the disk has room.

        Earlier versions created such files. They cannot shrink, and still hold the bytes of deleted rows.
        """
        if not self.number("PRAGMA auto_vacuum") and free_bytes(self.name) > 2 * os.path.getsize(self.name):
            self.connection.execute("PRAGMA auto_vacuum = INCREMENTAL")
            # VACUUM is a transaction, so a crash leaves either the old contents or the new.
            self.connection.execute("VACUUM")

    def erase_gaps(self, max_pages: int) -> bool:
        """Overwrite stale copies of rows in up to `max_pages` pages, and return whether more pages are left.

        Call `truncate_wal` first. `page_gap_erasure.py` explains where the copies come from.
        """
        if self._gaps is None:
            self._gaps = PageGaps(self.name, self._page_bytes)
        has_more = self._gaps.erase(max_pages)
        # Drop SQLite's page cache. A cached page still has the stale copies, and SQLite would write them back.
        self.connection.execute("PRAGMA shrink_memory")
        return has_more

    # -- reading

    def rows(self, number: int) -> Stored:
        """Return all rows of table `number`, in key order.

        Raises:
            StoreError: if a row has a wrong checksum, or the rows do not match the seal.
        """
        if number in self._checked_rows:
            return self._checked_rows.pop(number)
        stored: Stored = self.all("SELECT key, row, checksum FROM rows WHERE collection = ? ORDER BY key", number)
        keys, rows, checksums = zip(*stored, strict=True) if stored else ((), (), ())
        if tuple(map(crc32, rows, map(crc32, keys), strict=True)) != checksums:
            raise StoreError(f"{self.path} is damaged: a row of {self._table_name(number)!r} has a wrong checksum", hint=RESTORE_HINT)
        # Keys must strictly ascend. If they do not, a page is in the wrong place.
        if not self.seal.has(number, checksums) or not all(map(lt, keys, islice(keys, 1, None), strict=False)):
            raise StoreError(
                f"{self.path} is damaged: rows of {self._table_name(number)!r} are missing, outdated or misplaced", hint=BAD_COPY_HINT
            )
        return stored

    def check_rows(self) -> None:
        """Read and verify the rows of all tables. Cache them, so that the next call of `rows` for each table need not read again.

        Raises:
            StoreError: if rows are damaged or missing, or belong to no table.
        """
        self._checked_rows = {number: self.rows(number) for number in self._table_numbers()}
        if self.number("SELECT count(*) FROM rows") != sum(map(len, self._checked_rows.values())):
            raise StoreError(f"{self.path} is damaged: it has rows of a table that it does not list", hint=RESTORE_HINT)

    def all(self, query: str, *values: object) -> list[Any]:
        """Run a query, and return all its rows.

        The cursor is always closed. Otherwise a traceback could keep it alive, and the file would stay locked after `close`.
        """
        with closing(self.connection.execute(query, values)) as cursor:
            return cursor.fetchall()

    def number(self, query: str) -> int:
        """Run a query whose result is one number, and return that number."""
        return int(self.all(query)[0][0])

    def _stored_seal(self) -> MainFileChecksum:
        """Read the seal from the file. Raise StoreError if the seal is damaged, or does not match the catalog."""
        [(data, checksum)] = self.all("SELECT data, checksum FROM seal")
        if crc32(data) != checksum:
            raise StoreError(f"{self.path} is damaged: the summary of its rows has a wrong checksum", hint=RESTORE_HINT)
        seal = MainFileChecksum.read(data)
        if seal.register != self._catalog_checksum():
            raise StoreError(f"{self.path} is damaged: its list of tables is old", hint=BAD_COPY_HINT)
        return seal

    def _catalog_checksum(self) -> int:
        """Return the checksum of the catalog: the list of tables, and the notes."""
        return _checksum_of_catalog(self.all("SELECT * FROM collections ORDER BY id"), self.all("SELECT * FROM notes ORDER BY name"))

    def _table_numbers(self) -> set[int]:
        """Return the numbers of all tables in the catalog."""
        return {number for (number,) in self.all("SELECT id FROM collections")}

    def _table_name(self, number: int) -> str:
        """Return the name of table `number`, for messages."""
        return next((name for (name,) in self.all("SELECT name FROM collections WHERE id = ?", number)), f"number {number}")

    # -- closing

    def close(self) -> None:
        """Close the file, and release its lock.

        Raises:
            StoreError: if SQLite cannot close the file.
        """
        try:
            self.make_wal_durable()  # SQLite copies the WAL into the file when it closes it.
        except OSError:
            self.leave()
        else:
            self._disconnect()

    def _disconnect(self) -> None:
        """Close the connection to SQLite, and the other descriptors of the file."""
        try:
            self.connection.close()
        except sqlite3.Error as error:
            raise StoreError(f"{self.path} cannot be closed: {error}") from error
        finally:
            self.lock.release()
            if self._gaps is not None:
                self._gaps.close()

    def leave(self) -> None:
        """Close the file without changing it. A plain `close` makes SQLite copy the WAL into the file, and delete the WAL."""
        keeps_wal = has_data(f"{self.name}-wal")  # An empty one comes from our own opening of the file, and must not stay behind.
        self.connection.setconfig(sqlite3.SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, keeps_wal)
        self._disconnect()

    # -- formats

    def _known_format(self) -> int:
        """Return the format of the file. Raise StoreError if this version cannot read that format."""
        file_format = self.number("PRAGMA user_version")
        if 1 <= file_format <= FORMAT:
            return file_format
        writer = "another version of bloompy"
        # An unknown format may record its version in another way, or not at all.
        with suppress(sqlite3.Error, ValueError):
            [(version,)] = self.all("SELECT value FROM notes WHERE name = 'bloompy'")
            writer = f"bloompy {json.loads(version)}"
        message = f"{self.path} has format {file_format} and was written by {writer}; this version reads formats up to {FORMAT}"
        raise StoreError(message, hint="install that version or a later one; the file stays as it is")

    def upgrade(self) -> Encoded:
        """Convert a file of an earlier format to the current one, inside the caller's transaction.

        A crash before the commit leaves the earlier format, and the next start converts it again.

        Returns:
            the changes that formats 2 and 3 had queued inside the file, oldest first. This method has already applied them.
            Their keys still have the old encoding: see `MainFileChecksum.former`.
        """
        if self.format == FORMAT:
            return {}
        changes = self._queued_changes() if self.format in (2, 3) else {}
        # Format 4 had the store's log already, and recorded the needed log records in a separate table.
        if self.format == 4:
            self.seal.log = self.all("SELECT id, first, last FROM log")[0]
            self.connection.execute("DROP TABLE log")
        # No earlier format has a seal, so compute it from the rows.
        for number, checksum in self.all("SELECT collection, checksum FROM rows"):
            self.seal.add(number, checksum)
        self.place(changes)
        if not self.seal.sums.keys() <= self._table_numbers():
            raise StoreError(f"{self.path} is damaged: it has rows of a table that it does not list", hint=RESTORE_HINT)
        self.connection.execute("DROP TABLE IF EXISTS changes")
        self.connection.execute(_NOTES)
        self.connection.execute(_SEAL)
        # This row is a placeholder. `transaction` fills it in before it commits.
        self.connection.execute("INSERT INTO seal VALUES (x'', 0)")
        self.connection.execute(f"PRAGMA user_version = {FORMAT}")
        self.seal.former = self._table_numbers()
        return changes

    def _queued_changes(self) -> Encoded:
        """Return the changes that wait in the table `changes`, oldest first. Formats 2 and 3 used that table instead of a log file."""
        changes: Encoded = {}
        for data, checksum in self.all("SELECT data, checksum FROM changes ORDER BY no"):
            if crc32(data) != checksum:
                raise StoreError(f"{self.path} is damaged: a transaction has a wrong checksum", hint=RESTORE_HINT)
            if self.format == 3:
                add_later(changes, decoded(data))
            else:
                add_later(changes, {(number, key): row for number, key, row in _ROW_BY_ROW.decode(data)})
        return changes

    # -- opening

    def _configure(self) -> None:
        """Check that the file is a store, and configure SQLite."""
        execute = self.connection.execute
        execute("PRAGMA locking_mode = EXCLUSIVE")  # So the WAL needs no shared memory.
        execute("PRAGMA mmap_size = 0")
        self._check_application()  # this comes first, because the next line can change the file
        self.all("PRAGMA journal_mode = WAL")  # SQLite commits this, and reports a failure, only after the result has been fetched.
        # Each commit must survive a power failure, because the store then overwrites the log records that it has copied.
        execute("PRAGMA synchronous = FULL")
        execute("PRAGMA fullfsync = ON")  # only macOS needs it: see bloompy.base.os_compat
        execute("PRAGMA secure_delete = ON")
        # Temporary files would put rows elsewhere on the disk, and would need more file descriptors.
        execute("PRAGMA temp_store = MEMORY")
        execute(f"PRAGMA journal_size_limit = {_WAL_BYTES}")
        self._page_bytes = self.number("PRAGMA page_size")
        # This opens the WAL, and fails at once if the file cannot be written.
        execute("BEGIN EXCLUSIVE")
        # A commit could change a damaged file before we have checked it: SQLite corrects a wrong size in the header when a write begins.
        execute("ROLLBACK")

    def _check_application(self) -> None:
        """Raise StoreError if the file is the database of another application, or has no tables."""
        application = self.number("PRAGMA application_id")
        tables = self._first_table_names()
        if application != _APPLICATION and (application or tables):
            message = f"{self.path} is a database of another program, with the tables {', '.join(tables) or '(none)'}"
            raise StoreError(message, hint="choose another path for the node's store")
        check_not_empty(self.path, len(tables))

    def _first_table_names(self) -> list[str]:
        """Return the names of up to five SQL tables or indexes of the file, which is enough for a message."""
        return [name for (name,) in self.all("SELECT name FROM sqlite_master ORDER BY name LIMIT 5")]


def _new_tables() -> tuple[str, ...]:
    """Return the SQL statements that set up a new main file."""
    data = MainFileChecksum((new_id(), 0, 0), register=_checksum_of_catalog([], [])).encoded()
    return (
        _SEAL,
        f"INSERT INTO seal VALUES (x'{data.hex()}', {crc32(data)})",
        _NOTES,
        "CREATE TABLE collections (id INTEGER PRIMARY KEY, name TEXT UNIQUE NOT NULL, schema TEXT NOT NULL)",
        """CREATE TABLE rows (
    collection INTEGER NOT NULL, key BLOB NOT NULL, row BLOB NOT NULL, checksum INTEGER NOT NULL,
    PRIMARY KEY (collection, key)
) WITHOUT ROWID""",
        f"PRAGMA application_id = {_APPLICATION}",
        f"PRAGMA user_version = {FORMAT}",
    )


def _checksum_of_catalog(collections: list[Any], notes: list[Any]) -> int:
    """Return the checksum of the rows of the SQL tables `collections` and `notes`."""
    return crc32(ENCODER.encode((collections, notes)))


def is_locked(error: Exception) -> bool:
    """Return whether an error of SQLite means that another connection has locked the file."""
    return error_code(error) in (sqlite3.SQLITE_BUSY, sqlite3.SQLITE_LOCKED)


def error_code(error: Exception) -> int:
    """Return the primary result code of an error of SQLite, or 0 for any other error."""
    return int(getattr(error, "sqlite_errorcode", 0) or 0) & 0xFF
