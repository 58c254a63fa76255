"""Small functions that jobs import from `mrjob.util`."""

from __future__ import annotations

import logging
import os
import secrets
import shlex
import sys
from collections.abc import Hashable, Iterable, Iterator
from typing import IO, Any, TypeVar

T = TypeVar("T", bound=Hashable)


def cmd_line(args: Iterable[Any]) -> str:
    """Join a program and its arguments to a command, with quotes where they are needed."""
    return shlex.join(map(str, args))


def shlex_split(s: str) -> list[str]:
    """Split a command into words, as a shell does."""
    return shlex.split(s)


def expand_path(path: str | None) -> str | None:
    """Replace `~` and environment variables in a path."""
    return path and os.path.expanduser(os.path.expandvars(path))


def file_ext(filename: str) -> str:
    """Return all suffixes of a name, such as ".tar.gz". Dots at its beginning do not count."""
    _, dot, suffixes = filename.lstrip(".").partition(".")
    return dot + suffixes


def random_identifier() -> str:
    """Return 16 random hexadecimal digits."""
    return secrets.token_hex(8)


def to_lines(chunks: Iterable[bytes]) -> Iterator[bytes]:
    """Yield the lines in pieces of bytes, with their LF. An empty piece ends a file, and so its last line."""
    begun = bytearray()
    for chunk in chunks:
        *ended, rest = chunk.split(b"\n")
        for line in ended:
            yield bytes(begun) + line + b"\n"
            begun.clear()
        begun += rest
        if begun and not chunk:
            yield bytes(begun)
            begun.clear()
    if begun:
        yield bytes(begun)


def unique(items: Iterable[T]) -> Iterator[T]:
    """Yield each item the first time that it occurs."""
    return iter(dict.fromkeys(items))


def log_to_null(name: str | None = None) -> None:
    """Give a logger a handler that shows nothing."""
    logging.getLogger(name).addHandler(logging.NullHandler())


def log_to_stream(
    name: str | None = None, stream: IO[str] | None = None, format: str | None = None, level: int | None = None, debug: bool = False
) -> None:
    """Let a logger write to a stream, by default to standard error. Without a `level`, it shows INFO, or DEBUG if you ask for it."""
    handler = logging.StreamHandler(stream or sys.stderr)
    handler.setFormatter(logging.Formatter(format))
    logger = logging.getLogger(name)
    logger.addHandler(handler)
    logger.setLevel(level if level is not None else logging.DEBUG if debug else logging.INFO)
