"""A workload for each protocol of `bloompy.std`: its nodes, one operation, and the row that shows that the operation is done."""

from collections.abc import Callable, Mapping
from operator import attrgetter
from typing import Any

from attrs import field, frozen

from bloompy import Bloom, loopback, module, row, rule, std, table
from bloompy.lattices import Map
from bloompy.sim import Simulation

ALL = object()
"""As a param, this stands for the addresses of all nodes."""


@frozen
class Workload:
    """A protocol with its operation. The nodes are called n0, n1 and so on. Choose params so that every timer fires once a second.

    Attributes:
        program: the class of the nodes.
        start: starts an operation, given the nodes and its number.
        done: the node and the collection that get one row for each operation, as in "n1.received".
        params: the params of `program`.
        connect: introduces the nodes to each other.
        server: if there is one, the class of a further node called "server".
        nodes: the smallest number of nodes on which the workload makes sense.
        node_degree: how the work of an operation and of a second of heartbeats grows with the number of nodes, summed over all nodes.
            None if the protocol sends no messages.
        has_backlog: False if an operation replaces the one before it, so that they can't pile up.
        keeps: the tables and views that get a row for each operation, with the reason why the protocol needs them.
        slower: the sweeps ("history", "backlog" or "nodes") in which the cost does grow too fast, each with the reason.
            A backlog builds up a history, so it isn't measured if the history is listed.
    """

    program: type[Bloom]
    start: Callable[[list[Any], int], object]
    done: str
    params: Mapping[str, Any] = field(factory=dict)
    connect: Callable[[list[Any]], object] = lambda nodes: None
    server: type[Bloom] | None = None
    nodes: int = 1
    node_degree: int | None = None
    has_backlog: bool = True
    keeps: Mapping[str, str] = field(factory=dict)
    slower: Mapping[str, str] = field(factory=dict)


class Cluster:
    """A workload that runs in a simulation."""

    def __init__(self, workload: Workload, node_count: int) -> None:
        self.workload = workload
        self.sim = Simulation(trace=False)
        addresses = tuple(f"n{i}" for i in range(node_count))
        params = {name: addresses if value is ALL else value for name, value in workload.params.items()}
        self.nodes = [self.sim.add(workload.program, address, **params) for address in addresses]
        if workload.server is not None:
            self.sim.add(workload.server, "server")
        workload.connect(self.nodes)
        self.sim.run(for_s=4)
        self.started = 0
        self.finished = 0
        address, collection = workload.done.split(".", 1)
        attrgetter(collection)(self.sim[address]).on_insert(self._count)

    def _count(self, _: object) -> None:
        self.finished += 1

    def start(self) -> None:
        """Start the next operation."""
        self.started += 1
        self.workload.start(self.nodes, self.started)

    def perform(self, count: int) -> None:
        """Start some operations at once, and run until as many have finished."""
        goal = self.finished + count
        for _ in range(count):
            self.start()
        self.sim.run_until(lambda: self.finished >= goal, limit_s=60)

    def lose_an_operation(self) -> None:
        """Start an operation whose first messages are lost. Until it is resent, a protocol that keeps an order holds back all others."""
        self.sim.partition("n0", for_s=0.01)
        self.start()
        self.sim.run(for_s=0.02)


# -- programs that complete a protocol


class PromptVoter(std.Voting):
    @rule
    def opinion(self):
        self.answer <= (row(a, choice=a.question) for a in self.ask)


class SlowVoter(std.Voting):
    """Answers only after the polls that have already arrived, so their callers have to wait."""

    later = loopback("ballot, choice")

    @rule
    def opinion(self):
        self.later <~ self.ask
        self.answer <= self.later


class Willing(std.TwoPhaseCommit):
    @rule
    def agree(self):
        self.vote <= (row(a, yes=True) for a in self.ask)


class Sensor(std.Trickle):
    link = table("node")

    @rule
    def neighbours(self):
        self.near <= self.link


