"""Works out from a journal of file calls what a power failure would have left on the disk.

The model keeps only what POSIX promises, and knows nothing about bloompy's files:

- A file's data and size survive once the file has been synced, and a change to a name once its directory has been synced.
- If the sync of a file fails, the data that it should have written is lost, even if a later sync succeeds. Linux marks those pages as
  clean, so reads still see them until the power fails.
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterable
from pathlib import Path

from tests.disk_faults.injection import FAULTS, Call

type Tree = dict[str, Tree | bytes]
"""The contents of a directory, by name."""


class _File:
    def __init__(self, data: bytes = b"") -> None:
        self.visible = bytearray(data)
        self.durable = bytearray(data)
        self.unsynced: list[tuple[int, int]] = []  # the ranges that were written since the last sync
        self.least_size = len(data)  # since the last sync

    def write(self, offset: int, data: bytes) -> None:
        self.resize(max(offset, len(self.visible)))
        self.visible[offset : offset + len(data)] = data
        self.unsynced.append((offset, offset + len(data)))

    def resize(self, size: int) -> None:
        _resize(self.visible, size)
        self.least_size = min(self.least_size, size)

    def sync(self) -> None:
        _resize(self.durable, self.least_size)
        _resize(self.durable, len(self.visible))
        for start, end in self.unsynced:
            self.durable[start:end] = self.visible[start:end]
        self.unsynced = []
        self.least_size = len(self.visible)


class _Directory:
    def __init__(self) -> None:
        self.visible: dict[str, _File | _Directory] = {}
        self.durable: dict[str, _File | _Directory] = {}

    def sync(self) -> None:
        self.durable = dict(self.visible)


def _resize(data: bytearray, size: int) -> None:
    data[size:] = bytes(max(0, size - len(data)))


class DiskModel:
    """A directory's contents, which count as durable now, and their inodes. Create it before the journal's first call."""

    def __init__(self, directory: Path) -> None:
        self._tree = read_tree(directory)
        self._inodes = {path.relative_to(directory): path.lstat().st_ino for path in (directory, *directory.rglob("*"))}

    def after(self, calls: Iterable[Call], *, power_cut: bool) -> Tree:
        """Return the directory's contents after these calls, and perhaps after a power failure."""
        by_inode: dict[int, _File | _Directory] = {}
        root = self._initial(self._tree, Path(), by_inode)
        for call in calls:
            _apply(call, by_inode)
        return _contents(root, "durable" if power_cut else "visible")

    def _initial(self, contents: Tree | bytes, path: Path, by_inode: dict[int, _File | _Directory]) -> _File | _Directory:
        node = _File(contents) if isinstance(contents, bytes) else _Directory()
        if isinstance(node, _Directory):
            node.visible = {name: self._initial(child, path / name, by_inode) for name, child in contents.items()}
            node.sync()
        return by_inode.setdefault(self._inodes[path], node)  # Hard links share their node.


def _apply(call: Call, by_inode: dict[int, _File | _Directory]) -> None:
    node = by_inode.get(call.inode)
    if call.error:
        if call.kind == "sync" and call.error != FAULTS["kill"].error:  # A killed process never began its call.
            node.unsynced = []
        return
    names = by_inode[call.parent].visible if call.parent in by_inode else {}
    name = os.path.basename(call.path)
    match call.kind:
        case "create" | "mkdir":
            # Two processes may both have seen that the file was missing.
            by_inode[call.inode] = names.setdefault(name, _File() if call.kind == "create" else _Directory())
        case "create-unnamed":
            by_inode[call.inode] = _File()
        case "open-to-write" | "truncate" if isinstance(node, _File):
            node.resize(call.offset)
        case "allocate":
            node.resize(max(call.offset, len(node.visible)))
        case "write":
            node.write(call.offset, call.data)
        case "sync" | "sync-directory":
            node.sync()
        case "unlink":
            names.pop(name, None)  # The model has no symbolic links or pipes.
        case "link" | "rename" if name in names:
            node = names.pop(name) if call.kind == "rename" else names[name]
            if call.target_parent in by_inode:
                by_inode[call.target_parent].visible[os.path.basename(call.target)] = node


def _contents(node: _File | _Directory, state: str) -> Tree | bytes:
    if isinstance(node, _File):
        return bytes(getattr(node, state))
    return {name: _contents(child, state) for name, child in getattr(node, state).items()}


def read_tree(directory: Path) -> Tree:
    """Return the regular files and the directories below a real directory."""
    paths = (path for path in directory.iterdir() if not path.is_symlink() and (path.is_dir() or path.is_file()))
    return {path.name: read_tree(path) if path.is_dir() else path.read_bytes() for path in paths}


def write_tree(directory: Path, tree: Tree) -> None:
    """Replace a real directory, or create it. Only its owner may read the new files."""
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir(0o700)
    for name, contents in tree.items():
        if isinstance(contents, bytes):
            (directory / name).touch(0o600)
            (directory / name).write_bytes(contents)
        else:
            write_tree(directory / name, contents)


def differences(first: Tree, second: Tree, prefix: str = "") -> list[str]:
    """Return the paths at which two trees differ."""
    paths = []
    for name in sorted(first.keys() | second.keys()):
        if isinstance(first.get(name), dict) and isinstance(second.get(name), dict):
            paths += differences(first[name], second[name], f"{prefix}{name}/")
        elif first.get(name) != second.get(name):
            paths.append(prefix + name)
    return paths
