"""If the system fails to list, examine or read a DataNode's files, no chunk is taken for missing, shortened or permanently written off."""

from __future__ import annotations

import errno
import itertools
import os
from contextlib import contextmanager

import anyio
import pytest

from bloompy.errors import UsageError
from bloompy_fs.chunks.disk_file_writer import ChunkTaken
from bloompy_fs.chunks.file_format import ChunkDamaged
from bloompy_fs.chunks.open_replicas import PipelineReplicas
from bloompy_fs.chunks.store import ChunkStore, DataNodeIdentity, identity_in
from bloompy_fs.servers import DataNodeServer
from tests.fs.dataport.test_scanner import Looked

DATA = bytes(range(250)) * 8
READING_CALLS = ("listdir", "stat", "fstat", "open", "pread")


@contextmanager
def failing_reads(first, lasts, code):
    """Fail the reading call with the number `first`, and all later ones if the fault `lasts`. Yield a list of the failed calls."""
    numbers = itertools.count()
    failed = []

    def failing(real):
        def call(file, *arguments, **options):
            number = next(numbers)
            if number == first or (lasts and number > first):
                failed.append(real.__name__)
                raise OSError(code, os.strerror(code), None if isinstance(file, int) else os.fspath(file))
            return real(file, *arguments, **options)

        return call

    with pytest.MonkeyPatch.context() as patch:
        for name in READING_CALLS:
            patch.setattr(os, name, failing(getattr(os, name)))
        yield failed


# Each of these prepares a DataNode that has chunk 5, and returns the operation to try. That asserts its result, unless it raises an error.


def scan(node):
    os.utime(node.store.directory / "5", (1, 1))
    node.store.written.clear()
    return node.look


def verification(node):
    return lambda: anyio.run(node.inspection.plane.verify, 5)


def start(node):
    def list_chunks():
        lengths = node.store.chunks()
        assert lengths == {5: len(DATA)} or (list(lengths), node.store.unreadable) == ([5], {5})

    return list_chunks


def visible_length(node):
    def ask():
        assert PipelineReplicas(node.store).visible(5).length == len(DATA)

    return ask


def pipeline_recovery(node):
    def resume():
        with node.store.resume(6, 5, 100, keeps=True) as writer:
            assert writer.length == len(DATA)

    return resume


def lease_recovery(node):
    def recover():
        assert PipelineReplicas(node.store).recover(5, 6).length == len(DATA)

    return recover


def fenced_writer(node):
    replicas = PipelineReplicas(node.store)
    replicas.recover(7, 8)

    def begin():
        with pytest.raises(ChunkTaken), node.store.write(7) as writer:
            replicas.begin(writer, 0)

    return begin


def restart_after_a_kill(node):
    writer = node.store.write(7)
    PipelineReplicas(node.store).begin(writer, 0)
    writer.write(DATA)
    os.close(writer.file)
    restarted = ChunkStore(node.store.directory)

    def restore():
        try:
            PipelineReplicas(restarted).restore()
            assert restarted.length(7) == len(DATA)
        finally:
            restarted.close()

    return restore


@pytest.mark.slow
@pytest.mark.parametrize("lasts", [False, True])
@pytest.mark.parametrize("code", [errno.EIO, errno.EACCES], ids=errno.errorcode.get)
@pytest.mark.parametrize(
    "prepare", [scan, verification, start, visible_length, pipeline_recovery, lease_recovery, fenced_writer, restart_after_a_kill]
)
def test_a_failed_read_is_named_and_costs_no_chunk(tmp_path, caplog, prepare, code, lasts):
    for first in itertools.count():
        directory = tmp_path / str(first)
        node = Looked(directory)
        node.write(5, DATA)
        node.look()
        operation = prepare(node)
        caplog.clear()
        messages = []
        with failing_reads(first, lasts, code) as failed:
            try:
                operation()
            except (OSError, ChunkDamaged) as error:
                messages.append(str(error))
        for message in (*messages, *caplog.messages):
            assert (str(directory) in message, os.strerror(code) in message, "is damaged" in message) == (True, True, False), message
        reports = {what for what, chunk, *_ in node.told if chunk == 5}
        assert reports <= ({"checked", "damaged"} if lasts else {"checked"}), failed
        assert "damaged" not in reports or caplog.messages
        # The disk works again.
        is_written_off = "damaged" in reports or 5 in node.store.unreadable
        assert ("checked", 5, len(DATA)) in node.look() or not is_written_off
        with node.store.open(5) as reader:
            assert reader.block(0) == DATA
        node.store.close()
        if not failed:
            assert first > 0
            assert not messages
            break


@pytest.mark.slow
@pytest.mark.anyio
async def test_a_datanode_starts_with_an_unreadable_chunk_and_offers_it_once_it_can(tmp_path, monkeypatch):
    node = Looked(tmp_path)
    node.store.identity(DataNodeIdentity("d0"))
    for chunk in (5, 6):
        node.write(chunk, DATA)
    node.store.close()

    def open_all_but_5(path, *arguments, real=os.open, **options):
        if path == "5":
            raise OSError(errno.EIO, os.strerror(errno.EIO), path)
        return real(path, *arguments, **options)

    async def wait_for_states(states):
        with anyio.fail_after(120):
            while {row.chunk: row.state for row in server.program.local} != states:
                await anyio.sleep(0.01)

    monkeypatch.setattr(os, "open", open_all_but_5)
    async with DataNodeServer("127.0.0.1:1", tmp_path, look_s=0.05, scrub_s=None) as server:
        await wait_for_states({5: "corrupt", 6: "ok"})
        monkeypatch.undo()
        await wait_for_states({5: "ok", 6: "ok"})
        assert server.program.local[5].length == len(DATA)


def test_an_unreadable_identity_is_not_called_invalid(tmp_path):
    (tmp_path / "identity.json").mkdir()
    with pytest.raises(UsageError, match=r"cannot read .*identity.json: (Is a directory|Permission denied)"):
        identity_in(tmp_path)
