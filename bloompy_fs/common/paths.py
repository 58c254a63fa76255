"""Pure functions on the paths of the file system. Most of them expect a path that `path_fault` accepts."""

from __future__ import annotations

import re
from collections.abc import Mapping
from itertools import pairwise

NAME_LIMIT_BYTES = 255
PATH_LIMIT_BYTES = 4_096

ROOT = 0
"""The id of the directory "/"."""
ROOT_PARENT = -1
"""Stands in for the parent of "/", which has none."""
TRASH = -2
"""The id of an internal directory that has no path. Removed directories wait there until their contents are deleted."""
LINKS_PROBE = "/.bloompy-redirects-paths"
"""A NameNode whose class fills `redirect` answers a `stat` of this path with the status of "/". That tells clients to look for links."""

_INVALID_NAME = re.compile(r"/\.{0,2}(?:/|\Z)|\0")
"""Matches an invalid part of a path: a name that is empty, "." or "..", or a NUL character."""
_BEFORE_ASCII = {byte: f"\0{chr(byte)}" for byte in range(128, 256)}
"""A translation table that puts NUL before each non-ASCII byte.

No name contains NUL, so these bytes then sort before all ASCII characters.
"""


class PinnedPath(str):
    """A path from a listing, with the id that it had there. The client's `stat`, `ls` and reads fail if a link has taken its place."""

    fid: int

    def __new__(cls, path: str, fid: int = ROOT) -> PinnedPath:
        pinned = super().__new__(cls, path)
        pinned.fid = fid
        return pinned


def path_fault(path: str) -> str:
    """Return "" if a text is a valid, normalized path, or else "EINVAL" or "ENAMETOOLONG".

    A path begins with "/", and does not end with a slash unless it is "/". No name in it is empty, "." or "..". A name may contain any
    character except "/" and NUL.
    """
    if path == "/":
        return ""
    if not path.startswith("/") or _INVALID_NAME.search(path):
        return "EINVAL"
    # This is the common case: a short ASCII path cannot exceed either limit, so it need not be encoded.
    if len(path) <= NAME_LIMIT_BYTES and path.isascii():
        return ""
    try:
        too_long = len(path.encode()) > PATH_LIMIT_BYTES or any(len(name.encode()) > NAME_LIMIT_BYTES for name in path.split("/"))
    except UnicodeEncodeError:
        return "EINVAL"
    return "ENAMETOOLONG" if too_long else ""


def parent_of(path: str) -> str:
    """Return the directory that contains a path. The parent of "/" is "/"."""
    return path.rpartition("/")[0] or "/"


def name_of(path: str) -> str:
    """Return the last component of a path; "" for "/"."""
    return path.rpartition("/")[2]


def join(directory: str, name: str) -> str:
    """Return the path of a name in a directory."""
    return f"/{name}" if directory == "/" else f"{directory}/{name}"


def ancestors(path: str) -> tuple[str, ...]:
    """Return the directories above a path, from "/" down: "/a/b" gives ("/", "/a"), and "/" gives ()."""
    if path == "/":
        return ()
    directories = ["/"]
    slash = path.find("/", 1)
    while slash > 0:
        directories.append(path[:slash])
        slash = path.find("/", slash + 1)
    return tuple(directories)


def steps(path: str) -> list[tuple[str, str, str]]:
    """Return the steps from "/" down to a path, each as (path, parent, name).

    "/a/b" gives [("/a", "/", "a"), ("/a/b", "/a", "b")], and "/" gives [].
    """
    places = *ancestors(path), path
    return [(place, parent, name_of(place)) for parent, place in pairwise(places)]


def lineage(path: str) -> tuple[str, ...]:
    """Return the directories above a path, from "/" down, followed by the path itself."""
    return *ancestors(path), path


def above(path: str) -> tuple[str, ...]:
    """Return the directories above a path, from "/" down. Unlike `ancestors`, return ("/",) for "/", so the result is never empty."""
    return ancestors(path) or ("/",)


def is_under(path: str, directory: str) -> bool:
    """Return whether a path lies strictly below a directory."""
    return path != directory and (directory == "/" or path.startswith(directory + "/"))


def signed_key(name: str) -> str:
    """Return a key that sorts names as HDFS does. HDFS compares the UTF-8 bytes as signed numbers, so "é" comes before "a"."""
    return name if name.isascii() else name.encode(errors="surrogatepass").decode("latin-1").translate(_BEFORE_ASCII)


def normal(path: str) -> str:
    """Return a path without doubled and trailing slashes. A relative path stays relative."""
    names = [name for name in path.split("/") if name]
    return "/" + "/".join(names) if path.startswith("/") else "/".join(names)


def path_of_id(fid: int, places: Mapping[int, tuple[int, str]]) -> str:
    """Return the path of a file or directory, or "" if it is removed. `places` has the parent and the name for each id."""
    path = ""
    while fid in places:
        fid, name = places[fid]
        path = f"/{name}{path}"
    return (path or "/") if fid == ROOT else ""
