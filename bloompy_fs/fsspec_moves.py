"""Moves many paths for fsspec's `mv`, which accepts lists, patterns and a depth limit.

fsspec itself would copy the sources, and then remove whatever the same arguments match at that later time. That loses files below the
depth limit, and files that another client has added in between. So this module renames each file, and removes only empty directories.
"""

from __future__ import annotations

import errno
from collections.abc import Callable, Collection, Iterable, Sequence
from contextlib import suppress
from typing import NamedTuple

from bloompy_fs.blocking import Client
from bloompy_fs.common.paths import ancestors, join, name_of, parent_of
from bloompy_fs.errors import FsError, FsExists, FsNotADirectory, FsNotFound
from bloompy_fs.files import Status

_CANNOT_RENAME = (errno.EXDEV, errno.EFBIG)
"""With these errors, a NameNode refuses to move a file to another partition, although a copy would work."""


class Move(NamedTuple):
    """A path, and the exact path that it should get."""

    source: str
    target: str


class BulkMove:
    """One call of `mv` with many paths. Call `move_all`, and then `remove_emptied` if the call is recursive.

    Args:
        moves: the paths to move, in order.
        named: the sources that the caller has spelled out. Any other source is skipped if another client moves or removes it first.
        check_target: called with each target before it is created. It may raise an error.
    """

    def __init__(self, client: Client, moves: Iterable[Move], named: Collection[str], check_target: Callable[[str], object]) -> None:
        self._client = client
        self._moves = list(dict.fromkeys(moves))
        self._named = named
        self._check_target = check_target
        self._made_parents = {"/"}
        self._targets = {move.target for move in self._moves}
        self._above_sources = {ancestor for move in self._moves for ancestor in ancestors(move.source)}

    def move_all(self, takes_contents: bool) -> None:
        """Move the files, and create the directories. A missing source or a clash of targets raises an error before anything moves.

        Args:
            takes_contents: a directory whose contents are not among the sources moves as a whole. Otherwise they stay behind.
        """
        statuses = {move.source: status for move in self._moves if (status := self._status_of(move.source)) is not None}
        moves = [move for move in self._moves if move.source in statuses and move.source != move.target]
        _check_no_file_is_overwritten([move for move in self._moves if move.source in statuses and not statuses[move.source].is_dir])
        last_moves = {move.source: move for move in moves}
        for move in moves:
            status = statuses[move.source]
            self._check_target(move.target)
            try:
                if status.is_dir and not (takes_contents and status.children and move.source not in self._above_sources):
                    self._client.mkdir(move.target, parents=True)
                elif move != last_moves[move.source]:  # The caller has given this source several targets.
                    self._copy(move)
                else:
                    self._rename(move, status)
            except FsNotFound, FsNotADirectory:
                if move.source in self._named or self._client.exists(move.source):
                    raise
        for source in sorted(last_moves, reverse=True):  # In this order, children precede their parent.
            if statuses[source].is_dir:
                self._remove_if_empty(source)

    def remove_emptied(self, directories: Collection[str]) -> None:
        """Remove source directories that were not among the moves, as with a depth limit, where fsspec lists only files.

        A directory that was empty from the start is first created at the target. It stays if the moves do not show where it belongs.
        """
        counterparts = _counterparts(self._moves)
        for directory in sorted(directories):
            if parent_of(directory) in counterparts:
                counterparts.setdefault(directory, join(counterparts[parent_of(directory)], name_of(directory)))
        for directory in sorted(directories, reverse=True):
            if directory not in self._above_sources:
                counterpart = counterparts.get(directory, directory)
                status = self._status_or_none(directory)
                if counterpart == directory or status is None or status.children:
                    continue
                self._check_target(counterpart)
                self._client.mkdir(counterpart, parents=True)
            self._remove_if_empty(directory)

    def _status_of(self, source: str) -> Status | None:
        """Return the status of a source, or None if it is gone and may be skipped."""
        return self._client.stat(source) if source in self._named else self._status_or_none(source)

    def _status_or_none(self, path: str) -> Status | None:
        with suppress(FsNotFound, FsNotADirectory):
            return self._client.stat(path)
        return None

    def _make_parent(self, target: str) -> None:
        """Create the directory of a target, unless this move has already done so."""
        if (parent := parent_of(target)) not in self._made_parents:
            self._client.mkdir(parent, parents=True)
            self._made_parents.add(parent)

    def _copy(self, move: Move) -> None:
        """Copy a source. The copy appears at once, even in a transaction of fsspec, because the source is about to go."""
        self._make_parent(move.target)
        self._client.copy(move.source, move.target, replace=True)

    def _rename(self, move: Move, status: Status) -> None:
        """Rename a source that had this status. If it is a file that cannot be renamed, copy and remove it."""
        self._make_parent(move.target)
        try:
            self._client.mv(move.source, move.target, into=False, replace=True)
        except FsError as error:
            if error.errno not in _CANNOT_RENAME or status.is_dir:
                raise
            self._copy(move)
            self._client._remove_copied(status)

    def _remove_if_empty(self, directory: str) -> None:
        """Remove a directory that has nothing left in it, unless it is the root or a target."""
        if directory == "/" or directory in self._targets:
            return
        try:
            self._client._rmdir(directory)
        except FsError as error:
            if error.errno not in (errno.ENOTEMPTY, errno.ENOENT, errno.ENOTDIR):
                raise


def _check_no_file_is_overwritten(moves: Sequence[Move]) -> None:
    """Raise FsExists if one of these files would replace another one of them."""
    last_moves = {move.source: move for move in moves}
    occupied = set(last_moves)
    for move in moves:
        if move.source != move.target:
            if move.target in occupied:
                raise FsExists(errno.EEXIST, f"{move.source} would replace another source of this move, so nothing was moved", move.target)
            if move == last_moves[move.source]:
                occupied.remove(move.source)
            occupied.add(move.target)


def _counterparts(moves: Iterable[Move]) -> dict[str, str]:
    """Return the target directory for each source directory whose entries keep their names."""
    counterparts = {}
    for source, target in moves:
        while "/" not in (source, target) and name_of(source) == name_of(target):
            source = parent_of(source)
            target = parent_of(target)
            counterparts[source] = target
    return counterparts
