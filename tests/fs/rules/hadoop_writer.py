"""A writer that treats the real DataNodes and NameNodes as a client of HDFS does.

It is written by hand, because Hadoop's clients are not Python programs, and the port for hdfs:// cannot be simulated.
So it sends the NameNode the requests of `bloompy_fs.hdfs.block_write_rpc_methods`, and signs its own tickets.
"""

from __future__ import annotations

from contextlib import suppress
from typing import Any

from bloompy_fs.chunks.checksums import sums_of
from bloompy_fs.common.hdfs_tickets import keys_for
from bloompy_fs.common.log_entry_compatibility import OPEN_CHUNKS
from bloompy_fs.common.operations import NONE
from bloompy_fs.dataport.block_tokens import BlockTickets
from bloompy_fs.dataport.client import ChainHop, _target
from bloompy_fs.dataport.connection import LOST
from bloompy_fs.dataport.packets import APPEND, BROKEN, CRC32C, NEW, NO_PACKET, SUCCESS, WRITE, PacketStream, packet_head
from tests.fs.rules.simulated_cluster import DATA_TIMEOUT_S, NOT_NOW
from tests.fs.rules.world import World
from tests.fs.rules.writers import FULL, PATH, History, Lost, Writer


class HadoopWriter(Writer):
    """Its lease has a number of its own, DataNodes acknowledge its flushes, and it commits a chunk when that is complete.

    Args:
        survives_power_cuts: whether it syncs each flush, and not only some.

    Attributes:
        chunk, start: the number of the open chunk, and its offset in the file.
        committed, length: how many of its bytes the NameNode knows, and how many the pipeline has acknowledged.
        chain: the data port of each DataNode in the pipeline, by name.
    """

    def __init__(self, world: World, history: History, survives_power_cuts: bool = True) -> None:
        super().__init__(world, history)
        self.survives_power_cuts = survives_power_cuts
        self.lease = -34 - history.working
        self._tickets = BlockTickets(keys_for(world.credentials, b""))
        self._stream = PacketStream(DATA_TIMEOUT_S)
        self._packet_number = 0

    async def _open(self) -> None:
        while (answer := await self.user.ask("append", PATH, "h", (), 0, self.lease))[0]:
            assert answer[0] == "ETXTBSY"
            await self.sim.sleep(0.2)
        _, self.chunk, chain, base, self.committed, self.start = answer[1]
        self.length = self.committed
        self.chain = dict(chain)
        # Java always asks for one more number, and Rust only after a failure.
        if self.chunk != NONE and (self.sim.chance(0.5) or not await self._connect(APPEND, self.chunk, base)):
            await self._go_on(APPEND)

    async def _flush(self, records: bytes) -> None:
        if self.chunk == NONE or self.length >= FULL:
            await self._complete(ends=False)
            await self._begin_chunk()
        asked = self.sim.now
        is_first = self.length == self.committed
        self.history.doubtful.update(records)
        await self._deliver(records, syncs=self.survives_power_cuts or self.sim.chance(0.3))
        self.history.doubtful.difference_update(records)
        self.history.flushed.append((asked, self.sim.now, self.start + self.length, records))
        self.length += len(records)
        assert all(self.length <= length for length in self.world.stopped[self.chunk]), "a stopped writer has written"
        if is_first or self.sim.chance(0.2):
            await self._tell("announce", self.length, self.lease)

    async def _die(self, records: bytes) -> tuple[str, ...]:
        self.history.doubtful.update(records)
        with suppress(*LOST):
            await self._send(records, syncs=False)
        await self.sim.sleep(self.sim.choose((0.0, 0.002, 0.02)))  # The packet gets more or less far before DataNodes crash.
        self._stream.close()
        if self.sim.chance(0.5):
            await self._clean_up()
        return tuple(self.chain)

    async def _close(self) -> None:
        await self._complete(ends=True)

    # -- the NameNode

    async def _tell(self, op: str, *args: Any, path: str = PATH) -> Any:
        code, result = await self.user.ask(op, path, *args)
        if code:
            assert code == "EBADF", f"{op} {args}: {code}"
            self._stream.close()
            raise Lost
        return result

    async def _begin_chunk(self) -> None:
        """Open a new chunk at all DataNodes that the NameNode names for it."""
        self.start += self.length
        self.committed = self.length = 0
        failed = set[str]()
        while True:
            code, result = await self.user.ask("addchunk", PATH, "h", tuple(sorted(failed)), self.lease)
            if code in NOT_NOW:
                failed.clear()
                await self.sim.sleep(0.2)
                continue
            if code:
                raise Lost
            self.chunk, offered = result
            self.chain = dict(offered)
            if await self._connect(NEW, self.chunk):
                return
            failed |= dict(offered).keys() - self.chain.keys()
            await self._tell("abandon", self.chunk, self.lease)

    async def _go_on(self, stage: int) -> None:
        """Let the DataNodes that are left continue the chunk under another number."""
        self._stream.close()
        while self.chain:
            number, base = await self._tell("reserve", self.chunk, self.lease, path="/")
            if await self._connect(stage, number, self.chunk, base):
                await self._tell("renumber", self.chunk, number, self.lease, tuple(self.chain), path="/")
                self.chunk = number
                self.sim.sometimes("a pipeline went on under another number")
                return
        await self._clean_up()
        raise Lost

    async def _clean_up(self) -> None:
        """Often close the file without naming the chunk, as a program does that leaves its `with` block after an error."""
        # Until a group has adopted the feature, the port for hdfs:// sends no such request.
        is_adopted = any(not hasattr(node.program, "adoption") or OPEN_CHUNKS in node.adoption.adopted for node in self.world.running(0))
        if is_adopted and self.sim.chance(0.7):
            await self.user.ask("close", PATH, self.lease)

    async def _complete(self, ends: bool) -> None:
        """Give the file all bytes of the chunk."""
        if self.length > self.committed:
            await self._deliver(b"", syncs=True)
            await self._tell("commit", self.chunk, self.length, tuple(self.chain), self.lease, ends)
        elif ends:
            await self._tell("close", self.lease)
        elif self.chunk != NONE:
            await self._tell("abandon", self.chunk, self.lease)
        self._stream.close()

    # -- the pipeline

    async def _connect(self, stage: int, number: int, *bases: int) -> bool:
        """Set up a pipeline that writes the chunk under this number. If a DataNode fails, drop it from `chain` and return False."""
        first, *others = (ChainHop(*hop) for hop in self.chain.items())
        header = {"block": {"id": self.chunk, "stamp": self.chunk}, "token": self._tickets.to_write("hadoop", number, *bases)}
        request = {"header": {"header": header}, "targets": [*map(_target, others)], "stage": stage, "stamp": number, "least": self.length}
        stream = self._stream = PacketStream(2 * DATA_TIMEOUT_S)

        def connect() -> dict[str, Any]:
            stream.open(first.address)
            stream.ask(WRITE, "WriteBlock", checksum=CRC32C, **request)
            return stream.message("BlockReply")

        failed = first
        with suppress(*LOST):
            reply = await stream.used(connect)
            if reply["status"] == SUCCESS:
                return True
            failed = next((hop for hop in others if hop.address == reply["bad_link"]), first)
        stream.close()
        del self.chain[failed.node]
        return False

    async def _deliver(self, records: bytes, syncs: bool) -> None:
        """Return when a whole pipeline has acknowledged a packet."""
        while failed := await self._try_delivery(records, syncs):
            del self.chain[failed]
            await self._go_on(BROKEN)

    async def _try_delivery(self, records: bytes, syncs: bool) -> str:
        """Send a packet, and wait for its acknowledgement. Return the DataNode that has failed, or ""."""
        try:
            await self._send(records, syncs)
            if self.sim.chance(0.05):  # A connection breaks.
                return self.sim.choose(list(self.chain))
            ack = await self._stream.used(self._stream.message, "Ack")
        except LOST:
            return next(iter(self.chain))
        assert ack["number"] == self._packet_number or (ack["number"] == NO_PACKET and any(ack["replies"]))
        return next((name for name, status in zip(self.chain, ack["replies"], strict=True) if status != SUCCESS), "")

    async def _send(self, records: bytes, syncs: bool) -> None:
        """Send a packet. An empty one ends the chunk."""
        self._packet_number += 1
        head = packet_head(self._packet_number, self.length, len(records), sums_of(records), is_last=not records, syncs=syncs)
        await self._stream.used(self._stream.pass_on, head + records)
