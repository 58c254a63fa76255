"""Group membership by heartbeats and gossip: nodes join through seeds, leave, and are removed when they stop responding."""

from bloompy import Bloom, agg, channel, interface, module, param, periodic, row, rule, scratch, table
from bloompy.std.failure_detector import FailureDetector


class Membership(Bloom):
    """A group that needs no configured list of members. Nodes learn of each other by gossip, and watch each other by heartbeats.

    Params:
        seeds: addresses through which a new node joins. A node may be its own seed.
        interval_s: seconds between heartbeats, and between rounds of gossip.
        timeout_s: the initial timeout of the inner `FailureDetector`.
        increment_s: how much that timeout grows after a false suspicion.
        forget_s: a member is removed when it has been suspected for this long. Make it much longer than the time that all nodes need to
            suspect a crashed member. Otherwise gossip brings removed members back.

    Interface:
        leave: leave the group, and tell the other members. The reason can be any value.
        joined: this node has learned of a new member.
        left: a member has said goodbye, or was removed.
        live: the members that are not suspected, including this node, in every tick.

    Each node has its own list of members. With every heartbeat, it sends the members that it does not suspect to one random member.
    Eventually, all connected live nodes have the same list. During a network partition, each side has its own list.
    Nothing is durable: a node that restarts joins again.

    A late heartbeat can bring back a member that has left, for a while. The limits of `FailureDetector` apply, too.

    Here five nodes join through `a`. Then one leaves, and one crashes:

        from bloompy.sim import Simulation
        from bloompy.std import Membership

        sim = Simulation()
        for name in "abcde":
            sim.add(Membership, name, seeds=("a",))
        sim.run(until=10)
        sim["e"].leave.insert("upgrade")
        sim["d"].crash()
        sim.run(until=20)
        assert sorted(row.member for row in sim["b"].live) == ["a", "b", "c"]
    """

    seeds: tuple[str, ...] = param(())
    interval_s = param(1.0)
    timeout_s = param(3.0)
    increment_s = param(1.0)
    forget_s = param(60.0)
    beat = periodic(interval_s)  # time to contact seeds, to gossip, and to remove members
    detector = module(FailureDetector, interval_s=interval_s, timeout_s=timeout_s, increment_s=increment_s)

    hello = channel("@to: str, sender: str")    # the sender asks a seed to let it join
    known = channel("@to: str, member: str")    # gossip: the address of one member
    goodbye = channel("@to: str, sender: str")  # the sender leaves the group

    leave = interface.input("reason")         # a request to leave the group
    joined = interface.output("member: str")  # a member that is added in this tick
    left = interface.output("member: str")    # a member that is removed in this tick
    live = interface.output("member: str")    # a member that is not suspected, or this node

    member = table("member: str")                     # another member, whether suspected or not
    suspected = table("member: str -> since: float")  # a suspected member, and when the suspicion began
    gone = table("-> time: float")                    # when this node left the group; no row if it has not left

    told = scratch("member")            # a node that a hello, a heartbeat or gossip names in this tick
    new = scratch("member")             # a `told` node that becomes a member now
    lost = scratch("member")            # a member that is removed in this tick
    doubted = scratch("member")         # a member that the failure detector suspects in this tick
    heard_of = scratch("member")        # a member to gossip about at a beat or hello: it is new, or not suspected
    place = scratch("member -> place")  # at a beat: the position of a `heard_of` member by address, from 0
    places = scratch("-> count")        # at a beat: the number of members in `heard_of`

    @rule
    def joining(self) -> None:
        # Keep contacting every seed that is not a member. This also rejoins the group after a long partition.
        self.hello <~ ((seed, self.me) for b in self.beat for seed in self.seeds
                       if seed != self.me and seed not in self.member and not self.gone)
        # Add and watch every node that this node learns of. Skip a node that says goodbye in this tick.
        # After this node has left, add nobody.
        self.told <= (h.sender for h in self.hello)
        self.told <= (row(k) for k in self.known)
        self.told <= (h.peer for h in self.detector.heard)
        self.new <= (t for t in self.told if t.member != self.me and t not in self.member
                     and not self.goodbye(sender=t.member) and not self.gone)
        self.member <+ self.new
        self.joined <= self.new
        self.detector.watch <= self.new

    @rule
    def gossiping(self) -> None:
        # Do not gossip about suspected members. Otherwise nodes would keep reintroducing a crashed member to each other.
        self.heard_of <= (m for b in self.beat for m in self.member if m not in self.doubted)
        self.heard_of <= (m for h in self.hello for m in self.member if m not in self.doubted)
        self.heard_of <= self.new
        # Tell a joining node about all members, and about this node.
        self.known <~ (row(x, to=h.sender) for h in self.hello for x in self.heard_of)
        self.known <~ ((h.sender, self.me) for h in self.hello)
        # At each beat, send the whole list to one random member.
        self.place <= (row(x, place=agg.rank(x.member)) for b in self.beat for x in self.heard_of)
        self.places <= (agg.count() for p in self.place)
        self.known <~ (row(x, to=p.member) for p in self.place(place=int(self.rand * self.places.count)) for x in self.heard_of)

    @rule
    def leaving(self) -> None:
        # A node that leaves tells all members once, and empties its list. If a goodbye is lost, the timeout removes the node instead.
        self.gone <+- (self.now for x in self.leave)
        self.goodbye <~ ((m.member, self.me) for m in self.member if self.leave)
        self.lost <= (m for m in self.member if self.leave)
        # Remove a member that says goodbye, or that has been suspected for more than `forget_s`.
        self.lost <= (h.sender for h in self.goodbye if h.sender in self.member)
        self.lost <= (row(s) for b in self.beat for s in self.suspected if b.time - s.since > self.forget_s)
        self.member <- self.lost
        self.left <= self.lost
        self.detector.unwatch <= self.lost

    @rule
    def watching(self) -> None:
        # Record when each suspicion began, so that `leaving` can remove the member after `forget_s`.
        self.suspected <+- ((s.peer, self.now) for s in self.detector.suspect if s.peer in self.member and s.peer not in self.lost)
        self.suspected <- self.detector.trust
        self.suspected <- self.lost
        self.doubted <= self.detector.suspects
        self.live <= (m for m in self.member if m not in self.lost and m not in self.doubted)
        # This node counts itself as live until it leaves. The dummy `for` is there only because an `if` needs a comprehension.
        self.live <= (self.me for x in (1,) if not self.gone)
