"""The data port among clients of HDFS: blocks are read and written by packets, and survive broken pipelines."""

from __future__ import annotations

import random
import shutil
import socket
import tracemalloc
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack, asynccontextmanager
from hashlib import md5
from pathlib import Path
from typing import Any
from zlib import crc32

import anyio
import pytest
from anyio import from_thread, to_thread
from google_crc32c import value as crc32c

from bloompy_fs.chunks.checksums import sums_of
from bloompy_fs.chunks.file_format import data_offset
from bloompy_fs.chunks.store import ChunkStore
from bloompy_fs.dataport.block_tokens import BlockTickets
from bloompy_fs.dataport.connection import LOST
from bloompy_fs.dataport.data_transfer import DataTransferHandler
from bloompy_fs.dataport.datanode_context import DataNodeContext
from bloompy_fs.dataport.packets import DAMAGED, VERSION, PacketStream, packet_head
from tests.campaigns.seeds import Seeds
from tests.fs.dataport.test_server import DATA, SECRET, Port, serving
from tests.fs.hdfs.datanode_client import APPEND, CLOSE_RECOVERY, CREATE, STREAMING_RECOVERY, Client, block, written

pytestmark = pytest.mark.anyio


@asynccontextmanager
async def three_datanodes(directory: Path) -> AsyncIterator[list[Port]]:
    """Serve the data ports of three DataNodes without a secret."""
    async with AsyncExitStack() as stack:
        yield [await stack.enter_async_context(serving(directory / f"d{i}", f"d{i}", secret=None, timeout_s=60.0)) for i in range(3)]


@pytest.fixture
async def ports(tmp_path: Path) -> AsyncIterator[list[Port]]:
    """Three DataNodes without a secret."""
    async with three_datanodes(tmp_path) as ports:
        yield ports


def addresses(ports: list[Port]) -> list[str]:
    return [port.holder.address for port in ports]


async def test_a_block_is_written_through_a_pipeline_and_read(ports: list[Port]) -> None:
    first, *rest = addresses(ports)

    def write_and_read() -> None:
        with Client(first) as client:
            assert client.begin(block(7), rest)["status"] == 0
            client.write(DATA)
            for start, length in ((0, len(DATA)), (0, 1), (511, 2), (1_000_000, 200_000), (len(DATA) - 1, 1), (5, 0)):
                assert client.read(block(7), start, length) == DATA[start : start + length]
            client.stream.ask(85, "BlockChecksum", header=block(7))
            sums = b"".join(sums_of(DATA[start : start + 1_048_576]) for start in range(0, len(DATA), 1_048_576))
            assert client.reply()["digest"] == {"piece_size": 512, "pieces": 3_000, "md5": md5(sums).digest(), "kind": 2}

    await to_thread.run_sync(write_and_read)
    for port in ports:
        assert await port.read(7) == DATA
        assert port.told[-1] == ("stored", 7, len(DATA))


async def test_java_appends_within_a_piece_and_repeats_bytes_after_hflush(ports: list[Port]) -> None:
    """Java writes the rest of a piece first. After `hflush` it sends the whole piece again, with more bytes."""
    first, *rest = addresses(ports[:2])

    def write() -> None:
        with Client(first) as client:
            client.begin(block(7), rest)
            client.write(DATA[:700])
            assert client.begin(block(12, 7), rest, APPEND, 13, 700)["status"] == 0
            client.send(700, DATA[700:1_024])
            client.send(1_024, DATA[1_024:1_300])
            assert client.acks(2) == [[0, 0]] * 2
            assert [port.plane.replicas.visible(13) for port in ports[:2]] == [(1_300, True)] * 2
            with Client(rest[0]) as reader:
                assert reader.read(block(13), 0, 1_300) == DATA[:1_300]
            client.write(DATA[:200_000], 1_024)

    await to_thread.run_sync(write)
    for port in ports[:2]:
        assert await port.read(7, 0, 700) == DATA[:700]
        assert await port.read(13, 0, 200_000) == DATA[:200_000]
        assert port.told[-1] == ("stored", 13, 200_000)


