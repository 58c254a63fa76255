"""A web server fills a look-aside cache after a miss. The cache takes the value even if the key was invalidated in the meantime.

Needs: the value is held up between the database and the cache, by a delay or a pause of the web server, while the key is written.
The repair: a miss hands out a lease, an invalidation revokes it, and a fill needs it.
Source: the leases of "Scaling Memcache at Facebook" (NSDI 2013), as described in
https://wiki.ainzzorl.lol/courses/mit-6.824-distributed-systems/cache-consistency-memcached-at-facebook
"""

from bloompy import Bloom, agg, channel, interface, invariant, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread


class Wire(Bloom):
    get = channel("@to, key")  # the web server asks the cache
    hit = channel("@to, key, version: int")  # the cache has the key
    miss = channel("@to, key, token: float")  # it does not; the token names this miss
    query = channel("@to, key, token: float")  # the web server asks the database
    result = channel("@to, key, token: float, version: int")  # the database answers
    fill = channel("@to, key, token: float, version: int")  # the web server passes the answer on to the cache
    invalidate = channel("@to, key, version: int")  # the database has written this version
    invalidated = channel("@to, key, version: int")  # the cache has dropped the key


class Database(Wire):
    put = interface.input("key, version: int")  # a client writes a key
    retry = periodic(0.2)
    data = table("key -> version: int", default=-1, durable=True)  # the newest version of a key
    outbox = table("key, version: int", durable=True)  # the cache has not confirmed this invalidation

    @rule
    def serve(self):
        self.data <+- ((p.key, agg.max(p.version)) for p in self.put)
        self.result <~ (("web", q.key, q.token, self.data[q.key].version) for q in self.query)

    @rule
    def send_invalidations(self):
        self.outbox <+ self.put
        self.invalidate <~ (("cache", p.key, p.version) for p in self.put)
        self.invalidate <~ (("cache", o.key, o.version) for _ in self.retry for o in self.outbox)
        self.outbox <- ((i.key, i.version) for i in self.invalidated)


class Web(Wire):
    read = interface.input("key")  # a client reads a key
    shown = interface.output("key, version: int")  # the client gets this version

    @rule
    def look_aside(self):
        self.get <~ (("cache", r.key) for r in self.read)
        self.query <~ (("database", m.key, m.token) for m in self.miss)
        self.fill <~ (("cache", r.key, r.token, r.version) for r in self.result)
        self.shown <= ((h.key, h.version) for h in self.hit)
        self.shown <= ((r.key, r.version) for r in self.result)


class Buggy(Wire):
    entry = table("key -> version: int")  # the cached version of a key
    confirmed = table("key, version: int")  # the cache has confirmed this invalidation; only for the invariant
    taken = scratch("key, version: int")  # the cache accepts this fill

    @rule
    def serve(self):
        self.hit <~ (("web", e.key, e.version) for g in self.get for e in self.entry(key=g.key))
        self.miss <~ (("web", g.key, self.now) for g in self.get if g.key not in self.entry)
        self.entry <+- ((t.key, agg.max(t.version)) for t in self.taken if not self.invalidate(key=t.key))
        self.entry <- (e for i in self.invalidate for e in self.entry(key=i.key))
        self.confirmed <+ ((i.key, i.version) for i in self.invalidate)
        self.invalidated <~ (("database", i.key, i.version) for i in self.invalidate)

    @rule
    def admit(self):
        self.taken <= ((f.key, f.version) for f in self.fill)

    @invariant
    def no_entry_outlives_its_invalidation(self):
        (e for e in self.entry for c in self.confirmed(key=e.key) if c.version > e.version)


class Repaired(Buggy):
    lease = table("key -> token: float")  # only the fill for this miss may set the key

    @rule
    def admit(self):
        self.lease <+- ((g.key, self.now) for g in self.get if g.key not in self.entry)
        self.lease <- (l for i in self.invalidate for l in self.lease(key=i.key))
        self.taken <= ((f.key, f.version) for f in self.fill if self.lease(key=f.key, token=f.token))


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = "bloompy1:eNqLNtOJjlZKKUosV9KJNjKL1TGM1QHyU3MSK5VAjMSSxKTE4lQlHaXy1CQlHSOgAj0DsBKoFkuYFgjf2ADEj40FAHssGX0"


def scenario(sim, program):
    database, web = sim.add(Database, "database"), sim.add(Web, "web")
    sim.add(program, "cache")
    for number in spread(sim, 32, 8):
        key, writes = sim.choose("xy"), sim.chance(0.4)
        if writes and database.up:
            database.put.insert((key, number))
        if not writes and web.up:
            web.read.insert(key)
    sim.run(for_s=1)
