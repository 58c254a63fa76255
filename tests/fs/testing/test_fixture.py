"""An HDFS for tests: `LocalCluster(hdfs=…)`, `HdfsCluster`, and the pytest fixture `hdfs_cluster`."""

from __future__ import annotations

import fcntl
import gc
import os
import random
import socket
import subprocess
import sys
import termios
import time
import tomllib
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import pytest
from hdfs import HdfsError, InsecureClient

from bloompy.commands.serving.launchers import are_free, free_addresses, listener_at
from bloompy.errors import ParameterError, TransportError, UsageError
from bloompy.runtime.transports.addresses import split_address
from bloompy_fs import Client, DataNode
from bloompy_fs.cluster import LocalCluster
from bloompy_fs.hdfs.rpc_port_settings import HdfsSettings
from bloompy_fs.testing import HdfsCluster
from tests.docs.pages import ROOT
from tests.fs.patience import PATIENT
from tests.layers.test_layers import loaded_after

ENTRY = "bloompy_fs.testing.entry"
HANGS_S = 60
"""A connection that has not ended after this time was left open."""
in_threads_and_processes = pytest.mark.parametrize("processes", [False, True], ids=["threads", "processes"])


@pytest.fixture
def native() -> Any:
    """The module of a real client of `hdfs://`."""
    return pytest.importorskip("hdfs_native")


def write(client: Any, path: str, data: bytes) -> None:
    with client.create(path) as file:
        file.write(data)


def read(client: Any, path: str) -> bytes:
    with client.read(path) as file:
        return bytes(file.read())


# --- LocalCluster(hdfs=…) ----------------------------------------------------------------------------------------


@pytest.mark.slow
def test_by_default_a_local_cluster_has_a_secret_and_no_further_ports() -> None:
    with LocalCluster(1) as cluster:
        assert (cluster.urls, cluster.web, cluster.hdfs) == ([f"fs://{cluster.namenode}"], (), ())
        assert cluster.secret


@pytest.mark.parametrize(("form", "processes"), [(bool, False), (str, False), (HdfsSettings, False), (lambda one: HdfsSettings(one, False), True)])
def test_a_local_cluster_serves_hdfs_without_its_secret(native: Any, form: Any, processes: bool) -> None:
    [address] = free_addresses(1)
    with LocalCluster(1, hdfs=form(address), processes=processes, **PATIENT) as cluster, cluster.client() as fs:
        assert form is bool or cluster.hdfs == (address,)
        assert cluster.urls == [f"fs://{cluster.namenode}", f"hdfs://{cluster.hdfs[0]}"]
        write(native.Client(cluster.urls[-1]), "/a", b"words")
        assert fs.read("/a") == b"words"


@pytest.mark.slow
def test_webhdfs_of_a_local_cluster_asks_for_the_secret_unless_hdfs_is_open_to_all() -> None:
    with LocalCluster(1, web=True, hdfs=True) as cluster, pytest.raises(HdfsError):
        InsecureClient(cluster.urls[1]).list("/")
    with LocalCluster(1, web=True, hdfs=HdfsSettings("127.0.0.1:0", authentication=False)) as cluster:
        assert InsecureClient(cluster.urls[1]).list("/") == []


@pytest.mark.slow
def test_namenodes_keep_their_ports_while_others_come_and_go() -> None:
    # Four NameNodes share this process. On a busy machine, the default timers would make them call one election after the other.
    with LocalCluster(1, namenodes=3, hdfs=True, web=True, pulse_s=0.2, election_s=2.0) as cluster:
        first, *_ = cluster.namenode.split(",")
        web, hdfs = cluster.web, cluster.hdfs
        cluster.add_namenode()
        cluster.remove_namenode(first)
        assert (cluster.web[:2], cluster.hdfs[:2]) == (web[1:], hdfs[1:])
        servers: list[Any] = [cluster.namenodes[address] for address in cluster.namenode.split(",")]
        assert [(one.served.web, one.served.hdfs) for one in servers] == list(zip(cluster.web, cluster.hdfs, strict=True))


@pytest.mark.slow
def test_hdfs_with_partitions_is_rejected(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match="several partitions, and this LocalCluster has 2"):
        LocalCluster(hdfs=True, partitions=2)
    with LocalCluster(1, tmp_path, partitions=2):
        pass
    with pytest.raises(UsageError, match="several partitions"), LocalCluster(1, tmp_path, hdfs=True):
        pass


@pytest.mark.parametrize("option", ["hdfs", "web"])
def test_wrong_addresses_are_rejected(option: str) -> None:
    for value in (9000, "hdfs://127.0.0.1:9000"):
        with pytest.raises(UsageError, match=f"{option}=.* is not an address to listen on"):
            LocalCluster(**{option: value})
    with pytest.raises(TransportError, match="'9000' is not an address"):
        LocalCluster(**{option: "9000"})
    [address] = free_addresses(1)
    with listener_at(address), pytest.raises(UsageError, match=f"(?s){address} is already in use.*{option}=True"), LocalCluster(**{option: address}):
        pass


