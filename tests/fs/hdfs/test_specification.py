"""`hdfs://` answers as Hadoop's FileSystem specification and HDFS do: exceptions, modes, quotas, and features that we lack."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import count
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from bloompy.commands.serving.launchers import wait_for
from bloompy_fs import Client
from bloompy_fs.common.paths import signed_key
from bloompy_fs.dataport.hdfs_messages import ASKED, FEATURE_OF
from bloompy_fs.hdfs.method_table import METHODS
from bloompy_fs.hdfs.rpc_port_settings import HdfsSettings
from tests.fs.hdfs.rpc_client import ByHand
from tests.fs.http import HERE, Served, followed, served

CALLS = count(1_000)
DONT_SET = 2**63 - 1
CREATE, OVERWRITE = 1, 2
DISK, SSD = 1, 2
LONG = "/" + "n" * 256
USUAL: dict[str, dict[str, Any]] = {
    "create": {"permission": {"bits": 0o644}, "client": "c", "flags": CREATE, "parents": True, "replication": 1, "block_size": 2**20},
    "mkdirs": {"permission": {"bits": 0o755}, "parents": True},
    "setQuota": {"names": DONT_SET, "space": DONT_SET},
}


@pytest.fixture(scope="module")
def running(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Served]:
    with served(tmp_path_factory.mktemp("fs"), datanodes=2, hdfs=HdfsSettings(HERE)) as found:
        yield found


@pytest.fixture
def fs(running: Served) -> Iterator[Client]:
    """It has the directory /d, and the empty file /f."""
    with Client(running.address) as client:
        client.mkdir("/d")
        client.create("/f")
        yield client
        for one in client.ls("/"):
            client.rm(one.path, recursive=True)


@pytest.fixture
def hand(running: Served, fs: Client) -> Iterator[ByHand]:
    found = ByHand(running.namenodes[running.web].served.hdfs)
    with found.socket:
        yield found


def call(hand: ByHand, method: str, src: str | None = None, number: int | None = None, **said: Any) -> Any:
    """The answer of a call, or the short name of its exception."""
    found = hand.call(number or next(CALLS), method, **USUAL.get(method, {}) | ({"src": src} if src else {}) | said)
    return found["exception"].rpartition(".")[2] if "exception" in found else found


# --- exceptions


@pytest.mark.slow
@pytest.mark.parametrize(("method", "src", "said", "expected"), [
    ("create", "/f", {}, "FileAlreadyExistsException"),
    ("create", "/d", {"flags": CREATE | OVERWRITE}, "FileAlreadyExistsException"),
    ("create", "/f/a/b", {}, "ParentNotDirectoryException"),
    ("create", "/a/b", {"parents": False}, "FileNotFoundException"),
    ("create", "/a/b", {"flags": OVERWRITE}, "FileNotFoundException"),
    ("create", "/a/b", {"replication": 0}, "IOException"),
    ("create", "/a/b", {"storage_policy": "COLD"}, "UnsupportedOperationException"),
    ("create", "/a/b", {"coding_policy": "RS-6-3-1024k"}, "UnsupportedOperationException"),
    ("create", LONG, {}, "FSLimitException$PathComponentTooLongException"),
    ("create", "/a/.snapshot/b/c", {}, "HadoopIllegalArgumentException"),
    ("mkdirs", "/d/.snapshot", {}, "HadoopIllegalArgumentException"),
    ("mkdirs", "/.reserved/a", {}, "HadoopIllegalArgumentException"),
    ("mkdirs", "/d/../a", {}, "InvalidPathException"),
    ("mkdirs", "/a" * 1_001, {}, "IOException"),
    ("mkdirs", "/name" * 900, {}, "IOException"),
    ("mkdirs", "/f", {}, "FileAlreadyExistsException"),
    ("mkdirs", "/f/a", {}, "ParentNotDirectoryException"),
    ("rename", "/f", {"dst": "/.snapshot"}, "HadoopIllegalArgumentException"),
    ("rename", "/d", {"dst": "/f/d"}, "ParentNotDirectoryException"),
    ("rename", "/f/a", {"dst": "/b"}, {"result": False}),
    ("rename", "/f", {"dst": "/f"}, {"result": True}),
    ("rename2", "/f", {"dst": "/f"}, "FileAlreadyExistsException"),
    ("rename2", "/d", {"dst": "/d", "overwrite": True}, "FileAlreadyExistsException"),
    ("rename2", "/a", {"dst": "/a"}, "FileNotFoundException"),
    ("rename2", "/f", {"dst": "/d"}, "IOException"),
    ("rename2", "/d", {"dst": "/"}, "IOException"),
    ("rename2", "/d", {"dst": "/d/e"}, "IOException"),
    ("rename2", "/f", {"dst": LONG}, "FSLimitException$PathComponentTooLongException"),
    ("getFileInfo", LONG, {}, {"status": None}),
    ("getFileInfo", "/.reserved/.inodes/1", {}, "UnsupportedOperationException"),
    ("getListing", "/f/a", {}, {"listing": None}),
    ("getPreferredBlockSize", "/d", {}, "FileNotFoundException"),
    ("delete", LONG, {}, {"result": False}),
    ("setReplication", "/f", {"replication": 600}, "IOException"),
    ("setQuota", "/f", {"names": 5}, "PathIsNotDirectoryException"),
    ("setQuota", "/f/a", {"names": 5}, "FileNotFoundException"),
    ("setQuota", "/d", {"names": -2}, "IllegalArgumentException"),
    ("truncate", "/f", {"length": 1}, "HadoopIllegalArgumentException"),
    ("concat", "/f", {"sources": []}, "IllegalArgumentException"),
    ("concat", "/f", {"sources": ["/f"]}, "HadoopIllegalArgumentException"),
    ("concat", "/f", {"sources": ["/a", "/a"]}, "HadoopIllegalArgumentException"),
], ids=lambda value: f"{value!s:.30}")
def test_a_call_that_cannot_be_done_says_why_and_changes_nothing(hand: ByHand, fs: Client, method: str, src: str, said: Any, expected: Any) -> None:
    assert call(hand, method, src, **said) == expected
    assert ([one.name for one in fs.ls("/")], fs.ls("/d")) == (["d", "f"], [])


def test_concat_names_the_source_that_is_missing(hand: ByHand) -> None:
    assert hand.call(1, "concat", src="/f", sources=["/none"])["message"] == "File does not exist: /none"


def test_a_file_that_is_being_written_cannot_be_created_again(hand: ByHand) -> None:
    call(hand, "create", "/lock")
    assert call(hand, "create", "/lock", client="another") == "AlreadyBeingCreatedException"


@pytest.mark.slow
def test_a_writer_beyond_the_soft_limit_does_not_count(tmp_path: Path) -> None:
    """Else a client would wait for it until the hard limit."""
    with served(tmp_path, hdfs=HdfsSettings(HERE), soft_limit_s=0.1) as other:
        hand = ByHand(other.namenodes[other.web].served.hdfs)
        with hand.socket:
            call(hand, "create", "/lock")
            wait_for(lambda: call(hand, "create", "/lock", client="another") == "FileAlreadyExistsException", "the soft limit")


def test_a_reserved_name_of_another_client_stays_usable(hand: ByHand, fs: Client) -> None:
    fs.mkdir("/.snapshot")
    assert call(hand, "mkdirs", "/.snapshot/a/b") == call(hand, "rename", "/.snapshot", dst="/old") == {"result": True}


# --- new files and directories


@pytest.mark.slow
@pytest.mark.parametrize(("above", "made"), [(0o770, 0o770), (0o700, 0o700), (0o1777, 0o777), (0o450, 0o750)])
def test_directories_that_create_makes_inherit_their_mode(running: Served, hand: ByHand, fs: Client, above: int, made: int) -> None:
    fs.chmod("/d", above)
    call(hand, "create", "/d/a/b/f")
    assert followed(running.web, "PUT", "/webhdfs/v1/d/web/b/f?op=CREATE&replication=1&user.name=" + fs.stat("/").owner, b"data").status == 201
    assert [fs.stat(path).permission for path in ("/d/a", "/d/a/b", "/d/web", "/d/web/b")] == [made] * 4


@pytest.mark.slow
def test_mkdirs_makes_more_directories_than_python_can_nest_calls(hand: ByHand, fs: Client) -> None:
    assert call(hand, "mkdirs", "/a" * 520) == {"result": True}


def test_a_directory_has_a_time_of_access_once_it_is_set(hand: ByHand) -> None:
    assert call(hand, "getFileInfo", "/d")["status"]["accessed"] == 0
    call(hand, "setTimes", "/d", modified=-1, accessed=6_000)
    assert call(hand, "getFileInfo", "/d")["status"]["accessed"] == 6_000


@pytest.mark.slow
@pytest.mark.parametrize(("path", "flags"), [("/a/b/f", CREATE), ("/f", OVERWRITE)])
def test_a_repeated_create_gets_its_first_answer_though_the_file_has_gone(hand: ByHand, fs: Client, path: str, flags: int) -> None:
    fid = call(hand, "create", path, 1, flags=flags)["status"]["fid"]
    fs.mv("/" + path.split("/")[1], "/d")
    before = fs.ls("/")
    assert (call(hand, "create", path, 1, flags=flags)["status"]["fid"], fs.ls("/")) == (fid, before)


def test_a_repeated_mkdirs_succeeds_though_the_directory_that_it_found_has_gone(hand: ByHand, fs: Client) -> None:
    assert call(hand, "mkdirs", "/d", 1) == {"result": True}
    fs.rm("/d")
    assert (call(hand, "mkdirs", "/d", 1), fs.exists("/d")) == ({"result": True}, True)


# --- listings


@pytest.mark.slow
@given(st.lists(st.text("\x01 Ba\x7f\x80é～😀", max_size=4)))
def test_names_sort_as_signed_bytes(names: list[str]) -> None:
    assert sorted(names, key=signed_key) == sorted(names, key=lambda name: [byte - 256 * (byte > 127) for byte in name.encode()])


def test_pages_follow_each_other_in_the_order_of_hdfs(hand: ByHand, fs: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("bloompy_fs.hdfs.namespace_methods.PAGE", 2)
    names = ["é", "😀", "B", "a", "aé", "a b", "b"]
    for name in names:
        fs.create(f"/d/{name}")
    found = [b""]
    while page := call(hand, "getListing", "/d", after=found[-1])["listing"]["entries"]:
        found += [one["name"] for one in page]
    assert [one.decode() for one in found[1:]] == names
    assert [one.name for one in fs.ls("/d")] == sorted(names)


# --- quotas


@pytest.mark.slow
def test_setting_one_quota_leaves_the_others(hand: ByHand, fs: Client) -> None:
    def after(**said: int) -> Any:
        return call(hand, "setQuota", "/d", **said) or (fs.summary("/d").names_quota, fs.summary("/d").space_quota)

    assert after() == (-1, -1)
    assert after(names=10) == (10, -1)
    assert after(space=500) == (10, 500)
    assert after(space=5, kind=SSD) == after(space=-1, kind=DISK) == (10, 500)
    assert after(space=5, kind=DISK) == "UnsupportedOperationException"
    assert after(names=-1) == (-1, 500)
    assert after(space=-1) == (-1, -1)


@pytest.mark.slow
def test_each_quota_has_its_own_exception(running: Served, hand: ByHand, fs: Client) -> None:
    fs.put(b"data", "/d/f", replication=1)
    fs.set_quota("/d", names=2, space=4)
    assert call(hand, "mkdirs", "/d/e") == "NSQuotaExceededException"
    assert call(hand, "setReplication", "/d/f", replication=2) == "DSQuotaExceededException"
    told = followed(running.web, "PUT", "/webhdfs/v1/d/e?op=MKDIRS&user.name=" + fs.stat("/").owner)
    assert (told.status, b"hdfs.protocol.NSQuotaExceededException" in told.body) == (403, True)


@pytest.mark.slow
def test_a_writer_gets_a_block_only_if_all_of_it_fits(hand: ByHand, fs: Client) -> None:
    """Else the error would come after the data, and Java could not close the file."""
    call(hand, "create", "/d/f", replication=2)
    fs.set_quota("/d", space=2 * 2**20 - 1)
    assert call(hand, "addBlock", "/d/f", client="c") == "DSQuotaExceededException"
    fs.put(b"ours needs only its bytes", "/d/small", replication=1)
    fs.set_quota("/d", space=2 * 2**20 + 25)
    assert "block" in call(hand, "addBlock", "/d/f", client="c")


# --- features that we lack


def test_each_method_has_its_messages() -> None:
    assert METHODS.keys() == ASKED.keys()


@pytest.mark.slow
@pytest.mark.parametrize("method", ["getXAttrs", "listXAttrs", "getErasureCodingPolicy", "getAclStatus", "getStoragePolicy", "unsetStoragePolicy"])
def test_questions_about_a_path_need_the_path(hand: ByHand, method: str) -> None:
    assert isinstance(call(hand, method, "/f"), dict)
    assert call(hand, method, "/none") == "FileNotFoundException"


def test_questions_get_true_answers(hand: ByHand, fs: Client) -> None:
    fs.chmod("/d", 0o1770)
    fs.chown("/d", "ann", "staff")
    assert call(hand, "getAclStatus", "/d")["acl"] == {"owner": "ann", "group": "staff", "sticky": True, "permission": {"bits": 0o1770}}
    assert call(hand, "getXAttrs", "/d", wanted=[{"name": "a"}]) == "IOException"
    assert call(hand, "getEZForPath") == call(hand, "getSnapshottableDirListing") == call(hand, "rollingUpgrade", action=1) == {}
    assert call(hand, "listCachePools") == {"has_more": False}
    assert [one["name"] for one in call(hand, "getStoragePolicies")["policies"]] == ["HOT"]
    assert (call(hand, "setStoragePolicy", "/d", policy="HOT"), call(hand, "setStoragePolicy", "/d", policy="COLD")) == ({}, "UnsupportedOperationException")


def test_attempts_to_use_them_are_refused(hand: ByHand) -> None:
    assert {call(hand, method) for method in FEATURE_OF} == {"UnsupportedOperationException"}
    assert hand.call(1, "createSnapshot")["message"] == "This file system does not support createSnapshot: it has no snapshots."


# --- reports


def test_reports_name_the_datanodes_of_one_kind(hand: ByHand, fs: Client) -> None:
    def states() -> list[list[int]]:
        """Of all DataNodes, and of those that are live, dead, being decommissioned, entering maintenance and in maintenance."""
        return [sorted(one["state"] for one in call(hand, "getDatanodeReport", which=which)["nodes"]) for which in range(1, 7)]

    assert states() == [[0, 0], [0, 0], [], [], [], []]
    call(hand, "create", "/open")
    located = call(hand, "addBlock", "/open", client="c")["block"]  # its DataNodes may not stop while this block is being written
    node = located["nodes"][0]["address"]["node"]
    fs.decommission(node)
    assert states() == [[0, 1], [0, 1], [], [1], [], []]
    fs.rm("/open")
    wait_for(lambda: states() == [[0, 2], [0, 2], [], [], [], []], "the DataNode to be decommissioned")
    fs.decommission(node, False)


@pytest.mark.slow
def test_files_with_missing_blocks_are_listed_page_by_page(running: Served, hand: ByHand, fs: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("bloompy_fs.hdfs.cluster_reports.PATHS_LIMIT", 1)
    call(hand, "create", "/d/a")  # open, so fsck names it too
    assert call(hand, "listCorruptFileBlocks", "/d")["corrupt"]["paths"] == ()
    for path in ("/d/b", "/d/c", "/e"):
        fs.put(b"data", path, replication=1)
        [chunk] = fs.chunks(path)
        for one in running.datanodes.values():
            (one.served.directory / str(chunk.number)).unlink(missing_ok=True)
        located = call(hand, "getBlockLocations", path, length=4)["located"]
        call(hand, "reportBadBlocks", blocks=located["blocks"])
    wait_for(lambda: call(hand, "getFsStats")["missing"] == 3, "the DataNodes to report the loss")
    found, after = [], ""
    while (page := call(hand, "listCorruptFileBlocks", "/d", after=after)["corrupt"])["paths"]:
        found, after = [*found, *page["paths"]], page["after"]
    assert found == ["/d/b", "/d/c"]
