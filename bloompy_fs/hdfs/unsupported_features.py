"""The RPC methods for features of HDFS that this file system lacks. Queries get an empty answer, and attempts to use a feature fail.

The queries must succeed, because tools make them during ordinary work. For example, a tool checks whether a path is encrypted before
moving it, and reads a path's extended attributes before copying it.
"""

from __future__ import annotations

import stat

from bloompy_fs.common.java_exceptions import RemoteException
from bloompy_fs.dataport.hdfs_messages import FEATURE_OF
from bloompy_fs.hdfs import response_builders
from bloompy_fs.hdfs.argument_checks import old_path
from bloompy_fs.hdfs.namespace_methods import status_of
from bloompy_fs.hdfs.rpc_handler_runner import Answer, MessageFields, RpcCall

_HOT = {"id": 7, "name": "HOT", "kinds": {"kinds": [response_builders.DISK]}}
"""The HDFS storage policy that keeps all replicas on disks. It is the only policy here."""
_REPLICATED = "replication"
"""The policy name with which a client asks for a file without erasure coding."""
_QUERY = 1
"""The value of `action` with which a `rollingUpgrade` request only asks for the status."""


def _lacking(feature: str, attempt: str) -> RemoteException:
    return RemoteException("UnsupportedOperationException", f"This file system does not support {attempt}: it has no {feature}.")


async def refuse(method: str, call: RpcCall, request: MessageFields) -> Answer:
    """Fail a call of a method in `FEATURE_OF`, with an error that names the missing feature."""
    raise _lacking(FEATURE_OF[method], method)


def check_policies(storage: str, coding: str = "") -> None:
    """Raise RemoteException unless the storage and coding policies mean plain replicas on disks. An empty name means the default."""
    if storage not in ("", _HOT["name"]):
        raise _lacking("storage policy but HOT", f"the policy {storage:.100}")
    if coding not in ("", _REPLICATED):
        raise _lacking("erasure coding", f"the policy {coding:.100}")


# --- questions about the file system


async def nothing(call: RpcCall, request: MessageFields) -> Answer:
    """Return an empty response. Depending on the method, it means no token, no encryption zone, or an empty list."""
    return {}


async def empty_page(call: RpcCall, request: MessageFields) -> Answer:
    """Return the only page of an empty list."""
    return {"has_more": False}


async def coded_block_stats(call: RpcCall, request: MessageFields) -> Answer:
    """Answer `getFsECBlockGroupStats` with zeros, because no blocks are erasure-coded."""
    return dict.fromkeys(("under_replicated", "corrupt", "missing", "future", "to_delete"), 0)


async def rolling_upgrade(call: RpcCall, request: MessageFields) -> Answer:
    """Answer a `rollingUpgrade` query with "no upgrade in progress", and reject any other action."""
    if request["action"] != _QUERY:
        raise _lacking("rolling upgrades", "rollingUpgrade")
    return {}


async def enclosing_root(call: RpcCall, request: MessageFields) -> Answer:
    """Answer `getEnclosingRoot` with "/". There are no encryption zones, so a file can be renamed to any path."""
    return {"path": "/"}


async def storage_policies(call: RpcCall, request: MessageFields) -> Answer:
    """Answer `getStoragePolicies` with the only policy, HOT."""
    return {"policies": [_HOT]}


# --- questions about a path: it must exist


async def nothing_at_path(call: RpcCall, request: MessageFields) -> Answer:
    """Check that the path exists, and return an empty response: no extended attributes, or no erasure coding policy."""
    await call.ask("access", old_path(request["src"]), "")
    return {}


async def attributes(call: RpcCall, request: MessageFields) -> Answer:
    """Answer `getXAttrs` with no attributes. As in HDFS, asking for a missing attribute by name is an error."""
    path = old_path(request["src"])
    await call.ask("access", path, "r")
    if request["wanted"]:
        raise RemoteException("IOException", f"{path} does not have this attribute: the file system has no extended attributes.")
    return {}


async def acl_status(call: RpcCall, request: MessageFields) -> Answer:
    """Answer `getAclStatus` with the owner, group and permission of a path, and no ACL entries."""
    status = await status_of(call, old_path(request["src"]))
    sticky = bool(status.permission & stat.S_ISVTX)
    return {"acl": {"owner": status.owner, "group": status.group, "sticky": sticky, "permission": {"bits": status.permission}}}


async def link_target(call: RpcCall, request: MessageFields) -> Answer:
    """Fail `getLinkTarget`, because no path is a symbolic link."""
    await nothing_at_path(call, request)
    raise RemoteException("IOException", f"Path {request['src']} is not a symbolic link")


async def storage_policy(call: RpcCall, request: MessageFields) -> Answer:
    """Answer `getStoragePolicy` with HOT, the policy of every path."""
    await call.ask("access", old_path(request["src"]), "r")
    return {"policy": _HOT}


async def keep_storage_policy(call: RpcCall, request: MessageFields) -> Answer:
    """Accept a call that sets, unsets or satisfies the policy HOT. Nothing changes, because every path already has that policy."""
    check_policies(request.get("policy", ""))
    await call.ask("access", old_path(request["src"]), "w")
    return {}
