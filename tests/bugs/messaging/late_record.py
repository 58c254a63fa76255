"""A broker counts every record as part of the transaction that the next marker ends, also a late record of an aborted transaction.

The producer runs one transaction at a time, with one record. It aborts the transaction if the broker does not acknowledge the record in
time.

Needs: a record reaches the broker after the producer has timed out and the abort marker has been written. The next transaction commits.
The repair gives each transaction its own epoch, and rejects records of an epoch that a marker has ended.
Source: Kafka, "KIP-890: Transactions Server-Side Defense", in the Kafka wiki at cwiki.apache.org.
"""

from bloompy import Bloom, agg, channel, interface, invariant, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread


class Wire(Bloom):
    produce = channel("@to, tx: int")  # the record of this transaction
    produced = channel("@to, tx: int")  # the broker has appended it
    end = channel("@to, tx: int, commit: bool")  # the producer asks the coordinator to end the transaction
    marker = channel("@to, tx: int, commit: bool")  # the coordinator tells the broker how it ended
    marked = channel("@to, tx: int")  # the broker has written the marker
    ended = channel("@to, tx: int")  # the producer may begin the next transaction
    beat = periodic(0.2)


class Producer(Wire):
    timeout_s = param(0.8)
    send = interface.input("tx: int")  # the application wants this transaction
    queue = table("tx: int", durable=True)  # a transaction that has not begun
    running = table("tx: int -> since: float", durable=True)  # the transaction that has begun and not ended
    wish = table("tx: int -> commit: bool", durable=True)  # how the producer wants a transaction to end
    beginning = scratch("tx: int")  # the transaction that begins in this tick
    deciding = scratch("tx: int, commit: bool")  # the wish that the producer makes in this tick

    @rule
    def begin(self):
        self.queue <+ self.send
        self.beginning <= (agg.min(q.tx) for q in self.queue if not self.running)
        self.queue <- self.beginning
        self.running <+ ((b.tx, self.now) for b in self.beginning)
        self.produce <~ (("broker", b.tx) for b in self.beginning)

    @rule
    def finish(self):
        undecided = (r for r in self.running if r.tx not in self.wish)
        self.deciding <= ((r.tx, True) for r in undecided if self.produced(tx=r.tx))
        self.deciding <= ((r.tx, False) for _ in self.beat for r in undecided
                          if self.now - r.since > self.timeout_s and not self.produced(tx=r.tx))
        self.wish <+ self.deciding
        self.end <~ (("coordinator", d.tx, d.commit) for d in self.deciding)
        self.end <~ (("coordinator", w.tx, w.commit) for _ in self.beat for w in self.wish if w.tx in self.running)
        self.running <- (r for r in self.running if self.ended(tx=r.tx))


class Coordinator(Wire):
    decision = table("tx: int -> commit: bool", durable=True)  # how a transaction ended

    @rule
    def decide(self):
        self.decision <= ((e.tx, e.commit) for e in self.end)
        self.marker <~ (("broker", e.tx, e.commit) for e in self.end)
        self.ended <~ (("producer", m.tx) for m in self.marked)


class Buggy(Wire):
    record = table("tx: int", durable=True)  # the log has the record of this transaction
    written = table("tx: int -> commit: bool", durable=True)  # the log has this marker
    closed = table("tx: int -> visible: bool", durable=True)  # a marker follows this record; consumers see it if that is a commit
    taken = scratch("tx: int")  # a record that the broker appends

    @rule
    def admit(self):
        self.taken <= (p.tx for p in self.produce)

    @rule
    def append(self):
        self.record <= self.taken
        self.produced <~ (("producer", t.tx) for t in self.taken)
        self.closed <+ ((r.tx, m.commit) for m in self.marker for r in self.record if m.tx not in self.written and r.tx not in self.closed)
        self.written <+ ((m.tx, m.commit) for m in self.marker)
        self.marked <~ (("coordinator", m.tx) for m in self.marker)

    @invariant
    def consumers_see_only_committed_transactions(self):
        (c.tx for c in self.closed if c.visible and not self.written(tx=c.tx, commit=True))


class Repaired(Buggy):
    @rule
    def admit(self):
        self.taken <= (p.tx for p in self.produce if p.tx not in self.written)  # the number of a transaction serves as its epoch


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = (
    "bloompy1:eNpNy0EKgDAMRNG7ZD2IrdV6lzALtV0pKAURb29FkOzyMnxtoSqpTJdAHeEH4rcnYjDuCDca180Z9kT48rxNd33IUfZ0LrkIZC77-h5v03hT1SJ"
    "2xpEYHckHfhQs1g"
)


def scenario(sim, program):
    sim.add(program, "broker")
    sim.add(Coordinator, "coordinator")
    producer = sim.add(Producer, "producer")
    for number in spread(sim, 12, 9):
        if producer.up:
            producer.send.insert(number)
    sim.run(for_s=1)
