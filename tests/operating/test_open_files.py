"""At its limit of open files a server turns clients away, lets servers in, and goes on."""

from __future__ import annotations

import asyncio
import logging
import resource
import signal
import socket
import subprocess
import sys
from base64 import b64encode
from collections.abc import Iterator
from contextlib import AsyncExitStack, ExitStack, suppress
from pathlib import Path
from typing import NamedTuple
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import psutil
import pytest

from bloompy import Node
from bloompy.base.limits import Limits
from bloompy.commands.serving.launchers import free_addresses, wait_for
from bloompy.errors import BloomError, CallTimeout
from bloompy.runtime.clients.peer import ProtocolPeer
from bloompy.runtime.explainer.observer_protocol import ANSWER, ASK, MESSAGES
from bloompy.runtime.transports.addresses import split_address
from bloompy.runtime.transports.client_transport import ClientTransport
from bloompy.runtime.transports.descriptor_budget import BUDGET
from bloompy.runtime.transports.tcp import TcpTransport
from bloompy_paxos import AsyncClient
from tests.campaigns.seeds import Seeds
from tests.runtime.explainer.sample_node import Shop
from tests.runtime.waiting import until

SECRET = "a secret of the tests"
OWN_NODE = """
import os, sys
from bloompy import Node
from tests.inspection.incidents.shops import Trader

own_files = [open(os.devnull) for _ in range(20)]
Node(Trader(), sys.argv[1], store="shop.db", secret=os.environ["BLOOMPY_SECRET"]).run()
"""
COMMANDS = {
    "own node": ["-c", OWN_NODE, "AT"],
    "replica": ["-m", "bloompy", "paxos", "serve", "data", "--listen", "AT", "--members", "AT"],
    "namenode": ["-m", "bloompy", "fs", "namenode", "--listen", "AT", "--store", "names.db"],
    "datanode": ["-m", "bloompy", "fs", "datanode", "--listen", "AT", "--namenode", "OTHER", "--data-dir", "chunks"],
    "jobtracker": ["-m", "bloompy", "mr", "jobtracker", "--listen", "AT", "--store", "jobs.db"],
    "tasktracker": ["-m", "bloompy", "mr", "tasktracker", "--listen", "AT", "--jobtracker", "OTHER"],
}


class Limited:
    """Starts servers that may open only some files, and kills them in the end."""

    def __init__(self, directory: Path) -> None:
        self.directory, self.started = directory, list[subprocess.Popen[bytes]]()

    def start(self, words: list[str], address: str, limit: int) -> subprocess.Popen[bytes]:
        command = ["sh", "-c", f'ulimit -n {limit} && exec "$@"', "sh", sys.executable, *words]
        with (self.directory / "log").open("ab") as log:
            self.started.append(process := subprocess.Popen(command, cwd=self.directory, stdout=log, stderr=log))
        wait_for(lambda: process.poll() is not None or listens(address), "the server", 120)
        assert process.poll() is None, self.log
        return process

    @property
    def log(self) -> str:
        return (self.directory / "log").read_text()


@pytest.fixture
def limited(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Limited]:
    monkeypatch.setenv("BLOOMPY_SECRET", SECRET)
    monkeypatch.setenv("PYTHONPATH", str(Path(__file__).parents[2]))
    found = Limited(tmp_path)
    yield found
    for process in found.started:
        process.kill()
        process.wait()


def listens(address: str) -> bool:
    with suppress(OSError), socket.create_connection(split_address(address), 5):
        return True
    return False


async def trouble_of(stack: AsyncExitStack, address: str, transport: TcpTransport) -> str:
    """Connect and stay. Return "" when the node has answered, or why it has refused."""
    peer = await stack.enter_async_context(ProtocolPeer(MESSAGES, transport))
    for number in range(1_000):
        with suppress(CallTimeout):
            await peer.call(ASK, (address, peer.address, number, "who", ()), reply=ANSWER, timeout_s=0.2)
            return ""
        if "refuses" in transport.trouble(address):
            return transport.trouble(address)
    raise TimeoutError(transport.trouble(address))


def client(secret: str | None = SECRET) -> TcpTransport:
    return TcpTransport("127.0.0.1:0", secret=secret, is_client=True)


