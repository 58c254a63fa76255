"""Small functions that jobs import from `mrjob.util`."""

from __future__ import annotations

import logging
import os
import secrets
import shlex
import sys
from collections.abc import Hashable, Iterable, Iterator
from typing import IO, Any


def cmd_line(args: Iterable[Any]) -> str:
    """Join a program and its arguments into one command, with shell quoting where needed."""
    return shlex.join(map(str, args))


def shlex_split(s: str) -> list[str]:
    """Split a command into words, as a shell does."""
    return shlex.split(s)


def expand_path(path: str | None) -> str | None:
    """Replace `~` and environment variables in a path."""
    return path and os.path.expanduser(os.path.expandvars(path))


def file_ext(filename: str) -> str:
    """Return all extensions of a file name, such as ".tar.gz". Leading dots are ignored."""
    _, dot, suffixes = filename.lstrip(".").partition(".")
    return dot + suffixes


def random_identifier() -> str:
    """Return 16 random hexadecimal digits."""
    return secrets.token_hex(8)


def to_lines(chunks: Iterable[bytes]) -> Iterator[bytes]:
    """Split chunks of bytes into lines, which keep their newline. An empty chunk marks the end of a file, and ends its last line."""
    partial_line = bytearray()
    for chunk in chunks:
        *complete_lines, rest = chunk.split(b"\n")
        for line in complete_lines:
            yield bytes(partial_line) + line + b"\n"
            partial_line.clear()
        partial_line += rest
        if partial_line and not chunk:
            yield bytes(partial_line)
            partial_line.clear()
    if partial_line:
        yield bytes(partial_line)


def unique[T: Hashable](items: Iterable[T]) -> Iterator[T]:
    """Yield each item the first time that it occurs."""
    return iter(dict.fromkeys(items))


def log_to_null(name: str | None = None) -> None:
    """Give a logger a handler that discards all messages."""
    logging.getLogger(name).addHandler(logging.NullHandler())


def log_to_stream(
    name: str | None = None, stream: IO[str] | None = None, format: str | None = None, level: int | None = None, debug: bool = False
) -> None:
    """Make a logger write to a stream, by default to standard error. The default `level` is INFO, or DEBUG if `debug` is true."""
    handler = logging.StreamHandler(stream or sys.stderr)
    handler.setFormatter(logging.Formatter(format))
    logger = logging.getLogger(name)
    logger.addHandler(handler)
    if level is None:
        level = logging.DEBUG if debug else logging.INFO
    logger.setLevel(level)
