"""No file is lost if the local disk takes two names for one. Where the disk does not do that, a symbolic link imitates it."""

from __future__ import annotations

from pathlib import Path

import pytest

from bloompy.errors import UsageError
from bloompy_fs import Client, LocalCluster
from bloompy_fs.filesystem import BloompyFileSystem


def ignores_case(folder: Path) -> bool:
    return folder.with_name(folder.name.upper()).exists()


def make_alias(folder: Path, name: str, alias: str) -> None:
    if not ignores_case(folder):
        (folder / alias).symlink_to(name)


@pytest.mark.slow
@pytest.mark.parametrize("replace", [False, True])
@pytest.mark.parametrize(("first", "second"), [("A", "a"), ("e\u0301", "é")])
def test_the_second_file_fails(fs: Client, tmp_path: Path, first: str, second: str, replace: bool) -> None:
    fs.put(b"first", f"/{first}")
    fs.put(b"second", f"/{second}")
    make_alias(tmp_path, first, second)
    errors = list[OSError]()
    assert fs.get_tree([f"/{first}", f"/{second}"], tmp_path, replace=replace, on_error=errors.append) == 1
    [error] = errors
    assert f"cannot tell the name from {tmp_path / first}" in str(error)
    assert (tmp_path / first).read_bytes() == b"first"


@pytest.mark.slow
def test_files_clash_through_their_directories(fs: Client, cluster: LocalCluster, tmp_path: Path) -> None:
    for directory in ("/D", "/d"):
        fs.mkdir(directory)
        fs.put(directory.encode(), f"{directory}/file")
    (tmp_path / "D").mkdir()
    make_alias(tmp_path, "D", "d")
    with pytest.raises(FileExistsError, match="cannot tell"):
        fs.get_tree(["/D", "/d"], tmp_path, replace=True)
    files = BloompyFileSystem(cluster.namenode, secret=cluster.secret, skip_instance_cache=True)
    with pytest.raises(FileExistsError, match="cannot tell"):
        files.get("/*", str(tmp_path), recursive=True)
    assert (tmp_path / "D/file").read_bytes() == b"/D"


@pytest.mark.slow
def test_the_count_is_what_the_disk_holds(fs: Client, tmp_path: Path) -> None:
    fs.put(b"first", "/A")
    fs.put(b"second", "/a")
    for _ in range(2):
        copied = fs.get_tree(["/A", "/a"], tmp_path, replace=True, on_error=lambda error: None)
        assert copied == len(list(tmp_path.iterdir())) == (1 if ignores_case(tmp_path) else 2)


def test_two_servers_share_no_directory(cluster: LocalCluster) -> None:
    make_alias(cluster.directory, "datanode0", "DataNode0")
    with pytest.raises(UsageError, match="would share"):
        cluster.start_datanode("DataNode0")
