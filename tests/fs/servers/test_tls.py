"""A file system with TLS: it works on all ports, and a user with a valid certificate cannot get at the files of another."""

from __future__ import annotations

import errno
import getpass
import logging
import random
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import anyio
import pytest
from attrs import evolve, frozen

from bloompy.commands.serving.launchers import wait_for
from bloompy.errors import CertificateError
from bloompy.runtime.clients.peer import ProtocolPeer
from bloompy.runtime.transports.certificate_subjects import Subject
from bloompy.runtime.transports.credentials import Credentials, credentials_of
from bloompy.runtime.transports.tcp import TcpTransport
from bloompy_fs import Client
from bloompy_fs.client.namenode_session import NameNodeSession
from bloompy_fs.cluster import LocalCluster
from bloompy_fs.common import tickets
from bloompy_fs.common.client_namenode_schemas import MESSAGES
from bloompy_fs.dataport.authentication import AuthenticatedStream
from bloompy_fs.dataport.certificate_user import HolderWithTicket, ticket_of
from bloompy_fs.dataport.client import ChainHop, ChainSender, ReplicaFailed, digest_of, read_replica
from bloompy_fs.dataport.connection import WireFault
from bloompy_fs.dataport.packets import COPY, NO_ACCESS
from bloompy_fs.errors import FsError, FsTimeout
from bloompy_fs.files import Holder
from bloompy_fs.hdfs.rpc_port_settings import HdfsSettings
from bloompy_fs.rules.several.partitioned import ReplicatedPartition
from bloompy_fs.servers import DataNodeServer, namenode_server
from bloompy_fs.servers.user_message_filter import FOR_HDFS, user_may_send
from tests.fs.hdfs import datanode_client
from tests.fs.hdfs.rpc_client import ByHand
from tests.fs.hdfs.test_protocol import Writer
from tests.runtime.certificates.issuing import Certificates, loaded, trust

DATA = random.Random(1).randbytes(2_500_000)
PRIVATE = b"what ann keeps to herself"


@frozen
class Secured:
    """A cluster with TLS, in which ann and ben have a home. Ann has a private file."""

    cluster: LocalCluster
    certificates: Certificates
    server: Client
    ann: Client
    ben: Client

    def credentials(self, user: str) -> Credentials:
        return credentials_of(None, loaded(self.certificates.user(user, "staff")))

    def ask(self, user: str, op: str, path: str, *args: Any) -> Any:
        """One operation, as the client of a user sends it."""
        client = getattr(self, user)
        return client._run(lambda: client._client._metadata.ask(op, path, *args))


def with_homes(fs: Client) -> None:
    for name in ("ann", "ben"):
        fs.mkdir(f"/{name}")
        fs.chown(f"/{name}", name, "staff")


@pytest.fixture(scope="module")
def certificates(tmp_path_factory: pytest.TempPathFactory) -> Certificates:
    return Certificates(tmp_path_factory.mktemp("certificates"))


@pytest.fixture(scope="module")
def secured(certificates: Certificates) -> Iterator[Secured]:
    with (
        LocalCluster(tls=certificates.server(), hdfs=True, retention_s=60.0, reading_s=60.0) as cluster,
        cluster.client() as server,
        cluster.client(tls=loaded(certificates.user("ann", "staff")), chunk_size=2**20) as ann,
        cluster.client(tls=loaded(certificates.user("ben", "staff"))) as ben,
    ):
        with_homes(server)
        ann.put(PRIVATE, "/ann/private")
        ann.chmod("/ann/private", 0o600)
        yield Secured(cluster, certificates, server, ann, ben)


# --- it works


@pytest.mark.slow
def test_a_user_writes_appends_and_reads(secured: Secured) -> None:
    ann = secured.ann
    ann.put(DATA, "/ann/large")
    with ann.open("/ann/large", "ab") as file:
        for line in (b"one\n", b"two\n"):
            file.write(line)
            file.flush()
    assert ann.read("/ann/large") == secured.ben.read("/ann/large") == DATA + b"one\ntwo\n"
    assert ann.read("/ann/large", 1_000_001, 70_000) == DATA[1_000_001:1_070_001]
    assert ann.checksum("/ann/large") == secured.server.checksum("/ann/large")
    assert ann.stat("/ann/large").owner == "ann"
    assert [len(chunk.holders) for chunk in ann.chunks("/ann/large")] == [3, 3, 3]
    assert [one.role for [one] in ann.namenodes()] == ["alone"]


