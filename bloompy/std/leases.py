"""Leases: locks that expire, with fencing tokens.

A `LeaseServer` grants each resource to one `LeaseHolder` at a time. The holder stops using a lease before the server can grant the resource
to another node.

**Assumptions about clocks.** The rules compare only durations, each measured on one clock. So clocks may show different times, but they
must run at nearly the same speed. In one real second, every clock must advance by between (1 - drift) and (1 + drift) seconds.
Clocks must never be set forward or back.

A lease of `term_s` on the server's clock then lasts at least term_s / (1 + drift) in real time. A duration X on the holder's clock lasts at
most X / (1 - drift). So the holder can rely on the lease for term_s * (1 - drift) / (1 + drift) seconds on its own clock.
The holder counts this duration from the moment when it sent the request, which was before the grant.

Leases are from Gray and Cheriton, "Leases: An Efficient Fault-Tolerant Mechanism for Distributed File Cache Consistency" (SOSP 1989).
Tokens are from Kleppmann, "How to do distributed locking" (2016), and Burrows, "The Chubby lock service" (OSDI 2006), which calls them
sequencers.
"""

from math import inf

from bloompy import Bloom, agg, channel, interface, param, periodic, row, rule, scratch, table
from bloompy.language.declarations.hooks import hook
from bloompy.language.declarations.params import start_param
from bloompy.std.clock_floor import not_below_clock


class LeaseProtocol(Bloom):
    """The messages between holders and the server."""

    # A request for a new lease or a renewal. `sent` is the time of sending, on the holder's clock.
    request = channel("@server: str, holder: str, resource, sent: float")
    # The server grants a lease. It echoes `sent`, from which the holder measures the term.
    grant = channel("@holder: str, server: str, resource, sent: float -> token: int, term_s: float")
    # A holder gives a lease back before it expires.
    giveback = channel("@server: str, holder: str, resource, token: int")
    # The server acknowledges a `giveback`.
    returned = channel("@holder: str, server: str, resource, token: int")


class LeaseServer(LeaseProtocol):
    """A server that grants each resource to one holder at a time, for `term_s` on the server's clock.

    Params:
        term_s: how long a lease lasts unless it is renewed.

    A lease is on disk before the grant is sent, and each new holder gets a higher token. A holder that asks again before its lease expires
    renews the lease, and keeps its token. When a lease has expired, the next node that asks gets the resource.

    A server can't tell whether its store has been restored from a backup, which would lack the later leases. So for `term_s` after a
    restart, it only renews the leases that it knows, and grants no new ones. Tokens keep up with the clock, so they still grow after a
    restore. A simulated restart is never a restore, and causes no such wait.
    """

    term_s = param(10.0)
    # When this process started with the store of an earlier one.
    __restarted_at = start_param(-inf, lambda start: -inf if start.is_first else start.now)

    # The latest lease of a resource, which ends at `until`. The row stays after that, so that the next token is higher.
    lease = table("resource -> holder: str, token: int, until: float", durable=True, default=("", 0, 0.0))

    first = scratch("resource -> holder")           # the requester that gets a free resource
    taken = scratch("resource -> holder, token")    # a new lease, with the next token
    renewed = scratch("resource -> holder, token")  # a running lease whose holder has asked again
    granted = scratch("resource -> holder, token")  # a lease that starts or is renewed in this tick

    @rule
    def granting(self) -> None:
        # A request from the current holder renews a running lease, unless the holder gives it back in the same tick.
        self.renewed <= (row(x) for r in self.request for x in self.lease(r.resource, holder=r.holder)
                         if x.until > self.now and not self.giveback(resource=x.resource, holder=x.holder, token=x.token))
        # A resource without a running lease goes to one requester. Other requesters get no reply, and will ask again.
        # A lease that a restored store lacks was granted before the restart, so it has ended one term later. Renewals needn't wait: a lease
        # that still runs here can have passed on only if its holder has given it back, and that holder never accepts the token again.
        self.first <= (row(r, holder=agg.choose(r.holder)) for r in self.request
                       if not any(x.until > self.now for x in self.lease(r.resource))
                       and not 0 <= self.now - self.__restarted_at < self.term_s)
        self.taken <= (row(f, token=not_below_clock(self.lease[f].token + 1, self.now)) for f in self.first)
        self.granted <= self.renewed
        self.granted <= self.taken
        # `lease` is durable and is committed before the grant leaves. So a restarted server still knows every lease that it has granted.
        self.lease <+- (row(g, until=self.now + self.term_s) for g in self.granted)
        self.grant <~ (row(g, r, server=self.me, term_s=self.term_s)
                       for g in self.granted for r in self.request(resource=g.resource, holder=g.holder))

    @rule
    def taking_back(self) -> None:
        # End the lease now. Holder and token must match, so a late giveback cannot end a newer lease.
        self.lease <+- (row(x, holder="", until=self.now) for g in self.giveback
                        for x in self.lease(g.resource, holder=g.holder, token=g.token) if x not in self.granted)
        # Acknowledge every giveback, even a stale one, so that the holder stops resending it.
        self.returned <~ (row(g, server=self.me) for g in self.giveback)


