"""A busy node deletes the files of its recording within seconds, which must not disturb somebody who is reading them."""

from __future__ import annotations

import shutil
from collections.abc import Callable
from itertools import count
from pathlib import Path
from typing import Any

import pytest

from bloompy.base.limits import Limits
from bloompy.runtime.recording.file_ring import files_of
from bloompy.runtime.recording.reader import RecordingFile, RecordingReader
from tests.runtime.explainer.sample_node import Shop
from tests.runtime.explainer.test_answers import archive_of, put
from tests.runtime.recording.recorded import Stepped

pytestmark = pytest.mark.slow

QUESTIONS = {
    "why": {"collection": "stock", "row": "old", "form": "text"},
    "why_not": {"collection": "stock", "row": "never", "form": "text"},
    "tables": {"table": "stock"},
    "find": {"table": "stock", "text": "old"},
    "rows": {"table": "scarce"},
    "sizes": {},
    "prepare": {},
}


def asker(question: str, at: str) -> Callable[[Path], Any]:
    return lambda directory: archive_of(directory, Shop("shop")).answer(question, QUESTIONS[question] | {"at": at})


READERS = {
    **{f"{question} at {at or 'the end'}": asker(question, at) for question in QUESTIONS for at in ("", "-0")},
    "windows": lambda directory: [window.plain() for window in RecordingReader(directory).windows()],
}


@pytest.fixture(scope="module")
def recording(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A recording of five files, the first of which has the tick that inserted the row `old`."""
    directory = tmp_path_factory.mktemp("recording")
    node = Stepped(Shop("shop"), directory, Limits(recorded_bytes=100_000, recorded_share=1.0))
    put(node, "old")
    numbers = count()
    while len(files_of(directory)) < 5:
        put(node, f"{'other' * 100}{next(numbers) % 2}", next(numbers))
    put(node, "last")
    node.recorder.close()
    assert files_of(directory)[0].stem == "00000001"
    return directory


@pytest.mark.parametrize("name", READERS)
def test_files_may_be_deleted_once_the_reading_has_begun(recording: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, name: str) -> None:
    """All files disappear just before the first block is read, which covers every later moment too."""
    expected = READERS[name](recording)
    copy = shutil.copytree(recording, tmp_path / "copy")
    data = RecordingFile.data

    def delete_and_read(file, block):
        for path in files_of(copy):
            path.unlink()
        return data(file, block)

    monkeypatch.setattr(RecordingFile, "data", delete_and_read)
    assert READERS[name](copy) == expected
    assert not files_of(copy)


@pytest.mark.parametrize("name", READERS)
def test_files_may_be_deleted_right_after_they_are_listed(recording: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, name: str) -> None:
    """The result is then that of the remaining files, however often this happens."""
    copy, remainder = (shutil.copytree(recording, tmp_path / folder) for folder in ("copy", "remainder"))
    files = RecordingReader.files

    def list_and_delete(reader):
        listed = files(reader)
        if len(listed) > 2:
            listed[0].path.unlink()
        return listed

    with monkeypatch.context() as patch:
        patch.setattr(RecordingReader, "files", list_and_delete)
        result = READERS[name](copy)
    for path in files_of(remainder)[: -len(files_of(copy))]:
        path.unlink()
    assert result == READERS[name](remainder)
