"""Replicas purge a tombstone when its grace period ends, whether or not all replicas have seen it (Cassandra).

A replica that missed the deletion still has the item, and the next repair copies the item back to the others.

Needs: a replica has an item, and is down, paused or cut off from the deletion of the item until the grace period of 3 s has passed.
The repair keeps a tombstone until every other replica has shown that it has the tombstone too.
Source: "About deletes" in the manual of Cassandra 1.2, https://docs.datastax.com/en/cassandra/1.2/cassandra/dml/dml_about_deletes_c.html
"""

from bloompy import Bloom, agg, channel, interface, invariant, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread


class Replica(Bloom):
    __batch__ = "all"

    grace_s = param(3.0)
    put = interface.input("item: int")  # a client writes a new item
    remove = interface.input("item: int")  # a client deletes an item
    repair = channel("@to, sender, sent_at: float, items: tuple, tombstones: tuple")  # all that the sender stores
    beat = periodic(0.4)
    live = table("item: int", durable=True)  # a read returns this item
    tombstone = table("item: int, deleted_at: float", durable=True)  # the item was deleted at this time
    latest = table("sender -> sent_at: float", default=-1.0, durable=True)  # the newest repair that came from this replica
    ever_deleted = table("item: int", durable=True)  # this replica has had a tombstone of the item; only for the invariant
    fresh = scratch("sender, sent_at: float, items: tuple, tombstones: tuple")  # a repair that no newer one has overtaken
    overdue = scratch("item: int, deleted_at: float")  # a tombstone whose grace period has ended

    @rule
    def serve(self):
        self.live <+ self.put
        self.tombstone <+ ((r.item, self.now) for r in self.remove)
        self.live <- (l for l in self.live if self.tombstone(item=l.item))
        self.ever_deleted <+ (t.item for t in self.tombstone if t.item not in self.live)
        self.overdue <= (t for _ in self.beat for t in self.tombstone if self.now - t.deleted_at > self.grace_s)

    @rule
    def exchange(self):
        items = tuple(sorted(l.item for l in self.live if not self.tombstone(item=l.item)))
        tombstones = tuple(sorted((t.item, t.deleted_at) for t in self.tombstone))
        self.repair <~ ((to, self.me, self.now, items, tombstones) for _ in self.beat for to in "abc" if to != self.me)
        self.fresh <= ((r.sender, r.sent_at, r.items, r.tombstones) for r in self.repair if r.sent_at > self.latest[r.sender].sent_at)
        self.latest <+- ((f.sender, agg.max(f.sent_at)) for f in self.fresh)
        self.live <+ (item for f in self.fresh for item in f.items if not self.tombstone(item=item))
        self.tombstone <+ ((item, deleted_at) for f in self.fresh for item, deleted_at in f.tombstones)

    @invariant
    def a_deleted_item_stays_deleted(self):
        (l for l in self.live if l.item in self.ever_deleted and not self.tombstone(item=l.item))


class Buggy(Replica):
    @rule
    def compact(self):
        self.tombstone <- self.overdue


class Repaired(Replica):
    shown = table("item: int, replica", durable=True)  # the replica has sent a tombstone of the item

    @rule
    def compact(self):
        self.shown <+ ((item, f.sender) for f in self.fresh for item, _ in f.tombstones)
        self.tombstone <- (o for o in self.overdue if len(self.shown(item=o.item)) == 2)


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = "bloompy1:eNpNi0EKgzAURO8y6yEkqaV6ls-nxFRoN2lIEPH2fl25m8d7IwNFUNPaF1Awg14p0YU4PPlwXo2QW-rfU2cQv_Lue7EVTAXnifrfloar_LS0WfhSjv7GozLecFI7qx5-WyNX"


def scenario(sim, program):
    replicas = [sim.add(program, name) for name in "abc"]
    for number in spread(sim, 14, 9):
        replica = sim.choose(replicas)
        wants_to_delete = sim.chance(0.4)
        if not replica.up:
            continue
        if wants_to_delete and len(replica.live):
            replica.remove.insert(min(replica.live))
        else:
            replica.put.insert(number)
    sim.run(for_s=1)
