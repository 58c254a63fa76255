"""Collects poll answers and connection failures for the event log.

Each server reports its own events as notes. The collector combines them into stories, which are the entries that the page shows.
The collector does no I/O, and the caller passes in the current time.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from attrs import frozen

from bloompy.base.os_compat import thread_time
from bloompy.inspection.ui.cluster.event_log.observed_server_state import ObservedServer, ServerLifetime
from bloompy.inspection.ui.cluster.event_log.outages import Outage
from bloompy.inspection.ui.cluster.event_log.story_building import EventLogEntry, stories_of
from bloompy.runtime.observing.event_log import KEPT_S, MOST, Note

SHOWN = 200
"""The maximum number of stories in the list."""

_PAUSED_S = 1.0
"""If no poll round ran for this long, the poller was paused and cannot tell when something happened."""
_SILENT_S = 2.0
"""A server that has not answered for this long counts as not responding."""
_FRESH_S = 2.0
"""Without new events, the cached stories are reused for this long."""
_QUICK_S = 0.02
"""If building the stories takes more CPU time than this, rebuilding is throttled."""
_SHARE = 0.02
"""When rebuilding is throttled, it may take this fraction of the elapsed time."""
_MAX_PROCESSES = 100
"""How many earlier processes of a server are remembered."""


@frozen
class PollAnswer:
    """The parts of a server's answer that the event log needs.

    Attributes:
        id, name: the id and the name that the page uses for the server. The id stays the same across restarts.
        address, kind, identity: its address, the kind of its program, and the identity of its data, as the server reports them.
        began, now: when its process started, and when it answered, by its own clock.
        peers: the addresses of its known peers, which are servers of the same kind.
        stories: the `version` of its event log, and the new `notes`. None if the node's release is too old to send them.
    """

    id: str
    name: str
    address: str
    kind: str
    identity: str
    began: float
    now: float
    peers: frozenset[str] = frozenset()
    stories: Mapping[str, Any] | None = None


class EventLogCollector:
    """Builds the event log of a cluster.

    While polling, call `round` every half second, `record_answer` for each answer, and `hung_up` when a connection ends.
    `stories_json` returns the stories.
    """

    def __init__(self) -> None:
        self._servers: dict[str, ObservedServer] = {}  # by id
        self._process_at: dict[str, ServerLifetime] = {}  # the latest process at each address
        self._versions: dict[str, int] = {}  # by address, the version of the node's event log that was received last
        self._refused: set[str] = set()  # the addresses that refuse connections
        self._last_round = 0.0  # the time of the last round
        self._polling_since = 0.0  # when polling began, or resumed after the last pause
        self._built_at = 0.0  # when the cached stories were built
        self._rest_s = 0.0  # the minimum time until they are built again
        self._cached_stories: list[dict[str, Any]] = []
        self._cached_outages: dict[str, list[Outage]] = {}
        self._has_news = False

    def version(self, address: str) -> int:
        """Return the last received version of a node's event log. The next poll asks the node only for later notes."""
        return self._versions.get(address, 0)

    def record_answer(self, answer: PollAnswer, now: float) -> None:
        """Record an answer that arrived at `now`."""
        server = self._servers[answer.id] = (
            self._servers.get(answer.id) or self._pop_returning_server(answer) or ObservedServer(answer.id, answer.name, answer.kind)
        )
        server.id = answer.id
        server.name = answer.name
        server.kind = answer.kind
        server.identity = answer.identity
        life = next((life for life in server.lifetimes[-2:] if (life.address, life.own_began) == (answer.address, answer.began)), None)
        # A poll asks only for the notes after the last known log version. After a restart, that version belongs to the previous process, so
        # the answer may be missing some notes.
        is_whole = life is not None or not self.version(answer.address)
        if life is None:
            if (before := self._process_at.get(answer.address)) is not None:
                before.refused = True  # two processes cannot have one address
            life = self._process_at[answer.address] = ServerLifetime(answer.address, answer.began)
            server.lifetimes[:] = [*server.lifetimes[-_MAX_PROCESSES:], life]
            self._has_news = True
        life.delays.append(now - answer.now)
        self._record_answer(life, answer.now + life.behind_s)
        life.peers = answer.peers or life.peers
        if answer.stories is not None:
            self._versions[answer.address] = answer.stories["version"] if is_whole else 0
            self._store_notes(life, answer.stories["notes"])

    def _pop_returning_server(self, answer: PollAnswer) -> ObservedServer | None:
        """Remove and return the known server that is down and has the answer's identity.

        Return None if there is no such server. The page forgets a server that is down for a long time, and gives it a new id when it
        returns. So only the identity connects the answer to the server's earlier history.
        """
        for key, server in self._servers.items():
            if answer.identity and (server.identity, server.kind) == (answer.identity, answer.kind) and server.lifetimes[-1].refused:
                return self._servers.pop(key)
        return None

    def _record_answer(self, life: ServerLifetime, answered: float) -> None:
        """Record that a process answered at the time `answered`. This ends its period of silence, if it had one."""
        if life.silent is not None:
            life.silences.append((life.silent, answered))
            self._has_news = True
        if life.lost is not None and answered < life.lost:  # the answer was in flight when the connection ended
            life.answered_at = answered
            return
        life.answered_at = answered
        life.lost = None
        life.silent = None
        life.refused = False
        self._refused.discard(life.address)

    def _store_notes(self, life: ServerLifetime, notes: list[Note]) -> None:
        """Store new or updated notes. Keep at most `MOST` finished notes of each kind, and drop the oldest."""
        for note in notes:
            life.notes[note["no"]] = note
            self._has_news = True
        for kind in {note["kind"] for note in notes}:
            finished = sorted(number for number, note in life.notes.items() if note["kind"] == kind and note["until"] is not None)
            for number in finished[:-MOST]:
                del life.notes[number]

    def hung_up(self, address: str, now: float) -> None:
        """Record that the connection to a node has ended. Ignore this if the poller was just paused, since the time would be wrong."""
        life = self._process_at.get(address)
        if life is not None and life.lost is None and now - self._last_round <= _PAUSED_S and now - self._polling_since > _PAUSED_S / 2:
            life.lost = now

    def round(self, now: float, silent: Mapping[str, bool]) -> None:
        """Record which servers are not responding in this poll round.

        Args:
            now: the current time, in seconds.
            silent: has the address of each unresponsive server as a key. The value is True if the address refuses connections.
        """
        if not 0 <= now - self._last_round <= _PAUSED_S:
            self._polling_since = now
        self._last_round = now
        self._refused = {address for address, refused in silent.items() if refused or address in self._refused}
        for address, refused in silent.items():
            if (life := self._process_at.get(address)) is not None:
                if refused and not life.refused:
                    life.refused = True
                    self._has_news = True
                since = max(life.answered_at, self._polling_since)
                if life.silent is None and not life.refused and now - since >= _SILENT_S:
                    life.silent = since
                    self._has_news = True

    def stories_json(self, now: float) -> list[dict[str, Any]]:
        """Return the stories of the last day as JSON, newest first. `EventLogEntry` explains the fields.

        The result is cached. If there are very many stories, it may be some seconds old.
        """
        self._refresh(now)
        return self._cached_stories

    def outages(self, now: float) -> Mapping[str, list[Outage]]:
        """Return the outages that the stories of `stories_json` are about, by the id of the server."""
        self._refresh(now)
        return self._cached_outages

    def _refresh(self, now: float) -> None:
        """Build the stories again, unless the cached ones will do."""
        if not 0 <= now - self._built_at < max(self._rest_s, 0.0 if self._has_news else _FRESH_S):
            start = thread_time()
            stories = self._build_stories(now)
            self._cached_stories = [story.as_json() for story in stories]
            self._cached_outages = {}
            for outage in (outage for story in stories for outage in story.outages):
                self._cached_outages.setdefault(outage.server.id, []).append(outage)
            self._built_at = now
            self._has_news = False
            spent_s = thread_time() - start
            self._rest_s = spent_s / _SHARE if spent_s > _QUICK_S else 0.0

    def _build_stories(self, now: float) -> list[EventLogEntry]:
        """Return the stories to show, newest first."""
        self._forget(now - KEPT_S)
        stories = stories_of(list(self._servers.values()), self._refused, now)
        recent = [story for story in stories if story.until is None or now - story.until < KEPT_S]
        # Stories that are still going on sort first, so that the `SHOWN` limit drops finished stories.
        recent.sort(key=lambda story: (story.until is not None, -story.at))
        return sorted(recent[:SHOWN], key=lambda story: -story.at)

    def _forget(self, before: float) -> None:
        """Drop the processes that last answered before this time. Then drop the servers that have no process left."""
        for server in list(self._servers.values()):
            server.lifetimes[:] = [life for life in server.lifetimes if life.answered_at > before]
            if not server.lifetimes:
                del self._servers[server.id]
        for address in [address for address, life in self._process_at.items() if life.answered_at <= before]:
            del self._process_at[address]
            self._versions.pop(address, None)
