"""Allocating space and creating files either succeed durably or leave nothing behind, and each error says what to do."""

from __future__ import annotations

import errno
import os
import sqlite3
import sys
from contextlib import nullcontext
from pathlib import Path

import pytest

from bloompy.base.os_compat.disks import DiskStatus
from bloompy.errors import StoreError, UsageError
from bloompy.runtime.stores import StoreFull, atomic_files, disk_space, error_translation
from bloompy.runtime.stores.atomic_files import new_file
from bloompy.runtime.stores.error_translation import translating_errors
from tests.runtime.stores.files import failing


@pytest.mark.parametrize("fallocate_errno", [None, errno.EINVAL, errno.ENOTSUP, errno.ENOSPC], ids=["missing", "EINVAL", "ENOTSUP", "ENOSPC"])
def test_space_is_allocated_even_without_fallocate_and_entirely_or_not_at_all(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, fallocate_errno: int | None) -> None:
    def fail_halfway(file: int, start: int, length: int) -> None:
        os.ftruncate(file, start + length // 2)
        raise OSError(fallocate_errno, "refused")

    monkeypatch.setattr(os, "posix_fallocate", fail_halfway, raising=False)
    if fallocate_errno is None:
        monkeypatch.delattr(os, "posix_fallocate")
    is_full = fallocate_errno == errno.ENOSPC
    (tmp_path / "file").write_bytes(b"kept")
    with open(tmp_path / "file", "r+b") as file, pytest.raises(OSError, match="refused") if is_full else nullcontext():
        disk_space.allocate(file.fileno(), 4, 14)
    assert (tmp_path / "file").read_bytes() == b"kept" + bytes(0 if is_full else 10)


@pytest.mark.parametrize(
    ("status", "user", "free", "total"),
    [(DiskStatus(90, 20, 10), 0, 20, 90), (DiskStatus(90, 20, 10), 1000, 10, 90), (DiskStatus(), 1000, sys.maxsize, sys.maxsize)],
)
def test_only_root_counts_on_reserved_blocks_and_a_disk_of_unknown_size_is_never_full(monkeypatch: pytest.MonkeyPatch, status: DiskStatus, user: int, free: int, total: int) -> None:
    monkeypatch.setattr(disk_space, "disk_status", lambda path: status)
    monkeypatch.setattr(disk_space, "user_id", lambda: user)
    assert (disk_space.free_bytes("state.db"), disk_space.disk_bytes("state.db")) == (free, total)


def test_a_new_file_is_durable_before_it_gets_its_name_and_the_name_after(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    target, synced = tmp_path / "backup", []
    monkeypatch.setattr(atomic_files, "fsync", lambda path: synced.append((path, target.exists())))
    with new_file(target) as draft:
        draft.touch()
    assert synced == [(draft, False), (tmp_path, True)]


def test_a_new_file_whose_name_cannot_be_made_durable_is_removed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def fail_for_directories(path: Path) -> None:
        if path.is_dir():
            raise OSError(errno.EIO, "broken")

    monkeypatch.setattr(atomic_files, "fsync", fail_for_directories)
    with pytest.raises(OSError, match="broken"), new_file(tmp_path / "backup") as draft:
        draft.touch()
    assert os.listdir(tmp_path) == []


@pytest.mark.parametrize("has_links", [False, True])
def test_a_new_file_never_replaces_one_that_has_appeared_meanwhile(tmp_path: Path, has_links: bool) -> None:
    with nullcontext() if has_links else failing(os, "link", errno.EPERM):
        with new_file(tmp_path / "first") as draft:
            draft.write_text("ours")
        with pytest.raises(UsageError, match="already exists"), new_file(tmp_path / "second") as draft:
            draft.write_text("ours")
            (tmp_path / "second").write_text("theirs")
    assert {file.name: file.read_text() for file in tmp_path.iterdir()} == {"first": "ours", "second": "theirs"}


def sqlite_error(code: int) -> sqlite3.Error:
    error = sqlite3.OperationalError("vague")
    error.sqlite_errorcode = code
    return error


def test_each_failure_is_translated_into_its_reason_and_remedy(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(error_translation, "_PROBE_BYTES", 10)
    path = str(tmp_path / "state.db")
    for error, action, kind, text in [
        (sqlite_error(sqlite3.SQLITE_BUSY), "opened", StoreError, "is in use by another node"),
        (sqlite_error(sqlite3.SQLITE_FULL), "written", StoreFull, "cannot be written: No space.*free some space"),
        (sqlite_error(sqlite3.SQLITE_CORRUPT), "read", StoreError, "cannot be read: SQLite failed to read a page.*store check"),
        (sqlite_error(sqlite3.SQLITE_READONLY), "written", StoreError, "cannot be written: vague\n.*writable"),
        (OSError(errno.EMFILE, "many"), "opened", StoreFull, "cannot be opened: many\n.*ulimit -n"),
        (OSError(errno.EIO, "broken", path), "read", StoreError, "cannot be read: broken\n.*check the disk"),
        (OSError(errno.EFBIG, "large", "its-log"), "written", StoreError, r"cannot be written: large \(its-log\).*ulimit -f"),
        (ValueError("truncated"), "read", StoreError, "is damaged: ValueError: truncated"),
        (ValueError("a bug"), "written", ValueError, "a bug"),
    ]:
        with pytest.raises(kind, match=f"(?s){text}") as caught, translating_errors(path, action):
            raise error
        assert caught.type is kind
