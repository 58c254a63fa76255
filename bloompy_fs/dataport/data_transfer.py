"""Serves version 28 of the HDFS data transfer protocol at a DataNode: reading, writing and copying blocks, and block checksums.

Both HDFS clients and bloompy's own clients use this protocol. `stream.is_ours` tells them apart.

In HDFS, a block has an id and a generation stamp. bloompy stores each block as a *chunk*, and uses the chunk's number as the stamp.
An append or a recovery starts from the data of an older chunk, the *base*, and gives it a new number.
An HDFS client names the base in its access token. A bloompy client sends the base as the block id.

All code here but `ready` uses blocking I/O, so it runs in a worker thread.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from typing import Any

from bloompy.runtime.transports.addresses import join_address
from bloompy.runtime.transports.certificate_subjects import Subject
from bloompy.runtime.transports.credentials import credentials_of
from bloompy_fs.chunks.checksums import PIECE_BYTES
from bloompy_fs.chunks.disk_file_writer import ChunkTaken, ChunkWriter
from bloompy_fs.chunks.file_format import ChunkDamaged, ChunkReader
from bloompy_fs.common.hdfs_tickets import keys_for
from bloompy_fs.common.tickets import TicketExpired
from bloompy_fs.dataport import packets
from bloompy_fs.dataport.access_control import UserAccess
from bloompy_fs.dataport.block_tokens import BlockTickets
from bloompy_fs.dataport.chain import ChainReceiver
from bloompy_fs.dataport.client import ChainHop
from bloompy_fs.dataport.connection import LOST, WireFault
from bloompy_fs.dataport.datanode_context import DataNodeContext
from bloompy_fs.dataport.hdfs_receiver import BadLink, BlockReceiver, DownstreamPipeline, PipelineReceiver
from bloompy_fs.dataport.packet_checksums import PacketChecksums
from bloompy_fs.dataport.packets import BROKEN, CLOSED, CRC32C, DAMAGED, ERROR, NEW, NO_ACCESS, SUCCESS, PacketStream, packet_head

log = logging.getLogger("bloompy_fs.hdfs.data_transfer")  # Operators filter their logs by this name.
_IDLE_S = 0.05
"""If a client sends no further request for this long, the handler releases its thread."""
_OWN_IDLE_S = 0.25
"""The same for bloompy's own clients. They keep a connection open only to write their next chunk."""


class TransferRefused(Exception):
    """The DataNode rejects a request. The client gets an error reply.

    Attributes:
        status: the HDFS status code for the reply.
        bad_link: the address of the DataNode that failed in the pipeline, or "".
    """

    def __init__(self, message: str, status: int = ERROR, bad_link: str = "") -> None:
        super().__init__(message)
        self.status = status
        self.bad_link = bad_link


