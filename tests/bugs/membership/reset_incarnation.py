"""A member refutes its death by raising its incarnation number, which begins at 0 after a restart. Its peers remember a higher one.

The member refutes only a verdict about its present number, so it stays dead for them.
Needs: two faults in sequence. A member is taken for dead and refutes that; later it crashes and restarts.
The repair skips past the number of any verdict that is not older than the member's own.
Source: a simpler form of memberlist's issue 311, in which restarted nodes stay dead because their numbers are too low
(https://github.com/hashicorp/memberlist/issues/311).
"""

from bloompy import Bloom, agg, bootstrap, channel, interface, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread

MEMBERS = "abc"


class Buggy(Bloom):
    suspect_s = param(0.8)
    register = interface.input("service: int")  # a service starts on this member
    alive = channel("@to, sender, incarnation: int, services: tuple")  # a heartbeat, with the services of its sender
    verdict = channel("@to, incarnation: int")  # a peer rejects the heartbeat, and accepts only a number above this one
    beat = periodic(0.2)
    own = table("-> incarnation: int", default=0)  # the number of this member
    local = table("service: int", durable=True)  # a service on this member
    peer = table("name -> incarnation: int, heard_at: float")  # the last heartbeat that counted
    dead = table("name")  # this member takes that peer for dead
    directory = table("host, service: int")  # a service on a peer
    counted = scratch("sender, incarnation: int, services: tuple")  # a heartbeat that counts

    @bootstrap
    def start(self):
        self.peer <+ ((name, 0, self.now) for name in MEMBERS if name != self.me)

    @rule
    def announce(self):
        self.local <= self.register
        self.alive <~ ((p.name, self.me, self.own.incarnation, tuple(sorted(l.service for l in self.local)))
                       for _ in self.beat for p in self.peer)

    @rule
    def watch(self):
        self.counted <= ((a.sender, a.incarnation, a.services) for a in self.alive for p in self.peer(name=a.sender)
                         if a.incarnation > p.incarnation or (a.incarnation == p.incarnation and p.name not in self.dead))
        self.peer <+- ((c.sender, agg.max(c.incarnation), self.now) for c in self.counted)
        self.directory <= ((c.sender, service) for c in self.counted for service in c.services)
        self.dead <- (c.sender for c in self.counted)
        self.dead <+ (p.name for _ in self.beat for p in self.peer
                      if self.now - p.heard_at > self.suspect_s and not self.counted(sender=p.name))
        self.verdict <~ ((p.name, p.incarnation) for a in self.alive for p in self.peer(name=a.sender) if not self.counted(sender=p.name))

    @rule
    def refute(self):
        self.own <+- (v.incarnation + 1 for v in self.verdict if v.incarnation == self.own.incarnation)


class Repaired(Buggy):
    @rule
    def refute(self):
        self.own <+- (agg.max(v.incarnation + 1) for v in self.verdict if v.incarnation >= self.own.incarnation)


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = "bloompy1:eNoti0sKgDAMRO8y66FEoacJXcSiWBSVtvfHVJzV_J4KVfFY7aWX-wJVEnUKwjlEKjI8wkAs7jY725pGk6u1Hd-B6CUfYBykOPWPyfUCJUkbcA"


def scenario(sim, program):
    members = [sim.add(program, name) for name in MEMBERS]
    for number in spread(sim, 6, 7):
        member = sim.choose(members)
        if member.up:
            member.register.insert(number)

    def all_are_alive_and_know_all_services():
        known = all((host.address, row.service) in member.directory
                    for member in members for host in members if host is not member for row in host.local)
        return known and not any(member.dead for member in members)

    sim.must(all_are_alive_and_know_all_services, within_s=12)
