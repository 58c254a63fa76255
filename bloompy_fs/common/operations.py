"""The table of all operations of the NameNode (`OPERATIONS`), and the check that a request is well formed (`request_fault`).

A request names an operation, a path, and a tuple of arguments. The table says which arguments each operation takes, whether it writes, and
what must exist at its path. The sets below the table, such as `WRITES`, are derived from the table. Rules use these sets to treat many
operations alike.

To add an operation, add an entry to the table, and write its rules. The rules get the operation's arguments by declaring a scratch such as
`to_rename` (see `operation_dispatch.py`).
"""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping
from typing import Any

from attrs import Factory, frozen

from bloompy_fs.common.internal_proposals import OWN_SESSIONS, UNPLACED
from bloompy_fs.common.paths import join, name_of, path_fault
from bloompy_fs.common.quotas import UNCHANGED
from bloompy_fs.common.session_names import MARK, is_user_name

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
SOMETHING = "something"
"""The path must be a file or a directory."""
FILE = "a file"
DIRECTORY = "a directory"
ANYTHING = "anything"
"""The path may or may not exist."""
EVERYWHERE = "everywhere"
"""The operation concerns no single path. Clients send "/", which does not mean the root directory here."""


@frozen
class NameNodeOperation:
    """Describes one operation that clients can ask for.

    Attributes:
        at: what must exist at its path, such as `FILE` or `NOTHING`.
        arguments: the types of its required arguments by name, in the order in which they are sent.
            An argument name has the same meaning in all operations.
        writes: whether it is a write. A write goes through the log, and is applied only once. A read is answered from the current state.
        has_result: whether it returns a result. If it does not, the client learns only that the operation succeeded.
        adds: the names of the arguments that the leader adds before it proposes the write, such as the DataNodes for a chunk.
            Only the leader knows these values, so it logs them, and all replicas apply the same write.
            If `adds` is None, generic rules propose the write unchanged. Otherwise the operation needs its own rules to propose it.
        optional: the trailing arguments that may be left out, with their defaults. Optional arguments let an operation grow while the
            requests and log entries of earlier versions stay valid.
    """

    at: str
    arguments: Mapping[str, type]
    writes: bool
    has_result: bool
    adds: tuple[str, ...] | None = None
    optional: Mapping[str, Any] = Factory(dict)

    @property
    def names(self) -> tuple[str, ...]:
        """The names of all arguments of a log entry, in order: required, added by the leader, optional."""
        return *self.arguments, *(self.adds or ()), *self.optional

    @property
    def types(self) -> tuple[type, ...]:
        """The types of the arguments that a client sends, in order: required, optional."""
        return *self.arguments.values(), *map(type, self.optional.values())


def write(
    at: str, *, has_result: bool = False, adds: tuple[str, ...] | None = None, optional: Mapping[str, Any] | None = None, **arguments: type
) -> NameNodeOperation:
    """Describe an operation that goes through the log. Any other keyword arguments are its required arguments, with their types."""
    return NameNodeOperation(at, arguments, True, has_result, adds, optional or {})


def read(at: str, *, has_result: bool = True, optional: Mapping[str, Any] | None = None, **arguments: type) -> NameNodeOperation:
    """Describe an operation that does not go through the log. Any other keyword arguments are its required arguments, with their types."""
    return NameNodeOperation(at, arguments, False, has_result, None, optional or {})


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
SAID_FOR: Mapping[str, Any] = {"by": ""}
"""The optional argument `by`.

When a partition sends a request to another partition on behalf of a user, `by` holds that user's session. Clients must leave it empty.
"""
LEASED: Mapping[str, Any] = {"lease": 0}
"""The optional number of the lease that a writer holds; 0 means no lease."""

