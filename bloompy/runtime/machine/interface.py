"""`Machine`: all that a server or client may ask of its computer."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Coroutine, Iterable, Iterator
from contextlib import AbstractContextManager, nullcontext
from typing import TYPE_CHECKING, Any, NoReturn, cast

if TYPE_CHECKING:
    import asyncio
    import socket
    import threading
    from concurrent.futures import Future
    from queue import SimpleQueue
    from random import Random

    from anyio import CapacityLimiter

    from bloompy.runtime.machine.files import Files
    from bloompy.runtime.machine.processes import StartChild


ALL_INTERFACES = ""
"""The host for a port that listens on every interface, with both IPv4 and IPv6."""


class Machine(ABC):
    """A computer, as one process sees it. The real one returns the objects of the standard library, and a simulated one imitates them.

    Attributes:
        files: the files on its disks.
        random: the generator for choices that need not be secret.
        owns_interpreter: whether the process may change what a whole interpreter shares, such as the handlers of signals.
    """

    files: Files
    random: Random
    owns_interpreter: bool

    def __init__(self) -> None:
        self._state: dict[object, object] = {}

    def state[T](self, create: Callable[[], T]) -> T:
        """Return the process's one result of `create`, which is usually a class. Use this in the place of a global variable."""
        if create not in self._state:
            self._state.setdefault(create, create())  # If two threads come here at once, both get the first result.
        return cast(T, self._state[create])

    def token_hex(self, count: int) -> str:
        """Return `token_bytes` as twice as many hexadecimal digits."""
        return self.token_bytes(count).hex()

    def random_id(self, kind: str, count: int) -> str:
        """Return a `token_hex` of at least six bytes that is an id, and no secret. A simulation shows it as a label like "session#1"."""
        return self.labelled(kind, self.token_hex(count))

    def labelled(self, kind: str, value: str) -> str:
        """Return an id of 12 or more hex digits as it is. From now on, a simulation's output shows a label for it."""
        return value

    def show_names_in(self, error: BaseException) -> None:  # noqa: B027
        """Prepare an error that a client raises to its user. In a simulation, the servers in its message get their names."""

    # -- time

    @abstractmethod
    def time(self) -> float:
        """Return the time of day, as `time.time` does."""

    @abstractmethod
    def monotonic(self) -> float:
        """Return seconds that never go back, as `time.monotonic` does."""

    @abstractmethod
    def sleep(self, seconds: float) -> None:
        """Block the calling thread. On a machine that a test has slowed down, this takes longer, but timeouts do not."""

    @abstractmethod
    def work(self, seconds: float) -> None:
        """Account for computing that takes about this long. A simulated thread sleeps, because its code takes no virtual time."""

    @abstractmethod
    def check_wait(self, since: float, awaited: str) -> None:
        """Call this in each round of a loop that polls without a time limit. A simulation raises an error if the test would hang.

        Args:
            since: the `monotonic` time at which the wait began.
            awaited: what the caller waits for, such as "job 3".
        """

    @abstractmethod
    def check_may_block(self) -> None:
        """Raise UsageError in a simulated coroutine. Call this before a blocking call has any effect."""

    def holding_interrupts(self, *, is_atomic: bool) -> AbstractContextManager[object]:
        """Return a block in which Ctrl-C cannot damage a simulation. Unless it is atomic, Ctrl-C still ends its waits."""
        return nullcontext()

    # -- the process

    @abstractmethod
    def host_name(self) -> str:
        """Return the name of the computer."""

    @abstractmethod
    def pid(self) -> int:
        """Return the id of the process."""

    @abstractmethod
    def user_name(self) -> str:
        """Return the name of the user who runs the process, or "" if that user has none."""

    @abstractmethod
    def start_number(self) -> int:
        """Return a number for a server that is starting. It is far greater than at the server's last start on this computer.

        A real machine takes the time in nanoseconds. A simulated one counts the starts, so that the number is the same for all seeds.
        """

    @abstractmethod
    def token_bytes(self, count: int = 32) -> bytes:
        """Return bytes for a key or a unique name. Those of a simulation are the same for all seeds."""

    @abstractmethod
    def exit(self, status: int) -> NoReturn:
        """End the process at once, as `os._exit` does."""

    @abstractmethod
    def process_launcher[T](self, of_system: Callable[[], T], of_machine: Callable[[StartChild], T]) -> T:
        """Create the object with which the caller starts its child processes.

        Args:
            of_system: creates one that asks the operating system.
            of_machine: creates one that calls the given function. A simulated machine chooses this.
        """

    @abstractmethod
    def require_real(self, feature: str, hint: str) -> None:
        """Raise UsageError with this hint if the machine is simulated. `feature` names what cannot be simulated, such as "TLS"."""

    # -- threads

    @abstractmethod
    def thread(self, target: Callable[..., object], *arguments: Any, name: str) -> threading.Thread:
        """Return a daemon thread that has not started. You may use `start`, `join`, `is_alive` and `name`."""

    @abstractmethod
    def current_thread(self) -> object:
        """Return the calling thread, to compare it with a result of `thread`."""

    @abstractmethod
    def thread_local(self) -> threading.local:
        """Return an object whose attributes each thread has for itself."""

    @abstractmethod
    def lock(self) -> threading.Lock:
        """Return a lock. Any lock that a thread holds while it blocks must come from here."""

    @abstractmethod
    def semaphore(self, count: int) -> threading.BoundedSemaphore:
        """Return a semaphore that `count` threads can hold."""

    @abstractmethod
    def event(self) -> threading.Event:
        """Return an event that is not set."""

    @abstractmethod
    def condition(self) -> threading.Condition:
        """Return a condition with a lock of its own. You may use `with`, which you must not nest, `wait`, `wait_for` and `notify_all`."""

    @abstractmethod
    def queue(self) -> SimpleQueue[Any]:
        """Return a queue without a size limit."""

    @abstractmethod
    def map_in_threads[T](self, function: Callable[[Any], T], items: Iterable[Any], threads: int) -> list[T]:
        """Call a function for each item in a pool of threads. Return the results in order, or raise the first error in that order."""

    @abstractmethod
    def wait_for_future(self, future: Future[Any]) -> None:
        """Block until a future is done. Call this in a loop: it may return earlier, and does if an event loop of this process closes."""

    @abstractmethod
    def wait_for_cleanup(self, thread: threading.Thread) -> None:
        """Join a thread that was told to end. A simulation does not wait after a failure, so that its report shows that moment."""

    # -- event loops

    @abstractmethod
    def new_event_loop(self) -> asyncio.AbstractEventLoop:
        """Return a loop for a thread's `run_forever`. Give its `add_reader` and `add_writer` sockets, and not their descriptors."""

    @abstractmethod
    def runner(self, loop_factory: Callable[[], asyncio.AbstractEventLoop] | None = None) -> asyncio.Runner:
        """Return a runner of coroutines for a `with` block. A simulation has its own kind of loop, and ignores `loop_factory`."""

    @abstractmethod
    async def run_in_thread[T](
        self, function: Callable[..., T], *arguments: Any, limiter: CapacityLimiter | None = None, abandon_on_cancel: bool = False
    ) -> T:
        """Await a blocking function, as `anyio.to_thread.run_sync` does."""

    @abstractmethod
    def run_from_thread[T](self, function: Callable[..., Coroutine[Any, Any, T]], *arguments: Any) -> T:
        """In a thread of `run_in_thread`, run a coroutine function in the loop that awaits the thread, and return its result."""

    # -- byte streams. A simulated socket has no descriptor, so all that needs one is a method here.

    @abstractmethod
    def listen(self, host: str, port: int, backlog: int) -> socket.socket:
        """Return a TCP socket that listens at an address of this machine, or at `ALL_INTERFACES`. Port 0 is any free port.

        Raise OSError if that is impossible.
        """

    @abstractmethod
    def sockets_towards(self, host: str, port: int) -> Iterator[tuple[socket.socket, Any]]:
        """For each address of a host, yield a new socket and the argument of its `connect`. Another thread can interrupt that call."""

    @abstractmethod
    def connect(self, host: str, port: int, timeout_s: float | None) -> socket.socket:
        """Return a connected socket with this timeout, as `socket.create_connection` does."""

    @abstractmethod
    async def accept(self, listener: socket.socket) -> socket.socket:
        """Await the next connection. The listener must not be blocking, and the result is not."""

    @abstractmethod
    async def readable(self, connection: socket.socket) -> None:
        """Await bytes, or the end of the stream. With uvloop, the socket is not blocking afterwards."""

    @abstractmethod
    def wait_until_readable(self, connection: socket.socket, timeout_s: float) -> bool:
        """Block until there are bytes, or the stream has ended. Return False if the time is over first."""

    @abstractmethod
    def unacknowledged_bytes(self, connection: socket.socket) -> int:
        """Return how many sent bytes have not reached the peer yet, or 0 if that is unknown."""

    @abstractmethod
    def send_file(self, connection: socket.socket, file: int, offset: int, count: int) -> int:
        """Send up to `count` bytes of an open file of `files`, and return how many, as `os.sendfile` does."""

    # -- messages. Nodes and transports belong to higher layers, so the caller names the class that a real machine uses.

    @abstractmethod
    def node[T](self, node_class: Callable[..., T], program: Any, **options: Any) -> T:
        """Return the node of this server: `node_class(program, **options)`, or its simulated counterpart."""

    @abstractmethod
    def client_transport[T](self, transport_class: Callable[..., T], *arguments: Any, **options: Any) -> T:
        """Return the transport of a client: `transport_class(*arguments, **options)`, or its simulated counterpart.

        The positional arguments must be optional addresses. A simulated machine ignores them.
        """
