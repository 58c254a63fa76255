"""The write-ahead log of a store. A commit appends one record to this file and fsyncs it, and writes nothing else.

Checkpoints later copy the changes to the store's SQLite database, the *main file*. The log begins with a header: a magic text, the id of
this log, and the id of the store's previous log. A record has a head and a body. The head holds the id of the log, the number of the
record, and the size and checksum of the body. The body holds the changes of one or more ticks.

We keep this log in front of SQLite, because committing to SQLite alone takes 1.6 times the CPU time, and writes 4 to 7 times the bytes.

**Torn writes and damage.** Each record is durable before the next one is written, so a power failure can tear only the last record.
Recovery drops that record; its ticks were never acknowledged. A bad record that is not the last one means that the disk has damaged it.

**Echoes.** Many small records may share the last sector. If the disk lost that sector, the log would merely look shorter.
So each record is followed by an echo: a copy of its head at the start of the next sector. Later records overwrite the echo.
If the sector is lost, the echo shows recovery that records are missing.

**Reuse of space.** Recovery finds records by searching for the id of the log, so a record may lie anywhere in the file.
New records reuse the space of records that are no longer needed, and the file keeps its length.
That matters for speed: an fsync of a file that has grown also commits the new size, which takes up to ten times as long.

**Full disks.** `make_room` allocates disk space before a tick commits. So the node learns of a full disk while it can still roll the tick
back, and not only at the fsync.
"""

from __future__ import annotations

import errno
import os
import secrets
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from functools import reduce
from struct import Struct
from zlib import crc32

from msgspec import Raw
from msgspec.msgpack import Decoder

from bloompy.base.file_errors import exists
from bloompy.base.os_compat import fdatasync, file_locks, fsync, portable_os
from bloompy.base.os_compat.users import copy_access_rights
from bloompy.errors import StoreError
from bloompy.runtime.stores.disk_space import allocate, free_bytes, write_zeros

LOST_RECORDS_HINT = "restore both files from a backup, or start with a new store"
"""The advice for a log that has lost records."""

_MAGIC = b"bloompy log 1\n\0\0"
"""The file begins with these bytes. The id of the log follows, and then the id of the previous log."""
_ID_BYTES = 8
_FILE_HEADER_BYTES = len(_MAGIC) + 2 * _ID_BYTES
"""The size of the file's header, and so the offset where records can begin."""
_HEAD = Struct(f">{_ID_BYTES}sQQI")
"""The head of a record: the id of the log, the number of the record, the size of the body, and the checksum of the body."""
_HEAD_CHECKSUM = Struct(">I")
"""The checksum of the head, which follows it directly."""
_HEAD_BYTES = _HEAD.size + _HEAD_CHECKSUM.size
_ECHO = 2**64 - 1
"""An echo has this value in place of the size of the body."""
_SECTOR_BYTES = 4096
"""The largest unit that a disk writes or loses as a whole."""
_TAIL_BYTES = _SECTOR_BYTES + _HEAD_BYTES
"""The most bytes that `append` writes after a record: the padding to the next sector, and the echo."""
_ARRAY = Struct(">BI")
"""The header of a MessagePack array: the byte 0xDD, and the length. The body of a record is an array of ticks."""
_TICKS = Decoder(list[Raw])
RECORD_BYTES = _HEAD_BYTES + _ARRAY.size
"""The size of a record without its ticks."""

_STEP_BYTES = 2**20
"""The file grows, shrinks, and is filled with zeros in steps of this size."""
_FIRST_STRETCH_BYTES = 2**16
"""A new log is filled with zeros in smaller steps, beginning with this size."""
_SPARE_BYTES = 16 * 2**20
"""`free` shortens the file if it has more unused room than this."""
_KEPT_RESERVE_DIVISOR = 10
"""`release` always keeps a tenth of the reserve, because ticks that delete rows need that space."""

type _Range = tuple[int, int]
"""A byte range of the file: (begin, end)."""
_EMPTY_RANGE: _Range = (0, 0)

Mark = tuple[bytes, int, int]
"""What the main file records about its log: (log id, first needed record, last durable record).

The first needed record is the first one whose changes the main file may lack. It is 0 if the main file needs no record.
The last durable record is the last one that had been fsynced when the mark was made. Recovery must find at least that one.
"""


