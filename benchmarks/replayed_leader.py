"""CPU of the rules of a MultiPaxos leader for a commit: ticks recorded in a simulation, then evaluated again by themselves."""

from __future__ import annotations

import gc
import math
import statistics
import time
from collections.abc import Callable, Sequence
from typing import Any

from benchmarks.counting import Count
from benchmarks.measure import Figure, WrongResult, command
from bloompy.base.limits import Limits
from bloompy.engine.evaluator_protocols import Evaluator
from bloompy.engine.incremental import evaluator as incremental_evaluator
from bloompy.engine.incremental.evaluator import WARM
from bloompy.engine.rows.tick_types import TickBatch
from bloompy.program import machine_of
from bloompy.sim import Simulation
from bloompy_paxos.kvs import ReplicatedKeyValueStore
from bloompy_paxos.protocol import Service
from bloompy_paxos.timeouts_and_size_limits import LINGER_S

MEMBERS = ("a", "b", "c")
OUTSTANDING = (1, 32, 128)
PAUSE_S = 0.002


def recorded(outstanding: int, rounds: int, idle_s: float = 1.0) -> tuple[str, list[TickBatch], int]:
    """The leader, its ticks, and how many of them there were before the first command.

    Args:
        outstanding: how many clients ask at once, each for one command.
        rounds: how often each asks.
        idle_s: how long it leads before that.
    """
    sim = Simulation(1, latency_s=1e-4, trace=False, limits=Limits(linger_s=LINGER_S))
    nodes = [sim.add(ReplicatedKeyValueStore, name, members=MEMBERS) for name in MEMBERS]
    batches: dict[str, list[TickBatch]] = {name: [] for name in MEMBERS}
    ticked: Callable[..., None] = sim.ticked

    def keep(node: Any, batch: TickBatch, tick: Any) -> None:
        batches.get(node.address, []).append(batch)
        ticked(node, batch, tick)

    sim.ticked = keep  # type: ignore[method-assign]
    sim.run_until(lambda: any(len(node.program.log.leads) for node in nodes), limit_s=3)
    sim.run(for_s=idle_s)
    (head,) = (node for node in nodes if len(node.program.log.leads))
    before, clients = len(batches[head.address]), [sim.add(Service, f"x{number}") for number in range(outstanding)]
    for number in range(1, rounds + 1):
        for client in clients:
            command = ("put", client.address, f"value {number}")
            client.driver.outbox.add("request", ((head.address, client.address, client.address, number, number, "write", command),))
            client.driver.wake()
        sim.run(for_s=0.003)
    if len(head.program.kvs.store) != outstanding:
        raise WrongResult(f"{len(head.program.kvs.store)} of {outstanding} commands took effect")
    return head.address, batches[head.address], before


def evaluated_s(leader: str, batches: Sequence[TickBatch], before: int, warm: float, pause_s: float = 0) -> float:
    """CPU seconds of the ticks after the first ones.

    Args:
        leader, batches, before: as of `recorded`.
        warm: after how many ticks the others run as one function each.
        pause_s: before each tick, as a node waits that has one client: meanwhile its code and data leave the processor's caches.
    """
    incremental_evaluator.WARM = warm  # type: ignore[assignment]
    evaluator, spent = started(leader, batches[:before]), 0.0
    gc.collect()
    for batch in batches[before:]:
        if pause_s:
            time.sleep(pause_s)
        start = time.process_time()
        evaluator.tick(batch, lambda durable: None)
        spent += time.process_time() - start
    return spent


def started(leader: str, batches: Sequence[TickBatch]) -> Evaluator:
    """The evaluator of a leader after some ticks."""
    machine = machine_of(ReplicatedKeyValueStore(members=MEMBERS))
    machine.move(leader)
    for batch in batches:
        machine.evaluator.tick(batch, lambda durable: None)
    return machine.evaluator


def counted(leader: str, batches: Sequence[TickBatch], rounds: int = 9) -> Count:
    """What the leader's ticks for a commit take, of the median one of the last commits.

    Args:
        leader, batches: as of `recorded`, with one command outstanding.
        rounds: how many are counted.
    """
    begins = [number for number, batch in enumerate(batches) if "request" in batch.events][-rounds - 1 :]
    evaluator, counts = started(leader, batches[: begins[0]]), [Count() for _ in begins[1:]]
    for count, begin, end in zip(counts, begins, begins[1:], strict=False):
        for batch in batches[begin:end]:
            count.of(evaluator.tick)(batch, lambda durable: None)
    return sorted(counts)[rounds // 2]


def figures(small: bool = False) -> list[Figure]:
    found = []
    for outstanding in OUTSTANDING[: 1 if small else None]:
        rounds = 30 if small else max(100, 600 // outstanding)
        leader, batches, before = recorded(outstanding, rounds)
        turns = [[evaluated_s(leader, batches, before, warm) for warm in (WARM, math.inf)] for _ in range(1 if small else 7)]
        seconds, ratio = statistics.median(whole for whole, _ in turns), statistics.median(whole / each for whole, each in turns)
        found += [
            Figure(f"{outstanding} outstanding: evaluation of a commit", seconds / rounds / outstanding * 1e6, "µs"),
            Figure(f"{outstanding} outstanding: ticks as one function / rule by rule", ratio, "times", 0.9),
            Figure(f"{outstanding} outstanding: ticks of the leader", (len(batches) - before) / rounds, "a round of commands"),
        ]
        if outstanding == 1:
            paused, count = evaluated_s(leader, batches, before, WARM, PAUSE_S), counted(leader, batches)
            found += [
                Figure(f"1 outstanding: the same with pauses of {PAUSE_S * 1e3:g} ms between ticks", paused / rounds * 1e6, "µs"),
                Figure("1 outstanding: instructions of Python for a commit", count.bytecodes, "", 14_000),
                Figure("1 outstanding: calls of Python functions for a commit", count.calls, ""),
            ]
    return found


if __name__ == "__main__":
    command(__doc__, figures)
