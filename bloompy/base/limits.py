"""Defines `Limits`, the bounds on how much a node accepts, holds, sends and records."""

from __future__ import annotations

import os
from contextlib import suppress
from typing import Any

from attrs import field, frozen, validators


def _at_least_one(default: float) -> Any:
    """Return an attrs field with this default that rejects values below 1."""
    return field(default=default, validator=validators.ge(1))


MAX_CONNECTIONS = "BLOOMPY_MAX_CONNECTIONS"
"""The environment variable that sets the default of `Limits.connections`."""
RECORDED_BYTES = "BLOOMPY_RECORDED_BYTES"
"""The environment variable that sets the default of `Limits.recorded_bytes`, for a process and its child processes."""
RECORDED_SHARE = "BLOOMPY_RECORDED_SHARE"
"""The environment variable that sets the default of `Limits.recorded_share`."""
RECORDED_S = "BLOOMPY_RECORDED_S"
"""The environment variable that sets the default of `Limits.recorded_s`."""
LEAST_RECORDED_BYTES = 100_000
"""The least value of `Limits.recorded_bytes`, apart from 0, which switches recording off."""


def _connections() -> int:
    """Return the default of `Limits.connections`. Raise ValueError if the environment variable is invalid."""
    text = os.environ.get(MAX_CONNECTIONS) or "1_000"
    with suppress(ValueError):
        if int(text) >= 1:
            return int(text)
    raise ValueError(f"{MAX_CONNECTIONS}={text}: give a whole number, at least 1, such as 5000")


def _recorded_bytes() -> int:
    """Return the default of `Limits.recorded_bytes`. Raise ValueError if the environment variable is invalid."""
    text = os.environ.get(RECORDED_BYTES) or "64_000_000"
    digits = text.replace("_", "")
    size = int(digits) if digits.isdecimal() else -1
    if size != 0 and size < LEAST_RECORDED_BYTES:
        raise ValueError(f"{RECORDED_BYTES}={text}: give a whole number of bytes, at least {LEAST_RECORDED_BYTES}, or 0 for no recording")
    return size


def _recorded_share() -> float:
    """Return the default of `Limits.recorded_share`. Raise ValueError if the environment variable is invalid."""
    text = os.environ.get(RECORDED_SHARE) or "0.03"
    with suppress(ValueError):
        if 0 < float(text) <= 1:
            return float(text)
    raise ValueError(f"{RECORDED_SHARE}={text}: give a share of a core, above 0 and at most 1, such as 0.2")


def _recorded_s() -> float:
    """Return the default of `Limits.recorded_s`. Raise ValueError if the environment variable is invalid."""
    text = os.environ.get(RECORDED_S) or "600"
    with suppress(ValueError):
        if float(text) >= 1:
            return float(text)
    raise ValueError(f"{RECORDED_S}={text}: give a number of seconds, at least 1, such as 3600")


def _check_recorded_bytes(limits: Any, attribute: Any, value: int) -> None:
    """Reject a `recorded_bytes` that is neither 0 nor large enough for a recording. This is an attrs validator."""
    if value and not value >= LEAST_RECORDED_BYTES:
        raise ValueError(f"'recorded_bytes' must be 0, for no recording, or at least {LEAST_RECORDED_BYTES:,}: {value}")


