"""Gives a test each kind of store in turn, and checks that it closes its files."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from bloompy.base.os_compat import path_of_descriptor
from tests.runtime.stores.lives import life


@pytest.fixture(params=["file", "memory", "simulated"])
def store(request: pytest.FixtureRequest, tmp_path: Path) -> Any:
    """The life of each kind of store in turn."""
    return life(request.param, tmp_path)


@pytest.fixture
def no_leaked_descriptors(tmp_path: Path) -> Iterator[None]:
    """Fail if a file in the test's directory is still open at the end."""
    yield
    paths = [path_of_descriptor(int(number)) for number in os.listdir("/dev/fd")]
    assert [path for path in paths if path and Path(path).is_relative_to(tmp_path)] == []
