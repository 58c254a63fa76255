# ruff: noqa: B015
# fmt: off
"""The full servers on other logs than MultiPaxos. Processes load these classes from this file."""

from bloompy import agg, channel, interface, module, param, periodic, row, rule, scratch, table
from bloompy_paxos import ExtensibleStore, Log
from bloompy_paxos.boom import BoomPaxos


class Awkward(Log):
    """The first member decides alone, and takes every liberty that a log has. Its names are those of MultiPaxos, with other meanings.

    It loses proposals and reads, decides commands twice, out of order and in bursts, and keeps no entries: a follower needs snapshots.
    """

    members = param(())
    window = param("wide")
    pulse_s = param(0.1)
    pulse = periodic(pulse_s)

    full = interface.output("-> text")
    length = interface.output("-> count")
    learn = channel("@to, after, entries")
    fetch = channel("@to, src, count")
    piece = channel("@to, count, tables")
    config = table("session, number, command")
    applied = table("-> count", durable=True, default=0)
    behind = scratch("node")

    @rule
    def lead(self):
        self.leader <= (self.members[0],)
        self.length <= (self.applied.count,)
        if self.me == self.members[0]:
            self.leading <= [(("always", None),)]
            self.readable <= (r for r in self.read if self.rand > 0.1)
            if self.pulse and self.config:
                entries = tuple((c.session, c.number, c.command, self.now) for c in self.config)[::-1] * 2
                self.decree <= ((3 * n, n, session, number, command, time)
                                for n, (session, number, command, time) in enumerate(entries, self.applied.count))
                self.learn <~ ((m, self.applied.count, entries) for m in self.members[1:2])
                # The third member gets a snapshot in the middle of each burst.
                self.behind <+ ((m,) for m in self.members[2:])
                self.config <- self.config
            self.config <+ (p for p in self.propose if self.rand > 0.1)

    @rule
    def follow(self):
        self.fetch <~ ((self.members[0], self.me, self.applied.count) for p in self.pulse if self.me != self.members[0])
        self.behind <= (f.src for f in self.fetch if f.count < self.applied.count)
        self.wanted <= (1 for b in self.behind)
        self.piece <~ ((b.node, self.applied.count, tuple((i.table, tuple(i.rows)) for i in self.image)) for b in self.behind)
        newest = (row(count=agg.max(p.count), tables=agg.argmax(p.tables, p.count)) for p in self.piece if p.count > self.applied.count)
        self.restoring <= (n.count for n in newest)
        self.restored <= ((name, rows) for n in newest for name, rows in n.tables)
        self.decree <= ((3 * n, n, session, number, command, time) for m in self.learn(after=self.applied.count) if not self.restoring
                        for n, (session, number, command, time) in enumerate(m.entries, m.after))
        self.applied <+- (r.no for r in self.restoring)
        self.applied <+- (agg.max(d.slot) + 1 for d in self.decree)


class Counting(ExtensibleStore):
    """The write ("add", n) adds 12 // n to the key "sum", and the read ("add", n) only returns 12 // n."""

    def fits(self, kind, command):
        return command[:1] == ("add",) or super().fits(kind, command)

    @rule
    def add(self):
        self.to_put <= (("sum", (self.stored["sum"].value or 0) + 12 // c.command[1]) for c in self.command if c.command[0] == "add")
        self.result <= ((q.request, 12 // q.command[1]) for q in self.query if q.command[:1] == ("add",))


class OnAwkward(Counting):
    log = module(Awkward)


class OnBoomPaxos(Counting):
    log = module(BoomPaxos)
