"""`CallIndex` finds the calls that a notice names by hashes, without reading all other calls."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable

from bloompy.runtime.calls.pending_call import PendingCall


class CallIndex:
    """The open calls of a client, by a key that is expensive to compute. That happens only once a notice arrives, and never twice."""

    def __init__(self, key_of: Callable[[PendingCall], Hashable], calls: Iterable[PendingCall]) -> None:
        self._key_of = key_of
        self._without_key = dict.fromkeys(calls)
        self._keys: dict[PendingCall, Hashable] = {}
        self._buckets: dict[Hashable, dict[PendingCall, None]] = {}

    def add(self, call: PendingCall) -> None:
        """Add a call that has begun."""
        self._without_key[call] = None

    def discard(self, call: PendingCall) -> None:
        """Remove a call that has ended."""
        self._without_key.pop(call, None)
        if call in self._keys:
            key = self._keys.pop(call)
            del self._buckets[key][call]
            if not self._buckets[key]:
                del self._buckets[key]

    def find(self, key: Hashable) -> list[PendingCall]:
        """Return the calls with a key."""
        for call in self._without_key:
            self._keys[call] = self._key_of(call)
            self._buckets.setdefault(self._keys[call], {})[call] = None
        self._without_key.clear()
        return list(self._buckets.get(key, ()))
