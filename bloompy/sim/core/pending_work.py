"""Describes what a simulation is still busy with, for the hints of errors.

The texts name only what a user can change. So they leave out the messages with which a replicated group keeps its log and finds its leader.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from bloompy.base.human_readable_text import counted, short_place, time_text
from bloompy.base.user_code.ownership import is_core_file
from bloompy.language.ir.nodes import Program, Rule, Scan
from bloompy.runtime.groups.routing_channels import ROUTING_CHANNELS
from bloompy.sim.core.cluster_state import VirtualCluster
from bloompy.sim.network import ArrivalCallback, SimFrame
from bloompy.sim.tasks import Task

_MAX_NAMES = 3
_MAX_RULES = 2


class _Stream(NamedTuple):
    """The messages that one node sends on one channel."""

    source: str
    channel: str


def describe_pending_work(sim: VirtualCluster, clients: Iterable[Task]) -> str:
    """Say how many frames, calls and clients the simulation is waiting for, and which nodes are down."""
    down = [sim.shown_name(node.address) for node in sim.members.values() if not node.up]
    waiting = sum(not task.done() for task in clients)
    frames = frames_in_flight(sim)
    parts = [describe_frames(sim, frames)] if frames else []
    other_count = sim.agenda.busy - len(frames)
    if other_count > 0 or not frames:
        parts.append(f"{counted(other_count, 'call')} pending")
    text = f"at {time_text(sim.now)}: {', '.join(parts)}, {counted(waiting, 'client')} waiting"
    return f"{text}, down: {', '.join(down)}" if down else text


def describe_missing_timers(sim: VirtualCluster) -> str:
    """Return a clause to append to the hint of a wait that has failed, if running nodes have timeouts that nothing wakes. Else ""."""
    from bloompy.language.analysis.missing_timers import REMEDY, describe_unwoken, unwoken_timeouts  # Only a failing test needs it.

    programs = {id(host.machine.program): host.machine.program for host in sim.hosts.values() if host.up and hasattr(host, "machine")}
    sentences = dict.fromkeys(describe_unwoken(rule) for program in programs.values() for rule in unwoken_timeouts(program))
    return f"; {'; '.join(sentences)}: if the test waits for that, {REMEDY}" if sentences else ""


def describe_recent_work(sim: VirtualCluster, since_s: float) -> list[str]:
    """Return phrases about the work that no frame in flight shows. A request spends most of its time inside the log of its group."""
    in_flight = {channel for frame in frames_in_flight(sim) for channel in frame.channels}
    streams = [_Stream(*stream) for stream, sent_s in sim.network.last_sent_s.items() if sent_s >= since_s]
    # A call to a group sends nothing until it knows the leader.
    callers = [host for host in sim.hosts.values() if host.up and host.front.outbox.is_routing]
    streams += [_Stream(host.address, call.request) for host in callers for line in host.front.calls.lines.all() for call in line.sent]
    channels = _channels_text(sim, [stream for stream in streams if stream.channel not in in_flight])
    phrases = [f"the latest messages were {channels}"] if channels else []
    for address in dict.fromkeys(host.shown_as.address for host in sim.hosts.values() if host.shown_as and host.shown_as.is_busy):
        timers = _timers_text(sim.nodes[address].program.program_ir)
        phrases.append(f"the replicas of {address} still have input to agree on" + (f", perhaps from the timer {timers}" if timers else ""))
    return phrases


def describe_clients(sim: VirtualCluster, clients: Sequence[Task]) -> str:
    """Return a text such as "work at ann (worker.py:12)", with the line in which each of the first few clients waits."""
    texts = []
    for task in clients[:_MAX_NAMES]:
        code = task.progress.code
        node = f" at {sim.shown_name(task.address)}" if task.address else ""
        place = short_place(f"{code.co_filename}:{task.progress.line or code.co_firstlineno}")
        texts.append(f"the client{node}" if is_core_file(code.co_filename) else f"{code.co_name}{node} ({place})")
    return ", ".join(texts) + (" and others" if len(clients) > _MAX_NAMES else "")


def frames_in_flight(sim: VirtualCluster, until_s: float = math.inf) -> list[SimFrame]:
    """Return the frames for which `settle` waits, and which arrive by the time `until_s`. The first to arrive comes first."""
    callbacks = [call.callback for due_s, call in sim.agenda.waiting() if due_s <= until_s and not call.idle]
    return [callback.frame for callback in callbacks if isinstance(callback, ArrivalCallback)]


def describe_frames(sim: VirtualCluster, frames: list[SimFrame]) -> str:
    """Return a text such as "2 frames in flight with ping (sent by Gossip.beat at gossip.py:12)"."""
    channels = _channels_text(sim, [_Stream(frame.source, channel) for frame in frames for channel in sorted(frame.channels)])
    return f"{counted(len(frames), 'frame')} in flight" + (f" with {channels}" if channels else "")


def _channels_text(sim: VirtualCluster, streams: list[_Stream]) -> str:
    """Name the most frequent channels, each with the rules that send on it. Return "" if none is a channel of the user."""
    streams = [stream for stream in streams if not _is_of_group(sim, stream)]
    texts = []
    for channel, _ in Counter(stream.channel for stream in streams).most_common(_MAX_NAMES):
        sources = dict.fromkeys(stream.source for stream in streams if stream.channel == channel and stream.source in sim.hosts)
        rules = [rule for source in sources for rule in _program_at(sim, source).rules if rule.head == channel]
        declared = (_program_at(sim, source).by_name.get(channel) for source in sources)
        if any(collection is not None and collection.served for collection in declared):
            texts.append("responses" if rules and channel.startswith("bloompy.") else f"requests for {channel.rpartition('.')[0]}")
        else:
            texts.append(channel + _rules_text("sent", rules))
    return " and ".join(texts)


def _timers_text(program: Program) -> str:
    """Name the timers of a program, each with the rules that loop over it."""
    texts = []
    for timer in [collection.name for collection in program.collections if collection.kind == "periodic"][:_MAX_NAMES]:
        rules = [rule for rule in program.rules if any(isinstance(part, Scan) and part.collection == timer for part in rule.query.body)]
        texts.append(timer + _rules_text("read", rules))
    return " or ".join(texts)


def _rules_text(verb: str, rules: list[Rule]) -> str:
    """Return a text such as " (sent by Gossip.beat at gossip.py:12)", or "" without rules."""
    places = list(dict.fromkeys(rule.place for rule in rules))
    if not places:
        return ""
    return f" ({verb} by {' or '.join(places[:_MAX_RULES])}{' or others' if len(places) > _MAX_RULES else ''})"


def _is_of_group(sim: VirtualCluster, stream: _Stream) -> bool:
    """Return whether messages belong to the log or the routing of a group."""
    host = sim.hosts.get(stream.source)
    is_of_log = host is not None and host.shown_as is not None and stream.channel in host.machine.program.by_name
    return is_of_log or stream.channel in ROUTING_CHANNELS


def _program_at(sim: VirtualCluster, address: str) -> Program:
    """Return the user's program at a node. The `machine` of a replica runs the log instead."""
    host = sim.hosts[address]
    return host.machine.program if host.shown_as is None else sim.nodes[host.shown_as.address].program.program_ir
