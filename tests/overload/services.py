"""The kinds of service that the sweep overloads. Each runs in a simulation, and can answer a few hundred requests per second at most."""

from __future__ import annotations

import errno
from contextlib import ExitStack, asynccontextmanager
from itertools import count
from unittest.mock import patch

from attrs import evolve

import bloompy_fs
import bloompy_paxos
from bloompy import Bloom, bootstrap, channel, connect, expired, operation, periodic, rule, table
from bloompy.errors import CallTimeout, RequestFailed
from bloompy.sim import Simulation
from bloompy.stages import partitioned
from bloompy_paxos import replicated
from bloompy_paxos.errors import NoAnswer, RequestRefused

TIMEOUT_S = 2.0
LARGE = b"x" * 20_000
_WEIGHTS = 100
"""A request of the user's class reads this many rows."""


# fmt: off
class Messages(Bloom):
    ask = channel("@to, client, no: int -> body: bytes, wanted: str")
    answer = channel("@client, no: int -> body: bytes, total: int")
    hello = channel("@to, sender, no: int")


class Watching(Messages):
    beat = periodic(0.25)
    alive = table("sender", ttl_s=1.5)
    gone = expired(alive)
    suspected = table("sender")

    @rule
    def watching(self):
        self.alive <+- ((h.sender,) for h in self.hello)
        self.suspected <= self.gone


class Peer(Watching):
    @rule
    def greeting(self):
        self.hello <~ (("service", self.me, b.no) for b in self.beat)


class Server(Watching):
    weight = table("n: int")
    document = table("name: str -> body: bytes")
    served = table("no: int", durable=True)

    @bootstrap
    def filling(self):
        self.weight <= ((n,) for n in range(_WEIGHTS))
        self.document <= [("small", b""), ("large", LARGE)]

    @rule
    def greeting(self):
        self.hello <~ (("peer", self.me, b.no) for b in self.beat)

    @rule
    def serving(self):
        for a in self.ask:
            self.served <+ (a.no,)
            self.answer <~ (a.client, a.no, self.document[a.wanted].body, sum(w.n for w in self.weight if w.n != a.no))
# fmt: on


class UserService:
    """A class of a user, and a peer that exchanges heartbeats with it."""

    def __init__(self, program, seed):
        self.sim = Simulation(seed, trace=False, row_cost_s=1e-4, dead_letters="allow")
        self._service = self.sim.add(program, "service")
        self._peer = self.sim.add(Peer, "peer")
        self._numbers = count()
        self._names = count()
        self.sim.run(for_s=1)

    @asynccontextmanager
    async def client(self, timeout_s=TIMEOUT_S, is_deaf=False):
        """Yield a function that makes one request of a kind, and returns whether the service has answered it in time.

        A deaf client gets no replies after its first one.
        """
        node = self.sim.add(Messages, f"client{next(self._names)}")

        async def request(kind):
            body = LARGE if kind == "large request" else b""
            wanted = {"large reply": "large", "failing": "missing"}.get(kind, "small")
            try:
                await node.call("ask", ("service", node.address, next(self._numbers), body, wanted), reply="answer", timeout_s=timeout_s)
            except RequestFailed:
                return kind == "failing"
            except CallTimeout:
                return False
            return True

        if is_deaf:
            await request("small")
            self.sim.hold("service", node.address)
        yield request

    def fill_disk(self):
        getattr(self._service, "members", [self._service])[0].disk.free_bytes = 0

    def suspicions(self):
        """Return how many live nodes have been taken for dead."""
        return len(self._service.suspected) + len(self._peer.suspected)

    def close(self):
        self.sim.close()


# fmt: off
class Operations(Server):
    @operation
    def fetch(self, no: int, body: bytes, wanted: str) -> tuple[bytes, int]:
        self.served <+ (no,)
        return self.document[wanted].body, sum(w.n for w in self.weight if w.n != no)
# fmt: on


class OperationService(UserService):
    """The same work as an operation, whose clients repeat their requests."""

    @asynccontextmanager
    async def client(self, timeout_s=TIMEOUT_S, is_deaf=False):
        name = f"client{next(self._names)}"
        service = connect(Operations, "service", sim=self.sim, name=name, timeout_s=timeout_s).start()

        async def request(kind):
            body = LARGE if kind == "large request" else b""
            try:
                await service.fetch.aio(next(self._numbers), body, {"large reply": "large", "failing": "missing"}.get(kind, "small"))
            except RequestFailed:
                return kind == "failing"
            except CallTimeout:
                return False
            return True

        if is_deaf:
            await request("small")
            self.sim.hold("service", name)
        yield request


