"""Checks each sentence that the page told against the campaign's log, and looks for what it did not tell.

A sentence that no pattern here matches is false. The log knows each time between two bounds, and a story may be outside of them by:

| | |
|---|---|
| a process went down | 0.1 s earlier, 1 s later: others must get the processor to notice it |
| its last sign of life | 2.5 s earlier |
| a process stood still, an election, chunks with too few copies | 0.5 s |
| a request | it may be 0.15 s longer than the longest that a client waited then |
| a number of chunks | 3, as the load replaces files between two probes |

What must be told: each end of a process; each start of one that answered for 2.5 s; each stop of 1.5 s; each other silence of 3 s;
each new leader that lived for 2 s more; each shortage of 3 s; and something for each wait of 3 s by a client.

On a busy machine any process may stall, and a stall may cause an election. So the time that the page has to learn something runs only
while the page and the server are awake. A sentence about a time in which the probes saw nothing is "unsure", unless the log refutes it.
"""

from __future__ import annotations

import json
import math
import re
from collections import Counter
from collections.abc import Callable, Iterator
from itertools import pairwise
from pathlib import Path
from time import localtime, strftime
from typing import Any

from tests.inspection.ui.campaign.truth import Between, Line, Process, Shortage, Truth, between, covered_s, lines_of, merged
from tests.inspection.ui.campaign.watching import GAP_S

Story = dict[str, Any]

NEAR_S, NOTICED_S, ANSWERED_S, REQUEST_S, CHUNKS = 0.5, 1.0, 2.5, 0.15, 3
STORM_ELECTIONS = 5
"""The page tells so many elections, or more, as one storm."""

_UNITS = {"ms": 0.001, "s": 1.0, "min": 60.0, "h": 3_600.0}
_PARTS = {"WHO": r"(\w+node\d|the \w+ at [\d.:]+)", "LEADER": "(, the leader,)?", "TIME": r"([\d.]+ (?:ms|s|min|h))"}
_PATTERNS: list[tuple[re.Pattern[str], Callable[..., bool | None]]] = []


def says(pattern: str) -> Callable[[Callable[..., bool | None]], Callable[..., bool | None]]:
    """Register the check of a sentence. It returns None if the log cannot tell."""

    def register(check: Callable[..., bool | None]) -> Callable[..., bool | None]:
        _PATTERNS.append((re.compile(re.sub("|".join(_PARTS), lambda found: _PARTS[found[0]], pattern)), check))
        return check

    return register


def seconds(text: str) -> float:
    number, unit = text.split()
    return float(number) * _UNITS[unit]


def rounding_s(text: str) -> float:
    """How much a duration such as "2 min" may have been rounded. The tolerances include the rounding of smaller units."""
    return {"min": 30.0, "h": 180.0}.get(text.split()[1], 0.0)


def sentences(story: Story) -> list[str]:
    return [story["title"], *(one for one in re.split(r"\.(?: |$)", story["text"]) if one)]


