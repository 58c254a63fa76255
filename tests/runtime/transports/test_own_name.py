"""A server that is given its machine's own name is reachable under it, even if /etc/hosts maps that name to loopback.

`tests/hosts` tries that on separate hosts. Here, a loopback address that no name has stands in for the machine's real interface.
"""

from __future__ import annotations

import sys
from contextlib import closing

import pytest

from bloompy import Node
from bloompy.runtime.certificates.authority import Authority
from bloompy.runtime.transports.addresses import local_host_towards, own_address, split_address
from bloompy.runtime.transports.credentials import credentials_of
from bloompy.runtime.transports.loopback_names import is_own_name_on_loopback
from bloompy.runtime.web.server import WebServer
from bloompy_fs.commands.servers import _default_listen_address
from bloompy_fs.hdfs.rpc_port_settings import HdfsSettings
from bloompy_fs.servers import DataNodeServer, NameNodeServer
from bloompy_fs.webhdfs.http_server import HttpSettings
from bloompy_mr.executor.call_handout_server import CallServer
from bloompy_mr.tracker.tasktracker import TaskTracker
from tests.runtime.transports.fake_names import accepts
from tests.runtime.transports.test_return_paths import Echo, Messages, echoed

SECRET = "the secret of our side"

pytestmark = [pytest.mark.anyio, pytest.mark.skipif(sys.platform != "linux", reason="only Linux has all of 127.0.0.0/8 on loopback")]

OTHER_INTERFACE = "127.0.0.9"
DEBIAN = "127.0.0.1 localhost dev.test h1.test\n127.0.1.1 h1.example.org h1 namenode"
ON_THE_LINE_OF_LOCALHOST = "127.0.0.1 localhost localhost.localdomain h1.example.org h1 h1.localhost dev.test"
NOBODY = "127.0.0.1:1"
"""A master for workers that only need to start."""


@pytest.fixture
def debian(names):
    names.read_hosts_file(DEBIAN)


def is_open_to_others(address):
    return accepts(OTHER_INTERFACE, split_address(address)[1])


def warnings_in(caplog):
    return [record.getMessage() for record in caplog.records if "other machines cannot reach" in record.getMessage()]


@pytest.mark.parametrize(
    ("hosts_file", "own_names"),
    [
        (DEBIAN, {"h1", "h1.example.org", "namenode"}),
        (ON_THE_LINE_OF_LOCALHOST, {"h1", "h1.example.org"}),
        ("127.0.1.1 h1\n192.0.2.1 h1\n192.0.2.2 h2", {"h1"}),
        ("192.0.2.1 h1\n127.0.0.1 dev.test", set()),
        ("127.0.1.1 former-name", set()),
    ],
)
def test_only_the_machine_s_own_names_count(names, hosts_file, own_names):
    names.read_hosts_file(hosts_file)
    assert set(filter(is_own_name_on_loopback, [*names.addresses, "127.0.1.1", "unknown"])) == own_names


def test_a_machine_that_is_called_localhost_stays_on_loopback(names):
    names.own_name = "localhost.localdomain"
    names.read_hosts_file(ON_THE_LINE_OF_LOCALHOST)
    assert not any(map(is_own_name_on_loopback, names.addresses))


@pytest.mark.usefixtures("debian")
async def test_a_node_is_reachable_under_its_own_name(caplog):
    async with Node(Echo(), "h1:0", secret=SECRET) as server, Node(Messages(), secret=SECRET) as client:
        assert server.address.startswith("h1:")
        assert is_open_to_others(server.address)
        assert await echoed(client, server) == "hello"
    assert not warnings_in(caplog)


