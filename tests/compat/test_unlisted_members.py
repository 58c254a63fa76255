"""The members that have left the reference still exist."""

from __future__ import annotations

import tomllib
from pathlib import Path
from pkgutil import resolve_name

import pytest

pytestmark = pytest.mark.slow


def test_members_that_an_earlier_reference_showed_still_exist() -> None:
    lists = tomllib.loads(Path(__file__).with_name("unlisted_members.toml").read_text(encoding="utf-8"))
    assert "close_loops" in lists["bloompy.sim.Simulation"]
    assert [f"{cls}.{name}" for cls, names in lists.items() for name in names.split() if not hasattr(resolve_name(cls), name)] == []
