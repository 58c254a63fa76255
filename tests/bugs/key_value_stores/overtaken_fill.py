"""After a cache miss, a web server reads the database and fills the cache. The cache takes the value although it was invalidated meanwhile.

Needs: a fill is late, or its web server pauses, while another one writes the same key. The invalidation overtakes the fill.
The repair is a lease: each miss gets a token, an invalidation revokes it, and a fill needs it.
Source: the stale sets of "Scaling Memcache at Facebook" (NSDI 2013), as notes on MIT's course 6.824 describe them
(https://wiki.ainzzorl.lol/courses/mit-6.824-distributed-systems/cache-consistency-memcached-at-facebook).
"""

from bloompy import Bloom, agg, channel, interface, invariant, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread


class Wire(Bloom):
    get = channel("@to, web, key")  # a web server asks the cache for a key
    hit = channel("@to, key, version: int")  # the cache has this version
    miss = channel("@to, key, token: int")  # the cache lacks the key
    select = channel("@to, web, key, token: int")  # a web server asks the database for a key
    selected = channel("@to, key, version: int, token: int")  # the database has this version
    fill = channel("@to, key, version: int, token: int")  # a web server offers this version to the cache
    update = channel("@to, key")  # a web server writes the next version of a key
    invalidate = channel("@to, key, version: int")  # the database has written this version, so the cache must drop the key
    invalidated = channel("@to, key, version: int")  # the cache has dropped it


class Web(Wire):
    read = interface.input("key")  # a user reads a key
    write = interface.input("key")  # a user changes a key
    page = interface.output("key, version: int")  # a user sees this version

    @rule
    def serve(self):
        self.get <~ (("cache", self.me, r.key) for r in self.read)
        self.select <~ (("db", self.me, m.key, m.token) for m in self.miss)
        self.fill <~ (("cache", s.key, s.version, s.token) for s in self.selected)
        self.page <= ((h.key, h.version) for h in self.hit)
        self.page <= ((s.key, s.version) for s in self.selected)
        self.update <~ (("db", w.key) for w in self.write)


class Database(Wire):
    beat = periodic(0.2)
    data = table("key -> version: int", default=0, durable=True)  # the newest version of a key
    unconfirmed = table("key, version: int", durable=True)  # the cache has not confirmed this invalidation

    @rule
    def serve(self):
        written = ((u.key, self.data[u.key].version + 1) for u in self.update)
        self.selected <~ ((s.web, s.key, self.data[s.key].version, s.token) for s in self.select)
        self.data <+- written
        self.unconfirmed <+ written
        self.invalidate <~ (("cache", key, version) for key, version in written)
        self.invalidate <~ (("cache", u.key, u.version) for _ in self.beat for u in self.unconfirmed)
        self.unconfirmed <- ((i.key, i.version) for i in self.invalidated)


class Buggy(Wire):
    cached = table("key -> version: int")  # the cache serves this version
    lease = table("key -> token: int")  # the token of the last miss, until an invalidation revokes it
    issued = table("-> token: int", default=0, durable=True)  # the last token, so that a restart repeats none
    announced = table("key, version: int")  # the cache has confirmed this invalidation; only for the invariant
    admitted = scratch("key, version: int")  # a fill that the cache takes

    @rule
    def serve(self):
        missed = (g for g in self.get if g.key not in self.cached)
        self.hit <~ ((g.web, c.key, c.version) for g in self.get for c in self.cached(key=g.key))
        self.miss <~ ((m.web, m.key, self.issued.token + 1) for m in missed)
        self.lease <+- ((m.key, self.issued.token + 1) for m in missed)
        self.issued <+- (self.issued.token + 1 for _ in missed)
        self.cached <+- ((a.key, agg.max(a.version)) for a in self.admitted if not self.invalidate(key=a.key))

    @rule
    def drop(self):
        self.cached <- (c for i in self.invalidate for c in self.cached(key=i.key))
        self.lease <- (l for i in self.invalidate for l in self.lease(key=i.key))
        self.announced <+ ((i.key, i.version) for i in self.invalidate)
        self.invalidated <~ (("db", i.key, i.version) for i in self.invalidate)

    @rule
    def admit(self):
        self.admitted <= ((f.key, f.version) for f in self.fill if f.key not in self.cached)

    @invariant
    def nothing_invalidated_is_cached(self):
        (c for c in self.cached for a in self.announced(key=c.key) if c.version < a.version)


class Repaired(Buggy):
    @rule
    def admit(self):
        self.admitted <= ((f.key, f.version) for f in self.fill if f.key not in self.cached and self.lease(key=f.key, token=f.token))


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = "bloompy1:eNqLNjTQiY5WSilKLFfSiTY0i9UxjNVB8C2g_JzMvGwgX6k8NclISUcpOTE5I1UJKKdngKTayAhVtxGaacYGqHwTsOmxsQCxSiVU"


def scenario(sim, program):
    sim.add(Database, "db")
    sim.add(program, "cache")
    webs = [sim.add(Web, name) for name in ("web1", "web2")]
    for _ in spread(sim, 30, 8):
        web, key, writes = sim.choose(webs), sim.choose("xy"), sim.chance(0.4)
        if web.up:
            (web.write if writes else web.read).insert(key)
    sim.run(for_s=1)
