"""A table's catalog deletes old files that it does not reference. A slow writer can still commit such a file afterwards.

Needs: a writer is down, paused or cut off between its upload and its commit, for longer than the retention time.
The repair: the catalog remembers which files it has condemned, and rejects their commits.
Source: the warning about deleting orphan files on the page "Maintenance" of Apache Iceberg's manual. The repair is not from there.
"""

from bloompy import Bloom, channel, interface, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread


class Wire(Bloom):
    upload = channel("@to, writer, file: int")  # a writer stores a data file
    uploaded = channel("@to, file: int")  # the store has it
    commit = channel("@to, writer, file: int")  # the writer adds the file to the table
    answer = channel("@to, file: int, accepted: bool")  # the catalog has added or rejected it
    old = channel("@to, file: int")  # the store has had this file for longer than the retention time
    delete = channel("@to, file: int")  # the catalog does not reference it


class Writer(Wire):
    write = interface.input("file: int")  # the application appends a file to the table
    beat = periodic(0.2)
    writing = table("file: int", durable=True)  # the catalog has not answered for this file
    stored = table("file: int", durable=True)  # the upload of this file has succeeded

    @rule
    def append(self):
        self.writing <+ self.write
        self.upload <~ (("store", self.me, w.file) for _ in self.beat for w in self.writing if w.file not in self.stored)
        self.stored <= (u.file for u in self.uploaded)
        self.commit <~ (("catalog", self.me, w.file) for _ in self.beat for w in self.writing if w.file in self.stored)
        self.writing <- (a.file for a in self.answer)


class Store(Wire):
    retention_s = param(2.5)
    sweep = periodic(0.5)
    files = table("file: int", durable=True)  # a file in the store
    created = table("file: int -> at: float", durable=True)  # when a writer first uploaded it

    @rule
    def keep(self):
        self.files <= (u.file for u in self.upload)
        self.created <+ ((u.file, self.now) for u in self.upload if u.file not in self.created)
        self.uploaded <~ ((u.writer, u.file) for u in self.upload)
        self.old <~ (("catalog", f.file) for _ in self.sweep for f in self.files if self.now - self.created[f.file].at > self.retention_s)
        self.files <- (d.file for d in self.delete)


class Buggy(Wire):
    referenced = table("file: int", durable=True)  # this file is part of the table
    orphan = scratch("file: int")  # the catalog deletes this file

    @rule
    def collect(self):
        self.orphan <= (o.file for o in self.old if o.file not in self.referenced)
        self.delete <~ (("store", o.file) for o in self.orphan)
        self.answer <~ ((c.writer, c.file, c.file in self.referenced) for c in self.commit)

    @rule
    def admit(self):
        self.referenced <= (c.file for c in self.commit)


class Repaired(Buggy):
    condemned = table("file: int", durable=True)  # the store may have deleted this file

    @rule
    def admit(self):
        self.condemned <+ self.orphan
        self.referenced <= (c.file for c in self.commit if c.file not in self.condemned)


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = "bloompy1:eNqLNjIwM9eJjlYqSCwqySzJzM9T0ok2iAViPQMdEyCOVio3VALylZITSxJz8tOB7LTEnOLUWCAAACi-EpA"


def scenario(sim, program):
    catalog, store = sim.add(program, "catalog"), sim.add(Store, "store")
    writers = [sim.add(Writer, name) for name in ("w1", "w2")]

    def missing_files():
        if not (catalog.up and store.up):
            return []
        return [row.file for row in catalog.referenced if row.file not in store.files]

    sim.always(missing_files, name="each file of the table exists")
    for number in spread(sim, 14, 9):
        writer = sim.choose(writers)
        if writer.up:
            writer.write.insert(number)
    sim.run(for_s=1)
