"""The lock for development fits `pyproject.toml`, on each supported Python and system. If it does not, run `.ci/lock`."""

from __future__ import annotations

import re
import tomllib
from itertools import chain
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

ROOT = Path(__file__).parents[2]
PYPROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))
PYTHONS = re.findall(r"Python :: (3\.\d+)", "\n".join(PYPROJECT["project"]["classifiers"]))
LOCK = (ROOT / "requirements-dev.lock").read_text(encoding="utf-8")
PINS = [line for line in LOCK.splitlines() if not line.startswith("#")]


def declared_requirements() -> list[str]:
    """Return all that `pyproject.toml` requires of other projects."""
    lists = [
        PYPROJECT["build-system"]["requires"],
        PYPROJECT["project"]["dependencies"],
        *PYPROJECT["project"]["optional-dependencies"].values(),
        *PYPROJECT["dependency-groups"].values(),
    ]
    return [line for line in chain(*lists) if not line.startswith("bloompy[")]


def applicable(lines: list[str], python: str, system: str) -> list[Requirement]:
    """Return the requirements whose markers hold for a Python on a system."""
    environment = {"python_version": python, "python_full_version": f"{python}.0", "platform_system": system, "sys_platform": system.lower()}
    return [requirement for requirement in map(Requirement, lines) if not requirement.marker or requirement.marker.evaluate(environment)]


def unmet(requirements: list[str], pins: list[str], python: str, system: str) -> list[str]:
    """Return the requirements that have no pin, or a pin that they do not allow."""
    versions = {canonicalize_name(pin.name): str(pin.specifier).removeprefix("==") for pin in applicable(pins, python, system)}

    def is_met(requirement: Requirement) -> bool:
        version = versions.get(canonicalize_name(requirement.name))
        return version is not None and version in requirement.specifier

    return [str(requirement) for requirement in applicable(requirements, python, system) if not is_met(requirement)]


@pytest.mark.parametrize("system", ["Linux", "Darwin"])
@pytest.mark.parametrize("python", PYTHONS)
def test_each_requirement_has_a_pin_that_it_allows(python: str, system: str) -> None:
    assert unmet(declared_requirements(), PINS, python, system) == [], "run .ci/lock"


def test_a_stale_lock_would_be_found() -> None:
    requirements = ["Fits.Well>=1", "raised>=2", "added", "everywhere", "old; python_version < '3.14'"]
    pins = ["fits-well==1.5", "raised==1.5", "everywhere==1 ; sys_platform == 'linux'"]
    assert unmet(requirements, pins, "3.14", "Darwin") == ["raised>=2", "added", "everywhere"]


def test_the_lock_has_only_exact_versions_and_names_no_host_or_path() -> None:
    assert [pin for pin in PINS if not re.fullmatch(r"[\w-]+==[\w.]+( ; .+)?", pin)] == []
    assert "/" not in LOCK.replace(".ci/lock", "")
