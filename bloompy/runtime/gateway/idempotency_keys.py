"""Turns an idempotency key into the id of a call, so that all members and all later attempts arrive at the same id.

A *fingerprint* stands for the operation and the arguments of a request. The same key with another fingerprint is another call.

Callers keep their keys across our upgrades. If the way in which we compute an id changed, their retries would run a second time.
"""

from __future__ import annotations

from base64 import urlsafe_b64decode, urlsafe_b64encode
from collections.abc import Container
from hashlib import sha256
from math import inf
from typing import Any, NamedTuple
from uuid import UUID

import msgspec

from bloompy.runtime.services.exchanges import CallId
from bloompy.runtime.services.rules.call_records import KEEP_S

WINDOW_S = KEEP_S / 2
"""A retry within this time of the first attempt never runs twice."""
MAX_KEY_LENGTH = 255


class Fingerprint(NamedTuple):
    """A request with and without its private arguments. A key that we hand out depends only on `public`, or it could confirm a guess."""

    whole: bytes
    public: bytes


def fingerprint_of(operation: str, arguments: dict[str, Any], private: Container[str] = ()) -> Fingerprint:
    """Return the fingerprint of a request, given its arguments as JSON. These must not include defaults, which a deploy may add."""
    public = {name: value for name, value in arguments.items() if name not in private}
    return Fingerprint(*(msgspec.json.encode((operation, part), order="sorted") for part in (arguments, public)))


def call_of(key: str, fingerprint: Fingerprint, now: float) -> CallId:
    """Return the id of the call for a key.

    Unless a key says when it was made, we assume that its first attempt was at the earliest time within the window. The record of that
    attempt is no older. If it is gone, the service's horizon has therefore passed our time too, and it refuses the call.
    """
    encoded_call, _, signature = key.rpartition(".")
    if signature == _digest(encoded_call, fingerprint.public):
        return msgspec.msgpack.decode(urlsafe_b64decode(encoded_call), type=tuple[str, int, float])
    return f"key/{_digest(key, fingerprint.whole)}", 1, max(now - WINDOW_S, _time_in(key))


def _time_in(key: str) -> float:
    """Return the time at which a key was made if it is a UUID of version 7, and otherwise minus infinity."""
    try:
        uuid = UUID(key)
    except ValueError:
        return -inf
    return uuid.time / 1000 if uuid.version == 7 else -inf


def key_of(call: CallId, fingerprint: Fingerprint) -> str:
    """Return a key that repeats a call which was made without one. It holds the call's own id, so it needs no window."""
    encoded_call = urlsafe_b64encode(msgspec.msgpack.encode(call)).decode()
    return f"{encoded_call}.{_digest(encoded_call, fingerprint.public)}"


def _digest(text: str, fingerprint: bytes) -> str:
    return sha256(fingerprint + text.encode(errors="surrogateescape")).hexdigest()[:32]
