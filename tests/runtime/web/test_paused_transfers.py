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
            if request == UPLOAD:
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
