"""What a question about a node's past costs its explainer, and whether it costs a leader its ballot.

The leader of three replicas gets 100 questions while a client keeps 32 puts in flight. Each is about another key,
or about the row that says who leads, or about a moment of the last two seconds. A NameNode with 100,000 files is asked why
files are there. "Cold" includes starting the process. "Prepared" is after the question `prepare`, which an open page sends by itself.
Linux only, where the number of a process's clock follows from its id.
"""

from __future__ import annotations

import asyncio
import json
import os
import signal
import statistics
import tempfile
import time
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from random import Random
from typing import Any, NamedTuple

from benchmarks.file_memory import Filled
from benchmarks.looking import CHUNK, namenode
from benchmarks.measure import Figure, WrongResult, command, timed
from benchmarks.replicated_log import KEYS, VALUE
from bloompy.base.limits import Limits
from bloompy.explainer.child_process_proxy import Explainer
from bloompy.program import machine_of
from bloompy.recording.recorder import Recorder
from bloompy.tools.serving.launchers import ProcessServer
from bloompy.ui.cluster.poller import EXPLAINED_S, ClusterPoller
from bloompy_paxos.client import AsyncClient
from bloompy_paxos.cluster import LocalCluster

OUTSTANDING = 32
EARLIER_S = 2.0
"""Under this load, a full recording reaches back only some seconds."""
FIRST_S, NEXT_S, LARGE_S = 1.0, 0.1, 2.0

Ask = Callable[[str, Mapping[str, str]], Awaitable[float]]


def explainers(parent: int) -> Iterator[int]:
    """The ids of the explainers that a process has started."""
    for path in Path("/proc").glob("[0-9]*/cmdline"):
        with suppress(OSError):  # it has ended meanwhile
            if b"bloompy.explainer" in path.read_bytes() and f"\nPPid:\t{parent}\n" in path.with_name("status").read_text():
                yield int(path.parent.name)


def children_s(parent: int) -> float:
    """Their CPU seconds."""
    return sum(time.clock_gettime(~pid << 3 | 2) for pid in explainers(parent))


def check(given: Mapping[str, str], answer: Any) -> None:
    """Raises WrongResult unless the answer to a question about a row has a rule, and no doubts."""
    if "error" in answer or "key" in given and (not answer["rules"] or answer["notes"]):
        raise WrongResult(f"{given}: {answer}")


def asker(nodes: ClusterPoller, address: str, pid: int) -> Ask:
    """A function that asks a node, checks that the answer explains something, and returns the CPU seconds of the explainer."""

    async def ask(question: str, given: Mapping[str, str]) -> float:
        before = children_s(pid)
        answer = await nodes.ask(address, question, given, EXPLAINED_S)
        check(given, answer)
        return children_s(pid) - before

    return ask


class Questioned(NamedTuple):
    """CPU seconds of the first answer, cold and prepared, and of the others by kind; new ballots; puts a second meanwhile."""

    first_s: float
    prepared_s: float
    next_s: dict[str, list[float]]
    changes: int
    rate: float


async def question_leader(cluster: LocalCluster, questions: int, load_s: float) -> Questioned:
    """Ask the leader after some seconds of load, which goes on."""
    leader, commits, running, random = cluster.leader(), 0, True, Random(1)
    server = cluster.servers[leader]
    assert isinstance(server, ProcessServer)
    async with AsyncClient(cluster.addresses, cluster.secret) as client, ClusterPoller([leader], cluster.secret) as nodes:

        async def work(number: int) -> None:
            nonlocal commits
            while running:
                await client.put(KEYS[number % len(KEYS)], f"{VALUE}{number}")
                number, commits = number + OUTSTANDING, commits + 1

        async def ballots() -> set[Any]:
            return {one.ballot for one in await client.status(timeout_s=10)}

        tasks, ask = [asyncio.create_task(work(number)) for number in range(OUTSTANDING)], asker(nodes, leader, server.process.pid)
        await asyncio.sleep(load_s)
        while commits < 2 * len(KEYS):
            await asyncio.sleep(0.1)
        before, began, counted = await ballots(), time.monotonic(), commits
        kinds: dict[str, Callable[[], dict[str, str]]] = {
            "a key": lambda: {"collection": "kvs.store", "key": json.dumps([random.choice(KEYS)])},
            "who leads": lambda: {"collection": "log.leader", "key": "[]"},
            "a key at an earlier moment": lambda: {**kinds["a key"](), "at": f"-{random.uniform(0, min(EARLIER_S, load_s / 2)):.3f}"},
        }
        first_s, next_s = await ask("why", kinds["a key"]()), {kind: list[float]() for kind in kinds}
        for pid in explainers(server.process.pid):
            os.kill(pid, signal.SIGKILL)
        await asyncio.sleep(0.5)
        await ask("prepare", {})
        prepared_s = await ask("why", kinds["a key"]())
        for number in range(2, questions):
            kind = list(kinds)[number % len(kinds)]
            next_s[kind].append(await ask("why", kinds[kind]()))
        rate, changes = (commits - counted) / (time.monotonic() - began), len(await ballots() - before)
        running = False
        await asyncio.gather(*tasks)
    return Questioned(first_s, prepared_s, next_s, changes, rate)


