"""Failed file calls name their file, and are never mistaken for a missing file."""

import errno
import logging
import os
import sys
from pathlib import Path

import pytest

from bloompy.base import file_errors, os_compat

QUESTIONS = [file_errors.exists, file_errors.is_directory, file_errors.is_regular_file, file_errors.status_of, file_errors.paths_in]


def failing_with(number: int):
    def call(*arguments, **options):
        raise OSError(number, os.strerror(number))

    return call


@pytest.mark.parametrize("question", QUESTIONS)
def test_only_a_missing_file_is_missing(question, tmp_path: Path, monkeypatch) -> None:
    (tmp_path / "file").touch()
    assert not question(tmp_path / "missing")
    assert not question(tmp_path / "file" / "below")
    for number in (errno.EIO, errno.EACCES):
        with monkeypatch.context() as patch:
            patch.setattr(os, "stat", failing_with(number))
            patch.setattr(os, "listdir", failing_with(number))
            with pytest.raises(OSError, match=os.strerror(number)):
                question(tmp_path)


def test_paths_in_a_directory_are_sorted_and_include_hidden_ones(tmp_path: Path) -> None:
    for name in ("b.db", ".a.db", "c.txt"):
        (tmp_path / name).touch()
    assert file_errors.paths_in(tmp_path, "*.db") == [tmp_path / ".a.db", tmp_path / "b.db"]


@pytest.mark.parametrize("sync", [os_compat.fsync, os_compat.fdatasync])
@pytest.mark.parametrize("number", [errno.EIO, errno.EINVAL])
def test_a_failed_sync_names_its_file(sync, number: int, tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(os_compat, "_flush_to_disk", failing_with(number))
    with (tmp_path / "notes.txt").open("wb") as file, pytest.raises(OSError, match="notes.txt"):
        sync(file.fileno())


@pytest.mark.skipif(sys.platform == "win32", reason="Windows never syncs a directory")
def test_a_file_system_that_cannot_sync_directories_gets_one_warning(tmp_path: Path, monkeypatch, caplog) -> None:
    monkeypatch.setattr(os_compat, "_devices_without_directory_sync", set())
    monkeypatch.setattr(os_compat, "_flush_to_disk", failing_with(errno.EINVAL))
    with caplog.at_level(logging.WARNING):
        os_compat.fsync(tmp_path)
        os_compat.fsync(tmp_path.parent)
    [warning] = caplog.messages
    assert f"{tmp_path} can't sync a directory (Invalid argument)" in warning

    monkeypatch.setattr(os_compat, "_flush_to_disk", failing_with(errno.EIO))
    with pytest.raises(OSError, match=tmp_path.name):
        os_compat.fsync(tmp_path)