@pytest.mark.parametrize("stage", [APPEND, STREAMING_RECOVERY])
async def test_a_rotten_replica_does_not_go_on_in_a_shorter_pipeline(ports: list[Port], stage: int) -> None:
    first, second, _ = addresses(ports)

    def write() -> None:
        with Client(first) as client:
            client.begin(block(7), [second])
            client.write(DATA[:1_024])
            client.begin(block(7), [second], APPEND, 8, 1_024)
            client.write(DATA[:2_000], 1_024)
        with (ports[1].plane.store.directory / "8").open("r+b") as file:
            file.seek(data_offset(0))
            file.write(b"rot")
        with Client(second) as client:
            assert client.begin(block(8, 7), [], stage, 9, 2_000)["status"] == DAMAGED

    await to_thread.run_sync(write)
    assert ("damaged", 8, 2_000) in ports[1].told


async def test_go_sends_crc32_which_is_checked_and_crc32c_is_stored(ports: list[Port]) -> None:
    def crc32s(data: bytes) -> bytes:
        return b"".join(crc32(data[start : start + 512]).to_bytes(4, "big") for start in range(0, len(data), 512))

    def write() -> None:
        with Client(ports[0].holder.address) as client:
            client.begin(block(7), kind=1)
            client.send(0, DATA[:5_000], crc32s(DATA[:5_000]))
            client.send(5_000, b"", is_last=True)
            assert client.acks(2) == [[0], [0]]
            assert client.read(block(7), 0, 5_000) == DATA[:5_000]
            client.begin(block(8), kind=1)
            client.send(0, DATA[:5_000], crc32s(DATA[1:5_001]))
            with pytest.raises(ConnectionError):
                client.acks()

    await to_thread.run_sync(write)


@pytest.mark.slow
@pytest.mark.parametrize("packet_bytes", [8_192, 4 * 1024 * 1024])
@pytest.mark.parametrize(("kind", "piece"), [(0, 512), (0, 0), (1, 1_024), (2, 128), (2, 512), (2, 4_096)])
async def test_any_checksums_and_packets_are_stored_alike(ports: list[Port], kind: int, piece: int, packet_bytes: int) -> None:
    data = random.Random(kind).randbytes(packet_bytes + 5_001)

    def sums(packet: bytes) -> bytes:
        pieces = [packet[start : start + piece] for start in range(0, len(packet), piece)] if kind else []
        return b"".join((crc32 if kind == 1 else crc32c)(one).to_bytes(4, "big") for one in pieces)

    def write() -> None:
        with Client(ports[0].holder.address) as client:
            assert client.begin(block(7), addresses(ports[1:2]), kind=kind, piece=piece)["status"] == 0
            for offset, end in ((0, 100), (0, packet_bytes), (packet_bytes, len(data))):  # after a flush, a client repeats the last piece
                client.send(offset, data[offset:end], sums(data[offset:end]))
            client.send(len(data), b"", is_last=True)
            assert client.acks(4) == [[0, 0]] * 4
            if kind:
                client.begin(block(8), kind=kind, piece=piece)
                client.send(0, data[:5_000], sums(data[1:5_001]))
                with pytest.raises(ConnectionError):
                    client.acks()

    await to_thread.run_sync(write)
    for port in ports[:2]:
        assert await port.read(7, 0, len(data)) == data


async def test_unknown_checksums_are_refused_by_name(ports: list[Port]) -> None:
    with await to_thread.run_sync(Client, ports[0].holder.address) as client:
        assert "dfs.checksum.type" in (await to_thread.run_sync(lambda: client.begin(block(7), kind=7)))["message"]
        assert "dfs.bytes-per-checksum" in (await to_thread.run_sync(lambda: client.begin(block(7), piece=0)))["message"]


@pytest.mark.slow
@pytest.mark.parametrize("broken", [1, 2])
async def test_a_pipeline_that_breaks_names_the_datanode_and_the_next_one_continues(ports: list[Port], broken: int, tmp_path: Path) -> None:
    """What was acknowledged is there; what was not, the client sends again under another stamp."""
    every = addresses(ports)
    left = [address for address in every if address != every[broken]]
    async with AsyncExitStack() as stack:
        middle = await stack.enter_async_context(serving(tmp_path / "m", "m", secret=None))
        chain = every[1:]
        chain[broken - 1] = middle.holder.address

        def begin() -> Client:
            client = Client(every[0])
            assert client.begin(block(7), chain)["status"] == 0
            client.send(0, DATA[:65_536])
            assert client.acks() == [[0, 0, 0]]
            return client

        client = await to_thread.run_sync(begin)
        await stack.aclose()

    def go_on() -> None:
        client.send(65_536, DATA[65_536:131_072])
        [replies] = client.acks()
        assert [index for index, reply in enumerate(replies) if reply] == [broken]
        with Client(left[0]) as other:  # while the first connection is still there
            assert other.begin(block(7), left[1:], STREAMING_RECOVERY, 9, 65_536)["status"] == 0
            other.write(DATA, 65_536)
            assert other.read(block(9), 0, len(DATA)) == DATA
            assert other.begin(block(9, 7), left[1:], CLOSE_RECOVERY, 11, len(DATA))["status"] == 0
        with Client(left[1]) as other:
            assert other.read(block(11), 0, len(DATA)) == DATA
        client.stream.close()

    await to_thread.run_sync(go_on)


