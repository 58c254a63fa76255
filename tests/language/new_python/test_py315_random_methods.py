"""Random rule methods with t-strings and unpacking in comprehensions derive the rows that CPython computes from them."""

import pytest

from tests.language.compiler.judge.drawing import random_program
from tests.language.compiler.judge.shrinking import report
from tests.language.compiler.judge.verdicts import judge


@pytest.mark.slow
@pytest.mark.campaign(size=40, regressions=[504])
def test_random_methods_with_new_syntax_mean_what_they_mean_in_python(seeds):
    for seed in seeds:
        text = random_program(seed, has_new_syntax=True)
        assert not judge(text, seed).is_failure, report(text, seed)
