"""Describes the faults of a run, and names the messages that they hit.

A schedule identifies a frame (a batch of messages) only by its number: "the 3rd frame from server to bob".
A reader understands `grant(until=1.0)` better, so this module adds the messages in the frame.
A schedule also says only what was planned. The test may end a fault early, and the run may end before it. The trace shows that.
"""

from __future__ import annotations

from collections import Counter

from attrs import evolve

from bloompy.base.human_readable_text import time_text
from bloompy.inspection.pictures.mirror_payloads import MirrorPayloads
from bloompy.runtime.recording.trace_events import Event
from bloompy.sim.core.simulation import SimulationCore
from bloompy.sim.schedule import TIMED_KINDS, Decision, Point, Schedule, is_change
from bloompy.sim.traces.sent_frames import FRAME_FAULTS, SentFrames, message_texts

NO_FAULTS = "none: the test fails without faults"
ONLY_OWN_FAULTS = "only the faults that the test causes itself"

_TIME_TOLERANCE_S = 1e-9
_KINDS_BY_WORDS = {" crashes": "crash", " pauses for ": "pause", " jumps by ": "jump", " is starved": "starve", " is slow": "slow_disk"}
_NO_NEW_FAULTS = ("the faults end", "all partitions end", " restarts", " stops", " cannot start")


def describe_faults(schedule: Schedule, sim: SimulationCore) -> tuple[str, ...]:
    """Return a line for each fault in the schedule of a run. If the fault hit a frame, the line ends with the frame's first message.

    The test's own random choices and skipped operations are left out. `sim` is the simulation of that run, with its trace.
    """
    payloads = MirrorPayloads(sim.trace.programs.values())
    frames = SentFrames(sim.trace)

    def contents(decision: Decision) -> str:
        if decision.kind not in FRAME_FAULTS or not len(sim.trace):
            return ""
        frame = frames.hit_by(decision)
        if frame is None:
            return _folded_frame_text(sim, decision.at)
        messages = message_texts(frame, payloads.rows(frame.rows), sim.trace.programs)
        first_message = f": {messages[0]}" if messages else ""
        return first_message + (f" and {len(messages) - 1:,} more" if len(messages) > 1 else "")

    lines = tuple(words + contents(decision) for decision, words in actual_faults(schedule, sim).items())
    return lines or ((ONLY_OWN_FAULTS,) if has_own_faults(sim) else ())


def actual_faults(schedule: Schedule, sim: SimulationCore) -> dict[Decision, str]:
    """Return a sentence for each fault of a schedule, which says what it has really done in the run `sim`."""
    frames = SentFrames(sim.trace)
    deliveries = Counter(event.frame for event in sim.trace if event.kind == "deliver")
    calm_s = next((event.time for event in sim.trace if event.kind == "fault" and event.text == "the faults end"), sim.now)

    def describe(fault: Decision) -> str:
        match fault.kind:
            case kind if kind in TIMED_KINDS and fault.value[0] > calm_s:
                return f"{fault.words} (planned, but it never begins)"
            case "partition":
                return _partition_text(fault, sim)
            case "crash" | "disk" if fault.at in sim.notes.outages:
                return _outage_text(fault, sim)
            case "corrupt" if fault.at in sim.network.corrupted_bytes:
                return f"{fault.words} at byte {sim.network.corrupted_bytes[fault.at]}"
            case "duplicate" if (frame := frames.hit_by(fault)) is not None and deliveries[frame.frame] < 2:
                return f"{fault.words} (planned, but {'only one' if deliveries[frame.frame] else 'no'} copy is delivered)"
        return fault.words

    return {fault: describe(fault) if len(sim.trace) else fault.words for fault in filter(is_change, schedule.decisions)}


def has_own_faults(sim: SimulationCore) -> bool:
    """Return whether the trace has faults that the schedule lacks, because the test has caused them by hand."""
    scheduled = Counter(decision.kind for decision in sim.schedule.decisions)
    return bool(Counter(filter(None, map(_kind_of_fault, sim.trace))) - scheduled)


def _kind_of_fault(event: Event) -> str:
    """Return the kind of decision that causes such an event, "by hand" if none does, or "" if the event begins no fault."""
    if event.kind in ("crash", "hold") or (event.kind, event.text) == ("drop", "lost"):
        return event.kind
    if event.kind != "fault" or "failure" in event.rows or any(words in event.text for words in _NO_NEW_FAULTS):
        return ""
    return next((kind for words, kind in _KINDS_BY_WORDS.items() if words in event.text), "by hand")


def _partition_text(fault: Decision, sim: SimulationCore) -> str:
    """Describe a partition with its real end, because `heal` and `calm` cut it short."""
    start, end, group, other, one_way = fault.value
    planned = start, frozenset(group), frozenset(other), one_way
    ends = [cut.end for cut in sim.trace.partitions if (cut.start, cut.group, cut.other, cut.one_way) == planned]
    return fault.words if end in ends or not ends else evolve(fault, value=[start, ends[0], group, other, one_way]).words


def _outage_text(fault: Decision, sim: SimulationCore) -> str:
    """Describe a crash or a disk error with the real last tick and the real restart of its node."""
    node = fault.at[0]
    position = sim.notes.outages[fault.at]
    later = sim.trace.events[position:]
    if fault.kind == "crash" and fault.at[1] == "tick":
        # One event can run several ticks. A crash that is planned after any of them strikes after the last.
        # The trace leaves out the ticks of single replicas, so their crashes keep the planned number.
        shown_ticks = sum((event.kind, event.node) == ("tick", node) for event in sim.trace.events[:position])
        fault = evolve(fault, at=(node, "tick", max(int(fault.at[2]), shown_ticks)))
    # If the trace shows replicas as one node, only the text of an event names the replica.
    restart = next((event for event in later if (event.kind, event.node) == ("restart", node) or event.text == f"{node} restarts"), None)
    down_s, endless = (fault.value[0], [None, fault.value[1]]) if fault.kind == "crash" else (fault.value[1], [fault.value[0], None])
    stays_down = evolve(fault, value=endless).words
    if restart is None:
        return stays_down if down_s is None else f"{stays_down} until the run ends"
    if down_s is not None and abs(restart.time - later[0].time - down_s) < _TIME_TOLERANCE_S:
        return fault.words
    return f"{stays_down} until {time_text(restart.time)}"


def _folded_frame_text(sim: SimulationCore, point: Point) -> str:
    """Say what a frame was about that the trace leaves out because only a group needs it. Return "" for any other frame."""
    source, destination = (sim.hosts.get(str(address)) for address in point[:2])
    if source is None or destination is None or sim.network.sent_count(source.address, destination.address) < int(point[2]):
        return ""
    is_of_log = source.shown_as is not None and source.shown_as is destination.shown_as
    if is_of_log:
        return ": a message of the replicas' log"
    return ": a message that finds the right member of a group" if sim.groups else ""
