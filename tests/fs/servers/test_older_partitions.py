"""A partition without replicas stops if it alone has gone back to an older copy of its store."""

from __future__ import annotations

import asyncio
import shutil
from pathlib import Path

import pytest

from bloompy.commands.serving.launchers import free_addresses
from bloompy.runtime.transports import peer_reports
from bloompy_fs import AsyncClient, namenode_server
from bloompy_fs.servers.errors import StoreGone
from tests.fs.servers.test_partition_witness import until

pytestmark = pytest.mark.slow


def test_only_a_copy_that_is_older_than_the_others_stops(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(peer_reports, "ROUND_S", 0.02)
    addresses = free_addresses(2)
    members = ";".join(addresses)

    def server(number: int, directory: str):
        return namenode_server(addresses[number], tmp_path / directory / f"{number}.db", members=members)

    async def mkdir(directory: str, path: str) -> None:
        """Run both partitions until each has heard of a change at the other."""
        async with server(0, directory) as first, server(1, directory) as second, AsyncClient(members) as fs:
            await fs.mkdir(path)
            await until(lambda: first.transport.greeting.witnessed == ((1, second.program.reached[()].index),))
            await until(lambda: second.transport.greeting.witnessed == ((0, first.program.reached[()].index),))

    async def run_until_stopped(namenode) -> None:
        async with namenode as node:
            await until(lambda: node.state != "running")

    async def scenario() -> None:
        (tmp_path / "new").mkdir()
        await mkdir("new", "/a")
        for copy in ("old", "all"):
            shutil.copytree(tmp_path / "new", tmp_path / copy)
        await mkdir("new", "/b")
        await mkdir("all", "/c")
        for stale in (0, 0, 1):  # The neighbour must still remember after the first refusal.
            async with server(1 - stale, "new"):
                with pytest.raises(StoreGone, match=rf"{stale}\.db is an older copy"):
                    await run_until_stopped(server(stale, "old"))
        await mkdir("new", "/d")

    asyncio.run(scenario())