class Claims:
    """The sentences of one story, as it was told at some time. `told` collects the facts that it has covered."""

    def __init__(self, truth: Truth, story: Story, now: float) -> None:
        self.truth, self.story, self.now, self.at = truth, story, now, story["at"]
        self.server, self.still_s = "", 0.0
        self.told: set[Any] = set()

    def verdicts(self) -> Iterator[tuple[str, bool | None]]:
        for sentence in sentences(self.story):
            found = next(((check, match) for pattern, check in _PATTERNS if (match := pattern.fullmatch(sentence))), None)
            yield sentence, found[0](self, *found[1].groups()) if found else False
        for spell in self.story["spells"]:
            yield f"the start of: {spell['title']}", self._spell_began(spell)

    def _is(self, who: str) -> str:
        self.server = next((one.server for one in reversed(self.truth.processes) if who.endswith(f" at {one.address}")), who)
        return self.server

    def _led(self, leader: str | None) -> bool | None:
        """It is no lie to leave out that it led; `missing` looks for that."""
        leaders = self.truth.leaders(self.at, ANSWERED_S if "last sign of life" in self.story["text"] else NEAR_S)
        if leader:
            self.told.add(("led", self.server, round(self.at)))
        if not leader or self.server in leaders:
            return True
        # A deposed leader that stalls still says that it leads. The page knows better only when it has heard the successor.
        heard = [winner for winner, when in self.truth.elections if when.until < self.at and self._has_heard(winner, when.until)]
        may_have_led = self.truth.is_unrest(self.at) or self.truth.had_unseen_majority(self.server, self.at)
        return None if may_have_led or heard[-1:] == [self.server] else False

    def _has_heard(self, server: str, since: float) -> bool:
        """Whether the page has surely had an answer of a server since some time."""
        return self.truth.reachable_s(server, since, self.now) >= NOTICED_S

    # -- processes

    def _death(self, at: float, early_s: float = 0.1) -> Process | None:
        lives = self.truth.lives(self.server)
        return next((one for one in lives if one.ended and one.ended.has(at, early_s, NOTICED_S)), None)

    @says("WHOLEADER went down")
    def went_down(self, who: str, leader: str | None) -> bool | None:
        self._is(who)
        dead = self._death(self.at)
        if "This is its last sign of life" in self.story["text"]:
            unasked = merged([*self.truth.silences(self.server), *self.truth.page_stalls])
            silences = [gap for gap in unasked if gap.has(self.at, ANSWERED_S)]
            dead = self._death(self.at, ANSWERED_S + max((gap.until - gap.since for gap in silences), default=0.0))
        self.told.add(("down", dead))
        return dead is not None and self._led(leader)

    @says("This is its last sign of life; nobody saw it end|Nobody saw whether its process ended|WHO answered it")
    def adds_nothing(self, _: str | None) -> bool:
        return True

    @says("WHOLEADER closed its connections")
    def hung_up(self, who: str, leader: str | None) -> bool | None:
        self._is(who)
        return self._death(self.at) is not None and self._led(leader)

    def _birth(self, server: str, since: float, until: float) -> Process | None:
        born = next((one for one in self.truth.lives(server) if one.began.meets(since, until)), None)
        self.told.add(("start", born))
        return born

    @says("WHO (is back|started)")
    def started(self, who: str, how: str) -> bool:
        born = self._birth(self._is(who), self.at, self.at)
        return born is not None and (how == "started" or born != self.truth.lives(who)[0])

    @says(r"(\d+) servers started")
    def several_started(self, count: str) -> bool:
        return sum(one.began.meets(self.at, self.story["until"]) for one in self.truth.processes) >= int(count)

    @says("They are (.+)")
    def they_are(self, names: str) -> bool | None:
        each = re.split(", | and ", names)
        if not self.story["title"].startswith(f"{len(each)} servers "):
            return False
        if found := re.fullmatch(r"\d+ servers stood still for (.+)", self.story["title"]):
            stood = [self.stood_still(name, None, found[1]) for name in each]
            return False if False in stood else None if None in stood else True
        return all(self._birth(name, self.at, self.story["until"]) for name in each)

    @says(r"\d+ servers stood still for TIME")
    def several_stood_still(self, _: str) -> bool:
        """The next sentence names them, and is checked for each."""
        return bool(self.story["text"].startswith("They are"))

    @says("It was down for TIME")
    def was_down(self, time: str) -> bool:
        lives, born = self.truth.lives(self.server), self._birth(self.server, self.at, self.at)
        return born is not None and self._death(self.at - seconds(time), 0.2) == lives[lives.index(born) - 1]

    @says(r"Its address is now (\S+)")
    def moved(self, address: str) -> bool:
        born = self._birth(self.server, self.at, self.at)
        return born is not None and born.address == address

    # -- silences

    def _silent(self, since: float, until: float, early_s: float = NEAR_S) -> bool:
        found = [gap for gap in self.truth.silences(self.server) if gap.has(since, early_s) and gap.has(until, NEAR_S, NOTICED_S)]
        self.told.add(("silent", self.server, Between(since, until)))
        return bool(found)

    @says("WHOLEADER stood still for TIME")
    def stood_still(self, who: str, leader: str | None, time: str) -> bool | None:
        self.still_s = seconds(time)
        until, server = self.at + self.still_s, self._is(who)
        if any(one.began.has(self.at, NEAR_S) for one in self.truth.lives(server)):
            return None  # the probes were not connected yet
        return self._silent(self.at, until) and self.truth.runs(server, self.at, until) and self._led(leader)

    @says("WHOLEADER did not answer for TIME")
    def did_not_answer(self, who: str, leader: str | None, time: str) -> bool | None:
        self._is(who)
        return self._silent(self.at, self.at + seconds(time), NOTICED_S) and self._led(leader)

    @says("WHOLEADER does not answer")
    def does_not_answer(self, who: str, leader: str | None) -> bool | None:
        self._is(who)
        return self._silent(self.at, self.at + 1.5, NOTICED_S) and self._led(leader)

    @says("It had not answered for TIME")
    def had_not_answered(self, time: str) -> bool:
        return self._silent(self.at - seconds(time), self.at, NOTICED_S)

    @says("Its process did not end")
    def went_on(self) -> bool:
        return self.truth.runs(self.server, self.at, self.story["until"])

    def _was_stopped(self) -> bool:
        stops = [stop for name, stop in self.truth.stops if name == self.server]
        length_s = self.still_s
        return any(min(stop.until, self.at + length_s) - max(stop.since, self.at) > length_s / 2 for stop in stops)

    @says("It used almost no processor time")
    def used_nothing(self) -> bool | None:
        return self._was_stopped() or None

    @says("It was in the middle of a write to its disk")
    def was_writing(self) -> bool | None:
        """A signal may stop a NameNode anywhere, and the log does not say where. The node of a DataNode has no store to write to."""
        return None if self.server.startswith("namenode") else False

    @says("It was busy computing")
    def used_something(self) -> bool | None:
        return False if self._was_stopped() else None

    # -- leaders

    def _elected(self, who: str, at: float, rounded_s: float = 0.0) -> bool | None:
        found = [one for one in self.truth.elections if one[0] == who and one[1].has(at, NEAR_S + rounded_s)]
        self.told.update(found)
        return bool(found) or (None if self.truth.may_have_led_unseen(who, at) else False)

    @says("WHO became the leader(?: again)?")
    def elected(self, who: str) -> bool | None:
        return self._elected(who, self.at)

    @says("WHO became the leader (?:about )?TIME later")
    def followed(self, who: str, time: str) -> bool | None:
        return self._elected(who, self.at + seconds(time), rounding_s(time))

    @says("WHO led before")
    def led_before(self, who: str) -> bool | None:
        return who in self.truth.leaders(self.at - NEAR_S, NOTICED_S) or (None if self.truth.may_have_led_unseen(who, self.at) else False)

    @says("WHO ceased to lead")
    def ceased(self, who: str) -> bool | None:
        ceased = any(one["role"] != "leader" and between(one).has(self.at, NEAR_S) for one in self.truth.all("status", who))
        # It may have ceased and won again between two probes that were far apart.
        won_again = any(winner == who and when.has(self.at, 0.0, -NOTICED_S) for winner, when in self.truth.elections[1:])
        return ceased or (None if won_again or self.truth.may_have_led_unseen(who, self.at) else False)

    @says("No other server has said that it leads")
    def nobody_follows(self) -> bool | None:
        late = [(winner, when) for winner, when in self.truth.elections if self.at < when.since and when.until < self.now - 3.0]
        is_known = any(self.truth.reachable_s(winner, when.until, self.now) >= 3.0 for winner, when in late)
        return not late or (False if is_known else None)

    # -- storms of elections

    @says(r"The leader (?:keeps|kept) changing: (\d+) elections in TIME")
    def keeps_changing(self, count: str, time: str) -> bool | None:
        """A NameNode counts the changes that it sees. It misses some while it is away, and it may follow a candidate that then loses."""
        last = self.at + seconds(time)
        off_s = NOTICED_S + rounding_s(time)
        # The page leaves out the stories of the elections within a second of a storm.
        elections = [(winner, when) for winner, when in self.truth.elections if when.meets(self.at - NOTICED_S - NEAR_S, last + off_s + NEAR_S)]
        self.told.update(elections)
        changes = [between(status) for status in self.truth.all("status")]
        has_true_ends = any(change.has(self.at, NOTICED_S) for change in changes) and any(change.has(last, off_s) for change in changes)
        if not has_true_ends or int(count) < STORM_ELECTIONS:
            return False
        # A round can count twice: for the loser of a duel, and for the winner.
        return int(count) <= len(elections) or (None if int(count) <= 2 * self.truth.rounds(self.at, last + off_s) else False)

    @says(r"WHO did not run for up to TIME \(a busy machine, or a stopped or blocked process\)")
    def did_not_run(self, who: str, time: str) -> bool | None:
        """The probes miss a short silence."""
        silences = [gap for gap in self.truth.silences(who) if gap.meets(self.at - 3.0 - NEAR_S, self.now)]
        return any(gap.length_s >= seconds(time) - NEAR_S for gap in silences) or (None if seconds(time) < NOTICED_S + NEAR_S else False)

    @says(r"WHO waited up to TIME for its disk \(fsync\)")
    @says(r"WHO had ticks that took up to TIME \(make the rules faster, or set the param election_s well above that\)")
    def was_held_up(self, who: str, time: str) -> bool | None:
        """The log knows whether a server was silent, but not why."""
        return False if self.did_not_run(who, time) is False else None

    @says("WHO lost its connection from the leader again and again: leaders end, or the network fails")
    def lost_leaders(self, who: str) -> bool | None:
        """One end can be near two elections, and then counts for both."""
        ends = [life for name in self.truth.namenodes - {who} for life in self.truth.lives(name) if life.ended and life.ended.since < self.now]
        return len(ends) > 1 or (None if ends else False)

    @says("No server knows a cause, so look at the network")
    def knows_no_cause(self) -> None:
        """The log does not say what a server knows."""

    # -- chunks

    def _shortages(self) -> list[Shortage]:
        spans = [(one["at"] - NEAR_S, one["until"] or self.now) for one in self.story["spells"]]
        return [one for one in self.truth.shortages if any(Between(one.began.since, one.ended.until).meets(*span) for span in spans)]

    def _is_unseen(self, since: float, until: float) -> bool:
        """Whether the probes may have missed what a leader counted in a part of this time.

        While a leader stalls, its successor may answer them. And a NameNode that has just woken may lack the reports of DataNodes.
        """
        truth = self.truth
        leaders = truth.leaders(since, NEAR_S)
        silences = [gap for leader in leaders for gap in truth.silences(leader) if truth.runs(leader, *gap)]
        is_behind = any(gap.meets(since - NOTICED_S, until + NEAR_S) for gap in silences)
        return self.at < truth.begun or is_behind or any(span.meets(since - NEAR_S, until + NEAR_S) for span in truth.uncounted())

    def _spell_began(self, spell: Story) -> bool | None:
        """A new leader begins its own story of the same shortage."""
        found = self._shortages()
        self.told.update(("short", one.began) for one in found)
        is_new = any(one.began.has(spell["at"], NEAR_S) for one in found)
        is_taken_over = bool(found) and any(when.has(spell["at"], NEAR_S) for _, when in self.truth.elections)
        return is_new or is_taken_over or (None if self._is_unseen(spell["at"], spell["at"] + NOTICED_S) else False)

    @says(r"([\d,]+) chunks? (has|have|had) (no copy left|one copy left|too few copies)")
    def chunks(self, count: str, verb: str, what: str) -> bool | None:
        def counted(line: Line) -> int:  # each file asks for two copies
            return int({"no copy left": line["lost"], "one copy left": line["short"] - line["lost"]}.get(what, line["short"]))

        if verb == "had":
            spans = [Between(spell["at"], spell["until"] or self.now) for spell in self.story["spells"]]
        else:
            spans = [Between(self.truth.before_page_ran(ANSWERED_S, self.now), self.now) for _ in self.story["spells"]]
        said = int(count.replace(",", ""))
        is_unsure = False
        for span in spans:
            possible = [counted(line) for line, _ in self._health(span)] or [0]
            # "Had" tells the peak of a spell. An answer that may be from just before or after the spell does not show how high that was.
            reached = [counted(line) for line in self._surely_told(span) if verb == "had"]
            if said > max(possible) + CHUNKS:
                is_unsure |= (verb != "had" and self._is_unseen(*span)) or self._may_have_peaked_unseen(span)
            elif said < max(reached, default=min(possible)) - CHUNKS:
                is_unsure |= not reached and self._is_unseen(*span)
            else:
                return True
        return None if is_unsure else False

    def _surely_told(self, spell: Between) -> list[Line]:
        """The answers that were surely true in a spell, and of which the page must know."""
        truth = self.truth
        # A leader that falls silent or ends may not have given the page its last counts.
        if any(truth.reachable_s(leader, spell.until, self.now) < NEAR_S for leader in truth.leaders(spell.until, NEAR_S)):
            spell = Between(spell.since, truth.before_page_ran(NOTICED_S, spell.until))
        if spell.length_s - covered_s(truth.uncounted(), *spell) < GAP_S:
            return []  # Perhaps no probe fell into the spell.
        return [line for line, is_inside in self._health(spell) if is_inside]

    def _may_have_peaked_unseen(self, spell: Between) -> bool:
        """A count peaks at the start of a spell, or when a DataNode counts as gone. That is 2 to 3.5 s after it has fallen silent."""
        truth = self.truth
        own_stalls = [between(line) for line in truth.all("stalled")]  # Then all servers only seem to be silent.
        datanodes = {life.server for life in truth.processes} - truth.namenodes
        for gap in (gap for name in datanodes for gap in truth.silences(name)):
            gone = Between(gap.since + 2, gap.since + 3.5)
            if gap.length_s >= 2 and gap.length_s - covered_s(own_stalls, *gap) > GAP_S and gone.meets(*spell):
                is_back_at_once = gone.has(gap.until, 0.0, NEAR_S)
                if is_back_at_once or any(span.meets(*gone) for span in truth.uncounted()):
                    return True
        return self._is_unseen(spell.since, spell.since)

    def _health(self, span: Between) -> Iterator[tuple[Line, bool]]:
        """The answers that may have been true in some part of a time, each with whether it surely was.

        An answer was first given before the `at` of its line, and last after the `since` of the next line.
        A leader tells nothing in safe mode, but its last count there may be the first that it tells.
        """
        lines = self.truth.all("health")
        for line, following in pairwise([*lines, {"since": self.truth.end, "at": math.inf}]):
            if span.meets(line["since"], following["at"]):
                yield line, not line["safe"] and line["at"] <= span.until and span.since <= following["since"]

    @says("That (?:was over TIME after (?:it went down|it stopped|its last sign of life)|lasted TIME)")
    def was_over(self, after: str | None, lasted: str | None) -> bool | None:
        end = self.at + seconds(after or lasted or "")
        ended = any(one.ended.has(end, NEAR_S) for one in self._shortages())
        return ended or (None if self._is_unseen(end - NOTICED_S, end) else False)

    @says("WHO did not see how that ended")
    def lost_sight(self, who: str) -> bool:
        ends = [one["until"] for one in self.story["spells"] if one["until"]]
        away = [*self.truth.silences(who), *(when for _, when in self.truth.elections)]
        away += [one.ended for one in self.truth.lives(who) if one.ended] + list(map(between, self.truth.all("status", who)))
        away += [between(line) for line in self.truth.all("health") if line["safe"]]
        return any(span.has(end, NOTICED_S) for span in away for end in ends)

    # -- requests

    @says(r"(?:Meanwhile )?(\w+) (\S+) took TIME(?: at WHO)?")
    def took(self, op: str, path: str, time: str, _: str | None) -> bool | None:
        span = Between(self.at - NOTICED_S, (self.story["until"] or self.now) + 2)
        waits = [one for one in self.truth.all("waited") if between(one).meets(*span)]
        same = [one for one in waits if one["op"] in ("put", "fill") or (one["op"] == op and one["path"] == path)]
        if any(one["at"] - one["since"] >= seconds(time) - REQUEST_S for one in same):
            return True
        # A leader that stalled may answer long after its successor did. The page leaves that out, but only if it knows of the successor.
        successors = [(winner, when.until) for winner, when in self.truth.elections if when.meets(*span)]
        are_known = all(self._has_heard(winner, at) and self.truth.runs(winner, at, self.now) for winner, at in successors)
        return False if are_known else None


