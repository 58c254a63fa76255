"""The HTTP server: whom it answers, and what becomes of requests that it cannot take."""

from __future__ import annotations

import asyncio
import http.client
import re
import socket
from base64 import b64encode
from collections.abc import AsyncGenerator, Iterator
from contextlib import suppress

import pytest

from bloompy.errors import AuthenticationError, TransportError
from bloompy.runtime.web.background_server import BackgroundServer
from bloompy.runtime.web.messages import HttpRequest, HttpResponse, as_json, text
from bloompy.runtime.web.request_body import Body
from bloompy.runtime.web.server import WebServer


async def counted(body: Body) -> AsyncGenerator[bytes]:
    async for piece in body:
        yield f"{len(piece)} ".encode() * bool(piece)


async def echo(request: HttpRequest) -> HttpResponse:
    match request.path:
        case "/unread":
            return text("no", 403)
        case "/pieces" | "/short":
            return HttpResponse(counted(request.body), length=99 if request.path == "/short" else None)
        case "/sum":
            return text(str(sum([len(piece) async for piece in request.body])))
        case "/fail":
            raise ValueError("on purpose")
    return as_json([request.method, request.path, dict(request.query), (await request.body.whole()).decode()])


@pytest.fixture(scope="module")
def address() -> Iterator[str]:
    with BackgroundServer(WebServer(echo, body_bytes=1_000, patience_s=5)) as server:
        yield server.url.removeprefix("http://").strip("/")


def connected(address: str) -> socket.socket:
    host, _, port = address.partition(":")
    return socket.create_connection((host, int(port)), timeout=60)


def told(address: str, *parts: bytes) -> bytes:
    """All that comes back on one connection, whose client says so much and then no more."""
    with connected(address) as connection:
        for part in parts:
            connection.sendall(part)
        with suppress(OSError):  # The server may have reset the connection already. Then `recv` says so.
            connection.shutdown(socket.SHUT_WR)
        return b"".join(iter(lambda: connection.recv(65536), b""))


def request(first: str, *headers: str, body: str = "", version: str = "1.1") -> bytes:
    host = [] if "Host: " in str(headers) else ["Host: localhost"]
    return "\r\n".join([f"{first} HTTP/{version}", *host, *headers, "", body]).encode()


def posted(body: str, *headers: str, path: str = "/", **options: str) -> bytes:
    return request(f"POST {path}", f"Content-Length: {len(body)}", *headers, body=body, **options)


UPGRADE = "Connection: Upgrade, HTTP2-Settings", "Upgrade: h2c"
CHUNKED = request("PUT /sum", "Transfer-Encoding: chunked")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("sent", "statuses", "last"),
    [
        ([posted("body", path="/a%20b/%C3%A9?x=1&y=%2F&z=")], [200], b'["POST","/a b/\\u00e9",{"x":"1","y":"/","z":""},"body"]'),
        ([posted("a"), request("GET /x")] * 50, [200, 200] * 50, b'["GET","/x",{},""]'),  # that come at once
        ([request("HEAD /")], [200], b"\r\n\r\n"),
        ([request("GET /fail")], [500], b""),
        ([posted("x" * 1_000)], [200], b'x"]'),
        ([posted("x" * 1_001)], [413], b""),
        ([b"what\r\n\r\n"], [400], b""),
        ([request("GET /%ff")], [400], b""),
        ([request("GET /", "X: " + "x" * 1_000_000)], [431], b""),
        ([CHUNKED, *[b"100000\r\n" + bytes(0x100000) + b"\r\n"] * 20, b"0\r\n\r\n"], [200], f"\r\n{20 * 0x100000}\n".encode()),
        ([CHUNKED, b"1\r\na\r\n0\r\nX: x\r\n\r\n"], [200], b"\r\n1\n"),
        ([posted("abc", path="/pieces")], [200], b"3 \r\n0\r\n\r\n"),
        ([posted("abc", path="/pieces", version="1.0")], [200], b"\r\n\r\n3 "),
        ([posted("x" * 3_000_000, path="/unread"), request("GET /after")], [403, 200], b'["GET","/after",{},""]'),  # nobody wants it
        ([posted("x" * 9_000_000, "Connection: close", path="/unread")], [403], b"no\n"),
        ([posted("abc", *UPGRADE), request("GET /", *UPGRADE), request("GET /last")], [200] * 3, b'["GET","/last",{},""]'),
        *[([request("GET /", f"Host: {host}")], [200], b"]") for host in ("localhost", "localhost:81", "[::1]:5", "127.0.0.1")],
        ([request("GET /", "Host: rebound.example")], [421], b""),
        *[([posted("", f"Origin: {origin}")], [403], b"") for origin in ("http://other.example", "null", "http://[")],  # other sites
        ([posted("", "Origin: http://localhost")], [200], b"]"),
    ],
)  # fmt: skip
def test_what_is_answered(address: str, sent: list[bytes], statuses: list[int], last: bytes) -> None:
    found = told(address, *sent)
    assert [int(status) for status in re.findall(rb"HTTP/1\.1 (\d+)", found)] == statuses
    assert found.endswith(last)
    assert b"on purpose" not in found


