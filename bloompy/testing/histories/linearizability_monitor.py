"""Shows that histories are linearizable, event by event. The search of a model uses this for its many histories with common beginnings.

The monitor is an automaton. Its *situation* after some events has the ways in which the operations so far may have taken effect. Many
histories lead to the same situation, so nearly every event costs only a lookup.

The monitor only ever says "linearizable" or "I do not know". Each way that it keeps is an order that the model accepts, but it may miss
some: it must guess the effect of a running operation without its result. `linearizable` then decides.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator
from typing import Any, NamedTuple

from bloompy.base.memo_dict import Memo
from bloompy.testing.histories.models import INCONSISTENT, Model
from bloompy.testing.histories.operation import Kind, Operation, Process

UNKNOWN = -1
"""The situation in which the monitor does not know whether the history is linearizable. No event leads out of it."""

START = 0
"""The situation before the first event."""

_MAX_WAYS = 300
"""With more ways than this for one key, `linearizable` is quicker than the monitor."""


class _Call(NamedTuple):
    """An operation without its outcome."""

    process: Process
    function: str
    argument: Any


class _Way(NamedTuple):
    """One order in which the operations on a key may have taken effect so far.

    Attributes:
        state: the state of the model after these operations.
        waiting: each running operation that has not changed the state, with all states since its beginning.
        applied: each running operation that has changed the state, with the states before and after it.
        abandoned: the operations that have ended with an unknown outcome, and may still take effect.
    """

    state: Hashable
    waiting: frozenset[tuple[_Call, frozenset[Hashable]]] = frozenset()
    applied: frozenset[tuple[_Call, Hashable, Hashable]] = frozenset()
    abandoned: frozenset[_Call] = frozenset()


type _Ways = frozenset[_Way]

type MonitorEvent = tuple[Kind, Process, str, Any]
"""The kind of an event, its process, its function, and the argument or the result."""


class _Situation(NamedTuple):
    """The running operations, and the ways of each key. The only key is None if the history is not checked key by key."""

    running: frozenset[_Call]
    ways: frozenset[tuple[Hashable, _Ways]]


class LinearizabilityMonitor:
    """The automaton for one model. It numbers its situations, and computes them on demand. `linearizable` explains the arguments."""

    def __init__(self, model: Model, partition: bool) -> None:
        self._model = model
        self._partition = partition
        self._situations = [_Situation(frozenset(), frozenset())]
        self._numbers = {self._situations[START]: START}
        self._transitions: Memo[tuple[int, MonitorEvent], int] = Memo(lambda key: self._transition(*key))
        self._whole = _KeyMonitor(model)
        self._single = _KeyMonitor(model.single or model)

    def after(self, situation: int, events: Iterable[MonitorEvent]) -> int:
        """Return the situation after further events. Unless it is `UNKNOWN`, the history up to there is linearizable."""
        for event in events:
            if situation != UNKNOWN:
                situation = self._transitions[situation, event]
        return situation

    def _transition(self, situation: int, event: MonitorEvent) -> int:
        try:
            following = self._following(self._situations[situation], event)
        except Exception:  # The model has raised. If that matters to a history, `linearizable` raises it too.
            following = None
        if following is None:
            return UNKNOWN
        number = self._numbers.setdefault(following, len(self._situations))
        if number == len(self._situations):
            self._situations.append(following)
        return number

    def _following(self, situation: _Situation, event: MonitorEvent) -> _Situation | None:
        """Return the situation after an event, or None if the monitor gives up."""
        kind, process, function, value = event
        if kind == "invoke":
            call = _Call(process, function, value)
        else:
            [call] = (running for running in situation.running if running.process == process)
        key = self._key_of(Operation(*call, status="info"))
        if kind == "ok" and self._key_of(Operation(*call, value)) != key:
            return None
        ways_by_key = dict(situation.ways)
        # One operation on all keys makes `linearizable` check the whole history at once, also the earlier operations.
        if ways_by_key and (key is None) != (None in ways_by_key):
            return None
        monitor = self._whole if key is None else self._single
        ways = monitor.after[ways_by_key.get(key, monitor.first_ways), call, kind, value]
        if not ways:
            return None
        ways_by_key[key] = ways
        return _Situation(situation.running ^ {call}, frozenset(ways_by_key.items()))

    def _key_of(self, operation: Operation) -> Any:
        return self._model.key(operation) if self._partition else None


class _KeyMonitor:
    """Follows the operations on one key.

    Attributes:
        first_ways: the ways before the first event.
        after: the ways after an event, by the ways before it, its operation, its kind and its value. They are empty if we give up.
    """

    def __init__(self, model: Model) -> None:
        self.first_ways: _Ways = frozenset({_Way(model.initial)})
        self.after: Memo[tuple[_Ways, _Call, Kind, Any], _Ways] = Memo(lambda key: self._after(*key))
        self._guessed: Memo[tuple[Hashable, _Call], Hashable] = Memo(lambda key: model.step(key[0], Operation(*key[1], status="info")))
        self._answered: Memo[tuple[Hashable, _Call, Any], Hashable] = Memo(lambda key: model.step(key[0], Operation(*key[1], key[2])))

    def _after(self, ways: _Ways, call: _Call, kind: Kind, value: Any) -> _Ways:
        if kind != "invoke":
            return frozenset(ended for way in ways if (ended := self._ended(way, call, kind, value)) is not None)
        # Only a beginning makes new orders possible. So we try them all now, and an end only has to choose among them.
        queue = [way._replace(waiting=way.waiting | {(call, frozenset({way.state}))}) for way in ways]
        known = set(queue)
        for way in queue:  # The queue grows during the loop.
            for longer in self._longer_ways(way):
                if longer not in known:
                    known.add(longer)
                    queue.append(longer)
            if len(queue) > _MAX_WAYS:
                return frozenset()
        return frozenset(known)

    def _longer_ways(self, way: _Way) -> Iterator[_Way]:
        """Yield the ways in which one more operation changes the state."""
        candidates = [*((call, True) for call, _ in way.waiting), *((call, False) for call in way.abandoned)]
        for call, is_running in candidates:
            state = self._guessed[way.state, call]
            if state is INCONSISTENT or state == way.state:
                continue
            waiting = frozenset((other, seen | {state}) for other, seen in way.waiting if not (is_running and other == call))
            if is_running:
                yield _Way(state, waiting, way.applied | {(call, way.state, state)}, way.abandoned)
            else:
                yield _Way(state, waiting, way.applied, way.abandoned - {call})

    def _ended(self, way: _Way, call: _Call, status: Kind, result: Any) -> _Way | None:
        """Return a way after an operation has ended, or None if the outcome does not fit this way."""
        for change in way.applied:
            other, before, after = change
            if other == call:
                fits = status == "info" or (status == "ok" and self._answered[before, call, result] == after)
                return way._replace(applied=way.applied - {change}) if fits else None
        [seen] = (seen for other, seen in way.waiting if other == call)
        # An operation that has left the state as it was may have happened in any state since its beginning.
        if status == "ok" and not any(self._answered[state, call, result] == state for state in seen):
            return None
        abandoned = way.abandoned | {call} if status == "info" else way.abandoned
        return _Way(way.state, way.waiting - {(call, seen)}, way.applied, abandoned)
