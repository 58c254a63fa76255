"""In a forked child, each client of the parent raises an error. It neither hangs nor disturbs the connections of the parent."""

from __future__ import annotations

import asyncio
import os
import signal
import time
from contextlib import aclosing

import pytest

import bloompy_fs
import bloompy_mr
import bloompy_paxos
from bloompy_fs.cluster import LocalCluster

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")]

REFUSED = "ClientClosed"


def in_child(work):
    """Return the name of the error that `work` raises in a forked child, "returned", or "" if it hangs."""
    reading, writing = os.pipe()
    if not (child := os.fork()):
        outcome = "returned"
        try:
            signal.signal(signal.SIGALRM, signal.SIG_DFL)
            signal.alarm(60)
            if asyncio.iscoroutine(result := work()):
                asyncio.run(result)
        except BaseException as error:
            outcome = type(error).__name__
        finally:
            os.write(writing, outcome.encode())
            os._exit(0)
    os.close(writing)
    os.waitpid(child, 0)
    with open(reading) as pipe:
        return pipe.read()


def test_clients_of_the_store():
    async def use_async(cluster):
        async with bloompy_paxos.AsyncClient(cluster.addresses, cluster.secret) as store:
            await store.put("key", "parent")
            assert in_child(lambda: store.put("key", "child")) == in_child(store.status) == REFUSED
            assert in_child(lambda: store.__aexit__(None, None, None)) == "returned"
            assert await store.get("key") == "parent"

    with bloompy_paxos.LocalCluster(1) as cluster, cluster.client() as store:
        assert in_child(lambda: store.put("key", "child")) == in_child(lambda: list(store.keys())) == REFUSED
        assert in_child(store.close) == "returned"
        asyncio.run(use_async(cluster))
        assert store.get("key") == "parent"


def test_clients_of_the_file_system():
    data = b"p" * 6_000_000

    async def use_async(cluster):
        async with bloompy_fs.AsyncClient(cluster.namenode, cluster.secret) as files:
            assert in_child(lambda: files.ls("/")) == REFUSED
            async with files.writer("/async") as writer:
                await writer.write(data)
                for work in (lambda: writer.write(b"c"), lambda: writer.write(b"c" * len(data)), writer.close, writer.discard):
                    assert in_child(work) == REFUSED
            async with aclosing(files.blocks("/async")) as blocks:
                first = await anext(blocks)

                async def read_on():
                    await anext(blocks)

                assert in_child(read_on) == REFUSED
                assert first + b"".join([block async for block in blocks]) == data

    with LocalCluster(1) as cluster, cluster.client() as files:
        with files.open("/blocking", "wb") as file:
            assert in_child(lambda: file.write(data)) == in_child(file.close) == in_child(lambda: files.ls("/")) == REFUSED
            file.write(b"parent")
        assert files.read("/blocking") == b"parent"
        asyncio.run(use_async(cluster))


def test_clients_of_jobs(tmp_path):
    def wait_for_parent():
        while not (tmp_path / "go").exists():
            time.sleep(0.02)  # This only polls; the file ends the wait.

    with bloompy_mr.LocalCluster(map_slots=1) as cluster, cluster.client.executor() as executor:
        done = executor.submit(pow, 2, 3)
        assert done.result() == 8
        pending = executor.submit(wait_for_parent)
        outcomes = [in_child(work) for work in (cluster.client.jobs, lambda: executor.submit(int), pending.result, pending.exception)]
        (tmp_path / "go").touch()
        assert outcomes == [REFUSED] * 4
        assert in_child(done.result) == "returned"
        assert pending.result() is None