@pytest.mark.slow
def test_a_user_reads_on_in_a_file_that_was_replaced(secured: Secured) -> None:
    secured.ann.put(DATA, "/ann/replaced")
    with secured.ben.open("/ann/replaced") as file:
        secured.ann.put(b"new", "/ann/replaced", replace=True)
        assert file.read() == DATA


@pytest.mark.slow
def test_the_places_of_a_single_chunk_have_tickets_too(secured: Secured) -> None:
    [chunk] = secured.ann.chunks("/ann/private")
    holder = HolderWithTicket(*secured.ask("ann", "locations", "/ann/private", chunk.number)[0])
    assert read(holder, chunk.number, len(PRIVATE), secured.credentials("ann")) == PRIVATE


@pytest.mark.slow
@pytest.mark.parametrize(("namenodes", "partitions"), [(3, 1), (1, 2)])
def test_several_namenodes_serve_users_and_datanodes_copy(certificates: Certificates, namenodes: int, partitions: int) -> None:
    timers = {"pulse_s": 0.2, "election_s": 2.0} if namenodes > 1 else {}  # on a busy machine, shorter ones cause needless elections
    with (
        LocalCluster(2, tls=certificates.server(), namenodes=namenodes, partitions=partitions, **timers) as cluster,
        cluster.client() as server,
        cluster.client(tls=loaded(certificates.user("ann", "staff")), replication=1) as ann,
        cluster.client(tls=loaded(certificates.user("ben", "staff"))) as ben,
    ):
        with_homes(server)
        for number in range(4):
            ann.mkdir(f"/ann/{number}")
            ann.put(PRIVATE, f"/ann/{number}/file")
        if namenodes > 1:
            cluster.kill_namenode(cluster.leader())
        ann.mv("/ann/0/file", "/ann/1/moved")
        ann.append(b"!", "/ann/1/moved")
        ann.setrep("/ann/1/moved", 2)
        wait_for(lambda: all(len(chunk.holders) == 2 for chunk in ann.chunks("/ann/1/moved")), "a DataNode to copy the chunk")
        assert ben.read("/ann/1/moved") == PRIVATE + b"!"
        with pytest.raises(FsError, match="Permission denied"):
            ben.rm("/ann/2", recursive=True)


@pytest.mark.slow
def test_users_go_on_when_a_datanode_or_the_namenode_has_restarted(certificates: Certificates) -> None:
    with LocalCluster(1, tls=certificates.server()) as cluster, cluster.client(tls=loaded(certificates.user("ann", "staff"))) as ann:
        with cluster.client() as server:
            with_homes(server)
        ann.put(PRIVATE, "/ann/f")
        with ann.open("/ann/f") as file:
            cluster.stop_datanode("datanode0")
            cluster.start_datanode("datanode0")  # with another key
            assert file.read() == PRIVATE
        cluster.stop_namenode()
        cluster.start_namenode()
        ann.append(b"!", "/ann/f")
        assert ann.read("/ann/f") == PRIVATE + b"!"


# --- who asks


def test_a_user_who_asks_to_be_another_is_told_so(secured: Secured) -> None:
    directory = secured.certificates.user("ben", "staff")
    with pytest.raises(CertificateError, match="the user 'ben', who cannot act as 'ann'"):
        secured.cluster.client(tls=directory, user="ann")
    with pytest.raises(CertificateError, match="does not name the group 'supergroup'"):
        secured.cluster.client(tls=directory, groups=["supergroup"])


@pytest.mark.slow
def test_a_server_acts_as_any_user_and_superusers_are_named_by_certificates(secured: Secured) -> None:
    with secured.cluster.client(user="ben") as ben, pytest.raises(FsError, match="Permission denied"):
        ben.read("/ann/private")
    for directory in (secured.certificates.user(getpass.getuser()), secured.certificates.user("eve", "supergroup")):
        with secured.cluster.client(tls=directory) as superuser:
            assert superuser.read("/ann/private") == PRIVATE


