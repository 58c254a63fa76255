"""Chooses the nodes, links and frames that a fault hits.

The nemesis, which injects the faults, does not know the protocol. So it infers the roles of the nodes from their frames (packets of
messages). For example, the busiest node is probably the leader. A fault begins at a tick, and the node that runs this tick is the *actor*.

A partition need not put every node on a side. Partial partitions, in which some nodes still reach both sides, cause failures that complete
partitions do not (Alfatafta et al., "Toward a generic fault tolerance technique for partial network partitioning", OSDI 2020).
"""

from __future__ import annotations

import math
from collections import Counter, deque
from collections.abc import Iterable, Mapping, Sequence
from random import Random

from attrs import define

from bloompy.engine.rows.tick_types import Tick
from bloompy.sim.network import SimFrame
from bloompy.sim.node_host import SimHost
from bloompy.testing.fault_search.nemesis.fault_plan import Role
from bloompy.testing.fault_search.nemesis.random_draws import pick

_PARTITION_SHAPES = {"isolate": 5, "class": 2, "link": 1.2, "pair": 0.7, "halves": 0.7}
"""The relative probability of each shape of a partition. The shape says from which nodes the victim is separated:

- "isolate": all other nodes.
- "class": all nodes of one class.
- "link": one peer.
- "pair": all nodes except one peer.
- "halves": a random part of the cluster.
"""

_PARTITION_SHAPES_WITH_CLIENTS = _PARTITION_SHAPES | {"client": 4}
"""With several clients, a partition may also leave one server alone with one client. The clients then see two different systems."""

_STREAMS = {"heartbeats": 3, "channel": 3, "outgoing": 1.5, "incoming": 1}
"""A blackout loses a stream of frames for a while, and a stall delays it.

These are the possible streams, with their relative probabilities:

- "heartbeats": the most frequent channel of a node. Without its heartbeats, the node seems dead although it goes on working.
- "channel": the rarest channel on which the actor's tick sends.
- "outgoing": the link from the actor to one receiver of its tick.
- "incoming": the link from that receiver to the actor.
"""

_FRAMES_PER_NODE = 3
"""To judge which nodes are busy now, we look at the latest frames: this many for each node of the cluster."""


@define(kw_only=True)
class FrameSelector:
    """A filter for the frames that a fault hits. An attribute that is None matches any frame.

    Attributes:
        source, destination: the addresses of the sender and the receiver.
        channel: the frame must contain a message on this channel.
        sent_s: the time at which the frame is sent. This selects the frames of one tick.
        remaining_hits: how many more frames the fault may hit. The caller decreases it after each hit.
    """

    source: str
    destination: str | None = None
    channel: str | None = None
    sent_s: float | None = None
    remaining_hits: int = 1_000

    def matches(self, frame: SimFrame) -> bool:
        """Return whether the fault may hit a frame."""
        return (
            self.remaining_hits > 0
            and frame.source == self.source
            and self.destination in (None, frame.destination)
            and self.sent_s in (None, frame.sent_s)
            and (self.channel is None or self.channel in frame.channels)
        )


