"""Describes the faults of a run, and names the messages that they hit.

A schedule identifies a frame (a batch of messages) only by its number: "the 3rd frame from server to bob".
A reader understands `grant(1.0)` better, so this module adds the messages in the frame.
"""

from __future__ import annotations

from bloompy.base.markup.value_format import rows_text
from bloompy.pictures.mirror_payloads import MirrorPayloads
from bloompy.sim.core.simulation import SimulationCore
from bloompy.sim.schedule import Decision, Point, Schedule
from bloompy.sim.sent_frames import FRAME_FAULTS, SentFrames


def describe_faults(schedule: Schedule, sim: SimulationCore) -> tuple[str, ...]:
    """Return a line for each fault in the schedule of a run. If the fault hit a frame, the line ends with the frame's first message.

    The test's own random choices and skipped operations are left out. `sim` is the simulation of that run, with its trace.
    """
    payloads = MirrorPayloads(sim.trace.programs.values())
    address_columns = {
        collection.name: collection.schema.address
        for program in sim.trace.programs.values()
        for collection in program.collections
        if collection.kind == "channel"
    }
    has_frame_faults = any(decision.kind in FRAME_FAULTS for decision in schedule.decisions)
    frames = SentFrames(sim.trace.events if has_frame_faults else ())

    def describe(decision: Decision) -> str:
        if decision.kind not in FRAME_FAULTS or not len(sim.trace):
            return decision.words
        frame = frames.hit_by(decision)
        if frame is None:
            return decision.words + _folded_frame_text(sim, decision.at)
        messages = rows_text(payloads.rows(frame.rows), address_columns)
        first_message = f": {messages[0]}" if messages else ""
        other_messages = f" and {len(messages) - 1:,} more" if len(messages) > 1 else ""
        return decision.words + first_message + other_messages

    return tuple(describe(decision) for decision in schedule.decisions if decision.kind not in ("skip", "draw"))


def _folded_frame_text(sim: SimulationCore, point: Point) -> str:
    """Say what a frame was about that the trace leaves out because only a group needs it. Return "" for any other frame."""
    source, destination = (sim.hosts.get(str(address)) for address in point[:2])
    if source is None or destination is None or sim.network.sent_count(source.address, destination.address) < int(point[2]):
        return ""
    is_of_log = source.shown_as is not None and source.shown_as is destination.shown_as
    if is_of_log:
        return ": a message of the replicas' log"
    return ": a message that finds the right member of a group" if sim.groups else ""
