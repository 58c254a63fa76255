"""Converts the NameNode's data about files, blocks and DataNodes into the fields of HDFS response messages."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from functools import lru_cache
from typing import Any

from bloompy.runtime.transports.addresses import split_address
from bloompy_fs import DEFAULT_RACK
from bloompy_fs.chunks.checksums import PIECE_BYTES
from bloompy_fs.common.operations import CHUNK_BYTES
from bloompy_fs.dataport.hdfs_messages import MESSAGES

NO_TOKEN: Mapping[str, Any] = {"identifier": b"", "password": b"", "kind": "", "service": ""}
POOL = "bloompy"
"""HDFS groups blocks into pools, one per namespace. bloompy has a single pool, with this name."""
_DIRECTORY = 1
_FILE = 2
_CRC32C = 2
DISK = 1
"""The HDFS storage type of all replicas."""
DEFAULTS: Mapping[str, Any] = {
    "block_size": CHUNK_BYTES,
    "piece_size": PIECE_BYTES,
    "packet_size": 65_536,
    "replication": 3,
    "buffer_size": 4096,
    "encrypts": False,
    "trash_min": 0,
    "checksum": _CRC32C,
}
"""The defaults that clients fetch before they write or delete. The trash interval is 0, so each client uses its own setting."""


@lru_cache(4096)
def status(stat: tuple[Any, ...]) -> bytes:
    """Encode a result of the operation `stat` as a `Status` message.

    The result is cached, because clients often ask for the same status.
    """
    return MESSAGES["Status"].encode(**status_fields(stat))


def status_fields(stat: tuple[Any, ...], name: str = "") -> dict[str, Any]:
    """Convert a result of the operation `stat` to the fields of a `Status` message."""
    fid, is_dir, size, replication, created, owner, group, permission, modified, accessed, chunk_size, children, _ = stat
    return {
        "kind": _DIRECTORY if is_dir else _FILE,
        "name": name.encode(),
        "length": size,
        "permission": {"bits": permission},
        "owner": owner,
        "group": group,
        "modified": round(modified * 1000),
        # As in HDFS, a directory has no access time until a client sets one.
        "accessed": 0 if is_dir and accessed == created else round(accessed * 1000),
        "replication": replication,
        "block_size": chunk_size,
        "fid": fid,
        "children": children,
        "policy": 0,
    }


def datanode(node: str, data: str, host: str = "", rack: str = DEFAULT_RACK, used: int = 0, free: int = 0) -> dict[str, Any]:
    """Return the fields of a `Node` message. Clients connect to `data`, the address of the data port, and not to the host name."""
    ip, port = split_address(data)
    address = {"ip": ip, "host": host or ip, "node": node, "data_port": port, "web_port": 0, "port": 0}
    return {"address": address, "capacity": used + free, "used": used, "free": free, "pool_used": used, "rack": rack, "state": 0}


def datanodes(program: Any, chain: Iterable[tuple[str, ...]]) -> list[dict[str, Any]]:
    """Return the fields of a `Node` message for each (name, data address) in `chain`, with host and rack from the NameNode's tables."""
    registered = program.datanode
    places = program.whereabouts
    return [datanode(node, data, registered[node].host if node in registered else "", places[node].rack) for node, data, *_ in chain]


def located_block(
    id: int, stamp: int, length: int, offset: int, nodes: Sequence[Mapping[str, Any]], token: Mapping[str, Any]
) -> dict[str, Any]:
    """Return the fields of a `LocatedBlock` message: a block, its offset in the file, its DataNodes and its token."""
    return {
        "block": {"pool": POOL, "id": id, "stamp": stamp, "length": length},
        "offset": offset,
        "nodes": nodes,
        "corrupt": False,
        "token": token,
        "storage_kinds": [DISK] * len(nodes),
        "storages": [f"DS-{node['address']['node']}" for node in nodes],
    }


@lru_cache(65_536)
def entry(listed: tuple[Any, ...]) -> bytes:
    """Encode one result row of the operation `ls` as a `Listing` message with a single entry. The row is (name, *stat result)."""
    return MESSAGES["Listing"].encode(entries=[status_fields(listed[1:], listed[0])])


def listing(entries: Iterable[bytes], left: int) -> dict[str, Any]:
    """Return the response to `getListing`.

    `entries` are results of the function `entry`, and `left` is the number of names after this page.
    """
    # Concatenated protobuf messages merge into one, so the cached entries need not be encoded again.
    return {"listing": b"".join(entries) + MESSAGES["Listing"].encode(left=left)}
