"""Multicast, which sends a message to all members of a group: the common interface, a best-effort and a reliable protocol."""

from bloompy import Bloom, interface, module, param, row, rule, scratch, table
from bloompy.std.delivery import BestEffortDelivery
from bloompy.std.reliable import ReliableDelivery


class Multicast(Bloom):
    """The interface of all multicast protocols, and the list of members that they share.

    Inputs:
        join, leave: add or remove a member in this node's list, from the next tick on.
        cast: send a message to all members. Choose a new `no` for each message.

    Outputs:
        received: a message that was cast. It appears at each member, and also at the sender.

    The list of members is durable, and only `join` and `leave` change it. To remove crashed nodes automatically, add a `FailureDetector`,
    and let the nodes agree on its findings. A new member misses the messages that were sent before their sender knew of it, except with
    `TotalOrderMulticast`.
    """

    join = interface.input("address: str")                  # a member to add
    leave = interface.input("address: str")                 # a member to remove
    cast = interface.input("no -> payload")                 # a message to send to the group
    received = interface.output("src: str, no -> payload")  # a message of `src` that this node receives in this tick

    member = table("address: str", durable=True)  # a member of the group, as far as this node knows

    @rule
    def membership(self) -> None:
        # These changes are local. The caller must make them at every node.
        self.member <+ self.join
        self.member <- self.leave


class BestEffortMulticast(Multicast):
    """Multicast that sends a message once to each member. The message may be lost, or arrive twice."""

    net = module(BestEffortDelivery)

    @rule
    def send(self) -> None:
        # Send to every other member. The sender receives its own message at once, without the network.
        self.net.send <= (row(c, dst=m.address) for c in self.cast for m in self.member if m.address != self.me)
        self.received <= (row(c, src=self.me) for c in self.cast)

    @rule
    def receive(self) -> None:
        # Pass on every message that arrives, including duplicates.
        self.received <= self.net.received


class ReliableMulticast(Multicast):
    """All-or-nothing multicast: if one live member receives a message, all live members receive it exactly once.

    This holds even if the sender crashes for good.

    When a member receives a message for the first time, it relays the message to all other members. Among n members, a message costs (n -
    1)² deliveries.

    This is eager reliable broadcast: Hadzilacos and Toueg, "A Modular Approach to Fault-Tolerant Broadcasts and Related Problems", 1994,
    section 3.3; Cachin, Guerraoui and Rodrigues, "Introduction to Reliable and Secure Distributed Programming", section 3.3.3.

    Params:
        retry_s: seconds before an unacknowledged message is resent.

    Limits:

    - Messages arrive in any order.
    - The guarantee holds for nodes that come back with their disks, or not at all.
    - The table `seen`, which lists the received messages, grows forever.

    Here `a` crashes after its message has reached only `b`. With reliable multicast, `b` passes it on to `c`:

        from bloompy.sim import Simulation
        from bloompy.std import BestEffortMulticast, ReliableMulticast

        for protocol, expected in ((BestEffortMulticast, ["b"]), (ReliableMulticast, ["b", "c"])):
            sim = Simulation()
            a, b, c = (sim.add(protocol, name) for name in "abc")
            heard = []
            for node in (b, c):
                node.join.insert("a", "b", "c")
                node.received.on_insert(lambda row, who=node.address: heard.append(who))
            a.join.insert("a", "b", "c")
            sim.run(for_s=0.1)
            sim.partition({"a"}, {"c"})
            a.cast.insert((1, "hello"))
            sim.run(for_s=0.01)
            a.crash()
            sim.heal()
            sim.run(for_s=2)
            assert heard == expected
    """

    retry_s = param(0.5)
    net = module(ReliableDelivery, retry_s=retry_s)

    seen = table("src: str, no", durable=True)  # a message that this node has received in an earlier tick
    heard = scratch("src, no -> payload")       # a message that is cast here or arrives in this tick; it may be a duplicate

    @rule
    def hear(self) -> None:
        # A message can arrive from every member. Every copy carries the original (src, no), so `seen` can filter out all copies but the
        # first.
        self.heard <= (row(c, src=self.me) for c in self.cast)
        self.heard <= ((src, no, payload) for _, (src, no), payload in self.net.received)
        self.received <= (h for h in self.heard if h not in self.seen)
        self.seen <+ (row(r) for r in self.received)

    @rule
    def relay(self) -> None:
        # Relay to all members except this node and the original sender. One commit stores both `seen` and the outgoing copies, so a crash
        # cannot leave a message received but not relayed.
        self.net.send <= ((m.address, (r.src, r.no), r.payload) for r in self.received for m in self.member
                          if m.address not in (self.me, r.src))
