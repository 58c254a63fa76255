"""The page on pytest: its options are those there are. `tests/docs` runs its tests."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

pytest_plugins = ["pytester"]

PAGE = (Path(__file__).parents[2] / "docs" / "pytest.md").read_text(encoding="utf-8")


def test_the_difference_of_tables_is_the_one_shown() -> None:
    from bloompy.testing.text_tables import assert_rows, rows_of

    rows = rows_of("version | text\n1 | two\n2 | one")
    with pytest.raises(AssertionError, match="held|rows") as caught:
        assert_rows(rows, "version | text\n1 | one\n2 | one")
    shown = re.search(r"```text\nAssertionError: held: (.*?)```", PAGE, re.DOTALL)
    assert shown is not None
    assert str(caught.value) == f"rows: {shown[1].rstrip()}"


@pytest.mark.slow
def test_all_options_are_on_the_page(pytester: pytest.Pytester) -> None:
    shown = set(re.findall(r"--bloompy-\w+", pytester.runpytest("--help").stdout.str()))
    assert len(shown) == 8
    assert shown == set(re.findall(r"--bloompy-\w+", PAGE))
