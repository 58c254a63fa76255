"""Combines outages, leader terms, alert periods and slow requests into the stories of the event log.

A story is one entry of the log, such as an outage together with its consequences. An event becomes part of an outage's story only if there
is evidence that the two belong together. Otherwise the event gets a story of its own. In this module, `life` is one process of a server.
A note is an event that a server itself recorded. A stall is an outage in which a process was frozen for a while.
"""

from __future__ import annotations

import math
from collections.abc import Container, Iterator
from typing import Any, Literal

from attrs import define, field
from msgspec import to_builtins

from bloompy.inspection.ui.cluster.event_log.alert_periods import AlertPeriod, alert_periods_of
from bloompy.inspection.ui.cluster.event_log.election_storms import ElectionStorm, find_election_storms
from bloompy.inspection.ui.cluster.event_log.leader_terms import LeaderTerm, LeaderTerms
from bloompy.inspection.ui.cluster.event_log.number_formatting import duration_text
from bloompy.inspection.ui.cluster.event_log.observed_server_state import ObservedServer, ServerLifetime
from bloompy.inspection.ui.cluster.event_log.outages import ObservationIndex, Outage, outages_of
from bloompy.inspection.ui.cluster.nodes_json import Story, StorySpell
from bloompy.runtime.observing.election_churn import CALM_S
from bloompy.runtime.observing.event_log import Note

_SAME_S = 0.25
"""Two stalls are simultaneous if their starts and their ends differ by at most this much."""
_TOLERANCE_S = 1.0
"""The tolerance with which the times of related events are compared."""
_VACANT_S = 2.0
"""The end of a leader's term gets a story if there is no new leader for this long."""
_ONE_START_S = 30.0
"""Servers that start within this time share one story."""
_MAX_NAMES = 8
"""A story lists the names of at most this many servers."""


@define(eq=False)
class EventLogEntry:
    """One story in the list "What happened".

    Attributes:
        id: a key that stays the same while the story grows.
        mark: the kind of story.
        at, until: when it began and ended. `until` is None while it lasts.
        title: what happened, without a full stop.
        sentences: further details, each without a full stop.
        nodes: the ids of the servers involved. The story is mainly about the first.
        is_bad_news: whether it is bad news.
        alert_periods: the alert periods that belong to the story.
        outages: the outages that the story is about.
    """

    id: str
    mark: Literal["down", "back", "leads", "elections", "short", "slow"]
    at: float
    until: float | None
    title: str
    sentences: list[str] = field(factory=list)
    nodes: list[str] = field(factory=list)
    is_bad_news: bool = True
    alert_periods: list[AlertPeriod] = field(factory=list)
    outages: list[Outage] = field(factory=list)

    def add(self, server: ObservedServer, *sentences: str) -> None:
        """Append sentences to the story, and list `server` as involved."""
        self.sentences += sentences
        if server.id not in self.nodes:
            self.nodes.append(server.id)

    def as_json(self) -> dict[str, Any]:
        """Return the entry as the JSON of a `Story`."""
        story = Story(
            id=self.id,
            mark=self.mark,
            wrong=self.is_bad_news,
            at=self.at,
            until=self.until,
            open=self.until is None,
            title=self.title,
            text=" ".join(f"{sentence}." for sentence in self.sentences),
            nodes=self.nodes,
            spells=[StorySpell(spell.at, spell.until, spell.until is None, spell.sentences()[0]) for spell in self.alert_periods],
        )
        answer: dict[str, Any] = to_builtins(story)
        return answer


def stories_of(servers: list[ObservedServer], refused: Container[str], now: float) -> list[EventLogEntry]:
    """Return all stories, unsorted. `refused` holds the addresses that refuse connections."""
    return list(_EventCorrelator(servers, refused, now).stories())


