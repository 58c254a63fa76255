"""Says so when a coroutine asks for something that the simulation does not have: sockets, files, databases, threads or processes.

A request through the event loop fails the run, because nothing could serve it. A blocking call such as `open` or `sqlite3.connect` does
work, but on the real machine, where no fault hits it and no crash undoes it. The test fails if a node's `main` makes such a call.
"""

from __future__ import annotations

import asyncio
import os
import sys
from collections.abc import Callable
from functools import cache
from types import FrameType
from typing import TYPE_CHECKING, Any, NoReturn

from bloompy.base.human_readable_text import short_place
from bloompy.base.user_code.ownership import is_core_frame, is_standard_file, is_users_file
from bloompy.errors import UsageError

ALLOW = "real I/O"
"""The name with which a test allows such calls: `allow="real I/O"`."""

_REMEDIES = {
    "sockets": "send rows with node.call(…) or node.send(…), or give the code a stand-in for its connection",
    "threads": "call the function directly, and await asyncio.sleep(…) for the time that it would take",
    "processes": "give the code a stand-in for the process",
    "signals": "cancel the task, or crash the node",
    "event loops": "await the coroutine",
    "files": "keep the data in a durable table",
    "databases": "keep the data in a durable table, or in the tables of another node",
}

_REFUSED_METHODS = {
    "sockets": (
        "add_reader",
        "add_writer",
        "connect_accepted_socket",
        "create_connection",
        "create_datagram_endpoint",
        "create_server",
        "create_unix_connection",
        "create_unix_server",
        "getaddrinfo",
        "getnameinfo",
        "remove_reader",
        "remove_writer",
        "sendfile",
        "sock_accept",
        "sock_connect",
        "sock_recv",
        "sock_recv_into",
        "sock_recvfrom",
        "sock_recvfrom_into",
        "sock_sendall",
        "sock_sendfile",
        "sock_sendto",
        "start_tls",
    ),
    "threads": ("run_in_executor", "set_default_executor"),
    "processes": ("connect_read_pipe", "connect_write_pipe", "subprocess_exec", "subprocess_shell"),
    "signals": ("add_signal_handler", "remove_signal_handler"),
}
"""The methods of an event loop that need the real world, by what they need."""

_AUDIT_EVENTS = {
    "open": "files",
    "sqlite3.connect": "databases",
    "socket.bind": "sockets",
    "socket.connect": "sockets",
    "socket.sendto": "sockets",
    "subprocess.Popen": "processes",
    "_thread.start_new_thread": "threads",
    "_thread.start_joinable_thread": "threads",
}
"""What a blocking call uses, by the name of the audit event that Python raises for it (PEP 578)."""

if TYPE_CHECKING:
    # For a type checker, the methods of `AbstractEventLoop` are abstract. It does not see those that the end of this module adds.
    _Loop = asyncio.SelectorEventLoop
else:
    _Loop = asyncio.AbstractEventLoop


class LoopWithoutIO(_Loop):
    """An event loop that refuses sockets, threads, processes and signals.

    Attributes:
        fail: makes the run fail with an error.
        on_real_io: if set, it gets a message and its hint when a callback of this loop makes a blocking call to the real world.
    """

    fail: Callable[[BaseException], None]
    on_real_io: Callable[[str, str], None] | None = None

    def refuse(self, missing: str) -> NoReturn:
        """Raise UsageError, and fail the run too, because a loop that retries would swallow the error."""
        error = UsageError(f"a coroutine asks for {missing}, which a simulation does not have", hint=_REMEDIES[missing])
        self.fail(error)
        raise error

    def watch_blocking_calls(self, report: Callable[[str, str], None]) -> None:
        """Call `report` with a message and a hint for each blocking call by which a callback of this loop reaches the real world."""
        self.on_real_io = report
        _install_audit_hook()


def _refusing_method(missing: str) -> Callable[..., NoReturn]:
    def refuse(self: LoopWithoutIO, *arguments: Any, **options: Any) -> NoReturn:
        self.refuse(missing)

    return refuse


for _missing, _names in _REFUSED_METHODS.items():
    for _name in _names:
        setattr(LoopWithoutIO, _name, _refusing_method(_missing))


@cache
def _install_audit_hook() -> None:
    """Install the hook once. Python cannot remove it again, so only a test that uses `main=` pays for it."""
    sys.addaudithook(_on_audit_event)


def frame_to_blame(caller: FrameType) -> FrameType:
    """Return the user's frame that has led to a call in a library. Return the caller itself if the task has no such frame."""
    frame: FrameType | None = caller
    while frame is not None and not is_core_frame(frame):
        if is_users_file(frame.f_code.co_filename) and frame.f_code.co_filename != "<string>":  # That is generated code, as of a dataclass.
            return frame
        frame = frame.f_back
    return caller


def _on_audit_event(event: str, arguments: tuple[Any, ...]) -> None:
    if event not in _AUDIT_EVENTS:
        return
    loop = asyncio._get_running_loop()
    if not isinstance(loop, LoopWithoutIO) or loop.on_real_io is None:
        return
    # Reading a file, such as a configuration, gives the same in every run.
    if event == "open" and not arguments[2] & (os.O_WRONLY | os.O_RDWR):
        return
    if event == "sqlite3.connect" and arguments[0] == ":memory:":
        return
    caller = _first_frame_outside_standard_library(sys._getframe(1))
    if caller is not None and not is_core_frame(caller):  # Otherwise an import or bloompy itself has written a cache.
        _report(loop.on_real_io, caller, _AUDIT_EVENTS[event])


def report_real_loop(loop: LoopWithoutIO, frame: FrameType) -> None:
    """Report that the code above a frame runs a real event loop, if this loop watches blocking calls. It cannot watch the other's calls."""
    if loop.on_real_io is None:
        return
    caller = _first_frame_outside_standard_library(frame)
    while caller is not None and is_core_frame(caller):
        caller = _first_frame_outside_standard_library(caller.f_back)
    if caller is not None:
        _report(loop.on_real_io, caller, "event loops")


def _report(on_real_io: Callable[[str, str], None], caller: FrameType, used: str) -> None:
    place = short_place(f"{caller.f_code.co_filename}:{caller.f_lineno}")
    message = f"{place} uses real {used}, which are not simulated: no fault hits them, and no crash undoes what they have done"
    on_real_io(message, _REMEDIES[used])


def _first_frame_outside_standard_library(frame: FrameType | None) -> FrameType | None:
    """Return the innermost frame outside the standard library. One of the import system counts as outside, because it writes caches."""
    while frame is not None and is_standard_file(frame.f_code.co_filename) and not is_core_frame(frame):
        frame = frame.f_back
    return frame
