"""The pool of worker processes that runs the task attempts of a TaskTracker. The pool is plain Python, without Bloom rules.

The JobTracker's rules decide where an attempt runs and whether it is retried. The pool reports a failed attempt as an event,
never as an exception.

Each running attempt has its own process. An attempt without a free slot waits in a queue. A process runs attempts of one job,
one after another, until an attempt fails. To kill an attempt, the pool kills its process and that process's children.
One thread manages all processes in an event loop, so a slow process blocks neither the others nor the tracker.

When the pool reuses a process for a map, it also assigns that process the next queued maps of the job (see `attempt_start_permits`).
The process runs these maps without waiting for the pool. Before each map, it must read a ticket, which is a permit that the pool has
written to a pipe. To take unstarted maps back, the pool removes the unused tickets from the pipe. It does so when a slot is free, when an
assigned map is killed, and at each periodic check.

A session is a group of jobs, such as all jobs of one executor. The jobs of a session share processes, so a job can reuse the imports of the
previous job.
"""

from __future__ import annotations

import itertools
import queue
from collections import OrderedDict
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from math import inf
from pathlib import Path

from attrs import define, field, frozen
from msgspec.structs import replace

from bloompy.base import os_compat
from bloompy.base.stalls import judged_until
from bloompy.base.traceback_logger import traceback_logger
from bloompy.commands.serving.private_directories import private_directory
from bloompy.runtime.machine import current_machine
from bloompy_mr.credentials import ClusterSecret
from bloompy_mr.io.file_systems import FS_SCHEME
from bloompy_mr.io.resource_error_context import memory_notes
from bloompy_mr.tracker.attempt_events import AttemptEvent, EventBuffer
from bloompy_mr.tracker.child_workers import ChildWorkerLauncher
from bloompy_mr.tracker.crash_reports import breadcrumb_path
from bloompy_mr.tracker.fork_server_launcher import ForkServerProcess
from bloompy_mr.tracker.pool_thread import PoolThread
from bloompy_mr.tracker.process_handles import ForkServerClient, TaskWorkerProcess, WorkerLauncher
from bloompy_mr.tracker.tasklogs import Key, TaskLogStore, log_tail_text
from bloompy_mr.worker import tracker_protocol
from bloompy_mr.worker.attempt_start_permits import MOST, TicketPipe

_log = traceback_logger(__name__)
CHECK_S = 0.1
"""The time between two checks for dead and unresponsive workers."""
WEIGH_S = 1.0
"""The time between two checks of the workers' memory use."""
SESSION_IDLE_S = 10.0
"""A session's worker is killed after it has been idle for this long."""
CLOSE_TIMEOUT_S = 5.0
KINDS = ("map", "reduce", "commit")
_MODULE_GROUP_MARKERS = {
    tracker_protocol.RULES: b"bloompy_mr.flows.work",
    tracker_protocol.FILES: FS_SCHEME.encode(),
    tracker_protocol.CALLS: b"bloompy_mr.executor.call_task",
    tracker_protocol.STREAMING: b"bloompy_mr.streaming.map_reduce_tasks",
    tracker_protocol.MRJOB: b"bloompy_mr.mrjob.python_stage",
}
"""A marker for each group of modules that the fork server can preload.

If a job's code or settings contain the marker, the job's workers need that group.
"""


@frozen
class Limits:
    """Resource limits for worker processes.

    Attributes:
        memory_bytes: the limit on one worker's writable memory, not counting files and shared memory. 0 means no limit.
        task_timeout_s: an attempt fails if it reports no progress for this long.
        idle_workers: how many idle processes the pool keeps for later attempts.
    """

    memory_bytes: int = 0
    task_timeout_s: float = 600.0
    idle_workers: int = 4


def _drop_message(message: tracker_protocol.ToWorker) -> None:
    """Drop a message for an attempt that has not been launched."""


