"""The real machine. `Machine` documents its methods. They import large modules late, so that workers and commands start quickly."""

from __future__ import annotations

import os
import random
import socket
import threading
import time
from collections.abc import Callable, Coroutine, Iterable, Iterator
from contextlib import suppress
from queue import SimpleQueue
from typing import TYPE_CHECKING, Any, NoReturn

from bloompy.base import os_compat
from bloompy.base.os_compat import sockets
from bloompy.runtime.machine.files import Files
from bloompy.runtime.machine.interface import ALL_INTERFACES, Machine
from bloompy.runtime.machine.name_lookup import addresses_to_bind, addresses_to_try, family_of, socket_address_of
from bloompy.runtime.machine.unix_only import REAL_JOBS, require_unix

if TYPE_CHECKING:
    import asyncio
    from concurrent.futures import Future

    from anyio import CapacityLimiter

    from bloompy.runtime.machine.processes import StartChild


_FUTURE_CHECK_S = 1.0
"""How often a caller that waits for a future can check that its event loop is still running."""


class RealMachine(Machine):
    """The computer on which this interpreter runs."""

    def __init__(self) -> None:
        super().__init__()
        self.files = Files()
        self.random = random.Random()  # The global generator belongs to the user, who may have seeded it.
        os_compat.after_fork_in_child(self.random.seed)
        self.owns_interpreter = True

    def __reduce__(self) -> str:
        """Let an object that is copied, or pickled for another process, use the machine of that process."""
        return "REAL_MACHINE"

    # -- time

    def time(self) -> float:
        return time.time()

    def monotonic(self) -> float:
        return time.monotonic()

    def sleep(self, seconds: float) -> None:
        time.sleep(seconds)

    def work(self, seconds: float) -> None:
        """Do nothing, because real work has taken its time already."""

    def check_wait(self, since: float, awaited: str) -> None:
        """Do nothing, because a real caller may wait as long as it likes."""

    def check_may_block(self) -> None:
        """Do nothing, because a real thread may always block."""

    # -- the process

    def host_name(self) -> str:
        return socket.gethostname()

    def pid(self) -> int:
        return os.getpid()

    def user_name(self) -> str:
        import getpass

        try:
            return getpass.getuser()
        except OSError:
            return ""

    def start_number(self) -> int:
        return time.time_ns()

    def token_bytes(self, count: int = 32) -> bytes:
        return os.urandom(count)

    def exit(self, status: int) -> NoReturn:
        os._exit(status)

    def process_launcher[T](self, of_system: Callable[[], T], of_machine: Callable[[StartChild], T]) -> T:
        require_unix(REAL_JOBS)
        return of_system()

    def require_real(self, feature: str, hint: str) -> None:
        """Do nothing, because this machine is real."""

    # -- threads

    def thread(self, target: Callable[..., object], *arguments: Any, name: str) -> threading.Thread:
        return threading.Thread(target=target, args=arguments, name=name, daemon=True)

    def current_thread(self) -> object:
        return threading.current_thread()

    def thread_local(self) -> threading.local:
        return threading.local()

    def lock(self) -> threading.Lock:
        return threading.Lock()

    def semaphore(self, count: int) -> threading.BoundedSemaphore:
        return threading.BoundedSemaphore(count)

    def event(self) -> threading.Event:
        return threading.Event()

    def condition(self) -> threading.Condition:
        return threading.Condition()

    def queue(self) -> SimpleQueue[Any]:
        return SimpleQueue()

    def map_in_threads[T](self, function: Callable[[Any], T], items: Iterable[Any], threads: int) -> list[T]:
        from concurrent.futures import ThreadPoolExecutor

        with ThreadPoolExecutor(threads) as pool:
            return list(pool.map(function, items))

    def wait_for_future(self, future: Future[Any]) -> None:
        # We wait in steps, also because a signal that reaches another thread would not interrupt an endless wait.
        with suppress(TimeoutError):
            future.exception(_FUTURE_CHECK_S)

    def wait_for_cleanup(self, thread: threading.Thread) -> None:
        thread.join()

    # -- event loops

    def new_event_loop(self) -> asyncio.AbstractEventLoop:
        import asyncio

        create_loop = sockets.loop_factory() or asyncio.new_event_loop
        return create_loop()

    def runner(self, loop_factory: Callable[[], asyncio.AbstractEventLoop] | None = None) -> asyncio.Runner:
        import asyncio

        return asyncio.Runner(loop_factory=loop_factory or sockets.loop_factory())

    async def run_in_thread[T](
        self, function: Callable[..., T], *arguments: Any, limiter: CapacityLimiter | None = None, abandon_on_cancel: bool = False
    ) -> T:
        from anyio import to_thread

        return await to_thread.run_sync(function, *arguments, limiter=limiter, abandon_on_cancel=abandon_on_cancel)

    def run_from_thread[T](self, function: Callable[..., Coroutine[Any, Any, T]], *arguments: Any) -> T:
        from anyio import from_thread

        return from_thread.run(function, *arguments)

    # -- byte streams

    def listen(self, host: str, port: int, backlog: int) -> socket.socket:
        if host == ALL_INTERFACES and socket.has_dualstack_ipv6():
            return socket.create_server(("::", port), family=socket.AF_INET6, backlog=backlog, dualstack_ipv6=True)
        ip_address = "0.0.0.0" if host == ALL_INTERFACES else addresses_to_bind(host)[0]
        return socket.create_server(socket_address_of(ip_address, port), family=family_of(ip_address), backlog=backlog)

    def sockets_towards(self, host: str, port: int) -> Iterator[tuple[socket.socket, Any]]:
        for ip_address in addresses_to_try(host, port):
            yield sockets.with_posix_timeouts(socket.socket(family_of(ip_address))), socket_address_of(ip_address, port)

    def connect(self, host: str, port: int, timeout_s: float | None) -> socket.socket:
        *earlier_addresses, last_address = addresses_to_try(host, port)
        for ip_address in earlier_addresses:
            with suppress(OSError):
                return socket.create_connection((ip_address, port), timeout_s)
        return socket.create_connection((last_address, port), timeout_s)

    async def accept(self, listener: socket.socket) -> socket.socket:
        import asyncio

        connection, _ = await asyncio.get_running_loop().sock_accept(listener)
        return sockets.with_posix_timeouts(connection)

    async def readable(self, connection: socket.socket) -> None:
        await sockets.readable(connection)

    def wait_until_readable(self, connection: socket.socket, timeout_s: float) -> bool:
        return sockets.wait_until_readable(connection, timeout_s)

    def unacknowledged_bytes(self, connection: socket.socket) -> int:
        return os_compat.unacknowledged_bytes(connection.fileno())

    def send_file(self, connection: socket.socket, file: int, offset: int, count: int) -> int:
        return sockets.send_file(connection, file, offset, count)

    # -- messages

    def node[T](self, node_class: Callable[..., T], program: Any, **options: Any) -> T:
        return node_class(program, **options)

    def client_transport[T](self, transport_class: Callable[..., T], *arguments: Any, **options: Any) -> T:
        return transport_class(*arguments, **options)


REAL_MACHINE: Machine = RealMachine()
