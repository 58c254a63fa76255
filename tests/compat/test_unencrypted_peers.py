"""The shuffle and an executor's calls work with release 0.7.0, which doesn't encrypt. The key for TLS keeps the format of 0.8.0."""

from __future__ import annotations

import subprocess
from concurrent.futures import Future
from contextlib import closing
from functools import partial

import pytest

from bloompy.runtime.transports.encryption.secret_tls import SecretTlsSession
from bloompy_mr.data.shuffle_transfer import ShuffleFetcher, ShuffleServer
from bloompy_mr.errors import FetchFailed
from bloompy_mr.executor.call_handout_server import CallServer
from bloompy_mr.executor.call_state import CallState
from bloompy_mr.executor.executor_link import ExecutorLink
from bloompy_mr.executor.serialization import packed
from tests.compat.releases import previous_sources, python_for, running

OLD_PEER = """
import sys
from concurrent.futures import Future
from functools import partial
from pathlib import Path
from bloompy_mr.data.shuffle_transfer import ShuffleFetcher, ShuffleServer
from bloompy_mr.executor.call_handout_server import CallServer
from bloompy_mr.executor.call_state import CallState
from bloompy_mr.executor.executor_link import ExecutorLink
from bloompy_mr.executor.serialization import packed

directory, shuffle_address, port, session = sys.argv[1:]
assert ShuffleFetcher(b"s", 60).log(shuffle_address, 1, 0, 0) == b"new log"
assert b"new call" in ExecutorLink(("127.0.0.1", int(port)), b"s", session, "").fetch(0)
shuffle = ShuffleServer(Path(directory), b"s")
shuffle.logs = lambda attempt: b"old log"
calls = CallServer("127.0.0.1:0", "127.0.0.1:0", b"s", lambda number: CallState(number, packed(partial(len, "old call")), Future()))
print(shuffle.address, calls.work.port, calls.work.session, flush=True)
sys.stdin.read()
"""


@pytest.mark.slow
def test_each_release_serves_the_other(tmp_path_factory, tmp_path):
    def call(number):
        return CallState(number, packed(partial(len, "new call")), Future())

    old = previous_sources(tmp_path_factory)
    with closing(ShuffleServer(tmp_path, b"s")) as shuffle, closing(CallServer("127.0.0.1:0", "127.0.0.1:0", b"s", call)) as calls:
        shuffle.logs = lambda attempt: b"new log"
        command = [python_for(old), "-c", OLD_PEER, tmp_path, shuffle.address, str(calls.work.port), calls.work.session]
        with subprocess.Popen(command, stdin=subprocess.PIPE, **running(old)) as peer:
            address, port, session = peer.stdout.readline().split()
            with closing(ShuffleFetcher(b"s", 60, must_encrypt=False)) as fetcher:
                assert fetcher.log(address, 1, 0, 0) == b"old log"
            with pytest.raises(FetchFailed, match="doesn't encrypt; upgrade the TaskTrackers"):
                ShuffleFetcher(b"s", 60).log(address, 1, 0, 0)
            link = ExecutorLink(("127.0.0.1", int(port)), b"s", session, "")
            assert b"old call" in link.fetch(0)
            link._disconnect()


def test_the_key_and_its_identity_are_those_of_0_8_0():
    keys = SecretTlsSession([b"s"], b"binding", server_side=True)._keys
    assert {identity: key.hex() for identity, key in keys.items()} == {
        "3e88b411c2c7d563": "d339b0c35c0ec55eb4e01eb8e688948cd498c07f7d5bfb96d58ef15b4b9da8fc"
    }