class _EventCorrelator:
    """Builds the stories from a snapshot of what is known. Use each instance only once.

    The constructor creates a story for each outage. `stories` adds related events to the outage stories, and creates all other stories.
    """

    def __init__(self, servers: list[ObservedServer], refused: Container[str], now: float) -> None:
        self._servers = servers
        self._now = now
        self._observations = ObservationIndex(servers)
        self._terms = LeaderTerms(servers)
        self._storms = find_election_storms(servers)
        outages = [outage for server, seen in list(self._observations.seen.items()) for outage in outages_of(server, seen, refused)]
        # For each outage: whether it hit the leader, and the term that followed.
        self._leadership_by_outage = {outage: self._terms.struck(outage) for outage in outages}
        self._outage_stories = {outage: _outage_story(outage, *struck) for outage, struck in self._leadership_by_outage.items()}

    def stories(self) -> Iterator[EventLogEntry]:
        """Yield all stories. The outages come last, because the earlier steps add sentences to them."""
        yield from self._start_stories()
        yield from self._leader_stories()
        yield from (_storm_story(storm, self._now) for storm in self._storms)
        for server in self._servers:
            for life in server.lifetimes:
                yield from self._alert_stories(server, life)
                yield from self._slow_request_stories(server, life)
        yield from self._merged_outage_stories()

    def _merged_outage_stories(self) -> Iterator[EventLogEntry]:
        """Yield the stories of the outages.

        Servers that stalled at the same time share one story. This happens, for example, when their machine stalls.
        But a stall is not merged if its story also mentions other events.
        """
        groups: list[list[Outage]] = []
        for outage, story in sorted(self._outage_stories.items(), key=lambda item: item[0].at):
            if outage.kind != "still" or story.sentences != _describe_outage(outage)[1]:
                yield story
            elif (group := next((group for group in groups[-_MAX_NAMES:] if _is_same_time(group[0], outage)), None)) is not None:
                group.append(outage)
            else:
                groups.append([outage])
        for group in groups:
            yield self._outage_stories[group[0]] if len(group) == 1 else _shared_stall_story(group, self._outage_stories[group[0]].id)

    # -- starts

    def _start_stories(self) -> Iterator[EventLogEntry]:
        """Yield the stories about servers that started.

        A restart after a known outage gets its own story. Other starts share a story if they are close in time.
        """
        outage_ended_by = {outage.next_lifetime: outage for outage in self._outage_stories if outage.next_lifetime is not None}
        groups: list[list[tuple[ObservedServer, ServerLifetime]]] = []
        lives = [(server, life) for server in self._servers for life in server.lifetimes]
        for server, life in sorted(lives, key=lambda pair: pair[1].began):
            if life in outage_ended_by:
                yield _restart_story(outage_ended_by[life], life)
            elif groups and life.began - groups[-1][0][1].began < _ONE_START_S:
                groups[-1].append((server, life))
            else:
                groups.append([(server, life)])
        yield from map(_start_story, groups)

    # -- leaders

    def _leader_stories(self) -> Iterator[EventLogEntry]:
        """Yield a story for each election and each period without a leader, unless another story already covers it."""
        after_outages = {following for _, following in self._leadership_by_outage.values()}
        leader_outages = [outage for outage, (led, _) in self._leadership_by_outage.items() if led]
        for term in self._terms.all:
            if term not in after_outages and not self._is_in_storm(term):
                yield _election_story(term, self._terms.before(term))
            following = self._terms.after(term.server, term.life, term.at)
            if term.until is not None and (following.at if following else self._now) - term.until >= _VACANT_S:
                is_covered = any(
                    outage.lifetime is term.life and outage.at <= term.until <= (outage.until or outage.at) + _TOLERANCE_S
                    for outage in leader_outages
                )
                if not (is_covered and following):
                    yield _term_end_story(term, is_open=following is None)

    def _is_in_storm(self, term: LeaderTerm) -> bool:
        """Return whether a term began during an election storm. The storm gets one story, so that its elections do not flood the list."""
        during = (storm for storm in self._storms if storm.at - _TOLERANCE_S <= term.at <= storm.last + _TOLERANCE_S)
        return any(storm.concerns(term.server, term.life) for storm in during)

    # -- alerts

    def _alert_stories(self, server: ObservedServer, life: ServerLifetime) -> Iterator[EventLogEntry]:
        """Add each alert period of a process to the story of the outage that caused it. Yield a separate story if no cause is known."""
        # We cannot tell whether an alert ended while its process was down. The same is true after another process became the leader.
        blind = [
            outage.at for outage in self._outage_stories if outage.lifetime is life and (outage.kind == "down" or outage.until is None)
        ]
        blind += [term.at for term in self._terms.among(server, life) if term.life is not life]
        for period in alert_periods_of(server, life, blind):
            first, *rest = sentences = period.sentences()
            if (outage := self._cause(period)) is None:
                end = _closing_sentences(period, f"That lasted {duration_text((period.until or 0.0) - period.at)}")
                key = f"short {server.id} {life.own_began}#{period.notes[0]['no']}"
                yield EventLogEntry(key, "short", period.at, period.until, first, [*rest, *end], [server.id], alert_periods=[period])
                continue
            began = {"down": "it went down", "still": "it stopped"}.get(outage.kind) if outage.timed else None
            over = f"That was over {duration_text((period.until or 0.0) - outage.at)} after {began or 'its last sign of life'}"
            story = self._outage_stories[outage]
            story.add(server, *sentences, *_closing_sentences(period, over))
            story.alert_periods.append(period)
            story.until = None if story.until is None or period.until is None else max(story.until, period.until)

    def _cause(self, period: AlertPeriod) -> Outage | None:
        """Return the outage that caused an alert period, or None if the cause is unclear.

        The cause is clear if the alerting process declared exactly one server missing when the period began.
        No other server may have been declared missing during the period.
        """
        missed = [note for note in period.lifetime.noted("missed") if period.at - _TOLERANCE_S <= note["at"] <= (period.until or math.inf)]
        if len(missed) != 1 or missed[0]["at"] > period.at + _TOLERANCE_S:
            return None
        missed_server = self._observations.about(missed[0])
        candidates = (
            outage
            for outage in self._outage_stories
            if outage.server is missed_server and outage.at <= period.at <= (outage.until or math.inf) + _TOLERANCE_S
        )
        return max(candidates, key=lambda outage: outage.at, default=None)

    # -- slow requests

    def _slow_request_stories(self, server: ObservedServer, life: ServerLifetime) -> Iterator[EventLogEntry]:
        """Add a process's slow requests to the stories of the outages that delayed them.

        Yield a separate story for requests that no outage delayed.
        """
        takeover_times = [term.at for term in self._terms.among(server, life) if term.life is not life]
        for note in life.noted("slow"):
            if any(note["at"] < at < note["until"] for at in takeover_times):
                continue  # the leader changed, so the client may have got a much earlier answer from the new leader
            slowest = note["slowest"]
            took = f"{slowest['text']} took {duration_text(slowest['s'])}"
            if (outage := self._delaying_outage(server, note)) is not None:
                self._outage_stories[outage].add(server, f"Meanwhile {took} at {server.name}")
            else:
                key = f"slow {server.id} {life.own_began}#{note['no']}"
                yield EventLogEntry(key, "slow", note["at"], note["until"], took, [f"{server.name} answered it"], [server.id])

    def _delaying_outage(self, server: ObservedServer, note: Note) -> Outage | None:
        """Return the outage that delayed the slow requests in a note, or None.

        The outage must have hit this server or its leader, and all the requests must have waited during it.
        """
        for outage, (led, following) in self._leadership_by_outage.items():
            until = following.at if following else outage.until or math.inf
            is_near = outage.server is server or (led and outage.server.kind == server.kind)
            if is_near and outage.at - _TOLERANCE_S <= note["at"] <= until and outage.at <= note["until"] <= until + _VACANT_S:
                return outage
        return None


