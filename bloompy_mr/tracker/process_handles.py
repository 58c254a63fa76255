"""Handles with which the worker pool controls its worker processes and the fork server.

The fork server is the process that creates workers, by forking itself.

All methods run in the pool's event loop.
"""

from __future__ import annotations

import asyncio
import os
import signal
import socket
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Callable
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any, Protocol

import msgspec

from bloompy.base.os_compat import SIGKILL
from bloompy_mr.tracker import crash_reports
from bloompy_mr.tracker.fork_server_launcher import ForkServerProcess
from bloompy_mr.tracker.tasklogs import log_tail_text
from bloompy_mr.worker import tracker_protocol
from bloompy_mr.worker.tracker_protocol import WORKER, WORKER_STATUS

READ_BYTES = 1 << 16
CLOSED_S = 2.0
"""A worker that has closed its pipe is killed unless it exits within this time."""


class TaskWorkerProcess(ABC):
    """Exchanges messages with one worker process, and detects its end. A subclass starts the process, and provides the pipes.

    A worker may exit while one of its children holds the pipe open. A worker may also close the pipe and keep running.
    So this class watches both the exit status and the pipe. The owner must call `check` periodically.

    Args:
        loop: the pool's event loop.
        log: the file for the worker's standard error.
        heard: called with each message from the worker.
        ended: called once when the worker ends, with the reason. It is not called if `kill` is given no reason.

    Attributes:
        pid: the process id, or 0 until the fork server reports it.
        status: the exit status, like `subprocess.Popen.returncode`. It is None while the worker runs.
    """

    # The two pipes, in the form that the event loop watches.
    _to_worker: Any
    _from_worker: Any

    def __init__(
        self,
        loop: asyncio.AbstractEventLoop,
        log: Path,
        heard: Callable[[tracker_protocol.WorkerEnvelope], None],
        ended: Callable[[str], None],
    ) -> None:
        self._loop = loop
        self._log = log
        self._on_message = heard
        self._on_end = ended
        self._incoming = bytearray()
        self._outgoing = bytearray()
        self.pid = 0
        self._lost_reason = ""  # The reason why the worker was lost, if it was.
        self._open = True  # This is true until `kill` closes the pipes.
        self._pipe_is_full = False  # Whether the event loop waits for room in the pipe to the worker.
        self.status: int | None = None
        self._pipe_closed_at: float | None = None  # The time at which the worker closed its pipe.

    @abstractmethod
    def _read_bytes(self) -> bytes:
        """Read up to `READ_BYTES` from the worker. Raise BlockingIOError if there are none yet."""

    @abstractmethod
    def _write_bytes(self, data: bytearray) -> int:
        """Write to the worker, and return how many bytes fitted. Raise BlockingIOError if the pipe is full."""

    @abstractmethod
    def _end_process(self) -> None:
        """Kill the worker and its children, and close the pipes."""

    def send(self, message: tracker_protocol.ToWorker) -> None:
        """Send a message without blocking. Bytes that do not fit into the pipe are buffered."""
        if self._open:
            self._outgoing += tracker_protocol.framed(message)
            self._write()

    def send_soon(self, message: tracker_protocol.ToWorker) -> None:
        """Send a message in the next iteration of the event loop, so that consecutive messages share one write."""
        if not self._outgoing:
            self._loop.call_soon(lambda: self._write() if self._open else None)
        self._outgoing += tracker_protocol.framed(message)

    def kill(self, why: str = "") -> None:
        """Kill the worker and its children at once. Call `ended` with `why`, unless `why` is empty."""
        if self._open:
            self._kill_and_close()
            if why:
                self._on_end(why)

    def check(self) -> None:
        """Call `ended` if the worker failed to start, has exited, or closed its pipe more than `CLOSED_S` ago."""
        if not self._open:
            return
        if self._lost_reason:
            self.kill(f"cannot start a worker process: {self._lost_reason}")
        elif self.status is not None:
            # Deliver the messages that the worker sent before it exited.
            self.read()
            details = f"\n{crash_reports.crash_report(self._log)}".rstrip() if self.crashed else self._log_suffix()
            self.kill(f"the worker process ended with {_describe_exit(self.status)}{details}")
        elif self._pipe_closed_at is not None and self._loop.time() - self._pipe_closed_at > CLOSED_S:
            self.kill(f"the worker process closed its report pipe{self._log_suffix()}")

    @property
    def crashed(self) -> bool:
        """Whether the worker died of a crash signal, such as SIGSEGV."""
        return self.status is not None and -self.status in crash_reports.CRASHES

    def has_ended(self) -> bool:
        """Return whether the process has exited or was given up as lost."""
        return self.status is not None

    def _kill_and_close(self) -> None:
        """Stop watching the pipes, kill the worker's process group, and close the pipes."""
        self._open = False
        self._loop.remove_reader(self._from_worker)
        self._loop.remove_writer(self._to_worker)
        self._end_process()

    # -- pipes

    def _write(self) -> None:
        """Write buffered bytes to the worker. If the pipe is full, let the event loop call this again when there is room."""
        try:
            while self._outgoing:
                bytes_written = self._write_bytes(self._outgoing[:READ_BYTES])
                del self._outgoing[:bytes_written]
        except BlockingIOError:
            self._loop.add_writer(self._to_worker, self._write)
            self._pipe_is_full = True
            return
        except OSError:
            # The worker has closed its input. `check` will find out why.
            self._outgoing.clear()
        if self._pipe_is_full:
            self._pipe_is_full = False
            self._loop.remove_writer(self._to_worker)

    def read(self) -> None:
        """Read all available messages from the worker, and pass them to the `heard` callback."""
        while self._open and self._pipe_closed_at is None:
            try:
                data = self._read_bytes()
            except BlockingIOError:
                return
            except OSError:
                data = b""
            if not data:
                self._pipe_closed_at = self._loop.time()
                self._loop.remove_reader(self._from_worker)
                return
            self._incoming += data
            self._deliver_messages()
            if len(data) < READ_BYTES:
                # The pipe is drained. The event loop calls this again when more data arrives.
                return

    def _deliver_messages(self) -> None:
        """Pass each complete message in the buffer to the `heard` callback. Kill the worker if a message is invalid."""
        try:
            for envelope in tracker_protocol.unframed(self._incoming, tracker_protocol.from_worker):
                self._on_message(envelope)
                if not self._open:
                    return
        except (msgspec.MsgspecError, ValueError) as error:
            self.kill(f"the worker process sent an invalid report ({error}){self._log_suffix()}")

    def _log_suffix(self) -> str:
        """Return the end of the worker's log as a suffix for an error message, or "" if the log is empty."""
        return f"; it printed:\n{output}" if (output := log_tail_text(self._log)) else ""


