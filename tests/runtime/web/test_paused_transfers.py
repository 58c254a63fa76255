"""Uploads and downloads may pause, but paused ones make room for other clients. The tests move the clock of the server's event loop."""

from __future__ import annotations

import asyncio
import socket
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, suppress

import pytest

from bloompy.runtime.event_loop_factory import run
from bloompy.runtime.web import connection, server
from bloompy.runtime.web.messages import HttpRequest, HttpResponse, Pieces, text
from bloompy.runtime.web.server import WebServer
from bloompy.runtime.web.transfer_room import DOWNLOAD_BYTES, UPLOAD_BYTES

UPLOAD = b"PUT /upload HTTP/1.0\r\nHost: localhost\r\nContent-Length: 6\r\n\r\none"
DOWNLOAD = b"GET /%d HTTP/1.0\r\nHost: localhost\r\n\r\n"
"""Asks for so many pieces of 10,000 bytes."""
TRANSFERS = [
    pytest.param(UPLOAD, id="upload"),
    pytest.param(DOWNLOAD % 1_000, id="download"),
    pytest.param(DOWNLOAD % 10, id="download in the kernel", marks=pytest.mark.skipif(sys.platform != "linux", reason="only Linux tells")),
]


class Site:
    """A server whose event loop runs only during calls of these methods, and whose time passes only in `wait`."""

    def __init__(self, stack: ExitStack) -> None:
        self._stack = stack
        self._now_s = 0.0
        self._requests = 0
        self._loop = asyncio.SelectorEventLoop()
        self._loop.time = lambda: self._now_s
        stack.callback(self._loop.close)
        self.server = self._loop.run_until_complete(WebServer(self._answer, transfer_patience_s=3_600).__aenter__())
        stack.callback(self.wait, 1)
        stack.callback(lambda: self._loop.run_until_complete(self.server.__aexit__()))

    async def _answer(self, request: HttpRequest) -> HttpResponse:
        async def pieces() -> Pieces:
            for _ in range(int(request.path[1:])):
                yield bytes(10_000)
            yield b"onetwo"

        self._requests += 1
        if request.path == "/denied":
            return text("no", 401)
        if request.path.startswith("/whole"):
            return HttpResponse(bytes(int(request.path.removeprefix("/whole"))) + b"onetwo")
        return HttpResponse(await request.body.whole() if request.method == "PUT" else pieces())

    def _run_until(self, condition: Callable[[], object] = lambda: True) -> None:
        self._loop.run_until_complete(asyncio.sleep(0))
        while not condition():
            self._loop.run_until_complete(asyncio.sleep(0))

    def wait(self, seconds: int) -> None:
        for _ in range(seconds):
            self._now_s += 1
            self._run_until()

    def begin(self, request: bytes) -> socket.socket:
        """Return a client that has sent these bytes, and has read nothing."""
        client = self._stack.enter_context(socket.socket())
        client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 16_384)
        known = set(self.server.connections)
        requests = self._requests + bool(request)
        client.connect(("127.0.0.1", int(self.server.address.rpartition(":")[2])))
        client.sendall(request)
        client.setblocking(False)
        self._run_until(lambda: self.server.connections - known and self._requests == requests)
        self.wait(2)
        return client

    def finish(self, client: socket.socket, request: bytes) -> bool:
        """Continue a transfer. Return True if it is complete, and False if the connection was reset."""
        response = bytearray()
        with client, suppress(ConnectionError):
            if request.startswith(b"PUT"):
                client.sendall(b"two")
            while piece := self._loop.run_until_complete(self._loop.sock_recv(client, 2**20)):
                response += piece
            assert response.endswith(b"onetwo")
            return True
        return False


@pytest.fixture
def site(monkeypatch: pytest.MonkeyPatch) -> Iterator[Site]:
    monkeypatch.setattr(server, "_MAX_CONNECTIONS", 4)
    with ExitStack() as stack:
        yield Site(stack)


@pytest.mark.slow
@pytest.mark.parametrize("transfer", TRANSFERS)
def test_a_transfer_may_pause_but_not_for_ever(site: Site, transfer: bytes) -> None:
    early = site.begin(transfer)
    late = site.begin(transfer)
    site.wait(3_500)
    assert len(site.server.connections) == 2
    assert site.finish(early, transfer)
    site.wait(200)
    assert not site.finish(late, transfer)


@pytest.mark.parametrize("sent", [b"", UPLOAD.replace(b"upload HTTP/1.0", b"denied HTTP/1.1")], ids=["silent", "rejected"])
def test_other_clients_may_not_pause(site: Site, sent: bytes) -> None:
    site.begin(sent)
    site.wait(65)
    assert not site.server.connections


