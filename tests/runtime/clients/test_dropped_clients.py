"""A client that is dropped without `close` releases its thread, and warns as a socket does."""

import gc
import warnings
from contextlib import asynccontextmanager

import pytest

from bloompy.runtime.clients.blocking_client import BlockingClient


@pytest.mark.parametrize("is_in_cycle", [False, True])
@pytest.mark.parametrize(("if_dropped", "warning_count"), [("warn and close", 1), ("close", 0)])
def test_a_dropped_client_closes(if_dropped, warning_count, is_in_cycle):
    events = []

    @asynccontextmanager
    async def connection():
        yield
        events.append("closed")

    client = BlockingClient(connection())
    client._if_dropped = if_dropped
    client.itself = client if is_in_cycle else None
    thread = client._opened()
    with warnings.catch_warnings(record=True, action="always") as caught:
        del client
        gc.collect()
    thread.wait()
    assert events == ["closed"]
    assert sum("BlockingClient was not closed" in str(each.message) for each in caught) == warning_count


@pytest.mark.slow
def test_a_file_system_of_fsspec_closes_without_a_warning():
    fsspec = pytest.importorskip("fsspec")
    from bloompy_fs import LocalCluster

    with LocalCluster(1) as cluster, warnings.catch_warnings(record=True, action="always") as caught:
        files = fsspec.filesystem("bloompy", namenode=cluster.namenode, secret=cluster.secret, replication=1, skip_instance_cache=True)
        files.pipe("/a", b"kept open")
        thread, reader = files.client._opened(), files.open("/a")
        del files
        gc.collect()
        assert reader.read() == b"kept open"
        del reader
        gc.collect()
        thread.wait()
    assert not [each for each in caught if "was not closed" in str(each.message)]
