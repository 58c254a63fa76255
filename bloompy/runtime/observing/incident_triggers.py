"""Saves the last seconds of a node's recording as an incident file when something goes wrong.

There are three kinds of alarm: an invariant is violated, the leader changes often, or an error ends the node.
While the node runs, a child process (the saver) writes each file, so that no tick has to wait. When the node stops, the node writes the
remaining files itself.
"""

from __future__ import annotations

import json
import logging
import os
import subprocess
import time
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

from bloompy.base.limits import Limits
from bloompy.base.os_compat.paths import shell_quoted
from bloompy.base.os_compat.processes import start_interpreter
from bloompy.base.resource_errors import described
from bloompy.base.throttled_failure_log import only_watches
from bloompy.errors import InvariantViolation
from bloompy.runtime.interfaces import Clock, Timer
from bloompy.runtime.recording.crash_copies import keep_if_crashed
from bloompy.runtime.recording.file_ring import FileRing
from bloompy.runtime.recording.incident_autosave import APART_S, is_due, save_incident, trim
from bloompy.runtime.recording.reader import RecordingReader
from bloompy.runtime.recording.recorder import Recorder

BEFORE_S = 10.0
"""An incident file begins this many seconds before its cause."""
AFTER_S = 2.0
"""An incident file ends this many seconds after its cause."""
CHANGES_S = 60.0
"""Two changes of the leader within this time raise an alarm."""
ELECTION_S = 1.0
"""Leader changes within this time count as one, because a node may follow several candidates during an election."""
LOOK_S = 0.2
"""How often the node checks whether a saver process has ended."""
RETRY_S = 10.0
"""If a saver process ran out of resources or was killed, the next one starts after this many seconds."""
TRIM_S = 2.0
"""How often the node deletes incident files that are too old, or that take too much disk space."""

_LOG = logging.getLogger("bloompy.node")


class _Alarm(NamedTuple):
    """A request to save an incident.

    Attributes:
        kind: "invariant", "leader" or "error".
        reason: what happened, in words for the log.
        since, until: the period to save, in seconds since 1970.
    """

    kind: str
    reason: str
    since: float
    until: float


@only_watches
def make_room(directory: str | os.PathLike[str], limits: Limits, on_crash: Callable[[float], object]) -> None:
    """Delete recordings and incidents from earlier runs of the node, if they are too old or take too much disk space.

    A server calls this before it writes anything, because these files may be the reason why its disk is full.
    If the last run was killed, its recording is kept as long as an incident, and `on_crash` gets the time of its last record.
    """
    if not limits.recorded_bytes:
        return

    @only_watches
    def rescue(directory: Path) -> None:
        if (last_record_at := keep_if_crashed(directory)) is not None:
            on_crash(last_record_at)

    ring = FileRing(directory, limits.recorded_bytes, limits.recorded_s)
    try:
        with suppress(OSError):  # the recorder will get the same error, and log it
            ring.take_over(rescue)
            trim(Path(directory))
    finally:
        ring.close()


