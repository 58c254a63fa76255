"""`hdfs://`: clients of HDFS, unmodified, and what none of them would send."""

from __future__ import annotations

import logging
import random
import socket
from collections.abc import Iterator
from itertools import count
from pathlib import Path
from typing import Any

import pytest

from bloompy.commands.serving.launchers import wait_for
from bloompy.errors import UsageError
from bloompy.runtime.transports.addresses import split_address
from bloompy_fs import Client
from bloompy_fs.dataport.block_tokens import BlockTickets
from bloompy_fs.dataport.hdfs_messages import ASKED
from bloompy_fs.dataport.protobuf import ProtobufCodec
from bloompy_fs.hdfs.rpc_handler_runner import ANSWERS_S, RpcClientState
from bloompy_fs.hdfs.rpc_port_settings import HdfsSettings
from bloompy_fs.hdfs.rpc_server import FRAME_LIMIT_BYTES
from bloompy_fs.servers import NameNodeServer
from tests.campaigns.seeds import Seeds
from tests.fs.hdfs.datanode_client import APPEND, STREAMING_RECOVERY
from tests.fs.hdfs.datanode_client import Client as Transfer
from tests.fs.hdfs.rpc_client import GREETING, ByHand
from tests.fs.http import HERE, served

SECRET = "a secret of the tests"
CALLS = count(1_000)


@pytest.fixture(scope="module")
def namenode(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Any]:
    with served(tmp_path_factory.mktemp("fs"), datanodes=2, secret=SECRET, hdfs=HdfsSettings(HERE)) as running:
        yield next(iter(running.namenodes.values())).served


@pytest.fixture
def fs(namenode: Any) -> Iterator[Client]:
    with Client(namenode.address, SECRET) as client:
        yield client
        for one in client.ls("/"):
            client.rm(one.path, recursive=True)


@pytest.fixture
def hand(namenode: Any) -> Iterator[ByHand]:
    found = ByHand(namenode.hdfs)
    yield found
    found.socket.close()


def made(hand: ByHand, number: int, path: str) -> dict[str, Any]:
    return hand.call(number, "mkdirs", src=path, permission={"bits": 0o755}, parents=True)


# --- clients


@pytest.mark.slow
def test_hdfs_native_changes_names(namenode: Any, fs: Client) -> None:
    native = pytest.importorskip("hdfs_native").Client(f"hdfs://{namenode.hdfs}")
    native.mkdirs("/a/b/c", 0o750, True)
    native.mkdirs("/a/b/c", 0o750, True)  # it may be there
    fs.create("/a/f", replication=2)
    assert [(one.path, one.isdir, one.permission) for one in native.list_status("/a", True)] == [
        ("/a/b", True, 0o750), ("/a/b/c", True, 0o750), ("/a/f", False, 0o644)]
    native.rename("/a/b/c", "/a/d")
    native.set_permission("/a/d", 0o700)
    native.set_owner("/a/d", "ann", "staff")
    native.set_times("/a/f", 5000, 6000)
    assert native.set_replication("/a/f", 3)
    found, file = fs.stat("/a/d"), native.get_file_info("/a/f")
    assert (found.permission, found.owner, found.group) == (0o700, "ann", "staff")
    assert (file.modification_time, file.access_time, file.replication) == (5000, 6000, 3)
    assert native.get_content_summary("/a").directory_count == 3
    assert (native.delete("/a", True), native.delete("/a", True)) == (True, False)
    with pytest.raises(FileNotFoundError):
        native.get_file_info("/a")


@pytest.mark.slow
def test_hdfs_native_writes_files(namenode: Any, fs: Client) -> None:
    hdfs_native = pytest.importorskip("hdfs_native")
    native = hdfs_native.Client(f"hdfs://{namenode.hdfs}")
    data = bytes(range(256)) * 8_000
    with native.create("/new/a", hdfs_native.WriteOptions(replication=2, block_size=2**20, permission=0o640)) as file:
        file.write(data)
    assert (fs.read("/new/a"), fs.stat("/new/a").permission) == (data, 0o640)
    with native.append("/new/a") as file:
        file.write(b"more")
    with native.read("/new/a") as file:
        assert file.read() == data + b"more"
    with pytest.raises(FileExistsError):
        native.create("/new/a")
    with native.create("/new/a", hdfs_native.WriteOptions(overwrite=True, replication=1)) as file:
        file.write(b"other")
    assert fs.read("/new/a") == b"other"
    fs.put(data, "/ours")
    with native.read("/ours") as file:
        file.seek(1_000_000)
        assert file.read(500) == data[1_000_000:1_000_500]
    assert not fs.stat("/new/a").is_open


