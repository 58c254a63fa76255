"""/health names the real cause. Each test provokes one with real servers."""

from __future__ import annotations

import asyncio
import json
import random
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Any

import pytest

from bloompy import Bloom, Node, rule, table
from bloompy.base.limits import Limits
from bloompy.commands.serving.launchers import free_addresses
from bloompy.errors import BloomError, UsageError
from bloompy.inspection.monitoring import Health, Monitor, http_endpoints
from bloompy.inspection.ui.cluster.site import cluster_site
from bloompy.program import machine_of
from bloompy.runtime.observing.server_info import ServerInfo
from bloompy.runtime.stores import MemoryStore
from bloompy.runtime.stores.embedded import EmbeddedStore
from bloompy.runtime.transports.connections.outbound_connection import OutboundConnection
from bloompy.runtime.transports.credentials import Secret, credentials_of
from bloompy.runtime.transports.greeting import Greeting
from bloompy.runtime.transports.tcp import TcpTransport
from bloompy_fs.chunks.store import ChunkStore, DataNodeIdentity
from bloompy_fs.servers import DataNodeServer, namenode_server
from bloompy_fs.webhdfs.http_server import HttpSettings
from bloompy_mr.tracker.tasktracker import TaskTracker
from bloompy_paxos import Client
from bloompy_paxos.kvs import ReplicatedKeyValueStore
from bloompy_paxos.server import replica_server
from bloompy_paxos.servers.replica_health_check import ReplicaHealth
from tests.inspection.monitoring.test_http_endpoints import asked
from tests.inspection.ui.cluster import Porter
from tests.runtime.waiting import until_sync

SECRET = "a secret of the tests"
OTHER_SECRET = "another secret, as long"


def says(url: str, words: str, status: int = 503, password: str = "") -> str:
    """Wait until /health has some words, and return its reason."""
    said: list[tuple[int, str]] = []

    def has_them() -> bool:
        found, body = asked(url, "health", password)
        said[:] = [(found, json.loads(body)["why"])]
        return said[0][0] == status and words in said[0][1]

    try:
        until_sync(has_them)
    except (AssertionError, TimeoutError):
        pytest.fail(f"/health says {said}, not {status} with {words!r}")
    return said[0][1]


class Replicas:
    """Starts replicas at three addresses, each with a `Monitor` that has no health check of its own."""

    def __init__(self, stack: ExitStack, directory: Path) -> None:
        self.at = tuple(sorted(free_addresses(3)))
        self._stack, self._directory = stack, directory
        self._running: dict[int, ExitStack] = {}

    def start(self, number: int, members: tuple[str, ...] | None = None, secret: Secret = SECRET, **parameters: Any) -> str:
        """Returns the URL of the monitor."""
        node = replica_server(self._directory / str(number), self.at[number], self.at if members is None else members, secret, **parameters)
        own = self._running[number] = self._stack.enter_context(ExitStack())
        own.enter_context(node)
        return own.enter_context(Monitor(node, "127.0.0.1:0", secret=SECRET)).url

    def stop(self, number: int) -> None:
        self._running.pop(number).close()


@pytest.fixture
def replicas(tmp_path: Path) -> Iterator[Replicas]:
    with ExitStack() as stack:
        yield Replicas(stack, tmp_path)


@pytest.mark.slow
def test_a_replica_says_whom_it_cannot_reach_and_why_and_so_does_the_page(replicas: Replicas) -> None:
    url, (own, second, third) = replicas.start(0), replicas.at
    says(url, f"no leader: it cannot reach {second} and {third} (Connection refused); so it has no majority of the 3 members")
    replicas.start(1, secret=OTHER_SECRET)
    why = says(url, "does not know the secret")
    assert f"{third} (Connection refused)" in why
    with closing(cluster_site([own], SECRET)) as site:
        until_sync(lambda: any("does not know the secret" in one["why"] and not one["healthy"] for one in site.cluster.overview(0)["nodes"]))


@pytest.mark.slow
def test_a_replica_names_a_certificate_that_it_does_not_trust(replicas: Replicas, tmp_path: Path) -> None:
    pytest.importorskip("cryptography")
    from tests.runtime.certificates.issuing import Certificates

    directories = [Certificates(tmp_path / issuer, issuer).server() for issuer in ("ours", "other")]
    urls = [replicas.start(number, secret=credentials_of(None, directory)) for number, directory in enumerate(directories)]
    assert f"it cannot reach {replicas.at[1]} (" in says(urls[0], "certificate")
    with pytest.raises(UsageError, match="only to servers, and this is the certificate of the user 'ann'"):
        cluster_site(replicas.at, credentials_of(None, Certificates(tmp_path / "users", "third").user("ann")))


@pytest.mark.slow
def test_a_replica_names_a_version_that_refuses_it(replicas: Replicas) -> None:
    transport = TcpTransport(replicas.at[1], secret=SECRET)
    with Node(Porter(), transport=transport):
        transport.greeting = Greeting("7.0.0", oldest="6.0.0")
        says(replicas.start(0), "bloompy 7.0.0 does not work with bloompy ")


