"""fsspec's `mv` with lists, patterns and a depth limit moves what `copy` would copy, and deletes nothing else."""

from __future__ import annotations

import errno
from typing import Any

import pytest

from bloompy_fs import Client, FsError, LocalCluster
from bloompy_fs.filesystem import BloompyFileSystem

pytestmark = pytest.mark.slow

FILES = ("/a/top", "/a/other", "/a/sub/deep", "/a/sub/sub/deeper", "/b/top")
"""Each file contains the path that it has at first."""


@pytest.fixture
def spec(cluster: LocalCluster, fs: Client) -> BloompyFileSystem:
    spec = BloompyFileSystem(cluster.namenode, secret=cluster.secret, replication=1)
    spec.pipe({path: path.encode() for path in FILES})
    return spec


def moved(spec: BloompyFileSystem) -> dict[str, str]:
    """Return the new path of each file that has moved, after checking that every file exists exactly once."""
    places = [(data.decode(), path) for path, data in spec.cat(spec.find("/")).items()]
    assert sorted(origin for origin, _ in places) == sorted(FILES)
    return {origin: path for origin, path in places if origin != path}


TOP_LEVEL = {"/a/top": "/c/top", "/a/other": "/c/other"}
WHOLE_TREE = TOP_LEVEL | {"/a/sub/deep": "/c/sub/deep", "/a/sub/sub/deeper": "/c/sub/sub/deeper"}


@pytest.mark.parametrize(
    ("sources", "targets", "options", "expected"),
    [
        ("/a", "/c", {"recursive": True, "maxdepth": 1}, TOP_LEVEL),
        ("/a", "/c", {"recursive": True, "maxdepth": 2}, TOP_LEVEL | {"/a/sub/deep": "/c/sub/deep"}),
        ("/a", "/c", {"recursive": True, "maxdepth": 3}, WHOLE_TREE),
        ("/a", "/c", {"maxdepth": 1}, WHOLE_TREE),
        ("/a/top", "/c/", {"maxdepth": 1}, {"/a/top": "/c/top"}),
        ("/a/*", "/c", {}, TOP_LEVEL),
        ("/a/*", "/c", {"recursive": True}, WHOLE_TREE),
        ("/a/*", "/c", {"recursive": True, "maxdepth": 1}, TOP_LEVEL),
        ("/a/**", "/c", {"maxdepth": 1}, TOP_LEVEL),
        ("/a/*", "/a", {"recursive": True}, {}),
        (["/a/top", "/a/other"], "/c", {}, TOP_LEVEL),
        (["/a/top", "/a/other"], "/a", {}, {}),
        (["/a"], "/c", {"recursive": True, "maxdepth": 1}, TOP_LEVEL),
        (["/a"], ["/c"], {"recursive": True}, WHOLE_TREE),
        (["/b/top", "/a/top"], ["/c", "/b/top"], {}, {"/b/top": "/c", "/a/top": "/b/top"}),
    ],
)
def test_each_file_moves_or_stays(spec: BloompyFileSystem, sources: Any, targets: Any, options: dict[str, Any], expected: Any) -> None:
    spec.mv(sources, targets, **options)
    assert moved(spec) == expected


@pytest.mark.parametrize(
    ("sources", "targets", "error"),
    [
        (["/a/top", "/b/top"], "/c", FileExistsError),
        (["/a/top", "/b/top"], "/b", FileExistsError),
        (["/a/top", "/b/top"], ["/b/top", "/a/top"], FileExistsError),
        (["/a/top", "/b/missing"], "/c", FileNotFoundError),
        ("/a/*.missing", "/c", FileNotFoundError),
    ],
)
def test_an_impossible_move_changes_nothing(spec: BloompyFileSystem, sources: Any, targets: Any, error: type[OSError]) -> None:
    with pytest.raises(error):
        spec.mv(sources, targets)
    assert moved(spec) == {}


@pytest.mark.parametrize("maxdepth", [None, 5])
def test_a_whole_tree_leaves_no_directory_behind(spec: BloompyFileSystem, maxdepth: int | None) -> None:
    spec.makedirs("/a/empty/inner")
    spec.mv("/a*", "/c", recursive=True, maxdepth=maxdepth)
    assert moved(spec) == WHOLE_TREE
    assert spec.isdir("/c/empty/inner")
    assert not spec.exists("/a")


def test_a_directory_at_the_depth_limit_stays(spec: BloompyFileSystem) -> None:
    spec.mv("/a", "/c", recursive=True, maxdepth=1)
    assert spec.ls("/c", detail=False) == ["/c/other", "/c/top"]


def test_a_source_may_have_several_targets(spec: BloompyFileSystem) -> None:
    spec.mv(["/b/top", "/b/top"], ["/b/first", "/b/second"])
    assert spec.cat("/b/*") == {"/b/first": b"/b/top", "/b/second": b"/b/top"}


def test_files_that_cannot_be_renamed_to_another_partition_are_copied(spec: BloompyFileSystem, monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(client: Client, path: str, target: str, **options: Any) -> None:
        raise FsError(errno.EXDEV, "the target is in another partition", path)

    monkeypatch.setattr(Client, "mv", refuse)
    with pytest.raises(ZeroDivisionError), spec.transaction:
        spec.mv("/a/*", "/c", recursive=True)
        raise ZeroDivisionError
    assert moved(spec) == WHOLE_TREE


@pytest.mark.parametrize("options", [{}, {"recursive": True}, {"recursive": True, "maxdepth": 1}, {"maxdepth": 1}])
def test_a_missing_source_moves_nothing(spec: BloompyFileSystem, options: dict[str, Any]) -> None:
    for sources, targets in [("/a/tpo", "/c/"), (["/a/top", "/a/tpo"], "/c/"), (["/a/*", "/a/tpo"], "/c/"), (["/a/top", "/a/tpo"], ["/c", "/d"])]:
        with pytest.raises(FileNotFoundError, match="/a/tpo"):
            spec.mv(sources, targets, **options)
        assert moved(spec) == {}
