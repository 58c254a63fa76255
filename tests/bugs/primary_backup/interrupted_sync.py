"""A secondary that has fallen behind the primary's oplog copies all documents again. It does not store that this copy is in progress.

After a restart, it finds documents and a recent position in the oplog. It follows the oplog from there, and never gets the other documents.

Needs: the secondary is out until the oplog has dropped entries that it needs. It then crashes during the copy.
The repair keeps the progress of the copy on disk.
Source: a known kind of mistake. MongoDB prevents it with its durable initial sync flag: see "Initial Sync" in src/mongo/db/repl/README.md
in github.com/mongodb/mongo.
"""

from bloompy import Bloom, agg, channel, interface, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread


class Wire(Bloom):
    fetch = channel("@to, after: int")  # the secondary wants the oplog after this position
    entry = channel("@to, after: int, position: int, doc: int")  # an entry of the answer to that fetch
    too_stale = channel("@to, after: int, newest: int")  # the oplog does not reach back to that position
    clone = channel("@to, after: int")  # the secondary wants the next batch of documents after this position
    cloned = channel("@to, after: int, position: int, doc: int")  # a document of that batch
    data = table("position: int -> doc: int", durable=True)  # a document, with the position of its insert in the oplog, from 1


class Primary(Wire):
    oplog_size = param(4)
    batch_size = param(4)
    put = interface.input("doc: int")  # a client inserts this document

    @rule
    def serve(self):
        newest = len(self.data)
        self.data <+ ((newest + len([q for q in self.put if q.doc <= p.doc]), p.doc) for p in self.put)
        self.entry <~ (("secondary", f.after, d.position, d.doc) for f in self.fetch for d in self.data
                       if newest - self.oplog_size <= f.after < d.position)
        self.too_stale <~ (("secondary", f.after, newest) for f in self.fetch if f.after < newest - self.oplog_size)
        self.cloned <~ (("secondary", c.after, d.position, d.doc) for c in self.clone for d in self.data
                        if c.after < d.position <= c.after + self.batch_size)


def secondary(durable):
    class Secondary(Wire):
        beat = periodic(0.2)
        applied = table("-> position: int", default=0, durable=True)  # the secondary follows the oplog from here
        copying = table("-> after: int", durable=durable)  # a copy is in progress, and has the documents up to this position
        resync = scratch("newest: int")  # a copy begins in this tick; it must reach this position
        reached = scratch("position: int")  # the copy has reached this position in this tick

        @rule
        def follow(self):
            self.fetch <~ (("primary", self.applied.position) for _ in self.beat if not self.copying)
            entries = (e for e in self.entry if e.after == self.applied.position and not self.copying and not self.resync)
            self.data <+ ((e.position, e.doc) for e in entries)
            self.applied <+- (agg.max(e.position) for e in entries)

        @rule
        def begin_copy(self):
            self.resync <= (agg.max(t.newest) for t in self.too_stale if t.after == self.applied.position and not self.copying)
            self.data <- (d for d in self.data if self.resync)
            self.applied <+- self.resync
            self.copying <+ (0 for _ in self.resync)

        @rule
        def copy(self):
            self.clone <~ (("primary", c.after) for _ in self.beat for c in self.copying)
            batch = (c for c in self.cloned if self.copying(after=c.after))
            self.data <+ ((c.position, c.doc) for c in batch)
            self.reached <= (agg.max(c.position) for c in batch)
            self.copying <+- (r for r in self.reached if r.position < self.applied.position)
            self.copying <- (c for c in self.copying for r in self.reached if r.position >= self.applied.position)

    return Secondary


BUGGY, REPAIRED, FAULTS = secondary(False), secondary(True), Faults.mix(crashes=2)
WITNESS = (
    "bloompy1:eNpdkcFuxCAMRP-Fs7UCh0D4FmRVKJtVI7XZikSq9u87tD0YbszDNjMmW8rZfJV67df-PAxlK5Q9zbdE4HX_LPVlgMy5rc_j_qce5ePcpNF7Ld9"
    "ockIclGah6JWehNyiNO6ckrOQ1-04x0npKLTo-mW4Txg3azt2BOiOVgM4TKwB5vmoATxyB-YhlAvjUJSnDsBo6F6B0-V36FrL-W66vZIpj2urb-frWA01h9n"
    "eJvov1etmPKLjMeI5bY3RzHrhjHixA37YKWNgV4B0Xodpy3AdaOm0RriQ9K-3bwgi8gNsLbDf"
)


def scenario(sim, program):
    primary, copy = sim.add(Primary, "primary"), sim.add(program, "secondary")
    for number in spread(sim, 30, 10):
        if primary.up:
            primary.put.insert(number)
    sim.must(lambda: set(copy.data) == set(primary.data), within_s=20, name="the secondary has all documents")
