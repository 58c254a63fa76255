"""The comparison with the pages of earlier releases notices a broken sample, and accepts other words."""

from pathlib import Path

import pytest

from tests.compat.outcomes import changed_outcomes, missing_results
from tests.docs.pages import blocks, run_blocks


@pytest.mark.slow
@pytest.mark.parametrize(
    ("language", "sample", "shown", "change"),
    [
        ("python", "int('x')", "ValueError: in other words", ""),
        ("python", "int('x')", None, "The program raises ValueError"),
        ("python", "int([])", "ValueError: x", "The program raises TypeError"),
        ("python", "int('1')", "ValueError: x", "The page shows the error ValueError"),
        ("python", "print('[BLM302] x')", "[BLM301] x", "The page shows the error [BLM301]"),
        ("sh", "echo 3 passed, 1 warning in 2.5s", "…\n3 passed in 0.1s", ""),
        ("sh", "echo 1 failed, 2 passed in 0.1s", "…\n3 passed in 0.1s", "The page shows the verdicts ['3 passed']"),
        ("sh", "false\necho done", "done", "`false` fails"),
        ("sh", "bloompy() { true; }\nbloompy check shop.py:Cart", None, "`bloompy check shop.py:Cart` succeeds"),
    ],
)
def test_a_sample_must_end_as_it_did(language: str, sample: str, shown: str | None, change: str, tmp_path: Path) -> None:
    page = f"```{language}\n{sample}\n```\n" + ("" if shown is None else f"```text\n{shown}\n```")
    (ran,) = run_blocks(blocks(page), tmp_path)
    first = next(changed_outcomes(ran), "")
    assert first.startswith(change) if change else first == ""


def test_results_must_stay_but_messages_may_change() -> None:
    code = "print(sorted(shop.stock), 'rows')"
    assert missing_results("[0, 2]\n", "[]\n", code) == ["[0, 2]"]
    assert missing_results("1\n2\n", "2\n1\n", code) == ["2"]
    assert missing_results("linearizable (2 operations)\n", "not linearizable (2 operations)\n", code) == ["linearizable (2 operations)"]
    assert missing_results("stock does not hold\n3 rows\n", "stock is missing\n3 rows\n", code) == []
    assert missing_results("stock does not hold\n3 rows\n", "stock is missing\n4 rows\n", code) == ["3 rows"]
    assert missing_results("3 passed in 1s\n", "3 passed, 1 warning in 1s\n", code) == []
    assert missing_results("3 rows, 0.5 s\n", "3 rows, 12 ms\n", code) == []
