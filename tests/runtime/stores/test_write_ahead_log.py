"""The log of a store returns each record that recovery needs, reuses the space of the others, and erases them on request."""

from __future__ import annotations

import errno
import os
import random
import re
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest
from msgspec.msgpack import decode, encode

from bloompy.errors import StoreError
from bloompy.runtime.stores import write_ahead_log as logs
from bloompy.runtime.stores.write_ahead_log import Mark, ResumedLog, WriteAheadLog
from tests.runtime.stores.files import failing

STEP_BYTES = 10_000
RESERVE_BYTES = 5_000
SECTOR_BYTES = 4_096
HEADER_BYTES = 32
PREVIOUS_ID = b"previous"


class LogOnDisk:
    """A log with small limits, on a disk that keeps only what was fsynced. Each record has one tick, which begins with its number.

    Attributes:
        durable: the contents of the file at its last fsync.
        mark: what the main file would have recorded about the log.
        needed: the numbers of the ticks that recovery must find, oldest first.
    """

    def __init__(self, path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        monkeypatch.setattr(logs, "_STEP_BYTES", STEP_BYTES)
        monkeypatch.setattr(logs, "_SPARE_BYTES", 4 * STEP_BYTES)
        monkeypatch.setattr(logs, "fdatasync", self._sync)
        self.path = path
        self.durable = b""
        self.log = WriteAheadLog(str(path), PREVIOUS_ID, __file__, RESERVE_BYTES)
        self.mark: Mark = self.log.mark()
        self.needed: list[int] = []

    def _sync(self, file: int) -> None:
        self.durable = os.pread(file, os.fstat(file).st_size, 0)

    @property
    def size_bytes(self) -> int:
        return self.path.stat().st_size

    def append(self, size_bytes: int = 0) -> None:
        number = self.log.next
        tick = encode(f"<tick {number}>{'x' * size_bytes}<tick {number}>")
        self.log.make_room(len(tick))
        allocated_bytes = self.size_bytes
        self.log.append([tick])
        assert self.size_bytes == allocated_bytes, "the record has taken space that was not allocated"
        self.needed.append(number)

    def checkpoint(self) -> None:
        """Act as if the older generation had been copied to the main file."""
        self.mark = self.log.mark(over=True)
        self.log.free()
        self.needed = [number for number in self.needed if number >= self.log.first]

    def resume(self) -> None:
        crashed, self.log = self.log, ResumedLog(str(self.path), self.mark, RESERVE_BYTES)
        crashed.close()

    def recovered(self, contents: bytes | None = None) -> list[int]:
        """Return the numbers of the ticks that recovery reads after a power failure, or from a file with other `contents`."""
        copy = self.path.with_name("copy")
        copy.write_bytes(self.durable if contents is None else contents)
        return [int(decode(tick).removeprefix("<tick ").partition(">")[0]) for tick in logs.read(str(copy), self.mark)]

    def traces(self) -> set[int]:
        """Return the numbers of the ticks of which any part is on the disk."""
        return {int(number) for number in re.findall(rb"<tick (\d+)>", self.durable)}


@pytest.fixture
def disk(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[LogOnDisk]:
    disk = LogOnDisk(tmp_path / "state.db-log", monkeypatch)
    yield disk
    disk.log.close()


def zeroed(contents: bytes, begin: int, end: int) -> bytes:
    return contents[:begin] + bytes(end - begin) + contents[end:]


def test_a_power_failure_after_any_operation_keeps_exactly_the_needed_records(disk: LogOnDisk) -> None:
    draws = random.Random(1)
    for operation in draws.choices(["append", "turn", "checkpoint", "erase", "release", "resume"], [14, 3, 2, 1, 1, 1], k=200):
        match operation:
            case "append":
                disk.append(draws.choice([10, 2_000, 5_000]))
            case "turn":
                disk.log.turn()
            case "checkpoint":
                disk.checkpoint()
            case "erase":
                disk.checkpoint()
                disk.log.erase()
                assert disk.traces() == set(disk.needed)
            case "release":
                disk.log.release()
            case "resume":
                disk.resume()
        assert disk.recovered() == disk.needed


def test_a_generation_jumps_over_the_older_one_whose_records_are_later_erased(disk: LogOnDisk) -> None:
    for count in (5, 2, 8):
        disk.checkpoint()
        disk.log.turn()
        for _ in range(count):
            disk.append(3_000)
            assert disk.recovered() == disk.needed
    assert disk.durable.index(b"<tick 8>") < disk.durable.index(b"<tick 6>") < disk.durable.index(b"<tick 15>")
    disk.checkpoint()
    disk.log.erase()
    assert disk.traces() == set(disk.recovered()) == set(range(8, 16))


def test_new_generations_reuse_the_space_of_old_ones(disk: LogOnDisk) -> None:
    for _ in range(20):
        disk.append(STEP_BYTES)
        disk.checkpoint()
        disk.log.turn()
    assert disk.size_bytes < 6 * STEP_BYTES, "three generations, a step of growth, the reserve and an echo"


@pytest.mark.parametrize(("size_bytes", "erases", "shrinks"), [(2 * STEP_BYTES, False, False), (2 * STEP_BYTES, True, True), (9 * STEP_BYTES, False, True)])
def test_unused_room_goes_back_to_the_disk_if_it_is_large_or_the_log_is_erased(disk: LogOnDisk, size_bytes: int, erases: bool, shrinks: bool) -> None:
    for size in (STEP_BYTES, size_bytes):
        disk.append(size)
        disk.checkpoint()
        disk.log.turn()
    before = disk.size_bytes
    disk.checkpoint()
    if erases:
        disk.log.erase()
    assert (disk.size_bytes < before, disk.log.room_bytes >= STEP_BYTES) == (shrinks, True)


def test_a_tenth_of_the_reserve_is_never_released(disk: LogOnDisk) -> None:
    disk.append()
    assert [disk.log.release() for _ in range(3)] == [True, False, False]
    with failing(logs, "allocate", errno.ENOSPC):
        disk.log.make_room(RESERVE_BYTES // 10, with_reserve=True)
        with pytest.raises(OSError, match="No space"):
            disk.log.make_room(RESERVE_BYTES // 10 + 1, with_reserve=True)


def test_only_the_last_record_may_be_torn_and_only_if_it_is_not_known_to_be_durable(disk: LogOnDisk) -> None:
    for _ in range(3):
        disk.append(10)
    second, third = (zeroed(disk.durable, at, at + 2) for at in map(disk.durable.index, (b"<tick 2>", b"<tick 3>")))
    assert disk.recovered(third) == [1, 2]
    with pytest.raises(StoreError, match="damaged at record 2: 2 or more"):
        disk.recovered(second)
    disk.mark = disk.log.mark()
    with pytest.raises(StoreError, match="damaged at record 3: 1 or more"):
        disk.recovered(third)


@pytest.mark.parametrize("erases", [False, True])
def test_a_lost_sector_with_the_last_records_is_noticed(disk: LogOnDisk, erases: bool) -> None:
    for size in (STEP_BYTES, 10):
        disk.append(size)
        disk.log.turn()
        disk.checkpoint()
    disk.append()
    disk.append()
    if erases:
        disk.log.erase()
    with pytest.raises(StoreError, match="damaged at record 3"):
        disk.recovered(zeroed(disk.durable, HEADER_BYTES, SECTOR_BYTES))


def test_a_resumed_log_makes_the_last_record_durable_and_forgets_a_torn_one(disk: LogOnDisk, monkeypatch: pytest.MonkeyPatch) -> None:
    disk.append(STEP_BYTES)
    disk.log.turn()
    disk.checkpoint()
    disk.append()
    disk.append()
    torn_at = disk.durable.index(b"<tick 3>")
    disk.path.write_bytes(zeroed(disk.durable, torn_at, torn_at + 2))
    written, pwrite = list[bytes](), os.pwrite
    monkeypatch.setattr(os, "pwrite", lambda file, data, offset: written.append(data) or pwrite(file, data, offset))
    disk.resume()
    assert (any(b"<tick 2>" in data for data in written), disk.durable) == (True, disk.path.read_bytes())
    disk.append()  # This record has the number of the torn one, and lies before it in the file.
    assert disk.recovered() == [2, 3]


def test_short_writes_are_continued(disk: LogOnDisk, monkeypatch: pytest.MonkeyPatch) -> None:
    pwrite = os.pwrite
    monkeypatch.setattr(os, "pwrite", lambda file, data, offset: pwrite(file, data[:1_000], offset))
    disk.append(3_000)
    assert disk.recovered() == [1]


def test_a_new_log_is_durable_together_with_its_name(disk: LogOnDisk, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    synced: list[str] = []
    monkeypatch.setattr(logs, "fsync", synced.append)
    with closing(WriteAheadLog(str(tmp_path / "new"), disk.log.id, __file__)) as log:
        (tmp_path / "copy").write_bytes(disk.durable)
        assert (logs.read_log_ids(str(tmp_path / "copy")), synced) == ((log.id, disk.log.id), [str(tmp_path)])


@pytest.mark.usefixtures("no_leaked_descriptors")
@pytest.mark.parametrize(("owner", "call"), [(os, "pwrite"), (logs, "fdatasync"), (logs, "fsync")])
def test_a_log_that_cannot_be_created_leaves_no_file(tmp_path: Path, owner: object, call: str) -> None:
    with failing(owner, call, errno.EIO), pytest.raises(OSError, match="Input/output error"):
        WriteAheadLog(str(tmp_path / "new"), PREVIOUS_ID, __file__)
    assert os.listdir(tmp_path) == []
