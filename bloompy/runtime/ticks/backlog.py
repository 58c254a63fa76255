"""The server's side of `calls/overload_policy.py` at a node that runs a user's program.

Normally, all messages wait in the mailbox in the order of their arrival. If that takes too long, the messages of other nodes move
here, and return to the mailbox a few at a time. So their senders take turns, and timers, inserts and the node's messages to itself pass
them. The messages of one sender keep their order, so to the rules this looks like a network in which some links are slow.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections import OrderedDict, deque
from collections.abc import Callable, Iterable
from functools import cache, partial
from itertools import count
from math import inf
from typing import NamedTuple

from attrs import Factory, define

from bloompy.engine.machine import Machine
from bloompy.engine.one_input_machine import OneInputMachine
from bloompy.runtime.calls.busy_notices import BusyNotice, Withdrawal
from bloompy.runtime.calls.outbox import Outbox
from bloompy.runtime.calls.overload_policy import BACKLOG_S, FEW_REQUESTS, FEW_WAITING, LOOK_S
from bloompy.runtime.calls.row_digests import digests_of
from bloompy.runtime.groups.call_channels import UNSENT
from bloompy.runtime.ticks.input_barriers import MAX_WAITING_BARRIERS, InputBarriers
from bloompy.runtime.ticks.mailbox import Chunk, Mailbox
from bloompy.runtime.transports.addresses import address_of_peer
from bloompy.schema import PlainRow


class _Message(NamedTuple):
    """A waiting message. Later messages have greater numbers."""

    channel: str
    row: PlainRow
    size_bytes: int
    number: int
    arrived_at: float


@define
class _Lane:
    """The messages of one sender.

    Attributes:
        sender: its address.
        withdrawn: the requests that the sender has withdrawn, each with the number that a message would have got at that time.
    """

    sender: str
    messages: deque[_Message] = Factory(deque)
    withdrawn: OrderedDict[Withdrawal, int] = Factory(OrderedDict)


class Backlog(ABC):
    """Holds the messages of an overloaded node.

    Create it when more than `FEW_WAITING` messages wait, and call `feed` before each tick until it `is_over`.

    Args:
        machine, mailbox, outbox, barriers: those of the driver.
        work_time: as in `Driver`.

    Attributes:
        size, size_bytes: as in `Mailbox`. Unless they are 0, the driver must `put` the messages of other nodes here.
        is_over: whether the node has caught up.
        is_commit_due: is set every `LOOK_S` under overload. The driver then ends its group commit, to send replies and to read.
    """

    def __init__(self, machine: Machine, mailbox: Mailbox, outbox: Outbox, barriers: InputBarriers, work_time: Callable[[], float]) -> None:
        self.size = 0
        self.size_bytes = 0
        self.is_over = False
        self.is_commit_due = False
        self._machine = machine
        self._mailbox = mailbox
        self._outbox = outbox
        self._barriers = barriers
        self._work_time = work_time
        self._lanes: OrderedDict[str, _Lane] = OrderedDict()  # by the address of the sender, in the order of their turns
        self._numbers = count()
        self._held_barriers: deque[tuple[int, Callable[[], None]]] = deque()  # each with a number, as if it were a message
        self._looked_at = 0.0
        self._has_replies = cache(partial(_has_replies, machine))

    def __bool__(self) -> bool:
        return bool(self.size)

    def put(self, channel: str, rows: list[PlainRow], size_bytes: int, peer: str) -> None:
        """Add messages that have just arrived, as `Mailbox.put` does."""
        self._add(peer, channel, rows, size_bytes, self._machine.clock())

    def _add(self, peer: str, channel: str, rows: list[PlainRow], size_bytes: int, arrived_at: float) -> None:
        if rows:
            row_bytes = size_bytes // len(rows)
            self._lane_of(peer).messages += [_Message(channel, row, row_bytes, next(self._numbers), arrived_at) for row in rows]
            self.size += len(rows)
            self.size_bytes += len(rows) * row_bytes

    def _put_back(self, chunks: list[Chunk], arrived_at: float) -> None:
        """Let messages wait again, ahead of all others of their senders, and of all barriers."""
        for channel, rows, size_bytes, peer in reversed(chunks):
            if rows:
                row_bytes = size_bytes // len(rows)
                self._lane_of(peer).messages.extendleft(_Message(channel, row, row_bytes, -1, arrived_at) for row in reversed(rows))
                self.size += len(rows)
                self.size_bytes += len(rows) * row_bytes

    def _lane_of(self, peer: str) -> _Lane:
        sender = address_of_peer(peer)
        return self._lanes.setdefault(sender, _Lane(sender))

    def add_barrier(self, callback: Callable[[], None]) -> None:
        """Do the work of `InputBarriers.add` while messages wait here."""
        if len(self._held_barriers) < MAX_WAITING_BARRIERS:
            self._held_barriers.append((next(self._numbers), callback))

    def take_withdrawals(self, peer: str, withdrawals: Iterable[Withdrawal]) -> None:
        """Take note of the requests that a sender withdraws. Each is dropped when its turn comes."""
        if (lane := self._lanes.get(address_of_peer(peer))) is not None:
            for channel, digests, _ in withdrawals:
                lane.withdrawn[Withdrawal(channel, tuple(sorted(digests)))] = next(self._numbers)
            # The oldest are about requests that had already run.
            while len(lane.withdrawn) > len(lane.messages):
                lane.withdrawn.popitem(last=False)

    @abstractmethod
    def feed(self) -> None:
        """Notice an overload, and during one, move the messages for the next ticks to the mailbox."""

    def _take_over(self, now: float, waiting_since: float) -> None:
        """Move the messages of other nodes out of the mailbox."""
        # We don't know when each of them arrived, and an earlier time only makes expiries wait longer.
        arrived_at = min(waiting_since, self._machine.timetable.input_waits_since)
        for channel, rows, size_bytes, peer in self._mailbox.remove_received():
            self._add(peer, channel, rows, size_bytes, arrived_at)
        for callback in self._barriers.remove_all():
            self.add_barrier(callback)
        self._look(now)

    def _look(self, now: float) -> None:
        """Let through the expiries and barriers that no message here precedes, and tell the callers that this node is busy."""
        self._looked_at = now
        self.is_commit_due = True
        if self._lanes:
            oldest = min((lane.messages[0] for lane in self._lanes.values()), key=lambda message: (message.number, message.arrived_at))
            self._machine.timetable.input_waits_since = oldest.arrived_at
            self._release_barriers(oldest.number)
        notice = BusyNotice(self._outbox.me, "", None, ())
        for sender, lane in self._lanes.items():
            # A sender that gets no replies may not even be reachable.
            if len(lane.messages) > FEW_REQUESTS and self._has_replies(lane.messages[-1].channel) and self._outbox.may_notify(sender):
                self._outbox.forward(sender, UNSENT, [notice.as_row(sender)])

    def _release_barriers(self, until: float) -> None:
        while self._held_barriers and self._held_barriers[0][0] < until:
            _, callback = self._held_barriers.popleft()
            self._barriers.add(callback)

    def _give_turns(self, turns: int) -> None:
        """Move messages to the mailbox, for which the senders take turns."""
        while turns and self._lanes:
            sender, lane = self._lanes.popitem(last=False)
            fed = self._feed_turn(lane)
            turns -= bool(fed)
            if lane.messages:
                self._lanes[sender] = lane
                # A withdrawn request doesn't use up its sender's turn.
                self._lanes.move_to_end(sender, last=bool(fed))
        if not self._lanes:
            self._release_barriers(inf)

    def _feed_turn(self, lane: _Lane) -> int:
        """Move the messages of one turn to the mailbox, and return their number."""
        return self._feed_next(lane)

    def _feed_next(self, lane: _Lane) -> int:
        """Move the oldest message of a lane to the mailbox, unless it is withdrawn. Return the number of moved messages."""
        message = lane.messages.popleft()
        self.size -= 1
        self.size_bytes -= message.size_bytes
        if lane.withdrawn:
            digests = digests_of(self._machine.program.schemas[message.channel], message.row, max_length=inf)
            # An equal row that arrived after the withdrawal is a retry, and must run.
            if lane.withdrawn.pop(Withdrawal(message.channel, tuple(sorted(digests))), -1) > message.number:
                return 0
        self._mailbox.put(message.channel, [message.row], message.size_bytes, lane.sender)
        return 1

    def close(self) -> None:
        """Move all messages back to the mailbox. The driver does this before it stops."""
        self._give_turns(self.size)


class OneInputBacklog(Backlog):
    """The backlog of a node that runs a tick for each message. `tick_rows` is the most that may share one."""

    _machine: OneInputMachine

    def __init__(
        self,
        machine: OneInputMachine,
        mailbox: Mailbox,
        outbox: Outbox,
        barriers: InputBarriers,
        work_time: Callable[[], float],
        tick_rows: int,
    ) -> None:
        super().__init__(machine, mailbox, outbox, barriers, work_time)
        self._tick_rows = tick_rows
        self._watched_until = 0  # the value of `Mailbox.taken` when ticks have read the messages that we are watching

    def feed(self) -> None:
        """Notice an overload, and during one, move the next messages to the mailbox once the previous ones have had their ticks."""
        now = self._work_time()
        machine = self._machine
        elapsed_s = abs(now - self._looked_at)  # The clock may have been set back.
        is_caught_up = self._mailbox.taken >= self._watched_until
        if self.size:
            if is_caught_up:
                if elapsed_s >= LOOK_S:
                    self._look(now)
                self._feed_in_turn()
        elif is_caught_up:
            machine.timetable.input_waits_since = inf
            self.is_over = self._mailbox.size <= FEW_WAITING
            self._watched_until = self._mailbox.taken + self._mailbox.size
            self._looked_at = now
        # If most of the waiting input is inserts, the messages stay where `InsertBursts` can let some of them pass.
        elif elapsed_s >= BACKLOG_S and self._mailbox.size > max(FEW_WAITING, machine.waiting_count // 2):
            machine.note_messages(self._mailbox.size)
            waiting_since = min(machine.clock(), machine.queue_waits_since)
            machine.keep_places(self._mailbox.are_own())
            self._take_over(now, waiting_since)
            self._feed_in_turn()

    def _feed_in_turn(self) -> None:
        """Give one sender a turn. If the node has much input of its own, give as many turns, so that neither side starves the other."""
        self._give_turns(max(self._machine.waiting_count, 1))
        self._watched_until = self._mailbox.taken + self._mailbox.size

    def _feed_turn(self, lane: _Lane) -> int:
        # Messages that may share a tick cost little more than one.
        groups = self._machine.rules.sharing_groups
        group = groups.get(lane.messages[0].channel)
        fed = self._feed_next(lane)
        while group is not None and lane.messages and groups.get(lane.messages[0].channel) == group and fed < self._tick_rows:
            fed += self._feed_next(lane)
        return fed

    def close(self) -> None:
        """Move all messages back to the mailbox, and give them their places in the queue."""
        super().close()
        self._machine.note_messages(self._mailbox.size)


def _has_replies(machine: Machine, channel: str) -> bool:
    """Return whether the rules send a message to an address that they find in the rows of a channel."""
    from bloompy.language.analysis.reply_addresses import reply_address_columns  # imported late, because few nodes are ever overloaded

    return bool(reply_address_columns(machine.program, channel))
