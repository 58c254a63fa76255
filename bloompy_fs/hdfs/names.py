"""Imperative: the methods of HDFS about names, and what its clients ask about the file system itself."""

from __future__ import annotations

import errno
from collections.abc import Mapping
from contextlib import suppress
from functools import partial
from typing import Any

from bloompy_fs.errors import FsError, FsExists, FsIsADirectory, FsNotADirectory, FsNotFound
from bloompy_fs.files import Capacity
from bloompy_fs.hdfs import forms
from bloompy_fs.hdfs.calls import Answer, Call
from bloompy_fs.hdfs.messages import MESSAGES
from bloompy_fs.terms.arguments import path_of
from bloompy_fs.terms.paths import parent_of
from bloompy_fs.webhdfs.errors import Refused

Said = Mapping[str, Any]
PAGE = 1_000
"""Entries of a directory that HDFS tells at once."""
_TRUE, _FALSE = {"result": True}, {"result": False}
_NOTHING: Answer = {}
_OF_THE_TREE = frozenset({errno.ENOENT, errno.EEXIST, errno.ENOTDIR, errno.EISDIR, errno.EINVAL, errno.EBUSY, errno.ENOTEMPTY})
"""What is not done as names are as they are; HDFS says false then, and no more."""
_MAKES = 0o300
_MODE_BITS = 0o1777
_DEAD = 3


# --- what there is


async def file_info(call: Call, said: Said) -> Answer:
    """What is at a path; nothing of what does not exist."""
    try:
        return {"status": forms.status(await call.ask("stat", path_of(said["src"])))}
    except (FsNotFound, FsNotADirectory):
        return _NOTHING


async def listing(call: Call, said: Said) -> Answer:
    """The next names in a directory; a file is listed alone."""
    path, after = path_of(said["src"]), said["after"].decode()
    try:
        _, found = await call.ask("ls", path, after, PAGE + 1)  # the last one says only that more are left
    except FsNotFound:
        return _NOTHING
    except FsNotADirectory:
        found = [] if after else [("", *await call.ask("stat", path))]
    entry = partial(_located_entry, call) if said["locates"] else forms.entry
    return forms.listing(map(entry, found[:PAGE]), max(0, len(found) - PAGE))


def _located_entry(call: Call, listed: tuple[Any, ...]) -> bytes:
    """An entry with the places of its blocks, by which Spark plans its tasks. To read them a client asks again."""
    name, fid, is_dir, size = listed[:4]
    if is_dir:
        return forms.entry(listed)
    program, start, blocks = call.program, 0, []
    for seq in range(program.last_seq[fid].seq + 1):
        one = program.fchunk.get((fid, seq))
        if one is not None and one.length > 0:
            nodes = forms.datanodes(program, program.holders[one.chunk].nodes)
            blocks.append(forms.located_block(one.chunk, one.chunk, one.length, start, nodes, forms.NO_TOKEN))
            start += one.length
    located = {"length": size, "blocks": blocks, "is_open": False, "is_last_complete": True}
    return MESSAGES["Listing"].encode(entries=[{**forms.status_fields(listed[1:], name), "located": located}])


async def content_summary(call: Call, said: Said) -> Answer:
    """How much lies at a path and below."""
    directories, files, length, space, names_quota, space_quota, _ = await call.ask("summary", path_of(said["src"]))
    return {"summary": {"length": length, "files": files, "directories": directories, "names_quota": names_quota, "space": space,
                        "space_quota": space_quota}}  # fmt: skip


async def preferred_block_size(call: Call, said: Said) -> Answer:
    """The size of the blocks of a file."""
    return {"size": (await call.ask("stat", path_of(said["src"])))[10]}


async def check_access(call: Call, said: Said) -> Answer:
    """Whether the user may do something; the answer is empty, or says why not."""
    actions = "".join(letter for letter, bit in (("r", 4), ("w", 2), ("x", 1)) if said["mode"] & bit)
    await call.ask("access", path_of(said["src"]), actions)
    return _NOTHING


async def link_target(call: Call, said: Said) -> Answer:
    """There are no symbolic links."""
    raise Refused("IOException", f"Path {said['src']} is not a symbolic link")


# --- the file system


async def server_defaults(call: Call, said: Said) -> Answer:
    """What holds for files of which nothing else is said."""
    return {"defaults": forms.DEFAULTS}


async def fs_stats(call: Call, said: Said) -> Answer:
    """How full the disks are, and how the blocks are."""
    program = call.program
    disks = Capacity.of((program.mounted[one].disk or one.node, one.free, one.used) for one in program.heard)
    lost = len(program.lost)
    return {"capacity": disks.size, "used": disks.used, "free": disks.free, "under_replicated": len(program.short), "corrupt": 0,
            "missing": lost, "missing_only": 0}  # fmt: skip


async def datanode_report(call: Call, said: Said) -> Answer:
    """The live DataNodes, or the dead ones."""
    program = call.program
    if said["which"] == _DEAD:
        return {"nodes": [forms.datanode(one.node, one.address, one.host, one.rack) for one in program.silent]}
    nodes = []
    for one in program.datanode:
        disk = program.heard[one.node]
        nodes.append(forms.datanode(one.node, one.data, one.host, program.whereabouts[one.node].rack, disk.used, disk.free))
    return {"nodes": nodes}


