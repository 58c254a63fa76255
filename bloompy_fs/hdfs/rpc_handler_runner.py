"""Runs the handler of one RPC call at the NameNode.

A handler is a coroutine. It submits operations to the NameNode's rules one after the other with `call.ask`, and builds the response from
their results. `RpcCall` drives the coroutine, and the server resumes it whenever the rules have answered.
"""

from __future__ import annotations

import asyncio
import time
from collections import deque
from collections.abc import Callable, Coroutine, Generator, Mapping
from types import coroutine
from typing import Any

from attrs import define, field

from bloompy.base.traceback_logger import traceback_logger
from bloompy_fs.common.java_exceptions import RemoteException
from bloompy_fs.dataport.block_tokens import BlockTickets
from bloompy_fs.errors import error_of

log = traceback_logger("bloompy.server")

type Row = tuple[str, str, tuple[Any, ...]]
"""A request to the rules: (operation, path, arguments)."""
type Outcome = tuple[str, Any]
"""The answer of the rules: (error code or "", result)."""
type MessageFields = Mapping[str, Any]
"""The fields of a client's request message."""
type Answer = Mapping[str, Any]
"""The fields of a response message."""
type Responder = Callable[[Answer | Exception | None], None]
"""Ends a call, and sends the response or the error to the client. For None, it sends nothing."""

ANSWERS_S = 600.0
"""How long a client may retry a call. After that, the NameNode forgets the call's answer."""
_POLL_S = 0.002, 0.05
"""The initial and the maximum interval, in seconds, at which a waiting call polls the NameNode's tables."""
_MAX_WRITES_PER_CALL = 4096
"""How many request numbers are reserved for the writes of one call. A call needs many writes if it creates all parents of a directory."""
_MAX_WRITES_BEFORE_RERUN = 256
"""A failed call runs again only until it has made this many writes. Each retry first repeats all earlier ones, so this bounds its work."""
_SPARE_WRITES = 512
"""The spare request numbers of a call begin after this many ordinary ones."""


@define(eq=False)
class RpcClientState:
    """The state of one client, shared by all its connections.

    Attributes:
        session: the name of the session in which the client's writes run.
        late_until_s: until this time, the calls of other clients do not wait for this client (see `group_commit`).
    """

    session: str
    late_until_s: float = 0.0
    _last: deque[tuple[float, int]] = field(factory=deque)  # samples of (time, write number), the oldest first
    _acked: int = 0  # the highest sampled number that is older than ANSWERS_S

    def acked(self, number: int, now_s: float) -> int:
        """Record a write with this number, and return the lowest write number that the client may still retry.

        The NameNode keeps the answer to each write until the client acknowledges it. HDFS clients never acknowledge answers.
        However, their call numbers rise over time. So a number that was in use more than `ANSWERS_S` ago counts as acknowledged, and so do
        all lower numbers.
        """
        if not self._last or now_s - self._last[-1][0] > ANSWERS_S / 10:
            self._last.append((now_s, number))
        while now_s - self._last[0][0] > ANSWERS_S:
            self._acked = max(self._acked, self._last.popleft()[1])
        return min(self._acked, number)


@coroutine
def _wait(wanted: Row | float) -> Generator[Row | float, Outcome, Outcome]:
    """Suspend the handler, and yield `wanted` to `RpcCall.resume`.

    `wanted` is a request, or the length of a pause in seconds. Return the value that resumes the handler.
    """
    return (yield wanted)


