"""The table of all ports that bloompy opens, for `test_ports.py`.

Each entry starts a server that holds `MARK`, and yields a function that fetches the mark with the port's ordinary client.
"""

from __future__ import annotations

import socket
from base64 import b64encode
from collections.abc import Callable
from contextlib import ExitStack, closing, contextmanager, nullcontext
from enum import Enum
from pathlib import Path
from types import SimpleNamespace
from unittest import mock
from urllib.parse import urlsplit

import anyio
from attrs import Factory, define, evolve, frozen

from bloompy import Bloom, Node, channel, rule, table
from bloompy.inspection.monitoring import Monitor
from bloompy.inspection.ui import show
from bloompy.inspection.ui.authentication import PageServer
from bloompy.inspection.ui.request_routing import PageSite
from bloompy.runtime.transports import UdpTransport
from bloompy.runtime.transports.addresses import split_address
from bloompy.runtime.transports.credentials import credentials_of
from bloompy.sim import Simulation
from bloompy_fs import Client
from bloompy_fs.dataport.client import read_replica
from bloompy_fs.hdfs.rpc_port_settings import HdfsSettings
from bloompy_fs.webhdfs.http_server import HttpSettings
from bloompy_mr.data.map_output_files import map_output_path, write_index
from bloompy_mr.data.shuffle_transfer import ShuffleFetcher, ShuffleServer
from bloompy_mr.executor.authenticated_worker_connection import ExecutorConnection
from bloompy_mr.executor.call_handout_server import CallServer
from tests.fs.hdfs import datanode_client
from tests.fs.hdfs.rpc_client import ByHand
from tests.fs.http import asked, served
from tests.relay import Relay
from tests.runtime.waiting import PATIENCE_S, until_sync

MARK = "the-exam-questions"
SECRET = "the secret of the cluster"
LOOPBACK = "127.0.0.1:0"
NETWORK = "127.1:0"
"""A server treats this spelling like the address of a network, although no other machine can reach it."""


@define
class Visitor:
    """A client that reaches every port through a relay.

    Attributes:
        secret: the secret that it knows, or None.
        is_foreign: whether the servers find the account `nobody` at the other end.
    """

    secret: str | None
    is_foreign: bool = False
    _relays: list[Relay] = Factory(list)

    def via(self, address):
        """Return the address of a new relay to a port."""
        relay = Relay(f"127.0.0.1:{split_address(address)[1]}", foreign_to="server" if self.is_foreign else "")
        self._relays.append(relay.__enter__())
        return relay.address

    def get(self, address, target, key=""):
        """Send an HTTP request with the page's key, or else with the secret as the password. Return the answer as text."""
        authorization = f"Bearer {key}" if key else "Basic " + b64encode(f":{self.secret or ''}".encode()).decode()
        answer = asked(self.via(address), "GET", target, Authorization=authorization)
        if answer.status in (401, 403):
            raise PermissionError(answer.body)
        return answer.body.decode()

    @property
    def passed(self):
        """All bytes that the relays have seen."""
        return b"".join(relay.passed for relay in self._relays)

    def close(self):
        for relay in self._relays:
            relay.__exit__()


class Site:
    """The settings of a cluster, and its file system, which all its ports share. With a secret, HTTP listens as if on a network."""

    def __init__(self, directory: Path, secret: str | None, stack: ExitStack):
        self.directory, self.secret = directory, secret
        self.web = NETWORK if secret else LOOPBACK
        files = stack.enter_context(served(directory, secret=secret, web=HttpSettings(self.web), hdfs=HdfsSettings(LOOPBACK)))
        [self.namenode], [self.datanode] = ([server.served for server in kind.values()] for kind in (files.namenodes, files.datanodes))
        with Client(files.address, secret) as client:
            client.mkdir(f"/{MARK}")
            client.put(MARK.encode(), "/file", replication=1)
            [self.chunk] = client.chunks("/file")


# --- messages


class Notes(Bloom):
    ask = channel("@to, client, no")
    answer = channel("@client, no -> text")
    note = table("text")

    @rule
    def reply(self):
        self.answer <~ ((a.client, a.no, n.text) for a in self.ask for n in self.note)


def notes():
    program = Notes()
    program.note.insert((MARK,))
    return program


def ask(client, server, address):
    """Return what a server answers at an address, or "[]" once either end has refused the other."""
    answers = []
    client.program.answer.on_insert(answers.append)
    with client:
        client.send("ask", (address, client.address, 1))
        until_sync(lambda: answers or server.counters.refused or client.counters.refused)
    return repr(answers)


@contextmanager
def messages(site):
    with Node(notes(), LOOPBACK, secret=site.secret) as server:
        yield lambda visitor: ask(Node(Notes(), secret=visitor.secret), server, visitor.via(server.address))