def test_who_gets_a_part_of_an_answer_knows_it(address: str) -> None:
    connection = http.client.HTTPConnection(address, timeout=60)
    with pytest.raises((http.client.IncompleteRead, ConnectionResetError)):
        connection.request("PUT", "/short", b"abc")
        connection.getresponse().read()
    connection.close()
    with pytest.raises(OSError, match="reset by peer|not connected"):  # even one that does not count
        told(address, posted("abc", path="/short"))


def test_a_client_sends_its_body_when_it_is_wanted(address: str) -> None:
    head = request("PUT /sum", "Content-Length: 3", "Expect: 100-continue")
    with connected(address) as connection:
        connection.sendall(head)
        assert connection.recv(100) == b"HTTP/1.1 100 Continue\r\n\r\n"
        connection.sendall(b"abc")
        assert connection.recv(1000).endswith(b"3\n")
        connection.sendall(head.replace(b"/sum", b"/unread"))
        assert b"403" in connection.recv(1000)
        assert connection.recv(1000) == b""


def test_who_says_too_much_or_nothing_has_to_go(address: str) -> None:
    found = b""
    with suppress(ConnectionError):
        found = told(address, CHUNKED, b"1\r\na\r\n0\r\nX: ", b"x" * 1_000_000, b"\r\n\r\n")
    assert found == b""
    with BackgroundServer(WebServer(echo, patience_s=0.05)) as server, connected(server.url[len("http://") :].strip("/")) as connection:
        connection.sendall(b"GET / HT")
        assert connection.recv(100) == b""


def test_a_secret_is_the_password() -> None:
    with BackgroundServer(WebServer(echo, secret="a secret of the tests")) as server:
        address = server.url.removeprefix("http://").strip("/")
        for given, status in (("", 401), (b64encode(b"me:wrong").decode(), 401), ("!", 401), (b64encode(b"me:a secret of the tests").decode(), 200)):
            assert told(address, request("GET /", f"Authorization: Basic {given}")).startswith(f"HTTP/1.1 {status}".encode())


def test_where_it_cannot_listen(address: str) -> None:
    with pytest.raises(AuthenticationError, match="there is no secret"):  # nobody opens it to all by mistake
        BackgroundServer(WebServer(echo, "0.0.0.0:0")).url  # noqa: B018
    with pytest.raises(TransportError, match=address):
        BackgroundServer(WebServer(echo, address)).url  # noqa: B018


@pytest.mark.parametrize("turns", range(6))
def test_a_connection_that_was_just_taken_ends_with_the_server(turns: int) -> None:
    """However far its event loop came with it: otherwise the client would wait for ever."""

    async def taken() -> socket.socket:
        async with WebServer(echo) as server:
            client = socket.create_connection(server.address.split(":"), timeout=5)
            for _ in range(turns):
                await asyncio.sleep(0)
        return client

    loop = asyncio.new_event_loop()
    with loop.run_until_complete(taken()) as client, suppress(ConnectionError):
        loop.run_until_complete(asyncio.sleep(0.01))
        assert client.recv(1) == b""
    loop.close()