def _outage_story(outage: Outage, led: bool, following: LeaderTerm | None) -> EventLogEntry:
    """Create the story of an outage. `led` says whether it hit the leader, and `following` is the next leader's term, if known."""
    server = outage.server
    happened, sentences = _describe_outage(outage)
    title = f"{server.name}{', the leader,' if led else ''} {happened}"
    story = EventLogEntry(f"{outage.kind} {server.id} {outage.key}", "down", outage.at, outage.until, title, sentences, [server.id])
    story.outages = [outage]
    if following is not None:
        about = "" if outage.kind in ("down", "hung up") and outage.timed else "about "
        story.add(following.server, f"{following.server.name} became the leader {about}{duration_text(following.at - outage.at)} later")
    elif led and outage.until is None:
        story.add(server, "No other server has said that it leads")
    return story


def _describe_outage(outage: Outage) -> tuple[str, list[str]]:
    """Return the end of an outage's title, such as "went down", and the first sentences of its story."""
    length_s = (outage.until or 0.0) - outage.at
    match outage.kind:
        case "down" if not outage.timed:
            return "went down", ["This is its last sign of life; nobody saw it end"]
        case "down":
            return "went down", [f"It had not answered for {duration_text(outage.silent_s)}"] if outage.silent_s >= _VACANT_S else []
        case "still":
            return f"stood still for {duration_text(length_s)}", _stall_sentences(outage.note, length_s)
        case "silent" if outage.until is None:
            return "does not answer", []
        case "silent":
            return f"did not answer for {duration_text(length_s)}", ["Its process did not end"]
    return "closed its connections", ["Nobody saw whether its process ended"]


