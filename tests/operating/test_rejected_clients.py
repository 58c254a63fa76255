"""A client with a wrong secret or a revoked certificate learns this cause from every command and every port."""

from __future__ import annotations

import asyncio
from contextlib import ExitStack, closing
from types import SimpleNamespace

import pytest

import bloompy_fs
import bloompy_mr
import bloompy_paxos
from bloompy.commands.serving.launchers import wait_for
from bloompy.errors import CertificateError
from bloompy.runtime.transports.credentials import credentials_of
from bloompy_fs.cluster import LocalCluster
from bloompy_fs.errors import FsError
from bloompy_mr.credentials import cluster_secret_of
from bloompy_mr.data.shuffle_transfer import ShuffleFetcher, ShuffleServer
from bloompy_mr.errors import FetchFailed
from bloompy_paxos.errors import WrongSecret
from tests.groups.served_groups import Group, refused
from tests.groups.test_links_of_clients import Announcers
from tests.operating.proxied_servers import proxied_datanode
from tests.operating.time_limits import PATIENCE_S, wait_long_for_namenodes, wait_long_on_working_links
from tests.runtime.certificates.issuing import Certificates
from tests.runtime.waiting import until

pytestmark = pytest.mark.slow

COMMANDS = ["group status", "group seal", "paxos get key", "paxos status", "paxos members", "fs ls /", "fs namenodes", "mr jobs"]


def revoke_ann(directory):
    (directory / "revoked.txt").write_text("user ann\n")
    return directory


@pytest.fixture(scope="module", params=["secret", "revoked"])
def mistake(request, tmp_path_factory):
    """The arguments of servers and of a client that they reject, the client's option, and a pattern for the cause."""
    directory = tmp_path_factory.mktemp("credentials")
    if request.param == "secret":
        (directory / "secret").write_text("the secret of their side")
        (directory / "secret").chmod(0o600)
        option = ("--secret-file", directory / "secret")
        causes = ("different secrets", "another secret", "does not know the secret")
        return SimpleNamespace(server={"secret": "the secret of our side"}, client={"secret": "the secret of their side"}, option=option, causes=causes)
    certificates = Certificates(directory)
    ann = certificates.user("ann")
    return SimpleNamespace(
        server={"tls": revoke_ann(certificates.server())}, client={"tls": ann}, option=("--tls", ann), causes=("is revoked",)
    )


@pytest.fixture(scope="module")
def places(mistake, tmp_path_factory):
    """The option that names the servers, by family of commands."""
    with ExitStack() as stack:
        group = stack.enter_context(Group.new(tmp_path_factory.mktemp("group"), replicas=3, **mistake.server))
        group.start(Announcers)
        yield {
            "group": ("--group", group.address),
            "paxos": ("--replicas", stack.enter_context(bloompy_paxos.LocalCluster(1, **mistake.server)).addresses[0]),
            "fs": ("--namenode", stack.enter_context(LocalCluster(0, **mistake.server)).namenode),
            "mr": ("--jobtracker", stack.enter_context(bloompy_mr.LocalCluster(0, **mistake.server)).address),
        }


@pytest.mark.parametrize("command", COMMANDS)
def test_a_command_names_the_cause(command, places, mistake):
    words = command.split()

    def names_the_cause():
        output = refused(*words, *places[words[0]], *mistake.option)
        print(output)
        return any(cause in output for cause in mistake.causes)

    if command in ("paxos status", "paxos members", "fs namenodes"):
        wait_for(names_the_cause, "a handshake within the short time that the command waits")
    else:
        assert names_the_cause()


def test_a_replica_that_is_down_does_not_hide_the_cause(mistake):
    async def get_until_all_replicas_are_tried(addresses):
        async with bloompy_paxos.AsyncClient(addresses, timeout_s=PATIENCE_S, **mistake.client) as store:
            reading = asyncio.ensure_future(store.get("key"))
            session = store._requests
            await until(lambda: reading.done() or (session.trouble(addresses[0]) and len(session._transport.rejections) == 2))
            for request in session._waiting.values():
                request.deadline = 0.0
            await reading

    with bloompy_paxos.LocalCluster(3, **mistake.server) as cluster:
        cluster.stop(cluster.addresses[0])
        with pytest.raises((WrongSecret, CertificateError)):
            asyncio.run(get_until_all_replicas_are_tried(cluster.addresses))


def test_the_data_port_of_a_tasktracker_names_the_cause(mistake, tmp_path):
    def secret_of(arguments):
        return cluster_secret_of(arguments.get("secret"), arguments.get("tls"))

    with closing(ShuffleServer(tmp_path, secret_of(mistake.server))) as server, pytest.raises(FetchFailed, match="|".join(mistake.causes)):
        ShuffleFetcher(secret_of(mistake.client)).log(server.address, 1, 0, 0)


def test_a_datanode_names_a_revocation_that_the_namenode_does_not_know_yet(tmp_path, monkeypatch):
    wait_long_for_namenodes(monkeypatch)
    wait_long_on_working_links(monkeypatch)
    certificates = Certificates(tmp_path)
    of_datanode = credentials_of(None, revoke_ann(certificates.server("127.0.0.1")))
    with LocalCluster(0, tls=certificates.server()) as cluster, proxied_datanode(cluster, tmp_path / "chunks", secret=of_datanode):
        with cluster.client() as root:
            root.put(b"data", "/file", replication=1)
            root.chmod("/", 0o777)
        with bloompy_fs.Client(cluster.namenode, tls=certificates.user("ann"), timeout_s=2, replication=1) as ann:
            for work in (lambda: ann.read("/file"), lambda: ann.put(b"data", "/other")):
                with pytest.raises(FsError, match="is revoked"):
                    work()
