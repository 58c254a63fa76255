"""Suzuki and Kasami's mutual exclusion with a token. Messages may be late, but are neither lost nor repeated; no node crashes.

A node broadcasts a numbered request. The token counts the served requests of each node. An idle holder passes it to the next
node whose latest request is not yet served.

The bug: a node stores the number of each request that arrives (RN[j] = n), instead of the maximum (RN[j] = max(RN[j], n)).

The run: b's first request is slow on its way to c. b is served by a, and then c gets the token. While c is inside, b's second
request arrives, and after it the first. c now believes that b has been served, and keeps the token. b waits for ever.
"""
from bloompy import Bloom, bootstrap, channel, interface, param, periodic, rule, table
from bloompy.sim import Faults

NODES = ("a", "b", "c")


def one_more(served, name):
    return tuple(n + (node == name) for node, n in zip(NODES, served, strict=True))


class Buggy(Bloom):
    __batch__ = "message"
    others = param(())                              # the other nodes, in the order in which this one serves them
    want = interface.input("id")                    # the application wants to enter
    request = channel("@to, sender, no")            # the sender asks for the no-th time
    privilege = channel("@to, served")              # the token on its way
    work = periodic(0.25)                           # the work in the critical section is done
    latest = table("node -> no", default=0)         # RN: the number of that node's latest request
    token = table("-> served")                      # this node has the token; LN: how often each of NODES was served
    state = table("-> phase", default="idle")       # "idle", "waiting" or "inside"

    def note(self, m):
        self.latest <+- (m.sender, m.no)

    @bootstrap
    def start(self):
        if self.me == "a":
            self.token <= [((0, 0, 0),)]

    @rule
    def enter_and_leave(self):
        if self.want and self.state.phase == "idle":
            self.state <+- ("waiting",)
            self.latest <+- (self.me, self.latest[self.me].no + 1)
            self.request <~ ((p, self.me, self.latest[self.me].no + 1) for p in self.others)
        for t in self.token:
            if self.state.phase == "waiting":
                self.state <+- ("inside",)
            elif self.state.phase == "inside" and self.work:
                self.state <+- ("idle",)
                self.token <+- (one_more(t.served, self.me),)

    @rule
    def pass_the_token(self):
        for m in self.request:
            self.note(m)
        self.token <+ ((p.served,) for p in self.privilege)
        for t in self.token:
            if self.state.phase == "idle" and not self.want:
                unserved = {r.node for r in self.latest if r.no == t.served[NODES.index(r.node)] + 1}
                if unserved:
                    self.privilege <~ (min(unserved, key=self.others.index), t.served)
                    self.token <- t


class Repaired(Buggy):
    def note(self, m):
        self.latest <+- (m.sender, max(m.no, self.latest[m.sender].no))


def describe(model, program):
    for i, name in enumerate(NODES):
        model.add(program, name, others=NODES[i + 1:] + NODES[:i])
        model.input(name, "want", (1,), times=2, when=lambda node: node.state.phase == "idle", optional=True)
    model.timeouts()
    model.always("one at a time", lambda view: sum(node.state.phase == "inside" for node in view) <= 1)
    model.eventually_always("nobody waits", lambda view: all(node.state.phase != "waiting" for node in view))


OPTIONS = {"faults": Faults.mix(drop=0, duplicate=0, partitions=0, crashes=0)}
