"""Many files at once: trees that are copied, within a file system and from another one, walked and sought in."""

from __future__ import annotations

import errno
import os
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner, Result

from bloompy_fs import Client
from bloompy_fs.client.local_trees import local_tree
from bloompy_fs.client.tree_copy import TreeCopyOperations
from bloompy_fs.cluster import LocalCluster
from bloompy_fs.commands import fs as commands
from bloompy_fs.common.globs import alternatives, name_matcher
from bloompy_fs.errors import FsError, FsNotADirectory, FsNotFound

FILES = {
    "a.txt": b"a",
    "n" * 250: b"a long name",
    "b.log": b"bb",
    "old/c.txt": b"ccc",
    "old/older/d.txt": b"",
    "old/.hidden": b"h",
    "new/e f\n.txt": b"e",
}


@pytest.fixture
def tree(tmp_path: Path) -> Path:
    for name, data in FILES.items():
        (tmp_path / "tree" / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / "tree" / name).write_bytes(data)
    return tmp_path / "tree"


def held(directory: Path) -> dict[str, bytes]:
    return {str(path.relative_to(directory)): path.read_bytes() for path in directory.rglob("*") if path.is_file()}


@pytest.mark.slow
def test_a_tree_goes_in_is_copied_and_comes_out_as_it_was(fs: Client, tree: Path, tmp_path: Path) -> None:
    (tree / "empty").mkdir()
    told: list[int] = []
    assert fs.put_tree(tree, "/books", progress=told.append) == len(FILES)
    assert told[-1] == sum(map(len, FILES.values()))
    assert fs.copy("/books", "/copy") == len(FILES)
    assert fs.get_tree(["/copy", "/books/a.txt"], tmp_path) == len(FILES) + 1
    assert held(tmp_path / "copy") == FILES
    assert (tmp_path / "copy" / "empty").is_dir()
    assert (tmp_path / "a.txt").read_bytes() == b"a"
    assert fs.get_tree("/copy", tmp_path, replace=True) == len(FILES)


@pytest.mark.slow
def test_what_is_there_takes_a_tree_in_and_keeps_what_it_had(fs: Client, tree: Path, tmp_path: Path) -> None:
    fs.mkdir("/tree")
    fs.put(b"kept", "/tree/kept")
    fs.put(b"older", "/tree/a.txt")
    errors: list[OSError] = []
    assert fs.put_tree([tree], "/", on_error=errors.append) == len(FILES) - 1
    assert [(error.errno, error.filename) for error in errors] == [(errno.EEXIST, "/tree/a.txt")]
    assert (fs.read("/tree/a.txt"), fs.read("/tree/kept")) == (b"older", b"kept")
    assert fs.put_tree(tree, "/", replace=True) == len(FILES)
    assert fs.read("/tree/a.txt") == b"a"

    (tmp_path / "out" / "tree" / "a.txt").mkdir(parents=True)  # a file does not take the place of a directory, nor that of a file
    (tmp_path / "out" / "tree" / "old").write_text("a file")
    errors.clear()
    assert fs.get_tree("/tree", tmp_path / "out", replace=True, on_error=errors.append) == 4
    assert {(error.errno, os.path.basename(error.filename)) for error in errors} == {(errno.EEXIST, "old"), (errno.EISDIR, "a.txt")}


@pytest.mark.slow
def test_what_cannot_be_copied_is_said_and_the_others_are_copied(fs: Client, tree: Path) -> None:
    os.mkfifo(tree / "pipe")
    (tree / "old" / "up").symlink_to("..")
    (tree / "gone").symlink_to("nowhere")
    (tree / os.fsdecode(b"\xff")).write_bytes(b"")
    errors: list[OSError] = []
    assert fs.put_tree([tree, tree / "missing"], "/", on_error=errors.append) == len(FILES)
    assert {(os.path.basename(error.filename), error.errno) for error in errors} == {
        ("pipe", errno.EINVAL), ("up", errno.ELOOP), ("gone", errno.ENOENT), ("missing", errno.ENOENT),
        (os.fsdecode(b"\xff"), errno.EILSEQ),
    }  # fmt: skip


