"""Random programs whose rules are printed and read again are the same programs."""

from __future__ import annotations

import pytest

from bloompy import BloomError, exec_source
from tests.lang.printing import check_printed
from tests.random.campaign import case


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore::SyntaxWarning")  # A random program has rules that a person would hardly mean.
@pytest.mark.campaign(size=15)
def test_random_programs_printed_and_read_again_are_the_same(seeds):
    printed = 0
    for seed in seeds:
        source, _ = case(900_000 + seed)  # Other programs than the other campaigns have.
        try:
            exec_source(source.text)
        except BloomError:
            continue
        check_printed(source.text)
        printed += 1
    if seeds.are_fixed:
        assert printed > 12
