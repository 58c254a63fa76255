"""The network of a group under test. It can cut links between two events, and deliver frames that are long out of date."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from itertools import permutations
from math import ceil
from random import Random

from bloompy.errors import SimulationError
from bloompy.sim import Simulation
from bloompy.sim.network import Link, SimFrame

_BUSY_FRAMES = 20
"""If each answer causes a new request, copies multiply. So no frame is duplicated while so many are in flight."""
_QUICK_FRAMES = 400
"""Stuck members may answer each other forever. So after this many frames without a new fault, frames arrive only once in a beat."""
_FLOOD_FRAMES = 5_000
"""So many frames in flight mean that the log's own messages multiply. The run would never end."""


class Links:
    """The links between all members. A cut link holds its frames, so that they may still arrive later.

    Attributes:
        sent: all frames so far.
        duplicates: whether frames arrive twice.
        delay_s: how late some frames arrive.
    """

    def __init__(self, sim: Simulation, members: Sequence[str], random: Random, beat_s: float) -> None:
        self._sim = sim
        self._random = random
        self._links = [sim.link(source, destination) for source, destination in permutations(members, 2)]
        self._latency_s = sim.network.default_latency_s
        self._beat_s = beat_s
        self._last_quick_frame = _QUICK_FRAMES
        self.sent: list[SimFrame] = []
        self.duplicates = False
        self.delay_s = 0.0
        sim.network.on_send = self._on_send

    def connect(self, sides: Sequence[Collection[str]]) -> None:
        """Cut all links but those within each side. That also stops the frames in flight."""
        network = self._sim.network
        self._last_quick_frame = len(self.sent) + _QUICK_FRAMES
        for link in self._links:
            link.holds = not any(link.source in side and link.destination in side for side in sides)
        for frame in network.undelivered_frames():
            if network.link(frame.source, frame.destination).holds:
                network.catch(frame.number)

    def lose(self, share: float) -> None:
        """Lose this share of all further frames."""
        for link in self._links:
            link.drop = share

    def release(self, share: float) -> None:
        """Deliver this share of the frames that wait on links which work again, and lose the others."""
        for link in self._links:
            for held in [] if link.holds else list(link.held):
                if self._random.random() < share:
                    held.release()
                else:
                    held.drop()

    def echo(self, member: str) -> None:
        """Deliver copies of some earlier frames to a member, even over cut links."""
        frames = [frame for frame in self.sent if frame.destination == member]
        # Choose by kind, or nearly all would be heartbeats.
        by_kind: dict[tuple[str, ...], list[SimFrame]] = {}
        for frame in frames:
            by_kind.setdefault((frame.source, *sorted(frame.channels)), []).append(frame)
        for alike in by_kind.values():
            self._copy(self._random.choice(alike[-self._random.choice((1, 4, 30)) :]), after_s=0.0)

    def _on_send(self, frame: SimFrame, link: Link) -> None:
        self.sent.append(frame)
        if self._has_just_sent(_FLOOD_FRAMES):
            self._sim.fail(SimulationError(f"the messages of {', '.join(sorted(frame.channels))} multiply without end"), None)
        is_late = self.delay_s and self._random.random() < 0.3
        link.latency_s = self._latency_s + (self._random.uniform(0, self.delay_s) if is_late else 0.0)
        if len(self.sent) > self._last_quick_frame:
            link.latency_s = ceil((frame.sent_s + link.latency_s) / self._beat_s) * self._beat_s - frame.sent_s
        elif self.duplicates and not link.holds and not self._has_just_sent(_BUSY_FRAMES):
            self._copy(frame, link.latency_s)

    def _has_just_sent(self, frames: int) -> bool:
        return len(self.sent) >= frames and self.sent[-frames].sent_s > self._sim.now - 2 * self._latency_s

    def _copy(self, frame: SimFrame, after_s: float) -> None:
        self._sim.network.record("duplicate", frame, "")
        self._sim.network.arrive_at(self._sim.now + after_s + self._random.uniform(0, self._latency_s), frame)
