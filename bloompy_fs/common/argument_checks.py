"""Checks the arguments of the client's methods, before anything is sent to a server.

Each function raises `WrongArgument` with a hint if its value is wrong. Most of them return the value in the form that requests need.
"""

from __future__ import annotations

import io
import math
import os
from collections.abc import Sequence
from functools import lru_cache
from typing import Any

from bloompy.base.human_readable_text import short_repr
from bloompy.errors import UsageError
from bloompy_fs.common.argument_types import are_actions
from bloompy_fs.common.operations import LATEST_S, LENGTH_LIMIT, PERMISSION_LIMIT, REPLICATION_LIMIT, TEXT_LIMIT
from bloompy_fs.common.paths import PinnedPath, normal, path_fault
from bloompy_fs.common.session_names import is_user_name, session_name
from bloompy_fs.errors import error_of


class WrongArgument(UsageError, ValueError):
    """An argument is wrong, so the client sent nothing.

    The hint says which values are possible.
    """

    code = "BLM514"


def path_of(path: str) -> str:
    """Return the path without doubled or trailing slashes.

    Raises:
        WrongArgument: the value is not a str.
        FsError: EINVAL or ENAMETOOLONG, if the text is not a valid path.
    """
    if not isinstance(path, str):
        raise WrongArgument(f"path={short_repr(path)} is not a path", hint='give a str that begins with "/", such as "/books/words.txt"')
    normal_path, fault = _normalize_and_check(path)
    if fault:
        raise error_of(fault, path)
    return normal_path


def source_path_of(path: Any) -> str:
    """Like `path_of`, but a pinned path stays pinned."""
    return path if isinstance(path, PinnedPath) else path_of(path)


@lru_cache(256)
def _normalize_and_check(path: str) -> tuple[str, str]:
    """Return the normalised path, and an errno name such as "EINVAL". The errno name is "" if the path is valid.

    The result is cached, because one request checks the same path several times.
    """
    normal_path = normal(path)
    return normal_path, path_fault(normal_path)


def whole_number(name: str, value: Any, least: int, most: int, otherwise: str = "") -> int:
    """Return `value` as an int. Raise WrongArgument unless it is a whole number from `least` to `most`.

    `name` is the argument's name in the error message. The error's hint gives the bounds, followed by the text `otherwise`.
    """
    if isinstance(value, bool) or not hasattr(value, "__index__") or not least <= value <= most:
        # An upper bound this large would only confuse the reader, so the hint leaves it out.
        bounds = f"of at least {least}" if most >= LENGTH_LIMIT else f"from {least} to {most}"
        raise WrongArgument(f"{name}={short_repr(value)}", hint=f"{name} must be a whole number {bounds}{otherwise}")
    return int(value)


def replication_of(value: int) -> int:
    """Check and return a number of replicas."""
    return whole_number("replication", value, 1, REPLICATION_LIMIT)


def permission_of(value: int) -> int:
    """Check and return permission bits, such as 0o644."""
    return whole_number("permission", value, 0, PERMISSION_LIMIT, ", best in octal as for chmod: 0o644")


def chunk_size_of(value: int) -> int:
    """Check and return a chunk size in bytes."""
    return whole_number("chunk_size", value, 1, LENGTH_LIMIT)


def byte_range_of(offset: int, length: int | None) -> tuple[int, int | None]:
    """Check and return the offset and the length of a read. A length of None means "read to the end of the file"."""
    offset = whole_number("offset", offset, 0, 2**63, "; stat(path).size is the length of a file")
    return offset, None if length is None else whole_number("length", length, 0, 2**63, ", or None to read to the end")


def seconds_of(name: str, value: float) -> float:
    """Check and return a duration in seconds. It must be positive and finite."""
    if isinstance(value, bool) or not isinstance(value, int | float) or not 0 < value < math.inf:
        raise WrongArgument(f"{name}={short_repr(value)}", hint=f"{name} must be a number of seconds, more than 0 and not infinite")
    return float(value)


