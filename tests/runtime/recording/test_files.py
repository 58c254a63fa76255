"""The files of a recording: their limit, what is left when they are cut or damaged, and when rows are left out."""

from __future__ import annotations

import os
import shutil
import tempfile
import time
from pathlib import Path
from random import Random

import pytest

from bloompy import Bloom, interface, param, rule, table
from bloompy.base.limits import Limits
from bloompy.engine.rows.tick_types import TickBatch
from bloompy.errors import UsageError
from bloompy.runtime.recording import file_ring, writer
from bloompy.runtime.recording.file_ring import FileRing, files_of
from bloompy.runtime.recording.reader import RecordingReader
from tests.runtime.recording.recorded import Stepped, check_replays, first_difference

SMALL = Limits(recorded_bytes=100_000, recorded_share=1.0)


class Shelf(Bloom):
    put = interface.input("key: int -> value")
    ignored = interface.input("text: str")
    store = table("key: int -> value")

    @rule
    def rules(self):
        self.store <+- self.put


def run(node: Stepped, ticks: int, keys: int = 20, flush: bool = True) -> None:
    for _ in range(ticks):
        node.program.put.insert((node.machine.step % keys, f"value {node.machine.step}"))
        node.program.tick()
        if flush and node.machine.step % 10 == 0:
            node.flush()


def size(directory: Path) -> int:
    return sum(path.stat().st_size for path in files_of(directory))


@pytest.mark.slow
def test_the_ring_keeps_the_last_ticks_within_its_limit(tmp_path: Path) -> None:
    node = Stepped(Shelf(), tmp_path / "recording", SMALL)
    for _ in range(20):
        run(node, 100)
        assert size(tmp_path / "recording") <= 100_000
    (window,) = node.tape.windows()
    assert size(tmp_path / "recording") > 80_000
    assert 0 < window.header.step < window.ticks[-1].step == 2_000
    assert window.tables_after(2_000)["store"] == node.machine.evaluator.read("store")
    assert check_replays(window, node.program, 2)
    assert {path.stat().st_mode & 0o777 for path in files_of(tmp_path / "recording")} == {0o600}
    assert (tmp_path / "recording").stat().st_mode & 0o777 == 0o700


@pytest.mark.slow
def test_a_window_has_its_time_and_the_tick_before(tmp_path: Path) -> None:
    node = Stepped(Shelf(), tmp_path, SMALL)
    run(node, 400)
    (whole,) = node.tape.windows()
    for first in range(2, 380, 23):
        middle = [(whole.tick(step - 1).end + whole.tick(step).start) / 2 for step in (first, first + 20)]
        (window,) = node.tape.windows(*middle)
        assert [tick.step for tick in window.ticks] == list(range(first - 1, first + 20))
        assert window.tables == whole.tables_after(first - 2)


@pytest.mark.slow
def test_lives_share_the_ring(tmp_path: Path) -> None:
    for _ in range(4):
        node = Stepped(Shelf(), tmp_path, SMALL)
        run(node, 300)
        node.recorder.close()
    windows = RecordingReader(tmp_path).windows()
    assert size(tmp_path) <= 100_000
    assert len({window.header.life for window in windows}) == len(windows) > 1
    assert all(window.ticks[-1].step == 300 and window.ended[1] == "" for window in windows)


@pytest.mark.slow
def test_a_file_may_end_at_any_byte(tmp_path: Path) -> None:
    node = Stepped(Shelf(), tmp_path)
    run(node, 20, keys=2)
    (path,) = files_of(tmp_path)
    data, lengths = path.read_bytes(), set()
    for end in [*range(0, len(data), 3), len(data)]:
        path.write_bytes(data[:end])
        lengths.add(sum(len(window.ticks) for window in RecordingReader(tmp_path).windows()))
    assert lengths == {0, 10, 20}


@pytest.mark.slow
def test_a_changed_byte_loses_ticks_but_changes_none(tmp_path: Path) -> None:
    node, random = Stepped(Shelf(), tmp_path, SMALL), Random(1)
    run(node, 200)
    (whole,), counts = node.tape.windows(), set()
    for _ in range(60):
        path = random.choice(files_of(tmp_path))
        data = path.read_bytes()
        at = random.randrange(20, len(data))
        path.write_bytes(data[:at] + bytes([data[at] ^ 0x10]) + data[at + 1 :])
        windows = RecordingReader(tmp_path).windows()
        path.write_bytes(data)
        counts.add(sum(len(window.ticks) for window in windows))
        for window in windows:
            assert window.tables == whole.tables_after(window.header.step)
            assert all((tick.batch, tick.inserted) == (whole.tick(tick.step).batch, whole.tick(tick.step).inserted) for tick in window.ticks)
    assert 50 < min(counts) < 200