@pytest.mark.slow
@pytest.mark.parametrize("kind", [kind if kind == "own node" else pytest.param(kind, marks=pytest.mark.slow) for kind in COMMANDS])
def test_a_full_server_tells_clients_why_and_lets_servers_in(limited: Limited, kind: str) -> None:
    address, other = free_addresses(2)
    process = limited.start([{"AT": address, "OTHER": other}.get(word, word) for word in COMMANDS[kind]], address, 100)

    async def story() -> None:
        async with AsyncExitStack() as clients:
            with ExitStack() as strangers:
                for _ in range(120):
                    strangers.enter_context(socket.create_connection(split_address(address), 60))
                assert await trouble_of(clients, address, client()) == ""
                troubles = await asyncio.gather(*(trouble_of(clients, address, client()) for _ in range(50)))
            assert 5 < troubles.count("") < 40
            assert all("too many connections: it may open only 100 files" in one for one in troubles if one)
            assert await trouble_of(clients, address, TcpTransport("127.0.0.1:0", secret=SECRET)) == ""
        async with AsyncExitStack() as clients:
            while await trouble_of(clients, address, client()):
                await asyncio.sleep(0.1)

    asyncio.run(asyncio.wait_for(story(), 300))
    assert process.poll() is None
    assert "Too many open files" not in limited.log


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["replica", *(pytest.param(kind, marks=pytest.mark.slow) for kind in ("namenode", "datanode", "tasktracker"))])
def test_a_burst_at_all_ports_leaves_descriptors_for_files(limited: Limited, kind: str) -> None:
    address, other, web, hdfs = free_addresses(4)
    words = [{"AT": address, "OTHER": other}.get(word, word) for word in COMMANDS[kind]]
    process = limited.start([*words, "--web", web, *(["--hdfs", hdfs] if kind == "namenode" else [])], address, 128)
    wait_for(lambda: listens(web) and (kind != "namenode" or listens(hdfs)), "the other ports")
    ports = [one.laddr for one in psutil.Process(process.pid).net_connections() if one.status == psutil.CONN_LISTEN]
    assert len(ports) == (2 if kind == "replica" else 3)

    async def until_served() -> None:
        """Strangers that were sent away have their descriptors for another moment, so the first try may fail."""
        async with AsyncExitStack() as stack:
            while await trouble_of(stack, address, client()):
                await asyncio.sleep(0.2)

    with ExitStack() as strangers:
        process.send_signal(signal.SIGSTOP)  # so that it finds them all at once
        for port in ports * 110:
            strangers.enter_context(socket.create_connection(port, 60))
        process.send_signal(signal.SIGCONT)
        asyncio.run(asyncio.wait_for(until_served(), 300))
        with suppress(HTTPError):  # it may be unhealthy, without its cluster
            urlopen(f"http://{web}/health", timeout=60).close()
    assert process.poll() is None
    assert "Too many open files" not in limited.log


@pytest.mark.slow
def test_a_full_server_can_be_watched(limited: Limited) -> None:
    address, web = free_addresses(2)
    limited.start([*({"AT": address}.get(word, word) for word in COMMANDS["replica"]), "--web", web], address, 256)

    def fetched(path: str) -> str:
        password = {"Authorization": f"Basic {b64encode(f':{SECRET}'.encode()).decode()}"}
        with suppress(HTTPError), urlopen(Request(f"http://{web}/{path}", headers=password), timeout=60) as response:
            return response.read().decode()
        return ""

    async def story() -> None:
        async with AsyncExitStack() as clients:
            while not await trouble_of(clients, address, client()):
                pass
            for path, text in {"health": "true", "metrics": 'reason="overloaded"', "api/nodes/all": '"replica'}.items():
                await asyncio.to_thread(wait_for, lambda path=path, text=text: text in fetched(path).lower(), path)

    asyncio.run(asyncio.wait_for(story(), 300))


@pytest.mark.slow
def test_server_commands_raise_their_limit() -> None:
    script = """
import click, resource
from bloompy.commands.serving.options import serving_options

resource.setrlimit(resource.RLIMIT_NOFILE, (64, 200))
click.command("serve")(serving_options(lambda serving: print(resource.getrlimit(resource.RLIMIT_NOFILE))))()
"""
    assert subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=True).stdout == "(200, 200)\n"


@pytest.mark.slow
@pytest.mark.anyio
async def test_clients_leave_a_tenth_more_connections_for_servers() -> None:
    async with Node(Shop(), "127.0.0.1:0", limits=Limits(connections=20)) as node, AsyncExitStack() as stack:
        troubles = [await trouble_of(stack, node.address, client(None)) for _ in range(21)]
        assert [one.rpartition(": ")[2] for one in troubles] == [""] * 20 + ["20 peers are connected"]
        assert await trouble_of(stack, node.address, TcpTransport("127.0.0.1:0")) == ""


@pytest.mark.anyio
async def test_connections_that_end_give_all_back(monkeypatch: pytest.MonkeyPatch) -> None:
    changes: list[dict[str, int]] = []
    change = BUDGET.change
    monkeypatch.setattr(BUDGET, "change", lambda **counts: (changes.append(counts), change(**counts)))
    async with Node(Shop(), "127.0.0.1:0", limits=Limits(connections=10)) as node, AsyncExitStack() as stack:
        silent = await stack.enter_async_context(ProtocolPeer(MESSAGES, client(None)))
        silent.send(ASK, (node.address, free_addresses(1)[0], 1, "who", ()))  # its own call back stays promised
        await asyncio.gather(*(trouble_of(stack, node.address, client(None)) for _ in range(15)))
        stack.enter_context(socket.create_connection(split_address(node.address)))
    for what in ("connections", "strangers", "promised"):
        assert any(one.get(what) for one in changes)
        await until(lambda what=what: sum(one.get(what, 0) for one in changes) == 0)


