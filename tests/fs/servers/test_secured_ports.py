"""WebHDFS, pages, commands and fsspec with TLS; a change of the secret; private files; and ports that run out of something."""

from __future__ import annotations

import http.client
import json
import os
import resource
import socket
import ssl
import subprocess
import sys
import threading
import time
from base64 import b64encode
from collections.abc import Iterator
from contextlib import ExitStack, closing, suppress
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import urlsplit

import fsspec
import pytest
from anyio import to_thread
from click.testing import CliRunner

from bloompy.commands.serving.launchers import ProcessServer, ThreadServer, wait_for
from bloompy.runtime.transports import descriptor_budget
from bloompy.runtime.transports.addresses import split_address
from bloompy.runtime.transports.credentials import credentials_of
from bloompy_fs import Client
from bloompy_fs.cluster import LocalCluster
from bloompy_fs.commands import fs as commands
from bloompy_fs.commands.supervisor import ServedDirectory
from bloompy_fs.common.hdfs_tickets import keys_for
from bloompy_fs.dataport.authentication import AuthenticatedStream
from bloompy_fs.dataport.block_tokens import BlockTickets
from bloompy_fs.dataport.connection import LOST
from bloompy_fs.hdfs.user_authentication import User, WebHdfsTickets
from bloompy_fs.servers import DataNodeServer, NameNodeServer
from bloompy_fs.webhdfs.http_server import HttpSettings
from tests.fs.hdfs import datanode_client
from tests.fs.hdfs.rpc_client import ByHand
from tests.fs.patience import await_registrations
from tests.fs.servers.test_tls import PRIVATE, with_homes
from tests.runtime.certificates.issuing import Certificates

SECRET, PASSWORD = "known to all users", "known to operators"
OLD, NEW = "the-old-secret-of-the-tests", "the-new-secret-of-the-tests"
HERE = "127.0.0.1:0"


class Answer(NamedTuple):
    status: int
    body: bytes
    location: str


def fetched(url: str, context: ssl.SSLContext | None = None, password: str = "", body: bytes | None = None, follow: bool = True) -> Answer:
    """As curl -L does it: the certificate goes to every server, the password only to the first."""
    parts = urlsplit(url)
    connection = http.client.HTTPSConnection(parts.netloc, context=context) if parts.scheme == "https" else http.client.HTTPConnection(parts.netloc)
    headers = {"Authorization": "Basic " + b64encode(f"me:{password}".encode()).decode()} if password else {}
    with closing(connection):
        connection.request("GET" if body is None else "PUT", f"{parts.path}?{parts.query}", body, headers)
        response = connection.getresponse()
        answer = Answer(response.status, response.read(), response.getheader("Location", ""))
    return fetched(answer.location, context, body=body) if follow and answer.status == 307 else answer


class Servers:
    """A NameNode and a DataNode with TLS, a secret and a password. Ann has a private file."""

    def __init__(self, directory: Path, stack: ExitStack) -> None:
        self.certificates = Certificates(directory)
        given: dict[str, Any] = {"secret": SECRET, "tls": self.certificates.server(), "web": HttpSettings(HERE, PASSWORD)}
        namenode = ThreadServer(lambda: NameNodeServer(HERE, None, **given))
        stack.callback(namenode.stop)
        self.address = namenode.served.address
        datanode = ThreadServer(lambda: DataNodeServer(self.address, directory / "chunks", heartbeat_s=0.2, **given))
        stack.callback(datanode.stop)
        self.url, self.datanode_url = f"https://{namenode.served.web}", f"https://{datanode.served.web}"
        self.fs = stack.enter_context(Client(self.address, SECRET, tls=self.certificates.server()))
        with_homes(self.fs)
        with Client(self.address, SECRET, tls=self.directory_of("ann")) as ann:
            ann.put(PRIVATE, "/ann/private")
            ann.chmod("/ann/private", 0o600)

    def directory_of(self, name: str) -> Path:
        return self.certificates.server() if name == "server" else self.certificates.user(name, "staff")

    def context(self, name: str = "") -> ssl.SSLContext:
        context = ssl.create_default_context(cadata=self.certificates.pem.decode())
        if name:
            context.load_cert_chain(self.directory_of(name) / "cert.pem", self.directory_of(name) / "key.pem")
        return context


@pytest.fixture(scope="module")
def servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Servers]:
    with ExitStack() as stack:
        yield Servers(tmp_path_factory.mktemp("servers"), stack)