@pytest.mark.slow
@pytest.mark.parametrize("transfer", TRANSFERS)
def test_a_full_port_ends_the_longest_pauses(site: Site, transfer: bytes) -> None:
    clients = [site.begin(transfer) for _ in range(6)]
    assert [site.finish(client, transfer) for client in clients] == [False] * 2 + [True] * 4


@pytest.mark.slow
@pytest.mark.parametrize("transfer", TRANSFERS)
def test_only_some_transfers_may_pause_for_long(site: Site, transfer: bytes, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(connection, "_MAX_LONG_PAUSES", 2)
    clients = [site.begin(transfer) for _ in range(4)]
    site.wait(65)
    assert [site.finish(client, transfer) for client in clients] == [False, False, True, True]


def test_a_new_transfer_takes_the_descriptors_of_a_paused_one(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    clients = [site.begin(UPLOAD) for _ in range(2)]
    monkeypatch.setattr(site.server.admission, "lack", lambda: "no descriptors")
    site.begin(b"")
    clients.append(site.begin(UPLOAD))
    assert [site.finish(client, UPLOAD) for client in clients] == [False, True, True]


@pytest.mark.slow
@pytest.mark.parametrize("transfer", TRANSFERS)
def test_strangers_do_not_displace_a_paused_transfer(site: Site, transfer: bytes) -> None:
    client = site.begin(transfer)
    for _ in range(10):
        site.begin(b"")
    assert site.finish(client, transfer)


LARGE_UPLOAD = b"PUT /upload HTTP/1.0\r\nHost: localhost\r\nContent-Length: 70006\r\n\r\n" + bytes(70_000) + b"one"
LARGE_TRANSFERS = [pytest.param(LARGE_UPLOAD, UPLOAD_BYTES, id="upload"), pytest.param(DOWNLOAD % 1_000, DOWNLOAD_BYTES, id="download")]


def site_with_room(stack: ExitStack, monkeypatch: pytest.MonkeyPatch, limit: str, size_bytes: int) -> Site:
    monkeypatch.setattr(server, limit, size_bytes)
    return Site(stack)


@pytest.mark.slow
@pytest.mark.parametrize(("transfer", "size_bytes"), LARGE_TRANSFERS)
@pytest.mark.parametrize(("pause_s", "completes"), [(0, [True] * 3), (15, [False, True, True])])
def test_large_transfers_take_turns(transfer, size_bytes, pause_s, completes, monkeypatch):
    with ExitStack() as stack:
        site = site_with_room(stack, monkeypatch, "_TRANSFER_BYTES", 2 * size_bytes)
        clients = [site.begin(transfer) for _ in range(3)]
        assert sorted(other._room.is_waiting for other in site.server.connections) == [False, False, True]
        assert site.finish(site.begin(UPLOAD), UPLOAD), "a small request needs no room"
        site.wait(pause_s)
        assert [site.finish(client, transfer) for client in clients] == completes
        assert site.server.transfer_budget._used_bytes == 0


@pytest.mark.slow
def test_unread_responses_make_room_for_new_ones(monkeypatch):
    request = b"GET /whole20000000 HTTP/1.0\r\nHost: localhost\r\n\r\n"
    with ExitStack() as stack:
        site = site_with_room(stack, monkeypatch, "_UNSENT_BYTES", 15_000_000)
        clients = []
        for _ in range(3):
            clients.append(site.begin(request))
            site.wait(3)
        assert [site.finish(client, request) for client in clients] == [False, False, True]


@pytest.mark.slow
@pytest.mark.parametrize("body", [b"", b"onetwo"])
def test_only_some_pipelined_requests_wait(site, body):
    request = b"PUT /upload HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body)
    client = site.begin(b"")
    client.sendall(request * 500)
    responses = b""
    while piece := site._loop.run_until_complete(site._loop.sock_recv(client, 2**20)):
        responses += piece
    assert responses.count(b"200 OK") == 1 + connection._MAX_QUEUED
    assert responses.endswith(b"Connection: close\r\n\r\n" + body)


def test_a_transfer_ends_cleanly_after_its_socket_is_closed() -> None:
    """This test runs in the event loop of real servers. With uvloop, a closed socket raises other errors than with asyncio."""

    async def end_an_upload() -> None:
        has_begun = asyncio.Event()

        async def answer(request: HttpRequest) -> HttpResponse:
            has_begun.set()
            return HttpResponse(await request.body.whole())

        async with WebServer(answer, transfer_patience_s=3_600) as web:
            with socket.create_connection(web.address.split(":")) as client:
                client.sendall(UPLOAD)
                await has_begun.wait()
                [upload] = web.connections
                upload._end_longest_pause(0.0)
                await upload._answering

    run(end_an_upload())
