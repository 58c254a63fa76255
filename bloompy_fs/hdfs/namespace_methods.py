"""The RPC methods that look up, list, rename and delete paths, or change the attributes of files.

Each handler gets the call and the decoded request, and returns the fields of the response. It runs operations of the NameNode's rules
with `call.ask`, and translates their errors into the results and exceptions that HDFS clients expect.
"""

from __future__ import annotations

import errno
from contextlib import suppress
from functools import partial
from typing import Any

from bloompy_fs.common.java_exceptions import RemoteException
from bloompy_fs.common.operations import PATHS_LIMIT, PERMISSION_LIMIT
from bloompy_fs.common.paths import is_under, parent_of
from bloompy_fs.common.quotas import NO_QUOTA, UNCHANGED
from bloompy_fs.dataport.hdfs_messages import MESSAGES
from bloompy_fs.errors import FsError, FsExists, FsIsADirectory, FsNotADirectory, FsNotFound, error_of
from bloompy_fs.files import Status
from bloompy_fs.hdfs import response_builders
from bloompy_fs.hdfs.argument_checks import RESERVED, check_replication, new_path, old_path
from bloompy_fs.hdfs.rpc_handler_runner import Answer, MessageFields, RpcCall
from bloompy_fs.hdfs.table_lookups import block_id, listed_chunks

PAGE = 1_000
"""The number of directory entries in one response, as in HDFS."""
_TRUE = {"result": True}
_FALSE = {"result": False}
_NOTHING: Answer = {}
_TREE_ERRORS = frozenset({errno.ENOENT, errno.EEXIST, errno.ENOTDIR, errno.EISDIR, errno.EINVAL, errno.EBUSY, errno.ENOTEMPTY})
"""The errors that result from the current state of the directory tree. For these, `rename` returns false instead of raising."""
_DONT_SET = 2**63 - 1
"""The value that HDFS uses for "leave this quota unchanged"."""


# --- lookups


async def status_of(call: RpcCall, path: str) -> Status:
    """Return the status of the file or directory at a path. Raise FsError if the lookup fails."""
    return Status(path, *await call.ask("stat", path))


async def _file_status(call: RpcCall, path: str) -> Status:
    """Return the status of the file at a path. Raise FsError if the lookup fails or the path is a directory."""
    status = await status_of(call, path)
    if status.is_dir:
        raise error_of("EISDIR", path)
    return status


async def file_info(call: RpcCall, request: MessageFields) -> Answer:
    """Answer `getFileInfo`: return the status of a path, or an empty response if the path does not exist."""
    try:
        return {"status": response_builders.status(await call.ask("stat", old_path(request["src"])))}
    except FsNotFound, FsNotADirectory:
        if is_under(request["src"], RESERVED):  # HDFS supports such paths, so "not found" would be misleading
            raise RemoteException(
                "UnsupportedOperationException", f"This file system has no paths below {RESERVED}: {request['src']}"
            ) from None
        return _NOTHING


async def listing(call: RpcCall, request: MessageFields) -> Answer:
    """Answer `getListing`: return the next page of a directory. For a file, the listing has only that file."""
    try:
        entries = await _page(call, old_path(request["src"]), request["after"].decode())
    except FsNotFound, FsNotADirectory:
        return _NOTHING
    entry = partial(_located_entry, call) if request["locates"] else response_builders.entry
    return response_builders.listing(map(entry, entries[:PAGE]), max(0, len(entries) - PAGE))


async def _page(call: RpcCall, path: str, after: str) -> Any:
    """Return the page of entries after the name `after`, sorted as in HDFS. If more pages follow, the result has one extra entry."""
    try:
        return (await call.ask("ls", path, after, PAGE + 1, True))[1]
    except FsNotADirectory:
        return [] if after else [("", *await call.ask("stat", path))]


def _located_entry(call: RpcCall, listed: tuple[Any, ...]) -> bytes:
    """Encode a listing entry together with the locations of its blocks. Spark uses the locations to place its tasks.

    The blocks have no access tokens, because a client asks for the locations again before it reads.
    """
    name, fid, is_dir, size = listed[:4]
    if is_dir:
        return response_builders.entry(listed)
    program = call.program
    start = 0
    blocks = []
    for seq, chunk, length, holders in listed_chunks(program, fid):
        nodes = response_builders.datanodes(program, holders)
        blocks.append(
            response_builders.located_block(block_id(program, fid, seq, chunk), chunk, length, start, nodes, response_builders.NO_TOKEN)
        )
        start += length
    is_open = listed[-1]
    located = {"length": size, "blocks": blocks, "is_open": is_open, "is_last_complete": True}
    return MESSAGES["Listing"].encode(entries=[{**response_builders.status_fields(listed[1:], name), "located": located}])


