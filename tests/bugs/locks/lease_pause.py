"""Workers take a lease, read a counter and write it back. The store does not check whose lease is the newest.

Needs: a worker stands still between its read and its write for longer than the lease, and the other worker has a job meanwhile.
The repair is a fencing token.
"""

from bloompy import Bloom, agg, channel, interface, invariant, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread


class Wire(Bloom):
    alive = channel("@to, worker")
    acquire = channel("@to, worker")
    granted = channel("@to, token: int")
    release = channel("@to, token: int")
    read = channel("@to, worker, token: int")
    value = channel("@to, token: int, n: int")
    write = channel("@to, worker, token: int, n: int")
    written = channel("@to, token: int")


class Locks(Wire):
    lease_s = param(1.0)
    lease = table("-> token: int, until: float", default=(0, 0.0), durable=True)
    winner = scratch("worker")

    @rule
    def grant(self):
        self.winner <= (agg.min(a.worker) for a in self.acquire if self.now >= self.lease.until)
        self.granted <~ ((w.worker, self.lease.token + 1) for w in self.winner)
        self.lease <+- ((self.lease.token + 1, self.now + self.lease_s) for _ in self.winner)
        self.lease <+- ((r.token, 0.0) for r in self.release if r.token == self.lease.token and not self.winner)


class Worker(Wire):
    job = interface.input("no: int")
    beat = periodic(0.2)
    todo = table("no: int", durable=True)
    used = table("token: int", durable=True)

    @rule
    def work(self):
        self.todo <+ self.job
        self.alive <~ (("locks", self.me) for _ in self.beat)
        self.acquire <~ (("locks", self.me) for _ in self.beat if self.todo)
        self.read <~ (("store", self.me, g.token) for g in self.granted if g.token not in self.used)
        self.used <+ (g.token for g in self.granted)
        self.write <~ (("store", self.me, v.token, v.n + 1) for v in self.value)
        self.release <~ (("locks", w.token) for w in self.written)
        self.todo <- (t for _ in self.written for t in self.todo if t.no == min(o.no for o in self.todo))


class Buggy(Wire):
    applied = table("token: int -> n: int", durable=True)
    taken = scratch("worker, token: int, n: int")

    @rule
    def admit(self):
        self.taken <= ((w.worker, w.token, w.n) for w in self.write if w.token not in self.applied)

    @rule
    def serve(self):
        self.value <~ ((r.worker, r.token, len(self.applied)) for r in self.read if not self.taken)
        self.applied <+ ((t.token, agg.min(t.n)) for t in self.taken)
        self.written <~ ((t.worker, t.token) for t in self.taken)

    @invariant
    def no_update_is_lost(self):
        ((a.token, b.token) for a in self.applied for b in self.applied(n=a.n) if a.token < b.token)


class Repaired(Buggy):
    fence = table("-> token: int", default=0, durable=True)

    @rule
    def admit(self):
        self.fence <+- (agg.max(r.token) for r in self.read if r.token > self.fence.token)
        self.taken <= ((w.worker, w.token, w.n) for w in self.write if w.token not in self.applied and w.token >= self.fence.token)


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()


def scenario(sim, program):
    sim.add(Locks, "locks")
    sim.add(program, "store")
    workers = [sim.add(Worker, name) for name in ("w1", "w2")]
    for number in spread(sim, 8, 8):
        worker = sim.choose(workers)
        if worker.up:
            worker.job.insert(number)
    sim.run(for_s=1)