async def nothing(call: Call, said: Said) -> Answer:
    """Of what clients ask for in case there is some, such as delegation tokens."""
    return _NOTHING


# --- changing names


async def mkdirs(call: Call, said: Said) -> Answer:
    """Make a directory, and those above it."""
    path = path_of(said["src"])
    try:
        await _make(call, path, said["permission"]["bits"] & _MODE_BITS, said["parents"])
    except FsExists:
        raise Refused("FileAlreadyExistsException", f"Path is not a directory: {path}") from None
    except FsNotADirectory:
        raise Refused("ParentNotDirectoryException", f"Parent path is not a directory: {path}") from None
    return _TRUE


async def make_parent(call: Call, path: str, permission: int) -> None:
    """Make the directory of a path, and those above it. Their owner can make something in them."""
    await _make(call, parent_of(path), permission | _MAKES, True)


async def _make(call: Call, path: str, permission: int, parents: bool) -> None:
    try:
        await call.ask("mkdir", path, permission)
    except FsNotFound:
        if not parents:
            raise
        await make_parent(call, path, permission)
        await _make(call, path, permission, False)
    except FsExists:
        if not (await call.ask("stat", path))[1]:
            raise


async def rename(call: Call, said: Said) -> Answer:
    """Into a directory of that name, if there is one; false where it cannot be done."""
    try:
        await call.ask("rename", path_of(said["src"]), path_of(said["dst"]), True, False)
    except FsError as error:
        if error.errno not in _OF_THE_TREE:
            raise
        return _FALSE
    return _TRUE


async def rename2(call: Call, said: Said) -> Answer:
    """Rename exactly so; a file can take the place of a file, and a directory that of an empty one."""
    path, target = path_of(said["src"]), path_of(said["dst"])
    try:
        await call.ask("rename", path, target, False, said["overwrite"])
    except FsExists:
        if said["overwrite"]:
            message = f"Source {path} and destination {target} must both be files, or both directories"
            raise Refused("IOException", message) from None
        raise Refused("FileAlreadyExistsException", f"rename destination {target} already exists") from None
    except (FsNotFound, FsNotADirectory) as error:
        await call.ask("stat", path)  # raises if it is the source that is missing
        exception = "FileNotFoundException" if isinstance(error, FsNotFound) else "ParentNotDirectoryException"
        raise Refused(exception, f"Cannot rename {path} to {target}: there is no directory {parent_of(target)}") from None
    except FsError as error:
        if error.errno in (errno.ENOTEMPTY, errno.EINVAL, errno.EBUSY):
            raise Refused("IOException", f"Cannot rename {path} to {target}: {error.strerror}") from None
        raise
    return _NOTHING


async def delete(call: Call, said: Said) -> Answer:
    """Remove what is there; false where nothing is."""
    path = path_of(said["src"])
    if path == "/" and not said["recursive"] and (await call.ask("ls", path, "", 1))[1]:
        raise Refused("PathIsNotEmptyDirectoryException", "`/ is non empty': Directory is not empty")
    with suppress(FsNotFound, FsNotADirectory):
        if path != "/":
            await call.ask("rm", path, said["recursive"])
            return _TRUE
    return _FALSE


# --- changing what files are


async def set_permission(call: Call, said: Said) -> Answer:
    """What its owner, group and others may do."""
    await call.ask("chmod", path_of(said["src"]), said["permission"]["bits"] & _MODE_BITS)
    return _NOTHING


async def set_owner(call: Call, said: Said) -> Answer:
    """Whose it is; an empty name leaves it as it is."""
    await call.ask("chown", path_of(said["src"]), said["owner"], said["group"])
    return _NOTHING


async def set_times(call: Call, said: Said) -> Answer:
    """When it was changed and read, in ms; -1: as it is."""
    await call.ask("utime", path_of(said["src"]), *(ms / 1000 if ms >= 0 else -1.0 for ms in (said["modified"], said["accessed"])))
    return _NOTHING


async def set_replication(call: Call, said: Said) -> Answer:
    """How many replicas a file has; false where there is none."""
    with suppress(FsNotFound, FsIsADirectory):
        await call.ask("setrep", path_of(said["src"]), said["replication"])
        return _TRUE
    return _FALSE


async def set_quota(call: Call, said: Said) -> Answer:
    """How many names, and how many bytes, there may be below a directory; less than 0: any number."""
    await call.ask("quota", path_of(said["src"]), *(max(said[name], -1) for name in ("names", "space")))
    return _NOTHING


async def truncate(call: Call, said: Said) -> Answer:
    """Cut a file."""
    await call.ask("truncate", path_of(said["src"]), said["length"])
    return _TRUE


async def concat(call: Call, said: Said) -> Answer:
    """Have a file take others in at its end."""
    await call.ask("concat", path_of(said["src"]), tuple(map(path_of, said["sources"])))
    return _NOTHING


async def set_safe_mode(call: Call, said: Said) -> Answer:
    """Whether the file system is read-only. To leave it, to enter it, or only to ask."""
    leaves, enters = 1, 2
    if said["action"] in (leaves, enters):
        await call.ask("safemode", "/", "leave" if said["action"] == leaves else "enter")
    return {"result": bool(call.program.readonly)}