# --- WebHDFS and pages

OPEN = "/webhdfs/v1/ann/private?op=OPEN"


@pytest.mark.slow
def test_webhdfs_acts_for_the_user_of_a_certificate(servers: Servers) -> None:
    ann = servers.context("ann")
    assert fetched(f"{servers.url}/webhdfs/v1/ann/new?op=CREATE", ann, body=b"by https").status == 201
    assert (servers.fs.stat("/ann/new").owner, servers.fs.read("/ann/new")) == ("ann", b"by https")
    assert fetched(servers.url + OPEN, ann, follow=False).location == servers.datanode_url + OPEN
    assert fetched(f"{servers.url}{OPEN}&user.name=ann", ann).body == PRIVATE


@pytest.mark.slow
@pytest.mark.parametrize(("added", "why"), [("", "Permission denied"), ("&user.name=ann", "cannot act as 'ann'"), ("&doas=ann", "cannot act as 'ann'")])
def test_no_parameter_overrides_a_certificate(servers: Servers, added: str, why: str) -> None:
    for url in (servers.url, servers.datanode_url):
        answer = fetched(url + OPEN + added, servers.context("ben"))
        assert answer.status == 403
        assert why in json.loads(answer.body)["RemoteException"]["message"]


def test_a_server_s_certificate_or_the_password_acts_for_any_user(servers: Servers) -> None:
    for context, password in ((servers.context("server"), ""), (servers.context(), PASSWORD)):
        assert fetched(f"{servers.url}{OPEN}&user.name=ann", context, password).body == PRIVATE
        assert fetched(f"{servers.url}{OPEN}&user.name=ben", context, password).status == 403


def test_a_ticket_opens_one_file_and_the_secret_that_users_know_opens_nothing(servers: Servers) -> None:
    nobody = servers.context()
    location = fetched(f"{servers.url}{OPEN}&user.name=ann", nobody, PASSWORD, follow=False).location
    assert fetched(location.replace("/ann/private", "/ann/other"), nobody).status == 401
    own_ticket = WebHdfsTickets(SECRET.encode()).issued(User("ann"), "OPEN", "/ann/private")
    for url in (servers.url, servers.datanode_url):
        for password in ("", SECRET):
            assert fetched(f"{url}{OPEN}&user.name=ann&delegation={own_ticket}", nobody, password).status == 401
    [chunk] = servers.fs.chunks("/ann/private")
    with datanode_client.Client(chunk.holders[0].address) as client:
        assert client.read(datanode_client.block(chunk.number, token=BlockTickets(SECRET.encode()).to_read("ann", chunk.number)), 0, 5) == b""


@pytest.mark.slow
@pytest.mark.parametrize("path", ["/", "/metrics"])
def test_pages_need_a_server_s_certificate_or_the_password(servers: Servers, path: str) -> None:
    for url in (servers.url, servers.datanode_url):
        asking = [("", ""), ("ann", ""), ("ann", SECRET), ("", PASSWORD), ("server", "")]
        assert [fetched(url + path, servers.context(name), password).status for name, password in asking] == [401, 401, 401, 200, 200]
        assert "healthy" in json.loads(fetched(f"{url}/health", servers.context()).body)


# --- commands and fsspec


def run(servers: Servers, user: str, *arguments: str) -> tuple[int, str]:
    options = ["--namenode", servers.address, "--secret", SECRET, "--tls", str(servers.directory_of(user))]
    result = CliRunner().invoke(commands, [*options, *arguments])
    return result.exit_code, result.output


@pytest.mark.slow
def test_commands_act_for_the_user_of_a_certificate(servers: Servers) -> None:
    assert run(servers, "ann", "cat", "/ann/private") == run(servers, "ann", "--user", "ann", "cat", "/ann/private") == (0, PRIVATE.decode())
    assert "Permission denied" in run(servers, "ben", "cat", "/ann/private")[1]
    assert "cannot act as 'ann'" in run(servers, "ben", "--user", "ann", "cat", "/ann/private")[1]
    assert "/user/ben" in run(servers, "ben", "cat", "relative")[1]
    for command in ("health", "namenodes", "datanodes", "df", "fsck"):
        assert "BLM" not in run(servers, "ben", command)[1]
    assert run(servers, "ben", "namenodes")[0] == 0


