"""How evenly a NameNode spreads chunks and repairs over 30 DataNodes, and how many cores it needs for 1,000 in the tail of a job.

The second cluster is simulated. It has three NameNodes, and racks of 40 DataNodes, which run their rules without chunk files.
In the tail, each machine finishes one task within 20 seconds. The task looks up the chunks of a file, and writes a file with one chunk.
The time is that of the busiest NameNode, with decoding and encoding, but without sockets and without SQLite.
Each NameNode has one core: its CPU time passes as virtual time, and the messages that arrive meanwhile share its next tick.
So it cannot use more than one core. If that were too little, the tasks would take longer and longer.
"""

from __future__ import annotations

import gc
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Generator
from contextlib import closing
from functools import partial
from random import Random
from typing import Any
from unittest.mock import patch

from benchmarks.figures import Figure
from benchmarks.measure import WrongResult, command
from benchmarks.stepped_namenode import SteppedNameNode
from bloompy import interface, rule
from bloompy.sim import Simulation
from bloompy.sim.node_driver import SimDriver
from bloompy.sim.node_host import SimHost
from bloompy_fs import DataNode, NameNode
from bloompy_fs.protocol import Protocol
from bloompy_fs.replicated import ReplicatedNameNode

NAMENODES = ("nn0", "nn1", "nn2")
RACK_SIZE = 40
HEARTBEAT_S = 3.0
TAIL_S = 20.0

type Task = Generator[tuple[Any, ...], Any]
"""Yields each request as (operation, path, arguments…), and gets its result."""


def evenness(chunks: int, limit: float | None) -> list[Figure]:
    """Write chunks to 30 DataNodes, and then let one of them die."""
    stepped = SteppedNameNode(NameNode("nn"), files=0, datanodes=0, work=time.process_time)
    stepped.namenode.reached.upsert((100,))  # past the ids of its empty directories
    draw = Random(0)
    stepped.incarnations = {f"dn-{draw.getrandbits(48):012x}": 1 for _ in range(30)}
    stepped.wait(2)
    held = defaultdict(list)
    for number in range(chunks):
        stepped.result_of("create", f"/{number}", 3)
        chunk, chain = stepped.result_of("addchunk", f"/{number}", "gateway", ())
        stepped.result_of("commit", f"/{number}", chunk, 1, tuple(node for node, _ in chain))
        for node, _ in chain:
            held[node].append(chunk)
    for node, its_chunks in held.items():
        stepped.report(node, its_chunks)
    orders: list[Any] = []
    stepped.namenode.copy_order.on_insert(orders.append)
    dead, _ = stepped.incarnations.popitem()
    stepped.wait(60)
    if len(orders) != len(held[dead]):
        raise WrongResult(f"the NameNode has ordered {len(orders)} copies for {len(held[dead])} lost replicas")
    busiest = {side: max(Counter(getattr(order, side) for order in orders).values()) * 100 / len(orders) for side in ("source", "node")}
    return [
        Figure(f"the fullest of 30 DataNodes, with {chunks:,} chunks", max(map(len, held.values())) * 10 / chunks, "times the mean", limit),
        Figure("the busiest source in the repair of one of them", busiest["source"], "% of the copies", limit and 10),
        Figure("the busiest target in that repair", busiest["node"], "% of the copies", limit and 10),
    ]


class Sender(Protocol):
    """Sends each request that is inserted into `outgoing`."""

    outgoing = interface.input("nn, client, session, reqid -> acked, op, path, args")

    @rule
    def send(self) -> None:
        self.request <~ self.outgoing


