"""Checks each sentence that the page told against the campaign's log, and looks for what it did not tell.

A sentence that no pattern here matches is false. The log knows each time between two bounds, and a story may be outside of them by:

| | |
|---|---|
| a process went down | 0.1 s earlier, 1 s later: others must get the processor to notice it |
| it last answered | 2.5 s earlier |
| a process stood still, an election, chunks with too few copies | 0.5 s |
| a request | it may be 0.15 s longer than the longest that a client waited then |
| a number of chunks | 3, as the load replaces files between two probes |

What must be told: each end and start of a process; each stop of 1.5 s; each other silence of 3 s; each new leader that lived for 2 s more;
each shortage of 3 s; and something for each wait of 3 s by a client.
"""

from __future__ import annotations

import json
import math
import re
from collections import Counter
from collections.abc import Callable, Iterator
from pathlib import Path
from time import localtime, strftime
from typing import Any

from tests.ui.campaign.truth import Between, Line, Process, Shortage, Truth, between, lines_of

Story = dict[str, Any]

NEAR_S, NOTICED_S, ANSWERED_S, REQUEST_S, CHUNKS = 0.5, 1.0, 2.5, 0.15, 3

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
        leaders = self.truth.leaders(self.at, ANSWERED_S if "last answered" in self.story["text"] else NEAR_S)
        if leader:
            self.told.add(("led", self.server, round(self.at)))
        return not leader or self.server in leaders or (None if self.truth.is_unrest(self.at) else False)

    # -- processes

    def _death(self, at: float, early_s: float = 0.1) -> Process | None:
        lives = self.truth.lives(self.server)
        return next((one for one in lives if one.ended and one.ended.has(at, early_s, NOTICED_S)), None)

    @says("WHOLEADER went down")
    def went_down(self, who: str, leader: str | None) -> bool | None:
        self._is(who)
        dead = self._death(self.at)
        if "This is when it last answered" in self.story["text"]:
            silences = [gap for gap in self.truth.silences(self.server) if gap.has(self.at, ANSWERED_S)]
            dead = self._death(self.at, ANSWERED_S + max((gap.until - gap.since for gap in silences), default=0.0))
        self.told.add(("down", dead))
        return dead is not None and self._led(leader)

    @says("This is when it last answered; nobody saw it end|Nobody saw whether its process ended|WHO answered it")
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

    def _elected(self, who: str, at: float) -> bool | None:
        found = [one for one in self.truth.elections if one[0] == who and one[1].has(at, NEAR_S)]
        self.told.update(found)
        return bool(found) or (None if self.truth.may_have_led_unseen(who, at) else False)

    @says("WHO became the leader(?: again)?")
    def elected(self, who: str) -> bool | None:
        return self._elected(who, self.at)

    @says("WHO became the leader (?:about )?TIME later")
    def followed(self, who: str, time: str) -> bool | None:
        return self._elected(who, self.at + seconds(time))

    @says("WHO led before")
    def led_before(self, who: str) -> bool | None:
        return who in self.truth.leaders(self.at - NEAR_S, NOTICED_S) or (None if self.truth.may_have_led_unseen(who, self.at) else False)

    @says("WHO ceased to lead")
    def ceased(self, who: str) -> bool | None:
        ceased = any(one["role"] != "leader" and between(one).has(self.at, NEAR_S) for one in self.truth.all("status", who))
        return ceased or (None if self.truth.may_have_led_unseen(who, self.at) else False)

    @says("No other server has said that it leads")
    def nobody_follows(self) -> bool | None:
        late = [when for _, when in self.truth.elections if self.at < when.since and when.until < self.now - 3.0]
        return not late or (None if self.truth.was_blind(Between(self.at, self.now)) else False)

    # -- chunks

    def _shortages(self) -> list[Shortage]:
        spans = [(one["at"] - NEAR_S, one["until"] or self.now) for one in self.story["spells"]]
        return [one for one in self.truth.shortages if any(Between(one.began.since, one.ended.until).meets(*span) for span in spans)]

    def _is_unseen(self) -> bool:
        """Whether the probes got no answer from the leader for a part of the time."""
        waits = [between(one) for one in self.truth.all("waited") if one["op"] == "health"]
        return self.at < self.truth.begun or any(wait.meets(one["at"], one["until"]) for wait in waits for one in self.story["spells"])

    def _spell_began(self, spell: Story) -> bool | None:
        """A new leader begins its own story of the same shortage."""
        found = self._shortages()
        self.told.update(("short", one.began) for one in found)
        is_new = any(one.began.has(spell["at"], NEAR_S) for one in found)
        is_taken_over = bool(found) and any(when.has(spell["at"], NEAR_S) for _, when in self.truth.elections)
        return is_new or is_taken_over or (None if self._is_unseen() else False)

    @says(r"([\d,]+) chunks? (has|have|had) (no copy left|one copy left|too few copies)")
    def chunks(self, count: str, verb: str, what: str) -> bool | None:
        def counted(line: Line) -> int:  # each file asks for two copies
            return int({"no copy left": line["lost"], "one copy left": line["short"] - line["lost"]}.get(what, line["short"]))

        said, fits = int(count.replace(",", "")), False
        for spell in self.story["spells"]:
            since, until = (spell["at"], spell["until"]) if verb == "had" else (self.now - ANSWERED_S, self.now)
            numbers = [counted(line) for line in self._health(since, until or self.now)] or [0]
            fits |= (max(numbers) if verb == "had" else min(numbers)) - CHUNKS <= said <= max(numbers) + CHUNKS
        return fits or (None if self._is_unseen() else False)

    def _health(self, since: float, until: float) -> Iterator[Line]:
        """The answers that may have been true in some part of a time."""
        lines = self.truth.all("health")
        for line, following in zip(lines, [*lines[1:], {"at": math.inf}], strict=True):
            if not line["safe"] and Between(line["since"], following["at"]).meets(since, until):
                yield line

    @says("That (?:was over TIME after it (?:went down|stopped|last answered)|lasted TIME)")
    def was_over(self, after: str | None, lasted: str | None) -> bool | None:
        ended = any(one.ended.has(self.at + seconds(after or lasted or ""), NEAR_S) for one in self._shortages())
        return ended or (None if self._is_unseen() else False)

    @says("WHO did not see how that ended")
    def lost_sight(self, who: str) -> bool:
        ends = [one["until"] for one in self.story["spells"] if one["until"]]
        away = [*self.truth.silences(who), *(when for _, when in self.truth.elections)]
        away += [one.ended for one in self.truth.lives(who) if one.ended] + list(map(between, self.truth.all("status", who)))
        return any(span.has(end, NOTICED_S) for span in away for end in ends)

    # -- requests

    @says(r"(?:Meanwhile )?(\w+) (\S+) took TIME(?: at WHO)?")
    def took(self, op: str, path: str, time: str, _: str | None) -> bool:
        waits = [one for one in self.truth.all("waited") if between(one).meets(self.at - NOTICED_S, (self.story["until"] or self.now) + 2)]
        same = [one for one in waits if one["op"] in ("put", "fill") or (one["op"] == op and one["path"] == path)]
        return any(one["at"] - one["since"] >= seconds(time) - REQUEST_S for one in same)


