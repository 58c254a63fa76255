"""A verdict that nobody takes gives a warning, and no other use of it does."""

import warnings

import pytest

from bloompy.sim.vacuity.discarded_verdicts import must_use


@must_use
def check(*arguments, **named):
    return True


def warned(source, mode="exec"):
    code = compile(source, "a test", mode)
    with warnings.catch_warnings(record=True) as said:
        warnings.simplefilter("always")
        exec(code, {"check": check})
    return [str(one.message).partition(",")[0] for one in said]


@pytest.mark.parametrize("source", ["check()", "check(1, a=2)", "check(*[1], **{})", "def test():\n    return check()\ntest()"])
def test_a_dropped_result_gives_a_warning(source):
    assert warned(source) == ["nobody looks at the result of check"]


def test_it_also_does_when_python_has_specialised_the_call():
    assert len(warned("for _ in range(100):\n    check()")) == 100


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
def test_a_result_that_somebody_takes_gives_none(source):
    assert warned(source) == []


def test_the_prompt_takes_the_result(capsys):
    assert warned("check()", "single") == []
    assert capsys.readouterr().out == "True\n"