def test_a_checkpoint_is_written_in_pieces_while_ticks_go_on(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(writer, "PIECE_ROWS", 5)
    node = Stepped(Shelf(), tmp_path, SMALL)
    while len(files_of(tmp_path)) < 2:  # until a node that was killed now would leave half a checkpoint
        node.clock.run()
        run(node, 1, keys=50, flush=False)
        node.recorder.flush()
    run(node, 1, keys=50, flush=False)
    node.recorder.flush()
    assert not node.tape.files()[-1].complete
    (window,) = node.tape.windows(since=node.tape.windows()[0].ticks[-1].start - 1e-6)
    assert window.tables_after(node.machine.step)["store"] == node.machine.evaluator.read("store")


def test_a_large_tick_is_left_out_and_the_recording_begins_anew(tmp_path: Path) -> None:
    node = Stepped(Shelf(), tmp_path, SMALL)
    node.recorder._writer._checkpoint_s = 60.0  # so long it rests after a large tick
    run(node, 20)
    node.program.ignored.insert(("x" * 50_000,))
    node.program.tick()
    run(node, 9)
    node.recorder._writer._left_out_until = 0.0
    run(node, 40)
    windows = node.tape.windows()
    assert [window.header.left_out for window in windows] == ["", writer.LARGE_TICK, ""]
    assert sum(len(window.ticks) for window in windows) == 70
    assert first_difference(windows[2], node.program) is None
    with pytest.raises(UsageError, match="did not record its rows then: too many rows at once"):
        first_difference(windows[1], node.program)


def test_a_busy_node_keeps_only_times_for_a_while(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    node = Stepped(Shelf(), tmp_path, Limits(recorded_share=1e-9))
    run(node, 10)
    monkeypatch.setattr(writer, "SHARE_S", 0.0)
    run(node, 30)
    assert node.recorder.state() == {"on": False, "why": "too busy", "gaps": [(pytest.approx(time.time(), abs=60), None, "too busy")]}
    monkeypatch.setattr(writer, "SHARE_S", 10.0)
    node.recorder._writer._left_out_until = 0.0
    run(node, 20)
    assert node.recorder.state()["on"]
    assert node.recorder.state()["gaps"][0][1] is not None
    assert [(one.header.left_out, len(one.ticks)) for one in node.tape.windows()] == [("", 20), ("too busy", 30), ("", 10)]
    assert not any(tick.batch.events for tick in node.tape.windows()[1].ticks)


@pytest.mark.slow
def test_tables_that_do_not_fit(tmp_path: Path) -> None:
    node = Stepped(Shelf(), tmp_path, SMALL)
    for _ in range(60):  # so long that the times alone need more than the limit
        run(node, 100, keys=10_000)
        assert size(tmp_path) <= 100_000
    assert "recorded_bytes" in node.recorder.state()["why"]
    assert len(node.recorder.state()["gaps"]) == 1
    (window,) = node.tape.windows()
    assert 2_000 < window.header.step < window.ticks[-1].step == 6_000


@pytest.mark.parametrize("letters", [20_000, 200_000])
def test_large_params_neither_exceed_the_limit_nor_begin_a_file_for_each_write(tmp_path: Path, letters: int) -> None:
    class Labelled(Shelf):
        label = param("")

    node = Stepped(Labelled(label="x" * letters), tmp_path, SMALL)
    run(node, 100)
    assert size(tmp_path) <= 100_000
    if letters < 100_000:
        assert [path.name for path in files_of(tmp_path)] == ["00000001.rec"]
    else:
        assert "params need more than a third of recorded_bytes" in node.recorder.state()["why"]


def test_a_directory_that_somebody_deletes_comes_back(tmp_path: Path) -> None:
    node = Stepped(Shelf(), tmp_path / "recording")
    run(node, 20)
    assert node.tape.windows()
    shutil.rmtree(tmp_path / "recording")
    run(node, 30)
    (window,) = node.tape.windows()
    assert [tick.step for tick in window.ticks] == list(range(31, 51))
    assert first_difference(window, node.program) is None


def test_two_nodes_do_not_record_in_one_directory(tmp_path: Path) -> None:
    first, second = Stepped(Shelf(), tmp_path, SMALL), Stepped(Shelf(), tmp_path, SMALL)
    for _ in range(3):
        run(first, 100)
        run(second, 100)
    assert f"another node records in {tmp_path}" in second.recorder.state()["why"]
    assert second.recorder.directory is None  # or its explainer would answer from the other's files
    assert [(window.header.life, len(window.ticks)) for window in first.tape.windows()] == [(first.recorder.life, 300)]


@pytest.mark.parametrize("what", ["frames", "failures", "collections"])
def test_notes_do_not_pile_up_without_ticks(tmp_path: Path, what: str) -> None:
    recorder = Stepped(Shelf(), tmp_path).recorder
    note = {
        "frames": lambda: recorder.came("peer", b"", []),
        "failures": lambda: recorder.failed(TickBatch(1, 0.0), ValueError(), 0.0),
        "collections": lambda: recorder._garbage_collected(0.0, 1.0),
    }[what]
    for _ in range(1_000):
        note()
    assert recorder._flush_timer is not None or len(recorder._notes) <= 100


def test_a_full_disk_ends_only_the_recording(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture) -> None:
    def full(ring: FileRing, data: bytes) -> None:
        raise OSError(28, "No space left on device")

    node = Stepped(Shelf(), tmp_path)
    run(node, 20)
    monkeypatch.setattr(FileRing, "write", full)
    run(node, 100)
    assert not node.recorder._notes
    assert "No space left" in node.recorder.state()["why"]
    assert caplog.text.count("no longer records") == 1
    assert len(node.tape.windows()[0].ticks) == 20


def test_a_later_format_is_not_misread(tmp_path: Path) -> None:
    (tmp_path / "00000001.rec").write_bytes(b"bloompy recording 3\n")
    with pytest.raises(UsageError, match="later version"):
        RecordingReader(tmp_path).windows()


def test_old_temporary_recordings_of_dead_processes_are_deleted(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    monkeypatch.setattr(file_ring, "is_running", lambda pid: pid == 1)
    alive, old, young = (tmp_path / f"bloompy-recording-{name}" for name in ("1-a", "2-a", "3-a"))
    for path in (alive, old, young):
        path.mkdir()
        os.utime(path, (0, time.time() if path is young else 0))
    mine = FileRing(None, 100_000)
    mine.begin_file()
    mine.close()
    assert set(tmp_path.iterdir()) == {alive, young, mine.directory}
