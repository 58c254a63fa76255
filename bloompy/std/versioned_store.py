"""A replicated key-value store that keeps concurrent writes as siblings, with quorums and read repair.

The state of each key is an `lversions` lattice, so replicas can merge their states in any order. Each write is identified by a *dot*: the
replica that accepted the write, and the number that this replica gave it. `versions.py` explains the lattice.

From "Dynamo: Amazon's Highly Available Key-value Store" (DeCandia et al., SOSP 2007, sections 4.4 to 4.7), with dotted version vectors in
place of its vector clocks.
"""

from typing import Any

from bloompy import Bloom, agg, channel, interface, module, param, periodic, row, rule, scratch, table
from bloompy.lattices import Map  # noqa: F401  (named in a schema)
from bloompy.std.fifo import FifoDelivery
from bloompy.std.versions import context_of, greatest, has, lversions, values_of, written


class VersionedStore(Bloom):
    """One replica of the store. Clients may send their puts and gets to any replica.

    A write replaces only the versions that its writer has read; concurrent writes are all kept, as *siblings*.

    An acknowledged put survives as long as one of its `write_copies` replicas keeps its disk. Choose `read_copies + write_copies` greater
    than the number of replicas. A get then finds every put that was acknowledged before the get began, or a write that replaced that put.

    A replica is identified by its address. If it loses its disk, start it under a new address.

    Params:
        write_copies: how many replicas must have a put on disk before it is acknowledged, including this replica.
        read_copies: how many replicas must reply to a get, including this replica.
        retry_s: seconds before the messages for an unanswered request are resent.
        gossip_s: how often a replica resends the versions that another replica has not acknowledged.

    Inputs:
        join, leave: add or remove another replica, from the next tick on. All replicas must know the same set of replicas.
        put: set a value. Pass the `context` of the response that you have read, or `Map()` if there is none. Use each request name once.
        get: read the values of a key.

    Outputs:
        response: the values of all siblings, and one context that covers them.

    A get that asks several replicas also repairs them: this replica collects their versions, and sends them the versions that they lack.

    Limits:

    - The store is not linearizable. A get may see a put that is not acknowledged yet, and a later get at another replica may miss it.
    - A replica answers only while it reaches its quorum. There is no sloppy quorum, and no hinted hand-off.
    - All replicas hold all keys. To divide keys among nodes, use a `HashRing`.
    - If a replica loses its disk, start it under a new address. Otherwise it reuses the numbers of its versions.

    Here two writers change a cart during a partition. A reader gets both siblings, and replaces them:

        from bloompy.lattices import Map
        from bloompy.sim import Simulation
        from bloompy.std import VersionedStore

        sim = Simulation()
        a, b = (sim.add(VersionedStore, name, gossip_s=1.0) for name in "ab")
        for node in (a, b):
            node.join.insert("a", "b")

        def ask(node, collection, row):
            answer = node.call(collection, row, reply="response")
            sim.run(for_s=2)
            return answer.result()

        milk = ask(a, "put", (1, "cart", "milk", Map()))
        sim.partition({"a"}, {"b"})
        ask(a, "put", (2, "cart", "milk, bread", milk.context))
        ask(b, "put", (3, "cart", "milk, tea", milk.context))
        sim.heal()
        sim.run(for_s=2)
        both = ask(b, "get", (4, "cart"))
        assert both.values == ("milk, bread", "milk, tea")
        assert ask(b, "put", (5, "cart", "milk, bread, tea", both.context)).values == ("milk, bread, tea",)
    """

    write_copies = param(1)
    read_copies = param(1)
    retry_s = param(0.5)
    gossip_s = param(10.0)
    retry = periodic(retry_s)    # time to resend the messages of unanswered requests
    gossip = periodic(gossip_s)  # time to resend all unacknowledged versions

    join = interface.input("address: str")                          # a replica to add
    leave = interface.input("address: str")                         # a replica to remove
    put = interface.input("request -> key, value, context: Map")    # a request to write; it replaces the versions in `context`
    get = interface.input("request -> key")                         # a request to read
    response = interface.output("request -> key, values, context")  # a finished request, with the key's siblings

    write = channel("@to: str, src: str, key -> versions: lversions")            # the sender's whole state of a key
    wrote = channel("@to: str, src: str, key -> versions: lversions")            # the sender has merged this state into its store
    read = channel("@to: str, src: str, request -> key")                         # asks a replica for its state of a key
    answer = channel("@to: str, src: str, request, key -> versions: lversions")  # the reply to a `read`

    replica = table("address: str", durable=True)                 # another replica
    store = table("key -> versions: lversions", durable=True)     # this replica's state of a key
    writing = table("request -> key, number: int", durable=True)  # a put that waits for its quorum, with its dot's number
    reading = table("request -> key", durable=True)               # a get that waits for its quorum
    holds = table("address: str, key -> versions: lversions")     # a known lower bound on another replica's state
    found = table("request, address: str")                        # a replica that has replied to a waiting get

    turn = scratch("request -> key, turn")                        # a put's position among this tick's puts for its key, from 0
    own = scratch("key -> number")                                # the last number that this replica has used for a key
    accepted = scratch("request -> key, number, value, context")  # a put of this tick, with the number of its dot
    behind = scratch("address, key -> versions: lversions")       # a local state that differs from the one in `holds`
    copies = scratch("request -> n", default=0)                   # how many other replicas have stored a waiting put
    answers = scratch("request -> n", default=0)                  # how many other replicas have replied to a waiting get
    done = scratch("request -> key")                              # a request that has its quorum

    @rule
    def membership(self) -> None:
        # Forget what a removed replica had. If it joins again, it gets all keys again.
        self.replica <+ (j for j in self.join if j.address != self.me)
        self.replica <- self.leave
        self.holds <- (h for gone in self.leave for h in self.holds(address=gone.address))

    @rule
    def accept(self) -> None:
        # Each replica numbers its puts per key. Give each put the next unused number. `greatest` also counts replaced versions, so no dot
        # is reused.
        self.own <= (row(p, number=greatest(self.store.get(p.key, (p.key, lversions.bottom)).versions, self.me)) for p in self.put)
        self.turn <= (row(p, turn=agg.rank(p.request, per=(p.key,))) for p in self.put)
        self.accepted <= (row(p, number=self.own[p.key].number + 1 + self.turn[p.request].turn) for p in self.put)
        # Store the new version here first. The request then waits in `writing` or `reading` until `respond` finds its quorum.
        self.store <+ (row(a, versions=written(self.me, a.number, a.value, a.context)) for a in self.accepted)
        self.writing <+ (row(a) for a in self.accepted)
        self.reading <+ self.get

    @rule
    def replicate(self) -> None:
        self.behind <= (row(r, s) for r in self.replica for s in self.store if not self.holds((r.address, s.key), versions=s.versions))
        # Send a key's state as soon as a replica is behind, and again at each gossip. While a put waits, also resend it at each retry.
        self.write <~ (row(b, to=b.address, src=self.me) for b in self.behind)
        self.write <~ (row(b, to=b.address, src=self.me) for t in self.gossip for b in self.behind)
        self.write <~ (row(b, to=b.address, src=self.me) for t in self.retry for w in self.writing for b in self.behind(key=w.key))
        # Merge and acknowledge a received state. The tick commits `store` before the acknowledgement leaves.
        self.store <+ (row(w) for w in self.write)
        self.wrote <~ (row(w, to=w.src, src=self.me) for w in self.write)
        # Another replica has every state that it has acknowledged or sent. `holds` need not be durable: losing it only causes resends.
        self.holds <+ (row(w, address=w.src) for w in self.wrote)
        self.holds <+ (row(w, address=w.src) for w in self.write)

    @rule
    def ask(self) -> None:
        # Ask all other replicas as soon as a get waits, and again at each retry. With `read_copies` of 1, the local state is enough.
        self.read <~ (row(r, to=a.address, src=self.me) for r in self.reading for a in self.replica if self.read_copies > 1)
        self.read <~ (row(r, to=a.address, src=self.me) for t in self.retry for r in self.reading for a in self.replica
                      if self.read_copies > 1)
        # Reply even if the key is unknown here, since that reply counts for the quorum too.
        self.answer <~ (row(r, to=r.src, src=self.me, versions=self.store.get(r.key, (r.key, lversions.bottom)).versions)
                        for r in self.read)
        self.found <+ (row(a, address=a.src) for a in self.answer if a.request in self.reading and a.request not in self.done)

    @rule
    def repair(self) -> None:
        # Read repair: merge each reply into the store, and send the local state to a replica whose reply lacks part of it.
        self.store <+ (row(a) for a in self.answer)
        self.write <~ (row(s, to=a.src, src=self.me) for a in self.answer for s in self.store(a.key)
                       if lversions.merge(a.versions, s.versions) != a.versions)

    @rule
    def respond(self) -> None:
        # A request is done when enough replicas have the put, or have replied to the get. The `+ 1` counts this replica.
        self.copies <= (row(w, n=agg.count()) for w in self.writing for h in self.holds(key=w.key) if has(h.versions, self.me, w.number))
        self.done <= (row(w) for w in self.writing if self.copies[w].n + 1 >= self.write_copies)
        self.answers <= (row(f, n=agg.count()) for f in self.found)
        self.done <= (row(r) for r in self.reading if self.answers[r].n + 1 >= self.read_copies)
        # Respond from the local store. A reply updates `store` and `found` in the same tick, so `store` already includes every reply that
        # we have counted.
        for d in self.done:
            self.response <= (row(d, values=values_of(versions), context=context_of(versions))
                              for versions in (self.store.get(d.key, (d.key, lversions.bottom)).versions,))
            self.writing <- d.request
            self.reading <- d.request
            self.found <- (f for f in self.found(request=d.request))

    @staticmethod
    def __remembers__(protocol: Any, me: str, peer: str) -> bool:
        """Return whether we believe that `peer` has a version. A `Node` asks this when that peer starts with an empty store."""
        return any(held.address == peer for held in protocol.holds)


class VersionedServer(VersionedStore):
    """A `VersionedStore` that clients on other nodes can use through a `KeyValueClient`.

    The value of a client's put is the pair (value, context). The value of a response is the pair (values, context).
    Each request of a client is applied once.
    """

    session = module(FifoDelivery, retry_s=VersionedStore.retry_s)

    @rule
    def serve(self) -> None:
        # Turn each client message into a request named (client, no). FIFO delivery passes on each message once, and in order.
        self.put <= (((client, no), key, value[0], value[1])
                     for client, no, (op, key, value) in self.session.received if op == "put")
        self.get <= (((client, no), key) for client, no, (op, key, _) in self.session.received if op == "get")
        # Send each response to its client. A client's request is named by a tuple (client, no). Requests with other names are local.
        self.session.send <= ((r.request[0], r.request[1], (r.key, (r.values, r.context)))
                              for r in self.response if type(r.request) is tuple)
