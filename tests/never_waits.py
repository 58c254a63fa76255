"""What the files `test_never_waits.py` share: they call all public methods of an object that does not run, and judge the errors."""

from __future__ import annotations

import asyncio
import inspect
import socket
import threading
from collections.abc import Callable, Collection, Iterator, Mapping
from concurrent.futures import Future
from contextlib import contextmanager
from typing import Any

from bloompy.errors import BloomError, NodeStopped
from bloompy.runtime.clients.blocking_client import BlockingClient

HANG_S = 120
"""A call that takes this long hangs. The limit only ends a test that would fail anyhow."""


class Planted(Exception):
    """The unexpected error with which a test ends a thread or task."""


def raise_planted(*arguments: Any, **options: Any) -> None:
    raise Planted("planted by the test")


def in_thread(call: Callable[[], Any]) -> Future[Any]:
    """Start a call in a daemon thread, so that a hang fails the test, and does not keep pytest from ending."""
    outcome = Future[Any]()

    def run() -> None:
        try:
            outcome.set_result(call())
        except BaseException as error:
            outcome.set_exception(error)

    threading.Thread(target=run, daemon=True).start()
    return outcome


def assert_clear(outcome: Future[Any], kind: type[BloomError] = NodeStopped, *, says: str = "", cause: type | None = None) -> None:
    """Assert that a call ends with an error of this kind, which has these words, a remedy, and this cause."""
    error = outcome.exception(HANG_S)
    assert isinstance(error, kind), repr(error or outcome.result())
    assert says in error.message
    assert error.hint
    if cause is not None:
        assert isinstance(error.__cause__, cause)


def use_member(thing: Any, name: str, arguments: Mapping[str, Any]) -> Any:
    """Read an attribute, or call a method with the required arguments, which come from a table by their names. Finish the result."""
    member = getattr(thing, name)
    if not inspect.ismethod(member):
        return member
    parameters = inspect.signature(member).parameters.values()
    required = [it for it in parameters if it.default is it.empty and it.kind not in (it.VAR_POSITIONAL, it.VAR_KEYWORD)]
    values = {it.name: arguments.get(f"{name}.{it.name}", arguments.get(it.name, it.empty)) for it in required}
    assert inspect.Parameter.empty not in values.values(), f"the test's table lacks an argument: {values}"
    bound = inspect.BoundArguments(inspect.signature(member), values)
    result = member(*bound.args, **bound.kwargs)
    if inspect.isgenerator(result):
        return list(result)
    is_async = inspect.iscoroutine(result) or inspect.isasyncgen(result) or hasattr(result, "__aenter__")
    return asyncio.run(_finish(result)) if is_async else result


async def _finish(result: Any) -> Any:
    if inspect.iscoroutine(result):
        return await result
    if inspect.isasyncgen(result):
        return [item async for item in result]
    async with result:
        return None


def assert_all_refuse(thing: Any, arguments: Mapping[str, Any], but: Collection[str], kind: type[BloomError] = NodeStopped, **expected: Any) -> None:
    """Assert that each public member of the object's class raises a clear error. So a new method is covered, too.

    `but` names the members that need no running object. `expected` goes to `assert_clear`.
    """
    names = {name for name in dir(type(thing)) if not name.startswith("_")}
    assert names >= set(but)
    for name in sorted(names - set(but)):
        try:
            assert_clear(in_thread(lambda name=name: use_member(thing, name, arguments)), kind, **expected)
        except (AssertionError, TimeoutError) as error:
            error.add_note(f"in {type(thing).__name__}.{name}")
            raise


class MuteServer:
    """A port of this test that accepts connections, and never answers."""

    def __init__(self, listener: socket.socket) -> None:
        self._listener = listener
        self.connections: list[socket.socket] = []
        self.address = f"127.0.0.1:{listener.getsockname()[1]}"

    def await_client(self) -> None:
        """Wait until a client connects. Its call is then waiting for an answer."""
        self.connections.append(self._listener.accept()[0])


@contextmanager
def mute_server() -> Iterator[MuteServer]:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(HANG_S)
        server = MuteServer(listener)
        try:
            yield server
        finally:
            for connection in server.connections:
                connection.close()


def kill_loop(loop: asyncio.AbstractEventLoop) -> None:
    """End an event loop as `sys.exit()` in a callback does. A loop survives ordinary exceptions."""

    def leave() -> None:
        raise SystemExit("planted by the test")

    loop.call_soon_threadsafe(leave)


def kill_thread_of(client: BlockingClient[Any]) -> None:
    kill_loop(client._thread._loop)
