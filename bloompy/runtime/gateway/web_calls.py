"""`WebCalls`, which serves `/call/NAME`, `/watch/NAME` and `/openapi.json` on the web port of a service.

The port's `AccessGuard` has already checked the password or the account, and the headers Host and Origin. In addition, we accept only POST
with the type `application/json`. A browser sends that to another origin only after asking for permission, which we never grant.
"""

from __future__ import annotations

import asyncio
import math
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from typing import Any

import msgspec

from bloompy.base.limits import Limits
from bloompy.errors import CallTimeout, UsageError
from bloompy.runtime.gateway.endpoints import CollectionEndpoint, JsonCall, OperationEndpoint, endpoint_of, json_object, offered_names
from bloompy.runtime.gateway.json_forms import JsonForms
from bloompy.runtime.gateway.openapi import DEFAULT_TIMEOUT_S, JSON, JSON_LINES, MAX_TIMEOUT_S, openapi_document
from bloompy.runtime.gateway.problems import Problem, unanswered
from bloompy.runtime.groups.shape import shape_of
from bloompy.runtime.node import Node
from bloompy.runtime.services.connection import Connection, connect
from bloompy.runtime.services.exchanges import Exchange, Exchanges
from bloompy.runtime.services.remote_collections import Watch
from bloompy.runtime.transports.connections.receive_budget import SMALL_BYTES
from bloompy.runtime.transports.credentials import Secret
from bloompy.runtime.web.messages import HttpRequest, HttpResponse, Pieces
from bloompy.runtime.web.request_body import BodyTooLong

MOST = {"watches": 100, "waiting calls": 200, "calls and reads": 150}
"""How many requests of each sort a port serves at once.

Together they leave connections for `/health` and the page. Waiting calls have their own limit, so they can't keep out the call that would
end their wait. Each watch holds a part of the port's room for transfers, so these must leave some for uploads.
"""
_MOST_READING = 8
"""At most this many reads and snapshots are collected at once, since each can be as large as its table. Others wait for their turn."""
_UNSENT_BYTES = 32 * 1024 * 1024
"""The room for the lines that watchers have yet to take. A line that is alone always has room."""
HEARTBEAT_S = 20.0
"""A quiet watch gets an empty change at this interval, because proxies and `fetch` give up on a silent response."""
_NO_CHANGE = b'{"inserted":[],"deleted":[]}\n'


