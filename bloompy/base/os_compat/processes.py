"""Starts helper processes, looks for processes, and interrupts the main thread, in the way of each system."""

from __future__ import annotations

import os
import signal
import socket
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

NICE = 5
"""A helper's nice value is this much higher than its parent's. With a difference of 10, the helper would starve on a busy machine."""


def start_interpreter(
    module: str, *arguments: str, stdin: int = subprocess.DEVNULL, stdout: int = subprocess.DEVNULL
) -> subprocess.Popen[bytes]:
    """Run a module in a new Python interpreter, at a lower priority. Raise OSError if the process cannot start.

    The interpreter gets the `sys.path` of this process. It has its own process group, so Ctrl-C in the terminal does not reach it.
    """
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join(os.path.abspath(entry) for entry in sys.path)}
    # `-P` keeps the current directory from being added to the front of `sys.path`.
    command = [sys.executable, "-P", "-m", module, *arguments]
    if sys.platform == "win32":
        # The python.exe of a virtual environment only starts the real one, whose pid we need. So we start that as the launcher would.
        command[0] = getattr(sys, "_base_executable", sys.executable)
        environment["__PYVENV_LAUNCHER__"] = sys.executable
        flags = subprocess.CREATE_NEW_PROCESS_GROUP | subprocess.DETACHED_PROCESS | subprocess.BELOW_NORMAL_PRIORITY_CLASS
        return subprocess.Popen(command, stdin=stdin, stdout=stdout, stderr=subprocess.DEVNULL, env=environment, creationflags=flags)
    process = subprocess.Popen(command, stdin=stdin, stdout=stdout, stderr=subprocess.DEVNULL, env=environment, process_group=0)
    lower_priority(process.pid)
    return process


def start_interpreter_with_socket(module: str, link: socket.socket) -> subprocess.Popen[bytes]:
    """Call `start_interpreter`, and pass a socket through the standard input. The module gets it from `socket_from_parent`."""
    if sys.platform == "win32":
        process = start_interpreter(module, stdin=subprocess.PIPE)
        assert process.stdin is not None
        with process.stdin:
            process.stdin.write(link.share(process.pid))
        return process
    return start_interpreter(module, stdin=link.fileno())


def socket_from_parent() -> socket.socket:
    """Return the socket that `start_interpreter_with_socket` has passed. From now on, the standard input is empty."""
    if sys.platform == "win32":
        return socket.fromshare(sys.stdin.buffer.read())
    link = socket.socket(fileno=os.dup(0))
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    return link


def lower_priority(pid: int) -> None:
    """Give a process of Unix a lower priority than this one. On Linux, also make it the first to be killed when memory runs out."""
    with suppress(OSError), open(f"/proc/{pid}/oom_score_adj", "wb") as score:
        score.write(b"1000")
    with suppress(OSError):
        os.setpriority(os.PRIO_PROCESS, pid, os.getpriority(os.PRIO_PROCESS, 0) + NICE)


def is_running(pid: int) -> bool:
    """Return whether a process exists. Raise PermissionError if it belongs to another user."""
    if sys.platform == "win32":  # There, signal 0 is Ctrl-C.
        from bloompy.base.os_compat.windows import kernel

        return kernel.is_running(pid)
    try:
        os.kill(pid, 0)
    except ProcessLookupError:
        return False
    return True


@contextmanager
def regular_interrupts(check: Callable[[], None], first_s: float, interval_s: float) -> Iterator[None]:
    """Interrupt a `with` block of the main thread regularly, and call `check` there. The calls end when one of them raises."""
    is_armed = True

    def handle(number: int, frame: object) -> None:
        nonlocal is_armed
        if is_armed:
            is_armed = False  # If `check` raises, no second exception may interrupt the unwinding.
            check()
            is_armed = True

    stop_timer = _start_timer(handle, first_s, interval_s)
    try:
        yield
    finally:
        is_armed = False
        stop_timer()


def _start_timer(handle: Callable[[int, object], None], first_s: float, interval_s: float) -> Callable[[], object]:
    """Start to send signals to `handle`, and return the function that stops them."""
    if sys.platform == "win32":  # It has no timer signal, so a thread imitates one.
        from _thread import interrupt_main

        stopped = threading.Event()

        def send_signals() -> None:
            pause_s = first_s
            while not stopped.wait(pause_s):
                interrupt_main(signal.SIGBREAK)
                pause_s = interval_s

        signal.signal(signal.SIGBREAK, handle)
        threading.Thread(target=send_signals, name="bloompy timer", daemon=True).start()
        return stopped.set
    signal.signal(signal.SIGALRM, handle)
    signal.setitimer(signal.ITIMER_REAL, first_s, interval_s)
    return lambda: signal.setitimer(signal.ITIMER_REAL, 0)
