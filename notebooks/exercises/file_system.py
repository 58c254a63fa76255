"""The checks for the exercises of 08_file_system.ipynb."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from bloompy.sim import Simulation
from bloompy_fs import Client, LocalCluster
from exercises.checking import exercise


@exercise
def check_untag(program: Any) -> None:
    """Check that `to_untag` removes one tag of one file."""
    with _tagged_files(program, {"/a": ["old", "red"], "/b": ["old", "red"]}) as fs:
        fs.call(program.to_untag, "/a", word="red")
        for path, expected in ("/a", ["old"]), ("/b", ["old", "red"]):
            found = sorted(fs.call(program.to_tags, path))
            assert found == expected, (
                "The files /a and /b both had the tags 'old' and 'red'. Then the check removed 'red' from /a.\n"
                f"{path} must keep exactly {expected}, but it has {found}."
            )


@exercise
def check_keep(program: Any) -> None:
    """Check that the tag "keep", and no other, protects a file from `rm`."""
    with _tagged_files(program, {"/a": [], "/b": ["red"], "/c": ["keep", "red"]}) as fs:
        assert _can_remove(fs, "/a"), "Your NameNode refused to remove a file without tags."
        assert _can_remove(fs, "/b"), 'Your NameNode refused to remove a file that has only the tag "red".'
        assert not _can_remove(fs, "/c"), 'Your NameNode removed a file with the tag "keep".'
        fs.mv("/c", "/d")
        assert not _can_remove(fs, "/d"), 'Your NameNode removed a file with the tag "keep" after it was renamed.'


@contextmanager
def _tagged_files(program: Any, tags: dict[str, list[str]]) -> Iterator[Client]:
    """Yield a client of a simulated file system that has these paths with their tags."""
    with LocalCluster(1, program=program, sim=Simulation(trace=False)) as cluster, cluster.client(replication=1) as fs:
        for path, words in tags.items():
            fs.put(b"", path)
            for word in words:
                fs.call(program.to_tag, path, word=word)
        yield fs


def _can_remove(fs: Client, path: str) -> bool:
    """Try to remove a file, and return whether the NameNode allowed it."""
    try:
        fs.rm(path)
    except PermissionError:
        return False
    return True
