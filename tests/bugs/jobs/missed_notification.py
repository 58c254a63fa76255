"""A sink prepares one transaction for each checkpoint. When a checkpoint completes, it commits only the transaction of that checkpoint.

Notifications are sent once, and a checkpoint that fails has none. So an earlier transaction can stay prepared for ever.

Needs: a sink has prepared records for a checkpoint, and then the notification is lost or the checkpoint fails.
The repair: a completed checkpoint also commits the transactions of all earlier ones.
Source: the "Checkpoint Subsuming Contract" in the Javadoc of Flink's org.apache.flink.api.common.state.CheckpointListener.
"""

from bloompy import Bloom, agg, channel, interface, periodic, rule, table
from bloompy.sim import Faults
from tests.bugs.workload import spread

SINKS = ("s1", "s2")


class Wire(Bloom):
    barrier = channel("@to, checkpoint: int")  # the coordinator begins the checkpoint
    acknowledge = channel("@to, sink, checkpoint: int")  # the sink has prepared its transaction
    completed = channel("@to, checkpoint: int")  # all sinks have acknowledged the checkpoint


class Coordinator(Wire):
    interval = periodic(0.4)
    latest = table("-> checkpoint: int", default=0, durable=True)  # the last checkpoint that began; all earlier ones have ended
    acknowledged = table("checkpoint: int, sink")  # the sink has done its part

    @rule
    def coordinate(self):
        self.latest <+- (self.latest.checkpoint + 1 for _ in self.interval)
        self.barrier <~ ((to, self.latest.checkpoint + 1) for _ in self.interval for to in SINKS)
        self.acknowledged <= ((a.checkpoint, a.sink) for a in self.acknowledge)
        self.completed <~ ((to, a.checkpoint) for a in self.acknowledge(checkpoint=self.latest.checkpoint) for to in SINKS
                           if len(self.acknowledged(checkpoint=a.checkpoint)) == len(SINKS))


class Buggy(Wire):
    emit = interface.input("record: int")  # the job hands the record to this sink
    written = table("record: int", durable=True)  # the sink has taken the record
    prepared = table("record: int -> checkpoint: int", durable=True)  # the record is in the transaction of this checkpoint
    committed = table("record: int", durable=True)  # readers can see the record

    @rule
    def prepare(self):
        self.written <= self.emit
        self.prepared <+ ((w.record, agg.max(b.checkpoint)) for b in self.barrier for w in self.written if w.record not in self.prepared)
        self.acknowledge <~ (("coordinator", self.me, b.checkpoint) for b in self.barrier)

    @rule
    def commit(self):
        self.committed <= (p.record for c in self.completed for p in self.prepared if p.checkpoint == c.checkpoint)


class Repaired(Buggy):
    @rule
    def commit(self):
        self.committed <= (p.record for c in self.completed for p in self.prepared if p.checkpoint <= c.checkpoint)


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = "bloompy1:eNqLNjIwMNSJjlZKKcovUNKJVio2VNJRSs7PL0rJzEssyS9S0jGM1SkpKk2NjY0FADCUDjo"


def scenario(sim, program):
    sim.add(Coordinator, "coordinator")
    sinks = [sim.add(program, name) for name in SINKS]
    for record in spread(sim, 10, 8):
        sink = sim.choose(sinks)
        if sink.up:
            sink.emit.insert(record)

    def uncommitted_records():
        return [row.record for sink in sinks for row in sink.written if row.record not in sink.committed]

    sim.must(uncommitted_records, within_s=20, name="every record is committed")
