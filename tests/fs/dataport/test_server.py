"""The data port among strangers: whatever comes, it drops that connection and goes on serving."""

from __future__ import annotations

import errno
import os
import random
import socket
import struct
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from functools import partial
from hashlib import md5
from pathlib import Path
from typing import Any

import anyio
import pytest
from anyio import to_thread

from bloompy.errors import AuthenticationError, IncompatibleVersion
from bloompy.runtime.transports.addresses import split_address
from bloompy.runtime.transports.blocking.hello_handshake import shake_hands_as_caller, shake_hands_as_listener
from bloompy.runtime.transports.blocking.secure_socket import SecureSocket
from bloompy.runtime.transports.connections import authentication_handshake
from bloompy.runtime.transports.connections.authentication_handshake import ClientHandshake, ServerHandshake
from bloompy_fs.chunks.checksums import sums_of
from bloompy_fs.chunks.file_format import BLOCK_BYTES, data_offset
from bloompy_fs.chunks.store import ChunkStore
from bloompy_fs.dataport.authentication import AuthenticatedStream
from bloompy_fs.dataport.client import ChainHop, ChainSender, ReplicaFailed, StoredReplicas, digest_of, read_chunk, read_replica
from bloompy_fs.dataport.connection import DataConnection, WireFault, listening
from bloompy_fs.dataport.packets import DATA_LIMIT_BYTES, VERSION, packet_head
from bloompy_fs.dataport.scanner import ChunkScanner
from bloompy_fs.dataport.server import DataPortEvents, DataPortServer
from bloompy_fs.files import Chunk, Holder
from tests.campaigns.seeds import Seeds
from tests.fs.hdfs.datanode_client import written

pytestmark = pytest.mark.anyio

SECRET = b"a secret of the tests"
DATA = bytes(range(256)) * 6_000


class Port:
    """A data port, and the events that it told."""

    def __init__(self, directory: Path, node: str, address: str, secret: bytes | None, timeout_s: float, streams: int) -> None:
        self.told: list[tuple[Any, ...]] = []
        self.holder, self.secret, self.hop = Holder(node, address, "h"), secret, ChainHop(node, address)
        events = DataPortEvents(*(partial(self.tell, kind) for kind in ("stored", "checked", "gone", "damaged")))
        self.plane = DataPortServer(node, ChunkStore(directory), events, secret, timeout_s, streams)

    def tell(self, *event: Any) -> None:
        self.told.append(event)

    async def write(
        self, chunk: int, data: bytes = DATA, chain: tuple[ChainHop, ...] = (), base: int = -1, length: int = 0
    ) -> StoredReplicas:
        pipeline = ChainSender(5.0)

        def send() -> StoredReplicas:
            pipeline.begin(chunk, (self.hop, *chain), self.secret, base, length)
            for start in range(0, len(data), 100_000):
                pipeline.write(data[start : start + 100_000])
            return pipeline.flush(more=False)

        try:
            return await pipeline.stream.used(send)
        finally:
            pipeline.stream.close()

    async def read(self, chunk: int, offset: int = 0, length: int = len(DATA)) -> bytes:
        return b"".join([block async for block in read_replica(self.holder, chunk, offset, length, self.secret, 5.0)])

    @asynccontextmanager
    async def stream(self) -> AsyncIterator[AuthenticatedStream]:
        """A connection that has proved itself."""
        stream = AuthenticatedStream(60.0)
        try:
            await stream.used(stream.connect, self.holder.address, self.secret)
            yield stream
        finally:
            stream.close()

    @asynccontextmanager
    async def pipeline(self, chunk: int, *chain: ChainHop) -> AsyncIterator[ChainSender]:
        """A new chunk, begun."""
        pipeline = ChainSender(60.0)
        try:
            await pipeline.stream.used(pipeline.begin, chunk, (self.hop, *chain), self.secret)
            yield pipeline
        finally:
            pipeline.stream.close()


@asynccontextmanager
async def serving(
    directory: Path, node: str = "d0", *, secret: bytes | None = SECRET, timeout_s: float = 60.0, streams: int = 256
) -> AsyncIterator[Port]:
    with listening("127.0.0.1") as listener:
        port = Port(directory, node, f"127.0.0.1:{listener.getsockname()[1]}", secret, timeout_s, streams)
        async with anyio.create_task_group() as group:
            group.start_soon(port.plane.serve, listener)
            yield port
            group.cancel_scope.cancel()


@pytest.fixture
async def port(tmp_path: Path) -> AsyncIterator[Port]:
    """A single one."""
    async with serving(tmp_path) as port:
        yield port