def leader_figures(small: bool) -> list[Figure]:
    """With the default `recorded_share`, a leader under this load would leave its rows out, and have nothing to explain."""
    count = 5 if small else 100
    with tempfile.TemporaryDirectory() as directory, LocalCluster(3, directory, processes=True, recorded_share=1) as cluster:
        found = asyncio.run(question_leader(cluster, count, 0.0 if small else 10.0))
    return [
        Figure(f"a leader under load: new ballots during {count} questions", found.changes, "ballots", 0),
        Figure("a leader under load: puts meanwhile", found.rate, "a second", rate=True),
        Figure("a leader under load: the first answer, cold", found.first_s, "s of CPU", FIRST_S),
        Figure("a leader under load: the first answer, prepared", found.prepared_s, "s of CPU", FIRST_S),
        *(Figure(f"the next, median: {kind}", statistics.median(took), "s of CPU", NEXT_S) for kind, took in found.next_s.items()),
        Figure("the next, the slowest of all", max(map(max, found.next_s.values())), "s of CPU"),
    ]


class Calls(list[Callable[[], None]]):
    """A clock whose calls wait here, and whose timers never fire."""

    def now(self) -> float:
        return 0.0

    def call_soon(self, callback: Callable[[], None]) -> None:
        self.append(callback)

    def call_at(self, when: float, callback: Callable[[], None]) -> Calls:
        return self

    def cancel(self) -> None:
        pass


class Busy(Filled):
    """A NameNode that has its files before it begins to record, and is stepped by hand."""

    def __init__(self, files: int, directory: str) -> None:
        self.namenode, self.now, self.number = namenode(files), 1_001.0, 0
        self.namenode.reached.upsert((10 * files,))  # new files get their numbers from there
        self.tick()
        self.calls = Calls()
        began = time.thread_time()
        self.recorder = Recorder(self.namenode, directory, Limits(recorded_share=1.0), self.calls)
        self.pause_s = time.thread_time() - began
        machine_of(self.namenode).on_tick = lambda batch, tick: self.recorder.ticked(batch, tick, time.monotonic())

    def write(self) -> None:
        """Let the recorder write all, and note the longest time for which that holds up the node."""
        self.calls.append(self.recorder.flush)
        while self.calls:
            self.pause_s = max(self.pause_s, timed(self.calls.pop()))


def namenode_figures(files: int, requests: int) -> list[Figure]:
    with tempfile.TemporaryDirectory() as directory:
        node = Busy(files, directory)
        node.write()
        size = sum(path.stat().st_size for path in Path(directory).iterdir())
        for number in range(requests):
            node.ask([("mkdir", f"/directory 7/new {number}")])
            node.ask([("stat", f"/directory 7/part-{100 * number % files + 7}")])
            if number % 50 == 0:
                node.write()
        made = [("inode", [17, f"new {number}"]) for number in Random(1).sample(range(requests), 6)]
        why = [("why", {"collection": name, "key": json.dumps(key)}) for name, key in (*made, ("copies", [CHUNK + 5]), ("fsize", [1_005]))]
        cold = answers_s(node, [why[0], ("why_not", {"collection": "copies", "row": "_, 99"})])
        prepared = answers_s(node, [("prepare", {}), *why])
        node.recorder.close()
    what = f"a NameNode with {files:,} files"
    return [
        Figure(f"{what}: its checkpoint", size / 1e6, "MB", Limits().recorded_bytes // 3 / 1e6),
        Figure(f"{what}: the longest pause for it", 1000 * node.pause_s, "ms of CPU"),
        Figure(f"{what}: the first answer, cold", cold[0], "s of CPU", LARGE_S),
        Figure(f"{what}: the first answer that needs all views", cold[1], "s of CPU", LARGE_S),
        Figure(f"{what}: preparing", prepared[0], "s of CPU"),
        Figure(f"{what}: the first answer, prepared", prepared[1], "s of CPU", LARGE_S),
        Figure(f"{what}: the next, median", statistics.median(prepared[2:]), "s of CPU", LARGE_S),
        Figure(f"{what}: the next, the slowest", max(prepared[2:]), "s of CPU", LARGE_S),
    ]


def answers_s(node: Busy, questions: Sequence[tuple[str, dict[str, str]]]) -> list[float]:
    """CPU seconds of a new explainer for each of some questions."""
    explainer, found = Explainer(node.namenode), []
    try:
        for question, given in questions:
            before = children_s(os.getpid())
            check(given, json.loads(explainer.pass_on(node.recorder, question, given)()))
            found.append(children_s(os.getpid()) - before)
    finally:
        explainer.close()
    return found


def figures(small: bool = False) -> list[Figure]:
    return [*leader_figures(small), *namenode_figures(*((500, 10) if small else (100_000, 1_000)))]


if __name__ == "__main__":
    command(__doc__, figures)
