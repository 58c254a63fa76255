"""Says which messages keep a simulation busy, and which rules send them."""

from __future__ import annotations

import math
from collections import Counter

from bloompy.base.human_readable_text import counted
from bloompy.sim.core.cluster_state import VirtualCluster
from bloompy.sim.network import ArrivalCallback, SimFrame

_MAX_CHANNELS = 3
_MAX_RULES = 2


def frames_in_flight(sim: VirtualCluster, until_s: float = math.inf) -> list[SimFrame]:
    """Return the frames that are on their way, and arrive by the time `until_s`. The first to arrive comes first."""
    return [call.callback.frame for due_s, call in sim.agenda.waiting() if due_s <= until_s and isinstance(call.callback, ArrivalCallback)]


def describe_frames(sim: VirtualCluster, frames: list[SimFrame]) -> str:
    """Return a text such as "2 frames in flight with ping (sent by Gossip.beat at gossip.py:12)". It names the most frequent channels."""
    frame_counts = Counter(channel for frame in frames for channel in sorted(frame.channels))
    channels = [channel + _senders_text(sim, frames, channel) for channel, _ in frame_counts.most_common(_MAX_CHANNELS)]
    return f"{counted(len(frames), 'frame')} in flight" + (f" with {' and '.join(channels)}" if channels else "")


def _senders_text(sim: VirtualCluster, frames: list[SimFrame], channel: str) -> str:
    """Name the rules that send on a channel at the sources of these frames. Return "" if only Python code sends on it."""
    sources = dict.fromkeys(frame.source for frame in frames if channel in frame.channels)
    programs = [sim.hosts[source].machine.program for source in sources if source in sim.hosts]
    rules = dict.fromkeys(rule.place for program in programs for rule in program.rules if rule.head == channel)
    if not rules:
        return ""
    return f" (sent by {' or '.join(list(rules)[:_MAX_RULES])}{' or others' if len(rules) > _MAX_RULES else ''})"
