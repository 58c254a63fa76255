"""A Zab follower stores the epoch of a new leader first, and the leader's history afterwards. Elections prefer the newest epoch.

Needs: a follower lacks a committed item when the leader changes, and crashes or pauses between its two writes. The new leader is then
out, too. The next election meets that follower and the old leader, and picks the follower's short history.
The repair: the follower stores the epoch only together with the history.
Source: ZOOKEEPER-4643, https://github.com/apache/zookeeper/pull/2028
"""

from bloompy import Bloom, agg, bootstrap, channel, interface, invariant, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread


def begins_with(log, prefix):
    return log[: len(prefix)] == prefix


class Repaired(Bloom):
    timeout_s = param(0.6)
    put = interface.input("item")  # a client writes an item
    looking = channel("@to, epoch: int, current: int, log: tuple")  # the sender has accepted the epoch, and waits for its leader
    sync = channel("@to, epoch: int, log: tuple")  # the heartbeat, with the leader's whole history
    ack = channel("@to, epoch: int, size: int")  # a follower has stored so many items of it
    beat = periodic(0.2)
    accepted = table("-> epoch: int", default=0, durable=True)  # the node ignores older epochs; "abc"[epoch % 3] leads an epoch
    current = table("-> epoch: int", default=0, durable=True)  # the epoch that its history is from
    history = table("-> log: tuple", default=(), durable=True)  # all items, in order
    committed = table("slot: int, item", durable=True)  # this node has committed the item as a leader
    heard = table("-> at: float")  # when the election timer was last reset
    seen = scratch("epoch: int")  # an epoch that this tick knows of
    newest = scratch("-> epoch: int")  # the greatest of them
    leading = scratch("epoch: int")  # this node leads the newest epoch, and has chosen its history
    joining = scratch("epoch: int, log: tuple")  # the first history that a follower gets from a new leader
    written = scratch("log: tuple")  # a history to store; the longest wins

    @bootstrap
    def start(self):
        self.heard <+ (self.now,)

    @rule
    def follow_epochs(self):
        self.seen <= (self.accepted.epoch,)
        self.seen <= (l.epoch for l in self.looking)
        self.seen <= (s.epoch for s in self.sync)
        self.seen <= (self.accepted.epoch + 1 for _ in self.beat if self.now - self.heard.at > self.timeout_s)
        self.newest <= (agg.max(s.epoch) for s in self.seen)
        self.accepted <+- (n for n in self.newest if n.epoch > self.accepted.epoch)
        self.heard <+- (self.now for n in self.newest if n.epoch > self.accepted.epoch)
        self.heard <+- (self.now for s in self.sync if s.epoch == self.newest.epoch)
        self.heard <+- (self.now for a in self.ack if a.epoch == self.newest.epoch)

    @rule
    def elect(self):
        epoch = self.newest.epoch
        current = self.current.epoch
        log = self.history.log
        self.looking <~ ((to, epoch, current, log) for _ in self.beat for to in "abc" if to != self.me and current < epoch)
        votes = (l for l in self.looking if l.epoch == epoch and current < epoch and self.me == "abc"[epoch % 3])
        best = (v for v in votes if not any((o.current, len(o.log)) > (v.current, len(v.log)) for o in votes))
        self.written <= ((b.log if (b.current, len(b.log)) > (current, len(log)) else log,) for b in best)
        self.current <+- (b.epoch for b in best)
        self.leading <= (n.epoch for n in self.newest if n.epoch == current and self.me == "abc"[n.epoch % 3])

    @rule
    def replicate(self):
        log = self.history.log
        self.written <= ((log + tuple(sorted(p.item for p in self.put)),) for _ in self.leading if self.put)
        self.sync <~ ((to, l.epoch, log) for _ in self.beat for l in self.leading for to in "abc" if to != self.me)
        valid = (s for s in self.sync if s.epoch == self.newest.epoch)
        self.joining <= ((s.epoch, s.log) for s in valid if self.current.epoch < s.epoch)
        self.written <= ((s.log,) for s in valid if self.current.epoch == s.epoch and not begins_with(log, s.log))
        self.ack <~ (("abc"[s.epoch % 3], s.epoch, len(s.log)) for s in valid if self.current.epoch == s.epoch)
        self.history <+- ((agg.argmax(w.log, len(w.log)),) for w in self.written)
        self.committed <= ((slot, self.history.log[slot]) for a in self.ack if a.epoch in self.leading for slot in range(a.size))

    @rule
    def join(self):
        self.current <+- (j.epoch for j in self.joining)
        self.written <= ((j.log,) for j in self.joining)

    @invariant(scope="cluster")
    def one_item_in_each_slot(self):
        (x.slot for x in self.committed for y in self.committed(slot=x.slot) if x.item != y.item)


class Buggy(Repaired):
    unwritten = table("log: tuple")  # the node stores this history with the next heartbeat, its own or the leader's

    @rule
    def join(self):
        self.current <+- (j.epoch for j in self.joining)
        self.unwritten <+ ((j.log,) for j in self.joining)
        due = (u for u in self.unwritten if self.beat or self.sync)
        self.written <= due
        self.unwritten <- due


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix(crashes=2, partitions=2)
WITNESS = (
    "bloompy1:eNpdjN0KgzAMhd_lXIeSbTh8l1BGppUJQyWtF3v7pUVkLBDI-fkiTCLY1Mpc5nUBCUffcCMOfUcChWs8QRj8mvSdU6zOL3JpSH-nLnArxwb-I6O"
    "tG86EnCq2p5oMpvlVI7ehU0n2yJ_FxbV9Zjoa0ecL_Ks0GA"
)


def scenario(sim, program):
    for name in "abc":
        sim.add(program, name)
    for number in spread(sim, 15, 6):
        for node in sim.up:  # each request goes to all; only a leader takes it
            node.put.insert(f"{node.address}{number}")
    sim.run(for_s=0.5)
