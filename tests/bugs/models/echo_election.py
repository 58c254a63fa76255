"""Election by echo with extinction (Tel, Introduction to Distributed Algorithms, 7.3.1), without loss or crashes.

Any node that has seen no wave may start one, named after itself. A node joins the lowest wave that it sees, floods it to its
other neighbours, and ignores higher waves. When it has heard its wave from all neighbours, it echoes to its parent.
The initiator whose wave comes back from all its neighbours is the leader.

The bug: a node that changes to a lower wave does not forget the neighbours that it heard in the old one.

The run: in the line a - b - c - d, the nodes a and c start. b joins c's wave, and then a's, and still counts c as heard.
So it echoes a's wave at once, and a becomes leader while c still follows its own wave.
"""
from bloompy import Bloom, channel, interface, param, rule, table
from bloompy.sim import Faults

OPTIONS = {"faults": Faults.mix(drop=0, duplicate=0, partitions=0, crashes=0)}
GRAPH = {"a": ("b",), "b": ("a", "c"), "c": ("b", "d"), "d": ("c",)}


class Buggy(Bloom):
    __batch__ = "message"

    neighbours = param(())
    start = interface.input("now")                          # this node wants an election
    token = channel("@to, sender, wave")                    # a wave, on its way out or as an echo
    current = table("-> wave, parent", default=("", ""))    # the wave that this node follows, and who brought it
    heard = table("wave, neighbour")                        # this neighbour has sent a token of this wave
    leader = table("yes")                                   # this node has won

    def heard_in(self, wave):
        return {h.neighbour for h in self.heard}

    def count(self, wave, sender, parent):
        self.heard <+ (wave, sender)
        if len(self.heard_in(wave) | {sender}) == len(self.neighbours):
            if wave == self.me:
                self.leader <+ (True,)
            else:
                self.token <~ (parent, self.me, wave)

    @rule
    def initiate(self):
        for _ in self.start:
            if self.current.wave == "":
                self.current <+- (self.me, "")
                self.token <~ ((n, self.me, self.me) for n in self.neighbours)

    @rule
    def upon_token(self):
        for t in self.token:
            if self.current.wave == "" or t.wave < self.current.wave:
                self.current <+- (t.wave, t.sender)
                self.token <~ ((n, self.me, t.wave) for n in self.neighbours if n != t.sender)
                self.count(t.wave, t.sender, t.sender)
            elif t.wave == self.current.wave:
                self.count(t.wave, t.sender, self.current.parent)


class Repaired(Buggy):
    def heard_in(self, wave):
        return {h.neighbour for h in self.heard(wave=wave)}


def describe(model, program):
    for name, neighbours in GRAPH.items():
        model.add(program, name, neighbours=neighbours)
        model.input(name, "start", (True,), optional=True)
    model.always("all follow the leader",
                 lambda view: all(node.current.wave == name for name, _ in view.all("leader") for node in view))
    model.leads_to("somebody wins", lambda view: any(node.current.wave for node in view), lambda view: len(view.all("leader")) > 0)
