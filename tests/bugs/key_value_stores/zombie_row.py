"""Replicas purge a tombstone after a grace period, whether or not all replicas have it. A replica that missed it brings the row back.

Needs: a replica has a row, misses its deletion, and stays down, paused or cut off for longer than the grace period of 3 s.
The repair also waits until both other replicas have reported the tombstone.
Source: "About deletes" in the manual of Cassandra 1.2 (https://docs.datastax.com/en/cassandra/1.2/cassandra/dml/dml_about_deletes_c.html).
"""

from bloompy import Bloom, agg, channel, interface, invariant, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread


class Buggy(Bloom):
    grace_s = param(3.0)
    put = interface.input("key: int")  # a client inserts a row; it never uses a key twice
    remove = interface.input("key: int")  # a client deletes a row
    gossip = channel("@to, sender, sent_at: float, live: tuple, tombstones: tuple")  # all that the sender has
    beat = periodic(0.3)
    live = table("key: int", durable=True)  # clients can read this row
    tombstone = table("key: int, deleted_at: float", durable=True)  # a client deleted this row at that time
    latest = table("sender -> sent_at: float", default=-1.0, durable=True)  # the newest gossip of a peer; older gossip is ignored
    ever_deleted = table("key: int", durable=True)  # this replica has deleted the row; only for the invariant
    fresh = scratch("sender, sent_at: float, live: tuple, tombstones: tuple")  # gossip that counts
    deletion = scratch("key: int, deleted_at: float")  # a tombstone that arrives now
    offered = scratch("key: int")  # a row that arrives now
    overdue = scratch("key: int, deleted_at: float")  # a tombstone whose grace period is over
    purged = scratch("key: int, deleted_at: float")  # a tombstone that the replica drops now

    @rule
    def exchange(self):
        self.gossip <~ ((to, self.me, self.now, tuple(sorted(l.key for l in self.live)),
                         tuple(sorted((t.key, t.deleted_at) for t in self.tombstone if t not in self.purged)))
                        for _ in self.beat for to in "abc" if to != self.me)
        self.fresh <= ((g.sender, g.sent_at, g.live, g.tombstones) for g in self.gossip if g.sent_at > self.latest[g.sender].sent_at)
        self.latest <+- ((f.sender, agg.max(f.sent_at)) for f in self.fresh)

    @rule
    def merge(self):
        self.offered <= self.put
        self.offered <= (key for f in self.fresh for key in f.live)
        self.deletion <= ((r.key, self.now) for r in self.remove)
        self.deletion <= ((key, deleted_at) for f in self.fresh for key, deleted_at in f.tombstones)
        self.live <+ (o for o in self.offered if not self.tombstone(key=o.key) and not self.deletion(key=o.key))
        self.live <- (d.key for d in self.deletion)
        self.tombstone <+ (d for d in self.deletion if d not in self.tombstone)
        self.ever_deleted <+ (d.key for d in self.deletion)
        self.overdue <= (t for _ in self.beat for t in self.tombstone if self.now - t.deleted_at > self.grace_s)
        self.tombstone <- self.purged

    @rule
    def purge(self):
        self.purged <= self.overdue

    @invariant
    def no_deleted_row_returns(self):
        (l for l in self.live if l.key in self.ever_deleted)


class Repaired(Buggy):
    reported = table("key: int, sender", durable=True)  # this peer had the tombstone, so its later gossip lacks the row

    @rule
    def purge(self):
        self.reported <= ((key, f.sender) for f in self.fresh for key, _ in f.tombstones)
        self.purged <= (o for o in self.overdue if len(self.reported(key=o.key)) == 2)


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = "bloompy1:eNpdj80Kw0AIhN_Fs5TVZLvmWcTD9g8CpQ1JIK9fc9Pe_IbRGbWgKix93ed9_n4AtRgqYb1UVLiDA3RAuPn06u_taafyWPvhVjLka2B2DjgYUsAxY83YDCWy5FtTdpO3pBoFyn7y8LFFwYu2EoX2t-EREjeYciaf70kUhnyBvZCY2Q_IEGB8"


def scenario(sim, program):
    replicas = [sim.add(program, name) for name in "abc"]
    keys = []
    for number in spread(sim, 14, 10):
        replica, removes = sim.choose(replicas), sim.chance(0.5)
        if replica.up and removes and keys:
            replica.remove.insert(keys.pop(0))
        elif replica.up:
            replica.put.insert(number)
            keys.append(number)
    sim.must(lambda: all(set(replica.live) == set(replicas[0].live) for replica in replicas), within_s=12, name="the replicas agree")