def test_ports_do_not_depend_on_the_seed_of_a_test() -> None:
    state = random.getstate()
    free_addresses(3)
    assert random.getstate() == state


# --- HdfsCluster -------------------------------------------------------------------------------------------------


@in_threads_and_processes
def test_three_clients_need_no_settings_and_keep_working_after_restarts(native: Any, processes: bool) -> None:
    with HdfsCluster(1, processes=processes, **PATIENT) as cluster, Client(cluster.fs_url) as fs:
        urls = [cluster.fs_url, cluster.http_url, cluster.hdfs_url]
        assert cluster.urls == urls
        hdfs, web = native.Client(cluster.hdfs_url), InsecureClient(cluster.http_url, user="somebody")
        for number, restart in enumerate([lambda: None, cluster.restart_namenode, cluster.restart_datanode]):
            restart()
            assert [cluster.fs_url, cluster.http_url, cluster.hdfs_url] == urls
            write(hdfs, f"/hdfs{number}", b"words")
            web.write(f"/web{number}", b"words")
            fs.put(b"words", f"/fs{number}")
            for one in fs.ls("/"):
                with web.read(one.path) as file:
                    assert [read(hdfs, one.path), file.read(), fs.read(one.path)] == [b"words"] * 3
    assert are_free(urlsplit(url).netloc for url in urls)
    assert not cluster.directory.exists()


