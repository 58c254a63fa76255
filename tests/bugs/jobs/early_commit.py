"""A stream job commits its output to a table while it takes a checkpoint, and not when the checkpoint is complete.

Needs: the worker crashes after it has sent a commit, and before the coordinator has completed a checkpoint that covers it. The worker
restarts from the checkpoint before, and writes the same records again.
The repair: the output becomes part of the checkpoint, and the coordinator commits it afterwards.
Source: the review of Apache Iceberg's pull request 9694, https://github.com/apache/iceberg/pull/9694
"""

from bloompy import Bloom, agg, bootstrap, channel, interface, invariant, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread


class Wire(Bloom):
    # A run is one start of the worker. A file is a triple (run, start, end), and has the records from `start` to before `end`.
    register = channel("@to, run: int")  # the worker has started
    restore = channel("@to, run: int, offset: int")  # it must continue at this record
    trigger = channel("@to")  # the coordinator begins a checkpoint
    snapshot = channel("@to, run: int, files: tuple")  # the worker's part of it: all files of this run
    commit = channel("@to, sender, file: tuple")  # the table must add this file
    committed = channel("@to, file: tuple")  # it has done so


class Table(Wire):
    record = table("offset: int, file: tuple", durable=True)  # readers see this record in this file

    @rule
    def add(self):
        self.record <= ((offset, c.file) for c in self.commit for offset in range(c.file[1], c.file[2]))
        self.committed <~ ((c.sender, c.file) for c in self.commit)

    @invariant
    def each_record_once(self):
        (x.offset for x in self.record for y in self.record(offset=x.offset) if x.file < y.file)


class Coordinator(Wire):
    interval = periodic(1.0)
    newest = table("-> run: int", default=0, durable=True)  # the coordinator ignores earlier runs
    complete = table("file: tuple", durable=True)  # this file is part of a complete checkpoint
    confirmed = table("file: tuple")  # the table has this file

    @rule
    def checkpoint(self):
        self.trigger <~ (("worker",) for _ in self.interval)
        self.complete <= ((file,) for s in self.snapshot for file in s.files if s.run == self.newest.run)
        self.newest <+- (agg.max(r.run) for r in self.register if r.run > self.newest.run)
        self.restore <~ (("worker", r.run, max((c.file[2] for c in self.complete), default=0)) for r in self.register)

    @rule
    def publish(self):
        self.commit <~ (("table", self.me, c.file) for _ in self.snapshot for c in self.complete if not self.confirmed(file=c.file))
        self.confirmed <= ((c.file,) for c in self.committed)


class Repaired(Wire):
    produce = interface.input("item: int")  # a new record arrives in the source
    retry = periodic(0.2)
    source = table("item: int", durable=True)  # a record that the worker can read again; its offset is its rank
    runs = table("run: int", durable=True)  # the worker has begun this run
    present = table("-> run: int")  # the present run, from the second tick on
    position = table("-> offset: int")  # the first record that is in no file; absent until the worker is restored
    written = table("file: tuple")  # a file of this run
    closed = scratch("file: tuple")  # the file that this checkpoint adds

    @bootstrap
    def start(self):
        self.runs <+ (len(self.runs) + 1,)
        self.present <+ (len(self.runs) + 1,)

    @rule
    def process(self):
        self.source <= self.produce
        self.register <~ (("coordinator", self.present.run) for _ in self.retry if not self.position)
        self.position <+ (agg.max(r.offset) for r in self.restore if r.run == self.present.run and not self.position)
        self.closed <= (((self.present.run, p.offset, len(self.source)),) for _ in self.trigger for p in self.position
                        if p.offset < len(self.source))
        self.written <= self.closed
        self.position <+- (c.file[2] for c in self.closed)

    @rule
    def take_snapshot(self):
        self.snapshot <~ (("coordinator", self.present.run, tuple(sorted(w.file for w in self.written)))
                          for _ in self.trigger if self.written)


class Buggy(Repaired):
    confirmed = table("file: tuple")  # the table has this file

    @rule
    def take_snapshot(self):
        self.commit <~ (("table", self.me, w.file) for _ in self.trigger for w in self.written if not self.confirmed(file=w.file))
        self.confirmed <= ((c.file,) for c in self.committed)
        self.snapshot <~ (("coordinator", self.present.run, tuple(sorted(w.file for w in self.written)))
                          for _ in self.committed if not any(not self.confirmed(file=w.file) for w in self.written))


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = "bloompy1:eNqLNjbTiY5WSi5KLM5Q0olWKs8vyk4tUtJRKk7NS1HSMY7ViTbQM9SBKogFAgCEDw9C"


def scenario(sim, program):
    sim.add(Coordinator, "coordinator")
    sim.add(Table, "table")
    worker = sim.add(program, "worker")
    for number in spread(sim, 16, 8):
        if worker.up:
            worker.produce.insert(number)
    sim.run(for_s=2)
