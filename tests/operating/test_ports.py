"""No port serves another account without credentials, and none shows data to an eavesdropper unless the table in `ports.py` says so."""

from __future__ import annotations

import ast
from contextlib import ExitStack, closing, suppress
from pathlib import Path

import pytest

from bloompy.errors import AuthenticationError
from bloompy.runtime.transports.own_account import can_check_accounts
from bloompy_fs.dataport.client import ReplicaFailed
from bloompy_mr.errors import FetchFailed
from tests.operating.ports import MARK, NO_PORTS, PORTS, SECRET, Site, Visitor, Wire
from tests.relay import needs_other_account
from tests.runtime.transports.test_encryption import PROTOCOLS

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[2]
REFUSALS = (AuthenticationError, PermissionError, ConnectionError, FetchFailed, ReplicaFailed)
"""How the clients report that they were turned away. A timeout is not among them."""


@pytest.fixture(scope="module")
def sites(tmp_path_factory):
    """A cluster without a secret, and one with."""
    if not can_check_accounts():
        pytest.skip("needs a kernel that names the account of a peer")
    with ExitStack() as stack:
        yield {secret: Site(tmp_path_factory.mktemp("site"), secret, stack) for secret in (None, SECRET)}


def cases(secrets):
    """Return each port with each of the secrets that it can have."""
    return [
        pytest.param(port, secret, id=f"{name}, {'with' if secret else 'without'} a secret")
        for name, port in PORTS.items()
        for secret in secrets
        if (port.wire is not Wire.LOCAL if secret else not port.needs_secret)
    ]


def outcome(fetch, visitor):
    """Return whether a visitor gets the mark, and whether its relays could read the mark."""
    answer = ""
    with closing(visitor), suppress(*REFUSALS):
        answer = fetch(visitor)
    return MARK in answer, MARK.encode() in visitor.passed


@needs_other_account
@pytest.mark.parametrize(("port", "secret"), cases([None, SECRET]))
def test_another_account_is_refused_without_credentials(sites, port, secret):
    with port.start(sites[secret]) as fetch:
        is_served, _ = outcome(fetch, Visitor(secret))
        assert is_served == (secret is None or port.wire is not Wire.NOTHING), "the owner's own visit must show that the client works"
        is_served, _ = outcome(fetch, Visitor(None, is_foreign=True))
        assert not is_served


@pytest.mark.parametrize(("port", "secret"), cases([SECRET]))
def test_with_a_secret_a_relay_reads_only_what_the_table_says(sites, port, secret):
    with port.start(sites[secret]) as fetch:
        visitor = Visitor(secret)
        is_served, is_readable = outcome(fetch, visitor)
    assert is_served == (port.wire is not Wire.NOTHING)
    assert is_readable == (port.wire is Wire.READABLE)


def test_every_encrypted_port_is_tried_with_peers_that_decline_or_tamper():
    encrypted = {port.start.__name__ for port in PORTS.values() if port.wire is Wire.ENCRYPTED}
    assert encrypted == {protocol.__name__ for protocol in PROTOCOLS}, "add the port to PROTOCOLS in test_encryption.py"


OPENERS = {
    # the standard library and anyio
    *("socket", "create_server", "start_server", "create_unix_server", "start_unix_server", "create_datagram_endpoint", "Listener"),
    *("create_tcp_listener", "create_unix_listener", "create_udp_socket", "TCPServer", "UDPServer", "HTTPServer", "ThreadingHTTPServer"),
    # our own servers that take any handler
    *("WebServer", "ThreadedTcpServer", "listening", "listener_at"),
}


def openers_in(source):
    """Yield the functions that a module calls, or hands on, and that can open a port."""
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Call):
            called = ast.unparse(node.func).rpartition(".")[2]
            # `Machine.listen` takes a host, a port and a backlog. Other methods of that name register a callback.
            if called in OPENERS or (called == "listen" and len(node.args) + len(node.keywords) == 3):
                yield called
            if called == "partial":
                yield from {ast.unparse(node.args[0]).rpartition(".")[2]} & OPENERS
        elif isinstance(node, ast.ClassDef):
            yield from {ast.unparse(base).rpartition(".")[2] for base in node.bases} & OPENERS


def test_the_table_has_every_call_that_opens_a_port():
    files = [path for package in ROOT.glob("bloompy*") for path in package.rglob("*.py")]
    # Parsing takes long, so skip the files that can't have such a call.
    sources = {path: source for path in files if any(map((source := path.read_text(encoding="utf-8")).__contains__, ("listen", *OPENERS)))}
    found = {f"{path.relative_to(ROOT).as_posix()}: {opener}" for path, source in sources.items() for opener in openers_in(source)}
    listed = {call for port in PORTS.values() for call in port.opened_by} | NO_PORTS.keys()
    assert not found - listed, f"add these to PORTS in tests/operating/ports.py: {sorted(found - listed)}"
    assert not listed - found
