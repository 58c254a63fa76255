"""A master recovers the log files of a region server that it takes for dead, but the server can still begin a new file (HBase).

A write to a recovered file fails, and stops the server. A write to the new file succeeds, and the next owner of the region never sees it.

Needs: the master does not hear a server that is alive. After the recovery, the server rolls its log before it writes again.
Then it takes a write before it learns that it was replaced.
The repair fences the whole log directory, so that the roll fails too.
Source: a report on the developers' list of HBase, https://www.mail-archive.com/dev@hbase.apache.org/msg75263.html
"""

from bloompy import Bloom, agg, bootstrap, channel, interface, invariant, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread


def owner_of(epoch):
    return "ab"[epoch % 2]


class Wire(Bloom):
    alive = channel("@to, sender, epoch: int")  # the heartbeat of a region server
    assign = channel("@to, epoch: int, edits: tuple")  # a new epoch begins with these edits
    recover = channel("@to, epoch: int")  # the master asks to close and read the files of all earlier epochs
    recovered = channel("@to, epoch: int, edits: tuple")  # the edits in those files
    create = channel("@to, epoch: int, file: int")  # a server begins a file in the log directory of its epoch
    created = channel("@to, epoch: int, file: int")  # the file exists
    append = channel("@to, epoch: int, file: int, edit")  # a server writes an edit to a file
    appended = channel("@to, epoch: int, edit, stored: bool")  # whether the write succeeded
    region = table("-> epoch: int, edits: tuple", default=(0, ()), durable=True)  # the newest assignment that this node knows


class Master(Wire):
    session_s = param(0.6)
    wanted = table("-> epoch: int", default=0, durable=True)  # the epoch that begins when the recovery is done
    heard = table("server -> at: float")  # the last heartbeat of the server

    @bootstrap
    def start(self):
        self.heard <+ ((name, self.now) for name in "ab")

    @rule
    def replace_dead_servers(self):
        epoch = self.region.epoch
        self.heard <+- ((a.sender, self.now) for a in self.alive)
        self.wanted <+- (epoch + 1 for a in self.alive if not self.alive(sender=owner_of(epoch))
                         and self.now - self.heard[owner_of(epoch)].at > self.session_s)
        self.recover <~ (("files", self.wanted.epoch) for _ in self.alive if self.wanted.epoch > epoch)
        self.region <+- ((r.epoch, agg.max(r.edits)) for r in self.recovered if r.epoch > epoch)
        self.assign <~ ((a.sender, epoch, self.region.edits) for a in self.alive if a.epoch < epoch)


class RegionServer(Wire):
    put = interface.input("edit")  # a client writes to the region
    beat = periodic(0.2)
    roll = periodic(0.9)  # the server begins a new log file
    files = table("epoch: int, file: int", durable=True)  # a file that this server has created; it writes to the last one
    aborted = table("epoch: int", durable=True)  # a write failed in this epoch
    acked = table("epoch: int, edit", durable=True)  # the server told the client that the edit is durable
    serving = scratch("epoch: int")  # this server takes itself for the owner of the region

    @rule
    def serve(self):
        epoch = self.region.epoch
        last = max((f.file for f in self.files if f.epoch == self.region.epoch), default=-1)
        self.alive <~ (("master", self.me, epoch) for _ in self.beat)
        self.region <+- ((a.epoch, a.edits) for a in self.assign if a.epoch > epoch and not any(b.epoch > a.epoch for b in self.assign))
        self.serving <= (epoch for name in "ab" if name == self.me and name == owner_of(epoch) and epoch not in self.aborted)
        self.create <~ (("files", epoch, last + 1) for _ in self.serving if self.roll or (self.beat and last < 0))
        self.files <+ ((c.epoch, c.file) for c in self.created)
        self.append <~ (("files", epoch, last, p.edit) for p in self.put if self.serving and last >= 0)
        self.acked <+ ((a.epoch, a.edit) for a in self.appended if a.stored)
        self.aborted <+ (a.epoch for a in self.appended if not a.stored)

    @invariant(scope="cluster")
    def a_later_owner_has_all_acknowledged_edits(self):
        ((a.edit, r.epoch) for a in self.acked for r in self.region if r.epoch > a.epoch and a.edit not in r.edits)


class Buggy(Wire):
    """The file system."""

    existing = table("epoch: int, file: int", durable=True)  # a log file
    closed = table("epoch: int, file: int", durable=True)  # the master has recovered the file, so writes to it fail
    stored = table("epoch: int, edit", durable=True)  # an edit in a file of this epoch
    allowed = scratch("epoch: int, file: int")  # a create that succeeds in this tick

    @rule
    def allow(self):
        self.allowed <= ((c.epoch, c.file) for c in self.create)

    @rule
    def keep_files(self):
        self.existing <= self.allowed
        self.created <~ ((owner_of(a.epoch), a.epoch, a.file) for a in self.allowed)
        self.closed <= (e for r in self.recover for e in self.existing if e.epoch < r.epoch)
        self.stored <= ((a.epoch, a.edit) for a in self.append if (a.epoch, a.file) not in self.closed)
        self.appended <~ ((owner_of(a.epoch), a.epoch, a.edit, (a.epoch, a.file) not in self.closed) for a in self.append)
        self.recovered <~ (("master", r.epoch, tuple(sorted(s.edit for s in self.stored))) for r in self.recover)


class Repaired(Buggy):
    fenced = table("epoch: int", durable=True)  # the directory of this epoch takes no new files

    @rule
    def allow(self):
        self.fenced <= (r.epoch - 1 for r in self.recover)
        self.allowed <= ((c.epoch, c.file) for c in self.create if c.epoch not in self.fenced)


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = "bloompy1:eNpNzN0KwyAMBeB3yXWQ-Dfrs0guHGtB1nVDhb1-UxgjXvnl5KR4cguWAp_aZ5vtfQAWYizOBJJnMRjn5JuxQAWEO0gIW9vXIXrVMdcuo63uY-UrevT6lRuWMcfLezue8Cv_18lQtJGsKjhGp-3FioExacttr9dvYlJOjCErL4w2KkuWtK2UEzOfPexNOQ"


def scenario(sim, program):
    sim.add(program, "files")
    sim.add(Master, "master")
    servers = [sim.add(RegionServer, name) for name in "ab"]
    for number in spread(sim, 16, 8):
        for server in servers:  # Each write goes to both servers. Only an owner takes it.
            if server.up:
                server.put.insert(f"{server.address}{number}")
    sim.run(for_s=1)
