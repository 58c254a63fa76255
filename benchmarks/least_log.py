"""What a log in rules could do at best: three nodes on disk that elect, repeat, truncate and remember nothing, beside `bloompy_paxos`.

One node is asked, puts all that waits into a slot, and answers when one of the two others has that slot on its disk as well. That is what
no log can do without; so the first figures bound those of any log on this runtime, and the last say what being right costs.
"""
# fmt: off

from __future__ import annotations

import asyncio
import statistics
import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from attrs import frozen

from benchmarks.measure import Figure, command
from benchmarks.replicated_log import OUTSTANDING, Load, bloompy_cluster, bloompy_load
from bloompy import agg, channel, param, row, rule, scratch, table
from bloompy.runtime.node import Node
from bloompy.tools.serving.launchers import ProcessServer, free_addresses
from bloompy.transports.value_codec import encoded
from bloompy_paxos.protocol import Service

SECRET = "least"
SHARE = 0.5
"""What is left of the rate when the log is right."""


class LeastLog(Service):
    """A node; the first of `members` is the one that is asked."""

    members: tuple[str, ...] = param(())

    ask = channel("@node: str, leader: str, slot: int -> data: bytes")
    have = channel("@leader: str, slot: int")
    stored = table("slot: int -> data: bytes", durable=True)
    waiting = table("slot: int -> commands: tuple")
    state = table("key -> value", durable="delayed")
    batch = scratch("-> slot, commands")
    proposed = scratch("slot -> data")
    decided = scratch("slot -> commands")

    @rule
    def proposing(self) -> None:
        self.batch <= ((self.step, agg.collect((r.client, r.session, r.number, r.command))) for r in self.request)
        self.waiting <= self.batch
        self.proposed <= (row(b, data=encoded(b.commands)) for b in self.batch)
        self.stored <= self.proposed
        self.ask <~ (row(p, node=node, leader=self.me) for p in self.proposed for node in self.members if node != self.me)

    @rule
    def storing(self) -> None:
        self.stored <= (row(a) for a in self.ask)
        self.have <~ (row(a) for a in self.ask)

    @rule
    def answering(self) -> None:
        self.decided <= (w for h in self.have for w in self.waiting(h.slot))
        self.waiting <- (row(d) for d in self.decided)
        self.state <+- ((key, value) for d in self.decided for _, _, _, (_, key, value) in d.commands)
        self.reply <~ ((client, self.me, session, number, "", None) for d in self.decided for client, session, number, _ in d.commands)


@frozen
class Nodes:
    """What a client has to know of them."""

    addresses: list[str]
    secret: str = SECRET


@contextmanager
def least_cluster(directory: Path) -> Iterator[Nodes]:
    """Three nodes as processes."""
    addresses = free_addresses(3)
    with ExitStack() as stack:
        for number, address in enumerate(addresses):
            server = ProcessServer("benchmarks.least_log", ["--serve", address, *addresses], SECRET, f"node{number}", directory)
            stack.callback(server.stop)
            server.wait_until_listening()
        yield Nodes(addresses[:1])


def serve(address: str, members: tuple[str, ...]) -> None:
    """Be a node until SIGTERM, with a store on disk."""
    with tempfile.TemporaryDirectory() as directory:
        node = Node(LeastLog(members=members), listen=address, store=Path(directory, "least.db"), secret=SECRET)
        node.run(lambda node: print(f"listening on {node.address}", flush=True))


def loads(cluster: object, seconds: float) -> dict[int, Load]:
    """One after the other; first one that does not count."""
    asyncio.run(bloompy_load(cluster, 32, seconds / 2))  # type: ignore[arg-type]  # it has what is looked at
    return {outstanding: asyncio.run(bloompy_load(cluster, outstanding, seconds)) for outstanding in OUTSTANDING}  # type: ignore[arg-type]


def figures(small: bool = False) -> list[Figure]:
    """Both in turn."""
    count, seconds = (1, 0.5) if small else (3, 4.0)
    least, paxos = list[dict[int, Load]](), list[dict[int, Load]]()
    for _ in range(count):
        for made, found in ((least_cluster, least), (bloompy_cluster, paxos)):
            with tempfile.TemporaryDirectory() as directory, made(Path(directory)) as cluster:
                found.append(loads(cluster, seconds))
    figures = []
    for outstanding in OUTSTANDING:
        rate = statistics.median(one[outstanding].rate for one in least)
        ratio = statistics.median(one[outstanding].rate / other[outstanding].rate for one, other in zip(paxos, least, strict=True))
        figures += [
            Figure(f"{outstanding} outstanding: the least log", rate, "commits/s", rate=True),
            Figure(f"{outstanding} outstanding: bloompy_paxos / the least log", ratio, "times", SHARE, rate=True),
        ]
    return figures


if __name__ == "__main__":
    if sys.argv[1:2] == ["--serve"]:
        serve(sys.argv[2], tuple(sys.argv[3:]))
    else:
        command(__doc__, figures)
