"""Each edge case in `idioms.txt` gets the verdict that the table expects."""

from __future__ import annotations

from functools import cache
from pathlib import Path
from textwrap import indent

import pytest

from tests.language.compiler.judge.compiled_run import compiled
from tests.language.compiler.judge.verdicts import Verdict, judge
from tests.stories import stories

IDIOMS = stories(Path(__file__).with_name("idioms.txt"))


def program_of(lines: list[str]) -> str:
    """Put an idiom into a class. Its helper methods stand above a line `---`."""
    helpers, _, body = "\n".join(lines).rpartition("---\n")
    members = f"{helpers}@rule\ndef derive(self):\n{indent(body, '    ')}"
    return f"LIMIT = 1\nclass Rules(Declared):\n{indent(members, '    ')}"


def check_idiom(heading: str, lines: list[str]) -> None:
    """Assert that an idiom gets the verdict in its heading."""
    verdict, _, reason = heading.partition(" -> ")[2].partition(": ")
    compiled_once = cache(compiled)
    judgements = [judge(program_of(lines), seed, compiled_once) for seed in range(3)]
    # A difference need not show on all rows.
    telling = [judgement for judgement in judgements if judgement.verdict is not Verdict.SAME] or judgements
    assert all(judgement.verdict is Verdict(verdict) and reason in judgement.reason for judgement in telling), telling
    assert verdict not in (Verdict.SAME, Verdict.MISLEADING) or any(judgement.derives_rows for judgement in judgements)


@pytest.mark.parametrize("heading", IDIOMS)
def test_an_idiom_gets_its_verdict(heading: str) -> None:
    check_idiom(heading, IDIOMS[heading])