class LeaseHolder(LeaseProtocol):
    """A client that requests leases, renews them, and knows in every tick which leases it holds.

    Params:
        server: the address of the server.
        drift: how much faster or slower than real time a clock may run, as a fraction.
        renew_s: how often the holder repeats its requests and givebacks. A third of the term leaves time to resend lost messages.

    Interface:
        want: request a resource, and keep it until `release`.
        release: give a resource back. If `want` and `release` come in one tick, the release wins.
        holding: the resources held in this tick, with their tokens. A message that you send in this tick may arrive after the lease has
            ended; a `Fence` at the resource rejects such a message.

    Guarantees:

    - No two nodes hold a resource at the same time. Messages may be lost, late or repeated, and nodes may crash or be cut off.
    - Each new holder gets a higher token, even after the server has crashed or has been restored from a backup.
    - If a holder stops responding, its lease ends after at most `term_s`. A waiting node gets the resource up to `renew_s` later.
      After a restart of the server, it may have to wait for up to `term_s` more.

    Limits:

    - In one real second, every clock must advance by `1 - drift` to `1 + drift` seconds, and nobody may set a clock. Otherwise two nodes
      can hold a resource. The clocks may show different times.
    - There is no queue: a free resource goes to the node that asks first.
    - A single server grants nothing while it is down. docs/library.md shows how to replicate it.

    Here `a` holds a lease and is cut off, while `b` wants it. If the clock of `a` runs at half speed, both nodes hold the disk:

        from bloompy.sim import Simulation
        from bloompy.std import LeaseHolder, LeaseServer

        def holders(sim):
            # Each node judges by its own clock.
            rows = [(node, node.held.get("disk")) for node in (sim["a"], sim["b"])]
            return [(node.address, row.token) for node, row in rows if row and node.own_clock.now() < row.until]

        def story(rate):
            sim = Simulation()
            sim.add(LeaseServer, "server", term_s=10.0)
            for name in "ab":
                sim.add(LeaseHolder, name, drift=0.01)
            sim["a"].drift(rate)
            sim["a"].want.insert("disk")
            sim.run(for_s=1)
            sim["b"].want.insert("disk")
            sim.run(for_s=1)
            yield holders(sim)
            sim.partition("a")
            sim.run(for_s=11)
            yield holders(sim)

        assert list(story(rate=1.005)) == [[("a", 1)], [("b", 2)]]
        assert list(story(rate=0.5)) == [[("a", 1)], [("a", 1), ("b", 2)]]
    """

    server = param("server")
    drift = param(0.01)
    renew_s = param(3.0)
    beat = periodic(renew_s)  # time to repeat requests and givebacks

    want = interface.input("resource")                    # a resource to acquire and keep
    release = interface.input("resource")                 # a resource to give back
    holding = interface.output("resource -> token: int")  # a lease that is valid in this tick

    wanted = table("resource")                                           # a resource that was wanted and has not been released
    held = table("resource -> token: int, until: float")                 # the latest lease, safe until `until` on this clock
    returning = table("resource -> token: int", durable=True)            # a giveback that the server has not acknowledged
    given_up = table("resource -> token: int", durable=True, default=0)  # the last token that this node gave back

    asking = scratch("resource")                  # a resource to request in this tick
    newest = scratch("resource -> until, token")  # the longest-lasting of the grants that arrive in this tick
    gained = scratch("resource -> token, until")  # the `newest` grant, if it outlasts the lease in `held`
    have = scratch("resource -> token")           # a lease that has neither expired nor been released

    @hook
    def safe_s(self, term_s: float) -> float:
        """Return how long a lease is certain to last on this node's clock. `term_s` is its length on the server's clock."""
        return term_s * (1 - self.drift) / (1 + self.drift)

    @rule
    def asking_for(self) -> None:
        # Request a resource at once, and again at every beat. The same message serves as a retry and as a renewal.
        self.wanted <+ (w for w in self.want if w not in self.release)
        self.asking <= self.want
        self.asking <= (w for b in self.beat for w in self.wanted)
        self.request <~ (row(a, server=self.server, holder=self.me, sent=self.now) for a in self.asking if a not in self.release)

    @rule
    def gaining(self) -> None:
        # The term of a lease starts when we sent the request, so a delayed grant cannot extend it. A late or duplicate grant may belong to
        # a lease that this node has given back since. `given_up` rejects such a grant, even after a restart.
        self.newest <= (row(g, until=agg.max(g.sent + self.safe_s(g.term_s)), token=agg.argmax(g.token, g.sent + self.safe_s(g.term_s)))
                        for g in self.grant if g.resource in self.wanted and g.token > self.given_up[g.resource].token)
        self.gained <= (row(n) for n in self.newest
                        if n not in self.release and not any(h.until >= n.until for h in self.held(n)))
        self.held <+- self.gained
        # Compare with the clock in every tick. So a lease ends on time without any message, even if this node was paused.
        self.have <= (row(h) for h in self.held if self.now < h.until and h not in self.gained and h not in self.release)
        self.have <= (row(g) for g in self.gained if self.now < g.until)
        self.holding <= self.have

    @rule
    def releasing(self) -> None:
        # Stop renewing the lease, and record its token on disk. The rule `gaining` removes the lease from `holding` in this tick, before
        # the server learns of the release.
        self.wanted <- self.release
        self.held <- self.release
        given = (row(h) for r in self.release for h in self.held(r))
        for h in given:
            self.given_up <+- row(h)
            self.returning <+- row(h)
            # Send the giveback at once, and again at every beat until the server acknowledges it.
            self.giveback <~ row(h, server=self.server, holder=self.me)
        self.giveback <~ (row(x, server=self.server, holder=self.me) for b in self.beat for x in self.returning)
        self.returning <- (row(x) for x in self.returned)