OPERATIONS = {
    # -- writes
    # Create a file, and return its id. With `replace`, it may overwrite a file.
    "create": write(NOTHING, has_result=True, replication=int, optional={**MADE, **NAMED, "replace": False}),
    # Create an unfinished file, which is hidden until it is renamed. It is removed if its writer dies before that.
    "begin": write(NOTHING, has_result=True, replication=int, optional=MADE),
    "mkdir": write(NOTHING, has_result=True, optional={"permission": AS_EVER, **SAID_FOR}),
    "rm": write(SOMETHING, optional=SAID_FOR, recursive=bool),
    # With `into`, the source moves into the target if the target is a directory. With `replace`, the source may overwrite the target.
    "rename": write(SOMETHING, has_result=True, optional=SAID_FOR, target=str, into=bool, replace=bool),
    # Add a chunk to a file. `host` is the writer's machine, and `excluded` lists DataNodes to avoid.
    # With `full`, the quotas must have room for a full chunk.
    "addchunk": write(FILE, has_result=True, adds=("chain",), optional={**LEASED, "full": False}, host=str, excluded=tuple),
    # Set the length of a chunk. `stored` lists the DataNodes that have it. With `ends`, also close the file.
    "commit": write(FILE, optional={**LEASED, "ends": False}, chunk=int, length=int, stored=tuple),
    # Drop a chunk that is not committed.
    "abandon": write(FILE, optional=LEASED, chunk=int),
    # Open a file for appending. If possible, the writer extends the last chunk, which then gets a new id.
    "append": write(FILE, has_result=True, adds=("base", "chain", "silent"), optional={**LEASED, **NAMED}, host=str, excluded=tuple),
    "close": write(FILE, lease=int),
    # Reserve a new id for an open chunk (a chunk that is still being written), and return it.
    "reserve": write(EVERYWHERE, has_result=True, chunk=int, lease=int),
    # Switch an open chunk to an id from `reserve`. `nodes` are the DataNodes of its new pipeline.
    "renumber": write(EVERYWHERE, optional={"nodes": ()}, chunk=int, successor=int, lease=int),
    # Record that the DataNodes have acknowledged `length` bytes of the file's open chunk.
    "announce": write(FILE, optional=LEASED, length=int),
    # Take the lease from the writer of a file. Return () if the file is closed now, or else the lease number of its recovery.
    "recover": write(FILE, has_result=True),
    # Shorten a file to `size` bytes.
    "truncate": write(FILE, size=int),
    # Move the chunks of the files `sources` to the end of this file.
    "concat": write(FILE, sources=tuple),
    "setrep": write(FILE, replication=int),
    "chmod": write(SOMETHING, optional=SAID_FOR, permission=int),
    # "" leaves the owner or the group unchanged.
    "chown": write(SOMETHING, optional=SAID_FOR, owner=str, group=str),
    # A negative value leaves a time unchanged.
    "utime": write(SOMETHING, optional=SAID_FOR, modified=float, accessed=float),
    # -1 removes a limit, and -2 leaves it unchanged.
    "quota": write(DIRECTORY, names=int, space=int),
    # `turn` is "enter" or "leave".
    "safemode": write(EVERYWHERE, turn=str),
    # Decommission a DataNode, or cancel that if `leaves` is false.
    "decommission": write(EVERYWHERE, node=str, leaves=bool),
    # Let the DataNodes delete the orphaned chunks: the chunks that were written after the last update in the NameNode's store.
    "disown": write(EVERYWHERE, adds=("upto",)),
    # Balance until each disk is within `threshold` of the mean, as a fraction of its size. A negative value stops the balancer.
    "balance": write(EVERYWHERE, threshold=float),
    # `change` is "add" or "remove".
    MEMBERS: write(EVERYWHERE, adds=(), change=str, address=str),
    # -- reads
    # List at most `limit` entries whose names sort after `after`. With `signed`, compare names as signed bytes, as HDFS does.
    "ls": read(DIRECTORY, optional={"signed": False}, after=str, limit=int),
    # To find an unfinished file, the request must include the file's lease.
    "stat": read(SOMETHING, optional=LEASED),
    "exists": read(ANYTHING),
    # Check that the user may do all `actions` at the path, such as "r" or "wx". "" only checks that the path can be reached.
    "access": read(SOMETHING, has_result=False, actions=str),
    # Count the directories, files and bytes at and below the path.
    "summary": read(SOMETHING),
    # Renew the lease of one file.
    "tend": read(FILE, has_result=False, optional=LEASED),
    # Renew the lease of all files that have this lease number.
    "renew": read(EVERYWHERE, has_result=False, lease=int),
    # List at most `limit` chunks of a file with their holders, starting at the position `first`.
    "chunks": read(FILE, first=int, limit=int),
    # Return the holders of one chunk.
    "locations": read(FILE, chunk=int),
    # Return a ticket (an access token) that lets the writer send a chunk to the DataNodes `nodes`.
    "ticket": read(FILE, optional=LEASED, chunk=int, nodes=tuple),
    # Report that the replica on the DataNode `holder` could not be read.
    "suspect": read(FILE, has_result=False, chunk=int, holder=str),
    "datanodes": read(EVERYWHERE),
    # Return the progress of the balancer.
    "balancer": read(EVERYWHERE),
    "health": read(EVERYWHERE),
    # List the files with under-replicated chunks, starting after the path `after`. With `lost`, list only files with a missing chunk.
    "short": read(EVERYWHERE, after=str, limit=int, lost=bool),
    # List the damaged, under-replicated or open files at or below the path `below`.
    "fsck": read(EVERYWHERE, below=str, after=str, limit=int),
}
"""All operations that clients can ask for, by name."""

