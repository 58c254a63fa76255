"""The `Backlog` of a node whose class sets `__batch__ = "all"`.

Such a node normally takes all waiting messages at once, so an overload would show as ever longer ticks, during which it answers nobody.
So it learns how long a message takes, and cuts a batch that would take too long.

A batch that fails takes many times as long, because its halves run again (`batch_bisection.py`). So the node interrupts a long search,
lets the remaining messages wait like all others, and keeps its batches small for as long as they fail.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from functools import cached_property
from math import inf

from bloompy.engine.machine import Machine
from bloompy.program.batching import is_server
from bloompy.runtime.calls.outbox import Outbox
from bloompy.runtime.calls.overload_policy import BACKLOG_S, FEW_WAITING, LOOK_S
from bloompy.runtime.ticks.backlog import Backlog
from bloompy.runtime.ticks.batch_bisection import Bisection
from bloompy.runtime.ticks.input_barriers import InputBarriers
from bloompy.runtime.ticks.mailbox import Chunk, Mailbox
from bloompy.schema import PlainRow

_ASSUMED_MESSAGE_S = 0.001
"""Until it has timed a batch, a node assumes that a message takes this long, so that its first burst cannot silence it."""
_SHORTEST_TICKS = 8
"""A batch may always take this many times as long as a single message. Some rules cost the same in each tick, and need large batches."""
_FAILURE_MEMORY = 0.75
"""Each batch that succeeds leaves this share of the cost of the last failure. So a few lucky ones don't make the next batch large."""


class BatchPace:
    """What a node has learned about the duration of its ticks. This outlasts each backlog.

    Attributes:
        single_s: how long the latest tick for a single message took.
        message_s: the time for each message in the latest tick with several.
        failure_s: the time for each message in the latest batch that failed. It fades with each batch that succeeds.
        few_waiting: so many waiting messages are no overload. Only failures make this less than `FEW_WAITING`.
    """

    def __init__(self, machine: Machine) -> None:
        self._machine = machine
        self.single_s = 0.0
        self.message_s = _ASSUMED_MESSAGE_S
        self.failure_s = 0.0
        self.few_waiting = FEW_WAITING

    @cached_property
    def is_users(self) -> bool:
        """Whether the node runs a user's program. Our servers have `request_queue.py` and other limits instead of a backlog."""
        return self._machine.program_class is not None and not is_server(self._machine.program_class)

    @cached_property
    def may_cut(self) -> bool:
        """Whether the batches may be cut, which they may not if a rule needs two inputs in one tick."""
        from bloompy.language.analysis.single_inputs import joins_of_inputs  # imported late, because few nodes are ever overloaded

        return not any(joins_of_inputs(self._machine.program, {}))

    def note_tick(self, messages: int, elapsed_s: float) -> None:
        """Learn from a tick that has succeeded."""
        if messages:
            self._set_failure_s(self.failure_s * _FAILURE_MEMORY)
        if messages == 1:
            self.single_s = elapsed_s
        elif messages:
            self.message_s = elapsed_s / messages

    def note_failure(self, messages: int, elapsed_s: float) -> None:
        """Learn from a batch that has failed, and from the search that has dealt with some of its messages."""
        self._set_failure_s(elapsed_s / max(messages, 1))

    def _set_failure_s(self, failure_s: float) -> None:
        self.failure_s = failure_s
        self.few_waiting = FEW_WAITING if failure_s * FEW_WAITING <= BACKLOG_S else max(int(BACKLOG_S / failure_s), 1)

    def at_least(self, seconds: float) -> float:
        """Return how long a batch may take: this time, or more if even the tick for a single message is slow."""
        return max(seconds, _SHORTEST_TICKS * self.single_s)

    def messages_in(self, seconds: float) -> float:
        """Return how many messages a tick can take in about this time."""
        return self.at_least(seconds) / max(self.message_s, self.failure_s, 1e-9)


