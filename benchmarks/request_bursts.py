"""Compares the CPU time of a burst of requests with that of the previous release: `python -m benchmarks.request_bursts`.

Each measurement is this script in a process of its own, with the arguments CASE and BATCH. It uses only the names of that release.
With the argument `tcp`, it compares only the batched echoes of `benchmarks/requests.py`, which run on real nodes.
"""

import os
import subprocess
import sys
import time
from itertools import product
from pathlib import Path
from typing import Any

from benchmarks.baseline import PREVIOUS_VERSION, earlier_sources
from bloompy import exec_source
from bloompy.sim import Simulation
from bloompy_paxos import replicated

PROGRAMS = """
from bloompy import Bloom, channel, row, rule, table

class Wire(Bloom):
    request = channel("@server, client, no, payer, payee")
    reply = channel("@client, no, payer, payee")

class Echo(Wire):
    __batch__ = {batch!r}

    @rule
    def serve(self):
        self.reply <~ (row(r) for r in self.request)

class Bank(Wire):
    __batch__ = {batch!r}
    balance = table("name -> cents", default=1000, durable=True)

    @rule
    def serve(self):
        for r in self.request:
            if self.balance[r.payer].cents > 0:
                self.balance <+- [(r.payer, self.balance[r.payer].cents - 1), (r.payee, self.balance[r.payee].cents + 1)]
                self.reply <~ row(r)
"""
REQUESTS = {"echo": 50_000, "bank": 4_000, "replicated bank": 2_000}
BATCHES = ("message", "all")
FRAME_ROWS = 200
ROUNDS = 5
TCP_REQUESTS = 200_000
"""These end before a recorder would find its node too busy and leave out rows, so the figure includes the whole cost of recording."""


def burst_s(case: str, batch: str) -> float:
    """Return the CPU time in which a simulated server answers all requests. No two of one frame share an account."""
    programs = exec_source(PROGRAMS.format(batch=batch))
    server = programs["Echo"] if case == "echo" else programs["Bank"]
    sim = Simulation(trace=False)
    sim.add(replicated(server) if case == "replicated bank" else server, "server")
    client = sim.add(programs["Wire"], "client")
    replies: list[Any] = []
    client.reply.on_insert(replies.append)
    sim.run(for_s=2)
    began_s = time.process_time()
    for first in range(0, REQUESTS[case], FRAME_ROWS):
        client.send("request", *(("server", "client", first + no, no, no + FRAME_ROWS) for no in range(FRAME_ROWS)))
        sim.run(for_s=0.02)
    took_s = time.process_time() - began_s
    assert len(replies) == REQUESTS[case]
    return took_s


def _measure(sources: Path, arguments: list[str]) -> float:
    command = [sys.executable, "-P", "-Wignore", *arguments]
    return float(subprocess.check_output(command, env=os.environ | {"PYTHONPATH": str(sources)}))


def compare(only_tcp: bool = False) -> None:
    """Print the time of each case with each `__batch__`, divided by that in the previous release."""
    scripts = {"batched echoes over TCP": [str(Path(__file__).with_name("requests.py")), "cpu", str(TCP_REQUESTS)]}
    if not only_tcp:
        scripts |= {f"{case}, {batch!r}": [__file__, case, batch] for case, batch in product(REQUESTS, BATCHES)}
    with earlier_sources() as earlier:
        for name, arguments in scripts.items():
            rounds = [[_measure(sources, arguments) for sources in (Path(__file__).parents[1], earlier)] for _ in range(ROUNDS)]
            today_s, earlier_s = map(min, zip(*rounds, strict=True))
            print(f"{name}: {today_s / earlier_s:.2f} times {PREVIOUS_VERSION}")


if __name__ == "__main__":
    if sys.argv[1:] == ["tcp"]:
        compare(only_tcp=True)
    elif sys.argv[1:]:
        print(burst_s(*sys.argv[1:]))
    else:
        compare()
