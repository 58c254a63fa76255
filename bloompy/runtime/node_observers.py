"""`NodeObservers`, which starts and stops all that watches a `Node`: its recorder, monitor, explainer and alarms."""

from __future__ import annotations

import logging
import os

from bloompy.base.limits import Limits
from bloompy.base.throttled_failure_log import only_watches
from bloompy.errors import InvariantViolation
from bloompy.errors.private_values import WITHHELD
from bloompy.program import Bloom, machine_of
from bloompy.runtime.asyncio_clock import LoopClock
from bloompy.runtime.counters import Counters
from bloompy.runtime.driver import Driver
from bloompy.runtime.explainer.child_process_proxy import Explainer
from bloompy.runtime.interfaces import Store, Transport
from bloompy.runtime.observing.incident_triggers import IncidentTriggers, make_room
from bloompy.runtime.observing.introspection import Introspection
from bloompy.runtime.observing.self_monitor import SelfMonitor
from bloompy.runtime.observing.server_info import ServerInfo
from bloompy.runtime.recording.file_ring import recording_directory_of
from bloompy.runtime.recording.recorder import Recorder
from bloompy.runtime.recording.redaction import redactor_for

_LOG = logging.getLogger("bloompy.node")


class NodeObservers:
    """The observers of one node. Each is None until it begins, and stays None if the node does not need it.

    A server may replace its node's `about` until the node starts. So the methods that need it take it as an argument.

    Args:
        program, counters, limits: those of the node.
        recording: the directory of the recording. None means a temporary one.
    """

    def __init__(self, program: Bloom, counters: Counters, limits: Limits, recording: str | os.PathLike[str] | None) -> None:
        self._program = program
        self._machine = machine_of(program)
        self._counters = counters
        self._limits = limits
        self._recording = recording
        self._crashes: list[float] = []  # the time of the last record of a killed run, until the event log has it
        self.recorder: Recorder | None = None
        self.alarms: IncidentTriggers | None = None
        self.explainer: Explainer | None = None

    def begin_explainer(self, serves: bool) -> None:
        """Create the explainer, unless it exists. `serves` means that the process exists only to run this node."""
        if self.explainer is None:
            self.explainer = Explainer(self._program, serves)

    def end_explainer(self) -> None:
        """Close the explainer, if there is one."""
        explainer, self.explainer = self.explainer, None
        if explainer is not None:
            explainer.close()

    def make_room(self) -> None:
        """Free space in the directory of the recording. Call this before the store opens, which may need that space."""
        if self._recording is not None:
            make_room(self._recording, self._limits, self._crashes.append)

    @only_watches
    def begin_recorder(self, clock: LoopClock, transport: Transport, about: ServerInfo) -> None:
        """Create the recorder of this start."""
        name = about.called(type(self._program), self._machine.member)
        self.recorder = Recorder(self._program, self._recording, self._limits, clock, transport, name)

    def begin_monitor(self, driver: Driver, transport: Transport, about: ServerInfo) -> SelfMonitor:
        """Create and start the monitor and the alarms, and connect them to the driver and the recorder."""
        monitor = driver.runner.monitor = SelfMonitor(type(self._program), self._machine, self._counters, about)
        while self._crashes:
            monitor.event_log.add("crashed", self._crashes.pop(), monitor.began)
        monitor.redactor = redactor_for(type(self._program), transport)
        driver.results.replies = monitor.requests.replies
        if self.recorder is not None:
            monitor.event_detector.on_leadership_change = self.recorder.led
        if self.recorder is not None and self._recording is not None:
            self.alarms = IncidentTriggers(self.recorder, LoopClock(self._machine.clock), self._limits.recorded_bytes)
            self.recorder.on_failure = self.alarms.failed
            monitor.event_detector.on_leader = self.alarms.follows
        monitor.start(LoopClock(self._machine.clock))
        return monitor

    def introspection(self, monitor: SelfMonitor) -> Introspection:
        """Return the object that answers the questions of tools such as `bloompy ui`."""
        return Introspection(self._program, self._counters, monitor, self.recorder, self.explainer)

    def log_violation(self, violation: InvariantViolation) -> None:
        """Log a violation that does not undo its tick, and raise an alarm."""
        if self._counters.shown.hides_values:
            _LOG.error("the invariant %s is violated; %s", violation.rule, WITHHELD)
        else:
            _LOG.error("%s", violation)
        if self.alarms is not None:
            self.alarms.failed(violation)

    def stop(self, error: BaseException | None) -> None:
        """Stop watching, and finish the recording. `error` is what has ended the node, if anything."""
        if self.alarms is not None:
            self.alarms.stop()
        self.end_explainer()
        if self.recorder is not None:
            self.recorder.close(error)

    async def close(self, error: BaseException | None) -> None:
        """Let the alarms save their last incidents. Call this after the node has closed its transport and its store."""
        if self.alarms is not None:
            await self.alarms.close(error)


def recording_beside(store: Store | None) -> os.PathLike[str] | None:
    """Return the default directory of the recording, beside the store's file. Return None if the store is not a file."""
    path = getattr(store, "path", None)
    return recording_directory_of(path) if isinstance(path, str | os.PathLike) else None
