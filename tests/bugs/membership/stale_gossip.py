"""A node recognises gossip from before a failover as stale, but still takes from it whose replica the sender is (Redis Cluster, Valkey).

In its view, the two servers of a shard are then replicas of each other.

Needs: the last ping of a replica before its promotion reaches a third node after the news of the promotion.
The repair ignores a stale ping altogether.
Source: https://github.com/valkey-io/valkey/issues/1015 and https://github.com/valkey-io/valkey/pull/1777
"""

from bloompy import Bloom, agg, channel, interface, invariant, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread


def primary_of(epoch):
    return "ab"[epoch % 2]


def replica_of(epoch):
    return "ba"[epoch % 2]


class Wire(Bloom):
    ping = channel("@to, sender, epoch: int, follows")  # the sender is a replica of `follows`, or a primary if that is None
    shard = table("-> epoch: int", default=0, durable=True)  # the newest configuration of the shard that this node knows


class Server(Wire):
    failover = interface.input("number: int")  # an operator promotes this server, if it is the replica
    beat = periodic(0.2)
    changed = scratch("epoch: int")  # this server moves to a newer epoch in this tick

    @rule
    def change_roles(self):
        epoch = self.shard.epoch
        self.changed <= (epoch + 1 for _ in self.failover if self.me == replica_of(epoch))
        self.changed <= (p.epoch for p in self.ping if p.epoch > epoch)
        self.shard <+- (agg.max(c.epoch) for c in self.changed)

    @rule
    def gossip(self):
        epoch = max((c.epoch for c in self.changed), default=self.shard.epoch)
        follows = None if self.me == primary_of(epoch) else primary_of(epoch)
        self.ping <~ ((to, self.me, epoch, follows) for to in ("a", "b", "observer") if to != self.me and (self.beat or self.changed))


class Repaired(Wire):
    """A node of another shard, which keeps a view of this one to redirect clients."""

    role = table("server -> follows")  # the primary that the server replicates, or None
    fresh = scratch("epoch: int")  # the newest epoch of the pings in this tick, unless it is stale

    @rule
    def update_view(self):
        self.fresh <= (agg.max(p.epoch) for p in self.ping if p.epoch >= self.shard.epoch)
        self.shard <+- self.fresh
        self.role <+- ((primary_of(f.epoch), None) for f in self.fresh)
        self.role <+- ((replica_of(f.epoch), primary_of(f.epoch)) for f in self.fresh)

    @invariant
    def a_replica_follows_a_primary(self):
        ((x.server, y.server) for x in self.role for y in self.role(server=x.follows) if y.follows is not None)


class Buggy(Repaired):
    @rule
    def note_replicas(self):
        self.role <+- ((p.sender, p.follows) for p in self.ping if p.follows is not None and not self.fresh)


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = "bloompy1:eNpNzcEKgDAIgOF38Syhc1E9i3jYaLcgWFD09tmh8OYn_KpCTKgKay8XoLJhNvwpTgoeDadAnzl6dgcuXkczf3nbyu0LqICw16P1s3VA8Vc0ZEmZJGbpPWv2AGijMII"


def scenario(sim, program):
    servers = [sim.add(Server, name) for name in "ab"]
    sim.add(program, "observer")
    for number in spread(sim, 6, 7):
        server = sim.choose(servers)
        if server.up:
            server.failover.insert(number)
    sim.run(for_s=1)
