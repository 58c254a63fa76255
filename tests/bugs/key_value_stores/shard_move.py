"""A shard moves between two groups, but its table of handled requests stays behind.

Needs: the answer to an append is lost, and the shard moves before the client tries again.
"""

from bloompy import Bloom, agg, channel, interface, invariant, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread


class Wire(Bloom):
    append = channel("@to, item: int")
    done = channel("@to, item: int")
    beat = periodic(0.2)


class Client(Wire):
    put = interface.input("item: int")
    open = table("item: int", durable=True)

    @rule
    def retry(self):
        self.open <+ self.put
        self.append <~ ((group, o.item) for _ in self.beat for o in self.open for group in "ab")
        self.open <- (d.item for d in self.done)


class Buggy(Wire):
    move = interface.input("now")
    hand = channel("@to, version: int, log: tuple, seen: tuple")
    status = channel("@to, version: int")
    shard = table("-> version: int", default=0, durable=True)  # "a" owns the even versions, "b" the odd ones
    data = table("-> log: tuple", default=(), durable=True)
    seen = table("item: int", durable=True)
    peer = table("-> version: int", default=0)
    owner = scratch("yes")
    arrived = scratch("version: int, log: tuple, seen: tuple")

    @rule
    def serve(self):
        self.owner <= (name for name in "ab" if name == self.me and name == "ab"[self.shard.version % 2])
        fresh = (a.item for a in self.append if self.owner and a.item not in self.seen)
        self.data <+- ((self.data.log + tuple(sorted(f.item for f in fresh)),) for _ in fresh)
        self.seen <+ fresh
        self.done <~ (("client", a.item) for a in self.append if self.owner)

    @rule
    def hand_over(self):
        other = "b" if self.me == "a" else "a"
        self.status <~ ((other, self.shard.version) for _ in self.beat)
        self.peer <+- (agg.max(s.version) for s in self.status if s.version > self.peer.version)
        self.shard <+- (self.shard.version + 1 for _ in self.move if self.owner)
        self.hand <~ ((other, self.shard.version, self.data.log, tuple(sorted(s.item for s in self.seen)))
                      for _ in self.beat if not self.owner and self.peer.version < self.shard.version)
        self.arrived <= ((h.version, h.log, h.seen) for h in self.hand if h.version > self.shard.version)
        self.shard <+- (a.version for a in self.arrived)
        self.data <+- ((a.log,) for a in self.arrived)

    @invariant
    def each_append_once(self):
        (d for d in self.data if len(set(d.log)) < len(d.log))


class Repaired(Buggy):
    @rule
    def take_requests(self):
        self.seen <+ (item for a in self.arrived for item in a.seen)


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()


def scenario(sim, program):
    groups, client = [sim.add(program, name) for name in "ab"], sim.add(Client, "client")
    for number in spread(sim, 16, 8):
        if sim.chance(0.2):
            for group in groups:
                if group.up:
                    group.move.insert(number)
        elif client.up:
            client.put.insert(number)
    sim.run(for_s=1)