def _describe_exit(status: int) -> str:
    """Describe an exit status for an error message. A negative status means that a signal killed the process."""
    if status >= 0:
        return f"status {status}"
    if status == -SIGKILL:
        return "signal SIGKILL, which the system sends when memory runs out"
    try:
        return f"signal {signal.Signals(-status).name}"
    except ValueError:  # Real-time signals have no names.
        return f"signal {-status}"


class WorkerLauncher(Protocol):
    """Starts the workers of one pool. Its methods raise OSError if that is impossible."""

    def start(self) -> object:
        """Get ready for the first worker."""

    def learn(self, module_group: bytes) -> None:
        """Preload a group of modules for future workers."""

    def launch(
        self, log: Path, heard: Callable[[tracker_protocol.WorkerEnvelope], None], ended: Callable[[str], None]
    ) -> TaskWorkerProcess:
        """Start a worker. The arguments are those of `TaskWorkerProcess`."""

    def close(self) -> None:
        """Release all resources. A later `launch` takes new ones."""


class ForkedWorker(TaskWorkerProcess):
    """A worker that the fork server creates."""

    def start(self, fork_server: ForkServerClient) -> None:
        """Create the pipes, and ask for the process. Raise OSError if that fails."""
        # Always close the worker's ends of the pipes when this block ends, because the fork server gets its own copies.
        # Close our ends only if something fails.
        with ExitStack() as our_ends, ExitStack() as worker_ends:
            worker_stdin, self._to_worker = os.pipe()
            worker_ends.callback(os.close, worker_stdin)
            our_ends.callback(os.close, self._to_worker)
            self._from_worker, worker_stdout = os.pipe()
            worker_ends.callback(os.close, worker_stdout)
            our_ends.callback(os.close, self._from_worker)
            self._log.touch(0o600)
            worker_stderr = worker_ends.enter_context(self._log.open("ab")).fileno()
            fork_server.begin(self, worker_stdin, worker_stdout, worker_stderr)
            our_ends.pop_all()
        for pipe in (self._to_worker, self._from_worker):
            os.set_blocking(pipe, False)
        self._loop.add_reader(self._from_worker, self.read)

    def begun(self, pid: int) -> None:
        """Record the pid that the fork server reported. Kill the process if `kill` was called before the pid was known."""
        self.pid = pid
        if not self._open:
            self._kill_process_group()

    def lost(self, why: str) -> None:
        """Give up on a worker that could not be forked, or whose fork server has exited."""
        if self.status is None:
            self._kill_process_group()
            self.status = -SIGKILL
            self._lost_reason = why

    def _kill_process_group(self) -> None:
        """Send SIGKILL to the worker's process group, even if the worker has exited, because its children may still run."""
        # If the pid is not known yet, `begun` kills the process later.
        if self.pid:
            with suppress(ProcessLookupError, PermissionError):
                os.killpg(self.pid, SIGKILL)

    def _read_bytes(self) -> bytes:
        return os.read(self._from_worker, READ_BYTES)

    def _write_bytes(self, data: bytearray) -> int:
        return os.write(self._to_worker, data)

    def _end_process(self) -> None:
        self._kill_process_group()
        for pipe in (self._to_worker, self._from_worker):
            os.close(pipe)