class Crowd(NamedTuple):
    """So many clients come to replicas that may open only so many files."""

    clients: int
    open_files: int


@pytest.mark.slow
@pytest.mark.campaign(size=1)
def test_three_replicas_outlive_a_crowd_of_clients(seeds: Seeds, limited: Limited, caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.ERROR)
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    for crowd in seeds.cases([Crowd(clients=200, open_files=128), Crowd(clients=5_000, open_files=1_024)]):
        needed_files = 3 * crowd.clients + 400
        if 0 <= hard < needed_files:
            pytest.skip("this process may not open enough files for the clients")
        resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, needed_files), hard))
        try:
            asyncio.run(asyncio.wait_for(outlive(limited, crowd), 1_200))
        finally:
            resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))
        assert "Too many open files" not in limited.log


def connected_addresses() -> set[str]:
    """Return the addresses to which this process has a connection."""
    connections = psutil.Process().net_connections()
    return {f"{one.raddr.ip}:{one.raddr.port}" for one in connections if one.status == psutil.CONN_ESTABLISHED}


async def outlive(limited: Limited, crowd: Crowd) -> None:
    """Fill three replicas with clients, and kill their leader twice. A client that is connected to all must always get answers."""
    members = free_addresses(3)

    def replica(address: str) -> subprocess.Popen[bytes]:
        words = ["-m", "bloompy", "paxos", "serve", f"data-{address}", "--listen", address, "--members", ",".join(members)]
        return limited.start(words, address, crowd.open_files)

    async def comes(stack: AsyncExitStack, number: int, timeout_s: float = 3) -> object:
        """Connect a client that stays. Return its answer, or its error."""
        first = number % 3
        store = await stack.enter_async_context(AsyncClient(members[first:] + members[:first], SECRET, timeout_s=timeout_s))
        try:
            await store.status(timeout_s)  # For a moment, this takes a place in each replica's reserve for servers.
            return await store.get("x")
        except BloomError as error:
            return error

    async def leader_known_to(store: AsyncClient) -> str:
        while not (leaders := [status.address for status in await store.status(60) if status.leader == status.address]):
            await asyncio.sleep(0.05)
        return leaders[0]

    running = {address: replica(address) for address in members}
    async with AsyncExitStack() as clients:
        early = await clients.enter_async_context(AsyncClient(members, SECRET, timeout_s=120))
        await early.put("x", 1)
        # A full replica refuses new connections, also those of a client that another replica has served. Stale reads go to any replica.
        while not set(members) <= connected_addresses():
            await early.get("x", stale=True)
        # These clients fit, so they can wait as long as a busy machine needs. The others give up soon, since most are turned away.
        answers = list(await asyncio.gather(*(comes(clients, number, timeout_s=120) for number in range(crowd.open_files // 10))))
        assert set(answers) == {1}
        while missing := crowd.clients - len(answers):
            answers += await asyncio.gather(*(comes(clients, number) for number in range(min(missing, 500))))
            await early.put("meanwhile", len(answers))
        # On a busy machine, a client may give up before a replica has told it why. Then one more client comes.
        while not any("too many connections" in str(answer) for answer in answers):
            answers.append(await comes(clients, len(answers)))
        print(f"{answers.count(1)} of {len(answers)} clients were served")
        assert answers.count(1) < 1.4 * crowd.open_files
        assert [process.poll() for process in running.values()] == [None] * 3
        crowd_gives_up = asyncio.create_task(asyncio.sleep(Limits().reach_s))
        for _ in range(2):  # The second election needs the vote of the replica that has come back to the full ones.
            leader = await leader_known_to(early)
            running[leader].kill()
            running[leader].wait()
            await early.put("without", leader)
            await crowd_gives_up  # Otherwise, its retries could fill the restarted replica before the early client is back.
            running[leader] = await asyncio.to_thread(replica, leader)
    async with AsyncClient(members, SECRET, timeout_s=120) as late:
        assert await late.get("meanwhile") == crowd.clients
    assert [process.poll() for process in running.values()] == [None] * 3


@pytest.mark.slow
@pytest.mark.anyio
@pytest.mark.parametrize(("server", "command"), [("replica", "paxos status --replicas"), ("namenode", "fs namenodes --namenode")])
async def test_a_client_needs_one_descriptor_and_a_full_server_tells_its_status(limited: Limited, server: str, command: str) -> None:
    [address] = free_addresses(1)
    limited.start([address if word == "AT" else word for word in COMMANDS[server]], address, 256)
    words = [sys.executable, "-m", "bloompy", *command.split(), address]
    async with AsyncExitStack() as stack:
        clients = 0
        while not await trouble_of(stack, address, ClientTransport(secret=SECRET)):
            clients += 1
        assert clients > 128
        wait_for(lambda: subprocess.run(words, capture_output=True, check=False).returncode == 0, "the status", 120)
