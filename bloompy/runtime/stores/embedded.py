"""`EmbeddedStore` keeps durable tables in an SQLite file, with a write-ahead log in front of it.

A change takes three steps:

1. `write` encodes the changes of a tick, and makes sure that the log has disk space for them.
   So the node learns of a full disk while it can still roll the tick back.
2. `sync` appends all ticks since the last `sync` to the log as one record, and fsyncs it. After this step, the ticks survive a crash.
3. Much later, a checkpoint copies the rows in small batches to the SQLite file, called the main file (`checkpoint.py`).
   By then most rows have been overwritten or deleted, and need no copying.

Checkpoints work on *generations*, which are runs of consecutive log records. New records join the younger generation,
while the older generation is copied. `close` copies all rows and removes the log. After a crash, the next `open` does that.

When the disk is full, the store has a *shortage*. By default, only ticks that delete rows may then commit.
They use the *reserve*: disk space that is allocated in advance at the end of the log.
The shortage ends by itself when the disk has free space again. `upkeep` checks for that, and erases deleted rows (`secure_erase.py`).

`sync` runs in the node's own thread. The node may send nothing before its tick is durable, so it has nothing else to do meanwhile.
Messages that arrive wait in the sockets, and share the next fsync. A background thread for fsyncs would not clearly help.
If it started each fsync at once, ticks that come a little later would have to wait for the next one.
With such a thread, readers would also see ticks that a crash can still lose.
"""

from __future__ import annotations

import os
import sqlite3
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress

from bloompy.base.file_errors import exists
from bloompy.base.gc_pause import gc_disabled
from bloompy.base.heap_trim import trim_heap
from bloompy.base.os_compat.disks import disk_status
from bloompy.base.resource_errors import described
from bloompy.engine.rows.tick_types import DurableChanges, PlainRow
from bloompy.errors import BloomError, StoreError
from bloompy.runtime.interfaces import StoreFull
from bloompy.runtime.stores.change_codec import ChangeCodec, Encoded
from bloompy.runtime.stores.checkpoint import BATCH_ROWS, ROW_BYTES, Checkpointer
from bloompy.runtime.stores.disk_space import disk_bytes
from bloompy.runtime.stores.durable_table_schemas import ProgramTables
from bloompy.runtime.stores.error_translation import translating_errors
from bloompy.runtime.stores.extension_notes import StoreExtensions
from bloompy.runtime.stores.main_file import MainFile
from bloompy.runtime.stores.members.group_identity import IDENTITY, IDENTITY_SCHEMA, check_single_node
from bloompy.runtime.stores.migration.catalog import StoreCatalog
from bloompy.runtime.stores.migration.table_renames import Notes
from bloompy.runtime.stores.path_checks import check_can_open, checked_path
from bloompy.runtime.stores.recovery import open_file, open_without_writing
from bloompy.runtime.stores.replaced_file_detection import OpenStoreFiles
from bloompy.runtime.stores.secure_erase import BLOCKED_S, Erasure, erase_at_once
from bloompy.runtime.stores.stored_row_decoding import checked_rows
from bloompy.runtime.stores.write_ahead_log import RECORD_BYTES, ResumedLog, WriteAheadLog
from bloompy.runtime.transports.row_codec import RowCodec
from bloompy.schema import Schema

_GENERATION_BYTES = 5_000_000
"""A generation of the log ends at about this size. The reserve of the log has the same size."""
_DISK_DIVISOR = 10
"""On a small disk, a generation and the reserve are each limited to the size of the disk divided by this number."""
_BATCH_BYTES = 250_000
"""The interval between checkpoint batches, in bytes appended to the log.

Each batch copies twice this many bytes of the older generation. If those are many rows, the next commits share the work.
"""
_TRIM_BYTES = 8_000_000
"""The heap is trimmed after each this many bytes of the log, because small rows that outlive large buffers would leave it full of holes."""


class _Rejection(BloomError):
    """Carries an error of `accept_rows` as its cause. So the store does not take that error for a sign of damage."""


