"""A periodic commit of the database stores the index of the log entry that a member is still applying, without the entry's change.

After a crash, the member takes the entry as applied and never applies it.

Needs: a periodic commit falls into the time in which a member applies an entry, and the member crashes before it has finished.
The repair stores the index only together with the change.
Source: etcd, "v3.5 data inconsistency postmortem", Documentation/postmortems/v3.5-data-inconsistency.md in github.com/etcd-io/etcd.
"""

from bloompy import Bloom, channel, interface, periodic, rule, table
from bloompy.sim import Faults
from tests.bugs.workload import spread

LEADER = "a"


class Repaired(Bloom):
    put = interface.input("key: int")  # a client creates this key
    fetch = channel("@to, follower, applied: int")  # the follower wants the entries after this index
    entry = channel("@to, index: int, key: int")  # an entry of the leader's log
    beat = periodic(0.2)
    log = table("index: int -> key: int", durable=True)  # an entry of the write-ahead log; the first has the index 1
    applied = table("-> index: int", default=0, durable=True)  # the database reflects the log up to this index
    database = table("key: int", durable=True)  # this key exists
    applying = table("-> index: int, key: int")  # the member applies this entry, which takes until the next beat

    @rule
    def replicate(self):
        self.log <+ ((len(self.log) + len([q for q in self.put if q.key <= p.key]), p.key) for p in self.put)
        self.fetch <~ ((LEADER, self.me, self.applied.index) for _ in self.beat if self.me != LEADER)
        self.entry <~ ((f.follower, e.index, e.key) for f in self.fetch for e in self.log if e.index > f.applied)
        self.log <+ ((e.index, e.key) for e in self.entry)

    @rule
    def apply(self):
        self.applying <+ (e for e in self.log(index=self.applied.index + 1) if not self.applying)
        finished = (a for _ in self.beat for a in self.applying)
        self.applying <- finished
        self.database <+ (f.key for f in finished)
        self.applied <+- (f.index for f in finished)


class Buggy(Repaired):
    backend_commit = periodic(0.25)

    @rule
    def save_index(self):
        self.applied <+- (a.index for _ in self.backend_commit for a in self.applying)


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = (
    "bloompy1:eNpNzUEKgDAMBMC_5LxIa9X2LyVIrYonD60g_t4oIrll2F0SDWKkuaSTEC2jHRi_W4bvlB3DBmXJ7MNcUt3ENBEorcdSxnrtmeAlNY3D12C17Rm"
    "d_iW3d8oyDVY5vDnzDc1WM0M"
)


def scenario(sim, program):
    members = [sim.add(program, name) for name in "abc"]
    leader = sim[LEADER]
    for number in spread(sim, 8, 8):
        if leader.up:
            leader.put.insert(number)
    sim.run(for_s=0.5)

    def every_database_matches_the_log():
        keys = {entry.key for entry in leader.log}
        return all({row.key for row in member.database} == keys for member in members)

    sim.must(every_database_matches_the_log, within_s=15)
