"""Servers start in an ordinary container, where IPv6 is off and the names of other servers may appear late."""

from __future__ import annotations

import asyncio
import signal
import socket
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path

import pytest

from bloompy import Bloom, Node
from bloompy.errors import TransportError
from bloompy.inspection.monitoring import Monitor
from bloompy.runtime.machine import REAL_MACHINE
from bloompy.runtime.transports.udp import UdpTransport
from tests.operating.container import SECRET, Command, in_container

pytestmark = pytest.mark.slow

# -- localhost without IPv6

IPV6_FIRST = """
import socket
def getaddrinfo(*arguments, real=socket.getaddrinfo, **options):
    return sorted(real(*arguments, **options), key=lambda entry: entry[0] != socket.AF_INET6)
socket.getaddrinfo = getaddrinfo
"""
"""glibc puts an unusable address last, which would hide a listener that takes the first. We don't want to depend on that."""

COMMANDS = {
    "namenode": ("fs namenode --store names.db --listen localhost:4001 --web localhost:4002 --hdfs localhost:4003", "listening on"),
    "datanode": (
        "fs datanode --namenode localhost:4001 --data-dir chunks --listen localhost:4011 --data-listen localhost:4012 --web localhost:4013",
        "listening on",
    ),
    "jobtracker": ("mr jobtracker --listen localhost:4021 --web localhost:4022", "jobtracker localhost"),
    "tasktracker": (
        "mr tasktracker --jobtracker localhost:4021 --listen localhost:4031 --data-listen localhost:4032 --web localhost:4033",
        "tasktracker localhost",
    ),
    "replica": ("paxos serve replica --listen localhost:4041 --members localhost:4041 --web localhost:4042", "listening on"),
    "run": ("run tests.groups.shop:Shop --store shop.db --listen localhost:4051 --web localhost:4052", "listening on"),
    "serve": ("fs serve files --datanodes 1 --listen localhost:4061 --web localhost:4062 --hdfs localhost:4063", "\nhdfs://"),
    "ui": ("ui --no-browser --connect localhost:4001 --listen localhost:4071", "http://"),
}
"""Each command that listens, and what it prints when it is ready."""


def port_of(address):
    return int(address.rpartition(":")[2])


def accepts(port):
    try:
        socket.create_connection(("127.0.0.1", port), 60).close()
    except ConnectionRefusedError:
        return False
    return True


@contextmanager
def node_on_asyncio():
    """A node of its own thread uses uvloop, if that is installed, but `async with` uses the caller's loop."""
    with asyncio.Runner() as runner:
        node = runner.run(Node(Bloom(), "localhost:0").__aenter__())
        yield node.address
        runner.run(node.__aexit__(None, None, None))


@contextmanager
def monitor():
    with Node(Bloom(), "localhost:0") as node, Monitor(node, "localhost:0") as server:
        yield server.url.removesuffix("/")


@contextmanager
def executor():
    from bloompy_mr import Client

    with Client("localhost:4021", secret=SECRET) as client, client.executor(listen="localhost:4081") as pool:
        assert pool.submit(abs, -3).result() == 3
        yield "localhost:4081"


@contextmanager
def plain_socket():
    with REAL_MACHINE.listen("localhost", 0, 1) as listener:
        yield f"localhost:{listener.getsockname()[1]}"


def all_listeners_accept():
    from bloompy_fs import Client

    exec(IPV6_FIRST, {})
    assert socket.getaddrinfo("localhost", 0)[0][4][0] == "::1"
    commands = {name: Command(name, arguments, IPV6_FIRST) for name, (arguments, _) in COMMANDS.items()}
    for name, (_, announcement) in COMMANDS.items():
        commands[name].wait_for_output(announcement)
    addresses = {word for arguments, _ in COMMANDS.values() for word in arguments.split() if word.startswith("localhost:")}
    with ExitStack() as stack:
        addresses |= {stack.enter_context(listener()) for listener in (node_on_asyncio, monitor, executor, plain_socket)}
        refused = [address for address in sorted(addresses) if not accepts(port_of(address))]
        assert not refused, (refused, {name: (command.process.poll(), command.output) for name, command in commands.items()})
    udp_node = Node(Bloom(), transport=UdpTransport("localhost:4091"))
    with udp_node, socket.socket(type=socket.SOCK_DGRAM) as rival, pytest.raises(OSError, match="in use"):
        rival.bind(("127.0.0.1", 4091))
    with Client("localhost:4001", secret=SECRET, timeout_s=120) as files:
        files.put(b"data", "/file", replication=1)
        assert files.read("/file") == b"data"
    # The missing address neither hides the real reason of a failure, nor is it excused if the user asks for it.
    with pytest.raises(ConnectionRefusedError):
        REAL_MACHINE.connect("localhost", 4999, 60)
    for listen, reason in (("localhost:4001", "already in use"), ("[::1]:0", "an address of this machine")):
        with pytest.raises(TransportError, match=reason), Node(Bloom(), listen):
            pass


