"""A Raft follower cuts its log after the entries of each request, even if nothing conflicts. An old request removes committed entries.

Needs: a request or its duplicate arrives after a newer one, whose entry the leader committed without the other follower.
The repair cuts only at a conflict. This leader never changes, so there is none.
Source: Jon Gjengset, "Students' Guide to Raft" (https://thesquareplanet.com/blog/students-guide-to-raft/).
"""

from bloompy import Bloom, agg, channel, interface, invariant, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread

LEADER, FOLLOWERS = "a", ("b", "c")


class Repaired(Bloom):
    put = interface.input("item: int")  # a client's request to the leader
    append = channel("@to, start: int, items: tuple")  # the leader's log from this position on; empty in a heartbeat
    reply = channel("@to, follower, size: int")  # the follower has so many entries
    beat = periodic(0.2)
    log = table("position: int -> item: int", durable=True)  # an entry
    committed = table("-> size: int", default=0, durable=True)  # the leader has acknowledged so many entries to clients
    progress = table("follower -> size: int", default=0)  # the leader sends this follower the entries from here on
    grown = scratch("item: int")  # the leader appended this item in the last tick
    accepted = scratch("start: int, items: tuple")  # a request that leaves no gap in the follower's log

    @rule
    def lead(self):
        self.log <+ ((len(self.log) + len([o for o in self.put if o.item < p.item]), p.item) for p in self.put)
        self.grown <+ self.put
        self.append <~ ((to, self.progress[to].size, tuple(sorted(l.item for l in self.log if l.position >= self.progress[to].size)))
                        for to in FOLLOWERS if self.me == LEADER and (self.beat or self.grown))  # items grow with their positions
        self.progress <+- ((r.follower, agg.max(r.size)) for r in self.reply)
        self.committed <+- (agg.max(r.size) for r in self.reply if r.size > self.committed.size)

    @rule
    def follow(self):
        self.accepted <= ((a.start, a.items) for a in self.append if a.start == 0 or self.log(position=a.start - 1))
        self.log <= ((a.start + offset, item) for a in self.accepted for offset, item in enumerate(a.items))
        self.reply <~ ((LEADER, self.me, a.start + len(a.items)) for a in self.accepted)
        self.reply <~ ((LEADER, self.me, len(self.log)) for a in self.append if (a.start, a.items) not in self.accepted)

    @invariant(scope="cluster")
    def a_majority_has_what_is_committed(self):
        (c.size for c in self.committed if len([l for l in self.log if l.position == c.size - 1]) < 2)


class Buggy(Repaired):
    @rule
    def cut(self):
        self.log <- (l for l in self.log if self.accepted and all(l.position >= a.start + len(a.items) for a in self.accepted))


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = "bloompy1:eNqLNtCJjlZKKS3IyUxOLElV0olWSlTSUUpS0jGP1THQM4wFCqQU5RfAJJKVdCxidUqKSlNjY2MBH1ERhg"


def scenario(sim, program):
    leader = sim.add(program, LEADER)
    for name in FOLLOWERS:
        sim.add(program, name)
    for number in spread(sim, 12, 6):
        if leader.up:
            leader.put.insert(number)
    sim.run(for_s=1)