@contextmanager
def datagrams(site):
    """What tells accounts apart is a file in their settings, so the visitor needs no relay."""

    def fetch(visitor):
        with mock.patch.dict("os.environ", {"XDG_CONFIG_HOME": str(site.directory / "nobody")} if visitor.is_foreign else {}):
            client = Node(Notes(), transport=UdpTransport(LOOPBACK))
        return ask(client, server, server.address)

    with Node(notes(), transport=UdpTransport(LOOPBACK)) as server:
        yield fetch


# --- files


@contextmanager
def chunks(site):
    async def read(visitor):
        holder = evolve(site.chunk.holders[0], address=visitor.via(site.datanode.data))
        blocks = read_replica(holder, site.chunk.number, 0, len(MARK), credentials_of(visitor.secret), PATIENCE_S)
        return b"".join([block async for block in blocks]).decode()

    yield lambda visitor: anyio.run(read, visitor)


@contextmanager
def hadoop_blocks(site):
    """Hadoop's clients know no secret. They get a ticket over `hdfs://`, if that port lets them in."""

    def fetch(visitor):
        token = None
        if not visitor.is_foreign:
            hand = ByHand(site.namenode.hdfs)
            with closing(hand.socket):
                token = hand.call(1, "getBlockLocations", src="/file", offset=0, length=1)["located"]["blocks"][0]["token"]
        with datanode_client.Client(visitor.via(site.datanode.data)) as client:
            return client.read(datanode_client.block(site.chunk.number, token=token), 0, len(MARK)).decode()

    yield fetch


@contextmanager
def hadoop_names(site):
    def fetch(visitor):
        hand = ByHand(visitor.via(site.namenode.hdfs))
        with closing(hand.socket):
            return repr(hand.call(1, "getListing", src="/", after=b"", locates=False))

    yield fetch


@contextmanager
def webhdfs_names(site):
    yield lambda visitor: visitor.get(site.namenode.web, "/webhdfs/v1/?op=LISTSTATUS")


@contextmanager
def webhdfs_data(site):
    yield lambda visitor: visitor.get(site.datanode.web, "/webhdfs/v1/file?op=OPEN")


# --- pages


def cluster_page(visitor, address, node):
    """A page that shows a server's address would also show its rows, but only after it has polled them."""
    return visitor.get(address, "/api/about").replace(node, MARK)


@contextmanager
def namenode_page(site):
    yield lambda visitor: cluster_page(visitor, site.namenode.web, site.namenode.address)


@contextmanager
def datanode_page(site):
    yield lambda visitor: cluster_page(visitor, site.datanode.web, site.datanode.address)


@contextmanager
def monitor_page(site):
    with Node(Bloom(), LOOPBACK, secret=site.secret) as node, Monitor(node, site.web, secret=site.secret) as monitor:
        yield lambda visitor: cluster_page(visitor, urlsplit(monitor.url).netloc, node.address)


def page_at(url):
    """Only the owner has seen the printed address, with its key."""
    return lambda visitor: visitor.get(urlsplit(url).netloc, "/api/about", "" if visitor.is_foreign else url.partition("#key=")[2])


@contextmanager
def ui_page(site):
    with PageServer(PageSite(MARK, "live", True, {}), site.web, site.secret) as server:
        yield page_at(server.url)


@contextmanager
def run_page(site):
    with show(Simulation(), title=MARK) as page:
        yield page_at(page.url)


# --- jobs


@contextmanager
def map_output(site):
    def fetch(visitor):
        with closing(ShuffleFetcher(visitor.secret.encode() if visitor.secret else b"", PATIENCE_S)) as fetcher:
            return fetcher.fetch(visitor.via(server.address), 1, 1, 1, 0).decode()

    path = map_output_path(site.directory, 1, 1, 1)
    if not path.exists():
        path.parent.mkdir()
        path.write_text(MARK)
        write_index(path, [(0, len(MARK))])
    with closing(ShuffleServer(site.directory, site.secret.encode())) as server:
        yield fetch


@contextmanager
def executor_calls(site):
    def fetch(visitor):
        connection = socket.create_connection(split_address(visitor.via(f"{server.work.host}:{server.work.port}")))
        secret = (visitor.secret or "").encode()
        with closing(ExecutorConnection(connection, secret, server.work.session, serves=False, patience_s=PATIENCE_S)) as worker:
            worker.send(b"1")
            return worker.receive().decode()

    call = SimpleNamespace(begin=MARK.encode, awaited=nullcontext, finish=lambda outcome: None)
    with closing(CallServer(LOOPBACK, LOOPBACK, (site.secret or "").encode(), lambda number: call)) as server:
        yield fetch


# --- the table


