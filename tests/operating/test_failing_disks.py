"""A server that cannot write says so, and gets no more work."""

from __future__ import annotations

import asyncio
import errno
import os
import tempfile
from contextlib import AsyncExitStack

import pytest

from bloompy import Node
from bloompy.commands.serving.launchers import wait_for
from bloompy.inspection.monitoring.metrics import exposition
from bloompy.runtime.observing import disk_watch
from bloompy_fs import AsyncClient
from bloompy_fs.servers import DataNodeServer, NameNodeServer
from bloompy_fs.servers.metrics import datanode_metrics, namenode_metrics
from bloompy_mr import TaskTracker
from bloompy_mr.node import jobtracker_node
from bloompy_mr.policies import make_jobtracker
from tests.groups.shop import Shop


@pytest.fixture
def errors(monkeypatch):
    """The errno with which test writes fail, by the name of their directory."""
    by_name = {}

    def temporary_file(*arguments, real=tempfile.TemporaryFile, **options):
        if number := by_name.get(os.path.basename(options.get("dir") or "")):
            raise OSError(number, os.strerror(number))
        return real(*arguments, **options)

    monkeypatch.setattr(tempfile, "TemporaryFile", temporary_file)
    monkeypatch.setattr(disk_watch, "PROBE_S", 0.02)
    return by_name


async def until(condition):
    await asyncio.to_thread(wait_for, condition, "the condition", 120)


@pytest.mark.slow
@pytest.mark.anyio
@pytest.mark.parametrize("fault", ["EIO", "EROFS", "gone"])
async def test_the_chunks_of_a_failed_datanode_are_repaired_elsewhere(tmp_path, errors, caplog, fault):
    async with AsyncExitStack() as stack:
        enter = stack.enter_async_context
        namenode = await enter(NameNodeServer("127.0.0.1:0", tmp_path / "names.db", repair_s=0.1, propagation_s=0.1, reserve_bytes=0))
        bad, *good = [await enter(DataNodeServer(namenode.address, tmp_path / name, heartbeat_s=0.5)) for name in ("bad", "a", "b")]
        files = await enter(AsyncClient(namenode.address, replication=2))
        await until(lambda: len(namenode.node.program.roomy) == 3)
        for number in range(16):
            await files.put(b"early", f"/{number}")
        if fault == "gone":
            (tmp_path / "bad").rename(tmp_path / "elsewhere")
        else:
            errors["bad"] = getattr(errno, fault)
        await until(lambda: namenode.node.program.failing)
        held = len(bad.program.local)
        for number in range(16, 24):
            await files.put(b"late", f"/{number}")
        await until(lambda: all(len(server.program.local) == 24 for server in good))
        assert len(bad.program.local) == held
        assert not bad.node.about.health().healthy
        assert f"cannot write to {tmp_path / 'bad'}" in caplog.text
        assert "datanode_disk_failed 1\n" in exposition(datanode_metrics(bad))
        assert "datanodes_failing 1\n" in exposition(namenode_metrics(namenode.node.program))
        if fault != "gone":
            errors.clear()
            await until(lambda: len(namenode.node.program.roomy) == 3 and bad.node.about.health().healthy)


@pytest.mark.parametrize("shortage", [errno.ENOSPC, errno.EDQUOT, errno.EMFILE])
def test_a_shortage_is_not_a_failed_disk(tmp_path, errors, shortage):
    errors[tmp_path.name] = shortage
    assert disk_watch.DiskWatch(tmp_path, print)._probe().fault == ""


@pytest.mark.slow
def test_a_tasktracker_with_a_failed_disk_offers_no_slots(tmp_path, errors):
    with (
        jobtracker_node(make_jobtracker(secret=b"the secret of our side"), "127.0.0.1:0", secret=b"the secret of our side") as node,
        TaskTracker(node.address, secret=b"the secret of our side", directory=tmp_path, heartbeat_s=0.1) as tracker,
    ):

        def wait_for_slots(count):
            wait_for(lambda: [row.map_slots + row.reduce_slots for row in node.program.tracker] == [count], f"{count} slots", 120)

        errors[tracker._work_directory.name] = errno.EIO
        wait_for_slots(0)
        assert tracker.health().why == "it cannot write to its disk (Input/output error)"
        errors.clear()
        wait_for_slots(4)


def test_an_idle_node_notices_that_its_store_is_gone(tmp_path):
    with Node(Shop(), store=tmp_path / "state.db") as node:
        assert node.about.health().healthy
        (tmp_path / "state.db").unlink()
        assert node.about.health().why == "it cannot write to its disk (a file of its store was removed or replaced)"