class DataTransferHandler:
    """Serves the requests on one connection to a DataNode.

    Call `proceed` whenever `ready` returns, and `close` when the connection ends. Optionally, call `receive` first to read a request early.

    Args:
        stream: the connection.
        served: the store and the callbacks of this DataNode.
        proved: called once, when the client first presents a valid token.

    Attributes:
        stream: the connection.
        is_proved: whether the client has authenticated. bloompy's own clients have already done so in their handshake.
    """

    def __init__(self, stream: PacketStream, served: DataNodeContext, proved: Callable[[], None]) -> None:
        self.stream = stream
        self._served = served
        self._proved = proved
        self._incoming: BlockReceiver | None = None  # the block that is being received
        self._pending: tuple[Callable[[dict[str, Any]], None], dict[str, Any]] | None = None  # (handler, request), received but not yet run
        self._was_read = False  # whether a read has finished, and the client's `Done` message comes next
        self.is_proved = stream.is_ours
        self._tickets = BlockTickets(None if stream.is_ours else keys_for(credentials_of(served.secret), served.key))
        # bloompy's own clients may do everything, unless they have a user's certificate. Then `restrict_to` sets this attribute.
        self._access: UserAccess | None = None

    def restrict_to(self, user: Subject) -> None:
        """From now on, serve only the requests that this user's tickets allow."""
        self._access = UserAccess(user.name, self._served.key)

    def receive(self) -> None:
        """Read the next request from the connection, and keep it for `proceed` to run."""
        match self.stream.operation():
            case packets.WRITE:
                self._pending = self._write, self.stream.message("WriteBlock")
            case packets.READ:
                self._pending = self._read, self.stream.message("ReadBlock")
            case packets.CHECKSUM:
                self._pending = self._send_checksum, self.stream.message("BlockChecksum")
            case packets.COPY:
                self._pending = self._copy, self.stream.message("TransferBlock")
            case other:
                raise WireFault(f"the operation {other} is unknown")

    async def ready(self) -> None:
        """Wait in the event loop until `proceed` has work. Raise TimeoutError if the client sends nothing for too long."""
        await (self._incoming or self.stream).ready()

    def proceed(self) -> None:
        """Serve requests until the client pauses. If the client has still not authenticated after a request, return at once."""
        idle_s = _OWN_IDLE_S if self.stream.is_ours else _IDLE_S
        while self._proceed() and (self.stream.has_more or not self.stream.waits(idle_s)):
            pass

    def _proceed(self) -> bool:
        """Take one step: receive more of a block, finish a read, or run a request. Return whether this thread should take another step."""
        if self._incoming is not None:
            if not self._incoming.proceed():
                return False
            self.close()
        elif self._was_read:
            self._was_read = False
            # The message says whether the checksums matched. It is ignored, because the reader reports bad replicas to the NameNode.
            self.stream.message("Done")
        else:
            self._run_request()
        return self.is_proved

    @property
    def is_writing(self) -> bool:
        """Whether a block is being received."""
        return self._incoming is not None

    def close(self) -> None:
        """Stop receiving the current block, if there is one. The connection stays open."""
        incoming, self._incoming = self._incoming, None
        if incoming is not None:
            incoming.close()

    def _run_request(self) -> None:
        """Run the next request, and send an error reply if it is rejected."""
        if self._pending is None:
            self.receive()
        assert self._pending is not None
        (operation, request), self._pending = self._pending, None
        try:
            operation(request)
        except TicketExpired as error:
            self.stream.send("BlockReply", status=NO_ACCESS, bad_link="", message=f"the NameNode has not allowed this any longer: {error}")
        except TransferRefused as error:
            self.stream.send("BlockReply", status=error.status, bad_link=error.bad_link, message=str(error))

    def _check(self, is_allowed: bool, chunk: int) -> None:
        """Raise TransferRefused unless `is_allowed`. The first allowed request authenticates the connection."""
        if not is_allowed:
            raise TransferRefused(f"the NameNode has not allowed this for block {chunk}", NO_ACCESS)
        if not self.is_proved:
            self.is_proved = True
            self._proved()

    # -- reading

    @contextmanager
    def _reporting_bad_chunk(self, chunk: int) -> Iterator[None]:
        """Turn a missing or damaged chunk in the `with` block into TransferRefused, and report the chunk to the DataNode's rules."""
        try:
            yield
        except FileNotFoundError as error:
            self._served.failed(chunk, error)
            raise TransferRefused(f"chunk {chunk} is not here") from None
        except ChunkDamaged as error:
            self._served.failed(chunk, error)
            raise TransferRefused(str(error), DAMAGED) from None

    @contextmanager
    def _opened(self, header: dict[str, Any]) -> Iterator[ChunkReader]:
        """Check that the client may read the chunk in a request header, and yield a reader for that chunk."""
        chunk = header["block"]["stamp"]
        self._check(self._tickets.may_read(header["token"] or {}, chunk), chunk)
        limit_bytes = None
        if self._access is not None:
            limit_bytes = self._access.readable_bytes(header)
            self._check(limit_bytes is not None, chunk)
        store = self._served.store
        # An append or a recovery may have given the chunk a new number. bloompy's clients then ask the NameNode again.
        # Most HDFS clients do not (the Java client does), so we serve them the chunk with the new number.
        with self._reporting_bad_chunk(chunk), store.open(chunk) if self.stream.is_ours else store.open_continued(chunk) as reader:
            if limit_bytes is None or limit_bytes >= reader.length:
                yield reader
            else:
                # The replica may be longer than the ticket allows. Truncating a file does not shorten its replicas, and a replica may also
                # have grown since the ticket was issued.
                with reader.first_bytes(limit_bytes) as shorter:
                    yield shorter

    def _read(self, request: dict[str, Any]) -> None:
        """Send a byte range of a block to the client.

        If the chunk is too short or damaged, bloompy's own clients get no error message: the packets simply end early.
        These clients notice, because they count the bytes.
        """
        offset = request["offset"]
        end = request["offset"] + request["length"]
        with self._opened(request["header"]["header"]) as reader:
            if end > reader.length and not self.stream.is_ours:
                raise TransferRefused(f"block {reader.chunk} has {reader.length} bytes, not {end}")
            if offset >= reader.length:
                offset = end = reader.length
            # The data starts at a checksum boundary, so that the client can verify the first piece.
            begun = {"checksum": CRC32C, "offset": offset // PIECE_BYTES * PIECE_BYTES}
            self.stream.send("BlockReply", status=SUCCESS, begun=begun)
            try:
                self._send(self.stream, reader, offset, end)
            except ChunkDamaged as error:
                self._served.failed(reader.chunk, error)
                if self.stream.is_ours:
                    # The zeros complete any partly sent packet, so that the reader does not mistake the damage for a lost connection.
                    self.stream.pass_on(packet_head(0, offset, 0, is_last=True), bytes(self.stream.sent_bytes))
                raise WireFault(str(error)) from None
        self._was_read = True

    def _send(self, stream: PacketStream, reader: ChunkReader, offset: int, end: int) -> int:
        """Send a byte range of a chunk as packets, followed by an empty last packet. Return how many packets were sent."""
        number = 0
        sent = offset // PIECE_BYTES * PIECE_BYTES
        for first, last in reader.stretches(offset, end):
            for start in range(first, last, stream.sent_bytes):
                stop = min(start + stream.sent_bytes, last)
                head = packet_head(number, start, stop - start, reader.sums(start, stop))
                stream.send_stretch(head, reader, start, stop)
                self._served.on_bytes_sent(stop - start)
                number = number + 1
                sent = stop
        stream.pass_on(packet_head(number, sent, 0, is_last=True))
        return number + 1

    def _send_checksum(self, request: dict[str, Any]) -> None:
        """Send the MD5 digest of a block's checksums, from which clients compute the checksum of a file."""
        with self._opened(request["header"]) as reader:
            length = request["header"]["block"]["length"]
            if not self.stream.is_ours:
                length = min(length or reader.length, reader.length)
            if reader.length < length:
                raise ChunkDamaged(f"chunk {reader.chunk} has {reader.length} of {length} bytes")
            digest = {"piece_size": PIECE_BYTES, "pieces": -(-length // PIECE_BYTES), "md5": reader.digest(length), "kind": 2}
            self.stream.send("BlockReply", status=SUCCESS, digest=digest)

    def _copy(self, request: dict[str, Any]) -> None:
        """Copy a block to the DataNodes that replace failed members of a pipeline."""
        header = request["header"]["header"]
        chunk = header["block"]["stamp"]
        token = header["token"] or {}
        self._check(self._access is None and self._tickets.may_read(token, chunk), chunk)
        # If an append has not written anything yet, this DataNode still has the block under its old chunk number.
        bases = [candidate for candidate in self._tickets.bases(token) if self._tickets.may_write(token, chunk, candidate)]
        source = chunk if self._served.store.has(chunk) or not bases else bases[0]
        self._served.append_verifier.forget(source)
        with self._reporting_bad_chunk(source), self._served.store.open(source) as reader:
            write = {**request, "stage": NEW, "pipeline_size": len(request["targets"]), "checksum": CRC32C}
            below = self._connect_downstream(write)
            try:
                packet_count = self._send(below.stream, reader, 0, reader.length)
                # Each packet gets one ack, in which any nonzero code is a failure.
                if any(any(below.replies()) for _ in range(packet_count)):
                    raise TransferRefused(f"block {reader.chunk} could not be copied")
            except LOST as error:
                raise TransferRefused(f"block {reader.chunk} could not be copied: {error}") from None
            finally:
                below.close()
        self.stream.send("BlockReply", status=SUCCESS, bad_link="")

    # -- writing

    def _write(self, request: dict[str, Any]) -> None:
        """Open the chunk for a write request, set up the rest of the pipeline, and tell the client to start sending."""
        try:
            self.stream.checksums = PacketChecksums(request["checksum"]["kind"], request["checksum"]["piece_size"])
        except ValueError as error:
            # The error is logged here, because the Java client does not show the reply's message.
            log.warning("DataNode %s refuses a block: %s", self._served.node, error)
            raise TransferRefused(str(error)) from None
        # Only the first DataNode sees the whole pipeline, and not every client states its size. So that DataNode tells the others.
        request["pipeline_size"] = max(request["pipeline_size"], 1 + len(request["targets"]))
        writer, base = self._writer(request)
        if self.stream.is_ours:
            self._incoming = chained = ChainReceiver(self.stream, writer, self._served, request["header"]["client"])
            addresses = [target["address"] for target in request["targets"]]
            hops = [ChainHop(address["node"], join_address(address["ip"], address["data_port"])) for address in addresses]
            chained.begin(hops, base, request["pipeline_size"])
        else:
            self._incoming = self._start_pipeline(writer, request, base)
        # In this stage the client recovers a block that it had sent completely, so no packets follow.
        if request["stage"] == CLOSED:
            self.close()
        self.stream.send("BlockReply", status=SUCCESS, bad_link="")

    def _start_pipeline(self, writer: ChunkWriter, request: dict[str, Any], base: int) -> PipelineReceiver:
        """Set up the write pipeline for an HDFS client, and return its receiver. On failure, release the writer and the connection."""
        with ExitStack() as on_failure:
            on_failure.callback(self._served.replicas.end, writer)
            below = self._connect_downstream(request)
            on_failure.callback(below.close)
            try:
                self._served.replicas.begin(writer, max(request["least"], self._served.store.acknowledged.get(base, 0)))
            except ChunkTaken as error:
                raise TransferRefused(str(error)) from None
            on_failure.pop_all()
        return PipelineReceiver(self.stream, writer, below, self._served)

    def _connect_downstream(self, request: dict[str, Any]) -> DownstreamPipeline:
        """Connect to the remaining DataNodes of a pipeline. Raise TransferRefused if one of them fails."""
        try:
            return DownstreamPipeline(self.stream, request, self._served.timeout_s)
        except BadLink as error:
            raise TransferRefused(str(error), bad_link=error.address) from None

    def _writer(self, request: dict[str, Any]) -> tuple[ChunkWriter, int]:
        """Authorize a write request, and open its chunk.

        Return the writer and the number of the base chunk. The base is -1 for a new block.
        """
        header = request["header"]["header"]
        store = self._served.store
        if self._access is not None:
            number = header["block"]["stamp"]
            # The chunk must not exist yet. Otherwise a user could replace it by using a ticket twice.
            self._check(self._access.may_write(request) and not store.has(number), number)
            # The token holds a user's ticket, which the HDFS token checks below must not interpret.
            header = {**header, "token": None}
        block = header["block"]
        is_new = request["stage"] == NEW
        chunk = block["stamp"] if is_new else request["stamp"] or block["stamp"]
        token = header["token"] or {}
        tickets = self._tickets
        # The block id is the number of the block's first chunk, which may have been replaced long ago.
        # So we try the block id as the base only if the token names no base.
        named = [] if is_new else [base for base in (block["stamp"], *(tickets.bases(token) or [block["id"]])) if base != chunk]
        bases = [candidate for candidate in named if tickets.may_write(token, chunk, candidate)]
        self._check(tickets.may_write(token, chunk, *named[:1]), chunk)
        if is_new:
            self._served.append_verifier.forget(chunk)  # This may be a copy of a chunk that was here before.
            return store.write(chunk), -1
        base = next((candidate for candidate in bases if store.has(candidate)), bases[-1] if bases else chunk)
        try:
            # Pipeline recovery keeps all stored bytes, because readers may have seen them. The client resends the same bytes anyway.
            keeps = request["stage"] in (BROKEN, CLOSED) and base == block["stamp"]
            with self._reporting_bad_chunk(base):
                self._served.append_verifier.check(chunk, base, request["least"], request["pipeline_size"])
                writer = store.resume(chunk, base, request["least"], keeps=keeps)
        except ChunkTaken as error:
            raise TransferRefused(str(error)) from None
        # After appends, one file on disk can serve several chunk numbers. `resume` may drop some of these numbers.
        # The rules must learn that those chunks are gone.
        for dropped_chunk in writer.given_up:
            self._served.failed(dropped_chunk, FileNotFoundError())
        return writer, base