def missing(truth: Truth, stories: list[Story], told: set[Any]) -> Iterator[tuple[float, str]]:
    """What happened, and is in no story."""
    due = truth.before_page_ran(5, truth.end)  # The page has had no time to tell what happened later.
    yield from _missing_starts_and_ends(truth, told, due)
    yield from _missing_silences(truth, told, due)
    for before, (server, when) in zip(["", *(one[0] for one in truth.elections)], truth.elections, strict=False):
        is_heard = truth.reachable_s(server, when.until, truth.end) >= 2 and not any(stop.meets(when.since, when.until + 2) for _, stop in truth.stops)
        if (server, when) not in told and server != before and is_heard and when.until < due:
            yield when.until, f"{server} became the leader"
    for short in truth.shortages:
        span = Between(short.began.until, short.ended.since)
        if span.length_s - covered_s(truth.uncounted(), *span) >= 3 and ("short", short.began) not in told and span.since < due:
            yield span.since, f"{short.lines[0]['short']} chunks had too few copies"
    # A storm stays open for minutes, so only its elections explain a wait.
    troubles = [(story["at"], story["until"]) for story in stories if story["wrong"] and not story["title"].startswith("The leader ")]
    troubles += [when for winner, when in truth.elections if (winner, when) in told]
    for wait in truth.all("waited"):
        span = between(wait)
        is_told = any(span.meets(*trouble) for trouble in troubles)
        if span.length_s >= 3 and truth.begun < span.since < due and not is_told and not truth.was_blind(span):
            yield span.since, f"a client waited {span.length_s:.1f} s for {wait['op']} {wait['path']}"