@pytest.mark.slow
@pytest.mark.parametrize("broken", [1, 2])
@pytest.mark.parametrize("sent_bytes", [0, 700])
async def test_an_idle_writer_learns_which_datanode_has_stopped(ports: list[Port], broken: int, sent_bytes: int, tmp_path: Path) -> None:
    """hdfs-native would hang if only the ack of its next `hsync` told it."""
    pipeline = addresses(ports)

    def begin() -> None:
        assert client.begin(block(7), pipeline[1:])["status"] == 0
        if sent_bytes:
            client.send(0, DATA[:sent_bytes])
            assert client.acks() == [[0, 0, 0]]

    with await to_thread.run_sync(Client, pipeline[0]) as client:
        async with serving(tmp_path / "stopping", "stopping", secret=None) as stopping:
            pipeline[broken] = stopping.holder.address
            await to_thread.run_sync(begin)
            await anyio.sleep(0.05)  # Usually the DataNodes release their threads meanwhile. The result is the same if they do not.
        ack = await to_thread.run_sync(client.stream.message, "Ack")
    assert ack["number"] == -2
    assert list(ack["replies"]) == [0] * broken + [1]


@pytest.mark.slow
async def test_what_readers_have_seen_stays_when_a_pipeline_breaks(ports: list[Port]) -> None:
    """The client may not have heard that its last packets were stored, and sends them again."""

    def write() -> None:
        with Client(ports[0].holder.address) as client, Client(ports[0].holder.address) as other:
            client.begin(block(7))
            for start in range(0, 3_000, 1_000):
                client.send(start, DATA[start : start + 1_000])
            client.acks(3)
            assert other.begin(block(7), stage=STREAMING_RECOVERY, stamp=9, least=1_000)["status"] == 0
            with Client(ports[0].holder.address) as reader:
                assert reader.read(block(9), 0, 3_000) == DATA[:3_000]
            other.write(DATA, 1_000, 1_500)
            assert other.read(block(9), 0, len(DATA)) == DATA

    await to_thread.run_sync(write)


async def test_a_datanode_that_comes_into_a_pipeline_gets_what_is_there(ports: list[Port]) -> None:
    """Java asks for one where too few are left, has another one copy the block to it, and continues under a new stamp."""
    first, second, _ = addresses(ports)

    def write() -> None:
        with Client(first) as client, Client(first) as other:
            client.begin(block(7))
            client.send(0, DATA[:700])
            client.acks()
            assert other.copy(block(7), [second])["status"] == 0
            assert other.begin(block(7), [second], STREAMING_RECOVERY, 9, 700)["status"] == 0
            other.write(DATA, 700)
            assert other.copy(block(8), [second])["status"] == 1

    await to_thread.run_sync(write)
    assert await ports[1].read(9) == DATA


async def test_a_datanode_that_is_not_there_is_named_when_the_pipeline_begins(ports: list[Port], tmp_path: Path) -> None:
    async with serving(tmp_path / "gone", "gone", secret=None) as gone:
        bad = gone.holder.address

    def write() -> None:
        with Client(ports[0].holder.address) as client:
            reply = client.begin(block(7), [ports[1].holder.address, bad])
            assert (reply["status"], reply["bad_link"]) == (1, bad)
            assert client.begin(block(8))["status"] == 0

    await to_thread.run_sync(write)
    assert ("stored", 7, 0) not in ports[0].told