@pytest.fixture
async def ports(tmp_path: Path) -> AsyncIterator[list[Port]]:
    """Three, of d0, d1 and d2, in directories of these numbers."""
    async with AsyncExitStack() as stack:
        yield [await stack.enter_async_context(serving(tmp_path / str(number), f"d{number}")) for number in range(3)]


@pytest.mark.slow
async def test_a_chunk_goes_down_a_chain_and_on_at_it_while_it_is_read(ports: list[Port]) -> None:
    first, second, third = ports
    chain = second.hop, third.hop
    assert await first.write(5, DATA[:700], chain) == StoredReplicas(("d0", "d1", "d2"))
    pipeline = ChainSender(5.0)
    await pipeline.stream.used(pipeline.begin, 6, (first.hop, *chain), SECRET, 5, 700)
    await pipeline.stream.used(pipeline.write, b"and")
    await pipeline.stream.used(pipeline.wait)
    assert await pipeline.stream.used(pipeline.flush) == StoredReplicas(("d0", "d1", "d2"))
    await pipeline.stream.used(pipeline.write, b" on")
    for port in ports:
        assert await port.read(6, 0, 703) == DATA[:700] + b"and"
    assert await pipeline.stream.used(pipeline.flush, False) == StoredReplicas(("d0", "d1", "d2"))
    pipeline.stream.close()
    for port in ports:
        assert await port.read(6, 600, 106) == DATA[600:700] + b"and on"
        assert await port.read(5, 0, 700) == DATA[:700]
        assert port.told == [("stored", 5, 700), ("stored", 6, 703), ("stored", 6, 706)]


async def test_of_a_chain_only_who_has_a_chunk_goes_on_with_it(ports: list[Port]) -> None:
    first, second, third = ports
    assert (await first.write(5, b"data", (third.hop,))).nodes == ("d0", "d2")
    stored = await first.write(6, b" more", (second.hop, third.hop), 5, 4)
    assert (stored.nodes, [node for node, _ in stored.failures]) == (("d0", "d2"), ["d1"])
    assert await third.read(6, 0, 9) == b"data more"
    with pytest.raises(WireFault, match="chunk 6 is not here"):
        await second.write(7, b"", (), 6, 3)
    with pytest.raises(WireFault, match="went on as 6"):
        await third.write(5, b"", (), 6, 3)


@pytest.mark.slow
async def test_a_chain_goes_on_without_a_datanode_that_is_absent_or_fails_in_the_middle(ports: list[Port], tmp_path: Path) -> None:
    first, second, _ = ports
    async with AsyncExitStack() as stack, AsyncExitStack() as serves:
        failing = await serves.enter_async_context(serving(tmp_path / "f", "f"))
        pipeline = await stack.enter_async_context(first.pipeline(5, second.hop, failing.hop))
        await pipeline.stream.used(pipeline.write, DATA[:700])
        assert await pipeline.stream.used(pipeline.flush) == StoredReplicas(("d0", "d1", "f"))
        for guest in [*failing.plane._admission._slots]:
            guest.send_away()
        await until(lambda: not failing.plane.store.growing())
        await pipeline.stream.used(pipeline.write, DATA[700:])
        stored = await pipeline.stream.used(pipeline.flush, False)
    assert (stored.nodes, [node for node, _ in stored.failures]) == (("d0", "d1"), ["f"])
    with socket.socket() as deaf:
        deaf.bind(("127.0.0.1", 0))
        stored = await first.write(6, DATA, (ChainHop("f", f"127.0.0.1:{deaf.getsockname()[1]}"), second.hop))
    assert (stored.nodes, [node for node, _ in stored.failures]) == (("d0", "d1"), ["f"])
    assert [await second.read(5), await second.read(6)] == [DATA, DATA]


