"""A replica forgets a deletion after a fixed time. If the operation that indexed the document arrives after that, the document returns.

Needs: an operation that indexes a document, or a copy of it, reaches a replica more than `keep_s` after the document's deletion.
The repair uses the local checkpoint, the sequence number up to which the replica has processed all operations. The replica ignores
operations up to the checkpoint, and keeps tombstones above it.
Source: Elasticsearch, "Prune only gc deletes below the local checkpoint", https://github.com/elastic/elasticsearch/pull/28790.
"""

from bloompy import Bloom, channel, interface, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread

REPLICAS = ("a", "b")


class Wire(Bloom):
    operation = channel("@to, seq: int, doc: int, delete: bool")  # index or delete this document
    ack = channel("@to, replica, seq: int")  # the replica has processed this operation
    beat = periodic(0.25)


class Primary(Wire):
    request = interface.input("no: int, doc: int, delete: bool")  # a client indexes or deletes a document; `no` orders the requests
    history = table("seq: int -> doc: int, delete: bool", durable=True)  # an operation; the first has the number 1
    unacked = table("replica, seq: int", durable=True)  # this replica has not acknowledged this operation
    numbered = scratch("seq: int, doc: int, delete: bool")  # a request with its place in the history

    @rule
    def replicate(self):
        self.numbered <= ((len(self.history) + len([q for q in self.request if q.no <= r.no]), r.doc, r.delete) for r in self.request)
        self.history <+ self.numbered
        self.unacked <+ ((to, n.seq) for n in self.numbered for to in REPLICAS)
        self.unacked <- ((a.replica, a.seq) for a in self.ack)
        self.operation <~ ((to, n.seq, n.doc, n.delete) for n in self.numbered for to in REPLICAS)
        self.operation <~ ((u.replica, h.seq, h.doc, h.delete) for _ in self.beat for u in self.unacked for h in self.history(seq=u.seq))


class Buggy(Wire):
    keep_s = param(2.0)
    document = table("doc: int", durable=True)  # this document exists
    tombstone = table("doc: int -> at: float", durable=True)  # the replica deleted this document at this time
    taken = scratch("doc: int, delete: bool")  # an operation that the replica considers
    prunable = scratch("doc: int")  # the tombstone of this document may go when it is old enough

    @rule
    def apply(self):
        # No document is indexed twice, so a tombstone is newer than any operation that indexes its document.
        self.document <+ (t.doc for t in self.taken if t.doc not in self.tombstone and not self.taken(doc=t.doc, delete=True))
        self.document <- (t.doc for t in self.taken if t.delete)
        self.tombstone <+ ((t.doc, self.now) for t in self.taken if t.delete and t.doc not in self.tombstone)
        self.tombstone <- (t for _ in self.beat for t in self.tombstone if self.now - t.at > self.keep_s and t.doc in self.prunable)
        self.ack <~ (("primary", self.me, o.seq) for o in self.operation)

    @rule
    def admit(self):
        self.taken <= ((o.doc, o.delete) for o in self.operation)
        self.prunable <= (t.doc for t in self.tombstone)


class Repaired(Buggy):
    processed = table("seq: int -> doc: int", durable=True)  # the replica has processed this operation, which is above the checkpoint
    checkpoint = table("-> seq: int", default=0, durable=True)  # it has processed all operations up to this one

    @rule
    def admit(self):
        new = (o for o in self.operation if o.seq > self.checkpoint.seq and o.seq not in self.processed)
        self.taken <= ((o.doc, o.delete) for o in new)
        self.processed <+ ((o.seq, o.doc) for o in new)
        self.checkpoint <+- (p.seq for p in self.processed(seq=self.checkpoint.seq + 1))
        self.processed <- self.processed(seq=self.checkpoint.seq + 1)
        self.prunable <= (t.doc for t in self.tombstone if not self.processed(doc=t.doc))


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = (
    "bloompy1:eNpdkUEKwzAMBP_isyiR7NjOW4wOpu0h0EIILaW_r0KgrHVcWZpdyW2i1sJt759AjZUkK_21KJUEOioxyDTKWSmd0-_tsV77627FsO3rs-_fQKE"
    "HMkC6TDBTlCoyFkPOoHkaPdhEQQAfyIIFl-rADUuwdS8DwkwrIsSZiglGhIhrsBClYsFMB53dgNkxZpDqGixTXvD0LlM0EfFS0TLl4bPcb0V7zLjmMR6zqv4"
    "A50SRag"
)


def scenario(sim, program):
    primary = sim.add(Primary, "primary")
    replicas = [sim.add(program, name) for name in REPLICAS]
    existing = []
    for number in spread(sim, 20, 10):
        if not primary.up:
            continue
        if existing and sim.chance(0.5):
            primary.request.insert((number, existing.pop(0), True))
        else:
            existing.append(number)
            primary.request.insert((number, number, False))
    sim.run(for_s=1)

    def the_replicas_have_the_documents_of_the_primary():
        docs = {row.doc for row in primary.history} - {row.doc for row in primary.history(delete=True)}
        return all({row.doc for row in replica.document} == docs for replica in replicas)

    sim.must(the_replicas_have_the_documents_of_the_primary, within_s=15)
