"""Notices when a disk takes two paths for one file. Those of macOS and Windows ignore case, and the former also Unicode normalization."""

from __future__ import annotations

import os
import unicodedata
from contextlib import suppress


def folded(path: str) -> str:
    """Return a text that is equal for all paths that some disk takes for the same one."""
    caseless = unicodedata.normalize("NFD", unicodedata.normalize("NFD", path).upper().casefold())
    return "/".join(name.rstrip(". ") for name in caseless.replace(os.sep, "/").split("/"))  # Windows drops these at the end of a name.


class WrittenPaths:
    """The local paths that one operation has written. It asks the disk, so "A" and "a" stay two files wherever the disk allows it."""

    def __init__(self) -> None:
        self._by_folded_path: dict[str, list[str]] = {}

    def add(self, path: str) -> None:
        """Remember a path that the operation has written."""
        self._by_folded_path.setdefault(folded(path), []).append(path)

    def alias_of(self, path: str) -> str | None:
        """Return a written path that has another spelling than `path`, but leads to the same file. Return None if there is none."""
        for written in self._by_folded_path.get(folded(path), ()):
            with suppress(OSError):  # If one of the two does not exist, they differ.
                if written != path and os.path.samefile(written, path):
                    return written
        return None
