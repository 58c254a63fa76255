"""Each client and server of the store, the file system and MapReduce replaces a silent connection, and keeps one that is only slow."""

from __future__ import annotations

import os
from contextlib import closing
from types import SimpleNamespace

import pytest

import bloompy_fs
import bloompy_mr
import bloompy_paxos
from bloompy.commands.serving.launchers import wait_for
from bloompy.runtime.machine import REAL_MACHINE
from bloompy.runtime.transports.connections import link_watch
from bloompy_fs.cluster import LocalCluster
from bloompy_fs.dataport.connection import DataConnection, listening
from bloompy_mr.data import shuffle_transfer
from bloompy_mr.data.shuffle_transfer import ShuffleFetcher, ShuffleServer
from bloompy_mr.tracker.tasktracker import TaskTracker
from tests.operating.proxied_servers import proxied_datanode
from tests.operating.time_limits import PATIENCE_S, hurry_receiving, wait_long_for_namenodes, wait_long_on_working_links
from tests.proxy import Proxy

pytestmark = pytest.mark.slow


@pytest.fixture
def hurried_watch(monkeypatch):
    monkeypatch.setattr(link_watch, "ROUND_S", 0.1)
    monkeypatch.setattr(link_watch, "STALL_S", 0.3)


# -- connections that carry rows


@pytest.mark.usefixtures("hurried_watch")
def test_a_client_of_the_store():
    with bloompy_paxos.LocalCluster(1) as cluster, Proxy(cluster.addresses[0]) as proxy:
        with bloompy_paxos.Client([proxy.address], cluster.secret, timeout_s=PATIENCE_S) as store:
            store.put("key", 1)
            proxy.go_silent()
            assert store.get("key") == 1
        assert len(proxy.links) > 1


@pytest.mark.usefixtures("hurried_watch")
def test_a_client_of_a_namenode_and_a_datanode(tmp_path):
    with (
        LocalCluster(0) as cluster,
        Proxy(cluster.namenode) as proxy,
        proxied_datanode(cluster, tmp_path, proxy.address),
        bloompy_fs.Client(proxy.address, cluster.secret, timeout_s=PATIENCE_S) as files,
    ):
        files.mkdir("/before")
        proxy.go_silent()
        files.mkdir("/after")
        [silent] = files.datanodes(dead=True)
        wait_for(lambda: any(datanode.seen > silent.seen + 1 for datanode in files.datanodes()), "new heartbeats")


@pytest.mark.usefixtures("hurried_watch")
def test_a_client_of_a_jobtracker_and_a_tasktracker():
    with (
        bloompy_mr.LocalCluster(0, secret="the secret of our side") as cluster,
        Proxy(cluster.address) as proxy,
        TaskTracker(proxy.address, secret=b"the secret of our side", heartbeat_s=0.2),
        bloompy_mr.Client(proxy.address, secret="the secret of our side", timeout_s=PATIENCE_S) as client,
    ):
        wait_for(client.trackers, "the TaskTracker")
        proxy.go_silent()
        with client.executor() as executor:
            assert executor.submit(pow, 2, 3).result(120) == 8


def test_a_client_of_the_store_sends_and_gets_a_large_value_once_over_a_slow_link():
    """Without a look at the link, the client retries twice a second, and the copies fill the link for many seconds."""
    value = os.urandom(900_000)
    with bloompy_paxos.LocalCluster(1) as cluster, Proxy(cluster.addresses[0], bytes_per_s=600_000) as proxy:
        with bloompy_paxos.Client([proxy.address], cluster.secret, timeout_s=120) as store:
            store.get("other")
            store.put("key", value)
            assert store.get("key") == value
            store.get("other")  # Its reply comes after all copies.
        # The replies to `put` and `get` both hold the value. A busy machine may cause one retry.
        assert proxy.carried_bytes < 5.5 * len(value)


# -- data ports


