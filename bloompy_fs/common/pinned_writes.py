"""A *pinned write* changes an attribute only if its path still leads to a certain id. So no link can divert `chown -R`.

The id travels as the first name of the path. A NameNode that knows no pinned writes therefore answers ENOENT, and changes nothing.
"""

import re

UNPINNED = -2
"""Stands in for the id in any other request."""
_PINNED = re.compile(r"/\.bloompy-pinned-([0-9]{1,20})(/.+)", re.DOTALL)


def with_pin(path: str, fid: int) -> str:
    """Return the path to send in a pinned write."""
    return f"/.bloompy-pinned-{fid}{path}"


def split_pin(op: str, path: str, is_adopted: bool = True) -> tuple[str, int]:
    """Return the path that a request means, and the id to which it must lead. Until all replicas know pins, no request has one."""
    match = _PINNED.fullmatch(path) if is_adopted and op in ("chmod", "chown", "utime", "setrep") else None
    return (match[2], int(match[1])) if match else (path, UNPINNED)