def test_links_that_lead_round_in_a_circle_are_followed_once(tmp_path: Path) -> None:
    for name, other in (("a", "b"), ("b", "a")):
        (tmp_path / name).mkdir()
        (tmp_path / name / "file").touch()
        (tmp_path / name / "link").symlink_to(f"../{other}")
    errors: list[OSError] = []
    found = [one.name for one in local_tree(str(tmp_path), errors.append) if not one.is_dir]
    assert found == ["a/file", "a/link/file", "b/file", "b/link/file"]
    assert [error.errno for error in errors] == [errno.ELOOP] * 2
    assert [error.filename for error in errors] == [str(tmp_path / one / "link" / "link") for one in "ab"]


@pytest.mark.slow
def test_without_anybody_to_tell_the_first_error_ends_a_copy(fs: Client, tree: Path, tmp_path: Path) -> None:
    fs.put(b"a file", "/file")
    calls: list[tuple[type[OSError], str, Callable[[], object]]] = [
        (FileNotFoundError, "missing", lambda: fs.put_tree([tree / "missing", tree / "a.txt"], "/")),
        (FsNotADirectory, "to copy several sources", lambda: fs.put_tree([tree / "a.txt", tree / "b.log"], "/file")),
        (FsNotFound, "'/missing'", lambda: fs.put_tree(tree, "/missing/tree")),
        (FileExistsError, "two sources have this name", lambda: fs.put_tree([tree / "a.txt", tree / "old" / ".." / "a.txt"], "/")),
        (FileNotFoundError, "to copy several files", lambda: fs.get_tree(["/file", "/file"], tmp_path / "missing")),
        (FsNotFound, "this directory does not exist", lambda: fs.put_tree(tree / "a.txt", "/missing/")),
        (FsError, "into itself", lambda: fs.copy("/", "/copy")),
    ]
    for error, said, call in calls:
        with pytest.raises(error, match=said):
            call()
    assert [one.path for one in fs.ls()] == ["/file"]


@pytest.mark.slow
def test_all_below_is_walked_by_name_and_found_by_patterns(fs: Client, tree: Path) -> None:
    fs.put_tree(tree, "/t")
    names = ["a.txt", "b.log", "new", "new/e f\n.txt", "n" * 250, "old", "old/.hidden", "old/c.txt", "old/older", "old/older/d.txt"]
    assert [one.path for one in fs.walk("/t")] == ["/t", *(f"/t/{name}" for name in names)]
    assert [one.path for one in fs.walk("/t/a.txt")] == ["/t/a.txt"]
    assert next(fs.walk("/")).path == "/"  # whoever stops early leaves nothing behind
    for pattern, found in {
        "/t/*.txt": ["a.txt"],
        "/t/{old,new}/*.txt": ["new/e f\n.txt", "old/c.txt"],
        "/*/[!a]*.l?g": ["b.log"],
        "/t/**/d.txt": ["old/older/d.txt"],
        "/t/old/**": ["old", "old/c.txt", "old/older", "old/older/d.txt"],
        "/t/old/.h*": ["old/.hidden"],
        "/t/{a.txt,b.txt}": ["a.txt"],
        "/t/a.txt/*": [],
        "/nowhere/*": [],
        "/t/n*w/": ["new"],
    }.items():
        assert [one.path.removeprefix("/t/") for one in fs.glob(pattern)] == found, pattern


def test_what_a_pattern_stands_for() -> None:
    for pattern, name, other in (
        (".*", ".a", "a"), ("[^a]", "b", "a"), (r"\*\[\{a", "*[{a", "b[{a"), ("a\n*", "a\nb", "a"), ("{", "{", "a"),
    ):  # fmt: skip
        assert (name_matcher(pattern)(name), name_matcher(pattern)(other)) == (True, False), pattern
    assert alternatives("/x{a,{b,c}d}/{e/f,}") == ["/xa/e/f", "/xa", "/xbd/e/f", "/xbd", "/xcd/e/f", "/xcd"]
    assert alternatives(r"/\{a,b}") == [r"/\{a,b}"]


