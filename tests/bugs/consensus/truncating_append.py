"""A Raft follower deletes all entries after the previous index of an append, also those that agree with the leader's log.

The leader stays the same here, so no entries conflict. In the report, a crash between deleting and appending lost the entries. Here both
are one transaction, and an older append that arrives late loses them.

Needs: an append or its copy arrives after a later one that the follower has acknowledged. The other follower lacks that entry too.
The repair keeps the entries that agree.
Source: openraft, "when append-entries, deleting entries after prev-log-id causes committed entry to be lost",
https://github.com/datafuselabs/openraft/commit/9540c904da4ae005baec01868e01016f3bc76810.
"""

from bloompy import Bloom, agg, channel, interface, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread

FOLLOWERS = ("b", "c")


class Wire(Bloom):
    append = channel("@to, previous: int, entries: tuple")  # the leader's entries after this index; a heartbeat may have none
    appended = channel("@to, follower, size: int")  # the follower's log has so many entries
    state = table("-> log: tuple", default=(), durable=True)  # the node's log


class Leader(Wire):
    propose = interface.input("item: int")  # a client's command
    beat = periodic(0.2)
    progress = table("follower -> size: int", default=0)  # the size of its log that the follower reported last
    commit = table("-> size: int", default=0, durable=True)  # so many entries are committed
    latest = scratch("log: tuple")  # the log with the commands of this tick, if the leader sends appends in it

    @rule
    def replicate(self):
        self.latest <= ((self.state.log + tuple(sorted(p.item for p in self.propose)),) for _ in self.propose)
        self.latest <= ((self.state.log,) for _ in self.beat if not self.propose)
        self.state <+- (l for l in self.latest if self.propose)
        self.append <~ ((to, self.progress[to].size, l.log[self.progress[to].size:]) for l in self.latest for to in FOLLOWERS)
        self.progress <+- ((a.follower, agg.max(a.size)) for a in self.appended)
        self.commit <+- (agg.max(a.size) for a in self.appended if a.size > self.commit.size)  # with the leader, one follower is a majority


class Buggy(Wire):
    offered = scratch("log: tuple")  # the log up to the end of an append that fits
    longest = scratch("log: tuple")  # the longest of those
    stored = scratch("log: tuple")  # the log that replaces the follower's log in this tick

    @rule
    def follow(self):
        self.offered <= ((self.state.log[:a.previous] + a.entries,) for a in self.append if a.previous <= len(self.state.log))
        self.longest <= (o for o in self.offered if not any(len(p.log) > len(o.log) for p in self.offered))
        self.state <+- self.stored
        self.appended <~ (("a", self.me, len(s.log)) for s in self.stored)
        self.appended <~ (("a", self.me, len(self.state.log)) for _ in self.append if not self.stored)

    @rule
    def store(self):
        self.stored <= (l for l in self.longest if l.log != self.state.log)


class Repaired(Buggy):
    @rule
    def store(self):
        self.stored <= (l for l in self.longest if len(l.log) > len(self.state.log))


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = (
    "bloompy1:eNpNzM0Kg0AMBOB3yXlYdtef6rOEOaTVgiCtWEF8e6OHsofAfMkQjVCVxdZt2qbvR6CRPqFCDhkqL3GKCeTp6W3zb-S1GVbbvZyI3BbOxKMuXBG"
    "pK-y3dHOc7ZD_Z_REDKkpmp7rluQJiX0tQg"
)


def scenario(sim, program):
    leader = sim.add(Leader, "a")
    followers = [sim.add(program, name) for name in FOLLOWERS]

    @sim.always
    def a_majority_has_the_committed_entries():
        if len(sim.up) < len(sim.nodes):
            return True
        longest = max((len(state.log) for follower in followers for state in follower.state), default=0)
        return all(commit.size <= longest for commit in leader.commit)

    for number in spread(sim, 16, 7):
        if leader.up:
            leader.propose.insert(number)
    sim.run(for_s=1)