SHARES = {
    "give": write(SOMETHING, optional=SAID_FOR, target=str),
    "take": write(ANYTHING, optional=SAID_FOR, origin=str, replace=bool),
}
"""The two halves of moving a file from one partition to another. Partitions send these operations to each other; clients cannot."""

_ALL = OPERATIONS | SHARES
ARGUMENTS = {name: operation.names for name, operation in _ALL.items()}
"""The names of the arguments of each operation, in the order that they have in a log entry."""


def argument(name: str, op: str, args: tuple[Any, ...], otherwise: Any = None) -> Any:
    """Return one argument of a log entry by its name, or `otherwise` if the operation has no such argument.

    `args` must be complete, as `as_logged` returns them.
    """
    names = ARGUMENTS[op]
    return args[names.index(name)] if name in names else otherwise


def _operations_where(condition: Callable[[NameNodeOperation], bool], operations: Mapping[str, NameNodeOperation] = _ALL) -> frozenset[str]:
    """Return the names of the operations that meet a condition."""
    return frozenset(name for name, operation in operations.items() if condition(operation))


WRITES = _operations_where(lambda operation: operation.writes, OPERATIONS)
"""The operations of clients that go through the log."""
READS = _operations_where(lambda operation: not operation.writes, OPERATIONS)
"""The operations of clients that do not go through the log."""
PREPARED = _operations_where(lambda operation: operation.adds is not None)
"""The writes that are proposed by special rules, mostly because the leader adds arguments."""
PLAIN = WRITES - PREPARED
"""The writes that are proposed as the client has sent them."""
MAKING = _operations_where(lambda operation: operation.at == NOTHING)
"""The operations that create a file or directory."""
ON_FILES = _operations_where(lambda operation: operation.at == FILE)
"""The operations whose path must be a file."""
ON_DIRECTORIES = _operations_where(lambda operation: operation.at == DIRECTORY)
"""The operations whose path must be a directory."""
ON_EXISTING = _operations_where(lambda operation: operation.at in (SOMETHING, FILE, DIRECTORY))
"""The operations whose path must exist."""
ANYWHERE = _operations_where(lambda operation: operation.at == EVERYWHERE)
"""The operations that concern no single path."""
CHANGES = _operations_where(lambda operation: operation.writes and operation.at != EVERYWHERE)
"""The writes that change the file or directory at their path."""
UNDER_LEASE = _operations_where(lambda operation: operation.at == FILE and "lease" in operation.names)
"""The file operations that carry the lease number of the file's writer."""
SILENT = _operations_where(lambda operation: not operation.has_result)
"""The operations that return no result."""
_WITH_BY_ARGUMENT = _operations_where(lambda operation: "by" in operation.optional)
"""The operations that one partition can send to another on behalf of a user. Their last argument is `by`."""


