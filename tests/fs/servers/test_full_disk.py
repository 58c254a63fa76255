"""Disks that fill up: a NameNode stops in time and goes on by itself, and writers are told what is the matter."""

from __future__ import annotations

import errno
import json
import os
import shutil
from pathlib import Path

import pytest
from click.testing import CliRunner

from bloompy_fs.blocking import Client
from bloompy_fs.cluster import LocalCluster
from bloompy_fs.commands import fs
from bloompy_fs.common.java_exceptions import error_response
from bloompy_fs.errors import error_of
from bloompy_fs.filesystem import BloompyFileSystem
from bloompy_fs.servers import datanode
from tests.fs.patience import PATIENT
from tests.small_disk import on_small_disk

MIB = 2**20
RESERVE_BYTES = 4 * MIB
LAST_BALLAST_BYTES = 8 * MIB
"""This much ballast stays during the large write. It exceeds the servers' own files, and leaves the NameNode room to go on."""


@pytest.mark.slow
def test_on_a_disk_that_really_fills_up(tmp_path: Path) -> None:
    on_small_disk(fills_up_and_recovers, tmp_path, 32)


def refused(client: Client, cluster: LocalCluster) -> None:
    """Whoever puts a file is told why it cannot be taken, and nothing is left of it."""
    before = [one.path for one in client.ls("/")]
    other = BloompyFileSystem(cluster.namenode, secret=cluster.secret, skip_instance_cache=True)
    for put in (lambda: client.put(b"more", "/more"), lambda: other.pipe("/more", b"more")):
        with pytest.raises(OSError, match="nearly full") as told:
            put()
        assert told.value.errno == errno.ENOSPC
    said = CliRunner().invoke(fs, ["--namenode", cluster.namenode, "--secret", cluster.secret, "put", "-", "/more"], input="more")
    assert (said.exit_code, "nearly full" in said.stderr) == (1, True)
    assert [one.path for one in client.ls("/")] == before


def fills_up_and_recovers(directory: Path) -> None:
    """Fill the disk, remove files, start again, make room."""
    ballast = directory / "ballast"
    datanode._USAGE_S = 0.2
    with LocalCluster(1, directory / "fs", reserve_bytes=RESERVE_BYTES, **PATIENT) as cluster, cluster.client(replication=1) as client:

        def goes_on(free_bytes: int) -> bool:
            return client.capacity().free > free_bytes and not client.health().full

        for i in range(4):
            client.put(b"some data", f"/f{i}")
        with ballast.open("wb") as file:
            os.posix_fallocate(file.fileno(), 0, shutil.disk_usage(directory).free - RESERVE_BYTES + MIB)
        cluster.wait_for(lambda: client.health().full, "the NameNode to stop")
        refused(client, cluster)
        for i in range(2):
            client.rm(f"/f{i}")
        cluster.stop_namenode()
        cluster.start_namenode(cluster.namenode)
        assert client.health().full
        refused(client, cluster)
        assert len(client.ls("/")) == 2
        os.truncate(ballast, LAST_BALLAST_BYTES)
        cluster.wait_for(lambda: goes_on(RESERVE_BYTES), "the NameNode to go on")
        with pytest.raises(OSError, match="No space left|full") as told:  # its chunk was given out while there was room
            client.put(bytes(40 * MIB), "/large")
        assert told.value.errno == errno.ENOSPC
        # The NameNode may still show the room from before the write, while a measurement of the full disk is on its way.
        # Only a later measurement can show more room than the disk has beside the ballast.
        beside_ballast_bytes = shutil.disk_usage(directory).total - LAST_BALLAST_BYTES
        ballast.unlink()
        cluster.wait_for(lambda: goes_on(beside_ballast_bytes), "the part that was written to go")
        client.put(b"again", "/again")
        assert (client.read("/again"), client.exists("/large")) == (b"again", False)


def test_hdfs_clients_are_told_as_hdfs_tells_them() -> None:
    for words, exception in (((), "SafeModeException"), (("the disks of all live DataNodes are full",), "IOException")):
        told = json.loads(error_response(error_of("ENOSPC", "/f", result=words)).body)["RemoteException"]
        assert told["exception"] == exception
