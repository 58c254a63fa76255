"""The fork server, which creates worker processes. It imports the modules that workers need only once, so each new worker starts quickly.

Standard input is a socket to the tracker's worker pool. The pool requests a worker by sending `tracker_protocol.WORKER`
with three descriptors: standard input, output and error. The server answers these requests in order, each with a `WORKER_STATUS` record.
It sends another `WORKER_STATUS` record when a worker exits.

On macOS, the server starts a new interpreter for each worker, because some libraries of that system crash in a forked process.
"""

from __future__ import annotations

import gc
import io
import os
import select
import signal
import socket
import sys
import traceback
from contextlib import suppress
from importlib import import_module

from bloompy_mr.worker.tracker_protocol import CALLS, FILES, MRJOB, RULES, STREAMING, WORKER_STATUS

_MODULES = {
    RULES: ("bloompy_mr.flows.work", "bloompy_mr.flows.flow", "bloompy.language.compiler.compile"),
    FILES: ("bloompy_mr.io.dfs_files", "bloompy_fs.dataport.client", "anyio._backends._asyncio"),
    CALLS: ("bloompy_mr.executor.call_task", "encodings.idna"),  # Python imports this codec at a process's first connection.
    STREAMING: ("bloompy_mr.streaming.map_reduce_tasks", "bloompy_mr.streaming.external_command"),
    MRJOB: ("bloompy_mr.mrjob.python_stage",),
}
"""The modules to preload for each kind of job. `tracker_protocol` describes the kinds."""


def main() -> None:
    """Fork workers on request until the pool closes the socket."""
    gc.disable()  # importing creates no garbage worth collecting
    may_fork = sys.platform != "darwin"
    if may_fork:
        from bloompy_mr.worker import __main__ as worker

    pool = socket.socket(fileno=os.dup(0))
    wakeup_reader, wakeup_writer = socket.socketpair()
    for end in (wakeup_reader, wakeup_writer):
        end.setblocking(False)
    # `select` must return when a worker exits, so it watches the wakeup socket. Python writes to that socket only for signals that have a
    # handler, so we install an empty handler.
    signal.signal(signal.SIGCHLD, lambda *_: None)
    signal.set_wakeup_fd(wakeup_writer.fileno(), warn_on_full_buffer=False)
    # The garbage collector does not touch frozen objects, so the forked workers can keep sharing their memory pages.
    gc.freeze()
    gc.enable()
    while True:
        ready, _, _ = select.select([pool, wakeup_reader], [], [])
        if wakeup_reader in ready:
            wakeup_reader.recv(4096)
            _report_exits(pool)
        if pool in ready:
            request, descriptors, _, _ = socket.recv_fds(pool, 1, 3)
            if not request:
                return
            if request in _MODULES:
                if may_fork:
                    _preload(_MODULES[request])
            elif not may_fork:
                _spawn_worker(pool, descriptors)
            elif _fork_worker(pool, descriptors):
                # Only the new worker gets here, and `worker.main` never returns.
                for end in (pool, wakeup_reader, wakeup_writer):
                    end.close()
                worker.main()


class ServerCopy:
    """A fork server that is itself a fork of this process. It has the methods of `subprocess.Popen` that its owner needs.

    Args:
        requests, output: the descriptors of its socket, and of the file for its output.
        environment: its environment variables.
    """

    def __init__(self, requests: int, output: int, environment: dict[str, str]) -> None:
        import_module("bloompy_mr.worker.__main__")  # The caller needs most of these modules, too.
        self._pid = os.fork()
        if self._pid == 0:
            try:
                _become_like_a_new_process(requests, output, environment)
                main()
            except BaseException:
                traceback.print_exc()
            finally:
                os._exit(0)  # The copy must never return into the caller's code.

    def kill(self) -> None:
        """Kill the server. Its pid stays valid until `wait`."""
        with suppress(ProcessLookupError):  # If SIGCHLD is ignored, the system has reaped it.
            os.kill(self._pid, signal.SIGKILL)

    def wait(self) -> None:
        """Wait until the server has ended."""
        with suppress(ChildProcessError):
            os.waitpid(self._pid, 0)


