"""A broker opens a transaction at its first write, also if the marker that aborts it came earlier. Nobody ever ends that transaction.

Needs: a write is delayed for longer than the producer's timeout of 0.5 s, so that the abort marker overtakes it.
The repair rejects a write of a transaction that has ended.
Source: Kafka's KIP-890, "Transactions Server-Side Defense"
(https://cwiki.apache.org/confluence/display/KAFKA/KIP-890%3A+Transactions+Server-Side+Defense).
"""

from bloompy import Bloom, channel, interface, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread


class Wire(Bloom):
    write = channel("@to, tx: int")  # the record of a transaction
    written = channel("@to, tx: int")  # the broker has stored it
    end = channel("@to, tx: int, commit: bool")  # the producer asks the coordinator to commit or abort
    ending = channel("@to, tx: int")  # the coordinator has stored that decision
    marker = channel("@to, tx: int, commit: bool")  # the coordinator tells the broker the decision
    marked = channel("@to, tx: int")  # the broker has stored the marker


class Producer(Wire):
    timeout_s = param(0.5)
    begin = interface.input("tx: int")  # the application sends a record in a new transaction
    beat = periodic(0.2)
    writing = table("tx: int -> since: float", durable=True)  # the producer waits for the broker
    closing = table("tx: int -> commit: bool", durable=True)  # the producer waits for the coordinator
    decided = scratch("tx: int -> commit: bool")  # the producer ends this transaction now

    @rule
    def produce(self):
        self.writing <+ ((b.tx, self.now) for b in self.begin)
        self.write <~ (("broker", b.tx) for b in self.begin)
        self.decided <= ((w.tx, True) for w in self.written if w.tx in self.writing)
        self.decided <= ((w.tx, False) for _ in self.beat for w in self.writing
                         if self.now - w.since > self.timeout_s and not self.written(tx=w.tx))
        self.writing <- (d.tx for d in self.decided)
        self.closing <+ self.decided
        self.end <~ (("coordinator", d.tx, d.commit) for d in self.decided)
        self.end <~ (("coordinator", c.tx, c.commit) for _ in self.beat for c in self.closing)
        self.closing <- (e.tx for e in self.ending)


class Coordinator(Wire):
    beat = periodic(0.2)
    marking = table("tx: int -> commit: bool", durable=True)  # the broker has not confirmed this marker

    @rule
    def coordinate(self):
        self.marking <+ ((e.tx, e.commit) for e in self.end)
        self.ending <~ (("producer", e.tx) for e in self.end)
        self.marker <~ (("broker", e.tx, e.commit) for e in self.end)
        self.marker <~ (("broker", m.tx, m.commit) for _ in self.beat for m in self.marking)
        self.marking <- (m.tx for m in self.marked)


class Buggy(Wire):
    record = table("tx: int", durable=True)  # the log has the record of this transaction
    outcome = table("tx: int -> commit: bool", durable=True)  # the log has this marker
    open = table("tx: int", durable=True)  # consumers cannot read past the record of this transaction
    appended = scratch("tx: int")  # a write that the broker takes

    @rule
    def store(self):
        self.record <+ self.appended
        self.open <+ (a for a in self.appended if not self.marker(tx=a.tx))
        self.written <~ (("producer", a.tx) for a in self.appended)
        self.outcome <+ ((m.tx, m.commit) for m in self.marker)
        self.open <- (m.tx for m in self.marker)
        self.marked <~ (("coordinator", m.tx) for m in self.marker)

    @rule
    def admit(self):
        self.appended <= (w.tx for w in self.write if w.tx not in self.record)


class Repaired(Buggy):
    @rule
    def admit(self):
        self.appended <= (w.tx for w in self.write if w.tx not in self.record and w.tx not in self.outcome)


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = "bloompy1:eNqLNjHTiY5WSknNSaxU0olWKijKTylNTi1S0lFKKsrPBjEMY3UM9QxiY2MBN5sNqw"


def scenario(sim, program):
    producer, broker = sim.add(Producer, "producer"), sim.add(program, "broker")
    sim.add(Coordinator, "coordinator")
    for number in spread(sim, 10, 8):
        if producer.up:
            producer.begin.insert(number)
    sim.must(lambda: not (producer.writing or producer.closing or broker.open), within_s=12, name="every transaction ends")
