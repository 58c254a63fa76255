"""The directory of a stopped file system, for the tests that restore or move one."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from bloompy_fs.cluster import LocalCluster
from tests.paxos.backups.disasters import done


@pytest.fixture(scope="session")
def stopped(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A stopped file system with two NameNodes, and the files /a, /b and /open. No test may change it.

    It has two backups. The very first change after `early` has added a chunk to /open, and `late` has everything.
    """
    directory = tmp_path_factory.mktemp("stopped")
    with LocalCluster(1, directory, namenodes=2, secret="", pulse_s=0.1, election_s=0.5) as cluster, cluster.client(replication=1) as fs:
        fs.put(b"before", "/a")
        with fs.open("/open", "ab") as file:
            done("fs", "backup", directory / "early", "--namenode", cluster.namenode)
            file.write(b"while open")
        fs.put(b"after", "/b")
        done("fs", "backup", directory / "late", "--namenode", cluster.namenode)
    return directory


@pytest.fixture
def copy(stopped: Path, tmp_path: Path) -> Path:
    """A copy of that directory, which the test may change."""
    return Path(shutil.copytree(stopped, tmp_path / "copy"))