def test_every_listener_works_on_localhost_without_ipv6(tmp_path):
    in_container(all_listeners_accept, tmp_path)


# -- names that appear late

DATANODE = "fs datanode --data-dir {name} --namenode {peer}"
TASKTRACKER = "mr tasktracker --jobtracker {peer}"
WAITING = {"datanode": DATANODE, "tasktracker": TASKTRACKER}
"""These servers need their master's IP address to choose an interface."""
STARTING = {
    "datanode-with-listen": DATANODE + " --listen {own} --web 127.0.0.1:0",
    "tasktracker-with-listen": TASKTRACKER + " --listen {own}",
    "namenode": "fs namenode --store names.db --listen {own} --members {group} --web 127.0.0.1:0",
    "replica": "paxos serve replica --listen {own} --members {group}",
    "jobtracker": "mr jobtracker --store jobs.db --listen {own} --group {group}",
    "member": "run shop.py:ReplicatedShop --store shop.db --listen {own} --group {group}",
}
"""These servers start although no other server's name resolves."""
ANNOUNCEMENTS = {"mr tasktracker": "tasktracker 127.", "mr jobtracker": "jobtracker 127."}
WARNING = "doesn't resolve"
QUICK_RETRIES = "from bloompy.commands.serving import name_wait; name_wait.RETRY_S = 0.01"


def announcement_of(arguments):
    return ANNOUNCEMENTS.get(" ".join(arguments.split()[:2]), "listening on")


def servers_start_before_their_peers_names():
    Path("shop.py").write_text(
        "from bloompy_paxos import replicated\nfrom tests.groups.shop import Shop\nclass ReplicatedShop(replicated(Shop)): pass\n"
    )
    servers = WAITING | STARTING
    commands = {}
    peers = {}
    for port, (name, arguments) in enumerate(servers.items(), 4000):
        own = f"127.0.0.1:{port}"
        peer = f"late:{port + 100}"
        peers[name] = socket.create_server(("127.0.0.1", port_of(peer)))
        commands[name] = Command(name, arguments.format(name=name, own=own, peer=peer, group=f"{own},{peer},never:{port}"), QUICK_RETRIES)
    for name in WAITING:
        commands[name].wait_for_output(WARNING)
    for name, arguments in STARTING.items():
        commands[name].wait_for_output(announcement_of(arguments))
    with Path("hosts").open("a") as hosts:
        hosts.write("127.0.0.1 late\n")
    for name, arguments in servers.items():
        commands[name].wait_for_output(announcement_of(arguments))
        assert commands[name].output.count(WARNING) == (name in WAITING)
        with closing(peers[name]) as peer:
            peer.settimeout(120)
            peer.accept()[0].close()


def test_every_server_starts_before_the_names_of_its_peers_and_then_calls_them(tmp_path):
    in_container(servers_start_before_their_peers_names, tmp_path)


UNRESPONSIVE_NAME_SERVER = """
import signal, socket, time
def getaddrinfo(*arguments, **options):
    # The real function doesn't return for a signal either.
    signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGINT, signal.SIGTERM})
    print("asking", flush=True)
    time.sleep(3_600)
socket.getaddrinfo = getaddrinfo
"""


def waits_end():
    from bloompy_mr import TaskTracker

    for name, template in WAITING.items():
        arguments = template.format(name=name, peer="typo:4001")
        for prelude, output, number in (("", WARNING, signal.SIGINT), (UNRESPONSIVE_NAME_SERVER, "asking", signal.SIGTERM)):
            stopped = Command(name, arguments, prelude)
            stopped.wait_for_output(output)
            stopped.process.send_signal(number)
            assert (stopped.process.wait(120), len(stopped.output.splitlines())) == (0, 1), stopped.output
        impatient = Command(name, arguments, f"{QUICK_RETRIES}; name_wait.PATIENCE_S = 0.5")
        assert impatient.process.wait(120) == 1
        assert "typo:4001 cannot be reached" in impatient.output
        assert "Traceback" not in impatient.output
        # Only a name is waited for.
        malformed = Command(name, template.format(name=name, peer="typo:port"))
        assert malformed.process.wait(120) != 0
        assert WARNING not in malformed.output
    with pytest.raises(TransportError, match="typo:4001 cannot be reached"):
        TaskTracker("typo:4001", secret=SECRET)


def test_a_wait_for_a_name_ends_with_a_signal_or_an_error(tmp_path):
    in_container(waits_end, tmp_path)
