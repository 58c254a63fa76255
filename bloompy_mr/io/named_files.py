"""Opens local files whose read and write errors name the file. Python's own file objects only report "Input/output error"."""

from __future__ import annotations

import io
from collections.abc import Callable
from typing import Any, BinaryIO

from bloompy.base.os_compat import name_file_in


def _naming_file(method: Callable[..., Any]) -> Any:
    def call(file: io.FileIO, *arguments: Any) -> Any:
        try:
            return method(file, *arguments)
        except OSError as error:
            name_file_in(error, str(file.name))
            raise

    return call


class _NamedFile(io.FileIO):
    """The methods below are those through which a buffered file reaches the disk."""

    readinto = _naming_file(io.FileIO.readinto)
    readall = _naming_file(io.FileIO.readall)
    write = _naming_file(io.FileIO.write)
    close = _naming_file(io.FileIO.close)


def open_to_read(path: str) -> BinaryIO:
    """Open a file as `open(path, "rb")` does."""
    return io.BufferedReader(_NamedFile(path))


def open_to_write(path: str) -> BinaryIO:
    """Open a file as `open(path, "wb")` does."""
    return io.BufferedWriter(_NamedFile(path, "w"))