class WebCalls:
    """The handler for the requests to one node's service. It is a client of that node, or of its whole group.

    Raises:
        UsageError: the class has opted in, but offers nothing, or has a type that cannot be written in JSON.
    """

    def __init__(self, node: Node[Any], secret: Secret) -> None:
        self._node = node
        self._secret = secret
        self._service = service = type(node.program)
        self._connection: Connection[Any] | None = None  # opened by the first request
        self._in_flight: Counter[str] = Counter()
        self._unsent = _UnsentLines()
        self._reading = asyncio.Semaphore(_MOST_READING)
        self._running_calls: dict[str, asyncio.Event] = {}  # by caller

        self._is_enabled = getattr(service, "__web_calls__", False)
        if not isinstance(self._is_enabled, bool):
            raise UsageError(f"{service.__name__}.__web_calls__ is {self._is_enabled!r:.80}", hint="write True or False")
        self._forms = JsonForms()
        self._endpoints = {name: endpoint_of(service, name, self._forms) for name in offered_names(service) if self._is_enabled}
        if self._is_enabled and not self._endpoints:
            hint = "declare an @operation, or a table with public=True"
            raise UsageError(f"{service.__name__} has __web_calls__ = True, but offers nothing to clients", hint=hint)

    def close(self) -> None:
        """Stop the client. Call this after the web server has stopped."""
        if self._connection is not None:
            self._connection.stop()

    @staticmethod
    def serves(path: str) -> bool:
        """Return whether a request belongs to this handler."""
        return path == "/openapi.json" or path.startswith(("/call/", "/watch/"))

    async def __call__(self, request: HttpRequest) -> HttpResponse:
        """Answer a request for which `serves` is true."""
        try:
            return await self._answer(request)
        except Problem as problem:
            headers = {}
            if problem.json["error"] == "method":
                headers["Allow"] = "GET, HEAD" if request.path == "/openapi.json" else "POST"
            elif problem.json["error"] == "busy":
                headers["Retry-After"] = "1"
            elif key := problem.json.get("idempotency_key"):
                headers["Idempotency-Key"] = key
            return HttpResponse(_line(problem.json), problem.status, JSON, headers)

    async def _answer(self, request: HttpRequest) -> HttpResponse:
        service = self._service
        if not self._is_enabled:
            raise Problem("unknown", f"{service.__name__} takes no calls on its web port", "write `__web_calls__ = True` in the class")
        if request.method not in (("GET", "HEAD") if request.path == "/openapi.json" else ("POST",)):
            raise Problem("method", f"{request.path:.80} doesn't accept {request.method}")
        if request.path == "/openapi.json":
            return HttpResponse(_line(openapi_document(service, self._endpoints.values(), self._forms)), type=JSON)

        _, verb, name = request.path.split("/", 2)
        endpoint = self._endpoints.get(name) or endpoint_of(service, name, self._forms)
        if request.headers.get("content-type", "").partition(";")[0].strip().lower() != JSON:
            raise Problem("content_type", f"the body must have the type {JSON}, even if it is empty")
        timeout_s = _timeout_of(request)
        if isinstance(endpoint, CollectionEndpoint):
            return await (self._watch if verb == "watch" else self._read)(request, endpoint, timeout_s)
        if verb == "watch":
            raise Problem("unknown", f"{name} is an operation, so it cannot be watched", f"use /call/{name}")
        return await self._call(request, endpoint, timeout_s)

    # -- calls

    async def _call(self, request: HttpRequest, endpoint: OperationEndpoint, timeout_s: float) -> HttpResponse:
        waits = endpoint.served.declared.waits
        self._admit("waiting calls" if waits else "calls and reads")
        json = await _json_in(request)
        exchanges = self._exchanges()
        key = request.headers.get("idempotency-key")
        call = JsonCall(endpoint, exchanges, json, key and key.strip())
        if waits:
            request.cancel_on_hang_up()  # The exchange withdraws a call that is cancelled.

        # A client may have only one request of a caller in flight. So a retry waits for the earlier attempt, and then gets its record.
        caller, _, _ = call.id
        deadline = asyncio.get_running_loop().time() + timeout_s
        try:
            async with asyncio.timeout_at(deadline):
                while (earlier := self._running_calls.get(caller)) is not None:
                    await earlier.wait()
                    timeout_s = max(deadline - asyncio.get_running_loop().time(), 0.001)
        except TimeoutError:
            raise call.unanswered(CallTimeout(f"an earlier attempt at this call of {endpoint.name} has no answer yet")) from None
        self._running_calls[caller] = asyncio.Event()
        try:
            return HttpResponse(_line(await exchanges.run_async(call.exchange(timeout_s))), type=JSON)
        finally:
            self._running_calls.pop(caller).set()

    # -- reads and watches

    async def _read(self, request: HttpRequest, endpoint: CollectionEndpoint, timeout_s: float) -> HttpResponse:
        self._admit("calls and reads")
        json = await _json_in(request)
        return HttpResponse(await self._collect(endpoint, endpoint.read(self._exchanges(), json), timeout_s), type=JSON)

    async def _watch(self, request: HttpRequest, endpoint: CollectionEndpoint, timeout_s: float) -> HttpResponse:
        self._admit("watches")
        json = await _json_in(request)
        watch = endpoint.watch(self._exchanges(), json)
        _after_response(watch.close)
        _after_response(lambda: self._unsent.release(watch))
        request.cancel_on_hang_up()
        # We fetch the snapshot first, so that a watch that can't begin gets the status of its problem.
        self._unsent.hold(watch, await self._collect(endpoint, endpoint.next_change(watch), timeout_s))
        return HttpResponse(self._lines(endpoint, watch), type=JSON_LINES)

    async def _collect(self, endpoint: CollectionEndpoint, exchange: Exchange[Any], timeout_s: float) -> bytes:
        """Return the rows of a read or a snapshot as a line."""
        try:
            async with asyncio.timeout(timeout_s), self._reading:
                return _line(await self._exchanges().run_async(exchange))
        except TimeoutError:
            raise unanswered(CallTimeout(f"the service has not sent the rows of {endpoint.name} within {timeout_s:g} s")) from None

    async def _lines(self, endpoint: CollectionEndpoint, watch: Watch) -> Pieces:
        """Yield the snapshot and then each change. We poll only when the client has taken a line, so the service drops a slow one."""
        try:
            exchanges = self._exchanges()
            while True:
                yield self._unsent[watch]
                self._unsent.release(watch)
                poll = asyncio.ensure_future(exchanges.run_async(endpoint.next_change(watch)))
                try:
                    while not (await asyncio.wait([poll], timeout=HEARTBEAT_S))[0]:
                        yield _NO_CHANGE
                finally:
                    if not poll.cancel():
                        poll.exception()  # Otherwise asyncio would log the error of a poll that nobody wants any more.
                self._unsent.hold(watch, _line(poll.result()))
        except Problem as problem:
            yield _line(problem.json)

    # -- shared

    def _admit(self, sort: str) -> None:
        """Count the current request until its response has ended. Raise Problem if there are too many of its sort."""
        if self._in_flight[sort] >= MOST[sort]:
            raise Problem("busy", f"this member already serves {MOST[sort]} {sort}")
        self._in_flight[sort] += 1
        _after_response(lambda: self._in_flight.subtract([sort]))

    def _exchanges(self) -> Exchanges:
        """Return the client, or raise Problem if the node isn't running."""
        node = self._node
        if node.state != "running":
            raise Problem("busy", f"this member is {node.state}")
        address = node.address if shape_of(node.program) is None else node.program.me
        if self._connection is None:
            connection = connect(self._service, address, secret=self._secret, limits=Limits(recorded_bytes=0))
            connection.start()
            self._connection = connection
        self._connection.exchanges.address = address  # A node that has restarted may have another port.
        return self._connection.exchanges