class IncidentTriggers:
    """Raises alarms, and saves an incident file for each. At most one alarm of each kind is being saved at a time.

    Use it only in the node's thread. Report errors with `failed`, and the leader with `follows`.
    To shut down, call `stop` and then `close`.

    Args:
        recorder: the node's recorder. Its directory must not be a temporary one.
        clock: runs callbacks between ticks.
        most_bytes: the size limit for all incident files together.
    """

    def __init__(self, recorder: Recorder, clock: Clock, most_bytes: int) -> None:
        self._recorder = recorder
        self._clock = clock
        self._most_bytes = most_bytes
        self._leader = ""  # the last known leader
        self._elections = deque[float](maxlen=3)  # when each of the last three leaders was first seen
        # The keys of these four dicts are kinds of alarm.
        self._raised_at: dict[str, float] = {}  # the monotonic time of the last alarm
        self._unsaved: dict[str, _Alarm] = {}  # the alarm whose file is not written yet
        self._savers: dict[str, subprocess.Popen[bytes]] = {}  # the process that is writing this file
        self._timers: dict[str, Timer] = {}  # the timer for the next step of saving
        self._trim_timer = clock.call_at(clock.now() + TRIM_S, self._trim)

    @only_watches
    def failed(self, error: BaseException) -> None:
        """Raise an alarm if the error of a tick is a violated invariant. That includes violations that are only logged."""
        if isinstance(error, InvariantViolation):
            self._raise_alarm("invariant", f"the invariant {error.rule.partition(' at ')[0]} was violated", time.time() - BEFORE_S)

    @only_watches
    def follows(self, leader: str) -> None:
        """Record the current leader, and raise an alarm at the second change within a minute. "" means no leader, and is ignored."""
        if leader and leader != self._leader:
            self._leader = leader
            now = time.time()
            if not self._elections or now - self._elections[-1] >= ELECTION_S:
                self._elections.append(now)
                # Two changes need three leaders. The middle entry is the time of the first change.
                if len(self._elections) == 3 and now - self._elections[1] < CHANGES_S:
                    self._raise_alarm("leader", "the leader changed twice within a minute", self._elections[1] - BEFORE_S)

    @only_watches
    def _trim(self) -> None:
        """Delete old incident files, and schedule the next call."""
        self._trim_timer = self._clock.call_at(self._clock.now() + TRIM_S, self._trim)
        if self._recorder.directory is not None:
            trim(self._recorder.directory)

    # -- while the node runs

    def _raise_alarm(self, kind: str, reason: str, since: float) -> None:
        """Raise an alarm, unless one of this kind is recent or still unsaved.

        This method may be called in every tick, so it only sets a timer.
        """
        if time.monotonic() >= self._raised_at.get(kind, -APART_S) + APART_S and kind not in self._unsaved:
            self._raised_at[kind] = time.monotonic()
            self._unsaved[kind] = _Alarm(kind, reason, since, time.time() + AFTER_S)
            self._schedule_step(AFTER_S, kind)

    def _schedule_step(self, delay_s: float, kind: str) -> None:
        """Schedule the next step of saving the alarm of this kind."""
        self._timers[kind] = self._clock.call_at(self._clock.now() + delay_s, lambda: self._step(kind))

    @only_watches
    def _step(self, kind: str) -> None:
        """Take the next step of saving an alarm: start the saver process, keep waiting for it, or handle its result."""
        saver = self._savers.get(kind)
        if saver is None:
            self._start(self._unsaved[kind])
        elif saver.poll() is None:
            self._schedule_step(LOOK_S, kind)
        else:
            self._handle_result(self._unsaved[kind], _result_of(self._savers.pop(kind)))

    def _start(self, alarm: _Alarm) -> None:
        """Start a process that saves the alarm. Drop the alarm if it is too soon for another incident file of its kind (see `is_due`)."""
        directory = self._recorder.directory
        if directory is None or not is_due(directory, alarm.kind):
            del self._unsaved[alarm.kind]
            return
        # The saver reads the files of the recording, so they must be up to date.
        self._recorder.flush()
        try:
            arguments = json.dumps({"directory": str(directory), "most_bytes": self._most_bytes, **alarm._asdict()})
            self._savers[alarm.kind] = start_interpreter(
                "bloompy.runtime.explainer.incident_autosave_process", arguments, stdout=subprocess.PIPE
            )
        except Exception as error:  # the saver could not start, which must not end the node
            self._handle_result(alarm, {"error": described(error), "shortage": True})
        else:
            self._schedule_step(LOOK_S, alarm.kind)

    def _handle_result(self, alarm: _Alarm, result: dict[str, Any]) -> None:
        """Handle the result of a saver. Retry after a lack of resources, as long as the recording will still cover the incident."""
        if result.get("shortage") and time.time() + RETRY_S < alarm.since + self._recorder.kept_s:
            self._schedule_step(RETRY_S, alarm.kind)
        else:
            del self._unsaved[alarm.kind]
            self._log_outcome(alarm, result.get("path", ""), result.get("error", ""))

    def _log_outcome(self, alarm: _Alarm, path: str, error: str) -> None:
        """Log where the incident was saved. If `path` is empty, log the error instead."""
        me = self._recorder.life[0]
        if path:
            _LOG.warning("%s saved an incident, because %s. Open it: bloompy ui %s", me, alarm.reason, shell_quoted(path))
        else:
            _LOG.warning("%s could not save an incident, though %s: %s", me, alarm.reason, error)

    # -- when it stops

    def stop(self) -> None:
        """Cancel all timers, so that no new saver process starts. `close` saves the remaining alarms."""
        for timer in (self._trim_timer, *self._timers.values()):
            timer.cancel()

    async def close(self, error: BaseException | None) -> None:
        """Save the remaining alarms, and an incident for `error` if one ended the node. Call this after everything else is closed.

        The work runs in a thread, because other nodes may share the event loop.
        """
        if self._unsaved or error is not None:
            from anyio import CancelScope, to_thread  # Imported late, because most nodes never need anyio.

            with CancelScope(shield=True):
                try:
                    await to_thread.run_sync(self._save_remaining, error)
                except RuntimeError, MemoryError:  # no thread could be started
                    self._save_remaining(error)

    @only_watches
    def _save_remaining(self, error: BaseException | None) -> None:
        """Kill the saver processes, and write all missing incident files in this process."""
        for kind, saver in self._savers.items():
            saver.kill()
            # The saver may have finished before it was killed.
            if path := _result_of(saver).get("path"):
                self._log_outcome(self._unsaved.pop(kind), path, "")
        now = time.time()
        if error is None:
            alarms = list(self._unsaved.values())
        else:
            # The file for the error covers the last seconds, so only older alarms need files of their own.
            alarms = [alarm for alarm in self._unsaved.values() if alarm.until < now - BEFORE_S]
            alarms.append(_Alarm("error", f"{type(error).__name__} ended it", now - BEFORE_S, now))
        for alarm in alarms:
            if (directory := self._recorder.directory) is not None and is_due(directory, alarm.kind):
                self._save(alarm, RecordingReader(directory))

    def _save(self, alarm: _Alarm, reader: RecordingReader) -> None:
        """Write the incident file for an alarm in this process, and log the outcome."""
        try:
            self._log_outcome(alarm, str(save_incident(reader, alarm.kind, alarm.reason, alarm.since, self._most_bytes, alarm.until)), "")
        except Exception as error:  # a full disk must not hide the error that ended the node
            self._log_outcome(alarm, "", described(error))


def _result_of(saver: subprocess.Popen[bytes]) -> dict[str, Any]:
    """Return the JSON result that a finished or killed saver process has printed.

    A saver reports all ordinary errors in its result. So if the result is missing, we assume that the saver ran out of resources.
    """
    printed, _ = saver.communicate()
    try:
        result: dict[str, Any] = json.loads(printed)
    except ValueError:
        return {"error": f"the process that saves it ended with status {saver.returncode}", "shortage": True}
    return result
