"""What really happened, by the campaign's log. It knows each time only between two bounds."""

from __future__ import annotations

import json
import math
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

Line = dict[str, Any]


class Between(NamedTuple):
    since: float
    until: float

    def has(self, time: float, early_s: float, late_s: float | None = None) -> bool:
        return self.since - early_s <= time <= self.until + (early_s if late_s is None else late_s)

    def meets(self, since: float, until: float | None) -> bool:
        return self.since <= (math.inf if until is None else until) and since <= self.until


class Process(NamedTuple):
    """`ended` is None while it runs."""

    server: str
    address: str
    began: Between
    ended: Between | None


class Shortage(NamedTuple):
    """Chunks had too few copies. `lines` are the answers meanwhile; `seen` says that the end was seen outside of safe mode."""

    began: Between
    ended: Between
    lines: list[Line]
    seen: bool


def lines_of(path: Path) -> list[Line]:
    """Without a last one that is still being written."""
    return [json.loads(line) for line in path.read_text().splitlines(keepends=True) if line.endswith("\n")]


def between(line: Line) -> Between:
    return Between(line["since"], line["at"])


class Truth:
    def __init__(self, log: list[Line]) -> None:
        self.log, self.end = log, log[-1]["at"]
        self._all: dict[tuple[str, str | None], list[Line]] = {}
        self.begun = next((one["at"] for one in self.all("begun")), self.end)
        self.processes = [self._process(one) for one in self.all("launch")]
        self.stops = [(one["server"], Between(one["since"], self._next(one, "continue", "kill")["at"])) for one in self.all("stop")]
        self.elections = list(self._elections())
        self.shortages = list(self._shortages())

    def all(self, what: str, server: str | None = None) -> list[Line]:
        if (what, server) not in self._all:
            self._all[what, server] = [one for one in self.log if one["what"] == what and server in (None, one.get("server"))]
        return self._all[what, server]

    def _next(self, line: Line, *whats: str) -> Line:
        later = (one for one in self.log if one["what"] in whats and one["server"] == line["server"] and one["at"] >= line["at"])
        return next(later, {"since": math.inf, "at": math.inf})

    def _process(self, launch: Line) -> Process:
        began, ended = Between(launch["at"], self._next(launch, "listening")["at"]), between(self._next(launch, "kill", "term"))
        return Process(launch["server"], launch["address"], began, ended if ended.since < math.inf else None)

    def lives(self, server: str) -> list[Process]:
        return [one for one in self.processes if one.server == server]

    def runs(self, server: str, since: float, until: float) -> bool:
        """Whether one process lived all that time."""
        return any(one.began.since <= since and (one.ended is None or until <= one.ended.until) for one in self.lives(server))

    def silences(self, server: str) -> list[Between]:
        """When it may have given no sign of life. Those that follow each other at once are one."""
        found: list[Between] = []
        for gap in sorted([*map(between, self.all("gap", server)), *(stop for name, stop in self.stops if name == server)]):
            if found and gap.since <= found[-1].until + 0.1:
                gap = Between(found[-1].since, max(gap.until, found.pop().until))
            found.append(gap)
        return found

    def was_blind(self, span: Between) -> bool:
        """Whether the campaign itself stood still in this time."""
        return any(between(one).meets(*span) for one in self.all("stalled"))

    def _elections(self) -> Iterator[tuple[str, Between]]:
        """Each time that a NameNode said that it leads with a new ballot."""
        ballots = []
        for one in self.all("status"):
            if one["role"] == "leader" and one["ballot"] not in ballots:
                ballots.append(one["ballot"])
                yield one["server"], between(one)

    def leaders(self, time: float, unsure_s: float) -> set[str]:
        """Who may have been the last one elected at about this time."""
        surely = [server for server, when in self.elections if when.until < time - unsure_s]
        return {*surely[-1:], *(server for server, when in self.elections if when.has(time, unsure_s))}

    def is_unrest(self, time: float) -> bool:
        """Whether two ballots came so quickly that a leader may have come and gone between two probes."""
        near = [one for one in self.all("status") if between(one).has(time, 1.0)]
        rounds = [one["ballot"][0] for one in near if one["ballot"]]
        before = max((one["ballot"][0] for one in self.all("status") if one["ballot"] and one["at"] < time - 1.0), default=0)
        return bool(rounds) and (max(rounds) > before + 1 or len({str(one["ballot"]) for one in near if one["ballot"][0] > before}) > 1)

    def may_have_led_unseen(self, server: str, time: float) -> bool:
        """Whether this server may have led at about this time, although no probe saw it.

        Besides in unrest, that happens if two servers begin ballots in the same round. The one with the lower address can lead until the
        other's request arrives, and then all of them show only the higher ballot.
        """
        winners = [status["ballot"][1] for status in self.all("status") if status["role"] == "leader" and between(status).has(time, 1.0)]
        return self.is_unrest(time) or any(life.address < winner for life in self.lives(server) for winner in winners)

    def _shortages(self) -> Iterator[Shortage]:
        lines: list[Line] = []
        for one in [*self.all("health"), {"since": self.end, "at": math.inf, "short": 0, "safe": True}]:
            if one["short"] and not one["safe"]:
                lines.append(one)
            elif lines:
                yield Shortage(between(lines[0]), between(one), lines, not one["safe"])
                lines = []
