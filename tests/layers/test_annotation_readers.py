"""Only `bloompy.base.signatures` reads annotations. ruff bans the functions that do so, but it cannot ban an attribute."""

import re
from pathlib import Path

import pytest

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[2]
READING = re.compile(r'\.__annotations__(?! = )|getattr\(.*"__annotations__"')


def test_no_module_reads_the_attribute_that_evaluates_lazy_annotations():
    assert [path for path in ROOT.glob("bloompy*/**/*.py") if READING.search(path.read_text("utf-8"))] == []
