"""The campaigns on simulated clusters can fail: they find mistakes that are planted in the real code."""

from __future__ import annotations

from operator import attrgetter

import pytest

from tests.stack.mistakes import MISTAKES, ROOT

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("mistake", MISTAKES, ids=attrgetter("name"))
def test_each_edit_applies(mistake):
    source = mistake.edited_source()
    assert source != (ROOT / mistake.file).read_text(encoding="utf-8")
    compile(source, mistake.file, "exec")


@pytest.mark.parametrize("mistake", [mistake for mistake in MISTAKES if mistake.quick_workload], ids=attrgetter("name"))
def test_a_campaign_finds_the_mistake(mistake):
    assert mistake.search(mistake.quick_workload)
