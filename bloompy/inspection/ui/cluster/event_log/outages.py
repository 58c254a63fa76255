"""Finds the outages of each server.

The evidence comes from the poller's observations, from the server's notes, and from its peers' notes.
A note is an entry in a server's own event log.

There are four kinds of outage:

- "down": the process has ended. The evidence is that another process has replaced it, or that its address refuses connections.
  The outage began when its connections ended.
- "silent": the server does not answer, and the reason is unknown.
- "still": the process was stalled. The server itself reports this afterwards.
- "hung up": its connections ended, and nothing more is known.
"""

from __future__ import annotations

import math
from collections.abc import Container, Iterator
from typing import Literal

from attrs import define, field

from bloompy.base.display_names import default_name
from bloompy.inspection.ui.cluster.event_log.observed_server_state import ObservedServer, ServerLifetime
from bloompy.runtime.observing.event_log import Note

type How = Literal["down", "still", "silent", "hung up"]

_BURST_S = 2.0
"""Connections that end within this time are assumed to end for the same reason."""
_CLOCKS_S = 0.05
"""The tolerance with which times from different clocks are compared."""


@define(eq=False)
class Outage:
    """A period in which a server was unavailable.

    Attributes:
        kind: the kind of outage.
        at, until: when it began and ended. `until` is None while it lasts.
        key: distinguishes the outages of one server, and never changes.
        lifetime: the affected process, or None if that process never answered a poll.
        timed: whether `at` is the real start. If not, `at` is the last time that the server was known to be alive.
        next_lifetime: the new process whose start ended the outage.
        silent_s: for how long the server had not answered before it went down.
        was_leader: whether another server considered this server the leader at the time.
        note: for a stall, the server's own note about it.
    """

    server: ObservedServer
    kind: How
    at: float
    until: float | None
    key: str
    lifetime: ServerLifetime | None = None
    timed: bool = True
    next_lifetime: ServerLifetime | None = None
    silent_s: float = 0.0
    was_leader: bool = False
    note: Note = field(factory=dict)


@define
class PeerObservations:
    """The notes that other servers wrote about one server.

    A note in `hung_up` says that a connection to the server ended. A note in `missed` declares the server missing.
    """

    hung_up: list[Note] = field(factory=list)
    missed: list[Note] = field(factory=list)


class ObservationIndex:
    """Indexes the notes that servers wrote about each other. `seen` maps each server to the notes about it."""

    def __init__(self, servers: list[ObservedServer]) -> None:
        self._servers = servers
        self._server_by_key: dict[tuple[str, str, str], ObservedServer] = {}
        self.seen: dict[ObservedServer, PeerObservations] = {server: PeerObservations() for server in servers}
        for life in (life for server in servers for life in server.lifetimes):
            for note in life.witnessed("hung up"):
                self.seen[self.about(note)].hung_up.append(note)
            for note in life.noted("missed"):
                # A heartbeat that a server reads on waking may be as old as its stall, and its sender may have ended since.
                self.seen[self.about(note)].missed.append(note | {"seen": life.last_awake(note["seen"])})

    def about(self, note: Note) -> ObservedServer:
        """Return the server that a note is about. For a server that never answered a poll, create an entry with its default name."""
        key = note["identity"], note["address"], note["of"]
        if key not in self._server_by_key:
            matches = [server for server in self._servers if server.is_meant(note)]
            same_identity = [server for server in matches if server.identity == note["identity"]]
            stranger = ObservedServer(
                note["address"], default_name(note["of"], note["address"], note["identity"]), note["of"], note["identity"]
            )
            # A match by identity is better than a match by address, since another server may have reused the address.
            self._server_by_key[key] = (*same_identity, *matches, stranger)[0]
            self.seen.setdefault(self._server_by_key[key], PeerObservations())
        return self._server_by_key[key]


def outages_of(server: ObservedServer, seen: PeerObservations, refused: Container[str]) -> Iterator[Outage]:
    """Yield all outages of a server.

    Args:
        server: the server, with the processes that have answered polls.
        seen: the notes of other servers about it.
        refused: the addresses that refuse connections.
    """
    if not server.lifetimes:
        yield from _outages_of_unpolled(server, seen, refused)
        return
    # Each process is paired with its successor. None stands for the time before the first process, and after the last.
    for life, back in zip([None, *server.lifetimes], [*server.lifetimes, None], strict=True):
        if life is not None:
            yield from _survived_outages(server, life)
        if back is not None or (life is not None and life.refused):
            yield from _outages_between(server, seen, life, back)
        elif life is not None and life.silent is not None:
            yield Outage(server, "silent", life.silent, None, f"{life.own_began}+{life.silent}", life)


