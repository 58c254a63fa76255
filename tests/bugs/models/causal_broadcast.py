"""Causal broadcast with a hold-back queue (after Birman, Schiper and Stephenson). No message is lost, and no node crashes.

Each message names the messages that its sender had delivered before. A receiver holds it back until it has delivered all of these.

The bug: after delivering a new message, the receiver goes through the hold-back queue only once. It should go on until
nothing more can be delivered, because a message that leaves the queue may release yet another one.

The run: a says m1, b answers with m2, and a answers that with m3. m1 is slow on its way to c, so c holds back m2 and m3.
When m1 arrives, c delivers m1 and m2. Nobody says anything more, and m3 stays in the queue for ever.
"""
from bloompy import Bloom, channel, interface, param, rule, table
from bloompy.sim import Faults


class Buggy(Bloom):
    __batch__ = "message"
    peers = param(())
    say = interface.input("text")               # the application broadcasts a text; all texts differ
    cast = channel("@to, text, past")           # a text, and the set of texts that must be delivered before it
    held = table("text -> past")                # a message that has come too early
    delivered = table("text -> past")           # a message that the application has got

    @rule
    def broadcast(self):
        seen = frozenset(d.text for d in self.delivered)
        for s in self.say:
            self.delivered <+ (s.text, seen)
            self.cast <~ ((p, s.text, seen) for p in self.peers)

    @rule
    def receive(self):
        seen = frozenset(d.text for d in self.delivered)
        for m in self.cast:
            if m.text in self.delivered:
                continue
            if m.past.issubset(seen):
                self.delivered <+ (m.text, m.past)
                for h in self.held:
                    if h.past.issubset(seen | {m.text}):
                        self.delivered <+ h
                        self.held <- h
            else:
                self.held <+ (m.text, m.past)


class Repaired(Buggy):
    @rule
    def keep_draining(self):
        seen = frozenset(d.text for d in self.delivered)
        for h in self.held:
            if h.past.issubset(seen):
                self.delivered <+ h
                self.held <- h


def texts(node):
    return {d.text for d in node.delivered}


def describe(model, program):
    for name in "abc":
        model.add(program, name, peers=tuple(p for p in "abc" if p != name))
    for name, text in [("a", "lunch?"), ("a", "at noon"), ("b", "I am hungry"), ("c", "pizza")]:
        model.input(name, "say", (text,), optional=True)
    model.always("causes come first", lambda view: all(d.past <= texts(node) for node in view for d in node.delivered))
    model.eventually_always("all deliver the same", lambda view: texts(view["a"]) == texts(view["b"]) == texts(view["c"]))


OPTIONS = {"faults": Faults.mix(drop=0, partitions=0, crashes=0)}
