"""What an operator gets from servers: the speed of repair, a renewal of all certificates, the number of clients, and the cost of requests.

All servers are processes on this machine. For the CPU time, the peer is commit b20e3aaa. Both run at once, and get their load in turns.
"""

from __future__ import annotations

import asyncio
import shutil
import ssl
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import AsyncExitStack, ExitStack, contextmanager, suppress
from functools import partial
from io import BytesIO
from pathlib import Path

from benchmarks import commit_bytecodes
from benchmarks.campaign_speed import extract_earlier_sources
from benchmarks.deploys import EARLIER_COMMIT, ROOT
from benchmarks.measure import Figure, command, finished
from bloompy.base.os_compat import raise_open_files_limit
from bloompy.errors import BloomError
from bloompy.tools.serving.launchers import free_addresses, wait_for
from bloompy.transports.addresses import split_address
from bloompy_fs import Client as Files
from bloompy_paxos import AsyncClient as Keys

_PATIENCE_S = 180.0


@contextmanager
def servers(open_files: int = 1_024) -> Iterator[tuple[Path, Callable[[str], None]]]:
    """Yield a directory, and a function that starts the command of a server there."""
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as directory, ExitStack() as stack:

        def start(words: str) -> None:
            limited = ["sh", "-c", f'ulimit -n {open_files} && exec "$@"', "sh", sys.executable, "-m", "bloompy", *words.split()]
            process = stack.enter_context(subprocess.Popen(limited, cwd=directory, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
            stack.callback(process.terminate)

        yield Path(directory), start


def repair(chunks: int) -> list[Figure]:
    """Give a second DataNode to small files that want two replicas. The time counts from the moment at which it has registered."""
    [namenode] = free_addresses(1)
    with servers() as (_, start), Files(namenode, timeout_s=_PATIENCE_S, replication=2) as files:
        start(f"fs namenode --listen {namenode} --store names.db --set propagation_s=0")
        start(f"fs datanode --namenode {namenode} --data-dir first")
        wait_for(lambda: bool(files.datanodes()), "a DataNode", _PATIENCE_S)
        for number in range(chunks):
            files.put(bytes(1_000), f"/{number}")
        start(f"fs datanode --namenode {namenode} --data-dir second")
        wait_for(lambda: len(files.datanodes()) == 2, "a second DataNode", _PATIENCE_S)
        began = time.perf_counter()
        while (short := files.health().short) and time.perf_counter() < began + _PATIENCE_S:
            time.sleep(0.5)  # More frequent questions would take the NameNode's time from the repair.
        return [
            Figure("small chunks repaired from one DataNode", (chunks - short) / (time.perf_counter() - began), "a second", 100, rate=True)
        ]


def renewal(count: int) -> list[Figure]:
    """Replace each key and then its certificate, at `count` NameNodes and DataNodes and their user. Each file opens new connections."""
    from bloompy.certificates.authority import Authority

    addresses = free_addresses(2 * count)
    members = ",".join(addresses[:count])
    with servers() as (directory, start):
        authority = Authority.create(directory / "ca")
        for age in ("old", "new"):
            authority.issue_for_user(directory / age / "ann", "ann", ["supergroup"])
            for number in range(len(addresses)):
                authority.issue_for_server(directory / age / str(number), ["127.0.0.1"])
        for number, address in enumerate(addresses):
            role = f"namenode --members {members} --store" if number < count else f"datanode --namenode {members} --data-dir"
            start(f"fs {role} data{number} --listen {address} --tls old/{number}")
        outcomes = []
        with Files(members, tls=directory / "old/ann", timeout_s=_PATIENCE_S, replication=count) as files:
            wait_for(lambda: len(files.datanodes()) == count, "the DataNodes", _PATIENCE_S)
            for name in ("key.pem", "cert.pem"):
                for renewed in (directory / "new").iterdir():
                    shutil.copy(renewed / name, directory / "old" / renewed.name)
                until = time.monotonic() + count
                while time.monotonic() < until:
                    outcomes.append(False)
                    with suppress(BloomError):
                        files.put(b"words", f"/{len(outcomes)}")
                        files.cat(f"/{len(outcomes)}", copy := BytesIO())
                        outcomes[-1] = copy.getvalue() == b"words"
        shown = {ssl.get_server_certificate(split_address(address)) for address in addresses}
        stale = shown - {path.read_text() for path in directory.glob("new/*/cert.pem")}
    return [
        Figure("files written and read while all certificates are renewed", len(outcomes), "files"),
        Figure("of these, failed", outcomes.count(False), "files", 0),
        Figure("servers that still show their old certificate", len(stale), "servers", 0),
    ]


async def crowd(open_files: int) -> list[Figure]:
    """Connect clients to one replica until one gets no answer."""
    raise_open_files_limit()
    [address] = free_addresses(1)
    served = 0
    with servers(open_files) as (_, start), suppress(BloomError):
        start(f"paxos serve store --listen {address} --members {address}")
        async with AsyncExitStack() as stack:
            while True:
                client = await stack.enter_async_context(Keys([address], timeout_s=3 if served else _PATIENCE_S))
                await client.put("key", served)
                served += 1
    return [Figure(f"clients that fit at a limit of {open_files:,} open files", served, "clients", 650, rate=True)]


def cpu(earlier: Path, trial: str, what: str, goal: float, rounds: int, requests: int) -> list[Figure]:
    """Compare the CPU time of a trial in `benchmarks.server_trials`. The first round only warms up."""

    def cost_s(process: subprocess.Popen[str]) -> float:
        assert process.stdout is not None
        print(requests, file=process.stdin, flush=True)
        return float(process.stdout.readline())

    words = [sys.executable, "-m", "benchmarks.server_trials", trial]
    start = partial(subprocess.Popen, words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    with start(cwd=ROOT) as ours, start(cwd=earlier) as theirs:
        costs_s = [(cost_s(ours), cost_s(theirs)) for _ in range(rounds + 1)][1:]
    return [Figure(f"CPU for {what} / the baseline", statistics.median(own / other for own, other in costs_s), "times", goal)]


def figures(small: bool = False) -> list[Figure]:
    rounds = 1 if small else 100
    with tempfile.TemporaryDirectory() as directory:
        earlier = Path(directory)
        extract_earlier_sources(earlier, EARLIER_COMMIT)
        shutil.copy(ROOT / "benchmarks/server_trials.py", earlier / "benchmarks")
        parts: dict[str, Callable[[], list[Figure]]] = {
            "repair": lambda: repair(20 if small else 3_000),
            "renewal": lambda: renewal(1 if small else 3),
            "clients": lambda: asyncio.run(crowd(128 if small else 1_024)),
            "request": lambda: cpu(earlier, "request", "a request with its client", 0.85, rounds, 300),
            "commit": lambda: cpu(earlier, "commit", "a commit with its client", 1.0, rounds, 50),
            "listing": lambda: cpu(earlier, "listing", "a listing of 100 files at the NameNode", 0.8, rounds, 30),
            "bytecodes": lambda: [Figure("a median commit, with client", commit_bytecodes.measured(), "bytecodes", commit_bytecodes.LIMIT)],
        }
        return finished(parts)


if __name__ == "__main__":
    command(__doc__, figures)
