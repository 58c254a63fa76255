"""A member of a gossip group restarts with the incarnation number 0. The others drop its heartbeats as outdated, and never tell it so.

Needs: a member has raised its incarnation, and then crashes. It misses the messages that declare it dead, for example because it is still
down, so it never refutes them.
The repair: a member answers each heartbeat of a dead member with the accusation, even an outdated heartbeat.
Source: memberlist issue 311 and pull request 345, https://github.com/hashicorp/memberlist/pull/345
"""

from bloompy import Bloom, agg, bootstrap, channel, interface, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread


class Buggy(Bloom):
    timeout_s = param(0.7)
    update = interface.input("no: int")  # the application changes this member's metadata, which needs a new incarnation
    alive = channel("@to, sender, incarnation: int")  # a heartbeat
    accuse = channel("@to, incarnation: int")  # the sender takes this incarnation of the receiver to be dead
    beat = periodic(0.2)
    own = table("-> incarnation: int", default=0)  # the incarnation of this member
    member = table("name -> incarnation: int, dead: bool, heard: float")  # what this member believes about another
    outdated = scratch("incarnation: int")  # this member needs a greater incarnation than this
    news = scratch("name, incarnation: int")  # a heartbeat that counts

    @bootstrap
    def start(self):
        self.member <+ ((name, 0, False, self.now) for name in "abc" if name != self.me)

    @rule
    def announce(self):
        self.alive <~ ((m.name, self.me, self.own.incarnation) for _ in self.beat for m in self.member)
        self.outdated <= (self.own.incarnation for _ in self.update)
        self.outdated <= (a.incarnation for a in self.accuse if a.incarnation >= self.own.incarnation)
        self.own <+- (agg.max(o.incarnation + 1) for o in self.outdated)

    @rule
    def detect(self):
        self.news <= ((a.sender, a.incarnation) for a in self.alive for m in self.member(name=a.sender)
                      if a.incarnation > m.incarnation or (a.incarnation == m.incarnation and not m.dead))
        self.member <+- ((n.name, agg.max(n.incarnation), False, self.now) for n in self.news)
        silent = (m for _ in self.beat for m in self.member
                  if not m.dead and not self.news(name=m.name) and self.now - m.heard > self.timeout_s)
        self.member <+- ((m.name, m.incarnation, True, m.heard) for m in silent)
        self.accuse <~ ((m.name, m.incarnation) for m in silent)

    @rule
    def remind(self):
        self.accuse <~ ((m.name, m.incarnation) for a in self.alive for m in self.member(name=a.sender, dead=True)
                        if a.incarnation == m.incarnation)


class Repaired(Buggy):
    @rule
    def remind(self):
        self.accuse <~ ((m.name, m.incarnation) for a in self.alive for m in self.member(name=a.sender, dead=True)
                        if a.incarnation <= m.incarnation)


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = "bloompy1:eNqLNjKwsNSJjlZKKUosV9KJNorVAaJopeSixOIMJRBDSUepJDM5W0nHFChuqGeqA5WLBQIAI-oRxw"


def scenario(sim, program):
    nodes = [sim.add(program, name) for name in "abc"]
    for number in spread(sim, 3, 6):
        node = sim.choose(nodes)
        if node.up:
            node.update.insert(number)
    sim.calm()
    sim.run(for_s=1)  # long enough for the failure detector to notice what the last fault did

    def all_alive():
        return all(len(node.member(dead=False)) == 2 for node in nodes)

    sim.must(all_alive, within_s=12, name="all members see each other alive")
