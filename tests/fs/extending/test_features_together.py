"""On real servers, ACLs hold for all three protocols, and neither a link nor an old version gets around them."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from http.client import HTTPConnection
from urllib.parse import urlsplit

import pytest

from bloompy_fs import LocalCluster
from docs.examples.acls import Acls
from docs.examples.links import Links
from docs.examples.versions import Versions
from tests.fs.hdfs.rpc_client import ByHand
from tests.stack.test_access_under_faults import Together

pytestmark = pytest.mark.slow

USERS = ("ann", "bob", "eve")


@pytest.fixture(scope="module")
def cluster() -> Iterator[LocalCluster]:
    with LocalCluster(1, program=Together, hdfs=True, web=True, secret="") as running:
        yield running


def read_over_webhdfs(address: str, target: str) -> bytes | None:
    with closing(HTTPConnection(address)) as connection:
        connection.request("GET", target)
        response = connection.getresponse()
        if response.status == 307:
            url = urlsplit(response.headers["Location"])
            return read_over_webhdfs(url.netloc, f"{url.path}?{url.query}")
        body = response.read()
        return None if b"AccessControlException" in body else body


def readers_of(cluster: LocalCluster, path: str, content: bytes) -> list[str]:
    """Return the users who can read a path. The three protocols must agree."""
    readers = []
    for user in USERS:
        with cluster.client(user=user) as fs:
            try:
                data = fs.read(path)
            except PermissionError:
                data = None
        assert read_over_webhdfs(cluster.web[0], f"/webhdfs/v1{path}?op=OPEN&user.name={user}") == data
        client = ByHand(cluster.hdfs[0], user)
        with client.socket:
            located = client.call(1, "getBlockLocations", src=path, offset=0, length=100)
        assert ("AccessControlException" if data is None else "blocks") in str(located)
        if data is not None:
            assert data == content
            readers.append(user)
    return readers


@pytest.mark.parametrize("loss", ["put", "truncate", "rm"])
def test_links_and_versions_keep_the_acl(cluster: LocalCluster, loss: str) -> None:
    home = f"/{loss}"
    path = f"{home}/f"
    link = f"/to_{loss}"
    with cluster.client(replication=1) as fs:
        fs.mkdir(home)
        fs.call(Acls.to_set_acl, home, who="eve", access="READ", allow=False, inherit=True)
        fs.put(b"secret", path)
        fs.call(Acls.to_set_acl, path, who="ann", access="READ")
        match loss:
            case "put":
                fs.put(b"new", path, replace=True)
            case "truncate":
                fs.truncate(path, 1)
            case "rm":
                fs.rm(path)
        [version] = fs.call(Versions.to_versions, path)
        fs.call(Links.to_symlink, link, target=version)
        assert fs.call(Acls.to_get_acl, link) == (("ann", "READ", True, False), ("eve", "READ", False, True))
        assert readers_of(cluster, link, b"secret") == ["ann", "bob"]
        fs.chmod(link, 0o600)
        assert readers_of(cluster, version, b"secret") == ["ann"]
        fs.call(Acls.to_set_acl, home, who="ann", access="EXECUTE", allow=False)
        assert readers_of(cluster, link, b"secret") == []


def test_a_link_in_a_closed_directory_hides_its_target(cluster: LocalCluster) -> None:
    with cluster.client(replication=1) as fs, cluster.client(user="eve") as eve:
        fs.mkdir("/closed")
        fs.put(b"text", "/public")
        fs.call(Links.to_symlink, "/closed/link", target="/public")
        fs.call(Acls.to_set_acl, "/closed", who="eve", access="EXECUTE", allow=False)
        assert readers_of(cluster, "/closed/link", b"text") == ["ann", "bob"]
        for operation in (Links.to_readlink, Versions.to_versions, Acls.to_get_acl):
            with pytest.raises(PermissionError) as raised:
                eve.call(operation, "/closed/link")
            assert "public" not in str(raised.value)
