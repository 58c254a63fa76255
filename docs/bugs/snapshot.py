"""A snapshot of a running system has a coin twice, or not at all.

Two friends send each other coins. Ann saves what she has, and sends a marker. When the marker
arrives, Ben saves what he has. Whoever has saved adds the coins that arrive until the marker of the
other does: they were under way. That is right only if no message overtakes another.
"""

from bloompy import Bloom, channel, interface, invariant, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from bloompy.testing import random_faults


class Purse(Bloom):
    friend = param("")
    beat = periodic(1.0)
    coin = table("name")
    pay = channel("@to, name, after: bool")         # whether the sender had saved before

    start = interface.input("no: int")
    marker = channel("@to")
    saves = scratch("-> at: float")
    has_saved = table("-> yes: bool", default=False)
    complete = table("-> yes: bool", default=False)
    saved = table("name")

    @rule
    def play(self):
        self.coin <= (p.name for p in self.pay)
        self.pay <~ ((self.friend, c.name, self.has_saved.yes) for _ in self.beat for c in self.coin if not self.saves)
        self.coin <- (c for _ in self.beat for c in self.coin if not self.saves)

    @rule
    def begin(self):
        self.saves <= (self.now for _ in self.start)
        self.saves <= (self.now for _ in self.marker if not self.has_saved.yes)
        self.has_saved <+- (True for _ in self.saves)
        self.complete <+- (True for _ in self.marker)
        self.marker <~ (self.friend for _ in self.saves)

    @rule
    def save(self):
        self.saved <= (c.name for _ in self.saves for c in self.coin)
        self.saved <= (p.name for p in self.pay if self.has_saved.yes and not self.complete.yes)

    @invariant(scope="cluster")
    def no_coin_twice(self):
        (s.name for s in self.saved for t in self.saved(name=s.name) if s.at_node < t.at_node)


class Repaired(Purse):
    """Each message says whether its sender had saved before, so their order does not matter."""

    @rule
    def begin_in_time(self):
        self.saves <= (self.now for p in self.pay if p.after and not self.has_saved.yes)

    @rule
    def save(self):
        self.saved <= (c.name for _ in self.saves for c in self.coin if not self.pay(name=c.name, after=True))
        self.saved <= (p.name for p in self.pay if self.has_saved.yes and not p.after)


def run(sim, purse):
    ann, ben = sim.add(purse, "ann", friend="ben"), sim.add(purse, "ben", friend="ann")
    ann.coin.insert("penny")
    sim.run(for_s=sim.integer(0, 5) + 0.5)
    ann.start.insert(1)
    sim.run(for_s=5)
    assert len(ann.saved) + len(ben.saved) == 1


FAULTS = Faults(delay=0.5, delay_s=(0, 2))


@random_faults(faults=FAULTS)
def test_bug(sim):
    run(sim, Purse)


@random_faults(faults=FAULTS)
def test_repair(sim):
    run(sim, Repaired)
