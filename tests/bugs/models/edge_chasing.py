"""Deadlock detection by edge chasing (Chandy, Misra and Haas, 1983), on a reliable network without crashes.

A process calls another one, and blocks until that one answers. A blocked process answers nobody. Each call starts a probe,
which blocked processes pass on to the process they wait for. If a probe returns to its initiator, there is a deadlock.
A process passes each probe on only once, so that it does not circle forever.

The bug: a process remembers probes by their initiator alone, so it takes the probe of a later call for a repeat.

The run: b waits for c when a calls b, so b passes a's probe on. c answers b, and b answers a. Later b calls c, c calls a,
and a closes the cycle by calling b. b swallows a's new probe, and nobody finds the deadlock.
"""
from bloompy import Bloom, channel, interface, periodic, rule, table
from bloompy.sim import Faults

OPTIONS = {"faults": Faults.mix(drop=0, duplicate=0, partitions=0, crashes=0)}


class Buggy(Bloom):
    __batch__ = "message"

    need = interface.input("other")                         # the application calls this process; ignored while blocked
    request = channel("@to, sender, no")                    # the sender's call with this number
    answer = channel("@to")                                 # the call is over
    probe = channel("@to, sender, sender_no, initiator, no")    # the initiator's call waits, through the sender's, for you
    work = periodic(0.5)                                    # a process that is not blocked answers its callers
    state = table("-> no, waits_for", default=(0, ""))      # the number of the last call, and its callee while it lasts
    caller = table("who, no")                               # a call that this process has not answered
    passed = table("initiator, no")                         # a probe that this process has passed on
    deadlocked = table("yes")                               # the own probe has returned

    def is_repeat(self, initiator, no):
        return len(self.passed(initiator=initiator)) > 0

    def chase(self, initiator, no):
        if self.state.waits_for != "" and not self.is_repeat(initiator, no):
            self.passed <+ (initiator, no)
            self.probe <~ (self.state.waits_for, self.me, self.state.no, initiator, no)

    @rule
    def calls(self):
        for n in self.need:
            if self.state.waits_for == "":
                self.state <+- (self.state.no + 1, n.other)
                self.request <~ (n.other, self.me, self.state.no + 1)
        for _ in self.work:
            if self.state.waits_for == "":
                self.answer <~ ((c.who,) for c in self.caller)
                self.caller <- (c for c in self.caller)
        for _ in self.answer:
            self.state <+- (self.state.no, "")

    @rule
    def probes(self):
        for r in self.request:
            self.caller <+ (r.sender, r.no)
            self.chase(r.sender, r.no)
        for p in self.probe:
            if (p.sender, p.sender_no) in self.caller:
                if p.initiator != self.me:
                    self.chase(p.initiator, p.no)
                elif p.no == self.state.no and self.state.waits_for != "":
                    self.deadlocked <+ (True,)


class Repaired(Buggy):
    def is_repeat(self, initiator, no):
        return (initiator, no) in self.passed


def describe(model, program):
    for name, other in ("ab", "bc", "ca"):
        model.add(program, name)
        model.input(name, "need", (other,), times=2, optional=True)
    model.timeouts()

    def is_reported(view):
        return len(view.all("deadlocked")) > 0

    model.always("no phantom deadlock", lambda view: not is_reported(view) or all(node.state.waits_for for node in view))
    model.eventually_always("all calls end, or a deadlock is reported",
                            lambda view: is_reported(view) or not any(node.state.waits_for for node in view))
