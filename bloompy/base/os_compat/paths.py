"""How each system writes paths, and the arguments of commands that we print."""

from __future__ import annotations

import os
import re

from bloompy.base.os_compat import IS_WINDOWS

_PLAIN_ARGUMENT = r"[\w+=:./\\-]+" if IS_WINDOWS else r"[\w@%+=:,./-]+"
_FORBIDDEN_WINDOWS_NAME = r'(?is).*[<>:"\\|?*\x00-\x1f].*|.*[. ]|(CON|CONIN\$|CONOUT\$|PRN|AUX|NUL|(COM|LPT)[1-9¹²³]) *(\..*)?'
"""The rules are from Microsoft's page "Naming Files, Paths, and Namespaces"."""


def with_slashes(path: str | os.PathLike[str]) -> str:
    """Return a local path with "/" between its parts, which all systems accept. A URL stays as it is."""
    path = os.fspath(path)
    return path.replace("\\", "/") if IS_WINDOWS and "://" not in path else path


def absolute_path(path: str) -> str:
    """Return `os.path.abspath` with slashes."""
    return with_slashes(os.path.abspath(path))


def real_path(path: str) -> str:
    """Return `os.path.realpath` with slashes."""
    return with_slashes(os.path.realpath(path))


def strict_real_path(path: str) -> str:
    """Like `real_path` for a path that exists, but raise OSError instead of leaving a link unresolved."""
    return with_slashes(os.path.realpath(path, strict=not IS_WINDOWS))  # Windows can't resolve the paths on some kinds of drives.


def relative_path(path: str | os.PathLike[str], start: str | os.PathLike[str] | None = None) -> str:
    """Return `os.path.relpath` with slashes. A path on another drive of Windows stays absolute."""
    try:
        return with_slashes(os.path.relpath(path, start))
    except ValueError:
        return with_slashes(path)


def is_forbidden_name(name: str) -> bool:
    """Return whether no local file can have this name. Windows would take it for a device, a drive, a path or another name."""
    return IS_WINDOWS and re.fullmatch(_FORBIDDEN_WINDOWS_NAME, name) is not None


def shell_quoted(argument: str) -> str:
    """Return an argument for a command that the user can paste. It gets quotes only if the shell needs them."""
    return argument if re.fullmatch(_PLAIN_ARGUMENT, argument, re.ASCII) else in_shell_quotes(argument)


def in_shell_quotes(argument: str) -> str:
    """Put an argument in quotes. On Windows these are double quotes, because cmd knows no others."""
    if not IS_WINDOWS:
        return "'" + argument.replace("'", "'\"'\"'") + "'"
    # Backslashes before a quote, also before the closing one, would escape it.
    escaped = re.sub(r'(\\+)(?="|\Z)', r"\1\1", argument).replace('"', '""')
    return f'"{escaped}"'
