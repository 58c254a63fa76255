"""One cluster and one file system for all tests that harm neither, until tests of something else come."""

from __future__ import annotations

from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest
from anyio.from_thread import start_blocking_portal

from bloompy_fs.servers import DataNodeServer, namenode_server
from bloompy_mr import LocalCluster
from tests.mr.common import PATIENT, SECRET, TEXT

HERE = Path(__file__).parent
RUNNING = ExitStack()
MADE: dict[str, Any] = {}


@pytest.hookimpl(trylast=True)
def pytest_runtest_teardown(nextitem: pytest.Item | None) -> None:
    """Other tests count threads, and set the clock."""
    if nextitem is None or HERE not in nextitem.path.parents:
        MADE.clear()
        RUNNING.close()


@pytest.fixture(scope="module")
def cluster() -> LocalCluster:
    """Two TaskTrackers, each with two slots for maps and one for reduces."""
    if "cluster" not in MADE:
        MADE["cluster"] = RUNNING.enter_context(LocalCluster(2, map_slots=2, reduce_slots=1, heartbeat_s=0.2, secret=SECRET, **PATIENT))
    return MADE["cluster"]


@pytest.fixture(scope="module")
def root(tmp_path_factory: pytest.TempPathFactory) -> str:
    """fs://host:port of a file system of two machines, m0 and m1."""
    if "root" not in MADE:
        portal = RUNNING.enter_context(start_blocking_portal())
        node = RUNNING.enter_context(portal.wrap_async_context_manager(namenode_server("127.0.0.1:0", None, SECRET)))
        for i in range(2):
            server = DataNodeServer(node.address, tmp_path_factory.mktemp("d"), secret=SECRET, host=f"m{i}", heartbeat_s=0.2, scrub_s=None)
            RUNNING.enter_context(portal.wrap_async_context_manager(server))
        MADE["root"] = f"fs://{node.address}"
    return MADE["root"]


@pytest.fixture
def text(tmp_path: Path) -> Path:
    """A file with `TEXT`."""
    path = tmp_path / "text"
    path.write_text(TEXT)
    return path