@define(eq=False)
class PoolAttempt:
    """An attempt that the pool must run.

    Attributes:
        start: the message that describes the attempt to its worker.
        send: sends the attempt a message, such as the location of map output or permission to commit. `launch` sets it.
        session: the session of the attempt's job, or "" if there is none.
        locations: the latest location of each map's output. The rules send it once, but the pool may start the attempt several times.
    """

    start: tracker_protocol.Start
    send: Callable[[tracker_protocol.ToWorker], None] = _drop_message
    session: str = ""
    locations: dict[int, tracker_protocol.MapOutputAt] = field(factory=dict)

    @property
    def key(self) -> Key:
        """The job id, task id and attempt number."""
        return self.start.jobid, self.start.taskid, self.start.n

    @property
    def kin(self) -> str | int:
        """The attempt's session, or its job id if it has no session. Attempts with the same value may share a process."""
        return self.session or self.start.jobid


@define(eq=False)
class _PooledWorker:
    """A worker process with its current attempt, or with its last attempt if `running` is false."""

    process: TaskWorkerProcess
    log: Path
    attempt: PoolAttempt
    last_heard: float
    running: bool = True
    written: dict[Key, PoolAttempt] = field(factory=dict)
    """The attempts that have written their output and are waiting for permission to commit."""
    ahead: dict[Key, PoolAttempt] = field(factory=dict)
    """The map attempts that the worker may run next without asking the pool, in order."""
    tickets: TicketPipe | None = None
    streak: int = 1
    """How many attempts the worker has run since its last `Start` message."""

    @property
    def key(self) -> Key:
        """The key of the current or last attempt."""
        return self.attempt.key

    def has(self, key: Key) -> bool:
        """Return whether the worker is running the attempt, or may run it next."""
        return key in self.ahead or (self.running and self.key == key)