class WriteAheadLog:
    """A log that is open for appending. The constructor creates the file, and leaves no file if it fails.

    Records are numbered from 1, and grouped into generations. New records join the current generation. The store repeats this cycle:

    1. `turn` makes the current generation the older one, and starts a new one.
    2. The store copies the changes of the older generation to the main file, together with a `mark`.
    3. `free` lets new records overwrite the older generation.

    Call `make_room` before `append`.

    Args:
        name: the path of the new file.
        previous_id: the id of the store's previous log.
        like: a file whose owner and permissions the log gets.
        reserve_bytes: the space that the log keeps free at its end, for use when the disk is full.

    Attributes:
        id: random bytes that identify this log.
        first: the number of the first record of the current generation.
        next: the number of the next record.
    """

    def __init__(self, name: str, previous_id: bytes, like: str, reserve_bytes: int = 0) -> None:
        status = os.stat(like)
        self._init_state(name, portable_os.open(name, os.O_RDWR | os.O_CREAT | os.O_EXCL, 0o600), new_id(), reserve_bytes)
        try:
            copy_access_rights(status, self._file)
            # A crash before these fsyncs may leave an empty file, which `read_log_ids` treats as no log.
            # The fsync of the directory keeps a power failure from losing the file's name, and with it all records.
            self._write(_MAGIC + self.id + previous_id, 0)
            fdatasync(self._file)
            fsync(os.path.dirname(name))
        except BaseException:
            self.close()
            os.unlink(name)
            raise

    def _init_state(self, name: str, file: int, log_id: bytes, reserve_bytes: int) -> None:
        """Set up the state of a log without records, on the open descriptor `file`."""
        self.name = name
        self.id = log_id
        self.reserve_bytes = reserve_bytes
        self._file = file
        self.first = self.next = 1
        self._first_needed = 1  # the first record whose changes the main file may lack
        self._begin = self._end = _FILE_HEADER_BYTES  # the byte range of the current generation; the next record goes to `_end`
        self._older_range = _EMPTY_RANGE  # the range of the older generation, which must not be overwritten
        self._skipped_range = _EMPTY_RANGE  # the range that the current generation has jumped over, because the older one was there
        self._stale_range = _EMPTY_RANGE  # a range that covers all records of earlier generations that are not erased yet
        self._written_end = _FILE_HEADER_BYTES  # the file has been written up to this offset; the rest is only allocated
        self._length = _FILE_HEADER_BYTES  # the length of the file; disk space is allocated for all of it

    def append(self, ticks: Sequence[bytes]) -> int:
        """Append the encoded ticks as one record, fsync it, and return the size of the record.

        After an error, call this again only with the same ticks. It then rewrites the whole record at the same offset.
        A second fsync alone would not do: it could succeed although the data is lost.
        """
        body = b"".join((_ARRAY.pack(0xDD, len(ticks)), *ticks))
        size = _HEAD_BYTES + len(body)
        # Jump over the older generation if this record would reach it. After a crash, recovery still needs those records.
        older_begin, older_end = self._older_range
        if self._end < older_end and self._end + size + _TAIL_BYTES > older_begin:
            self._skipped_range = (self._end, older_end)
            self._end = older_end
        head = self._head(len(body), crc32(body))
        padding = bytes(-(self._end + size) % _SECTOR_BYTES)
        echo = self._head(_ECHO, 0)
        # A crash before the fsync returns may tear this record. Its checksum then fails, and recovery drops all its ticks.
        self._write(b"".join((head, body, padding, echo)), self._end)
        fdatasync(self._file)
        # The position advances only after the fsync, so a retry writes to the same offset with the same record number.
        self._end += size
        self.next += 1
        return size

    def _head(self, size: int, checksum: int) -> bytes:
        """Return the head of the next record, for a body with this size and checksum."""
        head = _HEAD.pack(self.id, self.next, size, checksum)
        return head + _HEAD_CHECKSUM.pack(crc32(head))

    def _write(self, data: bytes, offset: int) -> None:
        """Write all of `data` at `offset`, without an fsync."""
        # If this write reaches space that was allocated but never written, append a stretch of zeros to it.
        # The next records then overwrite existing blocks. The stretch grows with the log, because many logs stay small.
        if offset + len(data) > self._written_end:
            stretch_bytes = min(_FIRST_STRETCH_BYTES + offset, _STEP_BYTES)
            data += bytes(max(0, min(stretch_bytes, self._length - offset - len(data))))
            self._written_end = offset + len(data)
        written = portable_os.pwrite(self._file, data, offset)
        # A nearly full disk writes only a part, and reports the error only at the next call.
        while written < len(data):
            written += portable_os.pwrite(self._file, data[written:], offset + written)

    # -- generations

    def turn(self) -> None:
        """Start a new generation.

        The current generation becomes the older one. If an older generation has not been freed yet, the two are merged.
        """
        self._older_range = _covering_range(self._older_range, (self._begin, self._end))
        self._stale_range = _covering_range(self._stale_range, self._older_range)
        self._skipped_range = _EMPTY_RANGE
        self._begin = self._end = self._generation_start()
        self.first = self.next

    def _generation_start(self) -> int:
        """Return the offset for a new generation.

        This is the start of the file if there is enough room before the older generation. Otherwise it is the end of the older generation.
        """
        begin, end = self._older_range
        return _FILE_HEADER_BYTES if begin >= _STEP_BYTES else max(end, _FILE_HEADER_BYTES)

    @contextmanager
    def alone(self) -> Iterator[bool]:
        """Try to lock out backups during the `with` block, without waiting. Yield True if that worked, or False if a backup is running.

        A backup holds a shared lock on the log while it copies the files: see `backup.py`.
        """
        try:
            file_locks.lock(self._file)
        except BlockingIOError:
            yield False
            return
        try:
            yield True
        finally:
            file_locks.unlock(self._file)

    def mark(self, over: bool = False) -> Mark:
        """Return the mark that the main file must store with a checkpoint.

        Args:
            over: whether this checkpoint completes the older generation, so that only the current generation is still needed.
        """
        return self.id, self.first if over else self._first_needed, self.next - 1

    def free(self) -> None:
        """Let new records overwrite the older generation, and shorten the file if it has much unused room.

        Call this only after the main file has committed `mark(over=True)`. Otherwise a crash could lose changes that are in neither file.
        """
        self._older_range = _EMPTY_RANGE
        self._first_needed = self.first
        if self.room_bytes > _SPARE_BYTES:
            self._shorten(self.room_bytes - _STEP_BYTES)

    def erase(self) -> None:
        """Overwrite the records of all earlier generations with zeros. Call `free` first.

        If the current generation has no records, also return the unused room to the disk.
        A crash in the middle loses nothing, because recovery needs none of these records.
        """
        if self.first == self.next:
            self._begin = self._end = _FILE_HEADER_BYTES
            self._shorten(self.room_bytes - _STEP_BYTES)
        # The current generation must stay, including the echo of its last record.
        live_end = self._end
        if self.first < self.next:
            live_end += -self._end % _SECTOR_BYTES + _HEAD_BYTES
        # Old records can lie before the current generation, in the range that it jumped over, and after it.
        stale_begin, stale_end = self._stale_range
        for begin, end in ((_FILE_HEADER_BYTES, self._begin), self._skipped_range, (live_end, self._length)):
            write_zeros(self._file, max(begin, stale_begin), min(end, stale_end, self._length))
        fdatasync(self._file)
        self._stale_range = _EMPTY_RANGE

    # -- room

    @property
    def room_bytes(self) -> int:
        """How many bytes of ticks the next record can hold without the reserve. Negative if the reserve is partly used or missing."""
        _, older_end = self._older_range
        return self._length - max(self._end, older_end) - _TAIL_BYTES - RECORD_BYTES - self.reserve_bytes

    def make_room(self, size_bytes: int, *, with_reserve: bool = False) -> None:
        """Lengthen the file, if necessary, so that the next record fits.

        Args:
            size_bytes: the total size of the record's ticks.
            with_reserve: whether the record may use the reserve.

        Raises:
            OSError: if the disk has no room for that.
        """
        missing = size_bytes - self.room_bytes - (self.reserve_bytes if with_reserve else 0)
        if missing <= 0:
            return
        # Normally allocate up to `_STEP_BYTES` more than is missing, so that the next ticks need not allocate.
        growth = missing if with_reserve else missing + min(_STEP_BYTES, self.reserve_bytes)
        # Check the free space first: a failing allocation would take the last free bytes from other writers for a moment.
        if growth > free_bytes(self.name):
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        allocate(self._file, self._length, self._length + growth)
        self._length += growth

    def release(self) -> bool:
        """Shorten the file to give some space back to the disk, even from the reserve. Return False if no space is left to give."""
        size = min(_STEP_BYTES, self.room_bytes + self.reserve_bytes - self.reserve_bytes // _KEPT_RESERVE_DIVISOR)
        self._shorten(size)
        return size > 0

    def _shorten(self, size_bytes: int) -> None:
        """Cut `size_bytes` off the end of the file. Do nothing if that number is not positive."""
        if size_bytes > 0:
            os.ftruncate(self._file, self._length - size_bytes)
            self._length -= size_bytes
            self._written_end = min(self._written_end, self._length)

    def close(self) -> None:
        """Close the file."""
        os.close(self._file)


class ResumedLog(WriteAheadLog):
    """The log that a crash has left, reopened for appending. A store uses it when the disk is too full to replay the log.

    The records that the main file still needs become the older generation.

    Args:
        name: the path of the file, which `read` must have verified.
        mark: the id of the log, and the records that the main file needs.
        reserve_bytes: the space that the log keeps free at its end, for use when the disk is full.
    """

    def __init__(self, name: str, mark: Mark, reserve_bytes: int) -> None:
        with open(name, "rb") as file:
            data = file.read()
        log_id, first_needed, last_durable = mark
        heads = list(_find_heads(data, log_id))
        # The byte range of each needed record whose checksum is right, by record number.
        intact = {
            record: (body_offset - _HEAD_BYTES, body_offset + size)
            for record, body_offset, size, checksum in heads
            if record >= first_needed and size != _ECHO and crc32(memoryview(data)[body_offset : body_offset + size]) == checksum
        }
        self._init_state(name, portable_os.open(name, os.O_RDWR), log_id, reserve_bytes)
        self.first = self.next = max([last_durable, *intact]) + 1
        self._first_needed = max(first_needed, 1)
        self._written_end = self._length = len(data)
        self._stale_range = (_FILE_HEADER_BYTES, len(data))
        self._older_range = reduce(_covering_range, intact.values(), _EMPTY_RANGE)
        self._begin = self._end = self._generation_start()
        try:
            # The crash may have torn the last record. The next record will reuse its number. Erase the torn head and its echo.
            # Otherwise recovery from a second crash could find the torn record instead of the good one.
            for record, body_offset, _, _ in heads:
                if record >= self.next:
                    write_zeros(self._file, body_offset - _HEAD_BYTES, body_offset)
            # After a failed fsync, the last record may be only in the page cache. Write it again, or a power failure could lose it.
            if intact:
                begin, end = intact[self.next - 1]
                self._write(data[begin:end], begin)
            fdatasync(self._file)
        except BaseException:
            self.close()
            raise


def _covering_range(first: _Range, second: _Range) -> _Range:
    """Return the smallest byte range that covers both ranges. An empty range does not count."""
    first_begin, first_end = first
    second_begin, second_end = second
    if first_begin == first_end or second_begin == second_end:
        if first_begin < first_end:
            return first
        return second if second_begin < second_end else _EMPTY_RANGE
    return min(first_begin, second_begin), max(first_end, second_end)


def new_id() -> bytes:
    """Return a random id for a new log."""
    return secrets.token_bytes(_ID_BYTES)


def read(name: str, mark: Mark) -> Iterator[Raw]:
    """Yield the encoded ticks of all records that the main file needs, the oldest first. Skip a last record that a crash has torn.

    Args:
        name: the path of the log.
        mark: the id of the log, and the records that the main file needs.

    Raises:
        StoreError: if a record that was durable is missing or damaged.
    """
    with open(name, "rb") as file:
        data = file.read()
    log_id, first_needed, last_durable = mark
    heads = list(_find_heads(data, log_id))
    bodies = {number: (offset, size, checksum) for number, offset, size, checksum in heads if size != _ECHO}
    # Echoes count here: an echo shows how far the log went, even if the sector with the last records is lost.
    last = max([last_durable, *(number for number, *_ in heads)])
    for number in range(max(first_needed, 1), last + 1):
        begin, size, checksum = bodies.get(number, (0, 0, -1))  # -1 is never a valid checksum, so a missing record fails the check
        body = memoryview(data)[begin : begin + size]
        if crc32(body) == checksum and len(body) == size:
            yield from _TICKS.decode(body)
        # A crash can tear only the last record, and only if the main file does not know it to be durable. Anything else is damage.
        elif number < last or number <= last_durable:
            lost = f"{last - number + 1} or more committed transactions from there on are lost"
            raise StoreError(f"{name} is damaged at record {number}: {lost}", hint=LOST_RECORDS_HINT)


def _find_heads(data: bytes, log_id: bytes) -> Iterator[tuple[int, int, int, int]]:
    """Search the contents of a log file for intact heads, including echoes.

    Yield (record number, offset of the body, size of the body, checksum of the body) for each head.
    """
    offset = data.find(log_id)
    while offset >= 0:
        head = data[offset : offset + _HEAD.size]
        body_offset = offset + _HEAD_BYTES
        # The checksum rules out torn heads, and other places where the id occurs, such as the header of the file.
        if data[offset + _HEAD.size : body_offset] == _HEAD_CHECKSUM.pack(crc32(head)):
            _, number, size, checksum = _HEAD.unpack(head)
            yield number, body_offset, size, checksum
        offset = data.find(log_id, offset + 1)


def read_log_ids(name: str) -> tuple[bytes, bytes] | None:
    """Return the id of the log in this file, and the id of the previous log. Return None if the file is missing or empty.

    Raises:
        StoreError: if the file is not a log.
    """
    if not exists(name):
        return None
    with open(name, "rb") as file:
        header = file.read(_FILE_HEADER_BYTES)
    # A crash while the log was being created can leave a file that is empty or all zeros. Such a log never had a record.
    if not header.strip(b"\0"):
        return None
    if not header.startswith(_MAGIC):
        raise StoreError(f"{name} is not the log of a store, but has the name of one", hint="move it away")
    return header[len(_MAGIC) : -_ID_BYTES], header[-_ID_BYTES:]
