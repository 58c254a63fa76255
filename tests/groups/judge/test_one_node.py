"""A group does what one node does, on random programs with faults and deploys. `runs.py` lists the checks."""

from __future__ import annotations

import re

import pytest

from bloompy_paxos.replication.state import committed
from tests.groups.judge.planted_mistakes import MISTAKES
from tests.groups.judge.runs import compare
from tests.random.codec_mistakes import CODEC_MISTAKES

pytestmark = pytest.mark.slow

FIRST_SEEDS = {
    "a takeover loses pending changes": 13,
    "a takeover loses carried rows": 10,
    "a takeover loses messages to itself": 10,
    "a takeover sends no standing rows": 30,
    "a takeover forgets waiting calls": 45,
    "a takeover repeats messages to itself": 1,
    "input overtakes a due timer": 1,
    "an entry is one tick ahead": 3,
    "an entry lacks the earlier pending changes": 3,
    "a deposed leader keeps its rows": 8,
    "a deposed leader keeps its lifetimes": 15,
    "a new term keeps the pieces of the old one": 82,
    "readers miss a row that is no longer standing": 3,
    "readers miss a row of a view that gets input": 6,
    "a repeated input runs again": 5,
    "time goes back with the clock": 13,
    "a repeated call runs again": 1,
    "the log is cut before the checkpoint is whole": 40,
    "a snapshot leaves old rows in the store": 10,
    "a newer follower ignores deletions": 12,
    "a switch does not write converted rows": 8,
    "no value gets the tagged form": 11,
    "keys leave out the class": 11,
}
"""The first seed that shows each mistake, unless that is 0. This only saves time: if the runs change, the search goes on from there."""

RARE_PROGRAMS = {"readers miss a row that is no longer standing": 1053, "readers miss a row of a view that gets input": 1297}
"""The seed of a program for each mistake that only about one program in a thousand can show. Only the faults of its runs vary."""


@pytest.mark.campaign(size=18, regressions=[1053, 1297, 3395, 20069, 20102, 40805, 41124])
def test_random_programs(seeds):
    counts = compare(seeds)
    print(dict(counts))
    if seeds.are_fixed:
        assert counts["programs"] >= 12
        assert min(counts["snapshots"], counts["takeovers"], counts["changes of version"], counts["questions"]) >= counts["programs"] / 4
        assert counts["restless"] <= counts["programs"] / 3


@pytest.mark.campaign(size=2, regressions=[10, 120741647])
def test_random_programs_whose_snapshots_go_in_slices(seeds, monkeypatch):
    monkeypatch.setattr(committed, "SNAPSHOT_SLICE_ROWS", 1)
    counts = compare(seeds)
    print(dict(counts))
    if seeds.are_fixed:
        assert counts["snapshots"]


@pytest.mark.parametrize("mistake", MISTAKES)
def test_a_planted_mistake_is_found(mistake):
    first = FIRST_SEEDS.get(mistake, 0)
    with MISTAKES[mistake].planted(), pytest.raises(AssertionError, match=r"seed \d+: ") as caught:
        compare(range(first, first + 400), program_seed=RARE_PROGRAMS.get(mistake))
    print(str(caught.value)[:100])
    if mistake in RARE_PROGRAMS:  # The campaign's own run of this program may not get there.
        compare([int(re.match(r"seed (\d+)", str(caught.value))[1])], program_seed=RARE_PROGRAMS[mistake])


@pytest.mark.campaign(size=2)
def test_random_programs_that_take_one_input(seeds):
    counts = compare(seeds, takes_one_input=True)
    print(dict(counts))
    if seeds.are_fixed:
        assert min(counts["programs"], counts["takeovers"]) >= 1


@pytest.mark.campaign(size=2, regressions=[621133945])
def test_random_programs_with_classes(seeds):
    counts = compare(seeds, with_classes=True)
    print(dict(counts))
    if seeds.are_fixed:
        assert counts["programs"] == 3
        assert min(counts["snapshots"], counts["takeovers"], counts["changes of version"]) >= 1


@pytest.mark.parametrize("mistake", CODEC_MISTAKES)
def test_a_planted_mistake_with_classes_is_found(mistake):
    first = FIRST_SEEDS.get(mistake, 0)
    with CODEC_MISTAKES[mistake], pytest.raises(AssertionError, match=r"seed \d+: ") as caught:
        compare(range(first, first + 40), with_classes=True)
    print(str(caught.value)[:100])
