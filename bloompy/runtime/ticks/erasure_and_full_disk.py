"""Maintains the store between ticks: it erases deleted rows, and handles a full disk.

A shortage is a period in which the store has no free disk space. The store then rejects ticks, which are rolled back.
The messages of a rejected tick wait here until the shortage ends. Later messages may overtake the waiting ones, because a later message
might delete rows, which frees space. All other input must keep its order, so it is staged again at once, and retried after the driver's
backoff. If each input has a tick of its own, messages and timers overtake it meanwhile. A caller's delete can't overtake that caller's
earlier inputs, whose rules may need the rows, so those inputs borrow from the store's reserve once a delete waits behind them.
"""

from __future__ import annotations

import logging
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from math import inf

from bloompy.base.heap_trim import trim_heap
from bloompy.base.limits import Limits
from bloompy.engine.machine import Machine
from bloompy.engine.one_input_machine import MAX_FOLLOW_UPS, OneInputMachine
from bloompy.engine.rows.tick_types import Expiry, KeyChange, PlainRow, TickBatch
from bloompy.runtime.interfaces import ERASE_S, Clock, TendedStore, Timer
from bloompy.runtime.ticks.batch_bisection import dead_letter_changes, split_into_units
from bloompy.schema import Key

_LOG = logging.getLogger("bloompy.node")

SHORTAGE = "store_shortage"
"""The name of an optional input, in a program or in one of its modules, that reports shortages.

The input gets the row (True,) when a shortage begins, and (False,) when it ends. A program with this input is expected to limit its
own writes during a shortage. In return, all its ticks may use the store's reserve of disk space.
"""

_REMIND_S = 60.0
"""During a shortage, the error is logged again after this many seconds."""


