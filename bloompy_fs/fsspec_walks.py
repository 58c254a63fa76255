"""Makes fsspec's walks fail at a directory that can't be listed. fsspec would skip it silently, even in `get` or `copy`."""

from __future__ import annotations

from collections.abc import Iterator
from fnmatch import fnmatchcase
from typing import Any

from fsspec.implementations.local import LocalFileSystem
from fsspec.spec import AbstractFileSystem

from bloompy.base.file_errors import is_missing, is_regular_file


class StrictWalks(AbstractFileSystem):  # type: ignore[misc]  # fsspec has no annotations
    """A base class whose `walk` and `glob` raise errors. All other operations of fsspec on trees use these two."""

    def walk(self, path: str, maxdepth: int | None = None, topdown: bool = True, on_error: Any = None, **options: Any) -> Iterator[Any]:
        """Yield each directory with its subdirectories and files, with the arguments of fsspec's `walk`.

        A directory that can't be listed is an error, unless `on_error` is "omit" or a function. A missing directory is left out.
        """
        # fsspec passes the options on to the walks of subdirectories, but not `on_error`.
        handler = options.setdefault("inherited_on_error", on_error)
        pattern = options.get("walked_pattern")

        def failed(error: OSError) -> None:
            if pattern is not None and not _can_match_below(pattern, self._strip_protocol(path)):
                return
            if callable(handler):
                handler(error)
            elif on_error == "raise" or not (handler == "omit" or is_missing(error)):
                raise error

        yield from super().walk(path, maxdepth, topdown, on_error=failed, **options)

    def glob(self, path: str, maxdepth: int | None = None, **options: Any) -> Any:
        """Return the paths that a pattern matches, with the arguments of fsspec's `glob`.

        A directory that can't be listed is an error if the pattern could match something in it.
        """
        return super().glob(path, maxdepth, **options, walked_pattern=self._strip_protocol(path))


class _StrictLocalFiles(StrictWalks, LocalFileSystem):  # type: ignore[misc]  # fsspec has no annotations
    pass


def local_files(paths: Any, recursive: bool, maxdepth: int | None) -> set[str]:
    """Return the regular files that fsspec's `put` should upload for these arguments. Raise OSError if it would miss some."""
    return set(filter(is_regular_file, _StrictLocalFiles().expand_path(paths, recursive=recursive, maxdepth=maxdepth)))


def _can_match_below(pattern: str, directory: str) -> bool:
    """Return whether a pattern can match a path below a directory. fsspec walks all directories down to the depth of the pattern."""
    parts = pattern.rstrip("/").split("/")
    names = directory.rstrip("/").split("/")
    for part, name in zip(parts, names, strict=False):
        if "**" in part:
            return True
        if not fnmatchcase(name, part):
            return False
    return len(parts) > len(names)