def _missing_starts_and_ends(truth: Truth, told: set[Any], due: float) -> Iterator[tuple[float, str]]:
    for life in truth.processes:
        is_heard = truth.reachable_s(life.server, life.began.until, truth.end) >= ANSWERED_S
        if ("start", life) not in told and is_heard and life.began.until < due:
            yield life.began.since, f"{life.server} started"
        if life.ended is None or life.ended.until >= due:
            continue
        if ("down", life) not in told:
            yield life.ended.since, f"{life.server} went down"
        elif _is_leader_unnamed(truth, life.server, life.ended, told):
            yield life.ended.since, f"{life.server} was the leader when it went down"


def _is_leader_unnamed(truth: Truth, server: str, ended: Between, told: set[Any]) -> bool:
    """It had led for 2 s of the page's time, it still answered as the leader, and nobody had begun to depose it."""
    last = next((status for status in reversed(truth.all("status", server)) if status["at"] < ended.until), None)
    if last is None or last["role"] != "leader" or last["at"] >= truth.before_page_ran(2, ended.since):
        return False
    is_challenged = any(status["ballot"] and status["ballot"] > last["ballot"] and status["at"] < ended.since for status in truth.all("status"))
    led = truth.leaders(ended.since - 0.6, 0.0) == {server} and not is_challenged and not truth.was_blind(ended)
    is_awake = not any(gap.has(ended.since - 0.3, 0.0) and gap.since < ended.since - 0.6 for gap in truth.silences(server))
    return led and is_awake and not any(fact[:2] == ("led", server) and ended.has(fact[2], ANSWERED_S + 1, 2.0) for fact in told)


