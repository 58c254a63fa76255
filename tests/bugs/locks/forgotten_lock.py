"""A client holds a lock when two of three servers have granted it. A server keeps its grant in memory, and grants again after a restart.

Needs: a client gets only two grants, one of these servers restarts while it holds the lock, and the other client asks at that time.
The repair is a delayed restart: a server grants nothing until all grants from before its start have expired.
Source: "Distributed Locks with Redis" in the manual of Redis, the section on performance, crash recovery and fsync.
"""

from bloompy import Bloom, bootstrap, channel, interface, invariant, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread

SERVERS = ("s1", "s2", "s3")


class Wire(Bloom):
    __batch__ = "all"

    lifetime_s = param(1.0)
    acquire = channel("@to, client, attempt: float")  # a client asks for the lock; an attempt is named by the time when it began
    granted = channel("@to, server, attempt: float")  # this server has granted it
    release = channel("@to, client, attempt: float")  # the client is done, or gives the attempt up


class Client(Wire):
    work_s = param(0.5)
    job = interface.input("no: int")  # a job that needs the lock
    beat = periodic(0.2)
    todo = table("no: int")  # this job waits for the lock
    trying = table("attempt: float")  # the attempt that waits for grants
    grant = table("attempt: float, server")  # this server has granted that attempt
    held = table("attempt: float -> since: float, until: float")  # the client works under the lock between these times
    won = scratch("attempt: float")  # the attempt has a majority, and has not expired
    ended = scratch("attempt: float")  # the client releases this attempt now

    @rule
    def lock(self):
        begins = (self.now for _ in self.beat if self.todo and not self.trying and not self.held)
        self.todo <+ self.job
        self.trying <+ begins
        self.acquire <~ ((to, self.me, self.now) for _ in begins for to in SERVERS)
        self.grant <= ((g.attempt, g.server) for g in self.granted)
        self.won <= (t for t in self.trying if len(self.grant(attempt=t.attempt)) >= 2 and self.now < t.attempt + self.lifetime_s)
        self.held <+ ((w.attempt, self.now, min(self.now + self.work_s, w.attempt + self.lifetime_s)) for w in self.won)
        self.todo <- (t for _ in self.won for t in self.todo if t.no == min(o.no for o in self.todo))
        self.trying <- self.won

    @rule
    def unlock(self):
        self.ended <= (t for _ in self.beat for t in self.trying if not self.won)
        self.ended <= (h.attempt for _ in self.beat for h in self.held if self.now >= h.until)
        self.release <~ ((to, self.me, e.attempt) for e in self.ended for to in SERVERS)
        self.trying <- self.ended
        self.held <- (e.attempt for e in self.ended)

    @invariant(scope="cluster")
    def one_client_holds_the_lock(self):
        ((x.at_node, y.at_node) for x in self.held for y in self.held if x.at_node != y.at_node and x.since <= y.since < x.until)


class Buggy(Wire):
    owner = table("-> client, attempt: float, until: float", default=("", 0.0, 0.0))  # the server grants nothing else before `until`

    @rule
    def serve(self):
        winner = (a for a in self.acquire if self.now >= self.owner.until
                  and not any((o.attempt, o.client) > (a.attempt, a.client) for o in self.acquire))
        self.owner <+- ((w.client, w.attempt, self.now + self.lifetime_s) for w in winner)
        self.granted <~ ((w.client, self.me, w.attempt) for w in winner)
        self.owner <- (o for r in self.release for o in self.owner if o.client == r.client and o.attempt == r.attempt)


class Repaired(Buggy):
    @bootstrap
    def wait_for_old_grants(self):
        self.owner <= ("", 0.0, self.now + self.lifetime_s)


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix(crashes=2)
WITNESS = "bloompy1:eNpdj8EOwyAMQ_8l5wgFKIV-S5QD6jat2rRNBWm_33TaIe2NZxuMmZAZPnXtS1_eL0AmQY6uYHIRGVoEZZg9IDSv51t9tqvs2mWtX817wTAaDoLeYFQshpPgYOPjMZ4Fi-VytCfFZMvVzGSFU73X_iFbQa_n4bdpre0O-8ag4_oyPwCDFjA5Svi3D0tPf_X67kQisgHJkVvr"


def scenario(sim, program):
    for name in SERVERS:
        sim.add(program, name)
    clients = [sim.add(Client, name) for name in ("c1", "c2")]
    for number in spread(sim, 12, 8):
        client = sim.choose(clients)
        if client.up:
            client.job.insert(number)
    sim.run(for_s=1)
