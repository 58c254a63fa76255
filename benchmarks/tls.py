"""What TLS costs: a large file, written and read, and commits of the replicated key-value store, each with TLS ÷ without.

All servers are processes on this machine. Without TLS they have a shared secret, which servers on several machines need. With TLS, the
client of the file system has a user's certificate, so it needs tickets. A file system without a secret is shown for comparison.
It needs the extra `cert`.
"""

from __future__ import annotations

import asyncio
import os
import statistics
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

from benchmarks.measure import Figure, WrongResult, command, finished
from benchmarks.replicated_log import OUTSTANDING, Cluster, bloompy_load
from bloompy.certificates.authority import Authority
from bloompy.transports.credentials import credentials_of
from bloompy_fs import Client
from bloompy_fs.commands.supervisor import ServedDirectory

FILE_GOAL, COMMITS_GOAL = 0.6, 0.85
MIB = 2**20
TLS, SECRET, NOTHING = "TLS", "a secret", "neither"


def ratio(ours: list[float], theirs: list[float]) -> float:
    """The median of the rounds' ratios."""
    return statistics.median(one / other for one, other in zip(ours, theirs, strict=True))


def file_rates(fs: Client, mebibytes: int) -> dict[str, float]:
    """MiB a second to write a file, and to read it."""
    block = os.urandom(MIB)
    began = time.perf_counter()
    with fs.open("/large", "wb") as file:
        for _ in range(mebibytes):
            file.write(block)
    written = time.perf_counter()
    length = sum(map(len, fs.blocks("/large")))
    read = time.perf_counter()
    if length != mebibytes * MIB or fs.read("/large", length - MIB) != block:
        raise WrongResult("the file has other bytes than were written")
    fs.rm("/large")
    return {"write": mebibytes / (written - began), "read": mebibytes / (read - written)}


def large_file(place: Path, server: Path, user: Path, rounds: int, mebibytes: int) -> list[Figure]:
    """Three file systems with three DataNodes each take turns. The first round does not count."""
    with ExitStack() as stack:
        clients = {}
        for name, secret in ((TLS, credentials_of(None, server)), (SECRET, "a secret"), (NOTHING, "")):
            served = stack.enter_context(ServedDirectory(place / name, datanodes=3, secret=secret, reading_s=0.5))
            with served.client() as superuser:
                superuser.chmod("/", 0o777)
            clients[name] = stack.enter_context(served.client(tls=user if name == TLS else None))
        measured = [{name: file_rates(fs, mebibytes) for name, fs in clients.items()} for _ in range(1 + rounds)][1:]
    found = []
    for work in ("write", "read"):
        rates = {name: [one[name][work] for one in measured] for name in clients}
        found += [Figure(f"large file, {work}, with {name}", statistics.median(rates[name]), "MiB/s", rate=True) for name in rates]
        found.append(Figure(f"large file, {work}: TLS ÷ a secret", ratio(rates[TLS], rates[SECRET]), "times", FILE_GOAL, rate=True))
        found.append(Figure(f"large file, {work}: TLS ÷ neither", ratio(rates[TLS], rates[NOTHING]), "times", rate=True))
    return found


def commit_rates(place: Path, tls: Path | None, seconds: float) -> dict[int, float]:
    """Commits a second of three new replicas, by the number of outstanding puts. A first load does not count."""
    with tempfile.TemporaryDirectory(dir=place) as directory, Cluster(3, directory, processes=True, tls=tls) as cluster:
        cluster.leader()
        asyncio.run(bloompy_load(cluster, 32, seconds / 2, tls))
        return {outstanding: asyncio.run(bloompy_load(cluster, outstanding, seconds, tls)).rate for outstanding in OUTSTANDING}


def commits(place: Path, server: Path, rounds: int, seconds: float) -> list[Figure]:
    """Groups with and without TLS take turns."""
    measured = [{TLS: commit_rates(place, server, seconds), SECRET: commit_rates(place, None, seconds)} for _ in range(rounds)]
    found = []
    for outstanding in OUTSTANDING:
        what = f"key-value store, {outstanding} outstanding"
        rates = {name: [one[name][outstanding] for one in measured] for name in (TLS, SECRET)}
        found += [Figure(f"{what}, with {name}", statistics.median(rates[name]), "commits/s", rate=True) for name in rates]
        found.append(Figure(f"{what}: TLS ÷ a secret", ratio(rates[TLS], rates[SECRET]), "times", COMMITS_GOAL, rate=True))
    return found


def figures(small: bool) -> list[Figure]:
    """Both comparisons."""
    rounds, mebibytes, seconds = (1, 8, 0.3) if small else (5, 256, 2.0)
    with tempfile.TemporaryDirectory() as directory:
        place = Path(directory)
        server, user = place / "server", place / "user"
        authority = Authority.create(place / "authority")
        authority.issue_for_server(server, ["127.0.0.1"])
        authority.issue_for_user(user, "benchmark", [])
        return finished({
            "large file": lambda: large_file(place, server, user, rounds, mebibytes),
            "key-value store": lambda: commits(place, server, rounds, seconds),
        })  # fmt: skip


if __name__ == "__main__":
    command(__doc__, figures)
