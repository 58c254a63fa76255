"""Collects load figures along a spanning tree. Each node adds its load to the reports of its children, and reports the sum to its parent.

A report replaces the previous report of its sender, so a lost, repeated or late report does no lasting harm.

The design follows the monitoring of the BOOM project, which pushed samples of /proc up a tree and kept the five lowest loads. Here the tree
also repairs itself.
"""

from typing import Any

from bloompy import agg, aggregate, channel, interface, invariant, param, row, rule, scratch, table
from bloompy.errors import ParameterError
from bloompy.std.trees import Trees

type Ranking = tuple[tuple[float, str], ...]
"""Pairs of (CPU load, address) for some nodes, with the least loaded node first."""

MOST_CORES = 1e15
"""The limit for a CPU load. Greater loads are rejected, because their sum could overflow in a later tick and stop the node."""

# Parts of the schemas below: the columns of one node's load, and the columns of a sum over several nodes.
_LOAD = "cpu_cores: float, memory_bytes: int, disk_bytes: int"
_SUM = f"nodes: int, {_LOAD}, ranking: tuple[tuple[float, str], ...]"


@aggregate
def lowest(rankings: list[tuple[Ranking, int]]) -> Ranking:
    """Merge several rankings into a ranking of the least loaded nodes.

    Each item of `rankings` is (ranking, length), where `length` is the number of nodes to keep, and is the same in all items.
    A node that has just changed its parent can be in two rankings. It counts once, with the lower load.
    """
    highest_first = sorted((entry for ranking, _ in rankings for entry in ranking), reverse=True)
    cores_by_node = {node: cores for cores, node in highest_first}  # a node's lowest load comes last, and overwrites the others
    _, length = rankings[0]
    return tuple(sorted(zip(cores_by_node.values(), cores_by_node, strict=True))[:length])


class Gather(Trees):
    """A protocol that sums the loads of all nodes up a spanning tree. The root has the total, and lists the least loaded nodes.

    Each node sends one report every `beat_s`, however many nodes are below it. So a new load climbs one level of the tree per `beat_s`.
    While the tree changes or reports are lost, the total can miss nodes or count them twice.

    Params:
        ranked: how many of the least loaded nodes the root lists.
        beat_s: seconds between reports, and between the hellos of `Links`.
        ttl_s: after this long without a message, a node drops a neighbour, and forgets a child's report.

    Tables:
        wire: the neighbours of this node, as in `Links`.
        load: one row with this node's busy cores, memory and disk. Upsert it, or let `measure_load` do so. A node without a load only
            passes reports on.

    Views:
        total: at the root, the number of nodes that have a load, and the sums of their loads.
        least_loaded: at the root, the nodes with the fewest busy cores, ranked starting at 1. For equal loads, the smaller address comes
            first.

    Raises:
        ParameterError: `ranked` is not a whole number of 0 or more.

    Once links and loads stay as they are and messages arrive, the root of each connected part has the exact figures of that part.

    Limits:

    - A crashed node counts until its neighbours notice, after `ttl_s`, and their reports reach the root. So use the figures to watch and to
      place work, not to bill.
    - With `measure_load`, nodes that share a process or a disk count it several times.
    - Wires and loads are not durable: insert them at each start.

    Here seven nodes form a ring. Then the root crashes, and `b` takes over:

        from bloompy.sim import Simulation
        from bloompy.std import Gather

        sim = Simulation()
        for name, cores in zip("abcdefg", (0.5, 3.0, 0.25, 2.0, 1.0, 4.0, 1.5)):
            sim.add(Gather, name).load.upsert((cores, 1_000, 20_000))
        for one, other in zip("abcdefg", "bcdefga"):
            sim[one].wire.insert((other, 1))
            sim[other].wire.insert((one, 1))
        sim.run(for_s=5)
        assert list(sim["a"].total) == [(7, 12.25, 7_000, 140_000)]
        sim["a"].crash()
        sim.run(for_s=10)
        assert list(sim["b"].total) == [(6, 11.75, 6_000, 120_000)]
        assert [row.node for row in sorted(sim["b"].least_loaded)] == ["c", "e", "g", "d", "b"]
    """

    ranked = param(5)

    load = table(f"-> {_LOAD}")                                                  # this node's own load
    total = interface.output(f"-> nodes: int, {_LOAD}")                          # at the root: the sum over the whole tree
    least_loaded = interface.output("rank: int -> node: str, cpu_cores: float")  # at the root: one of the least loaded nodes

    report = channel(f"@to: str, sender: str, time: float, {_SUM}")  # a child's sum over its subtree, sent at `time`
    reported = table(f"sender: str -> {_SUM}", ttl_s=Trees.ttl_s)    # the latest report of a present or former child
    part = scratch(f"sender: str -> {_SUM}")                         # a term of the sum: this node's load, or a child's report
    subtree = scratch(f"-> {_SUM}")                                  # the sum over this node and all nodes below it

    def __init__(self, me: str = "local", **params: Any) -> None:
        super().__init__(me, **params)
        if type(self.ranked) is not int or self.ranked < 0:
            message = f"{type(self).__qualname__}(ranked={self.ranked!r}): this is not a number of nodes"
            raise ParameterError(message, hint="give a whole number of 0 or more, such as ranked=5")

    @rule
    def summing(self) -> None:
        # Add this node's own load to the reports of its children.
        self.part <= (row(x, sender=self.me, nodes=1, ranking=((x.cpu_cores, self.me),)) for x in self.load)
        # A child is a neighbour in the tree other than the parent. A former child reports to another node now, so it must not count here.
        self.part <= (r for r in self.reported if (self.me, r.sender) in self.edge and not self.parent(to=r.sender))
        self.subtree <= ((agg.sum(p.nodes), agg.sum(p.cpu_cores), agg.sum(p.memory_bytes), agg.sum(p.disk_bytes),
                          lowest(p.ranking, self.ranked)) for p in self.part)

    @rule
    def reporting(self) -> None:
        # Report at every heartbeat, even without a change. This replaces lost reports, and keeps the parent's row from expiring.
        self.report <~ (row(s, to=p.to, sender=self.me, time=b.time) for b in self.beat for p in self.parent for s in self.subtree)
        # If a sender has several reports in one tick, keep the newest. Comparing whole rows works, because `time` is the first column in
        # which they differ.
        self.reported <+- (row(r) for r in self.report if not any(later > r for later in self.report(sender=r.sender)))

    @rule
    def at_the_root(self) -> None:
        # Only the root has no parent, and its subtree is the whole tree.
        for s in self.subtree:
            if not self.parent:
                self.total <= row(s)
                self.least_loaded <= ((rank, node, cores) for rank, (cores, node) in enumerate(s.ranking, 1))

    @invariant
    def loads_are_not_negative_or_huge(self) -> None:
        # Reject a bad load in the tick in which it arrives, before it gets into a sum. NaN fails these comparisons too.
        (x for x in self.load if not (0 <= x.cpu_cores < MOST_CORES and x.memory_bytes >= 0 and x.disk_bytes >= 0))
        (r for r in self.report if not (0 <= r.cpu_cores < MOST_CORES and r.memory_bytes >= 0 and r.disk_bytes >= 0))