def missing(truth: Truth, stories: list[Story], told: set[Any]) -> Iterator[tuple[float, str]]:
    """What happened, and is in no story."""
    for one in truth.processes:
        if ("start", one) not in told and one.began.until < truth.end - 5:
            yield one.began.since, f"{one.server} started"
        if one.ended and ("down", one) not in told and one.ended.until < truth.end - 5:
            yield one.ended.since, f"{one.server} went down"
        elif one.ended and one.ended.until < truth.end - 5 and _is_leader_unnamed(truth, one.server, one.ended, told):
            yield one.ended.since, f"{one.server} was the leader when it went down"
    yield from _missing_silences(truth, told)
    for before, (server, when) in zip(["", *(one[0] for one in truth.elections)], truth.elections, strict=False):
        is_heard = truth.runs(server, when.until, when.until + 2) and not any(stop.meets(when.since, when.until + 2) for _, stop in truth.stops)
        if (server, when) not in told and server != before and is_heard and when.until < truth.end - 5:
            yield when.until, f"{server} became the leader"
    for short in truth.shortages:
        if short.ended.since - short.began.until >= 3 and ("short", short.began) not in told and short.began.until < truth.end - 5:
            yield short.began.until, f"{short.lines[0]['short']} chunks had too few copies"
    for wait in truth.all("waited"):
        span = between(wait)
        is_told = any(one["wrong"] and span.meets(one["at"], one["until"]) for one in stories)
        if span.until - span.since >= 3 and span.since > truth.begun and not is_told and not truth.was_blind(span):
            yield span.since, f"a client waited {span.until - span.since:.1f} s for {wait['op']} {wait['path']}"


def _is_leader_unnamed(truth: Truth, server: str, ended: Between, told: set[Any]) -> bool:
    """It had led for 2 s, and still answered as the leader."""
    last = [one for one in truth.all("status", server) if one["at"] < ended.until][-1:]
    led = any(one["role"] == "leader" and one["at"] < ended.since - 2 for one in last) and truth.leaders(ended.since - 0.6, 0.0) == {server}
    is_awake = not any(gap.has(ended.since - 0.3, 0.0) and gap.since < ended.since - 0.6 for gap in truth.silences(server))
    return led and is_awake and not any(fact[:2] == ("led", server) and ended.has(fact[2], ANSWERED_S + 1, 2.0) for fact in told)


def _missing_silences(truth: Truth, told: set[Any]) -> Iterator[tuple[float, str]]:
    stops = [(name, stop) for name, stop in truth.stops if name != "page" and stop.until - stop.since >= 1.5]
    gaps = [(one["server"], between(one)) for one in truth.all("gap") if one["at"] - one["since"] >= 3 and one["since"] > truth.begun]
    gaps = [(name, gap) for name, gap in gaps if not truth.was_blind(gap) and not any(gap.meets(*one.began) for one in truth.lives(name))]
    for server, span in (*stops, *gaps):
        is_killed = not truth.runs(server, span.since, span.until + 1)  # then it cannot tell, and the page takes longer to be sure
        said = [fact[2] for fact in told if fact[:2] == ("silent", server)]
        off_s = NOTICED_S if is_killed or (server, span) in gaps else NEAR_S
        is_told = any(one.since <= span.since + off_s and one.until >= span.until - off_s for one in said)
        if not is_told and span.until < truth.end - 5 and not (is_killed and span.until - span.since < 4):
            yield span.since, f"{server} was silent for {span.until - span.since:.1f} s"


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
