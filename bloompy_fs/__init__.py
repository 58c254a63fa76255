"""A replicated file system, modelled on Hadoop's HDFS. Like BOOM-FS (EuroSys 2010), it is written as rules.

    from bloompy_fs import LocalCluster

    with LocalCluster(datanodes=1) as cluster, cluster.client(replication=1) as fs:
        fs.put(b"some words", "/words.txt")

To use a file system that is already running, connect a client: `Client("h1:8001")`.

Where to begin:

- `boom`: a NameNode of the paper's size. Read its rules in `rules/boom` to learn how the file system works.
- `rules`: the full NameNode and the DataNode, including replicated and partitioned NameNodes.
- `common`: what the rules share with clients and servers, such as the table of operations.
- `client`, `blocking`: the asynchronous and the blocking client.
- `chunks`, `dataport`: how a DataNode stores chunks, and how their bytes travel.
- `servers`, `commands`: the server processes, and the command line.
- `hdfs`, `webhdfs`, `filesystem`: the interfaces for clients of HDFS, of WebHDFS and of fsspec.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from bloompy_fs.blocking import Client
    from bloompy_fs.client import AsyncClient
    from bloompy_fs.cluster import LocalCluster
    from bloompy_fs.errors import ChunkLost, FileChanged, FsError
    from bloompy_fs.files import Chunk, Holder, Status
    from bloompy_fs.rules.datanode import DataNode
    from bloompy_fs.rules.namenode import NameNode
    from bloompy_fs.rules.sharing.namenode import SharingNameNode
    from bloompy_fs.rules.zones import ZonedNameNode
    from bloompy_fs.servers import DataNodeServer, namenode_server
    from bloompy_fs.servers.programs import namenode_class
else:
    from bloompy.base.lazy_imports import lazy_exports

    # Import a public name when it is first used. So a program that needs only the client does not load the rules of the servers.
    __getattr__, __dir__ = lazy_exports(
        __name__,
        {
            "bloompy_fs.blocking": ["Client"],
            "bloompy_fs.client": ["AsyncClient"],
            "bloompy_fs.cluster": ["LocalCluster"],
            "bloompy_fs.errors": ["ChunkLost", "FileChanged", "FsError"],
            "bloompy_fs.files": ["Chunk", "Holder", "Status"],
            "bloompy_fs.rules.datanode": ["DataNode"],
            "bloompy_fs.rules.namenode": ["NameNode"],
            "bloompy_fs.rules.sharing.namenode": ["SharingNameNode"],
            "bloompy_fs.rules.zones": ["ZonedNameNode"],
            "bloompy_fs.servers": ["DataNodeServer", "namenode_server"],
            "bloompy_fs.servers.programs": ["namenode_class"],
        },
    )

__all__ = [
    "AsyncClient",
    "Chunk",
    "ChunkLost",
    "Client",
    "DataNode",
    "DataNodeServer",
    "FileChanged",
    "FsError",
    "Holder",
    "LocalCluster",
    "NameNode",
    "Status",
    "SharingNameNode",
    "ZonedNameNode",
    "namenode_class",
    "namenode_server",
]

DEFAULT_RACK = "/default-rack"
"""The rack of a DataNode for which no rack was configured. HDFS uses the same name.

It stands here because the commands need it on every tab completion in the shell, and then load as few modules as they can.
"""
