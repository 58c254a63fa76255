"""Counts the false errors and warnings in `protocols.txt`, and the planted mistakes that get a true one.

`python -m tests.errors.handlers.test_warnings` prints both.
"""

import warnings
from functools import cache
from pathlib import Path

import pytest

from bloompy import exec_source
from tests.misleading import misleading_rules_accepted
from tests.stories import stories

pytestmark = pytest.mark.slow

IMPORTS, *SOURCES = Path(__file__).with_name("protocols.txt").read_text(encoding="utf-8").split("\n\n\n")
PROTOCOLS = {source.removeprefix("class ").partition("(")[0]: source for source in SOURCES}
MISTAKES = stories(Path(__file__).with_name("mistakes.txt"))


@cache
def warnings_of(source):
    """Return the line and the text of each error and warning for a class."""
    lines = f"{IMPORTS}\n{source}".splitlines()
    with warnings.catch_warnings(record=True, action="always", category=SyntaxWarning) as caught, misleading_rules_accepted() as errors:
        exec_source("\n".join(lines))
    reports = [(warning.lineno, str(warning.message)) for warning in caught if warning.category is SyntaxWarning]
    reports += dict.fromkeys((error.lineno, error.message) for error in errors)
    return [(lines[line - 1].strip(), text) for line, text in reports]


def false_warnings():
    return [warning for source in PROTOCOLS.values() for warning in warnings_of(source)]


def is_caught(mistake):
    """Return whether the edited line has a warning, or another line gets a new one."""
    protocol, right, wrong = MISTAKES[mistake]
    head, *methods = PROTOCOLS[protocol].split("    @rule\n")
    [source] = (f"{head}    @rule\n{method}" for method in methods if right in method)
    return bool({*warnings_of(source.replace(right, wrong))} - {*warnings_of(source)})


def test_few_right_lines_get_a_warning():
    assert [line for line, _ in false_warnings()] == [
        # This takes a number and counts up. A candidate that asks with its old term looks exactly the same.
        "self.granted <~ (first.client, m.lock, self.counter.next)",
    ]


@pytest.mark.parametrize("mistake", MISTAKES)
def test_a_mistake_gets_a_warning(mistake):
    assert is_caught(mistake)


if __name__ == "__main__":
    for line, text in false_warnings():
        print(f"false: {line}\n    {text.partition(';')[0]}")
    missed = [mistake for mistake in MISTAKES if not is_caught(mistake)]
    print(f"{len(false_warnings())} false warnings. {len(MISTAKES) - len(missed)} of {len(MISTAKES)} mistakes get one. Missed: {missed}")
