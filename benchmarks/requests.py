"""Request and reply between two processes over TCP: one at a time, and pipelined."""
# fmt: off

from __future__ import annotations

import asyncio
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

import msgspec

from benchmarks.figures import Comparison
from benchmarks.measure import WrongResult, command, in_turns
from bloompy import Bloom, Node, channel, interface, row, rule, table
from bloompy.runtime.transports.connections.stream_framing import limit_reads

WINDOW = 1000
"""Rows staged at once by the pipelining client."""
PAYLOADS = [f"{number:0100}" for number in range(WINDOW)]
"""No two rows of a batch have the same payload, because the recorder would write that only once."""
PAYLOAD = PAYLOADS[0]


class Protocol(Bloom):
    """What both sides speak."""

    request = channel("@server: str, client: str, number: int -> payload: str")
    response = channel("@client: str, server: str, number: int -> payload: str")


class Server(Protocol):
    """Answers each request with its payload."""

    @rule
    def answer(self):
        self.response <~ (row(r) for r in self.request)


class Client(Protocol):
    """Sends what is put into `todo`, and counts the answers."""

    server = table("-> address")
    todo = interface.input("number -> payload")

    @rule
    def ask(self):
        self.request <~ (row(t, server=self.server.address, client=self.me) for t in self.todo)


# --- the other process ------------------------------------------------------------------------------------------


async def serve_bloompy() -> None:
    async with Node(Server(), listen="127.0.0.1:0") as node:
        print(node.address, flush=True)
        await asyncio.to_thread(sys.stdin.read)


async def serve_by_hand() -> None:
    """Length-prefixed msgpack frames of rows, answered frame by frame."""
    encode, decode = msgspec.msgpack.Encoder().encode, msgspec.msgpack.Decoder(list[tuple[int, str]]).decode

    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        limit_reads(writer.transport)
        try:
            while True:
                frame = await reader.readexactly(int.from_bytes(await reader.readexactly(4), "big"))
                body = encode(decode(frame))
                writer.write(len(body).to_bytes(4, "big") + body)
        except asyncio.IncompleteReadError:
            writer.close()

    server = await asyncio.start_server(answer, "127.0.0.1", 0)
    host, port = server.sockets[0].getsockname()
    print(f"{host}:{port}", flush=True)
    await asyncio.to_thread(sys.stdin.read)


@contextmanager
def other_process(kind: str) -> Iterator[str]:
    """A server in a process of its own; gives its address."""
    with subprocess.Popen(
        [sys.executable, "-m", "benchmarks.requests", kind], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    ) as process:
        assert process.stdin is not None
        assert process.stdout is not None
        try:
            yield process.stdout.readline().strip()
        finally:
            process.stdin.close()


# --- this process -----------------------------------------------------------------------------------------------


async def bloompy_one_at_a_time(address: str, requests: int) -> float:
    async with Node(Client()) as node:
        for number in range(100):
            await node.call("request", (address, node.address, -1 - number, PAYLOAD), reply="response", timeout_s=10)
        start = time.perf_counter()
        for number in range(requests):
            reply = await node.call("request", (address, node.address, number, PAYLOAD), reply="response", timeout_s=10)
            if reply[2] != number:
                raise WrongResult(f"reply {reply!r} to request {number}")
        return time.perf_counter() - start


async def bloompy_pipelined(address: str, requests: int, clock: Callable[[], float] = time.perf_counter) -> float:
    program = Client()
    async with Node(program, listen="127.0.0.1:0"):
        program.server.insert((address,))
        answered: set[int] = set()
        progress = asyncio.Event()
        loop = asyncio.get_running_loop()

        def note(row: object) -> None:
            answered.add(row.number)  # type: ignore[attr-defined]
            if len(answered) % WINDOW == 0:
                loop.call_soon_threadsafe(progress.set)

        program.response.on_insert(note)
        await asyncio.sleep(0.2)  # let the address be known and the connection settle before the clock starts
        start = clock()
        for first in range(0, requests, WINDOW):
            program.todo.insert(*enumerate(PAYLOADS, first))
            while len(answered) < first - WINDOW:
                progress.clear()
                await asyncio.wait_for(progress.wait(), 30)
        while len(answered) < requests:
            progress.clear()
            await asyncio.wait_for(progress.wait(), 30)
        took = clock() - start
        if answered != set(range(requests)):
            raise WrongResult("other requests were answered than were made")
        return took


async def pipelined_cpu_s(requests: int) -> float:
    """Return the CPU time that both ends need for requests in batches. They share this process, but still talk over TCP."""
    async with Node(Server(), listen="127.0.0.1:0") as server:
        await bloompy_pipelined(server.address, 20 * WINDOW)
        return await bloompy_pipelined(server.address, requests, time.process_time)


async def by_hand(address: str, requests: int, window: int) -> float:
    encode, decode = msgspec.msgpack.Encoder().encode, msgspec.msgpack.Decoder(list[tuple[int, str]]).decode
    host, _, port = address.rpartition(":")
    reader, writer = await asyncio.open_connection(host, int(port))
    limit_reads(writer.transport)
    frames = [encode([*enumerate(PAYLOADS[:window], first)]) for first in range(0, requests, window)]

    async def write() -> None:
        for frame in frames:
            writer.write(len(frame).to_bytes(4, "big") + frame)
            await writer.drain()

    start = time.perf_counter()
    answered = 0
    task = asyncio.create_task(write()) if window > 1 else None
    for frame in frames:
        if task is None:
            writer.write(len(frame).to_bytes(4, "big") + frame)
        answered += len(decode(await reader.readexactly(int.from_bytes(await reader.readexactly(4), "big"))))
    took = time.perf_counter() - start
    if task is not None:
        await task
    writer.close()
    if answered != requests:
        raise WrongResult(f"{answered} answers")
    return took


def figures(small: bool = False) -> list[Comparison]:
    singles, rows, rounds = (200, 2 * WINDOW, 1) if small else (5000, 100 * WINDOW, 3)

    def rates(singles_s: float, rows_s: float) -> dict[str, float]:
        return {"one at a time": singles / singles_s, f"in batches of {WINDOW:,}": rows / rows_s}

    with other_process("bloompy") as node, other_process("by_hand") as server:
        ours, theirs = in_turns([
            lambda: rates(asyncio.run(bloompy_one_at_a_time(node, singles)), asyncio.run(bloompy_pipelined(node, rows))),
            lambda: rates(asyncio.run(by_hand(server, singles, 1)), asyncio.run(by_hand(server, rows, WINDOW))),
        ], rounds)
    return [Comparison("requests over TCP", work, "plain asyncio", "requests/s", ours[work], theirs[work]) for work in ours]


if __name__ == "__main__":
    servers = {"bloompy": serve_bloompy, "by_hand": serve_by_hand}
    if sys.argv[1:] and sys.argv[1] in servers:
        asyncio.run(servers[sys.argv[1]]())
    elif sys.argv[1:2] == ["cpu"]:
        print(asyncio.run(pipelined_cpu_s(int(sys.argv[2]))))
    else:
        command(__doc__, figures)