def _become_like_a_new_process(requests: int, output: int, environment: dict[str, str]) -> None:
    """Give a fork the session, descriptors, streams and search path that `python -P -u` would have."""
    os.setsid()
    for number, descriptor in enumerate((requests, output, output)):
        os.dup2(descriptor, number)
    os.closerange(3, os.sysconf("SC_OPEN_MAX"))
    os.environ.update(environment)
    for name, number in {"stdout": 1, "stderr": 2}.items():
        buffered = getattr(sys, name)
        stream = io.TextIOWrapper(io.FileIO(number, "w", closefd=False), buffered.encoding, buffered.errors, write_through=True)
        setattr(sys, name, stream)
        setattr(sys, f"__{name}__", stream)
    if not sys.flags.safe_path:
        del sys.path[0]
    sys.path.insert(0, environment["PYTHONPATH"].split(os.pathsep)[0])


def _preload(modules: tuple[str, ...]) -> None:
    """Import modules, so that workers forked later already have them."""
    gc.disable()
    with suppress(Exception):  # a worker that needs the module will hit the same error and report it
        for module in modules:
            import_module(module)
    gc.freeze()
    gc.enable()


def _fork_worker(pool: socket.socket, descriptors: list[int]) -> bool:
    """Fork a worker. Return True in the worker and False in the server.

    The server reports the pid only after the worker has called `setsid`. Before that, the pool could not kill the worker's process group.
    """
    pipe: tuple[int, ...] = ()
    try:
        ready_reader, ready_writer = pipe = os.pipe()
        pid = os.fork()
    except OSError as error:
        pool.sendall(WORKER_STATUS.pack(True, 0, error.errno or 0))
        for descriptor in (*pipe, *descriptors):
            os.close(descriptor)
        return False
    if pid == 0:
        signal.set_wakeup_fd(-1)
        signal.signal(signal.SIGCHLD, signal.SIG_DFL)
        os.setsid()
        for number, descriptor in enumerate(descriptors):
            os.dup2(descriptor, number)
    os.close(ready_writer)
    if pid > 0:
        # This read returns when the worker has closed its `ready_writer` too, which it does after `setsid`.
        os.read(ready_reader, 1)
        pool.sendall(WORKER_STATUS.pack(True, pid, 0))
    for descriptor in (ready_reader, *descriptors):
        os.close(descriptor)
    return pid == 0


def _spawn_worker(pool: socket.socket, descriptors: list[int]) -> None:
    """Start a worker as a new interpreter. It gets its own process group, which the pool can kill."""
    command = [sys.executable, "-P", "-c", "from bloompy_mr.worker.__main__ import main; main()"]
    redirections = [(os.POSIX_SPAWN_DUP2, descriptor, number) for number, descriptor in enumerate(descriptors)]
    for descriptor in descriptors:
        os.set_inheritable(descriptor, False)  # Otherwise the children of a task could keep the worker's pipes open.
    try:
        pid = os.posix_spawn(sys.executable, command, os.environ, file_actions=redirections, setpgroup=0)
    except OSError as error:
        pool.sendall(WORKER_STATUS.pack(True, 0, error.errno or 0))
    else:
        pool.sendall(WORKER_STATUS.pack(True, pid, 0))
    for descriptor in descriptors:
        os.close(descriptor)


def _report_exits(pool: socket.socket) -> None:
    """Reap all workers that have exited, and send their exit codes to the pool."""
    while True:
        try:
            pid, status = os.waitpid(-1, os.WNOHANG)
        except ChildProcessError:
            return
        if not pid:
            return
        pool.sendall(WORKER_STATUS.pack(False, pid, os.waitstatus_to_exitcode(status)))


if __name__ == "__main__":
    main()
