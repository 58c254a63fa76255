"""A follower that restarts cuts its log back to its high watermark, which lags one fetch behind the leader's (Kafka, KIP-101).

Needs: the follower crashes just after it has fetched a record, and the leader is out before the follower has fetched it again.
The repair cuts only records whose epoch differs from the leader's.
"""

from bloompy import Bloom, agg, bootstrap, channel, interface, invariant, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread


class Wire(Bloom):
    alive = channel("@to, sender, epoch: int")
    elect = channel("@to, epoch: int")
    beat = periodic(0.2)
    regime = table("-> epoch: int", default=0, durable=True)  # "a" leads the even epochs, "b" the odd ones


class Controller(Wire):
    session_s = param(0.6)
    heard = table("sender -> at: float")

    @bootstrap
    def start(self):
        self.heard <+ ((name, self.now) for name in "ab")

    @rule
    def watch(self):
        epoch = self.regime.epoch
        self.heard <+- ((a.sender, self.now) for a in self.alive)
        self.elect <~ ((a.sender, epoch) for a in self.alive if a.epoch < epoch)
        self.regime <+- (epoch + 1 for a in self.alive if a.sender != "ab"[epoch % 2]
                         and self.now - self.heard["ab"[epoch % 2]].at > self.session_s)


class Repaired(Wire):
    produce = interface.input("value")
    fetch = channel("@to, epoch: int, offset: int, last: int")
    fetched = channel("@to, epoch: int, offset: int, last: int, record, hw: int")
    diverged = channel("@to, epoch: int, offset: int, last: int")
    log = table("offset: int -> epoch: int, value", durable=True)
    hw = table("-> n: int", default=0, durable=True)
    acked = table("offset: int -> epoch: int, value", durable=True)
    leading = scratch("yes")

    @rule
    def lead(self):
        epoch = self.regime.epoch
        other = "b" if self.me == "a" else "a"
        self.alive <~ (("c", self.me, epoch) for _ in self.beat)
        self.regime <+- (agg.max(e.epoch) for e in self.elect if e.epoch > epoch)
        self.leading <= (name for name in "ab" if name == self.me and name == "ab"[epoch % 2])
        self.log <+ ((len(self.log), epoch, p.value) for p in self.produce if self.leading)
        asked = (f for f in self.fetch if self.leading and f.epoch == epoch)
        good = (f for f in asked if f.offset == 0 or self.log(offset=f.offset - 1, epoch=f.last))
        self.diverged <~ ((other, epoch, f.offset, f.last) for f in asked if f not in good)
        self.hw <+- (agg.max(f.offset) for f in good if f.offset > self.hw.n)
        self.acked <= ((l.offset, l.epoch, l.value) for f in good for l in self.log if l.offset < f.offset)
        self.fetched <~ ((other, epoch, f.offset, f.last, max(((l.epoch, l.value) for l in self.log(offset=f.offset)), default=None),
                          self.hw.n) for f in good)

    @rule
    def follow(self):
        epoch = self.regime.epoch
        other = "b" if self.me == "a" else "a"
        size = len(self.log)
        last = max((l.epoch for l in self.log), default=-1)
        self.fetch <~ ((other, epoch, size, last) for _ in self.beat if not self.leading)
        fresh = (f for f in self.fetched if f.epoch == epoch and f.offset == size and f.last == last)
        self.log <+ ((size, f.record[0], f.record[1]) for f in fresh if f.record is not None)
        self.hw <+- (agg.max(min(f.hw, size)) for f in fresh if min(f.hw, size) > self.hw.n)
        self.log <- (l for d in self.diverged for l in self.log(offset=d.offset - 1, epoch=d.last) if d.epoch == epoch and d.offset == size)

    @invariant(scope="cluster")
    def the_newest_leader_has_what_was_acknowledged(self):
        ((a.offset, r.at_node) for a in self.acked for r in self.regime
         if r.at_node == "ab"[r.epoch % 2] and r.epoch > a.epoch and not any(o.epoch > r.epoch for o in self.regime)
         and not self.log(at_node=r.at_node, offset=a.offset, value=a.value))


class Buggy(Repaired):
    started = scratch("yes")

    @bootstrap
    def start(self):
        self.started <= (True,)

    @rule
    def cut(self):
        self.log <- (l for _ in self.started for l in self.log if l.offset >= self.hw.n and not self.leading)


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix(crashes=2, partitions=2)


def scenario(sim, program):
    brokers = [sim.add(program, name) for name in "ab"]
    sim.add(Controller, "c")
    for number in spread(sim, 6, 6):
        for broker in brokers:
            if broker.up:
                broker.produce.insert(number)
    sim.run(for_s=1)