class Site(Bloom):
    stock = table("item -> pieces: int")
    mirror = module(std.Mirror)

    @rule
    def report(self):
        self.mirror.show <= (("n1", "stock", (s.item, s.pieces)) for s in self.stock)


class Borrower(std.LeaseHolder):
    """Gives each lease back as soon as it has it."""

    @rule
    def finish(self):
        self.release <+ (h.resource for h in self.holding)


# -- connections


def join_all(nodes):
    for node in nodes:
        node.join.insert(*(other.address for other in nodes))


def join_replicas(nodes):
    nodes[0].join.insert(*(node.address for node in nodes[1:]))


def tree_edges(nodes):
    """Yield both directions of each edge of a binary tree."""
    for i in range(1, len(nodes)):
        yield nodes[i], nodes[(i - 1) // 2]
        yield nodes[(i - 1) // 2], nodes[i]


def wire(nodes):
    for node, other in tree_edges(nodes):
        node.wire.insert((other.address, 1))


def link(nodes):
    for node, other in tree_edges(nodes):
        node.link.insert(other.address)


# -- operations


def send(nodes, i):
    nodes[0].send.insert(("n1", i, "text"))


def cast(nodes, i):
    nodes[0].cast.insert((i, "text"))


def put(nodes, i):
    nodes[0].put.insert((i, f"key{i}", i))


def put_version(nodes, i):
    nodes[0].put.insert((i, f"key{i}", i, Map()))


def request_put(nodes, i):
    nodes[0].request.insert((i, "server", "put", f"key{i}", i))


def request_version(nodes, i):
    nodes[0].request.insert((i, "server", "put", f"key{i}", (i, Map())))


def shop(nodes, i):
    nodes[0].act.insert((i, 1, "book", 1))
    nodes[0].checkout.insert((i, 1))


def vote(nodes, i):
    for voter in "abc":
        nodes[0].vote.insert((i, voter, "yes"))


def open_ballot(nodes, i):
    nodes[0].open.insert((i, "question"))


def submit(nodes, i):
    nodes[0].submit.insert((i, {node.address: "work" for node in nodes[1:]}))


def track_key(nodes, i):
    nodes[0].hold.insert(f"key{i}")
    nodes[0].locate.insert((i, f"key{i}"))


def start_timers(nodes, i):
    nodes[0].start.insert((i, 0.01), (-i, 1e6))


def change_wire(nodes, i):
    nodes[1].wire.upsert(("n0", 2 + i % 5))


def change_variable(nodes, i):
    nodes[1].var.delete(("n1", i - 1))
    nodes[1].var.insert(("n1", i))


def stamp(nodes, i):
    nodes[0].event.insert(i)


def ask_for_id(nodes, i):
    nodes[0].ask.insert(i)


def wait(nodes, i):
    """Do nothing, because the protocol's own heartbeats are its operations."""


def kept(reason, names):
    return dict.fromkeys(names.split(), reason)


DATA = "the user has stored these rows"
UNORDERED = "message numbers have no order, so only a record of each can reveal a duplicate"
VOTES = kept("the tables are the record of all ballots, and reject late votes", "counted valid count best result")
BALLOTS = VOTES | kept("a voter must give the same vote to a later caller", "called given standing")
REPLICAS = kept(DATA, "store holds")
QUICK_TRICKLE = {"low_s": 0.5, "high_s": 1.0, "beat_s": 0.25, "enough": 4}

WORKLOADS = {
    "BestEffortDelivery": Workload(std.BestEffortDelivery, send, "n1.received", nodes=2, node_degree=0),
    "ReliableDelivery": Workload(std.ReliableDelivery, send, "n1.received", nodes=2, node_degree=1, keeps=kept(UNORDERED, "delivered")),
    "FifoDelivery": Workload(std.FifoDelivery, send, "n1.received", nodes=2, node_degree=1),
    "CausalDelivery": Workload(std.CausalDelivery, send, "n1.received", nodes=2, node_degree=1),
    "BestEffortMulticast": Workload(std.BestEffortMulticast, cast, "n1.received", connect=join_all, nodes=2, node_degree=1),
    "ReliableMulticast": Workload(
        std.ReliableMulticast, cast, "n1.received", connect=join_all, nodes=3, node_degree=2, keeps=kept(UNORDERED, "seen net.delivered")
    ),
    "TotalOrderMulticast": Workload(
        std.TotalOrderMulticast, cast, "n1.received", {"sequencer": "n1"}, join_all, nodes=2, node_degree=1,
        keeps=kept("a new member receives the whole log", "log"),
    ),
    "Trickle": Workload(
        Sensor, lambda nodes, i: nodes[0].put.insert(("setting", i)), "n1.held", QUICK_TRICKLE, link, nodes=2, node_degree=1,
        has_backlog=False,
    ),
    "Trickle with many names": Workload(
        Sensor, lambda nodes, i: nodes[0].put.insert((i, i)), "n1.held", QUICK_TRICKLE, link, nodes=2, keeps=kept(DATA, "held item"),
        slower={"history": "the protocol's summary lists every name"},
    ),
    "Mirror": Workload(
        Site, lambda nodes, i: nodes[0].stock.insert((i, i)), "n1.mirror.seen", nodes=2, node_degree=1,
        keeps=kept(DATA, "stock mirror.show mirror.told mirror.held mirror.seen"),
    ),
    "KeyValueStore": Workload(std.KeyValueStore, put, "n0.response", keeps=kept(DATA, "store")),
    "KeyValueServer": Workload(
        std.KeyValueClient, request_put, "n0.response", server=std.KeyValueServer, node_degree=1, keeps=kept(DATA, "store")
    ),
    "ReplicatedStore": Workload(std.ReplicatedStore, put, "n1.store", connect=join_all, nodes=2, node_degree=2, keeps=REPLICAS),
    "ReplicatedServer": Workload(
        std.KeyValueClient, request_put, "n0.response", server=std.ReplicatedServer, node_degree=1, keeps=kept(DATA, "store")
    ),
    "VersionedStore": Workload(
        std.VersionedStore, put_version, "n0.response", {"write_copies": 2, "gossip_s": 1.0}, join_all, nodes=2, node_degree=2,
        keeps=REPLICAS,
    ),
    "VersionedServer": Workload(
        std.KeyValueClient, request_version, "n0.response", server=std.VersionedServer, node_degree=1, keeps=kept(DATA, "store")
    ),
    "DestructiveCart": Workload(
        std.DestructiveCart, shop, "n1.sold", connect=join_replicas, nodes=2, node_degree=1,
        keeps=kept(DATA, "contents sold receipt") | kept(UNORDERED, "net.delivered"),
    ),
    "DisorderlyCart": Workload(
        std.DisorderlyCart, shop, "n1.complete", connect=join_replicas, nodes=2, node_degree=1,
        keeps=kept(DATA, "cart complete receipt") | kept(UNORDERED, "net.delivered"),
    ),
    "HashRing": Workload(
        std.HashRing, track_key, "n0.located", {"points": 8}, lambda nodes: nodes[0].join.insert(("a", 1), ("b", 1), ("c", 1)),
        keeps=kept(DATA, "held owner before"),
    ),
    "Chord": Workload(
        std.Chord, lambda nodes, i: nodes[1].ask.insert((i, f"key{i}")), "n1.answer", {"landmark": ("n0",), "beat_s": 1.0}, nodes=2,
        node_degree=2,
    ),
    "FailureDetector": Workload(std.FailureDetector, wait, "n0.heard", {"peers": ALL}, nodes=2, node_degree=2, has_backlog=False),
    "AccrualFailureDetector": Workload(
        std.AccrualFailureDetector, wait, "n0.heard", {"peers": ALL}, nodes=2, node_degree=2, has_backlog=False
    ),
    "Membership": Workload(
        std.Membership, wait, "n0.detector.heard", {"seeds": ("n0",)}, nodes=2, node_degree=2, has_backlog=False,
        slower={"nodes": "the output `live` reports all members in every tick, and each heartbeat takes a tick"},
    ),
    "MajorityTally": Workload(std.MajorityTally, vote, "n0.elected", {"electorate": ("a", "b", "c")}, keeps=VOTES),
    "UnanimousTally": Workload(std.UnanimousTally, vote, "n0.elected", {"electorate": ("a", "b", "c")}, keeps=VOTES),
    "RatioTally": Workload(std.RatioTally, vote, "n0.elected", {"electorate": ("a", "b", "c")}, keeps=VOTES),
    "Voting": Workload(PromptVoter, open_ballot, "n0.elected", {"electorate": ALL}, nodes=2, node_degree=1, keeps=BALLOTS),
    "Voting with slow voters": Workload(SlowVoter, open_ballot, "n0.elected", {"electorate": ALL}, nodes=2, node_degree=1, keeps=BALLOTS),
    "TwoPhaseCommit": Workload(
        Willing, submit, "n0.outcome", {"sweep_s": 1.0}, nodes=2, node_degree=1,
        keeps=kept("a decision must answer duplicates until `keep_s` has passed", "decided"),
    ),
    "Leases": Workload(
        Borrower, lambda nodes, i: nodes[0].want.insert(i), "n0.returned", {"renew_s": 1.0}, server=std.LeaseServer, node_degree=1,
        keeps=kept("the next token of a resource must be higher than its last", "lease given_up"),
    ),
    "Leases that are kept": Workload(
        std.LeaseHolder, lambda nodes, i: nodes[0].want.insert(i), "n0.held", server=std.LeaseServer,
        keeps=kept(DATA, "lease wanted held have holding"),
        slower={"history": "the output `holding` compares all leases with the clock in every tick"},
    ),
    "Fence": Workload(
        std.Fence, lambda nodes, i: nodes[0].attempt.insert((i, 1, "work")), "n0.admitted",
        keeps=kept("a former holder of any resource may come back", "highest"),
    ),
    "Routing": Workload(std.Routing, change_wire, "n1.link", connect=wire, nodes=2, node_degree=2, has_backlog=False),
    "Trees": Workload(std.Trees, change_variable, "n0.reach", connect=wire, nodes=2, node_degree=1, has_backlog=False),
    "Gather": Workload(
        std.Gather, lambda nodes, i: nodes[1].load.upsert((float(i), 1, 1)), "n0.total", connect=wire, nodes=2, node_degree=1,
        has_backlog=False,
    ),
    "Inference": Workload(
        std.Inference, lambda nodes, i: nodes[1].factor.upsert(("n1", "reading", ("hot",), (1, 1 + i))), "n1.belief", connect=wire,
        nodes=2, node_degree=1, has_backlog=False,
    ),
    "LamportClock": Workload(std.LamportClock, stamp, "n0.stamped"),
    "VectorClock": Workload(std.VectorClock, stamp, "n0.stamped"),
    "Timers": Workload(std.Timers, start_timers, "n0.expired", keeps=kept("each operation leaves a timer running", "running")),
    "Retry": Workload(
        std.Retry, lambda nodes, i: nodes[0].start.insert(i), "n0.attempt", {"first_s": 1e6, "most_s": 1e6},
        keeps=kept("each operation waits for its second attempt", "trying"),
    ),
    "UniqueIds": Workload(std.UniqueIds, ask_for_id, "n0.given"),
    "Snowflakes": Workload(std.Snowflakes, ask_for_id, "n0.given", {"epoch_s": 0}),
}  # fmt: skip
