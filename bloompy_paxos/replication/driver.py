"""`ReplicaDriver`, the driver of the user's program at a replica. It queues all input, and publishes the results of committed entries.

It never starts a tick itself. The log has an ordinary `Driver` of its own, which owns the store.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Protocol

import msgspec

from bloompy.base.human_readable_text import counted
from bloompy.engine.input_checks import StagedRow, staged_rows
from bloompy.engine.questions import ViewQuestion
from bloompy.engine.rows.tick_types import Commit, PlainRow, Tick, TickBatch
from bloompy.errors import (
    GroupMismatch,
    NodeStopped,
    NoMajority,
    RequestFailed,
    StoreError,
    TransportError,
    UsageError,
    WireError,
)
from bloompy.errors.private_values import WITHHELD
from bloompy.language.ir.nodes import Collection
from bloompy.runtime.calls.bulk_repeats import BULK_BYTES
from bloompy.runtime.calls.overload_policy import FEW_REQUESTS
from bloompy.runtime.calls.pending_call import PendingCall, ReplyFuture
from bloompy.runtime.calls.reply_matching import NO_MAJORITY_HINT
from bloompy.runtime.driver import Driver
from bloompy.runtime.groups.routing_channels import (
    ANSWERED,
    BUSY,
    FAILED,
    RECEIPT,
    ROUTING_CHANNELS,
    TICKET,
    UNFIT,
    BusyReceipt,
    Receipt,
    Ticket,
)
from bloompy.runtime.interfaces import Timer
from bloompy.runtime.member_gate import MemberGate
from bloompy.runtime.transports.addresses import address_of_peer
from bloompy.runtime.transports.decode_limits import MAX_PARTS
from bloompy_paxos.replication.admission import Admission
from bloompy_paxos.replication.direct_requests import DirectRequests
from bloompy_paxos.replication.fencing import HARMLESS, NOT_ADMITTED, WHILE_MUTED, Stamp, StampingCodec, has_joined, stamp_of
from bloompy_paxos.replication.leading.call_records import UNSENDABLE_REPLY, Outcomes
from bloompy_paxos.replication.leading.inputs import MAX_BULK_CALL_BYTES, QUESTION, Arrival, InputQueue
from bloompy_paxos.replication.leading.leader import Leader
from bloompy_paxos.replication.leading.results import Answer, Failure, Results, Ticked
from bloompy_paxos.replication.log_port import LogPort, Restored
from bloompy_paxos.replication.log_reader import Decree, LogReader
from bloompy_paxos.replication.state.committed import CommittedState
from bloompy_paxos.replication.state.entries import Session, encode
from bloompy_paxos.rules.sequencer import LOG

STOP_S = 5.0
"""A replica that stops waits for its inserted rows until the group has committed none for this long."""
ASK_S = 10.0
"""A question fails if the replica knows no leader after this long."""

_FROM_STRANGERS = WHILE_MUTED | {f"{LOG}.learn"}
"""What the log takes from a joined store that it does not know. A decided entry is right, whichever store sends it."""
_FROM_LEADERS = frozenset({f"{LOG}.heartbeat", f"{LOG}.canvass"})
_PROMISE = f"{LOG}.p1b"

_decode_ticket = msgspec.msgpack.Decoder(Ticket).decode

type Letters = list[tuple[str, list[PlainRow]]]


class DrivenReplica(Protocol):
    """What the driver needs from its replica. `LogReplica` describes each part."""

    state: CommittedState
    reader: LogReader
    port: LogPort
    stamping: StampingCodec
    admission: Admission
    queue: InputQueue
    leader: Leader | None
    awaited: tuple[str, ...]

    @property
    def is_sealed(self) -> bool:
        """Whether the group takes no input."""

    @property
    def runs_callbacks(self) -> bool:
        """Whether `on_insert` callbacks run here for the ticks of other leaders."""

    @property
    def uncommitted_rows(self) -> int:
        """How many inserted rows the group has not committed yet."""

    @property
    def own_session(self) -> Session | None:
        """The last input since this start that the group has committed."""

    def advance(self, reading: float) -> float | None:
        """Pass on the waiting input. Return when to call this again, or None."""

    def input_taken(self, session: Session | None) -> None:
        """Take note that the group has committed an input of this member."""

    def stop(self) -> None:
        """Prepare the end of the replica."""


class ReplicaDriver(Driver):
    """Stands between one replica and its node. Call `attach` first. It is the `CallCarrier` of the calls that insert their request."""

    gate: MemberGate

    def attach(self, replica: DrivenReplica, log_driver: Driver) -> None:
        """Connect this driver to its replica, and to the driver of the replica's log."""
        self._replica = replica
        self._direct_requests = DirectRequests(self.machine)
        self._log_driver = log_driver
        self._log_channels = frozenset(log_driver.machine.program.by_name)
        self._queued_asks: dict[ReplyFuture, Timer] = {}  # the questions that the group has not committed yet, with their deadlines
        replica.queue.on_busy = self._send_busy_receipt
        self.machine.intercept = self._take_staged
        self.gate.started = lambda: (*replica.reader.progress.sessions, *[NOT_ADMITTED] * replica.stamping.is_muted)
        self.gate.step = lambda: replica.state.progress.ticks.step
        # This member may be a client of its own group.
        self.outbox.local_receivers[self.machine.member] = self._receive_own_rows
        self.pause_recording()

    @property
    def members(self) -> tuple[str, ...]:
        """The current members of the partition."""
        return self.gate.members

    # -- frames

    def receive(self, peer: str, frame: bytes) -> None:
        """Decode a frame. Only the frames of the log have a stamp."""
        if (stamp := stamp_of(frame)) is None or self.stopped:
            super().receive(peer, frame)
            return
        self.counters.frames_received += 1
        letters = self._replica.stamping.decode(frame, partial(self.refuse, peer))
        member = address_of_peer(peer)
        known = self._replica.reader.progress.sessions.get(member)
        if stamp.has_other_history(self._replica.stamping.stamp):
            self.run_guarded(partial(self._refuse_history, member, stamp, letters))
        elif has_joined(stamp.created) if known is None else known.created != stamp.created:
            self._take_from_other_store(member, stamp, letters, peer, frame)
        elif not self._replica.port.has_only_late_votes(letters):
            if member == self._replica.admission.awaited and f"{LOG}.alive" in dict(letters):
                self._replica.admission.note_answer(stamp.created)
            if self._replica.port.news and _PROMISE in dict(letters) and self._has_unapplied_change:
                return  # We cannot tell yet whether this is the member's store. The log asks for the promise again.
            self._give_to_log(letters, self._log_channels, peer, frame)

    @property
    def _has_unapplied_change(self) -> bool:
        """Whether the log may have changed the members in a tick that the replica has not applied yet."""
        return any(isinstance(event, Restored) or (isinstance(event, Decree) and not event.session) for event in self._replica.port.news)

    def _take_from_other_store(self, member: str, stamp: Stamp, letters: Letters, peer: str, frame: bytes) -> None:
        """Take a frame from a store that our log does not name for its address. Its promises and votes do not count."""
        if has_joined(stamp.created):
            # It waits for its admission, or has been replaced. Or this replica lags, and has missed the admission.
            if not _FROM_LEADERS.isdisjoint(dict(letters)):
                self._replica.port.stage("stranger", (member,))
            self._give_to_log(letters, _FROM_STRANGERS, peer, frame)
        else:
            # It may still fetch the log, where it finds the other store, and stops.
            self.counters.refuse(peer, "incompatible", StoreError(f"{member} has lost its store, so its votes do not count"))
            self._give_to_log(letters, HARMLESS, peer, frame)

    def _refuse_history(self, member: str, stamp: Stamp, letters: Letters) -> None:
        """Reject a frame of another history. Raise GroupMismatch if its sender leads, and so has the majority of our own addresses."""
        own = self._replica.stamping.stamp
        message = f"{self.machine.member} has the history {own.history or '(new)'}, but {member} has {stamp.history or '(new)'}"
        hint = "one of them was restored or founded anew; start each member with the store that `bloompy group restore` has made for it"
        error = GroupMismatch(message, hint=hint)
        if member in self.members and not self.gate.leader and f"{LOG}.heartbeat" in dict(letters):
            raise error
        self.counters.refuse(member, "incompatible", error)

    def _give_to_log(self, letters: Letters, channels: frozenset[str], peer: str, frame: bytes | None) -> None:
        if frame is None or self._log_driver.durability.admits(frame):
            self._log_driver.take_in([letter for letter in letters if letter[0] in channels], peer, frame)

    def _receive_own_rows(self, rows_by_channel: Mapping[str, list[PlainRow]]) -> None:
        self._clock.call_soon(partial(self.take_in, [*rows_by_channel.items()], self.machine.member))

    def take_in(self, letters: Letters, peer: str, frame: bytes | None = None) -> None:
        """Take the rows of a frame without a stamp. Queue those of the user's program."""
        if self.stopped:
            return
        if any(channel in self._log_channels for channel, _ in letters):
            if not HARMLESS.issuperset(dict(letters)):
                self.refuse(peer, "malformed", WireError("it has messages that only a member may send, but not the stamp of a group"))
            self._give_to_log(letters, HARMLESS, peer, frame)
            return
        if self.recorder is not None:
            self.recorder.came_to_replica(peer, frame, letters)
        rows_by_channel = dict(self.outbox.received(peer, letters) if self.outbox.routers else letters)
        size_bytes = None if frame is None else len(frame)
        with self.machine.lock:
            if TICKET in rows_by_channel:
                self._take_calls(rows_by_channel, peer, size_bytes)
            else:
                for channel, rows in rows_by_channel.items():
                    if channel in ROUTING_CHANNELS:
                        self._take_routing(channel, rows)
                    elif (error := self._direct_requests.error_for(channel, rows)) is not None:
                        self._refuse_direct_requests(channel, rows, peer, error)
                    else:
                        self._queue(Arrival(channel, self.gate.own_rows(channel, rows)), peer, size_bytes)
        self.wake()

    def _refuse_direct_requests(self, channel: str, rows: list[PlainRow], peer: str, error: Exception) -> None:
        self.refuse(peer, "unfit", error)
        for row in rows:
            self._notices.report_dead_letter(channel, row, error, self.machine.program_class)
        self.outbox.flush()

    def _take_calls(self, rows_by_channel: Mapping[str, list[PlainRow]], peer: str, size_bytes: int | None) -> None:
        """Queue the requests that have come with a ticket."""
        _, client, data = rows_by_channel[TICKET][0]
        try:
            ticket = _decode_ticket(data)
        except (msgspec.MsgspecError, UnicodeDecodeError) as error:
            self.refuse(peer, "malformed", WireError(f"a ticket cannot be read: {error}"))
            return
        channel = ticket.form.request
        rows = [] if channel in ROUTING_CHANNELS else rows_by_channel.get(channel, [])
        arrival = Arrival(channel, rows, client, ticket)
        if not len(rows) == len(ticket.callers) == len(ticket.numbers):
            self._refuse_calls(arrival, UNFIT, f"{self.machine.member} declares no such channel, or the row does not fit its columns")
            return
        # A client that has chosen the wrong partition hears nothing, asks for the route, and then repeats its call at the right one.
        if (positions := self.gate.own_positions(channel, rows)) is not None:
            arrival = arrival.only(positions)
        if (leader := self._replica.leader) is not None:
            leader.calls.large_replies.note_connection(client, peer)
        if ticket.is_repeated and leader is not None:
            outcomes = Outcomes()
            self.outbox.flush()
            arrival = leader.calls.unknown(arrival, outcomes)
            self._tell_clients(outcomes)
            self.outbox.flush()
        if arrival.rows and self._replica.queue.size_bytes > MAX_BULK_CALL_BYTES and (size_bytes or 0) >= BULK_BYTES:
            # A refused call would come back at once. This way the client first probes, and so waits until the queue has moved.
            self._send_busy_receipt(client, ticket.numbers, refused=[])
        elif arrival.rows and self._replica.queue.calls.is_crowded:
            self._queue_behind_others(arrival, peer, size_bytes)
        else:
            self._queue(arrival, peer, size_bytes)

    def _queue_behind_others(self, arrival: Arrival, peer: str, size_bytes: int | None) -> None:
        """Queue the calls for which a crowded member has room, and tell their client to wait."""
        assert arrival.ticket is not None
        positions, refused = self._replica.queue.calls.select(arrival.client, arrival.ticket)
        is_whole = len(positions) == len(arrival.rows)
        # For a few new calls, the receipt would cost more than the copies that it saves.
        if not is_whole or len(positions) > FEW_REQUESTS:
            self._send_busy_receipt(arrival.client, arrival.ticket.numbers, refused)
        self._queue(arrival.only(positions), peer, size_bytes if is_whole else None)

    def _queue(self, arrival: Arrival, peer: str, size_bytes: int | None) -> None:
        """Queue messages. We drop them if the queue is full, and do not pause the transport, because the log needs it."""
        if not arrival.rows or (arrival.ticket is None and self._replica.is_sealed):
            return
        self.counters.rows_received += len(arrival.rows)
        try:
            for unfit, error in self._replica.queue.add_messages(arrival, size_bytes, address_of_peer(peer)):
                self.refuse(peer, "unfit", error)
                self._refuse_calls(unfit, FAILED, WITHHELD if self.counters.shown.hides_values else error.message)
        except TransportError as error:
            self.refuse(peer, "overloaded", error)

    def _refuse_calls(self, arrival: Arrival, outcome: str, reason: str) -> None:
        if arrival.ticket is not None:
            self._send_receipt(arrival.client, outcome, reason, arrival.ticket.numbers)

    def hung_up(self, address: str) -> None:
        """Start an election at once if the leader's connection has ended."""
        if self.stopped:
            return
        super().hung_up(address)
        if address in self.members:
            self._log_driver.hung_up(address)
            self._replica.port.stage("hung_up", (address,))

    # -- inserts, calls and questions

    def _take_staged(self, collection: Collection, operation: str, rows: Sequence[StagedRow]) -> bool:
        """Queue the rows that a caller inserts or deletes. Any thread may call this, through `Machine.intercept`."""
        self.gate.check_staged(collection, operation, rows)
        with self.machine.lock:
            if self._replica.is_sealed:
                raise NodeStopped(f"the group {self.machine.me} is sealed, and takes no input", hint="restart its members to open it again")
            # The leader could not take rows for a table that only this version has, so they wait for the switch.
            must_park = collection.kind == "table" and self._replica.state.lacks(collection.name)
            self._replica.queue.add_staged(collection.name, operation, rows, must_park)
        return True

    def after_input(self, callback: Callable[[], None]) -> None:
        """Call a function when the group has committed all input that this replica has by now, and its results have left."""
        with self.machine.lock, suppress(TransportError):  # If the queue is full, the caller repeats its probe.
            self._replica.queue.add_barrier(lambda: self._call_after_results(callback))
        self.wake()

    def _call_after_results(self, callback: Callable[[], None]) -> None:
        self._clock.call_soon(callback)

    def begin_call(self, call: PendingCall) -> None:
        """Send or insert the request of a call, and ask the leader for the rows among which the reply will be."""
        replica = self._replica
        reply, _ = call.columns
        with self.machine.lock:
            if reply not in replica.awaited:
                replica.awaited += (reply,)
            is_sent = self.machine.program.by_name[call.request].kind == "channel"
            session = replica.own_session
            if is_sent and replica.leader is not None and session is not None and reply in session.awaited:
                super().begin_call(call)
                return
            # This replica may lag, and must not take an earlier row for the reply. And the leader must know what we wait for in time.
            call.is_held = True
            call.carrier = self
            if is_sent:
                replica.queue.add_barrier(partial(self._release_call, call, super().begin_call))
                self.wake()
            else:
                super().begin_call(call)
                replica.queue.latest.inserted_rows = 0  # The caller learns by itself what becomes of its row.
                replica.queue.latest.on_taken.append(partial(self._release_call, call, None))

    def _release_call(self, call: PendingCall, send: Callable[[PendingCall], None] | None) -> None:
        call.is_held = False
        if send is not None and not call.answer.done():
            send(call)

    @property
    def is_sent(self) -> bool:
        """False, because this driver only carries a call while it holds the request back."""
        return False

    def lack_of_majority(self) -> str:
        """Return why the group seems to have no majority, or "" if this replica knows a leader."""
        return "" if self.gate.leader else f"{self.machine.member} knows no leader, which needs a majority of the members"

    def overload(self) -> str:
        """Return "", because a member refuses no inserted request."""
        return ""

    def end(self) -> None:
        """Do nothing. An inserted request takes effect even if its caller no longer waits."""

    def begin_asking(self, question: ViewQuestion, answer: ReplyFuture) -> None:
        """Send a question through the leader, so that its answer has everything that the group has acknowledged by now."""
        queue = self._replica.queue
        on_taken = partial(self._question_taken, question, answer)
        with self.machine.lock:
            if question.scratch:
                scratch = self.machine.program.by_name[question.scratch]
                self._take_staged(scratch, QUESTION, staged_rows(scratch, "insert", (question.row,), self.machine.me))
                queue.latest.on_taken.append(on_taken)
            else:
                queue.add_barrier(on_taken)
        self._watch_question(answer)
        self.wake()

    def _watch_question(self, answer: ReplyFuture) -> None:
        def check() -> None:
            del self._queued_asks[answer]
            if lack := self.lack_of_majority():
                _fail(answer, NoMajority(f"a question got no answer within {ASK_S:g} s: {lack}", hint=NO_MAJORITY_HINT))
            elif not answer.done():
                self._watch_question(answer)

        self._queued_asks[answer] = self._clock.call_at(self._clock.now() + ASK_S, check)

    def _question_taken(self, question: ViewQuestion, answer: ReplyFuture) -> None:
        if (deadline := self._queued_asks.pop(answer, None)) is not None:
            deadline.cancel()
        if question.scratch:
            self.pending_asks.expect(question, answer)
        elif not answer.done():
            try:
                super().begin_asking(question, answer)
            except UsageError as error:  # This replica cannot derive the view.
                answer.set_exception(error)

    def fail_callers(self, error: Exception) -> None:
        """Raise an error in all callers that still wait."""
        super().fail_callers(error)
        asks, self._queued_asks = self._queued_asks, {}
        for answer, deadline in asks.items():
            deadline.cancel()
            _fail(answer, error)

    # -- turns

    def _take_turn(self) -> None:
        self.outbox.flush()
        with self.machine.lock:
            if self.machine.has_input():  # Lines from the terminal are delivered without `intercept`.
                self.machine.stage_again()
            self.plan()

    def plan(self) -> None:
        """Pass on the waiting input. If there is none, set the timer for the next entry."""
        if self.mailbox.size:  # The program has sent rows to this member's own address.
            for channel, rows in self.mailbox.take(self.mailbox.size).items():
                self._queue(Arrival(channel, rows), self.machine.member, None)
        if self.pending_asks.waiting:  # A snapshot has skipped the entry with their answers, or the leader's view has other columns.
            self.pending_asks.close(RequestFailed(f"{self.machine.member} has missed the leader's answer to a question", hint="ask again"))
        if (due := self._replica.advance(self._clock.now())) is not None:
            self._turn_timer.set(due)

    # -- the leader's ticks

    def ticks_begin(self) -> None:
        """Take note that this replica is about to run the ticks of an entry."""
        if self.recorder is not None:
            self.recorder.pause("")
            self.recorder.hold()

    def run_tick(self, batch: TickBatch, commit: Commit) -> Tick:
        """Run a tick, and report it to the recorder."""
        self.runner.commit = commit
        return self._tick(batch)

    def ticks_end(self, are_committed: bool) -> None:
        """Take note of what has become of the ticks since `ticks_begin`."""
        if self.recorder is not None:
            self.recorder.release(are_committed)

    def pause_recording(self) -> None:
        """Tell the recorder that the tables change without ticks, and whose recording has those ticks."""
        if self.recorder is not None:
            leader = self.gate.leader
            follows = leader not in ("", self.machine.member)
            self.recorder.pause(f"it follows the leader {leader}, whose recording has the ticks" if follows else "it waits for a leader")

    # -- results

    @property
    def wants_rows(self) -> bool:
        """Whether a caller or a callback waits for the new rows of another leader's ticks."""
        return bool(self.calls or (self._replica.runs_callbacks and self.machine.listeners.by_collection))

    def show_leader(self, leader: str, members: tuple[str, ...]) -> None:
        """Let senders and observers see the current leader and members."""
        self.gate.members = members or self.gate.members
        if leader != self.gate.leader:
            self.gate.leader = leader
            if self._replica.leader is None and leader not in ("", self.machine.member):
                self.pause_recording()
            if self.runner.monitor is not None:
                self.runner.monitor.leader_changed()

    def publish(self, results: Results) -> None:
        """Send the messages of a committed entry, answer its callers, and run its callbacks."""
        if self.results.leaving is not None:
            self.results.leaving()
        self.outbox.flush()
        self._tell_clients(results.outcomes)
        for channel, rows in results.messages:
            if channel in self.results.stdio:
                self.results.show(rows)
            else:
                self.outbox.add(channel, rows)
        self.outbox.flush()
        for event in results.events:
            if self.stopped:
                return
            if isinstance(event, Ticked):
                self._publish_tick(*event)
            elif isinstance(event, Failure):
                self.set_aside(*event)
            elif isinstance(event, Answer):
                self.pending_asks.answer(*event)
            else:
                self._replica.input_taken(event.session)
        results.events.clear()  # The traceback of a failure refers back to the results, and such a cycle is only freed much later.

    def _tell_clients(self, outcomes: Outcomes) -> None:
        """Queue replies with their receipts. A receipt names the first rows of a channel, so the outbox must be empty."""
        may_exceed_frame = outcomes.reply_bytes > min(self._transport.frame_bytes // 2, MAX_PARTS)
        for (client, channel), replies in outcomes.replies.items():
            if may_exceed_frame:
                self._send_large_replies(client, channel, list(replies.items()))
                continue
            self.outbox.forward(client, channel, list(replies.values()))
            self._send_receipt(client, ANSWERED, channel, list(replies))
        for (client, outcome, reason), numbers in outcomes.refusals.items():
            self._send_receipt(client, outcome, reason, numbers)
        for client, numbers in outcomes.withdrawn.items():
            self._send_busy_receipt(client, numbers, refused=numbers)

    def _send_large_replies(self, client: str, channel: str, replies: list[tuple[int, PlainRow]]) -> None:
        """Send numbered replies at once, each in one frame with its receipt. If a reply fits into no frame, tell its caller."""
        numbers = [number for number, _ in replies]
        frame = {channel: [reply for _, reply in replies], RECEIPT: [self._receipt(client, ANSWERED, channel, numbers)]}
        error = self.outbox.transmit_together(client, frame)
        if error is None:
            return
        if len(replies) > 1:
            self._send_large_replies(client, channel, replies[: len(replies) // 2])
            self._send_large_replies(client, channel, replies[len(replies) // 2 :])
        else:
            self.counters.set_aside(channel, error)
            self._send_receipt(client, FAILED, f"{UNSENDABLE_REPLY}: {self.counters.shown(error)!s:.2000}", numbers)

    def _send_receipt(self, client: str, outcome: str, detail: str, numbers: list[int]) -> None:
        self.outbox.forward(client, RECEIPT, [self._receipt(client, outcome, detail, numbers)])

    def _send_busy_receipt(self, client: str, arrived: list[int], refused: list[int]) -> None:
        receipt = BusyReceipt(self._replica.state.progress.ticks.step, BUSY, "", [], arrived, refused)
        self.outbox.forward(client, RECEIPT, [(client, encode(receipt))])

    def _receipt(self, client: str, outcome: str, detail: str, numbers: list[int]) -> PlainRow:
        return client, encode(Receipt(self._replica.state.progress.ticks.step, outcome, detail, numbers))

    def _publish_tick(self, tick: Tick, batch: TickBatch | None) -> None:
        machine = self.machine
        if batch is not None:
            self.counters.count_tick(self._clock.now())
            if machine.on_tick is not None:
                machine.on_tick(batch, tick)
            for channel in self.results.replies.keys() & tick.sent.keys() if self.results.replies else ():
                self.results.replies[channel](tick.sent[channel], tick.step)
        self.calls.resolve(tick)
        if machine.listeners.by_collection and (batch is not None or self._replica.runs_callbacks):
            self.results.run_callbacks(tick)

    def set_aside(self, channel: str, row: PlainRow, error: Exception) -> None:
        """Log a row that failed, and give the error to a caller that waits for it. The leader's ticks fill `dead_letter`."""
        self.counters.set_aside(channel, error)
        self.calls.fail(channel, row, error)
        self.pending_asks.fail(channel, row, error)

    def _hold_notice(self, report: Callable[[], None]) -> None:
        """Report at once. `set_aside` adds no row to `dead_letter` here, so there is nothing to wait for."""
        report()

    # -- stopping

    async def drain(self) -> None:
        """Wait until the group has committed the rows that callers have inserted here, or makes no progress with them."""
        least = self._uncommitted_rows()
        deadline = time.monotonic() + STOP_S
        while least and not self.stopped and time.monotonic() < deadline:
            await asyncio.sleep(0.005)
            if (waiting := self._uncommitted_rows()) < least:
                least = waiting
                deadline = time.monotonic() + STOP_S

    def _uncommitted_rows(self) -> int:
        with self.machine.lock:
            return self._replica.uncommitted_rows

    def stop(self) -> None:
        """Stop both drivers. If inserted rows are still not committed, end the node with NoMajority."""
        has_failed = self.stopped
        if not has_failed:
            self.outbox.flush()
        self.stopped = True
        self._log_driver.stopped |= has_failed
        self._replica.stop()
        self._log_driver.stop()
        super().stop()
        if not has_failed and (rows := self._uncommitted_rows()):
            message = f"{self.machine.member} has stopped with {counted(rows, 'inserted row')} that its group has not committed"
            self._on_failure(NoMajority(message, hint="they may be lost; when a majority runs, look for them, and insert them again"))


def _fail(answer: ReplyFuture, error: Exception) -> None:
    if not answer.done():
        answer.set_exception(error)
