"""An RPC server recognises a repeated call by its cache of replies, but drops each reply after a fixed time.

The time is twice as long as a client retries. Still, a copy of a call that arrives later runs a second time.

Needs: the server runs a call, and gets another copy of it more than 2 s later: a late duplicate, or a first attempt that a retry overtook.
The repair remembers the greatest number that the server has dropped for each client, and runs no call up to that number.
Source: RFC 1813, section 4.5, describes the cache and the harm of replayed calls. The expiry is a known kind of mistake; no single report.
"""

from bloompy import Bloom, agg, channel, interface, invariant, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread


class Wire(Bloom):
    request = channel("@to, client, number: int")  # a call that appends a record to the server's file
    reply = channel("@to, number: int")  # the server has run the call
    beat = periodic(0.2)


class Client(Wire):
    give_up_s = param(1.0)
    append = interface.input("number: int")  # the application makes a call; the numbers grow
    waiting = table("number: int -> since: float")  # a call without a reply

    @rule
    def retry(self):
        self.waiting <+ ((a.number, self.now) for a in self.append)
        self.request <~ (("server", self.me, a.number) for a in self.append)
        self.request <~ (("server", self.me, w.number) for _ in self.beat for w in self.waiting if self.now - w.since <= self.give_up_s)
        self.waiting <- (w for _ in self.beat for w in self.waiting if self.now - w.since > self.give_up_s)
        self.waiting <- (w for r in self.reply for w in self.waiting(number=r.number))


class Buggy(Wire):
    keep_s = param(2.0)
    cached = table("client, number: int -> at: float", durable=True)  # the server ran this call at this time
    record = table("client, number: int, at: float", durable=True)  # a record of the file, and when the call appended it
    admitted = scratch("client, number: int")  # a call that runs in this tick
    dropped = scratch("client, number: int")  # a reply that leaves the cache in this tick

    @rule
    def admit(self):
        self.admitted <= ((r.client, r.number) for r in self.request if (r.client, r.number) not in self.cached)

    @rule
    def serve(self):
        self.record <+ ((a.client, a.number, self.now) for a in self.admitted)
        self.cached <+ ((a.client, a.number, self.now) for a in self.admitted)
        self.reply <~ self.admitted
        self.reply <~ ((r.client, r.number) for r in self.request if (r.client, r.number) in self.cached)
        self.dropped <= ((c.client, c.number) for _ in self.beat for c in self.cached if self.now - c.at > self.keep_s)
        self.cached <- self.dropped

    @invariant
    def each_call_runs_at_most_once(self):
        ((x.client, x.number) for x in self.record for y in self.record(client=x.client, number=x.number) if x.at < y.at)


class Repaired(Buggy):
    forgotten = table("client -> number: int", default=-1, durable=True)  # the greatest number that has left the cache

    @rule
    def admit(self):
        self.forgotten <+- ((d.client, agg.max(d.number)) for d in self.dropped if d.number > self.forgotten[d.client].number)
        self.admitted <= ((r.client, r.number) for r in self.request
                          if (r.client, r.number) not in self.cached and r.number > self.forgotten[r.client].number)


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = "bloompy1:eNqLNtCJjlZKSc1JrFTSiVZKVNJRKk4tKkstUtIxjNUx0jONjY0FAMSECoY"


def scenario(sim, program):
    sim.add(program, "server")
    clients = [sim.add(Client, name) for name in "ab"]
    for number in spread(sim, 20, 9):
        client = sim.choose(clients)
        if client.up:
            client.append.insert(number)
    sim.run(for_s=2)
