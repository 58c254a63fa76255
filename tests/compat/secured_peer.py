"""A server and a client of each of bloompy's own protocols, for `test_secured_connections.py`. It runs with either release.

It reads a line with its settings, starts the servers, and prints their addresses. Then it reads the addresses of another such process,
and prints for each protocol whether its data has arrived intact. A third line stops the servers, and it begins again.
"""

from __future__ import annotations

import json
import socket
import ssl
import sys
from contextlib import ExitStack, closing, nullcontext
from pathlib import Path
from tempfile import TemporaryDirectory
from types import SimpleNamespace
from unittest import mock

import anyio
from anyio.from_thread import start_blocking_portal

from bloompy import Bloom, Node, channel, rule
from bloompy.runtime.transports import own_account
from bloompy.runtime.transports.addresses import split_address
from bloompy.runtime.transports.credentials import credentials_of
from bloompy_fs.chunks.store import ChunkStore
from bloompy_fs.dataport.client import ChainHop, ChainSender, read_replica
from bloompy_fs.dataport.connection import listening
from bloompy_fs.dataport.server import DataPortEvents, DataPortServer
from bloompy_fs.files import Holder
from bloompy_mr.data.shuffle_transfer import ShuffleFetcher, ShuffleServer
from bloompy_mr.executor.authenticated_worker_connection import ExecutorConnection
from bloompy_mr.executor.call_handout_server import CallServer

LOCAL = "127.0.0.1:0"
PATIENCE_S = 120
DATA = bytes(range(256)) * 5_000
"""This is more than one packet, and more than one piece of TLS."""


class Echo(Bloom):
    ask = channel("@to, client, no -> data")
    answer = channel("@client, no -> data")

    @rule
    def echo(self):
        self.answer <~ ((a.client, a.no, a.data) for a in self.ask)


def serve(stack, credentials):
    """Start the servers, and return for each protocol what its client must know."""
    directory = Path(stack.enter_context(TemporaryDirectory()))
    node = stack.enter_context(Node(Echo(), LOCAL, secret=credentials))

    listener = stack.enter_context(listening("127.0.0.1"))
    events = DataPortEvents(*[lambda *event: None] * 4)
    data_port = DataPortServer("d", ChunkStore(directory), events, credentials)
    stack.callback(stack.enter_context(start_blocking_portal()).start_task_soon(data_port.serve, listener).cancel)

    call = SimpleNamespace(begin=lambda: DATA, awaited=nullcontext, finish=lambda outcome: None)
    work = stack.enter_context(closing(CallServer(LOCAL, LOCAL, credentials, lambda number: call))).work

    places = {
        "messages": [node.address],
        "chunks": [f"127.0.0.1:{listener.getsockname()[1]}"],
        "calls": [f"{work.host}:{work.port}", work.session],
    }
    if credentials:  # No TaskTracker starts without them.
        shuffle = stack.enter_context(closing(ShuffleServer(directory, credentials)))
        shuffle.logs = lambda attempt: DATA
        places["map output"] = [shuffle.address]
    return places


def messages(credentials, address):
    with Node(Echo(), secret=credentials) as client:
        return client.call_sync("ask", (address, client.address, 1, DATA), reply="answer", timeout_s=PATIENCE_S).data


def chunks(credentials, address):
    async def read():
        return b"".join([block async for block in read_replica(Holder("d", address, "h"), 1, 0, len(DATA), credentials, PATIENCE_S)])

    sender = ChainSender(PATIENCE_S)
    with closing(sender.stream):
        sender.begin(1, [ChainHop("d", address)], credentials)
        sender.write(DATA)
        sender.flush(more=False)
    return anyio.run(read)


def calls(credentials, address, name):
    connection = socket.create_connection(split_address(address))
    with closing(ExecutorConnection(connection, credentials, name, serves=False, patience_s=PATIENCE_S)) as worker:
        worker.send(b"1")
        return worker.receive()


def map_output(credentials, address):
    with closing(ShuffleFetcher(credentials, PATIENCE_S)) as fetcher:
        return fetcher.log(address, 1, 0, 0)


CLIENTS = {"messages": messages, "chunks": chunks, "calls": calls, "map output": map_output}


def main():
    for line in sys.stdin:
        settings = json.loads(line)
        credentials = credentials_of(settings.get("secret"), settings.get("tls"))
        with ExitStack() as stack:
            stack.enter_context(mock.patch.object(ssl, "HAS_PSK", settings.get("has_psk", True)))
            stack.enter_context(mock.patch.object(own_account, "KNOWS_OWNERS", settings.get("knows_owners", own_account.KNOWS_OWNERS)))
            print(json.dumps(serve(stack, credentials)), flush=True)
            places = json.loads(input())
            print(json.dumps({name: CLIENTS[name](credentials, *place) == DATA for name, place in places.items()}), flush=True)
            input()


if __name__ == "__main__":
    main()
