"""A writer uploads a file and commits it to a catalog. After a timeout it deletes the file, although the commit may have succeeded.

Needs: the catalog gets a commit, but no answer reaches the writer for 1 s, and the writer can reach the storage at that time.
A one-way partition from the catalog does that, as does a pause of the catalog. The repair keeps the file if the outcome is unknown.
Source: Apache Iceberg, pull request 2328, "Stop removal of files when catalog state is uncertain"
(https://github.com/apache/iceberg/pull/2328).
"""

from bloompy import Bloom, channel, interface, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread


class Wire(Bloom):
    upload = channel("@to, file: int")  # the storage must keep this file
    uploaded = channel("@to, file: int")  # it has the file on disk
    erase = channel("@to, file: int")  # the storage must delete this file
    commit = channel("@to, file: int")  # the catalog must add this file to the table
    committed = channel("@to, file: int")  # it has added the file


class Storage(Wire):
    stored = table("file: int", durable=True)  # this file exists

    @rule
    def serve(self):
        self.stored <= (u.file for u in self.upload)
        self.uploaded <~ (("writer", u.file) for u in self.upload)
        self.stored <- (e.file for e in self.erase)


class Catalog(Wire):
    listed = table("file: int", durable=True)  # readers of the table will open this file

    @rule
    def serve(self):
        self.listed <= (c.file for c in self.commit)
        self.committed <~ (("writer", c.file) for c in self.commit)


class Repaired(Wire):
    timeout_s = param(1.0)
    write = interface.input("file: int")  # the application adds a file to the table
    beat = periodic(0.2)
    uploading = table("file: int -> since: float")  # the writer waits for the storage
    committing = table("file: int -> since: float")  # the writer waits for the catalog
    upload_overdue = scratch("file: int")  # the writer gives this upload up now
    commit_overdue = scratch("file: int")  # the writer gives this commit up now

    @rule
    def upload_files(self):
        self.uploading <+ ((w.file, self.now) for w in self.write)
        self.upload <~ (("storage", w.file) for w in self.write)
        self.upload_overdue <= (u.file for _ in self.beat for u in self.uploading
                                if self.now - u.since > self.timeout_s and not self.uploaded(file=u.file))
        self.upload <~ (("storage", u.file) for _ in self.beat for u in self.uploading if u.file not in self.upload_overdue)
        self.uploading <- (u.file for u in self.uploaded)
        self.uploading <- self.upload_overdue

    @rule
    def commit_files(self):
        ready = (u for u in self.uploaded if u.file in self.uploading)
        self.committing <+ ((r.file, self.now) for r in ready)
        self.commit <~ (("catalog", r.file) for r in ready)
        self.commit_overdue <= (c.file for _ in self.beat for c in self.committing
                                if self.now - c.since > self.timeout_s and not self.committed(file=c.file))
        self.commit <~ (("catalog", c.file) for _ in self.beat for c in self.committing if c.file not in self.commit_overdue)
        self.committing <- (c.file for c in self.committed)
        self.committing <- self.commit_overdue

    @rule
    def clean_up(self):
        self.erase <~ (("storage", u.file) for u in self.upload_overdue)


class Buggy(Repaired):
    @rule
    def clean_up(self):
        self.erase <~ (("storage", u.file) for u in self.upload_overdue)
        self.erase <~ (("storage", c.file) for c in self.commit_overdue)


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = "bloompy1:eNoNyEEKgDAMBdG7_HUoRfQ0oYsgoQSkkRjx-mZgNo87MeOWSEvzBeI-6nbQ1nZinJJy-UQhvrDUAOFJD5lamPHqqH4eZxcH"


def scenario(sim, program):
    writer, storage, catalog = sim.add(program, "writer"), sim.add(Storage, "storage"), sim.add(Catalog, "catalog")

    def every_listed_file_exists():
        return not (storage.up and catalog.up) or all(row.file in storage.stored for row in catalog.listed)

    sim.always(every_listed_file_exists)
    for number in spread(sim, 8, 8):
        if writer.up:
            writer.write.insert(number)
    sim.run(for_s=2)
