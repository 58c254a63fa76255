"""`NodePeers`: what the transport of a simulated node knows about other nodes without sending a frame."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Protocol

from bloompy.runtime.calls.reply_verdicts import OwnVerdicts
from bloompy.runtime.driver import Driver
from bloompy.runtime.groups.addresses import Layout
from bloompy.sim.clock import CallQueue
from bloompy.sim.links.slow_transfers import SlowTransfers
from bloompy.sim.network import Network


class _PeerTransport(Protocol):
    transfer_listeners: list[Callable[[str], object]]


class _Peer(Protocol):
    """The `SimHost` of another node. It has no `front` before its first start."""

    up: bool

    @property
    def front(self) -> Driver: ...
    @property
    def transport(self) -> _PeerTransport: ...
    def paused_until(self, now: float) -> float | None: ...


class NodePeers:
    """Looks into the other hosts and the network for the node at `address`. The other arguments are those of the simulation."""

    def __init__(
        self, address: str, hosts: Mapping[str, _Peer], layouts: Mapping[str, Layout], network: Network, agenda: CallQueue
    ) -> None:
        self._address = address
        self._hosts = hosts
        self._layouts = layouts
        self._network = network
        self._agenda = agenda

    def verdicts_at(self, address: str) -> OwnVerdicts | None:
        """Return how the node or group at an address answers calls, or None if nothing has run there."""
        members = self._layouts[address][0] if address in self._layouts else (address,)
        hosts = [host for host in map(self._hosts.get, members) if host is not None and hasattr(host, "front")]
        return max(hosts, key=lambda host: host.up).front.verdicts if hosts else None

    def waits_in_call(self, address: str, channel: str) -> bool:
        """Return whether the node at an address has a call in flight on this channel."""
        host = self._hosts.get(address)
        return host is not None and hasattr(host, "front") and any(call.request == channel for call in host.front.calls.in_flight())

    def frames_in_flight(self, address: str, channels: set[str]) -> set[int]:
        """Return the numbers of the frames with rows of these channels that are in flight between this node and a node or group."""
        pairs = [{self._address, member} for members in self._layouts.get(address, ((address,),)) for member in members]
        frames = [frame for frame in self._network.undelivered_frames() if {frame.source, frame.destination} in pairs]
        return {frame.number for frame in frames if not channels.isdisjoint(frame.channels)}

    def has_duplicated(self, channels: Iterable[str]) -> bool:
        """Return whether the network has duplicated a frame of one of these channels, from or to this node."""
        duplicated = self._network.duplicated_channels.get(self._address)
        return duplicated is not None and not duplicated.isdisjoint(channels)

    def slow_transfers(self) -> SlowTransfers:
        """Return a new follower of the queues of this node's links. It reports to the transports at both ends."""
        hosts = self._hosts

        def report(address: str, peer: str) -> None:
            for listener in hosts[address].transport.transfer_listeners:
                listener(peer)

        def is_running(address: str) -> bool:
            return address in hosts and hosts[address].up and hosts[address].paused_until(self._agenda.now) is None

        return SlowTransfers(self._network, self._address, report, is_running)
