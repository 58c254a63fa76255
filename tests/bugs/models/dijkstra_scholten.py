"""Dijkstra and Scholten's termination detection. Messages are neither lost nor repeated, and no node crashes.

Each job is acknowledged. The job that draws a node into the computation makes its sender the node's parent, and is acknowledged
last: when the node is idle, and all the jobs that it has sent are acknowledged. When that holds for the root, all work has ended.

The bug: a node takes a new parent whenever a job finds it idle. But an idle node that waits for its children already has one.

The run: the root gives jobs to a and b. a hands a job to c, finishes its own, and waits for c. Now a job from b arrives at a.
a takes b as its parent and forgets its debt to the root, which never announces the end.
"""
from bloompy import Bloom, channel, interface, param, periodic, rule, table
from bloompy.sim import Faults


class Buggy(Bloom):
    __batch__ = "message"
    start = interface.input("id")                   # the root begins the computation
    delegate = interface.input("to")                # the work at hand needs help from that node
    workers = param(())
    job = channel("@to, sender, no")                # the sender's no-th job
    ack = channel("@to, no")                        # the receiver's job of this number is accounted for
    finish = periodic(1.0)                          # the work at hand is done
    busy = table("node")                            # this node, while it is working
    parent = table("-> node, no")                   # the job that this node will acknowledge last
    unacked = table("no")                           # a job that this node has sent, and that is not acknowledged
    sent = table("-> count", default=0)             # how many jobs this node has sent
    ended = table("node")                           # the root, once it has announced the end

    def is_outside_the_tree(self):
        return not self.busy

    @rule
    def work(self):
        if self.start:
            self.sent <+- (len(self.workers),)
            self.unacked <+ ((i,) for i in range(len(self.workers)))
            self.job <~ ((w, self.me, i) for i, w in enumerate(self.workers))
        for d in self.delegate:
            if self.busy:
                no = self.sent.count
                self.sent <+- (no + 1,)
                self.unacked <+ (no,)
                self.job <~ (d.to, self.me, no)
        self.busy <+ (self.me for _ in self.job)
        self.busy <- (b for _ in self.finish for b in self.busy)

    @rule
    def detect(self):
        for j in self.job:
            if self.is_outside_the_tree():
                self.parent <+- (j.sender, j.no)
            else:
                self.ack <~ (j.sender, j.no)
        self.unacked <- (a.no for a in self.ack)
        if not self.busy and not self.unacked and not self.job:
            self.ack <~ ((p.node, p.no) for p in self.parent)
            self.parent <- self.parent
            if self.me == "root" and self.sent.count > 0:
                self.ended <= (self.me,)


class Repaired(Buggy):
    def is_outside_the_tree(self):
        return not self.parent


def describe(model, program):
    model.add(program, "root", workers=("a", "b"))
    for name in "abc":
        model.add(program, name)
    model.input("root", "start", (1,), optional=True)
    for name, helper in ["ac", "ba", "cb"]:
        model.input(name, "delegate", (helper,), when=lambda node: len(node.busy) > 0, optional=True)
    model.timeouts()
    model.always("no work after the end", lambda view: not (view["root"].ended and view.all("busy")))
    model.leads_to("the end is announced", lambda view: view["root"].sent.count > 0, lambda view: len(view["root"].ended) > 0)


OPTIONS = {"faults": Faults.mix(drop=0, duplicate=0, partitions=0, crashes=0)}
