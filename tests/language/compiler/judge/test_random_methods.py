"""Random rule methods derive the rows that CPython computes from them."""

from __future__ import annotations

import pytest

from tests.campaigns.seeds import Seeds
from tests.language.compiler.judge.drawing import random_program
from tests.language.compiler.judge.outlining import judge_with_helpers, outlined
from tests.language.compiler.judge.shrinking import report
from tests.language.compiler.judge.verdicts import judge

pytestmark = pytest.mark.slow

REGRESSIONS = [4327, 6023, 6736, 8062, 8129, 203490, 405829, 406536, 406830]


@pytest.mark.parametrize(
    "is_flat",
    [
        pytest.param(True, id="flat", marks=pytest.mark.campaign(size=100)),
        pytest.param(False, id="blocks and helpers", marks=pytest.mark.campaign(size=400, regressions=REGRESSIONS)),
    ],
)
def test_random_methods_mean_what_they_mean_in_python(is_flat: bool, seeds: Seeds) -> None:
    same_with_rows = 0
    for seed in seeds:
        text = random_program(seed, is_flat)
        judgement = judge(text, seed)
        assert not judgement.is_failure, report(text, seed)
        same_with_rows += judgement.derives_rows
    if seeds.are_fixed:
        assert same_with_rows > 0.75 * seeds.size


@pytest.mark.campaign(size=60, regressions=[427735588])
def test_statements_in_helpers_mean_what_they_mean_written_out(seeds: Seeds) -> None:
    for seed in seeds:
        text = random_program(seed)
        judgement = judge_with_helpers(text, seed)
        assert not judgement.is_failure, f"{judgement.reason}\n{outlined(text, seed)}"
