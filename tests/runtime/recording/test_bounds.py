"""A recording keeps only minutes, takes only a share of the free disk, and goes on after a shortage."""

from __future__ import annotations

import errno
import os
import time
from pathlib import Path
from types import SimpleNamespace

import pytest

from bloompy import Node
from bloompy.base.limits import Limits
from bloompy.base.os_compat.disks import DiskStatus
from bloompy.commands.serving.launchers import wait_for
from bloompy.runtime.observing.incident_triggers import make_room
from bloompy.runtime.recording import disk_quota, file_ring, incident_autosave, recorder, writer
from bloompy.runtime.recording.file_ring import NoRoom, files_of
from bloompy.runtime.recording.reader import RecordingReader
from tests.runtime.recording.recorded import Stepped, first_difference
from tests.runtime.recording.test_files import Shelf, run, size

LIMITS = Limits(recorded_share=1.0)


class Time:
    """Lets time pass for a recorder and its files, without waiting."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, directory: Path) -> None:
        self._directory, self._passed_s = directory, 0.0
        clocks = SimpleNamespace(time=lambda: time.time() + self._passed_s, monotonic=self._monotonic, thread_time=time.thread_time)
        monkeypatch.setattr(writer, "time", clocks)
        monkeypatch.setattr(file_ring, "time", clocks)
        monkeypatch.setattr(recorder, "monotonic", self._monotonic)
        write = file_ring.FileRing.write

        def dated(one: file_ring.FileRing, data: bytes) -> None:
            write(one, data)
            os.utime(one._file, (0, clocks.time()))

        monkeypatch.setattr(file_ring.FileRing, "write", dated)

    def _monotonic(self) -> float:
        return time.monotonic() + self._passed_s

    def passes(self, node: Stepped, seconds: float) -> None:
        self._passed_s += seconds
        node.recorder.trim()
        node.clock.run()


class Disk:
    """Pretends that the files of a directory share `room_bytes` with nobody."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, directory: Path, room_bytes: int) -> None:
        self.room_bytes = room_bytes

        def disk_status(path: Path) -> DiskStatus:
            used = sum(one.stat().st_size for one in directory.iterdir())
            return DiskStatus(total_bytes=10**12, available_bytes=max(0, self.room_bytes - used))

        monkeypatch.setattr(disk_quota, "disk_status", disk_status)


def holds(directory: Path, text: str) -> bool:
    return any(text.encode() in path.read_bytes() for path in files_of(directory))


@pytest.mark.slow
@pytest.mark.parametrize("written_after_s", [0, 100, 145])
@pytest.mark.parametrize("then", ["idle", "working", "too busy", "broken"])
def test_a_deleted_value_is_gone_in_ten_minutes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, then: str, written_after_s: int) -> None:
    clock = Time(monkeypatch, tmp_path)
    node = Stepped(Shelf(), tmp_path, LIMITS)
    run(node, 10)
    clock.passes(node, written_after_s)
    for value in ("HUNTER2", "changed", "changed"):
        node.program.put.insert((99, value))
        node.program.tick()
    node.flush()
    if then == "too busy":
        node.recorder._writer._leave_out(writer.BUSY, 10_000, 0.0)
    if then == "broken":
        node.recorder._stop(ValueError("for good"))
    for passed_s in range(5, 601, 5):
        clock.passes(node, 5)
        if then == "working":
            run(node, 1)
            node.flush()
        assert passed_s > 400 or holds(tmp_path, "HUNTER2")
    assert not holds(tmp_path, "HUNTER2")
    if then == "working":
        (window,) = node.tape.windows()
        assert first_difference(window, node.program) is None


