"""The clients of WebHDFS and `hdfs://` see what a subclass does on a real server."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import closing
from http.client import HTTPConnection
from typing import Any

import pytest

from bloompy import invariant
from bloompy_fs import FsError
from bloompy_fs.cluster import LocalCluster
from tests.fs.extending.examples import Everything, Tags, WriteOnce
from tests.fs.hdfs.rpc_client import ByHand

pytestmark = pytest.mark.slow


class Fragile(Everything):
    @invariant
    def no_name_is_forbidden(self):
        (i for i in self.inode if i.name == "forbidden")


@pytest.fixture(scope="module")
def cluster() -> Iterator[LocalCluster]:
    with LocalCluster(1, program=Fragile, hdfs=True, web=True, secret="") as running, running.client(replication=1) as fs:
        for directory in ("/trash", "/open", "/sealed"):
            fs.mkdir(directory, permission=0o777)
        fs.call(WriteOnce.to_seal, "/sealed")
        fs.put(b"text", "/sealed/f")
        fs.create("/open/last")
        for protocol in ("web", "hdfs"):
            fs.create(f"/open/{protocol}")
            fs.call(Tags.to_tag, f"/open/{protocol}", word=protocol)
        yield running


def is_in_trash(cluster: LocalCluster, word: str) -> bool:
    with cluster.client() as fs:
        [path] = fs.call(Tags.to_tagged, "/", word=word)
    return path.startswith("/trash/")


def test_webhdfs(cluster: LocalCluster) -> None:
    def ask(method: str, path: str, query: str) -> Any:
        with closing(HTTPConnection(cluster.web[0])) as connection:
            connection.request(method, f"/webhdfs/v1{path}?user.name=ann&{query}")
            return json.load(connection.getresponse())

    assert ask("DELETE", "/open/web", "op=DELETE") == {"boolean": True}
    assert is_in_trash(cluster, "web")
    error = ask("DELETE", "/sealed/f", "op=DELETE")["RemoteException"]
    assert (error["exception"], error["message"]) == ("AccessControlException", "/sealed is sealed: /sealed/f")
    assert "ann may not use !" in ask("PUT", "/open/d!", "op=MKDIRS")["RemoteException"]["message"]
    error = ask("PUT", "/open/forbidden", "op=MKDIRS")["RemoteException"]
    assert error["exception"] == "IOException"
    assert "no_name_is_forbidden" in error["message"]


def test_hdfs(cluster: LocalCluster) -> None:
    client = ByHand(cluster.hdfs[0], "ann")
    with client.socket:
        assert list(client.call(1, "delete", src="/open/hdfs", recursive=False).values()) == [True]
        assert is_in_trash(cluster, "hdfs")
        error = client.call(2, "rename", src="/sealed/f", dst="/open/f")
        failure = client.call(3, "rename", src="/open/last", dst="/open/forbidden")
    assert "java.io.IOException" in failure.values()
    assert "no_name_is_forbidden" in str(failure)
    assert "org.apache.hadoop.security.AccessControlException" in error.values()
    assert "/sealed is sealed: /sealed/f" in error.values()


def test_a_refused_upload_leaves_nothing_behind(cluster: LocalCluster) -> None:
    with cluster.client(replication=1) as fs:
        before = fs.summary("/")
        with pytest.raises(FsError, match="may not use !: '/open/f!'"):
            fs.put(b"text", "/open/f!")
        assert fs.summary("/") == before
