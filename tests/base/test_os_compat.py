"""What macOS lacks or does otherwise, on Linux: see `bloompy/base/os_compat`. What `os` lacks there, mypy tells as well."""

from __future__ import annotations

import errno
import fcntl
import os
import subprocess
import sys
from contextlib import nullcontext
from pathlib import Path

import pytest

from bloompy.base import os_compat
from bloompy.commands.serving.identity_files import MetadataFileFormat
from bloompy.runtime.stores.write_ahead_log import WriteAheadLog
from bloompy_fs.chunks.store import ChunkStore
from bloompy_mr.io.file_systems import LocalFiles

FULL = 51
"""The number of F_FULLFSYNC."""


@pytest.fixture
def synchronised(monkeypatch: pytest.MonkeyPatch) -> list[int]:
    """As on macOS: the inodes of what reached the disk."""
    found: list[int] = []

    def control(file: int, command: int, *more: int) -> int:
        if command != FULL:
            return real(file, command, *more)
        found.append(os.fstat(file).st_ino)
        return 0

    real = fcntl.fcntl
    monkeypatch.setattr(fcntl, "F_FULLFSYNC", FULL, raising=False)
    monkeypatch.setattr(fcntl, "fcntl", control)
    monkeypatch.delattr(os, "fdatasync")
    monkeypatch.setattr(os, "fsync", lambda file: pytest.fail("the disk may still lose what this synchronises"))
    return found


@pytest.mark.parametrize("what", ["the log of a store", "a chunk", "a small file", "output of a job"])
def test_what_is_stored_reaches_the_disk_on_macos(tmp_path: Path, synchronised: list[int], what: str) -> None:
    path = tmp_path / "found"
    match what:
        case "the log of a store":
            WriteAheadLog(str(path), bytes(8), str(tmp_path)).append([b"some"])
        case "a chunk":
            path = tmp_path / "7"
            with ChunkStore(tmp_path).write(7) as writer:
                writer.write(b"some")
                writer.flush()
        case "a small file":
            MetadataFileFormat("kind", "what it is", "a remedy").write(path, {"is": "it"})
        case "output of a job":
            (tmp_path / "work").mkdir()
            (tmp_path / "work" / "written").write_bytes(b"some")
            assert LocalFiles().commit(str(tmp_path / "work" / "written"), str(tmp_path / "work" / "part"))
            assert LocalFiles().move(str(tmp_path / "work" / "part"), str(path))
            LocalFiles().sync(str(tmp_path))
    assert {path.stat().st_ino, tmp_path.stat().st_ino} <= set(synchronised)


@pytest.mark.parametrize("error", [errno.ENOTSUP, errno.EIO])
def test_a_disk_without_full_synchronisation_is_asked_for_a_plain_one(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, error: int) -> None:
    """As those of a network. Any other error says that data may be lost."""
    def control(file: int, command: int) -> int:
        raise OSError(error, "a disk")

    plain: list[int] = []
    monkeypatch.setattr(fcntl, "F_FULLFSYNC", FULL, raising=False)
    monkeypatch.setattr(fcntl, "fcntl", control)
    monkeypatch.setattr(os, "fsync", plain.append)
    with nullcontext() if error == errno.ENOTSUP else pytest.raises(OSError, match="a disk"):
        os_compat.fsync(tmp_path)
    assert len(plain) == (error == errno.ENOTSUP)


def test_a_directory_that_has_the_number_of_a_chunk_is_left(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """macOS says that it is not permitted to unlink one."""
    (tmp_path / "7").mkdir()
    store = ChunkStore(tmp_path)

    def unlink(*_: object, **__: object) -> None:
        raise PermissionError(errno.EPERM, "Operation not permitted")

    monkeypatch.setattr(os, "unlink", unlink)
    store.delete(7)
    assert (tmp_path / "7").is_dir()


WITHOUT = """
import os, select, socket, time
for module, names in {
    os: "eventfd fdatasync copy_file_range getresuid getxattr memfd_create pidfd_open pipe2 posix_fadvise posix_fallocate "
        "sched_getaffinity setxattr splice O_DIRECT O_NOATIME O_PATH O_TMPFILE",
    select: "epoll", socket: "MSG_MORE TCP_KEEPIDLE TCP_USER_TIMEOUT", time: "CLOCK_BOOTTIME",
}.items():
    for name in names.split():
        vars(module).pop(name, None)
os.process_cpu_count = os.cpu_count  # On Linux, it calls sched_getaffinity.
"""
"""Takes away what these modules have only on Linux."""

PROGRAM = """
import os, sys
from pathlib import Path
from bloompy_fs.cluster import LocalCluster as Files
from bloompy_mr import LocalCluster

assert not hasattr(os, "fdatasync")
folder = Path(sys.argv[1])

class Count:
    def map(self, at, line):
        for word in line.split():
            yield word, hasattr(os, "fdatasync")

    def reduce(self, word, found):
        yield word, any(found)

(folder / "text").write_text("to be or not to be")
with LocalCluster(1) as cluster:
    cluster.client.run(Count, str(folder / "text"), str(folder / "counts"), reduces=1)
print(*(folder / "counts" / "part-00000").read_text().split())
with Files(1, folder / "fs") as cluster, cluster.client() as client:
    client.put(b"hello" * 1_000_000, "/a")
    print(client.read("/a") == b"hello" * 1_000_000)
"""


@pytest.mark.slow  # mypy knows as well what `os` has on macOS
def test_files_and_jobs_need_nothing_that_macos_lacks(tmp_path: Path) -> None:
    (tmp_path / "sitecustomize.py").write_text(WITHOUT)  # all processes load it
    (tmp_path / "program.py").write_text(PROGRAM)
    path = os.pathsep.join([str(tmp_path), *sys.path])
    environment = {**os.environ, "PYTHONPATH": path}
    run = subprocess.run([sys.executable, tmp_path / "program.py", tmp_path], env=environment, capture_output=True, text=True)
    assert run.stdout.splitlines() == ["be False not False or False to False", "True"], run.stderr
