"""The WebHDFS operations that a NameNode runs: reading and changing the namespace.

Each operation gets the user's client, the path and the query parameters. It returns a value that is sent as JSON.
A result of None gives an empty response.
"""

from __future__ import annotations

import errno
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any

from bloompy_fs.common.argument_checks import path_of
from bloompy_fs.common.java_exceptions import RemoteException
from bloompy_fs.common.permissions import permission_of_parents
from bloompy_fs.errors import FsError, FsExists, FsIsADirectory, FsNotADirectory, FsNotFound
from bloompy_fs.files import Chunk, Member, Summary
from bloompy_fs.webhdfs import json_responses
from bloompy_fs.webhdfs.client_pool import UserClient

_TRUE = {"boolean": True}
_FALSE = {"boolean": False}
_NAMESPACE_ERRNOS = frozenset({errno.ENOENT, errno.EEXIST, errno.ENOTDIR, errno.EISDIR, errno.EINVAL, errno.EBUSY, errno.ENOTEMPTY})
"""These errors mean that a rename is impossible in the current directory tree. For these errors, HDFS just answers false."""
PAGE = 1_000
"""The number of directory entries in one page of a listing, as in HDFS."""


# --- reading the namespace


async def file_status(fs: UserClient, path: str) -> Any:
    """Return the status of a file or directory."""
    return {"FileStatus": json_responses.file_status(await fs.stat(path))}


async def listing(fs: UserClient, path: str) -> Any:
    """Return the status of each entry in a directory. For a file, return a list with only the status of that file."""
    try:
        statuses = [json_responses.file_status(entry, entry.name) for entry in await fs.ls(path)]
    except FsNotADirectory:
        statuses = [json_responses.file_status(await fs.stat(path))]
    except FsNotFound:
        raise RemoteException("FileNotFoundException", f"File {path} does not exist.") from None
    return {"FileStatuses": {"FileStatus": statuses}}


async def page(fs: UserClient, path: str, startAfter: str) -> Any:  # noqa: N803  # as HDFS spells it
    """Return one page of a directory listing, starting after the name `startAfter`. Also report how many entries remain."""
    try:
        entries, remaining = await fs.page(path, startAfter, PAGE)
    except FsNotADirectory, FsNotFound:  # For a file or a missing path, the answer is that of a whole listing.
        return {"DirectoryListing": {"partialListing": await listing(fs, path), "remainingEntries": 0}}
    partial = {"FileStatuses": {"FileStatus": [json_responses.file_status(entry, entry.name) for entry in entries]}}
    return {"DirectoryListing": {"partialListing": partial, "remainingEntries": remaining}}


async def home_directory(fs: UserClient, path: str) -> Any:
    """Return the path of the user's home directory."""
    return {"Path": f"/user/{fs.user.name}"}


async def trash_root(fs: UserClient, path: str) -> Any:
    """Return the path of the user's trash directory, where clients keep deleted files for a while."""
    return {"Path": f"/user/{fs.user.name}/.Trash"}


async def block_locations(fs: UserClient, path: str, offset: int, length: int | None) -> Any:
    """Return the locations of the chunks that overlap a byte range of a file."""
    members = await _datanodes_by_name(fs)
    chunks = _chunks_in_range(await fs.chunks(path), offset, length)
    return {"BlockLocations": {"BlockLocation": [json_responses.block_location(chunk, members) for chunk in chunks]}}


async def located_blocks(fs: UserClient, path: str, offset: int, length: int | None) -> Any:
    """Return the locations of the chunks that overlap a byte range of a file, in the format that older clients expect."""
    status = await fs.stat(path)
    chunks = await fs.chunks(path)
    members = await _datanodes_by_name(fs)
    return {"LocatedBlocks": json_responses.located_blocks(status, chunks, _chunks_in_range(chunks, offset, length), members)}


async def _datanodes_by_name(fs: UserClient) -> Mapping[str, Member]:
    """Return the DataNodes by name."""
    return {member.node: member for member in await fs.datanodes()}


def _chunks_in_range(chunks: Sequence[Chunk], offset: int, length: int | None) -> list[Chunk]:
    """Return the chunks that overlap the `length` bytes at `offset`. If `length` is None, the range extends to the end of the file."""
    end = None if length is None else offset + length
    return [chunk for chunk in chunks if chunk.start + chunk.length > offset and (end is None or chunk.start < end)]


async def capacity(fs: UserClient, path: str) -> Any:
    """Return the total, used and free space of the file system. The path must exist, but does not affect the result."""
    await fs.stat(path)
    disks = await fs.capacity()
    return {"FsStatus": {"capacity": disks.size, "used": disks.used, "remaining": disks.free}}


async def server_defaults(fs: UserClient, path: str) -> Any:
    """Return the default settings for new files."""
    return {"FsServerDefaults": json_responses.SERVER_DEFAULTS}


async def check_access(fs: UserClient, path: str, fsaction: str) -> None:
    """Raise an error unless the user has the permissions `fsaction`, such as "rw", on a path."""
    await fs.check_access(path, fsaction)


