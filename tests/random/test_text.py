"""Random programs whose rules are printed and read again are the same programs."""

from __future__ import annotations

import pytest

from bloompy import BloomError, exec_source
from tests.language.compiler.printing import check_printed
from tests.random.campaign import case


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore::SyntaxWarning")  # A random program has rules that a person would hardly mean.
@pytest.mark.usefixtures("misleading_rules")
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


@pytest.mark.filterwarnings("ignore::SyntaxWarning")
@pytest.mark.usefixtures("misleading_rules")
def test_a_program_whose_module_has_a_temporary_is_the_same():
    source, _ = case(297_407_676)
    assert "tmp = " in source.text.partition("class P")[0]
    check_printed(source.text)