# --- from another file system ------------------------------------------------------------------------------------

BOOKS = {"/books/a.txt": b"some words\n" * 100, "/books/old/b.txt": b"more words\n", "/books/old/empty": b""}


@pytest.fixture(scope="module")
def other() -> Iterator[LocalCluster]:
    with LocalCluster(1) as other:
        yield other


@pytest.fixture
def there(other: LocalCluster) -> Iterator[Client]:
    """The other one, with some books."""
    with other.client(replication=1, chunk_size=500) as there:
        there.mkdir("/books/old", parents=True)
        for path, data in BOOKS.items():
            there.put(data, path, replace=True)
        yield there


@pytest.fixture
def distcp(cluster: LocalCluster, other: LocalCluster, tmp_path: Path) -> Callable[..., Result]:
    """The command, with a place of the other file system as "1:/path" and one of this as "2:/path"."""
    (tmp_path / "secret").write_text(other.secret)

    def invoke(*arguments: str) -> Result:
        places = [one.replace("1:/", f"fs://{other.namenode}/").replace("2:/", f"fs://{cluster.namenode}/") for one in arguments]
        secrets = ["--secret", cluster.secret, "--source-secret-file", str(tmp_path / "secret")]
        return CliRunner().invoke(commands, ["distcp", *secrets, *places])

    return invoke


def found(client: Client, path: str) -> dict[str, bytes]:
    return {one.path.removeprefix(path): client.read(one.path) for one in client.walk(path) if not one.is_dir}


@pytest.mark.slow
def test_what_is_copied_is_the_same_and_goes_on_where_it_ended(there: Client, fs: Client, distcp: Callable[..., Result]) -> None:
    there.chown("/books/a.txt", "ann", "staff")
    assert distcp("-p", "1:/books", "2:/copy").output == "3 files copied\n"
    assert {f"/books{path}": data for path, data in found(fs, "/copy").items()} == BOOKS
    kept = fs.stat("/copy/a.txt")
    assert (kept.owner, kept.modified, kept.chunk_size) == ("ann", there.stat("/books/a.txt").modified, 500)

    again = distcp("1:/books", "2:/copy")  # a directory there takes it in, as by cp
    assert (again.output, fs.exists("/copy/books/a.txt")) == ("3 files copied\n", True)
    fs.rm("/copy/books", recursive=True)
    fs.rm("/copy/old", recursive=True)
    there.put(b"same size!\n" * 100, "/books/a.txt", replace=True)
    assert distcp("--update", "1:/books", "2:/copy").output == "3 files copied\n"
    assert distcp("-update", "1:/books", "2:/copy").output == "0 files copied\n"
    assert found(fs, "/copy") == found(there, "/books")
    assert distcp("-overwrite", "1:/books/*", "2:/copy").output == "3 files copied\n"


@pytest.mark.slow
def test_nothing_is_replaced_unasked(there: Client, fs: Client, distcp: Callable[..., Result]) -> None:
    fs.put(b"mine", "/a.txt")
    told = distcp("1:/books/a.txt", "1:/books/old/b.txt", "2:/")
    assert (told.exit_code, fs.read("/a.txt")) == (1, b"mine")
    assert told.stderr.splitlines() == [
        "Error: /a.txt: File exists", "hint: --update replaces files that differ, --overwrite replaces all",
        "1 file copied, but not what is named above",
    ]  # fmt: skip


@pytest.mark.slow
def test_a_source_that_changes_meanwhile_is_told(there: Client, fs: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    is_alike = TreeCopyOperations._is_alike

    async def late(self: TreeCopyOperations, source: TreeCopyOperations, path: str, target: str) -> Any:
        await source.put(b"SOME WORDS\n" * 100, path, replace=True)
        return await is_alike(self, source, path, target)

    monkeypatch.setattr(TreeCopyOperations, "_is_alike", late)
    with pytest.raises(FsError, match="the source changed during the copy") as told:
        fs.copy_from(there, "/books/a.txt", "/a.txt")
    assert (told.value.errno, told.value.filename) == (errno.EIO, "/a.txt")
