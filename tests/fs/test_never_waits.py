"""Nobody waits for ever for a cluster, a server or an open file: one that was never started, is closed or has died gives a clear error."""

import asyncio
import threading
import warnings
from types import SimpleNamespace

import pytest

import bloompy_paxos
from bloompy.commands.demo.cluster import DemoCluster
from bloompy.errors import ClientClosed
from bloompy_fs import DataNodeServer, FsError
from bloompy_fs.client import file_writer
from bloompy_fs.client.chunk_appender import ChunkAppender
from bloompy_fs.cluster import LocalCluster
from bloompy_fs.hdfs.rpc_server import _RpcConnection
from bloompy_fs.testing import HdfsCluster
from tests.never_waits import HANG_S, Planted, assert_all_refuse, assert_clear, in_thread, raise_planted
from tests.runtime.waiting import until_sync

ARGUMENTS = {"address": "127.0.0.1:1", "name": "datanode0", "host": "a"}
SETTINGS = ["MODULE", "prefix", "start", "stop"]
FS_SETTINGS = [*SETTINGS, "credentials", "hdfs", "urls", "wait_for", "web"]
CLUSTERS = {
    "fs": (lambda: LocalCluster(1), FS_SETTINGS, []),
    "hdfs": (lambda: HdfsCluster(1), FS_SETTINGS, ["fs_url", "hadoop_config", "hdfs_url", "http_url"]),
    "paxos": (lambda: bloompy_paxos.LocalCluster(1), SETTINGS, []),
}
"""For each cluster: how to make it, the members that need no start, and further ones that stay valid after the `with` block."""


@pytest.mark.slow
@pytest.mark.parametrize("kind", CLUSTERS)
def test_a_cluster_refuses_calls_before_and_after_its_block(kind):
    make, settings, kept = CLUSTERS[kind]
    settings = [*settings, "servers"]  # A cluster that is not running simply has none.
    cluster = make()
    assert_all_refuse(cluster, ARGUMENTS, settings, says="is not running")
    with cluster:
        pass
    assert_all_refuse(cluster, ARGUMENTS, [*settings, *kept, "directory"], says="its `with` block has ended")


def test_the_cluster_of_the_demo_refuses_calls_before_its_block():
    cluster = DemoCluster(replicated=True)
    harmless = [*SETTINGS, "check", "jobtracker", "logs", "namenode"]
    assert_all_refuse(cluster, ARGUMENTS | {"address": cluster._members[0]}, harmless, says="is not running")


@pytest.mark.slow
def test_a_server_that_has_failed_does_not_keep_its_cluster_from_stopping_the_others():
    with pytest.raises(Planted), LocalCluster(2) as cluster:  # noqa: PT012
        nodes = [server.served.node for server in cluster.datanodes.values()] + [server.served for server in cluster.namenodes.values()]
        nodes[0].abort(Planted())
        until_sync(lambda: nodes[0].error)
    assert [node.state for node in nodes] == ["ended by Planted", "stopped", "stopped"]
    assert not cluster.directory.exists()


@pytest.mark.slow
def test_a_server_that_is_not_running_cannot_be_stopped(cluster):
    with pytest.raises(KeyError) as caught:
        cluster.stop_datanode("datanode9")
    assert "running are: datanode0" in caught.value.__notes__[0]


def test_a_datanode_that_was_never_started_says_so(cluster, tmp_path):
    assert_all_refuse(DataNodeServer(cluster.namenode, tmp_path), {}, [], says="DataNodeServer is not running")


@pytest.mark.anyio
async def test_the_death_of_a_task_of_a_datanode_reaches_those_who_wait_for_it(cluster, tmp_path):
    async def die():
        raise_planted()

    server = DataNodeServer(cluster.namenode, tmp_path, secret="another secret, so that it does not join")
    with pytest.raises(ExceptionGroup):  # noqa: PT012
        async with server:
            wait = asyncio.create_task(server.wait())
            await asyncio.sleep(0)
            server._group.start_soon(die)
            await asyncio.Event().wait()
    for outcome in (wait, server.wait()):
        with pytest.raises(Planted):
            await outcome


@pytest.mark.anyio
async def test_a_chunk_that_arrives_after_the_rules_have_stopped_gives_no_warning(cluster, tmp_path):
    async with DataNodeServer(cluster.namenode, tmp_path, secret="another secret, so that it does not join") as server:
        pass
    with warnings.catch_warnings(action="error"):
        server.plane.events.stored(1, 10)


@pytest.mark.anyio
async def test_the_namenode_hangs_up_on_a_client_of_hdfs_whose_task_has_died():
    async def die():
        raise_planted()

    has_hung_up = asyncio.Event()
    connection = _RpcConnection.__new__(_RpcConnection)
    connection._tasks = set()
    connection._transport = SimpleNamespace(abort=has_hung_up.set)
    connection._spawn(die())
    await asyncio.wait_for(has_hung_up.wait(), HANG_S)


@pytest.mark.slow
def test_the_files_of_a_closed_client_refuse_calls_but_can_be_given_up(cluster, fs):
    fs.put(bytes(3 << 20), "/old")
    with cluster.client(replication=1) as client:
        reader = client.open("/old")
        reader.read(2 << 20)
        appender, completed, discarded = client.open("/log", "ab"), client.open("/new", "wb"), client.open("/other", "wb")
        blocks = client.blocks("/old")
        next(blocks)
    for call in (reader.read, appender.flush, appender.close, completed.close):
        assert_clear(in_thread(call), ClientClosed)
    for call in (reader.close, discarded.discard, blocks.close):
        in_thread(call).result(HANG_S)
    assert all(file.closed for file in (reader, appender, completed, discarded))
    assert not fs.exists("/new")


def test_a_writer_whose_lease_nobody_renews_any_more_says_why(fs, monkeypatch):
    has_died = threading.Event()

    async def die(appender):
        has_died.set()
        raise_planted()

    monkeypatch.setattr(file_writer, "_TEND_S", 0.001)
    monkeypatch.setattr(ChunkAppender, "wait", die)
    file = fs.open("/new", "wb")
    assert has_died.wait(HANG_S)
    with pytest.raises(FsError, match="the task that keeps it open has failed") as caught:
        file.close()
    assert isinstance(caught.value.__cause__, Planted)
    assert not fs.exists("/new")


def test_fsspec_refuses_calls_when_its_client_is_closed(cluster):
    fsspec_files = pytest.importorskip("bloompy_fs.filesystem", exc_type=ImportError)
    files = fsspec_files.BloompyFileSystem(cluster.namenode, secret=cluster.secret, skip_instance_cache=True)
    files.client.close()
    for method in (files.info, files.ls, files.exists, files.isdir, files.isfile, files.open, files.mkdir, files.rm, files.cat_file):
        assert_clear(in_thread(lambda method=method: method("/a")), ClientClosed)
