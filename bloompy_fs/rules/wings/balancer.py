"""The balancer: it moves chunks until all disks are about equally full (like the HDFS Balancer).

The command `balance` starts it, with a threshold. Replicas then move from disks above the mean usage to disks below it. In each move, at
least one of the two disks must differ from the mean by more than the threshold. A move never packs the replicas of a chunk more tightly
into one rack or machine. Nor does it take a disk past the mean. The balancer stops when all disks are within the threshold, or when a pass
over all chunks has moved nothing.

This module only suggests moves; `patrol.py` scans the chunks and carries the moves out. To keep ticks short, only a few targets are
considered for each chunk.
"""

from typing import Any

from bloompy import agg, row, rule, scratch, table
from bloompy_fs.common.argument_types import Threshold
from bloompy_fs.common.declarations import read, write
from bloompy_fs.common.internal_proposals import BALANCED
from bloompy_fs.common.operations import EVERYWHERE, FIELDS, Route
from bloompy_fs.common.permissions import ANYONE, SUPERUSER
from bloompy_fs.placement import spread
from bloompy_fs.rules.wings.patrol import Patrol

FEW = 3
"""How many DataNodes are considered as the target of one move."""


def few_of(takers: tuple[tuple[Any, ...], ...], chunk: int) -> tuple[tuple[Any, ...], ...]:
    """Pick up to `FEW` of the `takers`, the DataNodes that may receive chunks.

    A hash of the chunk selects the first one. The others follow it in order, wrapping around at the end.
    """
    first = spread(chunk, "") % len(takers)
    return (takers[first:] + takers[:first])[:FEW]


class Balancer(Patrol):
    """The operations `balance`, which starts or stops the balancer, and `balancer`, which reports its progress."""

    # A request to balance until the usage of each disk is within `threshold` of the mean. `threshold` is a fraction of the disk's size.
    # A negative value stops the balancer.
    to_balance = write(EVERYWHERE, needs=SUPERUSER, threshold=Threshold, returns=None, route=Route.EACH, columns="index, threshold")
    # A request for the progress of the balancer.
    to_balancer = read(EVERYWHERE, needs=ANYONE, returns=FIELDS)

    # Has a row while the balancer runs. `no` is the index of the log entry that started this run.
    balancing = table("-> threshold: float, no: int", durable=True)
    # The run `no` has moved nothing for this many rounds in a row.
    vain = table("no: int -> rounds: int", default=0)

    # The disks must be measured in this tick.
    measuring = scratch("why")
    # The used and total bytes of a live DataNode that is not being decommissioned.
    disk = scratch("node -> used, size, rack, host")
    # The sums over all these DataNodes.
    disks = scratch("-> used, size")
    # A DataNode has `above` bytes more than it would have at the mean; negative if it has fewer.
    level = scratch("node -> above, size, rack, host")
    # All DataNodes below the mean that may get chunks, as (node, bytes below the mean, size, rack, host) for each.
    takers = scratch("-> nodes")
    # The greatest distance of a disk from the mean, as a fraction of its size.
    furthest = scratch("-> part", default=0.0)
    # The run `no` has finished, and the leader should propose its end.
    done_balancing = scratch("no")
    # A `balancer` request, with the present threshold; -1 if the balancer is not running.
    progress = scratch("session, reqid -> threshold")

    @rule
    def begin_balancing(self) -> None:
        # The command goes through the log, so a new leader continues the run.
        begun = (row(b, no=b.index) for b in self.to_balance if b in self.allowed)
        self.balancing <+- (row(b) for b in begun if b.threshold >= 0)
        self.balancing <- (x for b in begun if b.threshold < 0 for x in self.balancing)
        # Keep the chunk scan of `patrol.py` going while the balancer runs.
        self.patrolled <= (("balance",) for b in self.balancing)

    @rule
    def measure(self) -> None:
        # Measure only for a round or for a request. Otherwise each heartbeat would recompute these views.
        self.measuring <= (("round",) for r in self.round if self.balancing)
        self.measuring <= (("asked",) for a in self.allowed(op="balancer"))
        self.disk <= (row(d, used=h.used, size=h.used + h.free) for m in self.measuring for d in self.located if d not in self.draining
                      for h in self.heard(d) if h.used + h.free > 0)
        self.disks <= ((agg.sum(d.used), agg.sum(d.size)) for d in self.disk)
        # Each partition moves only its own chunks, so it takes on only its share of the difference.
        self.level <= (row(d, above=(d.used - d.size * x.used / x.size) / len(self.partitions)) for d in self.disk for x in self.disks)
        self.furthest <= (agg.max(abs(x.above) * len(self.partitions) / x.size) for x in self.level)

    @rule
    def balance(self) -> None:
        self.takers <= (agg.collect((x.node, -x.above, x.size, x.rack, x.host)) for b in self.balancing for x in self.level
                        if x.above < 0 and x in self.roomy)
        # Suggest moving a replica from a disk above the mean to a taker, if one of the two is beyond the threshold. The taker must not have
        # the chunk. After the move, the taker's rack must not have more replicas than the source's rack had before.
        # The same goes for their machines.
        self.better <= (row(x, node=g.node, target=node, bytes=x.length, gives=g.above, takes=below)
                        for b in self.balancing for x in self.looked_at for h in self.hold(chunk=x.chunk)
                        for g in self.level(h.node) if g.above > 0 for t in self.takers
                        for node, below, size, rack, host in few_of(t.nodes, x.chunk)
                        if max(g.above / g.size, below / size) * len(self.partitions) > b.threshold
                        and (node, x.chunk) not in self.hb_chunk and (node, x.chunk) not in self.claim
                        and self.beside[x.chunk, rack].n - (rack == g.rack) < self.beside[x.chunk, g.rack].n
                        and self.beside[x.chunk, host].n - (host == g.host) < self.beside[x.chunk, g.host].n)

    @rule
    def end_balancing(self) -> None:
        # Finish when all disks are within the threshold. Also finish if a whole scan has moved nothing.
        # `Patrol` divides the chunks into groups (`drawer`), and scans them in turn. So after more idle rounds than there are groups, it
        # has seen every chunk.
        self.vain <+- ((b.no, 0 if self.carried else self.vain[b].rounds + 1) for r in self.round for b in self.balancing)
        self.vain <- (v for v in self.vain if not self.balancing(no=v.no))
        self.done_balancing <+ (row(b) for r in self.round for b in self.balancing if self.furthest.part <= b.threshold
                                or self.vain[b].rounds > len(self.drawer))
        # The log entry that ends a run carries the run's number, so the entry cannot stop a later run.
        self.proposal <= ((BALANCED, b.no, 0, BALANCED, "/", ()) for b in self.done_balancing if self.leads)
        self.balancing <- (b for d in self.decree(op=BALANCED) for b in self.balancing(no=d.reqid))

    @rule
    def tell_progress(self) -> None:
        # The result is (threshold, greatest distance from the mean, moves in progress).
        self.progress <= (row(a, threshold=b.threshold) for a in self.allowed(op="balancer") for b in self.balancing)
        self.progress <= (row(a, threshold=-1.0) for a in self.allowed(op="balancer") if not self.balancing)
        self.result <= (row(p, value=(p.threshold, self.furthest.part, len(self.moving))) for p in self.progress)