def _missing_silences(truth: Truth, told: set[Any], due: float) -> Iterator[tuple[float, str]]:
    stops = [(name, stop) for name, stop in truth.sure_stops if stop.length_s >= 1.5]
    gaps = [(one["server"], between(one)) for one in truth.all("gap") if one["at"] - one["since"] >= 3 and one["since"] > truth.begun]
    gaps = [(name, gap) for name, gap in gaps if not truth.was_blind(gap) and not any(gap.meets(*one.began) for one in truth.lives(name))]
    for server, span in (*stops, *gaps):
        if server == "page" or span.until >= due:
            continue
        # A server that is killed cannot report its stall. The page must see that by itself, which takes longer, and only if it is awake.
        is_killed = truth.reachable_s(server, span.until, truth.end) < 1
        if is_killed and (span.length_s < 4 or covered_s(truth.page_stalls, *span)):
            continue
        # A server may run so briefly between two stalls that it answers no probe.
        said = merged((fact[2] for fact in told if fact[:2] == ("silent", server)), NEAR_S)
        off_s = NOTICED_S if is_killed or (server, span) in gaps else NEAR_S
        if not any(one.since <= span.since + off_s and one.until >= span.until - off_s for one in said):
            yield span.since, f"{server} was silent for {span.length_s:.1f} s"


