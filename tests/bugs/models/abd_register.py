"""Attiya, Bar-Noy and Dolev's atomic register, with one writer, one reader and three replicas. A value is its version number.

A write stores a new version at a majority. A read takes the newest version of a majority, and stores it at a majority before it
returns. That second round may be skipped if all replies had the same version.

The bug: the reader skips the second round if the last reply has the newest version, although an earlier reply may be older.

The run: a write has reached only a. A read hears version 0 from b, then version 1 from a, and returns 1 at once.
The next read hears from b and c, and returns 0.
"""
from bloompy import Bloom, channel, interface, periodic, rule, table

REPLICAS = ("a", "b", "c")
MAJORITY = 2


class Buggy(Bloom):
    __batch__ = "message"
    invoke = interface.input("kind")                        # the application calls "read" or "write"
    query = channel("@to, client, no")                      # first round of the client's no-th operation
    store = channel("@to, client, no, version")             # second round, and the only one of a write
    reply = channel("@to, replica, no, round, version")     # a replica's answer in the round "query" or "store"
    retry = periodic(0.5)                                   # time to repeat the current round
    kept = table("-> version", default=0, durable=True)     # replica: its newest version
    count = table("-> no", default=0, durable=True)         # client: how many operations it has begun
    doing = table("-> no, round, version")                  # client: the operation in progress
    heard = table("no, round, replica -> version")          # client: a replica's first answer in a round
    returned = table("no -> version", durable=True)         # client: the result of a finished operation

    def may_skip_second_round(self, last, oldest, newest):
        return last == newest

    def send_round(self, no, round, version):
        self.query <~ ((r, self.me, no) for r in REPLICAS if round == "query")
        self.store <~ ((r, self.me, no, version) for r in REPLICAS if round == "store")

    def begin_round(self, no, round, version):
        self.doing <+- (no, round, version)
        self.send_round(no, round, version)

    @rule
    def replica(self):
        self.reply <~ ((q.client, self.me, q.no, "query", self.kept.version) for q in self.query)
        for s in self.store:
            self.kept <+- (max(s.version, self.kept.version),)
            self.reply <~ (s.client, self.me, s.no, "store", s.version)

    @rule
    def client(self):
        for i in self.invoke:
            if not self.doing:
                no = self.count.no + 1
                self.count <+- (no,)
                self.begin_round(no, "query" if i.kind == "read" else "store", no)
        for d in self.doing:
            if self.retry:
                self.send_round(d.no, d.round, d.version)
            for r in self.reply(no=d.no, round=d.round):
                if (r.no, r.round, r.replica) in self.heard:
                    continue
                self.heard <+ (r.no, r.round, r.replica, r.version)
                versions = [h.version for h in self.heard(no=d.no, round=d.round)] + [r.version]
                if len(versions) == MAJORITY:
                    if d.round == "store" or self.may_skip_second_round(r.version, min(versions), max(versions)):
                        self.returned <+ (d.no, max(versions))
                        self.doing <- d
                    else:
                        self.begin_round(d.no, "store", max(versions))


class Repaired(Buggy):
    def may_skip_second_round(self, last, oldest, newest):
        return oldest == newest


def describe(model, program):
    for name in (*REPLICAS, "writer", "reader"):
        model.add(program, name)
    model.input("writer", "invoke", ("write",), times=2, when=lambda node: not node.doing, optional=True)
    model.input("reader", "invoke", ("read",), times=4, when=lambda node: not node.doing, optional=True)
    model.timeouts()

    def never_back(view):
        versions = [r.version for r in sorted(view["reader"].returned)]
        return versions == sorted(versions)

    model.always("reads never go back in time", never_back)
    model.eventually_always("operations end", lambda view: not view.all("doing"))


OPTIONS = {}