async def content_summary(call: RpcCall, request: MessageFields) -> Answer:
    """Answer `getContentSummary`: return the number of files, directories and bytes at and below a path, and its quotas."""
    directories, files, length, space, names_quota, space_quota, _ = await call.ask("summary", old_path(request["src"]))
    return {"summary": {"length": length, "files": files, "directories": directories, "names_quota": names_quota, "space": space,
                        "space_quota": space_quota, "coding_policy": "Replicated"}}  # fmt: skip


async def preferred_block_size(call: RpcCall, request: MessageFields) -> Answer:
    """Answer `getPreferredBlockSize`: return the block size of a file."""
    return {"size": (await _file_status(call, old_path(request["src"]))).chunk_size}


async def check_access(call: RpcCall, request: MessageFields) -> Answer:
    """Answer `checkAccess`: return an empty response if the user has the requested permissions, and raise an error otherwise."""
    actions = "".join(letter for letter, bit in (("r", 4), ("w", 2), ("x", 1)) if request["mode"] & bit)
    await call.ask("access", old_path(request["src"]), actions)
    return _NOTHING


# --- renaming and deleting


async def rename(call: RpcCall, request: MessageFields) -> Answer:
    """Answer `rename`: move a path. If the destination is an existing directory, move the source into that directory.

    As in HDFS, most failures give the result false instead of an exception.
    """
    target = new_path(request["dst"])
    try:
        await call.ask("rename", old_path(request["src"]), target, True, False)
    except FsError as error:
        if error.errno not in _TREE_ERRORS:
            raise
        if error.errno == errno.ENOTDIR and await call.ask("exists", old_path(request["src"])) == (True,):
            raise RemoteException("ParentNotDirectoryException", f"Parent path is not a directory: {target}") from None
        return _FALSE
    return _TRUE


async def rename2(call: RpcCall, request: MessageFields) -> Answer:
    """Answer `rename2`: move a path to exactly the given destination, and raise an exception on failure.

    With `overwrite`, a file can replace a file, and a directory can replace an empty directory.
    """
    path = old_path(request["src"])
    target = new_path(request["dst"])
    cannot = f"Cannot rename {path} to {target}"
    if "/" in (path, target):
        raise RemoteException("IOException", f"{cannot}: the root directory cannot be moved or replaced")
    if path == target:
        # If the source is missing, `stat` raises, and the client gets that error instead.
        await call.ask("stat", path)
        raise RemoteException("FileAlreadyExistsException", f"{cannot}: source and destination are the same")
    try:
        await call.ask("rename", path, target, False, request["overwrite"])
    except FsExists:
        if request["overwrite"] or await _differ_in_kind(call, path, target):
            raise RemoteException(
                "IOException", f"Source {path} and destination {target} must both be files, or both directories"
            ) from None
        raise RemoteException("FileAlreadyExistsException", f"rename destination {target} already exists") from None
    except (FsNotFound, FsNotADirectory) as error:
        await call.ask("stat", path)  # raises if the source is missing
        exception = "FileNotFoundException" if isinstance(error, FsNotFound) else "ParentNotDirectoryException"
        raise RemoteException(exception, f"{cannot}: there is no directory {parent_of(target)}") from None
    except FsError as error:
        if error.errno in (errno.ENOTEMPTY, errno.EINVAL):
            why = "the destination lies below the source" if is_under(target, path) else error.strerror
            raise RemoteException("IOException", f"{cannot}: {why}") from None
        raise
    return _NOTHING


async def _differ_in_kind(call: RpcCall, path: str, other: str) -> bool:
    """Return whether one path is a file and the other is a directory. Return False if either lookup fails."""
    with suppress(FsError):
        return (await status_of(call, path)).is_dir != (await status_of(call, other)).is_dir
    return False


async def delete(call: RpcCall, request: MessageFields) -> Answer:
    """Answer `delete`: remove a file or directory. The result is false if the path does not exist or is the root."""
    with suppress(FsNotFound, FsNotADirectory):
        path = old_path(request["src"])
        if path != "/":
            await call.ask("rm", path, request["recursive"])
            return _TRUE
        if not request["recursive"] and (await call.ask("ls", path, "", 1))[1]:
            raise error_of("ENOTEMPTY", path)
    return _FALSE


