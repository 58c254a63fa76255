"""Builds the JSON objects with which WebHDFS describes files, chunks and DataNodes. HDFS calls a chunk a block."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from bloompy.runtime.transports.addresses import split_address
from bloompy_fs import DEFAULT_RACK
from bloompy_fs.chunks.checksums import PIECE_BYTES
from bloompy_fs.common.operations import CHUNK_BYTES
from bloompy_fs.files import Chunk, Holder, Member, Status

_NO_TOKEN = "AAAAAA"
"""An empty HDFS block token, in its URL encoding."""
_CRC32C = 2
SERVER_DEFAULTS: Mapping[str, Any] = {
    "blockSize": CHUNK_BYTES,
    "bytesPerChecksum": PIECE_BYTES,
    "checksumType": _CRC32C,
    "defaultStoragePolicyId": 0,
    "encryptDataTransfer": False,
    "fileBufferSize": 4096,
    "keyProviderUri": "",
    "replication": 3,
    "trashInterval": 0,
    "writePacketSize": 65_536,
}
"""The defaults that clients fetch before they write or delete files.

A `trashInterval` of 0 lets each client use its own setting for the trash.
"""


def file_status(status: Status, suffix: str = "") -> dict[str, Any]:
    """Return the `FileStatus` object of a file or directory. In a directory listing, `suffix` is the name of the entry."""
    return {
        "accessTime": 0 if status.is_dir and status.accessed == status.time else _ms(status.accessed),
        "blockSize": status.chunk_size,
        "childrenNum": status.children,
        "fileId": status.fid,
        "group": status.group,
        "length": status.size,
        "modificationTime": _ms(status.modified),
        "owner": status.owner,
        "pathSuffix": suffix,
        "permission": f"{status.permission:o}",
        "replication": status.replication,
        "storagePolicy": 0,
        "type": "DIRECTORY" if status.is_dir else "FILE",
    }


def block_location(chunk: Chunk, members: Mapping[str, Member]) -> dict[str, Any]:
    """Return the `BlockLocation` object of a chunk. `members` holds the DataNodes by name."""
    return {
        "cachedHosts": [],
        "corrupt": not chunk.holders,
        "hosts": [holder.host for holder in chunk.holders],
        "length": chunk.length,
        "names": [holder.address for holder in chunk.holders],
        "offset": chunk.start,
        "storageTypes": ["DISK"] * len(chunk.holders),
        "topologyPaths": [f"{_rack(holder, members)}/{holder.address}" for holder in chunk.holders],
    }


def located_blocks(status: Status, chunks: Sequence[Chunk], wanted: Sequence[Chunk], members: Mapping[str, Member]) -> dict[str, Any]:
    """Return the `LocatedBlocks` object of a file. `chunks` are all of the file's chunks, and `wanted` are the requested chunks."""
    return {
        "fileLength": sum(chunk.length for chunk in chunks),
        "isLastBlockComplete": not status.is_open,
        "isUnderConstruction": status.is_open,
        "lastLocatedBlock": _located_block(chunks[-1], members) if chunks else None,
        "locatedBlocks": [_located_block(chunk, members) for chunk in wanted],
    }


def _located_block(chunk: Chunk, members: Mapping[str, Member]) -> dict[str, Any]:
    """Return the `LocatedBlock` object of a chunk.

    A chunk number is never reused for other bytes, so the number also serves as the generation stamp.
    """
    return {
        "block": {"blockId": chunk.number, "blockPoolId": "bloompy", "generationStamp": chunk.number, "numBytes": chunk.length},
        "blockToken": {"urlString": _NO_TOKEN},
        "cachedLocations": [],
        "isCorrupt": not chunk.holders,
        "locations": [_datanode(holder, members) for holder in chunk.holders],
        "startOffset": chunk.start,
        "storageTypes": ["DISK"] * len(chunk.holders),
    }


def _datanode(holder: Holder, members: Mapping[str, Member]) -> dict[str, Any]:
    """Return the `DatanodeInfo` object of a DataNode that holds a replica.

    The object only tells clients where the data is. WebHDFS clients read data with OPEN, and do not connect to the data port.
    """
    host, port = split_address(holder.address)
    member = members.get(holder.node)
    http_port = split_address(member.web)[1] if member and member.web else 0
    return {
        "adminState": "NORMAL",
        "capacity": member.free + member.used if member else 0,
        "dfsUsed": member.used if member else 0,
        "hostName": holder.host,
        "infoPort": http_port,
        "infoSecurePort": 0,
        "ipAddr": host,
        "ipcPort": 0,
        "name": holder.address,
        "networkLocation": _rack(holder, members),
        "remaining": member.free if member else 0,
        "storageID": holder.node,
        "xferPort": port,
    }


def _rack(holder: Holder, members: Mapping[str, Member]) -> str:
    """Return the rack of a replica's DataNode, or the default rack if the DataNode is unknown."""
    return members[holder.node].rack if holder.node in members else DEFAULT_RACK


def _ms(seconds: float) -> int:
    return round(seconds * 1000)