class _UnsentLines:
    """The line that each watcher has yet to take."""

    def __init__(self) -> None:
        self._lines: dict[Watch, bytes] = {}

    def __getitem__(self, watch: Watch) -> bytes:
        return self._lines[watch]

    def hold(self, watch: Watch, line: bytes) -> None:
        """Keep a line, or raise Problem if it is large and has no room."""
        if len(line) > SMALL_BYTES and self._lines and sum(map(len, self._lines.values())) + len(line) > _UNSENT_BYTES:
            raise Problem("busy", "too many rows are waiting for slow watchers", "start a new watch later, or at another member")
        self._lines[watch] = line

    def release(self, watch: Watch) -> None:
        """Drop the line of a watcher, if it has one."""
        self._lines.pop(watch, None)


def _after_response(clean_up: Callable[[], object]) -> None:
    """Call a function when the current response has ended in any way. The `finally` of a stream would not run unless it had begun."""
    task = asyncio.current_task()
    assert task is not None
    task.add_done_callback(lambda _: clean_up())


def _timeout_of(request: HttpRequest) -> float:
    if request.query.keys() - {"timeout_s"}:
        raise Problem("invalid", "the only parameter of the URL is timeout_s", "send the arguments in the body, as a JSON object")
    timeout_s = math.nan
    with suppress(ValueError):
        timeout_s = float(request.query.get("timeout_s", DEFAULT_TIMEOUT_S))
    if not 0 < timeout_s <= MAX_TIMEOUT_S:
        raise Problem("invalid", f"timeout_s must be a positive number of at most {MAX_TIMEOUT_S:g}")
    return timeout_s


async def _json_in(request: HttpRequest) -> dict[str, Any]:
    try:
        body = await request.body.whole()
    except BodyTooLong as error:
        raise Problem("too_large", f"a request may have {error.args[0]:,} bytes") from None
    return json_object(body or b"{}", "the body")


def _line(json: Any) -> bytes:
    return msgspec.json.encode(json) + b"\n"