def timestamp_of(name: str, value: float | None) -> float:
    """Check and return a time in seconds since 1970. None becomes -1, which tells the NameNode to leave the time unchanged."""
    time_s = -1.0 if value is None else float(value)
    if not -math.inf < time_s <= LATEST_S:
        raise WrongArgument(
            f"{name}={short_repr(value)}", hint=f"{name} must be in seconds since 1970, like time.time(), and before the year 10000"
        )
    return time_s


def actions_of(value: str) -> str:
    """Check and return the actions of an access check, such as "r" or "rw". "" only asks whether the path can be reached."""
    if not isinstance(value, str) or not are_actions(value):
        raise WrongArgument(
            f"actions={short_repr(value)}", hint='combine the letters of "rwx": "r" to read, "w" to write, "x" to enter a directory'
        )
    return value


def threshold_of(value: float) -> float:
    """Check and return the balancer's threshold.

    It says how far a disk's usage may differ from the mean, as a fraction of the disk's size. The value -1 stops the balancer.
    """
    if isinstance(value, bool) or not isinstance(value, int | float) or not (0 < value < 1 or value == -1):
        raise WrongArgument(f"threshold={short_repr(value)}", hint="give a fraction of a disk, such as 0.1, or -1 to stop balancing")
    return float(value)


def user_of(user: str | None, groups: Sequence[str]) -> tuple[str, tuple[str, ...]]:
    """Check a user and their groups, and return both. A user of None becomes "", which stands for the superuser."""
    if isinstance(groups, str):
        raise WrongArgument(f"groups={short_repr(groups)}", hint='groups must be a list of names, such as ["staff"]')
    if user == "":
        raise WrongArgument("the user name is empty", hint="check whether a variable is unset; to act as the superuser, leave out the name")
    user_name = user or ""
    group_names = tuple(groups)
    names = group_names if user is None else (user, *group_names)
    for name in names:
        if not isinstance(name, str) or not name or not is_user_name(name):
            raise WrongArgument(f"{short_repr(name)} is not the name of a user or group", hint='use printable text without ":" and ","')
    if group_names and not user_name:
        raise WrongArgument(f"groups={short_repr(groups)} without a user", hint="also give the user who belongs to these groups: user=")
    # The names become part of the session name, whose length is limited. The zeros stand in for the client's random id.
    if len(session_name(32 * "0", user_name, group_names)) > TEXT_LIMIT:
        raise WrongArgument("the names of the user and all groups are too long together", hint="give only the groups that you need here")
    return user_name, group_names


def check_source(source: Any) -> None:
    """Check the source of an upload: a local path, bytes, or a binary file that can be read."""
    if isinstance(source, io.TextIOBase):
        raise WrongArgument(f"{short_repr(source)} returns text, but files contain bytes", hint='open it in binary mode: open(path, "rb")')
    if not isinstance(source, str | os.PathLike | bytes | bytearray | memoryview) and not callable(getattr(source, "read", None)):
        raise WrongArgument(f"{short_repr(source)} cannot be copied", hint="give a local path, bytes, or a file opened in binary mode")
    if source == "":
        raise WrongArgument("the local path is empty", hint='name a file; to create an empty one, use put(b"", path)')


def check_target(target: Any) -> None:
    """Check the target of a download: a local path, or a binary file that can be written."""
    if isinstance(target, io.TextIOBase):
        raise WrongArgument(f"{short_repr(target)} expects text, but files contain bytes", hint='open it in binary mode: open(path, "wb")')
    if not isinstance(target, str | os.PathLike) and not callable(getattr(target, "write", None)):
        raise WrongArgument(f"{short_repr(target)} cannot be written to", hint="give a local path, or a file opened in binary mode")
    if target == "":
        raise WrongArgument("the local path is empty", hint='name a file or a directory, such as "."')


def checked_bytes(data: Any) -> bytes:
    """Convert the result of a source's `read` to bytes. Raise WrongArgument if it is something else, such as text."""
    if isinstance(data, bytes | bytearray | memoryview):
        return bytes(data)
    raise WrongArgument(f"the source returned {type(data).__name__} instead of bytes", hint="open it in binary mode, or encode the text")