class TargetChooser:
    """Watches the traffic of one run, and uses it to choose the targets of faults.

    The simulation reports its events with the `record_` methods. The `choose_` methods draw random numbers.

    Args:
        hosts: the nodes of the simulation, by address.
        random: the source of random numbers.
    """

    def __init__(self, hosts: Mapping[str, SimHost], random: Random) -> None:
        self._hosts = hosts
        self._random = random
        self._recent_frames: deque[SimFrame] = deque(maxlen=256)
        # For each node, the nodes with which it has exchanged a frame in either direction.
        self._peers: dict[str, dict[str, None]] = {}
        # For each node, the sender of the last frame that arrived there.
        self._last_sender: dict[str, str] = {}
        # For each link `(sender, receiver)`, when the last frame that arrived over it was sent.
        self._arrived_sent_s: dict[tuple[str, str], float] = {}
        # The links `(sender, receiver)` that have carried a multicast. The dict serves as an ordered set.
        self._multicast_links: dict[tuple[str, str], None] = {}
        # The nodes that have had input from the test.
        self._input_nodes: set[str] = set()
        # The receivers of the messages that a node sent in a tick with input from the test.
        self._contacted_nodes: set[str] = set()

    def record_input(self, node: SimHost, tick: Tick) -> None:
        """Record that a tick of a node had input from the test."""
        self._input_nodes.add(node.address)
        self._contacted_nodes.update(self.receivers(node, tick))

    def record_send(self, frame: SimFrame) -> None:
        """Record a frame that is being sent. Frames that a partition stops are not passed to this method."""
        if self._recent_frames:
            # Two frames in a row are a multicast if they have the same sender and time, and a common channel.
            previous = self._recent_frames[-1]
            is_same_burst = previous.sent_s == frame.sent_s and previous.source == frame.source
            if is_same_burst and not set(frame.channels).isdisjoint(previous.channels):
                self._multicast_links[frame.source, previous.destination] = None
                self._multicast_links[frame.source, frame.destination] = None
        self._recent_frames.append(frame)
        if frame.destination not in self._peers.get(frame.source, ()):
            self._peers.setdefault(frame.source, {})[frame.destination] = None
            self._peers.setdefault(frame.destination, {})[frame.source] = None

    def record_arrival(self, frame: SimFrame) -> None:
        """Record that a frame arrives at its destination."""
        self._last_sender[frame.destination] = frame.source
        self._arrived_sent_s[frame.source, frame.destination] = frame.sent_s

    def has_heard(self, receiver: str, sender: str, since_s: float) -> bool:
        """Return whether the last frame that a node has received from a sender was sent at this time or later."""
        return self._arrived_sent_s.get((sender, receiver), -math.inf) >= since_s

    def broadcast_channels(self, node: SimHost, tick: Tick) -> list[str]:
        """Return the channels on which a tick of `node` sends to several other nodes."""
        return [channel for channel, rows in tick.sent.items() if len(rows) > 1 and len(self.receivers(node, tick, [channel])) > 1]

    def receivers(self, node: SimHost, tick: Tick, channels: Iterable[str] | None = None) -> list[str]:
        """Return the other nodes to which a tick of `node` sends on any channel, or on these, in the order of the nodes."""
        collections = node.machine.program.by_name
        address_columns = {channel: collections[channel].schema.address for channel in channels or tick.sent}
        addresses = {row[column] for channel, column in address_columns.items() if column is not None for row in tick.sent[channel]}
        if client_hosts := node.sim.client_hosts:
            addresses = {client_hosts.get(address, address) for address in addresses}
        return [address for address in self._hosts if address in addresses and address != node.address]

    def choose[T](self, options: Sequence[T]) -> T:
        """Return one of the options at random."""
        return options[int(self._random.random() * len(options))]

    def choose_victim(self, role: Role, candidates: Sequence[str], actor: SimHost, tick: Tick, previous: str | None) -> str:
        """Return the address of a candidate that has the given role.

        If no candidate has this role, return the actor. If the actor is not a candidate either, return any candidate.

        Args:
            role: the role that the victim should have.
            candidates: the addresses of the nodes that the fault may hit. There must be at least one.
            actor, tick: the node at whose tick the fault begins, and this tick.
            previous: the victim of the fault that this fault follows, or None if there is no such fault.
        """
        match role:
            case "actor":
                wanted = [actor.address]
            case "sender":
                wanted = [self._last_sender.get(actor.address, "")]
            case "receiver":
                wanted = self.receivers(actor, tick)
            case "busiest":
                wanted = self._busiest([address for address in candidates if address != previous])
            case "fed":
                wanted = sorted(self._input_nodes)
            case "previous":
                wanted = [previous or ""]
            case "other":
                wanted = [address for address in candidates if address != (previous or actor.address)]
            case "any":
                wanted = list(candidates)
        possible = [address for address in wanted if address in candidates]
        if possible:
            return self.choose(possible)
        # Call `choose` even for a single option. It consumes a random number, and skipping that number would change all later faults of the
        # run.
        return self.choose([actor.address] if actor.address in candidates else candidates)

    def is_busiest(self, address: str, previous: str | None) -> bool:
        """Return whether a node is the busiest one, or nearly so. The node `previous` does not compete."""
        return address in self._busiest([other for other in self._hosts if other != previous])

    def _busiest(self, candidates: Sequence[str]) -> list[str]:
        """Return the candidates that sent and received the largest number of recent frames, or nearly as many.

        This usually finds the leader, because a leader sends to all nodes, and all nodes answer.
        """
        load: Counter[str] = Counter()
        for frame in list(self._recent_frames)[-_FRAMES_PER_NODE * len(self._hosts) :]:
            load[frame.source] += 2
            load[frame.destination] += 1
        max_load = max((load[address] for address in candidates), default=0)
        return [address for address in candidates if load[address] >= 0.85 * max_load]

    def choose_stream(self, actor: SimHost, receiver: str, rarest_channel: str | None) -> FrameSelector:
        """Choose the stream of frames that a fault drops (a blackout) or delays (a stall) for a while.

        Args:
            actor: the node at whose tick the fault begins.
            receiver: a node to which this tick sends.
            rarest_channel: the rarest channel on which this tick sends.
        """
        match pick(self._random, _STREAMS):
            case "heartbeats" if self._recent_frames:
                senders = [frame.source for frame in self._recent_frames]
                source = self.choose(senders[-_FRAMES_PER_NODE * len(self._hosts) :])
                channels = Counter(channel for frame in self._recent_frames if frame.source == source for channel in frame.channels)
                return FrameSelector(source=source, channel=max(channels, key=channels.__getitem__, default=None))
            case "channel":
                return FrameSelector(source=actor.address, channel=rarest_channel)
            case "incoming":
                return FrameSelector(source=receiver, destination=actor.address)
        # This is "outgoing", and also "heartbeats" before the first frame.
        return FrameSelector(source=actor.address, destination=receiver)

    def _clients(self) -> list[str]:
        """Return the nodes that look like clients, or an empty list if the cluster does not seem to have clients and servers.

        The nodes that get input from the test count as clients, on two conditions. They must never talk to each other, and at least one
        node must get no input.
        """
        input_nodes = [address for address in self._hosts if address in self._input_nodes]
        if len(input_nodes) >= len(self._hosts):
            return []
        talk_to_each_other = any(peer in self._input_nodes for address in input_nodes for peer in self._peers.get(address, ()))
        return [] if talk_to_each_other else input_nodes

    def choose_lagging_link(self) -> tuple[str, str] | None:
        """Return the sender and one receiver of a multicast.

        If there has been no multicast, use any recent frame. If there has been no frame either, return None.
        """
        links = list(self._multicast_links) or [(frame.source, frame.destination) for frame in self._recent_frames]
        links = [(source, destination) for source, destination in links if destination in self._hosts and destination != source]
        return self.choose(links) if links else None

    def choose_minority_pair(self, victim: str, previous: str | None) -> list[str]:
        """Return the victim and a node of its class other than `previous`. Return only the victim if two nodes would be a majority."""
        victim_class = type(self._hosts[victim].program)
        peers = [address for address, host in self._hosts.items() if address != victim and type(host.program) is victim_class]
        return [victim, self.choose([peer for peer in peers if peer != previous])] if len(peers) > 2 else [victim]

    def choose_sides(self, victim: str, actor: SimHost, tick: Tick) -> tuple[list[str], list[str]]:
        """Return the addresses on the two sides of a partition that hits `victim`. The cluster must have at least two nodes.

        `actor` is the node at whose tick the partition begins. `_PARTITION_SHAPES` describes the possible shapes.
        """
        random = self._random
        hosts = self._hosts
        others = [address for address in hosts if address != victim]
        # Several shapes need one peer of the victim. We prefer a peer that takes part in the current tick.
        peers = [address for address in others if address in self._peers.get(victim, ())] or others
        in_this_tick = (*self.receivers(actor, tick), self._last_sender.get(actor.address), actor.address)
        involved_peers = [address for address in peers if address in in_this_tick]
        peer = self.choose(involved_peers if involved_peers and random.random() < 0.6 else peers)
        # The default shape is "isolate".
        side = [victim]
        other_side = others
        clients = self._clients()
        match pick(random, _PARTITION_SHAPES_WITH_CLIENTS if len(clients) > 1 else _PARTITION_SHAPES):
            case "client":
                servers = [address for address in hosts if address not in clients]
                contacted = [address for address in servers if address in self._contacted_nodes] or servers
                server = victim if victim in contacted else self.choose(contacted)
                side = [server, self.choose(clients)]
                other_side = [address for address in hosts if address not in side]
            case "class":
                other_side = [address for address in others if type(hosts[address].program) is type(hosts[peer].program)]
            case "link":
                other_side = [peer]
            case "pair" if len(others) > 1:
                side = [victim, peer]
                other_side = [address for address in others if address != peer]
            case "halves":
                other_side = [address for address in others if address == peer or random.random() < 0.5]
                side = [address for address in hosts if address not in other_side]
        # The order is random, because it gives the direction of a one-way partition.
        return (side, other_side) if random.random() < 0.5 else (other_side, side)
