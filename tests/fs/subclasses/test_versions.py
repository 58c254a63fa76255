"""The example `Versions` on real servers: Hadoop's clients, a rolling restart, a backup, and its retirement."""

from __future__ import annotations

from contextlib import suppress

import pytest

import bloompy_fs
from bloompy.errors import StoreError
from bloompy.sim import Simulation
from bloompy_fs import Client, FsError, LocalCluster, namenode_server
from docs.examples.versions import Versions
from tests.paxos.backups.disasters import CALM, done, run

pytestmark = pytest.mark.slow

PROGRAM = f"--program={Versions.__module__}:Versions"


def versions(fs: Client, path: str) -> list[bytes]:
    return [fs.read(version) for version in fs.call(Versions.to_versions, path)]


def test_a_stranger_neither_prunes_nor_takes_versions_in_a_sticky_directory():
    with LocalCluster(1, program=Versions, most_versions=2, sim=Simulation()) as cluster:
        root, ann, sam = (cluster.client(user=user, replication=1) for user in (None, "ann", "sam"))
        root.mkdir("/drop", permission=0o1777)
        for fs, initial in (ann, b"a"), (sam, b"s"):
            for digit in b"1", b"2", b"3":
                fs.put(initial + digit, "/drop/f", replace=True)
            fs.rm("/drop/f")
        assert versions(root, "/drop/f") == [b"a2", b"a3", b"s2", b"s3"]
        with pytest.raises(PermissionError):
            sam.mv(root.call(Versions.to_versions, "/drop/f")[0], "/drop/f")

        ann.put(b"open", "/drop/f")
        ann.chmod("/drop/f", 0o666)
        sam.truncate("/drop/f", 3)
        assert versions(root, "/drop/f") == [b"a2", b"a3", b"s2", b"s3", b"open"]
        root.rm("/drop/f")
        assert versions(root, "/drop/f") == [b"s2", b"s3", b"open", b"ope"]


def test_hadoops_clients_make_versions_and_never_change_them():
    hdfs_native = pytest.importorskip("hdfs_native")
    fsspec = pytest.importorskip("fsspec")
    requests = pytest.importorskip("requests")
    with LocalCluster(1, program=Versions, most_versions=9, hdfs=True, web=True, secret="") as cluster, cluster.client() as fs:
        hdfs = hdfs_native.Client(f"hdfs://{cluster.hdfs[0]}")
        host, port = cluster.web[0].split(":")
        user = fs.stat("/").owner
        web = fsspec.filesystem("webhdfs", host=host, port=int(port), user=user, skip_instance_cache=True)
        for content in (b"first", b"second"):
            with hdfs.create("/a", hdfs_native.WriteOptions(overwrite=True, replication=1)) as file:
                file.write(content)
        fs.truncate("/a", 3)
        for part in (b"r", b"et"):
            with hdfs.append("/a") as file:
                file.write(part)
        fs.truncate("/a", 2)
        requests.post(f"http://{host}:{port}/webhdfs/v1/a?op=APPEND&user.name={user}", b"al", timeout=60).raise_for_status()
        web.pipe("/a", b"web")
        hdfs.delete("/a")
        expected = [b"first", b"second", b"secret", b"seal", b"web"]
        paths = fs.call(Versions.to_versions, "/a")
        assert [hdfs.read(path).read() for path in paths] == [web.cat(path) for path in paths] == versions(fs, "/a") == expected


def test_the_class_retires_only_when_no_chunk_is_shared():
    with LocalCluster(1, program=Versions) as cluster, cluster.client(replication=1) as fs:
        fs.put(b"old", "/a")
        fs.put(b"whole", "/a", replace=True)
        fs.truncate("/a", 2)
        cluster.stop_namenode()
        with pytest.raises(StoreError, match=r"share chunks, such as /a, /\.a\.~"):
            cluster.start_namenode(program=None, retire="Versions")
        cluster.start_namenode(program=Versions)
        moved, clone = fs.call(Versions.to_versions, "/a")
        fs.rm(clone)
        cluster.stop_namenode()
        cluster.start_namenode(program=None, retire="Versions")
        assert (fs.read(moved), fs.read("/a")) == (b"old", b"wh")


def test_replicas_adopt_the_class_and_their_backup_needs_its_base(tmp_path):
    backup = tmp_path / "backup"
    with LocalCluster(1, namenodes=2, secret="", **CALM) as cluster, cluster.client(replication=1) as fs:

        def is_adopted() -> bool:
            with suppress(FsError):
                return versions(fs, "/a") == []
            return False

        for address in cluster.namenode.split(","):
            fs.put(b"whole", "/a", replace=True)
            cluster.stop_namenode(address)
            cluster.start_namenode(address, program=Versions)
        cluster.wait_for(is_adopted, "the adoption")
        fs.truncate("/a", 2)
        fs.append(b"y", "/a")
        assert versions(fs, "/a") == [b"whole"]
        done("fs", "backup", backup, "--namenode", cluster.namenode, PROGRAM)
    store = tmp_path / "names.db"
    assert "share chunks" in run("fs", "restore", backup, store, "--retire=Versions").stderr
    done("fs", "restore", backup, store, "--retire=Versions", "--program=bloompy_fs:SharingNameNode")
    with namenode_server("127.0.0.1:0", store, program=bloompy_fs.SharingNameNode) as node, Client(node.address) as fs:
        assert [status.size for status in fs.ls("/")] == [5, 3]
        assert len(node.program.shared_before) == 2
