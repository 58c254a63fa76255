"""A follower that lags fetches a snapshot in chunks. It continues an interrupted transfer, although the leader has a newer snapshot.

Needs: the follower is out until the leader has compacted its log. A second fault interrupts or slows the transfer until the next snapshot.
The repair discards the chunks of the older snapshot.
Source: smg, pull request 837, "prevent stale snapshot chunks from mixing across retries" (https://github.com/smg-project/smg/pull/837).
"""

from bloompy import Bloom, channel, interface, invariant, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread

OPENING = (100, 100, 100, 100)  # the first balance of each account; a chunk holds one balance


def transferred(balances, source, target, amount):
    """The balances after a transfer."""
    return tuple(balance - amount * (account == source) + amount * (account == target) for account, balance in enumerate(balances))


class Wire(Bloom):
    pull = channel("@to, size: int, part: int")  # the follower has applied so many entries, and has so many chunks
    entry = channel("@to, position: int, transfer: tuple")  # the next entry
    chunk = channel("@to, size: int, part: int, balance: int")  # the next chunk of the snapshot after `size` entries
    state = table("-> size: int, balances: tuple", default=(0, OPENING), durable=True)  # the balances after so many entries


class Leader(Wire):
    snapshot_every = param(4)
    trailing = param(2)  # so many entries from before the snapshot stay in the log
    request = interface.input("no: int -> transfer: tuple")  # a client moves money: source, target and amount
    waiting = table("no: int -> transfer: tuple")  # a request that is not in the log yet
    log = table("position: int -> transfer: tuple", durable=True)  # an entry that is not compacted yet
    snapshot = table("-> size: int, balances: tuple", default=(0, OPENING), durable=True)  # the newest snapshot

    @rule
    def write(self):
        first = (w for w in self.waiting if w.no == min(o.no for o in self.waiting))
        self.waiting <+ self.request
        self.waiting <- first
        self.log <+ ((self.state.size, f.transfer) for f in first)
        self.state <+- ((self.state.size + 1, transferred(self.state.balances, f.transfer[0], f.transfer[1], f.transfer[2])) for f in first)
        self.snapshot <+- (s for s in self.state if s.size >= self.snapshot.size + self.snapshot_every)
        self.log <- (l for l in self.log if l.position < self.snapshot.size - self.trailing)

    @rule
    def send(self):
        self.entry <~ (("follower", l.position, l.transfer) for p in self.pull for l in self.log(position=p.size))
        self.chunk <~ (("follower", s.size, p.part, s.balances[p.part]) for p in self.pull for s in self.snapshot
                       if p.size < s.size and p.size not in self.log)


class Buggy(Wire):
    beat = periodic(0.2)
    partial = table("-> size: int, balances: tuple", default=(0, ()), durable=True)  # the chunks so far, and the snapshot of the last one
    following = scratch("size: int, balance: int")  # the chunk that comes next
    longer = scratch("size: int, balances: tuple")  # the chunks after this tick

    @rule
    def catch_up(self):
        size = self.state.size
        parts = len(self.partial.balances)
        entries = (e for e in self.entry if e.position == size)
        chunks = (c for c in self.chunk if c.size > size and c.part == parts and not self.entry(position=size))
        self.state <+- ((size + 1, transferred(self.state.balances, e.transfer[0], e.transfer[1], e.transfer[2])) for e in entries)
        self.following <= ((c.size, c.balance) for c in chunks if not any(o.size > c.size for o in chunks))
        self.partial <+- (l for l in self.longer if len(l.balances) < len(OPENING))
        self.partial <+- ((0, ()) for l in self.longer if len(l.balances) == len(OPENING))
        self.state <+- (l for l in self.longer if len(l.balances) == len(OPENING))
        self.pull <~ (("leader", size, parts) for _ in self.beat)
        self.pull <~ (("leader", size + 1, parts) for _ in entries)
        self.pull <~ (("leader", size, len(l.balances)) for l in self.longer if len(l.balances) < len(OPENING))

    @rule
    def collect(self):
        self.longer <= ((f.size, self.partial.balances + (f.balance,)) for f in self.following)

    @invariant
    def no_money_appears_or_disappears(self):
        (s for s in self.state if sum(s.balances) != sum(OPENING))


class Repaired(Buggy):
    @rule
    def collect(self):
        self.longer <= ((f.size, self.partial.balances + (f.balance,) if f.size == self.partial.size or not self.partial.balances else ())
                        for f in self.following)


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix(crashes=2, partitions=2)
WITNESS = "bloompy1:eNpNzDEKgDAQRNG7bD2IibHwLMsWQSMGg5E14vXVYGE3fB7DDsy0ey2xxLwRuBWwafrBoWtaMM05pXwFpadTCn6qs-gZ5C2j-mOhvwOVOK4EU4-6AZ-pfFJ_Pdo6gRWRG_I2J2E"


def scenario(sim, program):
    leader, follower = sim.add(Leader, "leader"), sim.add(program, "follower")
    for number in spread(sim, 32, 8):
        source, target = sim.integer(0, 3), sim.integer(0, 3)
        if leader.up:
            leader.request.insert((number, (source, target, number + 1)))
    sim.must(lambda: set(follower.state) == set(leader.state), within_s=12, name="the follower catches up")
