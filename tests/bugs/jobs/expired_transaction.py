"""A sink writes a batch in a transaction, and commits it when the checkpoint is complete. The broker aborts it on a timeout before that.

Needs: the commit comes more than 3 s after the write, because a node is down, paused or cut off for so long between the two.
The checkpoint says that the batch is written, so nobody writes it again. The repair never aborts a prepared transaction on a timeout.
Source: Kafka's KIP-939, "Support Participation in 2PC", and the proposal in Flink's wiki to use it in the KafkaSink
(https://cwiki-test.apache.org/confluence/pages/diffpagesbyversion.action?pageId=263427423&selectedPageVersions=12&selectedPageVersions=13).
"""

from bloompy import Bloom, channel, interface, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread


class Wire(Bloom):
    write = channel("@to, tx: int, records: tuple")  # the batch of a transaction
    written = channel("@to, tx: int")  # the broker has it on disk, so the transaction is prepared
    prepared = channel("@to, tx: int")  # the sink has done its part of this checkpoint
    complete = channel("@to, tx: int")  # the manager has stored the checkpoint
    commit = channel("@to, tx: int")  # the broker must show the batch to consumers
    closed = channel("@to, tx: int")  # the broker has no such open transaction any more


class Manager(Wire):
    checkpoint = table("tx: int", durable=True)  # this checkpoint is complete

    @rule
    def decide(self):
        self.checkpoint <= (p.tx for p in self.prepared)
        self.complete <~ (("sink", p.tx) for p in self.prepared)


class Sink(Wire):
    emit = interface.input("record: int")  # a record for consumers
    barrier = periodic(1.0)
    beat = periodic(0.2)
    accepted = table("record: int", durable=True)  # the sink has taken this record; only for the test
    buffer = table("record: int", durable=True)  # this record waits for the next barrier
    writing = table("tx: int -> records: tuple", durable=True)  # the sink waits for the broker; a batch is named by its first record
    preparing = table("tx: int", durable=True)  # the sink waits for the manager
    committing = table("tx: int", durable=True)  # the sink waits for the end of the transaction

    @rule
    def cut_batches(self):
        self.accepted <= self.emit
        self.buffer <+ self.emit
        self.writing <+ ((min(b.record for b in self.buffer), tuple(sorted(b.record for b in self.buffer))) for _ in self.barrier)
        self.buffer <- (b for _ in self.barrier for b in self.buffer)

    @rule
    def commit_batches(self):
        self.write <~ (("broker", w.tx, w.records) for _ in self.beat for w in self.writing)
        self.writing <- (w.tx for w in self.written)
        self.preparing <+ (w.tx for w in self.written if w.tx in self.writing)
        self.prepared <~ (("manager", p.tx) for _ in self.beat for p in self.preparing)
        self.preparing <- (c.tx for c in self.complete)
        self.committing <+ (c.tx for c in self.complete if c.tx in self.preparing)
        self.commit <~ (("broker", c.tx) for _ in self.beat for c in self.committing)
        self.committing <- (c.tx for c in self.closed)


class Repaired(Wire):
    open = table("tx: int -> records: tuple, written_at: float", durable=True)  # a prepared transaction
    visible = table("record: int", durable=True)  # consumers can read this record
    finished = scratch("tx: int -> records: tuple")  # this transaction commits now

    @rule
    def serve(self):
        self.finished <= ((o.tx, o.records) for c in self.commit for o in self.open(tx=c.tx))
        self.visible <= (record for f in self.finished for record in f.records)
        self.open <- (f.tx for f in self.finished)
        self.open <+- ((w.tx, w.records, self.now) for w in self.write if w.records[0] not in self.visible)
        self.written <~ (("sink", w.tx) for w in self.write)
        self.closed <~ (("sink", c.tx) for c in self.commit)


class Buggy(Repaired):
    timeout_s = param(3.0)
    sweep = periodic(0.5)

    @rule
    def abort_old_transactions(self):
        self.open <- (o for _ in self.sweep for o in self.open if self.now - o.written_at > self.timeout_s)


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = "bloompy1:eNqLNtCJjlYqSCwqySzJzM9T0ok2iNWJNtIz1DHTM9WJVspNzEtMTy1SAgoqFWfmZSvpKCUV5WeDRdISc4pTY4EAAOpiFf0"


def scenario(sim, program):
    sink, broker = sim.add(Sink, "sink"), sim.add(program, "broker")
    sim.add(Manager, "manager")
    for number in spread(sim, 15, 10):
        if sink.up:
            sink.emit.insert(number)
    sim.must(lambda: all(row.record in broker.visible for row in sink.accepted), within_s=15, name="consumers see every record")