@pytest.mark.slow
def test_clients_without_a_trusted_certificate_are_told_why(secured: Secured, tmp_path: Path) -> None:
    other = Certificates(tmp_path, "other")
    stranger = trust(other.user("ann"), other, secured.certificates)
    for tls, why in ((None, "requires TLS"), (stranger, "does not trust the authority")):
        with Client(secured.cluster.namenode, tls=tls) as fs, pytest.raises(CertificateError, match=why):
            fs.ls("/")
    address = secured.server.datanodes()[0].address
    for tls, why in ((None, "only the DataNode uses TLS"), (stranger, "does not trust the authority")):
        with closing(AuthenticatedStream(60.0)) as stream, pytest.raises(CertificateError, match=why):
            stream.connect(address, credentials_of(None, tls))


def test_a_user_s_certificate_starts_no_server_and_leaves_nothing(certificates: Certificates, tmp_path: Path) -> None:
    with pytest.raises(CertificateError, match="a server needs one of its own"):
        namenode_server("127.0.0.1:0", tmp_path / "names.db", tls=certificates.user("ann"))
    with pytest.raises(CertificateError, match="a server needs one of its own"):
        DataNodeServer("127.0.0.1:1", tmp_path / "chunks", tls=certificates.user("ann"))
    assert not list(tmp_path.iterdir())


# --- at the NameNode


@pytest.mark.slow
@pytest.mark.parametrize(("user", "groups"), [("", ()), ("ann", ()), ("ben", ("supergroup",))])
def test_the_namenode_drops_requests_in_the_name_of_others(secured: Secured, user: str, groups: tuple[str, ...]) -> None:
    async def remove() -> None:
        async with NameNodeSession([secured.cluster.namenode], secured.credentials("ben"), 0.3, (), user, groups) as metadata:
            await metadata.ask("rm", "/ann/private", False)

    def was_refused() -> bool:
        with pytest.raises(FsTimeout):
            anyio.run(remove)
        return bool(refused["forbidden"] > before)

    refused = secured.cluster.namenodes[secured.cluster.namenode].served.node.counters.refused
    before = refused["forbidden"]
    wait_for(was_refused, "the NameNode to refuse the request")
    assert secured.ann.read("/ann/private") == PRIVATE


def test_a_user_may_send_only_requests_whose_answers_go_to_that_user() -> None:
    program, ben = ReplicatedPartition(partition=0, partitions=(("a:1",),), members=("a:1",)), Subject("ben", ("staff",))
    declared = program._machine.program.by_name
    make = declared["request"].schema.row.make

    def may(channel: str = "request", client: str = "ben@h:1", op: str = "stat", args: tuple[Any, ...] = ()) -> bool:
        return user_may_send(ben, channel, make(("a:1", client, "+x:ben:staff", 1, 1, op, "/", args)))

    channels = {name for name, one in declared.items() if one.kind == "channel"}
    assert {"heartbeat", "report", "key_report", "passed"} < channels
    assert {name for name in channels if may(name)} == {"request", "status_request"}
    assert not any(may(channel, client) for channel in ("request", "status_request") for client in ("h:1", "@h:1", "ann@h:1"))
    assert not any(may(op=op, args=(7,)) for op in FOR_HDFS)
    assert [may(op="create", args=(1, -1, 0, True, lease_no)) for lease_no in (0, 7)] == [True, False]
    assert [may(op="append", args=("h", (), 0, lease_no)) for lease_no in (0, -7)] == [True, False]


@pytest.mark.slow
def test_a_user_cannot_use_the_file_chunk_or_lease_of_another(secured: Secured) -> None:
    [private] = secured.ann.chunks("/ann/private")
    [lease] = secured.ask("ann", "begin", "/ann/open", 3)
    chunk, chain = secured.ask("ann", "addchunk", "/ann/open", "h", (), lease)
    [own] = secured.ask("ben", "begin", "/ben/open", 3)
    nodes = tuple(node for node, _ in chain)
    attempts: list[tuple[Any, ...]] = [
        (errno.EACCES, "chunks", "/ann/private", 0, 10),
        (errno.EACCES, "locations", "/ann/private", private.number),
        (errno.EACCES, "append", "/ann/private", "h", ()),
        (errno.EACCES, "concat", "/ben/made", ("/ann/private",)),
        (errno.EINVAL, "locations", "/ben/made", private.number),
        (errno.EACCES, "commit", "/ann/open", chunk, 1, nodes, lease),
        (errno.EACCES, "ticket", "/ann/open", chunk, nodes, lease),
        *((errno.EINVAL, "ticket", "/ben/open", one, nodes, own) for one in (chunk, private.number)),
        *((errno.EINVAL, "commit", "/ben/open", one, 1, nodes, own) for one in (chunk, private.number)),
        (errno.EINVAL, "abandon", "/ben/open", chunk, own),
        (errno.EINVAL, "rm", "/ann/private", False, "x:ann:"),
        (errno.EACCES, "safemode", "/", "enter"),
        (errno.EACCES, "decommission", "/", nodes[0], True),
        (errno.EACCES, "disown", "/"),
        (errno.EACCES, "quota", "/ben", -1, -1),
    ]
    secured.ben.put(b"x", "/ben/made")
    for code, op, *asked in attempts:
        with pytest.raises(FsError) as error:
            secured.ask("ben", op, *asked)
        assert error.value.errno == code, (op, asked)


