"""The recording of a run that was killed outlasts the next runs."""

from __future__ import annotations

import os
import time

import pytest
from click.testing import CliRunner

from bloompy import Node
from bloompy.commands.commands import main
from bloompy.runtime.recording.crash_copies import crash_copies
from bloompy.runtime.recording.file_ring import files_of
from bloompy.runtime.stores import MemoryStore
from tests.groups.shop import Shop

pytestmark = pytest.mark.anyio
HOUR_S = 3_600


async def run(directory, killed_ago_s=None):
    """Run a node. With `killed_ago_s`, leave its files as a kill would have left them so long ago."""
    async with Node(Shop(), recording=directory, store=MemoryStore()) as node:
        for key in ("coffee", "tea"):
            await node.call("restock", (key, 1), reply="stock")
        node.recorder.flush()
        before_the_end = {path: path.read_bytes() for path in files_of(directory)}
    for path, data in before_the_end.items() if killed_ago_s else ():
        path.write_bytes(data)
        os.utime(path, (time.time() - killed_ago_s,) * 2)


async def test_a_crash_can_be_explained_after_later_runs(tmp_path, caplog):
    await run(tmp_path, killed_ago_s=HOUR_S)
    await run(tmp_path)
    await run(tmp_path)
    [copy] = crash_copies(tmp_path)
    assert not any(path.stat().st_mode & 0o077 for path in (copy, *files_of(copy)))
    assert str(copy) in caplog.text
    result = CliRunner().invoke(main, ["explain", str(copy), "--program", "tests.groups.shop:Shop", "--why", "stock", "tea"])
    assert "Shop.serving" in result.output


async def test_the_first_and_the_last_crashes_of_a_series_stay_for_a_week(tmp_path):
    for hours in (200, 5, 4, 3, 2, 1):
        await run(tmp_path, killed_ago_s=hours * HOUR_S)
    await run(tmp_path)
    assert [round((time.time() - files_of(copy)[0].stat().st_mtime) / HOUR_S) for copy in crash_copies(tmp_path)] == [5, 2, 1]
