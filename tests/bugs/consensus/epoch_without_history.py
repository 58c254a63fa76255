"""A follower of a new leader stores the leader's epoch before it has stored the leader's history (Zab).

Elections prefer the newest epoch. So a follower that has only the epoch wins with a history that lacks committed transactions.

Needs: a follower lags behind, a new leader is elected, and the follower crashes between its two writes. Then that leader is out
before the follower has caught up, and the next election has only the follower and a node that missed the epoch.
The repair stores the epoch together with the history.
Source: ZOOKEEPER-4643, https://github.com/apache/zookeeper/pull/2028
"""

from bloompy import Bloom, agg, bootstrap, channel, interface, invariant, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread


def leader_of(epoch):
    return "abc"[epoch % 3]


def begins_with(log, prefix):
    return log[: len(prefix)] == prefix


class Server(Bloom):
    timeout_s = param(0.6)
    put = interface.input("item")  # a client asks for a transaction
    vote = channel("@to, epoch: int, current: int, log: tuple")  # the sender wants this epoch, and has this history
    propose = channel("@to, epoch: int, log: tuple")  # the whole history of a leader
    ack = channel("@to, epoch: int, size: int")  # a follower has stored so many transactions
    beat = periodic(0.2)
    accepted = table("-> epoch: int", default=0, durable=True)  # this node ignores the leaders of older epochs
    current = table("-> epoch: int", default=0, durable=True)  # the epoch of the last leader whose history this node took
    history = table("-> log: tuple", default=(), durable=True)  # the transactions on disk
    committed = table("slot: int, item", durable=True)  # as a leader, this node committed the item
    heard = table("-> at: float")  # when the election timer started
    seen = scratch("epoch: int")  # an epoch that this node knows in this tick
    newest = scratch("-> epoch: int")  # the greatest of them
    offered = scratch("epoch: int, log: tuple")  # the longest proposal of the newest leader in this tick
    queued = table("epoch: int, log: tuple")  # the history of a new leader, which waits in memory for the logging thread
    flushed = scratch("epoch: int, log: tuple")  # the logging thread writes this history in this tick

    @bootstrap
    def start(self):
        self.heard <+ (self.now,)

    @rule
    def elect(self):
        leading = self.me == leader_of(self.accepted.epoch) and self.current.epoch == self.accepted.epoch
        self.seen <= (self.accepted.epoch,)
        self.seen <= (self.accepted.epoch + 1 for _ in self.beat if not leading and self.now - self.heard.at > self.timeout_s)
        self.seen <= (v.epoch for v in self.vote)
        self.seen <= (p.epoch for p in self.propose)
        self.newest <= (agg.max(s.epoch) for s in self.seen)
        self.accepted <+- (n for n in self.newest if n.epoch > self.accepted.epoch)
        self.heard <+- (self.now for n in self.newest if n.epoch > self.accepted.epoch or self.offered)
        self.vote <~ ((to, n.epoch, self.current.epoch, self.history.log) for _ in self.beat for n in self.newest for to in "abc"
                      if to != self.me and n.epoch > self.current.epoch and not self.queued)
        votes = (v for v in self.vote for n in self.newest(epoch=v.epoch)
                 if self.me == leader_of(v.epoch) and v.epoch > self.current.epoch and not self.queued)
        self.current <+- (v.epoch for v in votes)
        self.history <+- (agg.argmax(v.log, (v.current, len(v.log))) for v in votes
                          if (v.current, len(v.log)) > (self.current.epoch, len(self.history.log)))

    @rule
    def lead(self):
        office = (n.epoch for n in self.newest if n.epoch == self.current.epoch and self.me == leader_of(n.epoch))
        self.history <+- ((self.history.log + tuple(sorted(p.item for p in self.put)),) for _ in office if self.put)
        self.propose <~ ((to, o.epoch, self.history.log) for _ in self.beat for o in office for to in "abc" if to != self.me)
        self.committed <= ((slot, item) for a in self.ack for o in office if a.epoch == o.epoch
                           for slot, item in enumerate(self.history.log) if slot < a.size)

    @rule
    def follow(self):
        self.offered <= ((p.epoch, agg.argmax(p.log, len(p.log))) for p in self.propose if p.epoch == self.newest.epoch and not self.queued)
        self.queued <+ (o for o in self.offered if o.epoch > self.current.epoch)
        self.flushed <= (q for _ in self.beat for q in self.queued)
        self.queued <- self.flushed
        self.history <+- ((f.log,) for f in self.flushed)
        self.ack <~ ((leader_of(f.epoch), f.epoch, len(f.log)) for f in self.flushed)
        broadcast = (o for o in self.offered if o.epoch == self.current.epoch)
        self.history <+- ((b.log,) for b in broadcast if not begins_with(self.history.log, b.log))
        self.ack <~ ((leader_of(b.epoch), b.epoch, len(b.log)) for b in broadcast)

    @invariant(scope="cluster")
    def one_item_in_each_slot(self):
        (x.slot for x in self.committed for y in self.committed(slot=x.slot) if x.item != y.item)


class Buggy(Server):
    @rule
    def store_epoch(self):
        self.current <+- (o.epoch for o in self.offered if o.epoch > self.current.epoch)


class Repaired(Server):
    @rule
    def store_epoch(self):
        self.current <+- (f.epoch for f in self.flushed)


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix(crashes=3, partitions=2)
WITNESS = "bloompy1:eNptT9EOgjAM_Jc-NwvbYIxvWRozESLRoIElxr_3QB8a9a13vetdU-SU6J6XMpXpNhOnSjg549mblhNlAqQjMfWYxnxdB9kY7bAgNnVjwq6V3fftOC358RbbRmEnvMN-yeuZtgHOMvUX4gjemq7hz1Kf8cJ1rTBmbxXGTadjAmK0vhUOv7l5LMNyWJ8zABJSZeK_cBRrK4U7lHH6Ryyt1wSqRV3PQh6iiLwAJDhuMg"


def scenario(sim, program):
    for name in "abc":
        sim.add(program, name)
    for number in spread(sim, 14, 7):
        for node in sim.up:  # Each request goes to all nodes. Only a leader takes it.
            node.put.insert(f"{node.address}{number}")
    sim.run(for_s=0.5)