async def test_an_idle_writer_keeps_no_thread_and_only_what_it_flushed_is_read_and_kept(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("bloompy_fs.dataport.hdfs_receiver._IDLE_S", 0.01)
    async with serving(tmp_path, timeout_s=3600.0, streams=1) as port:
        async with port.pipeline(5) as pipeline:
            await pipeline.stream.used(lambda: pipeline.write(DATA[:700]) or pipeline.flush())
            await pipeline.stream.used(pipeline.write, DATA[700:])
            await until(lambda: port.plane.bytes_in == BLOCK_BYTES)
            with pytest.raises(ReplicaFailed, match="only 700 of"):
                await port.read(5)
        await until(lambda: not port.plane.store.growing())
        assert (port.plane.store.verify(5), port.told) == (700, [("stored", 5, 700)])


async def until(is_so: Callable[[], object]) -> None:
    with anyio.fail_after(60):
        while not is_so():
            await anyio.sleep(0.01)


# --- strangers ---------------------------------------------------------------------------------------------------


def record(stream: AuthenticatedStream, body: bytes, mark: bytes = b"c") -> bytes:
    return struct.pack(">I", len(body)) + stream._records._outgoing.tag(mark, body) + body


def hear_all(stream: AuthenticatedStream) -> None:
    while True:
        stream._take(1)


BLOCK = written(7, b"data")
BEGUN = written(7, b"")[:-31]
HOSTILE: dict[str, Callable[[AuthenticatedStream], bytes]] = {
    "garbage": lambda stream: b"GET / HTTP/1.1\r\n\r\n" * 10,
    "not sealed": lambda stream: BLOCK,
    "a wrong tag": lambda stream: struct.pack(">I", len(BLOCK)) + bytes(16) + BLOCK,
    "changed": lambda stream: record(stream, BLOCK).replace(b"data", b"dada").replace(sums_of(b"data"), sums_of(b"dada")),
    "sent back": lambda stream: record(stream, BLOCK, b"s"),
    "one left out": lambda stream: record(stream, BLOCK) and record(stream, BLOCK),
    "repeated": lambda stream: record(stream, BEGUN) + 2 * record(stream, packet_head(-1, 0, 0)),
    "too long": lambda stream: struct.pack(">I", DATA_LIMIT_BYTES + 1) + bytes(100),
    "unknown operation": lambda stream: record(stream, VERSION + b"X"),
    "a message without end": lambda stream: record(stream, VERSION + b"\x50\xff\xff\xff\x7f"),
    "no message": lambda stream: record(stream, VERSION + b"\x50\x01\xff"),
    "data before an operation": lambda stream: record(stream, BLOCK[len(BEGUN) :]),
    "too much data": lambda stream: record(stream, BEGUN + packet_head(1, 0, 2 * DATA_LIMIT_BYTES, bytes(16_384))),
    "a gap": lambda stream: record(stream, BEGUN + packet_head(1, 512, 1, sums_of(b"a"), is_last=True) + b"a"),
}


@pytest.mark.slow
async def test_what_is_not_sealed_or_no_operation_ends_its_connection_only(
    port: Port, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Both ends use tagged records, as for the secret of an account in a Python without pre-shared keys."""
    monkeypatch.setattr(authentication_handshake, "encrypts_with_secret", lambda credentials: False)
    port.plane._timeout_s = 3600.0  # it is not time that ends them
    for name, hostile in HOSTILE.items():
        async with port.stream() as stream:
            with pytest.raises(ConnectionError):
                await stream.used(lambda: stream.sendall(hostile(stream)) or hear_all(stream))  # noqa: B023
        assert port.told == [], name
    for secret in (None, b"a guess at the secret"):
        with pytest.raises(AuthenticationError, match="secret"):
            await to_thread.run_sync(AuthenticatedStream(5.0).connect, port.holder.address, secret)
    assert (await port.write(1)).nodes == ("d0",)
    assert await port.read(1) == DATA
    assert [file.name for file in tmp_path.iterdir()] == ["1"]
    async with port.stream() as stream:  # the same bytes, rightly sealed
        await stream.used(stream.sendall, record(stream, BLOCK))
        await until(lambda: ("stored", 7, 4) in port.told)


@pytest.mark.slow
@pytest.mark.campaign(size=100)
@pytest.mark.parametrize("secret", [None, SECRET])
async def test_random_damage_after_the_greeting_is_never_a_fault_of_the_datanode(
    tmp_path: Path, secret: bytes | None, seeds: Seeds, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    def say(stream: AuthenticatedStream, data: bytes) -> None:
        with suppress(OSError):
            stream.pass_on(data)
            stream.connection.shutdown(socket.SHUT_WR)
            hear_all(stream)

    monkeypatch.setattr(ChainSender, "begin", lambda *arguments: pytest.fail("damage made a chain"))
    async with serving(tmp_path, secret=secret) as port:
        for seed in seeds:
            draw = random.Random(seed)
            data = bytearray(BLOCK)
            for _ in range(draw.randrange(1, 4)):
                place = draw.randrange(len(data))
                data[place : place + draw.randrange(3)] = draw.choice([draw.randbytes(draw.randrange(4)), b"\xff" * 4, bytes(4)])
            async with port.stream() as stream:
                await stream.used(say, stream, bytes(data))
        await until(lambda: not port.plane.store.growing())
        assert {await port.read(chunk, 0, length) for chunk, length in port.plane.store.chunks().items()} <= {b"", b"data"}
    assert [one.getMessage() for one in caplog.records if one.exc_info] == []


async def test_both_ends_report_a_peer_with_another_protocol(port: Port, caplog: pytest.LogCaptureFixture) -> None:
    def call() -> None:
        with socket.create_connection(split_address(port.holder.address)) as connection:
            shake_hands_as_caller(SecureSocket(connection, "the DataNode"), ClientHandshake(SECRET, "data port 3"))

    def answer(listener: socket.socket) -> None:
        with listener.accept()[0] as connection, pytest.raises(ConnectionError):
            shake_hands_as_listener(SecureSocket(connection, "the client"), ServerHandshake(SECRET, "data port 3"), lambda name: None)

    with pytest.raises(IncompatibleVersion, match="it refuses: the client speaks another version of the data port"):
        await to_thread.run_sync(call)
    await until(lambda: "the client speaks another version of the data port" in caplog.text)
    with listening("127.0.0.1") as listener:
        port.holder = Holder("old", f"127.0.0.1:{listener.getsockname()[1]}", "h")
        async with anyio.create_task_group() as group:
            group.start_soon(to_thread.run_sync, answer, listener)
            with pytest.raises(ReplicaFailed, match=f"{port.holder.address} speaks another version") as failed:
                await port.read(1)
    assert (failed.value.damaged, failed.value.silent) == (False, False)


async def test_a_greeting_that_is_none_or_never_comes_ends_its_connection(tmp_path: Path) -> None:
    async with serving(tmp_path, timeout_s=0.3) as port:
        for greeting in (b"", b"\0\0\0\x05hello", b"\xff\xff\xff\xff"):
            async with await anyio.connect_tcp(*split_address(port.holder.address)) as stream:
                await stream.send(greeting)
                with anyio.fail_after(60), pytest.raises((anyio.EndOfStream, anyio.BrokenResourceError)):
                    await stream.receive()
        port.plane._timeout_s = 60.0  # The write must succeed, however busy the machine is.
        assert (await port.write(1)).nodes == ("d0",)


@pytest.mark.slow
@pytest.mark.parametrize("proved", [False, True], ids=["strangers", "clients"])
async def test_who_asks_for_nothing_keeps_nobody_waiting(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, proved: bool) -> None:
    monkeypatch.setattr("bloompy_fs.dataport.server.HANDSHAKE_S", 3600.0)  # it is not time that lets others in
    async with serving(tmp_path, timeout_s=3600.0, streams=5) as port, AsyncExitStack() as idle:
        await port.write(1)
        for _ in range(50):  # more than there are threads
            await idle.enter_async_context(port.stream() if proved else await anyio.connect_tcp(*split_address(port.holder.address)))
        assert await port.read(1) == DATA


# --- chunks ------------------------------------------------------------------------------------------------------


async def test_a_chunk_cut_short_or_with_wrong_checksums_is_not_stored(port: Port, tmp_path: Path) -> None:
    async with port.pipeline(3) as pipeline:
        await pipeline.stream.used(pipeline.send, b"half", sums_of(b"half"))
    for chunk, sums, end in ((4, sums_of(b"half"), 8), (5, sums_of(b"calf"), 4), (6, sums_of(b"half"), 2)):
        async with port.pipeline(chunk) as pipeline:
            await pipeline.stream.used(pipeline.stream.pass_on, packet_head(1, 0, 4, sums) + b"half" + packet_head(2, end, 0, is_last=True))
            with pytest.raises(ConnectionError):
                await pipeline.stream.used(pipeline.stored, 2)
    await until(lambda: not list(tmp_path.iterdir()))
    assert port.told == []


async def test_a_chunk_that_is_absent_or_damaged_is_said_to_be_and_the_rules_are_told(port: Port, tmp_path: Path) -> None:
    with pytest.raises(ReplicaFailed, match="not here"):
        await port.read(1)
    assert port.told == [("gone", 1)]
    await port.write(2)
    whole = (tmp_path / "2").read_bytes()
    for damaged, said, told in (
        (whole[:-1] + bytes([whole[-1] ^ 1]), "does not match its checksum", ("damaged", 2, len(DATA))),
        (whole[:-1], "is cut off", ("damaged", 2, 0)),
    ):
        (tmp_path / "2").write_bytes(damaged)
        with pytest.raises(ReplicaFailed, match=said) as failed:
            await port.read(2)
        assert failed.value.damaged
        await port.plane.obey("verify", 2, "")  # which the NameNode orders when a reader complains
        assert port.told[-1] == told


@pytest.mark.slow
@pytest.mark.parametrize("secret", [None, SECRET])
async def test_a_disk_that_fails_within_a_chunk_is_damage_to_reader_and_rules(
    tmp_path: Path, secret: bytes | None, monkeypatch: pytest.MonkeyPatch
) -> None:
    def failing(call: Callable[..., Any]) -> Callable[..., Any]:
        def fails(*arguments: Any) -> Any:
            if arguments[2] >= data_offset(BLOCK_BYTES):
                raise OSError(errno.EIO, os.strerror(errno.EIO))
            return call(*arguments)

        return fails

    async with serving(tmp_path, secret=secret) as port:
        await port.write(2)
        monkeypatch.setattr(os, "pread", failing(os.pread))
        monkeypatch.setattr(os, "sendfile", failing(os.sendfile))
        with pytest.raises(ReplicaFailed) as failed:
            await port.read(2)
        assert (failed.value.damaged, failed.value.silent, port.told[-1]) == (True, False, ("damaged", 2, len(DATA)))


@pytest.mark.slow
@pytest.mark.parametrize("secret", [None, SECRET])
async def test_any_stretch_is_read_and_digested_with_and_without_a_secret(tmp_path: Path, secret: bytes | None) -> None:
    async with serving(tmp_path, secret=secret) as port:
        await port.write(2)
        for start, end in ((0, len(DATA)), (0, 1), (511, 513), (BLOCK_BYTES - 1, BLOCK_BYTES + 1), (1_000, 1_400_000)):
            assert await port.read(2, start, end - start) == DATA[start:end]
        for length in (1, 512, 700, BLOCK_BYTES + 1, len(DATA)):
            sums = b"".join(sums_of(DATA[start : min(length, start + BLOCK_BYTES)]) for start in range(0, length, BLOCK_BYTES))
            assert await digest_of(port.holder, 2, length, secret, 5.0) == md5(sums).digest()
        with pytest.raises(ReplicaFailed, match="only 1536000 of 1536001 bytes"):
            await port.read(2, 0, len(DATA) + 1)
        with pytest.raises(ReplicaFailed, match="has 1536000 of 1536001 bytes"):
            await digest_of(port.holder, 2, len(DATA) + 1, secret, 5.0)


async def test_a_reader_goes_on_at_the_next_replica_with_what_it_has(ports: list[Port], tmp_path: Path) -> None:
    """Neither is whole, but each has the block that the other has lost."""
    first, second, _ = ports
    await first.write(2, DATA, (second.hop,))
    for number, position in enumerate((BLOCK_BYTES, 0)):
        with (tmp_path / str(number) / "2").open("r+b") as file:
            os.pwrite(file.fileno(), b"rubbish", data_offset(position))
    suspected = []

    async def suspect(holder: Holder) -> None:
        suspected.append(holder.node)

    blocks = read_chunk(Chunk(2, 0, len(DATA), ()), 0, len(DATA), (first.holder, second.holder), suspect, SECRET, 60.0)
    assert (b"".join([block async for block in blocks]), suspected) == (DATA, ["d0"])


async def test_scrubbing_finds_a_damaged_chunk_that_nobody_reads(port: Port, tmp_path: Path) -> None:
    for chunk in (1, 2, 3):
        await port.write(chunk, b"data")
    (tmp_path / "2").write_bytes(b"rubbish")
    with anyio.fail_after(60):
        async with anyio.create_task_group() as group:
            group.start_soon(ChunkScanner(port.plane, {1: 4, 2: 4, 3: 4}, 1e9).scrub, 0.01)
            while ("damaged", 2, 3) not in port.told:
                await anyio.sleep(0.01)
            group.cancel_scope.cancel()
    assert {event for event in port.told if event[0] == "damaged"} == {("damaged", 2, 3)}


def test_a_connection_that_is_being_shut_cannot_blame_the_next_datanode() -> None:
    """A thread that waits for the next DataNode wakes up before the connection to the writer is shut."""

    class Downstream(DataConnection):
        def shut(self) -> None:
            with pytest.raises(ConnectionAbortedError):
                upstream.sendall(b"the next DataNode has failed")

    with socket.create_server(("127.0.0.1", 0)) as listener, socket.create_connection(listener.getsockname()) as writer:
        upstream = DataConnection(5.0, listener.accept()[0])
        upstream.leads_to(Downstream(5.0))
        upstream.shut()
        assert writer.recv(100) == b""
        upstream.close()
