"""Decodes a node's answer to the status poll, which is the question "who"."""

from __future__ import annotations

import json
from typing import Any

import msgspec
from msgspec import Struct

from bloompy.errors import UsageError


class HalfSecondActivity(Struct, array_like=True, gc=False):
    """The ticks and traffic of a node in one half second. The node builds it as a `bloompy.runtime.observing.tick_rates.Half`."""

    number: int
    ticks: int
    frames: dict[str, int]
    changed: int
    leads: bool


class HalfSecondCosts(Struct, array_like=True, gc=False):
    """The resources that a node used in a half second, and the latencies of its requests."""

    number: int
    cpu_s: float
    disk_s: float
    memory_bytes: int | None
    requests: int
    took_s: list[float]
    slowest: dict[str, Any] | None


class PeerStatus(Struct, array_like=True, gc=False):
    """A peer that a node knows.

    If the node considers the peer gone, `seen` is when it last heard from the peer. Otherwise `seen` is None.
    """

    address: str
    kind: str
    seen: float | None
    identity: str = ""


class WhoReply(Struct):
    """A node's status.

    Attributes:
        began, now: when its process started, and when it answered, by its own clock.
        halves, figures: its activity and costs in recent half seconds.
        leader: the address of the leader as the node sees it. None if its program has no leader.
        knows: its peers.
        replicas: for the replica of a group, the members of its own partition. Only these elect a leader together.
        stories: the new notes of its event log.
        healthy, why: the result of its /health check.
        wanders: whether it may restart at another port.
        removed: the identities or addresses of the nodes that were removed on purpose.
    """

    kind: str
    now: float
    halves: list[HalfSecondActivity]
    address: str = ""
    began: float = 0.0
    client: bool = False
    views: tuple[str, ...] = ()
    leader: str | None = None
    knows: list[PeerStatus] = []
    name: str = ""
    identity: str = ""
    host: str = ""
    memory_bytes: int | None = None
    data_bytes: int | None = None
    recording: dict[str, Any] | None = None
    figures: list[HalfSecondCosts] = []
    stories: dict[str, Any] | None = None
    version: str = ""
    healthy: bool = True
    why: str = ""
    wanders: bool = False
    removed: list[str] = []
    replicas: list[str] = []


_DECODER = msgspec.json.Decoder(WhoReply)


def read_who(answer: bytes) -> WhoReply:
    """Decode an answer.

    Raises:
        UsageError: if the node answered with an error, or with something that this version cannot read.
    """
    try:
        return _DECODER.decode(answer)
    except msgspec.DecodeError, UnicodeError:
        pass
    try:
        decoded = json.loads(answer)  # unlike msgspec, `json` accepts lone surrogates, which file names may contain
        if isinstance(decoded, dict) and "error" in decoded:
            raise UsageError(str(decoded["error"]))
        return msgspec.convert(decoded, WhoReply)
    except (ValueError, msgspec.ValidationError) as error:
        raise UsageError(f"this version of bloompy cannot read its answer: {error}") from None