def _with_defaults(count: int, op: str, args: tuple[Any, ...]) -> tuple[Any, ...]:
    """Pad `args` to `count` items, using the defaults of the missing optional arguments."""
    missing = count - len(args)
    return (*args, *tuple(_ALL[op].optional.values())[-missing:]) if missing > 0 else args


def as_asked(op: str, args: tuple[Any, ...]) -> tuple[Any, ...]:
    """Return the arguments of a well-formed request, with defaults for those that the client has left out."""
    return _with_defaults(len(_TYPES[op]), op, args)


def as_logged(op: str, args: tuple[Any, ...]) -> tuple[Any, ...]:
    """Return the arguments of a log entry, with defaults for any that are missing.

    An entry from an earlier version lacks the optional arguments that were added later.

    The NameNode also logs internal operations, which are not in the table. Their arguments are returned unchanged.
    """
    return _with_defaults(len(ARGUMENTS[op]), op, args) if op in ARGUMENTS else args


def said_for(op: str, args: tuple[Any, ...], session: str) -> tuple[Any, ...]:
    """Prepare a request's arguments for another partition: set the last argument, `by`, to the client's session.

    That partition needs the session to check permissions. The arguments stay unchanged if the session names no user, or the operation has
    no `by`.
    """
    return (*args[:-1], session) if op in _WITH_BY_ARGUMENT and MARK in session else args


def with_added(op: str, args: tuple[Any, ...], *added: Any) -> tuple[Any, ...]:
    """Return the arguments for a log entry, with the leader's values `added` inserted after the required arguments."""
    place = len(_ALL[op].arguments)
    return (*args[:place], *added, *args[place:])


# --- checking requests ------------------------------------------------------------------------------------------


def _is_name(text: str) -> bool:
    """Return whether a text is short enough to be a name. Everything that goes into the log must have a bounded size."""
    return len(text) <= TEXT_LIMIT


def _are_names(values: tuple[Any, ...]) -> bool:
    """Return whether the values can be a list of DataNodes: not too many, and each a short text."""
    return len(values) <= REPLICATION_LIMIT and all(type(value) is str and _is_name(value) for value in values)


def _are_files(paths: tuple[Any, ...]) -> bool:
    """Return whether the values can be the sources of `concat`: valid, distinct paths, at least one and not too many."""
    return 0 < len(paths) == len({*paths}) <= PATHS_LIMIT and all(type(path) is str and not path_fault(path) for path in paths)


