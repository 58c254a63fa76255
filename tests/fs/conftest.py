"""What the tests of clients share: a small cluster of a test file, started once, and given back as it was."""

from __future__ import annotations

import socket
from collections.abc import Callable, Iterator
from contextlib import closing
from typing import Any

import pytest
from click.testing import CliRunner, Result

from bloompy.sim import Simulation
from bloompy_fs import Client
from bloompy_fs.cluster import LocalCluster
from bloompy_fs.commands import fs as commands
from tests.fs.patience import PATIENT, await_registrations
from tests.pooled_simulations import POOL


@pytest.fixture(scope="module")
def cluster(request: pytest.FixtureRequest) -> Iterator[LocalCluster]:
    """Servers in threads. A test file says what they are like by `CLUSTER`, options of `LocalCluster`; there is one DataNode by default."""
    with LocalCluster(**{"datanodes": 1, **PATIENT, **getattr(request.module, "CLUSTER", {})}) as cluster:
        yield cluster


@pytest.fixture
def fs(cluster: LocalCluster, request: pytest.FixtureRequest) -> Iterator[Client]:
    """A client, with the options `CLIENT` of the test file. In the end there are no files, and all DataNodes."""
    datanodes = list(cluster.datanodes)
    with cluster.client(**{"replication": 1, **getattr(request.module, "CLIENT", {})}) as fs:
        yield fs
        for name in datanodes:
            if name not in cluster.datanodes:
                cluster.start_datanode(name)
        for status in fs.ls("/"):
            fs.rm(status.path, recursive=True)
        await_registrations(cluster)


@pytest.fixture
def run(cluster: LocalCluster, fs: Client) -> Callable[..., Result]:
    """Runs a command of `bloompy fs` in this process, as user ann."""
    environment = {"BLOOMPY_NAMENODE": cluster.namenode, "BLOOMPY_SECRET": cluster.secret, "TZ": "UTC", "LOGNAME": "ann"}

    def invoke(*arguments: str, **options: Any) -> Result:
        return CliRunner().invoke(commands, arguments, **{"env": environment, **options})

    return invoke


@pytest.fixture
def plain_sim() -> Iterator[Simulation]:
    """A quick simulation without faults and trace. Its clusters end with the test."""
    with closing(Simulation(trace=False, pool=POOL)) as sim:
        yield sim


@pytest.fixture
def unknown_host(monkeypatch: pytest.MonkeyPatch) -> str:
    """An address whose host has none; no name server is asked."""
    known = socket.getaddrinfo

    def found(host: Any, *more: Any, **options: Any) -> Any:
        if host == "unknown.invalid":
            raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")
        return known(host, *more, **options)

    monkeypatch.setattr(socket, "getaddrinfo", found)
    return "unknown.invalid:4001"
