"""`Durability`: writes the ticks of a driver to its store, so that nothing is sent before it is durable.

A crash loses every tick that was not fsynced, but it cannot take back a message. Suppose that a Paxos acceptor sent its promise first,
and crashed before the fsync. After the restart it would have forgotten the promise, and could break it while the proposer relies on it.
So messages wait for the fsync. So do readers in other threads: `Machine.lock` keeps them out until the fsync is done.

Several ticks share one fsync (group commit: DeWitt et al., "Implementation techniques for main memory database systems", SIGMOD 1984,
section 5.2). Messages from the node to itself need not wait for that fsync. The store keeps changes in tick order,
so a crash that loses the sending tick also loses the receiving tick.

A program can ask for two exceptions:

- A channel can be declared as early. Its rows leave before their own tick is durable, so that the receivers can work during the fsync.
  They never leave while an earlier tick still needs its fsync. Otherwise a leader could propose in a ballot, crash, and forget
  that it had begun this ballot.
- A tick needs no fsync if all durable tables that it changes are declared as delayed. Its changes wait in the store, in tick order, until
  the next fsync, but for at most `Limits.delay_s`.

A full disk puts the node into one of two states:

- Backing off: the disk is full, and the store has rejected a tick, which was rolled back. The node tries its input again after a moment
  (`Backoff`). A tick with nothing but messages needs no backoff, because `StoreMaintenance` keeps those aside until there is room.
- Stalled: the store noticed the full disk only during the fsync, when the ticks could no longer be rolled back (`stall_error`).
  The node neither ticks nor sends, and reads of its tables fail. It retries the fsync after each backoff, until the fsync succeeds.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Protocol

from bloompy.base.limits import Limits
from bloompy.engine.machine import Machine
from bloompy.engine.one_input_machine import OneInputMachine
from bloompy.engine.rows.tick_types import DurableChanges, Expiry, PlainRow, TickBatch
from bloompy.errors import StoreError
from bloompy.runtime.counters import Counters
from bloompy.runtime.interfaces import Clock, Store, StoreFull, TendedStore
from bloompy.runtime.recording.recorder import Recorder
from bloompy.runtime.ticks.batch_bisection import Bisection, InputUnit, split_into_units
from bloompy.runtime.ticks.driver_timers import Backoff, DelayedSync
from bloompy.runtime.ticks.erasure_and_full_disk import StoreMaintenance
from bloompy.runtime.ticks.tick_results import TickResults

MAX_DELAYED_ROWS = 2_000
"""More changes of delayed tables than this get their fsync at once, because the store would pause the node for all of them together."""


class _Writer(Protocol):
    """What `Durability` needs of a `Driver`, which describes each part."""

    machine: Machine
    results: TickResults
    counters: Counters
    recorder: Recorder | None
    stopped: bool
    times_ticks: bool

    def wake(self) -> None: ...
    def requeue(self, messages: list[tuple[str, PlainRow]]) -> None: ...
    def run_guarded(self, work: Callable[[], None]) -> None: ...


class Durability:
    """Knows which ticks still need an fsync, and what to do when the disk is full. Without a store, no tick ever needs one.

    Attributes:
        needs_sync: whether the results of the ticks so far must wait for an fsync.
        tick_wrote: whether the latest tick has changed a durable table. The driver clears this before each tick with new input.
        tick_needs_sync: the same for the durable tables that are not delayed.
        delayed_sync: the timer for the fsync of delayed tables.
        maintenance: erases deleted rows, and keeps the input of rejected ticks. None if the store does not support that.
        backoff: the pause after a failed write.
        stall_error: why the fsync failed, while the node is stalled.
        unstored_error: why the rows that a caller has staged could not be stored yet.
    """

    def __init__(self, driver: _Writer, store: Store | None, clock: Clock, limits: Limits) -> None:
        self._driver = driver
        self._machine = driver.machine
        self._results = driver.results
        self._clock = clock
        self._limits = limits
        collections = driver.machine.program.collections
        self._undelayed_tables = frozenset(collection.name for collection in collections if collection.durable and not collection.delayed)
        self.store = store
        self.needs_sync = False
        self.tick_wrote = False
        self.tick_needs_sync = False
        self.delayed_sync = DelayedSync(driver, clock, partial(driver.run_guarded, self._sync_delayed), limits.delay_s)
        self.backoff = Backoff(driver, clock, self._backoff_over)
        self.stall_error: StoreFull | None = None
        self.unstored_error: StoreFull | None = None
        self.maintenance: StoreMaintenance | None = None
        # `isinstance` with a protocol is slow, and a simulation starts thousands of nodes. So `hasattr` rules out their stores first.
        if hasattr(store, "upkeep") and isinstance(store, TendedStore):
            self.maintain(store)

    def write(self, change: DurableChanges) -> None:
        """Write the durable changes of a tick to the store, without fsync. The machine calls this, and rolls the tick back if it raises."""
        if change.empty:
            return
        assert self.store is not None
        try:
            if self._results.follower is None:
                self.store.write(change)
            else:
                self._results.follower.write_with(change, self.store.write)
        except OSError as error:  # A user's own store may let this through. Only a StoreError keeps the driver from blaming the input.
            raise StoreError(f"the store cannot be written: {error}") from error
        self.tick_wrote = True
        if self._undelayed_tables.isdisjoint(change.upserted) and self._undelayed_tables.isdisjoint(change.deleted):
            self.delayed_sync.schedule()
            # Only a real store has work for each row. In a simulation, another fsync would change the runs of saved seeds.
            if self._driver.times_ticks:
                self.delayed_sync.rows += sum(map(len, (*change.upserted.values(), *change.deleted.values())))
                self.needs_sync |= self.delayed_sync.rows > MAX_DELAYED_ROWS
        else:
            self.needs_sync = self.tick_needs_sync = True

    def _sync_delayed(self) -> None:
        """Fsync now if changes of delayed tables are waiting, unless the driver is stalled."""
        if self.delayed_sync.since is not None and self.stall_error is None:
            # With the lock, a reader runs entirely before or after the fsync. After a failed fsync, its read raises.
            with self._machine.lock:
                self.synchronise()

    def synchronise(self) -> None:
        """Fsync the store, so that all ticks so far are durable.

        If the disk is full, the driver stalls and this method returns normally. Any other error is raised, and ends the node.
        """
        assert self.store is not None
        counters = self._driver.counters
        start = counters.clock()
        try:
            self.store.sync()
        except BaseException as error:
            if isinstance(error, StoreFull) and self.maintenance is not None:
                self._begin_stall(error, self.maintenance, counters.clock() - start)
                return
            # We cannot tell which ticks have reached the disk. So none of them is released, and all later reads fail.
            self._results.ticks.clear()
            self._machine.evaluator_slot.lose(error)
            raise
        if self._driver.recorder is not None:
            self._driver.recorder.synced(start)
        counters.syncs += 1
        if self._driver.times_ticks:
            counters.sync_s += counters.clock() - start
        self.needs_sync = False
        self.delayed_sync.since = None
        self.delayed_sync.rows = 0
        if self.maintenance is not None:
            self.maintenance.synced()

    def finish(self) -> None:
        """Fsync the last changes. Raise StoreFull if changes are lost because the disk is still full."""
        self._sync_delayed()
        if error := self.stall_error or self.unstored_error:
            raise error

    def stop(self) -> None:
        """Cancel all timers."""
        self.delayed_sync.cancel()
        self.backoff.cancel()
        if self.maintenance is not None:
            self.maintenance.stop()

    # -- store maintenance, and a full disk

    def maintain(self, store: TendedStore) -> None:
        """Run the maintenance steps of a store from now on, and survive its shortages."""
        self.maintenance = StoreMaintenance(store, self._machine, self._clock, self._limits, self._maintain_store, self._driver.requeue)

    def admits(self, frame: bytes) -> bool:
        """Count a frame that arrives while the disk is full, and return whether to keep it.

        A stalled node takes nothing from its mailbox. So it drops frames beyond a limit, or the mailbox would grow for as long as the
        disk is full.
        """
        if self.maintenance is None or not self.maintenance.shortage:
            return True
        return self.maintenance.count_frame(frame) or self.stall_error is None

    def _maintain_store(self) -> None:
        """Run one step of the store's maintenance. An error in it ends the node."""
        if not self._driver.stopped:
            self._driver.run_guarded(self._run_maintenance_step)

    def _run_maintenance_step(self) -> None:
        assert self.maintenance is not None
        # A maintenance step may only run when all writes are durable.
        self._sync_delayed()
        if self.stall_error is None:
            self.maintenance.step()

    def postpone(self, batch: TickBatch, error: StoreFull, part_of: Bisection | None) -> None:
        """Keep the input of a tick that the store has rejected for lack of space, and back off if that input would come next again.

        The search `part_of` keeps the input if it is a part of a failed batch. Raise if the store cannot recover.
        """
        if self.maintenance is None:
            raise error
        kinds = {self._machine.program.by_name[name].kind for name in (*batch.events, *batch.changes)}
        if part_of is not None:
            self.backoff.begin(0.0)  # `batch.now` is the time of the original batch, so we cannot tell how long this attempt took.
        elif kinds != {"channel"}:
            self.backoff.begin(self._clock.now() - batch.now)
        self.maintenance.synced()
        if part_of is not None:
            part_of.put_back(batch)
        else:
            self.maintenance.put_off(batch)
        self.unstored_error = error if any(map(self._is_staged, split_into_units(batch))) else None

    def _is_staged(self, unit: InputUnit) -> bool:
        """Return whether a caller has staged this unit of a rejected tick, and expects it to be stored."""
        if unit.change is not None:
            return not isinstance(unit.change, Expiry)
        # If inputs share a tick, we cannot tell whether this one needs the disk at all.
        declared = self._machine.program.by_name[unit.collection]
        return isinstance(self._machine, OneInputMachine) and declared.kind == "input" and not declared.of

    def _begin_stall(self, error: StoreFull, maintenance: StoreMaintenance, attempt_s: float) -> None:
        """Stall after an fsync that found the disk full: make reads fail, and back off. The fsync took `attempt_s` seconds."""
        self.stall_error = error
        self._machine.evaluator_slot.withhold(error)
        self.backoff.begin(attempt_s)
        maintenance.synced()

    def _backoff_over(self) -> None:
        """Go on after a backoff. If the driver is stalled, retry the fsync."""
        if self.stall_error is not None and not self._driver.stopped:
            self._driver.run_guarded(self._retry_sync)
        self._driver.wake()

    def _retry_sync(self) -> None:
        """Retry the fsync, and release the waiting ticks if it succeeds. If the disk is still full, the driver stalls again."""
        # Under the lock, no reader sees the rows between `show_again` and the end of the fsync.
        with self._machine.lock:
            self.stall_error = None
            self._machine.evaluator_slot.show_again()
            self.synchronise()
        if self.stall_error is None:
            self._results.release()
            self._maintain_store()