def verdicts(directory: Path) -> Iterator[tuple[str, float, str]]:
    """For each story "true", "unsure" or "FALSE", its time and its words; "MISSING" for what was not told.

    A version that a later one has replaced is there only if it is false.
    """
    truth, versions = Truth(lines_of(directory / "log.jsonl")), lines_of(directory / "stories.jsonl")
    last = {one["story"]["id"]: one for one in versions if not one.get("is_full")}
    final = [one for one in last.values() if one["what"] == "told"]
    told: set[Any] = set()
    for version in (one for one in versions if one["what"] == "told"):
        claims = Claims(truth, version["story"], version["at"])
        verdict, words = _judged(claims)
        if is_final := any(version is one for one in final):
            told |= claims.told
        if is_final or verdict == "FALSE":
            yield verdict, claims.at, words if is_final else f"{words} (told at {_clock(version['at'])}, and changed later)"
    for at, words in missing(truth, [one["story"] for one in final], told):
        yield "MISSING", at, words
    if (directory / "late.json").exists():
        late = json.loads((directory / "late.json").read_text())
        for story in late["stories"]:
            verdict, words = _judged(Claims(truth, story, late["at"]))
            yield f"{verdict} (late page)", story["at"], words


def _judged(claims: Claims) -> tuple[str, str]:
    found = list(claims.verdicts())
    words = " ".join(f"{one}." for one in sentences(claims.story))
    for verdict, name in ((False, "FALSE"), (None, "unsure")):
        if doubted := [sentence for sentence, one in found if one is verdict]:
            return name, f"{words} <- {'; '.join(doubted)}"
    return "true", words


def _clock(time: float) -> str:
    return f"{strftime('%H:%M:%S', localtime(time))}.{int(time % 1 * 10)}"


def report(directory: Path) -> int:
    """Print all verdicts. Return 1 if a story is false or missing, or if there is none."""
    found = sorted(verdicts(directory), key=lambda one: ("late" in one[0], one[1]))
    for verdict, at, words in found:
        print(f"{_clock(at)}  {verdict:<8} {words}")
    counts = Counter(verdict for verdict, _, _ in found)
    print(", ".join(f"{count} {verdict}" for verdict, count in counts.items()))
    return int(not counts["true"] or any(verdict.startswith(("FALSE", "MISSING")) for verdict in counts))