def test_a_writer_and_a_reader_of_a_datanode(tmp_path, monkeypatch):
    wait_long_for_namenodes(monkeypatch)
    data = os.urandom(12_000_000)
    with LocalCluster(0) as cluster, proxied_datanode(cluster, tmp_path) as proxy, cluster.client(timeout_s=5, replication=1) as files:
        wait_long_on_working_links(monkeypatch, proxy)
        with files.open("/file", "ab") as file:
            file.write(data[:1])
            file.flush()
            proxy.go_silent()
            file.write(data[1:])
        with files.open("/file") as file:
            start = file.read(2_000_000)
            proxy.go_silent()
            assert start + file.read() == data


def test_a_chain_of_datanodes(tmp_path, monkeypatch):
    with (
        LocalCluster(0) as cluster,
        cluster.client(replication=2) as files,
        proxied_datanode(cluster, tmp_path / "a", timeout_s=PATIENCE_S) as one,
        proxied_datanode(cluster, tmp_path / "b", timeout_s=PATIENCE_S) as other,
    ):
        hurry_receiving(monkeypatch, 60)
        wait_long_on_working_links(monkeypatch, one, other)
        with files.open("/file", "ab") as file:
            file.write(b"before")
            file.flush()
            # The second DataNode of the chain has not acknowledged for another one, so it has sent less.
            min(one, other, key=lambda proxy: proxy.links[0].carried_bytes["back"]).go_silent()
            file.write(b" after")
        assert files.read("/file") == b"before after"
        wait_for(lambda: all(len(chunk.holders) == 2 for chunk in files.chunks("/file")), "both replicas")


@pytest.mark.parametrize("backlog_bytes", [[0], [9, 9], [9, 8, 8, 8, 7]], ids=["silent", "stuck", "slow"])
def test_a_data_connection_waits_as_long_as_its_peer_takes_bytes(backlog_bytes, monkeypatch):
    steps = []

    def receive():
        steps.append(None)
        raise BlockingIOError

    monkeypatch.setattr("bloompy.base.os_compat.unacknowledged_bytes", lambda _: backlog_bytes[: len(steps)][-1])
    with listening("127.0.0.1") as port, closing(DataConnection(60)) as connection:
        connection.open(f"127.0.0.1:{port.getsockname()[1]}")
        with pytest.raises(TimeoutError, match="did not respond for 60 s"):
            connection._patiently(receive)
    assert len(steps) == (15 if len(backlog_bytes) == 5 else 10)


def test_a_reduce_task(tmp_path):
    with closing(ShuffleServer(tmp_path, b"the secret of our side")) as server, Proxy(server.address) as proxy:
        server.logs = lambda attempt: b"text"
        with closing(ShuffleFetcher(b"the secret of our side", timeout_s=PATIENCE_S)) as fetcher:
            fetcher.log(proxy.address, 1, 0, 0)
            proxy.go_silent()
            silent = fetcher._open[proxy.address].secure.connection
            assert silent.gettimeout() == PATIENCE_S
            silent.settimeout(0.1)  # The connection that replaces it has the whole limit.
            assert fetcher.log(proxy.address, 1, 0, 0) == b"text"


def test_a_tasktracker_waits_for_a_slow_reduce_task(tmp_path, monkeypatch):
    answer_requests = ShuffleServer._answer_requests

    def answer_late_requests_too(server, secure, *arguments):
        """The short limit stays on the socket, but the server reads only when the request is there."""

        def receive(count):
            if not secure.has_pending_bytes:
                REAL_MACHINE.wait_until_readable(secure.connection, PATIENCE_S)
            return secure.recv(count)

        monkeypatch.setattr(shuffle_transfer, "IDLE_TIMEOUT_S", 0.3)
        secure.connection.settimeout(0.3)
        answer_requests(server, SimpleNamespace(recv=receive, receive_exactly=secure.receive_exactly, connection=secure.connection), *arguments)

    monkeypatch.setattr(ShuffleServer, "_answer_requests", answer_late_requests_too)
    data = bytes(6_000_000)
    with closing(ShuffleServer(tmp_path, b"the secret of our side")) as server, Proxy(server.address, bytes_per_s=2_000_000) as proxy:
        server.logs = lambda attempt: data
        with closing(ShuffleFetcher(b"the secret of our side", timeout_s=PATIENCE_S)) as fetcher:
            assert fetcher.log(proxy.address, 1, 0, 0) == data
