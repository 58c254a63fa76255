"""A follower that is too far behind gets a snapshot, which only names the last message. It then fetches the messages one by one.

The follower stores the snapshot's index as applied, but keeps only in memory that the messages are still missing.

Needs: a follower is out until the leader has compacted its log, and then crashes while it catches up.
The repair: the follower stores the snapshot, and goes on with it after a restart.
Source: https://github.com/nats-io/nats-server/pull/6053 and https://github.com/nats-io/nats-server/pull/6459.
"""

from bloompy import Bloom, agg, channel, interface, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread


class Wire(Bloom):
    pull = channel("@to, follower, applied: int")  # the follower asks for the log after this index
    entries = channel("@to, after: int, last: int")  # the messages from after + 1 to last
    snapshot = channel("@to, last: int")  # the log is compacted; the stream has the messages from 1 to last
    fetch = channel("@to, follower, sequence: int")  # the follower asks for one message of the stream
    fetched = channel("@to, sequence: int")  # that message
    stream = table("sequence: int", durable=True)  # this node has the message


class Leader(Wire):
    log_entries = param(3)  # the log keeps only the latest entries; the stream keeps all messages
    publish = interface.input("number: int")  # a client adds a message

    @rule
    def lead(self):
        last = len(self.stream)
        self.stream <+ (last + 1 for _ in self.publish)
        self.entries <~ ((p.follower, p.applied, last) for p in self.pull if 0 < last - p.applied <= self.log_entries)
        self.snapshot <~ ((p.follower, last) for p in self.pull if last - p.applied > self.log_entries)
        self.fetched <~ ((f.follower, f.sequence) for f in self.fetch)


def follower(durable):
    class Follower(Wire):
        beat = periodic(0.2)
        applied = table("-> last: int", default=0, durable=True)  # the follower needs no log entry up to this one
        installed = table("last: int", durable=durable)  # the follower has taken this snapshot
        reached = scratch("last: int")  # entries or a snapshot of this tick end here
        missing = scratch("sequence: int")  # a snapshot names the message, and the follower does not have it

        @rule
        def follow(self):
            self.pull <~ (("leader", self.me, self.applied.last) for _ in self.beat)
            self.stream <= (sequence for e in self.entries for sequence in range(e.after + 1, e.last + 1))
            self.installed <= (s.last for s in self.snapshot)
            self.reached <= (e.last for e in self.entries)
            self.reached <= (s.last for s in self.snapshot)
            self.applied <+- (agg.max(r.last) for r in self.reached if r.last > self.applied.last)

        @rule
        def catch_up(self):
            self.missing <= (sequence for i in self.installed for sequence in range(1, i.last + 1) if sequence not in self.stream)
            self.fetch <~ (("leader", self.me, agg.min(m.sequence)) for _ in self.beat for m in self.missing)
            self.stream <= (f.sequence for f in self.fetched)

    return Follower


BUGGY, REPAIRED, FAULTS = follower(durable=False), follower(durable=True), Faults.mix(crashes=2)
WITNESS = "bloompy1:eNqLNjYwNteJjlYqSCwtTlXSiVZKUtIxiNWJNtAz0DHUM4gFMpWSixKLM6BySkmpaflFqfHFlXnJSjpGUJVQJbFAAACwvheq"


def scenario(sim, program):
    leader = sim.add(Leader, "leader")
    followers = [sim.add(program, name) for name in "ab"]
    for number in spread(sim, 24, 7):
        if leader.up:
            leader.publish.insert(number)

    def incomplete_followers():
        return [node.address for node in followers if len(node.stream) < len(leader.stream)]

    sim.must(incomplete_followers, within_s=25, name="every follower has the whole stream")
