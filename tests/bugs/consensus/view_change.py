"""Replication with views. A new primary takes the longest log of a majority, not the one from the newest view.

Needs: a primary is cut off and takes writes; the next one commits fewer; then a second view change meets the old, longer log.
"""

from bloompy import Bloom, bootstrap, channel, interface, invariant, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread


class Repaired(Bloom):
    timeout_s = param(0.5)
    put = interface.input("item")
    prepare = channel("@to, view: int, log: tuple")
    ok = channel("@to, view: int, size: int")
    change = channel("@to, view: int, normal: int, log: tuple")
    beat = periodic(0.2)
    state = table("-> view: int, normal: int, log: tuple", default=(0, 0, ()), durable=True)  # normal: the view that the log is from
    committed = table("slot: int, item", durable=True)
    heard = table("-> at: float")
    option = scratch("view: int, normal: int, log: tuple")
    best = scratch("view: int, normal: int, log: tuple")
    primary = scratch("yes")

    @bootstrap
    def start(self):
        self.heard <+ (self.now,)

    @rule
    def replicate(self):
        view = self.state.view
        normal = self.state.normal
        log = self.state.log
        self.primary <= (name for name in "abc" if name == self.me and name == "abc"[view % 3])
        self.option <= ((view, view, log + (p.item,)) for p in self.put if self.primary and normal == view)
        self.prepare <~ ((to, view, log) for _ in self.beat for to in "abc" if to != self.me and self.primary and normal == view)
        current = (p for p in self.prepare if p.view >= view)
        self.option <= ((p.view, p.view, p.log) for p in current if (p.view, len(p.log)) > (normal, len(log)))
        self.ok <~ (("abc"[p.view % 3], p.view, len(p.log)) for p in current
                    if not any(o.view > p.view for o in self.option))
        self.committed <= ((slot, self.state.log[slot]) for o in self.ok if o.view == view for slot in range(min(o.size, len(log))))
        self.heard <+- (self.now for _ in current)
        self.best <= (o for o in self.option
                      if not any((b.view, b.normal, len(b.log), b.log) > (o.view, o.normal, len(o.log), o.log) for b in self.option))
        self.state <+- self.best
        self.prepare <~ ((to, b.view, b.log) for b in self.best for to in "abc"
                         if to != self.me and b.normal == b.view and self.me == "abc"[b.view % 3])

    @rule
    def change_views(self):
        view = self.state.view
        normal = self.state.normal
        log = self.state.log
        self.option <= ((view + 1, normal, log) for _ in self.beat
                        if self.now - self.heard.at > self.timeout_s and not (self.primary and normal == view))
        self.option <= ((c.view, normal, log) for c in self.change if c.view > view)
        self.heard <+- (self.now for o in self.option if o.view > view)
        self.change <~ ((to, view, normal, log) for _ in self.beat for to in "abc" if to != self.me and normal < view)
        self.change <~ ((to, b.view, b.normal, b.log) for b in self.best for to in "abc" if to != self.me and b.normal < b.view)

    @rule
    def choose_log(self):
        self.option <= ((c.view, c.view, c.log if (c.normal, len(c.log)) > (self.state.normal, len(self.state.log)) else self.state.log)
                        for c in self.change if c.view >= self.state.view and c.view > self.state.normal and self.me == "abc"[c.view % 3])

    @invariant(scope="cluster")
    def one_item_in_each_slot(self):
        (x.slot for x in self.committed for y in self.committed(slot=x.slot) if x.item != y.item)


class Buggy(Repaired):
    @rule
    def choose_log(self):
        self.option <= ((c.view, c.view, c.log if len(c.log) > len(self.state.log) else self.state.log)
                        for c in self.change if c.view >= self.state.view and c.view > self.state.normal and self.me == "abc"[c.view % 3])


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix(crashes=2, partitions=2)


def scenario(sim, program):
    nodes = [sim.add(program, name) for name in "abc"]
    for number in spread(sim, 15, 5):
        for node in nodes:  # each request goes to all; only a primary takes it
            if node.up:
                node.put.insert(f"{node.address}{number}")
    sim.run(for_s=0.5)
