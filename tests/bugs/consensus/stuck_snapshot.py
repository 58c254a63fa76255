"""A leader sends a snapshot in chunks, and never goes back to an earlier chunk. A follower that restarts has lost the chunks that it had.

Needs: the follower is out until the leader has compacted the entries that it lacks. Then it crashes in the middle of the transfer.
The repair: the leader continues with the chunk that the follower asks for, even if that is an earlier one.
Source: LogCabin issue 174, https://github.com/logcabin/logcabin/issues/174
"""

from bloompy import Bloom, agg, channel, interface, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread

CHUNK_ITEMS = 3


def chunk_of(log, size, no):
    """Return a chunk of the snapshot of the first `size` items, as pairs (index, item)."""
    return tuple(enumerate(log[:size]))[no * CHUNK_ITEMS : (no + 1) * CHUNK_ITEMS]


class Wire(Bloom):
    status = channel("@to, sender, size: int")  # a follower has so many items
    entries = channel("@to, items: tuple")  # the pairs (index, item) that it lacks
    chunk = channel("@to, size: int, no: int, items: tuple")  # a part of the snapshot of `size` items
    expects = channel("@to, sender, size: int, no: int")  # the follower needs this chunk next
    beat = periodic(0.2)


class Follower(Wire):
    log = table("index: int -> item: int", durable=True)  # an item that the follower has applied
    partial = table("size: int, no: int -> items: tuple")  # a chunk of a snapshot that is not complete

    @rule
    def follow(self):
        self.status <~ (("leader", self.me, len(self.log)) for _ in self.beat)
        self.log <+ ((index, item) for e in self.entries for index, item in e.items)

    @rule
    def install(self):
        fitting = (c for c in self.chunk if c.no == len(self.partial(size=c.size)))
        self.partial <+ ((c.size, c.no, c.items) for c in fitting)
        self.expects <~ (("leader", self.me, c.size, c.no + 1) for c in fitting)
        self.expects <~ (("leader", self.me, c.size, len(self.partial(size=c.size))) for c in self.chunk if c not in fitting)
        complete = (p for p in self.partial if len(self.partial(size=p.size)) * CHUNK_ITEMS >= p.size)
        self.log <+ ((index, item) for p in complete for index, item in p.items)
        self.partial <- complete


class Buggy(Wire):
    kept_entries = param(4)  # the leader can send older items only in a snapshot
    put = interface.input("item: int")  # a client writes an item
    state = table("-> log: tuple", default=(), durable=True)  # all items, in order
    transfer = table("follower -> size: int, no: int")  # the snapshot that a follower is getting, and its next chunk
    finished = scratch("follower")  # this follower has installed its snapshot
    moved = scratch("follower, no: int")  # the transfer continues with this chunk

    @rule
    def replicate(self):
        log = self.state.log
        self.state <+- ((log + tuple(sorted(p.item for p in self.put)),) for _ in self.put)
        behind = (s for s in self.status if s.size < len(log) and s.sender not in self.transfer)
        self.entries <~ ((s.sender, tuple(enumerate(log))[s.size :]) for s in behind if len(log) - s.size <= self.kept_entries)
        self.transfer <+ ((s.sender, len(log), 0) for s in behind if len(log) - s.size > self.kept_entries)

    @rule
    def send_snapshot(self):
        self.chunk <~ ((t.follower, t.size, t.no, chunk_of(self.state.log, t.size, t.no)) for _ in self.beat for t in self.transfer)
        self.finished <= (t.follower for s in self.status for t in self.transfer(follower=s.sender) if s.size >= t.size)
        self.transfer <- (t for t in self.transfer if t.follower in self.finished)
        self.transfer <+- ((t.follower, t.size, agg.max(m.no)) for m in self.moved for t in self.transfer(follower=m.follower)
                           if t.follower not in self.finished)

    @rule
    def move(self):
        self.moved <= ((e.sender, e.no) for e in self.expects for t in self.transfer(follower=e.sender, size=e.size) if e.no > t.no)


class Repaired(Buggy):
    @rule
    def move(self):
        self.moved <= ((e.sender, e.no) for e in self.expects if self.transfer(follower=e.sender, size=e.size))


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix(crashes=2)
WITNESS = "bloompy1:eNqLNtCJjlZKLkoszlDSiVZKVNJRKslMzlbSMYzViTbSM9CBysUCudiUmQLFDfQMEcpiYwHnLhgC"


def scenario(sim, program):
    leader = sim.add(program, "leader")
    followers = [sim.add(Follower, name) for name in "ab"]
    for number in spread(sim, 24, 6):
        if leader.up:
            leader.put.insert(number)

    def caught_up():
        return all(len(follower.log) == sum(len(row.log) for row in leader.state) for follower in followers)

    sim.must(caught_up, within_s=20, name="the followers have all items")
