"""Commits of a replicated key-value store in Python: bloompy_paxos and PySyncObj, with three processes each.

The loads are those of `replicated_log`. PySyncObj is a library, so its writer runs inside the leader's process and its log stays in memory,
which is its default. bloompy has a client in another process, and fsyncs its log, once on this disk and once on a RAM disk.
PySyncObj runs with its default settings and with each of `TUNINGS`, of which the best counts for each load.

A tuned PySyncObj may warn that it is "truncating already-applied log entries". If its members really diverge, we repeat that round.
"""

from __future__ import annotations

import asyncio
import json
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from statistics import median
from typing import Any

from benchmarks.figures import Comparison
from benchmarks.measure import ROOT, PeerFailure, WrongResult, command, in_turns, require_packages, with_retries
from benchmarks.ports import HOST, free_ports
from benchmarks.replicated_log import KEYS, MEMORY, OUTSTANDING, VALUE, bloompy_load, rates
from bloompy_paxos.client import AsyncClient
from bloompy_paxos.cluster import LocalCluster

TUNINGS = [
    # The leader sends each put at once, which PySyncObj's documentation recommends for the latency of single requests.
    {"appendEntriesUseBatch": False, "autoTickPeriod": 0.001},
    # The leader still sends batches, but every 0.1 ms instead of every 0.1 s.
    {"appendEntriesPeriod": 0.0001, "autoTickPeriod": 0.0001},
]
_WAIT_S = 30.0

type Member = subprocess.Popen[str]


def read_answer(member: Member) -> Any:
    assert member.stdout is not None
    if not (line := member.stdout.readline()):
        raise PeerFailure(f"{member.args} has failed")
    return json.loads(line)


def ask(member: Member, *request: Any) -> Any:
    print(json.dumps(request), file=member.stdin, flush=True)
    return read_answer(member)


def agreed_answer(members: Mapping[str, Member], request: str, is_expected: Callable[[Any], bool]) -> Any:
    """Wait until all members return the same expected answer to a request, and return that answer."""
    deadline_s = time.monotonic() + _WAIT_S
    while time.monotonic() < deadline_s:
        first, *others = (ask(member, request) for member in members.values())
        if is_expected(first) and all(other == first for other in others):
            return first
        time.sleep(0.05)  # We poll, because members don't announce changes. This is outside the measured time.
    raise PeerFailure(f"the members of PySyncObj do not agree on the expected {request}")


@contextmanager
def pysyncobj_cluster(settings: Mapping[str, float]) -> Iterator[dict[str, Member]]:
    """Start three members on loopback, and yield them by their addresses."""
    # A member connects to those with smaller addresses, and waits 5 s before it retries, so these must already listen.
    addresses = sorted(f"{HOST}:{port}" for port in free_ports(3))
    members = {}
    with ExitStack() as stack:
        for address in addresses:
            others = [other for other in addresses if other != address]
            arguments = [sys.executable, "-m", "benchmarks.pysyncobj_member", json.dumps(settings), address, *others]
            member = stack.enter_context(subprocess.Popen(arguments, cwd=ROOT, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
            stack.callback(member.kill)
            read_answer(member)
            members[address] = member
        yield members


def pysyncobj_rates(settings: Mapping[str, float], seconds: float) -> dict[str, float]:
    """Return the commits per second under each load, and check that every member has applied exactly the acknowledged puts.

    Each round starts a new cluster, because an idle one with short periods would take CPU time from the other contestants.
    """
    measured = {}
    counts = []
    with pysyncobj_cluster(settings) as members:
        for outstanding in OUTSTANDING:
            leader = members[agreed_answer(members, "leader", lambda address: address in members)]
            measured[f"{outstanding} in flight"], acknowledged = ask(leader, "load", KEYS, VALUE, outstanding, seconds)
            counts.append(acknowledged)
        expected = [sum(counts), dict.fromkeys(KEYS[: max(counts)], VALUE)]
        agreed_answer(members, "contents", lambda contents: contents == expected)
    return measured


async def check_values(cluster: LocalCluster) -> None:
    """Read back the keys with which the writers of the largest load began."""
    async with AsyncClient(cluster.addresses, cluster.secret) as client:
        if set(await asyncio.gather(*map(client.get, KEYS[: max(OUTSTANDING)]))) != {VALUE}:
            raise WrongResult("bloompy has lost a put")


def figures(small: bool = False) -> list[Comparison]:
    require_packages("pysyncobj")
    seconds, aging_rounds, rounds = (0.5, 0, 1) if small else (1.0, 15, 3)
    media = {"on one disk": Path(tempfile.gettempdir())}
    if MEMORY.is_dir():
        media["on a RAM disk"] = MEMORY
    with ExitStack() as stack:
        directories = [stack.enter_context(tempfile.TemporaryDirectory(dir=place)) for place in media.values()]
        clusters = [stack.enter_context(LocalCluster(3, directory, processes=True)) for directory in directories]
        for cluster in clusters:
            cluster.leader()
        our_contestants = [partial(rates, partial(bloompy_load, cluster), seconds) for cluster in clusters]
        their_contestants = [partial(with_retries, partial(pysyncobj_rates, settings, seconds)) for settings in ({}, *TUNINGS)]
        in_turns(our_contestants, aging_rounds)
        default, *others = in_turns([*their_contestants, *our_contestants], rounds)
        for cluster in clusters:
            asyncio.run(check_values(cluster))
    tunings = others[: len(TUNINGS)]
    tuned = {load: max((tuning[load] for tuning in tunings), key=median) for load in default}
    return [
        Comparison(f"writes, with our three logs {medium}", load, peer, "commits/s", ours[load], theirs[load])
        for medium, ours in zip(media, others[len(TUNINGS) :], strict=True)
        for peer, theirs in {"tuned PySyncObj, in memory": tuned, "default PySyncObj, in memory": default}.items()
        for load in ours
    ]


if __name__ == "__main__":
    command(__doc__, figures)