_PATH_ARGUMENTS = frozenset({"target", "origin", "below"})
"""The names of the arguments that are paths."""
_VALUE_CHECKS: dict[str, Callable[[Any], bool]] = {
    "replication": lambda count: 1 <= count <= REPLICATION_LIMIT,
    "limit": lambda count: 1 <= count <= PAGE_LIMIT,
    "length": lambda length: 0 < length <= LENGTH_LIMIT,
    "size": lambda size: size >= 0,
    "sources": _are_files,
    "host": _is_name,
    "address": _is_name,
    "excluded": _are_names,
    "nodes": _are_names,
    "stored": lambda nodes: bool(nodes) and _are_names(nodes),
    "by": _is_name,
    "names": lambda names: names >= UNCHANGED,
    "space": lambda space: space >= UNCHANGED,
    "change": lambda change: change in ("add", "remove"),
    "turn": lambda turn: turn in ("enter", "leave"),
    "node": _is_name,
    "threshold": lambda part: part < 1,
    "permission": lambda permission: AS_EVER <= permission <= PERMISSION_LIMIT,
    "chunk_size": lambda size: 0 <= size <= LENGTH_LIMIT,
    "actions": lambda actions: len(actions) <= 3 and len({*actions} & {*"rwx"}) == len(actions),
    "owner": lambda name: _is_name(name) and is_user_name(name),
    "group": lambda name: _is_name(name) and is_user_name(name),
    "modified": lambda time_s: -math.inf < time_s <= LATEST_S,
    "accessed": lambda time_s: -math.inf < time_s <= LATEST_S,
}
"""For each argument name, the condition that its value must meet in addition to its type."""
_TYPES = {op: operation.types for op, operation in _ALL.items()}
"""For each operation, the types of the arguments that a client sends."""
_CHECKED_ARGUMENTS = {
    op: [
        (place, name)
        for place, name in enumerate((*operation.arguments, *operation.optional))
        if name in _PATH_ARGUMENTS or name in _VALUE_CHECKS
    ]
    for op, operation in _ALL.items()
}
"""For each operation, the position and name of each argument of a request that needs more than a type check."""
_PATH_PLACES = {op: tuple(place for place, name in enumerate(names) if name in _PATH_ARGUMENTS) for op, names in ARGUMENTS.items()}
"""For each operation, the positions of the paths among the arguments of a log entry."""


def request_fault(session: str, reqid: int, acked: int, op: str, path: str, args: tuple[Any, ...]) -> str:
    """Return "" if a request is well formed, or else an errno name. This check does not depend on the state of the file system.

    A request reaches the rules of its operation only if it passes this check. So those rules can rely on the number, the types and the
    bounds of the arguments.
    """
    if op not in OPERATIONS:
        return "ENOSYS"
    if session in OWN_SESSIONS or len(session) > TEXT_LIMIT or acked > reqid:
        return "EINVAL"
    # A client must not set `by`, or it could act as another user.
    if op in _WITH_BY_ARGUMENT and len(args) == len(_TYPES[op]) and args[-1]:
        return "EINVAL"
    return arguments_fault(op, path, args)


def arguments_fault(op: str, path: str, args: tuple[Any, ...]) -> str:
    """Return "" if the path and the arguments fit the operation, or else an errno name. The operation may also be one of `SHARES`."""
    types = _TYPES[op]
    has_right_count = len(_ALL[op].arguments) <= len(args) <= len(types)
    if not has_right_count or tuple(map(type, args)) != types[: len(args)]:
        return "EINVAL"
    fault = path_fault(path)
    for place, name in _CHECKED_ARGUMENTS[op]:
        if place < len(args):
            fault = fault or _argument_fault(name, args[place])
    return fault


def _argument_fault(name: str, value: Any) -> str:
    """Return "" if the value is valid for the argument with this name, or else an errno name."""
    if name in _PATH_ARGUMENTS:
        return path_fault(value)
    return "" if _VALUE_CHECKS[name](value) else "EINVAL"


def paths_written(op: str, path: str, args: tuple[Any, ...]) -> tuple[str, ...]:
    """Return the paths at or below which a write may change something.

    The NameNode uses these paths to order writes. Two writes conflict if they share a path, or if a path of one lies below a path of the
    other. All other writes commute. A write that concerns the whole file system counts as writing "/", whatever path was sent.
    Most of the NameNode's internal log entries have the path "/", too. So a write to "/" waits for all earlier entries, and all later
    entries wait for it.
    """
    if op in UNPLACED:
        return ()
    if op in ANYWHERE:
        return ("/",)
    if op == "concat":
        return path, *args[0]
    places = _PATH_PLACES.get(op)
    return (path, *[args[place] for place in places]) if places else (path,)


def paths_sought(op: str, path: str, args: tuple[Any, ...]) -> tuple[str, ...]:
    """Return the paths that the NameNode must look up to carry out a request."""
    if op == "concat":
        return path, *args[0]
    if op != "rename":
        return (path,)
    target = args[0]
    # If the target is a directory, the source may move into it under its present name.
    return path, target, join(target, name_of(path))