@pytest.mark.slow
def test_distcp_copies_between_a_file_system_with_tls_and_one_without(servers: Servers, tmp_path: Path) -> None:
    (tmp_path / "secret").write_text(SECRET)
    (tmp_path / "secret").chmod(0o600)
    with LocalCluster(1) as other, other.client() as fs:
        source = ["--source-tls", str(servers.directory_of("ann")), "--source-secret-file", str(tmp_path / "secret")]
        paths = [f"fs://{servers.address}/ann/private", f"fs://{other.namenode}/copy"]
        assert CliRunner().invoke(commands, ["distcp", "--secret", other.secret, *source, *paths]).exit_code == 0
        assert fs.read("/copy") == PRIVATE


def test_fsspec_takes_a_certificate(servers: Servers, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("BLOOMPY_TLS", str(servers.directory_of("ben")))
    given = {"namenode": servers.address, "secret": SECRET, "skip_instance_cache": True}
    with closing(fsspec.filesystem("bloompy", **given).client) as ben:
        assert ben.certified_user == "ben"
    files = fsspec.filesystem("bloompy", tls=servers.directory_of("ann"), **given)
    with closing(files.client):
        assert files.cat("/ann/private") == PRIVATE


@pytest.mark.slow
def test_serve_passes_tls_and_both_secrets_to_its_servers(tmp_path: Path) -> None:
    certificates = Certificates(tmp_path)
    options = ["--datanodes", "1", "--tls", str(certificates.server()), "--secret", OLD, "--second-secret", NEW]
    with subprocess.Popen([sys.executable, "-m", "bloompy", "fs", "serve", str(tmp_path / "files"), *options], stdout=subprocess.PIPE, text=True) as serving:
        try:
            assert serving.stdout is not None
            ours, web = (serving.stdout.readline().strip() for _ in range(2))
            for secret in (OLD, NEW):
                with Client(ours, secret, tls=certificates.user("eve", "supergroup")) as fs:
                    fs.put(b"some words", f"/{secret}")
            context = ssl.create_default_context(cadata=certificates.pem.decode())
            assert fetched(f"{web}/webhdfs/v1/{NEW}?op=OPEN", context).status == 401
            context.load_cert_chain(certificates.user("ann") / "cert.pem", certificates.user("ann") / "key.pem")
            assert fetched(f"{web}/webhdfs/v1/{NEW}?op=OPEN", context).body == b"some words"
        finally:
            serving.terminate()


# --- two secrets


@pytest.mark.parametrize(("issuer", "checker"), [([OLD, NEW], [OLD]), ([OLD, NEW], [NEW]), ([NEW], [OLD, NEW]), ([OLD, NEW], [SECRET])])
def test_tickets_need_one_secret_in_common(issuer: list[str], checker: list[str]) -> None:
    issuing, checking = (keys_for(credentials_of(secrets), b"unused") for secrets in (issuer, checker))
    assert issuing is not None
    assert checking is not None
    is_valid = bool({*issuer} & {*checker})
    assert BlockTickets(checking).may_read(BlockTickets(issuing).to_read("ann", 7), 7) == is_valid
    assert (WebHdfsTickets(checking).user(WebHdfsTickets(issuing).issued(User("ann"), "OPEN", "/a"), "OPEN", "/a") == User("ann")) == is_valid


@pytest.mark.slow
def test_the_secret_changes_while_clients_read_and_write() -> None:
    def check_all_ports(secret: str) -> None:
        answer = fetched(f"http://{cluster.web[0]}/webhdfs/v1/first?op=OPEN", password=secret)
        assert answer.body == b"first"
        hand = ByHand(cluster.hdfs[0])
        with closing(hand.socket):
            [located] = hand.call(1, "getBlockLocations", src="/first", offset=0, length=5)["located"]["blocks"]
        for node in located["nodes"]:
            with datanode_client.Client(f"127.0.0.1:{node['address']['data_port']}") as client:
                assert client.read({"block": located["block"], "token": located["token"]}, 0, 5) == b"first"

    def restart_all(password: str) -> None:
        for name in ("datanode0", "", "datanode1"):
            (cluster.stop_datanode if name else cluster.stop_namenode)(name)
            (cluster.start_datanode if name else cluster.start_namenode)(name)
            await_registrations(cluster)
            running = {server.served.data for server in cluster.datanodes.values()}
            wait_for(lambda running=running: {one.address for one in fs.chunks("/first")[0].holders} == running, "all to report")
            check_all_ports(password)

    def work() -> None:
        while not is_over.is_set():
            try:
                fs.put(b"%d" % len(outcomes), "/work", replace=True)
                outcomes.append(fs.read("/work") == b"%d" % len(outcomes))
            except Exception as error:
                outcomes.append(error)

    outcomes: list[object] = []
    is_over = threading.Event()
    with (
        LocalCluster(2, secret=OLD, web=True, hdfs=True, retention_s=60.0) as cluster,
        Client(cluster.namenode, [OLD, NEW], replication=2) as fs,
    ):
        fs.put(b"first", "/first")
        worker = threading.Thread(target=work)
        worker.start()
        try:
            cluster.second_secret = NEW
            restart_all(OLD)
            cluster.secret, cluster.second_secret = NEW, ""
            restart_all(NEW)
        finally:
            is_over.set()
            worker.join()
        assert fetched(f"http://{cluster.web[0]}/webhdfs/v1/first?op=OPEN", password=OLD).status == 401
    assert set(outcomes) == {True}


# --- private files


@pytest.mark.slow
def test_all_files_with_data_are_private_in_a_directory_that_is_open_to_all(tmp_path: Path) -> None:
    def open_to_others() -> set[str]:
        modes = {path: path.stat().st_mode for path in directory.rglob("*") if path.is_file()}
        assert {"namenode.db", "namenode.log", "datanode0.log", str(chunk)} <= {path.name for path in modes}
        assert not [path for path, mode in modes.items() if mode & 0o022]
        return {path.name for path, mode in modes.items() if mode & 0o077}

    only_addresses_and_names_of_servers = {"served.json", "identity.json", "namenode.db.owner"}
    directory, before = tmp_path / "files", os.umask(0)
    try:
        directory.mkdir()
        served = ServedDirectory(directory, datanodes=1)
        with served, served.client() as fs:
            fs.put(b"some", "/words")
            with fs.open("/words", "ab") as file:
                file.write(b" words")
                file.flush()
                chunk = fs.chunks("/words")[0].number
                assert open_to_others() <= only_addresses_and_names_of_servers
        assert open_to_others() <= only_addresses_and_names_of_servers
    finally:
        os.umask(before)


# --- running out


def test_without_threads_the_data_port_turns_a_client_away_and_goes_on(servers: Servers, monkeypatch: pytest.MonkeyPatch) -> None:
    async def no_thread(*arguments: Any, **options: Any) -> None:
        raise RuntimeError("can't start new thread")

    [datanode] = servers.fs.datanodes()
    with monkeypatch.context() as patched:
        patched.setattr(to_thread, "run_sync", no_thread)
        with closing(AuthenticatedStream(60.0)) as stream, pytest.raises(LOST) as error:
            stream.connect(datanode.address, credentials_of(SECRET, servers.directory_of("ann")))
        assert not isinstance(error.value, TimeoutError)
        assert fetched(f"{servers.url}{OPEN}&user.name=new", servers.context("server")).status == 503
    assert servers.fs.read("/ann/private") == PRIVATE


@pytest.mark.slow
@pytest.mark.skipif(not hasattr(resource, "prlimit"), reason="this system cannot set the limits of another process")
def test_more_connections_than_descriptors_end_no_server_and_keep_no_client_out(tmp_path: Path) -> None:
    with LocalCluster(1, tmp_path, processes=True, web=True, hdfs=True, retention_s=60.0) as cluster, ExitStack() as stack:
        processes = [server for server in (*cluster.namenodes.values(), *cluster.datanodes.values()) if isinstance(server, ProcessServer)]
        for server in processes:
            resource.prlimit(server.process.pid, resource.RLIMIT_NOFILE, (200, 200))
        time.sleep(descriptor_budget._FRESH_S + 0.1)  # a server reads its limit again when a client comes after this time
        with cluster.client() as fs:
            fs.put(b"before", "/before")
            [datanode] = fs.datanodes()
        for address in (cluster.web[0], cluster.hdfs[0], datanode.address, datanode.web):
            for _ in range(210):
                with suppress(ConnectionError):
                    stack.enter_context(socket.create_connection(split_address(address), 60))
        with cluster.client() as fs:
            fs.put(b"after", "/after")
        assert fetched(f"http://{cluster.web[0]}/webhdfs/v1/after?op=OPEN", password=cluster.secret).body == b"after"
        hand = ByHand(cluster.hdfs[0])
        with closing(hand.socket):
            assert hand.call(1, "isFileClosed", src="/after") == {"result": True}
        assert [server.ended() for server in processes] == [None, None]
