"""The ports of the shuffle and of executors go on when the process runs out of descriptors or threads."""

from __future__ import annotations

import socket
import subprocess
import sys

import pytest

from bloompy.runtime.transports.connections.authentication_handshake import ClientHandshake
from bloompy.runtime.transports.connections.stream_framing import with_length_prefix
from tests.mr.common import until

pytestmark = pytest.mark.slow

SERVER = """
import os, pathlib, resource, sys, threading

kind, lacking = sys.argv[1:]
if kind == "shuffle":
    from bloompy_mr.data.shuffle_transfer import ShuffleServer
    port = ShuffleServer(pathlib.Path("."), b"a secret of the tests").port
else:
    from bloompy_mr.executor.call_handout_server import CallServer
    port = CallServer("127.0.0.1:0", "127.0.0.1:1", b"a secret of the tests", print).work.port
held = []
if lacking == "threads":
    threading.stack_size(1 << 60)  # no machine has room for one
else:
    resource.setrlimit(resource.RLIMIT_NOFILE, (64, 64))
    try:
        while True:
            held.append(os.dup(0))
    except OSError:
        pass
print(port, flush=True)
input()
threading.stack_size(0)
for one in held:
    os.close(one)
print("there is room again", flush=True)
input()
"""


def first_bytes(port: int) -> bytes:
    """What a port says to a hello; b"" if it hangs up. The shuffle sends its nonce to everybody."""
    try:
        with socket.create_connection(("127.0.0.1", port), 120) as connection:
            connection.sendall(with_length_prefix(ClientHandshake(b"a secret of the tests", "").hello))
            return connection.recv(16)
    except ConnectionError:
        return b""


@pytest.mark.parametrize("lacking", ["descriptors", "threads"])
@pytest.mark.parametrize("kind", ["shuffle", "executor"])
def test_a_port_turns_callers_away_and_goes_on(kind: str, lacking: str) -> None:
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    with subprocess.Popen([sys.executable, "-c", SERVER, kind, lacking], text=True, **pipes) as server:
        try:
            port = int(server.stdout.readline())
            assert [first_bytes(port) for _ in range(5)] == [b""] * 5
            print(file=server.stdin, flush=True)
            assert server.stdout.readline() == "there is room again\n"
            assert until(lambda: first_bytes(port))
            assert server.communicate("\n")[1] == ""
        finally:
            server.kill()
