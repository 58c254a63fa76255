"""Notices whether a run in a worker acts on the world outside its objects: on files, connections, processes, threads or interpreters.

A run may do anything inside the temporary files and folders that it creates with `tempfile`, if it removes them again.
Nobody else knows their names, so nobody can tell which process has made the run. Each simulated cluster has such a folder.
"""

from __future__ import annotations

import os
import shutil
import sys
import tempfile
from collections.abc import Callable
from contextlib import suppress
from importlib import import_module
from typing import Any, NamedTuple

_WRITE_FLAGS = os.O_WRONLY | os.O_RDWR | os.O_CREAT | os.O_TRUNC | os.O_APPEND


class _PathArgument(NamedTuple):
    """The positions of a path and of its `dir_fd` among the arguments of an audit event, and whether the call follows a link there."""

    path: int
    dir_fd: int | None
    follows_link: bool


_FILE_EVENTS = {
    "os.chmod": [_PathArgument(0, 2, follows_link=True)],
    "os.chown": [_PathArgument(0, 3, follows_link=True)],
    "os.link": [_PathArgument(0, 2, follows_link=True), _PathArgument(1, 3, follows_link=False)],
    "os.mkdir": [_PathArgument(0, 2, follows_link=False)],
    "os.remove": [_PathArgument(0, 1, follows_link=False)],
    "os.rename": [_PathArgument(0, 2, follows_link=False), _PathArgument(1, 3, follows_link=False)],
    "os.rmdir": [_PathArgument(0, 1, follows_link=False)],
    "os.symlink": [_PathArgument(1, 2, follows_link=False)],
    "os.truncate": [_PathArgument(0, None, follows_link=True)],
    "os.utime": [_PathArgument(0, 3, follows_link=True)],
}
"""The audit events that Python raises just before a program changes files, with the paths that they change."""

_OTHER_EVENTS = frozenset({
    "os.exec", "os.fork", "os.forkpty", "os.kill", "os.killpg", "os.posix_spawn", "os.putenv", "os.system", "os.unsetenv",
    "subprocess.Popen", "socket.bind", "socket.connect", "socket.sendmsg", "socket.sendto", "sqlite3.connect",
    "builtins.input", "builtins.breakpoint", "pdb.Pdb", "_thread.start_new_thread", "_thread.start_joinable_thread",
})  # fmt: skip
"""The audit events that always announce a side effect."""

_TEMPFILE_EVENTS = frozenset({"tempfile.mkdtemp", "tempfile.mkstemp"})
_WATCHED_EVENTS = frozenset({"open", *_FILE_EVENTS, *_OTHER_EVENTS, *_TEMPFILE_EVENTS})


class TemporaryPaths:
    """The temporary files and folders of a worker's current run. The parent creates this object before the fork.

    A worker may be killed in the middle of a run. So it also lists the paths in a file, from which the parent can remove them.

    Attributes:
        descriptor: that file, which has no name.
        paths: the paths, without symbolic links. Only the worker has them here.
    """

    def __init__(self) -> None:
        self.descriptor, path = tempfile.mkstemp(prefix="bloompy-worker-")
        os.remove(path)
        self.paths: list[str] = []

    def add(self, path: str) -> None:
        """Note a path that `tempfile` is about to create. If it exists, it is somebody else's, and `tempfile` will try another."""
        if not os.path.lexists(path):
            self.paths.append(path)
            os.write(self.descriptor, os.fsencode(path) + b"\0")

    def contain(self, path: str) -> bool:
        """Return whether a path is one of these, or lies below one."""
        return any(path == own or path.startswith(own + os.sep) for own in self.paths)

    def forget(self) -> None:
        """Begin a new list. Both processes share the position in the file, which marks the end of the list."""
        self.paths.clear()
        os.lseek(self.descriptor, 0, os.SEEK_SET)

    def remove(self) -> None:
        """Remove the files and folders, and close the list. The run must not go on."""
        size = os.lseek(self.descriptor, 0, os.SEEK_CUR)
        *paths, _ = os.pread(self.descriptor, size, 0).split(b"\0")
        os.close(self.descriptor)
        for path in paths:
            shutil.rmtree(path, ignore_errors=True)
            with suppress(OSError):
                os.remove(path)