class WorkerPool:
    """Runs attempts in worker processes.

    Args:
        directory: the tracker's work directory, created if missing.
        secret: the cluster's secret.
        data_address: the tracker's own data port.
        slots: how many map attempts and how many reduce attempts may run at once.
        limits: the resource limits of each worker.
        fs_secret: the secret of the file systems that hold input and output.
        launched: the fork server, if the caller has already started one.
    """

    def __init__(
        self,
        directory: Path,
        secret: ClusterSecret,
        data_address: str,
        slots: tuple[int, int] = (2, 2),
        limits: Limits | None = None,
        fs_secret: ClusterSecret = b"",
        launched: ForkServerProcess | None = None,
    ) -> None:
        self._machine = machine = current_machine()
        self.directory = directory
        self.limits = limits or Limits()
        self._slots = slots
        private_directory(directory)
        self._hello = tracker_protocol.Hello(
            secret, fs_secret, str(directory), data_address, self.limits.memory_bytes, task_timeout_s=self.limits.task_timeout_s
        )
        self._events: queue.SimpleQueue[list[AttemptEvent] | BaseException | None] = machine.queue()
        # For each kind of attempt, this holds the attempts that wait for a slot, oldest first.
        self._waiting: dict[str, OrderedDict[Key, PoolAttempt]] = {kind: OrderedDict() for kind in KINDS}
        self._workers: list[_PooledWorker] = []
        self._killed: list[TaskWorkerProcess] = []  # Killed processes that may not have exited yet.
        self.logs = TaskLogStore(directory)
        self._worker_numbers = itertools.count()
        self._closed = False
        self._loop = machine.new_event_loop()
        self._checked_at = self._loop.time()
        self._event_buffer = EventBuffer(self._loop, self._events.put)
        new_fork_server: Callable[[], WorkerLauncher] = partial(ForkServerClient, self._loop, launched)
        self._launcher = machine.process_launcher(new_fork_server, lambda start_child: ChildWorkerLauncher(self._loop, start_child))
        self._loop.call_soon(self._start_fork_server)
        self._loop.call_soon(self._check)
        if self.limits.memory_bytes and not os_compat.LIMITS_MEMORY:
            self._loop.call_soon(self._check_memory)
        self._thread = PoolThread(self._loop, self._events.put)
        self._thread.start()

    # -- calls from other threads

    def launch(self, attempt: PoolAttempt) -> None:
        """Queue an attempt. It starts when a slot is free, after the attempts launched before it.

        Every attempt that is not killed produces a final event in bounded time. That event is `Committed`, `Failed`, or `Done` if the
        attempt has nothing to commit.
        """
        attempt.send = partial(self._thread.call_soon, self._send_to_attempt, attempt)
        self._thread.call_soon(self._launch, attempt)

    def kill(self, key: Key) -> None:
        """Kill an attempt and its child processes, and return once the signal is sent. The attempt produces no more events."""
        self._thread.call_and_wait(self._kill, key)

    def forget(self, jobid: int) -> None:
        """Kill all attempts of a job, and also the idle workers that were kept only for this job."""
        self._thread.call_and_wait(self._forget, jobid)

    def events(self) -> Iterator[list[AttemptEvent]]:
        """Yield batches of events in order until `end_events` or `close`. Only one thread may call this.

        Raises:
            BaseException: the error that has interrupted the pool's event loop. Events may be lost then.
        """
        while (events := self._events.get()) is not None:
            if isinstance(events, BaseException):
                raise events
            yield events

    def end_events(self) -> None:
        """Let `events` return after the batches that are waiting now."""
        self._events.put(None)

    def close(self) -> None:
        """Kill all workers and stop the pool. Wait up to `CLOSE_TIMEOUT_S` for the processes to exit."""
        self._thread.call_and_wait(self._close)
        deadline = self._machine.monotonic() + CLOSE_TIMEOUT_S
        while any(not process.has_ended() for process in self._killed) and self._machine.monotonic() < deadline:
            self._machine.sleep(0.005)
        self._thread.call_soon(self._launcher.close)
        self._thread.stop(CLOSE_TIMEOUT_S)
        self._loop.close()
        self.end_events()

    @property
    def processes(self) -> dict[Key, int]:
        """The process id of each running attempt."""
        return {worker.key: worker.process.pid for worker in list(self._workers) if worker.running and worker.process.pid}

    # -- methods that run in the pool's thread

    def _start_fork_server(self) -> None:
        """Start the fork server before the first attempt needs it."""
        # If this fails, the first attempt tries again and reports the error.
        with suppress(OSError):
            self._launcher.start()

    def _launch(self, attempt: PoolAttempt) -> None:
        """Queue an attempt, unless it is already queued or assigned."""
        waiting = self._waiting[attempt.start.kind]
        if not self._closed and attempt.key not in waiting and not any(worker.has(attempt.key) for worker in self._workers):
            waiting[attempt.key] = attempt
            self._fill_slots(attempt.start.kind)

    def _fill_slots(self, kind: str) -> None:
        """Give the free slots of one kind to the attempts that have waited longest."""
        waiting = self._waiting[kind]
        # Commit attempts have no slot limit.
        slots = dict(zip(KINDS, self._slots, strict=False)).get(kind, inf)
        while sum(worker.running and worker.attempt.start.kind == kind for worker in self._workers) < slots:
            if not waiting and kind == "map":
                for worker in self._workers:
                    self._revoke_tickets(worker)
            if not waiting:
                return
            _, oldest = waiting.popitem(last=False)
            self._start_attempt(oldest)

    def _start_attempt(self, attempt: PoolAttempt) -> None:
        """Start a queued attempt in an idle or new worker. Report `Failed` if no process can be started."""
        self._emit(attempt.key, tracker_protocol.Progress(0.0, "STARTING"))
        try:
            worker = self._start_in_idle_worker(attempt) or self._start_in_new_worker(attempt)
        except Exception as error:
            # Processes, memory or files ran out, or the directory or interpreter is missing. A retry may succeed.
            _log.warning("cannot start a worker process: %s", error)
            # A ConnectionError means that the fork server has exited. Close the client, so that the next attempt starts a new server.
            if isinstance(error, ConnectionError):
                self._launcher.close()
            self._emit(attempt.key, tracker_protocol.Failed(f"cannot start a worker process: {type(error).__name__}: {error}"))
            return
        for location in attempt.locations.values():
            worker.process.send(location)

    def _start_in_idle_worker(self, attempt: PoolAttempt) -> _PooledWorker | None:
        """Start the attempt in an idle worker of the same job or session. Return that worker, or None if there is none."""
        worker = next((candidate for candidate in self._workers if not candidate.running and candidate.attempt.kin == attempt.kin), None)
        if worker is not None:
            start = attempt.start
            # A worker that last ran the same job already has the job's code and settings. A session may see a number twice.
            has_job = worker.attempt.start.jobid == start.jobid and worker.attempt.start.settings == start.settings
            worker.attempt = attempt
            worker.last_heard = self._loop.time()
            worker.running = True
            self.logs.begin(attempt.key, worker.log)
            start = self._assign_next_maps(worker, start)
            worker.process.send(replace(start, code=b"", settings=b"", signature=b"") if has_job else start)
        return worker

    def _assign_next_maps(self, worker: _PooledWorker, start: tracker_protocol.Start) -> tracker_protocol.Start:
        """Assign the next queued maps of the job to the worker, and return `start` with those maps added.

        The worker gets at most its share of the queue: the queue's length divided by the number of map slots.
        It also gets at most 8 times as many maps as it ran in a row last time (`worker.streak`).
        """
        waiting = self._waiting["map"]
        streak, worker.streak = worker.streak, 1
        if start.kind != "map" or not waiting:
            return start
        map_slots = self._slots[0]
        share_per_slot = -(-len(waiting) // map_slots)  # This division rounds up.
        queue_head = itertools.islice(waiting.values(), min(share_per_slot, 8 * streak, MOST))
        # Stop at the first map that belongs to another job, or that is a rerun after a crash.
        eligible = itertools.takewhile(lambda queued: queued.start.jobid == start.jobid and not queued.start.careful, queue_head)
        attempts = list(eligible)
        try:
            worker.tickets = worker.tickets or TicketPipe(str(worker.log.with_suffix(".tickets")), make=True)
        except OSError:  # The file system may not support named pipes.
            return start
        worker.tickets.give(len(attempts))
        worker.ahead = {attempt.key: waiting.pop(attempt.key) for attempt in attempts}
        next_maps = tuple((attempt.start.taskid, attempt.start.n, attempt.start.partition) for attempt in attempts)
        return replace(start, then=next_maps, tickets=worker.tickets.path)

    def _revoke_tickets(self, worker: _PooledWorker) -> None:
        """Revoke the worker's unused tickets, and move the corresponding attempts to the front of the queue."""
        if worker.ahead and worker.tickets:
            self._requeue_assigned_maps(worker, worker.tickets.take())

    def _requeue_assigned_maps(self, worker: _PooledWorker, count: int) -> None:
        """Move the last `count` attempts of `worker.ahead` to the front of the queue, keeping their order."""
        for _ in range(min(count, len(worker.ahead))):
            key, attempt = worker.ahead.popitem()
            self._waiting["map"][key] = attempt
            self._waiting["map"].move_to_end(key, last=False)

    def _advance_to_next_map(self, worker: _PooledWorker) -> None:
        """Record that the worker has taken a ticket and started its next attempt."""
        self.logs.end(worker.key, silent=True)
        worker.attempt = worker.ahead.pop(next(iter(worker.ahead)))
        worker.streak += 1
        self.logs.begin(worker.key, worker.log)
        self._emit(worker.key, tracker_protocol.Progress(0.0, "STARTING"))

    def _start_in_new_worker(self, attempt: PoolAttempt) -> _PooledWorker:
        """Fork a new worker and start the attempt in it."""
        log = self.directory / f"worker-{next(self._worker_numbers)}.log"
        for module_group, marker in _MODULE_GROUP_MARKERS.items():
            if marker in attempt.start.code or marker in attempt.start.settings:
                self._launcher.learn(module_group)
        # The callbacks refer to `worker`. That variable is assigned below, before the event loop can call them.
        process = self._launcher.launch(
            log,
            lambda envelope: self._on_message(worker, envelope),
            lambda why: self._on_worker_ended(worker, why),
        )
        worker = _PooledWorker(process, log, attempt, self._loop.time())
        self._workers.append(worker)
        self.logs.begin(attempt.key, log)
        process.send(replace(self._hello, trail=str(breadcrumb_path(log))))
        process.send(attempt.start)
        return worker

    def _worker_running(self, key: Key) -> _PooledWorker | None:
        """Return the worker that is running the attempt, or None."""
        return next((candidate for candidate in self._workers if candidate.running and candidate.key == key), None)

    def _send_to_attempt(self, attempt: PoolAttempt, message: tracker_protocol.ToWorker) -> None:
        """Send a message to an attempt's worker, if it has one. Only locations are kept, because the JobTracker resends `Commit`."""
        key = attempt.key
        if isinstance(message, tracker_protocol.MapOutputAt):
            attempt.locations[message.taskid] = message
        if isinstance(message, tracker_protocol.Commit):
            # The message must name its attempt, because the worker may have moved on to another attempt.
            message = tracker_protocol.Commit(key)
        worker = self._worker_running(key) or next((candidate for candidate in self._workers if key in candidate.written), None)
        if worker is not None:
            worker.process.send_soon(message)

    def _on_message(self, worker: _PooledWorker, envelope: tracker_protocol.WorkerEnvelope) -> None:
        """Handle a message from a worker. Ignore late messages of attempts that have ended."""
        message = envelope.message
        worker.last_heard = self._loop.time()
        if envelope.attempt in worker.written:
            # The attempt was waiting to commit, so this is its final message.
            del worker.written[envelope.attempt]
            self._emit(envelope.attempt, message)
        elif worker.running and envelope.attempt == worker.key:
            if isinstance(message, tracker_protocol.Failed) and (output := log_tail_text(worker.log)):
                message = replace(message, error=f"{message.error}\nthe task printed:\n{output}")
            self._emit(worker.key, message)
            if isinstance(message, tracker_protocol.Failed):
                # The failure may have corrupted the state of the process, so the process is not reused.
                self._drop_worker(worker)
            elif isinstance(message, tracker_protocol.Committed | tracker_protocol.Done):
                self._on_attempt_done(worker, message)

    def _on_attempt_done(self, worker: _PooledWorker, message: tracker_protocol.Committed | tracker_protocol.Done) -> None:
        """Handle a finished attempt, and free its worker. A commit attempt keeps its worker until it has published the job's output."""
        kind = worker.attempt.start.kind
        if isinstance(message, tracker_protocol.Done) and message.commit:
            if kind == "commit":
                return
            worker.written[worker.key] = worker.attempt
        if isinstance(message, tracker_protocol.Done) and message.goes_on and worker.ahead:
            self._advance_to_next_map(worker)
            return
        self._revoke_tickets(worker)
        worker.running = False
        self.logs.end(worker.key)
        self._fill_slots(kind)
        # Filling the slot may have given this worker a new attempt.
        if worker.running or worker.written:
            return
        # If too many workers are idle, kill the one that has been idle longest.
        idle_workers = [other for other in self._workers if not other.running]
        if len(idle_workers) > self.limits.idle_workers:
            expendable = (other for other in idle_workers if not other.written)
            self._drop_worker(min(expendable, key=lambda other: other.last_heard))

    def _on_worker_ended(self, worker: _PooledWorker, why: str) -> None:
        """Handle a worker process that exited or was killed for the reason `why`.

        A map or reduce attempt that crashed runs once more in `careful` mode, to find the record that causes the crash.
        """
        attempt = worker.attempt
        should_rerun = worker.running and worker.process.crashed and attempt.start.kind != "commit" and not attempt.start.careful
        if worker.running and not should_rerun:
            self._emit(worker.key, tracker_protocol.Failed(why))
        self._drop_worker(worker)
        if should_rerun:
            attempt.start = replace(attempt.start, careful=True)
            self._launch(attempt)

    def _kill(self, key: Key) -> None:
        """Remove an attempt from the queues and kill its worker. Requeue the other attempts of that worker."""
        workers_with_tickets = [worker for worker in self._workers if worker.ahead and worker.has(key)]
        for worker in workers_with_tickets:
            self._revoke_tickets(worker)
        for waiting in self._waiting.values():
            waiting.pop(key, None)
        for worker in workers_with_tickets:
            # The worker may have started further attempts that the pool does not know about yet. So read its pending messages.
            worker.process.read()
        for worker in self._workers:
            worker.written.pop(key, None)
        for worker in [candidate for candidate in self._workers if candidate.key == key or key in candidate.ahead]:
            # The unused tickets were revoked above. So if the attempt is still in `ahead`, the worker has taken its ticket but has not
            # reported that yet. In that case, killing the process also kills `worker.attempt`, which must run again.
            interrupted = worker.attempt if worker.ahead.pop(key, None) else None
            self._drop_worker(worker)
            if interrupted:
                self._launch(interrupted)

    def _forget(self, jobid: int) -> None:
        """Remove a job's queued attempts and kill its workers. Idle workers of a session stay, for the session's next job."""
        job_workers = [
            worker for worker in self._workers if worker.attempt.start.jobid == jobid and (worker.running or not worker.attempt.session)
        ]
        for waiting in self._waiting.values():
            for key in [key for key in waiting if key[0] == jobid]:
                del waiting[key]
        # Clear `written` and `ahead` first, or else `_drop_worker` would requeue the attempts.
        for worker in job_workers:
            worker.written.clear()
            worker.ahead.clear()
        for worker in job_workers:
            self._drop_worker(worker)
        self.logs.forget(jobid)

    def _drop_worker(self, worker: _PooledWorker) -> None:
        """Kill a worker and delete its files. Requeue the attempts that it had not started or not yet committed."""
        if worker in self._workers:
            self._workers.remove(worker)
            self._killed.append(worker.process)
            worker.running = False
            worker.process.kill()
            self.logs.end(worker.key)
            for path in (worker.log, breadcrumb_path(worker.log)):
                with suppress(OSError):  # Even if the disk has failed, the attempts below must run, or their job would wait forever.
                    path.unlink()
            self._requeue_assigned_maps(worker, len(worker.ahead))
            if worker.tickets:
                worker.tickets.remove()
            # Only the killed process could have committed the output of these attempts, so they must run again.
            for attempt in worker.written.values():
                self._launch(attempt)
            self._fill_slots(worker.attempt.start.kind)

    # -- delivery of events, and periodic checks

    def _emit(self, key: Key, message: tracker_protocol.FromWorker) -> None:
        """Report an event. The number of waiting attempts decides how long it may be buffered."""
        waiting_count = sum(map(len, self._waiting.values())) + sum(len(worker.ahead) for worker in self._workers)
        self._event_buffer.add(key, message, waiting_count)

    def _check(self) -> None:
        """Run the periodic checks.

        They detect dead and unresponsive workers, revoke unused tickets, kill the workers of idle sessions, and trim the logs.
        """
        self._loop.call_later(CHECK_S, self._check)
        now = self._loop.time()
        own_stall_s = now - judged_until(now, self._checked_at, CHECK_S)
        self._checked_at = now
        for worker in list(self._workers):
            # If the whole machine has stalled, the worker couldn't make progress either.
            worker.last_heard = min(worker.last_heard + own_stall_s, now)
            worker.process.check()
            # Take back the worker's unstarted maps. Its current attempt may run for a long time, and those maps should not have to wait for
            # it.
            self._revoke_tickets(worker)
            silent_s = now - worker.last_heard
            if (worker.running or worker.written) and silent_s > self.limits.task_timeout_s:
                worker.process.kill(f"no progress for {self.limits.task_timeout_s:g} s")
            elif worker.attempt.session and not worker.running and silent_s > SESSION_IDLE_S:
                self._drop_worker(worker)
        self._killed = [process for process in self._killed if not process.has_ended()]
        self.logs.bound()

    def _check_memory(self) -> None:
        """Periodically kill workers that exceed the memory limit, on systems that cannot enforce the limit themselves."""
        self._loop.call_later(WEIGH_S, self._check_memory)
        running = {worker.process.pid: worker for worker in self._workers if worker.running and worker.process.pid}
        for pid, size in os_compat.resident_bytes(running).items():
            if size > self.limits.memory_bytes:
                running[pid].process.kill("\n".join(("MemoryError", *memory_notes(self.limits.memory_bytes))))

    def _close(self) -> None:
        """Reject further attempts, discard the queued ones, and kill all workers."""
        self._closed = True
        for waiting in self._waiting.values():
            waiting.clear()
        for worker in self._workers:
            worker.ahead.clear()
        for worker in list(self._workers):
            self._drop_worker(worker)
