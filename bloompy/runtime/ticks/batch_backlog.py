"""The `Backlog` of a node whose class sets `__batch__ = "all"`.

Such a node normally takes all waiting messages at once, so an overload would show as ever longer ticks, during which it answers nobody.
So it learns how long a message takes, and cuts a batch that would take too long.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import cached_property
from math import inf

from bloompy.engine.machine import Machine
from bloompy.program.batching import is_server
from bloompy.runtime.calls.outbox import Outbox
from bloompy.runtime.calls.overload_policy import BACKLOG_S, FEW_WAITING, LOOK_S
from bloompy.runtime.ticks.backlog import Backlog
from bloompy.runtime.ticks.input_barriers import InputBarriers
from bloompy.runtime.ticks.mailbox import Mailbox

_ASSUMED_MESSAGE_S = 0.001
"""Until it has timed a batch, a node assumes that a message takes this long, so that its first burst cannot silence it."""
_SHORTEST_TICKS = 8
"""A batch may always take this many times as long as a single message. Some rules cost the same in each tick, and need large batches."""


class BatchPace:
    """What a node has learned about the duration of its ticks. This outlasts each backlog.

    Attributes:
        single_s: how long the latest tick for a single message took.
        message_s: the time for each message in the latest tick with several.
    """

    def __init__(self, machine: Machine) -> None:
        self._machine = machine
        self.single_s = 0.0
        self.message_s = _ASSUMED_MESSAGE_S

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
        """Learn from a tick."""
        if messages == 1:
            self.single_s = elapsed_s
        elif messages:
            self.message_s = elapsed_s / messages

    def messages_in(self, seconds: float) -> float:
        """Return how many messages a tick can take in about this time."""
        return max(seconds, _SHORTEST_TICKS * self.single_s) / max(self.message_s, 1e-9)


class BatchBacklog(Backlog):
    """Gives each tick about `LOOK_S` of work during an overload. It has the arguments of `Backlog`, and the `pace` of its node."""

    def __init__(
        self, machine: Machine, mailbox: Mailbox, outbox: Outbox, barriers: InputBarriers, work_time: Callable[[], float], pace: BatchPace
    ) -> None:
        super().__init__(machine, mailbox, outbox, barriers, work_time)
        self._pace = pace
        self._fed_at = 0.0
        self._taken_before = mailbox.taken

    def feed(self) -> None:
        """Learn from the previous tick, notice an overload, and during one, move the next batch to the mailbox."""
        now = self._work_time()
        mailbox = self._mailbox
        self._pace.note_tick(mailbox.taken - self._taken_before, abs(now - self._fed_at))  # The clock may have been set back.
        if self.size:
            if abs(now - self._looked_at) >= LOOK_S:
                self._look(now)
            # The node's messages to itself may fill the batch, but must not starve the other senders.
            self._give_turns(max(int(self._pace.messages_in(LOOK_S)), mailbox.size, 2))
        elif mailbox.size > max(FEW_WAITING, self._pace.messages_in(BACKLOG_S)) and self._pace.may_cut:
            self._take_over(now, self._machine.clock())
            self._give_turns(1)  # This measures `single_s`.
        else:
            self._machine.timetable.input_waits_since = inf
            self.is_over = mailbox.size <= FEW_WAITING
        self._taken_before = mailbox.taken
        self._fed_at = self._work_time()