@pytest.mark.usefixtures("debian")
@pytest.mark.parametrize(("host", "is_warned"), [("dev.test", True), ("h1.test", True), ("localhost", False), ("127.0.1.1", False)])
async def test_an_alias_of_localhost_stays_on_loopback(host, is_warned, caplog):
    async with Node(Echo(), f"{host}:0", secret=SECRET) as server:
        assert not is_open_to_others(server.address)
    remedy = f"pass --listen 0.0.0.0:PORT --address {host}:PORT"
    assert [remedy in warning for warning in warnings_in(caplog)] == [True] * is_warned


@pytest.mark.usefixtures("debian")
@pytest.mark.parametrize(("secret", "open_to_all"), [(SECRET, False), (SECRET, True), (None, True)])
async def test_a_web_port_is_opened_to_others_only_if_it_authenticates(secret, open_to_all, caplog):
    async with WebServer(None, "h1:0", secret=secret, open_to_all=open_to_all) as server:
        assert is_open_to_others(server.address) == (not open_to_all)
    assert ["pass --web 0.0.0.0:PORT" in warning for warning in warnings_in(caplog)] == [True] * open_to_all


@pytest.mark.slow
@pytest.mark.usefixtures("debian")
async def test_the_ports_of_a_namenode_without_authentication_stay_on_loopback(tmp_path, caplog):
    ports = {"hdfs": HdfsSettings("h1:0", authentication=False), "web": HttpSettings("h1:0", authentication=False)}
    async with NameNodeServer("h1:0", tmp_path / "names.db", SECRET, **ports) as server:
        assert is_open_to_others(server.address)
        assert not is_open_to_others(server.hdfs)
        assert not is_open_to_others(server.web)
    assert sorted(warning.rpartition("pass ")[2] for warning in warnings_in(caplog)) == ["--hdfs 0.0.0.0:PORT", "--web 0.0.0.0:PORT"]


@pytest.mark.usefixtures("debian")
async def test_a_datanode_beside_its_namenode_announces_the_name(tmp_path):
    async with DataNodeServer(NOBODY, tmp_path, _default_listen_address(["h1:8001"], SECRET), SECRET) as server:
        for address in (server.address, server.data):
            assert address.startswith("h1:")
            assert is_open_to_others(address)


@pytest.mark.usefixtures("debian")
def test_a_tasktracker_beside_its_jobtracker_announces_the_name():
    with TaskTracker("h1:1", secret=SECRET) as tracker:
        for address in (tracker.node.address, tracker.program.data_address):
            assert address.startswith("h1:")
            assert is_open_to_others(address)


@pytest.mark.usefixtures("debian")
@pytest.mark.parametrize("listen", ["h1:0", "0.0.0.0:0"])
def test_an_executor_beside_its_jobtracker_announces_the_name(listen):
    with closing(CallServer(listen, "h1:9001", SECRET.encode(), lambda number: None)) as server:
        assert server.work.host == "h1"
        assert accepts(OTHER_INTERFACE, server.work.port)


@pytest.mark.usefixtures("debian")
def test_a_cluster_without_a_secret_can_still_use_the_name_on_one_machine():
    assert local_host_towards(["h1:8001"]).startswith("127.")
    assert _default_listen_address(["h1:8001"], None).startswith("127.")
    assert own_address(["dev.test:8001"]) == "127.0.0.1:0"


@pytest.mark.slow
@pytest.mark.usefixtures("debian")
@pytest.mark.parametrize(("certified", "announced"), [("h1", "h1:"), ("127.0.0.1", "127.0.0.1:")])
async def test_a_worker_beside_its_master_starts_under_the_host_that_its_certificate_names(tmp_path, caplog, certified, announced):
    Authority.create(tmp_path / "ca").issue_for_server(tmp_path / "worker", [certified])
    credentials = credentials_of(None, tmp_path / "worker")
    async with DataNodeServer(NOBODY, tmp_path / "data", _default_listen_address(["h1:8001"], credentials), credentials) as server:
        assert server.address.startswith(announced)
    assert TaskTracker("h1:1", secret=credentials).listen.startswith(announced)
    assert len(warnings_in(caplog)) == (0 if certified == "h1" else 2)