# --- changing attributes and content


async def set_permission(call: RpcCall, request: MessageFields) -> Answer:
    """Answer `setPermission`: set the permission bits of a path."""
    await call.ask("chmod", old_path(request["src"]), request["permission"]["bits"] & PERMISSION_LIMIT)
    return _NOTHING


async def set_owner(call: RpcCall, request: MessageFields) -> Answer:
    """Answer `setOwner`: set the owner and the group of a path. An empty name leaves that attribute unchanged."""
    await call.ask("chown", old_path(request["src"]), request["owner"], request["group"])
    return _NOTHING


async def set_times(call: RpcCall, request: MessageFields) -> Answer:
    """Answer `setTimes`: set the modification and access times of a path. They are in milliseconds, and -1 means unchanged."""
    await call.ask(
        "utime", old_path(request["src"]), *(ms / 1000 if ms >= 0 else -1.0 for ms in (request["modified"], request["accessed"]))
    )
    return _NOTHING


async def set_replication(call: RpcCall, request: MessageFields) -> Answer:
    """Answer `setReplication`: set the replication factor of a file. The result is false if the path is not a file."""
    check_replication(request["src"], request["replication"])
    with suppress(FsNotFound, FsNotADirectory, FsIsADirectory):
        await call.ask("setrep", old_path(request["src"]), request["replication"])
        return _TRUE
    return _FALSE


async def set_quota(call: RpcCall, request: MessageFields) -> Answer:
    """Answer `setQuota`: limit the number of names and of bytes below a directory. A call can leave either limit unchanged.

    Quotas by storage type are not supported. A quota for the type DISK is rejected. A quota for any other type is accepted, but not stored:
    all replicas are on disks, so it can never be exceeded.
    """
    path = old_path(request["src"])
    names = _quota_limit(request["names"])
    space = _quota_limit(request["space"])
    if request["kind"] == response_builders.DISK and space >= 0:
        raise RemoteException(
            "UnsupportedOperationException", f"This file system has no quotas by storage type. Set the space quota of {path}."
        )
    try:
        await call.ask("quota", path, *((UNCHANGED, UNCHANGED) if request["kind"] else (names, space)))
    except FsNotADirectory:
        await call.ask("stat", path)  # raises if the path lies below a file
        # We send only the path, because the Java client builds the message from it.
        raise RemoteException("PathIsNotDirectoryException", path) from None
    return _NOTHING


def _quota_limit(value: int) -> int:
    """Convert an HDFS quota value to the value that the operation `quota` takes. Raise RemoteException if it is invalid."""
    if value < NO_QUOTA:
        raise RemoteException("IllegalArgumentException", f"A quota cannot be {value}. Give -1 to remove it.")
    return UNCHANGED if value == _DONT_SET else value


async def truncate(call: RpcCall, request: MessageFields) -> Answer:
    """Answer `truncate`: shorten a file to the given length."""
    path = old_path(request["src"])
    length = request["length"]
    try:
        await call.ask("truncate", path, length)
    except FsError as error:
        if error.errno == errno.EINVAL:
            raise RemoteException(
                "HadoopIllegalArgumentException", f"Cannot truncate {path} to {length} bytes: the file is shorter."
            ) from None
        raise
    return _TRUE


async def concat(call: RpcCall, request: MessageFields) -> Answer:
    """Answer `concat`: move the content of the source files to the end of the target file."""
    path = old_path(request["src"])
    sources = tuple(map(old_path, request["sources"]))
    if not 0 < len(sources) <= PATHS_LIMIT:
        raise RemoteException("IllegalArgumentException", f"concat needs 1 to {PATHS_LIMIT} sources for {path}, but got {len(sources)}.")
    if len({path, *sources}) <= len(sources):
        raise RemoteException(
            "HadoopIllegalArgumentException", f"The sources of concat must differ from each other, and from the target {path}."
        )
    try:
        await call.ask("concat", path, sources)
    except FsNotFound, FsIsADirectory:
        # The error names the target even if a source caused it. Check each path, so that the error names the right one.
        for candidate in (path, *sources):
            await _file_status(call, candidate)
        raise
    return _NOTHING
