"""HTTPS: who may see what, by certificate or by password."""

from __future__ import annotations

import http.client
import socket
import ssl
from base64 import b64encode
from collections.abc import AsyncGenerator
from pathlib import Path
from typing import Any

import pytest

from bloompy.errors import CertificateError
from bloompy.runtime.web.background_server import BackgroundServer
from bloompy.runtime.web.messages import HttpRequest, HttpResponse, text
from bloompy.runtime.web.server import WebServer
from tests.runtime.certificates.issuing import Certificates, trust

OLD_SECRET = "the old secret of the tests"
NEW_SECRET = "the new secret of the tests"


async def again(request: HttpRequest) -> AsyncGenerator[bytes]:
    yield await request.body.whole()


async def answer(request: HttpRequest) -> HttpResponse:
    return HttpResponse(again(request)) if request.method == "PUT" else text(str(request.subject))


@pytest.fixture
def certificates(tmp_path: Path) -> Certificates:
    return Certificates(tmp_path)


def served(**options: Any) -> BackgroundServer:
    return BackgroundServer(WebServer(answer, public={"/health"}, body_bytes=2**23, **options))


def context_of(certificates: Certificates, own: Path | None = None) -> ssl.SSLContext:
    context = ssl.create_default_context(cadata=certificates.pem.decode())
    if own is not None:
        context.load_cert_chain(own / "cert.pem", own / "key.pem")
    return context


def asked(url: str, context: ssl.SSLContext | None, path: str = "/", password: str = "", body: bytes | None = None) -> tuple[int, bytes]:
    address = url.partition("://")[2].strip("/")
    connection = http.client.HTTPSConnection(address, context=context) if context else http.client.HTTPConnection(address)
    headers = {"Authorization": "Basic " + b64encode(f"me:{password}".encode()).decode()} if password else {}
    try:
        connection.request("GET" if body is None else "PUT", path, body, headers)
        response = connection.getresponse()
        return response.status, response.read()
    finally:
        connection.close()


def test_only_a_server_s_certificate_opens_what_is_not_public(certificates: Certificates) -> None:
    with served(tls=certificates.server()) as server:
        assert server.url.startswith("https://")
        status, body = asked(server.url, context_of(certificates, certificates.server("h1")))
        assert (status, body) == (200, b"the server 'h1'\n")
        for own, subject in ((None, b"None\n"), (certificates.user("ann"), b"the user 'ann'\n")):
            status, body = asked(server.url, context_of(certificates, own))
            assert status == 403
            assert b"--web-secret-file" in body
            assert asked(server.url, context_of(certificates, own), "/health") == (200, subject)


@pytest.mark.parametrize("has_tls", [False, True])
def test_either_of_two_secrets_is_the_password(certificates: Certificates, has_tls: bool) -> None:
    with served(secret=[OLD_SECRET, NEW_SECRET], tls=certificates.server() if has_tls else None) as server:
        context = context_of(certificates) if has_tls else None
        assert [asked(server.url, context, password=one)[0] for one in (OLD_SECRET, NEW_SECRET, "other", "")] == [200, 200, 401, 401]


@pytest.mark.slow
def test_a_large_body_comes_back_whole(certificates: Certificates) -> None:
    with served(tls=certificates.server()) as server:
        body = bytes(range(256)) * 20_000
        assert asked(server.url, context_of(certificates, certificates.server()), body=body) == (200, body)


def test_plain_http_is_told_to_use_https(certificates: Certificates) -> None:
    with served(tls=certificates.server()) as server:
        status, body = asked(server.url, None, "/health")
        assert status == 400
        assert b"https://" in body


def test_a_certificate_of_another_authority_is_rejected(certificates: Certificates, tmp_path: Path) -> None:
    other = Certificates(tmp_path / "other", "other")
    with served(tls=certificates.server()) as server, pytest.raises((ssl.SSLError, ConnectionError)):
        asked(server.url, context_of(certificates, trust(other.server(), certificates)))


def test_a_user_s_certificate_cannot_serve(certificates: Certificates) -> None:
    with pytest.raises(CertificateError, match="a server needs one of its own"):
        WebServer(answer, tls=certificates.user("ann"))


def test_a_twin_has_the_tls_and_the_guards_of_its_server(certificates: Certificates) -> None:
    web = WebServer(answer, tls=certificates.server(), public={"/health"})
    with BackgroundServer(web):
        twin = web.twin(answer)
    with BackgroundServer(twin) as server:  # now it is the only one at this port
        assert [asked(server.url, context_of(certificates), path)[0] for path in ("/health", "/")] == [200, 403]


def test_connections_count_before_their_handshake(certificates: Certificates) -> None:
    web = WebServer(answer, tls=certificates.server(), public={"/health"})
    web.admission.most = 1
    with BackgroundServer(web) as server:
        port = int(server.url.rpartition(":")[2].strip("/"))
        with socket.create_connection(("127.0.0.1", port), timeout=60) as silent:
            assert asked(server.url, context_of(certificates), "/health")[0] == 200
            assert silent.recv(1) == b""
