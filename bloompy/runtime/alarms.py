"""Has a node save its last seconds when something goes wrong: an invariant is violated, the leader changes often, or an error ends it."""

from __future__ import annotations

import json
import logging
import shlex
import threading
import time
from collections import deque
from collections.abc import Callable
from typing import NamedTuple

import anyio
from anyio import to_thread

from bloompy.errors import BloomError, InvariantViolation
from bloompy.explainer.explainer import Explainer
from bloompy.incidents.keeping import APART_S, is_due, keep
from bloompy.interfaces import Clock, Timer
from bloompy.recording.recorder import Recorder
from bloompy.recording.tape import Tape

BEFORE_S, AFTER_S = 10.0, 2.0
"""A file has so many seconds before and after its cause."""
CHANGES_S = 60.0
"""Two changes of the leader within this time are a cause."""
ELECTION_S = 1.0
"""Changes within this time are one: in an election, a node may follow several candidates."""

_LOG = logging.getLogger("bloompy.node")


class _Alarm(NamedTuple):
    kind: str
    reason: str
    since: float


class Alarms:
    """While the node runs, its explainer writes the files, so no tick waits for that. Call it only in the node's thread.

    Args:
        recorder: of a node with a directory of its own.
        explainer: the node's. Without one, files are only written when the node stops.
        clock: calls back between ticks.
        most_bytes: for all saved files together.
    """

    def __init__(self, recorder: Recorder, explainer: Explainer | None, clock: Clock, most_bytes: int) -> None:
        self._recorder, self._explainer, self._clock, self._most_bytes = recorder, explainer, clock, most_bytes
        self._leader, self._elections = "", deque[float](maxlen=3)
        self._raised: dict[str, float] = {}
        self._unsaved: list[_Alarm] = []
        self._timers: list[Timer] = []
        self._stopped = False

    def failed(self, error: BaseException) -> None:
        """A tick raised an error, or only logged it."""
        if isinstance(error, InvariantViolation):
            self._raise(_Alarm("invariant", f"the invariant {error.rule.partition(' at ')[0]} was violated", time.time() - BEFORE_S))

    def follows(self, leader: str) -> None:
        """The node has looked at who leads. Neither the first leader nor a time without one is a change."""
        if leader and leader != self._leader:
            self._leader, now = leader, time.time()
            if not self._elections or now - self._elections[-1] >= ELECTION_S:
                self._elections.append(now)
                if len(self._elections) == 3 and now - self._elections[1] < CHANGES_S:
                    self._raise(_Alarm("leader", "the leader changed twice within a minute", self._elections[1] - BEFORE_S))

    def stop(self) -> None:
        """Ask the explainer no more. `close` saves what it has not."""
        self._stopped = True
        for timer in self._timers:
            timer.cancel()

    async def close(self, error: BaseException | None) -> None:
        """Write what is not saved yet. Call it when the node has let go of all else. A thread works, as other nodes may share the loop."""
        if self._unsaved or error is not None:
            with anyio.CancelScope(shield=True):
                await to_thread.run_sync(self._save_rest, error)

    def _save_rest(self, error: BaseException | None) -> None:
        ending = [] if error is None else [_Alarm("error", f"{type(error).__name__} ended it", time.time() - BEFORE_S)]
        for alarm in ending or list(self._unsaved):
            if (directory := self._recorder.directory) is not None and is_due(directory, alarm.kind):
                self._save(alarm, Tape(directory))

    def _raise(self, alarm: _Alarm) -> None:
        """This may be called within a tick, and in each of them."""
        if time.monotonic() >= self._raised.get(alarm.kind, -APART_S) + APART_S and all(one.kind != alarm.kind for one in self._unsaved):
            self._raised[alarm.kind] = time.monotonic()
            self._unsaved.append(alarm)
            self._timers = [*self._timers[-3:], self._clock.call_at(self._clock.now() + AFTER_S, lambda: self._pass_on(alarm))]

    def _pass_on(self, alarm: _Alarm) -> None:
        directory = self._recorder.directory
        if directory is None or not is_due(directory, alarm.kind):
            self._unsaved.remove(alarm)
        elif self._explainer is not None:
            given = {"kind": alarm.kind, "reason": alarm.reason, "since": repr(alarm.since), "most_bytes": str(self._most_bytes)}
            answer = self._explainer.pass_on(self._recorder, "keep", given)
            threading.Thread(target=self._await, args=(alarm, answer), name="bloompy incident", daemon=True).start()

    def _await(self, alarm: _Alarm, answer: Callable[[], bytes]) -> None:
        try:
            found = json.loads(answer())
        except BloomError as error:
            if self._stopped:
                return
            found = {"error": error.message}
        self._tell(alarm, found.get("path", ""), found.get("error", ""))
        self._unsaved.remove(alarm)

    def _save(self, alarm: _Alarm, tape: Tape) -> None:
        try:
            self._tell(alarm, str(keep(tape, *alarm, self._most_bytes)), "")
        except Exception as error:  # a full disk must not hide the error that ended the node
            self._tell(alarm, "", str(error))

    def _tell(self, alarm: _Alarm, path: str, error: str) -> None:
        me = self._recorder.life[0]
        if path:
            _LOG.warning("%s saved an incident, because %s. Open it: bloompy ui %s", me, alarm.reason, shlex.quote(path))
        else:
            _LOG.warning("%s could not save an incident, though %s: %s", me, alarm.reason, error)
