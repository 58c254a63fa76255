"""A verdict that nobody takes fails the test, and no other use of it does."""

import pytest

from bloompy.errors import DoubtfulTest
from bloompy.sim.vacuity.discarded_verdicts import must_use


@must_use
def check(*arguments, **named):
    return True


def objections(source, mode="exec"):
    try:
        exec(compile(source, "a test", mode), {"check": check})
    except DoubtfulTest as doubt:
        return [doubt.message.partition(",")[0]]
    return []


@pytest.mark.parametrize("source", ["check()", "check(1, a=2)", "check(*[1], **{})", "def test():\n    return check()\ntest()"])
def test_a_dropped_result_is_doubtful(source):
    assert objections(source) == ["nobody looks at the result of check"]


def test_it_also_is_when_python_has_specialised_the_call():
    for _ in range(100):
        with pytest.raises(DoubtfulTest):
            check()


@pytest.mark.parametrize(
    "source",
    [
        "assert check()",
        "_ = check()",
        "check().real",
        "str(check())",
        "check() or 1",
        "[].extend(check() for _ in 'a')",
        "def test():\n    return check()\nassert test()",
    ],
)
def test_a_result_that_somebody_takes_is_fine(source):
    assert objections(source) == []


def test_the_prompt_takes_the_result(capsys):
    assert objections("check()", "single") == []
    assert capsys.readouterr().out == "True\n"
