"""A DataNode without room behaves the same, whether it has run out of bytes, inodes or quota."""

from __future__ import annotations

import asyncio
import errno
import os
import shutil
import subprocess
import tempfile
from contextlib import AsyncExitStack, contextmanager
from pathlib import Path

import pytest

from bloompy.commands.serving.launchers import wait_for
from bloompy.runtime.machine import REAL_MACHINE
from bloompy.runtime.observing import disk_watch
from bloompy_fs import AsyncClient
from bloompy_fs.chunks.free_space import FreeSpace
from bloompy_fs.servers import DataNodeServer, NameNodeServer
from tests.small_disk import fill, on_small_disk

MIB = 2**20
DISK_MB = 100
FILE_BYTES = 3 * MIB


@contextmanager
def no_bytes(disk):
    fill(disk / "ballast")
    yield
    (disk / "ballast").unlink()


@contextmanager
def room_for_half_a_file(disk):
    reserve_bytes = DISK_MB * MIB // 20
    with (disk / "ballast").open("wb") as ballast:
        os.posix_fallocate(ballast.fileno(), 0, shutil.disk_usage(disk).free - reserve_bytes - FILE_BYTES // 2)
    yield
    (disk / "ballast").unlink()


@contextmanager
def no_inodes(disk):
    subprocess.run(["mount", "--options-source", "disable", "-o", "remount,nr_inodes=100", "none", disk], check=True)
    ballast = []

    def take_all():
        with pytest.raises(OSError, match="No space left"):
            for number in range(len(ballast), 101):
                (disk / str(number)).touch()
                ballast.append(disk / str(number))

    take_all()
    # A test write of the DataNode may have held one inode meanwhile.
    wait_for(lambda: take_all() or len(ballast) + len(list((disk / "chunks").rglob("*"))) + 2 >= 100, "the last inode")
    yield
    for path in ballast:
        path.unlink()


def quota(limit_bytes):
    """Only the superuser can set a real quota. This one lets no file on the disk grow beyond a size, and `statvfs` doesn't show it."""

    @contextmanager
    def limited(disk):
        def pwrite(file, data, offset, real=os.pwrite):
            if os.fstat(file).st_dev == disk.stat().st_dev and offset + len(data) > limit_bytes:
                raise OSError(errno.EDQUOT, os.strerror(errno.EDQUOT))
            return real(file, data, offset)

        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(os, "pwrite", pwrite)
            yield

    return limited


SHORTAGES = {
    "no bytes": (no_bytes, errno.ENOSPC),
    "room for half a file": (room_for_half_a_file, errno.ENOSPC),
    "no inodes": (no_inodes, errno.ENOSPC),
    "no quota": (quota(0), errno.EDQUOT),
    "quota for half a file": (quota(FILE_BYTES // 2), errno.EDQUOT),
}


async def until(condition, what):
    await asyncio.to_thread(wait_for, condition, what, 120)


async def sweep_shortages(disk):
    async with AsyncExitStack() as stack:
        enter = stack.enter_async_context
        store = Path(stack.enter_context(tempfile.TemporaryDirectory()), "names.db")
        settings = {"repair_s": 0.1, "propagation_s": 0.1, "safe_timeout_s": 0.1, "reserve_bytes": 0}
        namenode = await enter(NameNodeServer("127.0.0.1:0", store, **settings))
        datanode = await enter(DataNodeServer(namenode.address, disk / "chunks", heartbeat_s=0.5))
        files = await enter(AsyncClient(namenode.address, replication=1, timeout_s=120))
        await files.put(b"kept", "/kept")
        await files.put(bytes(100), "/file")
        for name, (shortage, code) in SHORTAGES.items():
            with shortage(disk):
                with pytest.raises(OSError, match="the disks of all live DataNodes are full") as refusal:
                    await files.put(bytes(FILE_BYTES), "/refused")
                assert refusal.value.errno == errno.ENOSPC, name
                # The verdict outlasts the refused write, whose bytes are free again by now.
                await asyncio.sleep(5 * disk_watch.GOOD_PROBES * disk_watch.PROBE_S)
                health = datanode.node.about.health()
                assert (health.healthy, health.why) == (False, f"its disk is full ({os.strerror(code)})"), name
                assert [(member.free, member.state) for member in await files.datanodes()] == [(0, "live")], name
                assert not namenode.node.program.failing, name
                assert await files.read("/kept") == b"kept", name
                await files.rm("/file")
                await until(lambda: len(datanode.program.local) == 1, f"a deletion with {name}")
            await until(lambda: datanode.node.about.health().healthy and namenode.node.program.roomy, f"the end of {name}")
            await files.put(bytes(100), "/file")


def datanode_runs_out_of_room(disk):
    disk_watch.PROBE_S = 0.02
    asyncio.run(sweep_shortages(disk))


@pytest.mark.slow
def test_a_datanode_without_room_says_so_and_recovers(tmp_path):
    on_small_disk(datanode_runs_out_of_room, tmp_path, DISK_MB)


@pytest.mark.parametrize(("code", "tests"), [(errno.ENOSPC, [MIB]), (errno.EDQUOT, [MIB]), (errno.EIO, [])])
def test_a_single_refusal_costs_one_test_write(tmp_path, monkeypatch, code, tests):
    sizes = []
    monkeypatch.setattr(REAL_MACHINE.files, "probe", lambda directory, size_bytes: sizes.append(size_bytes))
    free_space = FreeSpace(REAL_MACHINE, tmp_path)
    free_space.note_failure(OSError(code, os.strerror(code)), MIB)
    for _ in range(3):
        free_space.check()
    assert sizes == tests