def _is_same_time(outage: Outage, other: Outage) -> bool:
    return max(abs(outage.at - other.at), abs((outage.until or 0.0) - (other.until or 0.0))) <= _SAME_S


def _shared_stall_story(group: list[Outage], key: str) -> EventLogEntry:
    """Create one story for simultaneous stalls. It covers the period in which all these servers were stalled."""
    at = max(outage.at for outage in group)
    until = min(outage.until or math.inf for outage in group)
    title = f"{len(group)} servers stood still for {duration_text(until - at)}"
    servers = [outage.server for outage in group]
    return EventLogEntry(key, "down", at, until, title, _name_sentences(servers), [server.id for server in servers], outages=group)


def _name_sentences(servers: list[ObservedServer]) -> list[str]:
    """Return a list with one sentence that names the servers. The list is empty for a single server, or for too many."""
    names = sorted(server.name for server in servers)
    return [f"They are {', '.join(names[:-1])} and {names[-1]}"] if 1 < len(names) <= _MAX_NAMES else []


def _stall_sentences(note: Note, length_s: float) -> list[str]:
    """Return a list with one sentence that says what a stalled process was doing. The list is empty if no activity dominated."""
    if note["disk_s"] >= 0.75 * length_s:
        # The sentence does not blame the disk, since somebody may have stopped the process during the write.
        return ["It was in the middle of a write to its disk"]
    if note["cpu_s"] >= 0.75 * length_s:
        return ["It was busy computing"]
    return ["It used almost no processor time"] if note["cpu_s"] + note["disk_s"] <= 0.1 * length_s else []


def _restart_story(outage: Outage, life: ServerLifetime) -> EventLogEntry:
    """Create the story of a restart after an outage. `life` is the new process."""
    server = outage.server
    sentences = [f"It was down for {duration_text(life.began - outage.at)}"] if outage.timed else []
    if outage.lifetime is not None and outage.lifetime.address != life.address:
        sentences.append(f"Its address is now {life.address}")
    key = f"back {server.id} {life.own_began}"
    return EventLogEntry(key, "back", life.began, life.began, f"{server.name} is back", sentences, [server.id], False)


def _start_story(group: list[tuple[ObservedServer, ServerLifetime]]) -> EventLogEntry:
    """Create the story of servers that started together."""
    first, life = group[0]
    title = f"{first.name} started" if len(group) == 1 else f"{len(group)} servers started"
    sentences = _name_sentences([server for server, _ in group])
    nodes = [server.id for server, _ in group]
    return EventLogEntry(f"start {first.id} {life.own_began}", "back", life.began, group[-1][1].began, title, sentences, nodes, False)


def _election_story(term: LeaderTerm, before: LeaderTerm | None) -> EventLogEntry:
    """Create the story of a new leader. `before` is the previous term, if one is known."""
    server = term.server
    again = " again" if before is not None and before.server is server else ""
    story = EventLogEntry(
        f"leads {server.id} {term.key}", "leads", term.at, term.at, f"{server.name} became the leader{again}", is_bad_news=False
    )
    story.add(server)
    if before is not None and not again and before.until is not None and abs(term.at - before.until) < _VACANT_S:
        story.add(before.server, f"{before.server.name} led before")
    return story


def _storm_story(storm: ElectionStorm, now: float) -> EventLogEntry:
    """Create the story of an election storm."""
    first, life, note = storm.notes[0]
    is_open = now - storm.last < CALM_S
    key = f"elections {first.id} {life.own_began}#{note['no']}"
    story = EventLogEntry(key, "elections", storm.at, None if is_open else storm.last, storm.title(is_open), storm.causes())
    for server, _, _ in storm.notes:
        story.add(server)
    return story


def _term_end_story(term: LeaderTerm, is_open: bool) -> EventLogEntry:
    """Create the story of a server that stopped being the leader.

    Once a later leader is known, the story is shown without a duration. We cannot tell how long there was no leader, because there may have
    been leaders in between that no server remembers.
    """
    server = term.server
    at = term.until or term.at
    return EventLogEntry(
        f"end {server.id} {term.key}", "leads", at, None if is_open else at, f"{server.name} ceased to lead", [], [server.id]
    )


def _closing_sentences(period: AlertPeriod, over: str) -> list[str]:
    """Return a list with the last sentence about an alert period.

    If the server saw the period end, the sentence is the argument `over`. Otherwise the sentence says that the end was not observed.
    While the period lasts, the list is empty.
    """
    if period.until is None:
        return []
    return [over if period.ended else f"{period.server.name} did not see how that ended"]
