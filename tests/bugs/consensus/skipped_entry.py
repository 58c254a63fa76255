"""A member stores how many log entries it has applied before it stores the changes of the last one.

Needs: a member crashes in the 10 ms between the fsync of the count and that of the changes. After its restart it skips the entry.
The repair stores the count and the changes in one transaction.
Source: etcd's postmortem of the data inconsistency in v3.5 (Documentation/postmortems/v3.5-data-inconsistency.md in etcd-io/etcd).
"""

from bloompy import Bloom, channel, expired, interface, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread

LEADER = "a"


class Repaired(Bloom):
    deposit = interface.input("no: int -> account, amount: int")  # a client's request to the leader
    fetch = channel("@to, follower, size: int")  # a follower has so many entries, and asks for the others
    entry = channel("@to, position: int, account, amount: int")  # one entry of the leader's log
    beat = periodic(0.2)
    log = table("position: int -> account, amount: int", durable=True)  # a committed entry
    applied = table("-> size: int", default=0, durable=True)  # so many entries are in the balances
    balance = table("account -> amount: int", default=0, durable=True)  # the sum of the deposits to an account
    busy = table("position: int", ttl_s=0.01)  # the database is applying this entry, which takes 10 ms
    executed = expired(busy)  # the database finishes this entry now
    due = scratch("position: int")  # this entry goes to the database now

    @rule
    def replicate(self):
        self.log <+ ((len(self.log) + len([o for o in self.deposit if o.no < d.no]), d.account, d.amount) for d in self.deposit)
        self.fetch <~ ((LEADER, self.me, len(self.log)) for _ in self.beat if self.me != LEADER)
        self.entry <~ ((f.follower, l.position, l.account, l.amount) for f in self.fetch for l in self.log if l.position >= f.size)
        self.log <= ((e.position, e.account, e.amount) for e in self.entry)

    @rule
    def apply(self):
        self.due <= (l.position for l in self.log if l.position == self.applied.size and not self.busy and not self.executed)
        self.busy <+ self.due
        self.balance <+- ((l.account, self.balance[l.account].amount + l.amount)
                          for e in self.executed for l in self.log(position=e.position))

    @rule
    def count_entries(self):
        self.applied <+- (e.position + 1 for e in self.executed)


class Buggy(Repaired):
    @rule
    def count_entries(self):
        self.applied <+- (d.position + 1 for d in self.due)


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = "bloompy1:eNqLNtCJjlZKLkoszlDSiVZKUtJRSkwrSS2KL67MS1bSMYzViTbQM9WBqogFAgCClw9X"


def scenario(sim, program):
    members = [sim.add(program, name) for name in "abc"]
    leader = sim[LEADER]
    for number in spread(sim, 10, 8):
        account = sim.choose("xy")
        if leader.up:
            leader.deposit.insert((number, account, number + 1))

    def all_have_the_balances_of_the_log():
        expected = {}
        for entry in leader.log:
            expected[entry.account] = expected.get(entry.account, 0) + entry.amount
        return all({row.account: row.amount for row in member.balance} == expected for member in members)

    sim.must(all_have_the_balances_of_the_log, within_s=12)
