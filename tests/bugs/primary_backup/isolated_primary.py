"""A primary whose replica does not answer reports that to the master, and acknowledges its writes without waiting for the master's answer.

Needs: the primary is cut off from the replica and the master, and takes a write. It gives up the replica, and the master promotes the
replica.
The repair acknowledges such writes only when the master has removed the replica from the in-sync copies.
Source: Elasticsearch, "A network partition can cause in flight documents to be lost", https://github.com/elastic/elasticsearch/issues/7572,
and https://github.com/elastic/elasticsearch/pull/16658 for the repair.
"""

from bloompy import Bloom, bootstrap, channel, interface, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread

COPIES = ("a", "b")


class Wire(Bloom):
    alive = channel("@to, sender, copies: tuple")  # a heartbeat, with the in-sync copies that the sender knows
    replica_failed = channel("@to")  # the primary asks the master to remove the replica
    publish = channel("@to, copies: tuple")  # the master's in-sync copies
    replicate = channel("@to, doc: int")  # the replica must index this document
    replicated = channel("@to, doc: int")  # it has done so
    in_sync = table("-> copies: tuple", default=COPIES, durable=True)  # the in-sync copies, the primary first; a removed one stays out


class Master(Wire):
    timeout_s = param(1.0)
    heard = table("-> at: float")  # the time of the last heartbeat of "a"

    @bootstrap
    def start(self):
        self.heard <+ (self.now,)

    @rule
    def watch(self):
        has_both = len(self.in_sync.copies) == 2
        self.heard <+- (self.now for _ in self.alive(sender="a"))
        self.in_sync <+- ((("a",),) for _ in self.replica_failed if has_both)
        self.in_sync <+- ((("b",),) for _ in self.alive(sender="b") if has_both and self.now - self.heard.at > self.timeout_s
                          and not self.alive(sender="a") and not self.replica_failed)
        self.publish <~ ((a.sender, self.in_sync.copies) for a in self.alive if a.copies != self.in_sync.copies)


class Repaired(Wire):
    timeout_s = param(0.6)
    index = interface.input("doc: int")  # a client indexes this document; only a primary takes it
    acked = interface.output("doc: int")  # the client may rely on this document
    beat = periodic(0.2)
    document = table("doc: int", durable=True)  # this copy has this document
    waiting = table("doc: int -> since: float")  # the primary has not acknowledged this document
    overdue = scratch("doc: int")  # the replica has not answered in time
    finished = scratch("doc: int")  # the primary acknowledges this document in this tick

    @rule
    def follow_master(self):
        self.alive <~ (("master", self.me, self.in_sync.copies) for _ in self.beat)
        self.in_sync <+- ((p.copies,) for p in self.publish if len(p.copies) < len(self.in_sync.copies))

    @rule
    def write(self):
        has_both = len(self.in_sync.copies) == 2
        taken = (i for i in self.index if self.me == self.in_sync.copies[0])
        self.document <+ taken
        self.waiting <+ ((t.doc, self.now) for t in taken)
        self.replicate <~ (("b", t.doc) for t in taken if has_both)
        self.replicate <~ (("b", w.doc) for _ in self.beat for w in self.waiting if has_both)
        self.document <+ (r.doc for r in self.replicate if has_both)
        self.replicated <~ (("a", r.doc) for r in self.replicate if has_both)

    @rule
    def acknowledge(self):
        self.overdue <= (w.doc for _ in self.beat for w in self.waiting
                         if self.now - w.since > self.timeout_s and len(self.in_sync.copies) == 2)
        self.replica_failed <~ (("master",) for _ in self.overdue)
        self.finished <= (w.doc for w in self.waiting if self.replicated(doc=w.doc) or self.in_sync.copies == (self.me,))
        self.acked <= self.finished
        self.waiting <- (w for w in self.waiting if w.doc in self.finished)


class Buggy(Repaired):
    given_up = table("doc: int")  # the replica missed this document, so the primary reports it until the master answers

    @rule
    def give_up_replica(self):
        self.finished <= self.overdue
        self.given_up <+ self.overdue
        self.replica_failed <~ (("master",) for _ in self.beat if self.given_up and len(self.in_sync.copies) == 2)


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = (
    "bloompy1:eNpdjkkKwzAMRe-i9Sd4Sm2fRWih0hQCnXAMvX7VnchO7w_icwAzfXTMfe7vF4GDgPMSUZYOJiVDuhLoqcfchuFdH8cmf_k29GuNKEgXx0lQi-M"
    "siM2xedHhKii-bnfNjqug-Xw7-d3erX5OOAvWrsELtrAnEfkBtXdItw"
)


def scenario(sim, program):
    acked = set()
    master = sim.add(Master, "master")
    copies = [sim.add(program, name, setup=lambda node: node.acked.on_insert(lambda row: acked.add(row.doc))) for name in COPIES]
    for number in spread(sim, 12, 8):
        for copy in copies:
            if copy.up:
                copy.index.insert(number)
    sim.run(for_s=1)

    def the_primary_has_all_acknowledged_documents():
        primary = sim[next((row.copies for row in master.in_sync), COPIES)[0]]
        return all(doc in primary.document for doc in acked)

    sim.must(the_primary_has_all_acknowledged_documents, within_s=15)