class ForkServerClient:
    """Requests worker processes from the fork server. If the server has exited, the next request starts a new one.

    Args:
        loop: the pool's event loop.
        launched: a server that is already running. The client takes ownership of it.
    """

    def __init__(self, loop: asyncio.AbstractEventLoop, launched: ForkServerProcess | None = None) -> None:
        self._loop = loop
        self._prestarted_server = launched  # A running server that `start` has not adopted yet.
        self._process: ForkServerProcess | None = None
        self._awaiting_fork: deque[ForkedWorker] = deque()  # The workers whose fork is not yet confirmed, oldest first.
        self._workers_by_pid: dict[int, ForkedWorker] = {}  # The running workers, by pid.
        self._incoming = b""  # The bytes of an incomplete report from the server.
        self._preloaded_groups = set[bytes]()  # The groups of modules that the server was asked to preload.

    def learn(self, module_group: bytes) -> None:
        """Make the server preload a group of modules for future workers.

        Otherwise each worker would import the modules itself, which takes longer than running a short task.

        Args:
            module_group: one of the requests to preload in `tracker_protocol`, such as `RULES`.

        Raises:
            OSError: the server cannot be started or reached.
        """
        process = self._process or self.start()
        if module_group not in self._preloaded_groups:
            process.socket.sendall(module_group)
            self._preloaded_groups.add(module_group)

    def launch(
        self, log: Path, heard: Callable[[tracker_protocol.WorkerEnvelope], None], ended: Callable[[str], None]
    ) -> TaskWorkerProcess:
        """Start a worker. Raise OSError if that fails."""
        worker = ForkedWorker(self._loop, log, heard, ended)
        worker.start(self)
        return worker

    def begin(self, process: ForkedWorker, *descriptors: int) -> None:
        """Ask the server to fork a worker.

        Args:
            process: the handle that receives the worker's pid and exit status.
            descriptors: the worker's standard input, output and error.

        Raises:
            OSError: the server cannot be started or reached.
        """
        server = self._process or self.start()
        socket.send_fds(server.socket, [WORKER], list(descriptors))
        self._awaiting_fork.append(process)

    def close(self) -> None:
        """Kill the server and all remaining workers."""
        why = "the process that starts workers has ended"
        if self._process is not None:
            self._loop.remove_reader(self._process.socket)
            if output := self._process.end():
                why += f"; it printed:\n{output}"
            self._process = None
        for worker in (*self._awaiting_fork, *self._workers_by_pid.values()):
            worker.lost(why)
        self._awaiting_fork.clear()
        self._workers_by_pid.clear()

    def start(self) -> ForkServerProcess:
        """Start the server, or adopt the one passed as `launched`. Raise OSError if it cannot be started."""
        self._process = self._prestarted_server or ForkServerProcess()
        self._prestarted_server = None
        self._incoming = b""
        self._preloaded_groups.clear()
        self._loop.add_reader(self._process.socket, self._read_reports)
        return self._process

    def _read_reports(self) -> None:
        """Read the server's reports of forks, failed forks and exits.

        The reports of forks and failed forks arrive in the order of the requests.
        """
        assert self._process is not None
        try:
            data = self._process.socket.recv(1 << 16)
        except OSError:
            data = b""
        if not data:
            self.close()
            return
        self._incoming += data
        complete_bytes = len(self._incoming) // WORKER_STATUS.size * WORKER_STATUS.size
        reports = self._incoming[:complete_bytes]
        self._incoming = self._incoming[complete_bytes:]
        for is_fork_result, pid, status in WORKER_STATUS.iter_unpack(reports):
            if not is_fork_result:
                self._workers_by_pid.pop(pid).status = status
            elif pid:
                self._workers_by_pid[pid] = self._awaiting_fork.popleft()
                self._workers_by_pid[pid].begun(pid)
            else:
                # The fork failed, and `status` holds the errno.
                self._awaiting_fork.popleft().lost(os.strerror(status))
