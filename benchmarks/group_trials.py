"""The single trials of `benchmarks.deploys`, each with a new group of three processes.

`python -m benchmarks.group_trials TRIAL SIZE` runs one, and prints its result as JSON. That also works in the tree of an earlier commit.
"""

from __future__ import annotations

import asyncio
import itertools
import json
import secrets
import sys
import tempfile
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing
from typing import Any

from benchmarks.bulk_store import BULK_CHANNELS
from benchmarks.measure import WrongResult
from benchmarks.replicated_log import KEYS, VALUE
from bloompy.stores.backup import private_copy
from bloompy.stores.embedded import EmbeddedStore
from bloompy.tools.route_query import route_query
from bloompy.transports.tcp import TcpTransport
from bloompy_paxos.rules.sequencer import ReplicaLog

try:
    from bloompy.runtime.clients.peer import ProtocolPeer
    from bloompy.tools.serving.local_group import LocalGroup
except ImportError:  # The trial runs in the tree of the earlier commit.
    from bloompy.runtime.peer import ProtocolPeer
    from bloompy.tools.local_group import LocalGroup

_PROGRAMS = "benchmarks.bulk_store"
_SECRET = secrets.token_hex(16)
_ANSWER_S = 120.0


class Trial:
    """A running group, and a client that makes one call for each request."""

    def __init__(self, local: LocalGroup, peer: ProtocolPeer) -> None:
        self.local = local
        self._peer = peer
        self._numbers = itertools.count()

    async def call(self, channel: str, *values: object) -> str:
        """Send a request, and return the value of its answer."""
        request = (self.local.group.address, self._peer.address, next(self._numbers), *values)
        return str((await self._peer.call(channel, request, reply="answer", timeout_s=_ANSWER_S)).value)

    async def leader(self) -> str:
        """Return the address of the leader, as soon as there is one."""
        async with route_query(self.local.group.address, _SECRET) as query, asyncio.timeout(_ANSWER_S):
            while True:
                for member, route in (await query.routes(self.local.servers, _ANSWER_S)).items():
                    if route.leader == member:
                        return member

    def servers_cpu_s(self) -> float:
        """Return the CPU seconds of all members. On Linux, the number of a process's clock follows from its id."""
        return sum(time.clock_gettime(~server.process.pid << 3 | 2) for server in self.local.servers.values())

    def last_round(self) -> int:
        """Return the highest round of a ballot that a member has promised. Each election takes at least one round."""
        name = "replica_log.promised"
        rounds = []
        for member in self.local.servers:
            with private_copy(self.local.group.store_of(member)) as (copy, _), closing(EmbeddedStore(copy)) as store:
                store.open({name: ReplicaLog.program_ir.schemas[name]})
                rounds += [ballot[0] for (ballot,) in store.load()[name]]
        return int(max(rounds))


@asynccontextmanager
async def trial_of(name: str) -> AsyncIterator[Trial]:
    """Start a group of a class in `benchmarks.bulk_store`, and warm it up with some puts."""
    with tempfile.TemporaryDirectory() as directory, LocalGroup(f"{_PROGRAMS}:{name}", directory, _SECRET) as local:
        async with ProtocolPeer(BULK_CHANNELS, TcpTransport("127.0.0.1:0", secret=_SECRET, is_client=True)) as peer:
            trial = Trial(local, peer)
            for key in KEYS[:50]:
                await trial.call("put", key, VALUE)
            yield trial


async def cpu(puts: int) -> None:
    """For each number of writers on standard input, print the CPU seconds of the members and of the client for one put."""
    numbers = itertools.count()
    async with trial_of("Plain") as trial:

        async def write(count: int) -> None:
            for number in itertools.islice(numbers, count):
                await trial.call("put", KEYS[number % len(KEYS)], f"{number:0100}")

        while line := await asyncio.to_thread(sys.stdin.readline):
            writers = int(line)
            each = puts if writers == 1 else puts // 4
            servers_s = trial.servers_cpu_s()
            client_s = time.process_time()
            await asyncio.gather(*(write(each) for _ in range(writers)))
            costs_s = (trial.servers_cpu_s() - servers_s, time.process_time() - client_s)
            print(json.dumps([cost_s / each / writers for cost_s in costs_s]), flush=True)


async def failover(rows: int) -> float:
    """Kill the leader of a group with this many rows and two views. Return the seconds until a new put has its answer."""
    async with trial_of("Views") as trial:
        for first in range(0, rows, 2_000):
            await trial.call("fill", first, 2_000)
        await asyncio.sleep(1)
        leader = await trial.leader()
        began = time.perf_counter()
        trial.local.servers[leader].kill()
        await trial.call("put", KEYS[50], VALUE)
        took_s = time.perf_counter() - began
        if [await trial.call("get", key) for key in KEYS[:51]] != [VALUE] * 51:
            raise WrongResult("the new leader does not have all acknowledged values")
    return took_s


async def large(rows: int) -> dict[str, float]:
    """Write this many rows with one request. Return the seconds until the next request has its answer, and the number of elections."""
    async with trial_of("Bulk") as trial:
        first_round = trial.last_round()
        began = time.perf_counter()
        await trial.call("fill", 0, rows)
        await trial.call("put", KEYS[0], VALUE)
        took_s = time.perf_counter() - began
        # Go on for a while, since the checkpoint comes later.
        while time.perf_counter() < began + took_s + rows / 50_000:
            await trial.call("put", KEYS[0], VALUE)
        return {"seconds": took_s, "elections": trial.last_round() - first_round}


async def deploy(writers: int) -> dict[str, float]:
    """Deploy two versions under load, leader last. Return the longest call during each, and how many acknowledged values have changed."""
    longest_s: dict[str, float] = {}
    acknowledged: dict[str, str] = {}
    version = ""
    async with trial_of("Plain") as trial:
        local = trial.local

        async def write(writer: int) -> None:
            for number in itertools.takewhile(lambda _: version != "done", itertools.count()):
                began = time.perf_counter()
                await trial.call("put", f"{writer} {number}", str(number))
                acknowledged[f"{writer} {number}"] = str(number)
                longest_s[version] = max(longest_s.get(version, 0.0), time.perf_counter() - began)

        tasks = [asyncio.create_task(write(writer)) for writer in range(writers)]
        for version in ("WithOtherRules", "WithOtherTables"):
            local.target = f"{_PROGRAMS}:{version}"
            for member in sorted(local.servers, key=(await trial.leader()).__eq__):
                await asyncio.to_thread(local.servers[member].stop)
                await asyncio.to_thread(local.launch(member).wait_until_listening)
                await asyncio.sleep(1)
        version = "done"
        await asyncio.gather(*tasks)
        for server in local.servers.values():
            server.kill()
        for server in list(map(local.launch, list(local.servers))):
            server.wait_until_listening()
        values = await asyncio.gather(*(trial.call("get", key) for key in acknowledged))
    changed = sum(value != expected for value, expected in zip(values, acknowledged.values(), strict=True))
    return {**longest_s, "acknowledged": len(acknowledged), "changed": changed}


TRIALS: dict[str, Any] = {trial.__name__: trial for trial in (cpu, failover, large, deploy)}

if __name__ == "__main__":
    print(json.dumps(asyncio.run(TRIALS[sys.argv[1]](int(sys.argv[2])))))
