"""Resolve the path arguments of commands, such as `/books`, `books`, `fs://HOST:PORT/books` and `'/books/*.txt'`."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import TYPE_CHECKING, Any

import click

if TYPE_CHECKING:  # the client is slow to import, and --help does not need it
    from bloompy_fs.blocking import Client
    from bloompy_fs.files import Status

_URL = re.compile(r"([A-Za-z][A-Za-z0-9+.-]*)://([^/]*)(.*)", re.DOTALL)
"""Matches a URL. The groups are its scheme, its address and its path."""
_OUR_SCHEMES = ("fs", "bloompy")
_HOME_KEY = "bloompy_fs.relative"
"""The key in click's `Context.meta` for the home directory. It is set only after a relative path was resolved."""
_CLIENT_KEY = "bloompy_fs.client"
"""The key in click's `Context.meta` for the client of the command."""


def remember(client: Client) -> None:
    """Store the command's client in the click context, where `home` and `hint_of_home` find it."""
    click.get_current_context().meta[_CLIENT_KEY] = client


def address_in(values: Iterable[Any]) -> str | None:
    """Return the NameNode address in the fs:// URLs among a command's arguments, or None.

    Raise UsageError if the URLs have different addresses.
    """
    texts = [text for value in values for text in (value if isinstance(value, tuple) else (value,)) if isinstance(text, str)]
    addresses = {match[2] for text in texts if (match := _URL.fullmatch(text)) and match[1] in _OUR_SCHEMES}
    if len(addresses) > 1:
        raise click.UsageError(f"{' and '.join(sorted(addresses))} are two file systems; `bloompy fs distcp` copies between them")
    return addresses.pop() if addresses else None


def home() -> str:
    """Return the user's home directory, /user/NAME. The name comes from --user, or else the certificate, or else the local login."""
    from getpass import getuser

    context = click.get_current_context()
    certified = context.meta[_CLIENT_KEY].certified_user if _CLIENT_KEY in context.meta else None
    user = context.params.get("user") or certified or getuser()
    return f"/user/{user.partition(':')[0]}"


def resolve_path(text: str) -> str:
    """Return the absolute path for a path argument. Raise UsageError for an empty argument, or a URL with an unsupported scheme."""
    if match := _URL.fullmatch(text):
        if match[1] not in _OUR_SCHEMES:
            raise click.UsageError(f"{text}: write fs://HOST:PORT/path with the address of a NameNode, or only the path")
        return match[3] or "/"
    if not text:
        raise click.UsageError('a path is empty; write "/" for the root, or "." for your home directory')
    if text.startswith("/"):
        return text
    names = [name for name in text.split("/") if name not in ("", ".")]
    click.get_current_context().meta[_HOME_KEY] = home()
    return "/".join((home(), *names))


def is_relative(error: OSError, context: click.Context) -> bool:
    """Return whether a relative path may be the cause of an error.

    Two things must hold: the command was given a relative path, and the error reports a missing path in the home directory.
    """
    home_path = str(context.meta.get(_HOME_KEY, ""))
    return bool(home_path) and isinstance(error, FileNotFoundError) and str(error.filename).startswith(home_path)


def hint_of_home(context: click.Context) -> str:
    """Return a hint that says where relative paths begin, and how to create the home directory if it is missing."""
    home_path = context.meta[_HOME_KEY]
    exists = True
    with suppress(OSError):
        exists = context.meta[_CLIENT_KEY].exists(home_path)
    hint = f'a path without a leading "/" is relative to {home_path}'
    return hint if exists else f"{hint}; create it: bloompy fs mkdir -p {home_path}"


def matches_of(client: Client, path: str) -> list[Status]:
    """Return the matches of an absolute path if it is a glob pattern, and not literally the name of a file. Otherwise return []."""
    from bloompy_fs.common.globs import is_pattern

    return client.glob(path) if is_pattern(path) and not client.exists(path) else []


def expand_paths(client: Client, texts: Iterable[str], *, skip_links: bool = False) -> Iterator[str]:
    """Yield the absolute paths for path arguments, with glob patterns expanded.

    As in a shell, a pattern without matches is yielded unchanged. If a file's name is literally the pattern, only that file is yielded.
    With `skip_links`, the links that a wildcard matches are left out.
    """
    from bloompy_fs.common.paths import PinnedPath

    for path in list(map(resolve_path, texts)):
        matches = matches_of(client, path)
        if matches and skip_links:
            pinned: list[str] = [PinnedPath(status.path, status.fid) for status in client._without_links(matches)]
            yield from pinned or [path]
        else:
            yield from [status.path for status in matches] or [path]
