"""A broker takes a record of a transaction that it has already aborted. The record stays open, or commits with the next transaction.

Needs: a record is delayed until the producer has given up on it and the abort marker has reached the broker. The producer gives up after
its timeout, or when it restarts.
The repair: each marker fences its transaction, so the broker rejects late records.
Source: Kafka, KIP-890, https://cwiki.apache.org/confluence/display/KAFKA/KIP-890%3A+Transactions+Server-Side+Defense
"""

from bloompy import Bloom, agg, bootstrap, channel, interface, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread


class Wire(Bloom):
    produce = channel("@to, tx: int")  # the producer writes the only record of a transaction
    produced = channel("@to, tx: int")  # the broker has the record
    end = channel("@to, tx: int, commit: bool")  # the producer asks the coordinator to commit or abort
    marker = channel("@to, tx: int, commit: bool")  # the coordinator tells the broker
    marked = channel("@to, tx: int")  # the broker has written the marker
    ended = channel("@to, tx: int")  # the producer may begin its next transaction


class Producer(Wire):
    timeout_s = param(0.8)
    send = interface.input("tx: int")  # the application wants a transaction
    beat = periodic(0.2)
    todo = table("tx: int", durable=True)  # this transaction has not ended
    begun = table("tx: int -> at: float", durable=True)  # when the producer sent its record
    decided = table("tx: int -> commit: bool", durable=True)  # the outcome that the application sees
    restarted = scratch("yes")  # this is the first tick after a start
    decision = scratch("tx: int -> commit: bool")  # an outcome that this tick decides

    @bootstrap
    def start(self):
        self.restarted <= (True,)

    @rule
    def begin(self):
        self.todo <+ self.send
        first = (t.tx for t in self.todo if t.tx == min(o.tx for o in self.todo) and t.tx not in self.begun)
        self.begun <+ ((f.tx, self.now) for f in first)
        self.produce <~ (("broker", f.tx) for f in first)

    @rule
    def finish(self):
        undecided = (b for b in self.begun if b.tx not in self.decided)
        self.decision <= ((b.tx, True) for b in undecided if self.produced(tx=b.tx))
        self.decision <= ((b.tx, False) for b in undecided
                          if not self.produced(tx=b.tx) and (self.restarted or self.now - b.at > self.timeout_s))
        self.decided <+ self.decision
        self.end <~ (("coordinator", d.tx, d.commit) for d in self.decision)
        self.end <~ (("coordinator", d.tx, d.commit) for _ in self.beat for d in self.decided if d.tx in self.todo)
        self.todo <- (e.tx for e in self.ended)


class Coordinator(Wire):
    @rule
    def relay(self):
        self.marker <~ (("broker", e.tx, e.commit) for e in self.end)
        self.ended <~ (("producer", m.tx) for m in self.marked)


class Buggy(Wire):
    log = table("tx: int", durable=True)  # the broker has taken this record, and ignores copies of it
    open = table("tx: int", durable=True)  # no marker follows this record yet
    visible = table("tx: int", durable=True)  # a commit marker follows this record, so consumers read it
    last = table("-> tx: int", default=-1, durable=True)  # the transaction of the newest marker
    taken = scratch("tx: int")  # a record that this tick appends

    @rule
    def append(self):
        self.log <+ self.taken
        self.open <= self.taken
        self.produced <~ (("producer", t.tx) for t in self.taken)

    @rule
    def write_markers(self):
        new = (m for m in self.marker if m.tx > self.last.tx)
        self.last <+- (agg.max(m.tx) for m in new)
        self.visible <= (o.tx for m in new for o in self.open if m.commit)
        self.open <- (o for _ in new for o in self.open)
        self.marked <~ (("coordinator", m.tx) for m in self.marker)

    @rule
    def admit(self):
        self.taken <= (p.tx for p in self.produce if p.tx not in self.log)


class Repaired(Buggy):
    @rule
    def admit(self):
        self.taken <= (p.tx for p in self.produce if p.tx not in self.log and p.tx > self.last.tx)


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = "bloompy1:eNqLNjQwMdKJjlZKSc1JrFTSiVYqKMpPKU1OLVLSUUoqys8GMQxjdQz1TGNjYwFInA4N"


def scenario(sim, program):
    producer, broker = sim.add(Producer, "producer"), sim.add(program, "broker")
    sim.add(Coordinator, "coordinator")
    for number in spread(sim, 12, 8):
        if producer.up:
            producer.program.send.insert(number)
    sim.run(for_s=1)

    def settled():
        committed = {row.tx for row in producer.decided if row.commit}
        return len(producer.todo) == 0 and len(broker.open) == 0 and {row.tx for row in broker.visible} == committed

    sim.must(settled, within_s=20, name="all transactions end, and consumers read just the committed ones")
