"""What the rules of Paxos do at one node, tick by tick: `stories` says it, and `told` how to read them."""

from __future__ import annotations

from functools import partial
from pathlib import Path

import pytest

from bloompy import Bloom
from tests.paxos.rules.story_runner import Core, Told, Whole, agent
from tests.stories import live, stories

pytestmark = pytest.mark.slow

HERE = Path(__file__).parent / "stories"
CORE, WINGS, SYNOD = (stories(HERE / f"{name}.txt") for name in ("core", "wings", "synod"))


@pytest.mark.parametrize("program", [Core, Whole])
@pytest.mark.parametrize("story", CORE)
def test_the_core_decides_by_itself_and_wings_change_nothing_of_it(story: str, program: type[Bloom]) -> None:
    live(CORE[story], partial(Told, program=program))


@pytest.mark.parametrize("story", WINGS)
def test_wings(story: str) -> None:
    live(WINGS[story], Told)


@pytest.mark.parametrize("story", SYNOD)
def test_the_synod(story: str) -> None:
    live(SYNOD[story], agent)
