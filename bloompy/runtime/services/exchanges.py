"""`Exchanges` sends the requests of one client, and waits for their responses.

Each use of a service is an *exchange*: a generator that yields its requests, and gets their responses. Blocking code and coroutines
therefore share all logic, and differ only in how they wait.
"""

from __future__ import annotations

from collections.abc import Callable, Generator
from contextlib import suppress
from itertools import count
from math import inf, nextafter
from typing import Any, cast

import msgspec

from bloompy.errors import AuthenticationError, BloomError, CallTimeout, NodeStopped, RequestFailed, UsageError
from bloompy.program import machine_of
from bloompy.runtime.groups.addresses import layout_of
from bloompy.runtime.node import Node
from bloompy.runtime.services.protocol import DESCRIBE, FORBIDDEN, RESPONSE
from bloompy.schema import PlainRow

type CallId = tuple[str, int, float]
"""The caller of a call, its number, and when it began."""
type Exchange[T] = Generator[tuple[str, PlainRow, float], Any, T]
"""Yields (channel, row, timeout in seconds) for each request."""

_FIRST_CONTACT_S = 2.0
"""If the first request on a channel has no response after this long, we ask whether the service has that channel."""


class Exchanges:
    """The requests of one client to one service.

    Args:
        node: the client's node, which may be a simulated one.
        address: that of the service.
        name: a name that no other client has.
        timeout_s: the default timeout of a call.
        monotonic: a clock for timeouts.

    Attributes:
        farewells: the requests to send when the client stops, as (channel, values), by the caller whose wait each ends.
    """

    def __init__(self, node: Any, address: str, name: str, timeout_s: float, monotonic: Callable[[], float]) -> None:
        self.node = node
        self.address = address
        self.timeout_s = timeout_s
        self.farewells: dict[str, tuple[str, PlainRow]] = {}
        self._name = name
        self._clock = machine_of(node.program).clock
        self._monotonic = monotonic
        self._numbers = count(1)
        self._idle: list[CallId] = []  # the last call of each caller that has its answer
        self._earliest = -inf  # the service accepts no new caller that begins before this time
        self._confirmed: set[str] = set()  # the channels that the service is known to have

    # -- ids

    def now(self) -> float:
        """Return the time on the client's clock."""
        return float(self._clock())

    def new_caller(self) -> str:
        """Return a name that no other caller or watch has."""
        return f"{self._name}/{next(self._numbers)}"

    def begin(self) -> CallId:
        """Return the id for a new call. The times of one caller never go back, so its record covers all its earlier calls."""
        try:
            caller, number, since = self._idle.pop()
        except IndexError:
            caller, number, since = self.new_caller(), 0, -inf
        return caller, number + 1, max(since, self._clock(), self._earliest)

    def end(self, call: CallId) -> None:
        """Let later calls use the caller of one that has its answer. Any other call keeps its caller, so that it can be repeated."""
        self._idle.append(call)

    def note_horizon(self, horizon: float) -> None:
        """Let later calls begin after the service's horizon, however far our clock is behind."""
        self._earliest = max(self._earliest, nextafter(horizon, inf))

    # -- requests

    def ask(self, channel: str, values: PlainRow, timeout_s: float) -> Exchange[Any]:
        """Send a request until it has a response, and return that. `values` begins with the caller and its number."""
        row = self.address, self.node.address, *values
        deadline = self._monotonic() + timeout_s
        left_s = timeout_s
        first_contact_s = min(timeout_s / 2, _FIRST_CONTACT_S)
        while True:
            is_new = channel not in self._confirmed
            try:
                response = yield channel, row, min(left_s, first_contact_s) if is_new else left_s
            except CallTimeout as error:
                if isinstance(error, RequestFailed):
                    if not error.is_about_ticket:
                        if is_new:
                            yield from self.check_channel(channel, first_contact_s)
                        raise
                elif is_new and left_s > first_contact_s:
                    if channel not in self._confirmed:  # Another call may have had a response meanwhile.
                        yield from self.check_channel(channel, min(left_s - first_contact_s, first_contact_s))
                else:
                    if not error.reason:
                        self._confirmed.discard(channel)  # The service may run another version by now.
                        error.reason = self._trouble()
                    raise
                if (left_s := deadline - self._monotonic()) <= 0:
                    error.reason = error.reason or self._trouble()
                    raise
            else:
                if response.status == FORBIDDEN:
                    message = f"the service at {self.address} doesn't allow {response.data.decode()} this use of {response.subject}"
                    raise AuthenticationError(message, hint="the function that its nodes get as users= decides that")
                self._confirmed.add(channel)
                return response

    def _trouble(self) -> str:
        """Return why the client can't connect to the service, as far as its transport knows."""
        if not isinstance(self.node, Node):
            return ""
        members = [member for partition in layout_of(self.address) or [[self.address]] for member in partition]
        return "; ".join(f"{member}: {trouble}" for member in members if (trouble := self.node.trouble(member)))

    def _in_clients_words(self, error: BaseException) -> BaseException:
        """Return an error of the client's node without its advice, which is about methods that a client doesn't have."""
        if isinstance(error, NodeStopped) and "parent process" in error.message:
            return NodeStopped(f"the client of {self.address} runs in the parent process", hint="call `connect` again after the fork")
        if isinstance(error, NodeStopped) and error.__cause__ is None:
            return NodeStopped(f"the client of {self.address} is not running", hint="use it inside the `with` block of `connect`")
        if isinstance(error, UsageError) and "call_sync" in error.message:
            hint = "write `await client.NAME.aio(…)`, or `async for` with a watch"
            return UsageError("a coroutine cannot wait for a service with a blocking call", hint=hint)
        return error

    def check_channel(self, channel: str, timeout_s: float) -> Exchange[bool]:
        """Return whether the service answers. Raise RequestFailed if it says that it can't take our requests on a channel."""
        try:
            response = yield DESCRIBE, (self.address, self.node.address, self.new_caller(), 1), timeout_s
        except CallTimeout:
            return False
        offered = msgspec.json.decode(response.data, type=dict[str, str])
        ours = machine_of(self.node.program).program.schemas[channel]
        if channel not in offered:
            names = sorted({name.rpartition(".")[0] for name in offered if name != DESCRIBE})
            subject = channel.rpartition(".")[0]
            problem = (
                f"has {subject} with another number of arguments" if subject in names else f"has no {subject}, only {', '.join(names)}"
            )
        elif offered[channel] != str(ours):
            problem = f"doesn't answer, and declares ({_users_columns(offered[channel])}) where we have ({_users_columns(str(ours))})"
        else:
            self._confirmed.add(channel)
            return True
        hint = "pass connect the class that the service runs; after a change, update the service before its clients"
        raise RequestFailed(f"the service at {self.address} {problem}", hint=hint) from None

    def tell(self, channel: str, values: PlainRow) -> None:
        """Send a request that needs no response, unless the client has stopped. It may be lost."""
        with suppress(BloomError):
            self.node.send(channel, (self.address, self.node.address, *values))

    def say_farewell(self) -> None:
        """End all waiting calls and watches."""
        while self.farewells:
            self.tell(*self.farewells.popitem()[1])

    # -- waiting

    def run[T](self, exchange: Exchange[T]) -> T:
        """Block until an exchange has ended, and return its result."""
        __tracebackhide__ = True
        try:
            channel, row, timeout_s = next(exchange)
            while True:
                try:
                    response = self.node.call_sync(channel, row, reply=RESPONSE, timeout_s=timeout_s, share_reply=True)
                except BaseException as error:  # The exchange may have to withdraw its call, even after Ctrl-C.
                    channel, row, timeout_s = exchange.throw(self._in_clients_words(error))
                else:
                    channel, row, timeout_s = exchange.send(response)
        except StopIteration as end:
            return cast(T, end.value)

    async def run_async[T](self, exchange: Exchange[T]) -> T:
        """Wait until an exchange has ended, and return its result."""
        __tracebackhide__ = True
        try:
            channel, row, timeout_s = next(exchange)
            while True:
                try:
                    response = await self.node.call(channel, row, reply=RESPONSE, timeout_s=timeout_s, share_reply=True)
                except BaseException as error:  # The exchange may have to withdraw its call, even if the task is cancelled.
                    channel, row, timeout_s = exchange.throw(self._in_clients_words(error))
                else:
                    channel, row, timeout_s = exchange.send(response)
        except StopIteration as end:
            return cast(T, end.value)


def _users_columns(schema: str) -> str:
    """Return the text of a request's columns without those of its header."""
    return ", ".join(column for column in schema.replace(" ->", ",").split(", ") if not column.lstrip("@").startswith("call_"))