class EmbeddedStore:
    """A `Store` that keeps durable tables in a file.

        Node(program, store=EmbeddedStore("state.db", adopt=True))

    The file's directory must exist. `""`, `":memory:"` and URIs are errors, since they would keep nothing. A new store is called
    `state.db-begun` until it is complete. Its lock holds even if your process reads the file. A forked child cannot use the store.

    A tick only appends to the log, which has 6 to 20 MB, and more only after very large changes. The store copies the rows to the main
    file in short steps. When it closes, it copies the rest and removes the log. After a crash, the next start copies them.

    Before it changes anything, the store checks each row, table and log record. It notices missing or old rows, misplaced pages, and
    files that were copied at different moments. It also rejects empty files, foreign files and later formats. A write that a power
    failure interrupted is not damage, because nothing that depends on it was sent. The store cannot notice:

    - damage to the very last record of the log, which looks like an unfinished record;
    - a log whose whole end is missing or zero, or that was replaced by an older one, unless rows were copied from it since;
    - a disk that reports an fsync and does not do it;
    - a second node on another machine, if a network file system ignores locks.

    A store notes which class used it last. It seems to belong to another program in two cases:

    - It has rows, but none of the tables that the program declares.
    - The class has another name, and the two share at most half of their tables. The side with fewer tables counts.

    If a table is empty, and a removed table with the same columns has rows, the store refuses to open, because `was=` may be missing.

    Args:
        path: the file of the store. While the store is open, and after a crash, `path-log` and perhaps `path-wal` are beside it.
        adopt: use the store even if it seems to belong to another program. The stored tables are kept.
            You need this option only for the first start.

    Attributes:
        shortage: "" while the store has room, otherwise a text that says what is lacking. During a shortage the store accepts only
            ticks that delete rows. These ticks use its reserve of 5 MB.
        shortage_details: the message of the latest `StoreFull`, with the store's path and the system's reason.
        thrifty: whether all ticks may use the reserve. A node sets this flag if its program limits its own writes during a shortage.
        lends_reserve: whether all ticks may use the reserve, as long as they leave half of it. A node sets this flag for the ticks that
            must precede a delete.
        accept_rows: a function that `open` calls with all rows, after it has converted them and before it commits that. If the function
            raises an error, the files stay as they were. A node sets it. A store on a full disk may not call it.
        converts_tables: whether the latest `open` renames or converts a table.
        earlier_notes: what the store had noted about its program before the latest `open`.
        extensions: the user's classes that extend the server, which `open` checks and notes. The file system's servers set it.

    Raises:
        UsageError: if `path` is not the path of a file.
    """

    # A node calls `open` and `load` once. Then it repeats `write` (once or more) and `sync`, with `upkeep` in between. `close` comes last.

    def __init__(self, path: str | os.PathLike[str], *, adopt: bool = False) -> None:
        self.path = checked_path(path)
        self.thrifty = False
        self.lends_reserve = False
        self.accept_rows: Callable[[dict[str, list[PlainRow]]], None] | None = None
        self.converts_tables = False
        self.earlier_notes: Notes = {}
        self.extensions: StoreExtensions | None = None
        self._adopt = adopt
        self._main: MainFile | None = None  # None while the store is closed
        self._log: WriteAheadLog | None = None  # created by the first write
        self._failure = ""  # the error that has left the files in an unknown state, after which the store rejects further work
        self._codec = ChangeCodec({}, {})
        self._reserve_bytes = 0  # the size of the log's reserve, and also of a generation
        self._reset()

    def _reset(self) -> None:
        """Reset the state that lasts only while the store is open."""
        self.shortage = ""
        self.shortage_details = ""
        self._pending_ticks: list[DurableChanges] = []  # the ticks that wait for `sync`
        self._pending_encoded: list[bytes] = []  # the same ticks, encoded for the log
        self._sync_failed = False  # the last `sync` raised, so these ticks are not durable yet
        self._room_bytes = 0  # how many more bytes surely fit into the log, not counting its reserve; if 0, the next `write` asks the log
        self._rejected_bytes = 0  # the largest write that found no room during this shortage
        self._generation_bytes = 0  # the size of the younger generation at the last `_checkpoint_step`
        self._new_bytes = 0  # the bytes appended since the last `_checkpoint_step`
        self._untrimmed_bytes = 0  # the bytes appended since the heap was last trimmed
        self._owed_bytes = 0  # what the last `_checkpoint_step` has left for the next one
        self._checkpointer: Checkpointer | None = None
        self._erasure: Erasure | None = None
        self._files: OpenStoreFiles | None = None  # notices if somebody removes or replaces a file

    @property
    def size_bytes(self) -> int:
        """The total size of the store's files."""
        size = 0
        for name in (self.path, f"{self.path}-log", f"{self.path}-wal"):
            with suppress(FileNotFoundError):
                size += os.stat(name).st_size
        return size

    @property
    def fault(self) -> str:
        """Why the next write will fail, as far as that shows without writing, or "". A write that fails ends the node."""
        main = self._main
        files = self._files
        if main is None or files is None:
            return ""
        try:
            files.check()
            return "Read-only file system" if disk_status(main.name).is_read_only else ""
        except StoreError, FileNotFoundError:
            return "a file of its store was removed or replaced"
        except OSError as error:
            return str(error.strerror)

    # -- opening

    def open(self, tables: Mapping[str, Schema]) -> None:
        """Open the file or create it, lock it, and compare its tables with those of the program."""
        codecs = {name: RowCodec(name, schema) for name, schema in tables.items()}
        accepted: dict[str, list[PlainRow]] = {}

        def offer_rows(main: MainFile, numbers: Mapping[str, int]) -> None:
            if self.accept_rows is None:
                return
            accepted.update({table: checked_rows(self.path, codecs[table], main.rows(number)) for table, number in numbers.items()})
            try:
                self.accept_rows(dict(accepted))
            except Exception as error:
                raise _Rejection("the node does not accept the rows") from error

        try:
            with self._errors("opened"), gc_disabled():
                check_can_open(self.path)
                name = os.path.realpath(self.path)
                self._reserve_bytes = min(_GENERATION_BYTES, disk_bytes(os.path.dirname(name)) // _DISK_DIVISOR)
                try:
                    main, numbers, unapplied = self._open_and_recover(name, tables, offer_rows)
                except StoreFull as no_room:
                    main, numbers, unapplied = self._open_without_room(name, tables, no_room)
                self._files = OpenStoreFiles(name, f"{name}-wal", *([self._log.name] if self._log else []))
        except BaseException as error:
            self.close()
            if isinstance(error, _Rejection) and (cause := error.__cause__) is not None:
                raise cause from cause.__cause__
            raise
        self._codec = ChangeCodec(codecs, numbers)
        self._failure = ""
        self._checkpointer = Checkpointer(main, codecs, numbers, unapplied)
        if accepted and not unapplied:  # The node will not call `load`, which would do this.
            self._checkpointer.memtable.know(accepted)
        self._erasure = Erasure(main, self._checkpointer)

    def _open_and_recover(
        self, name: str, tables: Mapping[str, Schema], before_commit: Callable[[MainFile, Mapping[str, int]], None]
    ) -> tuple[MainFile, dict[str, int], Encoded]:
        """Open the main file, replay any log that a crash has left, and adapt its tables to the program.

        `before_commit` gets the adapted file and the number of each table. It can undo everything by raising an error.

        Returns:
            the main file, the number of each table in it, and the changes that are still only in the log.
            The last item is always empty, because the replay has applied all changes.
        """
        numbers: dict[str, int] = {}

        def take_over(main: MainFile, recovered: Encoded) -> None:
            self._check_owner(main, tables)
            are_extensions_noted = self.extensions is None or self.extensions.are_noted_in(main)
            catalog = StoreCatalog(main)
            numbers.update(catalog.take_over(tables, self._adopt, recovered))
            if self.extensions is not None and not are_extensions_noted:
                self.extensions.note_in(main, tables)
            self.converts_tables = catalog.converts_tables
            self.earlier_notes = catalog.earlier_notes
            before_commit(main, numbers)

        # The replay and the changes to the tables are one transaction, so a crash cannot leave a table half renamed or half converted.
        with translating_errors(self.path, "opened"):
            self._main = open_file(name, self.path, take_over)
        # A crash may have interrupted an erasure, so erase again. The store works without this step, so a full disk is not an error.
        with suppress(StoreFull), translating_errors(self.path, "opened"):
            self._main.rebuild_once()
            erase_at_once(self._main)
        return self._main, numbers, {}

    def _check_owner(self, main: MainFile, tables: Mapping[str, Schema]) -> None:
        """Raise GroupMismatch if a single node opens the store of a group's member."""
        if isinstance(tables, ProgramTables) and IDENTITY not in tables:
            for (number,) in main.all("SELECT id FROM collections WHERE name = ?", IDENTITY):
                check_single_node(checked_rows(self.path, RowCodec(IDENTITY, IDENTITY_SCHEMA), main.rows(number)), self.path)

    def _open_without_room(self, name: str, tables: Mapping[str, Schema], no_room: StoreFull) -> tuple[MainFile, dict[str, int], Encoded]:
        """Open the store on a full disk, without writing to the main file. If a crash has left changes in the log, they stay there.

        Returns:
            the main file, the number of each table in it, and the changes that are still only in the log.

        Raises:
            StoreFull: the error `no_room`, if the store is new or its tables must change. Both need a write.
        """
        if not exists(name):
            raise no_room
        self._main, mark, unapplied = open_without_writing(name, self.path)
        self._check_owner(self._main, tables)
        numbers = StoreCatalog(self._main).numbers_if_unchanged(tables, self._adopt)
        if numbers is None or not (self.extensions is None or self.extensions.are_noted_in(self._main)):
            raise no_room
        if mark is not None:
            self._log = ResumedLog(f"{name}-log", mark, self._reserve_bytes)
        return self._main, numbers, unapplied

    def load(self) -> dict[str, list[PlainRow]]:
        """Read all rows, by table. Check each against its checksum and schema."""
        # While many rows are loaded, the garbage collector would scan them again and again, and find no garbage.
        with self._errors("read"), gc_disabled():
            _, _, checkpointer = self._opened()
            return checkpointer.rows()

    # -- writing

    def check_values(self, change: DurableChanges) -> None:
        """Raise the error that `write` would raise for a value in these changes, but write nothing."""
        self._codec.encode(change)

    def write(self, change: DurableChanges) -> None:
        """Encode the changes of a tick, and make sure that the log has room for them.

        Raises:
            StoreFull: if the log has no room. Nothing of the tick is written, and the store still works.
        """
        encoded = self._codec.encode(change)
        self._room_bytes -= len(encoded) + RECORD_BYTES
        if self._room_bytes < 0:
            # A tick that deletes rows may use the reserve, because deleting is how a user gets out of a shortage.
            self._make_room(len(encoded), self.thrifty or any(change.deleted.values()))
        self._pending_encoded.append(encoded)
        self._pending_ticks.append(change)

    def sync(self) -> None:
        """Append the changes to the log, and fsync it.

        Raises:
            StoreFull: if the disk has no room, although `write` reserved it. Write nothing more until another `sync` has succeeded.
        """
        log = self._log
        files = self._files
        checkpointer = self._checkpointer
        if log is None or files is None or checkpointer is None or self._failure or self._is_inherited:
            # `_errors` raises if the store has failed, and `_opened` if it is closed. Otherwise there is no log, and nothing to sync.
            with self._errors("written"):
                self._opened()
                return
        try:
            # This is the commit point. A crash during `append` keeps all waiting ticks or none; a crash after it keeps all.
            # The memtable gets the ticks only afterwards, so a checkpoint never copies a change that is not durable.
            record_bytes = log.append(self._pending_encoded)
            row_count = checkpointer.memtable.add(self._pending_ticks)
            commit_bytes = record_bytes + ROW_BYTES * row_count
            self._new_bytes += commit_bytes
            self._pending_ticks = []
            self._pending_encoded = []
            self._sync_failed = False
            if self._new_bytes >= _BATCH_BYTES or self._owed_bytes:
                self._checkpoint_step(log, checkpointer, commit_bytes)
            # An fsync also succeeds on a file that was removed or replaced, but no restart would find those ticks.
            files.check()
        except BaseException:
            self._sync_failed = True
            self._room_bytes = 0
            # `_errors` is entered only after an error, because it would cost each commit some microseconds.
            with self._errors("written"):
                raise

    def _checkpoint_step(self, log: WriteAheadLog, checkpointer: Checkpointer, commit_bytes: int) -> None:
        """Copy a batch of the older generation to the main file, after a commit of `commit_bytes`.

        If nothing is left to copy, and the younger generation is large enough, start a new generation.
        """
        appended, self._new_bytes = self._new_bytes, 0
        owed_bytes, self._owed_bytes = self._owed_bytes + 2 * appended, 0
        self._room_bytes = 0  # the steps below can change how much room the log has
        self._generation_bytes += appended
        self._untrimmed_bytes += appended
        if self._untrimmed_bytes >= _TRIM_BYTES:
            self._untrimmed_bytes = 0
            trim_heap()
        erasing = self._erasure is not None and self._erasure.is_running
        with log.alone() as alone:
            # While a backup runs (`alone` is false), the main file must not change. While deleted rows are being erased, no new generation
            # may start. In both cases the log just grows.
            if not alone or erasing and not checkpointer.has_older:
                return
            if checkpointer.has_older:
                # Copying twice as much as was appended finishes the older generation before the younger is full.
                # A full disk loses nothing here: the changes are durable in the log, and `upkeep` tries again.
                with suppress(StoreFull):
                    # The limit of rows grows with the commit, so the debt cannot grow.
                    batch_rows = max(BATCH_ROWS, 2 * commit_bytes // ROW_BYTES)
                    if checkpointer.place(log, owed_bytes, batch_rows) == batch_rows:
                        self._owed_bytes = max(owed_bytes - batch_rows * ROW_BYTES, 0)
            elif self._generation_bytes > self._reserve_bytes:
                checkpointer.memtable.turn()
                log.turn()
                self._generation_bytes = 0

    # -- room

    def _make_room(self, size_bytes: int, may_use_reserve: bool) -> None:
        """Make room in the log for a tick of `size_bytes`, and for the ticks that already wait for `sync`.

        Raises:
            StoreFull: if the disk has no room, and the reserve is too small or this tick may not use it.
        """
        self._room_bytes = 0
        if self._sync_failed and not self._failure:
            raise StoreError(f"{self.path} failed before, and the last writes are not durable yet", hint="call sync() again first")
        size_bytes += sum(map(len, self._pending_encoded))
        try:
            self._end_shortage(size_bytes)
            return
        except StoreFull:
            self._rejected_bytes = max(self._rejected_bytes, size_bytes)
            if not (may_use_reserve or self.lends_reserve):
                raise
        if not may_use_reserve:
            size_bytes += self._reserve_bytes // 2  # The deletes need this half, and so does the checkpoint that applies them.
        with self._errors("written"):
            self._ensure_log().make_room(size_bytes, with_reserve=True)

    def _end_shortage(self, size_bytes: int) -> None:
        """Make room in the log for `size_bytes` and the whole reserve, and end any shortage. Raise StoreFull if the disk is too full."""
        with self._errors("written"):
            log = self._ensure_log()
            # A shortage ends only with some room to spare. Otherwise it would begin again with the next tick.
            spare_bytes = self._rejected_bytes + self._reserve_bytes // 10 if self.shortage else 0
            log.make_room(max(size_bytes, spare_bytes))
        self.shortage = ""
        self._rejected_bytes = 0
        self._room_bytes = log.room_bytes - size_bytes

    def _ensure_log(self) -> WriteAheadLog:
        """Return the log. The first call creates it, and records its id in the main file."""
        main, files, _ = self._opened()
        recorded_log_id, _, _ = main.seal.log
        if self._log is None:
            # The new log stores the id of its predecessor. If we crash before the main file has the new id, recovery recognises the log by
            # the predecessor's id.
            self._log = WriteAheadLog(f"{main.name}-log", recorded_log_id, main.name, self._reserve_bytes)
            files.add(self._log.name)
        if recorded_log_id != self._log.id:
            # Before the first tick commits, record the log's id in the main file. Recovery can then notice if the log is missing.
            main.put({}, self._log.mark())
            # The id must be in the main file itself, not only in its WAL. Otherwise a copy of the main file alone would look complete.
            main.truncate_wal()
        return self._log

    def upkeep(self) -> float | None:
        """Do one step of background work: erase deleted rows, return space to the disk, and check whether a shortage is over.

        A node calls this method `ERASE_S` seconds after a `sync`, and at once when a shortage begins.
        Never call it between a `write` and its `sync`.

        Returns:
            the seconds until the next call, or None if there is nothing to do before the next `sync`.
        """
        log = self._log
        erasure = self._erasure
        wait_s = None
        if log is not None and erasure is not None and not self._is_inherited:
            # An erasure starts a new generation, and may shorten the log.
            self._room_bytes = self._generation_bytes = 0
            try:
                with translating_errors(self.path, "written"):
                    wait_s = erasure.step(log)
            except StoreFull:
                wait_s = BLOCKED_S
            except BaseException as error:
                self._note_failure(error)
                raise
        if self.shortage:
            with suppress(StoreFull):
                self._end_shortage(0)
        # During a shortage, keep checking for room. But do not delay an erasure that can go on at once, since it frees space.
        return BLOCKED_S if self.shortage and wait_s != 0 else wait_s

    # -- closing

    def close(self) -> None:
        """Write all rows to the main file, and close it. If the disk has no room for them, the log stays, as after a crash."""
        main = self._main
        log = self._log
        checkpointer = self._checkpointer
        if self._is_inherited:
            return
        try:
            # After a failure we write nothing more. The next start then recovers from the log, as after a crash.
            if main is not None and log is not None and checkpointer is not None and self._is_healthy():
                with suppress(StoreFull), self._errors("closed"):
                    checkpointer.place_all(log)
                    # The main file now has all rows, and says so in its seal. The log must go while we hold the lock, because the next
                    # owner makes a log of the same name. After a crash just before this line, the next start removes it.
                    os.unlink(log.name)
                    erase_at_once(main)
        finally:
            self._main = self._log = None
            self._reset()
            if log is not None:
                log.close()
            if main is not None:
                main.close()

    @property
    def _is_inherited(self) -> bool:
        return self._main is not None and self._main.lock.is_inherited

    def _is_healthy(self) -> bool:
        """Return whether the store is open, has no failed write, and still has all its files."""
        try:
            _, files, _ = self._opened()
            files.check()
        except OSError, StoreError:
            return False
        return not (self._failure or self._sync_failed)

    # -- errors

    def _opened(self) -> tuple[MainFile, OpenStoreFiles, Checkpointer]:
        """Return the parts of the open store. Raise StoreError if the store is closed."""
        if self._main is None or self._files is None or self._checkpointer is None:
            raise StoreError(f"{self.path} is not open")
        if self._is_inherited:
            raise StoreError(f"{self.path} belongs to the process that has forked this one", hint="open the store after the fork")
        return self._main, self._files, self._checkpointer

    @contextmanager
    def _errors(self, action: str) -> Iterator[None]:
        """Turn errors in the `with` block into StoreError or StoreFull, and remember a shortage or a failure.

        A store that has failed before raises at once, and does not run the block.

        Args:
            action: what the block does to the store, for messages: "opened", "read", "written" or "closed".
        """
        if self._failure:
            raise StoreError(f"{self.path} failed before, so it takes no more writes: {self._failure}", hint="start the node again")
        try:
            with translating_errors(self.path, action):
                yield
        except StoreFull as no_room:
            self.shortage = no_room.cause
            self.shortage_details = no_room.message
            raise
        except BaseException as error:
            # After a failed write, nobody knows what is on disk. A failed `open` may be retried.
            # An error in reading or closing marks the store as failed only if it came from SQLite or the operating system.
            if action == "written" or (action != "opened" and isinstance(error.__cause__, sqlite3.Error | OSError)):
                self._note_failure(error)
            raise

    def _note_failure(self, error: BaseException) -> None:
        self._failure = error.message if isinstance(error, StoreError) else described(error)
