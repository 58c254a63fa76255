"""An eventually consistent key-value store. Its values are lattices, so replicas converge by merging, without coordination.

From "Logic and Lattices for Distributed Programming" (Conway, Marczak, Alvaro, Hellerstein, Maier; SoCC 2012, section 5.1).
"""

from typing import Any

from bloompy import channel, interface, invariant, param, periodic, row, rule, scratch, table
from bloompy.std.kvs import KeyValueProtocol, Served
from bloompy.std.mixed_values import ByType, merges_by_type  # noqa: F401  (named in schemas)


class ReplicatedStore(KeyValueProtocol):
    """A replica that answers puts and gets by itself. All values of a key are merged, both within a replica and between replicas.

    Values merge by their type. Numbers and strings merge by maximum, booleans by `or`, sets by union, and `lattice.Map`s key by key.
    A put fails if its value doesn't merge with the one that the replica has. If two replicas have accepted such values for a key, such
    as 5 and "5", the same one wins at all replicas.

    A get returns this replica's value, which may lack puts that other replicas have not sent yet. Once no more puts arrive, all replicas
    that can reach each other converge to the same values.

    Params:
        gossip_s: how often a replica resends the values that another replica has not acknowledged.

    Inputs:
        join, leave: add or remove another replica, from the next tick on. Give all replicas the same list of peers, or at least lists that
            connect all replicas.

    The value that a replica shows for a key never shrinks, not even after a crash.

    Limits:

    - You cannot delete or replace a value.
    - A replica sends the whole value of a key, even if only a part is new.
    - If a replica loses its disk, start it under a new address. The others believe that the old one still has all that it acknowledged.
      Over TCP, they log an error when it connects.

    Here both sides of a partition write to one key:

        from bloompy.sim import Simulation
        from bloompy.std import ReplicatedStore

        sim = Simulation()
        replicas = [sim.add(ReplicatedStore, name) for name in "abc"]
        for node in replicas:
            node.join.insert("a", "b", "c")
        sim.run(for_s=1)
        sim.partition({"a"}, {"b", "c"})
        replicas[0].put.insert((1, "tags", frozenset({"red"})))
        replicas[1].put.insert((2, "tags", frozenset({"blue"})))
        sim.run(for_s=2)
        assert [node.store["tags"].value for node in replicas] == [{"red"}, {"blue"}, {"blue"}]
        sim.heal()
        sim.run(for_s=2)
        assert all(node.store["tags"].value == {"red", "blue"} for node in replicas)
    """

    gossip_s = param(1.0)
    gossip = periodic(gossip_s)              # time to resend unacknowledged values
    join = interface.input("address: str")   # a replica to add
    leave = interface.input("address: str")  # a replica to remove

    replicate = channel("@to: str, src: str, key -> value: ByType")  # the sender's whole value of a key
    ack = channel("@to: str, src: str, key -> value: ByType")        # the sender has merged this value into its store

    replica = table("address: str", durable=True)        # a replica that this node sends its values to
    store = table("key -> value: ByType", durable=True)  # the merge of all values of a key that have reached this node
    holds = table("address: str, key -> value: ByType")  # a known lower bound on another replica's value
    behind = scratch("address, key -> value: ByType")    # a local value that differs from the one in `holds`

    @rule
    def membership(self) -> None:
        # Forget what a removed replica had. If it joins again, it gets all values again.
        self.replica <+ self.join
        self.replica <- self.leave
        self.holds <- (h for gone in self.leave for h in self.holds(address=gone.address))

    @rule
    def use(self) -> None:
        # A put merges into the stored value. Requests are answered locally, and gets read `store` before the puts of this tick.
        self.store <+ (row(p) for p in self.put)
        self.response <= self.put
        self.response <= (row(g, s) for g in self.get for s in self.store(g.key))
        self.response <= (row(g, value=None) for g in self.get if g.key not in self.store)

    @rule
    def spread(self) -> None:
        self.behind <= (row(r, s) for r in self.replica if r.address != self.me for s in self.store
                        if not self.holds((r.address, s.key), value=s.value))
        # Send a value as soon as a replica is behind, and again at each gossip until the replica acknowledges it.
        self.replicate <~ (row(b, to=b.address, src=self.me) for b in self.behind)
        self.replicate <~ (row(b, to=b.address, src=self.me) for t in self.gossip for b in self.behind)

    @rule
    def take(self) -> None:
        # Merging is idempotent and commutative, so duplicate and reordered messages do no harm.
        self.store <+ (row(r) for r in self.replicate)
        self.ack <~ (row(r, to=r.src, src=self.me) for r in self.replicate)
        # Another replica has every value that it has acknowledged or sent. `holds` need not be durable: losing it only causes resends.
        self.holds <+ (row(a, address=a.src) for a in self.ack)
        self.holds <+ (row(r, address=r.src) for r in self.replicate)

    @invariant
    def __puts_keep_the_type(self) -> None:
        """A put has a value of the same type as the one that is stored for its key."""
        (row(p, stored=s.value) for p in self.put for s in self.store(p.key) if not merges_by_type(s.value, p.value))

    @staticmethod
    def __remembers__(protocol: Any, me: str, peer: str) -> bool:
        """Return whether we believe that `peer` has a value. A `Node` asks this when that peer starts with an empty store."""
        return any(held.address == peer for held in protocol.holds)


class ReplicatedServer(Served, ReplicatedStore):
    """A `ReplicatedStore` that clients on other nodes can use."""