@pytest.mark.slow
def test_requests_that_contradict_each_other_end_no_namenode(secured: Secured) -> None:
    async def send() -> None:
        transport = TcpTransport("127.0.0.1:0", secret=secured.credentials("ben"))
        async with ProtocolPeer(MESSAGES, transport) as peer:
            for session, client in (("+a:ben:", peer.address), ("+b:ben:", peer.address.replace("127.0.0.1", "localhost"))):
                peer.send("request", (secured.cluster.namenode, peer.address, session, 1, 1, "mkdir", f"/ben/{session[1]}", ()))
                peer.send("request", (secured.cluster.namenode, client, session, 1, 1, "chunks", "/ann/private", (0, 10)))
            await peer.call("request", (secured.cluster.namenode, peer.address, "+c:ben:", 1, 1, "exists", "/", ()), reply="response", timeout_s=60)

    anyio.run(send)
    assert secured.ann.read("/ann/private") == PRIVATE


# --- at the data port


def read(holder: Holder, chunk: int, length: int, credentials: Credentials) -> bytes:
    async def blocks() -> bytes:
        return b"".join([block async for block in read_replica(holder, chunk, 0, length, credentials, 60.0)])

    return anyio.run(blocks)


@pytest.mark.slow
def test_a_datanode_delivers_only_what_a_ticket_for_this_user_names(secured: Secured, monkeypatch: pytest.MonkeyPatch) -> None:
    secured.ben.put(b"his own", "/ben/own")
    [private], [own] = secured.ann.chunks("/ann/private"), secured.ben.chunks("/ben/own")
    holder, other = private.holders[:2]
    ann, ben = secured.credentials("ann"), secured.credentials("ben")
    assert read(holder, private.number, len(PRIVATE), ann) == PRIVATE
    with monkeypatch.context() as patched:
        patched.setitem(tickets.VALID_S, tickets.READ, -2)
        expired = secured.ann.chunks("/ann/private")[0].holders[0]
    with pytest.raises(ReplicaFailed, match=r"expired \d+ s ago; compare the clocks"):
        read(expired, private.number, len(PRIVATE), ann)
    for shown, credentials in (
        (Holder(holder.node, holder.address, holder.host), ben),
        (holder, ben),
        (own.holders[0], ben),
        (evolve(holder, ticket=ticket_of(other)), ann),
        (expired, ann),
    ):
        with pytest.raises(ReplicaFailed, match="has not allowed"):
            read(shown, private.number, len(PRIVATE), credentials)
        with pytest.raises(ReplicaFailed, match="has not allowed"):
            anyio.run(digest_of, shown, private.number, len(PRIVATE), credentials, 60.0)


@pytest.mark.slow
def test_a_user_gets_no_bytes_that_were_truncated(secured: Secured) -> None:
    secured.ann.put(b"public, " + PRIVATE, "/ann/cut")
    secured.ann.truncate("/ann/cut", 6)
    [chunk] = secured.ben.chunks("/ann/cut")
    assert secured.ben.read("/ann/cut") == b"public"
    with pytest.raises(ReplicaFailed, match="received only 6 of 20 bytes"):
        read(chunk.holders[0], chunk.number, 20, secured.credentials("ben"))


