"""`ReplicaDriver`, the driver of the user's program at a replica. It never starts a tick itself: all input goes through the log.

    messages and inserted rows  ->  InputQueue  ->  the log  ->  StateMachine  ->  this driver  ->  messages, replies, callbacks

The log has an ordinary `Driver` of its own, which owns the store. The results of the user's ticks wait until that driver releases its own.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from typing import Protocol

from bloompy.engine.machine import StagedRow
from bloompy.engine.tick_types import PlainRow, Tick, TickBatch
from bloompy.errors import NodeStopped, TransportError
from bloompy.ir.nodes import Collection
from bloompy.runtime.driver import Driver
from bloompy_paxos.replication.entries import MAX_QUEUED_BYTES, InputQueue
from bloompy_paxos.replication.state_machine import StateMachine


class DrivenReplica(Protocol):
    """What the driver needs from its replica. `LogReplica` describes each part."""

    state: StateMachine
    queue: InputQueue
    leads: bool

    @property
    def is_sealed(self) -> bool:
        """Whether the group takes no input."""

    @property
    def runs_callbacks(self) -> bool:
        """Whether `on_insert` callbacks run at this replica now."""

    def submit_next(self, now: float, tick_rows: int) -> float | None:
        """Submit an entry if one is needed. Return when to call this again, or None."""

    def hung_up(self, address: str) -> None:
        """Tell the log that the connection of another member has ended."""


class ReplicaDriver(Driver):
    """Takes the input of one replica, and publishes the results of its ticks. Call `attach` first.

    It is the `TickObserver` of the replica's state machine.
    """

    def attach(self, replica: DrivenReplica, log_driver: Driver) -> None:
        """Connect this driver to its replica, and to the driver of the replica's log."""
        self._replica = replica
        self._log_driver = log_driver
        self._log_channels = frozenset(log_driver.machine.program.by_name)
        self._unreleased_messages: list[tuple[int, Mapping[str, list[PlainRow]]]] = []  # (number of the tick, its messages)
        self._commit = replica.state.check_storable
        self.machine.intercept = self._take_staged
        assert self.gate is not None
        self.gate.started = lambda: tuple(replica.state.progress.sessions)

    # -- input

    def take_in(self, letters: list[tuple[str, list[PlainRow]]], peer: str, frame: bytes | None = None) -> None:
        """Give received rows to the log's driver if they are the log's own. Queue all others for the log."""
        # The two drivers have separate outboxes, so no frame has rows of both kinds.
        if letters and letters[0][0] in self._log_channels:
            if frame is None or self._log_driver.admits(frame):
                self._log_driver.take_in([letter for letter in letters if letter[0] in self._log_channels], peer, frame)
        else:
            super().take_in([letter for letter in letters if letter[0] not in self._log_channels], peer, frame)

    def _take_staged(self, collection: Collection, operation: str, rows: Sequence[StagedRow]) -> bool:
        """Queue the rows that a caller inserts or deletes. Any thread may call this, through `Machine.intercept`."""
        assert self.gate is not None
        self.gate.check_staged(collection, operation, rows)
        with self.machine.lock:
            if self._replica.is_sealed:
                raise NodeStopped(f"the group {self.machine.me} is sealed, and takes no input", hint="restart its members to open it again")
            self._replica.queue.add_staged(collection, operation, rows)
        return True

    def hung_up(self, address: str) -> None:
        """Start an election at once if the leader's connection has ended."""
        assert self.gate is not None
        if address in self.gate.members and not self.stopped:
            self._log_driver.hung_up(address)
            self._replica.hung_up(address)

    def _take_turn(self) -> None:
        with self.machine.lock:
            if self.machine.has_input():  # Lines from the terminal are delivered without `intercept`.
                self.machine.stage_again()
            self._queue_messages()
            self.plan()
        self.outbox.flush()

    def _queue_messages(self) -> None:
        """Move all messages from the mailbox to the queue. We drop them if the queue is full, because the log needs the transport."""
        queue = self._replica.queue
        for channel, rows in self.mailbox.take(self.mailbox.size).items():
            if queue.size_bytes > MAX_QUEUED_BYTES:
                error = TransportError(f"more than {MAX_QUEUED_BYTES:,} bytes wait for the log", hint="check that a majority is running")
                self.refuse(self.machine.member, "overloaded", error)
            elif not self._replica.is_sealed:
                for unfit in queue.add_messages(channel, rows):
                    self.refuse(self.machine.member, "unfit", unfit)
        if self._transport_paused:
            self._transport_paused = False
            self._transport.resume()

    def plan(self) -> None:
        """Submit the next entry if there is one. Otherwise set the timer for the next one."""
        due = self._replica.submit_next(self._clock.now(), self._limits.tick_rows)
        if due is not None:
            self._set_timer(due)

    # -- the ticks of the state machine

    def run_tick(self, batch: TickBatch) -> Tick:
        """Run a tick, and report it to the recorder and the monitor."""
        return self._tick(batch)

    def tick_applied(self, tick: Tick, outgoing: Mapping[str, list[PlainRow]]) -> None:
        """Keep a tick and its messages until `release`."""
        self._count_tick(self._clock.now())
        self._unreleased_ticks.append(tick)
        if outgoing and self._replica.leads:
            self._unreleased_messages.append((tick.step, outgoing))

    def send_again(self, standing: Mapping[str, list[PlainRow]]) -> None:
        """Send standing rows with the next `release`. A new leader does that, since the old one may have died before it sent them."""
        self._unreleased_messages.append((self.machine.step, standing))

    def set_aside(self, channel: str, row: PlainRow, error: Exception) -> None:
        """Log a row that failed, and give the error to a caller that waits for it. The state machine itself fills `dead_letter`."""
        self.counters.set_aside(channel, error)
        self.calls.fail(channel, row, error)
        self.askers.fail(channel, row, error)

    def replacing_state(self) -> AbstractContextManager[None]:
        """Tell the recorder that the tables change without a tick."""
        return nullcontext() if self.recorder is None else self.recorder.state_replaced()

    def release(self, leader: str, members: tuple[str, ...]) -> None:
        """Send the messages of the ticks so far, answer callers, and run callbacks. `leader` and `members` are for senders that ask."""
        assert self.gate is not None
        if leader != self.gate.leader:
            self.gate.leader = leader
            if self.watch is not None:
                self.watch.leader_changed()
        self.gate.members = members or self.gate.members
        if not (self._unreleased_ticks or self._unreleased_messages):
            return
        ticks, self._unreleased_ticks = self._unreleased_ticks, []
        messages, self._unreleased_messages = self._unreleased_messages, []
        for step, rows_by_channel in messages:
            for channel, rows in rows_by_channel.items():
                if channel in self._stdio:
                    self.show(rows)
                    continue
                self.outbox.add(channel, rows)
                if channel in self.replies:
                    self.replies[channel](rows, step)
        self.outbox.flush()
        if self.mailbox.size:  # The program has sent rows to this member's own address.
            self.wake()
        self.askers.release()
        runs_callbacks = self.machine.listens and self._replica.runs_callbacks
        for tick in ticks:
            self.calls.resolve(tick)
            if runs_callbacks:
                self._run_callbacks(tick)

    def stop(self) -> None:
        """Stop both drivers. Input that the log has not decided by now may be lost."""
        if self.stopped:
            self._log_driver.stopped = True
        else:
            self.turn()
        self._log_driver.stop()
        self.stopped = True
        super().stop()