async def content_summary(fs: UserClient, path: str) -> Any:
    """Return the numbers of directories, files and bytes in a subtree, along with its quotas."""
    summary = await fs.summary(path)
    counts = {"directoryCount": summary.directories, "fileCount": summary.files, "length": summary.length}
    return {"ContentSummary": counts | _quotas(summary)}


async def quota_usage(fs: UserClient, path: str) -> Any:
    """Return the quotas of a subtree, and how much of them is used."""
    summary = await fs.summary(path)
    return {"QuotaUsage": {"fileAndDirectoryCount": summary.names, "typeQuota": {}, **_quotas(summary)}}


def _quotas(summary: Summary) -> dict[str, Any]:
    return {"quota": summary.names_quota, "spaceConsumed": summary.space, "spaceQuota": summary.space_quota}


# --- changing the namespace


async def mkdirs(fs: UserClient, path: str, permission: int | None) -> Any:
    """Create a directory and its missing parents."""
    try:
        await make_directories(fs, path, permission)
    except FsExists:
        raise RemoteException("FileAlreadyExistsException", f"Path is not a directory: {path}") from None
    except FsNotADirectory:
        raise RemoteException("ParentNotDirectoryException", f"Parent path is not a directory: {path}") from None
    return _TRUE


async def make_directories(fs: UserClient, path: str, permission: int | None) -> None:
    """Create a directory and its missing parents. An existing directory is not an error.

    New parents also get `permission`, adjusted so that their owner can write to them and enter them.
    """
    parent_permission = None if permission is None else permission_of_parents(permission)
    await fs._ensure_directory(path_of(path), permission, parents=True, parent_permission=parent_permission)


async def rename(fs: UserClient, path: str, destination: str, renameoptions: frozenset[str]) -> Any:
    """Rename a file or directory. HDFS has two variants of this operation.

    Without `renameoptions`, the source moves into `destination` if that is a directory. The response is false if the rename is impossible.
    With `renameoptions`, `destination` is the exact new path, and an impossible rename raises an error.
    """
    if renameoptions:
        return await _rename_exactly(fs, path, destination, "OVERWRITE" in renameoptions)
    try:
        await fs.mv(path, destination)
    except FsError as error:
        if error.errno not in _NAMESPACE_ERRNOS:
            raise
        return _FALSE
    return _TRUE


async def _rename_exactly(fs: UserClient, path: str, destination: str, overwrite: bool) -> None:
    """Rename `path` to exactly `destination`.

    With `overwrite`, a file can replace a file, and a directory can replace an empty directory.
    """
    if path == destination and await fs.exists(path):
        raise RemoteException("FileAlreadyExistsException", f"The source {path} and destination {destination} are the same")
    try:
        await fs.mv(path, destination, into=False, replace=overwrite)
    except FsExists:
        if overwrite:
            message = f"Source {path} and destination {destination} must both be files, or both directories"
            raise RemoteException("IOException", message) from None
        raise
    except FsError as error:
        if error.errno in (errno.ENOTEMPTY, errno.EINVAL, errno.EBUSY):
            raise RemoteException("IOException", f"{error.strerror}: {error.filename}") from None
        raise


async def delete(fs: UserClient, path: str, recursive: bool) -> Any:
    """Delete a file or directory. Answer false if the path does not exist, or is the root."""
    if path == "/":
        return _FALSE
    with suppress(FsNotFound, FsNotADirectory):
        await fs.rm(path, recursive)
        return _TRUE
    return _FALSE


# --- changing the attributes and contents of files


async def set_permission(fs: UserClient, path: str, permission: int | None) -> Any:
    """Set the permission bits of a file or directory. The default is 755."""
    await fs.chmod(path, 0o755 if permission is None else permission)


async def set_owner(fs: UserClient, path: str, owner: str, group: str) -> Any:
    """Set the owner, the group, or both. An empty string leaves that value unchanged."""
    if not owner and not group:
        raise RemoteException("IllegalArgumentException", "Both owner and group are empty.")
    await fs.chown(path, owner, group)


async def set_times(fs: UserClient, path: str, modificationtime: int, accesstime: int) -> Any:
    """Set the modification time and the access time, in milliseconds since the epoch. A value of -1 leaves that time unchanged."""
    await fs.utime(path, *(ms / 1000 if ms >= 0 else None for ms in (modificationtime, accesstime)))


async def set_replication(fs: UserClient, path: str, replication: int) -> Any:
    """Set the number of replicas of a file. Answer false if the path does not exist, or is a directory."""
    with suppress(FsNotFound, FsIsADirectory):
        await fs.setrep(path, replication)
        return _TRUE
    return _FALSE


async def truncate(fs: UserClient, path: str, newlength: int) -> Any:
    """Truncate a file to `newlength` bytes."""
    await fs.truncate(path, newlength)
    return _TRUE


async def concat(fs: UserClient, path: str, sources: tuple[str, ...]) -> Any:
    """Move the contents of the files `sources` to the end of the file `path`."""
    await fs.concat(path, sources)