@pytest.mark.slow
def test_a_user_cannot_lengthen_a_chunk_to_read_what_was_truncated(secured: Secured) -> None:
    secured.ann.put(b"public, and private", "/ann/shortened")
    secured.ann.truncate("/ann/shortened", 6)
    [chunk] = secured.ann.chunks("/ann/shortened")
    lease, continued, *_ = secured.ask("ann", "append", "/ann/shortened", "", ())
    secured.ask("ann", "abandon", "/ann/shortened", continued, lease)
    with pytest.raises(FsError) as raised:
        secured.ask("ann", "commit", "/ann/shortened", chunk.number, 19, (chunk.holders[0].node,), lease, True)
    assert raised.value.errno == errno.EINVAL
    assert secured.ann.read("/ann/shortened") == b"public"


@pytest.mark.slow
def test_a_datanode_stores_only_what_a_ticket_for_this_user_names(secured: Secured) -> None:
    [private] = secured.ann.chunks("/ann/private")
    [lease] = secured.ask("ben", "begin", "/ben/new", 3)
    chunk, chain = secured.ask("ben", "addchunk", "/ben/new", "h", (), lease)
    ticket, chain = secured.ask("ben", "ticket", "/ben/new", chunk, (chain[0][0], "unknown", chain[1][0]), lease)
    first, second = (ChainHop(*hop) for hop in chain)

    def write(user: str = "ben", **changed: Any) -> tuple[str, ...]:
        pipeline = ChainSender(60.0)
        with closing(pipeline.stream):
            pipeline.begin(**{"chunk": chunk, "chain": [first, second], "secret": secured.credentials(user), "ticket": ticket, **changed})
            pipeline.write(b"other bytes")
            return pipeline.flush(more=False).nodes

    for changed in (
        {"chunk": private.number},
        {"chunk": chunk + 1_000},
        {"chunk": chunk + 1_000, "ticket": b"?"},
        {"base": private.number, "length": 0},
        {"base": private.number, "length": len(PRIVATE), "ticket": b""},
        {"chain": [first, ChainHop(second.node, secured.cluster.namenode)]},
        {"chain": [second, first]},
        {"user": "ann"},
    ):
        with pytest.raises(WireFault, match="has not allowed"):
            write(**changed)
    assert write() == (first.node, second.node)
    with pytest.raises(WireFault, match="has not allowed"):
        write()
    with pytest.raises(ReplicaFailed, match="has not allowed"):
        read(HolderWithTicket(*first, "h", ticket), chunk, 5, secured.credentials("ben"))
    for holder in private.holders:
        assert read(holder, private.number, len(PRIVATE), secured.credentials("ann")) == PRIVATE


def test_a_user_cannot_order_a_copy(secured: Secured) -> None:
    [chunk] = secured.ann.chunks("/ann/private")
    holder, other = chunk.holders[:2]
    header = datanode_client.block(chunk.number, token=datanode_client.NO_TOKEN | {"identifier": ticket_of(holder)})
    with closing(AuthenticatedStream(60.0)) as stream:
        stream.connect(holder.address, secured.credentials("ann"))
        stream.ask(COPY, "TransferBlock", header={"header": header}, targets=datanode_client.targets([other.address]), target_kinds=[1])
        assert stream.message("BlockReply")["status"] == NO_ACCESS


# --- hdfs://


@pytest.mark.slow
def test_clients_of_hdfs_need_the_tickets_of_their_namenode(secured: Secured) -> None:
    [chunk] = secured.ann.chunks("/ann/private")
    hand = ByHand(secured.cluster.hdfs[0], "ann")
    with closing(hand.socket):
        [located] = hand.call(1, "getBlockLocations", src="/ann/private", offset=0, length=100)["located"]["blocks"]
        for holder in chunk.holders:
            for token, found in ((None, b""), (located["token"], PRIVATE)):
                with datanode_client.Client(holder.address) as client:
                    assert client.read(datanode_client.block(chunk.number, token=token), 0, len(PRIVATE)) == found
        _, transfer = Writer(hand, "/ann/log").block(b"flushed")
        with transfer:
            assert secured.ben.read("/ann/log") == b"flushed"


@pytest.mark.slow
@pytest.mark.parametrize("authentication", [True, False])
def test_a_namenode_says_if_hdfs_has_no_authentication(certificates: Certificates, caplog: pytest.LogCaptureFixture, authentication: bool) -> None:
    hdfs = HdfsSettings("127.0.0.1:0", authentication)
    with caplog.at_level(logging.WARNING), LocalCluster(0, tls=certificates.server(), hdfs=hdfs) as cluster:
        assert (f"hdfs://{cluster.hdfs[0]} has no authentication and no encryption" in caplog.text) != authentication
