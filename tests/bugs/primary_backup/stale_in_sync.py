"""The controller adds a follower to the in-sync replicas at the leader's request, although the follower has restarted since it caught up.

Brokers do not fsync their logs. That is safe only because the controller removes a restarted broker from the in-sync replicas.

Needs: the follower is out of sync and catches up. The leader's request to add it is lost or delayed. Meanwhile the follower crashes, loses
its last records, and registers again. The request then arrives before the follower has fetched those records again.
The repair rejects a request that names an older epoch of the follower.
Source: Kafka, "KIP-903: Replicas with stale broker epoch should not be allowed to join the ISR", in the Kafka wiki at cwiki.apache.org.
"""

from bloompy import Bloom, agg, bootstrap, channel, interface, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread


class Wire(Bloom):
    register = channel("@to, epoch: int")  # the follower is running; its epoch counts its starts
    fetch = channel("@to, epoch: int, size: int")  # the follower has so many records, and wants the rest
    records = channel("@to, offset: int, item: int")  # a record of the leader's log
    alter = channel("@to, version: int, in_sync: int")  # the leader wants to replace this version of the state
    announce = channel("@to, version: int, in_sync: int")  # the controller's state
    beat = periodic(0.2)
    # The state of the partition. `in_sync` is the epoch of the follower if that is an in-sync replica, and otherwise 0.
    state = table("-> version: int, in_sync: int", default=(0, 1), durable=True)


class Follower(Wire):
    started = table("epoch: int", durable=True)  # the follower has started with this epoch
    running = table("epoch: int")  # the epoch of this start
    log = table("offset: int -> item: int", durable="delayed")  # a record

    @bootstrap
    def start(self):
        self.started <+ (len(self.started) + 1,)
        self.running <+ (len(self.started) + 1,)

    @rule
    def follow(self):
        self.register <~ (("controller", r.epoch) for _ in self.beat for r in self.running)
        self.fetch <~ (("leader", r.epoch, len(self.log)) for _ in self.beat for r in self.running)
        self.log <+ ((r.offset, r.item) for r in self.records if self.records(offset=len(self.log)))


class Leader(Wire):
    lag_s = param(0.6)
    produce = interface.input("item: int")  # a producer appends this item
    log = table("offset: int -> item: int", durable=True)  # a record
    acked = table("-> size: int", default=0, durable=True)  # producers know that so many records are committed
    joining = table("version: int -> epoch: int", durable=True)  # the leader asked to add the follower to this version of the state
    heard = table("-> at: float")  # when the in-sync follower last fetched
    awaited = scratch("epoch: int")  # commits wait for the follower of this epoch

    @bootstrap
    def start(self):
        self.heard <+ (self.now,)

    @rule
    def replicate(self):
        self.log <+ ((len(self.log) + len([q for q in self.produce if q.item < p.item]), p.item) for p in self.produce)
        self.records <~ (("follower", r.offset, r.item) for f in self.fetch for r in self.log if r.offset >= f.size)
        self.awaited <= (epoch for epoch in (self.state.in_sync,) if epoch > 0)
        self.awaited <= (j.epoch for j in self.joining(version=self.state.version))
        self.acked <+- (agg.max(f.size) for f in self.fetch if f.epoch in self.awaited and f.size > self.acked.size)
        self.acked <+- (len(self.log) for _ in self.beat if not self.awaited and len(self.log) > self.acked.size)

    @rule
    def change_replicas(self):
        version = self.state.version
        self.state <+- ((a.version, a.in_sync) for a in self.announce
                        if a.version > version and not any(b.version > a.version for b in self.announce))
        self.heard <+- (self.now for f in self.fetch if f.epoch in self.awaited)
        caught_up = (agg.max(f.epoch) for f in self.fetch if not self.awaited and f.size == len(self.log))
        self.joining <+ ((version, epoch) for (epoch,) in caught_up)
        self.alter <~ (("controller", version, epoch) for (epoch,) in caught_up)
        self.alter <~ (("controller", version, j.epoch) for _ in self.beat for j in self.joining(version=version))
        self.alter <~ (("controller", version, 0) for _ in self.beat if self.state.in_sync > 0 and self.now - self.heard.at > self.lag_s)


class Buggy(Wire):
    follower = table("-> epoch: int", default=1, durable=True)  # the newest epoch that has registered
    restarted = scratch("epoch: int")  # a newer epoch registers
    asked = scratch("in_sync: int")  # the leader asks for this change of the current state
    changed = scratch("version: int, in_sync: int")  # the next state

    @rule
    def control(self):
        self.restarted <= (agg.max(r.epoch) for r in self.register if r.epoch > self.follower.epoch)
        self.follower <+- self.restarted
        self.changed <= ((self.state.version + 1, 0) for _ in self.restarted if self.state.in_sync > 0)
        self.asked <= (a.in_sync for a in self.alter if a.version == self.state.version and not self.restarted)
        self.state <+- self.changed
        self.announce <~ (("leader", self.state.version, self.state.in_sync) for _ in self.beat)

    @rule
    def grant(self):
        self.changed <= ((self.state.version + 1, self.follower.epoch if a.in_sync > 0 else 0) for a in self.asked)


class Repaired(Buggy):
    @rule
    def grant(self):
        self.changed <= ((self.state.version + 1, a.in_sync if a.in_sync == self.follower.epoch else 0) for a in self.asked)


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix(crashes=2, partitions=2)
WITNESS = (
    "bloompy1:eNp1jt0KwyAMRt8l10H8qbXvIrmQ1rKC6LCFvv7SbozsYlfmfJ85JGqMEZ6pH9uxtQoYNWE0yqBVDiOsrZR25g6cQslp4RFhbvXo3Nz5msqe6eq"
    "lxnBg1aiNR6e85-e7T9L7V7b0dL49dhRsCcMg2BGaSTB3RqAnHOQ6z8FdPPe0P-D3kj3XBdAG7rXSHj-f5DncTdI_3T6iF70oZBw"
)


def scenario(sim, program):
    controller, leader, follower = sim.add(program, "controller"), sim.add(Leader, "leader"), sim.add(Follower, "follower")

    @sim.always
    def an_in_sync_replica_has_all_committed_records():
        all_up = controller.up and leader.up and follower.up
        if all_up and any(follower.running(epoch=state.in_sync) for state in controller.state):
            return all(len(follower.log) >= acked.size for acked in leader.acked)
        return True

    for number in spread(sim, 16, 8):
        if leader.up:
            leader.produce.insert(number)
    sim.run(for_s=1)
