"""The checks for the exercises of 09_whole_stack.ipynb."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable
from typing import Any

from exercises.checking import exercise


@exercise
def check_anagrams(job: type[Any]) -> None:
    """Check that a job finds the groups of anagrams in a few lines."""
    lines = ["tea now hare", "eat won tea", "ate hare to too"]
    values_by_key = defaultdict(list)
    offset = 0
    # Each call gets a new instance, because the tasks of a cluster share no memory.
    for line in lines:
        for key, value in job().map(offset, line):
            assert not isinstance(key, list | set | dict), f"`map` yielded the key {key}. Use a string or a tuple as the key."
            values_by_key[key].append(value)
        offset += len(line) + 1
    groups = sorted(list(group) for key, values in values_by_key.items() for _, group in job().reduce(key, iter(values)))
    report = f"In the lines {lines}, your job found {groups}.\n"
    assert any(len(set(group)) > 1 for group in groups), f"{report}Two words reach the same call of `reduce` only if their keys are equal."
    assert all(len(set(group)) == len(group) for group in groups), f"{report}A word is not an anagram of itself, so list it only once."
    expected = [["ate", "eat", "tea"], ["now", "won"]]
    assert groups == expected, f"{report}It must find {expected}."


@exercise
def check_second_attempt(experiment: Callable[..., Any], trouble: Callable[..., None]) -> None:
    """Check that the trouble makes a map task of the notebook's experiment run again."""
    _, attempts = experiment(trouble)
    assert any(attempt.kind == "map" and attempt.n > 0 for attempt in attempts), (
        "The job succeeded, but each map task ran only once. Which servers hold work of which there is no copy?"
    )