@pytest.mark.slow
def test_a_restart_returns_when_the_namenode_knows_all_chunks(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("bloompy_fs.servers.datanode.DataNode", lambda **given: DataNode(**given, report_rows=1))  # reports take many ticks
    with HdfsCluster(1, **PATIENT) as cluster, cluster.client(chunk_size=2**16) as fs:
        fs.put(bytes(60 * 2**16), "/a")
        for restart in (cluster.restart_datanode, cluster.restart_namenode):
            restart()
            server: Any = cluster.datanodes["datanode0"]
            assert [[holder.address for holder in chunk.holders] for chunk in fs.layout("/a").chunks] == [[server.served.data]] * 60


def test_files_outlive_a_datanode_and_servers_restart_in_any_order(native: Any) -> None:
    with HdfsCluster() as cluster:
        client = native.Client(cluster.hdfs_url)
        write(client, "/a", b"words")
        cluster.kill_datanode()
        assert list(cluster.datanodes) == ["datanode1", "datanode2"]
        assert read(client, "/a") == b"words"
        cluster.kill_namenode()
        cluster.restart_datanode()
        cluster.restart_namenode()
        assert len(cluster.datanodes) == 3
        cluster.kill_datanode("datanode2", wait=True)
        write(client, "/b", b"more")  # this client fails if the NameNode sends it to a dead DataNode
        assert read(client, "/b") == b"more"


def test_a_client_with_the_configuration_follows_the_leader(native: Any) -> None:
    with HdfsCluster(1, namenodes=3, **PATIENT) as cluster:
        urls, config = cluster.urls, cluster.hadoop_config
        client = native.Client(config["fs.defaultFS"], config)
        write(client, "/a", b"words")
        cluster.kill_namenode()
        write(client, "/b", b"more")
        assert read(native.Client(cluster.hdfs_url), "/b") == b"more"
        assert InsecureClient(cluster.http_url).list("/") == ["a", "b"]
        cluster.kill_namenode()
        with pytest.raises(UsageError, match="only 1 of its 3 NameNodes"):
            cluster.hdfs_url
        cluster.kill_namenode()
        for _ in range(4):  # the first has no majority, and the last kills the leader
            cluster.restart_namenode()
        assert (cluster.urls, cluster.hadoop_config, read(client, "/a")) == (urls, config, b"words")


def connected(stack: ExitStack, address: str) -> socket.socket:
    return stack.enter_context(socket.create_connection(split_address(address), HANGS_S))


def asking(stack: ExitStack, url: str) -> socket.socket:
    """A connection on which a server has begun to answer a GET. Nobody reads the rest."""
    parts = urlsplit(url)
    connection = connected(stack, parts.netloc)
    connection.sendall(f"GET {parts.path}?{parts.query} HTTP/1.1\r\nHost: {parts.netloc}\r\n\r\n".encode())
    assert connection.recv(12) == b"HTTP/1.1 200"
    return connection


def bytes_until_the_end(connection: socket.socket) -> int:
    """Raises TimeoutError if the server has left the connection open."""
    count = 0
    with suppress(ConnectionError):
        while data := connection.recv(2**20):
            count += len(data)
    return count


@pytest.fixture
def without_collector() -> Iterator[None]:
    """The garbage collector would close sockets that a server forgot."""
    gc.disable()
    yield
    gc.enable()


@pytest.mark.slow
@pytest.mark.usefixtures("without_collector")
def test_a_killed_thread_drops_its_connections_and_frees_its_ports(caplog: pytest.LogCaptureFixture) -> None:
    size = 64 * 2**20  # more than the buffers of a connection hold
    with HdfsCluster(1, **PATIENT) as cluster, cluster.client() as fs, ExitStack() as stack:
        fs.put(bytes(size), "/a")
        [member] = fs.datanodes()
        of_datanode = [cluster.datanodes["datanode0"].wait_until_listening(), member.address, member.web]
        of_namenode = [cluster.namenode, *cluster.web, *cluster.hdfs]
        for kill, addresses, url in (
            (cluster.kill_datanode, of_datanode, f"http://{member.web}/webhdfs/v1/a?op=OPEN"),
            (cluster.kill_namenode, of_namenode, f"{cluster.http_url}/webhdfs/v1/a?op=GETFILESTATUS"),
        ):
            connections = [*(connected(stack, address) for address in addresses), asking(stack, url)]
            cluster.wait_for(lambda connections=connections: is_stalled(connections[-1]), "the buffers to fill")
            connections += [connected(stack, address) for address in addresses]  # the server may not have accepted these yet
            kill()
            assert [bytes_until_the_end(one) < size for one in connections] == [True] * 7
            assert are_free(addresses)
    assert [record.getMessage() for record in caplog.records if record.levelname == "ERROR"] == []


def is_stalled(connection: socket.socket) -> bool:
    """Whether no more data has arrived for a moment."""

    def waiting() -> bytes:
        return fcntl.ioctl(connection, termios.FIONREAD, bytes(4))

    before = waiting()
    time.sleep(0.3)
    return waiting() == before


@pytest.mark.slow
def test_errors_name_the_servers_that_there_are() -> None:
    with HdfsCluster(1) as cluster:
        for method in (cluster.kill_datanode, cluster.restart_datanode):
            with pytest.raises(UsageError, match="(?s)DataNode 'other'.*give one of datanode0"):
                method("other")
        for method in (cluster.kill_namenode, cluster.restart_namenode):
            with pytest.raises(UsageError, match=f"(?s)'other'.*give one of {cluster.namenode}"):
                method("other")
        for kill, remedy in ((cluster.kill_datanode, "restart_datanode"), (cluster.kill_namenode, "restart_namenode")):
            kill()
            with pytest.raises(UsageError, match=remedy):
                kill()


def test_wrong_options_are_rejected() -> None:
    for options in ({"datanodes": 0}, {"namenodes": "3"}, {"hdfs": False}, {"web": None}):
        with pytest.raises(UsageError, match=f"cannot have {next(iter(options))}="):
            HdfsCluster(**options)
    with pytest.raises(ParameterError, match="datanode"), HdfsCluster(datanode=1):
        pass


# --- the fixture -------------------------------------------------------------------------------------------------

TESTS_OF_A_USER = """
import sys
import pytest

pytest.register_assert_rewrite("bloompy_fs.servers")  # pytest does this for an installed bloompy
pytestmark = pytest.mark.hdfs_cluster(datanodes=2)

@pytest.mark.parametrize("turn", [1, 2])
def test_each_test_begins_with_no_files_and_all_servers(hdfs_cluster, turn):
    with hdfs_cluster.client() as fs:
        assert (fs.ls("/"), len(fs.datanodes())) == ([], 2)
        fs.put(b"words", "/a")
    hdfs_cluster.kill_datanode()
    hdfs_cluster.kill_namenode()

@pytest.mark.hdfs_cluster(datanodes=1)
def test_the_closest_marker_counts(hdfs_cluster):
    assert len(hdfs_cluster.datanodes) == 1

@pytest.mark.parametrize("hdfs_cluster", [{"datanodes": 4}, 4], indirect=True)
def test_a_parameter_counts_more(hdfs_cluster):
    assert len(hdfs_cluster.datanodes) == 4

def test_the_asserts_of_the_servers_are_not_rewritten():
    assert type(sys.modules["bloompy_fs.servers.namenode"].__loader__).__name__ == "SourceFileLoader"

@pytest.mark.hdfs_cluster(1)
def test_a_marker_without_names(hdfs_cluster):
    pass
"""


@pytest.mark.slow
def test_the_fixture_is_new_for_each_test_and_takes_options(tmp_path: Path) -> None:
    (tmp_path / "test_user.py").write_text(TESTS_OF_A_USER, encoding="utf-8")
    environment = os.environ | {"PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    command = [sys.executable, "-m", "pytest", "-q", "--strict-markers", "-W", "error", "-p", ENTRY]
    printed = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True).stdout
    assert "5 passed, 2 errors" in printed
    assert "the parameter 4 for hdfs_cluster in test_user.py::test_a_parameter_counts_more[4] is not a dict" in printed
    assert "test_user.py::test_a_marker_without_names has the argument 1 without a name" in printed


@pytest.mark.slow
def test_pytest_finds_the_plugin_and_loads_nothing_else_for_it() -> None:
    project = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]
    assert ENTRY in project["entry-points"]["pytest11"].values()
    # Every start of pytest also loads bloompy's own plugin. `tests/layers/test_layers.py` lists the modules of that one.
    before, after = loaded_after("import pytest, bloompy.testing.entry", f"import {ENTRY}")
    assert after - before == {"bloompy_fs", "bloompy_fs.testing", ENTRY}
