"""The constants of requests: limits, placeholders, and the words in which a class declares an operation.

A request names an operation, a path, and a tuple of arguments. Each operation is declared in the class that answers it, with the functions
of `declarations.py`.
"""

from __future__ import annotations

from collections.abc import Mapping
from enum import Enum, auto
from typing import Any

from bloompy_fs.common.paths import PATH_LIMIT_BYTES, join, name_of

REPLICATION_LIMIT = 512
"""The maximum number of replicas of a chunk."""
LENGTH_LIMIT = 2**40
"""The maximum length of a chunk, in bytes."""
CHUNK_BYTES = 64 * 1024 * 1024
"""The default chunk size, in bytes."""
LATEST_S = 253_402_300_799
"""The end of the year 9999, in seconds since 1970. Python's `datetime` has no later time."""
TEXT_LIMIT = 255
"""The maximum number of characters in the name of a session or a node."""
PAGE_LIMIT = 10_000
"""The maximum number of entries in one answer. A client gets a larger directory, or a longer list of chunks, page by page."""
_ENTRIES_PER_REQUEST = 64
"""So a NameNode that works on 256 requests at once lists about 16,000 entries at once, which is 5 MB with the longest names."""
PATHS_LIMIT = 1_000
"""The maximum number of full paths in one request. A client also asks for at most this many paths in one answer."""
NO_ROOM = (("", ""),)
"""A chain lists the DataNodes that will store a chunk. A new chunk gets this placeholder as its chain if all live DataNodes are full."""
WRITING = -1
"""Stands in for the length of a chunk until the chunk is committed."""
NONE = -1
"""Stands in for the id of a chunk where there is no chunk."""
UNKNOWN = -1
"""A read must wait until the log is applied up to a certain index. This value means that the index is not known yet."""

# What must exist at the path of an operation.
NOTHING = "nothing"
"""The path must be free, and its parent directory must exist. The operation creates something there."""
NEW_FILE = "a new file"
"""Like `NOTHING`, but for a user's write: the NameNode creates an empty file there."""
SOMETHING = "something"
"""The path must be a file or a directory."""
FILE = "a file"
DIRECTORY = "a directory"
ANYTHING = "anything"
"""The path may or may not exist."""
EVERYWHERE = "everywhere"
"""The operation concerns no single path. Clients send "/", which does not mean the root directory here."""


class Route(Enum):
    """Says which partitions handle an operation on a directory. A file is always handled by the partition that has it."""

    PARENT = auto()
    """The partition that has the files beside the directory."""
    CONTENTS = auto()
    """The partition that has the files in the directory."""
    EACH = auto()
    """The client asks each partition by itself."""
    TRANSACTION = auto()
    """All partitions apply the write in one transaction."""
    INTERNAL = auto()
    """The operation is one partition's share of a transaction. Clients cannot ask for it."""


PREFIX = "to_"
"""The attribute that declares an operation has this prefix, followed by the name of the operation."""
FIELDS = "fields"
"""As `returns=` of an operation: its rules always derive a tuple of plain values, which the NameNode sends without a check."""
NO_RESULT = "ENODATA"
"""The error for a read whose rules have derived no result."""

MEMBERS = "members"
"""The operation that adds a NameNode to a group of replicas, or removes one."""

AS_EVER = -1
"""Stands in for the default permission bits of a file or directory."""
PERMISSION_LIMIT = 0o1777
"""The highest valid permission: all of rwx, and the sticky bit."""
MADE: Mapping[str, Any] = {"permission": AS_EVER, "chunk_size": 0, "lease": False}
"""The optional arguments for a new file. `chunk_size` 0 means the default. With `lease`, the creator gets a lease to write the file."""
NAMED: Mapping[str, Any] = {"lease_no": 0}
"""The optional argument that chooses the number of a new lease. With 0, the lease gets the index of the log entry as its number.

For HDFS clients, the number is derived from the client's name.
"""
LEASED: Mapping[str, Any] = {"lease": 0}
"""The optional number of the lease that a writer holds; 0 means no lease."""


def paths_sought(op: str, path: str, args: tuple[Any, ...]) -> tuple[str, ...]:
    """Return the paths that the NameNode must look up to carry out a request."""
    if op == "concat":
        return path, *args[0]
    if op != "rename":
        return (path,)
    target = args[0]
    # If the target is a directory, the source may move into it under its present name.
    return path, target, join(target, name_of(path))


def request_weight(op: str, args: tuple[Any, ...]) -> int:
    """Return for how many requests an unchecked one counts under overload. A listing counts by the size of the page that it asks for."""
    if op != "ls" or len(args) < 2 or type(args[1]) is not int or not 0 < args[1] <= PAGE_LIMIT:
        return 1
    return 1 + args[1] // _ENTRIES_PER_REQUEST


def with_long_paths_cut(request: tuple[Any, ...]) -> tuple[tuple[Any, ...], int]:
    """Cut the overlong paths of an unchecked request, and return it with the number of characters saved.

    These paths stay too long, so the leader refuses the request as usual. But no NameNode has to queue or forward megabytes until then.
    """
    *head, op, path, args = request
    saved = 0

    def cut(text: Any) -> Any:
        nonlocal saved
        if type(text) is not str or len(text) <= PATH_LIMIT_BYTES + 1:
            return text
        saved += len(text) - PATH_LIMIT_BYTES - 1
        return text[:PATH_LIMIT_BYTES] + "x"  # The cut must not leave an empty name, which would be another error.

    if op == "rename" and args:
        args = (cut(args[0]), *args[1:])
    elif op == "concat" and args and type(args[0]) is tuple:
        args = (tuple(map(cut, args[0])), *args[1:])
    shortened = (*head, op, cut(path), args)
    return shortened, saved


def merged_summaries(parts: list[tuple[int, ...]]) -> tuple[int, ...]:
    """Add up the partitions' results of `summary`. Every partition has all directories, but only some of the files."""
    directories, files, length, space, names_quota, space_quota, *unfinished = zip(*parts, strict=False)
    return directories[0], sum(files), sum(length), sum(space), names_quota[0], space_quota[0], *map(sum, unfinished)
