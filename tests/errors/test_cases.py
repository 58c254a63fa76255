"""Errors and warnings name the place and the remedy: `cases/` has rules, `classes.txt` whole classes."""

from __future__ import annotations

from pathlib import Path

import pytest

from bloompy import errors
from tests.errors.case_files import cases, check, check_said, made, read
from tests.stories import stories

HERE = Path(__file__).parent


CASES = {f"{path.stem}: {case[0]}": case for path in sorted(HERE.glob("cases/*.txt")) for case in cases(path)}


@pytest.mark.slow
@pytest.mark.parametrize("case", CASES)
def test_a_rule(case: str) -> None:
    check(*CASES[case])


CLASSES = stories(HERE / "classes.txt")


@pytest.mark.slow
@pytest.mark.parametrize("title", CLASSES)
def test_a_class(title: str) -> None:
    lines = CLASSES[title]
    at = next((number for number, line in enumerate(lines) if "=> " in line), -1)
    text = "\n".join(line.partition("  =>")[0].rstrip() for line in lines)
    found, place = made(f"from bloompy import *\n{text}\n")
    check_said(found, lines[at].partition("=> ")[2].strip() if at >= 0 else "fine")
    if isinstance(found, errors.RuleError | SyntaxWarning):
        assert place.lineno == at + 2


def test_an_aggregate_is_known_under_every_name_of_its_module() -> None:
    one, other = (read(f"self.s <= ((l.src, {name}.min(l.cost)) for l in self.link)").program_ir for name in ("agg", "bloompy.agg"))
    assert one.rules == other.rules


@pytest.mark.parametrize("operator", ["<~", "<+", "<-", "<+-"])
def test_a_formatted_operator_means_the_same(operator: str) -> None:
    target, rows = ("message", "((l.src, 1) for l in self.link)") if operator == "<~" else ("link", "self.link")
    first, second = (read(f"self.{target} {one} {rows}").program_ir for one in (operator, f"< {operator[1:]}"))
    assert first.rules == second.rules
    assert first.rules[-1].operator == operator


def test_the_sign_of_the_operator_belongs_to_the_leftmost_operand() -> None:
    program = read("self.one <+ self.step * 2 + 1").program_ir
    assert program.rules[-1].operator == "<+"
    assert program.rules == read("self.one <+ (self.step * 2 + 1)").program_ir.rules
