"""Sorts the skips of a run of pytest by their cause, and describes them in few lines."""

from __future__ import annotations

import re
import tomllib
from collections import Counter, defaultdict
from collections.abc import Sequence
from functools import cache
from pathlib import Path
from typing import NamedTuple

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

_EXTRAS = ("test", "clients", "fast", "notebook", "ray", "dask", "bench", "docs")
"""The extras that tests need. If several have a package, we recommend the first."""

_MISSING_PACKAGE = re.compile(r"No module named '(\w+)'|^(\w+) is not installed")
"""Matches the reasons that `pytest.importorskip` gives, and our own."""


class Skip(NamedTuple):
    """A test that has skipped, or a whole file."""

    file: str
    reason: str

    @property
    def missing_extra(self) -> str | None:
        """The extra with the package that the test lacks. None if it lacks something else, such as root or a program."""
        match = _MISSING_PACKAGE.search(self.reason)
        if match is None:
            return None
        return _extras_by_package().get(canonicalize_name(match[1] or match[2]))


def skip_of(report: pytest.TestReport | pytest.CollectReport) -> Skip | None:
    """Return the skip in a report, or None. An expected failure is not a skip, although pytest gives it the same outcome."""
    if not report.skipped or not isinstance(report.longrepr, tuple):
        return None
    _, _, reason = report.longrepr
    return Skip(file=report.nodeid.partition("::")[0], reason=reason.removeprefix("Skipped: "))


def summary(skips: Sequence[Skip]) -> list[str]:
    """Return at most two lines. The last is about missing extras, and the one before it has all other reasons."""
    extras = Counter(skip.missing_extra for skip in skips if skip.missing_extra)
    other_reasons = Counter(skip.reason for skip in skips if not skip.missing_extra)
    lines = []
    if other_reasons:
        lines.append(f"{other_reasons.total()} skipped on this machine: {'; '.join(sorted(other_reasons))}")
    if extras:
        lines.append(f"{extras.total()} skipped for missing extras: pip install -e '.[{','.join(sorted(extras))}]' (-rs lists all skips)")
    return lines


def listing(skips: Sequence[Skip]) -> list[str]:
    """Return a line for each reason, and below it a line for each file with such skips."""
    files_by_reason = defaultdict[str, Counter[str]](Counter)
    for skip in sorted(skips):
        files_by_reason[skip.reason][skip.file] += 1
    lines = []
    for reason, files in files_by_reason.items():
        lines.append(reason)
        lines.extend(f"    {count} in {file}" for file, count in files.items())
    return lines


@cache
def _extras_by_package() -> dict[str, str]:
    pyproject = tomllib.loads((Path(__file__).parents[1] / "pyproject.toml").read_text(encoding="utf-8"))
    requirements = pyproject["project"]["optional-dependencies"]
    extras = {}
    for extra in reversed(_EXTRAS):
        for requirement in map(Requirement, requirements[extra]):
            # An extra is no remedy where it doesn't install the package, as with Ray on a Python that it doesn't support.
            if requirement.marker is None or requirement.marker.evaluate():
                extras[canonicalize_name(requirement.name)] = extra
    return extras