class Wire(Enum):
    """What a port puts on the network if its cluster has a secret, and no other option."""

    ENCRYPTED = "it is encrypted"
    NOTHING = "it serves no data, not even for the secret"
    READABLE = "it is readable, which docs/security.md must say"
    LOCAL = "it never listens beyond loopback, and takes no secret"


@frozen
class Port:
    """A kind of port, or one of the protocols on it.

    Attributes:
        start: a context manager that gets a `Site`. It yields a function that gets a `Visitor`, and returns a text with the mark.
        wire: what an eavesdropper can see.
        opened_by: the calls that open it, each as "file: function".
        needs_secret: whether it doesn't exist without a secret.
    """

    start: Callable
    wire: Wire
    opened_by: tuple[str, ...]
    needs_secret: bool = False


_DATA_PORT = (
    "bloompy/runtime/machine/real.py: create_server",
    "bloompy_fs/dataport/connection.py: listen",
    "bloompy_fs/servers/datanode.py: listening",
    "bloompy_fs/servers/port_allocation.py: listening",
)
_HTTP = ("bloompy/runtime/web/server.py: create_server", "bloompy/runtime/web/server.py: socket", "bloompy/runtime/web/server.py: WebServer")
_WEBHDFS = (*_HTTP, "bloompy_fs/webhdfs/http_server.py: WebServer")
_THREADED = ("bloompy_mr/data/threaded_tcp_server.py: listen",)

PORTS = {
    "messages, of every Node and server": Port(
        messages, Wire.ENCRYPTED, ("bloompy/runtime/transports/tcp.py: create_server", "bloompy/runtime/transports/listening.py: create_server")
    ),
    "UdpTransport": Port(datagrams, Wire.LOCAL, ("bloompy/runtime/transports/udp.py: create_datagram_endpoint",)),
    "chunks, of a DataNode": Port(chunks, Wire.ENCRYPTED, _DATA_PORT),
    "blocks for Hadoop, of a DataNode": Port(hadoop_blocks, Wire.READABLE, _DATA_PORT),
    "hdfs://, of a NameNode": Port(hadoop_names, Wire.READABLE, ("bloompy_fs/hdfs/rpc_server.py: create_server",)),
    "WebHDFS, of a NameNode": Port(webhdfs_names, Wire.NOTHING, _WEBHDFS),
    "WebHDFS, of a DataNode": Port(webhdfs_data, Wire.NOTHING, _WEBHDFS),
    "the page of a NameNode": Port(namenode_page, Wire.NOTHING, _WEBHDFS),
    "the page of a DataNode": Port(datanode_page, Wire.NOTHING, _WEBHDFS),
    "the page of a Monitor and of all other servers": Port(monitor_page, Wire.NOTHING, ("bloompy/inspection/monitoring/http_endpoints.py: WebServer",)),
    "the page of bloompy ui": Port(ui_page, Wire.LOCAL, ("bloompy/inspection/ui/authentication.py: WebServer",)),
    "the page of show()": Port(run_page, Wire.LOCAL, ("bloompy/inspection/ui/authentication.py: WebServer",)),
    "map output and logs, of a TaskTracker": Port(
        map_output, Wire.ENCRYPTED, (*_THREADED, "bloompy_mr/data/shuffle_transfer.py: ThreadedTcpServer"), needs_secret=True
    ),
    "calls, of an executor": Port(executor_calls, Wire.ENCRYPTED, (*_THREADED, "bloompy_mr/executor/call_handout_server.py: ThreadedTcpServer")),
}

NO_PORTS = {
    "bloompy/base/os_compat/processes.py: socket": "takes over the parent's end of a pair",
    "bloompy/base/os_compat/windows/sockets.py: socket": "is the class of Windows' sockets",
    "bloompy/commands/serving/launchers.py: create_server": "checks whether a port is free",
    "bloompy/commands/serving/launchers.py: listener_at": "checks whether a port is free",
    "bloompy/commands/serving/member_web_ports.py: listener_at": "checks whether a port is free",
    "bloompy/commands/serving/options.py: socket": "notifies systemd",
    "bloompy/runtime/machine/name_lookup.py: socket": "tries addresses",
    "bloompy/runtime/machine/real.py: socket": "connects",
    "bloompy/runtime/transports/addresses.py: socket": "looks up a route",
    "bloompy/runtime/transports/descriptor_budget.py: socket": "lengthens the queue of a listener",
    "bloompy/runtime/transports/own_account.py: socket": "asks the kernel",
    "bloompy_fs/servers/port_allocation.py: listener_at": "checks whether a port is free",
    "bloompy_mr/worker/fork_server.py: socket": "takes over the parent's end of a pair",
}
"""The calls that create a socket but serve nothing, each with what it does."""