async def test_what_was_acknowledged_is_kept_when_the_connection_breaks(ports: list[Port]) -> None:
    def write() -> None:
        with Client(ports[0].holder.address) as client:
            client.begin(block(7))
            client.send(0, DATA[:100_000])
            client.acks()
            client.stream.pass_on(b"\0\0")

    await to_thread.run_sync(write)
    with anyio.fail_after(60):
        while ("stored", 7, 100_000) not in ports[0].told or not ports[0].plane.store.stamp(7):
            await anyio.sleep(0.01)
    assert await ports[0].read(7, 0, 100_000) == DATA[:100_000]


async def test_only_clients_with_a_ticket_read_write_and_continue_blocks(tmp_path: Path) -> None:
    tickets = BlockTickets(SECRET)
    new, read, more = tickets.to_write("ann", 7), tickets.to_read("ann", 7), tickets.to_write("ann", 9, 7)

    def ask(address: str) -> None:
        for token in (None, read, more, BlockTickets(b"guessed").to_write("ann", 7)):
            with Client(address) as client:
                assert client.begin(block(7, token=token))["status"] == 5
        with Client(address) as client:
            assert client.begin(block(7, token=new))["status"] == 0
            client.write(DATA)
            assert [client.read(block(7, token=token), 0, 10) for token in (None, more, new, read)] == [b"", b"", DATA[:10], DATA[:10]]
            assert client.begin(block(8, token=more), stage=APPEND, stamp=9, least=10)["status"] == 5
            assert client.begin(block(7, token=more), stage=APPEND, stamp=9, least=10)["status"] == 0

    async with serving(tmp_path) as port:
        await to_thread.run_sync(ask, port.holder.address)


# --- what no client sends ------------------------------------------------------------------------------------------


def served(directory: Path, sent: bytes) -> tuple[int, type[Exception]]:
    """Have a DataNode serve a client that sends some bytes and leaves. Returns how much memory that took, and how it ended."""
    with socket.create_server(("127.0.0.1", 0)) as listener, socket.create_connection(listener.getsockname()) as theirs, listener.accept()[0] as ours:
        theirs.settimeout(5.0)
        theirs.sendall(sent)
        theirs.shutdown(socket.SHUT_WR)
        tracemalloc.start()
        ignored = lambda *said: None
        chunks = DataNodeContext("d0", ChunkStore(directory), None, 1.0, ignored, ignored, ignored, ignored)
        transfer = DataTransferHandler(PacketStream(1.0, ours), chunks, ignored)
        try:
            while True:
                transfer.proceed()
        except LOST as error:
            return tracemalloc.get_traced_memory()[1], type(error)
        finally:
            transfer.close()
            chunks.store.close()
            tracemalloc.stop()


