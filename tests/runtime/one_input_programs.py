"""Programs that lose updates unless each tick takes one input. The tests of nodes, groups and models share them."""
# ruff: noqa: B015 - Bloom statements look like unused comparisons.
# mypy: disable-error-code="operator"
# fmt: off

from __future__ import annotations

from bloompy import Bloom, bootstrap, channel, expired, interface, loopback, periodic, rule, scratch, table
from bloompy.errors import UsageError
from bloompy.sim import Simulation


def can_fire(program):
    """Return whether a node accepts a class. It refuses a rule that needs two inputs in one tick, unless the class allows for that."""
    try:
        Simulation().add(program, "a")
    except UsageError as error:
        assert "can never fire" in str(error)
        return False
    return True


class Journal(Bloom):
    """Numbers its inputs in the order of their ticks. Two inputs in one tick would get the same number."""

    __batch__ = "message"

    add = interface.input("what")
    tell = channel("@to, what")
    echo = interface.input("what")  # a value that first goes through the loopback
    again = loopback("what")
    divide = interface.input("by")  # 0 makes the tick fail
    numbered = interface.output("what -> no")
    event = scratch("what")
    count = table("-> n", default=0, durable=True)
    entry = table("no, what", durable=True)

    @rule
    def collecting(self):
        self.event <= self.add
        self.event <= (t.what for t in self.tell)
        self.again <~ self.echo
        self.event <= self.again
        self.event <= (12 // d.by for d in self.divide)

    @rule
    def numbering(self):
        self.count <+- (self.count.n + 1 for _ in self.event)
        self.entry <= ((self.count.n, e.what) for e in self.event)
        self.numbered <= ((e.what, self.count.n) for e in self.event)


class BatchedJournal(Journal):
    __batch__ = "all"


class TimedJournal(Journal):
    tick_a = periodic(1)
    tick_b = periodic(1)

    @rule
    def timing(self):
        self.event <= ("a" for _ in self.tick_a)
        self.event <= ("b" for _ in self.tick_b)


class LeaseJournal(Journal):
    lease = table("what", ttl_s=1)
    ended = expired(lease)
    cached = table("what", ttl_s=1)  # nothing reports its expiries

    @rule
    def expiring(self):
        self.event <= self.ended


class JournalFromTen(Journal):
    @bootstrap
    def starting(self):
        self.count <+ (10,)


class BootingJournal(Journal):
    booting = scratch("first")

    @bootstrap
    def starting(self):
        self.booting <= (10,)

    @rule
    def resetting(self):
        self.count <+- self.booting


class Teller(Bloom):
    say = interface.input("to, what")
    tell = channel("@to, what")

    @rule
    def telling(self):
        self.tell <~ self.say


def entries(journal):
    """Return (number, value) for each input so far, by number."""
    return sorted(map(tuple, journal.entry), key=lambda entry: (entry[0], str(entry[1])))


def in_order(*values):
    """Return the result of `entries` if these values have had a tick each."""
    return list(enumerate(values))