class JobTail:
    """The simulated cluster. One node sends the requests of all tasks, each task in a session of its own."""

    def __init__(self, sim: Simulation, machines: int) -> None:
        self._sim = sim
        self._names = [f"dn{number}" for number in range(machines)]
        self._tasks: dict[str, Task] = {}
        self.finished = 0
        self.slowest_task_s = 0.0
        namenodes = [sim.add(ReplicatedNameNode, name, members=NAMENODES) for name in NAMENODES]
        self._client = sim.add(Sender, "client")
        self._client.response.on_insert(self._on_response)
        sim.run(for_s=2)
        [self._leader] = [node.address for node in namenodes if len(node.leads)]
        for number, name in enumerate(self._names):
            rack = f"/{number // RACK_SIZE}"
            datanode = sim.add(DataNode, name, namenodes=(NAMENODES,), node=name, data=name, host=name, rack=rack, incarnation=1)
            datanode.usage.insert((10**13, 0))
            datanode.nudge.insert(("started",))
            sim.run(for_s=HEARTBEAT_S / machines)

    def run(self, seconds: float) -> None:
        """Let tasks finish at the rate of the tail."""
        tasks = max(1, round(seconds / TAIL_S * len(self._names)))
        for _ in range(tasks):
            name = self._names[len(self._tasks)]
            self._tasks[name] = self._task(name)
            self._send_next(name, 1, None)
            self._sim.run(for_s=seconds / tasks)
        if len(self._tasks) - self.finished > tasks // 2:
            raise WrongResult(f"only {self.finished} of {len(self._tasks)} tasks have finished")

    def _task(self, machine: str) -> Task:
        start_s = self._sim.now
        path = f"/.{machine}.part"
        (lease,) = yield "begin", path, 3
        chunk, chain = yield "addchunk", path, machine, (), lease
        for node, _ in chain:
            self._sim[node].local.insert((chunk, 1, "ok"))
        yield "commit", path, chunk, 1, tuple(node for node, _ in chain), lease
        yield "stat", path, lease
        yield "rename", path, f"/{machine}", False, False
        yield "chunks", f"/{machine}", 0, 100
        self.slowest_task_s = max(self.slowest_task_s, self._sim.now - start_s)

    def _on_response(self, response: Any) -> None:
        if response.code:
            raise WrongResult(f"a request has failed: {response}")
        self._sim.at(self._sim.now, partial(self._send_next, response.session, response.reqid + 1, response.result))

    def _send_next(self, session: str, reqid: int, result: Any) -> None:
        try:
            op, path, *args = self._tasks[session].send(result)
        except StopIteration:
            self.finished += 1
        else:
            self._client.outgoing.insert((self._leader, "client", session, reqid, reqid, op, path, tuple(args)))


def load_in_the_tail(machines: int) -> list[Figure]:
    """Measure the busiest NameNode, and how long the tasks take."""
    cpu_s: dict[SimDriver, float] = {}
    passed_s: dict[SimDriver, float] = {}
    measured: dict[SimDriver, SimHost] = {}

    def on_one_core(method: Callable[..., Any]) -> Callable[..., None]:
        def call(driver: SimDriver, *arguments: Any) -> None:
            start_s = time.thread_time()
            method(driver, *arguments)
            if host := measured.get(driver):
                cpu_s[driver] += time.thread_time() - start_s
                # The time for decoding passes with the next turn, so that this turn still gets all frames that have waited.
                if not arguments:
                    host.pauses[:] = [(sim.now, sim.now + cpu_s[driver] - passed_s.get(driver, 0.0))]
                    passed_s[driver] = cpu_s[driver]

        return call

    # The simulator would compare the replicas within their ticks, which a server does not do.
    with (
        patch.multiple(SimDriver, turn=on_one_core(SimDriver.turn), receive=on_one_core(SimDriver.receive)),
        closing(Simulation(trace=False, latency_s=0.0005, allow=("different replicas",))) as sim,
    ):
        gc.disable()  # A NameNode must not pay for collections of the other nodes' objects.
        try:
            tail = JobTail(sim, machines)
            tail.run(HEARTBEAT_S)  # This compiles the rules.
            measured = {sim.hosts[name].driver: sim.hosts[name] for name in NAMENODES}
            cpu_s = dict.fromkeys(measured, 0.0)
            tail.run(HEARTBEAT_S)
        finally:
            gc.enable()
    return [
        Figure(f"a NameNode with {machines:,} DataNodes in the tail of a job", max(cpu_s.values()) / HEARTBEAT_S, "cores"),
        Figure("the six requests of the slowest task, with one core for each NameNode", tail.slowest_task_s, "s", 0.5),
    ]


def figures(small: bool = False) -> list[Figure]:
    if small:
        return evenness(100, limit=None) + load_in_the_tail(40)
    return evenness(6_000, limit=1.15) + load_in_the_tail(1_000)


if __name__ == "__main__":
    command(__doc__, figures)