@pytest.mark.slow
@pytest.mark.campaign(size=200)
def test_random_damage_ends_a_connection_and_costs_little(tmp_path: Path, seeds: Seeds, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(PacketStream, "open", lambda stream, address: pytest.fail(f"a connection to {address}"))
    whole = written(7, DATA[:3_000]) + written(8, b"")
    assert served(tmp_path, whole)[1] is ConnectionResetError
    for seed in seeds:
        draw = random.Random(seed)
        data = bytearray(whole)
        for _ in range(draw.randrange(1, 4)):
            place = draw.randrange(min(len(data), 250))
            data[place : place + draw.randrange(3)] = draw.choice([draw.randbytes(draw.randrange(4)), b"\xff" * 4, bytes(4)])
        assert served(tmp_path, bytes(data))[0] < 8_000_000


@pytest.mark.slow
@pytest.mark.parametrize("sent", [
    VERSION + b"\x56", b"\0\x1b\x50", VERSION + b"\x50\xff\xff\xff\x7f", VERSION + b"\x51\x80\x80\x80\x80\x80", VERSION + b"\x51\x01\xff", VERSION,
    written(7, b"")[:-31] + b"\x7f\xff\xff\xff" + bytes(99), written(7, b"")[:-31] + packet_head(1, 0, 17_000_000) + bytes(2_000),
    written(7, b"")[:-31] + packet_head(1, 512, 1, bytes(4)) + b"a", written(7, b"")[:-31] + packet_head(1, 0, 1, bytes(4)) + b"a",
], ids=["operation", "version", "long message", "endless length", "no message", "nothing", "long packet", "much data", "gap", "checksum"])
async def test_what_is_no_data_transfer_ends_its_connection_only(sent: bytes, ports: list[Port]) -> None:
    def say() -> None:
        with Client(ports[0].holder.address) as client, pytest.raises(ConnectionError):
            client.stream.pass_on(sent)
            client.stream.connection.shutdown(socket.SHUT_WR)
            while True:
                client.stream._take(1)

    await to_thread.run_sync(say)
    assert await to_thread.run_sync(lambda: Client(ports[0].holder.address).begin(block(9)))


# --- faults --------------------------------------------------------------------------------------------------------


class Writer:
    """Writes a block as Java does: what was not acknowledged it sends again, to the DataNodes that are left, under a new stamp."""

    def __init__(self, ports: list[Port], draw: random.Random, cut: Callable[[Port], None]) -> None:
        self.ports, self.draw, self.cut = ports, draw, cut
        self.chain, self.stamp, self.acked, self.mended = [*ports], 7, 0, 0
        self.client = self.begun(block(7), CREATE)

    def begun(self, header: dict[str, Any], stage: int, stamp: int = 0) -> Client:
        first, *rest = addresses(self.chain)
        client = Client(first)
        reply = client.begin(header, rest, stage, stamp, self.acked)
        if reply["status"]:
            client.stream.close()
            self.chain = [port for port in self.chain if port.holder.address != (reply["bad_link"] or first)]
            raise ConnectionError(reply["message"])
        return client

    def write(self, data: bytes) -> None:
        """All of it, whatever happens."""
        is_complete = False
        while not is_complete:
            try:
                if self.acked < len(data):
                    self.send(data, self.acked // 512 * 512 if self.draw.random() < 0.5 else self.acked)
                else:
                    self.client.send(len(data), b"", is_last=True)
                    self.hear([len(data)])
                    is_complete = True
            except ConnectionError:
                self.mend()
            self.look(data)

    def send(self, data: bytes, start: int) -> None:
        """Some packets, of which the last ones may be lost."""
        ends = []
        for _ in range(self.draw.randrange(1, 5)):
            stop = min(len(data), start + self.draw.choice([1, 511, 512, 70_000, 100_352]))
            if start < stop:
                self.client.send(start, data[start:stop])
                ends.append(stop)
            start = stop if stop % 512 == 0 else stop // 512 * 512
        if self.draw.random() < 0.3:
            self.cut(self.draw.choice(self.chain))
        self.hear(ends)

    def hear(self, ends: list[int]) -> None:
        """What is said of packets that end there."""
        for end in ends:
            [replies] = self.client.acks()
            if any(replies):
                bad = next(index for index, reply in enumerate(replies) if reply)
                self.chain.pop(bad)
                raise ConnectionError
            self.acked = max(self.acked, end)

    def mend(self) -> None:
        """Go on with the DataNodes that are left, and one that comes in for those that are lost."""
        self.client.stream.close()
        self.mended += 1
        while True:
            try:
                others = [port for port in self.ports if port not in self.chain]
                if others and (len(self.chain) == 1 or self.draw.random() < 0.5):
                    with Client(self.chain[0].holder.address) as client:
                        assert client.copy(block(self.stamp), addresses(others[:1]))["status"] == 0
                    self.chain.append(others[0])
                new = self.stamp + self.draw.randrange(1, 3)
                self.client = self.begun(block(self.stamp, 7), STREAMING_RECOVERY, new)
                self.stamp = new
                return
            except ConnectionError:
                continue

    def look(self, data: bytes) -> None:
        """Everybody reads what was acknowledged."""
        with Client(self.draw.choice(self.chain).holder.address) as client:
            assert client.read(block(self.stamp), 0, self.acked) == data[: self.acked]


def cut_connections(port: Port) -> None:
    """End all connections of a DataNode."""
    from_thread.run_sync(lambda: [guest.send_away() for guest in [*port.plane._admission._slots]])


@pytest.mark.slow
@pytest.mark.campaign(size=5)
async def test_whatever_breaks_what_was_acknowledged_is_there(tmp_path: Path, seeds: Seeds) -> None:
    for seed in seeds:
        directory = tmp_path / str(seed)
        async with three_datanodes(directory) as ports:
            writer = await to_thread.run_sync(Writer, ports, random.Random(seed), cut_connections)
            await to_thread.run_sync(writer.write, DATA)
            if seeds.are_fixed:
                assert writer.mended
            for port in writer.chain:
                assert await port.read(writer.stamp) == DATA
        shutil.rmtree(directory)