def test_long_directories_come_in_pages(hand: ByHand, fs: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("bloompy_fs.hdfs.namespace_methods.PAGE", 2)
    for name in "abc":
        fs.create(f"/{name}")
    first = hand.call(1, "getListing", src="/", after=b"", locates=False)["listing"]
    assert ([one["name"] for one in first["entries"]], first["left"]) == ([b"a", b"b"], 1)
    assert [one["name"] for one in hand.call(2, "getListing", src="/", after=b"b")["listing"]["entries"]] == [b"c"]
    # The Go client asks until a page is empty, also of a file.
    assert hand.call(3, "getListing", src="/", after=b"c")["listing"] == {"entries": (), "left": 0}
    assert hand.call(4, "getListing", src="/a", after=b"")["listing"]["entries"][0]["name"] == b""
    assert hand.call(5, "getListing", src="/a", after=b"a")["listing"]["entries"] == ()
    assert hand.call(6, "getListing", src="/d", after=b"")["listing"] is None


def test_a_repeated_call_is_applied_once(namenode: Any, hand: ByHand, fs: Client) -> None:
    assert made(hand, 1, "/a/b/c") == {"result": True}
    assert hand.call(2, "delete", src="/a", recursive=True) == {"result": True}
    again = ByHand(namenode.hdfs, client=hand.client)  # over another connection, as after a network failure
    assert made(again, 1, "/a/b/c") == {"result": True}
    assert hand.call(2, "delete", src="/a", recursive=True) == {"result": True}
    assert fs.ls("/") == []
    assert hand.call(3, "delete", src="/a", recursive=True) == {"result": False}


def test_answers_are_forgotten_by_age() -> None:
    client = RpcClientState("c")
    acked = [client.acked(number, float(number)) for number in range(3 * int(ANSWERS_S))]
    assert max(acked[: int(ANSWERS_S)]) == 0
    assert all(ANSWERS_S <= number - least <= 1.2 * ANSWERS_S for number, least in enumerate(acked) if number > 1.2 * ANSWERS_S)
    assert client.acked(5, 3 * ANSWERS_S) == 5  # which is refused, as it is less than those before


def test_users_are_who_they_say(namenode: Any, fs: Client) -> None:
    ann = ByHand(namenode.hdfs, "ann")
    refused = made(ann, 1, "/a")
    assert refused["exception"] == "org.apache.hadoop.security.AccessControlException"
    assert 'user=ann, access=WRITE, inode="/":' in refused["message"]
    fs.mkdir("/home", permission=0o777)
    assert made(ann, 2, "/home/ann") == {"result": True}
    assert fs.stat("/home/ann").owner == "ann"


def test_unknown_methods_are_refused(hand: ByHand) -> None:
    assert hand.call(1, "msync")["exception"] == "org.apache.hadoop.ipc.RpcNoSuchMethodException"


# --- writers, step by step


class Writer:
    """A client that writes a file.

    Args:
        hand: speaks to the NameNode. path: of the file.
    """

    def __init__(self, hand: ByHand, path: str, name: str = "writer") -> None:
        self.hand, self.path, self.name, self.number = hand, path, name, 100
        self.call("create", permission={"bits": 0o644}, flags=1, replication=2, block_size=2**20, parents=True)

    def call(self, method: str, **said: Any) -> dict[str, Any]:
        self.number += 1
        return self.hand.call(self.number, method, src=self.path, client=self.name, **said)

    def block(self, data: bytes, **said: Any) -> tuple[dict[str, Any], Transfer]:
        """A new block, of which this much was flushed; it goes on."""
        located = self.call("addBlock", **said)["block"]
        first, *others = [f"{one['address']['ip']}:{one['address']['data_port']}" for one in located["nodes"]]
        transfer = Transfer(first)
        assert transfer.begin({"block": located["block"], "token": located["token"]}, others)["status"] == 0
        transfer.send(0, data)
        transfer.acks()
        return located["block"], transfer


@pytest.mark.slow
def test_what_was_flushed_is_read_and_kept_though_its_writer_is_gone(namenode: Any, hand: ByHand, fs: Client) -> None:
    writer = Writer(hand, "/log")
    block, transfer = writer.block(b"flushed")

    def length() -> int:
        return int(hand.call(next(CALLS), "getBlockLocations", src="/log", offset=0, length=2**40)["located"]["length"])

    wait_for(lambda: length() == 7, "readers to see what was flushed")
    assert hand.call(next(CALLS), "isFileClosed", src="/log") == {"result": False}
    transfer.stream.close()
    other = ByHand(namenode.hdfs)
    assert other.call(1, "recoverLease", src="/log", client="another") == {"result": True}
    assert fs.read("/log") == b"flushed"
    assert writer.call("complete", last=block | {"length": 7})["exception"].endswith(".LeaseExpiredException")


def test_a_writer_whose_file_is_gone_writes_to_no_other(namenode: Any, hand: ByHand, fs: Client) -> None:
    """Not to a new one of that name, and not to another writer's, whose number he may guess."""
    writer = Writer(hand, "/d/log")
    gone = fs.stat("/d/log").fid
    fs.rm("/d", recursive=True)
    fs.mkdir("/d")
    writer.call("create", permission={"bits": 0o644}, flags=1, replication=1, block_size=2**20)
    Writer(ByHand(namenode.hdfs), "/other", "another")
    for fid in (gone, fs.stat("/other").fid):
        assert writer.call("addBlock", fid=fid)["message"] == "No lease on /d/log: the file was removed, replaced or closed."


def test_a_repeated_call_closes_a_renamed_file_once(hand: ByHand, fs: Client) -> None:
    writer = Writer(hand, "/log")
    fid = fs.stat("/log").fid
    assert hand.call(next(CALLS), "rename", src="/log", dst="/old") == {"result": True}
    number = next(CALLS)
    for _ in range(2):
        assert hand.call(number, "complete", src="/log", client=writer.name, fid=fid) == {"result": True}
    assert not fs.stat("/old").is_open


@pytest.mark.slow
def test_a_repeated_append_finds_its_renamed_file(hand: ByHand, fs: Client) -> None:
    fs.put(b"first ", "/f")
    first = hand.call(1, "append", src="/f", client="c")
    fs.mv("/f", "/g")
    assert hand.call(1, "append", src="/f", client="c")["block"]["block"] == first["block"]["block"]


@pytest.mark.slow
def test_an_append_gets_a_further_datanode_before_it_begins(hand: ByHand, fs: Client) -> None:
    """Java does that for a block that has fewer replicas than its file asks for."""
    fs.put(b"first ", "/f", replication=1)
    mine = {"src": "/f", "client": "c"}
    located = hand.call(next(CALLS), "append", **mine)["block"]
    more = hand.call(next(CALLS), "getAdditionalDatanode", **mine, block=located["block"], nodes=located["nodes"], count=1)["block"]
    old, new = (f"127.0.0.1:{one['address']['data_port']}" for one in more["nodes"])
    renewed = hand.call(next(CALLS), "updateBlockForPipeline", block=located["block"], client="c")["block"]
    with Transfer(old) as transfer:
        assert transfer.copy({"block": located["block"], "token": more["token"]}, [new])["status"] == 0
        header = {"block": located["block"], "token": renewed["token"]}
        assert transfer.begin(header, [new], APPEND, renewed["block"]["stamp"], least=6)["status"] == 0
        nodes = [one["address"] for one in more["nodes"]]
        hand.call(next(CALLS), "updatePipeline", client="c", old=located["block"], new=renewed["block"], nodes=nodes)
        transfer.write(b"first second", 6)
    with Transfer(new) as transfer:
        assert transfer.read({name: renewed[name] for name in ("block", "token")}, 0, 12) == b"first second"
    assert hand.call(next(CALLS), "complete", **mine, last=renewed["block"] | {"length": 12}) == {"result": True}
    assert fs.read("/f") == b"first second"


def test_clients_without_an_id_do_not_get_each_others_answers(namenode: Any, fs: Client) -> None:
    for path in ("/a", "/b"):
        nameless = ByHand(namenode.hdfs)
        nameless.client = b""
        with nameless.socket:
            assert made(nameless, 1, path) == {"result": True}
    assert [one.path for one in fs.ls("/")] == ["/a", "/b"]


@pytest.mark.slow
def test_a_client_that_appends_a_new_block_gets_none_to_continue(hand: ByHand, fs: Client) -> None:
    fs.put(b"first ", "/f")
    assert hand.call(1, "append", src="/f", client="c", flags=0x24)["block"] is None
    located = hand.call(2, "addBlock", src="/f", client="c")["block"]
    with Transfer(f"127.0.0.1:{located['nodes'][0]['address']['data_port']}") as transfer:
        transfer.begin({"block": located["block"], "token": located["token"]})
        transfer.write(b"second")
    assert hand.call(3, "complete", src="/f", client="c", last=located["block"] | {"length": 6}) == {"result": True}
    assert fs.read("/f") == b"first second"


@pytest.mark.slow
def test_a_pipeline_that_fails_goes_on_under_another_number(hand: ByHand, fs: Client) -> None:
    writer = Writer(hand, "/log")
    block, transfer = writer.block(b"before ")
    transfer.stream.close()
    renewed = hand.call(next(CALLS), "updateBlockForPipeline", block=block, client=writer.name)["block"]
    assert (renewed["block"]["id"], renewed["block"]["stamp"] > block["stamp"]) == (block["id"], True)
    [node, *_] = fs.datanodes()
    again = Transfer(node.address)
    reply = again.begin({"block": block, "token": renewed["token"]}, stage=STREAMING_RECOVERY, stamp=renewed["block"]["stamp"], least=7)
    assert reply["status"] == 0
    again.write(b"before and after", 7)
    assert "exception" not in hand.call(next(CALLS), "updatePipeline", client=writer.name, old=block, new=renewed["block"])
    assert writer.call("complete", last=renewed["block"] | {"length": 16}) == {"result": True}
    assert fs.read("/log") == b"before and after"
    # Nobody else has such a number for it.
    assert hand.call(next(CALLS), "updateBlockForPipeline", block=renewed["block"], client="another")["exception"].endswith(".LeaseExpiredException")


def test_hdfs_native_names_a_lost_datanode_among_those_that_are_left(hand: ByHand, fs: Client) -> None:
    hand.call(next(CALLS), "create", src="/f", client="c", permission={"bits": 0o644}, flags=1, replication=1, block_size=2**20)
    block = hand.call(next(CALLS), "addBlock", src="/f", client="c")["block"]
    lost = block["nodes"]
    more = hand.call(next(CALLS), "getAdditionalDatanode", src="/f", block=block["block"], nodes=lost, excluded=lost, count=1, client="c")
    [other] = more["block"]["nodes"]
    assert other["address"]["node"] != lost[0]["address"]["node"]
    refused = hand.call(next(CALLS), "getAdditionalDatanode", src="/f", block=block["block"], nodes=lost, excluded=[other], count=1, client="c")
    assert refused["message"] == "No further DataNode is there for /f."


def test_only_a_writer_gets_tickets_for_his_blocks(namenode: Any, hand: ByHand, fs: Client) -> None:
    """Whoever may write a block may read it, and what it continues."""
    hand.call(next(CALLS), "create", src="/f", client="c", permission={"bits": 0o600}, flags=1, replication=1, block_size=2**20)
    block = hand.call(next(CALLS), "addBlock", src="/f", client="c")["block"]["block"]
    stamp, other = block["stamp"], block["stamp"] + 1
    asked: dict[str, Any] = {"src": "/f", "client": "c", "block": block | {"id": other}, "count": 1}
    token, tickets = hand.call(next(CALLS), "getAdditionalDatanode", **asked)["block"]["token"], BlockTickets(SECRET.encode())
    assert (tickets.may_write(token, stamp), tickets.may_write(token, stamp, other)) == (True, False)
    assert hand.call(next(CALLS), "getAdditionalDatanode", **asked | {"client": "d"})["exception"].endswith(".LeaseExpiredException")
    assert ByHand(namenode.hdfs, "ann").call(1, "getAdditionalDatanode", **asked)["exception"].endswith(".AccessControlException")
    # Nor does somebody who writes to another file.
    hand.call(next(CALLS), "create", src="/g", client="d", permission={"bits": 0o600}, flags=1, replication=1, block_size=2**20)
    refused = hand.call(next(CALLS), "getAdditionalDatanode", **asked | {"client": "d", "src": "/g"})
    assert refused["message"] == f"d does not write to the file of block {stamp}."


def test_a_replica_that_a_client_could_not_read_is_looked_at(namenode: Any, hand: ByHand, fs: Client) -> None:
    fs.put(b"data", "/f", replication=1)
    [located] = hand.call(next(CALLS), "getBlockLocations", src="/f", offset=0, length=4)["located"]["blocks"]
    suspected: list[Any] = []
    namenode.node.program.to_suspect.on_insert(suspected.append)
    assert hand.call(next(CALLS), "reportBadBlocks", blocks=[located]) == {}
    wait_for(lambda: bool(suspected), "the callback, which a node calls after it has answered")
    assert [(one.chunk, one.holder) for one in suspected] == [(located["block"]["stamp"], located["nodes"][0]["address"]["node"])]


def test_spark_is_told_where_blocks_are(hand: ByHand, fs: Client) -> None:
    fs.mkdir("/d")
    fs.put(b"words", "/d/f", replication=2)
    [entry] = hand.call(next(CALLS), "getListing", src="/d", after=b"", locates=True)["listing"]["entries"]
    [block] = entry["located"]["blocks"]
    assert (entry["name"], block["block"]["length"], len(block["nodes"])) == (b"f", 5, 2)


# --- what no client would send


@pytest.mark.parametrize(("said", "why"), [
    (b"GET / HTTP/1.1\r\n\r\n", "version 9"),
    (b"hrpc\x09\x00\xdf", "simple authentication"),
    (GREETING + (FRAME_LIMIT_BYTES + 1).to_bytes(4, "big"), "a frame of"),
    (GREETING + b"\0\0\0\x02\x05a", "within a field"),
    (GREETING + b"\0\0\0\x0a\x08\x08\x02\x10\x00\x18\x02\x22\x00\x00", "a call of nobody|within"),
])
def test_what_is_malformed_ends_its_connection_alone(namenode: Any, hand: ByHand, caplog: pytest.LogCaptureFixture, said: bytes, why: str) -> None:
    with caplog.at_level(logging.WARNING), socket.create_connection(split_address(namenode.hdfs), 30) as other:
        other.sendall(said)
        assert other.recv(1) == b""
    assert hand.call(1, "getFileInfo", src="/")["status"]["kind"] == 1


ODD = {
    bytes.decode: ["", "/", "/d", "/d/f", "/d/f", "/open", "/open", "/none/x", "d", "/d/../..", "//", "/\0", "/" + "n" * 300, "/a" * 3_000, "writer"],
    bytes: [b"", b"f", b"\xff"],
    bool: [False, True],
}  # fmt: skip
NUMBERS = [0, 0, 1, 2, 3, 0o644, 2**20, 2**31 - 1, 2**63 - 1, -1]


def odd(message: ProtobufCodec, draw: random.Random, known: list[int]) -> dict[str, Any]:
    """A message that is well-formed, with values that no client would send, and some that exist."""

    def value(read: Any) -> Any:
        return odd(read, draw, known) if isinstance(read, ProtobufCodec) else draw.choice(ODD.get(read) or draw.choice([NUMBERS, known]))

    return {name: [value(read) for _ in range(draw.randrange(3))] if is_many else value(read) for name, read, is_many in message._readers.values()}


@pytest.mark.slow
@pytest.mark.campaign(size=4)
def test_random_calls_are_answered_and_harm_nothing(namenode: Any, fs: Client, caplog: pytest.LogCaptureFixture, seeds: Seeds) -> None:
    """Each seed calls every method once. A call may meet what the calls of earlier seeds have made."""
    # In its first `retention_s`, a NameNode waits for an unknown DataNode to register, and a random call may name one (seed 389811038).
    namenode.node.program.running_since.upsert((0.0,))
    hand = ByHand(namenode.hdfs, "ann")
    fs.put(b"not hers", "/kept")
    fs.chmod("/", 0o1777)
    made(hand, 1, "/d")
    block, transfer = Writer(hand, "/open").block(b"flushed")
    transfer.stream.close()
    known = [block["stamp"], fs.stat("/open").fid, fs.stat("/kept").fid]
    with pytest.MonkeyPatch.context() as patch, hand.socket:
        patch.setattr("bloompy_fs.hdfs.block_write_rpc_methods._REPORT_S", 0.0)
        for seed in seeds:
            draw = random.Random(seed)
            for method, request in ASKED.items():
                hand.call(next(CALLS), method, **odd(request, draw, known))
    fs.chmod("/", 0o755)
    assert [one.getMessage() for one in caplog.records if one.levelno >= logging.ERROR] == []
    assert (fs.read("/kept"), len(namenode.node.program.dead_letter)) == (b"not hers", 0)


# --- where it listens


def test_other_machines_need_a_word_that_says_what_that_means() -> None:
    with pytest.raises(UsageError, match="do not prove who they are"):
        HdfsSettings("0.0.0.0:9000")
    HdfsSettings("0.0.0.0:9000", authentication=False)


def test_partitions_have_no_hdfs(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match="several partitions"):
        NameNodeServer("127.0.0.1:8001", tmp_path / "n.db", members="127.0.0.1:8001;127.0.0.1:8002", hdfs=HdfsSettings(HERE))
