"""Callers of `hdfs://` and WebHDFS wait for an overloaded NameNode, and leave one that knows no leader."""

from __future__ import annotations

import getpass
from collections.abc import Iterator
from contextlib import ExitStack, closing
from math import inf
from pathlib import Path
from typing import Any

import pytest

from bloompy.commands.serving.launchers import wait_for
from bloompy.runtime.ticks.request_queue import RequestQueue
from bloompy.runtime.transports.connections import receive_budget
from bloompy_fs.dataport.hdfs_messages import ASKED, MESSAGES
from bloompy_fs.dataport.protobuf import delimited, part_at
from bloompy_fs.hdfs import leader_check, rpc_server
from bloompy_fs.testing import HdfsCluster
from tests.fs.hdfs import hadoop
from tests.fs.hdfs.rpc_client import PROTOCOL, ByHand
from tests.fs.http import asked

JAVAS = [pytest.param(version, marks=pytest.mark.foreign) for version in hadoop.JAVAS]


class Overload:
    """Lets the NameNode's queue drop each request for a path below /busy `times` times. `dropped` counts that for each request."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, times: float) -> None:
        self.times = times
        self.dropped: dict[tuple[str, int], int] = {}
        put = RequestQueue.put

        def put_or_drop(queue: RequestQueue, channel: str, rows: list[Any], frame_bytes: int) -> None:
            for row in rows:
                _, client, session, number, _, _, path, _ = row
                drops = self.dropped.get((session, number), 0)
                if path.startswith("/busy") and drops < self.times:
                    self.dropped[session, number] = drops + 1
                    queue._notify((client, session), [number])
                else:
                    put(queue, channel, [row], frame_bytes)

        monkeypatch.setattr(RequestQueue, "put", put_or_drop)

    def wait_for_resends(self) -> None:
        """Return when the server has resent some request three more times."""
        before = self.dropped.copy()
        wait_for(lambda: any(drops > before.get(key, 0) + 3 for key, drops in self.dropped.copy().items()), "requests to be resent")


@pytest.fixture(scope="module")
def cluster() -> Iterator[HdfsCluster]:
    with HdfsCluster(1) as running:
        yield running


@pytest.fixture(autouse=True)
def quick_resends(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(rpc_server, "_RESEND_S", 0.01)


def send_mkdirs(hand: ByHand, number: int, path: str) -> None:
    hand.send(
        MESSAGES["Call"].encode(kind=2, op=0, number=number, client=hand.client),
        MESSAGES["Method"].encode(name="mkdirs", protocol=PROTOCOL, version=1),
        ASKED["mkdirs"].encode(src=path, permission={"bits": 0o755}, parents=True),
    )


def next_success(hand: ByHand) -> int:
    """Return the number of the next call that is answered."""
    header, _ = part_at(hand.take(int.from_bytes(hand.take(4), "big")), 0)
    reply = MESSAGES["Reply"].decode(header)
    assert not reply["status"], reply
    return reply["number"]


@pytest.mark.slow
@pytest.mark.parametrize("client", ["native", pytest.param("web", marks=pytest.mark.slow), *JAVAS])
def test_a_client_without_failover_waits(cluster: HdfsCluster, client: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    overload = Overload(monkeypatch, times=1 if client == "web" else 3)
    path = f"/busy-{client}"
    if client == "native":
        pytest.importorskip("hdfs_native").Client(cluster.hdfs_url).mkdirs(path)
    elif client == "web":
        assert asked(cluster.web[0], "PUT", f"/webhdfs/v1{path}?op=MKDIRS&user.name={getpass.getuser()}").status == 200
    else:
        with hadoop.java_shell(client, tmp_path, cluster.hdfs[0]) as run:
            done = run("-mkdir", path)
            assert done.exit_code == 0, done.output
    assert overload.dropped
    with cluster.client() as fs:
        assert path in [status.path for status in fs.ls("/")]


@pytest.mark.slow
@pytest.mark.parametrize(("limit", "value", "taken"), [("_MAX_OPEN_CALLS", 5, 5), ("_MAX_OPEN_BYTES", 1, 1)])
def test_further_calls_wait_at_the_client(
    cluster: HdfsCluster, monkeypatch: pytest.MonkeyPatch, limit: str, value: int, taken: int
) -> None:
    monkeypatch.setattr(rpc_server, limit, value)
    overload = Overload(monkeypatch, times=inf)
    hand = ByHand(cluster.hdfs[0])
    other = ByHand(cluster.hdfs[0])
    with closing(hand.socket), closing(other.socket):
        for number in range(20):
            send_mkdirs(hand, number, f"/busy{limit}{number}")
        wait_for(lambda: len(overload.dropped) >= taken, "the first calls")
        overload.wait_for_resends()
        assert "exception" not in other.call(1, "getFileInfo", src="/")
        assert len(overload.dropped) == taken
        overload.times = 0
        assert sorted(next_success(hand) for _ in range(20)) == list(range(20))


def send_large_mkdirs(hand: ByHand, number: int, path: str, missing_bytes: int = 0) -> None:
    """Send a call of 70 kB, or all but its end."""
    parts = (
        MESSAGES["Call"].encode(kind=2, op=0, number=number, client=hand.client),
        MESSAGES["Method"].encode(name="mkdirs", protocol="x" * 70_000, version=1),
        ASKED["mkdirs"].encode(src=path, permission={"bits": 0o755}, parents=True),
    )
    frame = b"".join(map(delimited, parts))
    hand.socket.sendall(len(frame).to_bytes(4, "big") + frame[: len(frame) - missing_bytes])


@pytest.mark.slow
@pytest.mark.parametrize("first_client", ["is answered", "leaves", "stalls"])
def test_large_calls_take_turns(first_client: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(rpc_server, "_LARGE_CALLS_BYTES", 100_000)
    monkeypatch.setattr(receive_budget, "SAMPLE_S", 0.01)
    overload = Overload(monkeypatch, times=inf)
    with HdfsCluster(1) as cluster, ExitStack() as stack:
        first, second, modest = hands = [ByHand(cluster.hdfs[0]) for _ in range(3)]
        for hand in hands:
            stack.enter_context(hand.socket)
        send_large_mkdirs(first, 1, "/busy-first")
        overload.wait_for_resends()
        send_large_mkdirs(second, 1, "/busy-second")
        overload.wait_for_resends()
        assert "exception" not in modest.call(1, "getFileInfo", src="/")
        assert len(overload.dropped) == 1
        if first_client == "leaves":
            first.socket.close()
        overload.times = 0
        assert next_success(second) == 1
        if first_client != "leaves":
            assert next_success(first) == 1
        if first_client == "stalls":
            send_large_mkdirs(first, 2, "/stalled", missing_bytes=1)
            assert "exception" not in modest.call(2, "getFileInfo", src="/")
        send_large_mkdirs(second, 2, "/again")
        assert next_success(second) == 2
        if first_client == "stalls":
            assert first.take(1) == b""


@pytest.mark.slow
def test_unread_replies_are_bounded_for_the_whole_port(monkeypatch: pytest.MonkeyPatch) -> None:
    """Each reply is padded to more than the kernel can hold."""
    monkeypatch.setattr(rpc_server, "_UNSENT_BYTES", 100_000)
    unsent_bytes = {}
    write = rpc_server._RpcConnection._write

    def write_long(connection: Any, header: bytes, body: bytes = b"") -> None:
        write(connection, header, body + bytes(10_000_000))
        unsent_bytes[connection] = sum(other.queued_bytes for other in connection._port._connections)

    with HdfsCluster(1) as cluster, ExitStack() as stack:
        monkeypatch.setattr(rpc_server._RpcConnection, "_write", write_long)
        for number in range(4):
            hand = ByHand(cluster.hdfs[0])
            stack.enter_context(hand.socket)
            send_mkdirs(hand, 1, f"/{number}")
        wait_for(lambda: len(unsent_bytes) == 4, "the replies")
        assert 0 < max(unsent_bytes.values()) <= 10_000_100


def test_the_calls_of_a_client_that_has_left_stop_waiting(cluster: HdfsCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    overload = Overload(monkeypatch, times=inf)
    leaving = ByHand(cluster.hdfs[0])
    staying = ByHand(cluster.hdfs[0])
    with closing(leaving.socket):
        send_mkdirs(leaving, 1, "/busy-left")
        overload.wait_for_resends()
    [request] = overload.dropped

    def is_forgotten() -> bool:
        drops = overload.dropped[request]
        overload.wait_for_resends()
        return overload.dropped[request] == drops

    with closing(staying.socket):
        send_mkdirs(staying, 1, "/busy-stayed")
        wait_for(is_forgotten, "the server to forget the call")
        overload.times = 0
        assert next_success(staying) == 1


def test_a_retry_on_another_connection_frees_the_first_one(cluster: HdfsCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(rpc_server, "_MAX_OPEN_CALLS", 1)
    overload = Overload(monkeypatch, times=inf)
    first = ByHand(cluster.hdfs[0])
    second = ByHand(cluster.hdfs[0], client=first.client)
    with closing(first.socket), closing(second.socket):
        send_mkdirs(first, 1, "/busy-retried")
        overload.wait_for_resends()
        send_mkdirs(second, 1, "/busy-retried")
        assert "exception" not in first.call(2, "getFileInfo", src="/")
        overload.times = 0
        assert next_success(second) == 1


@pytest.mark.parametrize("client", [pytest.param("native", marks=pytest.mark.slow), *JAVAS])
def test_a_client_leaves_a_namenode_that_knows_no_leader(
    cluster: HdfsCluster, client: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """To the client, `cluster` is the majority from which its first NameNode is cut off."""
    with HdfsCluster(1, namenodes=2) as minority:
        leader = minority.hdfs_url.removeprefix("hdfs://")
        [survivor] = set(minority.hdfs) - {leader}
        config = minority.hadoop_config | {"dfs.client.retry.max.attempts": "2", "dfs.client.failover.max.attempts": "3"}
        config.update(zip([name for name in config if "rpc-address" in name], (survivor, cluster.hdfs[0]), strict=True))
        minority.kill_namenode()
        monkeypatch.setattr(leader_check, "ELECTION_S", 0.0)
        if client == "native":
            assert pytest.importorskip("hdfs_native").Client(config["fs.defaultFS"], config).get_file_info("/").isdir
        else:
            with hadoop.java_shell(client, tmp_path, cluster.hdfs[0]) as run:
                done = run(*(f"-D{name}={value}" for name, value in config.items()), "-ls", "/")
                assert done.exit_code == 0, done.output