@define(eq=False)
class RpcCall:
    """One RPC call in progress. The server calls `start` once, and then `resume` with each answer of the rules.

    The handler runs as a bare coroutine without an asyncio task, because most calls wait for only one answer.

    A retried call repeats its writes with the same request numbers. So the rules return the original answers, even from a new leader.
    This works only if a handler issues the same writes whenever it gets the same answers.

    Hadoop remembers only the calls that have succeeded, and runs a failed call again. So if a handler fails because the rules have rejected
    its last write, it runs again with the next request numbers, once for each retry of the client. A later retry goes through the same
    failed runs, and so reaches the stored answers of the run that has succeeded.

    Attributes:
        number: the call number, which the client has chosen.
        retries: how often the client has sent this call before.
        client: the state of the calling client.
        reader: the name of the session in which the call's reads run.
        host: the IP address of the client.
        program: the NameNode's program. Handlers read its tables for facts that no operation returns.
        tickets: issues block tokens.
        has_client_left: returns whether the call's connection has ended.
    """

    number: int
    retries: int
    client: RpcClientState
    reader: str
    host: str
    program: Any
    tickets: BlockTickets
    _ask: Callable[[RpcCall, Row], None]  # submits a request to the rules
    _answer: Responder
    has_client_left: Callable[[], bool] = lambda: False
    _rows: int = 0  # the number of writes so far
    _reruns: int = 0  # how often the handler has run again
    _has_last_write_failed: bool = False
    _handler: Callable[[RpcCall], Coroutine[Any, Any, Answer]] | None = None  # creates the coroutine for one run
    _work: Coroutine[Any, Any, Answer] | None = None  # the running handler

    @property
    def has_written(self) -> bool:
        """Whether this call has issued a write."""
        return self._rows > 0

    def next_number(self) -> int:
        """Allocate the request number for this call's next write. A retry of the call gets the same numbers."""
        self._rows += 1
        return self.number * _MAX_WRITES_PER_CALL + self._rows

    def use_spare_numbers(self) -> None:
        """Give the next writes numbers that no ordinary write has. A handler calls this before writes that a retry may not repeat.

        The retry would otherwise send another write under the same number, and get the answer of the wrong one.
        """
        self._rows = max(self._rows, _SPARE_WRITES)

    async def ask(self, op: str, path: str, *args: Any) -> Any:
        """Run an operation in the NameNode's rules, and return its result. Raise FsError if the operation fails."""
        writes_before = self._rows
        if writes_before >= _MAX_WRITES_PER_CALL:  # The next number belongs to the client's next call.
            raise RemoteException("IOException", f"The call needs more than {_MAX_WRITES_PER_CALL} writes. Try it again as a new call.")
        code, result = await _wait((op, path, args))
        if self._rows > writes_before:
            self._has_last_write_failed = bool(code)
        if code:
            raise error_of(code, path, None, result)
        return result

    async def pause(self, seconds: float) -> None:
        """Suspend the handler for some seconds. Handlers cannot use `asyncio.sleep`, because they do not run in a task."""
        await _wait(seconds)

    async def until(self, condition: Callable[[], object], limit_s: float) -> bool:
        """Poll until `condition` is true, and return True. Return False if it is still false after `limit_s`."""
        deadline = time.monotonic() + limit_s
        pause_s, longest_pause_s = _POLL_S
        while not condition():
            if time.monotonic() >= deadline:
                return False
            await self.pause(pause_s)
            pause_s = min(2 * pause_s, longest_pause_s)
        return True

    def start(self, handler: Callable[[RpcCall], Coroutine[Any, Any, Answer]]) -> None:
        """Start the coroutine that `handler` returns for this call, and run it until it first waits."""
        self._handler = handler
        self._has_last_write_failed = False
        self._work = handler(self)
        self.resume()

    def resume(self, outcome: Outcome | None = None) -> None:
        """Resume the handler with the answer of the rules.

        The handler runs until it makes another request, pauses or returns. This method then submits the request, starts a timer, or sends
        the response, respectively.
        """
        assert self._work is not None
        try:
            wanted = self._work.send(outcome)
        except StopIteration as end:
            self._answer(end.value)
        except (RemoteException, OSError, ValueError) as error:
            self._fail_or_run_again(error)
        except Exception as error:  # a bug in a handler must fail only this call, not the NameNode
            log.exception("the NameNode failed to answer a call of hdfs://")
            self._answer(error)
        else:
            if isinstance(wanted, float):
                asyncio.get_running_loop().call_later(wanted, self.resume)
            else:
                self._ask(self, wanted)

    def _fail_or_run_again(self, error: Exception) -> None:
        """Answer with the handler's error, unless that may be the stored failure of an earlier try."""
        if self._has_last_write_failed and self._reruns < self.retries and self._rows < _MAX_WRITES_BEFORE_RERUN:
            assert self._handler is not None
            self._reruns += 1
            self.start(self._handler)
        else:
            self._answer(error)

    def end(self, error: RemoteException | None) -> None:
        """Abort the handler, and answer the call with an error. With None, the client gets no answer."""
        if self._work is not None:
            self._work.close()
        self._answer(error)
