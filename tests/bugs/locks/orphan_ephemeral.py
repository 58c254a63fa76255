"""A leader accepts a request of a session that it has begun to close (ZooKeeper).

The session counts as open until its closing is committed. A create in between follows it in the log, so its ephemeral node stays.

Needs: the leader does not hear a client for longer than the session timeout. A create of that client then arrives before the follower
has acknowledged the closing.
The repair rejects the requests of a session as soon as its closing is in the log.
Source: ZOOKEEPER-1208, in the release notes of ZooKeeper and in its test SessionInvalidationTest.java.
"""

from bloompy import Bloom, agg, bootstrap, channel, interface, invariant, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread


class Wire(Bloom):
    ping = channel("@to, session: int")  # the client opens this session, or keeps it open
    create = channel("@to, session: int, path")  # the client asks for an ephemeral node
    created = channel("@to, path")  # the creation is committed
    expired = channel("@to, session: int")  # the closing of the session is committed
    propose = channel("@to, entries: tuple")  # the whole log of the leader
    ack = channel("@to, size: int")  # the follower has stored so many entries
    beat = periodic(0.2)
    log = table("-> entries: tuple", default=(), durable=True)  # each entry is ("create", session, path) or ("close", session, "")


class Client(Wire):
    register = interface.input("path")  # the application wants an ephemeral node
    current = table("-> session: int", default=0, durable=True)  # the session that the client uses
    wanted = table("path")  # a create without an answer

    @rule
    def keep_session(self):
        session = self.current.session
        self.ping <~ (("leader", session) for _ in self.beat)
        self.current <+- (session + 1 for e in self.expired if e.session == session)
        self.wanted <+ self.register
        self.create <~ (("leader", session, r.path) for r in self.register)
        self.create <~ (("leader", session, w.path) for _ in self.beat for w in self.wanted)
        self.wanted <- (c.path for c in self.created)


class Follower(Wire):
    @rule
    def store(self):
        self.log <+- (agg.argmax(p.entries, len(p.entries)) for p in self.propose if len(p.entries) > len(self.log.entries))
        self.ack <~ (("leader", len(p.entries)) for p in self.propose)


class Buggy(Wire):
    timeout_s = param(0.8)
    opened = table("session: int", durable=True)  # the client has used this session
    commit = table("-> size: int", default=0, durable=True)  # so many entries are committed
    heard = table("session: int -> at: float")  # the last ping of the session
    entry = scratch("index: int, action, session: int, path")  # an entry of the log
    closed = scratch("session: int, index: int")  # this committed entry closed the session
    ephemeral = scratch("session: int, path")  # a node of the tree: a committed entry created it, and no later one removed it
    admitted = scratch("session: int, path")  # a create that passes the check of its session
    new = scratch("action, session: int, path")  # an entry that the leader appends in this tick

    @bootstrap
    def start(self):
        self.heard <+ ((o.session, self.now) for o in self.opened)

    @rule
    def admit(self):
        self.admitted <= ((c.session, c.path) for c in self.create if c.session in self.opened and not self.closed(session=c.session))

    @rule
    def replicate(self):
        self.opened <= (p.session for p in self.ping)
        self.heard <+- ((p.session, self.now) for p in self.ping)
        self.new <= (("create", a.session, a.path) for a in self.admitted if not self.entry(session=a.session, path=a.path))
        self.new <= (("close", h.session, "") for _ in self.beat for h in self.heard
                     if self.now - h.at > self.timeout_s and not self.ping(session=h.session) and not self.admitted(session=h.session)
                     and not self.entry(action="close", session=h.session))
        entries = self.log.entries + tuple(sorted((n.action, n.session, n.path) for n in self.new))
        self.log <+- ((entries,) for _ in self.new)
        self.propose <~ (("follower", entries) for _ in self.new)
        self.propose <~ (("follower", entries) for _ in self.beat)
        self.commit <+- (agg.max(a.size) for a in self.ack if a.size > self.commit.size)

    @rule
    def apply(self):
        self.entry <= ((index, fields[0], fields[1], fields[2]) for l in self.log for index, fields in enumerate(l.entries))
        self.closed <= ((e.session, e.index) for e in self.entry(action="close") if e.index < self.commit.size)
        self.ephemeral <= ((e.session, e.path) for e in self.entry(action="create")
                           if e.index < self.commit.size and not any(c.index > e.index for c in self.closed(session=e.session)))
        self.created <~ (("client", e.path) for e in self.ephemeral)
        self.created <~ (("client", c.path) for c in self.create if (c.session, c.path) in self.ephemeral)
        self.expired <~ (("client", p.session) for p in self.ping if self.closed(session=p.session))

    @invariant
    def a_closed_session_has_no_ephemeral_nodes(self):
        (e for e in self.ephemeral if self.closed(session=e.session))


class Repaired(Buggy):
    @rule
    def admit(self):
        self.admitted <= ((c.session, c.path) for c in self.create
                          if c.session in self.opened and not self.entry(action="close", session=c.session))


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = "bloompy1:eNpNjNEKwzAIRf_FZylJpFn2LeJDWB0EQlOylP7-3AZdBcHDvR4mRwGZYct9lFHaCshObKfkbDz6KVG8O0KGRy26DrAUquZFOyA8W63tsFNw9F3lE255f6l5_iH-lPFUzoE8fctLz4d1veAtXTgYxwuTYLQHeQMLPTNv"


def scenario(sim, program):
    sim.add(program, "leader")
    sim.add(Follower, "follower")
    client = sim.add(Client, "client")
    for number in spread(sim, 8, 8):
        if client.up:
            client.register.insert(f"/workers/{number}")
    sim.run(for_s=1)