def _survived_outages(server: ObservedServer, life: ServerLifetime) -> Iterator[Outage]:
    """Yield the outages that a process survived. A silence is left out if a reported stall overlaps it."""
    stalls = list(life.noted("still"))
    for note in stalls:
        yield Outage(server, "still", note["at"], note["until"], f"{life.own_began}#{note['no']}", life, note=note)
    for since, until in life.silences:
        if not any(note["at"] < until and since < note["until"] for note in stalls):
            yield Outage(server, "silent", since, until, f"{life.own_began}+{since}", life)


def _outages_between(
    server: ObservedServer, seen: PeerObservations, life: ServerLifetime | None, back: ServerLifetime | None
) -> Iterator[Outage]:
    """Yield the outages between the process `life` and its successor `back`. Either may be None.

    Other processes may have run in between without answering a poll, so there can be several outages.
    """
    after = life.answered_at - _CLOCKS_S if life else -math.inf
    before = back.began + _CLOCKS_S if back else math.inf
    poller_notes = [{"at": life.lost}] if life and life.lost else []
    ends = _disconnect_bursts([note for note in (*seen.hung_up, *poller_notes) if after <= note["at"] <= before])
    # Once peers have declared a server missing, they no longer record when its connections end. So the peers may have seen the server alive
    # after the last recorded disconnect. In that case another process of the server ran, and nobody observed its end.
    alive_after = ends[-1][0] + _BURST_S if ends else after
    # A process also knows from its recording if its predecessor was killed, which a server without peers could not learn otherwise.
    last_records = [note["at"] for note in back.noted("crashed")] if back else []
    signs = [at for at in (*(note["seen"] for note in seen.missed), *last_records) if alive_after <= at <= before]
    unobserved_ends = [max([*signs, life.answered_at] if life else signs)] if signs or (life is not None and not ends) else []
    # Each outage lasts until the next of these times.
    times = [*(at for at, _ in ends), *unobserved_ends, back.began if back else None]
    for number, (at, led) in enumerate(ends):
        is_last = number == len(ends) - 1 and not unobserved_ends
        until = times[number + 1]
        if number == 0 and life is not None:
            silent_s = at - life.silent if life.silent is not None else 0.0
            outage = Outage(server, "down", at, until, str(life.own_began), life, silent_s=silent_s)
        else:
            outage = Outage(server, "down" if is_last else "hung up", at, until if is_last else at, f"{at:.0f}", was_leader=led)
        outage.next_lifetime = back if is_last else None
        yield outage
    for at in unobserved_ends:
        last = None if ends else life
        yield Outage(server, "down", at, times[-1], str(last.own_began) if last else f"{at:.0f}", last, timed=False, next_lifetime=back)


def _outages_of_unpolled(server: ObservedServer, seen: PeerObservations, refused: Container[str]) -> Iterator[Outage]:
    """Yield the outages of a server that never answered a poll, from its peers' notes alone."""
    ends = _disconnect_bursts(seen.hung_up)
    is_down = server.id in refused
    last_sign = max((note["seen"] for note in seen.missed if note["until"] is None), default=None)
    if ends and (last_sign is None or last_sign <= ends[-1][0] + _CLOCKS_S) and (is_down or last_sign is not None):
        at, led = ends.pop()
        yield Outage(server, "down" if is_down else "silent", at, None, f"{at:.0f}", was_leader=led)
    elif last_sign is not None:
        yield Outage(server, "down" if is_down else "silent", last_sign, None, f"{last_sign:.0f}", timed=False)
    for at, led in ends:
        yield Outage(server, "hung up", at, at, f"{at:.0f}", was_leader=led)


def _disconnect_bursts(notes: list[Note]) -> list[tuple[float, bool]]:
    """Group notes about ended connections into bursts, which last at most `_BURST_S` seconds.

    Return a pair for each burst: the time of its first note, and whether that note says that the server was the leader.
    """
    bursts: list[tuple[float, bool]] = []
    for note in sorted(notes, key=lambda note: note["at"]):
        if not bursts or note["at"] - bursts[-1][0] > _BURST_S:
            bursts.append((note["at"], bool(note.get("led"))))
    return bursts