@pytest.mark.slow
def test_a_leader_serves_and_says_which_member_it_misses(replicas: Replicas, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("bloompy_paxos.servers.replica_health_check._SILENT_S", 0.5)
    urls, words = [replicas.start(0), replicas.start(1)], f"it cannot reach {replicas.at[2]} (Connection refused)"
    until_sync(lambda: any(status == 200 and words in body for status, body in (asked(url, "health") for url in urls)))


@pytest.mark.parametrize(("slot", "why"), [(3, ""), (5_000, "it is catching up: it is 5,000 log entries behind the leader")])
def test_a_follower_that_lags_far_is_catching_up(slot: int, why: str) -> None:
    replica = ReplicatedKeyValueStore("a:1", members=("a:1", "b:1", "c:1"))
    health = ReplicaHealth(replica, trouble=lambda address: "")
    health.listen(about := ServerInfo())
    replica.tick(now=0.0)
    heartbeat = ("a:1", "b:1", (1, "b:1"), 1, slot, 0.0, (0.0, replica.window))
    replica.log.heartbeat.insert(heartbeat)
    about.row_observers["log.heartbeat"](heartbeat)
    for now in (0.01, 0.02):
        replica.tick(now=now)
    assert health() == Health(not why, why)


def test_the_check_of_a_replica_does_not_change_how_it_ticks(tmp_path: Path) -> None:
    """A callback on a channel would keep the node from saving ticks, and make it list the new rows of each."""
    [address] = free_addresses(1)
    assert not machine_of(replica_server(tmp_path, address, [address]).program).listeners.awaited


@pytest.mark.slow
def test_other_machines_need_the_password_to_see_addresses(replicas: Replicas, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("bloompy.runtime.web.connection._is_own_account", lambda transport: False)
    url = replicas.start(0)
    says(url, f"cannot reach {replicas.at[1]} and", password=SECRET)
    for password in ("", "wrong"):
        says(url, "cannot reach HOST:PORT and HOST:PORT (Connection refused)", password=password)


def test_attempts_to_connect_leave_the_global_random_generator_alone() -> None:
    [nobody] = free_addresses(1)
    state = random.getstate()
    with Node(Porter(), "127.0.0.1:0", limits=Limits(reach_s=0.2)) as node:
        node.program.other.insert((nobody,))
        until_sync(lambda: node.dropped > 0)
    with pytest.raises(BloomError), Client([nobody, *free_addresses(1)], timeout_s=0.1) as store:
        store.get("x")
    assert random.getstate() == state


def test_the_trouble_with_a_peer_outlasts_the_try_to_reach_it() -> None:
    [nobody] = free_addresses(1)
    with Node(Porter(), "127.0.0.1:0", limits=Limits(reach_s=0.01)) as node:
        node.program.other.insert((nobody,))
        until_sync(lambda: node.dropped > 0)
        assert {node.trouble(nobody) for _ in range(10_000)} == {"Connection refused"}


@pytest.mark.parametrize(("cls", "method"), [(OutboundConnection, "__init__"), (TcpTransport, "forget")])
def test_the_trouble_is_known_while_a_try_begins_or_ends(cls: type, method: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """Another thread may ask at these moments, at which the transport has no connection for the peer."""
    [nobody] = free_addresses(1)
    original = getattr(cls, method)
    troubles: list[str] = []

    def call_and_ask(instance: object, *arguments: object) -> None:
        original(instance, *arguments)
        if nobody in arguments:
            troubles.append(node.trouble(nobody))

    with Node(Porter(), "127.0.0.1:0", limits=Limits(reach_s=0.01)) as node:
        node.program.other.insert((nobody,))
        until_sync(lambda: node.dropped > 0)
        monkeypatch.setattr(cls, method, call_and_ask)
        until_sync(lambda: len(troubles) > 0)
    assert troubles[0] == "Connection refused"


@pytest.mark.slow
def test_a_replica_with_another_window_says_so(replicas: Replicas) -> None:
    urls = [replicas.start(0), replicas.start(1), replicas.start(2, window=4)]
    assert "window=8; all need the same" in says(urls[2], "no leader: it has window=4, but ")


@pytest.mark.slow
def test_a_replica_of_another_group_says_so(replicas: Replicas, tmp_path: Path) -> None:
    """Two groups have had the same addresses, one after the other. Then a directory of the first is started beside the second."""
    for group in ("first", "second"):
        for number in range(3):
            replicas.start(number)
        with Client(replicas.at, SECRET, timeout_s=60) as client:
            client.put("group", group)
            until_sync(lambda client=client: all(one.applied for one in client.status()))  # type: ignore[misc]
        for number in range(3):
            replicas.stop(number)
            (tmp_path / str(number)).rename(tmp_path / f"{group}{number}")
    for number, group in enumerate(("first", "second", "second")):
        (tmp_path / f"{group}{number}").rename(tmp_path / str(number))
    urls = [replicas.start(number) for number in range(3)]
    for url in urls:
        says(url, "the log has split: it belongs to another group than ")


@pytest.mark.slow
def test_a_replica_says_that_it_is_not_a_member_yet_and_later_that_it_was_removed(replicas: Replicas) -> None:
    first, later = replicas.at[:2]
    urls = [replicas.start(0, (first,)), replicas.start(1, ())]
    says(urls[1], "it is not a member yet")
    with Client([first], SECRET, timeout_s=60) as client:
        client.add_member(later)
        says(urls[1], "", 200)
        client.remove_member(first)
    says(urls[0], f"it was removed from its group, whose members were {later} then")


@pytest.mark.slow
def test_a_server_at_its_limit_of_open_files_says_so(tmp_path: Path) -> None:
    address, web = free_addresses(2)
    words = ["-m", "bloompy_paxos", "serve", str(tmp_path), "--listen", address, "--members", address, "--web", web]
    with ExitStack() as stack:
        server = subprocess.Popen(["sh", "-c", 'ulimit -n 100 && exec "$@"', "sh", sys.executable, *words], stderr=subprocess.DEVNULL)
        stack.callback(server.wait)
        stack.callback(server.kill)
        stack.enter_context(Client([address], timeout_s=90)).put("x", 1)
        with ExitStack() as clients:
            for _ in range(100):
                try:
                    clients.enter_context(Client([address], timeout_s=2)).get("x")
                except BloomError as error:
                    if "too many connections" in str(error):  # Otherwise the server was only slow.
                        break
            says(f"http://{web}/", "it turns new clients away, since it may open only 100 files", 200)
        until_sync(lambda: "turns" not in asked(f"http://{web}/", "health")[1])


@pytest.mark.slow
def test_a_datanode_says_why_it_has_no_namenode(tmp_path: Path) -> None:
    nobody, stranger = free_addresses(2)
    with closing(ChunkStore(tmp_path)) as store:
        store.set_identity(DataNodeIdentity("dn-1", "its own cluster"))
    server = DataNodeServer(f"{nobody},{stranger}", tmp_path, heartbeat_s=60, web=HttpSettings("127.0.0.1:0"))

    async def look() -> None:
        async with namenode_server(stranger, None), server:
            words = f"no NameNode: it cannot reach {nobody} (Connection refused); its data directory belongs to another cluster than {stranger}"
            await asyncio.to_thread(says, f"http://{server.web}/", words)

    asyncio.run(look())


def test_a_tasktracker_says_why_it_has_no_jobtracker(tmp_path: Path) -> None:
    [nobody] = free_addresses(1)
    with TaskTracker(nobody, secret=SECRET, directory=tmp_path) as tracker, Monitor(tracker.node, "127.0.0.1:0") as shown:
        says(shown.url, f"no JobTracker: it cannot reach {nobody} (Connection refused)")


# -- a user's own node

GOES_ON = threading.Event()


def waited(number: int) -> int:
    if number:
        GOES_ON.wait(60)
    return number


class Shop(Bloom):
    order = table("no: int", durable=True)
    wish = table("no: int")
    granted = table("no: int")

    @rule
    def grant(self) -> None:
        self.granted <= ((waited(w.no),) for w in self.wish)


class SlowStore(EmbeddedStore):
    """Its disk hangs, or fails, when a test wants that."""

    hangs = fails = False

    def sync(self) -> None:
        waited(self.hangs)
        if self.fails:
            raise OSError("the disk is on fire")
        super().sync()


@pytest.mark.slow
@pytest.mark.parametrize(("where", "words"), [("disk", "its disk hangs"), ("rule", "a rule is very slow"), ("callback", "a callback that blocks")])
def test_a_node_that_hangs_says_where(where: str, words: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(http_endpoints, "PATIENCE_S", 0.5)
    GOES_ON.clear()
    store, shop = SlowStore(tmp_path / "shop.db"), Shop()
    shop.order.on_insert(lambda order: waited(where == "callback"))
    with Node(shop, "127.0.0.1:0", store=store) as node, Monitor(node, "127.0.0.1:0") as shown:
        try:
            store.hangs = where == "disk"
            (shop.wish if where == "rule" else shop.order).insert((1,))
            assert words in says(shown.url, "its thread is in waited()")
        finally:
            GOES_ON.set()
        says(shown.url, "", 200)


def test_a_node_that_has_stopped_says_why(tmp_path: Path) -> None:
    store, shop = SlowStore(tmp_path / "shop.db"), Shop()
    node = Node(shop, "127.0.0.1:0", store=store)
    with Monitor(node, "127.0.0.1:0") as shown:
        with pytest.raises(OSError, match="on fire"), node:  # noqa: PT012 - the error comes at the end of the block
            store.fails = True
            shop.order.insert((1,))
            until_sync(lambda: node.error is not None)
        says(shown.url, "ended by OSError: the disk is on fire")


def test_a_health_check_that_raises_is_unhealthy_and_ends_nothing() -> None:
    def health() -> Health:
        raise KeyError("till")

    with Node(Shop(), "127.0.0.1:0", store=MemoryStore()) as node, Monitor(node, "127.0.0.1:0", health=health) as shown:
        says(shown.url, "its health check raised KeyError: 'till'")
        with closing(cluster_site([node.address])) as site:
            until_sync(lambda: any("raised KeyError" in one["why"] for one in site.cluster.overview(0)["nodes"]))
