"""When the leader of a mirrored queue fails, a mirror takes over even if it has not finished synchronising (RabbitMQ).

Needs: the mirror is out for so long that the leader confirms messages alone. Then the leader is out before the mirror has caught up.
The repair promotes only a synchronised mirror. Until the leader returns, the queue is then unavailable.
Source: "Policy key to not promote unsynchronised queues", https://github.com/rabbitmq/rabbitmq-server/pull/1578
"""

from bloompy import Bloom, agg, bootstrap, channel, interface, invariant, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread


class Wire(Bloom):
    __batch__ = "all"

    alive = channel("@to, sender, version: int, complete: bool")  # a heartbeat; a leader adds whether its mirror has all messages
    announce = channel("@to, version: int, leader, mirror")  # the newest configuration
    # The configuration that this node knows. The mirror is "synced", "gone" or "syncing".
    config = table("-> version: int, leader, mirror", default=(0, "a", "synced"), durable=True)


class Broker(Wire):
    publish = interface.input("message: int")  # a client publishes a message
    holds = channel("@to, version: int, messages: tuple")  # the mirror has stored these messages
    copy = channel("@to, version: int, message: int")  # the mirror must store this message
    beat = periodic(0.2)
    queue = table("message: int", durable=True)  # this broker stores the message
    confirmed = table("message: int, version: int", durable=True)  # as the leader of this version, it confirmed the message
    mirrored = table("message: int, version: int")  # the mirror has reported the message in this version

    @rule
    def lead(self):
        version = self.config.version
        other = "b" if self.me == "a" else "a"
        published = (p.message for p in self.publish if self.me == self.config.leader)
        self.queue <+ published
        self.copy <~ ((other, version, p.message) for p in published if self.config.mirror != "gone")
        self.confirmed <+ ((p.message, version) for p in published if self.config.mirror == "gone")
        self.mirrored <= ((message, version) for h in self.holds if h.version == version for message in h.messages)
        self.confirmed <+ (m for m in self.mirrored if m.message in self.queue and not self.confirmed(message=m.message))
        missing = (q.message for q in self.queue if (q.message, version) not in self.mirrored)
        self.copy <~ ((other, version, agg.min(m.message)) for h in self.holds for m in missing if h.version == version)
        self.alive <~ (("cluster", self.me, version, len(missing) == 0) for _ in self.beat)

    @rule
    def follow(self):
        self.config <+- ((a.version, a.leader, a.mirror) for a in self.announce
                         if a.version > self.config.version and not any(b.version > a.version for b in self.announce))
        self.queue <+ (c.message for c in self.copy if c.version == self.config.version)
        self.holds <~ ((self.config.leader, self.config.version, tuple(sorted(q.message for q in self.queue)))
                       for _ in self.beat if self.me != self.config.leader and self.config.mirror != "gone")

    @invariant(scope="cluster")
    def a_later_leader_has_all_confirmed_messages(self):
        ((c.message, k.leader) for c in self.confirmed for k in self.config
         if k.at_node == k.leader and k.version > c.version and not self.queue(at_node=k.leader, message=c.message))


class Repaired(Wire):
    timeout_s = param(0.6)
    heard = table("broker -> at: float")  # the last heartbeat of the broker
    silent = scratch("broker")  # the broker has timed out, and the other one has not
    promotable = scratch("mirror")  # a mirror in this state may take over

    @bootstrap
    def start(self):
        self.heard <+ ((name, self.now) for name in "ab")

    @rule
    def reconfigure(self):
        version = self.config.version
        leader = self.config.leader
        mirror = self.config.mirror
        other = "b" if self.config.leader == "a" else "a"
        self.heard <+- ((a.sender, self.now) for a in self.alive)
        self.announce <~ ((a.sender, version, leader, mirror) for a in self.alive if a.version < version)
        self.silent <= (h.broker for _ in self.alive for h in self.heard
                        if self.now - h.at > self.timeout_s and not self.alive(sender=h.broker))
        self.config <+- ((version + 1, other, "gone") for s in self.silent if s.broker == leader and mirror in self.promotable)
        self.config <+- ((version + 1, leader, "gone") for s in self.silent if s.broker == other and mirror != "gone")
        self.config <+- ((version + 1, leader, "syncing") for a in self.alive if a.sender == other and mirror == "gone")
        self.config <+- ((version + 1, leader, "synced") for a in self.alive
                         if a.sender == leader and a.version == version and a.complete and mirror == "syncing" and not self.silent)

    @rule
    def policy(self):
        self.promotable <= ("synced",)


class Buggy(Repaired):
    @rule
    def policy(self):
        self.promotable <= [("synced",), ("syncing",)]


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = "bloompy1:eNpNjEEKAyEMRe-SdRCjNU7OIlnY1sLA0A46Q6_fTFcGsnj__aREHxlLgb32Yz3WzxuweLV1wdsQereIcExYoIIJeGznOFoHhLvxq26j6ZXv9RzNri3G6wM5IpEkSI5jYJ__rWevXyuRIuWJgyLzxFEx08Q3RZl9svvZm1uSqv4AhOg5zQ"


def scenario(sim, program):
    sim.add(program, "cluster")
    brokers = [sim.add(Broker, name) for name in "ab"]
    for number in spread(sim, 16, 8):
        for broker in brokers:  # Each message goes to both brokers. Only a leader takes it.
            if broker.up:
                broker.publish.insert(number)
    sim.run(for_s=1)
