"""Telemetry up a tree: each node adds its load to the reports of its children, and reports the sum to its parent.

After the monitoring of the BOOM project, which pushed samples of /proc up a tree and kept the five lowest loads. Here the tree repairs
itself. A report replaces the last one of its sender, so a lost, repeated or late report does no lasting harm.
"""

from typing import Any

from bloompy import agg, aggregate, channel, interface, invariant, param, row, rule, scratch, table
from bloompy.errors import ParameterError
from bloompy.std.trees import Trees

Ranking = tuple[tuple[float, str], ...]
"""The CPU load and the address of some nodes, the least loaded first."""

MOST_CORES = 1e15
"""A greater load is a mistake. If it were taken, a sum could overflow in a later tick, and stop the node."""

_LOAD = "cpu_cores: float, memory_bytes: int, disk_bytes: int"
_SUM = f"nodes: int, {_LOAD}, ranking: tuple[tuple[float, str], ...]"


@aggregate
def lowest(rankings: list[tuple[Ranking, int]]) -> Ranking:
    """The first nodes of several rankings. A node that has just changed its parent can be in two of them, but it counts once."""
    cores = {node: cores for cores, node in sorted((one for ranking, _ in rankings for one in ranking), reverse=True)}
    return tuple(sorted(zip(cores.values(), cores, strict=True))[: rankings[0][1]])


class Gather(Trees):
    """Sums the loads of all nodes up a spanning tree. Its root has the total, and the least loaded nodes.

    Each node sends one report for each `beat_s`, however many nodes are below it. So a new load rises one level of the tree in that time.
    While the tree changes or reports are lost, the total can miss nodes or count them twice.

    Params:
        ranked: how many of the least loaded nodes the root lists.
        beat_s, ttl_s: as in `Links`. A node also forgets the report of a child after `ttl_s`.

    Tables:
        wire: as in `Links`.
        load: the one row of this node: how many cores it keeps busy, its memory and its disk. Upsert it, or let `measure_load` do so.
            A node without a load only passes reports on.

    Views:
        total: at the root, the number of nodes that have a load, and the sums of their loads.
        least_loaded: at the root, the nodes that keep the fewest cores busy, from rank 1 on. Of equal ones, the smaller address is first.

    Raises:
        ParameterError: `ranked` is not a whole number of 0 or more.
    """

    ranked = param(5)

    load = table(f"-> {_LOAD}")
    total = interface.output(f"-> nodes: int, {_LOAD}")
    least_loaded = interface.output("rank: int -> node: str, cpu_cores: float")

    report = channel(f"@to: str, sender: str, time: float, {_SUM}")
    reported = table(f"sender: str -> {_SUM}", ttl_s=Trees.ttl_s)
    part = scratch(f"sender: str -> {_SUM}")
    subtree = scratch(f"-> {_SUM}")

    def __init__(self, me: str = "local", **given: Any) -> None:
        super().__init__(me, **given)
        if type(self.ranked) is not int or self.ranked < 0:
            message = f"{type(self).__qualname__}(ranked={self.ranked!r}): this is not a number of nodes"
            raise ParameterError(message, hint="give a whole number of 0 or more, such as ranked=5")

    @rule
    def summing(self) -> None:
        self.part <= (row(x, sender=self.me, nodes=1, ranking=((x.cpu_cores, self.me),)) for x in self.load)
        # A former child now reports to another parent, so its last report must not count here.
        self.part <= (r for r in self.reported if (self.me, r.sender) in self.edge and not self.parent(to=r.sender))
        self.subtree <= ((agg.sum(p.nodes), agg.sum(p.cpu_cores), agg.sum(p.memory_bytes), agg.sum(p.disk_bytes),
                          lowest(p.ranking, self.ranked)) for p in self.part)

    @rule
    def reporting(self) -> None:
        self.report <~ (row(s, to=p.to, sender=self.me, time=b.time) for b in self.beat for p in self.parent for s in self.subtree)
        # Of several reports that arrive together, the newest counts: rows compare by `time` first.
        self.reported <+- (row(r) for r in self.report if not any(later > r for later in self.report(sender=r.sender)))

    @rule
    def at_the_root(self) -> None:
        self.total <= (row(s) for s in self.subtree if not self.parent)
        self.least_loaded <= ((rank, node, cores) for s in self.subtree if not self.parent
                              for rank, (cores, node) in enumerate(s.ranking, 1))

    @invariant
    def loads_are_not_negative_or_huge(self) -> None:
        (x for x in self.load if not (0 <= x.cpu_cores < MOST_CORES and x.memory_bytes >= 0 and x.disk_bytes >= 0))
        (r for r in self.report if not (0 <= r.cpu_cores < MOST_CORES and r.memory_bytes >= 0 and r.disk_bytes >= 0))
