"""What the long form has done so far, and which campaigns are next. A file keeps it, so that a later run can continue."""

from __future__ import annotations

import secrets
from collections.abc import Collection, Iterable
from pathlib import Path
from typing import Literal, Self

import msgspec

TURN_S = 10.0
"""A campaign gets about as many seeds in one turn as it can try in this time."""
MOST_GROWTH = 10
"""A turn has at most this many times the seeds of the last one, because a few quick seeds say little about the others."""
FRESH_SEEDS = range(1_000_000, 1_000_000_000)
"""A campaign begins at one of these seeds. CI uses none of them."""


class Assignment(msgspec.Struct):
    """The seeds of one campaign in one turn. Without a `size`, the campaign tries as many seeds as in CI."""

    first: int
    size: int | None = None


class Outcome(msgspec.Struct):
    """How the turn of one campaign has ended.

    Attributes:
        test: pytest's name of the campaign.
        verdict: "running" stays if the process ends or hangs before the campaign does.
        size: how many seeds the campaign has got.
        command: the command that repeats a failure.
        took_s: how long the turn took.
        message: the error, or the reason for a skip.
        cases: the length of the list, if the campaign walks through a list of cases.
    """

    test: str
    verdict: Literal["running", "passed", "failed", "skipped"]
    size: int
    command: str
    took_s: float = 0.0
    message: str = ""
    cases: int | None = None


class CampaignProgress(msgspec.Struct):
    """The next turn of one campaign, and the seeds and seconds of all its turns so far."""

    next_turn: Assignment
    seeds: int = 0
    spent_s: float = 0.0


class Progress(msgspec.Struct):
    """The progress of all campaigns by their names, and the failures that no run has printed in its summary yet."""

    campaigns: dict[str, CampaignProgress] = {}
    failures: list[Outcome] = []

    @classmethod
    def load(cls, path: Path) -> Self:
        """Read the file of an earlier run. Without a file, begin anew."""
        return msgspec.json.decode(path.read_bytes(), type=cls) if path.exists() else cls()

    def save(self, path: Path) -> None:
        """Replace the file in one step, so that a kill never leaves half of it."""
        temporary = path.with_name(f"{path.name}.new")
        temporary.write_bytes(msgspec.json.format(msgspec.json.encode(self)))
        temporary.replace(path)

    def add(self, tests: Collection[str]) -> None:
        """Give a random first seed to each campaign that is new.

        A new campaign comes first. But it counts as having run almost as long as the others, or it would run alone until it has caught up.
        """
        least_s = min((self.campaigns[test].spent_s for test in tests if test in self.campaigns), default=0.0)
        for test in tests:
            fresh = CampaignProgress(Assignment(secrets.choice(FRESH_SEEDS)), spent_s=max(least_s - TURN_S, 0.0))
            self.campaigns.setdefault(test, fresh)

    def next_turn(self, tests: Iterable[str]) -> dict[str, Assignment]:
        """Choose the campaign that has had the least time, and those of its file that have had hardly more. They share a process."""
        spent_s = {test: self.campaigns[test].spent_s for test in tests}
        neediest = min(spent_s, key=spent_s.__getitem__)
        together = (test for test in spent_s if file_of(test) == file_of(neediest) and spent_s[test] < spent_s[neediest] + TURN_S)
        return {test: self.campaigns[test].next_turn for test in together}

    def record(self, outcome: Outcome) -> None:
        """Count a turn, and move its campaign on to the seeds that follow."""
        campaign = self.campaigns[outcome.test]
        size = min(outcome.size, outcome.cases or outcome.size)
        if outcome.verdict == "passed":
            campaign.seeds += size
            campaign.spent_s += outcome.took_s
            fitting = int(size * TURN_S / max(outcome.took_s, 0.001))
            campaign.next_turn = Assignment(campaign.next_turn.first + size, max(1, min(fitting, size * MOST_GROWTH)))
            if size == outcome.cases:
                campaign.spent_s += TURN_S  # A short list must not be repeated until it has used up the time of a turn.
            return
        # A campaign that fails or skips at once must not get all the turns.
        campaign.spent_s += max(outcome.took_s, TURN_S)
        if outcome.verdict != "skipped":
            self.failures.append(outcome)
            campaign.next_turn = Assignment(campaign.next_turn.first + size, size)


def file_of(test: str) -> str:
    """Return the file in pytest's name of a test."""
    return test.partition("::")[0]