@frozen
class Limits:
    """How much a node accepts, holds and sends.

    When a limit is reached, either peers must wait, or the node drops messages and counts them.

    Attributes:
        frame_bytes: the maximum size of a frame, sent or received. A frame is a batch of rows on a connection.
        frame_rows: the maximum number of rows in a frame, sent or received. There is also a fixed limit: a frame may contain at most
            500,000 values that are tuples, sets, bytes or long strings. A sender splits its rows into frames that meet these limits.
        frames_per_s: how many frames one peer may send per second. The peer may also send a burst of this many frames.
            A faster peer has to wait.
        connections: the maximum number of connected peers. Incoming and outgoing connections are counted separately.
            Peers that are servers may exceed the limit by a tenth. The node rejects clients beyond the limit.
            It also rejects clients if the process has too few file descriptors. If too many connections have not authenticated yet, the
            node closes the oldest of them. The default is `BLOOMPY_MAX_CONNECTIONS`, or else 1,000.
        mailbox_rows, mailbox_bytes: the maximum number of messages that wait for a tick, and their size in the frames that brought them.
            Beyond either limit, the node reads nothing until it has processed half of them. `mailbox_bytes` also limits the large
            frames that are still arriving, once for those of clients and once for those of servers.
        tick_rows: the maximum number of messages in one tick.
        sync_ticks: how many ticks can share one fsync. With 1, each tick has its own fsync.
        delay_s: how many seconds a change of a table with `durable="delayed"` may take to reach the disk.
        outgoing_bytes: the maximum number of bytes queued for one peer. Beyond that, the node drops frames for this peer. All peers
            together get half as much again, except at a replica or at one of our servers, whose clients retry. If that is used up, the node
            disconnects peers that have stopped reading or have far more than their share, and otherwise drops the new frame.
        handshake_s: how many seconds a new connection has to authenticate. After one has missed that, the next ones get up to 60 s.
        reach_s: how many seconds the node tries to reach a peer before it drops the messages to it.
        linger_s: how many seconds the node may delay deferred changes (`<+`, `<-`, `<+-`), so that they can share a tick with incoming
            messages. The node delays them only if earlier ticks with deferred changes had no effect beyond updating rows.
            With 0, it never delays them. Readers in the same process may see these rows later, but answers and callbacks do not wait.
        idle_linger_s: how many seconds the node may delay a timer, so that it can share a tick with incoming messages.
            The node delays only timers that have had no effect so far. If `linger_s` is above 0, this limit also applies to the deferred
            changes of a tick that changed no durable table.
        recorded_bytes: the maximum size of the files in which the node records its ticks. The default is `BLOOMPY_RECORDED_BYTES`, or else
            64 MB. With 0, the node records nothing. A recording never takes more than a tenth of the free disk.
        recorded_share: the fraction of one CPU core that the node may spend on writing the recording.
            If writing exceeds this share for ten seconds, the node stops recording rows for a while, and records only times.
            The default is `BLOOMPY_RECORDED_SHARE`, or else 0.03.
        recorded_s: the maximum age of recorded data, in seconds. A running node deletes the data before it gets older.
            The recording covers at least three quarters of that time, if it fits into `recorded_bytes`.
            The default is `BLOOMPY_RECORDED_S`, or else 600.
    """

    frame_bytes: int = _at_least_one(16 * 1024 * 1024)
    frame_rows: int = _at_least_one(100_000)
    frames_per_s: float = _at_least_one(20_000)
    connections: int = field(factory=_connections, validator=validators.ge(1))
    mailbox_rows: int = _at_least_one(100_000)
    tick_rows: int = _at_least_one(20_000)
    sync_ticks: int = _at_least_one(100)
    delay_s: float = field(default=1.0, validator=validators.gt(0))
    outgoing_bytes: int = _at_least_one(64 * 1024 * 1024)
    handshake_s: float = field(default=5.0, validator=validators.gt(0))
    reach_s: float = field(default=10.0, validator=validators.gt(0))
    linger_s: float = field(default=0.0, validator=validators.ge(0))
    idle_linger_s: float = field(default=0.0, validator=validators.ge(0))
    recorded_bytes: int = field(factory=_recorded_bytes, validator=_check_recorded_bytes)
    recorded_share: float = field(factory=_recorded_share, validator=validators.gt(0.0))
    recorded_s: float = field(factory=_recorded_s, validator=validators.ge(1.0))
    mailbox_bytes: int = _at_least_one(32 * 1024 * 1024)