class OutsideEffects:
    """Watches the rest of this process's life.

    Args:
        temporary: gets the temporary files and folders of each run.
        on_effect: gets a description just before a side effect happens. With None, all side effects are allowed.
    """

    def __init__(self, temporary: TemporaryPaths, on_effect: Callable[[str], object] | None) -> None:
        self._temporary = temporary
        self._on_effect = on_effect
        self._working_directory = os.stat(os.curdir)

        # Python calls this even for each `id()`, and a plain function is faster than a method.
        def on_audit_event(event: str, arguments: tuple[Any, ...]) -> None:
            if event in _WATCHED_EVENTS:
                self._watch(event, arguments)

        sys.addaudithook(on_audit_event)
        if on_effect is not None:
            _report_new_interpreters(on_effect)

    def end_run(self) -> None:
        """Report the changes that a run may make, but has not undone."""
        if self._on_effect is not None:
            # A simulated task has a working directory of its own.
            if not os.path.samestat(os.stat(os.curdir), self._working_directory):
                self._on_effect("a run calls os.chdir")
            for path in filter(os.path.lexists, self._temporary.paths):
                self._on_effect(f"a run does not remove {path}")
        self._temporary.forget()

    def _watch(self, event: str, arguments: tuple[Any, ...]) -> None:
        if event in _TEMPFILE_EVENTS:
            self._temporary.add(_real_path(arguments[0], follows_link=False))
        elif self._on_effect is not None and (effect := self._effect_of(event, arguments)):
            self._on_effect(effect)

    def _effect_of(self, event: str, arguments: tuple[Any, ...]) -> str:
        """Describe the side effect that an audit event announces. Return an empty text if it has none."""
        if event in _OTHER_EVENTS:
            return f"a run calls {event}"
        if event == "open":
            path, _, flags = arguments
            # Opening a directory for writing either fails, or creates a temporary file without a name.
            is_harmless = not flags & _WRITE_FLAGS or os.path.isdir(path) or self._temporary.contain(_real_path(path))
            return "" if is_harmless else f"a run writes the file {path}"
        for position in _FILE_EVENTS[event]:
            dir_fd = None if position.dir_fd is None else arguments[position.dir_fd]
            path = _real_path(arguments[position.path], dir_fd, follows_link=position.follows_link)
            if not self._temporary.contain(path) and not (event == "os.mkdir" and os.path.lexists(path)):
                return f"a run calls {event} for {path}"
        return ""


def _report_new_interpreters(on_effect: Callable[[str], object]) -> None:
    """Treat the start of an interpreter as a side effect. An audit hook sees neither that start, nor what the interpreter does."""
    interpreters: Any = import_module("_interpreters")
    create = interpreters.create

    def reporting_create(*arguments: Any, **options: Any) -> Any:
        on_effect("a run starts an interpreter")
        return create(*arguments, **options)

    interpreters.create = reporting_create


def _real_path(path: Any, dir_fd: int | None = None, *, follows_link: bool = True) -> str:
    """Return the path without symbolic links that a call of `os` means. Only Linux tells the path of a descriptor."""
    if isinstance(path, int):
        return os.path.realpath(f"/proc/self/fd/{path}")
    text = os.fsdecode(path)
    if dir_fd is not None and dir_fd >= 0:
        text = os.path.join(f"/proc/self/fd/{dir_fd}", text)
    directory, name = os.path.split(text)
    if follows_link or name in ("", os.curdir, os.pardir):
        return os.path.realpath(text)
    return os.path.join(os.path.realpath(directory), name)