class StoreMaintenance:
    """Schedules the maintenance steps of a store, tracks its shortages, and keeps the input of rejected ticks.

    The driver calls `started` after the first tick, `synced` after each fsync or rejected write, and `stop` at the end.

    Args:
        store, machine, clock, limits: the same objects that the driver uses.
        attempt: called when a maintenance step is due. It must make all writes durable, and then call `step`.
        resume: called with the waiting (channel, row) messages when a shortage begins or ends. It must schedule a turn.

    Attributes:
        shortage: what the store lacked when it was last checked; "" if it had room.
        notices: for each `SHORTAGE` input, the row that the next tick must get. The driver takes the rows and empties the dict.
    """

    def __init__(
        self,
        store: TendedStore,
        machine: Machine,
        clock: Clock,
        limits: Limits,
        attempt: Callable[[], None],
        resume: Callable[[list[tuple[str, PlainRow]]], None],
    ) -> None:
        self._store = store
        self._machine = machine
        self._clock = clock
        self._limits = limits
        self._on_step_due = attempt
        self._resume = resume
        collections = machine.program.collections
        self._shortage_inputs = [
            collection.name for collection in collections if collection.kind == "input" and collection.name.rpartition(".")[2] == SHORTAGE
        ]
        self._channels = {collection.name for collection in collections if collection.kind == "channel"}
        self._timer: Timer | None = None
        self._logged_at = 0.0  # when the shortage was last logged
        self._waiting: deque[tuple[float, str, PlainRow]] = deque()  # (time, channel, row) for each message of a rejected tick
        self._received_bytes = 0  # bytes received since the oldest waiting message, or since the shortage began
        self._delete_at = 0.0  # the latest result of `first_delete`
        self.shortage = ""
        self.notices: dict[str, list[PlainRow]] = {}
        # The first tick may always use the store's reserve: a node must be able to start before anybody can delete rows.
        store.thrifty = True

    def started(self) -> None:
        """Note that the first tick has committed. From now on, only a program with a `SHORTAGE` input may use the reserve freely."""
        self._store.thrifty = bool(self._shortage_inputs)

    def synced(self) -> None:
        """Check the store after an fsync or a rejected write, and schedule the next maintenance step."""
        if self._store.shortage != self.shortage:
            self._check_shortage()
            self._schedule_step(0.0)
        elif self._timer is None:
            self._schedule_step(ERASE_S)

    def step(self) -> None:
        """Run one maintenance step of the store, and schedule the next one."""
        wait_s = self._store.upkeep()
        self._schedule_step(wait_s)
        self._check_shortage()
        # After the last step of a round, the store has dropped the deleted rows. Their memory can go back to the operating system.
        if wait_s is None or wait_s >= ERASE_S:
            trim_heap()

    def stop(self) -> None:
        """Cancel the next maintenance step."""
        self._schedule_step(None)

    def _schedule_step(self, wait_s: float | None) -> None:
        """Schedule the next step in `wait_s` seconds, in place of any earlier plan. With None, schedule no step."""
        if self._timer is not None:
            self._timer.cancel()
        self._timer = None if wait_s is None else self._clock.call_at(self._clock.now() + wait_s, self._timer_over)

    def _timer_over(self) -> None:
        self._timer = None
        self._on_step_due()

    # -- shortages

    def _check_shortage(self) -> None:
        """Read and log the store's shortage. If it has begun or ended, notify the program and retry the waiting messages."""
        previous_shortage = self.shortage
        now = self._clock.now()
        me = self._machine.me
        self.shortage = self._store.shortage
        logged_recently = previous_shortage and 0 <= now - self._logged_at < _REMIND_S
        if self.shortage and not logged_recently:
            # Unlike `shortage`, which `/health` shows to anybody, the log may name the file.
            details = f" ({details})" if (details := getattr(self._store, "shortage_details", "")) else ""
            _LOG.error("node %s cannot store new data: %s%s. It stays up, and continues when there is room", me, self.shortage, details)
            self._logged_at = now
        if bool(previous_shortage) == bool(self.shortage):
            return
        self._prepare_notices()
        if not self.shortage:
            _LOG.warning("node %s has room for its store again", me)
        self._drop_old_messages(now)
        waiting, self._waiting = self._waiting, deque()
        self._received_bytes = 0
        self._resume([(channel, row) for _, channel, row in waiting])

    def _prepare_notices(self) -> None:
        """Prepare the rows that tell the program whether there is a shortage now."""
        self.notices = {name: [(bool(self.shortage),)] for name in self._shortage_inputs}

    def count_frame(self, frame: bytes) -> bool:
        """Count the bytes of a frame that arrived during a shortage. Return False if too many have arrived to keep its messages."""
        self._received_bytes += len(frame)
        return self._received_bytes <= self._limits.frame_bytes

    def reserve_for(self, batch: TickBatch) -> AbstractContextManager[None] | None:
        """Return a context in which a rejected tick should run again with the store's reserve, or None if it must wait for room."""
        machine = self._machine
        if not isinstance(machine, OneInputMachine) or self._store.thrifty:
            return None
        # No input may overtake a follow-up tick, so it would otherwise block even the deletes.
        if batch.empty and 0 < machine.follow_ups < MAX_FOLLOW_UPS:
            return self._setting("thrifty")
        # A user's own store may be unable to lend, and if the flag is set, the tick has just tried that.
        if not getattr(self._store, "lends_reserve", True) and self._precedes_delete(machine, batch):
            return self._setting("lends_reserve")
        return None

    def _precedes_delete(self, machine: OneInputMachine, batch: TickBatch) -> bool:
        """Return whether a batch comes from a caller, and holds up a delete."""
        if any(machine.program.by_name[name].kind != "input" for name in batch.events):
            return False
        if machine.taken >= self._delete_at:  # Otherwise each of many inputs would search the queue for the same delete.
            if (position := machine.first_delete()) == inf:
                return False
            self._delete_at = position
        return True

    @contextmanager
    def _setting(self, flag: str) -> Iterator[None]:
        """Set a flag of the store during a `with` block."""
        setattr(self._store, flag, True)
        try:
            yield
        finally:
            setattr(self._store, flag, False)

    def put_off(self, batch: TickBatch) -> None:
        """Keep the input of a tick that the store has rejected. Messages wait for room; all other input is staged again."""
        self._drop_old_messages(batch.now)
        changes: dict[str, dict[Key, KeyChange]] = dead_letter_changes(batch)
        events: dict[str, list[PlainRow]] = {}
        for unit in split_into_units(batch):
            if isinstance(unit.change, Expiry):
                # Drop the first operation, which is the expiry itself. The row is still due, so the next tick expires it again.
                changes.setdefault(unit.collection, {})[unit.key] = KeyChange(unit.change.operations[1:])
            elif unit.change is not None:
                changes.setdefault(unit.collection, {})[unit.key] = unit.change
            elif unit.collection in self._shortage_inputs:
                # An old notice may be out of date, so it is replaced by a current one.
                self._prepare_notices()
            elif unit.collection not in self._channels:
                events.setdefault(unit.collection, []).append(unit.row)
            elif self._received_bytes <= self._limits.frame_bytes and len(self._waiting) < self._limits.mailbox_rows:
                self._waiting.append((batch.now, unit.collection, unit.row))
        event_tuples = {name: tuple(rows) for name, rows in events.items()}
        self._machine.put_back(TickBatch(batch.step, batch.now, changes=changes, events=event_tuples))

    def _drop_old_messages(self, now: float) -> None:
        """Drop messages that have waited longer than `Limits.reach_s`, as a transport would. Programs must expect lost messages anyway."""
        while self._waiting and not 0 <= now - self._waiting[0][0] <= self._limits.reach_s:
            self._waiting.popleft()
        if not self._waiting:
            self._received_bytes = 0