class BatchBacklog(Backlog):
    """Gives each tick about `LOOK_S` of work during an overload. It has the arguments of `Backlog`, and the `pace` of its node."""

    def __init__(
        self, machine: Machine, mailbox: Mailbox, outbox: Outbox, barriers: InputBarriers, work_time: Callable[[], float], pace: BatchPace
    ) -> None:
        super().__init__(machine, mailbox, outbox, barriers, work_time)
        self._pace = pace
        self._fed_at = work_time()
        self._taken_before = mailbox.taken
        self._batch: list[Chunk] = []  # the messages of other nodes that were in the mailbox for the latest tick
        self._has_failed = False
        self._was_interrupted = False

    def feed(self) -> None:
        """Learn from the previous tick, notice an overload, and during one, move the next batch to the mailbox."""
        now = self._work_time()
        mailbox = self._mailbox
        learn = self._pace.note_failure if self._has_failed else self._pace.note_tick
        learn(mailbox.taken - self._taken_before, abs(now - self._fed_at))  # The clock may have been set back.
        if self.size:
            if abs(now - self._looked_at) >= LOOK_S:
                self._look(now)
            # The node's messages to itself may fill the batch, but must not starve the other senders.
            least = min(2, self._pace.few_waiting)  # It takes two messages to measure `message_s`.
            turns = max(int(self._pace.messages_in(LOOK_S)), mailbox.size, least)
            # The search in a single message is never interrupted, so the node makes progress however slow its ticks are.
            self._give_turns(1 if self._was_interrupted else turns)
        elif mailbox.size > max(self._pace.few_waiting, self._pace.messages_in(BACKLOG_S)) and self._pace.may_cut:
            self._take_over(now, self._machine.clock())
            self._give_turns(1)  # This measures `single_s`.
        else:
            self._machine.timetable.input_waits_since = inf
            self.is_over = mailbox.size <= self._pace.few_waiting
        self._taken_before = mailbox.taken
        self._batch = mailbox.received()
        self._has_failed = self._was_interrupted = False
        self._fed_at = self._work_time()

    def note_failure(self, messages: int) -> None:
        """Take note that a batch with this many messages has failed."""
        self._has_failed = True
        self._taken_before = self._mailbox.taken - messages

    def interrupt_if_long(self, bisection: Bisection) -> None:
        """If the search in a failed batch has taken too long, take back the messages of other nodes that it hasn't reached."""
        now = self._work_time()
        is_long = abs(now - self._fed_at) >= self._pace.at_least(BACKLOG_S)
        if not (is_long and sum(len(rows) for _, rows, _, _ in self._batch) > 1 and self._pace.may_cut):
            return
        waiting_since = min(bisection.parts[-1].now, self._machine.timetable.input_waits_since)
        unreached = _withdraw(bisection, self._batch)
        self._batch = []
        self._taken_before += sum(len(rows) for _, rows, _, _ in unreached)
        self._was_interrupted = True
        # What the mailbox has now came after the batch, but before all that waits here.
        self._put_back(unreached + self._mailbox.remove_received(), waiting_since)
        self._take_over(now, waiting_since)


def _withdraw(bisection: Bisection, batch: list[Chunk]) -> list[Chunk]:
    """Remove the messages of a batch from the parts that haven't run yet, and return them with their senders, in the order of arrival."""
    received = Counter((channel, id(row)) for channel, rows, _, _ in batch for row in rows)
    units = bisection.withdraw(lambda unit: unit.change is None and _remove(received, unit.collection, unit.row))
    withdrawn = Counter((unit.collection, id(unit.row)) for unit in units)
    chunks = []
    for channel, rows, size_bytes, peer in batch:
        if unreached := [row for row in rows if _remove(withdrawn, channel, row)]:
            chunks.append((channel, unreached, size_bytes * len(unreached) // len(rows), peer))
    return chunks


def _remove(messages: Counter[tuple[str, int]], channel: str, row: PlainRow) -> bool:
    """Remove one copy of a message from some, which are counted by channel and `id`. Return whether there was one."""
    messages[channel, id(row)] -= 1
    return messages[channel, id(row)] >= 0