def test_an_idle_node_writes_nothing_and_records_its_next_tick(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    clock = Time(monkeypatch, tmp_path)
    node = Stepped(Shelf(), tmp_path, LIMITS)
    run(node, 10)
    for _ in range(100):
        clock.passes(node, 60)
    assert [path.name for path in files_of(tmp_path)] == ["00000002.rec"]
    run(node, 10)
    (window,) = node.tape.windows()
    assert [tick.step for tick in window.ticks] == list(range(11, 21))
    assert first_difference(window, node.program) is None


@pytest.mark.slow
def test_a_running_node_forgets_by_itself(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(recorder, "TRIM_S", 0.02)
    with Node(Shelf(), recording=tmp_path, limits=Limits(recorded_s=1)) as node:
        for value in ("HUNTER2", "changed"):
            node.program.put.insert((1, value))
            wait_for(lambda value=value: [one.value for one in node.program.store] == [value], value)
        wait_for(lambda: [path.name for path in files_of(tmp_path)][:1] > ["00000001.rec"] and len(files_of(tmp_path)) == 1, "a new file")
    assert not holds(tmp_path, "HUNTER2")


@pytest.mark.parametrize(("age_s", "stays"), [(60, True), (3_600, False), (-3_600, False)])
def test_old_files_go_at_a_start(tmp_path: Path, age_s: int, stays: bool) -> None:
    (tmp_path / "00000007.rec").touch()
    os.utime(tmp_path / "00000007.rec", (0, time.time() - age_s))
    node = Stepped(Shelf(), tmp_path, LIMITS)
    assert (tmp_path / "00000007.rec").exists() == stays
    run(node, 10)
    assert files_of(tmp_path)[-1].name == "00000008.rec"


@pytest.mark.slow
def test_the_recording_shrinks_with_the_free_disk_and_comes_back(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    clock, disk = Time(monkeypatch, tmp_path), Disk(monkeypatch, tmp_path, 10**9)
    node = Stepped(Shelf(), tmp_path, LIMITS)
    run(node, 3_000)
    assert size(tmp_path) > 300_000
    for spare_bytes in (3_000_000, 2_000_000, 1_200_000, 500_000, 0, -disk_quota.SPARE_BYTES):
        disk.room_bytes = disk_quota.SPARE_BYTES + spare_bytes
        clock.passes(node, 1)
        assert size(tmp_path) <= max(0, spare_bytes) / 10
        clock.passes(node, recorder.RETRY_S)
        run(node, 1_000)
        assert size(tmp_path) <= max(0, spare_bytes) / 10
        assert node.recorder.state()["why"] == ("" if spare_bytes > 1_000_000 else "too little free disk")
    assert caplog.text.count("no longer records") == 2  # once for its large first file, and once until the disk has room again
    disk.room_bytes = 10**9
    clock.passes(node, recorder.RETRY_S)
    run(node, 50)
    (window,) = node.tape.windows()
    assert len(window.ticks) == 50
    assert first_difference(window, node.program) is None
    assert all(until is not None for _, until, _ in node.recorder.state()["gaps"])


def test_a_full_disk_is_cleared_before_a_start(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("00000001.rec", "00000002.rec", "20010101T000000Z-error.run", "mine.run"):
        (tmp_path / name).write_bytes(bytes(100_000))
    Disk(monkeypatch, tmp_path, 400_000)
    make_room(tmp_path, LIMITS, lambda at: None)
    assert os.listdir(tmp_path) == ["mine.run"]
    with pytest.raises(NoRoom):
        incident_autosave.save_incident(RecordingReader(tmp_path), "error", "", 0.0, 10**6)
    assert os.listdir(tmp_path) == ["mine.run"]


@pytest.mark.parametrize(
    "error", [MemoryError(), OSError(errno.EMFILE, "Too many open files"), OSError(errno.ENOSPC, "No space left")], ids=repr
)
def test_the_recording_goes_on_after_a_shortage(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, error: Exception) -> None:
    def half(one: file_ring.FileRing, data: bytes) -> None:
        os.write(one._file, data[: len(data) // 2])
        raise error

    clock = Time(monkeypatch, tmp_path)
    node = Stepped(Shelf(), tmp_path, LIMITS)
    run(node, 20)
    with monkeypatch.context() as short:
        short.setattr(file_ring.FileRing, "write", half)
        run(node, 20)
        clock.passes(node, recorder.RETRY_S)
        run(node, 20)
        assert not node.recorder.state()["on"]
    clock.passes(node, recorder.RETRY_S)
    run(node, 20)
    windows = node.tape.windows()
    assert [(window.ticks[0].step, window.ticks[-1].step) for window in windows] == [(1, 20), (61, 80)]
    assert [first_difference(window, node.program) for window in windows] == [None, None]
