"""`ComparedNode`, the node of a replica that runs a user's class. It exchanges digests of its state with the other members.

The reports use the node's transport, but bypass the program, so they cause no tick and no log entry.
A replica sends them only to members whose greeting asks for them. Our own classes and earlier releases get none.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from typing import Any, TypeVar

from attrs import evolve, frozen
from msgspec import MsgspecError, msgpack

from bloompy.interfaces import Receiver
from bloompy.runtime.node import Node
from bloompy.transports.tcp import TcpTransport
from bloompy_paxos.comparison.peer_verdicts import PeerVerdicts, Report
from bloompy_paxos.comparison.state_digests import StateDigests
from bloompy_paxos.state_tables import StateTables

P = TypeVar("P", bound=StateTables)

_LOG = logging.getLogger("bloompy.node")

FEATURE = "state digests"
"""A replica that takes reports names this among the features of its greeting."""
ROUND_S = 0.5
"""The time between two reports."""

_CHANNEL = "replica:digests"
_FRAME_PREFIX = msgpack.encode([(_CHANNEL, [None])]).removesuffix(msgpack.encode(None))
"""The bytes before a report. They make it the only row of a channel that no program can declare."""


@frozen
class _ReportReceiver:
    """A `Receiver` that gives reports to `on_report`, and all other frames to `receiver`."""

    receiver: Receiver
    on_report: Callable[[Report], None]

    def receive(self, peer: str, frame: bytes) -> None:
        """Decode a report, or forward any other frame."""
        if not frame.startswith(_FRAME_PREFIX):
            self.receiver.receive(peer, frame)
            return
        try:
            self.on_report(msgpack.decode(frame.removeprefix(_FRAME_PREFIX), type=Report))
        except (MsgspecError, RecursionError, UnicodeDecodeError) as error:
            self.refuse(peer, "malformed", error)

    def refuse(self, peer: str, reason: str, error: Exception) -> None:
        """Forward the news of a rejected frame or message."""
        self.receiver.refuse(peer, reason, error)


class ComparedNode(Node[P]):
    """A `Node` that reports in its log and its health check if its state differs from that of another member.

    It stops with ReplicasDiffer if a majority agrees on another state. It takes the arguments of `Node`, and compares only over TCP.
    """

    def __init__(self, program: P, **options: Any) -> None:
        super().__init__(program, **options)
        digests = StateDigests(program, lambda checkpoint: self._verdicts.add_checkpoint(checkpoint))
        self._verdicts: PeerVerdicts = PeerVerdicts(program.me, digests.columns)
        self._next_round: asyncio.TimerHandle | None = None
        self._logged_peers: list[str] = []
        self._logged_remark = ""
        self.about.checks.append(self._verdicts.health)

    async def _open(self) -> None:
        """Open the node, and begin to exchange reports."""
        transport = self.transport
        if isinstance(transport, TcpTransport):
            transport.greeting = evolve(transport.greeting, features=(*transport.greeting.features, FEATURE))
        await super()._open()
        if isinstance(transport, TcpTransport):
            assert transport.receiver is not None
            self._verdicts.me = self.program.me  # A program may get its address only when its node opens.
            transport.receiver = _ReportReceiver(transport.receiver, self._verdicts.add_report)
            self._run_round(transport)

    async def _close(self) -> None:
        """Send no more reports, and close the node."""
        if self._next_round is not None:
            self._next_round.cancel()
        await super()._close()

    def _run_round(self, transport: TcpTransport) -> None:
        """Compare, send this replica's report, and plan the next round."""
        self._next_round = asyncio.get_running_loop().call_later(ROUND_S, self._run_round, transport)
        # While the disk is full, the last ticks may not be durable, so nothing about them may leave.
        if self.state != "running" or self.about.shortage():
            return
        frame = _FRAME_PREFIX + msgpack.encode(self._verdicts.run_round())
        for peer in self._verdicts.peers:
            greeting = transport.greeting_of(peer)
            if greeting is None:
                transport.connect(peer)  # Two followers have no other reason to connect.
            elif FEATURE in greeting.features:
                transport.send(peer, frame)
        self._act_on_verdicts()

    def _act_on_verdicts(self) -> None:
        """Log what is new, and stop the node if it is outvoted."""
        verdicts = self._verdicts
        if (error := verdicts.error()) is not None:
            if verdicts.must_stop:
                self.abort(error)
            elif not set(verdicts.differing_peers).issubset(self._logged_peers):
                _LOG.error("%s; %s", error, error.hint)
        self._logged_peers = verdicts.differing_peers
        remark = verdicts.uncompared()
        if remark and remark != self._logged_remark:
            _LOG.warning("%s: %s", verdicts.me, remark)
        self._logged_remark = remark