def fewer_open_requests(program):
    """Scale down the requests that a server's rules take at once, as its capacity is. The real limits are a few hundredths of a second."""
    return patch.object(program, "__admission__", evolve(program.__admission__, limit=16))


class Store:
    """Three replicas of the key-value store."""

    def __init__(self, seed):
        self.sim = Simulation(seed, trace=False, row_cost_s=2e-4, allow="undeliverable")
        self._stack = ExitStack()
        self._stack.enter_context(fewer_open_requests(bloompy_paxos.ReplicatedKeyValueStore))
        self._cluster = self._stack.enter_context(bloompy_paxos.LocalCluster(3, sim=self.sim, pulse_s=0.25, election_s=1.0))
        self._numbers = count()
        self.sim.run_until(self.sim.spawn(self._fill).done, limit_s=30)
        self._leader = self._cluster.leader()
        self._ballots = self._promised()

    async def _fill(self):
        async with bloompy_paxos.AsyncClient(self._cluster.addresses, self._cluster.secret) as store:
            await store.put("large", LARGE)

    def _promised(self):
        return [server.log.promised.ballot for server in self._cluster.servers.values()]

    @asynccontextmanager
    async def client(self, timeout_s=TIMEOUT_S):
        async def request(kind):
            key = next(self._numbers) % 50
            try:
                if kind == "large reply":
                    await store.get("large")
                elif kind == "failing":
                    await store.command(("no such command", key))
                else:
                    await store.put(key, LARGE if kind == "large request" else b"")
            except NoAnswer:
                return False
            except RequestRefused:
                return kind == "failing"
            return True

        async with bloompy_paxos.AsyncClient(self._cluster.addresses, self._cluster.secret, timeout_s=timeout_s) as store:
            yield request

    def fill_disk(self):
        self._cluster.servers[self._leader].disk.free_bytes = 0
        self._ballots = None  # The leader is meant to step down now.

    def suspicions(self):
        if self._ballots is None:
            return 0
        return sum(before != after for before, after in zip(self._ballots, self._promised(), strict=True))

    def close(self):
        self._stack.close()
        self.sim.close()


class NameNode:
    """A single NameNode, and a DataNode that sends it heartbeats."""

    def __init__(self, seed):
        self.sim = Simulation(seed, trace=False, row_cost_s=2e-4, allow="undeliverable")
        self._stack = ExitStack()
        self._stack.enter_context(fewer_open_requests(bloompy_fs.NameNode))
        self._cluster = self._stack.enter_context(bloompy_fs.LocalCluster(1, sim=self.sim))
        [self._namenode] = self._cluster.namenodes.values()
        self._numbers = count()
        self.sim.run_until(self.sim.spawn(self._fill).done, limit_s=30)

    async def _fill(self):
        async with bloompy_fs.AsyncClient(self._cluster.namenode, self._cluster.secret) as fs:
            await fs.mkdir("/large")
            for number in range(20):
                await fs.create(f"/large/{number:0250}")

    @asynccontextmanager
    async def client(self, timeout_s=TIMEOUT_S):
        async def request(kind):
            number = next(self._numbers)
            try:
                if kind == "large reply":
                    await fs.ls("/large")
                elif kind == "failing":
                    await fs.create(f"/missing/{number}")
                else:
                    await fs.create(f"/{number:0250}" if kind == "large request" else f"/{number}")
            except FileNotFoundError:
                return kind == "failing"
            except TimeoutError:
                return False
            except OSError as error:  # A full disk is a reason, and so an answer.
                return error.errno == errno.ENOSPC
            return True

        async with bloompy_fs.AsyncClient(self._cluster.namenode, self._cluster.secret, timeout_s=timeout_s) as fs:
            yield request

    def fill_disk(self):
        self._namenode.disk.free_bytes = 0

    def suspicions(self):
        return len(self._namenode.program.silent)

    def close(self):
        self._stack.close()
        self.sim.close()


class BatchServer(Server):
    __batch__ = "all"


_Replicated = replicated(Server)
_ReplicatedOperations = replicated(Operations)
_Partitioned = partitioned(Server, by=("ask.no", "hello.sender"))

SERVICES = {
    "node": lambda seed: UserService(Server, seed),
    "batches": lambda seed: UserService(BatchServer, seed),
    "replicated": lambda seed: UserService(_Replicated, seed),
    "partitioned": lambda seed: UserService(_Partitioned, seed),
    "operations": lambda seed: OperationService(Operations, seed),
    "replicated-operations": lambda seed: OperationService(_ReplicatedOperations, seed),
    "store": Store,
    "namenode": NameNode,
}
"""Starts each kind of service with a seed."""
